//! The metadata service of one replica. It proposes entries with their time stamps, and answers queries with
//! linearizable reads.

use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::Salts;
use cairn_maintenance::level::Level;
use cairn_maintenance::repair::RepairReplica as _;
use cairn_maintenance::repair_state::RepairNotes;
use cairn_maintenance::replica::{Replica as _, UNEXPECTED_ANSWER, query_error};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::planted::{Bug, planted};
use cairn_model::{NodeId, limits};
use cairn_rpc::quic::HeartbeatSink;
use cairn_rpc::{MetadataError, MetadataService, ShardRoutes, read_index};
use cairn_state::apply;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::cluster::LAYOUT;
use cairn_state::keyspace::session::OutcomeKey;
use cairn_state::query::{self, QueryError};
use cairn_store::View;
use cairn_wire::Codec as _;
use cairn_wire::commands;
use cairn_wire::control::History;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Answer, BuildName, DiskStatus, Entry, Fitness, GetMembers, Health, MarkStatus, MembersAnswer,
    Query, RaftStatus, Refusal, Reply, StatusAnswer, VoterTime,
};
use cairn_world::{Clock, ErrorMessage, HealthBoard, TaskBoard, buggify, is_shortage, lock};

use crate::backup::Backups;
use crate::builds::RunningBuilds;
use crate::dating::{ClockWatch, StampDecision};
use crate::deletions::DeletionWatch;
use crate::health::HealthReports;
use crate::journal::LogPosition;
use crate::keys::Keys;
use crate::raft::{
    Applied, AppliedEntry, ApplyError, Committed, Freshness, OnLag, ProposeError, RaftHost,
    RaftMetrics, ReadError, ReadKind, Room, StateMachine,
};
use crate::sessions::Sessions;
use crate::status::Reports;

mod checks;
mod joins;
mod repair;
mod replica;
mod settling;
mod stamps;
mod stop_check;

pub use joins::JoinOutlook;

/// The id of the Raft group. There is only one so far.
pub(crate) const GROUP: u32 = 1;

const OUT_OF_SERVICE: &str = "the replica has stopped, or its disk is stalled";

/// The state machine of the metadata, for the Raft host.
#[derive(Debug, Default)]
pub struct Machine;

impl StateMachine for Machine {
    fn apply(&mut self, view: &dyn View, entries: &[Committed]) -> Result<Applied, ApplyError> {
        let payloads: Vec<Bytes> = entries.iter().map(|entry| entry.payload.clone()).collect();
        let mut entries = Vec::with_capacity(payloads.len());
        let mut deletions = DeletionWatch::new(view);
        let changes = apply::apply_merged(view, &payloads, &mut |changes, reply| {
            deletions.see(changes);
            entries.push(AppliedEntry::new(changes, reply.to_bytes()));
        });
        let changes = changes.map_err(|error| ApplyError(ErrorMessage::of(&error)))?;
        Ok(Applied {
            has_deleted: deletions.has_deleted(&changes),
            changes,
            entries,
        })
    }

    fn level(&self) -> u32 {
        FEATURE_LEVEL
    }

    /// Checks that this build knows the layout of the rows and the feature level of the cluster. There is no cache to
    /// drop.
    fn reset(&mut self, view: &dyn View) -> Result<(), ApplyError> {
        let row = query::cluster_row(view);
        match row.map_err(|error| ApplyError(ErrorMessage::of(&error)))? {
            Some(row) if row.layout != LAYOUT => Err(ApplyError(format!(
                "the metadata here is laid out as {}, but this build reads layout {LAYOUT}: run the build that wrote it",
                row.layout
            ).into())),
            Some(row) if row.level > FEATURE_LEVEL => Err(ApplyError(apply::ApplyError::Outdated(row.level).to_string().into())),
            _ => Ok(()),
        }
    }
}

fn raft_status(metrics: &RaftMetrics) -> RaftStatus {
    let index = |position: Option<LogPosition>| position.map_or(0, |position| position.index);
    RaftStatus {
        term: metrics.term,
        last: metrics.last_index.unwrap_or_default(),
        applied: index(metrics.applied),
        snapshot: index(metrics.snapshot),
        purged: index(metrics.purged),
        journal_segments: metrics.journal.segments as u64,
        journal_groups: metrics.journal.groups,
    }
}

/// The host that runs a replica now, also after the replica has rebuilt its metadata.
struct LatestHost(RaftHost);

impl std::ops::Deref for LatestHost {
    type Target = RaftHost;

    fn deref(&self) -> &RaftHost {
        self.0.latest()
    }
}

/// The metadata service of a replica.
pub struct Metadata {
    host: LatestHost,
    clock: Arc<dyn Clock>,
    /// `None` until this replica has led.
    clock_watch: Mutex<Option<ClockWatch>>,
    /// Locked while entries bring the time of an idle store up to date.
    passing_idle_time: tokio::sync::Mutex<()>,
    /// Locked while an entry makes the answers for a point in time final.
    settling: tokio::sync::Mutex<()>,
    salts: Salts,
    calls: Sessions,
    reports: Reports,
    repair_notes: Arc<Mutex<RepairNotes>>,
    builds: RunningBuilds,
    health_reports: HealthReports,
    backups: Backups,
    tasks: TaskBoard,
    audited: Mutex<Option<MarkStatus>>,
    check_notes: Mutex<checks::CheckNotes>,
    /// The disks of the cluster, for as long as the planner runs.
    pub(crate) disks: Mutex<Option<Weak<dyn ShardRoutes>>>,
    /// The master key of this process.
    pub(crate) keys: Option<Arc<Keys>>,
    /// Locked for reading while a secret key in clear text is proposed.
    pub(crate) clear_text: tokio::sync::RwLock<()>,
}

impl std::fmt::Debug for Metadata {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metadata").finish_non_exhaustive()
    }
}

impl Metadata {
    /// Creates a service on an open host.
    #[must_use]
    pub fn new(host: RaftHost, clock: Arc<dyn Clock>) -> Self {
        let mut secret = [0; 32];
        host.entropy().fill(&mut secret);
        Self {
            host: LatestHost(host),
            salts: Salts::new(secret),
            reports: Reports::new(clock.monotonic()),
            repair_notes: Arc::default(),
            builds: RunningBuilds::default(),
            health_reports: HealthReports::default(),
            tasks: TaskBoard::new(Arc::clone(&clock)),
            clock,
            clock_watch: Mutex::default(),
            passing_idle_time: tokio::sync::Mutex::default(),
            settling: tokio::sync::Mutex::default(),
            calls: Sessions::default(),
            backups: Backups::default(),
            audited: Mutex::default(),
            check_notes: Mutex::default(),
            disks: Mutex::default(),
            keys: None,
            clear_text: tokio::sync::RwLock::default(),
        }
    }

    /// Names the program of this process in the answers about the status.
    #[must_use]
    pub fn with_build(mut self, build: BuildName) -> Self {
        self.builds = RunningBuilds::new(NodeId(self.host.metrics().node_id), build);
        self
    }

    /// Adds the health of this process to the answers about the status.
    #[must_use]
    pub fn with_health(mut self, board: Arc<HealthBoard>) -> Self {
        self.health_reports = HealthReports::new(NodeId(self.host.metrics().node_id), board);
        self
    }

    /// The health of this process, if the answers about the status include it.
    pub(crate) fn health_board(&self) -> Option<&HealthBoard> {
        self.health_reports.own_board()
    }

    /// The addresses of the members that are reported as slow, each with the number of processes that report it.
    #[must_use]
    pub fn slow_members(&self) -> std::collections::BTreeMap<String, usize> {
        self.health_reports.slow_members(self.clock.as_ref())
    }

    /// The Raft host of this replica. It changes when the replica rebuilds its metadata, so callers must not keep it.
    #[must_use]
    pub fn host(&self) -> &RaftHost {
        &self.host
    }

    /// Raises the feature level as far as all processes allow, for a start that cannot wait for the planner.
    ///
    /// # Errors
    /// The metadata service failed.
    pub async fn raise_level(&self) -> Result<(), MetadataError> {
        Level::new(self.clock.monotonic()).raise(self).await
    }

    /// Notes the status that `node` has reported for its disks.
    pub fn note_status(&self, node: NodeId, disks: Vec<DiskStatus>) {
        let now = self.clock.monotonic();
        if !self.reports.is_routine(node.0, &disks) || self.health_reports.has_own_fault(now) {
            self.clock.note_activity();
        }
        self.reports.note(node.0, disks, now);
    }

    async fn status(&self) -> StatusAnswer {
        let checks = Box::pin(self.check_progress()).await;
        let view = self.host.stale_view();
        let read = move || {
            let view = view.as_ref();
            let read = query::waiting(view).and_then(|work| Ok((work, query::change_log(view)?)));
            let read = read.map_err(std::io::Error::other);
            read.map(|read| (read, members_in(view).unwrap_or_default()))
        };
        // If the store cannot be read, the answer is incomplete. The store itself reports the error.
        let (read, known) = self.host.blocking(read).await.ok().unzip();
        let (work, change_log) = read.unzip();
        let MembersAnswer { nodes, disks } = known.unwrap_or_default();
        let metrics = self.host.metrics();
        let now = self.clock.monotonic();
        let cluster = self.cluster_applied().ok().flatten().unwrap_or_default();
        let (mut members, rejoining) = (self.host.members(), self.host.rejoining_members());
        let voters = &mut members.voters;
        let unable = voters.extract_if(.., |voter| rejoining.contains(&voter.id));
        members.learners.extend(unable);
        self.reports.forget_removed(&nodes, now);
        let reported = self.reports.answer(members, metrics.leader, &disks, now);
        StatusAnswer {
            rejoining: rejoining.into_iter().collect(),
            mark: self.audit_status(),
            checks,
            stalled: self.host.stalled_members(),
            commits_stalled: self.host.commits_stalled(),
            metadata_copies: self.host.copies(),
            metadata_copies_wanted: self.host.copies_wanted(),
            raft: Some(raft_status(&metrics)),
            work,
            change_log,
            builds: self.builds.list(now),
            health: self.health_reports.list(self.clock.as_ref()),
            clock: Some(self.clock_status()),
            rollbacks: cluster.rollbacks,
            ..reported
        }
    }

    /// The result of the last metadata audit that this replica has finished since its start.
    #[must_use]
    pub fn audit_status(&self) -> Option<MarkStatus> {
        *lock(&self.audited)
    }

    /// The nodes and disks, as far as this replica has applied them. A voter needs them before there is a leader to
    /// ask. `None` if they cannot be read, or while the replica replays an old part of the log.
    #[boxed]
    pub async fn members_applied(&self) -> Option<MembersAnswer> {
        let host = self.host();
        // The view comes first, because the store of a stopped host may be empty.
        let view = host.stale_view();
        if host.is_rejoining() || host.is_stopped() || host.is_unreadable() {
            return None;
        }
        let read = move || members_in(view.as_ref());
        host.read_rows(ReadKind::Other, read).await?
    }

    /// The generation that this replica has applied, and whether `node` keeps metadata in it.
    #[must_use]
    pub fn history(&self, node: NodeId) -> History {
        let read = || {
            let view = self.host.stale_view();
            let nodes = members_in(view.as_ref())?.nodes;
            let row = nodes.iter().find(|row| row.node == node.0);
            let voters = self.host.members().voters;
            let has_lost_vote = !voters.is_empty() && voters.iter().all(|one| one.id != node.0);
            Some(History {
                is_removed: row.is_none() && has_lost_vote,
                generation: query::cluster_row(view.as_ref()).ok()??.generation,
                keeps_metadata: row.is_some_and(|row| {
                    row.roles & cairn_wire::metadata::Role::Metadata as u32 != 0
                }),
            })
        };
        // A replica that rejoins replays old entries.
        if self.host.is_rejoining() {
            return History::default();
        }
        read().unwrap_or_default()
    }

    /// Reads the nodes and disks with a linearizable read.
    pub(crate) async fn members(&self) -> Result<MembersAnswer, MetadataError> {
        match self.ask(Asked::GetMembers(GetMembers {})).await? {
            Kind::Members(members) => Ok(members),
            _ => Err(UNEXPECTED_ANSWER),
        }
    }

    pub(crate) fn not_leader(&self) -> MetadataError {
        let metrics = self.host.metrics();
        MetadataError::NotLeader {
            leader: metrics.leader.filter(|leader| *leader != metrics.node_id),
        }
    }

    /// A view with everything that was acknowledged before the query.
    async fn view_for(&self, asked: Option<&Asked>) -> Result<Box<dyn View>, MetadataError> {
        if reads_stale(asked) {
            return Ok(self.host.stale_view());
        }
        let on_lag = match asked {
            // A backup stays with one voter.
            Some(Asked::GetBackup(_)) | None => OnLag::Wait,
            Some(_) => OnLag::ReferToLeader,
        };
        if on_lag == OnLag::ReferToLeader && self.host.is_slow_follower() {
            return Err(self.not_leader());
        }
        let freshness = Freshness {
            known_index: asked.and_then(read_index::covering),
            on_lag,
        };
        let read = self.host.fresh_view(freshness).await;
        let (view, index) = read.map_err(|error| match error {
            ReadError::NotLeader { leader } => MetadataError::NotLeader {
                leader: leader.map(|member| member.id),
            },
            ReadError::Unavailable => MetadataError::Unavailable("no quorum".into()),
            ReadError::Stopped => MetadataError::Unavailable("the replica has stopped".into()),
        })?;
        if let Some(index) = index {
            read_index::note(index);
        }
        Ok(view)
    }

    async fn answer_from(
        &self,
        view: Box<dyn View>,
        query: Query,
    ) -> Result<Answer, MetadataError> {
        let kind = read_kind(query.query.as_ref());
        // An answer is large, and each of the futures below would copy it.
        let read = move || query::answer(view.as_ref(), query).map(Box::new);
        let Some(answer) = self.host.read_rows(kind, read).await else {
            return Err(MetadataError::Unavailable(OUT_OF_SERVICE.into()));
        };
        if let Err(QueryError::Store(error)) = &answer
            && !is_shortage(error)
        {
            self.host.doubt_store().await;
        }
        answer.map(|boxed| *boxed).map_err(query_error)
    }

    /// Brings the rows of a command into the cache, so that the serial `apply` does not have to search for them.
    async fn read_ahead(&self, outcome: OutcomeKey, command: &Command) {
        if let Some(rows) = apply::ReadAhead::of(outcome, command) {
            let view = self.host.stale_view();
            let read = move || rows.read(view.as_ref());
            Box::pin(self.host.read_rows(ReadKind::Lookup, read)).await;
        }
    }

    /// Whether this replica has recorded an outcome of the command.
    fn is_carried_out(&self, session: u64, operation: u64) -> bool {
        let outcome = OutcomeKey { session, operation }.encode();
        matches!(self.host.stale_view().get(&outcome), Ok(Some(_)))
    }

    fn entry(&self, stamp_ms: u64, session: u64, operation: u64, command: Command) -> Entry {
        Entry {
            group: GROUP,
            stamp_ms,
            session,
            operation,
            salt: Bytes::copy_from_slice(&self.salts.next::<{ limits::SALT_LEN }>()),
            command: Some(command),
        }
    }

    fn note_calls(&self, sessions: &[u64], level: u32) {
        self.calls.note(sessions, level, self.clock.monotonic());
    }
}

fn members_in(view: &dyn View) -> Option<MembersAnswer> {
    let query = Query {
        query: Some(Asked::GetMembers(GetMembers {})),
    };
    match query::answer(view, query).ok()?.answer {
        Some(Kind::Members(members)) => Some(members),
        _ => None,
    }
}

/// An error that a replica may return at any time. Nothing was done.
fn not_now() -> MetadataError {
    MetadataError::Unavailable("not now".into())
}

/// The reply to a write that could get a wrong date.
fn not_dated(detail: String) -> Reply {
    Reply {
        refusal: Refusal::ClockSuspended.into(),
        detail,
        ..Reply::default()
    }
}

fn propose_error(error: ProposeError) -> MetadataError {
    match error {
        ProposeError::NotLeader { leader } => MetadataError::NotLeader {
            leader: leader.map(|member| member.id),
        },
        ProposeError::TooLarge { .. } => MetadataError::TooLarge,
        ProposeError::Unavailable => MetadataError::Unavailable("no quorum".into()),
        ProposeError::Unknown => MetadataError::Unknown,
        ProposeError::Stopped => MetadataError::Unavailable("the replica has stopped".into()),
    }
}

fn read_kind(asked: Option<&Asked>) -> ReadKind {
    match asked {
        Some(
            Asked::GetUser(_)
            | Asked::GetAccount(_)
            | Asked::GetBucket(_)
            | Asked::GetObject(_)
            | Asked::FindObject(_)
            | Asked::FindVersion(_)
            | Asked::GetPages(_)
            | Asked::GetChunks(_)
            | Asked::GetUpload(_),
        ) => ReadKind::Lookup,
        _ => ReadKind::Other,
    }
}

/// Whether a planted bug answers this query without a linearizable read.
fn reads_stale(asked: Option<&Asked>) -> bool {
    match asked {
        Some(Asked::ListObjects(_) | Asked::ListVersions(_) | Asked::ListBuckets(_)) => {
            planted(Bug::StaleList)
        }
        Some(Asked::GetObject(_) | Asked::FindObject(_) | Asked::FindVersion(_)) => {
            planted(Bug::StaleRead)
        }
        _ => false,
    }
}

#[boxed]
impl MetadataService for Metadata {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        if buggify("commit-unavailable") {
            return Err(not_now());
        }
        // A follower refuses at once, because openraft may wait for its disk.
        if !self.host.is_leader() {
            return Err(self.not_leader());
        }
        let _admitted = self.admit_secrets(&command).await?;
        // A command that was carried out is accepted again, because the client may have lost the answer.
        let needs = Room::needed_by(&command);
        self.host.measure_room().await;
        if needs > Room::Deletes
            && self.host.room() < needs
            && !self.is_carried_out(session, operation)
        {
            return Err(MetadataError::Full);
        }
        self.read_ahead(OutcomeKey { session, operation }, &command)
            .await;
        let begins = if let Command::BeginSession(begin) = &command {
            Some(begin.level)
        } else {
            None
        };
        let stamp_ms = match self.stamp(commands::time_need(&command)).await? {
            StampDecision::Propose(stamp_ms) => stamp_ms,
            // The entry only fetches the first reply, and this stamp leaves the time alone.
            StampDecision::Refuse(_) if self.is_carried_out(session, operation) => 0,
            StampDecision::Refuse(why) => return Ok(not_dated(why)),
            StampDecision::Done => return Ok(Reply::default()),
        };
        let entry = self.entry(stamp_ms, session, operation, command).to_bytes();
        if session != 0 {
            self.note_calls(&[session], 0);
        }
        let reply = self.host.propose(entry).await.map_err(propose_error)?;
        let reply = Reply::from_bytes(reply).map_err(|_| MetadataError::Unknown)?;
        if let Some(level) = begins.filter(|_| reply.number != 0) {
            self.note_calls(&[reply.number], level);
        }
        if buggify("commit-answer-lost") {
            return Err(MetadataError::Unknown);
        }
        Ok(reply)
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        if self.host.is_rejoining() {
            let why = "the replica rebuilds its metadata";
            return Err(MetadataError::Unavailable(why.into()));
        }
        let is_status = matches!(query.query, Some(Asked::GetStatus(_)));
        let is_refused = self.host.is_out_of_service() && !(is_status && self.host.is_alone());
        if is_refused || self.host.is_unreadable() {
            return Err(MetadataError::Unavailable(OUT_OF_SERVICE.into()));
        }
        if is_status {
            let answer = Some(Kind::Status(Box::pin(self.status()).await));
            return Ok(Answer { answer });
        }
        if buggify("query-unavailable") {
            return Err(not_now());
        }
        if let Some(Asked::GetMasterKey(asked)) = query.query {
            let answer = Box::pin(self.read_master_key(asked.read())).await?;
            let answer = Some(Kind::MasterKey(answer));
            return Ok(Answer { answer });
        }
        let mut view = self.view_for(query.query.as_ref()).await?;
        if let Some(time_ms) = query.query.as_ref().and_then(settling::time_of) {
            view = Box::pin(self.settled_view(view, time_ms)).await?;
        }
        if let Some(Asked::GetBackup(query)) = query.query {
            // The snapshot is written after this read, so it has everything that was acknowledged before the query.
            drop(view);
            let piece = Box::pin(self.backups.read(&self.host, &self.clock, query)).await;
            let answer = Some(Kind::Backup(piece));
            return Ok(Answer { answer });
        }
        if let Some(Asked::GetRepair(_)) = query.query {
            // The tasks run on the leader, and their progress and errors are only in its memory.
            if !self.host.is_leader() {
                return Err(self.not_leader());
            }
            let answer = Some(Kind::Repair(Box::pin(self.repair_answer(view)).await?));
            return Ok(Answer { answer });
        }
        if let Some(Asked::CheckStop(asked)) = query.query {
            let answer = Box::pin(self.check_stop(view, asked.node)).await?;
            let answer = Some(Kind::Stop(answer));
            return Ok(Answer { answer });
        }
        if let Some(Asked::PlanCoding(asked)) = query.query {
            let answer = Some(Kind::CodingPlan(
                Box::pin(self.plan_coding(view, asked)).await?,
            ));
            return Ok(Answer { answer });
        }
        self.answer_from(view, query).await
    }

    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError> {
        if buggify("keep-alive-lost") {
            return Err(not_now());
        }
        // Only the leader ends silent sessions, so only its memory counts.
        if !self.host.is_leader() {
            return Err(self.not_leader());
        }
        self.note_calls(sessions, level);
        Ok(())
    }
}

impl HeartbeatSink for Metadata {
    fn note_disks(&self, node: NodeId, disks: Vec<DiskStatus>) {
        self.note_status(node, disks);
    }

    fn note_build(&self, node: NodeId, build: Option<BuildName>) {
        self.builds.note(node, build, self.clock.monotonic());
    }

    fn note_health(&self, node: NodeId, health: Health) {
        let now = self.clock.monotonic();
        if health.fitness() == Fitness::Stopped {
            self.reports.note_stopped(node.0, now);
        }
        if !health.faults.is_empty() || health.fitness() == Fitness::Stopped {
            self.clock.note_activity();
        }
        self.health_reports.note(node, health, now);
    }

    fn time(&self) -> Option<VoterTime> {
        Some(self.host.voter_time())
    }
}
