//! The buffers that let compaction copy many small records with a few long reads and writes.

use std::io;

use cairn_rpc::ShardError;
use cairn_world::{AlignedBuf, DiskFile};

use crate::format::writer::Run;
use crate::settings::Settings;
use crate::tuning::{SCAN_WINDOW, STEP_BYTES, UNIT_U64};
use crate::volume::{Place, Volume};

/// The length of each buffer in bytes, a multiple of a unit. It is shorter in a process with little memory per disk.
pub(super) fn buffer_len(settings: &Settings) -> u64 {
    let by_memory = (settings.upload_memory / 2).clamp(SCAN_WINDOW as u64, STEP_BYTES);
    by_memory.min(settings.segment_len) / UNIT_U64 * UNIT_U64
}

/// A read-only view of a file, with one range in memory. All other reads go to the file.
#[derive(Debug)]
pub(super) struct ReadBuffer<'a> {
    file: &'a dyn DiskFile,
    offset: u64,
    bytes: AlignedBuf,
    filled: usize,
}

impl<'a> ReadBuffer<'a> {
    /// Reads a range from the disk. If that fails, the buffer stays empty, so that an unreadable sector fails only the
    /// reads that need it.
    pub(super) fn load(file: &'a dyn DiskFile, offset: u64, len: u64) -> Self {
        let mut bytes = AlignedBuf::unfilled(usize::try_from(len).unwrap_or(0));
        let filled = file.read_at(bytes.as_mut_slice(), offset).unwrap_or(0);
        Self {
            file,
            offset,
            bytes,
            filled,
        }
    }

    fn buffered(&self, offset: u64, len: usize) -> Option<&[u8]> {
        let start = usize::try_from(offset.checked_sub(self.offset)?).ok()?;
        let filled = self.bytes.as_slice().get(..self.filled)?;
        filled.get(start..start.checked_add(len)?)
    }
}

impl DiskFile for ReadBuffer<'_> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let Some(bytes) = self.buffered(offset, buf.len()) else {
            return self.file.read_at(buf, offset);
        };
        buf.copy_from_slice(bytes);
        Ok(buf.len())
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn write_at(&self, _bytes: &[u8], _offset: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn set_len(&self, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn allocate(&self, _offset: u64, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn punch(&self, _offset: u64, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Joins runs that follow each other in a segment into one write.
#[derive(Debug, Default)]
pub(super) struct WriteBuffer {
    pending: Option<PendingWrite>,
}

#[derive(Debug)]
struct PendingWrite {
    segment: u64,
    offset: u64,
    bytes: AlignedBuf,
    filled: usize,
}

impl PendingWrite {
    /// Appends bytes if they continue the write and fit. Returns whether they did.
    fn append(&mut self, segment: u64, offset: u64, bytes: &[u8]) -> bool {
        let end = self.filled + bytes.len();
        let continues = segment == self.segment && offset == self.offset + self.filled as u64;
        match self.bytes.as_mut_slice().get_mut(self.filled..end) {
            Some(room) if continues => {
                room.copy_from_slice(bytes);
                self.filled = end;
                true
            }
            Some(_) | None => false,
        }
    }
}

impl WriteBuffer {
    /// Adds a run of the record at `place`. It is on the disk after [`WriteBuffer::flush`] at the latest.
    pub(super) fn write(
        &mut self,
        volume: &Volume,
        place: Place,
        run: &Run,
    ) -> Result<(), ShardError> {
        let (offset, bytes) = (place.offset() + run.offset, run.bytes.as_slice());
        if let Some(pending) = &mut self.pending
            && pending.append(place.segment, offset, bytes)
        {
            return Ok(());
        }
        self.flush(volume)?;
        let len = usize::try_from(buffer_len(&volume.settings)).unwrap_or(0);
        let mut buffer = AlignedBuf::unfilled(len.max(bytes.len()));
        let (start, _) = buffer.as_mut_slice().split_at_mut(bytes.len());
        start.copy_from_slice(bytes);
        self.pending = Some(PendingWrite {
            segment: place.segment,
            offset,
            bytes: buffer,
            filled: bytes.len(),
        });
        Ok(())
    }

    /// Writes what is buffered. It is not durable yet.
    pub(super) fn flush(&mut self, volume: &Volume) -> Result<(), ShardError> {
        let Some(pending) = self.pending.take() else {
            return Ok(());
        };
        let (bytes, _) = pending.bytes.as_slice().split_at(pending.filled);
        volume
            .files
            .get(pending.segment)
            .and_then(|file| file.write_at(bytes, pending.offset))
            .map_err(|error| volume.write_failed("a write", &error))
    }
}
