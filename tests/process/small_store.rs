//! A store that holds little takes little space.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use cairn_tests::content::Piece;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::Site;

const MIB: usize = 1 << 20;

/// The bytes of the blocks of a file, or of all files in a directory.
fn allocated(path: &Path) -> u64 {
    // The server can remove a file at any time.
    let own = path
        .symlink_metadata()
        .map_or(0, |found| found.blocks() * 512);
    let entries = path.read_dir().into_iter().flatten().flatten();
    own + entries.map(|entry| allocated(&entry.path())).sum::<u64>()
}

#[test]
fn six_directories_take_64_mib_for_one_mib_and_256_mib_for_80() {
    let site = Site::new(6);
    let server = site.start();
    let used_mib = || {
        site.directories
            .iter()
            .map(|one| allocated(one))
            .sum::<u64>()
            >> 20
    };
    make_bucket(&server.client, "small");
    let mut body = Piece {
        seed: 1,
        length: MIB,
    }
    .bytes();
    must_put(&server.client, "small/first", &body);
    // This opens the segments for small records too.
    must_put(&server.client, "small/short", &body[..20_000]);
    assert!(used_mib() <= 64, "{} MiB", used_mib());
    for number in 0..10 {
        body[0] = number;
        must_put(&server.client, &format!("small/{number}"), &body.repeat(8));
    }
    assert!((120..=256).contains(&used_mib()), "{} MiB", used_mib());
}
