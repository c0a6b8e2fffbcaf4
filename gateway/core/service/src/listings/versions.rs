//! Lists the versions of the objects of a bucket, by key and then from the newest to the oldest. A
//! bucket without versions has one version of each object, the null version.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::RowVersion;
use cairn_objects::digest::Algorithm;
use cairn_objects::results::{ListedObject, ListedVersion};
use cairn_objects::{Code, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::{EncryptionMode, Versioning};

use super::{ListObjects, ObjectPage, group_of, to_text};
use crate::access::{Listed, Purpose};
use crate::objects::to_row_version;
use crate::{BucketAccess, Service, attributes, storage_classes};

/// A page of versions and common prefixes.
#[derive(Clone, Debug, Default)]
pub struct VersionPage {
    /// The versions and delete markers, sorted by key.
    pub versions: ListedVersions,
    /// The common prefixes, sorted.
    pub common_prefixes: Vec<String>,
    /// The end of this page, if another page follows.
    pub next: Option<VersionMarker>,
}

/// The last entry of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionMarker {
    /// The key or the common prefix.
    pub key: String,
    /// The version of the key. A common prefix has none.
    pub version_id: Option<VersionId>,
}

/// The versions of a page, as the metadata encodes them.
#[derive(Clone, Debug, Default)]
pub struct ListedVersions {
    rows: Vec<wire::ListedVersion>,
    bucket_owner: String,
}

impl ListedVersions {
    /// Returns the accounts that own the versions, each once.
    #[must_use]
    pub fn owners(&self) -> Vec<&str> {
        let mut owners: Vec<&str> = self.rows.iter().map(|row| self.owner(row)).collect();
        owners.sort_unstable();
        owners.dedup();
        owners
    }

    fn owner<'a>(&'a self, row: &'a wire::ListedVersion) -> &'a str {
        match row.owner.as_str() {
            "" => &self.bucket_owner,
            owner => owner,
        }
    }

    /// Decodes the versions.
    ///
    /// # Errors
    /// `InternalError` if the metadata sent an invalid key.
    pub fn decode(&self) -> Result<Vec<ListedVersion<'_>>, S3Error> {
        self.rows.iter().map(|row| self.version(row)).collect()
    }

    fn version<'a>(&'a self, row: &'a wire::ListedVersion) -> Result<ListedVersion<'a>, S3Error> {
        let key = std::str::from_utf8(&row.key).map_err(|_| S3Error::new(Code::InternalError))?;
        let object = ListedObject {
            key,
            last_modified: Timestamp::from_millis(row.modified_ms),
            etag: &row.etag,
            size: row.length,
            checksum: Algorithm::from_name(&row.checksum_algorithm)
                .map(|algorithm| (algorithm, attributes::kind(row.checksum_composite))),
            storage_class: storage_classes::shown(&row.storage_class),
            owner: self.owner(row),
        };

        Ok(ListedVersion {
            written: Timestamp::from_millis(written_ms(row)),
            is_imported: is_imported(row),
            source_time: (row.source_ms != 0).then(|| Timestamp::from_millis(row.source_ms)),
            object,
            version_id: VersionId::of_row(row.versioned, &row.version),
            is_latest: row.latest,
            is_delete_marker: row.delete_marker,
            hides_md5: matches!(
                row.encryption(),
                EncryptionMode::Kms | EncryptionMode::Customer
            ),
        })
    }
}

impl Service {
    /// Lists the versions of the objects of a bucket. The page begins after the version `after` of the
    /// key in `list.after`, or after all of its versions.
    ///
    /// # Errors
    /// `AccessDenied`, `InvalidArgument` for an invalid version id, `OperationAborted` during a live import, and `ServiceUnavailable`.
    #[boxed]
    pub async fn list_object_versions(
        &self,
        access: &BucketAccess,
        list: ListObjects<'_>,
        after: Option<&str>,
    ) -> Result<VersionPage, S3Error> {
        self.decide(access, &list.intent(Listed::Versions), Purpose::Access)
            .await?;
        let after = after.map(marker).transpose()?;
        if list.limit == 0 {
            return Ok(VersionPage::default());
        }
        if access.snapshot().is_some() {
            return null_versions(self.list_objects(&access.for_store(), list).await?);
        }
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        // A page that begins within a common prefix omits it with all its versions.
        let group = group_of(list.prefix, list.delimiter, list.after);
        let query = wire::ListVersions {
            bucket: access.bucket().id,
            prefix: bytes(list.prefix),
            delimiter: bytes(list.delimiter.unwrap_or("")),
            after_key: bytes(group.unwrap_or(list.after)),
            after_version: after.filter(|_| group.is_none()).map(to_row_version),
            limit: list.limit,
            with_chunks: false,
        };
        let mut answer = self.path.metadata.versions(query).await?;
        if let Some(source) = &access.settings().import_source
            && !source.has_versions()
            && access.is_plain_s3()
        {
            let after = group.unwrap_or(list.after);
            self.check_versions_complete(source, ListObjects { after, ..list }, &answer)
                .await?;
        }
        if !self.has_acls(access.settings()).await? {
            // The owner of the bucket then owns all of its objects, also those of other writers.
            for row in &mut answer.versions {
                row.owner.clear();
            }
        }
        let next = answer.truncated.then(|| -> Result<_, S3Error> {
            Ok(VersionMarker {
                key: to_text(answer.next_key)?,
                version_id: end_of_page(
                    access.bucket(),
                    answer.versions.last(),
                    &answer.next_version,
                ),
            })
        });
        let prefixes = answer.common_prefixes.into_iter().map(to_text);
        Ok(VersionPage {
            common_prefixes: prefixes.collect::<Result<_, _>>()?,
            next: next.transpose()?,
            versions: ListedVersions {
                rows: answer.versions,
                bucket_owner: access.bucket().owner.clone(),
            },
        })
    }
}

/// Parses the version after which a page begins.
fn marker(text: &str) -> Result<VersionId, S3Error> {
    VersionId::parse(text).map_err(|_| {
        let message = "Invalid version id specified";
        S3Error::argument("version-id-marker", text, message)
    })
}

/// Returns the version after which the next page begins.
///
/// Clients delete the versions of a page before they ask for the next one. `null` would not tell its
/// place once the null version is deleted, so the marker is the version of its row.
fn end_of_page(
    bucket: &wire::Bucket,
    last: Option<&wire::ListedVersion>,
    row_version: &[u8],
) -> Option<VersionId> {
    // The loser of a conflict between sites has an ID in any bucket.
    let has_versions =
        bucket.versioning() != Versioning::None || last.is_some_and(|last| last.versioned);
    (!row_version.is_empty()).then(|| VersionId::of_row(has_versions, row_version))
}

/// Converts a page of a snapshot.
fn null_versions(page: ObjectPage) -> Result<VersionPage, S3Error> {
    let listed = page.objects.answer.listed();
    let listed = listed.ok_or_else(|| S3Error::new(Code::InternalError))?;
    let rows = listed.into_iter().map(|row| wire::ListedVersion {
        key: Bytes::copy_from_slice(row.key.as_bytes()),
        latest: true,
        length: row.length,
        modified_ms: row.modified_ms,
        etag: row.etag.to_owned(),
        storage_class: row.storage_class.to_owned(),
        checksum_algorithm: row.checksum_algorithm.to_owned(),
        checksum_composite: row.checksum_composite,
        owner: row.owner.to_owned(),
        ..Default::default()
    });
    let last_prefix = page.common_prefixes.last();
    let next = page.next.map(|key| VersionMarker {
        version_id: (last_prefix != Some(&key)).then_some(VersionId::Null),
        key,
    });
    Ok(VersionPage {
        versions: ListedVersions {
            rows: rows.collect(),
            bucket_owner: page.objects.bucket_owner,
        },
        common_prefixes: page.common_prefixes,
        next,
    })
}

fn written_ms(row: &wire::ListedVersion) -> u64 {
    row.modified_ms.max(row.renamed_ms)
}

/// Whether a version comes from another store. Voters of older builds do not say so, and only an earlier time shows it.
pub fn is_imported(row: &wire::ListedVersion) -> bool {
    let commit = RowVersion::from_bytes(&row.version).and_then(RowVersion::timed);
    row.imported || !row.recovered && commit.is_some_and(|commit| commit.time_ms > written_ms(row))
}
