//! The times of versions that were imported from another store.
//!
//! Clients see the time at which the old store wrote a version. Everything that happens in this cluster goes by the time
//! of the commit: reads of the past, retentions, lifecycle rules and the change log.

use cairn_model::format_version::LEVEL_OF_IMPORTS;

use super::Context;

/// Returns the time to store, or 0 if there is none. Clocks differ, but no version was written after its commit. Builds
/// without imports store no such time.
pub(super) fn original_ms(context: &Context, original_ms: u64) -> u64 {
    let cluster = context.cluster.as_ref();
    if cluster.is_some_and(|cluster| cluster.has_level(LEVEL_OF_IMPORTS)) {
        original_ms.min(context.now_ms)
    } else {
        0
    }
}
