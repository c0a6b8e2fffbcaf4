//! Tests the features of a file system with a temporary file that is unlinked at once.

use super::full::is_full;
use super::{open_buffered, open_direct};
use crate::aligned::AlignedBuf;
use crate::disk::{Capabilities, OpenMode};
use rustix::fs::FallocateFlags;
use rustix::io::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// The alignment for direct I/O. It is the unit of records and sufficient for all common devices.
const ALIGNMENT: u32 = 4_096;
/// Number of bytes that are reserved.
const PROBE_LEN: usize = 16 << 10;
/// The unit of `st_blocks` on all file systems.
const STAT_BLOCK_LEN: u64 = 512;
/// A byte that does not occur in an empty or punched file.
const PATTERN: u8 = 0xA5;

/// Tests the features of the directory `root`.
pub(super) fn probe(root: &Path) -> io::Result<Capabilities> {
    static PROBES: AtomicU64 = AtomicU64::new(0);
    let number = PROBES.fetch_add(1, Ordering::Relaxed);
    let path = root.join(format!(".cairn-probe-{}-{number}", std::process::id()));
    let plain = match open_buffered(&path, OpenMode::CreateNew) {
        Ok(file) => file,
        Err(error) if is_full(&error) => return Ok(unprobed()),
        Err(error) => return Err(error),
    };
    let direct = open_direct(&path);
    fs::remove_file(&path)?;
    let direct = match direct? {
        Some(file) => reads_what_it_wrote(&file)?,
        None => false,
    };
    Ok(Capabilities {
        direct,
        allocate: reserves(&plain)?,
        punch: punches(&plain)?,
        alignment: ALIGNMENT,
    })
}

/// A full file system cannot be tested. If a feature does not work later, the fallback is used
/// then.
pub(super) fn unprobed() -> Capabilities {
    Capabilities {
        direct: false,
        allocate: true,
        punch: true,
        alignment: ALIGNMENT,
    }
}

/// Whether direct I/O works with a single unit that does not begin at a multiple of a larger one.
/// Devices and file systems with blocks of 8 or 16 KiB refuse this (`STATX_DIOALIGN` in statx(2)).
fn reads_what_it_wrote(file: &impl FileExt) -> io::Result<bool> {
    let mut page = AlignedBuf::zeroed(ALIGNMENT as usize);
    page.as_mut_slice().fill(PATTERN);
    let mut seen = AlignedBuf::zeroed(ALIGNMENT as usize);
    let offset = u64::from(ALIGNMENT);
    let wrote = file.write_all_at(page.as_slice(), offset);
    match wrote.and_then(|()| file.read_exact_at(seen.as_mut_slice(), offset)) {
        Ok(()) => Ok(seen.as_slice() == page.as_slice()),
        Err(error) if is_full(&error) => Ok(true),
        Err(error) if refuses(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

fn reserves(file: &File) -> io::Result<bool> {
    let (offset, len) = (PROBE_LEN as u64, PROBE_LEN as u64);
    match rustix::fs::fallocate(file, FallocateFlags::empty(), offset, len) {
        Ok(()) => is_reserved(file, offset, len),
        Err(error) if is_full(&error.into()) => Ok(true),
        Err(error) if refuses(&error.into()) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether the file ends with this range and has the blocks for it. ZFS accepts `fallocate`, but only makes a sparse file.
fn is_reserved(file: &File, offset: u64, len: u64) -> io::Result<bool> {
    let found = file.metadata()?;
    Ok(found.len() == offset + len && found.blocks() >= len / STAT_BLOCK_LEN)
}

fn punches(file: &File) -> io::Result<bool> {
    let mut seen = [PATTERN; ALIGNMENT as usize];
    let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let punched = file
        .write_all_at(&seen, 0)
        .and_then(|()| Ok(rustix::fs::fallocate(file, hole, 0, u64::from(ALIGNMENT))?))
        .and_then(|()| file.read_exact_at(&mut seen, 0));
    match punched {
        Ok(()) => Ok(seen.iter().all(|byte| *byte == 0)),
        Err(error) if is_full(&error) => Ok(true),
        Err(error) if refuses(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether the error means that the file system does not support the operation. File systems return
/// different codes for this.
fn refuses(error: &io::Error) -> bool {
    let refusals = [Errno::INVAL, Errno::OPNOTSUPP, Errno::NOSYS];
    error
        .raw_os_error()
        .is_some_and(|code| refusals.iter().any(|no| no.raw_os_error() == code))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file that accepts direct I/O only at multiples of `unit`, like the kernel.
    struct Strict {
        file: File,
        unit: u64,
    }

    impl Strict {
        fn check(&self, offset: u64, len: usize) -> io::Result<()> {
            let fits = offset.is_multiple_of(self.unit) && (len as u64).is_multiple_of(self.unit);
            if fits {
                Ok(())
            } else {
                Err(Errno::INVAL.into())
            }
        }
    }

    impl FileExt for Strict {
        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            self.check(offset, buf.len())?;
            self.file.read_at(buf, offset)
        }

        fn write_at(&self, buf: &[u8], offset: u64) -> io::Result<usize> {
            self.check(offset, buf.len())?;
            self.file.write_at(buf, offset)
        }
    }

    #[test]
    fn a_device_with_longer_blocks_than_a_unit_is_not_written_directly() {
        for (unit, is_direct) in [
            (512, true),
            (4_096, true),
            (8_192, false),
            (16_384, false),
            (65_536, false),
        ] {
            let file = tempfile::tempfile().unwrap();
            let found = reads_what_it_wrote(&Strict { file, unit });
            assert_eq!(found.unwrap(), is_direct, "blocks of {unit} bytes");
        }
    }

    #[test]
    fn a_sparse_file_is_no_reservation() {
        let (file, len) = (tempfile::tempfile().unwrap(), PROBE_LEN as u64);
        file.set_len(2 * len).unwrap();
        assert!(!is_reserved(&file, len, len).unwrap());
    }
}
