//! Asks Linux whether a directory is on an SSD or on a hard disk.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use cairn_wire::metadata::DiskKind;

/// The kind of the device under a directory. It is unknown for file systems without one block device, such as ZFS.
pub(crate) fn detect(dir: &Path) -> DiskKind {
    let Ok(found) = std::fs::metadata(dir) else {
        return DiskKind::Unknown;
    };
    let major = rustix::fs::major(found.dev());
    let minor = rustix::fs::minor(found.dev());
    of_device(Path::new(&format!("/sys/dev/block/{major}:{minor}")))
}

fn of_device(device: &Path) -> DiskKind {
    // A partition has no queue of its own. Its folder is inside that of its disk.
    let mut files = ["queue/rotational", "../queue/rotational"].into_iter();
    let text = files.find_map(|file| std::fs::read_to_string(device.join(file)).ok());
    match text.as_deref().map(str::trim) {
        Some("0") => DiskKind::Ssd,
        Some("1") => DiskKind::Hdd,
        _ => DiskKind::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_has_the_kind_of_its_disk() {
        let home = tempfile::tempdir().unwrap();
        let disk = home.path().join("sda");
        let link = home.path().join("8:1");
        std::fs::create_dir_all(disk.join("queue")).unwrap();
        std::fs::create_dir(disk.join("sda1")).unwrap();
        std::os::unix::fs::symlink(disk.join("sda1"), &link).unwrap();
        assert_eq!(of_device(&link), DiskKind::Unknown);
        for (text, kind) in [("0\n", DiskKind::Ssd), ("1\n", DiskKind::Hdd)] {
            std::fs::write(disk.join("queue/rotational"), text).unwrap();
            assert_eq!(of_device(&disk), kind);
            assert_eq!(of_device(&link), kind);
        }
    }
}
