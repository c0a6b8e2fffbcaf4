//! The files of a log, as objects in a bucket.

use bytes::Bytes;
use cairn_objects::conditions::DeleteConditions;
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, VersionId};
use cairn_service::Service;
use cairn_service::access::{ListParameters, StoreAccess};
use cairn_service::listings::ListObjects;
use cairn_service::objects::{DeleteObject, ReadObject, Version, plain};
use cairn_tlog::Files;
use cairn_tlog::tile::{BUNDLE_LEN_MAX, CHECKPOINT, Tile};
use cairn_tlog::witness::TEXT;
use cairn_wire::metadata::Versioning;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::row::{LogRecord, LogRow};
use crate::{ReceiptError, tuning};

/// The versions of one tile that are listed. The writer makes at most 256, apart from those of repeated work.
const VERSIONS_MAX: u32 = 1_000;

/// The objects below the prefix of a log.
pub(crate) struct LogFolder<'s> {
    service: &'s Service,
    access: StoreAccess,
    prefix: String,
}

/// A version of a file.
#[derive(Clone, Debug)]
pub(crate) struct FileVersion {
    pub(crate) path: String,
    pub(crate) version: VersionId,
    pub(crate) is_latest: bool,
}

impl<'s> LogFolder<'s> {
    pub(crate) async fn open(
        service: &'s Service,
        row: &LogRow,
        log: &LogRecord,
    ) -> Result<Self, ReceiptError> {
        let access = service
            .access_for_receipts(&BucketName::parse(&log.to)?, &row.owner)
            .await;
        let access = access.map_err(|error| match error.code() {
            Code::NoSuchBucket => {
                ReceiptError::Damaged(format!("the account has no bucket {} any more", log.to))
            }
            _ => error.into(),
        })?;
        let prefix = row.prefix(log);
        Ok(Self {
            service,
            access,
            prefix,
        })
    }

    fn key(&self, path: &str) -> Result<ObjectKey, S3Error> {
        ObjectKey::parse(format!("{}{path}", self.prefix))
    }

    /// Returns whether new files get version IDs.
    pub(crate) fn has_versioning(&self) -> bool {
        self.access.bucket().versioning() == Versioning::Enabled
    }

    pub(crate) async fn read_version(
        &self,
        path: &str,
        version: Version,
    ) -> Result<Option<Vec<u8>>, ReceiptError> {
        let service = self.service;
        let key = self.key(path)?;
        let Some(found) = service.find_unchecked(&self.access, &key, version).await? else {
            return Ok(None);
        };
        if found.row().is_some_and(|row| row.length > BUNDLE_LEN_MAX) {
            return Err(ReceiptError::Damaged(format!(
                "the file {path} is too long"
            )));
        }
        let (_, body) = service
            .get_object(&self.access, &key, found, ReadObject::default())
            .await?;
        let pieces: Result<Vec<Bytes>, _> = stream::iter(body).flatten().try_collect().await;
        let pieces =
            pieces.map_err(|why| S3Error::because(Code::ServiceUnavailable, why.to_string()))?;
        Ok(Some(pieces.concat()))
    }

    pub(crate) async fn write(&self, path: &str, bytes: Vec<u8>) -> Result<(), ReceiptError> {
        let key = self.key(path)?;
        let mut put = plain(&key, "application/octet-stream");
        if path == CHECKPOINT {
            put = plain(&key, TEXT);
            put.headers.cache_control = Some("no-cache".to_owned());
        }
        self.service
            .put_made(&self.access, put, bytes.into())
            .await?;
        Ok(())
    }

    pub(crate) async fn write_all(
        &self,
        files: Vec<(String, Vec<u8>)>,
    ) -> Result<(), ReceiptError> {
        let written =
            stream::iter(files).map(|(path, bytes)| async move { self.write(&path, bytes).await });
        // A write that is dropped could arrive after the next attempt, so all of them are awaited.
        let outcomes: Vec<_> = written
            .buffer_unordered(tuning::FILES_AT_ONCE)
            .collect()
            .await;
        outcomes.into_iter().collect()
    }

    /// Lists the versions of the full file and of the partial files of a tile.
    pub(crate) async fn versions(&self, tile: Tile) -> Result<Vec<FileVersion>, ReceiptError> {
        let list = ListObjects {
            prefix: &format!("{}{}", self.prefix, tile.full_path()),
            delimiter: None,
            after: "",
            limit: VERSIONS_MAX,
            as_of: None,
            sent: ListParameters::All,
        };
        let page = self
            .service
            .list_object_versions(&self.access, list, None)
            .await?;
        let versions = page
            .versions
            .decode()?
            .into_iter()
            .filter(|one| !one.is_delete_marker);
        let files = versions.filter_map(|one| {
            let path = one.object.key.strip_prefix(&self.prefix)?.to_owned();
            Some(FileVersion {
                path,
                version: one.version_id,
                is_latest: one.is_latest,
            })
        });
        Ok(files.collect())
    }

    /// Deletes versions for good. Returns whether Object Lock has allowed this for all of them.
    pub(crate) async fn delete(&self, files: &[FileVersion]) -> Result<bool, ReceiptError> {
        let keys = files.iter().map(|file| self.key(&file.path));
        let keys: Vec<ObjectKey> = keys.collect::<Result<_, _>>()?;
        let versions: Vec<String> = files.iter().map(|file| file.version.to_string()).collect();
        let conditions = DeleteConditions::default();
        let mut objects = Vec::new();
        for (key, version) in keys.iter().zip(&versions) {
            objects.push(DeleteObject {
                key,
                version_id: Some(version),
                conditions: &conditions,
                bypass_governance: false,
            });
        }
        let mut is_complete = true;
        for outcome in self.service.delete_objects(&self.access, &objects).await? {
            match outcome {
                Ok(_) => {}
                Err(refusal) if refusal.code() == Code::AccessDenied => is_complete = false,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(is_complete)
    }

    /// Deletes the partial files of a tile that is full now, unless they are locked.
    pub(crate) async fn delete_partial(&self, tile: Tile) -> Result<(), ReceiptError> {
        let mut files = self.versions(tile).await?;
        files.retain(|file| file.path != tile.full_path());
        self.delete(&files).await.map(drop)
    }
}

impl Files for LogFolder<'_> {
    type Error = ReceiptError;

    async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, ReceiptError> {
        self.read_version(path, Version::Newest).await
    }
}
