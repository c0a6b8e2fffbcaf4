//! Finds the chunks and inline bytes that hold a range of an object.
//!
//! ```text
//!   object ── inline bytes
//!          ├─ extents
//!          ├─ pages ────────> page ── extents
//!          └─ part pages ───> page ── parts ── inline | extents | pages
//! ```
//!
//! An encrypted body is announced with [`Run::Encrypted`]. The runs after it are its stored bytes: the whole segments that
//! the range needs.
//!
//! [`Layout`] walks this tree in order and holds at most one page of each kind, whatever the length of the object. It
//! skips everything before the range, without reading it if its length is known. [`Pages`] caches the lengths of pages
//! that have been read.

mod pages;

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{ChunkId, DomainId, Sha256, segments};
use cairn_wire::metadata as wire;

pub use self::pages::Pages;
use crate::decryption::EncryptedRange;
use crate::metadata::QueryError;

/// A run of consecutive bytes of the range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Run {
    /// Inline bytes.
    Inline {
        /// The whole inline content.
        bytes: Bytes,
        /// The part of it that is in the range.
        wanted: Range<usize>,
        /// The CRC-64/NVME of the whole content, if the row has one.
        crc64nvme: Option<u64>,
    },
    /// A part of a chunk.
    Chunk(ChunkRun),
    /// No bytes. The next runs are the stored bytes of this range.
    Encrypted(EncryptedRange),
}

/// A part of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChunkRun {
    pub(crate) chunk: ChunkId,
    pub(crate) offset: u64,
    pub(crate) length: u64,
    pub(crate) chunk_length: u64,
}

/// The error for a malformed row.
const MALFORMED: QueryError = QueryError::Protocol("the manifest is malformed");

#[derive(Clone, Debug)]
enum Item {
    Inline {
        bytes: Bytes,
        crc64nvme: Option<u64>,
    },
    Extent(wire::ExtentRead),
    Part(wire::PartRead),
    Encrypted {
        body: Bytes,
        length: u64,
        /// Where the stored bytes are.
        stored: Vec<Item>,
    },
    /// Pages of extents or of parts.
    Pages {
        manifest: Bytes,
        next: u32,
        pages: u32,
        /// The length of all pages, if the row has it.
        length: Option<u64>,
    },
}

impl Item {
    /// Returns the length of the item, if it is known without reading pages.
    fn length(&self) -> Option<u64> {
        match self {
            Self::Inline { bytes, .. } => u64::try_from(bytes.len()).ok(),
            Self::Extent(extent) => Some(extent.length.into()),
            Self::Part(part) => Some(part.length),
            Self::Encrypted { length, .. } => Some(*length),
            Self::Pages { length, .. } => *length,
        }
    }
}

/// A cursor over the runs of a byte range of an object.
#[derive(Clone, Debug)]
pub struct Layout {
    pages: Pages,
    domain: DomainId,
    ahead: VecDeque<Item>,
    /// Bytes to skip before the next run.
    skip: u64,
    /// Bytes of the range that have not been returned. Inside an encrypted body, these are its stored bytes.
    left: u64,
    /// Bytes of the range after the current encrypted body.
    after: u64,
    /// The run that [`Layout::next_joined`] has read ahead.
    held: Option<Box<Run>>,
}

impl Layout {
    /// Creates a cursor over `range` of `object`, whose chunks belong to `domain`. The range must be inside the object.
    pub fn new(pages: Pages, domain: DomainId, object: &wire::Object, range: Range<u64>) -> Self {
        let items = match object.place.clone() {
            None => Vec::new(),
            Some(wire::object::Place::Inline(bytes)) => vec![Item::Inline {
                bytes,
                crc64nvme: object
                    .attributes
                    .as_ref()
                    .and_then(|row| crc64nvme(&row.checksums)),
            }],
            Some(wire::object::Place::Extents(list)) => {
                list.extents.into_iter().map(Item::Extent).collect()
            }
            Some(wire::object::Place::Pages(list)) => vec![from_pages(list)],
            Some(wire::object::Place::PartPages(list)) => vec![Item::Pages {
                manifest: list.manifest,
                next: 0,
                pages: list.pages,
                length: None,
            }],
        };
        Self {
            pages,
            domain,
            ahead: in_form(items, object.body.clone(), object.length).into(),
            skip: range.start,
            left: range.end.saturating_sub(range.start),
            after: 0,
            held: None,
        }
    }

    /// Returns the next run, or `None` at the end of the range.
    ///
    /// # Errors
    /// `Unavailable`, or `Protocol` if the manifest is malformed or ends before the range.
    pub(crate) async fn next(&mut self) -> Result<Option<Run>, QueryError> {
        loop {
            if self.left == 0 {
                self.left = std::mem::take(&mut self.after);
            }
            if self.left == 0 {
                return Ok(None);
            }
            let item = self.ahead.pop_front().ok_or(MALFORMED)?;
            if let Some(length) = item.length()
                && length <= self.skip
            {
                self.skip -= length;
                continue;
            }
            match item {
                Item::Inline { bytes, crc64nvme } => {
                    return self.inline(bytes, crc64nvme).map(Some);
                }
                Item::Extent(extent) => return self.extent(&extent).map(Some),
                Item::Encrypted {
                    body,
                    length,
                    stored,
                } => return Ok(Some(self.encrypted(body, length, stored))),
                item => self.unfold(item).await?,
            }
        }
    }

    /// Like [`Layout::next`], but joins neighbouring runs of one chunk, which the parts of an earlier copy have divided.
    /// A cursor uses only one of the two methods.
    pub(crate) async fn next_joined(&mut self) -> Result<Option<Run>, QueryError> {
        let first = match self.held.take() {
            Some(held) => Some(*held),
            None => self.next().await?,
        };
        let Some(Run::Chunk(mut run)) = first else {
            return Ok(first);
        };
        loop {
            match self.next().await? {
                Some(Run::Chunk(next))
                    if next.chunk == run.chunk && next.offset == run.offset + run.length =>
                {
                    run.length += next.length
                }
                other => {
                    self.held = other.map(Box::new);
                    return Ok(Some(Run::Chunk(run)));
                }
            }
        }
    }

    /// Enters an encrypted body of `length` bytes.
    fn encrypted(&mut self, body: Bytes, length: u64, items: Vec<Item>) -> Run {
        let wanted = self.take(length);
        let stored = segments::stored_range(&wanted, length);
        self.after = self.left;
        self.skip = stored.start;
        self.left = stored.end - stored.start;
        self.put_first(items);
        Run::Encrypted(EncryptedRange {
            body,
            wanted,
            stored,
        })
    }

    /// Returns the part of an item of `length` bytes that is in the range, and moves the cursor behind it.
    fn take(&mut self, length: u64) -> Range<u64> {
        let start = std::mem::take(&mut self.skip);
        let end = length.min(start.saturating_add(self.left));
        self.left -= end - start;
        start..end
    }

    fn inline(&mut self, bytes: Bytes, crc64nvme: Option<u64>) -> Result<Run, QueryError> {
        let wanted = self.take(u64::try_from(bytes.len()).map_err(|_| MALFORMED)?);
        let index = |at: u64| usize::try_from(at).map_err(|_| MALFORMED);
        let wanted = index(wanted.start)?..index(wanted.end)?;
        Ok(Run::Inline {
            bytes,
            wanted,
            crc64nvme,
        })
    }

    fn extent(&mut self, extent: &wire::ExtentRead) -> Result<Run, QueryError> {
        let sha256 = extent.sha256.as_ref().try_into().map_err(|_| MALFORMED)?;
        let (offset, length) = (u64::from(extent.offset), u64::from(extent.length));
        let chunk_length = u64::from(extent.chunk_length);
        if offset + length > chunk_length {
            return Err(MALFORMED);
        }
        let wanted = self.take(length);
        Ok(Run::Chunk(ChunkRun {
            chunk: ChunkId {
                domain: self.domain,
                sha256: Sha256(sha256),
            },
            offset: offset + wanted.start,
            length: wanted.end - wanted.start,
            chunk_length,
        }))
    }

    /// Replaces an item by its components.
    async fn unfold(&mut self, item: Item) -> Result<(), QueryError> {
        match item {
            Item::Part(part) => self.put_first(from_part(part)?),
            // All pages have been read.
            Item::Pages { next, pages, .. } if next >= pages => {}
            Item::Pages {
                manifest,
                mut next,
                pages,
                ..
            } => {
                if next == 0 && self.skip > 0 {
                    next = self.pass(&manifest, pages).await?;
                }
                let page = self.pages.read(&manifest, next).await?;
                self.ahead.push_front(Item::Pages {
                    manifest,
                    next: next + 1,
                    pages,
                    length: None,
                });
                let extents = page.extents.into_iter().map(Item::Extent);
                let parts = page.parts.into_iter().map(Item::Part);
                self.put_first(extents.chain(parts).collect());
            }
            leaf => self.ahead.push_front(leaf),
        }
        Ok(())
    }

    /// Puts the components of an item before all other items.
    fn put_first(&mut self, items: Vec<Item>) {
        for item in items.into_iter().rev() {
            self.ahead.push_front(item);
        }
    }

    /// Skips the pages that end before the range, and returns the number of the next one.
    async fn pass(&mut self, manifest: &Bytes, pages: u32) -> Result<u32, QueryError> {
        let skip = self.skip;
        let found = self
            .pages
            .find(manifest, pages, move |end| end.bytes <= skip);
        let (next, start) = found.await?.ok_or(MALFORMED)?;
        self.skip -= start.bytes;
        Ok(next)
    }
}

/// Returns the row of part `number` of a multipart object and its byte range, or `None` if there is no such part.
///
/// The parts of an object are numbered from 1 without gaps, as on AWS. Their rows have the numbers they were uploaded
/// with, which may have gaps.
///
/// # Errors
/// See [`Layout::next`].
#[boxed]
pub async fn find_part(
    pages: &Pages,
    list: &wire::PartPages,
    number: u32,
) -> Result<Option<(Range<u64>, wire::PartRead)>, QueryError> {
    let found = pages.find(&list.manifest, list.pages, move |end| end.parts < number);
    let Some((at, before)) = found.await? else {
        return Ok(None);
    };
    let mut start = before.bytes;
    for (place, part) in (before.parts + 1..).zip(pages.read(&list.manifest, at).await?.parts) {
        let end = start + part.length;
        if place == number {
            return Ok(Some((start..end, part)));
        }
        start = end;
    }
    Ok(None)
}

/// Returns the part of a multipart object that has exactly the bytes of `range`, if there is one.
///
/// # Errors
/// See [`Layout::next`].
#[boxed]
pub async fn part_at(
    pages: &Pages,
    list: &wire::PartPages,
    range: Range<u64>,
) -> Result<Option<wire::PartRead>, QueryError> {
    let first = range.start;
    let found = pages.find(&list.manifest, list.pages, move |end| end.bytes <= first);
    let Some((at, before)) = found.await? else {
        return Ok(None);
    };
    let mut start = before.bytes;
    for part in pages.read(&list.manifest, at).await?.parts {
        if range == (start..start + part.length) {
            return Ok(Some(part));
        }
        start += part.length;
    }
    Ok(None)
}

/// Returns at most `limit` parts of a multipart object after number `after`, and whether there are more. The parts are
/// numbered as in [`find_part`].
///
/// # Errors
/// See [`Layout::next`].
#[boxed]
pub async fn parts_after(
    pages: &Pages,
    list: &wire::PartPages,
    after: u32,
    limit: usize,
) -> Result<(Vec<wire::PartRead>, bool), QueryError> {
    let first = pages.find(&list.manifest, list.pages, move |end| end.parts <= after);
    let Some((first, before)) = first.await? else {
        return Ok((Vec::new(), false));
    };
    let (mut found, mut number) = (Vec::new(), before.parts);
    for at in first..list.pages {
        for part in pages.read(&list.manifest, at).await?.parts {
            number += 1;
            if number <= after {
                continue;
            }
            if found.len() == limit {
                return Ok((found, true));
            }
            found.push(wire::PartRead { number, ..part });
        }
    }
    Ok((found, false))
}

/// Returns the full-object CRC-64/NVME among the checksums of a row.
pub fn crc64nvme(checksums: &[wire::Checksum]) -> Option<u64> {
    let found = checksums
        .iter()
        .find(|sum| sum.algorithm == "crc64nvme" && !sum.composite)?;
    found.value.as_ref().try_into().ok().map(u64::from_be_bytes)
}

fn from_pages(list: wire::Pages) -> Item {
    Item::Pages {
        manifest: list.manifest,
        next: 0,
        pages: list.pages,
        length: Some(list.length),
    }
}

fn from_part(part: wire::PartRead) -> Result<Vec<Item>, QueryError> {
    let crc64nvme = crc64nvme(&part.checksums);
    let items = match part.place.ok_or(MALFORMED)? {
        wire::part_read::Place::Inline(bytes) => vec![Item::Inline { bytes, crc64nvme }],
        wire::part_read::Place::Extents(list) => {
            list.extents.into_iter().map(Item::Extent).collect()
        }
        wire::part_read::Place::Pages(pages) => vec![from_pages(pages)],
    };
    Ok(in_form(items, part.body, part.length))
}

/// Returns the items of a body, which is encrypted if it has an id.
fn in_form(mut items: Vec<Item>, body: Bytes, length: u64) -> Vec<Item> {
    if body.is_empty() {
        return items;
    }
    for item in &mut items {
        if let Item::Inline { crc64nvme, .. } = item {
            // This is the checksum of the body, not of its encrypted form.
            *crc64nvme = None;
        }
    }
    vec![Item::Encrypted {
        body,
        length,
        stored: items,
    }]
}

#[cfg(test)]
mod tests;
