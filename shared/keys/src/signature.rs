//! Signatures of JSON Web Tokens, which identity providers create with their private keys.
//!
//! The type of the public key decides which algorithms are possible. A token that names another one,
//! such as `none` or HMAC with the public key as the secret, is refused.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ED25519, ML_DSA_44,
    RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512,
    RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};

/// An elliptic curve for ECDSA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Curve {
    /// The curve of `ES256`.
    P256,
    /// The curve of `ES384`.
    P384,
}

/// The public key of an identity provider, a log or a witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey(Kind);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    /// The modulus and the exponent, without leading zeros.
    Rsa(Vec<u8>, Vec<u8>),
    /// The uncompressed point.
    Elliptic(Curve, Vec<u8>),
    Ed25519(Vec<u8>),
    MlDsa44(Vec<u8>),
}

impl PublicKey {
    /// Creates an RSA key from its modulus and exponent, in big-endian order.
    #[must_use]
    pub fn rsa(modulus: &[u8], exponent: &[u8]) -> Self {
        let (modulus, exponent) = (significant(modulus), significant(exponent));
        Self(Kind::Rsa(modulus.to_vec(), exponent.to_vec()))
    }

    /// Creates an elliptic key from the coordinates of its point. Returns `None` if a coordinate is
    /// too long for the curve.
    #[must_use]
    pub fn elliptic(curve: Curve, x: &[u8], y: &[u8]) -> Option<Self> {
        let length: usize = match curve {
            Curve::P256 => 32,
            Curve::P384 => 48,
        };
        let mut point = vec![4];
        for coordinate in [significant(x), significant(y)] {
            let zeros = length.checked_sub(coordinate.len())?;
            point.extend(std::iter::repeat_n(0, zeros));
            point.extend_from_slice(coordinate);
        }
        Some(Self(Kind::Elliptic(curve, point)))
    }

    /// Creates an Ed25519 key.
    #[must_use]
    pub fn ed25519(key: &[u8]) -> Self {
        Self(Kind::Ed25519(key.to_vec()))
    }

    /// Creates an ML-DSA-44 key from its encoding in FIPS 204.
    #[must_use]
    pub fn ml_dsa_44(key: &[u8]) -> Self {
        Self(Kind::MlDsa44(key.to_vec()))
    }

    /// Returns whether this key can verify signatures with an algorithm, such as `RS256`.
    #[must_use]
    pub fn supports(&self, algorithm: &str) -> bool {
        match &self.0 {
            Kind::Rsa(..) => rsa_parameters(algorithm).is_some(),
            Kind::Elliptic(Curve::P256, _) => algorithm == "ES256",
            Kind::Elliptic(Curve::P384, _) => algorithm == "ES384",
            Kind::Ed25519(_) => algorithm == "EdDSA",
            Kind::MlDsa44(_) => algorithm == "ML-DSA-44",
        }
    }

    /// Returns whether the owner of this key signed a message with an algorithm, such as `RS256`.
    #[must_use]
    pub fn verifies(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        if !self.supports(algorithm) {
            return false;
        }
        let verifies = |by: &'static dyn VerificationAlgorithm, key: &[u8]| {
            let key = UnparsedPublicKey::new(by, key);
            key.verify(message, signature).is_ok()
        };
        match &self.0 {
            Kind::Rsa(n, e) => rsa_parameters(algorithm).is_some_and(|parameters| {
                let key = RsaPublicKeyComponents { n, e };
                key.verify(parameters, message, signature).is_ok()
            }),
            Kind::Elliptic(Curve::P256, point) => verifies(&ECDSA_P256_SHA256_FIXED, point),
            Kind::Elliptic(Curve::P384, point) => verifies(&ECDSA_P384_SHA384_FIXED, point),
            Kind::Ed25519(key) => verifies(&ED25519, key),
            Kind::MlDsa44(key) => verifies(&ML_DSA_44, key),
        }
    }
}

fn rsa_parameters(algorithm: &str) -> Option<&'static RsaParameters> {
    match algorithm {
        "RS256" => Some(&RSA_PKCS1_2048_8192_SHA256),
        "RS384" => Some(&RSA_PKCS1_2048_8192_SHA384),
        "RS512" => Some(&RSA_PKCS1_2048_8192_SHA512),
        _ => None,
    }
}

/// Returns a number without leading zeros.
fn significant(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    number.get(zeros..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::rsa::KeySize;
    use aws_lc_rs::signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
        Ed25519KeyPair, KeyPair as _, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512,
        RsaKeyPair,
    };

    const MESSAGE: &[u8] = b"header.claims";
    const ALGORITHMS: [&str; 11] = [
        "RS256", "RS384", "RS512", "ES256", "ES384", "EdDSA", "none", "None", "", "HS256", "PS256",
    ];

    /// Checks that a key accepts its own signature with its own algorithm only.
    fn check(key: &PublicKey, algorithm: &str, signature: &[u8]) {
        for other in ALGORITHMS {
            let is_right = key.verifies(other, MESSAGE, signature);
            assert_eq!(is_right, other == algorithm, "{algorithm} as {other}");
        }
        assert!(!key.verifies(algorithm, b"header.claimz", signature));
        assert!(!key.verifies(algorithm, MESSAGE, b""));
    }

    #[test]
    fn rsa_keys_verify_rsa_signatures_only() {
        let pair = RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
        // An RSAPublicKey in DER: a sequence of the modulus, with a leading zero, and the exponent.
        let public = pair.public_key().as_ref();
        let key = PublicKey::rsa(&public[8..265], &public[267..]);
        for (algorithm, encoding) in [
            ("RS256", &RSA_PKCS1_SHA256),
            ("RS384", &RSA_PKCS1_SHA384),
            ("RS512", &RSA_PKCS1_SHA512),
        ] {
            let mut signature = vec![0; pair.public_modulus_len()];
            let random = SystemRandom::new();
            pair.sign(encoding, &random, MESSAGE, &mut signature)
                .unwrap();
            check(&key, algorithm, &signature);
        }
    }

    #[test]
    fn elliptic_keys_verify_signatures_of_their_curve_only() {
        for (algorithm, curve, signing) in [
            ("ES256", Curve::P256, &ECDSA_P256_SHA256_FIXED_SIGNING),
            ("ES384", Curve::P384, &ECDSA_P384_SHA384_FIXED_SIGNING),
        ] {
            let pair = EcdsaKeyPair::generate(signing).unwrap();
            let point = &pair.public_key().as_ref()[1..];
            let (x, y) = point.split_at(point.len() / 2);
            let key = PublicKey::elliptic(curve, x, y).unwrap();
            let signature = pair.sign(&SystemRandom::new(), MESSAGE).unwrap();
            check(&key, algorithm, signature.as_ref());
        }
        assert_eq!(PublicKey::elliptic(Curve::P256, &[1; 33], &[1]), None);
        let short = PublicKey::elliptic(Curve::P256, &[1; 31], &[2; 32]).unwrap();
        let padded = PublicKey::elliptic(Curve::P256, &[&[0][..], &[1; 31]].concat(), &[2; 32]);
        assert_eq!(Some(short), padded);
    }

    #[test]
    fn edwards_keys_verify_their_signatures_only() {
        let pair = Ed25519KeyPair::generate().unwrap();
        let key = PublicKey::ed25519(pair.public_key().as_ref());
        check(&key, "EdDSA", pair.sign(MESSAGE).as_ref());
        assert!(!PublicKey::ed25519(&[1; 31]).verifies("EdDSA", MESSAGE, &[0; 64]));
    }

    /// An attacker with the public key could use it as the secret of an HMAC.
    #[test]
    fn a_public_key_is_never_the_secret_of_an_hmac() {
        let pair = Ed25519KeyPair::generate().unwrap();
        let public = pair.public_key().as_ref();
        let mac = cairn_digest::hmac_sha256(public, MESSAGE);
        let key = PublicKey::ed25519(public);
        assert!(!key.verifies("HS256", MESSAGE, &mac));
        assert!(!key.verifies("EdDSA", MESSAGE, &mac));
    }
}
