//! The objects of a batch job: all with a prefix, or those in a list.

use bytes::{Bytes, BytesMut};
use cairn_identity::Origin;
use cairn_model::limits;
use cairn_objects::conditions::{EtagMatch, ReadConditions};
use cairn_objects::range::ByteRange;
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, VersionId};
use cairn_service::access::{BucketAction, BucketRequest, Intent, ListParameters, Listed, Listing};
use cairn_service::dry_runs::is_folder;
use cairn_service::listings::ListObjects;
use cairn_service::objects::{FoundFor, ReadObject, Version};
use cairn_service::{BucketAccess, Service, bucket_snapshots};
use cairn_wire::metadata::BucketSnapshotId;
use futures_util::TryStreamExt as _;
use serde::{Deserialize, Serialize};

use super::binding::BucketBinding;
use super::manifest::{self, Columns, Evidence, Fault, Keys, Place};
use super::{Batch, inventory};
use crate::Work;

/// The bytes of a list that are read at once.
const PART: u64 = 1 << 20;
/// The error for a list that is not the one that was checked.
const CHANGED: &str = "the list of objects has changed";
/// The error for a list without objects, which a failed export can leave.
pub(super) const EMPTY: &str = "the list of objects is empty";

/// Which objects a job works on.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Objects {
    bucket: String,
    /// The prefix of the keys. It is empty for all objects of the bucket.
    #[serde(default)]
    pub(super) prefix: String,
    /// Whether the prefix is meant to select more than a folder. Only the submission reads this, so it is not stored.
    #[serde(default, skip_serializing)]
    pub(super) plain_prefix: bool,
    /// Which versions of these objects.
    #[serde(default)]
    pub(super) versions: Versions,
    /// The list of the objects, instead of a prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    list: Option<List>,
    /// The stamp of the snapshot that the job reads. It is known once the job is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    snapshot_stamp: Option<String>,
    /// It is known once the job is stored.
    #[serde(default, skip_serializing_if = "BucketBinding::is_absent")]
    bucket_id: BucketBinding,
}

/// The versions of the objects with a prefix.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Versions {
    /// The newest one, unless that is a delete marker.
    #[default]
    Current,
    /// All but the newest one.
    Noncurrent,
    /// All of them, and the delete markers.
    All,
}

/// A list of objects.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    /// The list itself, when a job is submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The object that contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    object: Option<ListObject>,
    /// How the keys are written, if the submitter has said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    keys: Option<Keys>,
    /// The length. It is known once the job is stored.
    #[serde(default)]
    length: u64,
    /// Whether the object is the manifest of an inventory, and its files contain the list.
    #[serde(default)]
    is_inventory: bool,
}

/// An object that contains a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListObject {
    bucket: String,
    key: String,
    /// The ETag. The job fails if the object changes.
    #[serde(default)]
    etag: String,
}

/// Where a step begins.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Cursor {
    /// After this key, and after this version of it if versions are listed.
    Key {
        after: String,
        version: Option<String>,
    },
    /// At this place of a list that is still being checked.
    Check {
        at: Place,
        columns: Option<Columns>,
        first: Place,
        evidence: Evidence,
        rows: u64,
    },
    /// At this place of a list.
    List {
        at: Place,
        columns: Columns,
        keys: Keys,
    },
    /// At this place of an inventory that is still being checked.
    CheckInventory { file: usize, at: Place },
    /// At this place in the text of a file of an inventory.
    Inventory { file: usize, at: Place },
}

/// An object or a version.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) key: ObjectKey,
    /// The version. `None` means the newest one.
    pub(super) version: Option<VersionId>,
    /// Its place among the versions of its key.
    pub(super) rank: Rank,
    /// Its length, if a listing has named it.
    pub(super) length: Option<u64>,
    /// Where a step begins that follows this item.
    pub(super) next: Cursor,
}

/// The place of an item in a listing of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rank {
    /// It is the newest version or delete marker.
    Latest,
    /// It was the newest one when the job was submitted.
    Superseded,
    /// It is older, or does not come from such a listing.
    Other,
}

impl Item {
    /// Returns the version in the form of a lookup.
    pub(super) fn version(&self) -> Version {
        self.version.map_or(Version::Newest, Version::Id)
    }
}

/// Some items.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) items: Vec<Item>,
    /// Where the next page begins, if there is one.
    pub(super) next: Option<Cursor>,
    /// The number of all items, if it became known.
    pub(super) expected: Option<u64>,
}

pub(super) fn invalid(message: impl Into<String>) -> S3Error {
    S3Error::because(Code::InvalidArgument, message.into())
}

impl From<Fault> for S3Error {
    fn from(fault: Fault) -> Self {
        invalid(fault.to_string())
    }
}

impl Objects {
    /// Refuses a new prefix if only one of the two prefixes ends a folder. A move of `in/s.db` from `in/` to `log` would replace
    /// `logs.db`.
    pub(super) fn check_new_prefix(&self, new_prefix: &str) -> Result<(), S3Error> {
        let prefix = &self.prefix;
        if self.plain_prefix || is_folder(prefix) == is_folder(new_prefix) {
            return Ok(());
        }
        let unfinished = if is_folder(prefix) {
            new_prefix
        } else {
            prefix
        };
        Err(invalid(format!(
            "only one of the prefixes {prefix:?} and {new_prefix:?} is a folder, so nothing was changed. Write \"{unfinished}/\" \
             for the folder, or the whole new key for a single object. To replace the one text with the other, add --plain-prefix (\"plain_prefix\": true in the JSON API)."
        )))
    }

    /// Returns the name of the bucket.
    pub(super) fn bucket(&self) -> &str {
        &self.bucket
    }

    /// Returns whether the objects are in a list.
    pub(super) fn is_list(&self) -> bool {
        self.list.is_some()
    }

    /// Checks the selection of a new job, and whether its submitter may list the objects. Takes an uploaded list out of
    /// it, which becomes the data of the job.
    ///
    /// # Errors
    /// `InvalidArgument`, `NoSuchBucket`, `AccessDenied`, and those of the service.
    pub(super) async fn prepare(
        &mut self,
        service: &Service,
        origin: &Origin,
    ) -> Result<Bytes, S3Error> {
        let access = self.access(service, origin).await?;
        self.bucket_id = BucketBinding::to(&access);
        if let Some(id) = access.snapshot() {
            self.bind_to(&id);
        }
        let bucket = self.bucket.clone();
        let Some(list) = &mut self.list else {
            return Ok(Bytes::new());
        };
        if !self.prefix.is_empty() {
            return Err(invalid("a job works on a prefix or on a list, not on both"));
        }
        if self.versions != Versions::Current {
            return Err(invalid(
                "a job with a list cannot select noncurrent or all versions: name them in the column version_id",
            ));
        }
        match (list.text.take(), &mut list.object) {
            (Some(text), None) => {
                let text = Bytes::from(text);
                list.length = length(&text);
                check_all(&text, &bucket, list.keys)?;
                Ok(text)
            }
            (None, Some(object)) => {
                let version = Version::Newest;
                let found = object
                    .find(service, origin, version, FoundFor::Head)
                    .await?;
                list.length = found.1;
                object.etag = found.0;
                list.is_inventory = object.key.ends_with("manifest.json");
                if list.is_inventory {
                    inventory::open(object, service, origin, &bucket).await?;
                }
                Ok(Bytes::new())
            }
            _ => Err(invalid("a list is a text or an object")),
        }
    }

    /// Authorizes the listing of the objects.
    ///
    /// # Errors
    /// `NoSuchBucket`, `AccessDenied`, `ServiceUnavailable`.
    pub(super) async fn access(
        &self,
        service: &Service,
        origin: &Origin,
    ) -> Result<BucketAccess, S3Error> {
        let bucket = BucketName::parse_readable(&self.bucket)?;
        let access = service
            .open_bucket(&BucketRequest::new(origin, &bucket))
            .await?;
        self.bucket_id.check(&access)?;
        if self.list.is_none() {
            service
                .check(&access, self.listing(self.listed_as()))
                .await?;
        }
        if let Some(id) = access.snapshot() {
            self.check_snapshot(&id)?;
        }
        Ok(access)
    }

    /// Returns whether the bucket was deleted during a step, to which it then looks empty.
    pub(super) async fn is_gone(&self, batch: &Batch<'_>) -> bool {
        if batch.access.snapshot().is_some() {
            return false;
        }
        let access = self.access(batch.work.service, batch.work.origin).await;
        access.is_err_and(|error| error.code() == Code::NoSuchBucket)
    }

    /// Returns which listing has the objects with the prefix.
    pub(super) fn listed_as(&self) -> Listed {
        match self.versions {
            Versions::Current => Listed::Objects,
            Versions::Noncurrent | Versions::All => Listed::Versions,
        }
    }

    /// Describes a page of the listing with which the job finds its objects.
    pub(super) fn listing(&self, of: Listed) -> Intent<'_> {
        Intent::List(Listing {
            max_keys: Some(limits::LIST_KEYS_MAX.into()),
            ..Listing::of(of, &self.prefix)
        })
    }

    /// Notes the snapshot of a new job.
    pub(super) fn bind_to(&mut self, id: &BucketSnapshotId) {
        self.snapshot_stamp = Some(hex::encode(&id.stamp));
    }

    /// Refuses a snapshot that has only the name of the one with which the job began.
    pub(super) fn check_snapshot(&self, id: &BucketSnapshotId) -> Result<(), S3Error> {
        match &self.snapshot_stamp {
            Some(stamp) if *stamp != hex::encode(&id.stamp) => Err(bucket_snapshots::gone()),
            _ => Ok(()),
        }
    }

    /// Returns where the first step begins.
    pub(super) fn begin(&self) -> Cursor {
        match &self.list {
            None => Cursor::Key {
                after: String::new(),
                version: None,
            },
            Some(list) if list.is_inventory => Cursor::CheckInventory {
                file: 0,
                at: Place::default(),
            },
            Some(_) => Cursor::Check {
                at: Place::default(),
                columns: None,
                first: Place::default(),
                evidence: Evidence::default(),
                rows: 0,
            },
        }
    }

    /// Returns the next items.
    ///
    /// # Errors
    /// `InvalidArgument` for a line of a list that cannot be read; `ServiceUnavailable`.
    pub(super) async fn page(&self, batch: &Batch<'_>, cursor: &Cursor) -> Result<Page, S3Error> {
        match (cursor, &self.list) {
            (Cursor::Key { after, version }, None) => {
                self.listed(batch, after, version.as_deref()).await
            }
            (Cursor::Check { .. }, Some(list)) => list.check(self, batch.work, cursor).await,
            (Cursor::List { at, columns, keys }, Some(list)) => {
                list.items(self, batch.work, *at, *columns, *keys).await
            }
            (Cursor::Inventory { file, at } | Cursor::CheckInventory { file, at }, Some(list)) => {
                let object = list.object.as_ref().ok_or_else(|| invalid(EMPTY))?;
                let keys = list.keys.unwrap_or(Keys::Encoded);
                let page = inventory::page(object, batch.work, self.bucket(), (*file, *at), keys);
                let page = page.await?;
                if matches!(cursor, Cursor::CheckInventory { .. }) {
                    return Ok(inventory::checked(&page));
                }
                Ok(page)
            }
            _ => Err(invalid("the cursor belongs to other objects")),
        }
    }

    async fn listed(
        &self,
        batch: &Batch<'_>,
        after: &str,
        version: Option<&str>,
    ) -> Result<Page, S3Error> {
        let list = ListObjects {
            prefix: &self.prefix,
            delimiter: None,
            after,
            limit: limits::LIST_KEYS_MAX,
            as_of: None,
            sent: ListParameters::All,
        };
        let service = batch.work.service;
        if self.versions != Versions::Current {
            return self.listed_versions(batch, list, version).await;
        }
        let page = service.list_objects(&batch.access, list).await?;
        let item = |key: &str, length: u64| {
            Ok(Item {
                key: ObjectKey::parse(key.to_owned())?,
                version: None,
                rank: Rank::Other,
                length: Some(length),
                next: after_key(key, None),
            })
        };
        let items = page
            .objects
            .decode()?
            .map(|object| item(object.key, object.size));
        let items = items.collect::<Result<_, S3Error>>()?;
        // The number of all objects is known only for a whole bucket.
        let is_first =
            after.is_empty() && self.prefix.is_empty() && batch.access.snapshot().is_none();
        let usage = if is_first {
            // Whoever may list the whole bucket can count its objects.
            let access = batch.access.for_store();
            let permit = service.permit_bucket(&access, BucketAction::ReadUsage.into());
            service.bucket_usage(&permit.await?).await.ok()
        } else {
            None
        };
        Ok(Page {
            items,
            next: page.next.map(|key| after_key(&key, None)),
            expected: usage.map(|usage| usage.objects),
        })
    }

    async fn listed_versions(
        &self,
        batch: &Batch<'_>,
        list: ListObjects<'_>,
        version: Option<&str>,
    ) -> Result<Page, S3Error> {
        let service = batch.work.service;
        let page = service.list_object_versions(&batch.access, list, version);
        let page = page.await?;
        let mut items = Vec::new();
        // The key of the previous version, if that is newer than the job.
        let mut rewritten = None;
        for listed in page.versions.decode()? {
            let (key, id) = (listed.object.key, listed.version_id);
            let rank = if listed.is_latest {
                Rank::Latest
            } else if rewritten == Some(key) && listed.written <= batch.work.submitted {
                Rank::Superseded
            } else {
                Rank::Other
            };
            rewritten = (listed.written > batch.work.submitted).then_some(key);
            if listed.is_latest && self.versions == Versions::Noncurrent {
                continue;
            }
            items.push(Item {
                key: ObjectKey::parse(key.to_owned())?,
                version: Some(id),
                rank,
                length: Some(listed.object.size),
                next: after_key(key, Some(id)),
            });
        }
        let next = page.next.map(|end| after_key(&end.key, end.version_id));
        Ok(Page {
            items,
            next,
            expected: None,
        })
    }
}

fn after_key(key: &str, version: Option<VersionId>) -> Cursor {
    Cursor::Key {
        after: key.to_owned(),
        version: version.map(|id| id.to_string()),
    }
}

fn length(text: &[u8]) -> u64 {
    u64::try_from(text.len()).unwrap_or(u64::MAX)
}

/// Checks an uploaded list at once, so that its submitter learns what is wrong with it.
fn check_all(text: &[u8], bucket: &str, keys: Option<Keys>) -> Result<(), S3Error> {
    let begun = manifest::begin(text)?;
    let text = text.get(usize::try_from(begun).unwrap_or(usize::MAX)..);
    let text = text.unwrap_or_default();
    let (columns, first) = manifest::columns(text, bucket)?;
    let rest = text.get(usize::try_from(first.offset).unwrap_or(usize::MAX)..);
    let (rows, _) = manifest::rows(rest.unwrap_or_default(), columns, bucket, first, true)?;
    if rows.is_empty() {
        return Err(invalid(EMPTY));
    }
    let mut evidence = Evidence::default();
    evidence.add(&rows);
    evidence.decide(keys)?;
    Ok(())
}

impl List {
    /// Reads the next part of the list. Returns it with whether it is the last one.
    async fn part(&self, work: &Work<'_>, offset: u64) -> Result<(Bytes, bool), S3Error> {
        let part = match &self.object {
            _ if offset >= self.length => Bytes::new(),
            None => work.data(offset).await?,
            Some(object) => object.read(work.service, work.origin, offset).await?,
        };
        let is_last = offset + length(&part) >= self.length;
        Ok((part, is_last))
    }

    /// Checks the next part of the list. Returns no items, and the place where the work begins once everything is
    /// checked.
    async fn check(
        &self,
        objects: &Objects,
        work: &Work<'_>,
        cursor: &Cursor,
    ) -> Result<Page, S3Error> {
        let Cursor::Check {
            mut at,
            columns,
            mut first,
            mut evidence,
            mut rows,
        } = cursor.clone()
        else {
            return Err(S3Error::new(Code::InternalError));
        };
        let (mut text, is_last) = self.part(work, at.offset).await?;
        let columns = match columns {
            Some(columns) => columns,
            None => {
                let begun = manifest::begin(&text)?;
                let skip = |text: &mut Bytes, length: u64| {
                    let length = usize::try_from(length).unwrap_or(usize::MAX);
                    drop(text.split_to(length.min(text.len())));
                };
                skip(&mut text, begun);
                let (columns, found) = manifest::columns(&text, objects.bucket())?;
                skip(&mut text, found.offset);
                first = Place {
                    offset: begun + found.offset,
                    line: found.line,
                };
                at = first;
                columns
            }
        };
        let (found, end) = manifest::rows(&text, columns, objects.bucket(), at, is_last)?;
        evidence.add(&found);
        rows += u64::try_from(found.len()).unwrap_or(u64::MAX);
        if !is_last {
            let next = Cursor::Check {
                at: end,
                columns: Some(columns),
                first,
                evidence,
                rows,
            };
            return Ok(Page {
                next: Some(next),
                ..Page::default()
            });
        }
        if rows == 0 {
            return Err(invalid(EMPTY));
        }
        let keys = evidence.decide(self.keys)?;
        let next = Cursor::List {
            at: first,
            columns,
            keys,
        };
        Ok(Page {
            items: Vec::new(),
            next: Some(next),
            expected: Some(rows),
        })
    }

    /// Returns the objects in the next part of the list.
    async fn items(
        &self,
        objects: &Objects,
        work: &Work<'_>,
        at: Place,
        columns: Columns,
        keys: Keys,
    ) -> Result<Page, S3Error> {
        let (text, is_last) = self.part(work, at.offset).await?;
        let (rows, end) = manifest::rows(&text, columns, objects.bucket(), at, is_last)?;
        let cursor = |at| Cursor::List { at, columns, keys };
        let item = |row: &manifest::Row| {
            Ok(Item {
                key: row.key(keys)?,
                version: row.version,
                rank: Rank::Other,
                length: None,
                next: cursor(row.end),
            })
        };
        let items = rows.iter().map(item).collect::<Result<_, S3Error>>()?;
        Ok(Page {
            items,
            next: (!is_last).then(|| cursor(end)),
            expected: None,
        })
    }
}

impl ListObject {
    /// Names an object, whatever it contains.
    pub(super) fn new(bucket: &str, key: &str) -> Self {
        Self {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            etag: String::new(),
        }
    }

    /// Reads the whole object, which must not be longer than `longest`.
    pub(super) async fn read_all(
        &self,
        service: &Service,
        origin: &Origin,
        longest: u64,
    ) -> Result<Bytes, S3Error> {
        let found = self.find(service, origin, Version::Newest, FoundFor::Head);
        let (etag, expected) = found.await?;
        if !self.etag.is_empty() && self.etag != etag {
            return Err(invalid(CHANGED));
        }
        if expected > longest {
            let message = format!("{} has more than {longest} bytes", self.key);
            return Err(invalid(message));
        }
        let object = Self {
            etag,
            ..self.clone()
        };
        let mut all = BytesMut::new();
        while length(&all) < expected {
            let part = object.read(service, origin, length(&all)).await?;
            if part.is_empty() {
                return Err(invalid(CHANGED));
            }
            all.extend_from_slice(&part);
        }
        Ok(all.freeze())
    }

    /// Finds the object. Returns its ETag and its length.
    async fn find(
        &self,
        service: &Service,
        origin: &Origin,
        version: Version,
        purpose: FoundFor,
    ) -> Result<(String, u64), S3Error> {
        let (bucket, key) = self.names()?;
        let request = BucketRequest::new(origin, &bucket);
        let (access, found) = service
            .find_object(&request, &key, version, purpose)
            .await?;
        let info = service.head_object(&access, &key, found, ReadObject::default());
        let info = info.await?;
        Ok((info.etag, info.size))
    }

    fn names(&self) -> Result<(BucketName, ObjectKey), S3Error> {
        let bucket = BucketName::parse_readable(&self.bucket)?;
        Ok((bucket, ObjectKey::parse(self.key.clone())?))
    }

    /// Reads a part of the object.
    async fn read(
        &self,
        service: &Service,
        origin: &Origin,
        offset: u64,
    ) -> Result<Bytes, S3Error> {
        let (bucket, key) = self.names()?;
        let request = BucketRequest::new(origin, &bucket);
        let found = service.find_object(&request, &key, Version::Newest, FoundFor::Bytes);
        let (access, found) = found.await?;
        let read = ReadObject {
            range: Some(ByteRange::FromTo(offset, offset + PART - 1)),
            conditions: ReadConditions {
                if_match: Some(EtagMatch::OneOf(vec![self.etag.clone()])),
                ..ReadConditions::default()
            },
            ..ReadObject::default()
        };
        let body = service.get_object(&access, &key, found, read).await;
        let (_, body) = body.map_err(|refused| match refused.code() {
            Code::PreconditionFailed => invalid(CHANGED),
            _ => refused,
        })?;
        let mut text = BytesMut::new();
        if let Some(mut body) = body {
            while let Some(piece) = body.try_next().await? {
                text.extend_from_slice(&piece);
            }
        }
        Ok(text.freeze())
    }
}
