//! Finds the buckets and the keys of a volume. All calls block.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use cairn_s3::BucketName;
use cairn_world::WeightedCache;
use serde_json::Value;

use crate::content::Content;
use crate::walk::{self, Listings};
use crate::xl_meta::{self, Version};
use crate::{Unreadable, tuning};

/// The folder that every data directory of MinIO has.
pub const SYSTEM_FOLDER: &str = ".minio.sys";

/// The data directory of a single-drive MinIO.
#[derive(Debug)]
pub struct Volume {
    root: PathBuf,
    last_use: String,
    pub(crate) listings: Listings,
    /// The keys with many versions, whose file each version would otherwise parse again.
    histories: WeightedCache<PathBuf, Arc<[Version]>>,
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    if file.metadata()?.len() > tuning::FILE_LEN_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// MinIO replaces its temporary folder at each start, and each write passes through that folder.
fn last_use(root: &Path) -> Result<String, Unreadable> {
    let path = root.join(SYSTEM_FOLDER).join("tmp");
    let modified = match path.metadata().and_then(|metadata| metadata.modified()) {
        Err(error) if error.kind() == ErrorKind::NotFound => UNIX_EPOCH,
        modified => modified.map_err(|error| Unreadable::new(&path, error))?,
    };
    Ok(modified
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_nanos()
        .to_string())
}

fn check_format(document: &[u8]) -> Result<(), String> {
    let document: Value = serde_json::from_slice(document).map_err(|error| error.to_string())?;
    let text = |pointer| {
        document
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    match (text("/format"), text("/version"), text("/xl/version")) {
        ("xl-single", "1", "3") => Ok(()),
        ("xl-single", ..) => Err("the file has an unknown format version".to_owned()),
        (format, ..) => Err(format!(
            "the volume has the format {format:?}, and Cairn reads only \"xl-single\", the format of a single drive"
        )),
    }
}

impl Volume {
    /// Opens a volume.
    ///
    /// # Errors
    /// Any other format than that of a single drive.
    pub fn open(root: &Path) -> Result<Self, Unreadable> {
        let path = root.join(SYSTEM_FOLDER).join("format.json");
        let format = read_file(&path).map_err(|error| Unreadable::new(&path, error))?;
        check_format(&format).map_err(|reason| Unreadable::new(&path, reason))?;
        Ok(Self {
            root: root.to_owned(),
            last_use: last_use(root)?,
            listings: WeightedCache::new(tuning::CACHE_LEN, tuning::CACHED_LEN_MIN as u64),
            histories: WeightedCache::new(tuning::CACHE_LEN, tuning::CACHED_LEN_MIN as u64),
        })
    }

    /// Returns a value that differs after MinIO has run. Copying the volume can also change the value.
    #[must_use]
    pub fn last_use(&self) -> &str {
        &self.last_use
    }

    /// Checks that MinIO has neither started nor written since the volume was opened.
    ///
    /// # Errors
    /// MinIO has run, or its files are gone.
    pub fn check_unused(&self) -> Result<(), Unreadable> {
        if last_use(&self.root)? == self.last_use {
            return Ok(());
        }
        let reason =
            "MinIO is using this volume, or its files were removed. Stop MinIO and restart Cairn";
        Err(Unreadable::new(&self.root, reason))
    }

    pub(crate) fn system(&self, path: &str) -> PathBuf {
        self.root.join(SYSTEM_FOLDER).join(path)
    }

    /// Returns the buckets in order.
    ///
    /// # Errors
    /// A bucket whose name Cairn does not allow.
    pub fn buckets(&self) -> Result<Vec<BucketName>, Unreadable> {
        let mut names = walk::subfolders(&self.root)?;
        names.sort_unstable();
        let mut buckets = Vec::new();
        for name in names.iter().filter(|name| !name.starts_with('.')) {
            match BucketName::parse(name) {
                Ok(bucket) => buckets.push(bucket),
                Err(_) if self.system("buckets").join(name).exists() => {
                    let reason = "Cairn does not allow a bucket with this name";
                    return Err(Unreadable::new(&self.root.join(name), reason));
                }
                // Such a folder belongs to the file system, as `lost+found` does.
                Err(_) => {}
            }
        }
        Ok(buckets)
    }

    /// Returns the folder of a bucket. A missing folder is an error, because it must not pass for an empty bucket.
    pub(crate) fn bucket(&self, name: &str) -> Result<PathBuf, Unreadable> {
        let folder = self.root.join(name);
        if BucketName::parse(name).is_ok() && folder.is_dir() {
            Ok(folder)
        } else {
            Err(Unreadable::new(&folder, "there is no such bucket"))
        }
    }

    /// Returns the versions of a key below `root`, from the oldest to the newest.
    pub(crate) fn versions(&self, root: &Path, key: &str) -> Result<Arc<[Version]>, Unreadable> {
        let records = self.records(root, key)?;
        if records.iter().any(|version| version.awaits_purge) {
            return Ok(records
                .iter()
                .filter(|version| !version.awaits_purge)
                .cloned()
                .collect());
        }
        Ok(records)
    }

    /// Like [`Volume::versions`], with the deleted versions that await their purge.
    pub(crate) fn records(&self, root: &Path, key: &str) -> Result<Arc<[Version]>, Unreadable> {
        use ErrorKind::{InvalidFilename, IsADirectory, NotADirectory, NotFound};
        let Some(folder) = walk::folder_of(root, key) else {
            return Ok(Arc::default());
        };
        let path = folder.join(xl_meta::FILE);
        if let Some(known) = self.histories.get(&path) {
            return Ok(known);
        }
        let is_absent = |kind| {
            matches!(
                kind,
                NotFound | NotADirectory | IsADirectory | InvalidFilename
            )
        };
        let file = match read_file(&path) {
            Err(error) if is_absent(error.kind()) => return Ok(Arc::default()),
            file => file.map_err(|error| Unreadable::new(&path, error))?,
        };
        let versions = xl_meta::parse(&file).map_err(|reason| Unreadable::new(&path, reason))?;
        let versions: Arc<[Version]> = versions.into();
        if versions.len() > 1 && file.len() >= tuning::CACHED_LEN_MIN {
            let weight = file.len().min(tuning::WEIGHT_MAX);
            self.histories.insert(path, Arc::clone(&versions), weight);
        }
        Ok(versions)
    }

    /// Reads and verifies one of the objects in which MinIO keeps its configuration.
    pub(crate) fn document(&self, root: &Path, key: &str) -> Result<Option<Vec<u8>>, Unreadable> {
        let versions = self.versions(root, key)?;
        let Some(content) = versions
            .last()
            .and_then(|newest| Content::of(root, key, newest))
        else {
            return Ok(None);
        };
        if content.object.length > tuning::FILE_LEN_MAX {
            return Err(Unreadable::new(&content.folder, ErrorKind::FileTooLarge));
        }
        let mut document = Vec::new();
        content.verify(&mut |bytes| document.extend_from_slice(bytes))?;
        Ok(Some(document))
    }
}
