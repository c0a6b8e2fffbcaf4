//! Answers the calls of other sites. Any gateway does this, and it keeps no state for them.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_rpc::quic::{self, PublicKey};
use cairn_rpc::sites::{
    Priority, SiteCaller, SiteConnection, SiteResponse, SiteServer, SiteTunnel,
};
use cairn_wire::Codec as _;
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{GetDelta, GetPages, HoldRound, SharedMember, SiteDelta};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Batch, Held, Probe, ReadPiece, Relay, Request, Response, SiteNotes};
use prost::Message as _;

use crate::error::ExchangeFault;
use crate::line_state::LineState;
use crate::members::{SiteMembers, address_of};
use crate::messages::encoded;
use crate::peer_refusal::{REMOVED, deleted_version};
use crate::secrets::SiteKeys;
use crate::{Exchange, SiteError, batch, entries, failover, orders, position, tuning};

const UNKNOWN: &str = "the request is unknown; the site may need an upgrade";

pub(crate) struct PeerServer {
    pub(crate) exchange: Arc<Exchange>,
}

fn response(outcome: Outcome, priority: Priority) -> SiteResponse {
    let payload = Response {
        outcome: Some(outcome),
    }
    .to_bytes();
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

fn to_stranger(outcome: Result<Outcome, SiteError>) -> SiteResponse {
    outcome.map_or_else(|error| last(refusal(error.message())), urgent)
}

/// An invalid request has no call.
fn decoded(request: Bytes) -> Request {
    Request::from_bytes(request).unwrap_or_default()
}

fn priority_of(piece: &ReadPiece) -> Priority {
    if piece.is_bulk {
        Priority::Bulk
    } else {
        Priority::Small
    }
}

/// Returns the row of a caller, or why it gets no answers.
fn admitted(row: Option<&SharedMember>) -> Result<&SharedMember, &'static str> {
    match row {
        None => Err("the news that the caller has joined has not arrived yet"),
        Some(row) if row.removed => Err(REMOVED),
        Some(row) => Ok(row),
    }
}

#[boxed]
impl SiteServer for PeerServer {
    fn note_call_for_other_site(&self) {
        self.exchange.note_unknown_caller(None);
    }

    async fn answer(&self, caller: SiteCaller, request: Bytes) -> SiteResponse {
        let exchange = &self.exchange;
        let now = exchange.service.clock.monotonic();
        let Request { call, least_level } = decoded(request);
        let call = match call {
            Some(Call::Offer(offer)) if exchange.routes.is_sponsor(caller.key, now) => {
                return urgent(Outcome::Offer(exchange.accept_offer(caller, &offer).await));
            }
            Some(Call::Probe(probe)) => return self.answer_probe(probe).await,
            Some(Call::Join(join)) => {
                return to_stranger(
                    exchange
                        .welcome(caller.key, join)
                        .await
                        .map(Box::new)
                        .map(Outcome::Welcome),
                );
            }
            Some(Call::Inspect(inspect)) => {
                return to_stranger(
                    exchange
                        .inspect(caller.key, inspect)
                        .await
                        .map(Outcome::Inspected),
                );
            }
            Some(call) => call,
            None => return last(refusal(UNKNOWN)),
        };
        let members = match self.exchange.members().await {
            Ok(Some(members)) => members,
            Ok(None) => {
                if let Call::Pull(request) = &call {
                    exchange.note_unknown_caller(Some(request.member));
                }
                return last(refusal(
                    "the cluster is not a site yet, has left, or was restored from before its join",
                ));
            }
            // Another gateway may reach it.
            Err(_) => return last(refusal("the gateway cannot reach its metadata")),
        };
        // A returning site pulls under its new number, of which this one may not have heard.
        let row = match &call {
            Call::Pull(request) if request.member != 0 => members
                .numbered(request.member)
                .filter(|row| *row.public_key == caller.key.0),
            _ => members.with_key(&caller.key.0),
        };
        if let (None, Call::Pull(request)) = (row, &call) {
            exchange.note_unknown_caller(Some(request.member));
        }
        let peer = match admitted(row) {
            Ok(peer) => peer,
            // The site behind a relay would take the refusal for the news of its own removal.
            Err(_) if matches!(call, Call::Relayed(_)) => {
                let why =
                    "the relay is no member there; give one of both sites an address for a while";
                return last(Outcome::NotRelayed(why.to_owned()));
            }
            Err(why) => return last(refusal(why)),
        };
        let answered = match call {
            Call::Offer(offer) => Ok(urgent(Outcome::Offer(
                exchange.accept_offer(caller, &offer).await,
            ))),
            Call::Relay(relay) => Ok(self.relay(&members, peer.member, relay).await),
            Call::Relayed(relayed) => self.answer_relayed(&members, relayed).await,
            call => self.answer_member(&members, peer, least_level, call).await,
        };
        answered.unwrap_or_else(|fault| urgent(refusal(&fault.to_string())))
    }
}

impl PeerServer {
    /// A gateway answers even without its metadata, because a probe also tests an address.
    async fn answer_probe(&self, probe: Probe) -> SiteResponse {
        let answer = self.exchange.trade_keys(probe).await;
        last(Outcome::Probe(answer.unwrap_or_default()))
    }

    /// Passes a request of `member` on to another peer, and returns its response unchanged.
    async fn relay(&self, members: &SiteMembers, member: u32, relay: Relay) -> SiteResponse {
        let Some(peer) = members.peers().find(|peer| peer.member == relay.member) else {
            return urgent(Outcome::NotRelayed("it is no member there".to_owned()));
        };
        let priority = match decoded(relay.request.clone()).call {
            Some(Call::Piece(piece)) => priority_of(&piece),
            _ => Priority::Urgent,
        };
        let to = address_of(&peer.public_key, &peer.addresses);
        let request = encoded(Call::Relayed(Relay { member, ..relay }));
        match self.exchange.call_directly(&to, request).await {
            Ok((kind, payload)) => SiteResponse {
                kind,
                payload,
                priority,
                closes: false,
            },
            Err(ExchangeFault::Unreachable(why)) => urgent(Outcome::NotRelayed(why.0)),
            Err(fault) => urgent(Outcome::NotRelayed(fault.to_string())),
        }
    }

    /// A refusal leaves the connection open, because that belongs to the relay.
    async fn answer_relayed(
        &self,
        members: &SiteMembers,
        relayed: Relay,
    ) -> Result<SiteResponse, ExchangeFault> {
        let refused = |why: &str| ExchangeFault::Here(why.to_owned());
        let peer = admitted(members.numbered(relayed.member)).map_err(refused)?;
        let Request { call, least_level } = decoded(relayed.request);
        let call = call.ok_or_else(|| refused(UNKNOWN))?;
        self.answer_member(members, peer, least_level, call).await
    }

    /// `least_level` is as in [`Request`].
    async fn answer_member(
        &self,
        members: &SiteMembers,
        peer: &SharedMember,
        least_level: u32,
        call: Call,
    ) -> Result<SiteResponse, ExchangeFault> {
        if least_level < LEVEL_FLOOR {
            self.exchange.require_floor(peer).await?;
        }
        let member = peer.member;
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
                let priority = priority_of(&piece);
                response(Outcome::Piece(self.piece(piece).await?), priority)
            }
            Call::Page(query) => {
                let page = metadata
                    .pages(GetPages { count: 1, ..query })
                    .await?
                    .pages
                    .pop();
                urgent(page.map_or_else(|| refusal(&deleted_version()), Outcome::Page))
            }
            Call::Digest(query) => urgent(Outcome::Digest(metadata.digest(query).await?)),
            Call::Scan(query) => urgent(Outcome::Scanned(metadata.scan(query).await?)),
            Call::FindChunks(request) => {
                let found = crate::healing::find_chunks(&self.exchange.service, request);
                urgent(Outcome::FoundChunks(found.await?))
            }
            Call::ListFaults(request) => {
                let page = crate::faults::list(&self.exchange.service, request);
                urgent(Outcome::Faults(page.await?))
            }
            Call::Hold(hold) => {
                let session = self.exchange.service.enter().await?;
                entries::change_rounds(&session, Step::Hold(HoldRound { member, ..hold })).await?;
                urgent(Outcome::Held(Held {}))
            }
            Call::Leave(leave) => {
                let removed = self.exchange.change_sites(Change::Remove(member)).await;
                urgent(
                    removed
                        .map_or_else(|error| refusal(error.message()), |()| Outcome::Left(leave)),
                )
            }
            Call::Join(_)
            | Call::Inspect(_)
            | Call::Probe(_)
            | Call::Offer(_)
            | Call::Relay(_)
            | Call::Relayed(_) => urgent(refusal("this request cannot be relayed")),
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
        let (asked_ms, ready_for_ms) = (service.clock.wall(), self.exchange.ready_for_ms());
        let mut deltas = self.deltas(request).await?;
        let keys = SiteKeys::open(service, &members.answer.sealed_key).await?;
        for delta in &mut deltas {
            keys.export(service, delta).await?;
            delta.head.get_or_insert_default().level = LEVEL_FLOOR;
        }
        let line = LineState::read(service, receiver).await?;
        let notes = SiteNotes {
            options: self.exchange.compared_options().await,
            repair: Some(orders::read(service, receiver).await?),
            repaired: line.repaired_asked,
            asked_ms,
            ready_for_ms: Some(ready_for_ms),
            unreadable_chunks: line.unreadable_here,
            is_receiver_unheard: line.problem.is_some() || line.is_silent(service.clock.wall()),
            promotions: service.identities.pending_promotions(receiver).await?,
            ..failover::notes(service, members, &keys).await?
        };
        batch::seal(
            &Batch {
                deltas,
                time_ms: service.clock.wall(),
                notes: Some(notes),
            },
            self.exchange.key().await?.as_ref(),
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

impl Exchange {
    pub(crate) fn server(self: &Arc<Self>) -> Arc<PeerServer> {
        let exchange = Arc::clone(self);
        Arc::new(PeerServer { exchange })
    }

    /// Opens a connection on which this gateway answers calls too.
    pub(crate) async fn dial(
        self: &Arc<Self>,
        address: &str,
        key: Option<PublicKey>,
    ) -> Result<Box<dyn SiteConnection>, ExchangeFault> {
        let own = self.key().await?;
        Ok(self
            .network()?
            .dial(&own, address, key, self.server())
            .await?)
    }

    /// Answers the site at the other end of a tunnel, until the tunnel ends.
    #[boxed]
    pub async fn serve_tunnel(self: &Arc<Self>, tunnel: SiteTunnel) {
        // The caller tries again, and may then reach a gateway that has its metadata.
        let Ok(own) = self.key().await else { return };
        let clock = Arc::clone(&self.service.clock);
        if let Err(error) = quic::serve_tunnel(tunnel, &own, self.server(), clock).await {
            tracing::error!(%error, "this gateway does not answer other sites on its S3 port");
        }
    }
}
