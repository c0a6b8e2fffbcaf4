//! The retentions of a version, which several sites can have set.

use crate::keyspace::object::ObjectRow;
use cairn_sites::{MergedRetentions, Mode};
use cairn_wire::metadata::{Retention, RetentionMode};

/// The retentions of a row.
pub(crate) fn retentions(row: &ObjectRow) -> MergedRetentions {
    let newest = row.attributes.as_ref().and_then(|one| one.lock?.retention);
    let compliance_until_ms = row.stamps.as_ref().map_or(0, |one| one.compliance_until_ms);
    MergedRetentions::new(newest.and_then(retention), compliance_until_ms)
}

/// Converts the retention of a row.
pub(crate) fn retention(stored: Retention) -> Option<cairn_sites::Retention> {
    let mode = match stored.mode() {
        RetentionMode::None => return None,
        RetentionMode::Governance => Mode::Governance,
        RetentionMode::Compliance => Mode::Compliance,
    };
    let until_ms = stored.until_ms;
    Some(cairn_sites::Retention { mode, until_ms })
}

/// Converts a retention for a row.
pub(crate) fn stored_retention(retention: cairn_sites::Retention) -> Retention {
    let mode = match retention.mode {
        Mode::Governance => RetentionMode::Governance,
        Mode::Compliance => RetentionMode::Compliance,
    };
    Retention {
        mode: mode.into(),
        until_ms: retention.until_ms,
    }
}
