//! The format of a group: a header and records, padded to whole blocks.
//!
//! Every checksum is a CRC-64/NVME that also covers the journal's salt, its cluster and member, the file and the
//! offset. So a group from another place or another journal is not accepted, nor one that a client has forged inside an
//! entry.

use bytes::{Buf, BufMut, Bytes};
use crc_fast::{CrcAlgorithm, Digest};

use super::{LogPosition, Vote};

/// The block size. Groups begin and end at multiples of it.
pub(super) const BLOCK: usize = 4_096;
/// The length of a group header.
pub(super) const HEADER_LEN: usize = 80;
/// The length of a record's tag and length field.
const RECORD_HEAD: usize = 5;
/// The length of an encoded [`LogPosition`].
const POSITION_LEN: usize = 24;
/// The bytes of an entry record besides the payload.
pub(super) const ENTRY_OVERHEAD: usize = RECORD_HEAD + POSITION_LEN;

/// The highest number of a lap or a group. No journal gets that far, and the numbers after it can still be computed.
pub(super) const NUMBER_MAX: u64 = u64::MAX / 2;

const MAGIC: u64 = u64::from_le_bytes(*b"CAIRNJL1");
/// The flag of a seal.
const FLAG_SEAL: u32 = 1;
/// The flag of the first group of a lap, which repeats the vote and the pointers.
const FLAG_FIRST: u32 = 2;

const TAG_VOTE: u8 = 1;
const TAG_COMMITTED: u8 = 2;
const TAG_PURGED: u8 = 3;
const TAG_TRUNCATE: u8 = 4;
const TAG_ENTRY: u8 = 5;

/// The values that every checksum of a journal covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seed {
    pub(super) salt: [u8; 16],
    pub(super) cluster_id: [u8; 16],
    pub(super) node_id: u64,
}

/// The position of a group on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) file: u32,
    pub(super) offset: u64,
}

impl Seed {
    fn digest(&self, place: Place) -> Digest {
        let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
        digest.update(&self.salt);
        digest.update(&self.cluster_id);
        digest.update(&self.node_id.to_le_bytes());
        digest.update(&place.file.to_le_bytes());
        digest.update(&place.offset.to_le_bytes());
        digest
    }

    fn header_sum(&self, place: Place, head: &[u8]) -> u64 {
        let mut digest = self.digest(place);
        digest.update(head);
        digest.finalize()
    }

    /// Finds a salt with which `block` is a valid header at `place`. A CRC is affine in its input, so 64 bits of salt are
    /// the solution of a linear system, and they give every checksum the same value as the lost salt did.
    ///
    /// Any block has a solution. So `place` must be one that never holds a client's bytes, and the caller must verify the
    /// group's payload with the result.
    pub(super) fn solve_salt(&self, place: Place, block: &[u8]) -> Option<Self> {
        let (head, tail) = block.first_chunk::<HEADER_LEN>()?.split_last_chunk::<8>()?;
        let with = |bits: u64| Self {
            salt: u128::from(bits).to_le_bytes(),
            ..self.clone()
        };
        let constant = with(0).header_sum(place, head);
        // Each row has a change of the checksum, and the bits of the salt that cause it.
        let mut basis: Vec<(u64, u64)> = Vec::with_capacity(64);
        let reduce = |basis: &[(u64, u64)], start: (u64, u64)| {
            basis.iter().fold(start, |(change, bits), row| {
                (change, bits).min((change ^ row.0, bits ^ row.1))
            })
        };
        for bit in (0..64).map(|shift| 1 << shift) {
            let change = with(bit).header_sum(place, head) ^ constant;
            basis.push(reduce(&basis, (change, bit)));
        }
        let (rest, bits) = reduce(&basis, (u64::from_le_bytes(*tail) ^ constant, 0));
        (rest == 0).then(|| with(bits))
    }

    pub(super) fn payload_sum(&self, place: Place, lap: u64, number: u64, payload: &[u8]) -> u64 {
        let mut digest = self.digest(place);
        digest.update(&lap.to_le_bytes());
        digest.update(&number.to_le_bytes());
        digest.update(payload);
        digest.finalize()
    }
}

/// The checksum of an entry's payload. It stays in memory, to verify the payload when it is read.
pub(super) fn entry_sum(payload: &[u8]) -> u64 {
    crc_fast::checksum(CrcAlgorithm::Crc64Nvme, payload)
}

/// The state of the log after a group. It tells what earlier groups contained, if those are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Summary {
    /// The index after the last entry, or after the last purged one.
    pub(super) log_end: u64,
    /// No group with a higher number has changed the vote or truncated the log.
    pub(super) last_turn: u64,
}

/// A group header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GroupHeader {
    /// The lap of the group.
    pub(super) lap: u64,
    /// The number of the group, from 1. A seal has the number of the next group.
    pub(super) number: u64,
    /// All groups up to this number were durable before this group was written.
    pub(super) durable_upto: u64,
    /// Older laps are not needed any more once this group is durable.
    pub(super) oldest_lap: u64,
    pub(super) payload_len: u32,
    pub(super) payload_sum: u64,
    pub(super) seal: bool,
    pub(super) first: bool,
    /// Releases up to 0.2.0 write none, and ignore it.
    pub(super) summary: Option<Summary>,
}

impl GroupHeader {
    /// The length of the group on the disk.
    pub(super) fn disk_len(&self) -> u64 {
        let len = HEADER_LEN as u64 + u64::from(self.payload_len);
        len.next_multiple_of(BLOCK as u64)
    }

    /// Encodes the header.
    pub(super) fn encode(&self, seed: &Seed, place: Place) -> [u8; HEADER_LEN] {
        let mut bytes = [0; HEADER_LEN];
        let flags = if self.seal { FLAG_SEAL } else { 0 } | if self.first { FLAG_FIRST } else { 0 };
        let mut out = bytes.as_mut_slice();
        out.put_u64_le(MAGIC);
        out.put_u64_le(self.lap);
        out.put_u64_le(self.number);
        out.put_u64_le(self.durable_upto);
        out.put_u64_le(self.oldest_lap);
        out.put_u32_le(self.payload_len);
        out.put_u32_le(flags);
        out.put_u64_le(self.payload_sum);
        let summary = self.summary;
        out.put_u64_le(summary.map_or(0, |summary| summary.log_end.saturating_add(1)));
        out.put_u64_le(summary.map_or(0, |summary| summary.last_turn));
        let (head, mut tail) = bytes.split_at_mut(HEADER_LEN - 8);
        tail.put_u64_le(seed.header_sum(place, head));
        bytes
    }

    /// Decodes a header. `None` if the block has no valid one.
    pub(super) fn decode(seed: &Seed, place: Place, block: &[u8]) -> Option<Self> {
        let bytes = block.first_chunk::<HEADER_LEN>()?;
        let (head, mut tail) = bytes.split_at_checked(HEADER_LEN - 8)?;
        let mut rest = head;
        // Compare the magic number first, because recovery decodes every block of the journal.
        if rest.try_get_u64_le().ok()? != MAGIC
            || tail.try_get_u64_le().ok()? != seed.header_sum(place, head)
        {
            return None;
        }
        let lap = rest.try_get_u64_le().ok()?;
        let number = rest.try_get_u64_le().ok()?;
        let durable_upto = rest.try_get_u64_le().ok()?;
        let oldest_lap = rest.try_get_u64_le().ok()?;
        let payload_len = rest.try_get_u32_le().ok()?;
        let flags = rest.try_get_u32_le().ok()?;
        let payload_sum = rest.try_get_u64_le().ok()?;
        let log_end = rest.try_get_u64_le().ok()?.checked_sub(1);
        let last_turn = rest.try_get_u64_le().ok()?;
        if flags & !(FLAG_SEAL | FLAG_FIRST) != 0 || lap.max(number).max(durable_upto) > NUMBER_MAX
        {
            return None;
        }
        Some(Self {
            lap,
            number,
            durable_upto,
            oldest_lap,
            payload_len,
            payload_sum,
            seal: flags & FLAG_SEAL != 0,
            first: flags & FLAG_FIRST != 0,
            summary: log_end.map(|log_end| Summary { log_end, last_turn }),
        })
    }
}

/// A change of the log, the vote or the pointers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    Vote(Vote),
    Committed(LogPosition),
    /// Removes the entries up to this one.
    Purged(LogPosition),
    /// Removes the entries above the index, or all entries if it is `None`.
    Truncate(Option<u64>),
    Entry(LogPosition, Bytes),
}

impl Record {
    /// The length of the encoded record.
    pub(super) fn encoded_len(&self) -> usize {
        match self {
            Self::Vote(_) => RECORD_HEAD + 17,
            Self::Committed(_) | Self::Purged(_) => RECORD_HEAD + POSITION_LEN,
            Self::Truncate(_) => RECORD_HEAD + 9,
            Self::Entry(_, payload) => ENTRY_OVERHEAD + payload.len(),
        }
    }

    /// Appends the encoded record to `out`.
    pub(super) fn encode(&self, out: &mut impl BufMut) {
        let body = u32::try_from(self.encoded_len() - RECORD_HEAD).unwrap_or(u32::MAX);
        let tag = match self {
            Self::Vote(_) => TAG_VOTE,
            Self::Committed(_) => TAG_COMMITTED,
            Self::Purged(_) => TAG_PURGED,
            Self::Truncate(_) => TAG_TRUNCATE,
            Self::Entry(..) => TAG_ENTRY,
        };
        out.put_u8(tag);
        out.put_u32_le(body);
        match self {
            Self::Vote(vote) => {
                out.put_u64_le(vote.term);
                out.put_u64_le(vote.leader);
                out.put_u8(u8::from(vote.committed));
            }
            Self::Committed(position) | Self::Purged(position) => put_position(out, position),
            Self::Truncate(keep) => {
                out.put_u8(u8::from(keep.is_some()));
                out.put_u64_le(keep.unwrap_or(0));
            }
            Self::Entry(position, payload) => {
                put_position(out, position);
                out.put_slice(payload);
            }
        }
    }
}

fn put_position(out: &mut impl BufMut, position: &LogPosition) {
    out.put_u64_le(position.term);
    out.put_u64_le(position.leader);
    out.put_u64_le(position.index);
}

fn get_position(body: &mut Bytes) -> Option<LogPosition> {
    Some(LogPosition {
        term: body.try_get_u64_le().ok()?,
        leader: body.try_get_u64_le().ok()?,
        index: body.try_get_u64_le().ok()?,
    })
}

/// Decodes all records of a group, each with the offset of its end. `None` if the payload is not valid.
pub(super) fn decode_records(payload: &Bytes) -> Option<Vec<(Record, usize)>> {
    let mut rest = payload.clone();
    let mut records = Vec::new();
    while !rest.is_empty() {
        let tag = rest.try_get_u8().ok()?;
        let len = rest.try_get_u32_le().ok()? as usize;
        if rest.len() < len {
            return None;
        }
        let mut body = rest.split_to(len);
        let record = decode_body(tag, &mut body)?;
        records.push((record, payload.len() - rest.len()));
    }
    Some(records)
}

fn decode_body(tag: u8, body: &mut Bytes) -> Option<Record> {
    let record = match tag {
        TAG_VOTE => Record::Vote(Vote {
            term: body.try_get_u64_le().ok()?,
            leader: body.try_get_u64_le().ok()?,
            committed: get_bool(body)?,
        }),
        TAG_COMMITTED => Record::Committed(get_position(body)?),
        TAG_PURGED => Record::Purged(get_position(body)?),
        TAG_TRUNCATE => {
            let some = get_bool(body)?;
            let index = body.try_get_u64_le().ok()?;
            Record::Truncate(some.then_some(index))
        }
        TAG_ENTRY => {
            let position = get_position(body)?;
            return Some(Record::Entry(position, body.split_to(body.len())));
        }
        _ => return None,
    };
    body.is_empty().then_some(record)
}

fn get_bool(body: &mut Bytes) -> Option<bool> {
    match body.try_get_u8().ok()? {
        0 => Some(false),
        1 => Some(true),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
