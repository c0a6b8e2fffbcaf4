//! Creates and overwrites objects, and changes their attributes. The entry that replaces or removes
//! the row of a version also releases its content.

use bytes::Bytes;
use cairn_model::digest_kind::{DigestKind, StoredDigest};
use cairn_model::planted::{Bug, planted};
use cairn_model::{RowVersion, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Acl, Attributes, Bucket, ChangeEvent, ChangeRecord, Content, Encryption, Origin, PutObject,
    PutObjectAcl, PutObjectEncryption, PutObjectTags, Refusal, Reply, Tag, Versioning,
};

use super::stamps::Part;
use super::usage::Delta;
use super::versions::Change;
use super::{
    ApplyError, Context, Stop, Transaction, accounts, annotations, buckets, changes,
    class_assignment, conditions, encryption_keys, imports, locks, malformed, manifests, refuse,
    targets, usage, versions,
};
use crate::keyspace::object::{InlineKey, InlineRow, ObjectKey, ObjectRow};
use crate::sites::hooks::{self, Released, VersionEvent};

/// Commits an object.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutObject,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    if command.key.is_empty() || command.key.len() > limits::KEY_LEN_MAX {
        return malformed("key length");
    }
    check_settings(context, &bucket, command.settings.as_ref())?;
    let current = current(txn, command.bucket, &command.key)?;
    let required = command.conditions.as_ref();
    conditions::check(required, current.as_ref())?;
    if command.if_unencrypted {
        conditions::check_unencrypted(context, current.as_ref())?;
    }
    conditions::check_versioning(context, &bucket, required)?;
    conditions::check_copy_basis(
        txn,
        context,
        (bucket.id, &command.key),
        required,
        current.as_ref(),
    )?;
    imports::check_no_client_version(txn, context, command.bucket, &command.key, required)?;
    let Some(content) = command.content else {
        return malformed("no content");
    };
    let (content, length) = manifests::attach(txn, context, &bucket, content)?;
    let attributes = attributes(context, command.attributes)?;
    check_encrypted(&content, attributes.as_ref())?;
    let row = ObjectRow {
        length,
        modified_ms: context.now_ms,
        attributes,
        content: Some(content),
        owner: owner(context, &bucket, command.owner),
        digest: digest(context, command.digest)?,
        ..ObjectRow::default()
    };
    let write = Write {
        bucket: &bucket,
        key: &command.key,
        current,
        event: if command.form {
            ChangeEvent::ObjectPosted
        } else {
            ChangeEvent::ObjectPut
        },
        origin: command.origin.as_ref(),
    };
    let reply = replace(txn, context, write, row)?;
    class_assignment::follow_version(txn, context, &bucket, &command.key, &reply.version)?;
    Ok(reply)
}

/// The digest of a content as it is stored. Clusters below the level of stamps store none.
pub(crate) fn digest(context: &Context, digest: Bytes) -> Result<Bytes, Stop> {
    let has_kind = || DigestKind::parse(StoredDigest::split(&digest).kind).is_some();
    match digest.len() {
        _ if !context.has_stamps() => Ok(Bytes::new()),
        0 | 32 => Ok(digest),
        _ if context.has_digest_kinds() && has_kind() => Ok(digest),
        _ => malformed("the digest of a content is 32 bytes"),
    }
}

/// Refuses a command if its gateway decided on access with other settings of the bucket. A gateway
/// that has read the bucket for this request names no revision.
pub(super) fn check_settings(
    context: &Context,
    bucket: &Bucket,
    revision: Option<&Bytes>,
) -> Result<(), Stop> {
    match revision {
        Some(revision) if accounts::exist(context) && *revision != bucket.settings => {
            refuse(Refusal::RowChanged)
        }
        _ => Ok(()),
    }
}

/// The account that owns a new object.
pub(super) fn owner(context: &Context, bucket: &Bucket, owner: String) -> String {
    if !owner.is_empty() && accounts::exist(context) {
        owner
    } else {
        bucket.owner.clone()
    }
}

/// Refuses a body in clear text for an encrypted object, and an encrypted one for an object without a key.
pub(crate) fn check_encrypted(
    content: &Content,
    attributes: Option<&Attributes>,
) -> Result<(), Stop> {
    let is_encrypted = attributes.is_some_and(|attributes| attributes.encryption.is_some());
    if is_encrypted == content.body.is_empty() {
        malformed("an encrypted object has a key and an encrypted body")
    } else {
        Ok(())
    }
}

/// Returns the attributes as they are stored. Builds without access control do not store lists, builds
/// without versions store neither tags nor locks, and builds without encryption store no keys.
pub(crate) fn attributes(
    context: &Context,
    attributes: Option<Attributes>,
) -> Result<Option<Attributes>, Stop> {
    let Some(attributes) = attributes else {
        return Ok(None);
    };
    let acl = attributes.acl.filter(|_| accounts::exist(context));
    check_acl(acl.as_ref())?;
    let (tags, lock) = if versions::exist(context) {
        (attributes.tags, attributes.lock)
    } else {
        (Vec::new(), None)
    };
    check_tags(&tags)?;
    let exists = encryption_keys::exist(context);
    let encryption = attributes.encryption.filter(|_| exists);
    encryption.as_ref().map(check_key).transpose()?;
    let mut attributes = Attributes {
        acl,
        tags,
        lock,
        encryption,
        replica_of: None,
        by_lifecycle: false,
        kept_ms: 0,
        rename_reading: 0,
        ..attributes
    };
    imports::record_source(context, &mut attributes);
    Ok(Some(attributes))
}

pub(super) fn check_key(encryption: &Encryption) -> Result<(), Stop> {
    let key = 1..=limits::SEALED_DATA_KEY_LEN_MAX;
    let is_valid = key.contains(&encryption.sealed_key.len())
        && encryption.key.len() <= limits::ENCRYPTION_KEY_ID_LEN_MAX
        && encryption.context.len() <= limits::ENCRYPTION_CONTEXT_LEN_MAX;
    if is_valid {
        Ok(())
    } else {
        malformed("the encrypted key of an object, or what describes it, is too long")
    }
}

fn check_tags(tags: &[Tag]) -> Result<(), Stop> {
    if tags.len() > limits::OBJECT_TAGS_MAX {
        malformed("too many tags")
    } else {
        Ok(())
    }
}

fn check_acl(acl: Option<&Acl>) -> Result<(), Stop> {
    if acl.is_some_and(|acl| acl.grants.len() > limits::GRANTS_MAX) {
        malformed("too many permissions")
    } else {
        Ok(())
    }
}

/// Replaces the access control list of a version. The row keeps its version, because the bytes of a
/// small object are stored under it.
pub(super) fn put_acl(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutObjectAcl,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let mut found = versions::require(txn, bucket.id, &command.key, &command.version)?;
    check_acl(command.acl.as_ref())?;
    let replacing = VersionEvent::ReplacingAcl(&mut found.row);
    hooks::on_version(txn, context, &bucket, &command.key, replacing)?;
    found.row.attributes.get_or_insert_default().acl = command.acl;
    let change = Change {
        event: ChangeEvent::AclChanged,
        parts: &[Part::Acl],
        origin: command.origin.as_ref(),
        ..Change::default()
    };
    found.change(txn, context, &bucket, &command.key, change)?;
    Ok(Reply::default())
}

/// Replaces the tags of a version.
pub(super) fn put_tags(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutObjectTags,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let mut found = versions::require(txn, bucket.id, &command.key, &command.version)?;
    check_tags(&command.tags)?;
    let event = if command.tags.is_empty() {
        ChangeEvent::TagsRemoved
    } else {
        ChangeEvent::TagsChanged
    };
    let replacing = VersionEvent::ReplacingTags(&mut found.row, &command.tags);
    hooks::on_version(txn, context, &bucket, &command.key, replacing)?;
    found.row.attributes.get_or_insert_default().tags = command.tags;
    let change = Change {
        event,
        parts: &[Part::Tags],
        origin: command.origin.as_ref(),
        ..Change::default()
    };
    found.change(txn, context, &bucket, &command.key, change)?;
    Ok(Reply::default())
}

/// Replaces the encrypted data key of a version. Its body can still be decrypted, because the data key is the same.
pub(super) fn put_encryption(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutObjectEncryption,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let mut found = versions::require(txn, bucket.id, &command.key, &command.version)?;
    locks::check_removal(txn, context, &found.row, false)?;
    let attributes = found.row.attributes.get_or_insert_default();
    let (Some(stored), Some(new)) = (&mut attributes.encryption, command.encryption) else {
        return malformed("only an encrypted object has a key");
    };
    check_key(&new)?;
    *stored = new;
    let change = Change {
        event: ChangeEvent::EncryptionChanged,
        parts: &[Part::Encryption],
        origin: command.origin.as_ref(),
        ..Change::default()
    };
    found.change(txn, context, &bucket, &command.key, change)?;
    let rekeyed = VersionEvent::Rekeyed(&found.row);
    hooks::on_version(txn, context, &bucket, &command.key, rekeyed)?;
    Ok(Reply::default())
}

/// Where and why a new version is written.
pub(super) struct Write<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) key: &'a [u8],
    /// The newest version so far.
    pub(super) current: Option<ObjectRow>,
    /// The event in the change log.
    pub(super) event: ChangeEvent,
    pub(super) origin: Option<&'a Origin>,
}

/// Writes `row` as the newest version. The versioning of the bucket decides what becomes of the older
/// ones. If the content is stored in the metadata, the bytes get a row of their own.
pub(super) fn replace(
    txn: &mut Transaction<'_>,
    context: &Context,
    write: Write<'_>,
    row: ObjectRow,
) -> Result<Reply, Stop> {
    let Write { bucket, key, .. } = write;
    let knew = hooks::knowledge(txn, context, bucket, write.current.as_ref())?;
    let predecessor = hooks::before_put(txn, context, bucket, key, write.current)?;
    let mut usage = Delta::default();
    if predecessor.current.is_none() {
        usage.objects += 1;
    }
    let mut succession = versions::succession(txn, context, bucket, key, predecessor)?;
    if planted(Bug::ReferencesLeak) {
        succession = succession.leaking();
    }
    let stamps = hooks::on_replacement(txn, context, bucket, key, &succession)?;
    succession.carry_out(txn, context, bucket, key, &mut usage)?;
    let new = txn.next_version();
    let version = Bytes::copy_from_slice(&new.to_bytes());
    let content = store_inline(txn, new, row.content);
    let mut attributes = locks::begin_with(context, bucket, row.attributes)?;
    if let Some(attributes) = &mut attributes {
        attributes.replica_of = targets::replica_of(context, write.origin);
    }
    let row = ObjectRow {
        version: version.clone(),
        versioned: bucket.versioning() == Versioning::Enabled,
        attributes,
        content,
        knew,
        stamps,
        ..row
    };
    txn.put(&newest(bucket.id, key), &row);
    hooks::on_version(txn, context, bucket, key, VersionEvent::Created(&row))?;
    usage.add(&row);
    usage::record(txn, context, bucket, key, usage)?;
    let record = ChangeRecord {
        written: row.length,
        ..changes::of_object(write.event, bucket, key, &row)
    };
    changes::log_at(txn, context, new, record, write.origin)?;
    Ok(Reply {
        version,
        versioned: row.versioned,
        ..Reply::default()
    })
}

/// Gives the bytes of a small object a row of their own. Returns the content for the row of the version.
pub(crate) fn store_inline(
    txn: &mut Transaction<'_>,
    version: RowVersion,
    content: Option<Content>,
) -> Option<Content> {
    match content {
        Some(Content {
            place: Some(Place::Inline(bytes)),
            body,
            body_length,
        }) => {
            if !bytes.is_empty() {
                txn.put(&InlineKey(version), &InlineRow { bytes });
            }
            // The row of an encrypted object still has to name the body.
            (!body.is_empty()).then_some(Content {
                place: None,
                body,
                body_length,
            })
        }
        elsewhere => elsewhere,
    }
}

/// Releases the content and the annotations of a removed row.
pub(super) fn release(
    txn: &mut Transaction<'_>,
    bucket: &Bucket,
    row: &ObjectRow,
) -> Result<(), Stop> {
    if let Some(inline) = row.inline()? {
        txn.delete(&inline);
    }
    hooks::on_release(txn, bucket, Released::Version(row))?;
    annotations::release(txn, bucket.domain, row.annotations.as_ref())?;
    match &row.content {
        Some(content) => manifests::release(txn, bucket.domain, content),
        None => Ok(()),
    }
}

/// The content of a version, with its bytes if they are stored in the metadata.
pub(crate) fn content(txn: &Transaction<'_>, row: &ObjectRow) -> Result<Option<Content>, Stop> {
    let Some(inline) = row.inline()? else {
        return Ok(row.content.clone());
    };
    let Some(InlineRow { bytes }) = txn.get(&inline)? else {
        return Err(ApplyError::Inconsistent("an object without its bytes").into());
    };
    Ok(Some(Content {
        place: Some(Place::Inline(bytes)),
        ..row.content.clone().unwrap_or_default()
    }))
}

/// The newest version of a key, or `None` if that is a delete marker.
pub(crate) fn current(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &[u8],
) -> Result<Option<ObjectRow>, Stop> {
    Ok(txn.get(&newest(bucket, key))?)
}

/// The key of the newest version, unless that is a delete marker.
pub(crate) fn newest(bucket: u64, key: &[u8]) -> ObjectKey {
    let key = key.to_vec();
    ObjectKey { bucket, key }
}
