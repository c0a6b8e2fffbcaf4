//! Counts what each row refers to, and follows manifests down to the chunks.

use std::ops::Bound;

use bytes::Bytes;
use cairn_keyspace::KeyKind;
use cairn_keyspace::annotation::AnnotationKey;
use cairn_keyspace::bucket::BucketKey;
use cairn_keyspace::chunk::ChunkKey;
use cairn_keyspace::chunk_index::IncarnationKey;
use cairn_keyspace::condemned::CondemnedKey;
use cairn_keyspace::lease::{LeaseKey, TargetLeaseKey};
use cairn_keyspace::manifest::{ManifestKey, PageKey, ReleaseKey};
use cairn_keyspace::object::{InlineKey, ObjectKey, ObjectRow};
use cairn_keyspace::round::{KeptKey, QueuedKey};
use cairn_keyspace::session::StagedKey;
use cairn_keyspace::upload::{DeadUploadKey, PartKey, UploadKey};
use cairn_keyspace::version::VersionKey;
use cairn_model::{ChunkId, DomainId, Incarnation, Sha256};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::Content;
use cairn_wire::metadata::content::Place;

use super::tally::{Item, Share};
use super::{Audit, Discrepancy, Fault, decode, get};

/// Consecutive pages of one manifest.
#[derive(Debug)]
pub(super) struct Run {
    manifest: [u8; 16],
    first: u32,
    end: u32,
}

impl Audit {
    /// Counts the references of a row that names manifests.
    pub(super) fn count_references(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        match kind {
            ObjectKey::PREFIX => {
                let (key, row) = decode::<ObjectKey>(key, value)?;
                self.count_usage(view, key.bucket, &key.key, &row, true)?;
                self.count_object(view, key.bucket, &row)
            }
            VersionKey::PREFIX => {
                let (key, row) = decode::<VersionKey>(key, value)?;
                self.count_usage(view, key.bucket, &key.key, &row, false)?;
                self.count_object(view, key.bucket, &row)
            }
            UploadKey::PREFIX => {
                let (key, row) = decode::<UploadKey>(key, value)?;
                let bytes = self.count_parts(view, row.domain, key.upload)?;
                if row.counted_bytes.is_some() {
                    self.count_open_upload(view, key.bucket, row.domain, bytes)?;
                }
                Ok(())
            }
            DeadUploadKey::PREFIX => {
                let (key, row) = decode::<DeadUploadKey>(key, value)?;
                self.count_parts(view, row.domain, key.0).map(drop)
            }
            StagedKey::PREFIX => {
                let (key, row) = decode::<StagedKey>(key, value)?;
                self.count_pages(view, row.domain, key.manifest, 0..row.pages, None)
            }
            AnnotationKey::PREFIX => {
                let (_, row) = decode::<AnnotationKey>(key, value)?;
                self.count_content(view, row.domain, row.content.as_ref(), None)
            }
            QueuedKey::PREFIX => {
                let (_, row) = decode::<QueuedKey>(key, value)?;
                self.count_content(view, row.domain, row.attached.as_ref(), None)
            }
            KeptKey::PREFIX => {
                let (_, row) = decode::<KeptKey>(key, value)?;
                if !row.annotations.is_empty() {
                    self.count_held(view, stamp(&row.annotations)?)?;
                }
                self.count_content(view, row.domain, row.content.as_ref(), None)
            }
            ReleaseKey::PREFIX => {
                let (key, row) = decode::<ReleaseKey>(key, value)?;
                if row.annotations {
                    return self.count_held(view, key.manifest).map(drop);
                }
                self.count_pages(view, row.domain, key.manifest, row.next..row.pages, None)
            }
            _ => Ok(()),
        }
    }

    /// Counts the references of a version.
    fn count_object(&mut self, view: &dyn View, bucket: u64, row: &ObjectRow) -> Result<(), Fault> {
        if let Some(InlineKey(version)) = row.inline()? {
            self.tally.count(Item::Inline(version));
        }
        let Some(domain) = self.domain_of(view, bucket)? else {
            return Ok(());
        };
        self.count_content(view, domain, row.content.as_ref(), None)?;
        match &row.annotations {
            Some(all) => self.count_annotations(view, all),
            None => Ok(()),
        }
    }

    /// Notes what a row records, and counts the references of rows without manifests.
    pub(super) fn record_row(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        match kind {
            PartKey::PREFIX => {
                let PartKey { upload, number } = PartKey::decode(key)?;
                self.tally.record(Item::Part { upload, number }, 1);
            }
            InlineKey::PREFIX => {
                let (InlineKey(version), _) = decode::<InlineKey>(key, value)?;
                self.tally.record(Item::Inline(version), 1);
            }
            AnnotationKey::PREFIX => {
                let AnnotationKey { manifest, .. } = AnnotationKey::decode(key)?;
                self.tally.record(Item::Annotations(manifest), 1);
            }
            PageKey::PREFIX => self.extend_run(PageKey::decode(key)?),
            LeaseKey::PREFIX => self.tally.count(Item::Chunk(LeaseKey::decode(key)?.0)),
            TargetLeaseKey::PREFIX => self
                .tally
                .count(Item::Chunk(TargetLeaseKey::decode(key)?.chunk)),
            ChunkKey::PREFIX => {
                let (ChunkKey(chunk), row) = decode::<ChunkKey>(key, value)?;
                self.tally.record(Item::Chunk(chunk), row.refs);
                self.count_leased(chunk.domain.0, row.leased_bytes());
                self.count_indexed(chunk, &row)?;
                if row.refs == 0 {
                    let incarnation = stamp_of(&row.incarnation)?;
                    self.tally.count(Item::Condemned(chunk, incarnation));
                }
            }
            IncarnationKey::PREFIX => self
                .tally
                .record(Item::Indexed(IncarnationKey::decode(key)?), 1),
            ManifestKey::PREFIX => {
                let (ManifestKey(manifest), row) = decode::<ManifestKey>(key, value)?;
                self.shared.record(&mut self.tally, manifest, &row);
            }
            CondemnedKey::PREFIX => {
                let key = CondemnedKey::decode(key)?;
                // No other row mentions an incarnation that is not the current one.
                let row = get(view, &ChunkKey(key.chunk))?;
                if let Some(row) = row.filter(|row| row.refs == 0)
                    && stamp_of(&row.incarnation)? == key.incarnation
                {
                    let condemned = Item::Condemned(key.chunk, key.incarnation);
                    self.tally.record(condemned, 1);
                }
            }
            _ => self.record_usage(view, kind, key, value)?,
        }
        Ok(())
    }

    /// Records the consecutive pages that were read last.
    pub(super) fn end_run(&mut self) {
        if let Some(run) = self.run.take() {
            let Run {
                manifest,
                first,
                end,
            } = run;
            let pages = Item::Pages {
                manifest,
                first,
                end,
            };
            self.tally.record(pages, 1);
        }
    }

    fn extend_run(&mut self, key: PageKey) {
        let end = key.page.saturating_add(1);
        match &mut self.run {
            Some(run) if run.manifest == key.manifest && run.end == key.page => run.end = end,
            _ => {
                self.end_run();
                self.run = Some(Run {
                    manifest: key.manifest,
                    first: key.page,
                    end,
                });
            }
        }
    }

    /// The domain of a bucket. `None` if the bucket does not exist, which is reported once.
    fn domain_of(&mut self, view: &dyn View, id: u64) -> Result<Option<u64>, Fault> {
        if let Some((last, domain)) = self.bucket
            && last == id
        {
            return Ok(domain);
        }
        let domain = get(view, &BucketKey(id))?.map(|bucket| bucket.domain);
        self.bucket = Some((id, domain));
        if domain.is_none() {
            self.wrong(Discrepancy::NoBucket { id });
        }
        Ok(domain)
    }

    /// Counts the parts of an upload, and returns their length.
    fn count_parts(
        &mut self,
        view: &dyn View,
        domain: u64,
        upload: [u8; 16],
    ) -> Result<u64, Fault> {
        let mut bytes = 0_u64;
        let prefix = PartKey::of(upload);
        let end = prefix_end(&prefix);
        let parts = view.scan(Bound::Included(&prefix), end.as_ref().map(Vec::as_slice));
        for part in parts {
            let (key, value) = part?;
            self.read += 1;
            match self.count_part(view, domain, &key, &value) {
                Ok(length) => bytes = bytes.saturating_add(length),
                Err(Fault::Unreadable) => self.wrong(Discrepancy::Unreadable { key }),
                Err(fault) => return Err(fault),
            }
        }
        Ok(bytes)
    }

    fn count_part(
        &mut self,
        view: &dyn View,
        domain: u64,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<u64, Fault> {
        let PartKey { upload, number } = PartKey::decode(key)?;
        self.tally.count(Item::Part { upload, number });
        let row = PartKey::decode_row(value)?;
        self.count_content(view, domain, row.content.as_ref(), None)?;
        Ok(row.length)
    }

    /// Counts the references of an object, a part or an annotation.
    fn count_content(
        &mut self,
        view: &dyn View,
        domain: u64,
        content: Option<&Content>,
        outer: Option<Share>,
    ) -> Result<(), Fault> {
        let (manifest, pages) = match content.and_then(|content| content.place.as_ref()) {
            None | Some(Place::Inline(_)) => return Ok(()),
            Some(Place::Extents(list)) => {
                let manifest = stamp(&list.manifest)?;
                if let Some(share) = self.share_of(view, manifest, outer)? {
                    for extent in &list.extents {
                        self.count_chunk(domain, &extent.sha256, share)?;
                    }
                }
                return Ok(());
            }
            Some(Place::Pages(pages)) => (&pages.manifest, pages.pages),
            Some(Place::PartPages(pages)) => (&pages.manifest, pages.pages),
        };
        self.count_pages(view, domain, stamp(manifest)?, 0..pages, outer)
    }

    /// The share of a manifest's references that the current row counts. Content in a page has that of the `outer`
    /// manifest, since copies share only that one.
    fn share_of(
        &mut self,
        view: &dyn View,
        manifest: [u8; 16],
        outer: Option<Share>,
    ) -> Result<Option<Share>, Fault> {
        match outer {
            Some(_) => Ok(outer),
            None => self.shared.count(view, &mut self.tally, manifest),
        }
    }

    fn count_pages(
        &mut self,
        view: &dyn View,
        domain: u64,
        manifest: [u8; 16],
        pages: std::ops::Range<u32>,
        outer: Option<Share>,
    ) -> Result<(), Fault> {
        let share = self.share_of(view, manifest, outer)?;
        let Some(share) = share.filter(|_| !pages.is_empty()) else {
            return Ok(());
        };
        let (first, end) = (pages.start, pages.end);
        let item = Item::Pages {
            manifest,
            first,
            end,
        };
        self.tally.count_share(item, 1, share);
        let key = |page| PageKey { manifest, page }.encode();
        let (first, end) = (key(first), key(end));
        for page in view.scan(Bound::Included(&first), Bound::Excluded(&end)) {
            let (key, value) = page?;
            self.read += 1;
            match self.count_page(view, domain, &value, share, outer.is_some()) {
                Ok(()) => {}
                Err(Fault::Unreadable) => self.wrong_once(Discrepancy::Unreadable { key }),
                Err(fault) => return Err(fault),
            }
        }
        Ok(())
    }

    fn count_page(
        &mut self,
        view: &dyn View,
        domain: u64,
        value: &Bytes,
        share: Share,
        nested: bool,
    ) -> Result<(), Fault> {
        let row = PageKey::decode_row(value)?;
        for extent in &row.extents {
            self.count_chunk(domain, &extent.sha256, share)?;
        }
        for part in &row.parts {
            if nested {
                return Err(Fault::Unreadable); // a part does not consist of parts
            }
            self.count_content(view, domain, part.content.as_ref(), Some(share))?;
        }
        Ok(())
    }

    fn count_chunk(&mut self, domain: u64, sha256: &[u8], share: Share) -> Result<(), Fault> {
        let chunk = ChunkId {
            domain: DomainId(domain),
            sha256: Sha256(sha256.try_into().map_err(|_| Fault::Unreadable)?),
        };
        self.tally.count_share(Item::Chunk(chunk), 1, share);
        Ok(())
    }
}

pub(super) fn stamp(bytes: &[u8]) -> Result<[u8; 16], Fault> {
    bytes.try_into().map_err(|_| Fault::Unreadable)
}

pub(super) fn stamp_of(bytes: &[u8]) -> Result<Incarnation, Fault> {
    Incarnation::from_bytes(bytes).ok_or(Fault::Unreadable)
}
