//! Takes inputs apart, and edits their bytes.
//!
//! An input with several pieces has separators instead of lengths, so that it survives insertions and deletions.

use std::iter::from_fn;
use std::ops::Range;

use crc_fast::CrcAlgorithm;
use memchr::memmem::find;

const SEPARATOR: &[u8] = b"\n~~\n";

/// Splits an input into its pieces.
pub(crate) fn pieces(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(input);
    from_fn(move || {
        let all = rest?;
        let split = split_once(all, SEPARATOR);
        rest = split.map(|(_, after)| after);
        Some(split.map_or(all, |(piece, _)| piece))
    })
}

/// Joins pieces into an input.
pub(crate) fn joined(pieces: &[Vec<u8>]) -> Vec<u8> {
    pieces.join(SEPARATOR)
}

pub(crate) fn split_once<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let (before, rest) = bytes.split_at(find(bytes, separator)?);
    Some((before, rest.strip_prefix(separator)?))
}

/// Replaces the first occurrence of a placeholder.
pub(crate) fn filled(bytes: &[u8], placeholder: &str, value: &[u8]) -> Vec<u8> {
    match split_once(bytes, placeholder.as_bytes()) {
        Some((before, after)) => [before, value, after].concat(),
        None => bytes.to_vec(),
    }
}

/// Returns the bytes in a range, or none if the range is not within them.
pub(crate) fn part(bytes: &[u8], range: Range<usize>) -> &[u8] {
    bytes.get(range).unwrap_or_default()
}

/// Returns the bytes at an offset, or zeros if they are not all there.
pub(crate) fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    part(bytes, at..at + N).try_into().unwrap_or([0; N])
}

/// Overwrites bytes with as much of a value as fits.
pub(crate) fn put(bytes: &mut [u8], at: usize, value: &[u8]) {
    let rest = bytes.get_mut(at..).unwrap_or_default();
    let length = rest.len().min(value.len());
    rest.split_at_mut(length)
        .0
        .copy_from_slice(part(value, 0..length));
}

pub(crate) fn without_trailing_zeros(bytes: &[u8]) -> &[u8] {
    let last = bytes.iter().rposition(|byte| *byte != 0);
    part(bytes, 0..last.map_or(0, |last| last + 1))
}

pub(crate) fn crc32c(parts: &[&[u8]]) -> u32 {
    crc_fast::checksum(CrcAlgorithm::Crc32Iscsi, &parts.concat()) as u32
}

pub(crate) fn crc64(parts: &[&[u8]]) -> u64 {
    crc_fast::checksum(CrcAlgorithm::Crc64Nvme, &parts.concat())
}
