use ::md5::Digest as _;
use proptest::prelude::*;

use super::*;

#[test]
fn checksum_rules_are_those_of_aws() {
    use Algorithm::{Crc32, Crc32c, Crc64Nvme, Sha1, Sha256};
    use ChecksumType::{Composite, FullObject};
    for (algorithm, kind, wanted) in [
        (Crc32, None, Composite),
        (Crc32c, None, Composite),
        (Crc32, Some(FullObject), FullObject),
        (Crc64Nvme, None, FullObject),
        (Sha1, None, Composite),
        (Sha256, Some(Composite), Composite),
    ] {
        let rule = MultipartChecksum::new(Some(algorithm), kind).unwrap();
        assert_eq!((rule.kind(), rule.is_explicit()), (wanted, true));
    }
    for (algorithm, kind) in [
        (Some(Sha1), Some(FullObject)),
        (Some(Sha256), Some(FullObject)),
        (Some(Crc64Nvme), Some(Composite)),
        (None, Some(FullObject)),
    ] {
        let error = MultipartChecksum::new(algorithm, kind).unwrap_err();
        assert_eq!(error.code(), Code::InvalidRequest, "{algorithm:?} {kind:?}");
    }
}

fn part(algorithm: Algorithm, body: &[u8]) -> (Checksum, u64) {
    let mut hasher = Hasher::new(algorithm);
    hasher.update(body);
    (hasher.finish(), body.len() as u64)
}

#[test]
fn the_suites_multipart_vectors_hold() {
    // The full-object CRC32 of three parts of 5 MiB, filled with A, B and C.
    let bodies = b"ABC".map(|byte| vec![byte; 5 << 20]);
    let parts: Vec<_> = bodies
        .iter()
        .map(|body| part(Algorithm::Crc32, body))
        .collect();
    assert_eq!(parts[0].0.to_base64(), "JRTCyQ==");
    let rule =
        MultipartChecksum::new(Some(Algorithm::Crc32), Some(ChecksumType::FullObject)).unwrap();
    assert_eq!(rule.combine(&parts).unwrap().to_text(), "WgDhBQ==");
    // The composite SHA-256 of a single part of 1 KiB.
    let rule = MultipartChecksum::new(Some(Algorithm::Sha256), None).unwrap();
    let whole = rule
        .combine(&[part(Algorithm::Sha256, &[b'A'; 1_024])])
        .unwrap();
    assert_eq!(
        whole.to_text(),
        "Ok6Cs5b96ux6+MWQkJO7UBT5sKPBeXBLwvj/hK89smg=-1"
    );
}

#[test]
fn parts_of_another_algorithm_do_not_combine() {
    let rule = MultipartChecksum::new(None, None).unwrap();
    let error = rule.combine(&[part(Algorithm::Crc32, b"x")]).unwrap_err();
    assert_eq!(error.code(), Code::InvalidPart);
    assert_eq!(rule.combine(&[]).unwrap_err().code(), Code::InvalidPart);
}

#[test]
fn a_multipart_etag_is_the_md5_of_md5s() {
    let md5 = |body: &[u8]| -> [u8; 16] { ::md5::Md5::digest(body).into() };
    assert_eq!(
        multipart_etag(&[md5(b"hello")]),
        format!("{}-1", hex::encode(md5(&md5(b"hello"))))
    );
    let two = [md5(b"a"), md5(b"b")];
    assert_eq!(
        multipart_etag(&two),
        format!("{}-2", hex::encode(md5(&two.concat())))
    );
}

#[test]
fn the_etags_of_parts_have_sixteen_bytes() {
    let bytes = *b"0123456789abcdef";
    let digits = hex::encode(bytes);
    assert_eq!(etag_digest(&digits), Some(bytes));
    assert_eq!(etag_digest(&format!("{digits}-1")), Some(bytes));
    let long = format!("{digits}{digits}-1");
    for other in ["", "-1", "x", &digits[1..], &format!("{digits}-2"), &long] {
        assert_eq!(etag_digest(other), None, "{other}");
    }
}

#[test]
fn values_have_their_length_and_plain_base64() {
    for algorithm in Algorithm::ALL {
        assert_eq!(Algorithm::from_name(algorithm.name()), Some(algorithm));
        assert_eq!(
            Algorithm::from_header(&algorithm.header().to_uppercase()),
            Some(algorithm)
        );
        assert!(Checksum::new(algorithm, &vec![0; algorithm.length() + 1]).is_none());
        assert!(Checksum::new(algorithm, &vec![0; algorithm.length()]).is_some());
    }
    for text in ["", "NhCmhg", "NhCmhg= =", "NhCmhg==\n", "NhCmhh=="] {
        assert!(
            Checksum::from_base64(Algorithm::Crc32, text).is_none(),
            "{text:?}"
        );
    }
}

proptest! {
    #[test]
    fn combined_crcs_are_those_of_the_whole(
        parts in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..300), 1..6),
        which in 0_usize..3,
    ) {
        let algorithm = [Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Crc64Nvme][which];
        let rule = MultipartChecksum::new(Some(algorithm), Some(ChecksumType::FullObject)).unwrap();
        let sums: Vec<_> = parts.iter().map(|body| part(algorithm, body)).collect();
        let whole = rule.combine(&sums).unwrap();
        prop_assert_eq!(whole.checksum, part(algorithm, &parts.concat()).0);
    }
}

#[test]
fn the_checksum_of_one_part_has_no_count_behind_it() {
    let checksum = Checksum::from_base64(Algorithm::Crc32, "NhCmhg==").unwrap();
    let shown = |parts| {
        let checksum = checksum.clone();
        let kind = ChecksumType::Composite;
        ObjectChecksum {
            checksum,
            kind,
            parts,
        }
        .to_text()
    };
    assert_eq!(
        (shown(2).as_str(), shown(0).as_str()),
        ("NhCmhg==-2", "NhCmhg==")
    );
}
