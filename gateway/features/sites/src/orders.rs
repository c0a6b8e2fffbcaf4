//! The orders that make two sites repair each other. A site stores its last one for each peer, and sends it with every batch.

use cairn_api::sites::RepairRequest;
use cairn_boxed::boxed;
use cairn_objects::{BucketName, S3Error};
use cairn_service::Service;
use cairn_wire::sites::RepairOrder;
use serde::{Deserialize, Serialize};

use crate::line_state::LineState;
use crate::{Exchange, SiteError, documents, tuning};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredOrder {
    id: u64,
    /// `None` for an automatic repair.
    request: Option<StoredRequest>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredRequest {
    buckets: Vec<String>,
}

/// Returns the last order for a peer. Its ID is 0 if there was none.
pub(crate) async fn read(service: &Service, member: u32) -> Result<RepairOrder, S3Error> {
    let stored: StoredOrder = documents::read(service, &documents::of_repair(member)).await?;
    Ok(RepairOrder {
        id: stored.id,
        takes_old: stored.request.is_some(),
        buckets: stored.request.unwrap_or_default().buckets,
    })
}

/// Returns whether one of the two sites has not finished an order of this one.
pub(crate) fn is_pending(order: &RepairOrder, line: &LineState) -> bool {
    line.repaired_own < order.id || line.repaired_there.is_some_and(|id| id < order.id)
}

/// Gives an order, unless another one of an operator is pending. Returns whether it will be carried out.
pub(crate) async fn give(
    service: &Service,
    member: u32,
    request: Option<RepairRequest>,
) -> Result<bool, S3Error> {
    let last = read(service, member).await?;
    let line = LineState::read(service, member).await?;
    if is_pending(&last, &line) && (last.takes_old || request.is_none()) {
        return Ok(request.is_some_and(|request| request.buckets == last.buckets));
    }
    // A site that was put back has forgotten orders that the peer has finished.
    let id = last
        .id
        .max(line.repaired_there.unwrap_or_default())
        .saturating_add(1)
        .max(service.clock.wall());
    let request = request.map(|RepairRequest { buckets }| StoredRequest { buckets });
    documents::write(
        service,
        &documents::of_repair(member),
        &StoredOrder { id, request },
    )
    .await?;
    Ok(true)
}

impl Exchange {
    /// Makes this site and another one fetch what they lack of each other. The [report](Exchange::report) shows when they
    /// have finished.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn repair(&self, site: &str, request: RepairRequest) -> Result<(), SiteError> {
        let most = tuning::REPAIR_BUCKETS_MAX;
        if request.buckets.len() > most {
            return Err(SiteError::Invalid(format!(
                "a repair names at most {most} buckets, or none for all"
            )));
        }
        for bucket in &request.buckets {
            BucketName::parse(bucket)?;
        }
        let member = self.require_members().await?.peer_named(site)?.member;
        if let Some(why) = self.state().await?.refusal() {
            return Err(SiteError::Conflict(why.to_owned()));
        }
        if !give(&self.service, member, Some(request)).await? {
            let why = "a repair of other buckets has not finished; `cairn site list` shows it";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        Ok(())
    }
}
