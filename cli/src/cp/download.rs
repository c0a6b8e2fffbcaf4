//! Downloads one object.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_cutting::Chunks;
use cairn_model::limits::CHUNK_LEN_MAX;
use cairn_objects::digest::{Algorithm, Checksum, Digests, Expect};

use super::files::{self, about, sha256};
use super::plain::{self, PART_LEN};
use super::store::{Listing, Object, Piece};
use super::{Transfer, workers};
use crate::Fatal;

struct Download<'a> {
    transfer: &'a Transfer<'a>,
    object: &'a Object,
    target: &'a Path,
    /// The file that the download replaces.
    old: Option<File>,
}

pub(super) fn file(transfer: &Transfer<'_>, target: &Path, object: &Object) -> Result<(), Fatal> {
    if target.exists() && !target.is_file() {
        return Err(about(target)(io::Error::other("it is not a file")));
    }
    let download = Download {
        transfer,
        object,
        target,
        old: File::open(target).ok(),
    };
    let listing = transfer.store.listing(object)?;
    match &listing.etag {
        Some(etag) => download.in_chunks(etag, &listing)?,
        None => download.in_ranges()?,
    }
    transfer.progress.add_file();
    Ok(())
}

/// Returns the bytes at an offset if they are those of the piece.
fn found(file: &File, offset: u64, piece: &Piece) -> Option<Vec<u8>> {
    let bytes = files::read(file, offset, piece.length).ok()?;
    (sha256(&bytes) == piece.sha256).then_some(bytes)
}

fn is_complete(listing: &Listing) -> bool {
    let follow = |end, piece: &Piece| {
        (piece.offset == end && piece.length <= CHUNK_LEN_MAX).then(|| end + piece.length)
    };
    listing.chunks.iter().try_fold(0, follow) == Some(listing.size)
}

impl Download<'_> {
    /// Fills a partial file, and gives it the name of the target once it is durable.
    fn replace(
        &self,
        etag: &str,
        size: u64,
        fill: impl FnOnce(&File, bool) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        let (path, failed) = (files::partial(self.target, etag)?, about(self.target));
        path.parent()
            .map_or(Ok(()), std::fs::create_dir_all)
            .map_err(&failed)?;
        let is_resumed = path.exists();
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(&failed)?;
        let old = self.old.as_ref().and_then(|old| old.metadata().ok());
        let permit = |more: u32| {
            old.as_ref().map_or(Ok(()), |old| {
                file.set_permissions(Permissions::from_mode(old.mode() & 0o777 | more))
            })
        };
        // The owner has to be able to resume.
        permit(0o600)
            .and_then(|()| file.set_len(size))
            .map_err(&failed)?;
        fill(&file, is_resumed)?;
        permit(0).map_err(&failed)?;
        file.sync_all()
            .and_then(|()| std::fs::rename(&path, self.target))
            .map_err(&failed)
    }

    fn in_chunks(&self, etag: &str, listing: &Listing) -> Result<(), Fatal> {
        if !is_complete(listing) {
            return Err(Fatal::new(
                "the answer",
                "its chunks do not cover the object",
            ));
        }
        let (progress, mut offsets) = (&self.transfer.progress, BTreeMap::new());
        if let Some(old) = &self.old {
            let has_size = old.metadata().is_ok_and(|old| old.len() == listing.size);
            if has_size
                && listing
                    .chunks
                    .iter()
                    .all(|piece| found(old, piece.offset, piece).is_some())
            {
                progress.add(listing.size, 0);
                return Ok(());
            }
            let mut end = 0;
            for bytes in Chunks::of(old).map_while(Result::ok) {
                offsets.insert(sha256(&bytes), end);
                end += bytes.len() as u64;
            }
        }
        let mut equal: BTreeMap<_, Vec<&Piece>> = BTreeMap::new();
        for piece in &listing.chunks {
            equal.entry(&piece.sha256).or_default().push(piece);
        }
        let mut groups: Vec<_> = equal.into_values().collect();
        groups.sort_by_key(|pieces| pieces.first().map(|piece| piece.offset));
        self.replace(etag, listing.size, |partial, is_resumed| {
            let fill = |pieces: Vec<&Piece>| {
                let local = pieces.iter().find_map(|piece| {
                    let resumed = is_resumed
                        .then(|| found(partial, piece.offset, piece))
                        .flatten();
                    let offset = offsets.get(&piece.sha256).unwrap_or(&piece.offset);
                    resumed.or_else(|| found(self.old.as_ref()?, *offset, piece))
                });
                self.place(partial, etag, &pieces, local)
            };
            workers::map(groups.into_iter(), fill).map(drop)
        })
    }

    /// Writes all pieces of one chunk.
    fn place(
        &self,
        partial: &File,
        etag: &str,
        pieces: &[&Piece],
        local: Option<Vec<u8>>,
    ) -> Result<(), Fatal> {
        let chunk = local.or_else(|| self.fetch(pieces.first()?));
        for piece in pieces {
            let start = piece.chunk_offset.unwrap_or(0) as usize;
            let written = match chunk
                .as_ref()
                .and_then(|chunk| chunk.get(start..)?.get(..piece.length as usize))
            {
                Some(bytes) => partial.write_all_at(bytes, piece.offset),
                None => partial.write_all_at(&self.over_s3(etag, piece)?, piece.offset),
            };
            written.map_err(about(self.target))?;
            self.transfer.progress.add(piece.length, 0);
        }
        Ok(())
    }

    /// Returns the verified chunk of a piece, if the chunk API delivers it.
    fn fetch(&self, piece: &Piece) -> Option<Vec<u8>> {
        let bytes = match &piece.data {
            Some(data) => STANDARD.decode(data).ok()?,
            None => {
                self.transfer
                    .store
                    .send("GET", &format!("/cas/chunks/{}", piece.sha256), &[], &[])
                    .ok()?
                    .success()
                    .ok()?
                    .body
            }
        };
        self.transfer.progress.add(0, bytes.len() as u64);
        (sha256(&bytes) == piece.sha256).then_some(bytes)
    }

    fn over_s3(&self, etag: &str, piece: &Piece) -> Result<Vec<u8>, Fatal> {
        let bytes = plain::range(
            &self.transfer.store,
            self.object,
            etag,
            piece.offset,
            piece.length,
        )?;
        self.transfer.progress.add(0, piece.length);
        let verified = (sha256(&bytes) == piece.sha256).then_some(bytes);
        verified.ok_or_else(|| {
            Fatal::new(
                "BadDigest",
                format_args!(
                    "the bytes at offset {} do not have the SHA-256 of their chunk",
                    piece.offset
                ),
            )
        })
    }

    fn in_ranges(&self) -> Result<(), Fatal> {
        let store = &self.transfer.store;
        let path = format!("{}?{}", self.object.path(), store.version);
        let head = store.send("HEAD", &path, &[("x-amz-checksum-mode", "ENABLED")], &[])?;
        if !head.status.is_success() {
            // Only the answer to a GET names the cause.
            store
                .send("GET", &path, &[("range", "bytes=0-0")], &[])?
                .success()?;
        }
        let head = head.success()?;
        let size = head
            .header("content-length")
            .and_then(|length| length.parse::<u64>().ok());
        let (size, etag) = size
            .zip(head.header("etag"))
            .ok_or_else(|| Fatal::new("the answer", "it lacks the length or the ETag"))?;
        let (etag, failed) = (etag.trim_matches('"'), about(self.target));
        let ranges = (0..size)
            .step_by(PART_LEN as usize)
            .map(|offset| (offset, PART_LEN.min(size - offset)));
        self.replace(etag, size, |partial, _| {
            workers::map(ranges.clone(), |(offset, length)| {
                let bytes = plain::range(store, self.object, etag, offset, length)?;
                self.transfer.progress.add(length, length);
                partial.write_all_at(&bytes, offset).map_err(&failed)
            })?;
            // The checksum of a multipart upload can be composed of those of its parts, and is then skipped.
            let stored = |algorithm: Algorithm| {
                Checksum::from_base64(algorithm, head.header(algorithm.header())?)
            };
            let Some(expected) = Algorithm::ALL.into_iter().find_map(stored) else {
                return Ok(());
            };
            let mut digests = Digests::new(Expect::nothing(expected.algorithm()));
            for (offset, length) in ranges {
                digests.update(&files::read(partial, offset, length).map_err(&failed)?);
            }
            if digests
                .finish(&[])
                .is_ok_and(|found| *found.checksum() == expected)
            {
                Ok(())
            } else {
                Err(Fatal::new(
                    "BadDigest",
                    "the bytes do not have the checksum of the object",
                ))
            }
        })
    }
}
