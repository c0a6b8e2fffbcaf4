//! Asks for a confirmation before a start continues without half of its disks.
//!
//! Disks cannot know whether the other disks have run without them. If each half started alone, the second start would serve
//! overwritten objects and revoked keys, and one of the two histories would have to be dropped. The rule in `may_start` never
//! admits two separate sets of disks. Once disks have run alone, their superblocks name no other copy.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_host::{Fatal, files};
use cairn_metadata::mirror::{self, PresentCopies};
use cairn_metadata::raft::RaftSettings;
use cairn_world::Disk;

use crate::damaged_metadata::others_can_rebuild;
use crate::fast_dirs::{FastDirChoice, FastDirSettings};
use crate::identity::node_dir::NodeDir;
use crate::identity::{NEW_DISK, Survey};
use crate::layout::METADATA;
use crate::{data_dirs, dir_probe, fast_dirs, metadata_files, node_disks};

/// The operator creates this file in a remaining directory. Unlike an option, the file counts for only one start.
const CONFIRMATION: &str = "cairn-start-alone";

/// Checks the directories of a server, and changes nothing. `member` is the identity of the server in a cluster.
///
/// # Errors
/// At most half of the data directories are present, they may be outdated, and the operator has not confirmed the start.
pub fn check(
    dirs: &[PathBuf],
    fast: &FastDirSettings,
    member: Option<&NodeDir>,
) -> Result<(), Fatal> {
    // The other voters notice outdated metadata, and replace it.
    if member.is_some_and(others_can_rebuild) {
        return Ok(());
    }
    let Some(survey) = Survey::if_usable(dirs, member) else {
        return Ok(());
    };
    let used = survey.used_before();
    let Some(first) = used.first() else {
        return Ok(());
    };
    // Marking a replacement also says that the other disk will not come back.
    let is_confirmed = dirs.iter().any(|dir| {
        let marker = if used.contains(dir) {
            CONFIRMATION
        } else {
            NEW_DISK
        };
        dir.join(marker).exists()
    });
    // `cairn doctor` may be given one directory of a running server.
    if is_confirmed || data_dirs::is_in_use(first) {
        return Ok(());
    }
    let Some(copies) = present_copies(&used).filter(|copies| *copies != PresentCopies::All) else {
        return Ok(());
    };
    // A removed disk counts for neither half.
    let (present, missing) = node_disks::present_and_missing(&used).unwrap_or_else(|| {
        let present: Vec<&Path> = used.iter().map(PathBuf::as_path).collect();
        (present.len(), survey.directories.missing(&present).len())
    });
    let has_ssds =
        matches!(fast.metadata, FastDirChoice::At(_)) || fast_dirs::were_ever_chosen(first);
    // Without SSDs, a copy that the only directory lacks was on another data disk, even if no list names that disk.
    let missing = missing.max(usize::from(present == 1 && !has_ssds));
    if may_start(present, missing, copies) {
        return Ok(());
    }
    let why = format!(
        "at least half of the disks are missing, and they may have newer changes. Mount them and start again. If they have failed, confirm the start without them with `touch {}`, and start again",
        files::shell_word(&first.join(CONFIRMATION))
    );
    Err(Fatal::new(first.display(), why))
}

/// Most data directories may always start. Any other set needs all copies of the metadata, or as exactly one half, most copies.
fn may_start(present: usize, missing: usize, copies: PresentCopies) -> bool {
    match present.cmp(&missing) {
        Ordering::Greater => true,
        Ordering::Equal => copies >= PresentCopies::Majority,
        Ordering::Less => copies == PresentCopies::All,
    }
}

fn present_copies(dirs: &[PathBuf]) -> Option<PresentCopies> {
    let mut places = BTreeSet::from_iter(
        dirs.iter()
            .flat_map(|dir| fast_dirs::noted_metadata_dirs(dir)),
    );
    places.retain(|place| dir_probe::responds(place));
    places.extend(dirs.iter().cloned());
    let folders = places.iter().map(|place| place.join(METADATA));
    let opened = folders.filter_map(|folder| dir_probe::open_disk(&folder).ok());
    let disks: Vec<Arc<dyn Disk>> = opened.collect();
    let folders = metadata_files::folders(&RaftSettings::new([0; 16], 0));
    mirror::present_copies(&disks, &folders)
}

/// Removes the confirmation once the metadata is open, so that it does not count for a later failure.
pub fn use_up_confirmation(dirs: &[PathBuf]) {
    dir_probe::on_each_responding(dirs, |dir| {
        // The file rarely exists.
        let _ = std::fs::remove_file(dir.join(CONFIRMATION));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_separate_sets_of_disks_never_both_start() {
        let starts = |present: usize, missing: usize, copies: usize, named: usize| {
            let share = match copies {
                0 => return false,
                _ if copies == named => PresentCopies::All,
                _ if 2 * copies > named => PresentCopies::Majority,
                _ => PresentCopies::Minority,
            };
            may_start(present, missing, share)
        };
        for (one, other) in (1..=6).flat_map(|one| (1..=6).map(move |other| (one, other))) {
            for (copies, named) in [(1, 2), (2, 2), (1, 3), (2, 3), (3, 3)] {
                let both =
                    starts(one, other, copies, named) && starts(other, one, named - copies, named);
                assert!(!both, "{one} and {other} disks, {copies} of {named} copies");
            }
        }
        assert!(starts(4, 2, 1, 3), "4+2 survives the loss of any two disks");
    }
}
