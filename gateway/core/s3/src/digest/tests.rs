use ::md5::Digest as _;
use proptest::prelude::*;

use super::*;
use crate::head::Head;
use crate::sigv4::PayloadSigning;
use crate::testing::head;

fn expect(headers: &[(&str, &str)]) -> Result<Expect, S3Error> {
    super::expect(&put(headers), &PayloadSigning::Unsigned)
}

fn put(headers: &[(&str, &str)]) -> Head {
    head("PUT", "/b/k", headers)
}

fn digest(expect: Expect, body: &[u8]) -> Result<Verified, S3Error> {
    let mut digests = Digests::new(expect);
    digests.update(body);
    digests.finish(&[])
}

fn refusal(headers: &[(&str, &str)]) -> Code {
    match expect(headers) {
        Err(error) => error.code(),
        Ok(expect) => digest(expect, b"hello").unwrap_err().code(),
    }
}

/// The checksums of `hello`, computed with other implementations (botocore and coreutils).
const HELLO: [(Algorithm, &str); 10] = [
    (Algorithm::Crc32, "NhCmhg=="),
    (Algorithm::Crc32c, "mnG7TA=="),
    (Algorithm::Crc64Nvme, "M3eFcAZSQlc="),
    (Algorithm::Sha1, "qvTGHdzF6KLavt4PO0gs2a6pQ00="),
    (
        Algorithm::Sha256,
        "LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=",
    ),
    (
        Algorithm::Sha512,
        "m3HSJL1i83hdltRq0+o9czGb+8KJDKra4t/3JRlnPKcjI8PZm6XBHXx6zG4UuMXaDEZjR1wuXDre9G9zvN7AQw==",
    ),
    (Algorithm::Md5, "XUFAKrxLKna5cZ2REBfFkg=="),
    (Algorithm::XxHash64, "JseCfYifbaM="),
    (Algorithm::XxHash3, "lVXoVVxi3P0="),
    (Algorithm::XxHash128, "tenBrQcbPn/Hec+qXlI4GA=="),
];

/// MD5 and SHA-256 can be computed by the caller. If they do not cover the whole body, it is not
/// verified.
#[test]
fn hashes_of_other_bytes_are_no_proof() {
    let sha256 = [("x-amz-checksum-sha256", HELLO[4].1)];
    let verify = |md5: &str, sha256_of: &str| {
        let mut digests = Digests::new(expect(&sha256).unwrap());
        digests.update_checksums(b"hel");
        digests.update_checksums(b"lo");
        digests.hashes().md5.as_mut().unwrap().update(md5);
        let sha256 = digests.hashes().sha256.as_mut().unwrap();
        sha256.update(sha256_of);
        digests.finish(&[])
    };
    let hello = digest(expect(&sha256).unwrap(), b"hello");
    assert_eq!(verify("hello", "hello").unwrap(), hello.unwrap());
    for (md5, sha256) in [("hell", "hello"), ("hello", ""), ("", "hello")] {
        let refused = verify(md5, sha256).unwrap_err();
        assert_eq!(refused.code(), Code::InternalError);
    }
    let mut digests = Digests::new(expect(&[]).unwrap());
    digests.hashes().md5 = None;
    assert_eq!(digests.finish(&[]).unwrap_err().code(), Code::InternalError);
}

#[test]
fn every_algorithm_is_computed_and_compared() {
    for (algorithm, value) in HELLO {
        let verified = digest(expect(&[(algorithm.header(), value)]).unwrap(), b"hello").unwrap();
        assert_eq!(verified.checksum().to_base64(), value, "{algorithm:?}");
        assert_eq!(verified.checksum().algorithm(), algorithm);
        assert_eq!(
            verified.declared().map(Checksum::algorithm),
            Some(algorithm)
        );
        let wrong = digest(expect(&[(algorithm.header(), value)]).unwrap(), b"hellp");
        assert_eq!(wrong.unwrap_err().code(), Code::BadDigest, "{algorithm:?}");
    }
}

#[test]
fn the_public_suites_vectors_hold() {
    let body = vec![b'A'; 1_024];
    for (name, value) in [
        ("x-amz-checksum-crc64nvme", "Qeh8oXvGiSo="),
        (
            "x-amz-checksum-sha256",
            "arcu6553sHVAiX4MjW0j7I7vD4w6R+Gz9Ok0Q9lTa+0=",
        ),
    ] {
        assert!(
            digest(expect(&[(name, value)]).unwrap(), &body).is_ok(),
            "{name}"
        );
        assert_eq!(refusal(&[(name, "bad")]), Code::InvalidRequest);
    }
}

#[test]
fn content_md5_is_compared_and_must_be_one() {
    let good = [("content-md5", "XUFAKrxLKna5cZ2REBfFkg==")];
    assert!(digest(expect(&good).unwrap(), b"hello").is_ok());
    assert_eq!(
        refusal(&[("content-md5", "rL0Y20xC+Fzt72VPzMSk2A==")]),
        Code::BadDigest
    );
    for text in [
        "",
        "YWJyYWNhZGFicmE=",
        "AWS HAHAHA",
        "XUFAKrxLKna5cZ2REBfFkg",
    ] {
        assert_eq!(
            refusal(&[("content-md5", text)]),
            Code::InvalidDigest,
            "{text}"
        );
    }
}

#[test]
fn two_checksums_are_refused() {
    let two = [
        ("x-amz-checksum-crc32", "NhCmhg=="),
        ("x-amz-checksum-crc32c", "mnG7TA=="),
    ];
    assert_eq!(refusal(&two), Code::InvalidRequest);
    let both = [
        ("x-amz-checksum-crc32", "NhCmhg=="),
        ("x-amz-trailer", "x-amz-checksum-crc32"),
    ];
    let error = super::expect(&put(&both), &PayloadSigning::UnsignedTrailer).unwrap_err();
    assert_eq!(error.code(), Code::InvalidRequest);
}

#[test]
fn the_promised_algorithm_must_be_the_given_one() {
    let with = |name: &str| {
        refusal(&[
            ("x-amz-sdk-checksum-algorithm", name),
            ("x-amz-checksum-crc32", "NhCmhg=="),
        ])
    };
    assert_eq!(with("SHA256"), Code::InvalidRequest);
    assert_eq!(with("XXHASH3"), Code::InvalidRequest);
    assert_eq!(
        refusal(&[("x-amz-sdk-checksum-algorithm", "CRC32")]),
        Code::InvalidRequest
    );
    let good = [
        ("x-amz-sdk-checksum-algorithm", "crc32"),
        ("x-amz-checksum-crc32", "NhCmhg=="),
    ];
    assert!(digest(expect(&good).unwrap(), b"hello").is_ok());
}

#[test]
fn a_trailer_is_announced_only_where_one_follows() {
    let trailer = [("x-amz-trailer", "x-amz-checksum-crc32")];
    assert_eq!(refusal(&trailer), Code::InvalidRequest);
    let streaming = PayloadSigning::UnsignedTrailer;
    assert!(
        super::expect(&put(&trailer), &streaming)
            .unwrap()
            .is_declared()
    );
    for name in ["x-amz-meta-a", "x-amz-checksum-xxhash32", "content-md5", ""] {
        let error = super::expect(&put(&[("x-amz-trailer", name)]), &streaming).unwrap_err();
        assert_eq!(error.code(), Code::InvalidRequest, "{name}");
    }
}

#[test]
fn a_part_follows_the_uploads_algorithm() {
    let explicit = MultipartChecksum::new(Some(Algorithm::Sha256), None).unwrap();
    let default = MultipartChecksum::new(None, None).unwrap();
    let crc = || expect(&[("x-amz-checksum-crc32", "NhCmhg==")]).unwrap();
    let error = crc().for_part(explicit).unwrap_err();
    assert_eq!(error.code(), Code::InvalidRequest);
    assert!(error.message().contains("expected checksum Type: sha256"));
    // The client did not choose the algorithm of the upload. The checksum of the part is verified,
    // and the default one is stored.
    let verified = digest(crc().for_part(default).unwrap(), b"hello").unwrap();
    assert_eq!(verified.checksum().to_base64(), "M3eFcAZSQlc=");
    assert_eq!(
        verified.declared().map(Checksum::algorithm),
        Some(Algorithm::Crc32)
    );
    assert!(digest(crc().for_part(default).unwrap(), b"hellp").is_err());
    let none = expect(&[]).unwrap().for_part(explicit).unwrap();
    assert_eq!(
        digest(none, b"hello").unwrap().checksum().algorithm(),
        Algorithm::Sha256
    );
}

/// The MD5 is computed if the client declared it. Then it is the ETag too.
#[test]
fn an_etag_of_a_crc_needs_no_md5() {
    let verified = |headers: &[(&str, &str)]| {
        let mut digests = Digests::new(expect(headers).unwrap()).with_etag(EtagKind::Crc64Nvme);
        digests.update(b"hello");
        assert_eq!(digests.hashes().md5.is_some(), !headers.is_empty());
        digests.finish(&[])
    };
    let etag = verified(&[]).unwrap().etag();
    assert_eq!(etag, "33778570065242570000000000000005-1");
    let right = verified(&[("content-md5", "XUFAKrxLKna5cZ2REBfFkg==")]).unwrap();
    assert_eq!(right.etag(), "5d41402abc4b2a76b9719d911017c592");
    let wrong = verified(&[("content-md5", "AAAAAAAAAAAAAAAAAAAAAA==")]).unwrap_err();
    assert_eq!(wrong.code(), Code::BadDigest);
}

#[test]
fn digests_are_computed_without_declared_values() {
    for (algorithm, value) in HELLO {
        let verified = digest(Expect::nothing(algorithm), b"hello").unwrap();
        assert_eq!(verified.checksum().to_base64(), value, "{algorithm:?}");
        assert_eq!(verified.declared(), None);
        assert_eq!(verified.etag(), "5d41402abc4b2a76b9719d911017c592");
        assert_eq!(
            verified.sha256().is_some(),
            algorithm == Algorithm::Sha256,
            "{algorithm:?}"
        );
    }
}

proptest! {
    #[test]
    fn digests_do_not_depend_on_the_cuts(
        body in proptest::collection::vec(any::<u8>(), 0..600), cut in 1_usize..100, which in 0_usize..5,
    ) {
        let algorithm = Algorithm::ALL[which];
        let sum = digest(Expect::nothing(algorithm), &body).unwrap().checksum().clone();
        let text = sum.to_base64();
        prop_assert_eq!(Checksum::from_base64(algorithm, &text), Some(sum.clone()));
        let mut digests = Digests::new(expect(&[(algorithm.header(), &text)]).unwrap());
        body.chunks(cut).for_each(|piece| digests.update(piece));
        let verified = digests.finish(&[]).unwrap();
        prop_assert_eq!(verified.checksum(), &sum);
        prop_assert_eq!(verified.etag(), hex::encode(::md5::Md5::digest(&body)));
    }
}
