//! Multipart uploads.
//!
//! A part has references to its chunks from its own commit on. Completing the upload moves the
//! contents of the chosen parts to the new object, without a change of any chunk row. The other
//! parts, and those of an aborted upload, are released by later entries, a bounded number each.

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::digest_kind::{DigestKind, StoredDigest};
use cairn_model::format_version::LEVEL_OF_PART_ETAGS;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    AbortUpload, Bucket, ChangeEvent, CompleteUpload, Content, CreateUpload, EncryptUpload,
    PartPages, PutPart, Refusal, Reply,
};

use super::{
    Context, Stop, Transaction, buckets, conditions, imports, malformed, manifests, objects,
    open_uploads, recodings, refuse, reply_with,
};
use crate::keyspace::manifest::{PageKey, PagePart, PageRow};
use crate::keyspace::object::ObjectRow;
use crate::keyspace::upload::{
    DeadUploadKey, DeadUploadRow, PartKey, PartRow, UploadKey, UploadRow,
};

/// The digest by which a `CompleteUpload` names the parts that the gateway has read.
///
/// It is the SHA-256 of the chosen parts in order, each as number (u32), length (u64), length of
/// the ETag (u8) and ETag. Numbers are big-endian.
#[must_use]
pub fn parts_digest<'a>(parts: impl IntoIterator<Item = (u32, u64, &'a str)>) -> [u8; 32] {
    let mut hash = Sha256::new();
    for (number, length, etag) in parts {
        hash.update(number.to_be_bytes());
        hash.update(length.to_be_bytes());
        hash.update([u8::try_from(etag.len()).unwrap_or(u8::MAX)]);
        hash.update(etag.as_bytes());
    }
    hash.finish()
}

pub(super) fn create(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: CreateUpload,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    if command.key.is_empty() || command.key.len() > limits::KEY_LEN_MAX {
        return malformed("key length");
    }
    let upload = manifests::own_stamp(context, &command.upload)?;
    let key = UploadKey {
        bucket: bucket.id,
        key: command.key.to_vec(),
        upload,
    };
    let is_taken = txn.get(&key)?.is_some() || has_pages(txn, upload)?;
    if is_taken && context.cluster()?.has_level(3) {
        return malformed("the upload's stamp is in use");
    }
    let mut row = UploadRow {
        initiated_ms: context.now_ms,
        attributes: objects::attributes(context, command.attributes)?,
        owner: command.owner,
        revision: 0,
        checksum_algorithm: command.checksum_algorithm,
        checksum_composite: command.checksum_composite,
        domain: bucket.domain,
        counted_bytes: None,
    };
    open_uploads::begin(txn, context, bucket.id, &mut row)?;
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// Whether an object already has its parts under this stamp. Another upload would overwrite them.
fn has_pages(txn: &Transaction<'_>, upload: [u8; 16]) -> Result<bool, Stop> {
    let first = PageKey {
        manifest: upload,
        page: 0,
    };
    Ok(txn.get(&first)?.is_some())
}

fn require(
    txn: &Transaction<'_>,
    bucket: u64,
    key: &Bytes,
    upload: &Bytes,
) -> Result<(UploadKey, UploadRow), Stop> {
    let Ok(upload) = <[u8; 16]>::try_from(upload.as_ref()) else {
        return refuse(Refusal::NoSuchUpload);
    };
    let key = UploadKey {
        bucket,
        key: key.to_vec(),
        upload,
    };
    match txn.get(&key)? {
        Some(row) => Ok((key, row)),
        None => refuse(Refusal::NoSuchUpload),
    }
}

/// Gives an upload a key. All parts are encrypted with the key of their upload, so the first part ends this possibility.
pub(super) fn encrypt(txn: &mut Transaction<'_>, command: EncryptUpload) -> Result<Reply, Stop> {
    buckets::require(txn, command.bucket)?;
    let (key, mut upload) = require(txn, command.bucket, &command.key, &command.upload)?;
    let Some(encryption) = command.encryption else {
        return malformed("no encryption");
    };
    objects::check_key(&encryption)?;
    let attributes = upload.attributes.get_or_insert_default();
    // Clients copy several parts at once, and each copy sends this command.
    if attributes.encryption.is_some() {
        return Ok(Reply::default());
    }
    if upload.revision != 0 {
        return refuse(Refusal::RowChanged);
    }
    attributes.encryption = Some(encryption);
    txn.put(&key, &upload);
    Ok(Reply::default())
}

/// Commits a part, in place of an earlier one with the same number.
pub(super) fn put_part(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutPart,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let (upload_key, mut upload) = require(txn, command.bucket, &command.key, &command.upload)?;
    if !(1..=limits::PARTS_MAX).contains(&command.number) {
        return malformed("part number");
    }
    let Some(content) = command.content else {
        return malformed("no content");
    };
    let (content, length) = manifests::attach(txn, context, &bucket, content)?;
    objects::check_encrypted(&content, upload.attributes.as_ref())?;
    let key = PartKey {
        upload: upload_key.upload,
        number: command.number,
    };
    let old = txn.get(&key)?.unwrap_or_default();
    if let Some(content) = &old.content {
        manifests::release(txn, bucket.domain, content)?;
    }
    open_uploads::replace_part(txn, bucket.id, &mut upload, old.length, length)?;
    if length > old.length {
        let total = upload.counted_bytes.unwrap_or(length);
        open_uploads::check_quotas(
            txn,
            context,
            &bucket,
            &command.key,
            total,
            length - old.length,
        )?;
    }
    let part = PartRow {
        length,
        modified_ms: context.now_ms,
        etag: command.etag,
        checksums: command.checksums,
        content: Some(content),
        digest: objects::digest(context, command.digest)?,
    };
    txn.put(&key, &part);
    upload.revision += 1;
    txn.put(&upload_key, &upload);
    Ok(reply_with(upload.revision))
}

/// Creates the object from the chosen parts, if the upload has not changed since the gateway read
/// it.
pub(super) fn complete(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: CompleteUpload,
) -> Result<Reply, Stop> {
    let bucket = buckets::require(txn, command.bucket)?;
    let current = objects::current(txn, bucket.id, &command.key)?;
    let (key, mut upload) = match require(txn, bucket.id, &command.key, &command.upload) {
        Ok(found) => found,
        Err(stop) => {
            // If the current object was made from this upload, the command is a repetition.
            return match current {
                Some(row) if row.upload == command.upload => Ok(Reply {
                    version: row.version,
                    versioned: row.versioned,
                    ..Reply::default()
                }),
                _ => Err(stop),
            };
        }
    };
    if has_other_parts(upload.revision != command.revision) {
        return refuse(Refusal::PartSetChanged);
    }
    if context.cluster()?.has_level(3) && has_pages(txn, key.upload)? {
        return malformed("the upload's stamp is in use");
    }
    let required = command.conditions.as_ref();
    conditions::check(required, current.as_ref())?;
    conditions::check_versioning(context, &bucket, required)?;
    imports::check_no_client_version(txn, context, command.bucket, &command.key, required)?;
    let parts = chosen_parts(txn, &key, &command)?;
    let length = parts.iter().map(|(_, part)| part.length).sum();
    if length > limits::OBJECT_LEN_MAX {
        return refuse(Refusal::TooLarge);
    }
    let class = command.attributes.as_ref();
    let class = class.map_or("", |attributes| &attributes.storage_class);
    let contents = parts.iter().filter_map(|(_, part)| part.content.as_ref());
    let is_recoded = recodings::differ_in_parts(context, contents, class)?;
    let digest = digest_of(&parts);
    let content = hand_over(txn, context, &key, parts, length)?;
    txn.delete(&key);
    open_uploads::end(txn, bucket.id, &mut upload)?;
    leave_rest(txn, &bucket, &key)?;
    let mut attributes = objects::attributes(context, command.attributes)?;
    if let Some(encryption) = upload.attributes.and_then(|begun| begun.encryption) {
        // The parts are encrypted with the key of the upload.
        attributes.get_or_insert_default().encryption = Some(encryption);
    }
    let row = ObjectRow {
        length,
        modified_ms: context.now_ms,
        attributes,
        content: Some(content),
        owner: objects::owner(context, &bucket, command.owner),
        upload: command.upload,
        digest,
        ..ObjectRow::default()
    };
    let write = objects::Write {
        bucket: &bucket,
        key: &key.key,
        current,
        event: ChangeEvent::UploadCompleted,
        origin: command.origin.as_ref(),
    };
    let reply = objects::replace(txn, context, write, row)?;
    if is_recoded {
        recodings::note(txn, bucket.id, &key.key, &reply.version);
    }
    Ok(reply)
}

/// The digest of an object, which is that of the digests of its parts. Nothing if a part has none.
fn digest_of(parts: &[(u32, PartRow)]) -> Bytes {
    let kind = DigestKind::of_parts(parts.iter().map(|(_, part)| (&*part.digest, part.length)));
    let mut hash = Sha256::new();
    for (_, part) in parts {
        let digest = StoredDigest::split(&part.digest);
        if kind.is_none() && digest.without_kind().is_empty() {
            return Bytes::new();
        }
        hash.update(digest.hash);
    }
    let digest: [u8; 32] = hash.finish();
    kind.map_or_else(|| digest.to_vec(), |kind| kind.stored(&digest))
        .into()
}

/// Whether to refuse the command, given whether the parts differ from those that the gateway has
/// read.
fn has_other_parts(differs: bool) -> bool {
    differs && !planted(Bug::PartSetUnchecked)
}

fn chosen_parts(
    txn: &Transaction<'_>,
    key: &UploadKey,
    command: &CompleteUpload,
) -> Result<Vec<(u32, PartRow)>, Stop> {
    if command.numbers.is_empty() || !command.numbers.is_sorted_by(|a, b| a < b) {
        return malformed("part numbers rise");
    }
    let mut parts = Vec::with_capacity(command.numbers.len());
    for number in &command.numbers {
        match txn.get(&PartKey {
            upload: key.upload,
            number: *number,
        })? {
            Some(part) => parts.push((*number, part)),
            None => return refuse(Refusal::InvalidPart),
        }
    }
    let all_but_last = parts.len() - 1;
    if parts
        .iter()
        .take(all_but_last)
        .any(|(_, part)| part.length < limits::PART_LEN_MIN)
    {
        return refuse(Refusal::PartTooSmall);
    }
    let seen = parts
        .iter()
        .map(|(number, part)| (*number, part.length, part.etag.as_str()));
    if has_other_parts(parts_digest(seen).as_slice() != command.parts_digest.as_ref()) {
        return refuse(Refusal::PartSetChanged);
    }
    Ok(parts)
}

/// Moves the contents of the parts to pages of a manifest, which has the stamp of the upload.
fn hand_over(
    txn: &mut Transaction<'_>,
    context: &Context,
    key: &UploadKey,
    parts: Vec<(u32, PartRow)>,
    length: u64,
) -> Result<Content, Stop> {
    let has_etags = context.cluster()?.has_level(LEVEL_OF_PART_ETAGS);
    let manifest = key.upload;
    let mut pages = 0;
    for page in parts.chunks(limits::PAGE_PARTS_MAX) {
        let row = PageRow {
            extents: Vec::new(),
            parts: page.iter().map(|part| page_part(part, has_etags)).collect(),
        };
        txn.put(
            &PageKey {
                manifest,
                page: pages,
            },
            &row,
        );
        pages += 1;
    }
    for (number, _) in &parts {
        txn.delete(&PartKey {
            upload: key.upload,
            number: *number,
        });
    }
    let manifest = Bytes::copy_from_slice(&manifest);
    Ok(Content {
        place: Some(Place::PartPages(PartPages {
            manifest,
            pages,
            length,
        })),
        ..Content::default()
    })
}

fn page_part((number, part): &(u32, PartRow), has_etag: bool) -> PagePart {
    PagePart {
        number: *number,
        length: part.length,
        content: part.content.clone(),
        checksums: part.checksums.clone(),
        etag: if has_etag {
            part.etag.clone()
        } else {
            String::new()
        },
    }
}

/// Lets the garbage planner release the parts that the object does not use.
fn leave_rest(txn: &mut Transaction<'_>, bucket: &Bucket, key: &UploadKey) -> Result<(), Stop> {
    if !txn.scan::<PartKey>(&PartKey::of(key.upload), 1)?.is_empty() {
        txn.put(
            &DeadUploadKey(key.upload),
            &DeadUploadRow {
                domain: bucket.domain,
            },
        );
    }
    Ok(())
}

/// Aborts an upload. It is invisible at once, and each entry releases up to `ABORT_PARTS_PER_ENTRY`
/// of its parts. While any are left, `number` in the reply is 1 and the command must be sent again.
pub(super) fn abort(txn: &mut Transaction<'_>, command: &AbortUpload) -> Result<Reply, Stop> {
    let Ok(upload) = <[u8; 16]>::try_from(command.upload.as_ref()) else {
        return refuse(Refusal::NoSuchUpload);
    };
    let dead = DeadUploadKey(upload);
    let domain = match txn.get(&dead)? {
        Some(row) => row.domain,
        None => {
            let (key, mut row) = require(txn, command.bucket, &command.key, &command.upload)?;
            txn.delete(&key);
            open_uploads::end(txn, key.bucket, &mut row)?;
            row.domain
        }
    };
    let parts = txn.scan::<PartKey>(&PartKey::of(upload), limits::ABORT_PARTS_PER_ENTRY + 1)?;
    let more = parts.len() > limits::ABORT_PARTS_PER_ENTRY;
    for (key, part) in parts.into_iter().take(limits::ABORT_PARTS_PER_ENTRY) {
        if let Some(content) = part.content {
            manifests::release(txn, domain, &content)?;
        }
        txn.delete(&key);
    }
    if more {
        txn.put(&dead, &DeadUploadRow { domain });
    } else {
        txn.delete(&dead);
    }
    Ok(reply_with(u64::from(more)))
}
