//! Collects which objects a request or a job has read, changed or been refused, for the access logs and the audit log.
//!
//! ```text
//!   decisions ── reads, listings, refusals ─┐
//!                                           ├─> collector of the task ──> lines, when the request ends or the job pauses
//!   commands and their replies ── changes ──┘
//! ```
//!
//! Every entry point needs a decision to reach an object and a command to change one, so none has to write lines itself.
//! A decision alone is no change: a job may skip the object, and a restore may be a dry run.
//!
//! A task gets its collector with the first decision that a log needs. Without logs there is none.

mod effects;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_data::origin::{self, Cause, CommandId, Observer};
use cairn_identity::{User, trail};
use cairn_objects::{ObjectKey, S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;

use crate::Service;
use crate::access_logs::LoggedBucket;
use crate::settings::BucketSettings;

/// The maximum number of accesses that a task holds. The limits of requests keep them far below it, and a job hands its
/// accesses over when it gets there.
const HELD_MAX: usize = 16_384;

/// What a caller does with an object or a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Usage {
    /// Reads an object or what is stored with it.
    Read,
    /// Lists or searches the objects of a bucket.
    List,
    /// Creates or replaces an object.
    Write,
    /// Deletes an object or a version.
    Delete,
    /// Changes the tags, the access control list, the lock, the encryption or the annotations of an object.
    Change,
    /// Anything else.
    Bucket,
}

/// What has become of an access.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// It was allowed. A change is only made by a command.
    Allowed,
    /// A policy, a lock or a quota has refused it.
    Refused(S3Error),
    /// A command has made the change.
    Done,
    /// A command was sent, and may still make the change.
    Unknown,
}

/// A bucket that a task has used.
#[derive(Debug)]
pub struct UsedBucket {
    /// Its name.
    pub name: String,
    /// The bucket, if it has access logs.
    pub logged: Option<LoggedBucket>,
}

/// One use of an object or a bucket.
#[derive(Clone, Debug)]
pub struct Access {
    /// The bucket.
    pub bucket: Arc<UsedBucket>,
    /// The caller.
    pub user: Arc<User>,
    /// The key of the object, or an empty text.
    pub key: String,
    /// The version that a command has written or deleted.
    pub version: Option<VersionId>,
    /// The version that the decision was about, if its row was known.
    pub found_version: Option<VersionId>,
    /// What the caller does.
    pub usage: Usage,
    /// What has become of it.
    pub outcome: Outcome,
}

/// The accesses of a request, or of a part of a job.
#[derive(Debug, Default)]
pub struct Accesses {
    /// The decisions, and then the changes.
    pub all: Vec<Access>,
    /// The number of further accesses beyond the limit.
    pub omitted: u64,
}

/// A decision on a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decision<'a> {
    pub(crate) bucket: &'a wire::Bucket,
    pub(crate) settings: &'a Arc<BucketSettings>,
    pub(crate) user: &'a Arc<User>,
    pub(crate) key: Option<&'a ObjectKey>,
    pub(crate) object: Option<&'a wire::Object>,
    pub(crate) usage: Usage,
    pub(crate) refusal: Option<&'a S3Error>,
}

/// The logs of a gateway, as jobs write to them.
#[boxed]
pub trait JobLogs: Debug + Send + Sync {
    /// Adds the lines of a job.
    fn add(&self, job: &str, accesses: &Accesses);

    /// Waits until the logs have room for more lines. It does not wait for logs that cannot be written.
    async fn room(&self);
}

/// What the service knows about the logs of its gateway.
#[derive(Debug, Default)]
pub struct Logs {
    of_jobs: OnceLock<Arc<dyn JobLogs>>,
    has_audit_log: AtomicBool,
    audits_reads: AtomicBool,
}

impl Logs {
    /// Sets where the lines of jobs go. A second call has no effect.
    pub fn connect(&self, logs: Arc<dyn JobLogs>) {
        self.of_jobs.get_or_init(|| logs);
    }

    /// Collects refusals in all buckets from now on.
    pub fn enable_audit_log(&self) {
        self.has_audit_log.store(true, Ordering::Relaxed);
    }

    /// Also collects reads and listings for the audit log from now on.
    pub fn audit_reads(&self) {
        self.audits_reads.store(true, Ordering::Relaxed);
    }

    /// Returns whether the audit log includes reads.
    #[must_use]
    pub fn audits_reads(&self) -> bool {
        self.audits_reads.load(Ordering::Relaxed)
    }

    /// Notes a read that needs no decision in a bucket, such as the read of a chunk by its hash.
    pub fn note_read(&self, kind: &'static str, name: &dyn Display) {
        if self.audits_reads() {
            trail::target(kind, &name.to_string());
        }
    }

    /// Logs the accesses of the job that is this cause. The last ones are handed over when the cause is dropped.
    pub fn follow_job(&self, cause: &Cause) {
        if let Some((name, logs)) = cause.job().zip(self.of_jobs.get()) {
            let job = Some((name.to_owned(), Arc::clone(logs)));
            cause.observe_with(Collector::create(job));
        }
    }
}

struct Collector {
    /// The name of the job and its logs. A request takes its accesses itself.
    job: Option<(String, Arc<dyn JobLogs>)>,
    held: Mutex<Held>,
}

#[derive(Default)]
struct Held {
    /// The buckets by ID, with their first caller.
    buckets: BTreeMap<u64, (Arc<UsedBucket>, Arc<User>)>,
    /// What was allowed, by bucket, key and usage. An operation can decide more than once.
    allowed: BTreeMap<(u64, String, Usage), Access>,
    /// What was refused. Another version of the same object may be allowed.
    refused: BTreeMap<(u64, String, Usage), Access>,
    /// The changes of the commands that have no reply yet.
    sent: BTreeMap<CommandId, Vec<Access>>,
    changed: Vec<Access>,
    omitted: u64,
}

impl Held {
    fn is_full(&self) -> bool {
        self.allowed.len() + self.refused.len() + self.changed.len() >= HELD_MAX
    }

    fn decide(&mut self, decision: &Decision<'_>) {
        let logged = || LoggedBucket::new(decision.bucket, decision.settings);
        let (bucket, _) = self.buckets.entry(decision.bucket.id).or_insert_with(|| {
            let name = decision.bucket.name.clone();
            let logged = logged();
            let bucket = Arc::new(UsedBucket { name, logged });
            (bucket, Arc::clone(decision.user))
        });
        // An earlier decision may have used a cached row from before the logs were enabled.
        if bucket.logged.is_none() && LoggedBucket::is_enabled(decision.settings) {
            let (name, logged) = (bucket.name.clone(), logged());
            *bucket = Arc::new(UsedBucket { name, logged });
        }
        let key = decision.key.map_or("", ObjectKey::as_str);
        let access = Access {
            bucket: Arc::clone(bucket),
            user: Arc::clone(decision.user),
            key: key.to_owned(),
            version: None,
            found_version: decision
                .object
                .map(|object| VersionId::of_row(object.versioned, &object.version)),
            usage: decision.usage,
            outcome: decision
                .refusal
                .map_or(Outcome::Allowed, |error| Outcome::Refused(error.clone())),
        };
        let place = (decision.bucket.id, key.to_owned(), decision.usage);
        if self.is_full() {
            self.omitted += 1;
        } else if decision.refusal.is_some() {
            // An allowed change is only remembered to show that it has failed.
            if decision.usage != Usage::Read {
                self.allowed.remove(&place);
            }
            self.refused.insert(place, access);
        } else {
            self.allowed.insert(place, access);
        }
    }

    /// Describes the changes of a command.
    fn changes(
        &self,
        command: &Command,
        outcome: &Result<wire::Reply, CommitError>,
    ) -> Vec<Access> {
        let Some((id, effects)) = effects::of(command, outcome) else {
            return Vec::new();
        };
        let Some((bucket, user)) = self.buckets.get(&id) else {
            return Vec::new();
        };
        let access = |effect: effects::Effect<'_>| {
            let place = (
                id,
                String::from_utf8_lossy(effect.key).into_owned(),
                effect.usage,
            );
            let decided = self.allowed.get(&place);
            Access {
                bucket: Arc::clone(bucket),
                user: Arc::clone(decided.map_or(user, |decided| &decided.user)),
                key: place.1,
                version: effect.version,
                found_version: None,
                usage: effect.usage,
                outcome: effect.outcome,
            }
        };
        effects.into_iter().map(access).collect()
    }

    /// Removes the accesses, apart from those of commands without a reply.
    fn take(&mut self) -> Accesses {
        let allowed = std::mem::take(&mut self.allowed).into_values();
        let decided = allowed.chain(std::mem::take(&mut self.refused).into_values());
        Accesses {
            all: decided.chain(self.changed.drain(..)).collect(),
            omitted: std::mem::take(&mut self.omitted),
        }
    }
}

impl Collector {
    fn create(job: Option<(String, Arc<dyn JobLogs>)>) -> Arc<dyn Observer> {
        let held = Mutex::default();
        Arc::new(Self { job, held })
    }

    fn of(observer: &dyn Observer) -> Option<&Self> {
        let observer: &dyn Any = observer;
        observer.downcast_ref()
    }

    /// Changes what is held. A job never drops accesses.
    fn update(&self, change: impl FnOnce(&mut Held)) {
        let mut held = lock(&self.held);
        change(&mut held);
        if held.is_full() {
            drop(held);
            self.hand_over();
        }
    }

    /// Gives the accesses of a job to the logs. Returns the logs, if there were any accesses.
    fn hand_over(&self) -> Option<&Arc<dyn JobLogs>> {
        let (name, logs) = self.job.as_ref()?;
        let accesses = lock(&self.held).take();
        if accesses.all.is_empty() {
            return None;
        }
        logs.add(name, &accesses);
        Some(logs)
    }
}

impl Observer for Collector {
    fn sending(&self, id: CommandId, command: &Command) {
        self.update(|held| {
            let changes = held.changes(command, &Err(CommitError::Unknown));
            if !changes.is_empty() {
                held.sent.insert(id, changes);
            }
        });
    }

    fn answered(
        &self,
        id: CommandId,
        command: &Command,
        outcome: &Result<wire::Reply, CommitError>,
    ) {
        self.update(|held| {
            if held.sent.remove(&id).is_none() {
                return;
            }
            let mut changes = held.changes(command, outcome);
            if outcome.is_err()
                && let Some((bucket, effects)) = effects::of(command, outcome)
            {
                // These changes have their result, so a failed request need not show their decisions too.
                for effect in effects {
                    let key = String::from_utf8_lossy(effect.key).into_owned();
                    held.allowed.remove(&(bucket, key, effect.usage));
                }
            }
            if held.is_full() {
                held.omitted += changes.len() as u64;
            } else {
                held.changed.append(&mut changes);
            }
        });
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        let mut held = lock(&self.held);
        let sent = std::mem::take(&mut held.sent);
        held.changed.extend(sent.into_values().flatten());
        drop(held);
        self.hand_over();
    }
}

impl Service {
    /// Notes a decision, if a log needs it.
    pub(crate) fn note_decision(&self, decision: &Decision<'_>) {
        if !LoggedBucket::is_enabled(decision.settings) {
            if !self.logs.has_audit_log.load(Ordering::Relaxed) {
                return;
            }
            let needs_allowed = match decision.usage {
                Usage::Read | Usage::List => self.logs.audits_reads(),
                // A lock can still refuse a deletion that the policies allow.
                Usage::Delete => true,
                Usage::Write | Usage::Change | Usage::Bucket => false,
            };
            if decision.refusal.is_none() && !needs_allowed {
                return;
            }
        }
        // An outage is no decision.
        if decision.refusal.is_some_and(|error| error.status() >= 500) {
            return;
        }
        let observer = origin::observer_of_request(|| Collector::create(None));
        if let Some(collector) = observer.as_deref().and_then(Collector::of) {
            collector.update(|held| held.decide(decision));
        }
    }
}

/// Returns the accesses of a request so far, if a log needs any.
#[must_use]
pub fn of_request(observer: &dyn Observer) -> Accesses {
    let Some(collector) = Collector::of(observer) else {
        return Accesses::default();
    };
    let held = lock(&collector.held);
    let changes = held.changed.iter().chain(held.sent.values().flatten());
    let decided = held.allowed.values().chain(held.refused.values());
    Accesses {
        all: decided.chain(changes).cloned().collect(),
        omitted: held.omitted,
    }
}

/// Gives the accesses of the current job to the logs, and waits until these have room for more.
#[boxed]
pub async fn hand_over() {
    let observer = origin::observer();
    let collector = observer.as_deref().and_then(Collector::of);
    if let Some(logs) = collector.and_then(Collector::hand_over) {
        logs.room().await;
    }
}
