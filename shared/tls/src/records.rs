//! The records of TLS 1.3 with AES-128-GCM after the handshake (RFC 8446, section 5), without I/O.
//!
//! ```text
//!   | 23 | 3 | 3 | length, 2 bytes | encrypted: content, its type, padding | authentication tag, 16 bytes |
//! ```
//!
//! rustls copies the content of a record several times. This module takes over its keys, as TLS in the kernel does, and
//! encrypts and decrypts from one buffer of the caller into another. The peer may use any implementation of TLS, but it
//! must send nothing but application data: no session tickets and no key updates. A connection is replaced instead, when
//! its keys [are worn](Sealer::is_worn).

use std::fmt;

use rustls::{ConnectionTrafficSecrets, ExtractedSecrets};

use crate::aes_gcm::{AesGcm, NONCE_LEN, TAG_LEN};

/// The length of the header of a record.
pub const HEADER_LEN: usize = 5;
/// The longest content of a record.
pub const CONTENT_MAX: usize = 1 << 14;
/// The bytes that [`Sealer::seal`] adds to the content of each record.
const OVERHEAD: usize = HEADER_LEN + 1 + TAG_LEN;
/// The longest record that the protocol permits, with its header.
pub const RECORD_MAX: usize = HEADER_LEN + CONTENT_MAX + 256;

/// The most records that one key encrypts. RFC 8446, section 5.5 permits 2^24.5, and rustls updates its key at this
/// number.
const RECORDS_MAX: u64 = 1 << 24;
/// From this number of records on, a key is worn. The rest is enough for any call that has begun.
const RECORDS_WORN: u64 = RECORDS_MAX / 4;

const APPLICATION_DATA: u8 = 23;

/// Why a connection cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The handshake has chosen another cipher.
    #[error("the cipher is not AES-128-GCM")]
    Cipher,
    /// The header names more bytes than the protocol permits.
    #[error("a TLS record of {0} bytes is too long")]
    TooLong(usize),
    /// A record was changed, left out or repeated.
    #[error("a TLS record cannot be decrypted")]
    Forged,
    /// The peer has sent an alert or a message of the handshake.
    #[error("a TLS record has the type {0} instead of application data")]
    Type(u8),
    /// The key has reached its limit.
    #[error("the key of a TLS connection has encrypted too many records")]
    Exhausted,
    /// The caller's buffer is too short, which is a bug.
    #[error("the buffer for a TLS record is too short")]
    Room,
}

/// The keys of both directions of a connection.
#[derive(Debug)]
pub struct Keys {
    /// Encrypts what is sent.
    pub sealer: Sealer,
    /// Decrypts what is received.
    pub opener: Opener,
}

impl Keys {
    /// Continues where rustls has stopped. rustls must not have received a part of the next record.
    ///
    /// # Errors
    /// [`RecordError::Cipher`].
    pub fn new(secrets: ExtractedSecrets) -> Result<Self, RecordError> {
        Ok(Self {
            sealer: Sealer(Direction::new(secrets.tx)?),
            opener: Opener(Direction::new(secrets.rx)?),
        })
    }
}

struct Direction {
    key: AesGcm,
    iv: [u8; NONCE_LEN],
    /// The number of the next record.
    next: u64,
}

impl fmt::Debug for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Direction(after {} records)", self.next)
    }
}

impl Direction {
    fn new((next, secrets): (u64, ConnectionTrafficSecrets)) -> Result<Self, RecordError> {
        let ConnectionTrafficSecrets::Aes128Gcm { key, iv } = secrets else {
            return Err(RecordError::Cipher);
        };
        Ok(Self {
            key: AesGcm::new(key.as_ref()).map_err(|_| RecordError::Cipher)?,
            iv: iv.as_ref().try_into().map_err(|_| RecordError::Cipher)?,
            next,
        })
    }

    /// Returns the nonce of the next record. It is never returned again.
    fn nonce(&mut self) -> Result<[u8; NONCE_LEN], RecordError> {
        if self.next >= RECORDS_MAX {
            return Err(RecordError::Exhausted);
        }
        let mut nonce = self.iv;
        for (byte, number) in nonce.iter_mut().rev().zip(self.next.to_le_bytes()) {
            *byte ^= number;
        }
        self.next += 1;
        Ok(nonce)
    }
}

/// Encrypts the records of one direction.
#[derive(Debug)]
pub struct Sealer(Direction);

impl Sealer {
    /// Returns the length of the records for `content` bytes.
    #[must_use]
    pub fn sealed_len(content: usize) -> usize {
        content + content.div_ceil(CONTENT_MAX) * OVERHEAD
    }

    /// Writes the records for `content` to the beginning of `out`, and returns the rest of `out`.
    ///
    /// # Errors
    /// [`RecordError::Exhausted`], [`RecordError::Room`].
    pub fn seal<'o>(
        &mut self,
        content: &[u8],
        mut out: &'o mut [u8],
    ) -> Result<&'o mut [u8], RecordError> {
        for content in content.chunks(CONTENT_MAX) {
            let split = out.split_at_mut_checked(content.len() + OVERHEAD);
            let (record, rest) = split.ok_or(RecordError::Room)?;
            let (header, body) = record.split_at_mut(HEADER_LEN);
            let length = u16::try_from(body.len()).map_err(|_| RecordError::TooLong(body.len()));
            let [high, low] = length?.to_be_bytes();
            header.copy_from_slice(&[APPLICATION_DATA, 3, 3, high, low]);
            let (text, tag) = body.split_at_mut(content.len() + 1);
            let (nonce, kind) = (self.0.nonce()?, Some(APPLICATION_DATA));
            let sealed = self.0.key.seal_joined(nonce, header, content, kind, text);
            tag.copy_from_slice(&sealed.map_err(|_| RecordError::Room)?);
            out = rest;
        }
        Ok(out)
    }

    /// Whether the connection should be replaced before the next call.
    #[must_use]
    pub fn is_worn(&self) -> bool {
        self.0.next >= RECORDS_WORN
    }
}

/// Returns the length of the record with this header, including the header.
///
/// # Errors
/// [`RecordError::TooLong`].
pub fn record_len([_, _, _, high, low]: [u8; HEADER_LEN]) -> Result<usize, RecordError> {
    match HEADER_LEN + usize::from(u16::from_be_bytes([high, low])) {
        length if length > RECORD_MAX => Err(RecordError::TooLong(length)),
        length => Ok(length),
    }
}

/// Decrypts the records of one direction.
#[derive(Debug)]
pub struct Opener(Direction);

impl Opener {
    /// Returns the room that [`Opener::open`] needs for a record of this length. It is at least one byte more than the
    /// content.
    #[must_use]
    pub fn room(record_len: usize) -> usize {
        record_len.saturating_sub(HEADER_LEN + TAG_LEN)
    }

    /// Writes the content of the next record to the beginning of `out`, and returns its length.
    ///
    /// # Errors
    /// See [`RecordError`]. The content of `out` is then undefined.
    pub fn open(&mut self, record: &[u8], out: &mut [u8]) -> Result<usize, RecordError> {
        let room = Self::room(record.len());
        let (header, body) = (record.split_at_checked(HEADER_LEN)).ok_or(RecordError::Forged)?;
        let (text, tag) = body.split_at(room);
        let out = out.get_mut(..room).ok_or(RecordError::Room)?;
        let nonce = self.0.nonce()?;
        let opened = self.0.key.open_into(nonce, header, text, tag, out);
        opened.map_err(|_| RecordError::Forged)?;
        // Zeros after the type are padding.
        match out.iter().enumerate().rfind(|(_, byte)| **byte != 0) {
            Some((length, &APPLICATION_DATA)) => Ok(length),
            Some((_, other)) => Err(RecordError::Type(*other)),
            None => Err(RecordError::Type(0)),
        }
    }

    /// Whether the connection should be replaced before the next call.
    #[must_use]
    pub fn is_worn(&self) -> bool {
        self.0.next >= RECORDS_WORN
    }
}

#[cfg(test)]
mod tests;
