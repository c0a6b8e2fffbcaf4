//! Stateless resets, with which peers notice at once that a process was killed and restarted.
//!
//! A process answers packets of an unknown connection with a stateless reset (RFC 9000, section
//! 10.3). The peer accepts it only with the token that belongs to the connection id, which it got
//! from the previous process. So the keys for tokens and connection ids must stay the same after a
//! restart. Both are derived from the node's private key.
//!
//! Two sockets with the same keys could close each other's connections (section 10.3.2), so the
//! address is part of the derivation.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use quinn::EndpointConfig;
use quinn::crypto::{CryptoError, HmacKey};
use quinn_proto::HashedConnectionIdGenerator;
use rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256;
use rustls::crypto::tls13::{Hkdf, HkdfExpander, OkmBlock};

use super::identity::NodeKey;

/// The salt for HKDF (RFC 5869). It separates these secrets from others that are derived from the
/// same key.
const SALT: &[u8] = b"cairn quic stateless reset v1";
const TOKENS: &[u8] = b"tokens";
const CONNECTION_IDS: &[u8] = b"connection ids";

/// HKDF with SHA-256.
static HKDF: &dyn Hkdf = match TLS13_AES_128_GCM_SHA256.tls13() {
    Some(suite) => suite.hkdf_provider,
    None => panic!("a suite of TLS 1.3 has an HKDF"),
};

/// A secret that is derived from the node's key for this purpose only.
#[derive(Clone)]
pub(crate) struct ResetSecret(Arc<dyn HkdfExpander>);

impl fmt::Debug for ResetSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResetSecret")
    }
}

impl ResetSecret {
    pub(crate) fn of(key: &NodeKey) -> Self {
        Self(HKDF.extract_from_secret(Some(SALT), &key.secret()).into())
    }

    /// The endpoint settings for a socket with this address.
    pub(crate) fn endpoint(&self, address: SocketAddr) -> EndpointConfig {
        let tokens = HKDF.expander_for_okm(&self.derive(TOKENS, address));
        let mut config = EndpointConfig::new(Arc::new(TokenKey(tokens)));
        let ids = self.derive(CONNECTION_IDS, address);
        let ids = ids
            .as_ref()
            .first_chunk()
            .map_or(0, |key| u64::from_be_bytes(*key));
        config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
        config
    }

    fn derive(&self, label: &[u8], address: SocketAddr) -> OkmBlock {
        self.0
            .expand_block(&[label, b" ", address.to_string().as_bytes()])
    }
}

/// Computes the token of a connection id.
struct TokenKey(Box<dyn HkdfExpander>);

impl HmacKey for TokenKey {
    fn sign(&self, data: &[u8], signature: &mut [u8]) {
        signature.copy_from_slice(self.0.expand_block(&[data]).as_ref());
    }

    fn signature_len(&self) -> usize {
        self.0.hash_len()
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        let own = self.0.expand_block(&[data]);
        let pairs = own.as_ref().iter().zip(signature);
        // The comparison takes constant time.
        let difference = pairs.fold(0, |found, (ours, theirs)| found | (ours ^ theirs));
        if difference == 0 && signature.len() == self.signature_len() {
            Ok(())
        } else {
            Err(CryptoError)
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_world::real::OsEntropy;

    use super::*;

    fn token(secret: &ResetSecret, label: &[u8], address: &str) -> Vec<u8> {
        let key = TokenKey(HKDF.expander_for_okm(&secret.derive(label, address.parse().unwrap())));
        let mut token = vec![0; key.signature_len()];
        key.sign(b"an id", &mut token);
        assert!(key.verify(b"an id", &token).is_ok());
        assert!(key.verify(b"another", &token).is_err());
        assert!(key.verify(b"an id", &token[1..]).is_err());
        token
    }

    #[test]
    fn a_token_is_the_same_after_a_restart_and_nowhere_else() {
        let key = NodeKey::draw(&OsEntropy).unwrap();
        let read = NodeKey::from_pem(&key.to_pem()).unwrap();
        let (before, after) = (ResetSecret::of(&key), ResetSecret::of(&read));
        let found = token(&before, TOKENS, "127.0.0.1:7000");
        assert_eq!(found, token(&after, TOKENS, "127.0.0.1:7000"));
        let other = ResetSecret::of(&NodeKey::draw(&OsEntropy).unwrap());
        for different in [
            token(&after, TOKENS, "127.0.0.1:7001"),
            token(&after, CONNECTION_IDS, "127.0.0.1:7000"),
            token(&other, TOKENS, "127.0.0.1:7000"),
        ] {
            assert_ne!(found, different);
        }
    }
}
