//! Tells the time of the exported state, and reports metadata that is older than the shards beside it.

use cairn_dirs::layout::SHARDS;
use cairn_dirs::rollback::CountedDisk;
use cairn_objects::Timestamp;
use cairn_state::query;
use cairn_storage_node::read_fence;
use cairn_store::View;

use super::overlay::Overlay;
use super::report::Report;
use super::scratch::Scratch;
use super::sources::Sources;

/// A directory that the server has run without cannot know that it is stale, so the time is always told.
pub(crate) fn check(sources: &Sources, rows: &dyn View, scratch: &Scratch, report: &Report<'_>) {
    if sources.backup.is_some() {
        return;
    }
    let Ok(time_ms) = query::time_ms(rows) else {
        return;
    };
    let time = Timestamp::from_millis(time_ms).to_iso8601();
    let is_newer = |dir: &&std::path::PathBuf| {
        CountedDisk::read(dir).is_some_and(|disk| {
            let row = query::disk_counter(rows, disk.disk).ok().flatten();
            let fence = read_fence(Overlay::over(dir.join(SHARDS), scratch).as_ref()).ok();
            row.is_some_and(|row| disk.is_ahead_of(&row, fence))
        })
    };
    let newer = sources.dirs.iter().filter(is_newer);
    let newer: Vec<_> = newer.map(|dir| dir.to_string_lossy()).collect();
    if newer.is_empty() {
        report.note(&format!(
            "the metadata has the objects as they were at {time}"
        ));
    } else {
        report.gap(&format!(
            "the metadata is older than the shards in {}. Changes after {time} are missing",
            newer.join(", ")
        ));
    }
}
