//! Recognises file systems without hard links, and copy-on-write file systems, which write every change to a new place.

use std::path::Path;

pub use cairn_store::access::hard_link;

/// The numbers that `statfs` returns in `f_type` for copy-on-write file systems.
const COPIES_ON_WRITE: [(u64, &str); 3] = [
    (0x9123_683e, "btrfs"),
    (0x2fc1_2fc1, "ZFS"),
    (0xca45_1a4e, "bcachefs"),
];

/// The numbers of tmpfs and ramfs.
const IN_MEMORY: [u64; 2] = [0x0102_1994, 0x8584_58f6];

/// The type of the file system that contains `path`, as `statfs` numbers it.
///
/// # Errors
/// A path that does not exist or cannot be accessed.
pub fn kind(path: &Path) -> std::io::Result<u64> {
    let kind = rustix::fs::statfs(path)?.f_type;
    Ok(u64::from_ne_bytes(kind.to_ne_bytes()))
}

/// Whether `path` is a regular file that outlasts a reboot.
pub(crate) fn is_persistent_file(path: &Path) -> bool {
    path.is_file() && kind(path).is_ok_and(|kind| !IN_MEMORY.contains(&kind))
}

/// The name of a file system type, if it is copy-on-write.
#[must_use]
pub fn name_of_copying(kind: u64) -> Option<&'static str> {
    let known = COPIES_ON_WRITE.iter().find(|(number, _)| *number == kind);
    known.map(|(_, name)| *name)
}

/// The name of the file system that contains `path`, if it is copy-on-write.
pub(crate) fn copies_on_write(path: &Path) -> Option<&'static str> {
    name_of_copying(kind(path).ok()?)
}

/// Explains the risk for metadata. Its journal overwrites files in place so that it needs no free space on a full disk,
/// and a copy-on-write file system defeats that.
#[must_use]
pub fn advice(name: &str) -> String {
    format!(
        "{name} may need free space even to overwrite a file: on a full disk the metadata can stop, and then nothing can \
         be deleted either. Mount ext4 or XFS at the directory's metadata/, or reserve space that nothing else can take"
    )
}
