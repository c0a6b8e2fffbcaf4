//! Data and interfaces of releases, which every later build must support.
//!
//! `2e85582` is the first build that was released, before releases had the names in `releases.tsv`. That table says which
//! feature levels are released. The directories at these levels must open, and a new row, field or command needs a later level
//! with a directory of its own.
//! [`row_versions`](crate::row_versions) describes the directory of level 8, and [`replication`](crate::replication) that
//! of level 9.
//!
//! `level-5/one-directory.tar.gz` is the directory of `2e85582/one-directory-killed.tar.gz` after a server had raised it to
//! feature level 5, replaced all files with secret keys in clear text, and stopped. It contains the master key. After
//! that the account `root` got a user `carol` with an access key, in a group with a policy. The bucket `second.bucket-1` has
//! a policy and CORS rules, and `released` and its object `checksum/CRC32` have access control lists.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_model::format_version::FLOOR_RELEASE;
use cairn_tests::{binary, skip};

/// Access key of its user.
pub(crate) const ACCESS_KEY: &str = "released";
/// Secret key of its user.
pub(crate) const SECRET_KEY: &str = "released-secret-key";

/// The folder with the archives and lists of all releases.
pub(crate) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released")
}

fn file(name: &str) -> PathBuf {
    folder().join("2e85582").join(name)
}

/// Returns the program in `CAIRN_RELEASED` if this build refuses to run beside it. Otherwise marks the test as skipped.
pub(crate) fn older_program() -> Option<PathBuf> {
    let program = binary::released()?;
    if binary::version(&program).starts_with(FLOOR_RELEASE) {
        skip::machine("CAIRN_RELEASED names no release below the floor");
        return None;
    }
    Some(program)
}

/// Unpacks the archive of a data directory at feature level 5, with encrypted secret keys.
pub(crate) fn unpack_level_5(into: &Path) {
    unpack("../level-5/one-directory.tar.gz", into);
}

/// Unpacks the archive of a data directory at feature level 6, which [`versions`](crate::versions) describes.
pub(crate) fn unpack_level_6(into: &Path) {
    unpack("../level-6/one-directory.tar.gz", into);
}

/// Unpacks the archive of a data directory at feature level 7, which [`additions`](crate::additions) describes.
pub(crate) fn unpack_level_7(into: &Path) {
    unpack("../level-7/one-directory.tar.gz", into);
}

/// Unpacks an archive of data directories. GNU tar restores their sparse files.
pub(crate) fn unpack(name: &str, into: &Path) {
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(file(name)).arg("-C").arg(into);
    let status = tar.status().expect("tar starts");
    assert!(status.success(), "{tar:?}: {status}");
}
