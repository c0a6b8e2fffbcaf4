//! Keys that encrypt other keys and the bodies of objects.
//!
//! ```text
//!   encrypted key    0x01 | salt 16 | ciphertext 32 | tag 16
//!                    AES-256-GCM with the key HMAC-SHA-256(outer key, "cairn sealed key 1" | salt) and the nonce 0;
//!                    associated data: the context
//! ```
//!
//! Every encryption has a key of its own, so one outer key can encrypt any number of keys.

use aws_lc_rs::aead::{Aad, NONCE_LEN, Nonce};
use cairn_digest::hmac_sha256;
use cairn_world::Entropy;
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

use crate::MasterKey;
use crate::secret::cipher;

/// The length of a data key in bytes.
pub const DATA_KEY_LEN: usize = 32;

/// The version of the encrypted form.
const VERSION: u8 = 1;
const SALT_LEN: usize = 16;

/// A key of 256 bits. Its memory is wiped when it is dropped, and `Debug` never shows it.
#[derive(Clone)]
pub struct DataKey(Zeroizing<[u8; DATA_KEY_LEN]>);

/// Something cannot be decrypted: the key is another one, or the encrypted form was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the key does not fit, or what it encrypts was changed")]
pub struct CannotDecrypt;

impl std::fmt::Debug for DataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DataKey(..)")
    }
}

impl PartialEq for DataKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_slice().ct_eq(other.0.as_slice()).into()
    }
}

impl Eq for DataKey {}

impl DataKey {
    /// Draws a new key.
    #[must_use]
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let mut bytes = Zeroizing::new([0; DATA_KEY_LEN]);
        entropy.fill(bytes.as_mut_slice());
        Self(bytes)
    }

    /// Reads a key from its bytes. Returns `None` if the length is wrong.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Zeroizing::new).map(Self)
    }

    /// The bytes of the key, for a key service outside of the cluster.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_slice()
    }

    /// Derives a key for one purpose.
    pub(crate) fn derive(&self, purpose: &[u8], salt: &[u8]) -> Zeroizing<[u8; 32]> {
        let message = [purpose, salt].concat();
        Zeroizing::new(hmac_sha256(self.as_bytes(), &message))
    }

    /// Encrypts another key. It can only be decrypted with the same context.
    ///
    /// # Errors
    /// The library refuses to encrypt, which it does only for texts of many GiB.
    pub fn seal(
        &self,
        key: &Self,
        context: &[u8],
        entropy: &dyn Entropy,
    ) -> Result<Vec<u8>, CannotDecrypt> {
        let mut salt = [0; SALT_LEN];
        entropy.fill(&mut salt);
        let mut sealed = *key.0;
        let tag = cipher(&self.derive(SEALED, &salt))
            .map_err(|_| CannotDecrypt)?
            .seal_in_place_separate_tag(only_nonce(), Aad::from(context), &mut sealed)
            .map_err(|_| CannotDecrypt)?;
        Ok([&[VERSION][..], &salt, &sealed, tag.as_ref()].concat())
    }

    /// Decrypts a key that [`DataKey::seal`] has encrypted.
    ///
    /// # Errors
    /// See [`CannotDecrypt`].
    pub fn open(&self, sealed: &[u8], context: &[u8]) -> Result<Self, CannotDecrypt> {
        let (version, rest) = sealed.split_first().ok_or(CannotDecrypt)?;
        let (salt, body) = rest.split_first_chunk::<SALT_LEN>().ok_or(CannotDecrypt)?;
        if *version != VERSION {
            return Err(CannotDecrypt);
        }
        let mut body = Zeroizing::new(body.to_vec());
        let opened = cipher(&self.derive(SEALED, salt))
            .map_err(|_| CannotDecrypt)?
            .open_in_place(only_nonce(), Aad::from(context), &mut body)
            .map_err(|_| CannotDecrypt)?;
        Self::from_bytes(opened).ok_or(CannotDecrypt)
    }
}

const SEALED: &[u8] = b"cairn sealed key 1";

/// A nonce from a number that is used once with its key.
pub(crate) fn nonce(number: u64) -> [u8; NONCE_LEN] {
    let mut bytes = [0; NONCE_LEN];
    let number = number.to_be_bytes();
    bytes
        .iter_mut()
        .rev()
        .zip(number.iter().rev())
        .for_each(|(byte, digit)| *byte = *digit);
    bytes
}

/// The nonce for keys that encrypt one text.
fn only_nonce() -> Nonce {
    Nonce::assume_unique_for_key(nonce(0))
}

/// Encrypts a version of an encryption key of the cluster with the master key.
///
/// # Errors
/// As [`DataKey::seal`].
pub fn seal_encryption_key(
    master: &MasterKey,
    id: &str,
    version: u32,
    key: &DataKey,
    entropy: &dyn Entropy,
) -> Result<Vec<u8>, CannotDecrypt> {
    let outer = DataKey(master.of_encryption_keys());
    outer.seal(key, &owner(id, version), entropy)
}

/// Decrypts what [`seal_encryption_key`] has encrypted with any key of the ring.
///
/// # Errors
/// See [`CannotDecrypt`].
pub fn open_encryption_key(
    master: &MasterKey,
    id: &str,
    version: u32,
    sealed: &[u8],
) -> Result<DataKey, CannotDecrypt> {
    let context = owner(id, version);
    let open = |key: MasterKey| {
        DataKey(key.of_encryption_keys())
            .open(sealed, &context)
            .ok()
    };
    master.ring().find_map(open).ok_or(CannotDecrypt)
}

fn owner(id: &str, version: u32) -> Vec<u8> {
    [&version.to_be_bytes()[..], id.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimEntropy;

    #[test]
    fn a_sealed_key_opens_only_with_its_key_and_context_and_undamaged() {
        let entropy = SimEntropy::new(3);
        let (outer, key) = (DataKey::generate(&entropy), DataKey::generate(&entropy));
        assert_ne!(outer, key);
        let sealed = outer.seal(&key, b"photos", &entropy).unwrap();
        assert_eq!(sealed.len(), 1 + SALT_LEN + DATA_KEY_LEN + 16);
        assert_eq!(outer.open(&sealed, b"photos"), Ok(key.clone()));
        assert_ne!(sealed, outer.seal(&key, b"photos", &entropy).unwrap());
        assert_eq!(outer.open(&sealed, b"music"), Err(CannotDecrypt));
        assert_eq!(key.open(&sealed, b"photos"), Err(CannotDecrypt));
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(outer.open(&changed, b"photos"), Err(CannotDecrypt), "{at}");
            assert_eq!(
                outer.open(&sealed[..at], b"photos"),
                Err(CannotDecrypt),
                "{at}"
            );
        }
    }

    #[test]
    fn an_encryption_key_belongs_to_its_id_and_version() {
        let entropy = SimEntropy::new(4);
        let (master, key) = (MasterKey::generate(&entropy), DataKey::generate(&entropy));
        let sealed = seal_encryption_key(&master, "a", 1, &key, &entropy).unwrap();
        let open = |id, version| open_encryption_key(&master, id, version, &sealed);
        assert_eq!(open("a", 1), Ok(key));
        assert_eq!(open("b", 1), Err(CannotDecrypt));
        assert_eq!(open("a", 2), Err(CannotDecrypt));
        let other = MasterKey::generate(&entropy);
        assert!(open_encryption_key(&other, "a", 1, &sealed).is_err());
    }

    #[test]
    fn no_two_numbers_have_the_same_nonce() {
        let bytes = nonce;
        assert_eq!(bytes(0), [0; NONCE_LEN]);
        assert_eq!(bytes(0x0102), [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(bytes(u64::MAX)[..4], [0; 4]);
    }

    /// Every later release must read keys that this one has stored.
    #[test]
    fn the_encrypted_form_is_part_of_the_format() {
        let (outer, salt) = (DataKey::from_bytes(&[7; 32]).unwrap(), [5; SALT_LEN]);
        let derived = hmac_sha256(
            &[7; 32],
            b"cairn sealed key 1\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05\x05",
        );
        let mut sealed = vec![9; 32];
        cipher(&derived)
            .unwrap()
            .seal_in_place_append_tag(only_nonce(), Aad::from(b"context"), &mut sealed)
            .unwrap();
        let stored = [&[1][..], &salt, &sealed].concat();
        let opened = outer.open(&stored, b"context").unwrap();
        assert_eq!(opened.as_bytes(), [9; 32]);
    }
}
