//! Cuts the rows into pieces, and uploads the pieces that the target lacks.
//!
//! The keys decide where a piece ends, so a change affects only the pieces around it. A piece is named by its content, so an
//! unchanged piece is not sent again. Its first copy is read back, because a restore needs every piece.
//!
//! One replaced object in a hundred would change most pieces with the contents of small objects. Such a piece is therefore
//! divided into parts of about nine rows. Readers see each part as an ordinary piece.

use std::sync::Arc;

use bytes::{BufMut as _, Bytes};
use cairn_digest::Crc64;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::object::InlineKey;

use crate::context::CONTENT_LEN_MAX;
use crate::names::{self, PieceId};
use crate::run::Run;
use crate::tasks::{Each, Tasks};
use crate::{ArchiveError, ErrorKind, Fault, sealed, tuning};

/// Leaves room for the other rows of the piece.
const ROW_LEN_MAX: usize = CONTENT_LEN_MAX / 2;
/// The length of a piece's kind and ID in a list.
pub(crate) const REFERENCE_LEN: usize = 17;
/// The IDs that are tried for one piece.
const IDS_MAX: usize = 16;

pub(crate) struct RowWriter {
    run: Arc<Run>,
    last_key: Bytes,
    piece: Vec<u8>,
    /// Where the finished parts of the piece end.
    part_ends: Vec<usize>,
    /// The rows after the last of those parts.
    part_rows: usize,
    /// The contents of small objects so far.
    inline_rows: u64,
    list: Vec<u8>,
    lists: Vec<PieceId>,
    /// Each returns the kind of its rows, and the IDs of its piece or of the parts.
    uploads: Tasks<(u8, Vec<PieceId>)>,
}

fn hash_of(key: &[u8]) -> u64 {
    let mut hash = Crc64::new();
    hash.update(key);
    // A CRC is linear, which would make the boundaries among counters regular.
    hash.finish().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
}

/// Whether a piece ends after a row. A longer row is more likely to end it.
fn is_boundary(hash: u64, row_len: usize, piece_len: usize, usual: usize) -> bool {
    piece_len >= 4 * usual || (piece_len >= usual / 4 && hash % (usual as u64) < row_len as u64)
}

/// Stores the parts of a piece. If the target has the undivided piece, such as from release 0.4.0, that piece is used.
async fn store_parts(
    run: Arc<Run>,
    piece: Bytes,
    ends: Vec<usize>,
) -> Result<Vec<PieceId>, ArchiveError> {
    let context = &run.context;
    let first_copy = || {
        let [first, _] = names::copies(&context.keys.piece_id(context.id, &piece).stem());
        first
    };
    if ends.is_empty() || context.files.length(&first_copy()).await?.is_some() {
        return Ok(vec![store(&run, piece).await?]);
    }
    let (mut parts, mut start) = (Vec::new(), 0);
    for end in ends.into_iter().chain([piece.len()]) {
        parts.extend((start < end).then(|| piece.slice(start..end)));
        start = end;
    }
    let mut uploads = Each::new(parts, tuning::PARTS, move |part: Bytes| {
        let run = Arc::clone(&run);
        async move { store(&run, part).await }
    });
    let mut ids = Vec::new();
    while let Some(id) = uploads.next().await? {
        ids.push(id);
    }
    Ok(ids)
}

/// Stores a piece. It gets another ID if the target does not replace a damaged file.
async fn store(run: &Run, plain: Bytes) -> Result<PieceId, ArchiveError> {
    let context = &run.context;
    let mut id = context.keys.piece_id(context.id, &plain);
    let frame = zstd::bulk::compress(&plain, 3);
    let frame = frame.map_err(|error| ArchiveError::invalid("Zstandard", error))?;
    let content = [&(plain.len() as u32).to_be_bytes()[..], &frame].concat();
    drop((plain, frame));
    for _ in 0..IDS_MAX {
        if store_copies(run, id, &content).await? {
            return Ok(id);
        }
        id = context.keys.spare_piece_id(id);
    }
    Err(context.damage(&id.stem(), "the target does not return what was written"))
}

/// Returns whether the copies can be relied on.
async fn store_copies(run: &Run, id: PieceId, content: &[u8]) -> Result<bool, ArchiveError> {
    let (context, len) = (&run.context, content.len() + sealed::OVERHEAD);
    let copies = names::copies(&id.stem());
    let [first, _] = &copies;
    // A new piece is missing too, so this fault is not noted.
    let fault = context.fresh(context.id).read_sealed(first).await?.err();
    for name in copies {
        if fault.is_none() && context.files.length(&name).await? == Some(len as u64) {
            continue;
        }
        run.pace(len).await;
        let written = match run.write(&name, context.seal(&name, content)?).await {
            Ok(()) if fault == Some(Fault::Missing) => continue,
            Err(error) if error.kind() != ErrorKind::Refused => return Err(error),
            written => written,
        };
        match context.read_sealed(&name).await? {
            Ok(_) => {}
            Err(Fault::Damaged) => return Ok(false),
            Err(Fault::Missing) => return written.map(|()| false),
        }
    }
    Ok(true)
}

impl RowWriter {
    pub(crate) fn new(run: &Arc<Run>) -> Self {
        Self {
            run: Arc::clone(run),
            last_key: Bytes::new(),
            piece: Vec::new(),
            part_ends: Vec::new(),
            part_rows: 0,
            inline_rows: 0,
            list: Vec::new(),
            lists: Vec::new(),
            uploads: Tasks::new(),
        }
    }

    pub(crate) async fn push(&mut self, key: &Bytes, value: &[u8]) -> Result<(), ArchiveError> {
        let row_len = 8 + key.len() + value.len();
        if *key <= self.last_key || row_len > ROW_LEN_MAX {
            let why = "a row is out of order or too long";
            return Err(ArchiveError::invalid("backup", why));
        }
        if key.first() != self.last_key.first() {
            self.end_piece().await?;
        }
        self.last_key = key.clone();
        self.piece.put_u32(key.len() as u32);
        self.piece.put_u32(value.len() as u32);
        self.piece.extend_from_slice(key);
        self.piece.extend_from_slice(value);
        let (hash, usual) = (hash_of(key), self.run.context.tuning.piece_len);
        if key.first() == Some(&InlineKey::PREFIX) {
            self.count_inline_row(hash);
        }
        if is_boundary(hash, row_len, self.piece.len(), usual) {
            self.end_piece().await?;
        }
        Ok(())
    }

    /// Counts the row that was just added, and ends its part if the hash of its key says so.
    fn count_inline_row(&mut self, hash: u64) {
        self.inline_rows += 1;
        self.part_rows += 1;
        let part_len = self.piece.len() - self.part_ends.last().unwrap_or(&0);
        if self.inline_rows <= self.run.context.tuning.divided_rows
            && self.part_rows >= tuning::PART_ROWS_MIN
            && part_len >= tuning::PART_LEN_MIN
            && hash.is_multiple_of(tuning::PART_END_ODDS)
        {
            self.part_ends.push(self.piece.len());
            self.part_rows = 0;
        }
    }

    /// Makes all pieces durable, and returns the lists that name them.
    pub(crate) async fn finish(mut self) -> Result<Vec<PieceId>, ArchiveError> {
        self.end_piece().await?;
        while self.uploads.count() > 0 {
            self.await_upload().await?;
        }
        self.end_list().await?;
        Ok(self.lists)
    }

    async fn end_piece(&mut self) -> Result<(), ArchiveError> {
        if self.piece.is_empty() {
            return Ok(());
        }
        if self.uploads.count() >= tuning::PIECES {
            self.await_upload().await?;
        }
        let (run, piece) = (Arc::clone(&self.run), std::mem::take(&mut self.piece));
        let kind = self.last_key.first().copied().unwrap_or_default();
        let ends = std::mem::take(&mut self.part_ends);
        self.part_rows = 0;
        let upload = async move { Ok((kind, store_parts(run, piece.into(), ends).await?)) };
        self.uploads.push(0, Box::pin(upload));
        Ok(())
    }

    async fn await_upload(&mut self) -> Result<(), ArchiveError> {
        let (kind, ids) = self.uploads.next().await?.unwrap_or_default();
        for id in ids {
            self.list.push(kind);
            self.list.extend_from_slice(&id.0);
            if self.list.len() >= REFERENCE_LEN * self.run.context.tuning.pieces_per_list {
                self.end_list().await?;
            }
        }
        Ok(())
    }

    async fn end_list(&mut self) -> Result<(), ArchiveError> {
        if !self.list.is_empty() {
            let list = std::mem::take(&mut self.list);
            let id = store(&self.run, list.into()).await?;
            self.lists.push(id);
        }
        Ok(())
    }
}
