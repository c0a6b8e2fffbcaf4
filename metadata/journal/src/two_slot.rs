//! A file with one small value, which is replaced in place. A crash leaves either the old or the new value.
//!
//! ```text
//! offset 0     slot for even sequence numbers   | magic | sequence | length | value | checksum |
//! offset 4096  slot for odd sequence numbers    | ...                                          |
//! ```
//! A write replaces the older of the two values, so the newer one stays valid if the write is interrupted. If the
//! newer slot is damaged later, the older value comes back. [`TwoSlot::write_both`] prevents that.

use bytes::{Buf, BufMut};
use cairn_store::access::is_damage;
use cairn_world::{Access, AlignedBuf, Disk, DiskFile, OpenMode};
use crc_fast::{CrcAlgorithm, Digest};
use std::io;
use std::sync::Arc;

const SLOT_LEN: usize = 4_096;
const MAGIC: u64 = u64::from_le_bytes(*b"CAIRNTS1");
const HEAD_LEN: usize = 20;
/// The longest value.
pub const VALUE_LEN_MAX: usize = SLOT_LEN - HEAD_LEN - 8;

/// An open two-slot file.
#[derive(Debug)]
pub struct TwoSlot {
    file: Arc<dyn DiskFile>,
    /// The checksum covers this name, so that one kind of file is never read as another.
    kind: &'static [u8],
    sequence: u64,
    has_invalid_slot: bool,
}

impl TwoSlot {
    /// Creates the file with a first value, which is durable when the function returns. An existing file is
    /// overwritten, so the caller must know that it has no valid value.
    ///
    /// # Errors
    /// The disk fails, or the value is too long.
    pub fn create(
        disk: &dyn Disk,
        name: &str,
        kind: &'static [u8],
        value: &[u8],
    ) -> io::Result<Self> {
        let file = match disk.open(name, OpenMode::CreateNew, Access::Direct) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                disk.open(name, OpenMode::Existing, Access::Direct)?
            }
            other => other?,
        };
        let blank = AlignedBuf::zeroed(2 * SLOT_LEN);
        file.write_at(blank.as_slice(), 0)?;
        file.sync()?;
        let mut slots = Self {
            file,
            kind,
            sequence: 0,
            has_invalid_slot: true,
        };
        slots.write(value)?;
        if let Err(error) = disk.sync_dir(parent(name)) {
            // After a failed sync the file's name may never become durable, so the next start creates the file again.
            let _ = disk.remove(name);
            return Err(error);
        }
        Ok(slots)
    }

    /// Opens the file and reads its value. The file is `None` if it does not exist, and the value is `None` if neither
    /// slot is valid. A slot that the disk has lost is invalid.
    ///
    /// # Errors
    /// The disk fails.
    pub fn open(
        disk: &dyn Disk,
        name: &str,
        kind: &'static [u8],
    ) -> io::Result<Option<(Self, Option<Vec<u8>>)>> {
        let file = match disk.open(name, OpenMode::Existing, Access::Direct) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other?,
        };
        // After a failed sync, the page cache may have a value that the disk lacks.
        file.forget_cached()?;
        let mut newest: Option<(u64, Vec<u8>)> = None;
        let mut has_invalid_slot = false;
        for slot in 0..2 {
            let mut block = AlignedBuf::zeroed(SLOT_LEN);
            let found = match file.read_at(block.as_mut_slice(), slot * SLOT_LEN as u64) {
                Ok(SLOT_LEN) => decode(kind, block.as_slice()),
                Err(error) if !is_damage(&error) => return Err(error),
                Ok(_) | Err(_) => None,
            };
            match found {
                Some(found) if found.0 % 2 == slot => newest = newest.max(Some(found)),
                _ => has_invalid_slot = true,
            }
        }
        let sequence = newest.as_ref().map_or(0, |(sequence, _)| *sequence);
        Ok(Some((
            Self {
                file,
                kind,
                sequence,
                has_invalid_slot,
            },
            newest.map(|(_, value)| value),
        )))
    }

    /// Replaces the value. The new value is durable when the function returns.
    ///
    /// # Errors
    /// The disk fails, or the value is too long.
    pub fn write(&mut self, value: &[u8]) -> io::Result<()> {
        let sequence = self.sequence + 1;
        let mut block = AlignedBuf::zeroed(SLOT_LEN);
        encode(self.kind, sequence, value, block.as_mut_slice())?;
        self.file
            .write_at(block.as_slice(), (sequence % 2) * SLOT_LEN as u64)?;
        self.file.sync()?;
        // The other slot has the previous value, if there was one.
        self.has_invalid_slot = self.sequence == 0;
        self.sequence = sequence;
        Ok(())
    }

    /// Replaces the value in both slots, so that damage to one of them cannot bring an older value back.
    ///
    /// # Errors
    /// The disk fails, or the value is too long.
    pub fn write_both(&mut self, value: &[u8]) -> io::Result<()> {
        self.write(value)?;
        self.write(value)
    }

    /// Whether a slot is damaged or was never written. It may have had a newer value than the other slot.
    #[must_use]
    pub fn has_invalid_slot(&self) -> bool {
        self.has_invalid_slot
    }
}

fn parent(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(dir, _)| dir)
}

fn sum(kind: &[u8], bytes: &[u8]) -> u64 {
    let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
    digest.update(kind);
    digest.update(bytes);
    digest.finalize()
}

fn encode(kind: &[u8], sequence: u64, value: &[u8], mut block: &mut [u8]) -> io::Result<()> {
    if value.len() > VALUE_LEN_MAX {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "value too long for its slot",
        ));
    }
    let mut bytes = Vec::with_capacity(HEAD_LEN + value.len() + 8);
    bytes.put_u64_le(MAGIC);
    bytes.put_u64_le(sequence);
    bytes.put_u32_le(u32::try_from(value.len()).unwrap_or(u32::MAX));
    bytes.put_slice(value);
    bytes.put_u64_le(sum(kind, &bytes));
    block.put_slice(&bytes);
    Ok(())
}

fn decode(kind: &[u8], block: &[u8]) -> Option<(u64, Vec<u8>)> {
    let mut rest = block;
    if rest.try_get_u64_le().ok()? != MAGIC {
        return None;
    }
    let sequence = rest.try_get_u64_le().ok()?;
    let len = rest.try_get_u32_le().ok()? as usize;
    let (value, mut tail) = rest.split_at_checked(len)?;
    let covered = block.get(..HEAD_LEN + len)?;
    (tail.try_get_u64_le().ok()? == sum(kind, covered)).then(|| (sequence, value.to_vec()))
}

#[cfg(test)]
mod tests;
