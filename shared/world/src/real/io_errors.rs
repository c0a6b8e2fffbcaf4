//! The directories in which this process has met I/O errors. Such an error in any file makes the storage node probe the disk,
//! whose shards may not be touched for days otherwise.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::{Errno, errno_of, lock};

/// The errors with which a device or its file system fails.
const OF_DEVICES: [Errno; 7] = [
    Errno::IO,
    Errno::ROFS,
    Errno::NODEV,
    Errno::NXIO,
    Errno::STALE,
    Errno::NOTCONN,
    Errno::BADMSG,
];

static SUSPECTS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Notes an error of a file in `dir`, if the device may have caused it.
pub fn note(dir: &Path, error: &io::Error) {
    if errno_of(error).is_some_and(|number| OF_DEVICES.contains(&number)) {
        suspect(dir);
    }
}

/// Notes a failure in `dir` whose cause is unknown.
pub fn suspect(dir: &Path) {
    lock(&SUSPECTS).extend(std::path::absolute(dir));
}

/// Returns whether an error was noted in or below the absolute path `dir`, and forgets it.
pub fn take_below(dir: &Path) -> bool {
    let mut suspects = lock(&SUSPECTS);
    let before = suspects.len();
    suspects.retain(|suspect| !suspect.starts_with(dir));
    suspects.len() < before
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_a_device_is_reported_once_for_its_data_directory() {
        let (dir, folder) = (Path::new("/noted/d1"), Path::new("/noted/d1/metadata"));
        note(folder, &Errno::NOSPC.into());
        note(folder, &Errno::NOENT.into());
        assert!(!take_below(dir));
        note(folder, &Errno::IO.into());
        assert!(!take_below(Path::new("/noted/d")));
        assert!(take_below(dir));
        assert!(!take_below(dir));
    }
}
