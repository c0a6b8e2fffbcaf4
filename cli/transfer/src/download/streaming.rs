//! Reads an object through S3 from its start to its end, and verifies it once.
//!
//! A download with nothing to reuse takes this way, because SHA-256 would cost both sides more than the transfer itself.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use cairn_model::limits::MIB;

use super::Download;
use crate::files::{self, about};
use crate::head::{CheckedPart, ObjectHead, PartChecks};
use crate::listing::ObjectPiece;
use crate::{Result, workers};

/// The length of a request. Each worker holds one range in memory.
const RANGE_LEN: u64 = 4 * MIB;
/// Repeated chunks are worth reusing if they are more than one part in this many of the object.
const REPEATS_SHARE: u64 = 100;

impl Download<'_> {
    /// Whether a stream of the listed chunks can be verified, and would not repeat many of them.
    pub(super) fn suits_streaming(&self) -> bool {
        let pieces = &self.chunks.pieces;
        let has_ranges = pieces.iter().any(|piece| piece.chunk_offset.is_some());
        let mut seen = BTreeSet::new();
        let repeated = pieces.iter().filter(|piece| !seen.insert(&piece.sha256));
        repeated.map(|piece| piece.length).sum::<u64>() <= self.head.size / REPEATS_SHARE
            && (self.chunks.crc64nvme.is_some() || !has_ranges)
    }

    /// Streams an object with listed chunks to a partial file. After damage on the way, or after an overwrite, the chunks
    /// can still complete the file.
    pub(super) fn stream_or_mend(&self, partial: &File, target: &Path) -> Result<()> {
        let mut counted = 0;
        let streamed = self.in_ranges(|offset, bytes| {
            counted += bytes.len() as u64;
            files::write_behind(partial, offset, bytes).map_err(about(target))
        });
        match streamed {
            Err(error) if matches!(error.what.as_str(), "BadDigest" | "PreconditionFailed") => {
                self.run.progress.take_back(counted);
                self.in_chunks(partial, true, None, target)
            }
            outcome => outcome,
        }
    }

    /// Passes all ranges to `write`, in their order and with their offsets. Only success shows that the bytes were right.
    pub(super) fn in_ranges(&self, mut write: impl FnMut(u64, &[u8]) -> Result<()>) -> Result<()> {
        let parts = self.checked_parts()?;
        if !parts.iter().all(CheckedPart::is_checked) {
            self.run.progress.explain(
                self.object,
                "its bytes are not checked, because the store shows no checksum",
            );
        }
        let mut checks = PartChecks::new(&parts);
        let read = |index: u64| {
            let offset = index * RANGE_LEN;
            let bytes = self.read_range(offset, RANGE_LEN.min(self.head.size - offset))?;
            self.run.progress.add(0, bytes.len() as u64);
            Ok((offset, bytes))
        };
        let count = self.head.size.div_ceil(RANGE_LEN);
        workers::in_order(count, read, |(offset, bytes)| {
            checks.update(&bytes)?;
            self.run.progress.add(bytes.len() as u64, 0);
            write(offset, &bytes)
        })
    }

    /// Returns the cheapest checksums that cover the object.
    fn checked_parts(&self) -> Result<Vec<CheckedPart>> {
        if let Some(crc) = &self.chunks.crc64nvme {
            return Ok(vec![CheckedPart {
                size: self.head.size,
                checksum: Some(crc.clone()),
            }]);
        }
        let heads = self.run.checked_parts(self.object, &self.head);
        let of_s3: Result<Vec<_>> = heads.map(|heads| match heads.as_slice() {
            [] => vec![self.head.as_part()],
            heads => heads.iter().map(ObjectHead::as_part).collect(),
        });
        let is_complete = |parts: &Vec<CheckedPart>| parts.iter().all(CheckedPart::is_checked);
        if self.chunks.pieces.is_empty() || of_s3.as_ref().is_ok_and(is_complete) {
            return of_s3;
        }
        Ok(self
            .chunks
            .pieces
            .iter()
            .map(ObjectPiece::as_part)
            .collect())
    }

    /// Reads a range. After an overwrite, a bucket with versioning still has it under the ID of the version. That ID needs
    /// another permission, so the first request does not name it.
    fn read_range(&self, offset: u64, length: u64) -> Result<Vec<u8>> {
        let read = self.run.range(self.object, &self.head, offset, length);
        match (read, self.head.headers.get("x-amz-version-id")) {
            (Err(error), Some(id)) if error.what == "PreconditionFailed" => {
                let path = self.object.path_of_version(Some(id));
                let read = self.run.range_at(&path, &self.head, offset, length);
                read.or(Err(error))
            }
            (read, _) => read,
        }
    }
}
