//! The digests of a request body, and the proof that they match what the client declared.
//!
//! ```text
//!   Expect ──► Digests::new ── update ── update ── … ── finish(trailers) ──► Verified
//! ```
//!
//! CRC-64/NVME is always computed because reads are checked against it, and MD5 because it is the ETag,
//! unless [`EtagKind`] says otherwise. SHA-256 is computed only if the signature or a checksum requires
//! it. MD5 and SHA-256 are by far the slowest, and the caller can compute them elsewhere ([`Hashes`]).
//! Responses show one checksum of an object: the one that the client chose, or the CRC-64/NVME if it chose none.
//!
//! Only [`Digests::finish`] can create a [`Verified`], and a commit requires one. An unchecked body
//! can therefore not be committed.

mod algorithm;
mod etag;
mod expect;
mod hasher;
mod multipart;

use cairn_digest::{Crc64, Md5, Sha256};

pub use algorithm::{Algorithm, Checksum, ChecksumType, ObjectChecksum};
pub use etag::{EtagKind, etag_digest, multipart_etag, of_crc64nvme as crc64nvme_etag};
pub use expect::{Declared, Expect, invalid_checksum};
pub use multipart::MultipartChecksum;

use self::hasher::Hasher;
use crate::error::{Code, S3Error};

/// Bytes that all digests add before the next ones. They stay in the cache of the processor, so
/// only the first digest loads them from memory.
const BLOCK: usize = 64 << 10;

/// The running digests of one body.
#[derive(Clone, Debug)]
pub struct Digests {
    expect: Expect,
    etag: EtagKind,
    length: u64,
    hashes: Hashes,
    crc64nvme: Crc64,
    /// One hasher for each other algorithm that is needed.
    checksums: Vec<Hasher>,
}

/// The MD5 and SHA-256 of a body. A caller that computes them elsewhere replaces them before
/// [`Digests::finish`], which fails unless they cover all bytes of the body.
#[derive(Clone, Debug)]
pub struct Hashes {
    /// The MD5, if it is the ETag or the client declared it.
    pub md5: Option<Md5>,
    /// The SHA-256, if the signature or a checksum requires it.
    pub sha256: Option<Sha256>,
}

/// The digests of a body, and the proof that they match what the client declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    length: u64,
    md5: Option<[u8; 16]>,
    crc64nvme: u64,
    sha256: Option<[u8; 32]>,
    stored: Checksum,
    declared: Option<Checksum>,
}

impl Digests {
    /// Starts the digests that `expect` requires, and the MD5 for the ETag.
    #[must_use]
    pub fn new(expect: Expect) -> Self {
        let algorithms = expect.algorithms();
        let sha256 = algorithms.contains(&Algorithm::Sha256);
        Self {
            expect,
            etag: EtagKind::Md5,
            length: 0,
            hashes: Hashes {
                md5: Some(Md5::new()),
                sha256: sha256.then(Sha256::new),
            },
            crc64nvme: Crc64::new(),
            checksums: (algorithms.into_iter())
                .filter(|other| !matches!(other, Algorithm::Sha256 | Algorithm::Crc64Nvme))
                .map(Hasher::new)
                .collect(),
        }
    }

    /// Chooses the kind of the ETag, before any bytes are added.
    #[must_use]
    pub fn with_etag(mut self, etag: EtagKind) -> Self {
        self.etag = etag;
        if etag == EtagKind::Crc64Nvme && !self.expect.needs_md5() {
            self.hashes.md5 = None;
        }
        self
    }

    /// Adds the next bytes of the body.
    pub fn update(&mut self, bytes: &[u8]) {
        for block in bytes.chunks(BLOCK) {
            if let Some(md5) = &mut self.hashes.md5 {
                md5.update(block);
            }
            if let Some(sha256) = &mut self.hashes.sha256 {
                sha256.update(block);
            }
            self.update_checksums(block);
        }
    }

    /// Adds the next bytes of the body to everything but [`Digests::hashes`].
    pub fn update_checksums(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        for block in bytes.chunks(BLOCK) {
            self.crc64nvme.update(block);
            for hasher in &mut self.checksums {
                hasher.update(block);
            }
        }
    }

    /// Returns the MD5 and the SHA-256.
    pub fn hashes(&mut self) -> &mut Hashes {
        &mut self.hashes
    }

    /// Returns the CRC-64/NVME of the bytes added so far.
    #[must_use]
    pub fn crc64nvme(&self) -> u64 {
        self.crc64nvme.finish()
    }

    /// Returns the number of bytes added so far.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Compares the digests with the values that the client declared. `trailers` holds the trailing
    /// headers, with names in lower case.
    ///
    /// # Errors
    /// - `BadDigest` if the MD5 or the checksum does not match.
    /// - `XAmzContentSHA256Mismatch` if the signed SHA-256 does not match.
    /// - `MalformedTrailerError` if a trailer was not announced, or an announced one is missing.
    /// - `InternalError` if the MD5 or the SHA-256 does not cover all bytes of the body.
    pub fn finish(self, trailers: &[(String, String)]) -> Result<Verified, S3Error> {
        let Hashes { md5, sha256 } = self.hashes;
        let is_whole = |length: Option<u64>| length.is_none_or(|length| length == self.length);
        let has_etag = md5.is_some() || self.etag == EtagKind::Crc64Nvme;
        if !has_etag
            || !is_whole(md5.as_ref().map(Md5::length))
            || !is_whole(sha256.as_ref().map(Sha256::length))
        {
            return Err(S3Error::new(Code::InternalError));
        }
        let md5 = md5.map(Md5::finish);
        let sha256 = sha256.map(|hash| Checksum::from_digest(Algorithm::Sha256, &hash.finish()));
        let crc64nvme = self.crc64nvme.finish();
        let default = Checksum::from_crc(Algorithm::Crc64Nvme, crc64nvme);
        let others = self.checksums.into_iter().map(Hasher::finish);
        let sums: Vec<Checksum> = others.chain(sha256).chain([default]).collect();
        let of = |algorithm| sums.iter().find(|sum| sum.algorithm() == algorithm);
        self.expect.check_sha256(of(Algorithm::Sha256))?;
        self.expect.check_md5(md5.as_ref())?;
        let declared = self.expect.declared_value(trailers)?;
        if let Some(declared) = &declared
            && of(declared.algorithm()) != Some(declared)
        {
            let name = declared.algorithm().name();
            let message =
                format!("The {name} you specified did not match the calculated checksum.");
            return Err(S3Error::because(Code::BadDigest, message));
        }
        let stored = of(self.expect.stored()).cloned();
        Ok(Verified {
            length: self.length,
            md5,
            crc64nvme,
            sha256: of(Algorithm::Sha256).and_then(|sum| sum.bytes().try_into().ok()),
            stored: stored.ok_or_else(|| S3Error::new(Code::InternalError))?,
            declared,
        })
    }
}

/// Encodes bytes as lower-case hexadecimal digits. `hex::encode` gives the same text but writes one
/// character at a time.
#[must_use]
pub fn hex_digits(bytes: &[u8]) -> String {
    let mut digits = vec![0; 2 * bytes.len()];
    // The buffer has the right length and the digits are ASCII, so neither call can fail.
    let _ = hex::encode_to_slice(bytes, &mut digits);
    String::from_utf8(digits).unwrap_or_default()
}

impl Verified {
    /// Returns the length of the body in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns the ETag, without quotes, of an object or part with this body. It is the MD5 if that was
    /// computed, see [`EtagKind`].
    #[must_use]
    pub fn etag(&self) -> String {
        match &self.md5 {
            Some(md5) => hex_digits(md5),
            None => etag::of_crc64nvme(self.crc64nvme, self.length),
        }
    }

    /// Returns the MD5 of the body, if it was computed.
    #[must_use]
    pub fn md5(&self) -> Option<[u8; 16]> {
        self.md5
    }

    /// Returns the SHA-256 of the body, if it was computed.
    #[must_use]
    pub fn sha256(&self) -> Option<[u8; 32]> {
        self.sha256
    }

    /// Returns the checksum to store with the object or part.
    #[must_use]
    pub fn checksum(&self) -> &Checksum {
        &self.stored
    }

    /// Returns the checksum that the client declared.
    #[must_use]
    pub fn declared(&self) -> Option<&Checksum> {
        self.declared.as_ref()
    }
}

#[cfg(test)]
mod tests;
