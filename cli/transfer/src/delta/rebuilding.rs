//! Downloads a chunk by taking its unchanged blocks from the old file, and reading only the other ranges.

use std::ops::Range;

use cairn_cutting::delta::ChunkDraft;

use super::{
    ATTEMPTS, CHUNK_LEN_MIN, DeltaGuide, Findings, Miss, fetch_sums, has_sums, is_worthwhile,
};
use crate::files::{self, OpenFile};
use crate::head::ObjectHead;
use crate::listing::ObjectPiece;
use crate::store::sha256;
use crate::{HeaderList, ObjectName, TransferRun};

/// The ranges of one request. Their header stays below the 8 KiB that proxies allow.
const RANGES_MAX: usize = 200;

/// Rebuilds the chunks of one download.
pub(crate) struct ChunkRebuilder<'a> {
    run: &'a TransferRun<'a>,
    object: &'a ObjectName,
    head: &'a ObjectHead,
    old: &'a OpenFile<'a>,
    guide: DeltaGuide,
}

impl<'a> ChunkRebuilder<'a> {
    pub(crate) fn new(
        run: &'a TransferRun<'a>,
        object: &'a ObjectName,
        head: &'a ObjectHead,
        old: &'a OpenFile<'a>,
    ) -> Self {
        Self {
            run,
            object,
            head,
            old,
            guide: DeltaGuide::new(old.size(), Some(head.size)),
        }
    }

    /// Notes a chunk that the old file has too.
    pub(crate) fn note_unchanged(&self, offset: u64, old_offset: u64) {
        self.guide.note_unchanged(offset, old_offset);
    }

    /// Returns the verified chunk of a piece, if the old file has enough of it. `base` allows the use of the chunk.
    pub(crate) fn rebuild(&self, piece: &ObjectPiece, base: &HeaderList) -> Option<Vec<u8>> {
        if !has_sums(piece) || self.old.size() < CHUNK_LEN_MIN {
            return None;
        }
        self.guide.attempt(|| self.assemble(piece, base))
    }

    fn assemble(&self, piece: &ObjectPiece, base: &HeaderList) -> Result<Vec<u8>, Miss> {
        let sums = fetch_sums(self.run, piece, base)?;
        let mut draft = ChunkDraft::new(&sums);
        let missing = |draft: &ChunkDraft<'_>| draft.gaps().iter().map(Range::len).sum::<usize>();
        self.guide.search(piece.offset, |shift| {
            let expected = piece.offset as i64 + shift;
            let within_file = |offset: i64| offset.clamp(0, self.old.size() as i64);
            let (start, end) = (
                within_file(expected),
                within_file(expected + piece.length as i64),
            );
            let old = files::read(&self.old.file, start as u64, (end - start) as u64);
            Ok(Findings {
                displacements: draft.take_from(&old.unwrap_or_default(), expected - start),
                missing: missing(&draft),
            })
        })?;
        if !is_worthwhile(missing(&draft), piece.length as usize) {
            return Err(Miss::Different);
        }
        for gaps in draft.gaps().chunks(RANGES_MAX) {
            // A proxy that ignores several ranges sends the whole object instead, which must not happen for each chunk.
            let body = self.read(piece, base, gaps).ok_or(Miss::Unsupported)?;
            let parts = split_parts(&body, gaps).ok_or(Miss::Unsupported)?;
            for (gap, bytes) in gaps.iter().zip(parts) {
                draft.fill(gap.start, bytes);
            }
        }
        let chunk = draft.finish();
        if sha256(&chunk) == piece.sha256 {
            Ok(chunk)
        } else {
            Err(Miss::Different)
        }
    }

    /// Reads ranges of a chunk, and returns the body of the response. Only S3 serves several ranges at once.
    fn read(
        &self,
        piece: &ObjectPiece,
        base: &HeaderList,
        gaps: &[Range<usize>],
    ) -> Option<Vec<u8>> {
        let store = self.run.store;
        let (path, mut headers, offset) = if gaps.len() == 1 {
            (format!("/cas/chunks/{}", piece.sha256), base.clone(), 0)
        } else {
            let headers = HeaderList::from([
                ("accept".into(), "multipart/byteranges".into()),
                ("if-match".into(), format!("\"{}\"", self.head.etag)),
            ]);
            (store.path_to_read(self.object), headers, piece.offset)
        };
        let spell = |gap: &Range<usize>| {
            format!(
                "{}-{}",
                offset + gap.start as u64,
                offset + gap.end as u64 - 1
            )
        };
        let ranges: Vec<_> = gaps.iter().map(spell).collect();
        headers.insert("range".into(), format!("bytes={}", ranges.join(",")));
        let answer = store
            .send_at_most(ATTEMPTS, "GET", &path, &headers, &[])
            .ok()?;
        self.run.progress.add(0, answer.body.len() as u64);
        (answer.status == 206).then_some(answer.body)
    }
}

/// Returns the bytes of each range in a response. The store keeps the order of the request, and the SHA-256 of the chunk
/// shows any mistake, so the headers of the parts are skipped unread.
fn split_parts<'b>(mut body: &'b [u8], ranges: &[Range<usize>]) -> Option<Vec<&'b [u8]>> {
    const END_OF_HEADERS: &[u8] = b"\r\n\r\n";
    if let [only] = ranges {
        return (body.len() == only.len()).then(|| vec![body]);
    }
    let mut parts = Vec::new();
    for range in ranges {
        let mut windows = body.windows(END_OF_HEADERS.len());
        let start = windows.position(|window| window == END_OF_HEADERS)? + END_OF_HEADERS.len();
        let (part, rest) = body.get(start..)?.split_at_checked(range.len())?;
        parts.push(part);
        body = rest;
    }
    Some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_may_contain_what_looks_like_their_frame() {
        let body = b"\r\n--b\r\nContent-Range: bytes 0-4/20\r\n\r\n\r\n\r\nx\r\n--b\r\nContent-Range: bytes 9-11/20\r\n\r\n--b\r\n--b--\r\n";
        let parts = split_parts(body, &[0..5, 9..12]).unwrap();
        assert_eq!(parts, [&b"\r\n\r\nx"[..], b"--b"]);
        assert!(split_parts(body, &[0..5, 9..12, 15..16]).is_none());
    }
}
