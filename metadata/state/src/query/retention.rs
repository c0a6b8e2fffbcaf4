//! The retentions of a version, which several sites can have set.

use crate::keyspace::object::ObjectRow;
use cairn_model::object_lock::{Retention, RetentionMode};
use cairn_sites::MergedRetentions;
use cairn_wire::metadata as wire;

/// The retentions of a row.
pub(crate) fn retentions(row: &ObjectRow) -> MergedRetentions {
    let newest = row.attributes.as_ref().and_then(|one| one.lock?.retention);
    let compliance_until_ms = row.stamps.as_ref().map_or(0, |one| one.compliance_until_ms);
    MergedRetentions::new(newest.and_then(retention), compliance_until_ms)
}

/// Converts the retention of a row.
pub(crate) fn retention(stored: wire::Retention) -> Option<Retention> {
    let mode = match stored.mode() {
        wire::RetentionMode::None => return None,
        wire::RetentionMode::Governance => RetentionMode::Governance,
        wire::RetentionMode::Compliance => RetentionMode::Compliance,
    };
    let until_ms = stored.until_ms;
    Some(Retention { mode, until_ms })
}

/// Converts a retention for a row.
pub(crate) fn stored_retention(retention: Retention) -> wire::Retention {
    let mode = match retention.mode {
        RetentionMode::Governance => wire::RetentionMode::Governance,
        RetentionMode::Compliance => wire::RetentionMode::Compliance,
    };
    wire::Retention {
        mode: mode.into(),
        until_ms: retention.until_ms,
    }
}
