//! The digests that a client declares for a request body.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq;

use super::{Algorithm, Checksum, MultipartChecksum};
use crate::error::{Code, S3Error};

/// The digests that a body must have, and the algorithm of the checksum to store.
#[derive(Clone, Debug)]
pub struct Expect {
    sha256: Option<[u8; 32]>,
    md5: Option<[u8; 16]>,
    needs_md5: bool,
    checksum: Declared,
    stored: Algorithm,
}

/// Where the client declares the checksum of a body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Declared {
    /// The client declares no checksum.
    Nowhere,
    /// In a header, before the body.
    Header(Checksum),
    /// In a trailer, after the body.
    Trailer(Algorithm),
}

impl Declared {
    /// Returns the algorithm, if the client declares a checksum.
    #[must_use]
    pub fn algorithm(&self) -> Option<Algorithm> {
        match self {
            Self::Nowhere => None,
            Self::Header(checksum) => Some(checksum.algorithm()),
            Self::Trailer(algorithm) => Some(*algorithm),
        }
    }
}

impl Expect {
    /// Collects what the client declared: the signed SHA-256, the `Content-MD5` and the checksum.
    #[must_use]
    pub fn new(sha256: Option<[u8; 32]>, md5: Option<[u8; 16]>, checksum: Declared) -> Self {
        Self {
            sha256,
            md5,
            needs_md5: md5.is_some(),
            stored: checksum.algorithm().unwrap_or(Algorithm::Crc64Nvme),
            checksum,
        }
    }

    /// Expects nothing. This is for a copy, whose bytes do not come from a client. The digests are
    /// only computed, including the checksum to store.
    #[must_use]
    pub fn nothing(stored: Algorithm) -> Self {
        Self {
            sha256: None,
            md5: None,
            needs_md5: false,
            checksum: Declared::Nowhere,
            stored,
        }
    }

    /// Adapts the expectation to a part of a multipart upload. The checksum algorithm of the upload
    /// is stored. If the client chose that algorithm explicitly, the part must use it too.
    ///
    /// # Errors
    /// `InvalidRequest` if the part has a checksum of another algorithm.
    pub fn for_part(mut self, upload: MultipartChecksum) -> Result<Self, S3Error> {
        self.stored = upload.algorithm();
        match self.checksum.algorithm() {
            Some(given) if upload.is_explicit() && given != self.stored => {
                let message = format!(
                    "Checksum Type mismatch occurred, expected checksum Type: {}, actual checksum \
                     Type: {}",
                    self.stored.name().to_lowercase(),
                    given.name().to_lowercase()
                );
                Err(S3Error::because(Code::InvalidRequest, message))
            }
            _ => Ok(self),
        }
    }

    /// Returns whether the client sent a `Content-MD5` or a checksum.
    #[must_use]
    pub fn is_declared(&self) -> bool {
        self.md5.is_some() || self.checksum != Declared::Nowhere
    }

    /// Requires that the MD5 is computed, even if the ETag would not need it.
    pub fn require_md5(&mut self) {
        self.needs_md5 = true;
    }

    pub(super) fn needs_md5(&self) -> bool {
        self.needs_md5
    }

    pub(super) fn stored(&self) -> Algorithm {
        self.stored
    }

    /// Returns every algorithm to compute, without duplicates.
    pub(super) fn algorithms(&self) -> Vec<Algorithm> {
        let mut wanted = vec![self.stored];
        wanted.extend(self.checksum.algorithm());
        wanted.extend(self.sha256.map(|_| Algorithm::Sha256));
        wanted.sort_unstable();
        wanted.dedup();
        wanted
    }

    pub(super) fn check_sha256(&self, computed: Option<&Checksum>) -> Result<(), S3Error> {
        let Some(expected) = self.sha256 else {
            return Ok(());
        };
        let computed = computed.map_or(&[][..], Checksum::bytes);
        if bool::from(computed.ct_eq(&expected)) {
            return Ok(());
        }
        Err(S3Error::new(Code::XAmzContentSHA256Mismatch)
            .with("ClientComputedContentSHA256", hex::encode(expected))
            .with("S3ComputedContentSHA256", hex::encode(computed)))
    }

    pub(super) fn check_md5(&self, computed: Option<&[u8; 16]>) -> Result<(), S3Error> {
        match self.md5 {
            Some(expected) if Some(&expected) != computed => {
                let message = "The Content-MD5 you specified did not match what we received.";
                let computed = computed.map_or(&[][..], |md5| &md5[..]);
                Err(S3Error::because(Code::BadDigest, message)
                    .with("ExpectedDigest", STANDARD.encode(expected))
                    .with("CalculatedDigest", STANDARD.encode(computed)))
            }
            _ => Ok(()),
        }
    }

    /// Returns the checksum that the client declared in a header or trailer. The trailers must hold
    /// exactly the one that was announced.
    pub(super) fn declared_value(
        &self,
        trailers: &[(String, String)],
    ) -> Result<Option<Checksum>, S3Error> {
        let announced = match &self.checksum {
            Declared::Trailer(algorithm) => Some(*algorithm),
            _ => None,
        };
        let known = |name: &str| announced.is_some_and(|algorithm| algorithm.header() == name);
        if !trailers.iter().all(|(name, _)| known(name)) {
            return Err(S3Error::new(Code::MalformedTrailerError));
        }
        match &self.checksum {
            Declared::Nowhere => Ok(None),
            Declared::Header(checksum) => Ok(Some(checksum.clone())),
            Declared::Trailer(algorithm) => {
                let named = |(name, _): &&(String, String)| name == algorithm.header();
                let (_, text) = trailers
                    .iter()
                    .find(named)
                    .ok_or_else(|| S3Error::new(Code::MalformedTrailerError))?;
                let checksum = Checksum::from_base64(*algorithm, text);
                checksum
                    .map(Some)
                    .ok_or_else(|| invalid_checksum(*algorithm, "trailing header"))
            }
        }
    }
}

/// Creates the error for a value that cannot be a checksum of this algorithm.
#[must_use]
pub fn invalid_checksum(algorithm: Algorithm, place: &str) -> S3Error {
    let message = format!("Value for {} {place} is invalid.", algorithm.header());
    S3Error::because(Code::InvalidRequest, message)
}
