//! `TLS_AES_128_GCM_SHA256` for rustls, without a copy of the content that is sent.
//!
//! rustls copies the content of each record into a new buffer and encrypts it there. The copy waits for
//! memory, whereas aws-lc can read the content while it encrypts. The records are the same.

use std::sync::LazyLock;

use aws_lc_rs::aead::{self, Aad, LessSafeKey, UnboundKey};
use rustls::crypto::CipherSuiteCommon;
use rustls::crypto::aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256;
use rustls::crypto::cipher::{
    AeadKey, Iv, MessageDecrypter, MessageEncrypter, Nonce, OutboundChunks, OutboundOpaqueMessage,
    OutboundPlainMessage, PrefixedPayload, Tls13AeadAlgorithm, UnsupportedOperationError,
    make_tls13_aad,
};
use rustls::{
    ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion, SupportedCipherSuite,
    Tls13CipherSuite,
};

use crate::aes_gcm::TAG_LEN;

/// What follows the content of a record: its type and the authentication tag.
const END_LEN: usize = 1 + TAG_LEN;
/// The buffer of a record must be initialized. So few zeros stay in the processor's first cache.
static ZEROS: [u8; 4 << 10] = [0; 4 << 10];

/// The suite of aws-lc with the encrypter of this module.
pub(crate) fn suite() -> Option<SupportedCipherSuite> {
    static ALGORITHM: LazyLock<Option<Algorithm>> =
        LazyLock::new(|| Some(Algorithm(TLS13_AES_128_GCM_SHA256.tls13()?.aead_alg)));
    static SUITE: LazyLock<Option<Tls13CipherSuite>> = LazyLock::new(|| {
        let usual = TLS13_AES_128_GCM_SHA256.tls13()?;
        Some(Tls13CipherSuite {
            common: CipherSuiteCommon { ..usual.common },
            aead_alg: ALGORITHM.as_ref()?,
            ..*usual
        })
    });
    SUITE.as_ref().map(SupportedCipherSuite::Tls13)
}

/// Leaves everything but the encryption to the algorithm of rustls.
struct Algorithm(&'static dyn Tls13AeadAlgorithm);

impl Tls13AeadAlgorithm for Algorithm {
    fn encrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        let key = UnboundKey::new(&aead::AES_128_GCM, key.as_ref());
        let key = key.ok().map(LessSafeKey::new);
        Box::new(Encrypter { key, iv })
    }

    fn decrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        self.0.decrypter(key, iv)
    }

    fn key_len(&self) -> usize {
        self.0.key_len()
    }

    fn extract_keys(
        &self,
        key: AeadKey,
        iv: Iv,
    ) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        self.0.extract_keys(key, iv)
    }
}

struct Encrypter {
    /// `None` if the key has the wrong length. Nothing is sent then.
    key: Option<LessSafeKey>,
    iv: Iv,
}

impl MessageEncrypter for Encrypter {
    fn encrypt(
        &mut self,
        message: OutboundPlainMessage<'_>,
        number: u64,
    ) -> Result<OutboundOpaqueMessage, Error> {
        let key = self.key.as_ref().ok_or(Error::EncryptError)?;
        let len = self.encrypted_payload_len(message.payload.len());
        let nonce = aead::Nonce::assume_unique_for_key(Nonce::new(&self.iv, number).0);
        let header = Aad::from(make_tls13_aad(len));
        let kind = [u8::from(message.typ)];
        let mut record = PrefixedPayload::with_capacity(len);
        let sealed = if let Some(content) = in_one_piece(&message.payload) {
            for begin in (0..len).step_by(ZEROS.len()) {
                record.extend_from_slice(ZEROS.get(..len - begin).unwrap_or(&ZEROS));
            }
            let (text, end) = record.as_mut().split_at_mut(content.len());
            key.seal_out_of_place_scatter(nonce, header, content, text, &kind, end)
        } else {
            record.extend_from_chunks(&message.payload);
            record.extend_from_slice(&kind);
            key.seal_in_place_append_tag(nonce, header, &mut record)
        };
        sealed.map_err(|_| Error::EncryptError)?;
        // RFC 8446, section 5.2: every encrypted record names this type and this version.
        let (kind, version) = (ContentType::ApplicationData, ProtocolVersion::TLSv1_2);
        Ok(OutboundOpaqueMessage::new(kind, version, record))
    }

    fn encrypted_payload_len(&self, content_len: usize) -> usize {
        content_len + END_LEN
    }
}

/// Returns the content of a record, unless it lies in several buffers.
fn in_one_piece<'a>(content: &OutboundChunks<'a>) -> Option<&'a [u8]> {
    let (chunks, mut start) = match *content {
        OutboundChunks::Single(bytes) => return Some(bytes),
        OutboundChunks::Multiple { chunks, start, .. } => (chunks, start),
    };
    for chunk in chunks {
        if start < chunk.len() {
            return chunk.get(start..start + content.len());
        }
        start -= chunk.len();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_records_are_those_of_rustls() {
        let encrypter = |suite: SupportedCipherSuite| {
            let suite = suite.tls13().unwrap();
            let secret = suite.hkdf_provider.extract_from_zero_ikm(None);
            let algorithm = suite.aead_alg;
            let key = rustls::internal::derive_traffic_key(secret.as_ref(), algorithm);
            algorithm.encrypter(key, Iv::from([3; 12]))
        };
        let mut both = [suite().unwrap(), TLS13_AES_128_GCM_SHA256].map(encrypter);
        let bytes: Vec<u8> = (0..30_000_u32).map(|at| (at % 251) as u8).collect();
        let chunks: &[&[u8]] = &[&bytes[..100], &[], &bytes[100..20_000], &bytes[20_000..]];
        let ranges = [
            (0, 0),
            (0, 100),
            (99, 101),
            (100, 16_484),
            (5_000, 9_079),
            (19_000, 30_000),
        ];
        let multiple = ranges.map(|(start, end)| OutboundChunks::Multiple { chunks, start, end });
        let single = [0, 1, 4_096, 16_384].map(|len| OutboundChunks::Single(&bytes[..len]));
        for (number, payload) in (0..).zip(multiple.into_iter().chain(single)) {
            let [ours, theirs] = both.each_mut().map(|encrypter| {
                let message = OutboundPlainMessage {
                    typ: ContentType::Handshake,
                    version: ProtocolVersion::TLSv1_3,
                    payload: payload.clone(),
                };
                encrypter.encrypt(message, number).unwrap().encode()
            });
            assert!(ours == theirs, "{number}");
        }
    }
}
