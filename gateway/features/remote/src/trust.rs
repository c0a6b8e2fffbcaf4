//! Which certificates of other servers are trusted.
//!
//! Public authorities are trusted, as the operating system lists them. If it lists none, as in small
//! container images, the list of Mozilla applies. A provider with a certificate of another authority
//! needs a thumbprint: the SHA-1 of its own certificate, or of an authority in the chain that it presents.
//!
//! `openssl req -x509` creates a certificate that is also that of an authority. The checks of public certificates refuse it
//! as the one of a server. It is accepted with its thumbprint, or if it is itself among the named authorities.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore,
    SignatureScheme,
};
use sha1::{Digest as _, Sha1};

pub(crate) use rustls::pki_types::ServerName;

/// Returns the cryptography provider for connections to other servers.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(cairn_tls::provider())
}

static PUBLIC: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    let listed = rustls_native_certs::load_native_certs();
    roots.add_parsable_certificates(listed.certs);
    if roots.is_empty() {
        roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    }
    Arc::new(roots)
});

/// The certificates that a server may present.
#[derive(Debug)]
pub(crate) enum TrustedCertificates {
    /// Those of public authorities.
    Public,
    /// Also those with one of these thumbprints in their chain.
    Thumbprints(Vec<String>),
    /// See [`config_with_authorities`].
    Authorities(Vec<u8>),
    /// All. This is only for a protocol that has its own TLS inside.
    Any,
}

impl TrustedCertificates {
    /// Says why a handshake has failed, and which thumbprint would help.
    pub(crate) fn explain(&self, error: &std::io::Error) -> String {
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        match (self, cause) {
            (
                Self::Thumbprints(_),
                Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)),
            ) => format!(
                "TLS failed: {error}. Give the thumbprint of the server's own certificate. The thumbprint of a private CA \
                 works only if the server presents the CA's certificate"
            ),
            _ => format!("TLS failed: {error}"),
        }
    }

    pub(crate) fn config(&self) -> Result<ClientConfig, String> {
        match self {
            Self::Public => config_with_authorities(&[]),
            Self::Thumbprints(all) => client_config(all).map_err(|error| error.to_string()),
            Self::Authorities(pem) => config_with_authorities(pem),
            Self::Any => {
                let verifier = Verifier {
                    accepts_any: true,
                    ..Verifier::of(Arc::new(RootCertStore::empty()))
                };
                verifier.into_config().map_err(|error| error.to_string())
            }
        }
    }
}

/// Returns the configuration for a connection to a provider with these thumbprints.
fn client_config(thumbprints: &[String]) -> Result<ClientConfig, Error> {
    let lower = thumbprints.iter().map(|text| text.to_ascii_lowercase());
    let verifier = Verifier {
        thumbprints: lower.collect(),
        ..Verifier::of(Arc::clone(&PUBLIC))
    };
    verifier.into_config()
}

/// Returns the configuration for a connection to a server whose certificate is signed by one of these authorities (PEM).
/// Without any, the public authorities are trusted.
///
/// # Errors
/// What is wrong with the certificates.
pub fn config_with_authorities(pem: &[u8]) -> Result<ClientConfig, String> {
    if pem.is_empty() {
        return client_config(&[]).map_err(|error| error.to_string());
    }
    let named: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let named = named.map_err(|error| error.to_string())?;
    let mut roots = RootCertStore::empty();
    // The lists of operating systems can have ancient certificates that cannot be read.
    roots.add_parsable_certificates(named.iter().cloned());
    if roots.is_empty() {
        return Err("it contains no certificate".to_owned());
    }
    let verifier = Verifier {
        named,
        ..Verifier::of(Arc::new(roots))
    };
    verifier.into_config().map_err(|error| error.to_string())
}

/// Returns the host names of a certificate without its wildcards, unless the certificate covers `address`.
#[must_use]
pub fn names_instead_of(certificate: &CertificateDer<'_>, address: IpAddr) -> Option<Vec<String>> {
    let parsed = webpki::EndEntityCert::try_from(certificate).ok()?;
    let covered = parsed.verify_is_valid_for_subject_name(&ServerName::from(address));
    let names = parsed
        .valid_dns_names()
        .filter(|name| !name.starts_with('*'));
    covered.is_err().then(|| names.map(str::to_owned).collect())
}

/// Verifies certificates with the authorities, and then with the thumbprints.
#[derive(Debug)]
struct Verifier {
    roots: Arc<RootCertStore>,
    /// The certificates of the authorities, if an operator has named them.
    named: Vec<CertificateDer<'static>>,
    thumbprints: Vec<String>,
    accepts_any: bool,
    crypto: Arc<CryptoProvider>,
}

impl Verifier {
    fn of(roots: Arc<RootCertStore>) -> Self {
        Self {
            roots,
            named: Vec::new(),
            thumbprints: Vec::new(),
            accepts_any: false,
            crypto: provider(),
        }
    }

    fn into_config(self) -> Result<ClientConfig, Error> {
        let config = ClientConfig::builder_with_provider(Arc::clone(&self.crypto))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self))
            .with_no_client_auth();
        Ok(config)
    }

    fn verify(
        &self,
        roots: Arc<RootCertStore>,
        chain: (&CertificateDer<'_>, &[CertificateDer<'_>]),
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&self.crypto));
        let verifier = verifier
            .build()
            .map_err(|error| Error::General(error.to_string()))?;
        verifier.verify_server_cert(chain.0, chain.1, name, &[], now)
    }
}

/// Returns whether a certificate was refused because its issuer is unknown, or because it is that of an authority. In both
/// cases, `webpki` has checked its validity before, but not its name.
fn is_cured_by_pinning(error: &Error) -> bool {
    match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => true,
        Error::InvalidCertificate(CertificateError::Other(OtherError(why))) => {
            why.downcast_ref::<webpki::Error>() == Some(&webpki::Error::CaUsedAsEndEntity)
        }
        _ => false,
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_any {
            return Ok(ServerCertVerified::assertion());
        }
        let chain = (end_entity, intermediates);
        let by_roots = self.verify(Arc::clone(&self.roots), chain, server_name, now);
        if by_roots.is_ok() {
            return by_roots;
        }
        let mut pinned = RootCertStore::empty();
        let presented = std::iter::once(end_entity).chain(intermediates);
        let is_pinned = |certificate: &&CertificateDer<'_>| {
            let thumbprint = hex::encode(Sha1::digest(certificate));
            self.thumbprints.contains(&thumbprint) || self.named.contains(certificate)
        };
        if is_pinned(&end_entity) {
            // The rest of the chain does not matter for a pinned certificate.
            let alone = self.verify(Arc::clone(&self.roots), (end_entity, &[]), server_name, now);
            if alone.is_err_and(|error| is_cured_by_pinning(&error)) {
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
                return Ok(ServerCertVerified::assertion());
            }
        }
        pinned.add_parsable_certificates(presented.filter(is_pinned).cloned());
        if pinned.is_empty() {
            return by_roots;
        }
        self.verify(Arc::new(pinned), chain, server_name, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.crypto.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.crypto.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = &self.crypto.signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};

    use super::*;

    const NOW_MS: u64 = 1_795_000_000_000;

    /// Returns whether a server with this name may present a certificate.
    fn is_accepted(certificate: &CertificateDer<'_>, thumbprint: &str, name: &'static str) -> bool {
        let verifier = Verifier {
            thumbprints: vec![thumbprint.to_owned()],
            ..Verifier::of(Arc::clone(&PUBLIC))
        };
        let name = ServerName::try_from(name).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_millis(NOW_MS + 1_000));
        verifier
            .verify_server_cert(certificate, &[], &name, &[], now)
            .is_ok()
    }

    #[test]
    fn a_private_certificate_needs_its_thumbprint_and_its_name() {
        let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        let made = made.cert.der().clone();
        for certificate in [made, of_authority(4_000)] {
            let thumbprint = hex::encode(Sha1::digest(&certificate));
            let is_accepted = |thumbprint: &str, name| is_accepted(&certificate, thumbprint, name);
            assert!(is_accepted(&thumbprint, "localhost"));
            assert!(!is_accepted(&thumbprint, "example.com"));
            assert!(!is_accepted("", "localhost"));
            assert!(!is_accepted(&"0".repeat(40), "localhost"));
        }
        let expired = of_authority(2_000);
        let thumbprint = hex::encode(Sha1::digest(&expired));
        assert!(!is_accepted(&expired, &thumbprint, "localhost"));
    }

    #[test]
    fn a_certificate_of_a_private_authority_is_pinned_itself_or_through_the_presented_authority() {
        // Both certificates get the same subject, as they do if the defaults of a tool are accepted twice.
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let ca = authority.self_signed(&key).unwrap().der().clone();
        let issuer = Issuer::new(authority, key);
        let issue = |year| {
            let mut wanted = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
            wanted.not_after = date_time_ymd(year, 1, 1);
            let made = wanted.signed_by(&KeyPair::generate().unwrap(), &issuer);
            made.unwrap().der().clone()
        };
        let (valid, expired, sibling) = (issue(4_000), issue(2_000), issue(4_000));
        let chain = std::slice::from_ref(&ca);
        let now = UnixTime::since_unix_epoch(Duration::from_millis(NOW_MS));
        for (case, own, presented, pinned, name, is_accepted) in [
            ("own", &valid, &[][..], &valid, "localhost", true),
            ("own with chain", &valid, chain, &valid, "localhost", true),
            ("presented CA", &valid, chain, &ca, "localhost", true),
            ("absent CA", &valid, &[], &ca, "localhost", false),
            ("sibling", &sibling, chain, &valid, "localhost", false),
            (
                "copied",
                &sibling,
                std::slice::from_ref(&valid),
                &valid,
                "localhost",
                false,
            ),
            ("other name", &valid, &[], &valid, "other.test", false),
            ("other name of CA", &valid, chain, &ca, "other.test", false),
            ("expired", &expired, &[], &expired, "localhost", false),
            ("expired of CA", &expired, chain, &ca, "localhost", false),
        ] {
            let verifier = Verifier {
                thumbprints: vec![hex::encode(Sha1::digest(pinned))],
                ..Verifier::of(Arc::clone(&PUBLIC))
            };
            let name = ServerName::try_from(name).unwrap();
            let verified = verifier.verify_server_cert(own, presented, &name, &[], now);
            assert_eq!(verified.is_ok(), is_accepted, "{case}: {verified:?}");
        }
    }

    /// Creates a certificate as `openssl req -x509` does. It is valid until a year.
    fn of_authority(year: i32) -> CertificateDer<'static> {
        let mut wanted = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        wanted.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        wanted.not_after = date_time_ymd(year, 1, 1);
        let key = KeyPair::generate().unwrap();
        wanted.self_signed(&key).unwrap().der().clone()
    }
}
