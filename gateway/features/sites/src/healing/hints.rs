//! Brings the chunks that clients have failed to read from any gateway to the one that pulls.
//!
//! They pass all other damaged chunks. A hint that is overwritten is not missed for long, because its chunk is also suspect.

use std::sync::Arc;

use cairn_model::{ChunkId, DomainId, Sha256};
use cairn_objects::S3Error;
use serde::{Deserialize, Serialize};

use super::transfers::Urgency;
use super::{Healer, LOOK_EVERY, by_domain};
use crate::error::ExchangeFault;
use crate::{Exchange, documents};

const DOCUMENT: &str = "sites/wanted";

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Hints {
    /// The chunks were shared with the peers of this [membership](crate::members::SiteMembers::membership).
    membership: String,
    /// Tells a repeated hint from the old one.
    time_ms: u64,
    chunks: Vec<HintedChunk>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct HintedChunk {
    domain: u64,
    sha256: String,
}

impl HintedChunk {
    fn id(&self) -> Option<ChunkId> {
        Some(ChunkId {
            domain: DomainId(self.domain),
            sha256: Sha256(hex::decode(&self.sha256).ok()?.try_into().ok()?),
        })
    }
}

/// Stores the hints of this gateway, for as long as the future is polled. It does nothing until a read meets lost data.
pub(crate) async fn publish_hints(exchange: Arc<Exchange>) {
    loop {
        let wanted = exchange.service.path.wanted.take().await;
        let hinted = wanted.into_iter().map(|chunk| HintedChunk {
            domain: chunk.domain.0,
            sha256: hex::encode(chunk.sha256.0),
        });
        let chunks = hinted.collect();
        if let Err(error) = Box::pin(publish(&exchange, chunks)).await {
            tracing::debug!(%error, "lost chunks cannot be reported now");
        }
        exchange.service.clock.sleep(LOOK_EVERY).await;
    }
}

async fn publish(exchange: &Exchange, chunks: Vec<HintedChunk>) -> Result<(), S3Error> {
    let Some(members) = exchange.members().await? else {
        return Ok(());
    };
    let hints = Hints {
        membership: members.membership(),
        time_ms: exchange.service.clock.wall(),
        chunks,
    };
    documents::write(&exchange.service, DOCUMENT, &hints).await
}

impl Healer {
    pub(super) async fn follow_hints(&self) {
        let mut last = Hints::default();
        loop {
            self.service().clock.sleep(LOOK_EVERY).await;
            if let Err(error) = self.heal_hinted(&mut last).await {
                tracing::debug!(%error, "chunks cannot be healed now");
            }
        }
    }

    async fn heal_hinted(&self, last: &mut Hints) -> Result<(), ExchangeFault> {
        let service = self.service();
        let hints: Hints = documents::read(service, DOCUMENT).await?;
        if hints == *last {
            return Ok(());
        }
        let members = self.exchange.members().await?;
        let is_current = members.is_some_and(|members| members.membership() == hints.membership);
        if !is_current {
            *last = hints;
            return Ok(());
        }
        let domains = by_domain(hints.chunks.iter().filter_map(HintedChunk::id));
        self.learn_owners(&domains).await?;
        *last = hints;
        for (domain, chunks) in domains {
            if let Some(owner) = self.owner_of(domain) {
                self.heal(&owner, &chunks, Urgency::Client).await?;
            }
        }
        Ok(())
    }
}
