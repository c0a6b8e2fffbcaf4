//! Finds out whether an object has a content, whichever client has uploaded it.

use std::io::{self, Read};

use cairn_cutting::{CHUNK_LEN_MAX, Chunks};
use cairn_digest::{Crc64, Md5, Sha256};
use cairn_model::limits::MIB;
use cairn_objects::digest::multipart_etag;

use crate::files::{self, OpenFile, about};
use crate::head::{ChecksumCheck, ObjectHead};
use crate::listing::ObjectPiece;
use crate::plain::PART_LEN;
use crate::{ObjectName, Result, TransferRun};

/// The lengths of parts that S3 clients use by default, in MiB. `cairn verify` tries them too.
pub(crate) const USUAL_PARTS_MIB: [u64; 8] = [8, 5, 16, 15, 50, 64, 100, 128];
/// Each guess of the length of parts needs a pass over the file.
const GUESSES_MAX: usize = 2;

fn feed(content: impl Read, mut update: impl FnMut(&[u8])) -> io::Result<()> {
    files::blocks(content, |_| MIB).try_for_each(|block| block.map(|block| update(&block)))
}

pub(crate) fn md5(content: impl Read) -> io::Result<[u8; 16]> {
    let mut md5 = Md5::new();
    feed(content, |block| md5.update(block))?;
    Ok(md5.finish())
}

fn digest_of_chunks(chunks: impl Iterator<Item = io::Result<Vec<u8>>>) -> io::Result<String> {
    let mut digest = Sha256::new();
    for chunk in chunks {
        digest.update(Sha256::of(chunk?));
    }
    Ok(hex::encode(digest.finish()))
}

/// Whether an upload of the file gives this ETag. If not, the contents can still be equal.
pub(crate) fn has_etag(file: &OpenFile<'_>, etag: &str) -> Result<bool> {
    let failed = about(file.path);
    let size = file.size();
    let Some((digits, count)) = etag.split_once('-') else {
        return Ok(hex::encode(md5(file.content()?).map_err(failed)?) == etag);
    };
    let count: u64 = count.parse().unwrap_or(0);
    if let Some(expected) = etag.strip_suffix(&format!("{size:016x}-1")) {
        let mut crc = Crc64::new();
        feed(file.content()?, |block| crc.update(block)).map_err(failed)?;
        return Ok(format!("{:016x}", crc.finish()) == expected);
    }
    let is_of_chunks = digits.len() == 64;
    if is_of_chunks && count >= size.div_ceil(CHUNK_LEN_MAX as u64) {
        return Ok(digest_of_chunks(Chunks::of(file.content()?)).map_err(failed)? == digits);
    }
    let lengths = USUAL_PARTS_MIB.into_iter().map(|mib| mib * MIB);
    for length in lengths
        .filter(|length| size.div_ceil(*length) == count)
        .take(GUESSES_MAX)
    {
        let mut content = file.content()?;
        let is_equal = if is_of_chunks {
            digest_of_chunks(files::blocks(content, |_| length)).map_err(&failed)? == digits
        } else {
            let parts: io::Result<Vec<_>> = (0..count)
                .map(|_| md5(content.by_ref().take(length)))
                .collect();
            multipart_etag(&parts.map_err(&failed)?) == etag
        };
        if is_equal {
            return Ok(true);
        }
    }
    Ok(false)
}

enum Evidence<'a> {
    /// The pieces that are still to come, and the hash of the beginning of the first one.
    Hashes {
        pieces: &'a [ObjectPiece],
        begun: Sha256,
    },
    Checksum(ChecksumCheck),
    /// The object is read up to the first difference. These bytes of it are next.
    Content(io::Cursor<Vec<u8>>),
}

/// Compares an object with bytes that arrive once, in their order.
pub(crate) struct ContentComparison<'a> {
    run: &'a TransferRun<'a>,
    object: &'a ObjectName,
    head: &'a ObjectHead,
    evidence: Evidence<'a>,
    offset: u64,
    differs: bool,
}

impl<'a> ContentComparison<'a> {
    pub(crate) fn new(
        run: &'a TransferRun<'a>,
        object: &'a ObjectName,
        head: &'a ObjectHead,
        pieces: &'a [ObjectPiece],
    ) -> Self {
        let has_hash = |piece: &ObjectPiece| piece.chunk_offset.is_none() && !piece.is_hidden();
        let evidence = if !pieces.is_empty() && pieces.iter().all(has_hash) {
            Evidence::Hashes {
                pieces,
                begun: Sha256::new(),
            }
        } else if let Some(check) = head.checksum().filter(ChecksumCheck::is_conclusive) {
            Evidence::Checksum(check)
        } else {
            Evidence::Content(io::Cursor::default())
        };
        Self {
            run,
            object,
            head,
            differs: matches!(evidence, Evidence::Content(_)) && head.is_unreadable(),
            evidence,
            offset: 0,
        }
    }

    pub(crate) fn with_file(mut self, file: &OpenFile<'_>) -> Result<bool> {
        if file.size() != self.head.size {
            return Ok(false);
        }
        if matches!(self.evidence, Evidence::Content(_)) {
            if let Some(mut check) = self.head.checksum() {
                feed(file.content()?, |block| check.update(block)).map_err(about(file.path))?;
                if check.finish().is_err() {
                    return Ok(false);
                }
            }
            if has_etag(file, &self.head.etag)? {
                return Ok(true);
            }
        }
        for block in files::blocks(file.content()?, |_| MIB) {
            self.update(&block.map_err(about(file.path))?)?;
            if self.differs {
                break;
            }
        }
        Ok(self.finish())
    }

    pub(crate) fn update(&mut self, mut bytes: &[u8]) -> Result<()> {
        self.differs |= self.offset + bytes.len() as u64 > self.head.size;
        while !self.differs && !bytes.is_empty() {
            match self.advance(bytes) {
                Ok(length) => {
                    self.offset += length as u64;
                    bytes = bytes.split_at(length).1;
                }
                // A user who may not decrypt an object may still replace it, and this read may be the first to meet a loss.
                Err(error) if error.is_denied() || error.what == "DataLost" => self.differs = true,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Compares the first of these bytes, and returns their number.
    fn advance(&mut self, bytes: &[u8]) -> Result<usize> {
        match &mut self.evidence {
            Evidence::Checksum(check) => {
                check.update(bytes);
                Ok(bytes.len())
            }
            Evidence::Hashes { pieces, begun } => {
                let Some((piece, later)) = pieces.split_first() else {
                    self.differs = true;
                    return Ok(0);
                };
                let length = bytes.len().min((piece.length - begun.length()) as usize);
                begun.update(bytes.split_at(length).0);
                if begun.length() == piece.length {
                    self.differs = hex::encode(std::mem::take(begun).finish()) != piece.sha256;
                    *pieces = later;
                }
                Ok(length)
            }
            Evidence::Content(ahead) => {
                if ahead.position() == ahead.get_ref().len() as u64 {
                    let length = PART_LEN.min(self.head.size - self.offset);
                    *ahead = io::Cursor::new(self.run.range(
                        self.object,
                        self.head,
                        self.offset,
                        length,
                    )?);
                    self.run.progress.add(0, length);
                    if length > MIB {
                        self.run.progress.explain(self.object, "it is read, because no checksum of it shows whether it has this content");
                    }
                }
                let (_, stored) = ahead.get_ref().split_at(ahead.position() as usize);
                let length = bytes.len().min(stored.len());
                self.differs = stored.get(..length) != bytes.get(..length);
                ahead.set_position(ahead.position() + length as u64);
                Ok(length)
            }
        }
    }

    /// Returns whether the bytes were the whole content of the object.
    pub(crate) fn finish(self) -> bool {
        let has_checksum = match self.evidence {
            Evidence::Checksum(check) => check.finish().is_ok(),
            Evidence::Hashes { pieces, .. } => pieces.iter().all(|piece| piece.length == 0),
            Evidence::Content(_) => true,
        };
        has_checksum && !self.differs && self.offset == self.head.size
    }
}

/// A content that is compared with the old object, if there is one, while it is read.
pub(crate) struct ComparedStream<'a, R> {
    pub(crate) content: R,
    pub(crate) comparison: Option<ContentComparison<'a>>,
}

impl<R: Read> Read for ComparedStream<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.content.read(buffer)?;
        if let Some(comparison) = &mut self.comparison {
            comparison
                .update(buffer.split_at(length).0)
                .map_err(io::Error::other)?;
        }
        Ok(length)
    }
}
