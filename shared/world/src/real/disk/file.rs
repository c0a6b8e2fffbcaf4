//! An open file in the real file system.

use super::early_syncs::EarlySyncs;
use super::full::full;
use crate::aligned::AlignedBuf;
use crate::clock::Clock as _;
use crate::disk::{Access, Capabilities, DiskFile};
use crate::real::clock::RealClock;
use crate::real::flushes;
use crate::real::io_errors;
use crate::{alignment, read_lock, write_lock};
use rustix::fs::{Advice, FallocateFlags};
use rustix::io::{Errno, ReadWriteFlags};
use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, RwLock};

/// Number of zeros per write, where space cannot be reserved.
const ZEROS_LEN: usize = 1 << 20;

/// An open file.
#[derive(Debug)]
pub(super) struct RealFile {
    file: File,
    /// The handle for reads through the page cache, if `file` was opened with `O_DIRECT`.
    cached: Option<File>,
    access: Access,
    capabilities: Capabilities,
    /// The longest request of the device, in bytes.
    request_len: u64,
    /// Writes and truncations take a shared lock. Writing zeros takes an exclusive one, because the
    /// zeros must not overwrite data that is written at the same time.
    growth: RwLock<()>,
    /// The early syncs of all files in the directory.
    early_syncs: Arc<EarlySyncs>,
    /// The directory of the disk.
    root: Arc<Path>,
}

impl RealFile {
    /// Uses `direct` if it exists and `buffered` otherwise. In both cases the rules of `access`
    /// apply.
    pub(super) fn new(
        buffered: File,
        direct: Option<File>,
        access: Access,
        capabilities: Capabilities,
        request_len: u64,
        early_syncs: Arc<EarlySyncs>,
        root: Arc<Path>,
    ) -> Self {
        let (file, cached) = match direct {
            Some(direct) => (direct, Some(buffered)),
            None => (buffered, None),
        };
        Self {
            file,
            cached,
            access,
            capabilities,
            request_len,
            growth: RwLock::new(()),
            early_syncs,
            root,
        }
    }

    fn noting<T>(&self, outcome: io::Result<T>) -> io::Result<T> {
        outcome.inspect_err(|error| io_errors::note(&self.root, error))
    }

    fn check(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        match self.access {
            Access::Buffered => Ok(()),
            Access::Direct => alignment::check(self.capabilities.alignment, offset, bytes),
        }
    }

    /// Whether reads and writes bypass the page cache.
    fn is_direct(&self) -> bool {
        self.cached.is_some()
    }

    /// Returns the handle that uses the page cache.
    fn cached(&self) -> &File {
        self.cached.as_ref().unwrap_or(&self.file)
    }

    fn unit(&self) -> u64 {
        u64::from(self.capabilities.alignment.max(1))
    }

    /// Writes zeros from the end of the file to `end`. Existing data is kept.
    fn fill_with_zeros(&self, end: u64) -> io::Result<()> {
        let _alone = write_lock(&self.growth);
        let len = self.file.metadata()?.len();
        if end <= len {
            return Ok(());
        }
        // Direct writes must begin and end at unit boundaries. The remainder becomes a short hole.
        let unit = if self.is_direct() { self.unit() } else { 1 };
        let mut at = len.next_multiple_of(unit);
        let stop = end - end % unit;
        let zeros = AlignedBuf::zeroed(ZEROS_LEN);
        while at < stop {
            let step = (stop - at).min(ZEROS_LEN as u64);
            let piece = zeros
                .as_slice()
                .get(..usize::try_from(step).unwrap_or(ZEROS_LEN));
            self.file
                .write_all_at(piece.unwrap_or_default(), at)
                .map_err(full)?;
            at += step;
        }
        self.file.set_len(end).map_err(full)
    }
}

/// Reads until `buf` is full or the file ends, which it does after a read that is no multiple of `unit` bytes.
fn read_all(file: &File, buf: &mut [u8], offset: u64, unit: u64) -> io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, offset + filled as u64) {
            Ok(0) => break,
            Ok(got) => {
                filled += got;
                if !(got as u64).is_multiple_of(unit) {
                    break;
                }
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

impl DiskFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.check(offset, buf)?;
        // With direct I/O, an incomplete unit is the end of the file. Another read would fail because it is not
        // aligned.
        let unit = if self.is_direct() { self.unit() } else { 1 };
        self.noting(read_all(&self.file, buf, offset, unit))
    }

    fn read_cached(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.check(offset, buf)?;
        self.noting(read_all(self.cached(), buf, offset, 1))
    }

    fn read_now(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.check(offset, buf)?;
        let wanted = buf.len();
        let mut bufs = [io::IoSliceMut::new(buf)];
        match rustix::io::preadv2(self.cached(), &mut bufs, offset, ReadWriteFlags::NOWAIT) {
            Ok(got) if got == wanted => Ok(got),
            // A file system without this kind of read refuses the flag.
            Ok(_) | Err(Errno::AGAIN | Errno::INTR | Errno::OPNOTSUPP | Errno::NOSYS) => {
                Err(io::ErrorKind::WouldBlock.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn read_ahead(&self, Range { mut start, end }: Range<u64>) {
        while let Some(len) = NonZeroU64::new(end.saturating_sub(start).min(self.request_len)) {
            // The reads that follow report any fault of the device.
            let _ = rustix::fs::fadvise(self.cached(), start, Some(len), Advice::WillNeed);
            start += len.get();
        }
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.check(offset, bytes)?;
        let _beside_others = read_lock(&self.growth);
        self.noting(self.file.write_all_at(bytes, offset).map_err(full))
    }

    fn sync(&self) -> io::Result<()> {
        if flushes::are_skipped() {
            return Ok(());
        }
        // This is called only once, whatever the result. An interrupted or failed call must not be
        // repeated.
        self.noting(rustix::fs::fdatasync(&self.file).map_err(io::Error::from))
    }

    fn sync_early(&self) -> io::Result<()> {
        // The kernel reports a failed write once to each open file, so `sync` still gets the error after
        // this one. That is only true if they use different ones.
        let Some(cached) = self.cached.as_ref().filter(|_| !flushes::are_skipped()) else {
            return Ok(());
        };
        self.early_syncs.run(|| {
            let clock = RealClock::new();
            rustix::fs::fdatasync(cached)?;
            Ok(clock.monotonic())
        })
    }

    fn forget_cached(&self) -> io::Result<()> {
        match rustix::fs::fadvise(self.cached(), 0, None, Advice::DontNeed) {
            Ok(()) | Err(Errno::NOSYS | Errno::OPNOTSUPP) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let _beside_others = read_lock(&self.growth);
        self.file.set_len(len).map_err(full)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        if len == 0 {
            return Ok(());
        }
        let end = offset.checked_add(len).ok_or(io::ErrorKind::FileTooLarge)?;
        if self.capabilities.allocate {
            loop {
                match rustix::fs::fallocate(&self.file, FallocateFlags::empty(), offset, len) {
                    Ok(()) => return Ok(()),
                    Err(Errno::INTR) => {}
                    Err(Errno::OPNOTSUPP | Errno::NOSYS) => break,
                    Err(error) => return Err(full(error.into())),
                }
            }
        }
        self.fill_with_zeros(end)
    }

    fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        if !self.capabilities.punch {
            return Err(io::ErrorKind::Unsupported.into());
        }
        if len == 0 {
            return Ok(());
        }
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        loop {
            match rustix::fs::fallocate(&self.file, hole, offset, len) {
                Err(Errno::INTR) => {}
                done => return done.map_err(|error| full(error.into())),
            }
        }
    }
}
