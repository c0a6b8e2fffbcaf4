//! Finds the parts of an object in the other store. Their numbers can have gaps.
//!
//! ```text
//!   GetObjectAttributes ──> numbers and lengths ──> ranges of bytes
//!     not known there ──> HEAD of part 1 tells their number, n ──┬─ part n exists ──> 1 to n
//!                                                                └─ it does not ────> HEAD of each number
//! ```
//!
//! MinIO keeps the numbers of the upload, but answers a request for part 10 of the parts 10, 20 and 30 with the bytes
//! of the last one. Only ranges of bytes are reliable there.

use cairn_boxed::boxed;
use cairn_model::limits::PARTS_MAX;
use cairn_s3::client::{FailureKind, StoredVersion, part_lengths};
use cairn_s3::{Code, S3Error};
use futures_util::future::join_all;

use super::{Ask, Piece, Store, answer, error_of};

/// The part numbers that are looked for at the same time.
const LOOKS_AT_ONCE: u32 = 16;
/// The longest gap between two numbers that is searched.
const GAP_MAX: u32 = 1_000;
/// MinIO encrypts packages of this length, and adds this number of bytes to each. Its lengths of parts include them.
const PACKAGE_LEN: u64 = 64 << 10;
const PACKAGE_EXTRA: u64 = 32;

/// A part of an object, with the number that it gets here.
pub type Numbered = (u32, Piece);

/// Numbers pieces from 1 on.
#[must_use]
pub fn numbered(pieces: Vec<Piece>) -> Vec<Numbered> {
    (1..).zip(pieces).collect()
}

/// Returns the original length of a part that MinIO has encrypted.
fn decrypted(length: u64) -> u64 {
    let packages = length.div_ceil(PACKAGE_LEN + PACKAGE_EXTRA);
    length.saturating_sub(packages * PACKAGE_EXTRA)
}

/// Returns the parts of an object as ranges of its bytes, or `None` if they do not make up the object.
fn ranges(parts: &[(u32, u64)], length: u64) -> Option<Vec<Numbered>> {
    let sum = |lengths: &[(u32, u64)]| lengths.iter().map(|(_, length)| length).sum::<u64>();
    let plain = parts
        .iter()
        .map(|(number, length)| (*number, decrypted(*length)));
    let plain: Vec<(u32, u64)> = plain.collect();
    let parts = [parts, &plain]
        .into_iter()
        .find(|parts| sum(parts) == length)?;
    let (mut first, mut ranges) = (0, Vec::with_capacity(parts.len()));
    for (number, length) in parts {
        let last = (first + length)
            .checked_sub(1)
            .filter(|last| *last >= first)?;
        ranges.push((*number, Piece::Bytes(first, last)));
        first = last + 1;
    }
    let numbers = ranges.iter().map(|(number, _)| *number);
    let is_valid = numbers.clone().is_sorted_by(|one, next| one < next)
        && numbers
            .into_iter()
            .all(|number| (1..=PARTS_MAX).contains(&number));
    is_valid.then_some(ranges)
}

/// Returns the number of parts that an ETag names.
fn count_in_etag(etag: &str) -> Option<u32> {
    etag.rsplit_once('-')?.1.parse().ok()
}

impl Store {
    /// Returns the parts in which an object was uploaded, or `None` if the store does not tell them.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn parts(
        &self,
        bucket: &str,
        version: &StoredVersion,
    ) -> Result<Option<Vec<Numbered>>, S3Error> {
        if let Some(parts) = self.described_parts(bucket, version).await? {
            return Ok(Some(parts));
        }
        let first = self.part_length(bucket, version, 1).await?;
        let count = match first {
            Found::Part {
                count: Some(count), ..
            } => count,
            // The numbers can begin later.
            Found::Nothing => count_in_etag(&version.etag).unwrap_or_default(),
            Found::Part { count: None, .. } | Found::Unknown => return Ok(None),
        };
        if !(1..=PARTS_MAX).contains(&count) {
            return Ok(None);
        }
        let has_first = matches!(first, Found::Part { .. });
        let is_complete = has_first
            && (count == 1
                || matches!(
                    self.part_length(bucket, version, count).await?,
                    Found::Part { .. }
                ));
        if is_complete {
            Ok(Some(numbered((1..=count).map(Piece::Part).collect())))
        } else {
            self.search_parts(bucket, version, count).await
        }
    }

    /// Reads the numbers and lengths of the parts, if the store knows `GetObjectAttributes`.
    async fn described_parts(
        &self,
        bucket: &str,
        version: &StoredVersion,
    ) -> Result<Option<Vec<Numbered>>, S3Error> {
        let mut parts: Vec<(u32, u64)> = Vec::new();
        loop {
            let after = parts.last().map_or(0, |(number, _)| *number).to_string();
            let id = version.version_id.as_deref().map(|id| ("versionId", id));
            let query: Vec<(&str, &str)> = [("attributes", "")].into_iter().chain(id).collect();
            let headers = [
                ("x-amz-object-attributes", "ObjectParts"),
                ("x-amz-part-number-marker", after.as_str()),
            ];
            let read = self.object_document(Ask {
                headers: &headers,
                ..Ask::get_object(bucket, &version.key, &query)
            });
            let page = match read.await? {
                Ok(Some(document)) => part_lengths(&document),
                Ok(None) => return Ok(None),
                Err(failure) if failure.kind == FailureKind::Refused => return Ok(None),
                Err(failure) => return Err(error_of(&failure)),
            };
            let last = parts.last().map_or(0, |(number, _)| *number);
            let page = page.into_iter().filter(|(number, _)| *number > last);
            let known = parts.len();
            parts.extend(page);
            let found = ranges(&parts, version.length);
            if found.is_some() || parts.len() == known {
                return Ok(found);
            }
        }
    }

    /// Looks for each number until all `count` parts are found. Returns `None` if they do not make up the object.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn search_parts(
        &self,
        bucket: &str,
        version: &StoredVersion,
        count: u32,
    ) -> Result<Option<Vec<Numbered>>, S3Error> {
        let (mut found, mut total, mut last) = (Vec::new(), 0, 0);
        let wanted = usize::try_from(count).unwrap_or(usize::MAX);
        let mut begin = 1;
        while found.len() < wanted && begin <= PARTS_MAX && begin - last <= GAP_MAX {
            let numbers = begin..PARTS_MAX.min(begin + LOOKS_AT_ONCE - 1) + 1;
            let looks = numbers
                .clone()
                .map(|number| self.part_length(bucket, version, number));
            for (number, look) in numbers.clone().zip(join_all(looks).await) {
                if let Found::Part { length, .. } = look?
                    && found.len() < wanted
                {
                    found.push((number, Piece::Part(number)));
                    total += length;
                    last = number;
                }
            }
            begin = numbers.end;
        }
        let is_all = found.len() == wanted && total == version.length;
        Ok(is_all.then_some(found))
    }

    async fn part_length(
        &self,
        bucket: &str,
        version: &StoredVersion,
        number: u32,
    ) -> Result<Found, S3Error> {
        let part = Piece::Part(number);
        match self.object(bucket, version, &part, true).await {
            Ok(answer) => Ok(Found::Part {
                length: answer::length(answer.headers()).unwrap_or_default(),
                count: answer::number(answer.headers(), "x-amz-mp-parts-count"),
            }),
            Err(error) => match error.code() {
                Code::ServiceUnavailable | Code::ExpiredToken => Err(error),
                Code::InvalidRange => Ok(Found::Nothing),
                _ => Ok(Found::Unknown),
            },
        }
    }
}

/// What a store says about a part number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Part {
        length: u64,
        /// The number of all parts.
        count: Option<u32>,
    },
    /// The object has no part with this number.
    Nothing,
    /// The store does not know single parts.
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_become_ranges_with_their_numbers() {
        let parts = [(10, 5), (30, 3)];
        let expected = vec![(10, Piece::Bytes(0, 4)), (30, Piece::Bytes(5, 7))];
        assert_eq!(ranges(&parts, 8), Some(expected));
        for (parts, length) in [
            (&parts[..], 9),
            (&[(1, 8), (2, 0)], 8),
            (&[(2, 5), (1, 3)], 8),
            (&[(0, 8)], 8),
            (&[(PARTS_MAX + 1, 8)], 8),
            (&[], 8),
        ] {
            assert_eq!(ranges(parts, length), None, "{parts:?}");
        }
    }

    #[test]
    fn the_lengths_of_encrypted_parts_are_those_of_their_content() {
        let parts = [(2, 5_245_440), (3, 6_294_528), (5, 35)];
        let found = ranges(&parts, 11_534_339).unwrap();
        assert_eq!(found[1], (3, Piece::Bytes(5_242_880, 11_534_335)));
        assert_eq!(found[2], (5, Piece::Bytes(11_534_336, 11_534_338)));
    }
}
