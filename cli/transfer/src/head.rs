//! What the headers of a stored object say about it.

use std::time::{Duration, SystemTime};

use cairn_objects::Timestamp;
use cairn_objects::digest::{Algorithm, Checksum, Digests, EtagKind, Expect};

use crate::attributes::{self, CUSTOMER_ALGORITHM, ENCRYPTION, FILE_TIME};
use crate::{HeaderList, Result, StoreAnswer, TransferError};

/// Asks the store whether it knows of damage that keeps objects from being read. Other stores ignore it.
pub(crate) fn data_check() -> HeaderList {
    HeaderList::from([("prefer".into(), "cairn-check-data".into())])
}

/// Whether the answer to a [`data_check`] is anything but a yes.
pub(crate) fn doubts_data(headers: &HeaderList) -> bool {
    let verdict = headers.get("x-cairn-data");
    verdict.is_some_and(|verdict| verdict != "readable")
}

pub(crate) struct ObjectHead {
    pub(crate) size: u64,
    pub(crate) etag: String,
    pub(crate) headers: HeaderList,
}

impl ObjectHead {
    pub(crate) fn of(answer: &StoreAnswer) -> Result<Self> {
        let size = answer
            .headers
            .get("content-length")
            .and_then(|text| text.parse().ok());
        Ok(Self {
            size: size.ok_or_else(|| TransferError::new("the answer", "it lacks the length"))?,
            etag: answer.etag()?,
            headers: answer.headers.clone(),
        })
    }

    /// Whether the store knows that the content cannot be read. Only an upload asks for that.
    pub(crate) fn is_unreadable(&self) -> bool {
        doubts_data(&self.headers)
    }

    pub(crate) fn has_customer_key(&self) -> bool {
        self.headers.contains_key(CUSTOMER_ALGORITHM)
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.has_customer_key() || self.headers.contains_key(ENCRYPTION)
    }

    /// Returns the checksum of the whole content. One that is composed of those of parts is of no use.
    fn whole_checksum(&self) -> Option<Checksum> {
        let stored = |algorithm: Algorithm| {
            Checksum::from_base64(algorithm, self.headers.get(algorithm.header())?)
        };
        Algorithm::ALL.into_iter().find_map(stored)
    }

    /// Begins a check against the checksum of the whole content.
    pub(crate) fn checksum(&self) -> Option<ChecksumCheck> {
        self.whole_checksum().map(ChecksumCheck::new)
    }

    pub(crate) fn as_part(&self) -> CheckedPart {
        CheckedPart {
            size: self.size,
            checksum: self.whole_checksum(),
        }
    }

    /// Returns the number of parts of whose checksums that of the object is composed, or 0.
    pub(crate) fn parts_of_checksum(&self) -> u16 {
        let count = |algorithm: Algorithm| {
            self.headers
                .get(algorithm.header())?
                .split_once('-')?
                .1
                .parse()
                .ok()
        };
        Algorithm::ALL.into_iter().find_map(count).unwrap_or(0)
    }

    /// Returns the time of the uploaded file, or else that of the object.
    pub(crate) fn file_time(&self) -> Option<SystemTime> {
        let of_file = self
            .headers
            .get(FILE_TIME)
            .and_then(|text| attributes::parse_time(text));
        of_file.or_else(|| {
            let written = Timestamp::from_http_date(self.headers.get("last-modified")?)?;
            SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(written.millis()))
        })
    }
}

/// Compares bytes with the checksum of an object.
pub(crate) struct ChecksumCheck {
    expected: Checksum,
    digests: Box<Digests>,
}

impl ChecksumCheck {
    fn new(expected: Checksum) -> Self {
        let digests = Digests::new(Expect::nothing(expected.algorithm()));
        Self {
            // The usual kind of ETag would add an MD5, which is slower than a download.
            digests: Box::new(digests.with_etag(EtagKind::Crc64Nvme)),
            expected,
        }
    }

    /// Whether a match shows that two files are equal. All files of one length that end with their own CRC-32 have the
    /// same CRC-32.
    pub(crate) fn is_conclusive(&self) -> bool {
        self.expected.bytes().len() > size_of::<u32>()
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.digests.update(bytes);
    }

    pub(crate) fn finish(self) -> Result<()> {
        let found = self.digests.finish(&[]);
        if found.is_ok_and(|found| *found.checksum() == self.expected) {
            return Ok(());
        }
        Err(TransferError::new(
            "BadDigest",
            "the bytes do not have the checksum of the object",
        ))
    }
}

/// The bytes of an object that one checksum covers.
pub(crate) struct CheckedPart {
    pub(crate) size: u64,
    pub(crate) checksum: Option<Checksum>,
}

impl CheckedPart {
    pub(crate) fn is_checked(&self) -> bool {
        self.size == 0 || self.checksum.is_some()
    }
}

/// Compares the bytes of a download with the checksums of its parts, one after the other.
pub(crate) struct PartChecks<'a> {
    later: std::slice::Iter<'a, CheckedPart>,
    check: Option<ChecksumCheck>,
    /// The bytes that the current part still lacks.
    left: u64,
}

impl<'a> PartChecks<'a> {
    pub(crate) fn new(parts: &'a [CheckedPart]) -> Self {
        Self {
            later: parts.iter(),
            check: None,
            left: 0,
        }
    }

    /// Adds the next bytes, and checks each part that they complete.
    pub(crate) fn update(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            if self.left == 0 {
                let surplus = || TransferError::new("the answer", "it is longer than the object");
                let part = self.later.next().ok_or_else(surplus)?;
                self.check = part.checksum.clone().map(ChecksumCheck::new);
                self.left = part.size;
            }
            let (own, rest) = bytes.split_at(self.left.min(bytes.len() as u64) as usize);
            bytes = rest;
            self.left -= own.len() as u64;
            if let Some(check) = &mut self.check {
                check.update(own);
            }
            if self.left == 0 {
                self.check.take().map_or(Ok(()), ChecksumCheck::finish)?;
            }
        }
        Ok(())
    }
}
