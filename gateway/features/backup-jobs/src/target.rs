//! What the store remembers about a target, in one shared document.

use cairn_api::shell_word;
use cairn_data::documents::StoredDocument;
use cairn_digest::Sha256;
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::job::Task;
use crate::retention::PruneOrder;
use crate::roll_call::RollCall;
use crate::schedule::Schedule;
use crate::{BackupError, BackupName, MadeBackup, PrunePlan, TargetAccess, tuning};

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
    /// Whether `sealed_secret` includes a session token, for which the row may be longer.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_token: bool,
    /// The ID that was found in the target. A directory with another ID or none is not this target.
    pub(crate) id: String,
    pub(crate) added_ms: u64,
    /// A forgotten target keeps only its ID and the names of its newest backups, so that it can be used again.
    pub(crate) is_forgotten: bool,
    /// The rate limit of the latest request, in bytes per second. It also applies to a backup that is running.
    pub(crate) rate: Option<u64>,
    /// The job that has claimed the target last. The claim counts while a gateway holds that job.
    pub(crate) worker: Option<String>,
    /// Counts the claims, so that a job notices a claim that was made after it had looked.
    pub(crate) claims: u64,
    /// The newest backup that this store has written or taken over.
    pub(crate) written: Option<BackupName>,
    /// The backup that this store has begun last.
    pub(crate) announced: Option<BackupName>,
    /// The first and last numbers of each series of backups that another copy of the store has written.
    pub(crate) abandoned: Vec<(u64, u64)>,
    /// The newest backup of this store without gaps or known damage.
    pub(crate) last_good: Option<MadeBackup>,
    pub(crate) damaged_backups: u64,
    /// The first and last numbers of each series of backups whose damage the target has refused to record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unrecorded: Vec<(u64, u64)>,
    /// The expired backups that the target has refused to delete.
    pub(crate) retained_backups: u64,
    /// The failure of the last backup, after which a schedule takes another.
    pub(crate) failure: Option<Failure>,
    /// The failure of the last prune or verification.
    pub(crate) maintenance_failure: Option<Failure>,
    /// Why the last check between jobs has failed.
    pub(crate) unusable: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) roll_call: Option<RollCall>,
    pub(crate) warning: Option<String>,
    /// Counts the scheduled verifications, so that each reads another share.
    pub(crate) verifications: u64,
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

impl Failure {
    /// Replaces the last failure, and counts it.
    pub(crate) fn note(last: &mut Option<Self>, error: &BackupError, time_ms: u64) {
        let earlier = last.as_ref().map_or(0, |failure| failure.count);
        *last = Some(Self {
            time_ms,
            message: message_of(error),
            count: earlier.saturating_add(1),
        });
    }
}

/// The text may come from the target, and is shown in terminals.
pub(crate) fn message_of(error: &BackupError) -> String {
    let mut message = error.to_string().replace(char::is_control, " ");
    shorten(&mut message, tuning::MESSAGE_LEN_MAX);
    message
}

fn shorten(text: &mut String, length: usize) {
    while text.len() > length {
        text.pop();
    }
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
        target.fit_into_row();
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
    task: Task,
    error: &BackupError,
) -> Result<(), BackupError> {
    let now_ms = service.clock.wall();
    let record = |target: &mut Target| {
        let last = match task {
            Task::BackUp => &mut target.failure,
            Task::Prune => &mut target.maintenance_failure,
        };
        Failure::note(last, error, now_ms);
        Ok(())
    };
    match update(service, name, &record).await {
        Ok(_) | Err(BackupError::NoSuchTarget(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

fn is_in_ranges(backup: &BackupName, ranges: &[(u64, u64)]) -> bool {
    let mut ranges = ranges.iter();
    ranges.any(|(first, last)| (*first..=*last).contains(&backup.sequence))
}

/// Merges the oldest ranges until at most `count` are left.
fn limit_ranges(ranges: &mut Vec<(u64, u64)>, count: usize) {
    while ranges.len() > count
        && let [oldest, next, ..] = ranges.as_mut_slice()
    {
        next.0 = oldest.0;
        ranges.remove(0);
    }
}

impl Target {
    /// Decrypts the secrets.
    pub(crate) async fn access(&self, service: &Service) -> Result<TargetAccess, S3Error> {
        let sealed = hex::decode(&self.sealed_secret);
        let sealed = sealed.map_err(|_| S3Error::new(Code::InternalError))?;
        let keys = if sealed.is_empty() {
            None
        } else {
            let opened = service.identities.open_foreign(&self.name, sealed.into());
            Some(opened.await?)
        };
        Ok(TargetAccess {
            name: self.name.clone(),
            location: self.location.clone(),
            keys,
        })
    }

    /// Returns whether the target was last found on the storage of the server itself. A directory has no other warnings.
    pub(crate) fn is_on_own_disks(&self) -> bool {
        self.name.starts_with('/') && self.warning.is_some()
    }

    /// The error if this server finds another target in the place of this one, or none.
    pub(crate) fn absent(&self) -> BackupError {
        BackupError::Absent(format!(
            "{} does not contain the backups that this store has written there, so nothing was written. Check that its \
             disk is mounted, and in a cluster that this is the right server. If those backups are gone, begin again \
             after `cairn backup forget {}`",
            self.name,
            shell_word(&self.name)
        ))
    }

    /// Returns whether the state of this store does not descend from a backup.
    fn is_unknown(&self, backup: &BackupName) -> bool {
        let (written, announced) = (self.written.as_ref(), self.announced.as_ref());
        let is_older = written.is_some_and(|written| backup.sequence < written.sequence);
        !is_older && written != Some(backup) && announced != Some(backup)
    }

    /// The rule of ownership: a store may change a target only if it knows the newest of its backups. An older backup than
    /// expected is accepted, because the target has then lost the later ones.
    pub(crate) fn check_owner(&self, backups: &[BackupName]) -> Result<(), BackupError> {
        let Some(newest) = backups.last().filter(|newest| self.is_unknown(newest)) else {
            return Ok(());
        };
        Err(BackupError::Refused(format!(
            "{} has the backup {}, which this store has not written. If this store has gone back to an older state \
             or was restored from a backup of release 0.3.0, \
             continue with `cairn backup create {} --take-over`, which keeps all backups. If another copy of the store \
             still uses the target, give this one another directory or prefix",
            self.name,
            newest.id,
            shell_word(&self.name)
        )))
    }

    /// Makes this store the owner. A full list of abandoned ranges would have to count own backups as abandoned.
    pub(crate) fn take_over(&mut self, backups: &[BackupName]) -> Result<(), BackupError> {
        if self.abandoned.len() >= tuning::ABANDONED_RANGES_MAX {
            return Err(BackupError::Refused(format!(
                "{} still has the abandoned backups of {} takeovers, which is the limit. Continue in another directory or prefix",
                self.name,
                self.abandoned.len()
            )));
        }
        self.continue_after(backups);
        (self.failure, self.maintenance_failure) = (None, None);
        Ok(())
    }

    /// Continues after the newest backup that the target really has, and abandons the backups that this store does not know.
    /// Without a takeover, that happens only if two copies of the store have finished a backup at the same moment.
    pub(crate) fn continue_after(&mut self, backups: &[BackupName]) {
        let unknown = backups.iter().filter(|backup| self.is_unknown(backup));
        let numbers = unknown.map(|backup| backup.sequence);
        let range = numbers.clone().min().zip(numbers.max());
        self.abandoned.extend(range);
        let newest = backups.last().map_or(0, |newest| newest.sequence);
        self.abandoned.retain_mut(|(first, last)| {
            // The numbers of lost backups are used again.
            *last = newest.min(*last);
            backups
                .iter()
                .any(|backup| (*first..=*last).contains(&backup.sequence))
        });
        self.abandoned.dedup();
        limit_ranges(&mut self.abandoned, tuning::ABANDONED_RANGES_MAX);
        self.written = backups.last().cloned();
    }

    pub(crate) fn is_abandoned(&self, backup: &BackupName) -> bool {
        is_in_ranges(backup, &self.abandoned)
    }

    /// Adds the newly `found` backups to the unrecorded damage, and drops the backups that are gone.
    pub(crate) fn update_unrecorded(&mut self, backups: &[BackupName], found: &[BackupName]) {
        let is_damaged = |one: &BackupName| found.contains(one) || self.is_unrecorded(one);
        let series = backups.chunk_by(|one, next| is_damaged(one) == is_damaged(next));
        let mut ranges: Vec<_> = series
            .filter_map(|series| series.first().zip(series.last()))
            .filter(|(first, _)| is_damaged(first))
            .map(|(first, last)| (first.sequence, last.sequence))
            .collect();
        limit_ranges(&mut ranges, tuning::UNRECORDED_RANGES_MAX);
        self.unrecorded = ranges;
    }

    pub(crate) fn is_unrecorded(&self, backup: &BackupName) -> bool {
        is_in_ranges(backup, &self.unrecorded)
    }

    pub(crate) fn plan(&self, order: PruneOrder) -> PrunePlan {
        let abandoned = self.abandoned.iter().map(|(first, last)| *first..=*last);
        let (mut spared, discarded) = if order.abandoned {
            (Vec::new(), abandoned.collect())
        } else {
            (abandoned.collect(), Vec::new())
        };
        // Another copy of the store may finish a backup before the prune lists the target.
        let newest = self.written.as_ref().map_or(0, |newest| newest.sequence);
        spared.push(newest.saturating_add(1)..=u64::MAX);
        PrunePlan {
            rule: order.rule,
            spared,
            discarded,
            dry_run: order.dry_run,
        }
    }

    /// Shortens the longest messages until the document can be stored.
    pub(crate) fn fit_into_row(&mut self) {
        let room = if self.has_token {
            limits::READER_WITH_TOKEN_LEN_MAX
        } else {
            limits::READER_LEN_MAX
        };
        while serde_json::to_vec(self).is_ok_and(|json| json.len() > room) {
            let failures = self.failure.iter_mut().chain(&mut self.maintenance_failure);
            let messages = failures.map(|failure| &mut failure.message);
            let messages = messages.chain(&mut self.unusable).chain(&mut self.warning);
            match messages.max_by_key(|message| message.len()) {
                Some(longest) if !longest.is_empty() => {
                    let length = longest.len() * 3 / 4;
                    shorten(longest, length);
                }
                Some(_) | None => return,
            }
        }
    }

    /// Returns what is kept of a forgotten target.
    pub(crate) fn forgotten(&self, now_ms: u64) -> Self {
        Self {
            name: self.name.clone(),
            id: self.id.clone(),
            added_ms: now_ms,
            is_forgotten: true,
            written: self.written.clone(),
            announced: self.announced.clone(),
            abandoned: self.abandoned.clone(),
            last_good: self.last_good.clone(),
            unrecorded: self.unrecorded.clone(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeepRule;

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
            let checked = target.check_owner(newest.as_slice());
            assert_eq!(checked.is_ok(), is_accepted, "{newest:?}");
        }
        let first = name(1, "original");
        assert!(Target::default().check_owner(&[first]).is_err());
    }

    #[test]
    fn unknown_backups_are_abandoned_for_as_long_as_they_exist() {
        let mut target = Target {
            written: Some(name(2, "a")),
            announced: Some(name(3, "a")),
            ..Target::default()
        };
        let mut backups: Vec<_> = (1..=6).map(|number| name(number, "a")).collect();
        target.continue_after(&backups);
        assert_eq!(target.forgotten(0).abandoned, [(4, 6)]);
        assert_eq!(
            target.plan(PruneOrder::default()).spared,
            [4..=6, 7..=u64::MAX]
        );
        backups.pop();
        target.continue_after(&backups);
        assert_eq!(target.abandoned, [(4, 5)]);

        // Two copies have finished at the same moment.
        backups.splice(3.., [name(6, "clone"), name(6, "own")]);
        target.announced = Some(name(6, "own"));
        target.check_owner(&backups).unwrap();
        target.continue_after(&backups);
        target.continue_after(&backups);
        assert_eq!(target.abandoned, [(6, 6)]);
        for number in 7..40 {
            backups.push(name(number, "clone"));
            target.continue_after(&backups);
        }
        assert_eq!(target.abandoned.len(), tuning::ABANDONED_RANGES_MAX);
        assert!(backups[3..].iter().all(|one| target.is_abandoned(one)));
        assert!(target.take_over(&backups).is_err());
    }

    #[test]
    fn unrecorded_damage_is_limited_without_forgetting_a_backup() {
        let backups: Vec<_> = (1..=9).map(|number| name(number, "a")).collect();
        let found: Vec<_> = backups.iter().step_by(2).cloned().collect();
        let mut target = Target::default();
        target.update_unrecorded(&backups, &found);
        assert_eq!(target.forgotten(0).unrecorded, [(1, 5), (7, 7), (9, 9)]);
        target.update_unrecorded(&backups[3..8], &[]);
        assert_eq!(target.unrecorded, [(4, 5), (7, 7)]);
    }

    #[test]
    fn the_longest_document_fits_into_its_row() {
        let longest = name(u64::MAX, &"b".repeat(48));
        let mut target = Target {
            sealed_secret: "a".repeat(tuning::ACCESS_LEN_MAX),
            id: "a".repeat(32),
            added_ms: u64::MAX,
            rate: Some(u64::MAX),
            worker: Some("a".repeat(limits::JOB_NAME_LEN_MAX)),
            claims: u64::MAX,
            abandoned: vec![(u32::MAX.into(), u32::MAX.into()); tuning::ABANDONED_RANGES_MAX],
            damaged_backups: u64::MAX,
            unrecorded: vec![(u32::MAX.into(), u32::MAX.into()); tuning::UNRECORDED_RANGES_MAX],
            verifications: u64::MAX,
            unusable: Some("a".repeat(2_000)),
            roll_call: Some(RollCall {
                number: u8::MAX,
                is_open: false,
            }),
            warning: Some("a".repeat(2_000)),
            written: Some(longest.clone()),
            announced: Some(longest.clone()),
            last_good: Some(made(longest, 0)),
            schedule: Some(Schedule {
                every_seconds: u64::MAX,
                rule: KeepRule::read([Some(tuning::KEEP_MAX); 4]).unwrap(),
                at_minute: Some(1_439),
                verify_percent: Some(100),
                lock_seconds: Some(u64::MAX),
                rate: Some(u64::MAX),
                since_ms: u64::MAX,
                started_ms: Some(u64::MAX),
            }),
            ..Target::default()
        };
        let error = BackupError::Refused("\"\u{1b}ä".repeat(5_000));
        Failure::note(&mut target.failure, &error, u64::MAX);
        Failure::note(&mut target.maintenance_failure, &error, u64::MAX);
        target.fit_into_row();
        let length = serde_json::to_vec(&target).unwrap().len();
        assert!(length <= limits::READER_LEN_MAX, "{length}");
    }

    #[test]
    fn a_name_in_a_command_can_be_pasted() {
        assert_eq!(shell_word("/mnt/backup-1"), "/mnt/backup-1");
        assert_eq!(shell_word("/mnt/Ann's disk"), "\"/mnt/Ann's disk\"");
    }
}
