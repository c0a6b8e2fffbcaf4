//! The crypto provider for all TLS and QUIC connections: aws-lc-rs, with the AES-GCM of ring on
//! processors where that is faster.
//!
//! | processor | AES-GCM of |
//! |---|---|
//! | AVX-512 and VAES (Intel since Ice Lake, AMD since Zen 4) | aws-lc |
//! | VAES without AVX-512 (AMD Zen 3, Intel since Alder Lake) | ring, which takes half the time |
//! | any other | aws-lc |
//!
//! Peers cannot notice the difference.

pub mod aes_gcm;
mod encrypter;
pub mod records;

use rustls::SupportedCipherSuite;
use rustls::crypto::{CryptoProvider, aws_lc_rs, ring};

/// The provider for every TLS and QUIC configuration. Key exchange, signatures and random numbers
/// are always those of aws-lc-rs.
#[must_use]
pub fn provider() -> CryptoProvider {
    let mut provider = aws_lc_rs::default_provider();
    if prefers_ring() {
        take_aes_gcm(&mut provider.cipher_suites, ring::ALL_CIPHER_SUITES);
    } else {
        take_aes_gcm(&mut provider.cipher_suites, encrypter::suite().as_slice());
    }
    provider
}

/// Replaces the AES-GCM suites by the same ones from `theirs`.
fn take_aes_gcm(suites: &mut [SupportedCipherSuite], theirs: &[SupportedCipherSuite]) {
    for suite in suites {
        let name = suite.suite();
        let other = theirs.iter().find(|other| other.suite() == name);
        let is_aes = (name.as_str()).is_some_and(|name| name.contains("_AES_"));
        if let Some(other) = other.filter(|_| is_aes) {
            *suite = *other;
        }
    }
}

/// Whether ring is the faster one for AES-GCM on this processor. aws-lc has AES code for vectors of
/// 512 bits, and ring for vectors of 256 bits.
#[must_use]
#[cfg(target_arch = "x86_64")]
pub fn prefers_ring() -> bool {
    let vectors = is_x86_feature_detected!("avx2")
        && is_x86_feature_detected!("vaes")
        && is_x86_feature_detected!("vpclmulqdq");
    let long = is_x86_feature_detected!("avx512f")
        && is_x86_feature_detected!("avx512bw")
        && is_x86_feature_detected!("avx512dq")
        && is_x86_feature_detected!("avx512vl");
    vectors && !long
}

/// Whether ring is the faster one for AES-GCM on this processor. This was measured on x86-64 only.
#[must_use]
#[cfg(not(target_arch = "x86_64"))]
pub fn prefers_ring() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::quic::{Keys, Version};
    use rustls::{CipherSuite, Side};

    fn names(suites: &[SupportedCipherSuite]) -> Vec<CipherSuite> {
        suites.iter().map(SupportedCipherSuite::suite).collect()
    }

    #[test]
    fn the_same_suites_are_offered_in_the_same_order() {
        let ours = aws_lc_rs::default_provider().cipher_suites;
        assert_eq!(names(&provider().cipher_suites), names(&ours));
        let mut swapped = ours.clone();
        take_aes_gcm(&mut swapped, ring::ALL_CIPHER_SUITES);
        assert_eq!(names(&swapped), names(&ours));
        // The `Debug` output of a suite only contains its name. So the addresses are compared: each
        // library has its own statics.
        let same =
            |(ours, swapped): (&SupportedCipherSuite, &SupportedCipherSuite)| match (ours, swapped)
            {
                (SupportedCipherSuite::Tls12(a), SupportedCipherSuite::Tls12(b)) => {
                    std::ptr::eq(*a, *b)
                }
                (SupportedCipherSuite::Tls13(a), SupportedCipherSuite::Tls13(b)) => {
                    std::ptr::eq(*a, *b)
                }
                _ => false,
            };
        for pair in ours.iter().zip(&swapped) {
            let aes = format!("{:?}", pair.0.suite()).contains("_AES_");
            assert_eq!(same(pair), !aes, "{:?}", pair.0.suite());
        }
    }

    /// Members of a cluster may run on different processors.
    #[test]
    fn both_libraries_open_the_same_bytes() {
        let keys = |suites: &[SupportedCipherSuite], side| {
            let suite = (suites.iter())
                .find(|suite| suite.suite() == CipherSuite::TLS13_AES_128_GCM_SHA256)
                .and_then(SupportedCipherSuite::tls13)
                .unwrap();
            Keys::initial(Version::V1, suite, suite.quic.unwrap(), b"connection", side)
        };
        let aws = keys(aws_lc_rs::ALL_CIPHER_SUITES, Side::Client);
        let ring = keys(ring::ALL_CIPHER_SUITES, Side::Server);
        for len in [0, 1, 15, 16, 1_200, 6_500, 65_000] {
            for (from, to) in [(&aws.local, &ring.remote), (&ring.local, &aws.remote)] {
                let body: Vec<u8> = (0..len).map(|at| (at % 251) as u8).collect();
                let mut packet = body.clone();
                let tag = (from.packet)
                    .encrypt_in_place(7, b"header", &mut packet)
                    .unwrap();
                packet.extend_from_slice(tag.as_ref());
                assert!(len < 15 || packet[..len] != body);
                let opened = to.packet.decrypt_in_place(7, b"header", &mut packet);
                assert_eq!(opened.unwrap(), body);
            }
        }
    }
}
