//! Asks for a confirmation before a start continues on one disk of a mirror.
//!
//! A disk cannot know whether the other disks have run without it. If each of two disks started alone, the second start would
//! serve overwritten objects and revoked keys, and one of the two histories would have to be dropped. Once a disk has run
//! alone, its superblock names no other copy, so later starts need no confirmation.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_host::{Fatal, files};
use cairn_metadata::mirror;
use cairn_metadata::raft::RaftSettings;
use cairn_world::Disk;
use cairn_world::real::RealDisk;

use crate::damaged_metadata::others_can_rebuild;
use crate::fast_dirs::{FastDirChoice, FastDirSettings};
use crate::identity::node_dir::NodeDir;
use crate::identity::{NEW_DISK, Survey};
use crate::layout::METADATA;
use crate::{data_dirs, dir_probe, fast_dirs, metadata_files};

/// The operator creates this file in the remaining directory. Unlike an option, the file counts for only one start.
const CONFIRMATION: &str = "cairn-start-alone";

/// Checks the directories of a server, and changes nothing. `member` is the identity of the server in a cluster.
///
/// # Errors
/// Only one data directory is present, it may be outdated, and the operator has not confirmed the start.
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
    let [dir] = used.as_slice() else {
        return Ok(());
    };
    // Marking a replacement also says that the other disk will not come back.
    let is_confirmed = dir.join(CONFIRMATION).exists()
        || dirs
            .iter()
            .any(|other| other != dir && other.join(NEW_DISK).exists());
    let has_ssds =
        matches!(fast.metadata, FastDirChoice::At(_)) || fast_dirs::were_ever_chosen(dir);
    // No start on a `--metadata-dir` can have happened without the only data directory.
    let is_in_every_start = || has_ssds && survey.directories.missing(&[dir.as_path()]).is_empty();
    // `cairn doctor` may be given one directory of a running server.
    if is_confirmed || data_dirs::is_in_use(dir) || !lacks_majority(dir) || is_in_every_start() {
        return Ok(());
    }
    let why = format!(
        "this is the only disk of the metadata mirror that is present, and a missing disk may have newer changes. Mount the other disks and start again. If they have failed, confirm the start on this disk with `touch {}`, and start again",
        files::shell_word(&dir.join(CONFIRMATION))
    );
    Err(Fatal::new(dir.display(), why))
}

fn lacks_majority(dir: &Path) -> bool {
    let mut places = fast_dirs::noted_metadata_dirs(dir);
    places.retain(|place| dir_probe::responds(place));
    places.push(dir.to_path_buf());
    let folders = places.iter().map(|place| place.join(METADATA));
    let opened = folders.filter(|folder| folder.is_dir()).map(RealDisk::open);
    let disks: Vec<Arc<dyn Disk>> = opened.flatten().map(|disk| Arc::new(disk) as _).collect();
    let folders = metadata_files::folders(&RaftSettings::new([0; 16], 0));
    mirror::lacks_majority(&disks, &folders)
}

/// Removes the confirmation once the metadata is open, so that it does not count for a later failure.
pub fn use_up_confirmation(dirs: &[PathBuf]) {
    dir_probe::on_each_responding(dirs, |dir| {
        // The file rarely exists.
        let _ = std::fs::remove_file(dir.join(CONFIRMATION));
    });
}
