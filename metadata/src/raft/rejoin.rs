//! Rebuilds a member whose files are unusable from the other voters, while its process runs.
//!
//! ```text
//!   member   sets its files aside ─> answers with a ticket ─────────> stores the incarnation ─> catches up
//!   leader                           commits the member's removal ─> adds a learner for the ticket ────────> promotes it
//! ```
//!
//! The node ID stays, and an [`Incarnation`] tells the new member from the old one. Every call of the consensus names the
//! incarnation that it is for, so to Raft the old member has crashed for good, and a new one has joined. A learner that
//! replays the log meets memberships in which its node votes, even alone. So it holds no elections until it has caught up.
//!
//! The cause makes no difference: a rollback that [`super::standing`] has found, damage that a start has found, or
//! [`RaftHost::rejoin`].

use cairn_model::format_version::LEVEL_OF_ROLLBACK_COUNTERS;
use cairn_state::query;
use cairn_store::View;
use cairn_wire::raft as wire;
use cairn_world::{Clock, Disk, Entropy, lock};
use prost::Message as _;
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use super::errors::OpenError;
use super::generations::StoreFactory;
use super::host::{RaftHost, Resources, WeakHost};
use super::opening::{self, Opened};
use super::set_aside::{self, SET_ASIDE};
use super::settings::RaftSettings;
use super::standing::{self, Phase, Record, Run, Secret, Standing};
use super::types::Incarnation;
use super::{Applied, ApplyError, Committed, StateMachine};

/// The shortest time between two writes of the other members' counters, in heartbeats.
const SAVE_HEARTBEATS: u32 = 10;
/// How long a rejoin may lack a majority before the log says so, and then how often the log repeats it.
const WARN_EVERY: Duration = Duration::from_secs(30);

/// Whether the cluster has the feature level of counters and incarnations.
pub(super) fn has_level(view: &dyn View) -> bool {
    let row = query::cluster_row(view).ok().flatten();
    row.is_some_and(|row| row.has_level(LEVEL_OF_ROLLBACK_COUNTERS))
}

/// Opens the files of a member, or new ones if the other voters have to rebuild it, and begins the member's next run.
pub(super) async fn open(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    entropy: &dyn Entropy,
    stores: &Arc<dyn StoreFactory>,
) -> Result<(Opened, Standing), OpenError> {
    let open = || open_files(settings, disk, entropy, stores);
    let opened = match open().await {
        Err(OpenError::Damaged(damage)) if set_aside::rejoins_after(&damage, disk.as_ref()) => {
            announce(&damage.cause, disk.as_ref());
            set_aside::give_up_files(disk.as_ref())?;
            open().await?
        }
        opened => opened?,
    };
    let mut record = Record::load(disk.as_ref())?;
    let (found, token) = (
        standing::progress_of(&opened.journal.state()),
        entropy.next_u64(),
    );
    if record.is_heard {
        record.restart(found, token);
        record.save(disk.as_ref())?;
    }
    Ok((opened, Standing::new(record, found, token)))
}

async fn open_files(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    entropy: &dyn Entropy,
    stores: &Arc<dyn StoreFactory>,
) -> Result<Opened, OpenError> {
    if set_aside::is_rejoining(disk.as_ref()) {
        set_aside::make_room(settings, disk.as_ref(), stores.as_ref())?;
    }
    opening::open(settings, disk, entropy, stores).await
}

fn folder(disk: &dyn Disk) -> String {
    let path = disk.path(SET_ASIDE);
    path.map_or(SET_ASIDE.to_owned(), |path| path.display().to_string())
}

fn announce(cause: &str, disk: &dyn Disk) {
    tracing::error!(
        "{cause}. This member does not vote until it has rebuilt its metadata from the other voters, which it does by itself. It keeps its shards, and its old metadata in {}",
        folder(disk)
    );
}

/// Takes the place of a state machine that has moved to the next host.
struct MovedMachine;

impl StateMachine for MovedMachine {
    fn apply(&mut self, view: &dyn View, _: &[Committed]) -> Result<Applied, ApplyError> {
        self.reset(view).map(|()| Applied::default())
    }

    fn reset(&mut self, _: &dyn View) -> Result<(), ApplyError> {
        Err(ApplyError("the metadata was set aside".into()))
    }
}

/// Stores the counters and moves a rejoin on, until the host stops.
pub(super) async fn run(host: WeakHost, clock: Arc<dyn Clock>, heartbeat: Duration) {
    let (mut save_from, mut stuck_since) = (Duration::ZERO, None);
    loop {
        let pause = |host: RaftHost| host.next_watch(host.inner.settings.idle_heartbeat());
        let Some(pause) = host.get().map(pause) else {
            return;
        };
        pause.await;
        let Some(host) = host.get() else { return };
        let mut saved = host.inner.saved.lock().await;
        if host.is_stopped() {
            return;
        }
        let verdict = host.standing().verdict.clone();
        if let Some(cause) = verdict {
            announce(&cause, host.inner.disk.as_ref());
            if let Err(error) = host.replace(&mut saved).await {
                let reason = format!("the outdated metadata could not be replaced: {error}");
                host.stop(reason).await;
            }
            return;
        }
        host.prepare_counter();
        let mut stored = host.enter_next_phase(&mut saved).await;
        if stored.is_ok() && clock.monotonic() >= save_from {
            stored = host.save_standing(&mut saved).await;
            save_from = clock.monotonic() + SAVE_HEARTBEATS * heartbeat;
        }
        drop(saved);
        host.grant_requests();
        host.warn_without_majority(&mut stuck_since).await;
        if let Err(error) = stored {
            tracing::warn!(%error, "the counters of the members could not be stored, it will be tried again");
            drop(host);
            clock.sleep(SAVE_HEARTBEATS * heartbeat).await;
        }
    }
}

impl RaftHost {
    pub(super) fn standing(&self) -> MutexGuard<'_, Standing> {
        lock(&self.inner.peers.standing)
    }

    /// The host that runs this member now. A member that rejoins gets a new host, and the old one stays stopped.
    /// [`RaftHost::handle`] and [`RaftHost::shutdown`] find the new host themselves.
    #[must_use]
    pub fn latest(&self) -> &Self {
        let mut host = self;
        while let Some(next) = host.inner.next.get() {
            host = next;
        }
        host
    }

    /// Gives up the files of this member for `cause`, and rebuilds them from the other voters. From now on the member
    /// neither votes nor acknowledges under its present incarnation. The cluster must have feature level 20.
    pub fn rejoin(&self, cause: String) {
        self.latest().standing().condemn(cause);
        self.inner.clock.note_activity();
    }

    /// Lets this member seal its counters. A member that others may join needs that while it is still alone, so that a
    /// copy from that time can verify the seals. Other members begin by themselves.
    pub fn seal_counters(&self) {
        let record = &mut self.standing().record;
        if record.secret.is_none() {
            record.secret = Some(Secret::draw(self.entropy()));
        }
    }

    fn prepare_counter(&self) {
        if self.standing().record.runs.is_empty() {
            return;
        }
        self.seal_counters();
        // The only voter makes progress unheard. A copy that continued this run would overtake the marks of later members.
        if self.is_alone() {
            self.standing().record.is_heard = true;
        }
    }

    /// The counter that this member has recorded for `member`, to be shown to [`RaftHost::is_outdated_by`].
    #[must_use]
    pub fn counter_of(&self, member: u64) -> Option<Vec<u8>> {
        let mark = self.standing().record.others.get(&member).copied();
        mark.map(|mark| wire::Mark::from(mark).encode_to_vec())
    }

    /// Whether `counter` proves that this member went back in time, and that `node` is a member of a later time. The member
    /// then rejoins. `node` needs no certificate, and no removed member holds such a counter.
    #[must_use]
    pub fn is_outdated_by(&self, node: u64, counter: &[u8]) -> bool {
        let seen = wire::Mark::decode(counter);
        self.inner.clock.note_activity();
        seen.is_ok_and(|seen| self.latest().standing().hear_stranger(node, seen.into()))
    }

    /// Whether the other voters that can vote are a majority. Otherwise this member is more useful with damaged files.
    pub(super) fn others_can_rebuild(&self) -> bool {
        let (stored, rejoining) = (self.membership(), self.rejoining_members());
        let me = self.inner.settings.node_id;
        let others = stored
            .voter_ids()
            .filter(|id| *id != me && !rejoining.contains(id));
        // A member has runs only if the feature level has incarnations.
        2 * others.count() > stored.voter_ids().count() && !self.standing().record.runs.is_empty()
    }

    /// Whether this member rebuilds its metadata. Its rows and its list of members are empty or old meanwhile.
    #[must_use]
    pub fn is_rejoining(&self) -> bool {
        self.standing().is_rejoining()
    }

    /// Whether this member has given up its files, and no majority has given it a new incarnation yet.
    #[must_use]
    pub fn awaits_admission(&self) -> bool {
        self.standing().record.phase == Phase::Waiting
    }

    /// The members that cannot vote because they rebuild their metadata, as far as this one knows.
    #[must_use]
    pub fn rejoining_members(&self) -> BTreeSet<u64> {
        let stored = self.membership();
        let standing = self.standing();
        let now = self.inner.clock.monotonic();
        let is_voter = |member| stored.voter_ids().any(|voter| voter == member);
        let mut members: BTreeSet<u64> = standing.reported_rejoining(now, is_voter).collect();
        let me = self.inner.settings.node_id;
        if standing.is_rejoining() {
            members.insert(me);
            return members;
        }
        // Only the leader hears from a learner that receives a snapshot.
        let is_behind = |id: &u64| {
            let node = stored.membership().get_node(id);
            let incarnation = node.and_then(|node| node.incarnation);
            *id != me && incarnation.is_some_and(|one| !standing.has_caught_up(*id, one))
        };
        let learners = stored.membership().non_write_voter_ids();
        members.extend(learners.filter(is_behind));
        members
    }

    /// The record of this member as the file takes it.
    fn record(&self) -> Record {
        let stored = self.membership();
        let record = self.standing().record.clone();
        record.trimmed(|member| stored.voter_ids().any(|voter| voter == member))
    }

    async fn store(&self, record: Record) -> io::Result<Record> {
        let disk = self.inner.disk.clone();
        let save = move || record.save(disk.as_ref()).map(|()| record);
        self.blocking(save).await
    }

    /// Writes the counters and any verdict, if they have changed since they were `saved`.
    pub(super) async fn save_standing(&self, saved: &mut Record) -> io::Result<()> {
        let mut record = self.record();
        if self.standing().verdict.is_some() {
            record.give_up();
        }
        if record != *saved {
            *saved = self.store(record).await?;
        }
        Ok(())
    }

    /// Begins to count, takes a new incarnation, or ends the rejoin, if it is time for that.
    async fn enter_next_phase(&self, saved: &mut Record) -> io::Result<()> {
        let (mut record, offer) = (self.record(), self.standing().offer);
        let has_caught_up = record.phase == Phase::CatchingUp;
        match record.phase {
            Phase::InUse if record.runs.is_empty() && self.needs_counters(&record) => {}
            Phase::Waiting if offer.is_some() => {
                record.phase = Phase::CatchingUp;
                record.incarnation = offer;
            }
            Phase::CatchingUp if self.has_applied_admission(record.incarnation) => {
                record.phase = Phase::InUse;
                record.witness = None;
            }
            Phase::InUse | Phase::Unusable | Phase::Moving | Phase::Waiting | Phase::CatchingUp => {
                return Ok(());
            }
        }
        if record.runs.is_empty() {
            record.runs.push(Run {
                number: 1,
                token: self.entropy().next_u64(),
                progress: None,
            });
        }
        *saved = self.store(record).await?;
        let own = &mut self.standing().record;
        (own.phase, own.incarnation) = (saved.phase, saved.incarnation);
        own.runs.clone_from(&saved.runs);
        if has_caught_up {
            own.witness = None;
            self.inner.raft.runtime_config().elect(true);
            tracing::warn!(
                "this member has rebuilt its metadata from the other voters. Its old metadata in {} can be deleted",
                folder(self.inner.disk.as_ref())
            );
        }
        Ok(())
    }

    /// A member that lags learns from the counter of another one that the cluster has the feature level.
    fn needs_counters(&self, record: &Record) -> bool {
        let has_others = self.membership().membership().nodes().count() > 1;
        !record.others.is_empty()
            || has_others && (self.inner.settings.counts_runs)(self.stale_view().as_ref())
    }

    fn has_applied_admission(&self, own: Option<Incarnation>) -> bool {
        let stored = self.membership();
        let node = stored.membership().get_node(&self.inner.settings.node_id);
        node.is_some_and(|node| node.incarnation == own)
            && self.inner.stores.applied() >= own.map(|own| own.admitted)
    }

    /// Stops this host, and starts the next one, which sets the files aside.
    async fn replace(&self, saved: &mut Record) -> Result<(), OpenError> {
        let inner = self.inner.as_ref();
        self.save_standing(saved).await?;
        if let Err(error) = self.close().await {
            tracing::warn!(%error, "the outdated metadata was not closed cleanly");
        }
        let moved: Box<dyn StateMachine> = Box::new(MovedMachine);
        let machine = std::mem::replace(&mut *inner.healer.machine.lock().await, moved);
        let (disk, stores) = (inner.disk.clone(), inner.stores.clone());
        let release = move || {
            disk.close();
            stores.close();
            Ok(())
        };
        self.blocking(release).await?;
        let resources = Resources {
            disk: inner.disk.unfenced.clone(),
            clock: inner.clock.clone(),
            entropy: inner.entropy.clone(),
            stores: inner.factory.clone(),
            transport: inner.peers.transport.clone(),
        };
        let next = Self::start(inner.settings.clone(), resources, machine).await?;
        if let Some(keys) = inner.keys.get() {
            next.keep_keys_in(keys.clone());
        }
        if let Err(late) = inner.next.set(next) {
            late.suspend("the metadata was opened again meanwhile".to_owned());
        }
        Ok(())
    }

    /// Gives new incarnations to the members that have asked this leader. They ask again with every answer.
    fn grant_requests(&self) {
        let requests = std::mem::take(&mut self.standing().requests);
        // A member without files asks at any feature level, but a leader has runs only if the level has incarnations.
        if requests.is_empty() || !self.is_leader() || self.standing().record.runs.is_empty() {
            return;
        }
        let host = self.clone();
        // Without a majority a change takes until its timeout.
        tokio::spawn(async move {
            for (id, request) in requests {
                if let Err(error) = host.readmit(id, request).await {
                    tracing::debug!(id, %error, "a member cannot rejoin yet");
                }
            }
        });
    }

    async fn warn_without_majority(&self, since: &mut Option<Duration>) {
        let members = self.rejoining_members();
        let phase = self.standing().record.phase;
        if members.is_empty() || phase == Phase::CatchingUp {
            *since = None;
            return;
        }
        let now = self.inner.clock.monotonic();
        if now.saturating_sub(*since.get_or_insert(now)) < WARN_EVERY {
            return;
        }
        *since = Some(now);
        if self.read().await.is_ok() {
            return;
        }
        let nodes: Vec<String> = members.iter().map(|id| format!("{id:016x}")).collect();
        let choice = if phase == Phase::InUse {
            "continue from this voter's metadata with"
        } else {
            "restore a voter with current metadata. If there is none, continue without the later changes with"
        };
        tracing::error!(
            "the metadata of node {} is outdated or damaged, and no majority of the other voters has answered to rebuild it. Start the other voters. If they cannot come back, follow docs/runbooks/lost-quorum.md: stop all servers, and {choice} `cairn restore {}`",
            nodes.join(", "),
            self.inner.settings.restore_dir
        );
    }
}
