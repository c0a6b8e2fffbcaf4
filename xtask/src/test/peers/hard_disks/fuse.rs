//! A FUSE file system whose root is a single file, with only the requests that a loop device needs. The layouts of the
//! messages are those of `linux/fuse.h`, version 7.31.

use std::fs::File;
use std::io::{self, IoSlice, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::sync::{Mutex, PoisonError};

use cairn_harness::patience::Stopwatch;
use rustix::io::Errno;

use super::model::{Direction, Model};

const FORGET: u32 = 2;
const GETATTR: u32 = 3;
const OPEN: u32 = 14;
const READ: u32 = 15;
const WRITE: u32 = 16;
const INIT: u32 = 26;
const INTERRUPT: u32 = 36;
const BATCH_FORGET: u32 = 42;

/// The length of `fuse_in_header`, and also of `fuse_read_in` and `fuse_write_in`.
const HEADER_LEN: usize = 40;
const TRANSFER_MAX: usize = 1 << 20;
/// `FUSE_BIG_WRITES` and `FUSE_MAX_PAGES`.
const INIT_FLAGS: u32 = (1 << 5) | (1 << 22);
/// `FOPEN_DIRECT_IO`, so that no page cache lies between the loop device and the model.
const OPEN_FLAGS: u32 = 1;
/// A regular file that only its owner can use.
pub(super) const MODE: u32 = 0o100_600;

/// Answers requests one at a time, until the file system is unmounted.
pub(super) fn serve(mut device: File, image: &File, model: &Mutex<Model>) -> io::Result<()> {
    let mut request = vec![0; TRANSFER_MAX + 4_096];
    let mut buffer = vec![0; TRANSFER_MAX];
    loop {
        let len = match device.read(&mut request) {
            Ok(len) => len,
            Err(why) => match Errno::from_io_error(&why) {
                Some(Errno::NODEV) => return Ok(()),
                Some(Errno::INTR | Errno::NOENT) => continue,
                _ => return Err(why),
            },
        };
        let request = request.get(..len).unwrap_or_default();
        let opcode = u32::from_ne_bytes(field(request, 4));
        if matches!(opcode, FORGET | INTERRUPT | BATCH_FORGET) {
            continue;
        }
        let (error, payload) = match respond(opcode, request, image, model, &mut buffer) {
            Ok(payload) => (0, payload),
            Err(why) => (
                -why.raw_os_error().unwrap_or(Errno::IO.raw_os_error()),
                [].as_slice(),
            ),
        };
        let len = 16 + payload.len() as u32;
        let unique: [u8; 8] = field(request, 8);
        let header = [len.to_ne_bytes().as_slice(), &error.to_ne_bytes(), &unique].concat();
        // This fails if the request was interrupted. A closed connection shows at the next read.
        let _ = device.write_vectored(&[IoSlice::new(&header), IoSlice::new(payload)]);
    }
}

/// Carries out a request, and returns the payload of its response.
fn respond<'b>(
    opcode: u32,
    request: &[u8],
    image: &File,
    model: &Mutex<Model>,
    buffer: &'b mut [u8],
) -> io::Result<&'b [u8]> {
    let offset = u64::from_ne_bytes(field(request, HEADER_LEN + 8));
    let len = u32::from_ne_bytes(field(request, HEADER_LEN + 16));
    let timed = |direction, transfer: &mut dyn FnMut() -> io::Result<()>| {
        let lock = || model.lock().unwrap_or_else(PoisonError::into_inner);
        let stopwatch = Stopwatch::start();
        let wait = lock().access(direction, offset, len);
        let transferred = transfer();
        std::thread::sleep(wait.saturating_sub(stopwatch.elapsed()));
        lock().note_duration(stopwatch.elapsed());
        transferred
    };
    match opcode {
        READ => {
            let bytes = buffer.get_mut(..len as usize).ok_or(Errno::INVAL)?;
            timed(Direction::Read, &mut || image.read_exact_at(bytes, offset))?;
            Ok(bytes)
        }
        WRITE => {
            let bytes = request.get(2 * HEADER_LEN..).unwrap_or_default();
            timed(Direction::Write, &mut || image.write_all_at(bytes, offset))?;
            Ok(message(buffer, 8, &[(0, &len.to_ne_bytes())]))
        }
        INIT => {
            let fields: [(usize, &[u8]); 5] = [
                (0, &7_u32.to_ne_bytes()),
                (4, &31_u32.to_ne_bytes()),
                (12, &INIT_FLAGS.to_ne_bytes()),
                // `max_write` and `max_pages`.
                (20, &(TRANSFER_MAX as u32).to_ne_bytes()),
                (28, &((TRANSFER_MAX / 4_096) as u16).to_ne_bytes()),
            ];
            Ok(message(buffer, 64, &fields))
        }
        GETATTR => {
            // `attr_valid`, `ino`, `size`, `mode` and `nlink`.
            let fields: [(usize, &[u8]); 5] = [
                (0, &86_400_u64.to_ne_bytes()),
                (16, &1_u64.to_ne_bytes()),
                (24, &image.metadata()?.len().to_ne_bytes()),
                (76, &MODE.to_ne_bytes()),
                (80, &1_u32.to_ne_bytes()),
            ];
            Ok(message(buffer, 104, &fields))
        }
        OPEN => Ok(message(buffer, 16, &[(8, &OPEN_FLAGS.to_ne_bytes())])),
        // The kernel then treats flushes as done, which is right for a disk without a cache.
        _ => Err(Errno::NOSYS.into()),
    }
}

/// The bytes at this offset, or zeros if the request is shorter.
fn field<const N: usize>(request: &[u8], offset: usize) -> [u8; N] {
    let rest = request.get(offset..).unwrap_or_default();
    rest.first_chunk().copied().unwrap_or([0; N])
}

/// Writes a message of `len` bytes that are zero except for the fields at these offsets.
fn message<'b>(buffer: &'b mut [u8], len: usize, fields: &[(usize, &[u8])]) -> &'b [u8] {
    let message = buffer.get_mut(..len).unwrap_or_default();
    message.fill(0);
    for (offset, bytes) in fields {
        if let Some(place) = message.get_mut(*offset..offset + bytes.len()) {
            place.copy_from_slice(bytes);
        }
    }
    message
}
