//! Refuses targets that would be lost together with the store, and whose contents each backup would copy again.

use std::path::{Path, PathBuf};

use cairn_archive::Connection;
use cairn_backup_jobs::BackupError;
use cairn_data::error;
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_wire::metadata as wire;

use crate::targets::error_of;

/// Returns the directory of a store that contains a path. `marks` are the files by which such directories are known.
/// This function may block.
pub(crate) fn enclosing_store(path: &Path, marks: &[&str]) -> Option<PathBuf> {
    // The last parts of the path may not exist yet, and links may lead anywhere.
    let real = path.ancestors().find_map(|part| part.canonicalize().ok())?;
    let is_marked = |dir: &&Path| marks.iter().any(|mark| dir.join(mark).exists());
    real.ancestors().find(is_marked).map(Path::to_owned)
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
    let found = service.path.metadata.find(query).await;
    found.map_err(error::of_query)
}

#[cfg(test)]
mod tests {
    use super::*;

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
