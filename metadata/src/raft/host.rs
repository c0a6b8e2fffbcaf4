//! Opens a member of the Raft group, and stops it.

use cairn_boxed::boxed;
use cairn_store::{StoreError, View};
use cairn_world::{Clock, Disk, Entropy, ErrorMessage, Sleep, lock};
use openraft::errors::{InitializeError as RaftInitializeError, RaftError};
use openraft::{Config, ServerState, SnapshotPolicy};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::watch;

use super::agreement::Comparer;
use super::appending::WaitingRequests;
use super::applier::{Applier, blocking};
use super::clocks::{Clocks, watch_clocks};
use super::errors::{InitializeError, Member, OpenError, RaftMetrics, UpkeepError};
use super::fence::FencedDisk;
use super::gateways::Gateways;
use super::generations::StoreFactory;
use super::healing::{self, Healer};
use super::housekeeping::Housekeeper;
use super::levels::{Levels, Reported};
use super::log_storage::LogStorage;
use super::network::Network;
use super::opening::Opened;
use super::proposals::Proposals;
use super::readers::Readers;
use super::reads::Reads;
use super::room::{Others, Own};
use super::rows::{self, StateHash};
use super::settings::RaftSettings;
use super::standing::{Record, Standing};
use super::stores::Stores;
use super::transfer::Transfers;
use super::transport::{Peers, RaftTransport};
use super::types::{Raft, RaftMembership, RaftNode, RaftVote, TypeConfig, position};
use super::vitals::{self, Vitals};
use super::{StateMachine, failover, lost_rows, rejoin, scrubbing, stall};
use crate::journal::Journal;
use crate::keys::Keys;
use crate::snapshot::{RowStream, Shelf};

/// What a host gets from its process, and passes on to the host that replaces it.
pub(super) struct Resources {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) entropy: Arc<dyn Entropy>,
    pub(super) stores: Arc<dyn StoreFactory>,
    pub(super) transport: Arc<dyn RaftTransport>,
}

pub(super) struct Inner {
    pub(super) disk: Arc<FencedDisk>,
    pub(super) factory: Arc<dyn StoreFactory>,
    pub(super) raft: Raft,
    pub(super) journal: Journal,
    pub(super) stores: Arc<Stores>,
    pub(super) healer: Arc<Healer>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) settings: RaftSettings,
    pub(super) reads: Reads,
    pub(super) readers: Readers,
    pub(super) proposals: Proposals,
    pub(super) transfers: Transfers,
    pub(super) waiting: WaitingRequests,
    pub(super) peers: Arc<Peers>,
    /// The master key of this process. The host only passes it between members.
    pub(super) keys: OnceLock<Arc<Keys>>,
    pub(super) clocks: Clocks,
    /// The feature level of this build, and the gateways of older ones.
    pub(super) gateways: Gateways,
    /// Locked during a change of the members.
    pub(super) changing: tokio::sync::Mutex<()>,
    /// The voter that should lead instead, while this leader hangs. A hanging leader may not learn that another one was
    /// elected.
    successor: watch::Sender<Option<u64>>,
    /// The free space of the own disk.
    pub(super) room: Own,
    pub(super) vitals: Vitals,
    pub(super) entropy: Arc<dyn Entropy>,
    /// The content of the file `standing`. Locked while the file is written, and while the host is stopped or replaced.
    pub(super) saved: tokio::sync::Mutex<Record>,
    /// The host that has replaced this one.
    pub(super) next: OnceLock<RaftHost>,
    /// Why the member stopped itself.
    stop_reason: Mutex<Option<String>>,
    stopping: watch::Sender<bool>,
    stopped: AtomicBool,
    /// Whether a suspended host has closed its journal and its store.
    pub(super) is_released: AtomicBool,
}

/// Whether there are voters and each of them is `member`. This runs for every request, so it copies no sets, as openraft's
/// iterator over the voters does.
fn are_all(membership: &RaftMembership, member: u64) -> bool {
    let mut voters = membership.get_joint_config().iter().flatten().peekable();
    voters.peek().is_some() && voters.all(|voter| *voter == member)
}

impl Drop for Inner {
    fn drop(&mut self) {
        // The housekeeper does not use this handle, so it must be told to stop.
        self.stopping.send_replace(true);
    }
}

/// A running member. Clones share it.
#[derive(Clone)]
pub struct RaftHost {
    pub(super) inner: Arc<Inner>,
}

/// The handle of the host's own background tasks, which does not keep the host alive.
pub(super) struct WeakHost(Weak<Inner>);

impl WeakHost {
    pub(super) fn get(&self) -> Option<RaftHost> {
        self.0.upgrade().map(|inner| RaftHost { inner })
    }
}

impl std::fmt::Debug for RaftHost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftHost")
            .field("metrics", &self.metrics())
            .finish()
    }
}

impl RaftHost {
    /// Opens the journal and the store, rebuilds the store if it does not fit the journal, applies the committed
    /// entries that the store lacks, and begins to take part in elections.
    ///
    /// # Errors
    /// See [`OpenError`]. The member has neither voted nor acknowledged anything.
    pub async fn open(
        settings: RaftSettings,
        disk: Arc<dyn Disk>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        stores: Arc<dyn StoreFactory>,
        machine: Box<dyn StateMachine>,
        transport: Arc<dyn RaftTransport>,
    ) -> Result<Self, OpenError> {
        let resources = Resources {
            disk,
            clock,
            entropy,
            stores,
            transport,
        };
        Self::start(settings, resources, machine).await
    }

    /// Not generic, so that openraft is compiled once, in this crate.
    #[boxed]
    pub(super) async fn start(
        settings: RaftSettings,
        resources: Resources,
        mut machine: Box<dyn StateMachine>,
    ) -> Result<Self, OpenError> {
        let mut config = config(&settings)?;
        let (clock, entropy, factory) = (resources.clock, resources.entropy, resources.stores);
        let disk = Arc::new(FencedDisk::new(resources.disk));
        let fenced: Arc<dyn Disk> = disk.clone();
        let (opened, standing) =
            rejoin::open(&settings, &fenced, entropy.as_ref(), &factory).await?;
        config.enable_elect = !standing.is_rejoining();
        let saved = tokio::sync::Mutex::new(standing.record.clone());
        let Opened {
            journal,
            shelf,
            generations,
            store,
            proof,
        } = opened;
        machine.reset(store.view().as_ref())?;
        let stores = Arc::new(Stores::new(store, proof, generations, shelf, &settings)?);
        let gateways = Gateways::open(machine.level(), &journal, &stores, clock.monotonic());
        let applier = Applier::new(stores.clone(), machine, Some(journal.clone()));
        let healer = applier.healer.clone();
        let peers = peers(&settings, &clock, resources.transport, standing);
        let log = LogStorage::new(journal.clone()).of_member(peers.standing.clone(), clock.clone());
        let network = Network(peers.clone());
        let raft = Raft::new(settings.node_id, Arc::new(config), network, log, applier).await;
        let raft = match raft {
            Ok(raft) => raft,
            Err(error) => return Err(lost_rows::explain(&error, &stores, &healer, &settings).await),
        };
        let reads = Reads::start(raft.clone(), peers.clone());
        let inner = Inner {
            proposals: Proposals::start(raft.clone()),
            disk,
            factory,
            raft,
            journal,
            stores,
            healer,
            clock,
            settings,
            reads,
            readers: Readers::new(),
            transfers: Transfers::default(),
            waiting: WaitingRequests::default(),
            peers,
            keys: OnceLock::new(),
            clocks: Clocks::default(),
            gateways,
            changing: tokio::sync::Mutex::default(),
            successor: watch::Sender::new(None),
            room: Own::default(),
            vitals: Vitals::default(),
            entropy,
            saved,
            next: OnceLock::new(),
            stop_reason: Mutex::default(),
            stopping: watch::Sender::new(false),
            stopped: AtomicBool::new(false),
            is_released: AtomicBool::new(false),
        };
        let inner = Arc::new(inner);
        let host = Self { inner };
        host.start_tasks();
        host.lead_if_alone().await;
        Ok(host)
    }

    fn start_tasks(&self) {
        let inner = self.inner.as_ref();
        let housekeeper = Housekeeper {
            raft: inner.raft.clone(),
            journal: inner.journal.clone(),
            stores: inner.stores.clone(),
            healer: inner.healer.clone(),
            clock: inner.clock.clone(),
            settings: inner.settings.clone(),
            peers: inner.peers.clone(),
            stop: inner.stopping.subscribe(),
        };
        housekeeper.note_logged();
        tokio::spawn(housekeeper.run());
        let heartbeat = inner.settings.heartbeat;
        tokio::spawn(rejoin::run(self.weak(), inner.clock.clone(), heartbeat));
        tokio::spawn(Comparer::new(self.weak()).run());
        tokio::spawn(watch_clocks(self.weak()));
        tokio::spawn(super::idle_heartbeats::run(self.weak()));
        tokio::spawn(failover::watch(self.weak()));
        tokio::spawn(stall::watch(self.weak()));
        tokio::spawn(vitals::watch(self.weak()));
        tokio::spawn(scrubbing::run(self.weak(), self.inner.clock.clone()));
        let (doubted, clock) = (self.inner.stores.doubted.clone(), self.inner.clock.clone());
        let stopping = self.inner.stopping.subscribe();
        inner.healer.host.get_or_init(|| self.weak());
        tokio::spawn(healing::run(self.weak(), clock, doubted, stopping));
    }

    /// Makes a single voter begin its election at once.
    async fn lead_if_alone(&self) {
        let voters: Vec<u64> = self.inner.raft.voter_ids().collect();
        if voters == [self.inner.settings.node_id] && !self.is_rejoining() {
            let _ = self.inner.raft.trigger().elect(false).await;
        }
    }

    /// The source of random numbers.
    pub(crate) fn entropy(&self) -> &dyn Entropy {
        self.inner.entropy.as_ref()
    }

    /// Whether this member has a log or a state. False only for a new directory.
    #[must_use]
    pub fn is_initialized(&self) -> bool {
        self.inner.journal.state().last.is_some() || self.inner.stores.applied().is_some()
    }

    /// Creates the cluster. Must be called once, on one of its new members.
    ///
    /// # Errors
    /// See [`InitializeError`].
    #[boxed]
    pub async fn initialize(&self, members: Vec<Member>) -> Result<(), InitializeError> {
        let nodes: BTreeMap<u64, RaftNode> = members
            .into_iter()
            .map(|member| (member.id, RaftNode::new(&member.address)))
            .collect();
        match self.inner.raft.initialize(nodes).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(RaftInitializeError::NotAllowed(_))) => {
                Err(InitializeError::Exists)
            }
            Err(RaftError::APIError(RaftInitializeError::NotInMembers(error))) => {
                Err(InitializeError::Members(error.to_string()))
            }
            Err(RaftError::APIError(RaftInitializeError::InvalidMembership(error))) => {
                Err(InitializeError::Members(error.to_string()))
            }
            Err(RaftError::Fatal(_)) => Err(InitializeError::Stopped),
        }
    }

    /// A view of what is applied here, which may be old. It is for background tasks and metrics, not for answers.
    #[must_use]
    pub fn stale_view(&self) -> Box<dyn View> {
        self.inner.stores.view()
    }

    /// A view like that of [`RaftHost::stale_view`], for tasks that need it for minutes or hours. This function may
    /// block.
    pub(crate) fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        self.inner.stores.saved_view()
    }

    /// Begins a file with the rows of a view.
    pub(crate) fn row_stream(&self, view: &dyn View) -> Result<RowStream, StoreError> {
        Ok(RowStream::new(
            self.inner.settings.cluster_id,
            rows::snapshot_meta(view)?,
        ))
    }

    /// Whether snapshots are checkpoints.
    pub(crate) fn makes_checkpoints(&self) -> bool {
        self.inner.stores.makes_checkpoints()
    }

    /// Notes that the store could not be read. It is checked and repaired in the background.
    pub(crate) async fn doubt_store(&self) {
        let stores = self.inner.stores.clone();
        let doubt = move || {
            stores.doubt();
            Ok(())
        };
        let _ = self.blocking(doubt).await;
    }

    /// Why some rows cannot be read, in a sentence for the operator. `None` if no damage is known.
    #[must_use]
    pub fn damage(&self) -> Option<String> {
        self.inner.healer.damage()
    }

    /// Runs `work` on a thread that may block, for tasks that read many rows.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
    ) -> std::io::Result<T> {
        blocking(self.inner.settings.inline, work).await
    }

    /// Whether reads and proposals can be answered. For that the leader must be known, and if it is this member, it
    /// must have applied an entry of its own term.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        if metrics.running_state.is_err() || metrics.current_leader.is_none() {
            return false;
        }
        metrics.state != ServerState::Leader
            || metrics
                .last_applied
                .is_some_and(|id| id.leader_id == metrics.vote.leader_id)
    }

    /// Whether this member is the leader and the only voter, and has applied an entry of its own term.
    ///
    /// Then its state has everything that was ever acknowledged, and a read needs no confirmation. This member
    /// acknowledges only what it has applied, and entries that earlier leaders acknowledged are below its own one. No
    /// other member can become the leader before this one has committed a change of the members. That change shows here
    /// as soon as it is appended, because openraft's metrics have the effective membership and not the committed one.
    /// The change that has left this member alone must be applied, because former voters may have answered up to there.
    pub(super) fn leads_alone(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let own = self.inner.settings.node_id;
        metrics.running_state.is_ok()
            && metrics.state == ServerState::Leader
            && (metrics.last_applied).is_some_and(|id| id.leader_id == metrics.vote.leader_id)
            && are_all(&metrics.membership_config, own)
            && *metrics.membership_config.log_id() <= metrics.last_applied
    }

    /// Whether this member is the only voter.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        are_all(
            &watch.borrow_watched().membership_config,
            self.inner.settings.node_id,
        )
    }

    /// The pause of a loop that follows the other members. What they say in heartbeats causes no activity.
    pub(super) fn next_watch(&self, interval: Duration) -> Sleep {
        if self.is_alone() {
            self.inner.clock.next_round(interval)
        } else {
            self.inner.clock.tick(interval)
        }
    }

    /// The only voter, if that is another member.
    pub(super) fn other_only_voter(&self) -> Option<Member> {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let stored = &metrics.membership_config;
        let voter = *stored.get_joint_config().first()?.first()?;
        if voter == self.inner.settings.node_id || !are_all(stored, voter) {
            return None;
        }
        Member::of(Some(voter), stored.membership().get_node(&voter).cloned())
    }

    /// Waits until [`RaftHost::is_ready`], at most for `limit`. Returns whether it is.
    #[boxed]
    pub async fn wait_ready(&self, limit: Duration) -> bool {
        let deadline = self.inner.clock.monotonic() + limit;
        while !self.is_ready() {
            if self.has_failed() || self.inner.clock.monotonic() >= deadline {
                return false;
            }
            self.inner.clock.sleep(Duration::from_millis(1)).await;
        }
        true
    }

    /// Whether the member was stopped, or has stopped itself.
    pub(crate) fn is_stopped(&self) -> bool {
        self.inner.stopped.load(Ordering::Acquire)
    }

    pub(super) fn weak(&self) -> WeakHost {
        WeakHost(Arc::downgrade(&self.inner))
    }

    /// Stops the member for good. It neither votes nor acknowledges nor answers any more.
    pub(super) async fn stop(&self, reason: String) {
        tracing::error!(%reason, "this member stops");
        self.inner.stopped.store(true, Ordering::Release);
        *lock(&self.inner.stop_reason) = Some(reason);
        let _ = self.inner.raft.shutdown().await;
    }

    /// Makes the member answer nothing any more and ends its own tasks, without waiting for openraft.
    pub(super) fn halt(&self, reason: String) {
        self.inner.stopped.store(true, Ordering::Release);
        *lock(&self.inner.stop_reason) = Some(reason);
        self.inner.stopping.send_replace(true);
    }

    /// Stops the member because a majority of the voters has another state at `index`. Its store is not used again.
    pub(super) async fn diverged(&self, index: u64) {
        self.inner.stopped.store(true, Ordering::Release);
        let stores = self.inner.stores.clone();
        let mark = move || stores.mark_diverged(index).map_err(std::io::Error::other);
        if let Err(error) = blocking(self.inner.settings.inline, mark).await {
            tracing::error!(%error, "the store could not be marked as diverged");
        }
        self.stop(format!(
            "a majority of voters has another state at entry {index}"
        ))
        .await;
    }

    fn has_failed(&self) -> bool {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        watch.borrow_watched().running_state.is_err()
    }

    /// The voter that clients should ask while this leader hangs. The inner option is `None` if its address is unknown.
    pub(super) fn successor(&self) -> Option<Option<Member>> {
        let successor = (*self.inner.successor.borrow())?;
        let voters = self.members().voters;
        Some(voters.into_iter().find(|voter| voter.id == successor))
    }

    /// Sets the voter that should lead instead, or `None` if this leader works. Returns whether it has just begun to
    /// hang.
    pub(super) fn set_successor(&self, successor: Option<u64>) -> bool {
        let begins = |known: &mut Option<u64>| {
            std::mem::replace(known, successor).is_none() && known.is_some()
        };
        self.inner.successor.send_if_modified(begins)
    }

    /// Completes when this leader hangs.
    pub(super) async fn until_hanging(&self) {
        // The sender lives as long as the host.
        let _ = self
            .inner
            .successor
            .subscribe()
            .wait_for(Option::is_some)
            .await;
    }

    /// Whether this member believes that it leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leadership().is_some()
    }

    /// The term in which this member believes that it leads. Tasks of the leader start over when it changes.
    #[must_use]
    pub fn leadership(&self) -> Option<u64> {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let leads = metrics.running_state.is_ok() && metrics.state == ServerState::Leader;
        let hangs = self.inner.successor.borrow().is_some();
        (leads && !hangs && !self.is_stopped()).then_some(metrics.current_term)
    }

    /// The vote of this member. That of a leader is committed and names itself.
    pub(super) fn vote(&self) -> RaftVote {
        use openraft::async_runtime::watch::WatchReceiver;
        let watch = self.inner.raft.metrics();
        watch.borrow_watched().vote
    }

    /// The state of this member.
    #[must_use]
    pub fn metrics(&self) -> RaftMetrics {
        use openraft::async_runtime::watch::WatchReceiver;
        let stores = &self.inner.stores;
        let journal = self.inner.journal.state();
        let journal_failure = self.inner.journal.failure().map(|error| error.to_string());
        let stop_reason = lock(&self.inner.stop_reason).clone();
        let (applied, synced) = (stores.applied(), stores.synced());
        let watch = self.inner.raft.metrics();
        let metrics = watch.borrow_watched();
        let raft_failure = metrics.running_state.as_ref().err();
        let failure = journal_failure.or_else(|| raft_failure.map(ToString::to_string));
        // A host that is being replaced has stopped on purpose. The verdict comes before the stop, so it is read after it.
        let failure = failure.filter(|_| self.standing().verdict.is_none());
        RaftMetrics {
            node_id: self.inner.settings.node_id,
            term: metrics.current_term,
            leader: self.inner.successor.borrow().or(metrics.current_leader),
            last_index: metrics.last_log_index,
            applied,
            synced,
            snapshot: metrics.snapshot.as_ref().map(position),
            purged: journal.purged,
            journal: self.inner.journal.usage(),
            failure: stop_reason.or(failure),
        }
    }

    /// The running hash at recent multiples of 1,000 entries, oldest first.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn state_hashes(&self) -> Result<Vec<StateHash>, StoreError> {
        self.inner.stores.state_hashes()
    }

    /// Builds a snapshot of the current state.
    ///
    /// # Errors
    /// The snapshot could not be built. The member continues to work.
    #[boxed]
    pub async fn snapshot(&self) -> Result<(), UpkeepError> {
        let stores = self.inner.stores.clone();
        let built = blocking(self.inner.settings.inline, move || stores.prebuild()).await;
        built.map_err(|error| UpkeepError(ErrorMessage::of(&error)))?;
        let triggered = self.inner.raft.trigger().snapshot().await;
        triggered.map_err(|error| UpkeepError(ErrorMessage::of(&error)))
    }

    /// Syncs the store now, as the housekeeper does from time to time.
    ///
    /// # Errors
    /// The store failed and cannot be used any more.
    #[boxed]
    pub async fn sync(&self) -> Result<(), UpkeepError> {
        let stores = self.inner.stores.clone();
        let sync = move || stores.sync().map_err(std::io::Error::other);
        let done = blocking(self.inner.settings.inline, sync).await;
        done.map_err(|error| UpkeepError(ErrorMessage::of(&error)))
    }

    /// The handle of openraft.
    #[must_use]
    pub fn raft(&self) -> &openraft::Raft<TypeConfig, Applier> {
        &self.inner.raft
    }

    /// The snapshots of this member.
    #[must_use]
    pub fn shelf(&self) -> &Shelf {
        &self.inner.stores.shelf
    }

    /// Stops openraft, then syncs the store, then closes the journal.
    ///
    /// # Errors
    /// One of these steps failed. The next start repairs the damage.
    #[boxed]
    pub async fn shutdown(&self) -> Result<(), UpkeepError> {
        // A suspended host may wait for its disk for ever.
        if self.is_suspended() {
            return match self.inner.next.get() {
                Some(next) => next.shutdown().await,
                None => Ok(()),
            };
        }
        let mut saved = self.inner.saved.lock().await;
        if let Some(next) = self.inner.next.get() {
            return next.shutdown().await;
        }
        // The counters are written while the journal is still locked against other processes.
        if !self.is_stopped()
            && let Err(error) = self.save_standing(&mut saved).await
        {
            tracing::warn!(%error, "the counters of the members could not be stored");
        }
        self.close().await
    }

    pub(super) async fn close(&self) -> Result<(), UpkeepError> {
        self.inner.stopped.store(true, Ordering::Release);
        self.inner.stopping.send_replace(true);
        let raft = self.inner.raft.shutdown().await;
        let (stores, journal) = (self.inner.stores.clone(), self.inner.journal.clone());
        let finish = move || {
            let synced = match stores.sync() {
                // The next start applies the entries of the journal again.
                Err(error) if cairn_world::is_shortage(&error) => Ok(()),
                synced => synced.map_err(std::io::Error::other),
            };
            let closed = journal.close().map_err(std::io::Error::other);
            synced.and(closed)
        };
        let finished = blocking(self.inner.settings.inline, finish).await;
        raft.map_err(|error| UpkeepError(ErrorMessage::of(&error)))?;
        finished.map_err(|error| UpkeepError(ErrorMessage::of(&error)))
    }
}

fn peers(
    settings: &RaftSettings,
    clock: &Arc<dyn Clock>,
    transport: Arc<dyn RaftTransport>,
    standing: Standing,
) -> Arc<Peers> {
    Arc::new(Peers {
        cluster_id: settings.cluster_id,
        node_id: settings.node_id,
        transport,
        clock: clock.clone(),
        timeout: settings.call_timeout,
        inline: settings.inline,
        room: Others::default(),
        levels: Levels::default(),
        receivers: Reported::default(),
        offered: Reported::default(),
        round_trips: Reported::default(),
        confirmations: 0.into(),
        standing: Arc::new(Mutex::new(standing)),
        is_silenced: AtomicBool::new(false),
    })
}

fn config(settings: &RaftSettings) -> Result<Config, OpenError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: "cairn".to_owned(),
        heartbeat_interval: millis(settings.heartbeat),
        election_timeout_min: millis(settings.election.0),
        election_timeout_max: millis(settings.election.1),
        enable_pre_vote: Some(true),
        // A leader that no majority answers stops its heartbeats for this long from time to time. Otherwise a follower
        // that still gets them would never vote for another leader, though a majority may reach each other.
        quorum_loss_probe_interval: Some(2 * millis(settings.election.1)),
        // A restarted leader would campaign at once and without a pre-vote, and so depose the leader that was elected
        // while it was down.
        enable_leader_restore: Some(false),
        // A follower can lose entries of earlier leaders without a change of its counter, and has no counter below feature level
        // 20. By default the leader would never send it those entries again.
        allow_log_reversion: Some(true),
        // The housekeeper builds the snapshots and purges the log.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    };
    config
        .validate()
        .map_err(|error| OpenError::Settings(error.to_string()))
}
