//! The master key, its text and its check value.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use cairn_digest::hmac_sha256;
use cairn_world::Entropy;
use subtle::ConstantTimeEq as _;
use zeroize::Zeroizing;

/// The length of a master key in bytes.
pub const KEY_LEN: usize = 32;
/// The length of a check value in bytes.
pub const CHECK_LEN: usize = 16;
/// The value that the metadata stores to recognise the master key. It does not reveal the key.
pub type CheckValue = [u8; CHECK_LEN];

/// The length of the fingerprint of a pair of keys in bytes.
const FINGERPRINT_LEN: usize = 8;
/// The longest text that can contain keys. Longer texts are refused without reading them.
pub const KEY_TEXT_LEN_MAX: usize = 64 << 10;

/// Decodes base64 with or without padding.
const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);

/// The master key of a cluster, with the keys before and after it. Only the active key encrypts and signs, but each key
/// decrypts what it has encrypted. The memory is wiped when it is dropped, and `Debug` never shows a key.
#[derive(Clone, PartialEq, Eq)]
pub struct MasterKey {
    /// The predecessors of the active key, the oldest first.
    pub(crate) earlier: Vec<KeyBytes>,
    pub(crate) active: KeyBytes,
    /// The keys that wait for a rotation.
    pub(crate) waiting: Vec<KeyBytes>,
}

/// One key, which is compared in constant time.
#[derive(Clone)]
pub(crate) struct KeyBytes(pub(crate) Zeroizing<[u8; KEY_LEN]>);

/// A text is not a master key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a master key is 32 random bytes, written as 64 hexadecimal digits or 44 characters of base64. `openssl rand -hex 32` creates one. In a file with several keys, each key needs its own line"
)]
pub struct KeyTextError;

impl std::fmt::Debug for MasterKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MasterKey(..)")
    }
}

impl PartialEq for KeyBytes {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_slice().ct_eq(other.0.as_slice()).into()
    }
}

impl Eq for KeyBytes {}

impl KeyBytes {
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Zeroizing::new).map(Self)
    }

    fn parse(text: &str) -> Result<Self, KeyTextError> {
        let is_visible = |c: &char| c.is_ascii_graphic() || c.is_alphanumeric();
        let plain: Zeroizing<String> = Zeroizing::new(text.chars().filter(is_visible).collect());
        let bytes = match plain.len() {
            64 => hex::decode(plain.as_bytes()).map_err(|_| KeyTextError)?,
            43 | 44 => {
                let alphabet = if plain.contains(['-', '_']) {
                    alphabet::URL_SAFE
                } else {
                    alphabet::STANDARD
                };
                let engine = GeneralPurpose::new(&alphabet, LENIENT);
                engine.decode(plain.as_bytes()).map_err(|_| KeyTextError)?
            }
            _ => return Err(KeyTextError),
        };
        Self::from_bytes(&Zeroizing::new(bytes)).ok_or(KeyTextError)
    }

    /// Returns a ring with only this key.
    pub(crate) fn alone(&self) -> MasterKey {
        MasterKey {
            earlier: Vec::new(),
            active: self.clone(),
            waiting: Vec::new(),
        }
    }
}

impl MasterKey {
    /// Draws a new key.
    #[must_use]
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let mut bytes = Zeroizing::new([0; KEY_LEN]);
        entropy.fill(bytes.as_mut_slice());
        KeyBytes(bytes).alone()
    }

    /// Reads a key from its bytes. Returns `None` if the length is wrong.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        KeyBytes::from_bytes(bytes).map(|key| key.alone())
    }

    /// Reads a key that may have been typed or pasted: hexadecimal digits in any case, or base64 with either alphabet.
    /// White space and invisible characters are ignored, also between digits. Several keys are separated by white space
    /// or commas, and the last key is active.
    ///
    /// # Errors
    /// The text is not a key or a list of keys.
    pub fn parse(text: &str) -> Result<Self, KeyTextError> {
        if text.len() > KEY_TEXT_LEN_MAX {
            return Err(KeyTextError);
        }
        if let Ok(key) = KeyBytes::parse(text) {
            return Ok(key.alone());
        }
        let words = text.split(|c: char| c.is_whitespace() || c == ',');
        let keys = words.filter(|word| !word.is_empty()).map(KeyBytes::parse);
        Self::from_keys(keys.collect::<Result<_, _>>()?).ok_or(KeyTextError)
    }

    /// The bytes of the active key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        self.active.0.as_slice()
    }

    /// The text of a key file: one line of hexadecimal digits for each key, the oldest first.
    #[must_use]
    pub fn to_text(&self) -> Zeroizing<String> {
        let length = self.key_count() * (2 * KEY_LEN + 1);
        let mut text = Zeroizing::new(String::with_capacity(length));
        for key in self.all() {
            text.push_str(&Zeroizing::new(hex::encode(key.0.as_slice())));
            text.push('\n');
        }
        text
    }

    /// The check value of the active key.
    #[must_use]
    pub fn check_value(&self) -> CheckValue {
        let mac = hmac_sha256(self.as_bytes(), b"cairn check value 1");
        std::array::from_fn(|at| mac.get(at).copied().unwrap_or_default())
    }

    /// Whether `check` is the check value of any key of the ring.
    #[must_use]
    pub fn fits(&self, check: &[u8]) -> bool {
        self.activate(check).is_some()
    }

    /// Shows that the node with this public key has the master key, without revealing the master key.
    #[must_use]
    pub fn proof_for(&self, node_key: &[u8]) -> [u8; 32] {
        hmac_sha256(self.as_bytes(), &[b"cairn join proof 1", node_key].concat())
    }

    /// Whether `proof` was made with the active key or a waiting key, for the node with this public key.
    #[must_use]
    pub fn is_proven(&self, node_key: &[u8], proof: &[u8]) -> bool {
        self.unretired()
            .any(|key| key.proof_for(node_key).as_slice().ct_eq(proof).into())
    }

    /// Recognises a pair of an access key and a secret key. Without the master key, guesses cannot be tested against it.
    /// It depends on the first key, because a rotation must not make the store forget revoked keys.
    #[must_use]
    pub fn fingerprint(&self, access_key: &str, secret_key: &str) -> String {
        let own = Zeroizing::new(hmac_sha256(
            self.first().as_bytes(),
            b"cairn key fingerprints 1",
        ));
        let bound = Zeroizing::new(hmac_sha256(own.as_slice(), access_key.as_bytes()));
        let mac = hmac_sha256(bound.as_slice(), secret_key.as_bytes());
        hex::encode(mac.get(..FINGERPRINT_LEN).unwrap_or_default())
    }

    /// Shows that an operator has a copy of the master key, without revealing the key. The store never shows this value.
    #[must_use]
    pub fn proof_of_copy(&self) -> [u8; 32] {
        hmac_sha256(self.as_bytes(), b"cairn key copy proof 1")
    }

    /// Whether `proof` was made from a copy of the active key or a waiting key.
    #[must_use]
    pub fn is_copy_proven(&self, proof: &[u8]) -> bool {
        self.unretired()
            .any(|key| key.proof_of_copy().as_slice().ct_eq(proof).into())
    }

    /// The key that encrypts the secret keys of users. Every purpose has a key of its own.
    pub(crate) fn of_secrets(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(hmac_sha256(self.as_bytes(), b"cairn secret keys 1"))
    }

    /// The key that encrypts the encryption keys of the cluster.
    pub(crate) fn of_encryption_keys(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(hmac_sha256(self.as_bytes(), b"cairn encryption keys 1"))
    }

    /// The seed of the Ed25519 key with which other sites know a cluster. Two clusters can have the same master key.
    #[must_use]
    pub fn of_site(&self, cluster: &[u8]) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(hmac_sha256(
            self.as_bytes(),
            &[b"cairn site key 1", cluster].concat(),
        ))
    }

    /// The key that takes the place of this one for the session tokens that other sites accept. The site `member` has
    /// another one for each set of `removed` members.
    #[must_use]
    pub fn of_shared_sessions(&self, member: u32, removed: &BTreeSet<u32>) -> Self {
        let mut purpose = b"cairn shared session tokens 1".to_vec();
        for number in std::iter::once(&member).chain(removed) {
            purpose.extend(number.to_be_bytes());
        }
        KeyBytes(Zeroizing::new(hmac_sha256(self.as_bytes(), &purpose))).alone()
    }

    /// The seed of the Ed25519 key that signs the checkpoints of a log of receipts.
    #[must_use]
    pub fn of_log(&self, origin: &str) -> Zeroizing<[u8; 32]> {
        let purpose = format!("cairn log key 1{origin}");
        Zeroizing::new(hmac_sha256(self.as_bytes(), purpose.as_bytes()))
    }

    /// The seed of the Ed25519 key with which the cluster signs as a witness. Each new key has another random `id`.
    #[must_use]
    pub fn of_witness(&self, id: &str) -> Zeroizing<[u8; 32]> {
        let purpose = format!("cairn witness key 1{id}");
        Zeroizing::new(hmac_sha256(self.as_bytes(), purpose.as_bytes()))
    }

    /// The key from which the keys of session tokens are derived.
    pub(crate) fn of_sessions(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(hmac_sha256(self.as_bytes(), b"cairn session tokens 1"))
    }

    /// The key from which the keys of the sessions of the web console are derived.
    pub(crate) fn of_console_sessions(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(hmac_sha256(self.as_bytes(), b"cairn console sessions 1"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_world::sim::SimEntropy;

    fn key() -> MasterKey {
        let bytes: Vec<u8> = (0..32).map(|at| 0xf8 ^ (at * 7)).collect();
        MasterKey::from_bytes(&bytes).unwrap()
    }

    #[test]
    fn a_typed_key_is_read_in_every_usual_form() {
        let key = key();
        let hex = key.to_text();
        let hex = hex.trim_end();
        let standard = base64::engine::general_purpose::STANDARD.encode(key.as_bytes());
        let url = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(key.as_bytes());
        let (first, second) = hex.split_at(32);
        for text in [
            hex.to_owned(),
            hex.to_uppercase(),
            format!("\u{feff}{hex}\r\n"),
            format!(" {first} {second}\t\n\n"),
            standard.clone(),
            format!("\u{feff}{standard}\r\n"),
            url,
        ] {
            assert_eq!(MasterKey::parse(&text), Ok(key.clone()), "{text:?}");
        }
    }

    #[test]
    fn other_texts_are_refused() {
        let hex = key().to_text();
        for text in [
            "",
            "password",
            &hex[..62],
            &hex.replace('0', "g"),
            &hex.trim_end().repeat(2),
            &format!("{}{}", *hex, &hex[..62]),
            &"é".repeat(22),
            &" ".repeat(1 << 20),
        ] {
            assert_eq!(MasterKey::parse(text), Err(KeyTextError), "{text:?}");
        }
        assert_eq!(MasterKey::from_bytes(&[0; 31]), None);
    }

    #[test]
    fn the_check_value_recognises_the_key_and_only_it() {
        let entropy = SimEntropy::new(1);
        let (one, other) = (MasterKey::generate(&entropy), MasterKey::generate(&entropy));
        assert_ne!(one, other);
        assert!(one.fits(&one.check_value()));
        assert!(!one.fits(&other.check_value()));
        assert!(!one.fits(&[]));
        assert_eq!(format!("{one:?}"), "MasterKey(..)");
    }

    /// Stored check values must be recognised by every later release.
    #[test]
    fn the_check_value_is_part_of_the_format() {
        let key = MasterKey::from_bytes(&[7; 32]).unwrap();
        let mac = hmac_sha256(&[7; 32], b"cairn check value 1");
        assert_eq!(key.check_value(), mac[..16]);
    }
}
