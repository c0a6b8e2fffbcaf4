//! The layout of packs and index files: parts that are encrypted separately, so that damage costs only what it touches.
//!
//! ```text
//!   part | tag 16 | ... | trailer | tag 16 | length of the trailer u32
//! ```

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::context::Context;
use crate::error::Read;
use crate::names::{FileId, FileKind};
use crate::sealed::{Cipher, Ciphers, TAG_LEN};
use crate::{ArchiveError, BackupId, Fault};

/// The first read of a trailer. Most trailers are shorter.
const TAIL_LEN: u32 = 16 << 10;
const TRAILER_LEN_MAX: u32 = 16 << 20;
/// Keeps a chunk, whose content a client chooses, from passing as the trailer of a truncated file.
const TRAILER: &[u8] = b"trailer";
/// What follows the content of the trailer.
pub(crate) const END_LEN: usize = TAG_LEN + 4;

/// The place of a part in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Part {
    pub(crate) offset: u32,
    /// The length with the tag.
    pub(crate) len: u32,
}

impl Part {
    pub(crate) fn end(self) -> u32 {
        self.offset.saturating_add(self.len)
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        out.put_u32(self.offset);
        out.put_u32(self.len);
    }

    pub(crate) fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self {
            offset: bytes.try_get_u32().ok()?,
            len: bytes.try_get_u32().ok()?,
        })
    }
}

/// What the key of a file is derived from.
fn purpose(context: &Context, kind: FileKind, run: BackupId, sequence: u32) -> Vec<u8> {
    let mut purpose = [kind.folder().as_bytes(), &context.id.0].concat();
    run.write(&mut purpose);
    purpose.put_u32(sequence);
    purpose
}

/// Builds a file in memory.
pub(crate) struct ContainerWriter {
    cipher: Cipher,
    run: BackupId,
    sequence: u32,
    buffer: Vec<u8>,
    len: usize,
}

impl ContainerWriter {
    pub(crate) fn new(
        context: &Context,
        kind: FileKind,
        run: BackupId,
        sequence: u32,
        capacity: usize,
    ) -> Result<Self, ArchiveError> {
        Ok(Self {
            cipher: context
                .keys
                .cipher(&[&purpose(context, kind, run, sequence)])?,
            run,
            sequence,
            buffer: vec![0; capacity],
            len: 0,
        })
    }

    pub(crate) fn push(&mut self, plain: &[u8]) -> Result<Part, ArchiveError> {
        self.seal(&[], plain)
    }

    fn seal(&mut self, bound: &[u8], plain: &[u8]) -> Result<Part, ArchiveError> {
        let end = self.len + plain.len() + TAG_LEN;
        if u32::try_from(end + END_LEN).is_err() {
            return Err(ArchiveError::invalid("backup", "a file is too long"));
        }
        if self.buffer.len() < end {
            self.buffer.resize(end, 0);
        }
        let part = Part {
            offset: self.len as u32,
            len: (end - self.len) as u32,
        };
        let out = self.buffer.get_mut(self.len..end).unwrap_or_default();
        self.cipher.seal(part.offset, bound, plain, out)?;
        self.len = end;
        Ok(part)
    }

    pub(crate) fn finish(mut self, trailer: &[u8]) -> Result<(FileId, Bytes), ArchiveError> {
        let part = self.seal(TRAILER, trailer)?;
        self.buffer.truncate(self.len);
        self.buffer.put_u32(part.len);
        let id = FileId {
            run: self.run,
            sequence: self.sequence,
            len: self.buffer.len() as u32,
        };
        Ok((id, self.buffer.into()))
    }
}

/// Reads one file, and notes its damage.
pub(crate) struct ContainerReader<'a> {
    context: &'a Context,
    name: String,
    len: u32,
    cipher: Ciphers,
}

impl<'a> ContainerReader<'a> {
    pub(crate) fn new(
        context: &'a Context,
        kind: FileKind,
        file: FileId,
    ) -> Result<Self, ArchiveError> {
        Ok(Self {
            context,
            name: file.name(kind),
            len: file.len,
            cipher: context
                .keys
                .ciphers(&[&purpose(context, kind, file.run, file.sequence)])?,
        })
    }

    async fn read(&self, version: Option<&str>, offset: u32, end: u32) -> Read<BytesMut> {
        let len = end.saturating_sub(offset).max(1) as usize;
        self.context
            .read(&self.name, version, offset.into(), len)
            .await
    }

    /// A missing file is not noted, because a prune may have replaced it.
    fn note(&self, fault: Fault) {
        if fault == Fault::Damaged {
            self.context.note(&self.name, fault);
        }
    }

    pub(crate) async fn trailer(&self) -> Read<Bytes> {
        let mut trailer = self.trailer_of(None).await?;
        if trailer.is_err() {
            for version in self.context.versions(&self.name).await? {
                trailer = self.trailer_of(Some(&version)).await?;
                if trailer.is_ok() {
                    break;
                }
            }
        }
        Ok(trailer.inspect_err(|fault| self.note(*fault)))
    }

    async fn trailer_of(&self, version: Option<&str>) -> Read<Bytes> {
        let mut start = self.len.saturating_sub(TAIL_LEN);
        loop {
            let mut tail = match self.read(version, start, self.len).await? {
                Ok(tail) => tail,
                Err(fault) => return Ok(Err(fault)),
            };
            let is_whole = tail.len() == (self.len - start) as usize;
            let len = tail.last_chunk().map(|len| u32::from_be_bytes(*len));
            let len = len.filter(|len| is_whole && *len <= TRAILER_LEN_MAX);
            let Some(offset) = len.and_then(|len| self.len.checked_sub(len + 4)) else {
                return Ok(Err(Fault::Damaged));
            };
            if offset >= start {
                tail.truncate(tail.len() - 4);
                tail.advance((offset - start) as usize);
                let trailer = self.cipher.open(offset, TRAILER, tail);
                return Ok(trailer.ok_or(Fault::Damaged));
            }
            start = offset;
        }
    }

    pub(crate) async fn part(&self, part: Part) -> Read<Bytes> {
        Ok(self
            .parts(&[part])
            .await?
            .pop()
            .unwrap_or(Err(Fault::Missing)))
    }

    /// Reads ascending parts with one request.
    pub(crate) async fn parts(
        &self,
        parts: &[Part],
    ) -> Result<Vec<Result<Bytes, Fault>>, ArchiveError> {
        let mut all = self.parts_of(None, parts).await?;
        if all.iter().any(Result::is_err) {
            for version in self.context.versions(&self.name).await? {
                let others = self.parts_of(Some(&version), parts).await?;
                all = all
                    .into_iter()
                    .zip(others)
                    .map(|(part, other)| part.or(other))
                    .collect();
                if all.iter().all(Result::is_ok) {
                    break;
                }
            }
        }
        if all.contains(&Err(Fault::Damaged)) {
            self.note(Fault::Damaged);
        }
        Ok(all)
    }

    async fn parts_of(
        &self,
        version: Option<&str>,
        parts: &[Part],
    ) -> Result<Vec<Result<Bytes, Fault>>, ArchiveError> {
        let (Some(first), Some(last)) = (parts.first(), parts.last()) else {
            return Ok(Vec::new());
        };
        let mut all = Vec::with_capacity(parts.len());
        match self.read(version, first.offset, last.end()).await? {
            Ok(mut rest) => {
                let mut at = first.offset;
                for part in parts {
                    rest.advance(rest.len().min(part.offset.saturating_sub(at) as usize));
                    let sealed = rest.split_to(rest.len().min(part.len as usize));
                    let plain = self.cipher.open(part.offset, &[], sealed);
                    all.push(plain.ok_or(Fault::Damaged));
                    at = part.end();
                }
            }
            Err(Fault::Damaged) if parts.len() == 1 => all.push(Err(Fault::Damaged)),
            Err(Fault::Missing) => all.resize(parts.len(), Err(Fault::Missing)),
            // One bad sector has failed the whole read.
            Err(Fault::Damaged) => {
                self.note(Fault::Damaged);
                for part in parts {
                    let sealed = self.read(version, part.offset, part.end()).await?;
                    let open = |sealed| {
                        self.cipher
                            .open(part.offset, &[], sealed)
                            .ok_or(Fault::Damaged)
                    };
                    all.push(sealed.and_then(open));
                }
            }
        }
        Ok(all)
    }
}
