//! What the store remembers about a target, in one shared document.

use cairn_api::backups::Pruned;
use cairn_data::documents::StoredDocument;
use cairn_digest::Sha256;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::schedule::Schedule;
use crate::{BackupError, BackupName, History, MadeBackup, PruneOrder, TargetAccess, tuning};

/// What the names of the documents begin with. A digest of the target's name follows.
const TARGETS: &str = "backups/targets/";

/// The document of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) location: Value,
    /// The secret key in hexadecimal, encrypted like that of a replication target. Empty for a directory.
    pub(crate) sealed_secret: String,
    /// The ID that was found in the target. A directory with another ID or none is not this target.
    pub(crate) id: String,
    pub(crate) history: History,
    pub(crate) added_ms: u64,
    /// A forgotten target keeps only its ID and the names of its newest backups, so that it can be used again.
    pub(crate) is_forgotten: bool,
    /// The rate limit of the latest request, in bytes per second. It also applies to a backup that is running.
    pub(crate) rate: Option<u64>,
    /// The job that has claimed the target last. The claim counts while a gateway holds that job.
    pub(crate) worker: Option<String>,
    /// Counts the claims, so that a job notices a claim that was made after it had looked.
    pub(crate) claims: u64,
    /// The newest backup that this store has written.
    pub(crate) written: Option<BackupName>,
    /// The backup whose manifest this store was about to write.
    pub(crate) announced: Option<BackupName>,
    /// The newest backup without gaps.
    pub(crate) last_good: Option<MadeBackup>,
    /// The last attempt, if it has failed.
    pub(crate) failure: Option<Failure>,
    /// Whether the last prune was refused. A later backup may reuse the damaged files, so only a prune ends that failure.
    pub(crate) is_doubted: bool,
    /// The `keep` of a prune that has found damage. Later backups may share the damaged files, so none counts as good.
    pub(crate) damaged_at_keep: Option<u64>,
    pub(crate) schedule: Option<Schedule>,
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) time_ms: u64,
    pub(crate) message: String,
    /// The failures since the last success.
    pub(crate) count: u32,
}

/// Returns a short digest in hexadecimal, for the names of documents and jobs.
pub(crate) fn digest(bytes: &[u8]) -> String {
    let mut digits = hex::encode(Sha256::of(bytes));
    digits.truncate(16);
    digits
}

pub(crate) fn document_name(name: &str) -> String {
    format!("{TARGETS}{}", digest(name.as_bytes()))
}

/// Reads the documents of all targets, including the forgotten ones.
pub(crate) async fn all(service: &Service) -> Result<Vec<StoredDocument<Target>>, S3Error> {
    service.documents.list(TARGETS).await
}

pub(crate) async fn stored(
    service: &Service,
    name: &str,
) -> Result<StoredDocument<Target>, BackupError> {
    let stored = service
        .documents
        .read::<Target>(&document_name(name))
        .await?;
    let known = stored.filter(|stored| !stored.document.is_forgotten);
    known.ok_or_else(|| BackupError::NoSuchTarget(name.to_owned()))
}

pub(crate) async fn read(service: &Service, name: &str) -> Result<Target, BackupError> {
    Ok(stored(service, name).await?.document)
}

/// Changes the document of a target, and returns the result. `change` runs again if somebody else was faster.
pub(crate) async fn update(
    service: &Service,
    name: &str,
    change: &(dyn Fn(&mut Target) -> Result<(), BackupError> + Sync),
) -> Result<Target, BackupError> {
    for _ in 0..tuning::WRITE_ATTEMPTS {
        let mut stored = stored(service, name).await?;
        let mut target = stored.document.clone();
        change(&mut target)?;
        if target == stored.document || service.documents.replace(&mut stored, target).await? {
            return Ok(stored.document);
        }
    }
    Err(contended())
}

pub(crate) fn contended() -> BackupError {
    BackupError::Passing("other requests keep changing the target: try again".to_owned())
}

/// Records that an attempt has failed.
pub(crate) async fn record_failure(
    service: &Service,
    name: &str,
    error: &BackupError,
) -> Result<(), BackupError> {
    let (message, now_ms) = (error.to_string(), service.clock.wall());
    let record = |target: &mut Target| {
        target.note_failure(&message, now_ms);
        Ok(())
    };
    match update(service, name, &record).await {
        Ok(_) | Err(BackupError::NoSuchTarget(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Quotes the name of a target for a command that the operator can paste.
pub(crate) fn quoted(name: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/:._-".contains(letter);
    if name.chars().all(is_plain) {
        name.to_owned()
    } else {
        format!("'{}'", name.replace('\'', r"'\''"))
    }
}

impl Target {
    /// Decrypts the secret key.
    pub(crate) async fn access(&self, service: &Service) -> Result<TargetAccess, S3Error> {
        let sealed = hex::decode(&self.sealed_secret);
        let sealed = sealed.map_err(|_| S3Error::new(Code::InternalError))?;
        let secret_key = if sealed.is_empty() {
            None
        } else {
            let opened = service.identities.open_foreign(&self.name, sealed.into());
            Some(opened.await?)
        };
        Ok(TargetAccess {
            name: self.name.clone(),
            location: self.location.clone(),
            secret_key,
        })
    }

    /// Refuses a target from before a restore. A restored store never contacts it, because the original may still run.
    pub(crate) fn check_history(&self, history: &History) -> Result<(), BackupError> {
        if self.history == *history {
            return Ok(());
        }
        Err(BackupError::Refused(format!(
            "{} belongs to the store before its restore. Its backups can still be restored, but new ones need another \
             directory or prefix. Remove it from the status with `cairn backup forget {}`",
            self.name,
            quoted(&self.name)
        )))
    }

    /// The error if this server finds another target in the place of this one, or none.
    pub(crate) fn absent(&self) -> BackupError {
        BackupError::Absent(format!(
            "{} does not contain the backups that this store has written there, so nothing was written. Check that its \
             disk is mounted, and in a cluster that this is the right server. If those backups are gone, begin again \
             after `cairn backup forget {}`",
            self.name,
            quoted(&self.name)
        ))
    }

    /// Refuses a target whose newest backup this store has not written. An older backup than expected is accepted: the
    /// target has lost the later ones.
    pub(crate) fn check_newest(&self, newest: Option<&BackupName>) -> Result<(), BackupError> {
        let Some(newest) = newest else {
            return Ok(());
        };
        let (written, announced) = (self.written.as_ref(), self.announced.as_ref());
        let is_older = written.is_some_and(|written| newest.sequence < written.sequence);
        if is_older || written == Some(newest) || announced == Some(newest) {
            return Ok(());
        }
        Err(BackupError::Refused(format!(
            "{} has the backup {}, which this store has not written: a clone of the store uses the target, or this store \
             is an older copy. The backups there are unchanged and can be restored. Use another directory or prefix for \
             this store",
            self.name, newest.id
        )))
    }

    /// Continues after the newest backup that the target really has. Only the job with the claim may call this.
    pub(crate) fn adopt(&mut self, newest: Option<&BackupName>) -> Result<(), BackupError> {
        self.check_newest(newest)?;
        self.written = newest.cloned();
        self.last_good
            .take_if(|good| newest.is_none_or(|newest| newest.sequence < good.name.sequence));
        Ok(())
    }

    pub(crate) fn note_backup(&mut self, made: &MadeBackup) {
        self.written = Some(made.name.clone());
        self.announced = None;
        if made.gaps == 0 {
            self.last_good = Some(made.clone());
        }
    }

    pub(crate) fn note_success(&mut self) {
        if !self.is_doubted {
            self.failure = None;
        }
    }

    pub(crate) fn note_prune(&mut self, order: PruneOrder, outcome: &Result<Pruned, BackupError>) {
        match outcome {
            // A prune that keeps more backups and deletes none has not read the damaged files.
            Ok(pruned)
                if pruned.deleted == 0
                    && self.damaged_at_keep.is_some_and(|keep| pruned.kept > keep) => {}
            Ok(_) => {
                self.damaged_at_keep = None;
                if std::mem::take(&mut self.is_doubted) {
                    self.failure = None;
                }
            }
            Err(error) => {
                self.is_doubted |= !error.may_pass();
                if matches!(error, BackupError::Damaged(_)) {
                    self.damaged_at_keep = Some(order.keep);
                }
            }
        }
    }

    /// The newest backup without gaps, unless the target is known to be damaged.
    pub(crate) fn good_backup(&self) -> Option<&MadeBackup> {
        self.last_good
            .as_ref()
            .filter(|_| self.damaged_at_keep.is_none())
    }

    fn note_failure(&mut self, message: &str, time_ms: u64) {
        let mut length = 0;
        let fits = |letter: &char| {
            length += match letter {
                '"' | '\\' => 2,
                letter => letter.len_utf8(),
            };
            length <= tuning::MESSAGE_LEN_MAX
        };
        // The text may come from the target, and is shown in terminals.
        let shown = |letter: char| if letter.is_control() { ' ' } else { letter };
        let earlier = self.failure.as_ref().map_or(0, |failure| failure.count);
        self.failure = Some(Failure {
            time_ms,
            message: message.chars().map(shown).take_while(fits).collect(),
            count: earlier.saturating_add(1),
        });
    }

    /// Returns what is kept of a forgotten target.
    pub(crate) fn forgotten(&self, now_ms: u64) -> Self {
        Self {
            name: self.name.clone(),
            id: self.id.clone(),
            history: self.history.clone(),
            added_ms: now_ms,
            is_forgotten: true,
            written: self.written.clone(),
            announced: self.announced.clone(),
            last_good: self.good_backup().cloned(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits;

    use super::*;

    fn name(sequence: u64, id: &str) -> BackupName {
        let id = id.to_owned();
        BackupName { sequence, id }
    }

    fn made(name: BackupName, gaps: u64) -> MadeBackup {
        MadeBackup {
            name,
            time_ms: u64::MAX,
            objects: u64::MAX,
            chunks: u64::MAX,
            gaps,
            importing_buckets: 0,
        }
    }

    #[test]
    fn only_a_backup_of_another_writer_is_refused() {
        let target = Target {
            written: Some(name(5, "own")),
            announced: Some(name(6, "crashed")),
            ..Target::default()
        };
        for (newest, is_accepted) in [
            (None, true),
            (Some(name(4, "older")), true),
            (Some(name(5, "own")), true),
            (Some(name(6, "crashed")), true),
            (Some(name(5, "clone")), false),
            (Some(name(6, "clone")), false),
            (Some(name(7, "clone")), false),
        ] {
            let checked = target.check_newest(newest.as_ref());
            assert_eq!(checked.is_ok(), is_accepted, "{newest:?}");
        }
        let first = name(1, "original");
        assert!(Target::default().check_newest(Some(&first)).is_err());
    }

    #[test]
    fn the_last_good_backup_has_no_gaps_and_is_still_in_the_target() {
        let mut target = Target::default();
        target.note_backup(&made(name(2, "good"), 0));
        target.note_backup(&made(name(3, "gaps"), 1));
        target.adopt(Some(&name(3, "gaps"))).unwrap();
        assert_eq!(target.last_good.as_ref().unwrap().name.id, "good");
        target.adopt(Some(&name(1, "first"))).unwrap();
        assert_eq!(target.last_good, None);
    }

    const KEEP_TWO: PruneOrder = PruneOrder {
        keep: 2,
        dry_run: false,
    };

    fn pruned(kept: u64, deleted: u64) -> Pruned {
        Pruned {
            kept,
            deleted,
            ..Pruned::default()
        }
    }

    #[test]
    fn only_a_prune_ends_the_failure_of_a_prune() {
        let mut target = Target::default();
        target.note_backup(&made(name(3, "good"), 0));
        target.note_prune(KEEP_TWO, &Err(BackupError::Refused(String::new())));
        target.note_failure("the target denies deletions", 1);
        target.note_success();
        assert!(target.failure.is_some() && target.good_backup().is_some());
        target.note_prune(KEEP_TWO, &Ok(pruned(3, 0)));
        assert_eq!(target.failure, None);
    }

    #[test]
    fn no_backup_is_good_until_a_prune_has_got_past_the_damage() {
        for repaired in [pruned(3, 1), pruned(2, 0)] {
            let mut target = Target::default();
            target.note_prune(KEEP_TWO, &Err(BackupError::Damaged(String::new())));
            target.note_failure("a pack is damaged", 1);
            target.note_backup(&made(name(4, "later"), 0));
            target.note_success();
            target.note_prune(KEEP_TWO, &Ok(pruned(4, 0)));
            assert!(target.failure.is_some() && target.good_backup().is_none());
            assert_eq!(target.forgotten(2).good_backup(), None);
            target.note_prune(KEEP_TWO, &Ok(repaired));
            assert!(target.failure.is_none() && target.good_backup().is_some());
        }
    }

    #[test]
    fn the_longest_document_fits_into_its_row() {
        let longest = name(u64::MAX, &"b".repeat(48));
        let mut target = Target {
            sealed_secret: "a".repeat(tuning::ACCESS_LEN_MAX),
            id: "a".repeat(32),
            history: History {
                cluster: "a".repeat(32),
                generation: u32::MAX,
            },
            added_ms: u64::MAX,
            rate: Some(u64::MAX),
            worker: Some("a".repeat(limits::JOB_NAME_LEN_MAX)),
            claims: u64::MAX,
            damaged_at_keep: Some(u64::MAX),
            written: Some(longest.clone()),
            announced: Some(longest.clone()),
            last_good: Some(made(longest, 0)),
            schedule: Some(Schedule {
                every_seconds: u64::MAX,
                keep: u64::MAX,
                rate: Some(u64::MAX),
                since_ms: u64::MAX,
                started_ms: Some(u64::MAX),
            }),
            ..Target::default()
        };
        target.note_failure(&"\"\u{1b}ä".repeat(5_000), u64::MAX);
        let length = serde_json::to_vec(&target).unwrap().len();
        assert!(length <= limits::READER_LEN_MAX, "{length}");
    }

    #[test]
    fn a_name_in_a_command_can_be_pasted() {
        assert_eq!(quoted("/mnt/backup-1"), "/mnt/backup-1");
        assert_eq!(quoted("/mnt/Ann's disk"), r"'/mnt/Ann'\''s disk'");
    }
}
