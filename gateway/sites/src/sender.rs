//! Answers the calls of other sites. Any gateway does this, and it keeps no state for them.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_rpc::quic::PublicKey;
use cairn_rpc::sites::{Priority, SiteResponse, SiteServer};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{GetDelta, GetPages, SiteDelta};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Batch, Probe, ReadPiece, Request, Response, SiteNotes};
use prost::Message as _;

use crate::error::ExchangeFault;
use crate::line::LineState;
use crate::members::SiteMembers;
use crate::secrets::SiteKeys;
use crate::{Exchange, batch, documents, failover, orders, position, tuning};

/// The refusal by which a site learns of its removal. All releases must use these words.
pub(crate) const REMOVED: &str = "the caller was removed from the sites";

pub(crate) struct PeerServer {
    pub(crate) exchange: Arc<Exchange>,
}

fn response(outcome: Outcome, priority: Priority) -> SiteResponse {
    let payload = Response {
        outcome: Some(outcome),
    }
    .encode_to_vec()
    .into();
    SiteResponse {
        kind: FrameType::SyncResponse,
        payload,
        priority,
        closes: false,
    }
}

fn urgent(outcome: Outcome) -> SiteResponse {
    response(outcome, Priority::Urgent)
}

/// The last response on a connection.
fn last(outcome: Outcome) -> SiteResponse {
    SiteResponse {
        closes: true,
        ..urgent(outcome)
    }
}

fn refusal(why: &str) -> Outcome {
    Outcome::Refusal(why.to_owned())
}

#[async_trait]
impl SiteServer for PeerServer {
    async fn answer(&self, caller: PublicKey, request: Bytes) -> SiteResponse {
        let call = match Request::decode(request)
            .ok()
            .and_then(|request| request.call)
        {
            Some(Call::Probe(_)) => return last(Outcome::Probe(Probe {})),
            Some(Call::Join(join)) => {
                let admitted = self.exchange.admit(caller, join).await;
                return admitted.map_or_else(
                    |why| last(Outcome::Refusal(why)),
                    |welcome| urgent(Outcome::Welcome(welcome)),
                );
            }
            Some(call) => call,
            None => {
                return last(refusal(
                    "the request is unknown; the site may need an upgrade",
                ));
            }
        };
        let members = match self.exchange.members().await {
            Ok(Some(members)) => members,
            Ok(None) => return last(refusal("the cluster is no site yet")),
            // Another gateway may reach it.
            Err(_) => return last(refusal("the gateway cannot reach its metadata")),
        };
        match members
            .answer
            .members
            .iter()
            .find(|row| *row.public_key == caller.0)
        {
            None => last(refusal(
                "the news that the caller has joined has not arrived yet",
            )),
            Some(row) if row.removed => last(refusal(REMOVED)),
            Some(row) => {
                let answered = self.answer_member(&members, row.member, call).await;
                answered.unwrap_or_else(|fault| urgent(refusal(&fault.to_string())))
            }
        }
    }
}

impl PeerServer {
    async fn answer_member(
        &self,
        members: &SiteMembers,
        member: u32,
        call: Call,
    ) -> Result<SiteResponse, ExchangeFault> {
        let metadata = &self.exchange.service.path.metadata;
        Ok(match call {
            Call::Pull(request) => {
                let payload = self.batch(members, GetDelta { member, ..request }).await?;
                SiteResponse {
                    kind: FrameType::Delta,
                    payload,
                    priority: Priority::Urgent,
                    closes: false,
                }
            }
            Call::Piece(piece) => {
                let priority = if piece.is_bulk {
                    Priority::Bulk
                } else {
                    Priority::Small
                };
                response(Outcome::Piece(self.piece(piece).await?), priority)
            }
            Call::Page(query) => {
                let page = metadata
                    .pages(GetPages { count: 1, ..query })
                    .await?
                    .pages
                    .pop();
                urgent(page.map_or_else(|| refusal("the version has been deleted"), Outcome::Page))
            }
            Call::Digest(query) => urgent(Outcome::Digest(metadata.digest(query).await?)),
            Call::Scan(query) => urgent(Outcome::Scanned(metadata.scan(query).await?)),
            Call::Join(_) | Call::Probe(_) => urgent(Outcome::Probe(Probe {})),
            Call::Offer(_) | Call::Relay(_) | Call::Relayed(_) => {
                urgent(refusal("this request cannot be relayed"))
            }
        })
    }

    async fn piece(&self, piece: ReadPiece) -> Result<Bytes, ExchangeFault> {
        let invalid =
            || ExchangeFault::Here("the hash or the length of a piece is invalid".to_owned());
        if !(1..=limits::SITE_PIECE_LEN_MAX).contains(&piece.length) {
            return Err(invalid());
        }
        let sha256 = Sha256(piece.sha256.as_ref().try_into().map_err(|_| invalid())?);
        let chunk = ChunkId {
            domain: DomainId(piece.domain),
            sha256,
        };
        let offset = u64::from(piece.offset);
        Ok(self
            .exchange
            .service
            .read_stored_chunk(chunk, offset..offset + u64::from(piece.length))
            .await?)
    }

    async fn batch(
        &self,
        members: &SiteMembers,
        request: GetDelta,
    ) -> Result<Bytes, ExchangeFault> {
        let service = &self.exchange.service;
        let receiver = request.member;
        let mut deltas = self.deltas(request).await?;
        let keys = SiteKeys::open(service, &members.answer.sealed_key).await?;
        for delta in &mut deltas {
            keys.export(delta, service.entropy.as_ref())?;
        }
        let line: LineState = documents::read(service, &documents::of_line(receiver)).await?;
        let notes = SiteNotes {
            options: self.exchange.local_options.clone(),
            repair: Some(orders::read(service, receiver).await?),
            repaired: line.repaired_asked,
            ..failover::notes(service, members, &keys).await?
        };
        batch::seal(
            &Batch {
                deltas,
                time_ms: service.clock.wall(),
                notes: Some(notes),
            },
            self.exchange.key().await?,
            receiver,
        )
    }

    /// Reads deltas until the batch is full or has all rows. If there are none, it waits a moment for new ones.
    async fn deltas(&self, mut request: GetDelta) -> Result<Vec<SiteDelta>, ExchangeFault> {
        let service = &self.exchange.service;
        let until = service.clock.monotonic() + tuning::PULL_WAIT;
        let mut deltas = Vec::<SiteDelta>::new();
        let mut length = 0;
        loop {
            let answer = service.path.metadata.delta(request.clone()).await?;
            let mut delta = answer.delta.ok_or(ExchangeFault::Here(answer.refusal))?;
            // The receiver has all rows of a delta without any, so the next one can stand for both.
            let is_of_log = |delta: &SiteDelta| {
                matches!(delta.extent, Some(Extent::Part(_) | Extent::Whole(_)))
            };
            if let Some(empty) =
                deltas.pop_if(|last| last.rows.is_empty() && is_of_log(last) && is_of_log(&delta))
            {
                delta.head.get_or_insert_default().basis = empty.head.unwrap_or_default().basis;
            }
            let next = position::next_request(&request, &delta);
            let is_idle = deltas.is_empty()
                && delta.rows.is_empty()
                && delta.extent == Some(Extent::Whole(true));
            let positions = delta
                .head
                .as_ref()
                .map(|head| head.positions.clone())
                .unwrap_or_default();
            length += delta.encoded_len();
            deltas.push(delta);
            let is_full = length + limits::SITE_DELTA_LEN > limits::SITE_BATCH_LEN;
            if is_full || service.clock.monotonic() >= until {
                return Ok(deltas);
            }
            request = match next {
                Some(next) => next,
                None if is_idle => {
                    service.clock.sleep(tuning::PULL_LOOK).await;
                    position::request_after(&request, &positions)
                }
                None => return Ok(deltas),
            };
        }
    }
}
