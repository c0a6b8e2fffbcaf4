//! Ed25519 keys that are derived from a seed, for the checkpoints of transparency logs.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};

/// A private Ed25519 key. [`PublicKey::ed25519`](crate::PublicKey::ed25519) verifies its signatures.
#[derive(Debug)]
pub struct SigningKey {
    pair: Ed25519KeyPair,
    public: [u8; 32],
}

impl SigningKey {
    /// Derives a key from secret bytes. Returns `None` if the library fails.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Option<Self> {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed).ok()?;
        let public = pair.public_key().as_ref().try_into().ok()?;
        Some(Self { pair, public })
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> [u8; 32] {
        self.public
    }

    /// Returns the signature of a message.
    #[must_use]
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.pair.sign(message).as_ref().to_vec()
    }
}
