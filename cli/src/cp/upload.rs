//! Uploads one file.

use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io;
use std::path::Path;
use std::sync::Mutex;

use cairn_cutting::{CHUNK_LEN_MIN, Chunks, PART_CHUNKS};
use cairn_digest::Sha256;
use cairn_model::limits::{CAS_OBJECT_CHUNKS_MAX, MIB, PARTS_MAX};
use cairn_world::lock;
use serde_json::json;

use super::files::{self, about, sha256};
use super::plain::{self, PART_LEN};
use super::store::{Listing, Object, Piece};
use super::{Transfer, workers};
use crate::Fatal;

struct Upload<'a> {
    transfer: &'a Transfer<'a>,
    path: &'a Path,
    file: File,
    /// The state of the file when it was opened.
    opened: Metadata,
    object: &'a Object,
    listing: Listing,
}

pub(super) fn file(transfer: &Transfer<'_>, path: &Path, object: &Object) -> Result<(), Fatal> {
    let file = File::open(path).map_err(about(path))?;
    let (opened, listing) = (
        file.metadata().map_err(about(path))?,
        transfer.store.listing(object)?,
    );
    let (size, accepts_chunks) = (opened.len(), listing.accepts_chunks);
    let upload = Upload {
        transfer,
        path,
        file,
        opened,
        object,
        listing,
    };
    if accepts_chunks && size > CHUNK_LEN_MIN as u64 {
        upload.in_chunks()?;
    } else if size > PART_LEN {
        upload.in_parts()?;
    } else {
        upload.at_once()?;
    }
    transfer.progress.add_file();
    Ok(())
}

impl Upload<'_> {
    fn read(&self, offset: u64, length: u64) -> Result<Vec<u8>, Fatal> {
        files::read(&self.file, offset, length).map_err(about(self.path))
    }

    fn check_unchanged(&self) -> Result<(), Fatal> {
        let now = self.file.metadata().map_err(about(self.path))?;
        if (now.len(), now.modified().ok()) == (self.opened.len(), self.opened.modified().ok()) {
            Ok(())
        } else {
            Err(about(self.path)(io::Error::other(
                "the file has changed during the upload",
            )))
        }
    }

    /// Returns whether the object consists of these chunks already.
    fn is_stored<'h>(&self, hashes: impl Iterator<Item = &'h String>) -> bool {
        let Listing {
            etag, size, chunks, ..
        } = &self.listing;
        let is_same = etag.is_some()
            && *size == self.opened.len()
            && chunks.iter().map(|piece| &piece.sha256).eq(hashes);
        is_same && self.transfer.args.content_type.is_none()
    }

    fn at_once(&self) -> Result<(), Fatal> {
        let size = self.opened.len();
        let bytes = self.read(0, size)?;
        self.check_unchanged()?;
        let is_stored = self.is_stored((size != 0).then(|| sha256(&bytes)).iter());
        if !is_stored {
            plain::create(self.transfer, "PUT", &self.object.path(), &bytes)?;
        }
        self.transfer
            .progress
            .add(size, if is_stored { 0 } else { size });
        Ok(())
    }

    fn in_parts(&self) -> Result<(), Fatal> {
        let size = self.opened.len();
        let step = size
            .div_ceil(PARTS_MAX.into())
            .next_multiple_of(MIB)
            .max(PART_LEN);
        plain::multipart(self.transfer, self.object, |upload| {
            let etags = workers::map(0..size.div_ceil(step), |number| {
                let length = step.min(size - number * step);
                let (path, bytes) = (
                    format!("{upload}&partNumber={}", number + 1),
                    self.read(number * step, length)?,
                );
                let answer = self
                    .transfer
                    .store
                    .send("PUT", &path, &[], &bytes)?
                    .success()?;
                self.transfer.progress.add(length, length);
                Ok(answer.header("etag").unwrap_or_default().to_owned())
            })?;
            self.check_unchanged().map(|()| etags)
        })
    }

    fn in_chunks(&self) -> Result<(), Fatal> {
        let pieces = self.send_missing()?;
        self.check_unchanged()?;
        if self.is_stored(pieces.iter().map(|piece| &piece.sha256)) {
            return Ok(());
        }
        if pieces.len() <= CAS_OBJECT_CHUNKS_MAX {
            return self
                .commit(
                    &self.object.path(),
                    &pieces,
                    self.transfer.args.content_type.as_deref(),
                )
                .map(drop);
        }
        plain::multipart(self.transfer, self.object, |upload| {
            let parts = pieces.chunks(PART_CHUNKS).zip(1..);
            parts
                .map(|(part, number)| {
                    self.commit(&format!("{upload}&partNumber={number}"), part, None)
                })
                .collect()
        })
    }

    /// Cuts the file, and uploads the chunks that the account lacks.
    fn send_missing(&self) -> Result<Vec<Piece>, Fatal> {
        let known = Mutex::new(
            self.listing
                .chunks
                .iter()
                .map(|piece| piece.sha256.clone())
                .collect::<BTreeSet<_>>(),
        );
        let mut pieces = workers::map(Chunks::of(&self.file), |bytes| {
            let bytes = bytes.map_err(about(self.path))?;
            let (sha256, length) = (sha256(&bytes), bytes.len() as u64);
            let is_new = lock(&known).insert(sha256.clone());
            if is_new {
                let question = json!({ "chunks": [sha256] }).to_string();
                let answer = self
                    .transfer
                    .store
                    .send("POST", "/cas/missing", &[], question.as_bytes())?
                    .success()?;
                if answer.json("/missing/0").is_some() {
                    self.put(&sha256, &bytes)?;
                }
            }
            self.transfer.progress.add(length, 0);
            Ok(Piece {
                sha256,
                length,
                ..Piece::default()
            })
        })?;
        let mut end = 0;
        for piece in &mut pieces {
            (piece.offset, end) = (end, end + piece.length);
        }
        Ok(pieces)
    }

    fn put(&self, sha256: &str, bytes: &[u8]) -> Result<(), Fatal> {
        self.transfer
            .store
            .send("PUT", &format!("/cas/chunks/{sha256}"), &[], bytes)?
            .success()?;
        self.transfer.progress.add(0, bytes.len() as u64);
        Ok(())
    }

    /// Makes an object or a part of chunks, and returns its ETag. Chunks of the old object can be gone by now.
    fn commit(
        &self,
        target: &str,
        pieces: &[Piece],
        content_type: Option<&str>,
    ) -> Result<String, Fatal> {
        let chunks: Vec<_> = pieces
            .iter()
            .map(|piece| json!({ "sha256": piece.sha256, "length": piece.length }))
            .collect();
        let document = json!({ "chunks": chunks, "content_type": content_type }).to_string();
        let send = || {
            self.transfer.store.send(
                "POST",
                &format!("/cas/objects{target}"),
                &[],
                document.as_bytes(),
            )
        };
        let mut answer = send()?;
        if let Some(missing) = answer.json("/error/details/missing") {
            let mut missing: BTreeSet<String> = serde_json::from_value(missing).unwrap_or_default();
            let missing = pieces.iter().filter(|piece| missing.remove(&piece.sha256));
            workers::map(missing, |piece| {
                self.put(&piece.sha256, &self.read(piece.offset, piece.length)?)
            })?;
            answer = send()?;
        }
        Ok(answer
            .success()?
            .header("etag")
            .unwrap_or_default()
            .to_owned())
    }
}

/// Returns the digest that a file has in the change log after an upload in chunks.
pub(crate) fn digest_by_rule(path: &Path) -> io::Result<String> {
    let hashes: io::Result<Vec<_>> = Chunks::of(File::open(path)?)
        .map(|chunk| chunk.map(Sha256::of))
        .collect();
    let joined = |hashes: &[[u8; 32]]| match hashes {
        [only] => *only,
        several => Sha256::of(several.concat()),
    };
    Ok(hex::encode(match hashes? {
        hashes if hashes.len() <= CAS_OBJECT_CHUNKS_MAX => joined(&hashes),
        hashes => joined(&hashes.chunks(PART_CHUNKS).map(joined).collect::<Vec<_>>()),
    }))
}
