//! Refuses targets that would be lost together with the store, and whose contents each backup would copy again.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cairn_archive::Connection;
use cairn_backup_jobs::BackupError;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_wire::metadata as wire;

use crate::conversions::error_of;

/// Returns the directory of a store that contains a path. `marks` are the files by which such directories are known.
/// This function may block.
pub(crate) fn enclosing_store(path: &Path, marks: &[&str]) -> Option<PathBuf> {
    // The last parts of the path may not exist yet, and links may lead anywhere.
    let real = path.ancestors().find_map(|part| part.canonicalize().ok())?;
    let is_marked = |dir: &&Path| marks.iter().any(|mark| dir.join(mark).exists());
    real.ancestors().find(is_marked).map(Path::to_owned)
}

/// Returns the device number of a directory, which need not exist yet. This function may block.
pub(crate) fn device_of(path: &Path) -> Option<u64> {
    let found = path.ancestors().find_map(|part| part.metadata().ok())?;
    Some(found.dev())
}

/// Why a directory would not outlast the server's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Transience {
    #[error(
        "is not on a volume, so it disappears with the server's container. Mount a volume there, or use a bucket"
    )]
    Container,
    #[error(
        "is in the private temporary directory of the service, which systemd deletes at each stop. Choose a directory below /mnt or /srv"
    )]
    PrivateTmp,
}

/// Says why a directory would disappear with this process's container or service, if it would. This function may block.
pub(crate) fn transience(path: &Path) -> Option<Transience> {
    let real = path.ancestors().find_map(|part| part.canonicalize().ok())?;
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").ok()?;
    transience_by(&mounts, &real)
}

/// `mounts` has the format of `/proc/self/mountinfo`.
fn transience_by(mounts: &str, path: &Path) -> Option<Transience> {
    let containing = mounts.lines().filter_map(|line| {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut fields = mount.split(' ').skip(3);
        let (root, point) = (fields.next()?, fields.next()?.replace("\\040", " "));
        let is_inside = path.starts_with(&point);
        is_inside.then_some((point, root, file_system))
    });
    // Among mounts on the same point, this selects the last one, which hides the others.
    let (point, root, file_system) = containing.max_by_key(|(point, ..)| point.len())?;
    if point == "/"
        && ["overlay ", "fuse.fuse-overlayfs "]
            .iter()
            .any(|kind| file_system.starts_with(kind))
    {
        Some(Transience::Container)
    } else if root.contains("/systemd-private-") {
        Some(Transience::PrivateTmp)
    } else {
        None
    }
}

/// Returns whether a bucket belongs to this store.
///
/// An address proves nothing, because of proxies and aliases. So if this store has a bucket with the same name, an empty
/// object is written to the target and looked up here.
pub(crate) async fn is_own_bucket(
    service: &Service,
    connection: &Connection,
    bucket: &str,
) -> Result<bool, BackupError> {
    if find(service, bucket, "any").await?.bucket.is_none() {
        return Ok(false);
    }
    let name = format!("probe-{:016x}", service.entropy.next_u64());
    let key = connection.write_probe(&name).await;
    let key = key.map_err(|error| error_of(&connection.target, &error))?;
    let found = find(service, bucket, &key).await;
    // Credentials that may not delete leave the probe behind, which is harmless.
    connection.remove_probe(&name).await.ok();
    Ok(found?.object.is_some())
}

async fn find(service: &Service, bucket: &str, key: &str) -> Result<wire::FoundAnswer, S3Error> {
    let query = wire::FindObject {
        bucket: bucket.to_owned(),
        key: key.as_bytes().to_vec().into(),
        ..wire::FindObject::default()
    };
    Ok(service.path.metadata.find(query).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_and_a_private_tmp_keep_only_their_volumes() {
        let container = "1 0 0:40 / / rw - overlay overlay rw\n\
            2 1 8:1 /srv/b /my\\040backup rw shared:1 - ext4 /dev/sda1 rw";
        let service = "1 0 8:1 / / ro - ext4 /dev/sda1 rw\n\
            2 1 0:30 / /tmp rw - tmpfs tmpfs rw\n\
            3 2 0:30 /systemd-private-1-cairn.service-a/tmp /tmp rw - tmpfs tmpfs rw";
        for (mounts, path, is_transient) in [
            (container, "/tmp/backup", true),
            (container, "/my backups", true),
            (container, "/my backup/cairn", false),
            (service, "/tmp/backup", true),
            (service, "/srv/backup", false),
        ] {
            let found = transience_by(mounts, Path::new(path));
            assert_eq!(found.is_some(), is_transient, "{path}");
        }
    }

    #[test]
    fn a_directory_of_a_store_is_found_through_links_and_missing_parts() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path().canonicalize().unwrap();
        let data = home.join("data");
        std::fs::create_dir_all(data.join("shards")).unwrap();
        std::fs::write(data.join("mark"), "").unwrap();
        std::os::unix::fs::symlink(data.join("shards"), home.join("link")).unwrap();
        let found = |path: &str| enclosing_store(&home.join(path), &["mark"]);
        for inside in ["data", "data/backup/new", "link/backup"] {
            assert_eq!(found(inside).as_ref(), Some(&data), "{inside}");
        }
        for outside in ["data-backup", "data/../backup"] {
            assert_eq!(found(outside), None, "{outside}");
        }
    }
}
