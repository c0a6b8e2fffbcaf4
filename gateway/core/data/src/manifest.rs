//! Builds the manifest of a commit: a short list of extents is part of the row, a longer one is staged in pages.
//!
//! A page is staged as soon as it is full, so a list of any length needs the memory of one page. An upload that takes
//! long stages its extents each time it leaves a session.

use std::collections::VecDeque;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{Incarnation, limits};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use prost::Message;

use crate::content_digest;
use crate::layout::{ChunkRun, Layout, Run};
use crate::metadata::{CommitError, QueryError};
use crate::session::Entered;
use crate::tuning;
use crate::writer::{Stored, Written};

/// The maximum length of the extents in one staging command, in bytes. The rest of the entry is reserved for its other
/// fields.
const PAGE_BYTES_MAX: usize = (limits::ENTRY_LEN_MAX - 8 * limits::KIB) as usize;

/// Builds the content of a commit in `bucket`. Pages are staged in the session that commits. Until the commit nothing
/// refers to them, and without it they are deleted after the session has ended.
///
/// # Errors
/// See [`CommitError`]. Nothing has been published.
#[boxed]
pub async fn content(
    session: &Entered,
    stamp: Incarnation,
    bucket: u64,
    written: Written,
) -> Result<wire::Content, CommitError> {
    let described = wire::Content {
        place: None,
        body_length: if written.body.is_empty() {
            0
        } else {
            written.length
        },
        body: written.body,
    };
    let (mut staged, extents) = match written.stored {
        Stored::Inline(bytes) => {
            return Ok(wire::Content {
                place: Some(Place::Inline(bytes)),
                ..described
            });
        }
        Stored::Chunks(extents) => (Staged::new(stamp), extents),
        Stored::Staged(staged, rest) => (staged, rest),
    };
    let mut staging = Staging::new(session, bucket, &mut staged);
    for extent in extents {
        staging.push(extent).await?;
    }
    Ok(wire::Content {
        place: Some(staging.finish().await?),
        ..described
    })
}

/// Moves an upload to `bucket` to the current session. The `extents` that are not staged yet are staged in the old
/// session, and then the current session adopts the manifest. An upload that has written nothing stages nothing.
///
/// # Errors
/// See [`Entered::carry`]. `staged` then still describes the pages that have been staged.
pub(crate) async fn carry(
    session: &mut Entered,
    bucket: u64,
    staged: &mut Staged,
    extents: &[wire::ExtentWrite],
) -> Result<(), CommitError> {
    let rest = extents.get(staged.extents..).unwrap_or_default();
    let mut staging = Staging::new(session, bucket, staged);
    staging.persists = true;
    for extent in rest {
        staging.push(extent.clone()).await?;
    }
    staging.flush().await?;
    session.carry(staged.manifest()).await
}

/// Why a new manifest could not refer to stored bytes. Nothing has been published.
#[derive(Debug, thiserror::Error)]
pub enum ReferError {
    /// The manifest of the stored bytes could not be read.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The references were refused, with `NoSuchChunk` if one of the chunks has been released.
    #[error(transparent)]
    Commit(#[from] CommitError),
}

/// Begins the content of a commit in `bucket` that refers to stored chunks instead of copying their bytes. `layout` has
/// the runs, whose chunks must belong to the domain of the bucket.
///
/// Returns `None` if some of the bytes are encrypted, or if there are more extents than a manifest can have. The caller
/// must then write the bytes again.
///
/// # Errors
/// See [`ReferError`].
#[boxed]
pub async fn refer(
    session: &Entered,
    stamp: Incarnation,
    bucket: u64,
    mut layout: Layout,
) -> Result<Option<Referred>, ReferError> {
    let mut staged = Staged::new(stamp);
    let mut staging = Staging::new(session, bucket, &mut staged);
    let mut as_uploaded = Some(Vec::new());
    let mut last_runs = VecDeque::new();
    let mut inline_len = 0;
    while let Some(run) = layout.next_joined().await? {
        match run {
            Run::Chunk(run) if staging.has_room() && inline_len == 0 => {
                as_uploaded = as_uploaded.and_then(|chunks| continue_upload(chunks, &run));
                last_runs.push_back(run);
                if last_runs.len() > tuning::TAIL_RUNS
                    && let Some(run) = last_runs.pop_front()
                {
                    staging.push(claim(&run)?).await?;
                }
            }
            // Only the last part of an object is short enough to be inline.
            Run::Inline { wanted, .. } => inline_len += wanted.len() as u64,
            Run::Chunk(_) | Run::Encrypted(_) => return Ok(None),
        }
    }
    let tail_len = take_tail(&mut last_runs, inline_len);
    for run in &last_runs {
        staging.push(claim(run)?).await?;
    }
    if !staging.has_room() {
        return Ok(None);
    }
    let as_uploaded = as_uploaded.filter(|_| inline_len == 0);
    let digest = as_uploaded.map(|chunks| {
        content_digest::of_chunks(chunks.iter().map(|run| (run.chunk.sha256.0, run.length)))
    });
    Ok(Some(Referred {
        page: staging.page,
        staged,
        bucket,
        tail_len,
        digest: digest.unwrap_or_default(),
    }))
}

/// Adds a run to the chunks that an upload of the same bytes would have. Returns `None` if it would cut them elsewhere.
fn continue_upload(mut chunks: Vec<ChunkRun>, run: &ChunkRun) -> Option<Vec<ChunkRun>> {
    let follows_full = chunks
        .last()
        .is_none_or(|last| last.length == limits::CHUNK_LEN_DEFAULT);
    let is_whole = run.length == run.chunk_length && run.length <= limits::CHUNK_LEN_DEFAULT;
    chunks.push(*run);
    (follows_full && is_whole).then_some(chunks)
}

/// Removes the last runs if they are to become one chunk, together with the inline bytes after them. Returns its length.
///
/// Each append through a mount adds a short run. It takes in the chunks before it that are less than twice as long as it
/// has become. A log then has few extents, and each byte is written only a few times.
fn take_tail(runs: &mut VecDeque<ChunkRun>, inline_len: u64) -> u64 {
    let mut length = inline_len;
    let mut taken = 0;
    for run in runs.iter().rev() {
        let limit = if length == 0 {
            limits::SMALL_CHUNK_LEN
        } else {
            2 * length
        };
        if run.length != run.chunk_length
            || run.length >= limit
            || length + run.length > tuning::TAIL_LEN
        {
            break;
        }
        length += run.length;
        taken += 1;
    }
    if inline_len == 0 && taken == 1 {
        return 0;
    }
    runs.truncate(runs.len() - taken);
    length
}

/// Content that refers to the chunks of another object, except for its last bytes.
#[derive(Debug)]
pub struct Referred {
    staged: Staged,
    page: Page,
    bucket: u64,
    /// The number of last bytes that the caller must write as one chunk, or 0.
    pub tail_len: u64,
    /// The [digest](crate::content_digest) of an upload of the bytes, or nothing if the chunks do not tell it.
    pub digest: Bytes,
}

impl Referred {
    /// Completes the content with the chunk of its last bytes, in the session in which it was begun.
    ///
    /// # Errors
    /// See [`CommitError`]. Nothing has been published.
    #[boxed]
    pub async fn finish(
        mut self,
        session: &Entered,
        tail: Option<wire::ExtentWrite>,
    ) -> Result<wire::Content, CommitError> {
        let mut staging = Staging::new(session, self.bucket, &mut self.staged);
        staging.page = self.page;
        if let Some(tail) = tail {
            staging.push(tail).await?;
        }
        Ok(wire::Content {
            place: Some(staging.finish().await?),
            ..Default::default()
        })
    }
}

/// Returns an extent that refers to a run of a stored chunk. The state machine adds the other fields from the chunk
/// row.
fn claim(run: &ChunkRun) -> Result<wire::ExtentWrite, QueryError> {
    let number = |length: u64| {
        u32::try_from(length)
            .map_err(|_| QueryError::Protocol("a chunk is longer than the maximum"))
    };
    Ok(wire::ExtentWrite {
        sha256: Bytes::copy_from_slice(&run.chunk.sha256.0),
        chunk_length: number(run.chunk_length)?,
        offset: number(run.offset)?,
        length: number(run.length)?,
        claim: wire::Claim::Live.into(),
        ..Default::default()
    })
}

/// The staged part of a manifest: whole pages in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Staged {
    manifest: Bytes,
    pages: u32,
    /// Number of extents on the staged pages.
    pub(crate) extents: usize,
    length: u64,
}

impl Staged {
    /// Begins a manifest. `stamp` becomes its identifier and must not have been used before.
    pub(crate) fn new(stamp: Incarnation) -> Self {
        Self {
            manifest: Bytes::copy_from_slice(&stamp.to_bytes()),
            pages: 0,
            extents: 0,
            length: 0,
        }
    }

    /// Returns the identifier of the manifest if any page is staged.
    fn manifest(&self) -> Option<&Bytes> {
        (self.pages > 0).then_some(&self.manifest)
    }
}

/// Builds a manifest and stages every full page.
struct Staging<'a> {
    session: &'a Entered,
    bucket: u64,
    staged: &'a mut Staged,
    page: Page,
    /// Whether to stage with [`Entered::persist`], because no client waits for the answer.
    persists: bool,
}

impl<'a> Staging<'a> {
    fn new(session: &'a Entered, bucket: u64, staged: &'a mut Staged) -> Self {
        Self {
            session,
            bucket,
            staged,
            page: Page::default(),
            persists: false,
        }
    }

    /// Returns whether the manifest can have another page after the current one.
    fn has_room(&self) -> bool {
        usize::try_from(self.staged.pages).is_ok_and(|pages| pages < limits::MANIFEST_PAGES_MAX - 1)
    }

    async fn push(&mut self, extent: wire::ExtentWrite) -> Result<(), CommitError> {
        match self.page.push(extent) {
            Some(full) => self.stage(full).await,
            None => Ok(()),
        }
    }

    async fn stage(&mut self, extents: Vec<wire::ExtentWrite>) -> Result<(), CommitError> {
        let (count, lengths) = (extents.len(), extents.iter().map(|extent| extent.length));
        let length: u64 = lengths.map(u64::from).sum();
        let command = Command::StagePage(wire::StagePage {
            bucket: self.bucket,
            manifest: self.staged.manifest.clone(),
            page: self.staged.pages,
            extents,
            ..Default::default()
        });
        if self.persists {
            self.session.persist(command).await?;
        } else {
            self.session.propose(command).await?;
        }
        self.staged.pages += 1;
        self.staged.extents += count;
        self.staged.length += length;
        Ok(())
    }

    /// Stages the current page, however short it is.
    async fn flush(&mut self) -> Result<(), CommitError> {
        let rest = std::mem::take(&mut self.page).extents;
        if rest.is_empty() {
            return Ok(());
        }
        self.stage(rest).await
    }

    async fn finish(mut self) -> Result<Place, CommitError> {
        if self.staged.pages == 0 && self.page.extents.len() <= limits::ROW_EXTENTS_MAX {
            return Ok(Place::Extents(wire::Extents {
                manifest: self.staged.manifest.clone(),
                extents: self.page.extents,
            }));
        }
        self.flush().await?;
        Ok(Place::Pages(wire::Pages {
            manifest: self.staged.manifest.clone(),
            pages: self.staged.pages,
            length: self.staged.length,
        }))
    }
}

/// A page that is being filled. It always fits into one entry.
#[derive(Debug, Default)]
struct Page {
    extents: Vec<wire::ExtentWrite>,
    bytes: usize,
}

impl Page {
    /// Adds an extent. If the page is full, this begins a new page and returns the full one.
    fn push(&mut self, extent: wire::ExtentWrite) -> Option<Vec<wire::ExtentWrite>> {
        // The extent with its tag and length, which take at most six bytes.
        let length = extent.encoded_len() + 6;
        let full =
            self.extents.len() == limits::STAGE_EXTENTS_MAX || self.bytes + length > PAGE_BYTES_MAX;
        let before = full.then(|| std::mem::take(self).extents);
        self.bytes += length;
        self.extents.push(extent);
        before
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn extent(missing: usize) -> wire::ExtentWrite {
        let shard = wire::MissingShard {
            shard: 7,
            disk: Bytes::from_static(&[9; 16]),
            found: Bytes::new(),
        };
        wire::ExtentWrite {
            sha256: Bytes::from_static(&[1; 32]),
            incarnation: Bytes::from_static(&[2; 16]),
            chunk_length: u32::MAX,
            offset: 1,
            length: u32::MAX,
            crc64nvme: u64::MAX,
            table_digest: Bytes::from_static(&[3; 16]),
            coding: Some(wire::Coding {
                data: 16,
                parity: 4,
                cell: 1 << 20,
                layout: 1,
            }),
            epoch: u64::MAX,
            missing: vec![shard; missing],
            claim: wire::Claim::Fit.into(),
            ..Default::default()
        }
    }

    fn pages(extents: Vec<wire::ExtentWrite>) -> Vec<Vec<wire::ExtentWrite>> {
        let mut page = Page::default();
        let mut pages: Vec<_> = extents
            .into_iter()
            .filter_map(|extent| page.push(extent))
            .collect();
        pages.push(page.extents);
        pages
    }

    #[test]
    fn many_appends_leave_few_extents_and_write_each_byte_a_few_times() {
        let whole = |length| ChunkRun {
            chunk: cairn_model::ChunkId {
                domain: cairn_model::DomainId(1),
                sha256: cairn_model::Sha256([0; 32]),
            },
            offset: 0,
            length,
            chunk_length: length,
        };
        for line in [80, 5_000] {
            let mut runs = VecDeque::from([whole(limits::CHUNK_LEN_DEFAULT)]);
            let mut written = 0;
            for _ in 0..2_000 {
                let is_inline = line <= limits::INLINE_LEN_MAX;
                runs.extend((!is_inline).then(|| whole(line)));
                let tail_len = take_tail(&mut runs, if is_inline { line } else { 0 });
                runs.extend((tail_len > 0).then(|| whole(tail_len)));
                written += tail_len;
            }
            let length: u64 = runs.iter().skip(1).map(|run| run.length).sum();
            assert_eq!(length, 2_000 * line);
            assert!(
                runs.len() <= 16 && written <= 8 * length,
                "{} {written}",
                runs.len()
            );
        }
    }

    #[tokio::test]
    async fn a_manifest_has_room_for_so_many_pages_and_no_more() {
        let rig = crate::rig::Rig::new(1, 0, 1).await;
        let session = rig.sessions.enter().await.unwrap();
        let mut staged = Staged::new(session.stamp(1));
        let staging = Staging::new(&session, rig.bucket.id, &mut staged);
        // With the current page and the last one, this is the greatest number that the state machine accepts.
        staging.staged.pages = u32::try_from(limits::MANIFEST_PAGES_MAX - 2).unwrap();
        assert!(staging.has_room());
        staging.staged.pages += 1;
        assert!(!staging.has_room());
    }

    proptest! {
        #[test]
        #[ignore = "full check: slow"]
        fn every_page_fits_its_entry_and_none_is_lost(
            missing in proptest::collection::vec(0_usize..20, 17..2_500),
        ) {
            let extents: Vec<_> = missing.iter().map(|missing| extent(*missing)).collect();
            let pages = pages(extents.clone());
            for extents in &pages {
                prop_assert!(!extents.is_empty() && extents.len() <= limits::PAGE_EXTENTS_MAX);
                let command = Command::StagePage(wire::StagePage {
                    bucket: u64::MAX,
                    manifest: Bytes::from_static(&[4; 16]),
                    page: u32::MAX,
                    extents: extents.clone(),
                    ..Default::default()
                });
                let entry = wire::Entry {
                    group: u32::MAX,
                    stamp_ms: u64::MAX,
                    session: u64::MAX,
                    operation: u64::MAX,
                    command: Some(command),
                    salt: Bytes::from_static(&[7; limits::SALT_LEN]),
                };
                prop_assert!(entry.encoded_len() as u64 <= limits::ENTRY_LEN_MAX);
            }
            prop_assert_eq!(pages.concat(), extents);
        }
    }
}
