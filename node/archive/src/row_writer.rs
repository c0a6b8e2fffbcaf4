//! Cuts the rows into pieces, and uploads the pieces that the target lacks.
//!
//! The keys decide where a piece ends, so a change affects only the pieces around it. A piece is named by its content, so an
//! unchanged piece is not sent again. Its first copy is read back, because a restore needs every piece.

use std::sync::Arc;

use bytes::{BufMut as _, Bytes};
use cairn_digest::Crc64;

use crate::context::CONTENT_LEN_MAX;
use crate::names::{self, PieceId};
use crate::run::Run;
use crate::tasks::Tasks;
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
    list: Vec<u8>,
    lists: Vec<PieceId>,
    /// Each returns the kind of its rows and the ID of its piece.
    uploads: Tasks<(u8, PieceId)>,
}

/// Whether a piece ends after a row. A longer row is more likely to end it.
fn is_boundary(key: &[u8], row_len: usize, piece_len: usize, usual: usize) -> bool {
    let mut hash = Crc64::new();
    hash.update(key);
    // A CRC is linear, which would make the boundaries among counters regular.
    let hash = hash.finish().wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    piece_len >= 4 * usual || (piece_len >= usual / 4 && hash % (usual as u64) < row_len as u64)
}

/// Stores a piece. It gets another ID if the target does not replace a damaged file.
async fn store(run: &Run, plain: Vec<u8>) -> Result<PieceId, ArchiveError> {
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
        if is_boundary(
            key,
            row_len,
            self.piece.len(),
            self.run.context.tuning.piece_len,
        ) {
            self.end_piece().await?;
        }
        Ok(())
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
        let upload = async move { Ok((kind, store(&run, piece).await?)) };
        self.uploads.push(0, Box::pin(upload));
        Ok(())
    }

    async fn await_upload(&mut self) -> Result<(), ArchiveError> {
        if let Some((kind, id)) = self.uploads.next().await? {
            self.list.push(kind);
            self.list.extend_from_slice(&id.0);
        }
        if self.list.len() >= REFERENCE_LEN * self.run.context.tuning.pieces_per_list {
            self.end_list().await?;
        }
        Ok(())
    }

    async fn end_list(&mut self) -> Result<(), ArchiveError> {
        if !self.list.is_empty() {
            let list = std::mem::take(&mut self.list);
            let id = store(&self.run, list).await?;
            self.lists.push(id);
        }
        Ok(())
    }
}
