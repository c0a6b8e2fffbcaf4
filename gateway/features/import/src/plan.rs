//! Decides what has to be transferred, and how it is stored. Nothing here does I/O.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_model::limits::{MIB, PART_LEN_MIN, PARTS_MAX, PUT_LEN_MAX};
use cairn_remote::s3::Piece;
use cairn_s3::client::StoredVersion;
use cairn_s3::digest::{Algorithm, ChecksumType};
use cairn_s3::{Code, Head, S3Error, Timestamp};
use http::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue, LAST_MODIFIED};
use http::{Method, Uri};

pub(super) use cairn_remote::s3::answer::{etag, length, number};

/// The headers of an answer that a `PutObject` would have too, besides the user metadata.
const KEPT: [&str; 11] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
    "x-amz-object-lock-legal-hold",
    "x-amz-object-lock-mode",
    "x-amz-object-lock-retain-until-date",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
];

/// The lengths of parts that clients choose by default, in MiB.
const USUAL_PARTS: [u64; 9] = [5, 8, 10, 15, 16, 32, 50, 64, 100];

/// Returns the MD5 that an ETag can be. Objects in parts have another one.
pub(super) fn md5(etag: &str) -> Option<[u8; 16]> {
    let mut digest = [0; 16];
    hex::decode_to_slice(etag, &mut digest).ok()?;
    Some(digest)
}

/// Returns the pieces in which a long object is transferred if the store does not tell its parts. Their number is that in
/// the ETag, and the length one that clients usually choose, so that the ETag is probably the same.
pub(super) fn pieces(length: u64, etag: &str) -> Vec<Piece> {
    let count = etag
        .rsplit_once('-')
        .and_then(|(_, count)| count.parse().ok());
    let mut usual = USUAL_PARTS.iter().map(|length| length * MIB);
    let usual = usual.find(|part| Some(length.div_ceil(*part)) == count);
    let evenly = count.filter(|count| (1..=u64::from(PARTS_MAX)).contains(count));
    let evenly = evenly.map(|count| length.div_ceil(count).next_multiple_of(MIB));
    let least = length.div_ceil(u64::from(PARTS_MAX)).max(PART_LEN_MIN);
    let part = usual.or(evenly).unwrap_or(64 * MIB);
    let part = part.max(least).min(PUT_LEN_MAX);
    let mut pieces = Vec::new();
    let mut first = 0;
    while first < length {
        let end = length.min(first + part);
        pieces.push(Piece::Bytes(first, end - 1));
        first = end;
    }
    pieces
}

/// Returns when the object was written that an answer contains, if it is not the listed one: it was replaced since it was
/// listed.
pub(super) fn replaced(listed: &StoredVersion, headers: &HeaderMap) -> Option<Timestamp> {
    let sent = headers.get(LAST_MODIFIED)?.to_str().ok()?;
    let sent = Timestamp::from_http_date(sent)?;
    // The header has no fractions of a second.
    let has_other_time = sent.millis().abs_diff(listed.modified.millis()) >= 1_000;
    let has_other_etag = !listed.etag.is_empty() && etag(headers)? != listed.etag;
    (has_other_time && has_other_etag).then_some(sent)
}

/// Returns when the object was written that an answer contains.
pub(super) fn written(listed: &StoredVersion, headers: &HeaderMap) -> Timestamp {
    replaced(listed, headers).unwrap_or(listed.modified)
}

/// Returns whether the ETags of an answer are made of the MD5 of the bytes.
pub(super) fn has_md5(headers: &HeaderMap) -> bool {
    let by_key = |name: &str| headers.get(name).is_some_and(|value| value != "AES256");
    !by_key("x-amz-server-side-encryption")
        && !headers.contains_key("x-amz-server-side-encryption-customer-algorithm")
}

/// The checksum of a whole object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Told<'a> {
    pub(super) algorithm: Algorithm,
    /// The types that the checksum can have, beginning with the likely one.
    pub(super) kinds: &'static [ChecksumType],
    /// The checksum in base64. A composite one can end with the number of parts.
    pub(super) text: &'a str,
}

impl Told<'_> {
    /// Returns whether the checksum is known to be that of all bytes, however they are divided into parts.
    pub(super) fn covers_all_bytes(&self) -> bool {
        self.kinds == [ChecksumType::FullObject]
    }
}

/// Returns the checksum of an object that the store tells. Garage names neither the type nor the number of parts.
pub(super) fn checksum(headers: &HeaderMap) -> Option<Told<'_>> {
    let (algorithm, text) = Algorithm::ALL.iter().find_map(|algorithm| {
        let text = headers.get(algorithm.header())?.to_str().ok()?;
        Some((*algorithm, text))
    })?;
    let named = headers.get("x-amz-checksum-type");
    let named = named.and_then(|name| ChecksumType::from_name(name.to_str().ok()?));
    let has_parts = etag(headers).is_some_and(|etag| etag.contains('-'));
    let kinds: &[ChecksumType] = match (named, algorithm) {
        _ if text.contains('-') => &[ChecksumType::Composite],
        (Some(ChecksumType::Composite), _) => &[ChecksumType::Composite],
        (Some(ChecksumType::FullObject), _) | (None, Algorithm::Crc64Nvme) => {
            &[ChecksumType::FullObject]
        }
        (None, _) if !has_parts => &[ChecksumType::FullObject],
        (None, Algorithm::Crc32 | Algorithm::Crc32c) => {
            &[ChecksumType::Composite, ChecksumType::FullObject]
        }
        // The hash of a multipart object cannot be computed from those of its parts.
        (None, _) => &[ChecksumType::Composite],
    };
    Some(Told {
        algorithm,
        kinds,
        text,
    })
}

/// Returns the head of the `PutObject` that stores what an answer describes. The parts of an object, and its settings, have
/// no headers.
///
/// # Errors
/// The errors of [`Head::new`].
pub(super) fn request(headers: &HeaderMap, length: u64) -> Result<Head, S3Error> {
    let mut kept = HeaderMap::new();
    for (name, value) in headers {
        let is_kept = KEPT.contains(&name.as_str()) || name.as_str().starts_with("x-amz-meta-");
        if is_kept {
            kept.append(name.clone(), value.clone());
        }
    }
    cairn_s3::object_headers::prepare_metadata_for_upload(&mut kept);
    kept.insert(CONTENT_LENGTH, HeaderValue::from(length));
    Head::new(Method::PUT, &Uri::from_static("/"), kept)
}

/// As [`request`], for an object in one piece. Its bytes must have the digests that the answer tells.
///
/// # Errors
/// As [`request`].
pub(super) fn verified_request(
    headers: &HeaderMap,
    checksum: Option<Told<'_>>,
    etag: &str,
    length: u64,
) -> Result<Head, S3Error> {
    let mut head = request(headers, length)?.headers().clone();
    let whole = checksum.filter(Told::covers_all_bytes);
    if let Some(told) = whole {
        let value = HeaderValue::try_from(told.text);
        let value = value.map_err(|_| S3Error::new(Code::InternalError))?;
        head.insert(HeaderName::from_static(told.algorithm.header()), value);
    }
    if has_md5(headers)
        && let Some(md5) = md5(etag)
    {
        let md5 = HeaderValue::try_from(STANDARD.encode(md5));
        let md5 = md5.map_err(|_| S3Error::new(Code::InternalError))?;
        head.insert(HeaderName::from_static("content-md5"), md5);
    }
    Head::new(Method::PUT, &Uri::from_static("/"), head)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "0123456789abcdef0123456789abcdef";
    const NEW: &str = "1123456789abcdef0123456789abcdef";

    fn there(millis: u64, etag: &str, id: Option<&str>) -> StoredVersion {
        StoredVersion {
            key: "a".into(),
            version_id: id.map(str::to_owned),
            modified: Timestamp::from_millis(millis),
            etag: etag.into(),
            length: 5,
            is_delete_marker: false,
            may_be_archived: false,
        }
    }

    #[test]
    fn an_object_that_was_replaced_since_it_was_listed_has_its_own_time() {
        let answer = |etag: &'static str, time: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert("etag", HeaderValue::from_static(etag));
            headers.insert(LAST_MODIFIED, HeaderValue::from_static(time));
            headers
        };
        let listed = there(5_999, OLD, None);
        for (etag, time, expected) in [
            (OLD, "Thu, 01 Jan 1970 00:00:05 GMT", 5_999),
            (NEW, "Thu, 01 Jan 1970 00:00:05 GMT", 5_999),
            (OLD, "Thu, 01 Jan 1970 00:00:09 GMT", 5_999),
            (NEW, "Thu, 01 Jan 1970 00:00:09 GMT", 9_000),
        ] {
            let written = written(&listed, &answer(etag, time));
            assert_eq!(written.millis(), expected, "{etag} {time}");
        }
        assert_eq!(written(&listed, &HeaderMap::new()).millis(), 5_999);
    }

    #[test]
    fn pieces_cover_the_object_and_have_the_usual_length() {
        for (length, etag, count, first) in [
            (20 * MIB, "x-3", 3, 8 * MIB),
            (20 * MIB + 1, "x-5", 5, 5 * MIB),
            (1_000 * MIB, "x-125", 125, 8 * MIB),
            (300 * MIB, "x-2", 2, 150 * MIB),
            (6_000 * MIB, OLD, 94, 64 * MIB),
            (1, "x-1", 1, 1),
        ] {
            let pieces = pieces(length, etag);
            assert_eq!(pieces.len(), count, "{length} {etag}");
            assert_eq!(pieces[0], Piece::Bytes(0, first - 1));
            let Some(Piece::Bytes(_, last)) = pieces.last() else {
                panic!("{pieces:?}");
            };
            assert_eq!(last + 1, length);
        }
    }

    #[test]
    fn the_request_has_the_stored_headers_and_the_digests() {
        let mut answer = HeaderMap::new();
        for (name, value) in [
            ("content-type", "text/plain"),
            ("content-length", "9"),
            ("x-amz-meta-team", "blue"),
            ("x-amz-checksum-crc32", "AAAAAA=="),
            ("x-amz-request-id", "1"),
            ("date", "now"),
        ] {
            answer.insert(name, HeaderValue::from_static(value));
        }
        let head = verified_request(&answer, checksum(&answer), OLD, 5).unwrap();
        let value = |name| head.header(name).unwrap();
        assert_eq!(value("content-type"), Some("text/plain"));
        assert_eq!(value("content-length"), Some("5"));
        assert_eq!(value("x-amz-meta-team"), Some("blue"));
        assert_eq!(value("x-amz-checksum-crc32"), Some("AAAAAA=="));
        assert_eq!(value("content-md5"), Some("ASNFZ4mrze8BI0VniavN7w=="));
        assert_eq!((value("x-amz-request-id"), value("date")), (None, None));
        let told = checksum(&answer).unwrap();
        assert!(told.algorithm == Algorithm::Crc32 && told.covers_all_bytes());
        let by_kms = HeaderValue::from_static("aws:kms");
        answer.insert("x-amz-server-side-encryption", by_kms);
        let head = verified_request(&answer, checksum(&answer), OLD, 5).unwrap();
        assert_eq!(head.header("content-md5").unwrap(), None);
    }
}
