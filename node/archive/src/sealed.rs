//! The keys of a target, and the files that are encrypted as a whole.
//!
//! ```text
//!   "CAIRNBAK" | version u16 | check value 16 | salt 16 | CRC-64 of the preceding bytes | ciphertext | tag 16
//! ```
//!
//! The CRC tells a damaged header from another master key and from a newer format.

use std::sync::OnceLock;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use cairn_digest::{Crc64, Sha256, hmac_sha256};
use cairn_keys::{CheckValue, MasterKey};
use cairn_model::format_version;
use cairn_tls::aes_gcm::{self, AesGcm, NONCE_LEN};
use cairn_world::Entropy;
use zeroize::Zeroizing;

use crate::names::PieceId;
use crate::{ArchiveError, TargetId};

pub(crate) const TAG_LEN: usize = aes_gcm::TAG_LEN;
const MAGIC: &[u8] = b"CAIRNBAK";
const HEADER_LEN: usize = 50;
/// What a sealed file adds to its content.
pub(crate) const OVERHEAD: usize = HEADER_LEN + TAG_LEN;

/// Why a sealed file cannot be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unopened {
    Damaged,
    WrongKey,
    Version(u16),
}

/// The key of one file. Each position in the file is encrypted once, so the offset serves as the nonce.
#[derive(Debug)]
pub(crate) struct Cipher(AesGcm);

fn nonce(offset: u32) -> [u8; NONCE_LEN] {
    let [a, b, c, d] = offset.to_be_bytes();
    [0, 0, 0, 0, 0, 0, 0, 0, a, b, c, d]
}

fn refused() -> ArchiveError {
    ArchiveError::invalid("backup", "the encryption has failed")
}

impl Cipher {
    /// Writes the ciphertext and the tag to `out`, which has exactly their length.
    pub(crate) fn seal(
        &self,
        offset: u32,
        bound: &[u8],
        plain: &[u8],
        out: &mut [u8],
    ) -> Result<(), ArchiveError> {
        let (text, tag) = out.split_last_chunk_mut().ok_or_else(refused)?;
        let sealed = self.0.seal(nonce(offset), bound, plain, text);
        *tag = sealed.map_err(|_| refused())?;
        Ok(())
    }

    /// Decrypts in place. Returns `None` unless the bytes are authentic.
    pub(crate) fn open(&self, offset: u32, bound: &[u8], mut sealed: BytesMut) -> Option<Bytes> {
        let (text, tag) = sealed.split_last_chunk_mut::<TAG_LEN>()?;
        self.0.open(nonce(offset), bound, text, tag).ok()?;
        sealed.truncate(sealed.len() - TAG_LEN);
        Some(sealed.freeze())
    }
}

/// The keys of one pack or index file, one for each master key. These files do not name their master key.
pub(crate) struct Ciphers {
    all: Vec<Cipher>,
    /// The cipher that has opened a part of the file.
    fitting: OnceLock<usize>,
}

impl Ciphers {
    /// As [`Cipher::open`].
    pub(crate) fn open(&self, offset: u32, bound: &[u8], sealed: BytesMut) -> Option<Bytes> {
        let only = (self.all.len() == 1).then_some(0);
        if let Some(at) = self.fitting.get().copied().or(only) {
            return self.all.get(at)?.open(offset, bound, sealed);
        }
        self.all.iter().enumerate().find_map(|(at, cipher)| {
            // A failed attempt destroys its bytes.
            let plain = cipher.open(offset, bound, sealed.clone())?;
            self.fitting.get_or_init(|| at);
            Some(plain)
        })
    }
}

/// The active master key writes, and every master key of the ring reads.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    pub(crate) master: MasterKey,
    check: CheckValue,
}

fn derive(master: &MasterKey, purpose: &[&[u8]]) -> Zeroizing<[u8; 32]> {
    let root = Zeroizing::new(hmac_sha256(master.as_bytes(), b"cairn backup 1"));
    Zeroizing::new(hmac_sha256(root.as_slice(), &purpose.concat()))
}

fn cipher(master: &MasterKey, purpose: &[&[u8]]) -> Result<Cipher, ArchiveError> {
    let key = AesGcm::new(derive(master, purpose).as_slice());
    key.map(Cipher).map_err(|_| refused())
}

fn crc64(bytes: &[u8]) -> u64 {
    let mut crc = Crc64::new();
    crc.update(bytes);
    crc.finish()
}

fn header(version: u16, check: &[u8], salt: &[u8]) -> Vec<u8> {
    let mut header = [MAGIC, &version.to_be_bytes(), check, salt].concat();
    header.put_u64(crc64(&header));
    header
}

impl Keys {
    pub(crate) fn new(master: &MasterKey) -> Self {
        Self {
            master: master.clone(),
            check: master.check_value(),
        }
    }

    pub(crate) fn cipher(&self, purpose: &[&[u8]]) -> Result<Cipher, ArchiveError> {
        cipher(&self.master, purpose)
    }

    pub(crate) fn ciphers(&self, purpose: &[&[u8]]) -> Result<Ciphers, ArchiveError> {
        let all = self.master.ring().map(|key| cipher(&key, purpose));
        Ok(Ciphers {
            all: all.collect::<Result<_, _>>()?,
            fitting: OnceLock::new(),
        })
    }

    pub(crate) fn piece_id(&self, target: TargetId, plain: &[u8]) -> PieceId {
        let hash = derive(&self.master, &[b"piece", &target.0, &Sha256::of(plain)]);
        PieceId(hash.first_chunk().copied().unwrap_or_default())
    }

    pub(crate) fn spare_piece_id(&self, spoilt: PieceId) -> PieceId {
        let hash = derive(&self.master, &[b"spare", &spoilt.0]);
        PieceId(hash.first_chunk().copied().unwrap_or_default())
    }

    pub(crate) fn seal(
        &self,
        name: &str,
        plain: &[u8],
        entropy: &dyn Entropy,
    ) -> Result<Bytes, ArchiveError> {
        let mut salt = [0; 16];
        entropy.fill(&mut salt);
        let mut file = vec![0; OVERHEAD + plain.len()];
        let (head, body) = file.split_at_mut(HEADER_LEN);
        head.copy_from_slice(&header(format_version::BACKUP, &self.check, &salt));
        let cipher = self.cipher(&[b"file", &salt, name.as_bytes()])?;
        cipher.seal(0, head, plain, body)?;
        Ok(file.into())
    }

    pub(crate) fn open(&self, name: &str, mut file: BytesMut) -> Result<Bytes, Unopened> {
        if file.len() < HEADER_LEN {
            return Err(Unopened::Damaged);
        }
        let head = file.split_to(HEADER_LEN);
        let mut fields = head.strip_prefix(MAGIC).ok_or(Unopened::Damaged)?;
        let version = fields.get_u16();
        let (check, salt) = (fields.copy_to_bytes(16), fields.copy_to_bytes(16));
        if head != header(version, &check, &salt) {
            return Err(Unopened::Damaged);
        }
        if version != format_version::BACKUP {
            return Err(Unopened::Version(version));
        }
        let key = self.master.activate(&check).ok_or(Unopened::WrongKey)?;
        let cipher = cipher(&key, &[b"file", &salt, name.as_bytes()]).ok();
        let plain = cipher.and_then(|cipher| cipher.open(0, &head, file));
        plain.ok_or(Unopened::Damaged)
    }
}

#[cfg(test)]
mod tests {
    use cairn_world::sim::SimEntropy;

    use super::*;

    #[test]
    fn damage_is_told_from_another_key_and_from_a_newer_format() {
        let keys = |byte| Keys::new(&MasterKey::from_bytes(&[byte; 32]).unwrap());
        let (own, entropy) = (keys(1), SimEntropy::new(1));
        let file = own.seal("a", b"text", &entropy).unwrap();
        assert_ne!(file, own.seal("a", b"text", &entropy).unwrap());
        let open = |keys: &Keys, name, bytes: &[u8]| keys.open(name, bytes.into());
        assert_eq!(open(&own, "a", &file).unwrap(), "text");
        assert_eq!(open(&own, "b", &file), Err(Unopened::Damaged));
        assert_eq!(open(&keys(2), "a", &file), Err(Unopened::WrongKey));
        let newer = header(2, &own.check, &[0; 16]);
        assert_eq!(open(&own, "a", &newer), Err(Unopened::Version(2)));
        for at in 0..file.len() {
            let mut changed = file.to_vec();
            changed[at] ^= 1;
            assert_eq!(open(&own, "a", &changed), Err(Unopened::Damaged), "{at}");
            assert_eq!(open(&own, "a", &file[..at]), Err(Unopened::Damaged), "{at}");
        }
    }
}
