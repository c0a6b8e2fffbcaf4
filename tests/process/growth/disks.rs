//! Several small file systems, and their room as the operating system sees it.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use cairn_tests::small_disk::SmallDisk;
use tempfile::TempDir;

pub(super) const MIB: u64 = 1 << 20;
/// What clients leave free on disks of up to 1 GiB: two segments.
const RESERVE: u64 = 2 * 72 * MIB;

pub(super) struct SmallDisks {
    disks: Vec<SmallDisk>,
    _home: TempDir,
}

impl SmallDisks {
    pub(super) fn mount(mebibytes: &[u32]) -> Result<Self, String> {
        let home = tempfile::tempdir().expect("the temporary directory is created");
        let mount = |(number, size): (usize, &u32)| {
            SmallDisk::mount(&home.path().join(format!("disk{number}")), *size)
        };
        let disks: Result<_, _> = mebibytes.iter().enumerate().map(mount).collect();
        Ok(Self {
            disks: disks?,
            _home: home,
        })
    }

    pub(super) fn paths(&self) -> Vec<PathBuf> {
        let disks = self.disks.iter();
        disks.map(|disk| disk.path().to_owned()).collect()
    }

    fn disk(&self, number: usize) -> &SmallDisk {
        self.disks.get(number).expect("the disk exists")
    }

    /// The bytes that the segments of a disk occupy.
    pub(super) fn shard_bytes(&self, number: usize) -> u64 {
        self.folder_bytes(number, "shards/segments")
    }

    pub(super) fn journal_bytes(&self, number: usize) -> u64 {
        self.folder_bytes(number, "metadata/journal")
    }

    fn folder_bytes(&self, number: usize, folder: &str) -> u64 {
        let files = std::fs::read_dir(self.disk(number).path().join(folder));
        let files = files.into_iter().flatten().flatten();
        let sizes = files.filter_map(|file| Some(file.metadata().ok()?.blocks() * 512));
        sizes.sum()
    }

    /// The bytes of each disk without the reserve and the metadata.
    pub(super) fn usable(&self) -> Vec<u64> {
        let usable = |number| {
            let space = rustix::fs::statvfs(self.disk(number).path()).expect("the disk is mounted");
            space.f_bavail * space.f_frsize + self.shard_bytes(number) - RESERVE
        };
        (0..self.disks.len()).map(usable).collect()
    }

    /// Deletes everything on a disk.
    pub(super) fn wipe(&self, number: usize) {
        let entries = std::fs::read_dir(self.disk(number).path()).expect("the disk is mounted");
        for path in entries.flatten().map(|entry| entry.path()) {
            let removed = std::fs::remove_dir_all(&path).or_else(|_| std::fs::remove_file(&path));
            removed.expect("the files can be deleted");
        }
    }
}
