//! The encryption of bodies in segments.
//!
//! ```text
//!   key of the body    HMAC-SHA-256(data key of the object, "cairn body 1" | body id)
//!   segment            AES-256-GCM with the number of the segment as the nonce
//!   associated data    body id 16 | number of the segment u64, big-endian
//! ```
//!
//! Each body has a random id and therefore a key of its own. An object that was uploaded in parts has one body for
//! each part.

use cairn_tls::aes_gcm::{self, AesGcm};

use crate::data_key::{CannotDecrypt, DataKey, nonce};

/// The length of the id of a body.
pub const BODY_ID_LEN: usize = 16;
/// The length of the authentication tag of a segment.
pub const TAG_LEN: usize = aes_gcm::TAG_LEN;

/// Encrypts and decrypts the segments of one body.
pub struct BodyCipher {
    key: AesGcm,
    body: [u8; BODY_ID_LEN],
    object: DataKey,
}

impl std::fmt::Debug for BodyCipher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("BodyCipher(..)")
    }
}

impl BodyCipher {
    /// Derives the key of a body from the data key of its object.
    ///
    /// # Errors
    /// The library refuses the key, which it does only for a wrong length.
    pub fn new(object: &DataKey, body: [u8; BODY_ID_LEN]) -> Result<Self, CannotDecrypt> {
        let key = AesGcm::new(object.derive(b"cairn body 1", &body).as_slice());
        let key = key.map_err(|_| CannotDecrypt)?;
        let object = object.clone();
        Ok(Self { key, body, object })
    }

    /// Returns the [`digest_salt`] of the object.
    #[must_use]
    pub fn digest_salt(&self) -> [u8; 32] {
        digest_salt(&self.object)
    }

    /// Returns the id of the body.
    #[must_use]
    pub fn id(&self) -> [u8; BODY_ID_LEN] {
        self.body
    }

    fn associated(&self, number: u64) -> [u8; BODY_ID_LEN + 8] {
        let bytes = self.body.iter().copied().chain(number.to_be_bytes());
        let mut all = [0; BODY_ID_LEN + 8];
        all.iter_mut().zip(bytes).for_each(|(to, byte)| *to = byte);
        all
    }

    /// Encrypts a segment into another buffer of the same length, and returns its authentication tag. A number is used
    /// for one segment only.
    ///
    /// # Errors
    /// The lengths differ, or the library refuses to encrypt, which it does only for segments of many GiB.
    pub fn seal(
        &self,
        number: u64,
        segment: &[u8],
        out: &mut [u8],
    ) -> Result<[u8; TAG_LEN], CannotDecrypt> {
        let bound = self.associated(number);
        let sealed = self.key.seal(nonce(number), &bound, segment, out);
        sealed.map_err(|_| CannotDecrypt)
    }

    /// Decrypts a segment in place.
    ///
    /// # Errors
    /// See [`CannotDecrypt`]. The content of `segment` is then undefined.
    pub fn open(&self, number: u64, segment: &mut [u8], tag: &[u8]) -> Result<(), CannotDecrypt> {
        let bound = self.associated(number);
        let opened = self.key.open(nonce(number), &bound, segment, tag);
        opened.map_err(|_| CannotDecrypt)
    }
}

/// Hides the MD5 of a body in its ETag, or reveals it again: both are the same step. Without the data key, the result
/// tells nothing about the body.
#[must_use]
pub fn mask_md5(object: &DataKey, body: &[u8; BODY_ID_LEN], md5: [u8; 16]) -> [u8; 16] {
    let mask = object.derive(b"cairn etag 1", body);
    let mut masked = md5;
    masked
        .iter_mut()
        .zip(mask.iter())
        .for_each(|(byte, mask)| *byte ^= mask);
    masked
}

/// Returns what the ETag of a part contains instead of the MD5 of its body. It is the same whenever a client sends the
/// part again. Without the data key, it tells nothing about the body.
#[must_use]
pub fn part_digest(object: &DataKey, md5: [u8; 16]) -> [u8; 16] {
    let derived = object.derive(b"cairn part etag 1", &md5);
    let mut digest = [0; 16];
    digest
        .iter_mut()
        .zip(derived.iter())
        .for_each(|(byte, derived)| *byte = *derived);
    digest
}

/// Returns the salt of the digests of an object. Without it, nobody can test a guess of the content against a receipt.
#[must_use]
pub fn digest_salt(object: &DataKey) -> [u8; 32] {
    *object.derive(b"cairn digest salt 1", &[])
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::aead::{Aad, Nonce};
    use cairn_world::sim::SimEntropy;

    const BODY: [u8; BODY_ID_LEN] = [3; BODY_ID_LEN];

    fn object() -> DataKey {
        DataKey::generate(&SimEntropy::new(8))
    }

    #[test]
    fn a_segment_opens_only_in_its_place_and_undamaged() {
        let cipher = BodyCipher::new(&object(), BODY).unwrap();
        let plain = b"the bytes of a segment".to_vec();
        let mut sealed = vec![0; plain.len()];
        let tag = cipher.seal(7, &plain, &mut sealed).unwrap();
        assert_eq!(cipher.seal(8, &plain, &mut [0; 4]), Err(CannotDecrypt));
        assert_ne!(sealed, plain);
        let open = |cipher: &BodyCipher, number, sealed: &[u8], tag: &[u8]| {
            let mut segment = sealed.to_vec();
            cipher.open(number, &mut segment, tag).map(|()| segment)
        };
        assert_eq!(open(&cipher, 7, &sealed, &tag), Ok(plain));
        assert_eq!(open(&cipher, 8, &sealed, &tag), Err(CannotDecrypt));
        assert_eq!(open(&cipher, 7, &sealed, &tag[1..]), Err(CannotDecrypt));
        let other = BodyCipher::new(&object(), [4; BODY_ID_LEN]).unwrap();
        assert_eq!(open(&other, 7, &sealed, &tag), Err(CannotDecrypt));
        sealed[0] ^= 1;
        assert_eq!(open(&cipher, 7, &sealed, &tag), Err(CannotDecrypt));
    }

    #[test]
    fn a_masked_md5_is_revealed_by_the_same_step() {
        let masked = mask_md5(&object(), &BODY, [1; 16]);
        assert_ne!(masked, [1; 16]);
        assert_eq!(mask_md5(&object(), &BODY, masked), [1; 16]);
        assert_ne!(mask_md5(&object(), &[4; BODY_ID_LEN], [1; 16]), masked);
    }

    #[test]
    fn equal_parts_of_an_upload_have_equal_digests() {
        let digest = part_digest(&object(), [1; 16]);
        assert_eq!(part_digest(&object(), [1; 16]), digest);
        assert_ne!(part_digest(&object(), [2; 16]), digest);
        let other = DataKey::from_bytes(&[7; 32]).unwrap();
        assert_ne!(part_digest(&other, [1; 16]), digest);
    }

    /// Every later release must read bodies that this one has stored.
    #[test]
    fn the_encrypted_form_is_part_of_the_format() {
        let object = DataKey::from_bytes(&[7; 32]).unwrap();
        let cipher = BodyCipher::new(&object, BODY).unwrap();
        let mut segment = [0; 7];
        let tag = cipher.seal(1, b"segment", &mut segment).unwrap();
        let message = [&b"cairn body 1"[..], &BODY].concat();
        let key = crate::secret::cipher(&cairn_digest::hmac_sha256(&[7; 32], &message)).unwrap();
        let bound = [&BODY[..], &1_u64.to_be_bytes()].concat();
        let mut stored = [&segment[..], &tag].concat();
        let nonce = Nonce::assume_unique_for_key(nonce(1));
        let opened = key.open_in_place(nonce, Aad::from(bound), &mut stored);
        assert_eq!(opened.unwrap(), b"segment");
    }
}
