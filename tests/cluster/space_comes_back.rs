//! After the deletion of objects, all nodes free the disk space.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_tests::cluster::Cluster;
use cairn_tests::damage;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};

/// Sizes of the objects, together 200 MiB.
const LENGTHS: [usize; 13] = [
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    16 << 20,
    8 << 20,
];

#[test]
#[ignore = "long: writes 200 MiB and waits for garbage collection; sim::slow_upload and the storage node's tests::compaction check the rule"]
fn the_space_of_deleted_objects_is_freed() {
    let mut cluster = Cluster::start();
    let client = cluster.client(0);
    let mut objects = Objects::new(&client, "space");
    objects.write(&client, &LENGTHS);
    let written: Vec<Usage> = directories(&cluster).map(Usage::of).collect();
    objects.delete(&client);
    // Deleted data waits for all sessions that were open at the deletion. A stop ends them a minute earlier.
    cluster.gateway(0).process.stop();
    let bytes = LENGTHS.iter().map(|length| *length as u64).sum::<u64>();
    // Each object has six shards of a quarter of its size. A tenth of the space may be shared with other
    // data.
    let wanted = bytes * 6 / 4 * 9 / 10;
    let back = eventually("the space is freed", HANG_LIMIT, || {
        std::thread::sleep(Duration::from_secs(1));
        let back: Vec<u64> = written.iter().map(Usage::given_back).collect();
        if back.iter().sum::<u64>() >= wanted {
            Ok(back)
        } else {
            Err(format!("{back:?} of {wanted} bytes are free"))
        }
    });
    assert!(
        back.iter().all(|bytes| *bytes > 0),
        "a node has freed no space: {back:?}"
    );
}

fn directories(cluster: &Cluster) -> impl Iterator<Item = &Path> {
    cluster.nodes.iter().map(|node| node.directory.as_path())
}

/// Disk usage of the segments of a node. New segments are not counted, because a segment is allocated
/// completely even for a single tombstone.
#[derive(Debug)]
struct Usage(Vec<(PathBuf, u64)>);

impl Usage {
    fn of(directory: &Path) -> Self {
        let segments = damage::segments(directory).into_iter();
        Self(
            segments
                .map(|path| (path.clone(), allocated(&path)))
                .collect(),
        )
    }

    fn given_back(&self) -> u64 {
        let back = |(path, before): &(PathBuf, u64)| before.saturating_sub(allocated(path));
        self.0.iter().map(back).sum()
    }
}

/// Allocated bytes of a file, or 0 if it does not exist.
fn allocated(path: &Path) -> u64 {
    std::fs::metadata(path).map_or(0, |found| found.blocks() * 512)
}
