//! TLS between sites. Both ends present a raw public key (RFC 7250), because sites have no common authority. The caller
//! requires the key that it expects, and the called side decides on each request what the caller may do.

use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, NoServerSessionStorage};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme,
};

use super::super::identity::{ED25519_SPKI, NodeKey, PublicKey};
use super::super::tls::provider;

const ALPN: &[u8] = b"cairn-site/1";

/// Reads the key that a peer has presented.
pub(super) fn key_in(presented: &CertificateDer<'_>) -> Option<PublicKey> {
    presented
        .strip_prefix(&ED25519_SPKI)?
        .try_into()
        .ok()
        .map(PublicKey)
}

fn presented(own: &NodeKey) -> Result<Arc<CertifiedKey>, Error> {
    let public = [ED25519_SPKI.as_slice(), &own.public().0].concat();
    let private = provider().key_provider.load_private_key(own.to_der())?;
    Ok(Arc::new(CertifiedKey::new(vec![public.into()], private)))
}

pub(super) fn server(own: &NodeKey) -> Result<QuicServerConfig, Error> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Verifier::of(None))
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(presented(
            own,
        )?)));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config
        .try_into()
        .map_err(|_| Error::General("QUIC lacks its cipher".to_owned()))
}

pub(super) fn client(
    own: &NodeKey,
    expected: Option<PublicKey>,
) -> Result<QuicClientConfig, Error> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Verifier::of(expected))
        .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(presented(
            own,
        )?)));
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = Resumption::disabled();
    config
        .try_into()
        .map_err(|_| Error::General("QUIC lacks its cipher".to_owned()))
}

/// Checks that a peer has the private key for the public one that it presents.
#[derive(Debug)]
struct Verifier {
    expected: Option<PublicKey>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn of(expected: Option<PublicKey>) -> Arc<Self> {
        Arc::new(Self {
            expected,
            algorithms: provider().signature_verification_algorithms,
        })
    }

    fn check_key(&self, presented: &CertificateDer<'_>) -> Result<(), Error> {
        match key_in(presented) {
            Some(key) if self.expected.is_none_or(|expected| expected == key) => Ok(()),
            _ => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }
}

/// The methods that both traits have.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(PeerIncompatible::Tls13RequiredForQuic.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            presented: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = SubjectPublicKeyInfoDer::from(presented.as_ref());
            verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_key(presented)
            .map(|()| ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        presented: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_key(presented)
            .map(|()| ClientCertVerified::assertion())
    }

    signatures!();
}
