//! Reads segment files in large pieces: first the headers of the groups, and then the groups.
//!
//! If the disk has lost data, the affected group counts as bad, and recovery may cut it off. If a file cannot be
//! accessed for another reason, nothing is known about its groups, and recovery fails.

use bytes::Bytes;
use cairn_store::access::is_damage;
use cairn_world::{AlignedBuf, DiskFile};
use std::collections::BTreeMap;
use std::io;

use super::JournalError;
use super::format::{BLOCK, GroupHeader, HEADER_LEN, Place, Seed};
use super::segments::Segments;
use super::settings::SWEEP_LEN;

/// The valid headers of a file, by offset.
pub(super) type Headers = BTreeMap<u64, GroupHeader>;

/// Reads the valid headers of a file.
pub(super) fn headers(
    seed: &Seed,
    number: u32,
    file: &dyn DiskFile,
    len: u64,
) -> io::Result<Headers> {
    let mut headers = BTreeMap::new();
    let sweep = usize::try_from(len)
        .unwrap_or(SWEEP_LEN)
        .clamp(BLOCK, SWEEP_LEN);
    let mut buf = AlignedBuf::zeroed(sweep);
    let mut offset = 0;
    while offset < len {
        let mut step = buf.len();
        if !read_whole(file, buf.as_mut_slice(), offset, len)? {
            // Read block by block. Lost blocks may belong to a group or be unused, which the replay finds out.
            step = BLOCK;
            let block = buf.as_mut_slice().get_mut(..BLOCK).unwrap_or_default();
            if !read_whole(file, block, offset, len)? {
                block.fill(0);
            }
        }
        let bytes = buf.as_slice().get(..step).unwrap_or_default();
        for (block, at) in bytes.chunks(BLOCK).zip((offset..len).step_by(BLOCK)) {
            let place = Place {
                file: number,
                offset: at,
            };
            if let Some(header) = GroupHeader::decode(seed, place, block) {
                headers.insert(at, header);
            }
        }
        offset += step as u64;
    }
    Ok(headers)
}

/// Fills the buffer, with zeros behind the end of the file. Returns false if the disk has lost some of the data.
pub(super) fn read_whole(
    file: &dyn DiskFile,
    buf: &mut [u8],
    offset: u64,
    len: u64,
) -> io::Result<bool> {
    let wanted = usize::try_from(len - offset)
        .unwrap_or(usize::MAX)
        .min(buf.len());
    let (head, tail) = buf.split_at_mut(wanted);
    tail.fill(0);
    let read = readable(file.read_at(head, offset))?;
    Ok(read == Some(wanted))
}

/// The result of a read; `None` if the disk has lost the data.
pub(super) fn readable<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Ok(read) => Ok(Some(read)),
        Err(error) if is_damage(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A read-ahead buffer for data that is read in order. A log has millions of groups, and each read is a request to the
/// disk.
#[derive(Default)]
pub(super) struct Window {
    file: u32,
    from: u64,
    bytes: Bytes,
}

impl Window {
    /// Returns `len` bytes from `place` on, or `None` if the file ends before. Reads at least `ahead` bytes if they are
    /// not in the buffer.
    pub(super) fn read(
        &mut self,
        file: &dyn DiskFile,
        place: Place,
        len: usize,
        ahead: usize,
    ) -> io::Result<Option<Bytes>> {
        if let Some(found) = self.slice(place, len) {
            return Ok(Some(found));
        }
        let from = place.offset - place.offset % BLOCK as u64;
        let needed = (place.offset - from) as usize + len;
        let mut buf = AlignedBuf::unfilled(needed.max(ahead));
        let read = file.read_at(buf.as_mut_slice(), from)?;
        *self = Self {
            file: place.file,
            from,
            bytes: Bytes::from_owner(buf).slice(..read),
        };
        Ok(self.slice(place, len))
    }

    fn slice(&self, place: Place, len: usize) -> Option<Bytes> {
        let start = usize::try_from(place.offset.checked_sub(self.from)?).ok()?;
        let end = start.checked_add(len)?;
        (self.file == place.file && end <= self.bytes.len()).then(|| self.bytes.slice(start..end))
    }
}

/// Reads `len` bytes of a segment of `file_len` bytes. `None` if the disk has lost some of them, or they are not within the
/// segment.
pub(super) fn read_range(
    window: &mut Window,
    file: &dyn DiskFile,
    file_len: u64,
    place: Place,
    len: u64,
) -> io::Result<Option<Bytes>> {
    // The length comes from a header, and must not decide how much memory is taken.
    let is_within = place.offset + len <= file_len;
    let Some(len) = usize::try_from(len).ok().filter(|_| is_within) else {
        return Ok(None);
    };
    let mut read = |ahead| readable(window.read(file, place, len, ahead));
    if let Some(bytes) = read(SWEEP_LEN)? {
        return Ok(bytes);
    }
    // The lost data may belong to another group, so read this range only.
    read(0).map(Option::flatten)
}

/// The payload in the bytes of a group; `None` if its checksum is wrong.
pub(super) fn payload_in(
    seed: &Seed,
    place: Place,
    header: &GroupHeader,
    group: &Bytes,
) -> Option<Bytes> {
    let end = HEADER_LEN + header.payload_len as usize;
    let payload = group.get(HEADER_LEN..end)?;
    let sum = seed.payload_sum(place, header.lap, header.number, payload);
    (sum == header.payload_sum).then(|| group.slice(HEADER_LEN..end))
}

/// Whether a file of `len` bytes was truncated where the log ends, so that later groups may have been in it. `last` is the
/// number of the last good group. The writer leaves a block for a seal after every group.
pub(super) fn is_cut_short(headers: &Headers, len: u64, last: u64) -> bool {
    headers.iter().any(|(at, header)| {
        !header.seal && header.number >= last && at + header.disk_len() + BLOCK as u64 > len
    })
}

/// Reads groups in their order.
pub(super) struct Groups<'a> {
    seed: &'a Seed,
    segments: &'a Segments,
    window: Window,
}

impl<'a> Groups<'a> {
    pub(super) fn new(seed: &'a Seed, segments: &'a Segments) -> Self {
        Self {
            seed,
            segments,
            window: Window::default(),
        }
    }

    /// The payload of a group; `None` if the group is bad.
    pub(super) fn payload(
        &mut self,
        place: Place,
        header: &GroupHeader,
    ) -> Result<Option<Bytes>, JournalError> {
        let Some(segment) = self.segments.get(place.file) else {
            return Ok(None);
        };
        let (file, len) = (&*segment.file, header.disk_len());
        let group = read_range(&mut self.window, file, segment.len, place, len);
        let group =
            group.map_err(|error| JournalError::failed(&self.segments.name(place.file), &error))?;
        Ok(group.and_then(|group| payload_in(self.seed, place, header, &group)))
    }
}
