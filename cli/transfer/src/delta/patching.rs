//! Uploads a chunk as a patch of chunks of the old object.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use cairn_cutting::CHUNK_LEN_MAX;
use cairn_cutting::delta::{BlockSums, PatchDraft, PatchSource};
use cairn_model::limits::PATCH_SOURCES_MAX;
use cairn_world::lock;

use super::{
    ATTEMPTS, CHUNK_LEN_MIN, DeltaGuide, Findings, Miss, accepted, fetch_sums, grid_of, has_sums,
    is_worthwhile,
};
use crate::listing::ObjectPiece;
use crate::{HeaderList, ObjectName, TransferRun};

/// Until patches have saved something, the sums may have one part in this many of the length of the content.
const SUMS_SHARE: u64 = 250;
/// The sums of old chunks that are further than this many chunks from the latest request are forgotten.
const CACHE_REACH: usize = 64;

/// The sums of an old chunk. One worker asks for them, and the others wait.
type SharedSums = Arc<OnceLock<Result<BlockSums, Miss>>>;

#[derive(Default)]
struct SumsCache {
    by_index: BTreeMap<usize, SharedSums>,
    /// The length of all sums that were requested.
    spent: u64,
}

/// Makes the patches of one upload.
pub(crate) struct ChunkPatcher<'a> {
    run: &'a TransferRun<'a>,
    object: &'a ObjectName,
    old: &'a [ObjectPiece],
    /// The expected length of the new content.
    size: u64,
    /// The headers that name the target.
    headers: HeaderList,
    guide: DeltaGuide,
    cache: Mutex<SumsCache>,
    /// The bytes of chunks that did not have to travel.
    saved: AtomicU64,
    /// The gateway builds a chunk in its memory, so long chunks take turns.
    long_chunk_turn: Mutex<()>,
}

impl<'a> ChunkPatcher<'a> {
    /// `old` are the pieces of `object`, which is the base or the replaced object. `whole_size` is `None` for a long stream.
    pub(crate) fn new(
        run: &'a TransferRun<'a>,
        object: &'a ObjectName,
        old: &'a [ObjectPiece],
        whole_size: Option<u64>,
        headers: HeaderList,
    ) -> Self {
        let old_size = old.last().map_or(0, |piece| piece.offset + piece.length);
        Self {
            run,
            object,
            old,
            // A stream is assumed to be as long as the object that it replaces.
            size: whole_size.unwrap_or(old_size),
            headers,
            guide: DeltaGuide::new(old_size, whole_size),
            cache: Mutex::default(),
            saved: AtomicU64::new(0),
            long_chunk_turn: Mutex::default(),
        }
    }

    /// Notes a chunk that the old object has too.
    pub(crate) fn note_unchanged(&self, offset: u64, old_offset: u64) {
        self.guide.note_unchanged(offset, old_offset);
    }

    /// Whether any chunk has travelled as a patch.
    pub(crate) fn has_saved(&self) -> bool {
        self.saved.load(Ordering::Relaxed) > 0
    }

    /// Tries to store a chunk by a patch. Returns whether the store has the chunk now.
    pub(crate) fn store(&self, piece: &ObjectPiece, bytes: &[u8]) -> bool {
        !self.old.is_empty()
            && piece.length >= CHUNK_LEN_MIN
            && self.guide.attempt(|| self.send(piece, bytes)).is_some()
    }

    fn send(&self, piece: &ObjectPiece, bytes: &[u8]) -> Result<(), Miss> {
        let mut draft = PatchDraft::new(bytes);
        self.guide.search(piece.offset, |shift| {
            self.compare(&mut draft, piece.offset as i64 + shift, piece.length)
        })?;
        let patch = draft.finish();
        if !is_worthwhile(patch.body.len(), bytes.len()) {
            return Err(Miss::Different);
        }
        let sources = patch.sources.iter().filter_map(|id| self.old.get(*id));
        let first = sources.clone().map(|source| source.offset).min();
        let mut headers = self.object.as_base(None, first.unwrap_or(0));
        headers.extend(self.headers.clone());
        headers.insert("x-chunk-size".into(), piece.length.to_string());
        let hashes: Vec<_> = sources.map(|source| source.sha256.as_str()).collect();
        let path = format!("/cas/chunks/{}?patch={}", piece.sha256, hashes.join("%2C"));
        let _turn = (bytes.len() > CHUNK_LEN_MAX).then(|| lock(&self.long_chunk_turn));
        let store = self.run.store;
        let answer = store.send_at_most(ATTEMPTS, "PUT", &path, &headers, &patch.body);
        let sent = patch.body.len() as u64;
        self.run.progress.add(0, sent);
        accepted(answer)?;
        self.saved.fetch_add(piece.length - sent, Ordering::Relaxed);
        Ok(())
    }

    /// Compares a chunk with the old chunks that overlap it if it begins at `start` in the old object.
    fn compare(
        &self,
        draft: &mut PatchDraft<'_>,
        start: i64,
        length: u64,
    ) -> Result<Findings, Miss> {
        let ends_before = |piece: &ObjectPiece| (piece.offset + piece.length) as i64 <= start;
        let first = self.old.partition_point(ends_before);
        let overlapping = (first..)
            .zip(self.old.get(first..).unwrap_or_default())
            .take_while(|(_, piece)| (piece.offset as i64) < start + length as i64)
            .filter(|(_, piece)| has_sums(piece))
            .take(PATCH_SOURCES_MAX);
        let shared: Vec<_> = overlapping
            .filter_map(|(id, piece)| Some((id, piece, self.reserve_sums(id, piece)?)))
            .collect();
        let mut sources = Vec::new();
        for (id, piece, sums) in &shared {
            let base = self.object.as_base(None, piece.offset);
            match sums.get_or_init(|| fetch_sums(self.run, piece, &base)) {
                Ok(sums) => sources.push(PatchSource {
                    id: *id,
                    sums,
                    origin: piece.offset as i64 - start,
                }),
                Err(Miss::Different) => {}
                Err(miss) => return Err(*miss),
            }
        }
        Ok(Findings {
            displacements: draft.take_from(&sources),
            missing: draft.gaps().iter().map(Range::len).sum(),
        })
    }

    /// Returns the place for the sums of an old chunk, or `None` if they would cost too much.
    fn reserve_sums(&self, index: usize, piece: &ObjectPiece) -> Option<SharedSums> {
        let mut cache = lock(&self.cache);
        if !cache.by_index.contains_key(&index) {
            let cost = grid_of(piece)?.sums_len(piece.length as usize) as u64;
            if cache.spent + cost > self.size / SUMS_SHARE + self.saved.load(Ordering::Relaxed) {
                return None;
            }
            cache.spent += cost;
            cache
                .by_index
                .retain(|other, _| other.abs_diff(index) <= CACHE_REACH);
        }
        Some(Arc::clone(cache.by_index.entry(index).or_default()))
    }
}
