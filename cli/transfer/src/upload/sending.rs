//! Sends a content, and in a second step makes the object of it.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::Ordering;

use cairn_cutting::{CHUNK_LEN_MAX, Chunks, PART_CHUNKS};
use cairn_model::limits::CAS_OBJECT_CHUNKS_MAX;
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
use crate::{HeaderList, Result, TransferError, workers};

/// The parts of a stream get twice as long after this many, so that 10,000 of them hold 484 GiB.
const PARTS_OF_ONE_LENGTH: u64 = 2_000;
/// A commit first names the chunks that the user cannot reach, and then those that the store lacks.
const REPAIRS_MAX: usize = 2;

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
                pieces: self.send_missing(files::blocks(content, |_| length), &self.patcher())?,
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
                let answer = self
                    .run
                    .store
                    .send("PUT", &upload.part(index), &headers, &bytes)?
                    .success()?;
                let piece = piece_of(&bytes);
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
        let pieces = self.send_missing(Chunks::of(content), &patcher)?;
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
    ) -> Result<Vec<ObjectPiece>> {
        self.has_leases.store(true, Ordering::Relaxed);
        let mut known = BTreeSet::new();
        // A stream could not send a chunk later, so it asks for each one, which leases it.
        if self.file.is_some() {
            known.extend(self.old_offsets.keys().cloned());
        }
        let known = Mutex::new(known);
        let mut end = 0;
        let placed = chunks.map(move |bytes| {
            let offset = end;
            end += bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
            (offset, bytes)
        });
        workers::map(placed, |(offset, bytes)| {
            let bytes = bytes.map_err(|error| self.unread(error))?;
            let piece = ObjectPiece {
                offset,
                ..piece_of(&bytes)
            };
            if let Some(old_offset) = self.old_offsets.get(&piece.sha256) {
                patcher.note_unchanged(offset, *old_offset);
            }
            let is_new = lock(&known).insert(piece.sha256.clone());
            if is_new {
                let headers = self.chunk_headers(std::slice::from_ref(&piece));
                let question = json!({ "chunks": [piece.sha256] }).to_string();
                let answer =
                    self.run
                        .store
                        .send("POST", "/cas/missing", &headers, question.as_bytes())?;
                if answer.success()?.json("/missing/0").is_some() && !patcher.store(&piece, &bytes)
                {
                    self.put_chunk(&piece, &bytes)?;
                }
            }
            self.run.progress.add(piece.length, 0);
            self.counted.fetch_add(piece.length, Ordering::Relaxed);
            Ok(piece)
        })
    }

    pub(super) fn put_chunk(&self, piece: &ObjectPiece, bytes: &[u8]) -> Result<()> {
        let path = format!("/cas/chunks/{}", piece.sha256);
        self.run
            .store
            .send("PUT", &path, &self.chunk_headers(&[]), bytes)?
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
