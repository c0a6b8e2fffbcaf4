//! Converts locks and retentions.

use cairn_model::object_lock::{self, Protection, RetentionMode};
use cairn_objects::Timestamp;
use cairn_objects::lock::{DefaultRetention, ObjectLock, Period, Retention};
use cairn_wire::metadata as wire;

fn mode_row(mode: RetentionMode) -> i32 {
    let mode = match mode {
        RetentionMode::Governance => wire::RetentionMode::Governance,
        RetentionMode::Compliance => wire::RetentionMode::Compliance,
    };
    mode.into()
}

fn mode(row: wire::RetentionMode) -> Option<RetentionMode> {
    match row {
        wire::RetentionMode::None => None,
        wire::RetentionMode::Governance => Some(RetentionMode::Governance),
        wire::RetentionMode::Compliance => Some(RetentionMode::Compliance),
    }
}

/// Converts a retention for a row or a command. `None` becomes a retention without a mode, which removes
/// the existing one.
pub(crate) fn retention_row(retention: Option<Retention>) -> wire::Retention {
    retention.map_or_else(wire::Retention::default, |retention| wire::Retention {
        mode: mode_row(retention.mode),
        until_ms: retention.until.millis(),
    })
}

/// Converts the lock of a new version. Returns `None` if nothing protects it.
pub(crate) fn lock_row(lock: ObjectLock) -> Option<wire::ObjectLock> {
    (lock != ObjectLock::default()).then(|| wire::ObjectLock {
        retention: lock.retention.map(Some).map(retention_row),
        legal_hold: lock.legal_hold,
    })
}

/// Returns what protects a version.
pub(crate) fn lock(row: &wire::Attributes) -> ObjectLock {
    let lock = row.lock.unwrap_or_default();
    let retention = lock.retention.and_then(|retention| {
        Some(Retention {
            mode: mode(retention.mode())?,
            until: Timestamp::from_millis(retention.until_ms),
        })
    });
    ObjectLock {
        retention,
        legal_hold: lock.legal_hold,
    }
}

/// Returns what the state machine considers before it deletes a version.
pub(crate) fn protection(version: &wire::Object) -> Protection {
    let lock = version.attributes.as_ref().map(lock).unwrap_or_default();
    let until_ms = version.compliance_until_ms;
    Protection {
        legal_hold: lock.legal_hold,
        retention: lock.retention.map(|retention| object_lock::Retention {
            mode: retention.mode,
            until_ms: retention.until.millis(),
        }),
        site_compliance: (until_ms != 0).then_some(object_lock::Retention::compliance(until_ms)),
    }
}

/// Converts the default retention of a bucket for a command.
pub(crate) fn default_retention_row(default: DefaultRetention) -> wire::DefaultRetention {
    let (days, years) = match default.period {
        Period::Days(days) => (days, 0),
        Period::Years(years) => (0, years),
    };
    wire::DefaultRetention {
        mode: mode_row(default.mode),
        days,
        years,
    }
}

/// Returns the default retention of a bucket.
pub(crate) fn default_retention(bucket: &wire::Bucket) -> Option<DefaultRetention> {
    let row = bucket.default_retention?;
    Some(DefaultRetention {
        mode: mode(row.mode())?,
        period: match row.years {
            0 => Period::Days(row.days),
            years => Period::Years(years),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_come_back_as_they_were_stored() {
        let until = Timestamp::from_millis(5_000);
        for mode in [RetentionMode::Governance, RetentionMode::Compliance] {
            for legal_hold in [true, false] {
                let stored = ObjectLock {
                    retention: Some(Retention { mode, until }),
                    legal_hold,
                };
                let row = wire::Attributes {
                    lock: lock_row(stored),
                    ..Default::default()
                };
                assert_eq!(lock(&row), stored);
            }
            for period in [Period::Days(7), Period::Years(3)] {
                let default = DefaultRetention { mode, period };
                let bucket = wire::Bucket {
                    default_retention: Some(default_retention_row(default)),
                    ..Default::default()
                };
                assert_eq!(default_retention(&bucket), Some(default));
            }
        }
        assert_eq!(lock_row(ObjectLock::default()), None);
        assert_eq!(lock(&wire::Attributes::default()), ObjectLock::default());
    }
}
