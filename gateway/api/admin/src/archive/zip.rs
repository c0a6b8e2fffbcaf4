//! Encodes a ZIP file (PKWARE's APPNOTE, section 4.3) that can be unpacked while it arrives.
//!
//! The CRC and the lengths of an entry follow its data, so the data has to mark its own end. Deflate does that, and its
//! uncompressed blocks cost no CPU time. The `zip` crate cannot write those.

use std::io;

use bytes::{BufMut as _, BytesMut};
use crc32fast::Hasher;
use time::OffsetDateTime;

const BLOCK_LEN: u64 = u16::MAX as u64;
/// An empty block that ends the data. The header of every block has this length.
const FINAL_BLOCK: [u8; 5] = [1, 0, 0, 0xFF, 0xFF];
const DEFLATE: u16 = 8;
/// Entries have a data descriptor and a name in UTF-8.
const FLAGS: u16 = 1 << 3 | 1 << 11;
const VERSION_DEFLATE: u16 = 20;
const VERSION_ZIP64: u16 = 45;
const MADE_ON_UNIX: u16 = 3 << 8 | VERSION_ZIP64;
/// How the extra field with the modification time in UTC begins.
const EXTENDED_TIMESTAMP: &[u8] = b"UT\x05\x00\x01";
const ZIP64_FIELD: u16 = 1;
/// 1 January 1980, the earliest date of the format.
const DOS_EPOCH: u32 = 1 << 21 | 1 << 16;

/// A file or folder that is being written.
pub(super) struct ZipEntry {
    name: String,
    modified_secs: u32,
    length: u64,
    offset: u64,
    written: u64,
    crc: Hasher,
}

impl ZipEntry {
    fn deflated_len(&self) -> u64 {
        self.length + (self.length.div_ceil(BLOCK_LEN) + 1) * FINAL_BLOCK.len() as u64
    }

    fn is_large(&self) -> bool {
        u32::try_from(self.deflated_len()).is_err()
    }

    /// Writes the fields that the local header and the directory share, and returns the extra fields. `zip64` has the
    /// values of the ZIP64 field, if there is one.
    fn header(&self, out: &mut BytesMut, lengths: [u64; 2], zip64: &[u64]) -> Vec<u8> {
        let mut extra = EXTENDED_TIMESTAMP.to_vec();
        extra.put_u32_le(self.modified_secs);
        let (version, [deflated, plain]) = if zip64.is_empty() {
            (VERSION_DEFLATE, lengths.map(saturated))
        } else {
            extra.put_u16_le(ZIP64_FIELD);
            extra.put_u16_le(size_of_val(zip64) as u16);
            extra.extend(zip64.iter().flat_map(|value| value.to_le_bytes()));
            (VERSION_ZIP64, [u32::MAX; 2])
        };
        out.put_u16_le(version);
        out.put_u16_le(FLAGS);
        out.put_u16_le(DEFLATE);
        out.put_u32_le(dos_time(self.modified_secs).unwrap_or(DOS_EPOCH));
        out.put_u32_le(self.crc.clone().finalize());
        out.put_u32_le(deflated);
        out.put_u32_le(plain);
        // An encoded key has a few thousand bytes at most.
        out.put_u16_le(self.name.len() as u16);
        out.put_u16_le(extra.len() as u16);
        extra
    }

    /// Writes the next bytes of the content.
    pub(super) fn write(&mut self, out: &mut BytesMut, mut bytes: &[u8]) {
        self.crc.update(bytes);
        while !bytes.is_empty() {
            let space = BLOCK_LEN - self.written % BLOCK_LEN;
            if space == BLOCK_LEN {
                let length = self.length.saturating_sub(self.written).min(BLOCK_LEN) as u16;
                out.put_u8(0);
                out.put_u16_le(length);
                out.put_u16_le(!length);
            }
            let (piece, rest) = bytes.split_at(bytes.len().min(space as usize));
            out.put_slice(piece);
            self.written += piece.len() as u64;
            bytes = rest;
        }
    }
}

/// Writes one entry after another, and then their directory.
#[derive(Default)]
pub(super) struct ZipWriter {
    offset: u64,
    entries: u64,
    directory: BytesMut,
}

impl ZipWriter {
    pub(super) fn begin(
        &mut self,
        out: &mut BytesMut,
        name: String,
        length: u64,
        modified_secs: u64,
    ) -> ZipEntry {
        let entry = ZipEntry {
            name,
            modified_secs: saturated(modified_secs),
            length,
            offset: self.offset,
            written: 0,
            crc: Hasher::new(),
        };
        let start = out.len();
        out.put_slice(b"PK\x03\x04");
        let zip64: &[u64] = if entry.is_large() { &[0, 0] } else { &[] };
        let extra = entry.header(out, [0, 0], zip64);
        out.put_slice(entry.name.as_bytes());
        out.put_slice(&extra);
        self.offset += (out.len() - start) as u64;
        entry
    }

    pub(super) fn end(&mut self, out: &mut BytesMut, entry: &ZipEntry) -> io::Result<()> {
        if entry.written != entry.length {
            return Err(io::Error::other("an object has an unexpected length"));
        }
        out.put_slice(&FINAL_BLOCK);
        let (start, deflated) = (out.len(), entry.deflated_len());
        let width = if entry.is_large() { 8 } else { 4 };
        out.put_slice(b"PK\x07\x08");
        out.put_u32_le(entry.crc.clone().finalize());
        out.put_uint_le(deflated, width);
        out.put_uint_le(entry.length, width);
        self.offset += deflated + (out.len() - start) as u64;
        self.entries += 1;

        let (offset, zip64) = match saturated(self.offset) {
            u32::MAX => (u32::MAX, vec![entry.length, deflated, entry.offset]),
            _ => (saturated(entry.offset), Vec::new()),
        };
        let is_folder = entry.name.ends_with('/');
        let mode: u32 = if is_folder { 0o040_755 } else { 0o100_644 };
        let directory = &mut self.directory;
        directory.put_slice(b"PK\x01\x02");
        directory.put_u16_le(MADE_ON_UNIX);
        let extra = entry.header(directory, [deflated, entry.length], &zip64);
        directory.put_bytes(0, 6); // Comment length, disk number, internal attributes
        directory.put_u32_le(mode << 16);
        directory.put_u32_le(offset);
        directory.put_slice(entry.name.as_bytes());
        directory.put_slice(&extra);
        Ok(())
    }

    pub(super) fn finish(self, out: &mut BytesMut) {
        let length = self.directory.len() as u64;
        let entries = u16::try_from(self.entries).unwrap_or(u16::MAX);
        out.put_slice(&self.directory);
        if entries == u16::MAX || saturated(self.offset + length) == u32::MAX {
            out.put_slice(b"PK\x06\x06");
            out.put_u64_le(44); // Length of the rest of this record
            out.put_u16_le(MADE_ON_UNIX);
            out.put_u16_le(VERSION_ZIP64);
            out.put_bytes(0, 8); // Disk numbers
            for value in [self.entries, self.entries, length, self.offset] {
                out.put_u64_le(value);
            }
            out.put_slice(b"PK\x06\x07");
            out.put_u32_le(0); // Disk number
            out.put_u64_le(self.offset + length);
            out.put_u32_le(1); // Number of disks
        }
        out.put_slice(b"PK\x05\x06");
        out.put_bytes(0, 4); // Disk numbers
        out.put_u16_le(entries);
        out.put_u16_le(entries);
        out.put_u32_le(saturated(length));
        out.put_u32_le(saturated(self.offset));
        out.put_u16_le(0); // Comment length
    }
}

fn saturated(value: u64) -> u32 {
    u32::try_from(value).unwrap_or(u32::MAX)
}

/// Readers take this time as local, but the server does not know their time zone. The extended timestamp is exact.
fn dos_time(seconds: u32) -> Option<u32> {
    let time = OffsetDateTime::from_unix_timestamp(seconds.into()).ok()?;
    let year = u32::try_from(time.year() - 1980).ok()?;
    let [month, day] = [u8::from(time.month()), time.day()].map(u32::from);
    let [hour, minute, second] = [time.hour(), time.minute(), time.second() / 2].map(u32::from);
    Some(year << 25 | month << 21 | day << 16 | hour << 11 | minute << 5 | second)
}
