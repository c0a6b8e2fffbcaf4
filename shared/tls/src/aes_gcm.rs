//! AES-GCM from the library that is faster on this processor.
//!
//! Both libraries give the same bytes, so every process reads what another one has encrypted.

use std::fmt;

use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce};
use ring::aead as other;

/// The length of a nonce.
pub const NONCE_LEN: usize = aead::NONCE_LEN;
/// The length of an authentication tag.
pub const TAG_LEN: usize = 16;

/// A text was changed, or a key or a buffer has the wrong length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refused;

/// A key. It must not be used twice with the same nonce.
pub struct AesGcm(Library);

enum Library {
    AwsLc(LessSafeKey),
    Ring(Box<other::LessSafeKey>),
}

impl fmt::Debug for AesGcm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AesGcm(..)")
    }
}

impl AesGcm {
    /// Prepares a key of 16 or 32 bytes for the faster library.
    ///
    /// # Errors
    /// The key has another length.
    pub fn new(key: &[u8]) -> Result<Self, Refused> {
        if crate::prefers_ring() {
            Self::ring(key)
        } else {
            Self::aws_lc(key)
        }
    }

    fn aws_lc(key: &[u8]) -> Result<Self, Refused> {
        let algorithm = match key.len() {
            16 => &aead::AES_128_GCM,
            _ => &aead::AES_256_GCM,
        };
        let key = aead::UnboundKey::new(algorithm, key).map_err(|_| Refused)?;
        Ok(Self(Library::AwsLc(LessSafeKey::new(key))))
    }

    fn ring(key: &[u8]) -> Result<Self, Refused> {
        let algorithm = match key.len() {
            16 => &other::AES_128_GCM,
            _ => &other::AES_256_GCM,
        };
        let key = other::UnboundKey::new(algorithm, key).map_err(|_| Refused)?;
        Ok(Self(Library::Ring(Box::new(other::LessSafeKey::new(key)))))
    }

    /// Encrypts `plain` into `out`, and returns the authentication tag, which also covers `bound`.
    ///
    /// # Errors
    /// The lengths differ, or the library refuses to encrypt, which it does only for texts of many GiB.
    pub fn seal(
        &self,
        nonce: [u8; NONCE_LEN],
        bound: &[u8],
        plain: &[u8],
        out: &mut [u8],
    ) -> Result<[u8; TAG_LEN], Refused> {
        self.seal_joined(nonce, bound, plain, None, out)
    }

    /// Like [`AesGcm::seal`], for a text that consists of `plain` and possibly one more byte.
    pub(crate) fn seal_joined(
        &self,
        nonce: [u8; NONCE_LEN],
        bound: &[u8],
        plain: &[u8],
        last: Option<u8>,
        out: &mut [u8],
    ) -> Result<[u8; TAG_LEN], Refused> {
        let last = last.as_slice();
        if plain.len() + last.len() != out.len() {
            return Err(Refused);
        }
        let (out_plain, out_last) = out.split_at_mut(plain.len());
        match &self.0 {
            Library::AwsLc(key) => {
                let (nonce, bound) = (Nonce::assume_unique_for_key(nonce), Aad::from(bound));
                let mut end = [0; 1 + TAG_LEN];
                let (end, _) = end.split_at_mut(last.len() + TAG_LEN);
                key.seal_out_of_place_scatter(nonce, bound, plain, out_plain, last, end)
                    .map_err(|_| Refused)?;
                let (last, tag) = end.split_at(last.len());
                out_last.copy_from_slice(last);
                tag.try_into().map_err(|_| Refused)
            }
            Library::Ring(key) => {
                // It encrypts only in place. The copy takes less time than it saves.
                out_plain.copy_from_slice(plain);
                out_last.copy_from_slice(last);
                let nonce = other::Nonce::assume_unique_for_key(nonce);
                let sealed = key.seal_in_place_separate_tag(nonce, other::Aad::from(bound), out);
                let sealed = sealed.map_err(|_| Refused)?;
                sealed.as_ref().try_into().map_err(|_| Refused)
            }
        }
    }

    /// Decrypts a text in place.
    ///
    /// # Errors
    /// The text, the tag or `bound` was changed. The content of `text` is then undefined.
    pub fn open(
        &self,
        nonce: [u8; NONCE_LEN],
        bound: &[u8],
        text: &mut [u8],
        tag: &[u8],
    ) -> Result<(), Refused> {
        match &self.0 {
            Library::AwsLc(key) => {
                let (nonce, bound) = (Nonce::assume_unique_for_key(nonce), Aad::from(bound));
                let opened = key.open_in_place_separate_tag(nonce, bound, tag, text);
                opened.map(|_| ()).map_err(|_| Refused)
            }
            Library::Ring(key) => {
                let tag = other::Tag::try_from(tag).map_err(|_| Refused)?;
                let nonce = other::Nonce::assume_unique_for_key(nonce);
                let bound = other::Aad::from(bound);
                let opened = key.open_in_place_separate_tag(nonce, bound, tag, text, 0..);
                opened.map(|_| ()).map_err(|_| Refused)
            }
        }
    }

    /// Like [`AesGcm::open`], into another buffer of the same length.
    pub(crate) fn open_into(
        &self,
        nonce: [u8; NONCE_LEN],
        bound: &[u8],
        text: &[u8],
        tag: &[u8],
        out: &mut [u8],
    ) -> Result<(), Refused> {
        if text.len() != out.len() || tag.len() != TAG_LEN {
            return Err(Refused);
        }
        let Library::AwsLc(key) = &self.0 else {
            out.copy_from_slice(text);
            return self.open(nonce, bound, out, tag);
        };
        let (nonce, bound) = (Nonce::assume_unique_for_key(nonce), Aad::from(bound));
        let opened = key.open_separate_gather(nonce, bound, text, tag, out);
        opened.map_err(|_| Refused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Processes of a cluster may run on different processors.
    #[test]
    fn both_libraries_decrypt_the_same_bytes() {
        let keys = [AesGcm::aws_lc(&[7; 32]), AesGcm::ring(&[7; 32])].map(Result::unwrap);
        let nonce = [3; NONCE_LEN];
        for length in [0, 1, 15, 16, 255, 1_000, 65_520] {
            let plain: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let sealed = keys.each_ref().map(|key| {
                let mut out = vec![0; length];
                let tag = key.seal(nonce, b"bound", &plain, &mut out).unwrap();
                (out, tag)
            });
            assert_eq!(sealed[0], sealed[1], "{length}");
            let [(mut text, tag), _] = sealed;
            for key in &keys {
                let mut opened = text.clone();
                key.open(nonce, b"bound", &mut opened, &tag).unwrap();
                assert_eq!(opened, plain);
                let others = [
                    (&b"other"[..], &tag[..]),
                    (b"bound", &tag[1..]),
                    (b"bound", &[0; TAG_LEN]),
                ];
                for (bound, tag) in others {
                    let opened = key.open(nonce, bound, &mut text.clone(), tag);
                    assert_eq!(opened, Err(Refused));
                }
            }
            if let Some(byte) = text.first_mut() {
                *byte ^= 1;
                for key in &keys {
                    let opened = key.open(nonce, b"bound", &mut text.clone(), &tag);
                    assert_eq!(opened, Err(Refused));
                }
            }
        }
    }

    #[test]
    fn a_text_in_two_parts_is_encrypted_like_one_and_decrypted_into_another_buffer() {
        let keys = [AesGcm::aws_lc(&[7; 16]), AesGcm::ring(&[7; 16])].map(Result::unwrap);
        let nonce = [3; NONCE_LEN];
        for length in [1, 2, 16, 17, 1_000, 16_385] {
            let plain: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let mut whole = vec![0; length];
            let tag = keys[0].seal(nonce, b"bound", &plain, &mut whole).unwrap();
            for key in &keys {
                let (last, first) = plain.split_last().unwrap();
                let mut out = vec![0; length];
                let sealed = key.seal_joined(nonce, b"bound", first, Some(*last), &mut out);
                assert_eq!((sealed, &out), (Ok(tag), &whole), "{length}");
                key.open_into(nonce, b"bound", &whole, &tag, &mut out)
                    .unwrap();
                assert_eq!(out, plain);
                for (bound, tag) in [(&b"other"[..], &tag[..]), (b"bound", &tag[..12])] {
                    assert_eq!(
                        key.open_into(nonce, bound, &whole, tag, &mut out),
                        Err(Refused)
                    );
                }
            }
        }
    }

    #[test]
    fn the_buffers_have_the_same_length() {
        for key in [AesGcm::aws_lc(&[7; 32]), AesGcm::ring(&[7; 32])] {
            let sealed = key.unwrap().seal([0; NONCE_LEN], b"", b"text", &mut [0; 5]);
            assert_eq!(sealed, Err(Refused));
        }
    }
}
