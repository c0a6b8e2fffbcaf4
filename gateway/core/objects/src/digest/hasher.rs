//! Computes a checksum of any algorithm.

use std::fmt;
use std::hash::Hasher as _;

use cairn_digest::{Md5, Sha256};
use crc_fast::CrcAlgorithm;
use sha1::{Digest as _, Sha1};
use sha2::Sha512;
use twox_hash::XxHash64;
use xxhash_rust::xxh3::Xxh3Default;

use super::{Algorithm, Checksum};

#[derive(Clone)]
pub(super) enum Hasher {
    Crc(Algorithm, crc_fast::Digest),
    Sha1(Sha1),
    Sha256(Sha256),
    Sha512(Sha512),
    Md5(Md5),
    XxHash64(XxHash64),
    XxHash3(Box<Xxh3Default>),
    XxHash128(Box<Xxh3Default>),
}

impl fmt::Debug for Hasher {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Hasher").finish_non_exhaustive()
    }
}

impl Hasher {
    pub(super) fn new(algorithm: Algorithm) -> Self {
        let crc = |kind| Self::Crc(algorithm, crc_fast::Digest::new(kind));
        match algorithm {
            Algorithm::Crc32 => crc(CrcAlgorithm::Crc32IsoHdlc),
            Algorithm::Crc32c => crc(CrcAlgorithm::Crc32Iscsi),
            Algorithm::Crc64Nvme => crc(CrcAlgorithm::Crc64Nvme),
            Algorithm::Sha1 => Self::Sha1(Sha1::new()),
            Algorithm::Sha256 => Self::Sha256(Sha256::new()),
            Algorithm::Sha512 => Self::Sha512(Sha512::new()),
            Algorithm::Md5 => Self::Md5(Md5::new()),
            Algorithm::XxHash64 => Self::XxHash64(XxHash64::with_seed(0)),
            Algorithm::XxHash3 => Self::XxHash3(Box::default()),
            Algorithm::XxHash128 => Self::XxHash128(Box::default()),
        }
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Crc(_, digest) => digest.update(bytes),
            Self::Sha1(digest) => digest.update(bytes),
            Self::Sha256(digest) => digest.update(bytes),
            Self::Sha512(digest) => digest.update(bytes),
            Self::Md5(digest) => digest.update(bytes),
            Self::XxHash64(digest) => digest.write(bytes),
            Self::XxHash3(digest) | Self::XxHash128(digest) => digest.update(bytes),
        }
    }

    pub(super) fn finish(self) -> Checksum {
        let of = Checksum::from_digest;
        match self {
            Self::Crc(algorithm, digest) => Checksum::from_crc(algorithm, digest.finalize()),
            Self::Sha1(digest) => of(Algorithm::Sha1, &digest.finalize()),
            Self::Sha256(digest) => of(Algorithm::Sha256, &digest.finish()),
            Self::Sha512(digest) => of(Algorithm::Sha512, &digest.finalize()),
            Self::Md5(digest) => of(Algorithm::Md5, &digest.finish()),
            Self::XxHash64(digest) => of(Algorithm::XxHash64, &digest.finish().to_be_bytes()),
            Self::XxHash3(digest) => of(Algorithm::XxHash3, &digest.digest().to_be_bytes()),
            Self::XxHash128(digest) => of(Algorithm::XxHash128, &digest.digest128().to_be_bytes()),
        }
    }
}
