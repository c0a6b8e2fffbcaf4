//! The encryption of small files with secrets in a data directory.
//!
//! ```text
//!   nonce 12 | ciphertext | tag 16        AES-256-GCM with the key HMAC-SHA-256(master key, "cairn sealed files 1")
//! ```

use aws_lc_rs::aead::{Aad, LessSafeKey, NONCE_LEN, Nonce};
use cairn_digest::hmac_sha256;
use cairn_world::Entropy;
use zeroize::Zeroizing;

use crate::MasterKey;
use crate::secret::{CannotOpen, cipher};

fn file_cipher(master: &MasterKey) -> Result<LessSafeKey, CannotOpen> {
    let key = Zeroizing::new(hmac_sha256(master.as_bytes(), b"cairn sealed files 1"));
    cipher(&key)
}

/// Encrypts the contents of a file with the active master key.
///
/// # Errors
/// The library refuses to encrypt, which it does only for texts of many GiB.
pub fn seal_file(
    master: &MasterKey,
    contents: &[u8],
    entropy: &dyn Entropy,
) -> Result<Vec<u8>, CannotOpen> {
    let mut nonce = [0; NONCE_LEN];
    entropy.fill(&mut nonce);
    let (unique, mut sealed) = (Nonce::assume_unique_for_key(nonce), contents.to_vec());
    let tag = file_cipher(master)?
        .seal_in_place_separate_tag(unique, Aad::empty(), &mut sealed)
        .map_err(|_| CannotOpen)?;
    Ok([&nonce[..], &sealed, tag.as_ref()].concat())
}

/// Decrypts the contents of a file with any key of the ring. Returns `None` if no key fits, or the file is damaged.
#[must_use]
pub fn open_file(master: &MasterKey, sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (nonce, body) = sealed.split_first_chunk::<NONCE_LEN>()?;
    master.ring().find_map(|key| {
        let (cipher, nonce) = (
            file_cipher(&key).ok()?,
            Nonce::assume_unique_for_key(*nonce),
        );
        let mut body = Zeroizing::new(body.to_vec());
        let len = cipher
            .open_in_place(nonce, Aad::empty(), &mut body)
            .ok()?
            .len();
        body.truncate(len);
        Some(body)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimEntropy;

    #[test]
    fn only_the_master_key_opens_an_unchanged_file() {
        let entropy = SimEntropy::new(7);
        let [master, other] = [(); 2].map(|()| MasterKey::generate(&entropy));
        let sealed = seal_file(&master, b"secret", &entropy).unwrap();
        assert_eq!(*open_file(&master, &sealed).unwrap(), b"secret");
        assert!(open_file(&other, &sealed).is_none());
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert!(open_file(&master, &changed).is_none());
            assert!(open_file(&master, &sealed[..at]).is_none());
        }
    }
}
