//! Checks the copies of the logs of a bucket together.
//!
//! ```text
//!   log ── LogClosed <── previous ── log ── a restore <── previous ── log
//! ```
//!
//! Files that contradict a signature are an error. What a copy merely fails to show is an [`AuditFinding`], which an auditor
//! who knows the reason can accept.

use std::collections::BTreeSet;

use crate::audit::{LogSummary, NamedHead, summarize};
use crate::checkpoint::{Checkpoint, Head};
use crate::copy::{Files, LogCopy, Wanted};
use crate::entry::Entry;
use crate::policy::Policy;
use crate::tile::{Tile, WIDTH};
use crate::{Invalid, decode_hash, invalid, removals};

/// The copy of a log, with a checkpoint whose signatures the caller has verified.
#[derive(Debug)]
pub struct SignedCopy<F> {
    /// Its files.
    pub files: F,
    /// The paths of all files below `tile`.
    pub paths: Vec<String>,
    /// The checkpoint among them.
    pub checkpoint: Checkpoint,
}

/// A log whose files fit its head.
#[derive(Debug)]
pub struct AuditedLog {
    /// The head of its checkpoint, or the later one that the next log has signed for it.
    pub head: Head,
    /// What it contains.
    pub summary: LogSummary,
}

/// What a copy fails to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingKind {
    /// Entries or whole logs are missing, and no signed statement accounts for them.
    Removed,
    /// There are files that the checkpoint does not cover.
    NewerFiles,
    /// Entries were signed that the store may no longer know after a restore.
    Lost,
}

/// A reason why an audit does not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditFinding {
    /// Its kind.
    pub kind: FindingKind,
    /// The reason in words.
    pub text: String,
}

/// The result of an audit.
#[derive(Debug)]
pub struct ChainAudit {
    /// The logs, in the order of their copies.
    pub logs: Vec<AuditedLog>,
    /// It passes if there are none.
    pub findings: Vec<AuditFinding>,
}

/// Returns an origin without the ID of its log, which leaves the cluster and the bucket.
fn writer_of(origin: &str) -> &str {
    origin.rsplit_once('/').map_or("", |(writer, _)| writer)
}

impl AuditedLog {
    pub(crate) fn id(&self) -> &str {
        self.head.origin.rsplit('/').next().unwrap_or_default()
    }

    fn generation(&self) -> Option<u64> {
        self.id().split('-').next()?.parse().ok()
    }

    /// Returns the head that this log names for another one, if it is the next.
    fn head_for(&self, origin: &str) -> Option<&NamedHead> {
        let previous = self.summary.previous.as_ref();
        previous.filter(|previous| previous.origin == origin)
    }
}

impl NamedHead {
    /// Returns whether a restored store has learned of entries that its backup did not have.
    fn is_beyond_backup(&self) -> bool {
        matches!(self.source.as_str(), "witness" | "operator")
    }
}

/// A log with its files.
struct Link<'a, F> {
    copy: &'a SignedCopy<F>,
    log: AuditedLog,
}

impl<'a, F: Files<Error = Invalid>> Link<'a, F> {
    async fn read(copy: &'a SignedCopy<F>, head: Head) -> Result<Self, Invalid> {
        let summary = summarize(&copy.files, &head).await;
        let summary = summary.or_else(|why| invalid(format!("the log {}: {why}", head.origin)))?;
        let log = AuditedLog { head, summary };
        Ok(Self { copy, log })
    }

    fn reader(&self) -> LogCopy<'a, F> {
        LogCopy::new(&self.copy.files, self.log.head.size)
    }

    /// Finds a file that the log does not need, and that would mislead a reader of the copy. An honest writer leaves one
    /// only if it is interrupted before it signs.
    async fn check_other_files(&self) -> Result<Option<AuditFinding>, Invalid> {
        let reader = self.reader();
        let mut others = Vec::new();
        for path in &self.copy.paths {
            if !reader.is_later(path) && !reader.covers(path).await? {
                others.push(path);
            }
        }
        Ok(others.first().map(|first| {
            let origin = &self.log.head.origin;
            let count = others.len();
            let text = format!(
                "the log {origin} has not signed what {count} of its files contain, such as {first}"
            );
            FindingKind::NewerFiles.because(text)
        }))
    }

    /// Reads up to a later head, if the files reach it. A restore also turns the checkpoint of the old log back.
    async fn extend_to(&mut self, named: &NamedHead) -> Result<(), Invalid> {
        let known = &self.log.head;
        if named.origin != known.origin || named.size <= known.size {
            return Ok(());
        }
        let head = Head {
            origin: named.origin.clone(),
            size: named.size,
            root: decode_hash(&named.root)?,
        };
        if let Ok(longer) = Self::read(self.copy, head).await
            && longer.reader().hash(0..known.size).await? == known.root
        {
            *self = longer;
        }
        Ok(())
    }

    /// Returns whether the entries between this copy and a later head are the first changes of the next log. That is so if
    /// the backup had these changes, but not yet their entries.
    async fn is_completed_by(&self, next: &Self, named: &NamedHead) -> Result<bool, Invalid> {
        let Ok(mut growth) = self.reader().grow(&self.log.head.root).await else {
            return Ok(false);
        };
        let mut size = self.log.head.size;
        for bundle in 0..next.log.head.size.div_ceil(WIDTH) {
            // The hashes also stand for changes that have been removed since.
            let tile = Tile::of_hashes(0, bundle);
            let hashes = LogCopy::read_tile(&next.copy.files, tile, next.log.head.size).await?;
            let entries = next.reader().bundle(bundle).await?.unwrap_or_default();
            for (place, hash) in hashes.into_iter().enumerate() {
                let entry = entries
                    .get(place)
                    .and_then(|entry| Entry::parse(entry).ok());
                if entry.is_some_and(|entry| !entry.is_change()) {
                    continue;
                }
                growth.push_hash(hash);
                size += 1;
                if size == named.size {
                    return Ok(growth.root() == decode_hash(&named.root)?);
                }
            }
        }
        Ok(false)
    }

    /// Checks that the next log goes on where this one ends.
    async fn check_next(
        &self,
        next: &Self,
        named: &NamedHead,
    ) -> Result<Option<AuditFinding>, Invalid> {
        let Head { origin, size, .. } = &self.log.head;
        if *size < named.size {
            let signed = named.size;
            if !named.is_beyond_backup() {
                let text =
                    format!("the log {origin} has {signed} entries, but its copy has {size}");
                return Ok(Some(FindingKind::Removed.because(text)));
            }
            if self.is_completed_by(next, named).await? {
                return Ok(None);
            }
            let text = format!(
                "a restore has lost signed entries: the log {origin} had {signed}, and {size} are left"
            );
            return Ok(Some(FindingKind::Lost.because(text)));
        }
        if self.reader().hash(0..named.size).await? != decode_hash(&named.root)? {
            return invalid(format!(
                "the next log names another history of the log {origin}"
            ));
        }
        // A restore loses the newest changes, so the last one tells.
        let Some(last) = &self.log.summary.last_change else {
            return Ok(None);
        };
        if last.index < named.size && last.position <= next.log.summary.begun_after {
            return Ok(None);
        }
        let checkpoint = &next.copy.checkpoint;
        let wanted = Wanted::Position(last.position.clone());
        let mut reader = LogCopy::new(&next.copy.files, checkpoint.head().size);
        if reader.find(&wanted, checkpoint).await?.is_some() {
            return Ok(None);
        }
        let index = last.index;
        let text =
            format!("a restore has lost signed changes, up to entry {index} of the log {origin}");
        Ok(Some(FindingKind::Lost.because(text)))
    }
}

impl FindingKind {
    fn because(self, text: String) -> AuditFinding {
        AuditFinding { kind: self, text }
    }
}

impl ChainAudit {
    /// Checks the copies of one or more logs. `now` is the time in the form that entries have.
    ///
    /// # Errors
    /// A file cannot be read, or contradicts what was signed.
    pub async fn of<F: Files<Error = Invalid>>(
        copies: &[SignedCopy<F>],
        now: &str,
    ) -> Result<Self, Invalid> {
        let mut links: Vec<Link<'_, F>> = Vec::new();
        let mut named_heads = Vec::new();
        for copy in copies {
            let head = copy.checkpoint.head();
            if links.iter().any(|link| link.log.head.origin == head.origin) {
                return invalid(format!("there are two copies of the log {}", head.origin));
            }
            let link = Link::read(copy, head.clone()).await?;
            named_heads.extend(link.log.summary.previous.clone());
            links.push(link);
        }
        for link in &mut links {
            for named in &named_heads {
                link.extend_to(named).await?;
            }
        }
        let mut findings = Vec::new();
        for link in &links {
            let origin = &link.log.head.origin;
            findings.extend(link.check_other_files().await?);
            let mut paths = link.copy.paths.iter();
            if let Some(path) = paths.find(|path| link.reader().is_later(path)) {
                let text =
                    format!("the checkpoint of the log {origin} is older than its file {path}");
                let is_restored = named_heads
                    .iter()
                    .any(|named| named.origin == *origin && named.source != "store");
                findings.push(if is_restored {
                    FindingKind::Lost.because(format!("a restore has lost entries: {text}"))
                } else {
                    FindingKind::NewerFiles.because(text)
                });
            }
            for next in &links {
                if let Some(named) = next.log.head_for(origin) {
                    findings.extend(link.check_next(next, named).await?);
                }
            }
        }
        let logs: Vec<AuditedLog> = links.into_iter().map(|link| link.log).collect();
        for log in &logs {
            findings.extend(check_restores(log, &logs));
            findings.extend(check_removals(log, &logs, now));
        }
        Ok(Self { logs, findings })
    }

    /// Adds a finding for each log of the same bucket and cluster without a copy, which another log or the policy names.
    pub fn require_all_logs(&mut self, policy: &Policy) {
        let mut wanted = BTreeSet::new();
        for log in &self.logs {
            let trusted = policy.logs().iter().map(|key| key.name());
            wanted
                .extend(trusted.filter(|origin| writer_of(origin) == writer_of(&log.head.origin)));
        }
        for previous in self
            .logs
            .iter()
            .filter_map(|log| log.summary.previous.as_ref())
        {
            // A log that has ended before its first entry has no files.
            if previous.size == 0 {
                wanted.remove(previous.origin.as_str());
            } else {
                wanted.insert(previous.origin.as_str());
            }
        }
        for origin in wanted {
            if self.logs.iter().all(|log| log.head.origin != origin) {
                let text = format!("there is no copy of the log {origin}");
                self.findings.push(FindingKind::Removed.because(text));
            }
        }
    }
}

fn log_before<'l>(log: &AuditedLog, all: &'l [AuditedLog]) -> Option<&'l AuditedLog> {
    all.iter()
        .find(|one| log.head_for(&one.head.origin).is_some())
}

/// Finds the restores that no pair of copies shows.
fn check_restores(log: &AuditedLog, all: &[AuditedLog]) -> Option<AuditFinding> {
    let origin = &log.head.origin;
    let next_logs = all.iter().filter_map(|one| one.head_for(origin)).count();
    let has_later_generation = all.iter().any(|one| {
        writer_of(&one.head.origin) == writer_of(origin) && one.generation() > log.generation()
    });
    let text = if let Some(previous) = &log.summary.previous
        && previous.is_beyond_backup()
        && log_before(log, all).is_none()
    {
        let restored = &previous.origin;
        format!(
            "a restore may have lost signed changes: the log {restored} was longer than in the backup"
        )
    } else if next_logs > 1 {
        format!("a restore has lost a whole log: {next_logs} logs continue the log {origin}")
    } else if next_logs == 0 && !log.summary.is_closed && has_later_generation {
        format!("a restore may have lost the log {origin}: it was neither closed nor continued")
    } else {
        return None;
    };
    Some(FindingKind::Lost.because(text))
}

/// Finds the entries of a log for which neither it nor the logs after it account.
fn check_removals(log: &AuditedLog, all: &[AuditedLog], now: &str) -> Option<AuditFinding> {
    let later = std::iter::successors(Some(log), |before| {
        all.iter()
            .find(|one| one.head_for(&before.head.origin).is_some())
    });
    // Logs could name each other in a circle.
    let mut chain: Vec<&AuditedLog> = Vec::new();
    for one in later {
        if chain.iter().any(|known| known.head == one.head) {
            break;
        }
        chain.insert(0, one);
    }
    let mut missing = removals::unaccounted(&chain, now);
    missing.retain(|entries| entries.log.head == log.head);
    let first = missing.last()?.indexes.start;
    let count: u64 = missing
        .iter()
        .map(|one| one.indexes.end - one.indexes.start)
        .sum();
    let origin = &log.head.origin;
    let text = format!(
        "the copy of the log {origin} lacks entries that no signed erasure or expiry accounts for: {count}, from entry {first} on"
    );
    Some(FindingKind::Removed.because(text))
}
