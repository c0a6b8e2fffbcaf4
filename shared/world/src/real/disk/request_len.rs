//! Asks Linux for the longest request that the device under a directory takes.
//!
//! `POSIX_FADV_WILLNEED` silently reads no more than one such request, or the configured read-ahead if that is longer.
//! A long range must therefore be announced in pieces, and shorter pieces would reach the device as shorter requests.

use std::path::Path;

/// The kernel's default read-ahead. It applies to file systems without one block device, such as ZFS.
const DEFAULT_LEN: u64 = 128 << 10;

/// Returns the length in bytes for the device with this number.
pub(super) fn of_device(device: u64) -> u64 {
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    in_folder(Path::new(&format!("/sys/dev/block/{major}:{minor}")))
}

fn in_folder(device: &Path) -> u64 {
    // A partition has no queue of its own. Its folder is inside the folder of its disk.
    let mut files = ["queue/max_sectors_kb", "../queue/max_sectors_kb"].into_iter();
    let text = files.find_map(|file| std::fs::read_to_string(device.join(file)).ok());
    let kib = text.and_then(|text| text.trim().parse::<u32>().ok());
    kib.map_or(DEFAULT_LEN, |kib| (u64::from(kib) << 10).max(DEFAULT_LEN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_has_the_length_of_its_disk() {
        let disk = tempfile::tempdir().unwrap();
        let partition = disk.path().join("sda1");
        std::fs::create_dir(&partition).unwrap();
        assert_eq!(in_folder(&partition), DEFAULT_LEN);
        std::fs::create_dir(disk.path().join("queue")).unwrap();
        for (text, len) in [("1280\n", 1_280 << 10), ("0\n", DEFAULT_LEN)] {
            std::fs::write(disk.path().join("queue/max_sectors_kb"), text).unwrap();
            assert_eq!([in_folder(disk.path()), in_folder(&partition)], [len; 2]);
        }
    }
}
