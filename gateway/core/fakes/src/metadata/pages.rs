//! Writes the pages of manifests without an upload.

use bytes::Bytes;
use cairn_state::keyspace::manifest::{PageKey, PagePart, PageRow};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::content::Place as Written;
use cairn_wire::metadata::part_read::Place as Read;

use super::FakeMetadata;

/// The number of parts on a page. It is lower than in the product, so that short lists have several
/// pages.
const PARTS_PER_PAGE: usize = 2;

impl FakeMetadata {
    /// Writes pages of extents.
    pub fn put_pages(&self, manifest: &Bytes, pages: Vec<Vec<wire::ExtentRead>>) {
        for (page, extents) in (0..).zip(pages) {
            let extents = extents.into_iter().map(write).collect();
            self.put_page(manifest, page, extents, Vec::new());
        }
    }

    /// Writes pages of parts and returns how many there are.
    pub fn put_part_list(&self, manifest: &Bytes, parts: Vec<wire::PartRead>) -> u32 {
        let parts: Vec<PagePart> = parts.into_iter().map(part).collect();
        let mut pages = 0;
        for parts in parts.chunks(PARTS_PER_PAGE) {
            self.put_page(manifest, pages, Vec::new(), parts.to_vec());
            pages += 1;
        }
        pages
    }

    fn put_page(
        &self,
        manifest: &Bytes,
        page: u32,
        extents: Vec<wire::ExtentWrite>,
        parts: Vec<PagePart>,
    ) {
        let manifest = manifest.as_ref().try_into().unwrap();
        self.put_row(&PageKey { manifest, page }, &PageRow { extents, parts });
    }
}

fn part(part: wire::PartRead) -> PagePart {
    let place = match part.place.unwrap() {
        Read::Inline(bytes) => Written::Inline(bytes),
        Read::Extents(list) => Written::Extents(wire::Extents {
            manifest: Bytes::new(),
            extents: list.extents.into_iter().map(write).collect(),
        }),
        Read::Pages(pages) => Written::Pages(pages),
    };
    PagePart {
        number: part.number,
        length: part.length,
        content: Some(wire::Content {
            place: Some(place),
            body: part.body,
            ..Default::default()
        }),
        checksums: part.checksums,
        etag: part.etag,
    }
}

fn write(read: wire::ExtentRead) -> wire::ExtentWrite {
    wire::ExtentWrite {
        sha256: read.sha256,
        incarnation: read.incarnation,
        chunk_length: read.chunk_length,
        offset: read.offset,
        length: read.length,
        coding: read.coding,
        ..Default::default()
    }
}
