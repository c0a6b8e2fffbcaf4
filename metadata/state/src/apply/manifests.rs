//! Manifests: the lists of extents that objects and parts consist of.
//!
//! A short list is stored in the row of the object or part. A long one is stored in pages, which a
//! session stages before the commit attaches them. Every extent holds one reference to its chunk.
//!
//! Several rows can share a manifest after a copy. A `0x40` row then counts these rows. A manifest
//! without a `0x40` row belongs to one row only. When the last row is removed, the references of a
//! short list are released in the same entry, and those of pages by one `ReleasePage` command per
//! page. The manifests of annotations are shared and released in the same way.

use cairn_model::{Incarnation, limits, segments};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::{
    Bucket, Content, ExtentWrite, Extents, Pages, Refusal, ReleasePage, Reply, StagePage,
    StagedPart,
};

use super::{
    Context, Stop, Transaction, annotations, buckets, chunks, encryption_keys, malformed, pins,
    refuse, sessions,
};
use crate::keyspace::manifest::{
    ManifestKey, ManifestRow, PageKey, PagePart, PageRow, ReleaseKey, ReleaseRow,
};
use crate::keyspace::pin::PinTarget;
use crate::keyspace::session::{StagedKey, StagedRow};
use crate::sites::hooks;

/// Adds the references of a commit's content. Returns the content as it is stored, and its length. That of
/// an encrypted body is the length before its encryption.
pub(super) fn attach(
    txn: &mut Transaction<'_>,
    context: &Context,
    bucket: &Bucket,
    content: Content,
) -> Result<(Content, u64), Stop> {
    attach_to(txn, context, Holder::of(bucket), content)
}

/// Whether a content of another site has its references yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum References {
    /// It names chunks and staged pages, as in the command of a client.
    New,
    /// A row that has waited for its round holds them.
    Held,
}

/// Like [`attach`], for a version of another site. Its pages were staged for no bucket, and can list parts.
pub(crate) fn attach_received(
    txn: &mut Transaction<'_>,
    context: &Context,
    domain: u64,
    content: Content,
    references: References,
) -> Result<(Content, u64), Stop> {
    if references == References::Held
        && let Some(length) = length_in_chunks(&content)
    {
        share(txn, &content)?;
        return Ok((content, length));
    }
    let holder = Holder { bucket: 0, domain };
    let Some(Place::PartPages(list)) = &content.place else {
        return attach_to(txn, context, holder, content);
    };
    let pages = Pages {
        manifest: list.manifest.clone(),
        pages: list.pages,
        length: list.length,
    };
    let (_, length) = attach_pages(txn, context, holder, pages)?;
    Ok((content, length))
}

/// The length of a content before its encryption, unless the bytes are stored in the metadata.
pub(crate) fn length_in_chunks(content: &Content) -> Option<u64> {
    Some(match content.place.as_ref()? {
        Place::Inline(_) => return None,
        Place::PartPages(list) => list.length,
        Place::Extents(_) | Place::Pages(_) if !content.body.is_empty() => content.body_length,
        Place::Extents(list) => list.extents.iter().map(|one| u64::from(one.length)).sum(),
        Place::Pages(list) => list.length,
    })
}

/// For whom pages are staged.
#[derive(Clone, Copy)]
struct Holder {
    /// The id of the bucket, or 0 for a version of another site.
    bucket: u64,
    domain: u64,
}

impl Holder {
    fn of(bucket: &Bucket) -> Self {
        Self {
            bucket: bucket.id,
            domain: bucket.domain,
        }
    }
}

fn attach_to(
    txn: &mut Transaction<'_>,
    context: &Context,
    holder: Holder,
    content: Content,
) -> Result<(Content, u64), Stop> {
    let Content {
        place,
        body,
        body_length,
    } = content;
    let is_encrypted = !body.is_empty() && encryption_keys::exist(context);
    let (place, length) = match place {
        Some(Place::Inline(bytes)) => {
            let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
            if length > limits::INLINE_LEN_MAX {
                return malformed("inline content is too long");
            }
            (Place::Inline(bytes), length)
        }
        Some(Place::Extents(extents)) => attach_extents(txn, context, holder, extents)?,
        Some(Place::Pages(pages)) => attach_pages(txn, context, holder, pages)?,
        Some(Place::PartPages(_)) | None => return malformed("content"),
    };
    if !is_encrypted {
        let place = Some(place);
        let plain = Content {
            place,
            ..Content::default()
        };
        return Ok((plain, length));
    }
    if Incarnation::LEN != body.len() || segments::stored_len(body_length) != length {
        return malformed("the id or the length of an encrypted body");
    }
    let encrypted = Content {
        place: Some(place),
        body,
        body_length,
    };
    Ok((encrypted, body_length))
}

fn attach_extents(
    txn: &mut Transaction<'_>,
    context: &Context,
    holder: Holder,
    mut extents: Extents,
) -> Result<(Place, u64), Stop> {
    if extents.extents.is_empty() || extents.extents.len() > limits::ROW_EXTENTS_MAX {
        return malformed("a row holds 1 to ROW_EXTENTS_MAX extents");
    }
    own_stamp(context, &extents.manifest)?;
    let length = take(txn, context, holder.domain, &mut extents.extents)?;
    Ok((Place::Extents(extents), length))
}

fn attach_pages(
    txn: &mut Transaction<'_>,
    context: &Context,
    holder: Holder,
    pages: Pages,
) -> Result<(Place, u64), Stop> {
    let key = StagedKey {
        session: sessions::require(context)?,
        manifest: stamp_here(context, &pages.manifest)?.to_bytes(),
    };
    // The row belongs to the session that staged the pages, or to the one that adopted them later.
    let Some(staged) = txn.get(&key)? else {
        return refuse(Refusal::RetryUpload);
    };
    let asked = StagedRow {
        pages: pages.pages,
        length: pages.length,
        bucket: holder.bucket,
        domain: holder.domain,
    };
    if staged != asked {
        return malformed("the staged pages are others");
    }
    txn.delete(&key);
    Ok((Place::Pages(pages), staged.length))
}

/// Stores a page of extents and adds its references.
pub(super) fn stage(
    txn: &mut Transaction<'_>,
    context: &Context,
    mut command: StagePage,
) -> Result<Reply, Stop> {
    let is_received = hooks::accepts_transfers(context) && command.bucket == 0;
    let holder = if is_received && (1..=txn.counters().domain).contains(&command.domain) {
        Holder {
            bucket: 0,
            domain: command.domain,
        }
    } else {
        Holder::of(&buckets::require(txn, command.bucket)?)
    };
    command.parts.retain(|_| is_received);
    let session = sessions::require(context)?;
    let manifest = stamp_here(context, &command.manifest)?.to_bytes();
    if command.extents.is_empty() == command.parts.is_empty()
        || command.extents.len() > limits::STAGE_EXTENTS_MAX
    {
        return malformed("a page holds 1 to STAGE_EXTENTS_MAX extents");
    }
    let key = StagedKey { session, manifest };
    let staged = match txn.get(&key)? {
        Some(staged) => staged,
        // A manifest is begun by the session in its stamp. A session that adopted it only adds
        // pages.
        None => {
            own_stamp(context, &command.manifest)?;
            StagedRow {
                bucket: holder.bucket,
                domain: holder.domain,
                ..StagedRow::default()
            }
        }
    };
    let full = usize::try_from(staged.pages).is_ok_and(|pages| pages >= limits::MANIFEST_PAGES_MAX);
    if staged.bucket != holder.bucket || staged.pages != command.page || full {
        return malformed("pages are staged in order, for one bucket, up to MANIFEST_PAGES_MAX");
    }
    let page_key = PageKey {
        manifest,
        page: command.page,
    };
    if txn.get(&page_key)?.is_some() {
        return malformed("a manifest that was attached or adopted is not begun again");
    }
    let length = take(txn, context, holder.domain, &mut command.extents)?;
    let parts = attach_parts(txn, context, holder, command.parts)?;
    let length = parts.iter().fold(length, |sum, part| sum + part.length);
    let page = PageRow {
        extents: command.extents,
        parts,
    };
    txn.put(&page_key, &page);
    let row = StagedRow {
        pages: staged.pages + 1,
        length: staged.length + length,
        ..staged
    };
    txn.put(&key, &row);
    Ok(Reply::default())
}

/// Adds the references of the parts of a version of another site.
fn attach_parts(
    txn: &mut Transaction<'_>,
    context: &Context,
    holder: Holder,
    parts: Vec<StagedPart>,
) -> Result<Vec<PagePart>, Stop> {
    if parts.len() > limits::PAGE_PARTS_MAX {
        return malformed("a page holds up to PAGE_PARTS_MAX parts");
    }
    let attach = |part: StagedPart| {
        let (content, length) = attach_to(txn, context, holder, part.content.unwrap_or_default())?;
        Ok(PagePart {
            number: part.number,
            length,
            content: Some(content),
            checksums: part.checksums,
            etag: part.etag,
        })
    };
    parts.into_iter().map(attach).collect()
}

/// Adds a reference to the chunk of every extent, and returns the length of all extents.
fn take(
    txn: &mut Transaction<'_>,
    context: &Context,
    domain: u64,
    extents: &mut [ExtentWrite],
) -> Result<u64, Stop> {
    let mut length = 0_u64;
    for extent in extents {
        let end = u64::from(extent.offset) + u64::from(extent.length);
        if extent.length == 0 || end > u64::from(extent.chunk_length) {
            return malformed("the extent is not inside its chunk");
        }
        length += u64::from(extent.length);
        chunks::register(txn, context, domain, extent)?;
    }
    if length > limits::OBJECT_LEN_MAX {
        return refuse(Refusal::TooLarge);
    }
    Ok(length)
}

/// Reads a stamp that must be of the committing session, so that no two writers use the same one.
pub(super) fn own_stamp(context: &Context, bytes: &[u8]) -> Result<[u8; 16], Stop> {
    let stamp = stamp_here(context, bytes)?;
    if stamp.session.0 == context.session {
        Ok(stamp.to_bytes())
    } else {
        refuse(Refusal::RetryUpload)
    }
}

/// Reads a stamp of this group and generation, of whatever session.
pub(super) fn stamp_here(context: &Context, bytes: &[u8]) -> Result<Incarnation, Stop> {
    let cluster = context.cluster()?;
    match Incarnation::from_bytes(bytes) {
        Some(stamp)
            if u32::from(stamp.group) == cluster.group
                && u32::from(stamp.generation) == cluster.generation =>
        {
            Ok(stamp)
        }
        Some(_) => refuse(Refusal::RetryUpload),
        None => malformed("a stamp is 16 bytes"),
    }
}

pub(crate) fn stored_stamp(bytes: &[u8]) -> Result<[u8; 16], Stop> {
    bytes.try_into().map_err(|_| {
        Stop::Halt(super::ApplyError::Inconsistent(
            "a stored stamp is not 16 bytes",
        ))
    })
}

/// Whether several rows share this content.
pub(super) fn is_shared(txn: &Transaction<'_>, content: Option<&Content>) -> Result<bool, Stop> {
    match content.and_then(manifest_of) {
        Some(manifest) => has_several_rows(txn, manifest),
        None => Ok(false),
    }
}

/// The identifier of the manifest, unless the bytes are stored in the metadata.
pub(crate) fn manifest_of(content: &Content) -> Option<&[u8]> {
    match content.place.as_ref()? {
        Place::Inline(_) => None,
        Place::Extents(list) => Some(&list.manifest),
        Place::Pages(pages) => Some(&pages.manifest),
        Place::PartPages(pages) => Some(&pages.manifest),
    }
}

/// Counts one more row that shares this content. This must come before any row with the same
/// content is released, since the last release also releases the chunks.
pub(crate) fn share(txn: &mut Transaction<'_>, content: &Content) -> Result<(), Stop> {
    let Some(manifest) = manifest_of(content) else {
        return Ok(());
    };
    share_manifest(txn, manifest)
}

/// Counts one more row that shares this manifest.
pub(crate) fn share_manifest(txn: &mut Transaction<'_>, manifest: &[u8]) -> Result<(), Stop> {
    let key = ManifestKey(stored_stamp(manifest)?);
    let refs = txn.get(&key)?.map_or(1, |row| row.refs);
    txn.put(&key, &ManifestRow { refs: refs + 1 });
    Ok(())
}

/// Whether several rows share this manifest.
pub(super) fn has_several_rows(txn: &Transaction<'_>, manifest: &[u8]) -> Result<bool, Stop> {
    Ok(txn.get(&ManifestKey(stored_stamp(manifest)?))?.is_some())
}

/// Releases the content of a removed row. It changes at most `ROW_EXTENTS_MAX` chunk rows.
pub(crate) fn release(
    txn: &mut Transaction<'_>,
    domain: u64,
    content: &Content,
) -> Result<(), Stop> {
    match &content.place {
        None | Some(Place::Inline(_)) => Ok(()),
        Some(Place::Extents(list)) => {
            if last_reference(txn, stored_stamp(&list.manifest)?)? {
                for extent in &list.extents {
                    chunks::release(txn, domain, &extent.sha256)?;
                }
            }
            Ok(())
        }
        Some(Place::Pages(pages)) => {
            release_pages(txn, domain, stored_stamp(&pages.manifest)?, pages.pages)
        }
        Some(Place::PartPages(pages)) => {
            release_pages(txn, domain, stored_stamp(&pages.manifest)?, pages.pages)
        }
    }
}

fn release_pages(
    txn: &mut Transaction<'_>,
    domain: u64,
    manifest: [u8; 16],
    pages: u32,
) -> Result<(), Stop> {
    if last_reference(txn, manifest)? {
        let epoch = txn.counters().session;
        queue_release(txn, epoch, manifest, pages, domain);
    }
    Ok(())
}

/// Queues the pages of a manifest for release, one entry each, after every session up to `epoch`
/// has ended.
pub(super) fn queue_release(
    txn: &mut Transaction<'_>,
    epoch: u64,
    manifest: [u8; 16],
    pages: u32,
    domain: u64,
) {
    let row = ReleaseRow {
        pages,
        domain,
        ..ReleaseRow::default()
    };
    txn.put(&ReleaseKey { epoch, manifest }, &row);
}

/// Releases the manifest of annotations that a removed row names. Later entries release the
/// annotations, a bounded number each.
pub(crate) fn release_annotations(
    txn: &mut Transaction<'_>,
    domain: u64,
    manifest: &[u8],
) -> Result<(), Stop> {
    let manifest = stored_stamp(manifest)?;
    if last_reference(txn, manifest)? {
        let epoch = txn.counters().session;
        let row = ReleaseRow {
            domain,
            annotations: true,
            ..ReleaseRow::default()
        };
        txn.put(&ReleaseKey { epoch, manifest }, &row);
    }
    Ok(())
}

/// Removes one reference to a manifest, and returns whether it was the last.
fn last_reference(txn: &mut Transaction<'_>, manifest: [u8; 16]) -> Result<bool, Stop> {
    let key = ManifestKey(manifest);
    match txn.get(&key)?.map(|row| row.refs) {
        None => Ok(true),
        Some(refs @ 3..) => {
            txn.put(&key, &ManifestRow { refs: refs - 1 });
            Ok(false)
        }
        Some(_) => {
            txn.delete(&key);
            Ok(false)
        }
    }
}

/// Releases the next page of a queued manifest.
///
/// The command is refused while a read may need the page. That is so while a session is open that
/// was already open when the manifest lost its last reference, and while a session pins the
/// manifest.
pub(super) fn release_page(
    txn: &mut Transaction<'_>,
    command: &ReleasePage,
) -> Result<Reply, Stop> {
    let Ok(manifest) = <[u8; 16]>::try_from(command.manifest.as_ref()) else {
        return malformed("a stamp is 16 bytes");
    };
    let key = ReleaseKey {
        epoch: command.epoch,
        manifest,
    };
    let Some(release) = txn.get(&key)?.filter(|row| row.next == command.page) else {
        return Ok(Reply::default()); // an earlier entry has released the page
    };
    let in_use = sessions::oldest_open(txn)?.is_some_and(|session| session <= key.epoch);
    if in_use || pins::is_pinned(txn, &PinTarget::Manifest(manifest))? {
        return refuse(Refusal::TooSoon);
    }
    let more = if release.annotations {
        annotations::release_next(txn, release.domain, manifest)?
    } else {
        release_one_page(txn, release, manifest)?;
        release.next + 1 < release.pages
    };
    if more {
        txn.put(
            &key,
            &ReleaseRow {
                next: release.next + 1,
                ..release
            },
        );
    } else {
        txn.delete(&key);
    }
    Ok(Reply::default())
}

/// Releases what the next page of a manifest refers to, and deletes the page.
fn release_one_page(
    txn: &mut Transaction<'_>,
    release: ReleaseRow,
    manifest: [u8; 16],
) -> Result<(), Stop> {
    let page_key = PageKey {
        manifest,
        page: release.next,
    };
    if let Some(page) = txn.get(&page_key)? {
        for extent in &page.extents {
            chunks::release(txn, release.domain, &extent.sha256)?;
        }
        for content in page.parts.iter().filter_map(|part| part.content.as_ref()) {
            self::release(txn, release.domain, content)?;
        }
        txn.delete(&page_key);
    }
    Ok(())
}
