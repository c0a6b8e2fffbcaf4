//! Object lock: which versions may not be deleted yet, and which callers may change that.
//!
//! The rule is in [`cairn_model::object_lock`]. It is checked with state-machine time, which is the same on every voter.

use crate::query::retention::{retentions, stored_retention};
use cairn_model::limits;
use cairn_model::object_lock::{Governance, LockRefusal, Protection, RetentionClock};
use cairn_wire::metadata::{
    Attributes, Bucket, BucketPart, ChangeEvent, DefaultRetention, ObjectLock,
    PutLockConfiguration, PutObjectLock, Refusal, Reply, Retention, RetentionMode, Versioning,
};

use super::stamps::Part;
use super::versions::Change;
use super::{Context, Stop, Transaction, buckets, malformed, refuse, settings, versions};
use crate::keyspace::object::ObjectRow;

const DAY_MS: u64 = 24 * 3_600_000;
const DAYS_PER_YEAR: u64 = 365;

/// Refuses the deletion of a version that a legal hold or a retention protects. With `bypass`, a
/// retention in governance mode protects nothing.
pub(crate) fn check_removal(
    txn: &Transaction<'_>,
    context: &Context,
    row: &ObjectRow,
    bypass: bool,
) -> Result<(), Stop> {
    let both = retentions(row);
    let lock = row.attributes.as_ref().and_then(|one| one.lock);
    let protection = Protection {
        legal_hold: lock.is_some_and(|lock| lock.legal_hold),
        retention: both.newest,
        site_compliance: both.compliance,
    };
    Ok(protection.check_removal(clock(txn, context), Governance::bypassed_if(bypass))?)
}

fn clock(txn: &Transaction<'_>, context: &Context) -> RetentionClock {
    RetentionClock {
        now_ms: context.now_ms,
        is_suspended: txn.counters().clock_suspended,
    }
}

impl From<LockRefusal> for Stop {
    fn from(refusal: LockRefusal) -> Self {
        Self::Refused(refusal.into(), String::new())
    }
}

/// Checks the lock that a command gives to a new version, and adds the default retention of the
/// bucket.
pub(super) fn begin_with(
    context: &Context,
    bucket: &Bucket,
    attributes: Option<Attributes>,
) -> Result<Option<Attributes>, Stop> {
    let asked = attributes.as_ref().and_then(|one| one.lock);
    if !bucket.object_lock {
        return match asked {
            Some(_) => malformed("the bucket has no object lock"),
            None => Ok(attributes),
        };
    }
    let mut lock = asked.unwrap_or_default();
    lock.retention = match lock.retention {
        Some(retention) => checked(retention)?,
        None => bucket.default_retention.map(|one| from_now(context, one)),
    };
    let mut attributes = attributes.unwrap_or_default();
    attributes.lock = Some(lock).filter(|lock| *lock != ObjectLock::default());
    Ok(Some(attributes))
}

/// The default retention of a version that is written now.
fn from_now(context: &Context, default: DefaultRetention) -> Retention {
    let days = u64::from(default.days) + DAYS_PER_YEAR * u64::from(default.years);
    Retention {
        mode: default.mode,
        until_ms: context.now_ms.saturating_add(days * DAY_MS),
    }
}

/// Checks a retention of a command. Returns `None` for one without a mode.
fn checked(retention: Retention) -> Result<Option<Retention>, Stop> {
    match RetentionMode::try_from(retention.mode) {
        Ok(RetentionMode::None) => Ok(None),
        Ok(_) if retention.until_ms != 0 => Ok(Some(retention)),
        Ok(_) | Err(_) => malformed("retention"),
    }
}

/// Changes the retention or the legal hold of a version.
///
/// A retention can always be extended. Any other change must wait for its end, or bypass governance
/// mode.
pub(super) fn put_lock(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PutObjectLock,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    if !bucket.object_lock {
        return malformed("the bucket has no object lock");
    }
    let mut found = versions::require(txn, bucket.id, &command.key, &command.version)?;
    let both = retentions(&found.row);
    let attributes = found.row.attributes.get_or_insert_default();
    let mut lock = attributes.lock.unwrap_or_default();
    if let Some(asked) = command.retention {
        let asked = checked(asked)?;
        let governance = Governance::bypassed_if(command.bypass_governance);
        for old in [both.newest, both.compliance].into_iter().flatten() {
            if !extends(asked, stored_retention(old)) {
                old.check_end(clock(txn, context), governance)?;
            }
        }
        lock.retention = asked;
    }
    lock.legal_hold = command.legal_hold.unwrap_or(lock.legal_hold);
    attributes.lock = Some(lock).filter(|lock| *lock != ObjectLock::default());
    let parts: &[Part] = match (command.retention, command.legal_hold) {
        (Some(_), Some(_)) => &[Part::Retention, Part::LegalHold],
        (Some(_), None) => &[Part::Retention],
        (None, Some(_)) => &[Part::LegalHold],
        (None, None) => &[],
    };
    let change = Change {
        event: ChangeEvent::LockChanged,
        parts,
        origin: command.origin.as_ref(),
        ..Change::default()
    };
    found.change(txn, context, &bucket, &command.key, change)?;
    Ok(Reply::default())
}

fn extends(asked: Option<Retention>, old: Retention) -> bool {
    asked.is_some_and(|asked| asked.mode == old.mode && asked.until_ms >= old.until_ms)
}

/// Enables object lock for a bucket, and replaces its default retention.
pub(super) fn put_configuration(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &PutLockConfiguration,
) -> Result<Reply, Stop> {
    if !command.default_retention.is_none_or(is_valid) {
        return malformed("default retention");
    }
    let mut bucket = buckets::require(txn, command.bucket)?;
    if bucket.versioning() != Versioning::Enabled {
        return refuse(Refusal::BucketState);
    }
    bucket.object_lock = true;
    bucket.default_retention = command.default_retention;
    let part = BucketPart::ObjectLock;
    settings::revise(txn, context, bucket, part, command.origin.as_ref())
}

/// Whether a default retention has a mode, and either days or years.
pub(super) fn is_valid(default: DefaultRetention) -> bool {
    let has_mode = matches!(
        RetentionMode::try_from(default.mode),
        Ok(RetentionMode::Governance | RetentionMode::Compliance)
    );
    let days = limits::RETENTION_YEARS_MAX * 365;
    has_mode
        && match (default.days, default.years) {
            (1.., 0) => default.days <= days,
            (0, 1..) => default.years <= limits::RETENTION_YEARS_MAX,
            _ => false,
        }
}
