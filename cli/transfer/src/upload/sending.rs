//! Sends a content, and in a second step makes the object of it.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::Ordering;

use cairn_cutting::{CHUNK_LEN_MAX, Chunks, PART_CHUNKS};
use cairn_model::limits::{CAS_OBJECT_CHUNKS_MAX, MIB};
use cairn_s3::Query;
use cairn_world::lock;
use serde_json::json;

use super::ObjectUpload;
use crate::attributes::{CONTENT_TYPE, METADATA, TAGGING};
use crate::delta::ChunkPatcher;
use crate::files::{self, about};
use crate::listing::ObjectPiece;
use crate::plain::{MultipartUpload, PART_LEN};
use crate::store::{NO_HEADERS, sha256};
use crate::workers::{self, WORKERS};
use crate::{HeaderList, Result, TransferError};

/// The parts of a stream get twice as long after this many, so that 10,000 of them hold 484 GiB.
const PARTS_OF_ONE_LENGTH: u64 = 2_000;
/// A commit first names the chunks that the user cannot reach, and then those that the store lacks.
const REPAIRS_MAX: usize = 2;

/// How many chunks are under way.
#[derive(Clone, Copy)]
struct UploadPace {
    /// One question for missing chunks covers at least this many bytes.
    batch_len: u64,
    /// The number of batches that travel at the same time.
    batches: usize,
}

impl UploadPace {
    /// For long blocks, and for deltas, where the search for a patch learns from the chunks before it.
    const SINGLY: Self = Self {
        batch_len: 1,
        batches: WORKERS,
    };
    /// For new content. The store needs fewer queries, and commits more chunks together.
    const IN_BATCHES: Self = Self {
        batch_len: 6 * MIB,
        batches: 3,
    };
}

#[derive(Clone, Copy)]
pub(super) enum UploadRoute {
    /// One PutObject.
    AtOnce,
    /// A multipart upload with parts of this length.
    Parts(u64),
    /// The missing chunks, cut by the rule.
    Chunks,
    /// The missing chunks, which all have this length.
    Blocks(u64),
}

/// A content that has been read completely, and is no object yet.
pub(super) struct SentContent<'a> {
    pub(super) pieces: Vec<ObjectPiece>,
    pending: Pending<'a>,
}

enum Pending<'a> {
    Bytes(Vec<u8>),
    Parts {
        upload: MultipartUpload<'a>,
        etags: Vec<String>,
    },
    Chunks {
        in_each_part: usize,
    },
}

pub(super) fn piece_of(bytes: &[u8]) -> ObjectPiece {
    ObjectPiece {
        sha256: sha256(bytes),
        length: bytes.len() as u64,
        ..ObjectPiece::default()
    }
}

/// Consecutive chunks with their offsets.
type ChunkBatch = Vec<(u64, Vec<u8>)>;

/// Collects chunks until they have at least this length together.
fn batches(
    chunks: impl Iterator<Item = io::Result<Vec<u8>>>,
    length_min: u64,
) -> impl Iterator<Item = io::Result<ChunkBatch>> {
    let (mut chunks, mut end) = (chunks.fuse(), 0);
    std::iter::from_fn(move || {
        let (start, mut batch) = (end, Vec::new());
        while end - start < length_min
            && let Some(bytes) = chunks.next()
        {
            let bytes = match bytes {
                Ok(bytes) => bytes,
                Err(error) => return Some(Err(error)),
            };
            let offset = end;
            end += bytes.len() as u64;
            batch.push((offset, bytes));
        }
        (!batch.is_empty()).then_some(Ok(batch))
    })
}

impl<'a> ObjectUpload<'a> {
    fn unread(&self, error: io::Error) -> TransferError {
        about(
            self.file
                .map_or(Path::new("standard input"), |file| file.path),
        )(error)
    }

    pub(super) fn send(
        &self,
        mut content: impl Read + Send,
        route: UploadRoute,
    ) -> Result<SentContent<'a>> {
        let mut sent = match route {
            UploadRoute::AtOnce => {
                let mut bytes = Vec::with_capacity(self.size as usize);
                content
                    .read_to_end(&mut bytes)
                    .map_err(|error| self.unread(error))?;
                self.run.progress.add(self.size, 0);
                SentContent {
                    pieces: vec![piece_of(&bytes)],
                    pending: Pending::Bytes(bytes),
                }
            }
            UploadRoute::Parts(length) => self.send_parts(content, length)?,
            UploadRoute::Chunks => self.send_chunks(content)?,
            UploadRoute::Blocks(length) => SentContent {
                pieces: self.send_missing(
                    files::blocks(content, |_| length),
                    &self.patcher(),
                    UploadPace::SINGLY,
                )?,
                pending: Pending::Chunks { in_each_part: 1 },
            },
        };
        let mut end = 0;
        for piece in &mut sent.pieces {
            piece.offset = end;
            end += piece.length;
        }
        Ok(sent)
    }

    fn send_parts(&self, content: impl Read + Send, length: u64) -> Result<SentContent<'a>> {
        let upload = MultipartUpload::begin(self.run, self.object, &self.headers)?;
        let headers = self.run.wanted.key_headers();
        let length_of = |index| match self.file {
            Some(_) => length,
            None => length << (index / PARTS_OF_ONE_LENGTH),
        };
        let parts = workers::map(
            files::blocks(content, length_of).enumerate(),
            |(index, bytes)| {
                let bytes = bytes.map_err(|error| self.unread(error))?;
                let (piece, path) = (piece_of(&bytes), upload.part(index));
                let body = (bytes.as_slice(), piece.sha256.as_str());
                let answer = self
                    .run
                    .store
                    .send_hashed(u32::MAX, "PUT", &path, &headers, body)?
                    .success()?;
                self.run.progress.add(piece.length, piece.length);
                Ok((piece, answer.etag()?))
            },
        )?;
        let (pieces, etags) = parts.into_iter().unzip();
        Ok(SentContent {
            pieces,
            pending: Pending::Parts { upload, etags },
        })
    }

    fn send_chunks(&self, content: impl Read + Send) -> Result<SentContent<'a>> {
        let patcher = self.patcher();
        let pace = match self.reused().1 {
            [] => UploadPace::IN_BATCHES,
            _ => UploadPace::SINGLY,
        };
        let pieces = self.send_missing(Chunks::of(content), &patcher, pace)?;
        let is_block = |piece: &ObjectPiece| piece.length > CHUNK_LEN_MAX as u64;
        if !patcher.has_saved() && self.base.is_none() && self.chunks.pieces.iter().any(is_block) {
            self.run.progress.explain(
                self.object,
                "it travels whole this time, because an S3 client has written it, and its blocks cannot be kept",
            );
        }
        Ok(SentContent {
            pieces,
            pending: Pending::Chunks {
                in_each_part: PART_CHUNKS,
            },
        })
    }

    fn patcher(&self) -> ChunkPatcher<'_> {
        // A short stream has been read to its end.
        let size = (self.file.is_some() || self.size <= PART_LEN).then_some(self.size);
        let (object, pieces) = self.reused();
        ChunkPatcher::new(self.run, object, pieces, size, self.chunk_headers(&[]))
    }

    /// Uploads the chunks that the account lacks, as patches where that saves bytes.
    fn send_missing(
        &self,
        chunks: impl Iterator<Item = io::Result<Vec<u8>>> + Send,
        patcher: &ChunkPatcher<'_>,
        pace: UploadPace,
    ) -> Result<Vec<ObjectPiece>> {
        self.has_leases.store(true, Ordering::Relaxed);
        let mut known = BTreeSet::new();
        // A stream could not send a chunk later, so it asks for each one, which leases it.
        if self.file.is_some() {
            known.extend(self.old_offsets.keys().cloned());
        }
        let known = Mutex::new(known);
        let sent = workers::map_on(pace.batches, batches(chunks, pace.batch_len), |batch| {
            self.send_batch(&batch.map_err(|error| self.unread(error))?, &known, patcher)
        })?;
        Ok(sent.into_iter().flatten().collect())
    }

    /// Asks once for the chunks of a batch that are not `known`, and uploads the missing chunks.
    fn send_batch(
        &self,
        batch: &ChunkBatch,
        known: &Mutex<BTreeSet<String>>,
        patcher: &ChunkPatcher<'_>,
    ) -> Result<Vec<ObjectPiece>> {
        let (mut pieces, mut new) = (Vec::new(), Vec::new());
        for (offset, bytes) in batch {
            let piece = ObjectPiece {
                offset: *offset,
                ..piece_of(bytes)
            };
            if let Some(old_offset) = self.old_offsets.get(&piece.sha256) {
                patcher.note_unchanged(*offset, *old_offset);
            }
            if lock(known).insert(piece.sha256.clone()) {
                new.push(piece.clone());
            }
            pieces.push(piece);
        }
        let mut missing = self.ask_for_missing(&new)?;
        let chunks = pieces.iter().zip(batch);
        let chunks: Vec<_> = chunks
            .filter(|(piece, _)| missing.remove(&piece.sha256))
            .collect();
        workers::map(chunks.into_iter(), |(piece, (_, bytes))| {
            if patcher.store(piece, bytes) {
                return Ok(());
            }
            self.put_chunk(piece, bytes)
        })?;
        let length = pieces.iter().map(|piece| piece.length).sum();
        self.run.progress.add(length, 0);
        self.counted.fetch_add(length, Ordering::Relaxed);
        Ok(pieces)
    }

    /// Returns the hashes of the pieces that the account lacks, and leases the other pieces.
    fn ask_for_missing(&self, pieces: &[ObjectPiece]) -> Result<BTreeSet<String>> {
        if pieces.is_empty() {
            return Ok(BTreeSet::new());
        }
        let hashes: Vec<_> = pieces.iter().map(|piece| &piece.sha256).collect();
        let question = json!({ "chunks": hashes }).to_string();
        let (store, headers) = (self.run.store, self.chunk_headers(pieces));
        let answer = store.send("POST", "/cas/missing", &headers, question.as_bytes())?;
        let missing = answer.success()?.json("/missing").unwrap_or_default();
        Ok(serde_json::from_value(missing).unwrap_or_default())
    }

    pub(super) fn put_chunk(&self, piece: &ObjectPiece, bytes: &[u8]) -> Result<()> {
        let path = format!("/cas/chunks/{}", piece.sha256);
        let (store, headers) = (self.run.store, self.chunk_headers(&[]));
        let body = (bytes, piece.sha256.as_str());
        store
            .send_hashed(u32::MAX, "PUT", &path, &headers, body)?
            .success()?;
        self.run.progress.add(0, piece.length);
        Ok(())
    }

    /// Makes the object, and returns its ETag.
    pub(super) fn commit(&self, sent: SentContent<'_>) -> Result<String> {
        let path = self.object.path();
        match sent.pending {
            Pending::Bytes(bytes) => {
                let answer = self
                    .run
                    .make_object("PUT", &path, &self.headers, &bytes)?
                    .success()?;
                self.run.progress.add(0, self.size);
                answer.etag()
            }
            Pending::Parts { upload, etags } => upload.complete(&etags),
            Pending::Chunks { in_each_part } => {
                if sent.pieces.len() <= CAS_OBJECT_CHUNKS_MAX && !self.has_headers_of_s3() {
                    return self.join(&path, &sent.pieces, &self.headers);
                }
                let upload = MultipartUpload::begin(self.run, self.object, &self.headers)?;
                let parts = sent.pieces.chunks(in_each_part).enumerate();
                let etags = workers::map(parts, |(index, part)| {
                    self.join(&upload.part(index), part, NO_HEADERS)
                })?;
                let etag = upload.complete(&etags)?;
                self.end_leases();
                Ok(etag)
            }
        }
    }

    /// Makes an object or a part of chunks, and returns its ETag. Chunks of the old object can be gone by now.
    fn join(&self, target: &str, pieces: &[ObjectPiece], headers: &HeaderList) -> Result<String> {
        let chunks: Vec<_> = pieces
            .iter()
            .map(|piece| json!({ "sha256": piece.sha256, "length": piece.length }))
            .collect();
        let metadata: HeaderList = headers
            .iter()
            .filter_map(|(name, value)| {
                Some((name.strip_prefix(METADATA)?.to_owned(), value.clone()))
            })
            .collect();
        let content_type = headers.get(CONTENT_TYPE);
        let mut document =
            json!({ "chunks": chunks, "content_type": content_type, "metadata": metadata });
        // The previous release refuses this member.
        if let (Some(tags), Some(members)) = (headers.get(TAGGING), document.as_object_mut()) {
            let tags =
                Query::parse_lists(tags).map_err(|error| TransferError::new("tags", error))?;
            members.insert("tags".into(), tags.pairs().collect());
        }
        let document = document.to_string();
        let path = format!("/cas/objects{target}");
        let reach = self.chunk_headers(pieces);
        let send = || {
            self.run
                .make_object("POST", &path, &reach, document.as_bytes())
        };
        let mut answer = send()?;
        for _ in 0..REPAIRS_MAX {
            let (Some(missing), Some(file)) = (answer.json("/error/details/missing"), self.file)
            else {
                break;
            };
            let mut missing: BTreeSet<String> = serde_json::from_value(missing).unwrap_or_default();
            let missing = pieces.iter().filter(|piece| missing.remove(&piece.sha256));
            workers::map(missing, |piece| {
                let bytes = files::read(&file.file, piece.offset, piece.length);
                self.put_chunk(piece, &bytes.map_err(about(file.path))?)
            })?;
            answer = send()?;
        }
        answer.success()?.etag()
    }
}
