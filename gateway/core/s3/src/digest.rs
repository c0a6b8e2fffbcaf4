//! Parsing of the digests that a client declares for a body: `Content-MD5`, `x-amz-checksum-*`,
//! `x-amz-trailer` and `x-amz-content-sha256`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

pub use cairn_objects::digest::{
    Algorithm, Checksum, ChecksumType, Declared, Digests, EtagKind, Expect, Hashes,
    MultipartChecksum, ObjectChecksum, Verified, hex_digits, invalid_checksum, multipart_etag,
};

use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::sigv4::PayloadSigning;

/// Parses the declared digests of a body with this framing and signature.
///
/// # Errors
/// `InvalidDigest` for an invalid `Content-MD5`, and `InvalidRequest` for an invalid checksum, for
/// two checksums, or for headers that name different algorithms.
pub fn expect(head: &Head, payload: &PayloadSigning) -> Result<Expect, S3Error> {
    let checksum = declared(head, payload)?;
    let mut expect = Expect::new(signed(payload), content_md5(head)?, checksum);
    // This entry is stored only if it is the MD5 of the body.
    if head.headers().contains_key("x-amz-meta-md5chksum") {
        expect.require_md5();
    }
    Ok(expect)
}

/// Parses the declared digests of a document, but ignores `x-amz-checksum-*`. In a
/// `CompleteMultipartUpload` these headers describe the object, not the document.
///
/// # Errors
/// `InvalidDigest`.
pub fn expect_without_checksum(head: &Head, payload: &PayloadSigning) -> Result<Expect, S3Error> {
    let md5 = content_md5(head)?;
    Ok(Expect::new(signed(payload), md5, Declared::Nowhere))
}

/// Returns the SHA-256 of the body, if the signature contains it.
fn signed(payload: &PayloadSigning) -> Option<[u8; 32]> {
    match payload {
        PayloadSigning::Exact(hash) => Some(*hash),
        _ => None,
    }
}

fn content_md5(head: &Head) -> Result<Option<[u8; 16]>, S3Error> {
    let Some(text) = head.header("content-md5")? else {
        return Ok(None);
    };
    let md5 = STANDARD
        .decode(text)
        .ok()
        .and_then(|bytes| bytes.try_into().ok());
    md5.map(Some)
        .ok_or_else(|| S3Error::new(Code::InvalidDigest).with("Content-MD5", text))
}

fn declared(head: &Head, payload: &PayloadSigning) -> Result<Declared, S3Error> {
    let mut sent = Vec::new();
    for algorithm in Algorithm::ALL {
        sent.extend(
            head.header(algorithm.header())?
                .map(|text| (algorithm, text)),
        );
    }
    let trailer = announced_trailer(head, payload)?;
    // A second one is the more important mistake, also if one of them is invalid.
    if sent.len() + usize::from(trailer.is_some()) > 1 {
        let message = "Expecting a single x-amz-checksum- header. Multiple checksum Types are not \
                       allowed.";
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    let declared = match (sent.pop(), trailer) {
        (Some((algorithm, text)), _) => {
            let checksum = Checksum::from_base64(algorithm, text);
            Declared::Header(checksum.ok_or_else(|| invalid_checksum(algorithm, "header"))?)
        }
        (None, trailer) => trailer.map_or(Declared::Nowhere, Declared::Trailer),
    };
    check_sdk_algorithm(head, &declared)?;
    Ok(declared)
}

fn announced_trailer(head: &Head, payload: &PayloadSigning) -> Result<Option<Algorithm>, S3Error> {
    let Some(name) = head.header("x-amz-trailer")? else {
        return Ok(None);
    };
    // Some clients send a comma after the last name, and AWS accepts it.
    let named = Algorithm::from_header(name.trim_end_matches(','));
    let algorithm = named.filter(|_| payload.has_trailer());
    let message = "The value specified in the x-amz-trailer header is not supported";
    algorithm
        .map(Some)
        .ok_or_else(|| S3Error::because(Code::InvalidRequest, message).with("x-amz-trailer", name))
}

/// Checks that the request has a checksum of the algorithm that `x-amz-sdk-checksum-algorithm`
/// announces.
fn check_sdk_algorithm(head: &Head, declared: &Declared) -> Result<(), S3Error> {
    let Some(name) = head.header("x-amz-sdk-checksum-algorithm")? else {
        return Ok(());
    };
    let refuse = |message| Err(S3Error::because(Code::InvalidRequest, message));
    match (Algorithm::from_name(name), declared.algorithm()) {
        (Some(promised), Some(given)) if promised == given => Ok(()),
        (Some(_), None) => refuse(
            "x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or \
             x-amz-trailer headers were found.",
        ),
        _ => refuse("Value for x-amz-sdk-checksum-algorithm header is invalid."),
    }
}

#[cfg(test)]
mod tests;
