//! Reads the rows of a backup, or only its live chunk rows.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use cairn_boxed::boxed;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use cairn_model::ChunkId;

use crate::context::{CONTENT_LEN_MAX, Context, Copies};
use crate::error::Fuse;
use crate::names::PieceId;
use crate::row_writer::REFERENCE_LEN;
use crate::tasks::Tasks;
use crate::{ArchiveError, Row, tuning};

const MALFORMED: &str = "its content is malformed";

async fn read_piece(context: &Context, id: PieceId, copies: Copies) -> Result<Bytes, ArchiveError> {
    let mut content = context.read_copies(&id.stem(), copies).await?;
    let len = content.try_get_u32().ok().map(|len| len as usize);
    let len = len.filter(|len| *len <= CONTENT_LEN_MAX);
    let plain = len.and_then(|len| zstd::bulk::decompress(&content, len).ok());
    Ok(plain
        .ok_or_else(|| context.damage(&id.stem(), MALFORMED))?
        .into())
}

/// Returns the pieces that a list names, each with the kind of its rows.
pub(crate) async fn read_list(
    context: &Context,
    id: PieceId,
    copies: Copies,
) -> Result<Vec<(u8, PieceId)>, ArchiveError> {
    let list = read_piece(context, id, copies).await?;
    let references = list.as_chunks::<REFERENCE_LEN>().0.iter();
    Ok(references
        .map(|[kind, id @ ..]| (*kind, PieceId(*id)))
        .collect())
}

fn decode(mut piece: Bytes) -> Option<Vec<Row>> {
    let mut rows = Vec::new();
    while !piece.is_empty() {
        let key_len = piece.try_get_u32().ok()? as usize;
        let value_len = piece.try_get_u32().ok()? as usize;
        if key_len.checked_add(value_len)? > piece.len() {
            return None;
        }
        rows.push((piece.split_to(key_len), piece.split_to(value_len)));
    }
    Some(rows)
}

pub(crate) async fn read_rows(
    context: &Context,
    id: PieceId,
    copies: Copies,
) -> Result<Vec<Row>, ArchiveError> {
    let rows = decode(read_piece(context, id, copies).await?);
    rows.ok_or_else(|| context.damage(&id.stem(), MALFORMED))
}

/// The rows of a backup in key order.
#[derive(Debug)]
pub struct RowStream {
    context: Arc<Context>,
    lists: VecDeque<PieceId>,
    pieces: VecDeque<PieceId>,
    reads: Tasks<Vec<Row>>,
    copies: Copies,
    /// The only kind of rows that is returned.
    kind: Option<u8>,
    /// The pieces that are read at the same time.
    at_once: usize,
    fuse: Fuse,
}

impl RowStream {
    pub(crate) fn new(context: &Arc<Context>, lists: &[PieceId], copies: Copies) -> Self {
        Self {
            context: Arc::clone(context),
            lists: lists.iter().copied().collect(),
            pieces: VecDeque::new(),
            reads: Tasks::new(),
            copies,
            kind: None,
            at_once: tuning::PIECES * tuning::PARTS,
            fuse: Fuse::default(),
        }
    }

    /// Returns the next rows, which are all of one kind.
    ///
    /// # Errors
    /// After `Damaged`, the next call continues behind the unreadable rows. Other errors are final.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Vec<Row>>, ArchiveError> {
        self.fuse.enter()?;
        let rows = self.read().await;
        self.fuse.leave(rows)
    }

    async fn read(&mut self) -> Result<Option<Vec<Row>>, ArchiveError> {
        while self.reads.count() < self.at_once {
            if let Some(id) = self.pieces.pop_front() {
                let (context, copies) = (Arc::clone(&self.context), self.copies);
                let read = async move { read_rows(&context, id, copies).await };
                self.reads.push(0, Box::pin(read));
            } else if let Some(list) = self.lists.pop_front() {
                for (kind, id) in read_list(&self.context, list, self.copies).await? {
                    if self.kind.is_none_or(|only| only == kind) {
                        self.pieces.push_back(id);
                    }
                }
            } else {
                break;
            }
        }
        self.reads.next().await
    }
}

/// Returns the chunk of a row, if a backup needs its data.
pub(crate) fn live_chunk(
    key: &[u8],
    value: &Bytes,
) -> Result<Option<(ChunkId, ChunkRow)>, ArchiveError> {
    if key.first() != Some(&ChunkKey::PREFIX) {
        return Ok(None);
    }
    let malformed = |error| ArchiveError::invalid("backup", error);
    let ChunkKey(chunk) = ChunkKey::decode(key).map_err(malformed)?;
    let row = ChunkKey::decode_row(value).map_err(malformed)?;
    Ok((row.state == ChunkState::Live as i32).then_some((chunk, row)))
}

/// The chunks of a backup in order, each with what the caller keeps of its row.
pub(crate) struct LiveChunks<T> {
    rows: RowStream,
    keep: fn(ChunkRow) -> T,
    ready: VecDeque<(ChunkId, T)>,
}

impl<T> LiveChunks<T> {
    pub(crate) fn new(
        context: &Arc<Context>,
        lists: &[PieceId],
        at_once: usize,
        keep: fn(ChunkRow) -> T,
    ) -> Self {
        let mut rows = RowStream::new(context, lists, Copies::AsNeeded);
        (rows.kind, rows.at_once) = (Some(ChunkKey::PREFIX), at_once.max(1));
        let ready = VecDeque::new();
        Self { rows, keep, ready }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<(ChunkId, T)>, ArchiveError> {
        while self.ready.is_empty()
            && let Some(rows) = self.rows.next().await?
        {
            for (key, value) in rows {
                // A row that waits must not keep its whole piece in memory.
                if let Some((chunk, row)) = live_chunk(&key, &Bytes::copy_from_slice(&value))? {
                    self.ready.push_back((chunk, (self.keep)(row)));
                }
            }
        }
        Ok(self.ready.pop_front())
    }
}
