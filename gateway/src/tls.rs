//! TLS for the S3 port. The certificate can be replaced while connections are open.
//!
//! ```text
//!   PEM ──> Tls::new ──> current configuration <── Tls::replace (an invalid pair changes nothing)
//!                               │
//!   socket ── accept ───────────┘──> a connection keeps the configuration with which it began
//! ```
//!
//! The server supports TLS 1.3 and 1.2 with rustls, and `h2` and `http/1.1` by ALPN. `cairn_tls`
//! selects the ciphers. Only this module of the gateway uses rustls directly.

#[cfg(test)]
pub(crate) mod client;
mod self_signed;
mod x509;

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, RwLock};

use cairn_digest::Sha256;
use cairn_world::{read_lock, write_lock};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ResolvesServerCert;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CipherSuite, ProtocolVersion, ServerConfig, version};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

pub use self_signed::{SelfSigned, self_signed};
pub use x509::ValidityPeriod;

/// The protocols that a client can choose by ALPN.
const H2: &[u8] = b"h2";
const HTTP_1_1: &[u8] = b"http/1.1";

/// The longest record that is sent. rustls copies its content to 5 bytes behind the start of a page, and on AMD Zen 3 such
/// a copy takes up to 13 times as long if its source begins on a page. With the full 16 KiB, every record of a buffer would.
const RECORD_LEN: usize = (16 << 10) - 64;

/// The reason why a certificate and its key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificate file is not PEM or contains no certificate.
    #[error("the certificate cannot be read: {0}")]
    Certificate(String),
    /// The key file is not PEM or contains no unencrypted PKCS#8, SEC1 or PKCS#1 key.
    #[error("the private key cannot be read: {0}")]
    Key(String),
    /// The certificate and the key do not match, or their type is not supported.
    #[error("the certificate and the key cannot be used: {0}")]
    Pair(String),
    /// A self-signed certificate could not be created.
    #[error("the self-signed certificate cannot be created: {0}")]
    Make(String),
}

/// A version of TLS that the server supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2.
    V1_2,
    /// TLS 1.3.
    V1_3,
}

impl TlsVersion {
    /// Reads `1.2` or `1.3`.
    ///
    /// # Errors
    /// Any other text.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text {
            "1.2" => Ok(Self::V1_2),
            "1.3" => Ok(Self::V1_3),
            _ => Err("the supported TLS versions are 1.2 and 1.3".to_owned()),
        }
    }
}

/// The TLS configuration of a port, which applies to new connections.
#[derive(Debug)]
pub struct Tls {
    current: RwLock<Current>,
}

#[derive(Debug)]
struct Current {
    config: Arc<ServerConfig>,
    min_version: TlsVersion,
    certificate: CertificateDer<'static>,
    validity: ValidityPeriod,
}

impl Tls {
    /// Creates a configuration from a certificate chain and its key in PEM. The certificate of the
    /// server comes first in the chain.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn new(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let current = RwLock::new(Current::read(chain, key, TlsVersion::V1_2)?);
        Ok(Self { current })
    }

    /// Replaces the certificate for new connections. Open connections keep the old one.
    ///
    /// # Errors
    /// The errors of [`Tls::new`]. The old certificate then stays in use.
    pub fn replace(&self, chain: &[u8], key: &[u8]) -> Result<(), TlsError> {
        let mut current = write_lock(&self.current);
        *current = Current::read(chain, key, current.min_version)?;
        Ok(())
    }

    /// Refuses older versions for new connections, also after the certificate is replaced.
    ///
    /// # Errors
    /// The configuration cannot be created. The old configuration then stays in use.
    pub fn set_min_version(&self, min_version: TlsVersion) -> Result<(), TlsError> {
        let mut current = write_lock(&self.current);
        let certificate = Arc::clone(&current.config.cert_resolver);
        current.config = Arc::new(config(certificate, min_version)?);
        current.min_version = min_version;
        Ok(())
    }

    /// Returns the SHA-256 of the server's certificate in the format of `openssl x509 -fingerprint
    /// -sha256`.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        fingerprint(&read_lock(&self.current).certificate)
    }

    /// Returns the host names that clients can use, unless the certificate covers `address`.
    #[must_use]
    pub fn names_instead_of(&self, address: IpAddr) -> Option<Vec<String>> {
        cairn_remote::names_instead_of(&read_lock(&self.current).certificate, address)
    }

    /// Returns the time in which clients accept the server's certificate.
    #[must_use]
    pub fn validity(&self) -> ValidityPeriod {
        read_lock(&self.current).validity
    }

    /// Performs the handshake. The caller must set a time limit.
    ///
    /// # Errors
    /// An error of the client or the network.
    pub(crate) async fn accept<S>(&self, socket: S) -> io::Result<Secured<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let config = Arc::clone(&read_lock(&self.current).config);
        let stream = TlsAcceptor::from(config).accept(socket).await?;
        let (_, session) = stream.get_ref();
        let version = match session.protocol_version() {
            Some(ProtocolVersion::TLSv1_3) => Some("1.3"),
            Some(ProtocolVersion::TLSv1_2) => Some("1.2"),
            _ => None,
        };
        let cipher = session.negotiated_cipher_suite();
        Ok(Secured {
            is_h2: session.alpn_protocol() == Some(H2),
            version,
            cipher: cipher.and_then(|cipher| name_of(cipher.suite())),
            stream,
        })
    }
}

/// A socket after the TLS handshake.
#[derive(Debug)]
pub(crate) struct Secured<S> {
    pub(crate) stream: TlsStream<S>,
    /// Whether the client chose HTTP/2 by ALPN. Otherwise the protocol is HTTP/1.1.
    pub(crate) is_h2: bool,
    /// The version of TLS, as `s3:TlsVersion` has it.
    pub(crate) version: Option<&'static str>,
    /// The name of the cipher, as access logs have it.
    pub(crate) cipher: Option<&'static str>,
}

/// Returns the name that OpenSSL has for a cipher.
fn name_of(cipher: CipherSuite) -> Option<&'static str> {
    Some(match cipher {
        CipherSuite::TLS13_AES_128_GCM_SHA256 => "TLS_AES_128_GCM_SHA256",
        CipherSuite::TLS13_AES_256_GCM_SHA384 => "TLS_AES_256_GCM_SHA384",
        CipherSuite::TLS13_CHACHA20_POLY1305_SHA256 => "TLS_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 => "ECDHE-ECDSA-AES128-GCM-SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 => "ECDHE-ECDSA-AES256-GCM-SHA384",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256 => {
            "ECDHE-ECDSA-CHACHA20-POLY1305"
        }
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 => "ECDHE-RSA-AES128-GCM-SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 => "ECDHE-RSA-AES256-GCM-SHA384",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256 => "ECDHE-RSA-CHACHA20-POLY1305",
        _ => return None,
    })
}

impl Current {
    fn read(file: &[u8], key: &[u8], min_version: TlsVersion) -> Result<Self, TlsError> {
        let unreadable = |why: &str| TlsError::Certificate(why.to_owned());
        let chain = CertificateDer::pem_slice_iter(file)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| unreadable(damage(&error)))?;
        let own = chain.first();
        let own = own.ok_or_else(|| {
            unreadable("the file contains no certificate: it needs a block BEGIN CERTIFICATE, not a key, a request (CSR) or PKCS#7")
        })?;
        if x509::is_version_1(own) {
            return Err(unreadable(
                "it has X.509 version 1, which cannot name hosts: issue it again as version 3, with the extension subjectAltName",
            ));
        }
        let key = PrivateKeyDer::from_pem_slice(key)
            .map_err(|error| TlsError::Key(damage(&error).to_owned()))?;
        let damaged = || TlsError::Pair("the certificate is damaged, or is not X.509".to_owned());
        let validity = x509::validity(own).ok_or_else(damaged)?;
        check_pair(&chain, &key)?;
        let own = own.clone();
        let pair = CertifiedKey::from_der(chain, key, &provider()).map_err(refused)?;
        let certificate = Arc::new(SingleCertAndKey::from(pair));
        Ok(Self {
            certificate: own,
            validity,
            config: Arc::new(config(certificate, min_version)?),
            min_version,
        })
    }
}

/// Describes an error without the text of the file, which may be part of a key.
fn damage(error: &pem::Error) -> &'static str {
    match error {
        pem::Error::NoItemsFound => {
            "the file contains no unencrypted PKCS#8, SEC1 or PKCS#1 key: remove a passphrase with `openssl pkey -in FILE -out key.pem`"
        }
        pem::Error::MissingSectionEnd { .. } => "the file is truncated",
        pem::Error::IllegalSectionStart { .. } => {
            "the file is not PEM: -----BEGIN ...----- needs a line of its own"
        }
        _ => "the file is not PEM, or has a key with a passphrase",
    }
}

/// Checks that the key belongs to the first certificate.
fn check_pair(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<(), TlsError> {
    let unsupported = "the key is damaged or has an unsupported type: use RSA with 2,048 to 8,192 bits, ECDSA with P-256, P-384 or P-521, or Ed25519";
    let key = provider().key_provider.load_private_key(key.clone_key());
    let key = key.map_err(|_| TlsError::Pair(unsupported.to_owned()))?;
    let mut compared = chain.iter().map(|certificate| {
        CertifiedKey::new(vec![certificate.clone()], Arc::clone(&key)).keys_match()
    });
    let mismatch = rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch);
    if compared.next() != Some(Err(mismatch)) {
        return Ok(());
    }
    let why = if compared.any(|outcome| outcome.is_ok()) {
        "the chain is in the wrong order: put the certificate of the server first, and those of the authorities after it"
    } else {
        "the key does not match: it belongs to no certificate in the file"
    };
    Err(TlsError::Pair(why.to_owned()))
}

fn is_aes_128(cipher: CipherSuite) -> bool {
    (cipher.as_str()).is_some_and(|name| name.contains("_AES_128_"))
}

fn refused(error: rustls::Error) -> TlsError {
    TlsError::Pair(error.to_string())
}

fn config(
    certificate: Arc<dyn ResolvesServerCert>,
    min_version: TlsVersion,
) -> Result<ServerConfig, TlsError> {
    let versions = match min_version {
        TlsVersion::V1_2 => vec![&version::TLS13, &version::TLS12],
        TlsVersion::V1_3 => vec![&version::TLS13],
    };
    let mut provider = cairn_tls::provider();
    (provider.cipher_suites).sort_by_key(|suite| !is_aes_128(suite.suite()));
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&versions)
        .map_err(refused)?
        .with_no_client_auth()
        .with_cert_resolver(certificate);
    config.alpn_protocols = vec![H2.to_vec(), HTTP_1_1.to_vec()];
    // Most clients name AES-256 first, which costs both sides up to 40 % more CPU time than AES-128.
    config.ignore_client_order = true;
    config.max_fragment_size = Some(RECORD_LEN);
    config.ticketer = aws_lc_rs::Ticketer::new().map_err(refused)?;
    Ok(config)
}

/// Returns the cryptography provider for all TLS connections of this process, including those as a
/// client.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(cairn_tls::provider())
}

fn fingerprint(certificate: &[u8]) -> String {
    let digest = Sha256::of(certificate);
    let bytes: Vec<String> = digest.iter().map(|byte| format!("{byte:02X}")).collect();
    bytes.join(":")
}

#[cfg(test)]
mod tests;
