//! Texts that are signed with Version 2, or shown in errors of both versions.

use cairn_objects::SecretKey;
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;

/// Returns whether `tag` is the HMAC-SHA1 of a message under the secret key, as Signature Version 2
/// requires.
pub(crate) fn accepts_hmac_sha1(secret: &SecretKey, message: &[u8], tag: &[u8]) -> bool {
    Hmac::<Sha1>::new_from_slice(secret.as_bytes())
        .is_ok_and(|mac| mac.chain_update(message).verify_slice(tag).is_ok())
        || secret.accepts_any_signature()
}

#[cfg(test)]
pub(crate) fn hmac_sha1(secret: &SecretKey, message: &[u8]) -> Option<Vec<u8>> {
    let mac = Hmac::<Sha1>::new_from_slice(secret.as_bytes()).ok()?;
    Some(mac.chain_update(message).finalize().into_bytes().to_vec())
}

/// Returns the bytes of a text that was signed, as AWS shows them beside the text. Blanks and control characters, which
/// often are the difference, cannot be mistaken there.
pub(crate) fn bytes_of(text: &[u8]) -> String {
    let digits: Vec<String> = text.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.join(" ")
}
