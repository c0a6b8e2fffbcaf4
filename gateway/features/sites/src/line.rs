//! The calls with which a site pulls from one peer, and what operators see of them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use cairn_model::ChunkId;
use cairn_rpc::sites::SiteAddress;
use cairn_service::Service;
use cairn_wire::metadata::{
    DigestAnswer, GetDelta, GetDigest, GetPages, HoldRound, Page, SharedMember, SiteDelta,
};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{Batch, ReadPiece, RepairOrder, SiteNotes};
use cairn_world::lock;
use tokio::sync::{OwnedMutexGuard, Semaphore, watch};

use crate::absence::STANDSTILL_MS;
use crate::error::{ExchangeFault, UNEXPECTED, printable};
use crate::failover::StoredNotes;
use crate::line_state::LineState;
use crate::messages::PeerAnswer;
use crate::pacer::BandwidthPacer;
use crate::peer_refusal::RefusalCause;
use crate::room::RoomGate;
use crate::secrets::SiteKeys;
use crate::{Exchange, batch, floor, local_options, members, tuning};

/// What the lines to all peers share.
pub(crate) struct SharedLines {
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) pacer: BandwidthPacer,
    keys: SiteKeys,
    chunks: Mutex<BTreeMap<ChunkId, Weak<tokio::sync::Mutex<()>>>>,
}

impl SharedLines {
    pub(crate) fn new(exchange: Arc<Exchange>, keys: SiteKeys) -> Self {
        let pacer = BandwidthPacer::new(Arc::clone(&exchange.service.clock));
        Self {
            exchange,
            pacer,
            keys,
            chunks: Mutex::default(),
        }
    }

    /// Waits until no other transfer fetches a chunk. Several peers offer the same versions, and versions share chunks.
    pub(crate) async fn reserve(&self, chunk: ChunkId) -> OwnedMutexGuard<()> {
        let turn = {
            let mut all = lock(&self.chunks);
            all.retain(|_, turn| turn.strong_count() > 0);
            let turn = all.get(&chunk).and_then(Weak::upgrade).unwrap_or_default();
            all.insert(chunk, Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }
}

/// A bucket as all sites name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnedBucket {
    pub(crate) name: String,
    pub(crate) owner: String,
}

/// The digests of a bucket at two sites.
pub(crate) struct DigestPair {
    pub(crate) here: DigestAnswer,
    pub(crate) there: DigestAnswer,
}

/// The line to a peer.
pub(crate) struct PeerLine {
    pub(crate) all: Arc<SharedLines>,
    pub(crate) peer: SharedMember,
    pub(crate) state: Mutex<LineState>,
    /// The last order of the peer.
    pub(crate) asked: Mutex<RepairOrder>,
    notes: tokio::sync::Mutex<StoredNotes>,
    /// When the last moment of the peer was requested, on the monotonic clock.
    pub(crate) moments: watch::Sender<std::time::Duration>,
    /// The places for the pieces of small and of large versions.
    pub(crate) small: Semaphore,
    pub(crate) large: Semaphore,
    pub(crate) room: RoomGate,
    address: SiteAddress,
}

impl PeerLine {
    /// Creates a line that goes on counting from its `stored` state.
    pub(crate) fn new(all: Arc<SharedLines>, peer: SharedMember, stored: LineState) -> Self {
        Self {
            all,
            address: members::address_of(&peer.public_key, &peer.addresses),
            peer,
            state: Mutex::new(LineState {
                waiting_versions: 0,
                waiting_bytes: 0,
                stuck: None,
                ..stored
            }),
            asked: Mutex::default(),
            notes: tokio::sync::Mutex::default(),
            moments: watch::Sender::default(),
            small: Semaphore::new(tuning::PEER_PIECES),
            large: Semaphore::new(tuning::PEER_PIECES),
            room: RoomGate::default(),
        }
    }

    pub(crate) fn service(&self) -> &Service {
        &self.all.exchange.service
    }

    /// Returns the state that is stored. `oldest_ms` is as in [`LineState`].
    pub(crate) fn state_now(&self, oldest_ms: u64) -> LineState {
        let mut state = lock(&self.state);
        let now_ms = self.service().clock.wall();
        if std::mem::replace(&mut state.stored_ms, now_ms) + STANDSTILL_MS < now_ms {
            state.resumed_ms = now_ms;
        }
        let routes = &self.all.exchange.routes;
        let key = self.address.key;
        state.lacks_connection = state.problem.is_some() && routes.offered_by(key).is_none();
        let may_be_relayed = self.peer.addresses.is_empty() && routes.offered_by(key).is_none();
        state.relay = if may_be_relayed {
            routes.relay_to(key)
        } else {
            None
        };
        if state.oldest_ms != oldest_ms || state.oldest_seen_ms > state.stored_ms {
            state.oldest_ms = oldest_ms;
            state.oldest_seen_ms = state.stored_ms;
        }
        state.clone()
    }

    /// Notes why no deltas are merged, or that they are again. Only a change is logged.
    pub(crate) fn note(&self, fault: Option<&ExchangeFault>) {
        let site = self.peer.name.as_str();
        let problem = fault.map(|fault| printable(&fault.to_string()));
        if matches!(fault, Some(ExchangeFault::Refused(refusal)) if refusal.cause == RefusalCause::Removed)
        {
            lock(&self.state).is_removed = true;
        }
        let before = std::mem::replace(&mut lock(&self.state).problem, problem.clone());
        if before.is_none() && problem.is_some() {
            tracing::warn!(site, problem, "nothing arrives from a site");
        } else if before.is_some() && problem.is_none() {
            tracing::info!(site, "the changes of a site arrive again");
        }
    }

    fn require_floor(&self) -> Result<(), ExchangeFault> {
        floor::require(&self.peer.name, lock(&self.state).level)
    }

    /// Calls the peer for anything but a batch.
    pub(crate) async fn call(&self, call: Call) -> Result<PeerAnswer, ExchangeFault> {
        self.require_floor()?;
        self.all.exchange.call(&self.address, call).await
    }

    /// Returns a batch. One from below the floor only leaves its level.
    async fn batch(&self, request: GetDelta) -> Result<Batch, ExchangeFault> {
        let receiver = request.member;
        let answer = self.all.exchange.call(&self.address, Call::Pull(request));
        let PeerAnswer::Batch(sealed) = answer.await? else {
            return Err(UNEXPECTED);
        };
        let length = sealed.len() as u64;
        self.all.pacer.after_batch(length);
        let batch = batch::open(sealed, self.peer.member, self.address.key, receiver)?;
        let mut state = lock(&self.state);
        state.received_bytes += length;
        state.level = floor::level_of(&batch);
        floor::require(&self.peer.name, state.level)?;
        Ok(batch)
    }

    /// Returns the next deltas, with secrets that this site can decrypt.
    pub(crate) async fn pull(&self, request: GetDelta) -> Result<Vec<SiteDelta>, ExchangeFault> {
        self.all.pacer.before_batch().await;
        let clock = &self.service().clock;
        // A refused batch is no contact, or a site that was down would wait for it and never become ready.
        let failed = |_: &ExchangeFault| lock(&self.state).failed_ms = clock.wall();
        if self.require_floor().is_err() {
            let question = floor::question(request.member);
            Box::pin(self.batch(question)).await.inspect_err(failed)?;
        }
        let sent_ms = clock.wall();
        let mut batch = self.batch(request).await.inspect_err(failed)?;
        let now_ms = clock.wall();
        let notes = batch.notes.take().ok_or(UNEXPECTED)?;
        self.store_notes(&notes).await;
        self.hear(&notes).await;
        {
            let mut state = lock(&self.state);
            state.note_contact(&notes, batch.time_ms, sent_ms, now_ms);
            state.is_removed = false;
        }
        for delta in &mut batch.deltas {
            self.all.keys.import(self.service(), delta).await?;
        }
        Ok(batch.deltas)
    }

    /// A failure must not hold up the rows, which can be revocations. The next batch has the notes again.
    async fn store_notes(&self, notes: &SiteNotes) {
        let mut stored = self.notes.lock().await;
        let updated = stored.update(self.service(), &self.all.keys, self.peer.member, notes);
        if let Err(error) = Box::pin(updated).await {
            tracing::debug!(site = self.peer.name, %error, "the notes of a site cannot be stored now");
        }
    }

    async fn hear(&self, notes: &SiteNotes) {
        // The next batch has the notes again.
        if local_options::encrypts(&notes.options)
            && let Err(error) = self.service().follow_encrypting_site().await
        {
            tracing::debug!(site = self.peer.name, %error, "the encryption of a site cannot be adopted now");
        }
        let own = self.all.exchange.compared_options().await;
        let options = local_options::differences(&own, &notes.options);
        let mut state = lock(&self.state);
        if !options.is_empty() && options != state.different_options {
            tracing::warn!(site = self.peer.name, ?options, "a site has other options");
        }
        state.different_options = options;
        state.repaired_there = Some(notes.repaired);
        state.unreadable_there = notes.unreadable_chunks;
        *lock(&self.asked) = notes.repair.clone().unwrap_or_default();
    }

    /// Returns the digests of a bucket here and at the peer.
    pub(crate) async fn digests(&self, bucket: &OwnedBucket) -> Result<DigestPair, ExchangeFault> {
        let query = GetDigest {
            bucket: bucket.name.clone(),
            owner: bucket.owner.clone(),
        };
        let here = self.service().path.metadata.digest(query.clone()).await?;
        match self.call(Call::Digest(query)).await? {
            PeerAnswer::Other(Outcome::Digest(there)) => Ok(DigestPair { here, there }),
            _ => Err(UNEXPECTED),
        }
    }

    /// Returns a page of a manifest of the peer.
    pub(crate) async fn page(&self, manifest: &Bytes, from: u32) -> Result<Page, ExchangeFault> {
        let call = Call::Page(GetPages {
            manifest: manifest.clone(),
            from,
            count: 1,
        });
        match self.call(call).await? {
            PeerAnswer::Other(Outcome::Page(page)) => Ok(page),
            _ => Err(UNEXPECTED),
        }
    }

    /// Begins, renews or ends a hold.
    pub(crate) async fn hold(&self, hold: HoldRound) -> Result<(), ExchangeFault> {
        match self.call(Call::Hold(hold)).await? {
            PeerAnswer::Other(Outcome::Held(_)) => Ok(()),
            _ => Err(UNEXPECTED),
        }
    }

    /// Returns a piece of a chunk, within the bandwidth limit.
    pub(crate) async fn piece(&self, piece: ReadPiece) -> Result<Bytes, ExchangeFault> {
        let pacer = &self.all.pacer;
        pacer.before_piece(piece.length, piece.is_bulk).await;
        self.paced_piece(piece).await
    }

    /// Returns a piece that the pacer has counted. It outlasts a short outage, so that the other pieces need not travel again.
    pub(crate) async fn paced_piece(&self, piece: ReadPiece) -> Result<Bytes, ExchangeFault> {
        let clock = &self.service().clock;
        let mut failed = None;
        loop {
            match self.call(Call::Piece(piece.clone())).await {
                Ok(PeerAnswer::Other(Outcome::Piece(bytes)))
                    if bytes.len() as u64 == u64::from(piece.length) =>
                {
                    lock(&self.state).received_bytes += u64::from(piece.length);
                    return Ok(bytes);
                }
                Ok(_) => return Err(UNEXPECTED),
                Err(fault @ ExchangeFault::Unreachable(_)) => {
                    let now = clock.monotonic();
                    let first_failure = *failed.get_or_insert(now);
                    if now >= first_failure + tuning::PIECE_PATIENCE {
                        return Err(fault);
                    }
                    clock.sleep(tuning::PULL_WAIT).await;
                }
                Err(fault) => return Err(fault),
            }
        }
    }
}
