//! Applies entries to the rows. Each entry gives one batch of row changes and one reply.
//!
//! ```text
//!  entry ── session open? ── applied before? ──> command ──> row changes
//!              │ no             │ yes              │
//!        SessionEnded     the stored reply         ├── buckets  settings  users  accounts  encryption_keys
//!                                                  ├── objects  copies  uploads  deletions  annotations  commits
//!                                                  │      └── versions  locks  usage  changes  lifecycle
//!                                                  ├── manifests ── chunks <── leases
//!                                                  ├── garbage    Condemned ──> Deleting ──> gone
//!                                                  ├── nodes  moves  slot_releases  repairs  generation
//!                                                  └── jobs  replication  targets
//! ```
//!
//! The calls of [`hooks`] serve multi-site replication. A reader can skip them, since they do nothing in a store without sites.
//!
//! The only time that an entry knows is the one that the leader stamped into it. A refused entry
//! changes nothing except state-machine time and the stored reply.
//!
//! Voters that run different builds apply the same entries and must reach the same rows. A change
//! of what an entry does, or of the text of a refusal, therefore depends on the feature level in
//! the cluster row. An entry raises that level once every member knows the new one.

use std::sync::Arc;

use bytes::Bytes;
use cairn_model::format_version::{LEVEL_OF_DIGEST_KINDS, LEVEL_OF_SAFE_RESTORES, LEVEL_OF_STAMPS};
use cairn_model::limits;
use cairn_store::{Batch, View};
use cairn_wire::Codec as _;
use cairn_wire::commands;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Entry, Refusal, Reply};

use crate::keyspace::cluster::ClusterRow;
use crate::keyspace::session::OutcomeKey;
use crate::sites::{self, hooks};

mod accounts;
mod adoptions;
mod annotation_names;
pub(crate) mod annotations;
pub(crate) mod audit_events;
pub(crate) mod bucket_snapshots;
pub(crate) mod buckets;
pub(crate) mod changes;
mod checks;
mod chunk_classes;
mod chunk_index;
mod chunks;
mod class_assignment;
mod clock;
mod cluster;
mod commits;
mod conditions;
mod copies;
pub(crate) mod deletions;
mod disk_removal;
mod disk_states;
pub(crate) mod encryption_keys;
mod errors;
mod expired_records;
mod garbage;
pub(crate) mod generation;
pub(crate) mod history_gaps;
pub(crate) mod imports;
mod jobs;
pub(crate) mod join_tokens;
mod leases;
mod lifecycle;
pub(crate) mod locks;
pub(crate) mod manifests;
mod missing;
mod moves;
mod nodes;
pub(crate) mod objects;
mod open_uploads;
mod pins;
mod pools;
mod read_ahead;
pub(crate) mod recodings;
mod repairs;
pub(crate) mod replication;
mod rollbacks;
mod secrets;
mod sessions;
pub(crate) mod settings;
mod shard_locations;
mod slot_releases;
pub(crate) mod stamps;
mod successors;
mod targets;
mod transaction;
mod uploads;
pub(crate) mod usage;
pub(crate) mod users;
pub(crate) mod versions;

pub use errors::ApplyError;
pub use read_ahead::ReadAhead;
pub use uploads::parts_digest;

pub(crate) use transaction::Transaction;

/// Why a command is not carried out.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The command is refused, for this reason and with this detail.
    Refused(Refusal, String),
    /// The state machine cannot go on, and stops.
    Halt(ApplyError),
}

impl<E: Into<ApplyError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Halt(error.into())
    }
}

impl Stop {
    /// The error of a query that reads with the functions of `apply`. Only a damaged row can be refused there.
    pub(crate) fn into_damage(self) -> ApplyError {
        match self {
            Self::Refused(..) => ApplyError::Inconsistent("a row of sites has an invalid stamp"),
            Self::Halt(error) => error,
        }
    }
}

pub(crate) fn refuse<T>(refusal: Refusal) -> Result<T, Stop> {
    Err(Stop::Refused(refusal, String::new()))
}

/// Refuses an invalid command. The text is stored with the outcome of the command, and voters of two
/// releases must store the same bytes. So an existing text must not change.
pub(crate) fn malformed<T>(what: &str) -> Result<T, Stop> {
    Err(Stop::Refused(Refusal::Malformed, what.to_owned()))
}

/// The reply of a command whose only result is a number.
pub(crate) fn reply_with(number: u64) -> Reply {
    Reply {
        number,
        ..Reply::default()
    }
}

/// What a command needs besides its own fields.
#[derive(Clone)]
pub(crate) struct Context {
    /// The session that the entry names, or 0.
    pub(crate) session: u64,
    /// State-machine time when the entry is applied.
    pub(crate) now_ms: u64,
    /// The time stamp of the leader. State-machine time may not have followed it.
    pub(crate) stamp_ms: u64,
    /// Random bytes of the leader, or none below [`LEVEL_OF_STAMPS`].
    pub(crate) salt: Bytes,
    /// The cluster row, or `None` before `InitCluster`.
    pub(crate) cluster: Option<Arc<ClusterRow>>,
    /// Whether quotas are checked at the end of the command, and not for each key.
    pub(crate) defers_quotas: bool,
}

impl Context {
    pub(crate) fn cluster(&self) -> Result<&ClusterRow, Stop> {
        match &self.cluster {
            Some(row) => Ok(row),
            None => refuse(Refusal::NotInitialized),
        }
    }

    /// Whether the cluster exists and has reached a feature level.
    pub(crate) fn has_level(&self, level: u32) -> bool {
        let cluster = self.cluster.as_ref();
        cluster.is_some_and(|cluster| cluster.has_level(level))
    }

    /// Whether the cluster has reached the level of stamps. Below it, rows and changes lack the fields of that level.
    pub(crate) fn has_stamps(&self) -> bool {
        self.has_level(LEVEL_OF_STAMPS)
    }

    /// Whether the cluster has reached [`LEVEL_OF_DIGEST_KINDS`].
    pub(crate) fn has_digest_kinds(&self) -> bool {
        self.has_level(LEVEL_OF_DIGEST_KINDS)
    }

    /// Whether the cluster has reached [`LEVEL_OF_SAFE_RESTORES`].
    pub(crate) fn has_safe_restores(&self) -> bool {
        self.has_level(LEVEL_OF_SAFE_RESTORES)
    }
}

/// What one entry did.
#[derive(Debug)]
pub struct Applied {
    /// The rows that the entry changed, counters included.
    pub changes: Batch,
    /// The reply to the entry.
    pub reply: Reply,
}

/// Applies encoded entries in order. Each sees the changes of those before it.
///
/// # Errors
/// See [`ApplyError`]. None of the entries may then be counted as applied.
pub fn apply(view: &dyn View, entries: &[Bytes]) -> Result<Vec<Applied>, ApplyError> {
    let mut all = Vec::with_capacity(entries.len());
    apply_merged(view, entries, &mut |changes, reply| {
        let changes = changes.clone();
        all.push(Applied { changes, reply });
    })?;
    Ok(all)
}

/// Like [`apply`], without copies: `report` sees the changes and the reply of each entry, and the result has the merged
/// changes of all entries.
///
/// # Errors
/// See [`apply`].
pub fn apply_merged(
    view: &dyn View,
    entries: &[Bytes],
    report: &mut dyn FnMut(&Batch, Reply),
) -> Result<Batch, ApplyError> {
    let mut txn = Transaction::new(view)?;
    for entry in entries {
        let reply = apply_entry(&mut txn, entry)?;
        let changes = txn.take_entry();
        report(&changes, reply);
        txn.see(changes);
    }
    Ok(txn.into_batch())
}

fn apply_entry(txn: &mut Transaction<'_>, bytes: &Bytes) -> Result<Reply, ApplyError> {
    let Ok(Entry {
        stamp_ms,
        session,
        operation,
        command,
        salt,
        ..
    }) = Entry::from_bytes(bytes.clone())
    else {
        return Ok(refusal_reply(
            Refusal::Malformed,
            "the entry cannot be read",
        ));
    };
    let cluster = txn.begin_entry()?;
    let has_stamps = cluster
        .as_ref()
        .is_some_and(|row| row.has_level(LEVEL_OF_STAMPS));
    clock::advance(txn, stamp_ms, has_stamps);
    let context = Context {
        session,
        now_ms: txn.counters().time_ms,
        stamp_ms,
        salt: salt.slice(..salt.len().min(limits::SALT_LEN)),
        cluster,
        defers_quotas: false,
    };
    let outcome = OutcomeKey { session, operation };
    if session != 0 {
        if !sessions::takes_commands(txn, session)? {
            return Ok(refusal_reply(Refusal::SessionEnded, ""));
        }
        if let Some(reply) = sessions::known_outcome(txn, &outcome)? {
            return Ok(reply);
        }
    }
    let result = match command {
        Some(command) => run(txn, &context, command),
        None => malformed("unknown command"),
    };
    let reply = match result {
        Ok(mut reply) => {
            reply.modified_ms = context.now_ms;
            changes::add_position(txn, &context, &mut reply);
            reply
        }
        Err(Stop::Refused(refusal, detail)) => {
            txn.discard();
            Reply {
                modified_ms: context.now_ms,
                ..refusal_reply(refusal, &detail)
            }
        }
        Err(Stop::Halt(error)) => return Err(error),
    };
    if session != 0 {
        txn.put(&outcome, &reply);
    }
    txn.keep();
    Ok(reply)
}

fn refusal_reply(refusal: Refusal, detail: &str) -> Reply {
    Reply {
        refusal: refusal.into(),
        detail: detail.to_owned(),
        ..Reply::default()
    }
}

/// Carries out a command. Below its feature level, it has the outcome that builds without it give it.
fn run(txn: &mut Transaction<'_>, context: &Context, command: Command) -> Result<Reply, Stop> {
    let level = context.cluster.as_ref().map_or(0, |cluster| cluster.level);
    if commands::properties(&command).level > level {
        return malformed("unknown command");
    }
    hooks::around_command(txn, context, command, carry_out)
}

#[expect(clippy::too_many_lines, reason = "one line for each command")]
fn carry_out(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: Command,
) -> Result<Reply, Stop> {
    match command {
        Command::InitCluster(command) => cluster::init(txn, context, command),
        Command::PutSettings(command) => cluster::put_settings(txn, context, command),
        Command::PutSafeguards(command) => cluster::put_safeguards(txn, context, command),
        Command::AcceptClock(command) => clock::accept(txn, context, &command),
        Command::RaiseLevel(command) => cluster::raise_level(txn, context, &command),
        Command::BeginSession(command) => sessions::begin(txn, context, command),
        Command::EndSession(command) => sessions::end(txn, context, &command),
        Command::MarkSessionDegraded(_) => sessions::mark_degraded(txn, context),
        Command::PutUser(command) => users::put(txn, context, command),
        Command::RemoveUser(command) => users::remove(txn, context, &command),
        Command::UseMasterKey(command) => secrets::use_master_key(txn, command),
        Command::RotateMasterKey(command) => secrets::rotate_master_key(txn, context, command),
        Command::SealSecrets(command) => secrets::seal(txn, command),
        Command::ChangeAccount(command) => accounts::change(txn, context, command),
        Command::RecordKeyUse(command) => accounts::record_use(txn, context, command),
        Command::CreateBucket(command) => buckets::create(txn, context, command),
        Command::DeleteBucket(command) => buckets::delete(txn, context, &command),
        Command::ForgetBucket(command) => buckets::forget(txn, &command),
        Command::PutBucketSetting(command) => settings::put(txn, context, command),
        Command::DeleteBucketSetting(command) => settings::delete(txn, context, &command),
        Command::PutObject(command) => objects::put(txn, context, command),
        Command::PutObjectAcl(command) => objects::put_acl(txn, context, command),
        Command::DeleteObjects(command) => deletions::delete(txn, context, &command),
        Command::CopyObject(command) => copies::copy(txn, context, command),
        Command::Commit(command) => commits::commit(txn, context, command),
        Command::ExpireTokens(command) => commits::expire_tokens(txn, context, &command),
        Command::StagePage(command) => manifests::stage(txn, context, command),
        Command::ReleasePage(command) => manifests::release_page(txn, &command),
        Command::CreateUpload(command) => uploads::create(txn, context, command),
        Command::EncryptUpload(command) => uploads::encrypt(txn, command),
        Command::PutPart(command) => uploads::put_part(txn, context, command),
        Command::CompleteUpload(command) => uploads::complete(txn, context, command),
        Command::AbortUpload(command) => uploads::abort(txn, &command),
        Command::BeginDelete(command) => garbage::begin_delete(txn, context, &command),
        Command::FinishDelete(command) => garbage::finish_delete(txn, context, &command),
        Command::JudgeOrphans(command) => garbage::judge_orphans(txn, context, &command),
        Command::PutJoinToken(command) => nodes::put_token(txn, context, &command),
        Command::RevokeJoinTokens(command) => join_tokens::revoke(txn, context, &command),
        Command::RegisterNode(command) => nodes::register(txn, context, command),
        Command::MoveNode(command) => nodes::relocate(txn, command),
        Command::AddDisks(command) => nodes::add_disks(txn, context, command),
        Command::PlaceTable(command) => nodes::place(txn, context, &command),
        Command::DeleteVersions(command) => deletions::delete_versions(txn, context, &command),
        Command::PutObjectTags(command) => objects::put_tags(txn, context, command),
        Command::PutObjectLock(command) => locks::put_lock(txn, context, &command),
        Command::PutObjectEncryption(command) => objects::put_encryption(txn, context, command),
        Command::PutVersioning(command) => versions::put_versioning(txn, context, &command),
        Command::PutLockConfiguration(command) => locks::put_configuration(txn, context, &command),
        Command::PutQuota(command) => usage::put_quota(txn, context, &command),
        Command::CountUsage(command) => usage::count(txn, context, &command),
        Command::TrimChanges(command) => changes::trim(txn, &command),
        Command::PutReader(command) => changes::put_reader(txn, context, command),
        Command::SubmitJob(command) => jobs::submit(txn, context, command),
        Command::StepJob(command) => jobs::step(txn, context, command),
        Command::SteerJob(command) => jobs::steer(txn, context, command),
        Command::PutAnnotation(command) => annotations::put(txn, context, command),
        Command::DeleteAnnotation(command) => annotations::delete(txn, context, &command),
        Command::ApplyLifecycle(command) => lifecycle::apply(txn, context, &command),
        Command::ChangeEncryptionKey(command) => encryption_keys::change(txn, context, command),
        Command::RecordRepairs(command) => repairs::settle(txn, context, &command),
        Command::ClearSuspect(command) => repairs::clear_suspect(txn, context, &command),
        Command::BeginMove(command) => moves::begin(txn, context, &command),
        Command::CutOver(command) => moves::cut_over(txn, context, &command),
        Command::AbandonMove(command) => moves::abandon(txn, context, &command),
        Command::MarkDisk(command) => disk_removal::mark(txn, context, command),
        Command::RemoveDisk(command) => disk_removal::remove_disk(txn, context, &command),
        Command::LoseNode(command) => disk_removal::lose_node(txn, context, &command),
        Command::RemoveNode(command) => disk_removal::remove_node(txn, context, &command),
        Command::PinRead(command) => pins::pin(txn, context, &command),
        Command::AdoptStaged(command) => adoptions::adopt(txn, context, &command),
        Command::MarkSuspect(command) => chunks::mark_suspect(txn, &command),
        Command::PutLeases(command) => leases::put(txn, context, command),
        Command::EndLeases(command) => leases::end(txn, &command),
        Command::ExpireLeases(_) => leases::expire(txn, context),
        Command::BumpGeneration(command) => generation::bump(txn, context, &command),
        Command::RecordMissing(command) => missing::record(txn, context, &command),
        Command::LiftFreeze(command) => generation::lift(txn, context, &command),
        Command::ReleaseRestore(command) => generation::release(txn, context, &command),
        Command::PutStorageClass(command) => recodings::put_class(txn, context, command),
        Command::RecodeChunk(command) => recodings::recode(txn, context, &command),
        Command::PutTarget(command) => targets::put(txn, context, command),
        Command::MarkReplicating(command) => targets::mark(txn, context, command),
        Command::PutReplication(command) => replication::put(txn, context, command),
        Command::StepReplication(command) => replication::step(txn, context, command),
        Command::AskReplication(command) => replication::ask(txn, &command),
        Command::ForgetDestination(command) => replication::forget(txn, &command),
        Command::ChangeSites(command) => sites::change_members(txn, context, command),
        Command::MergeDelta(command) => sites::merge(txn, context, command),
        Command::ChangeRounds(command) => sites::change_rounds(txn, context, command),
        Command::PurgeTombstones(command) => sites::purge_tombstones(txn, context, &command),
        Command::SumVersions(_) => sites::visit_versions(txn, context),
        Command::PutSiteOptions(command) => sites::put_options(txn, context, command),
        Command::CreateBucketSnapshot(command) => bucket_snapshots::create(txn, context, command),
        Command::DeleteBucketSnapshot(command) => bucket_snapshots::delete(txn, context, command),
        Command::SeedHistory(_) => history_gaps::seed(txn),
        Command::IndexChunks(_) => chunk_index::add_next(txn, context),
        Command::RecordMoves(command) => moves::record(txn, command),
        Command::RecordChecks(command) => checks::record(txn, context, &command),
        Command::RecordCounters(command) => rollbacks::record(txn, context, &command),
        Command::RecordRepairBatch(command) => repairs::settle_batch(txn, context, &command),
        Command::BeginReleases(command) => slot_releases::begin(txn, context, command),
        Command::EndReleases(command) => slot_releases::end(txn, &command),
        Command::WeighDisks(command) => disk_states::weigh(txn, context, command),
        Command::MarkAbsent(command) => disk_states::mark_absent(txn, context, command),
        Command::PutRepairSettings(command) => disk_states::put_settings(txn, context, &command),
        Command::SetCoding(command) => pools::set_coding(txn, context, &command),
        Command::CompressChunk(command) => recodings::compress(txn, context, command),
        Command::HealChunk(command) => recodings::heal(txn, context, command),
        Command::RecodeChunks(command) => recodings::recode_chunks(txn, context, &command),
        Command::AssignClasses(command) => class_assignment::assign(txn, context, &command),
        Command::ClosePool(command) => pools::close(txn, context, command.pool),
        Command::DropPool(command) => pools::remove(txn, context, command.pool),
        Command::RecoverPool(command) => pools::recover(txn, context, &command),
        Command::AdoptSuccessors(command) => successors::adopt(txn, context, &command),
        Command::PutDiskKinds(command) => disk_states::put_kinds(txn, context, command),
        Command::AnnounceMaintenance(command) => disk_states::announce(txn, context, &command),
    }
}

const _: () = assert!(
    limits::DELETE_KEYS_PER_ENTRY < u16::MAX as usize,
    "ordinals are u16"
);

#[cfg(test)]
pub(crate) mod tests;
