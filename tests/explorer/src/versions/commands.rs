//! Translates requests of the model to commands of the metadata, and answers of the metadata to the model.

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which as Found;
use cairn_wire::metadata::{
    Acl, Attributes, ChangeEvent, ChangeRecord, Conditions, Content as WireContent, CopyObject,
    DefaultRetention as WireDefault, DeleteAnnotation, DeleteItem, DeleteObjects, DeleteOutcome,
    DeleteVersion, DeleteVersions, FindVersion, Grant, ListVersions, ListedVersion, Object,
    ObjectLock, Origin, PutAnnotation, PutLockConfiguration, PutObject, PutObjectAcl,
    PutObjectLock, PutObjectTags, PutQuota, PutVersioning, Quota as WireQuota,
    Refusal as WireRefusal, Reply, Retention as WireRetention, RetentionMode, Tag,
    Usage as WireUsage, Versioning, VersionsAnswer,
};

use super::listing::{After, Listed, Listing, Page};
use super::mirror::Record;
use super::order::Told;
use super::{
    Act, Condition, Content, DefaultRetention, Event, Key, Lock, Mode, Number, Refusal, Retention,
    Usage, Version, Which, text_length,
};

/// Number of bytes in a row version.
const ID_LEN: usize = 12;

/// The number of a version: its row version as an integer. Nothing has the number 0.
#[must_use]
pub fn number(id: &[u8]) -> Number {
    id.iter()
        .fold(0, |number, byte| (number << 8) | Number::from(*byte))
}

/// The row version with a number.
#[must_use]
pub fn id(number: Number) -> Bytes {
    let bytes = number.to_be_bytes();
    bytes.into_iter().skip(bytes.len() - ID_LEN).collect()
}

/// A bucket as the metadata knows it.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    /// The id of the bucket.
    pub bucket: u64,
    /// The row version of each number.
    pub id: &'a (dyn Fn(Number) -> Bytes + Sync),
}

impl Target<'_> {
    /// The command that carries out a request, or `None` for a completed upload, which takes several commands. Bodies
    /// that are too long for the metadata have no content. The caller adds their chunks.
    #[must_use]
    pub fn command(&self, act: &Act, origin: Option<Origin>) -> Option<Command> {
        let bucket = self.bucket;
        Some(match *act {
            Act::Put {
                key,
                content,
                tags,
                lock,
                only_if,
            } => Command::PutObject(PutObject {
                bucket,
                key: key.into(),
                attributes: Some(Attributes {
                    tags: tags_of(tags),
                    lock: (lock != Lock::default()).then(|| lock_of(lock)),
                    ..attributes(content.etag)
                }),
                content: inline(content),
                conditions: conditions(only_if),
                origin,
                ..PutObject::default()
            }),
            Act::Complete { .. } => return None,
            Act::Copy {
                from,
                number,
                to,
                etag,
                annotations,
            } => Command::CopyObject(CopyObject {
                source_bucket: bucket,
                source_key: from.into(),
                source_version: (self.id)(number),
                bucket,
                key: to.into(),
                attributes: Some(attributes(etag)),
                annotations,
                origin,
                ..CopyObject::default()
            }),
            Act::Delete { key, only_if } => Command::DeleteObjects(DeleteObjects {
                bucket,
                items: vec![DeleteItem {
                    key: key.into(),
                    conditions: conditions(only_if),
                }],
                origin,
                ..DeleteObjects::default()
            }),
            Act::DeleteVersion { key, which, bypass } => Command::DeleteVersions(DeleteVersions {
                bucket,
                items: vec![DeleteVersion {
                    key: key.into(),
                    version: self.name(which),
                    conditions: None,
                }],
                bypass_governance: bypass,
                origin,
                ..DeleteVersions::default()
            }),
            _ => self.setting(act, origin)?,
        })
    }

    /// The command for a request that writes and deletes nothing.
    fn setting(&self, act: &Act, origin: Option<Origin>) -> Option<Command> {
        let bucket = self.bucket;
        Some(match *act {
            Act::PutTags { key, number, tags } => Command::PutObjectTags(PutObjectTags {
                bucket,
                key: key.into(),
                version: (self.id)(number),
                tags: tags_of(tags),
                origin,
            }),
            Act::PutList { key, number, list } => Command::PutObjectAcl(PutObjectAcl {
                bucket,
                key: key.into(),
                version: (self.id)(number),
                acl: list_of(list),
                origin,
            }),
            Act::Retain {
                key,
                number,
                retention,
                bypass,
            } => Command::PutObjectLock(PutObjectLock {
                retention: Some(retention_of(retention)),
                bypass_governance: bypass,
                origin,
                ..self.lock(key, number)
            }),
            Act::Hold {
                key,
                number,
                is_held,
            } => Command::PutObjectLock(PutObjectLock {
                legal_hold: Some(is_held),
                origin,
                ..self.lock(key, number)
            }),
            Act::Annotate {
                key,
                number,
                name,
                text,
            } => self.annotate((key, number), name, text, origin),
            Act::SetMode(mode) => Command::PutVersioning(PutVersioning {
                bucket,
                versioning: versioning(mode).into(),
                origin,
            }),
            Act::EnableLock(default) => Command::PutLockConfiguration(PutLockConfiguration {
                bucket,
                default_retention: default.map(default_of),
                origin,
            }),
            Act::SetQuota(quota) => Command::PutQuota(PutQuota {
                bucket,
                quota: Some(WireQuota {
                    bytes: quota.bytes,
                    versions: quota.versions,
                }),
                ..PutQuota::default()
            }),
            _ => return None,
        })
    }

    fn annotate(
        &self,
        (key, number): (Key, Number),
        name: u8,
        text: u8,
        origin: Option<Origin>,
    ) -> Command {
        let (bucket, version) = (self.bucket, (self.id)(number));
        let length = text_length(name, text);
        match text {
            0 => Command::DeleteAnnotation(DeleteAnnotation {
                bucket,
                key: key.into(),
                version,
                name: name.to_string(),
                origin,
            }),
            _ => Command::PutAnnotation(PutAnnotation {
                bucket,
                key: key.into(),
                version,
                name: name.to_string(),
                content: inline(Content { etag: 0, length }),
                origin,
                ..PutAnnotation::default()
            }),
        }
    }

    fn lock(&self, key: Key, number: Number) -> PutObjectLock {
        PutObjectLock {
            bucket: self.bucket,
            key: key.into(),
            version: (self.id)(number),
            ..PutObjectLock::default()
        }
    }

    /// The bytes that name a version in commands and queries.
    fn name(&self, which: Which) -> Bytes {
        match which {
            Which::Null => Bytes::new(),
            Which::Number(number) => (self.id)(number),
        }
    }

    /// The query for a version, or for the newest one.
    #[must_use]
    pub fn find(&self, bucket: &str, key: Key, which: Option<Which>) -> FindVersion {
        FindVersion {
            bucket: bucket.to_owned(),
            key: key.into(),
            which: which.map(|which| Found::Version(self.name(which))),
            ..FindVersion::default()
        }
    }

    /// The query for a page of versions.
    #[must_use]
    pub fn list(&self, asked: &Listing) -> ListVersions {
        let (after_key, after_version) = match &asked.after {
            After::Start => (String::new(), None),
            After::Name(name) => (name.clone(), None),
            After::Version(key, which) => (key.clone(), Some(self.name(*which))),
        };
        ListVersions {
            bucket: self.bucket,
            prefix: asked.prefix.clone().into(),
            delimiter: asked.delimiter.clone().into(),
            after_key: after_key.into(),
            after_version,
            limit: u32::try_from(asked.limit).unwrap_or(u32::MAX),
            with_chunks: false,
        }
    }
}

fn attributes(etag: u32) -> Attributes {
    Attributes {
        etag: etag.to_string(),
        ..Attributes::default()
    }
}

fn inline(content: Content) -> Option<WireContent> {
    let length = usize::try_from(content.length).ok()?;
    let place = Place::Inline(vec![b'x'; length.min(LONGEST)].into());
    (content.length <= limits::INLINE_LEN_MAX).then_some(WireContent {
        place: Some(place),
        ..Default::default()
    })
}

/// Length of the longest body that the metadata stores.
const LONGEST: usize = limits::INLINE_LEN_MAX as usize;

fn conditions(only_if: Condition) -> Option<Conditions> {
    let none = Conditions::default();
    match only_if {
        Condition::None => None,
        Condition::Absent => Some(Conditions {
            if_none_match: vec!["*".to_owned()],
            ..none
        }),
        Condition::Etag(etag) => Some(Conditions {
            if_match: vec![etag.to_string()],
            ..none
        }),
    }
}

fn tags_of(tags: u8) -> Vec<Tag> {
    let tag = Tag {
        key: "tag".to_owned(),
        value: tags.to_string(),
    };
    (tags != 0).then_some(tag).into_iter().collect()
}

fn list_of(list: u8) -> Option<Acl> {
    let grant = Grant {
        group: list.into(),
        permission: 1,
        ..Grant::default()
    };
    (list != 0).then(|| Acl {
        grants: vec![grant],
    })
}

fn lock_of(lock: Lock) -> ObjectLock {
    ObjectLock {
        retention: (lock.retention != Retention::Nothing).then(|| retention_of(lock.retention)),
        legal_hold: lock.is_held,
    }
}

fn retention_of(retention: Retention) -> WireRetention {
    let mode = match retention {
        Retention::Nothing => RetentionMode::None,
        Retention::Governance(_) => RetentionMode::Governance,
        Retention::Compliance(_) => RetentionMode::Compliance,
    };
    WireRetention {
        mode: mode.into(),
        until_ms: retention.end_ms(),
    }
}

fn default_of(default: DefaultRetention) -> WireDefault {
    let mode = if default.is_compliance {
        RetentionMode::Compliance
    } else {
        RetentionMode::Governance
    };
    WireDefault {
        mode: mode.into(),
        days: default.days,
        years: 0,
    }
}

/// The versioning of a bucket in commands and rows.
#[must_use]
pub fn versioning(mode: Mode) -> Versioning {
    match mode {
        Mode::Unversioned => Versioning::None,
        Mode::Enabled => Versioning::Enabled,
        Mode::Suspended => Versioning::Suspended,
    }
}

/// The answer to a request, from the reply to its command. `number` returns the number of a row version.
///
/// # Errors
/// Describes a refusal that the model does not know.
pub fn told(act: &Act, reply: &Reply, number: impl Fn(&[u8]) -> Number) -> Result<Told, String> {
    let item = reply.deleted.first();
    let refusal = match item.map_or(reply.refusal(), DeleteOutcome::refusal) {
        WireRefusal::None => {
            // For a change of the bucket, the reply has the revision of its settings.
            let nothing = Bytes::new();
            let version = match (item, act) {
                (Some(item), _) => &item.version,
                (None, Act::SetMode(_) | Act::EnableLock(_)) => &nothing,
                (None, _) => &reply.version,
            };
            return Ok(Told::Done {
                number: number(version),
                existed: item.is_some_and(|item| item.existed),
            });
        }
        WireRefusal::PreconditionFailed => Refusal::PreconditionFailed,
        WireRefusal::NoSuchKey => Refusal::NoSuchKey,
        WireRefusal::RowChanged => Refusal::NoSuchVersion,
        WireRefusal::SourceChanged => Refusal::SourceChanged,
        WireRefusal::ObjectLocked => Refusal::Locked,
        WireRefusal::ClockSuspended => Refusal::ClockSuspended,
        WireRefusal::QuotaExceeded => Refusal::QuotaExceeded,
        WireRefusal::BucketState => Refusal::BucketState,
        WireRefusal::Malformed if reply.detail == "the bucket has no object lock" => {
            Refusal::NoObjectLock
        }
        _ => return Err(format!("unexpected refusal: {reply:?}")),
    };
    Ok(Told::Refused(refusal))
}

/// A version in an answer. `number` returns the number of a row version.
#[must_use]
pub fn version(object: &Object, number: impl Fn(&[u8]) -> Number) -> Version {
    let attributes = object.attributes.clone().unwrap_or_default();
    let tags = attributes.tags.first().map(|tag| tag.value.parse());
    let lists = attributes.acl.unwrap_or_default().grants;
    let lock = attributes.lock.unwrap_or_default();
    let retention = lock.retention.unwrap_or_default();
    Version {
        number: number(&object.version),
        is_null: !object.versioned,
        is_marker: object.delete_marker,
        content: content(&attributes.etag, object.length),
        written_ms: object.modified_ms,
        tags: tags.map_or(0, |tag| tag.unwrap_or(u8::MAX)),
        list: lists
            .first()
            .map_or(0, |grant| u8::try_from(grant.group).unwrap_or(u8::MAX)),
        lock: Lock {
            retention: match retention.mode() {
                RetentionMode::None => Retention::Nothing,
                RetentionMode::Governance => Retention::Governance(retention.until_ms),
                RetentionMode::Compliance => Retention::Compliance(retention.until_ms),
            },
            is_held: lock.legal_hold,
        },
        annotations: object.annotations.as_ref().map_or(0, |all| all.length),
    }
}

/// A content whose ETag is a number. Only a delete marker has none.
fn content(etag: &str, length: u64) -> Content {
    let etag = match etag {
        "" => 0,
        etag => etag.parse().unwrap_or(u32::MAX),
    };
    Content { etag, length }
}

/// A page of versions in an answer. The error is a key that is none of `keys`.
///
/// # Errors
/// Describes the key.
pub fn page(
    answer: &VersionsAnswer,
    keys: &[Key],
    number: impl Fn(&[u8]) -> Number,
) -> Result<Page, String> {
    let listed = |one: &ListedVersion| -> Result<Listed, String> {
        let text = text(&one.key);
        let key = keys.iter().find(|key| **key == text).copied();
        Ok(Listed {
            key: key.ok_or_else(|| format!("{text} is listed and does not exist"))?,
            number: number(&one.version),
            is_null: !one.versioned,
            is_marker: one.delete_marker,
            is_latest: one.latest,
            content: content(&one.etag, one.length),
            written_ms: one.modified_ms,
        })
    };
    let versions: Result<Vec<Listed>, String> = answer.versions.iter().map(listed).collect();
    let version = (!answer.next_version.is_empty()).then(|| number(&answer.next_version));
    Ok(Page {
        versions: versions?,
        groups: answer.common_prefixes.iter().map(|one| text(one)).collect(),
        is_truncated: answer.truncated,
        last: (!answer.next_key.is_empty()).then(|| (text(&answer.next_key), version)),
    })
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Usage counters in an answer.
#[must_use]
pub fn usage(usage: &WireUsage) -> Usage {
    Usage {
        objects: usage.objects,
        versions: usage.versions,
        delete_markers: usage.delete_markers,
        bytes: usage.bytes,
    }
}

/// A change of the change log.
#[must_use]
pub fn record(change: &ChangeRecord) -> Record {
    Record {
        position: number(&change.position),
        event: event(change.event()),
        bucket: change.bucket,
        key: text(&change.key),
        version: number(&change.version),
        is_null: !change.versioned,
        etag: change.etag.clone(),
        length: change.length,
        time_ms: change.time_ms,
        request: change.request.clone(),
    }
}

fn event(event: ChangeEvent) -> Event {
    match event {
        ChangeEvent::ObjectPut | ChangeEvent::ObjectPosted => Event::Put,
        ChangeEvent::ObjectCopied => Event::Copied,
        ChangeEvent::UploadCompleted => Event::Completed,
        ChangeEvent::ObjectDeleted | ChangeEvent::LifecycleDeleted => Event::Deleted,
        ChangeEvent::MarkerCreated | ChangeEvent::LifecycleMarked => Event::MarkerCreated,
        ChangeEvent::TagsChanged => Event::TagsChanged,
        ChangeEvent::TagsRemoved => Event::TagsRemoved,
        ChangeEvent::AclChanged => Event::ListChanged,
        ChangeEvent::LockChanged => Event::LockChanged,
        ChangeEvent::AnnotationPut => Event::Annotated,
        ChangeEvent::AnnotationDeleted => Event::AnnotationDeleted,
        ChangeEvent::BucketCreated => Event::BucketCreated,
        ChangeEvent::BucketDeleted => Event::BucketDeleted,
        ChangeEvent::BucketChanged => Event::BucketChanged,
        _ => Event::Other,
    }
}
