//! The keys of nodes, and the certificate authority (CA) of a cluster.

use std::fmt;

use cairn_model::NodeId;
use cairn_world::Entropy;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ED25519, PublicKeyData, SignatureAlgorithm,
    SigningKey as _, date_time_ymd,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, Der, PrivateKeyDer, PrivatePkcs8KeyDer, TrustAnchor};
use zeroize::Zeroizing;

use super::{ClusterId, IdentityError, Peer, PublicKey, Roles, node_name, role_name};

/// The DER encoding of an Ed25519 PKCS#8 key, up to the 32 bytes of the seed (RFC 8410).
const ED25519_PKCS8: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// The private key of a node, of the cluster's CA or of a site.
pub struct NodeKey {
    pair: KeyPair,
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("NodeKey").field(&self.public()).finish()
    }
}

impl NodeKey {
    /// Generates a key.
    ///
    /// # Errors
    /// [`IdentityError::Key`] if the crypto library rejects it.
    pub fn draw(entropy: &dyn Entropy) -> Result<Self, IdentityError> {
        let mut seed = Zeroizing::new([0; 32]);
        entropy.fill(seed.as_mut_slice());
        Self::from_seed(&seed)
    }

    /// Makes the key of 32 secret bytes.
    ///
    /// # Errors
    /// [`IdentityError::Key`] if the crypto library rejects it.
    pub fn from_seed(seed: &[u8; 32]) -> Result<Self, IdentityError> {
        let der = Zeroizing::new([ED25519_PKCS8.as_slice(), seed].concat());
        Self::of_der(&PrivatePkcs8KeyDer::from(der.as_slice()))
    }

    /// Parses the format of [`NodeKey::to_pem`].
    ///
    /// # Errors
    /// [`IdentityError::Key`].
    pub fn from_pem(pem: &str) -> Result<Self, IdentityError> {
        let der =
            PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| IdentityError::Key)?;
        Self::of_der(&der)
    }

    fn of_der(der: &PrivatePkcs8KeyDer<'_>) -> Result<Self, IdentityError> {
        let pair = KeyPair::from_pkcs8_der_and_sign_algo(der, &PKCS_ED25519)
            .map_err(|_| IdentityError::Key)?;
        if pair.der_bytes().len() != 32 {
            return Err(IdentityError::Key);
        }
        Ok(Self { pair })
    }

    /// Encodes the key as PKCS#8 in PEM. The file must only be readable by its owner.
    #[must_use]
    pub fn to_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.pair.serialize_pem())
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        let mut key = [0; 32];
        // The length was checked when the key was read.
        if self.pair.der_bytes().len() == key.len() {
            key.copy_from_slice(self.pair.der_bytes());
        }
        PublicKey(key)
    }

    /// Signs a message with Ed25519, for [`PublicKey::verifies`].
    ///
    /// # Errors
    /// [`IdentityError::Key`].
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, IdentityError> {
        self.pair.sign(message).map_err(|_| IdentityError::Key)
    }

    /// The input for deriving other secrets of this node.
    pub(crate) fn secret(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.pair.serialize_der())
    }

    pub(crate) fn to_der(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.pair.serialize_der()))
    }
}

/// A certificate in PEM and DER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    pem: String,
    der: CertificateDer<'static>,
}

impl Certificate {
    /// Parses a certificate in PEM.
    ///
    /// # Errors
    /// [`IdentityError::Certificate`].
    pub fn from_pem(pem: &str) -> Result<Self, IdentityError> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes())
            .map_err(|error| IdentityError::Certificate(error.to_string()))?;
        let pem = pem.to_owned();
        Ok(Self { pem, der })
    }

    /// The certificate in PEM.
    #[must_use]
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// The certificate in DER.
    #[must_use]
    pub fn der(&self) -> &CertificateDer<'static> {
        &self.der
    }

    /// Reads the identity of the certificate's owner.
    ///
    /// # Errors
    /// See [`Peer::of_certificate`].
    pub fn owner(&self) -> Result<Peer, IdentityError> {
        Peer::of_certificate(&self.der)
    }
}

/// The CA of a cluster. Its key signs the certificates of all members.
#[derive(Debug)]
pub struct ClusterCa {
    cluster: ClusterId,
    key: NodeKey,
    certificate: Certificate,
}

impl ClusterCa {
    /// Creates the CA of `cluster` with this key. The same arguments always give an equivalent CA:
    /// its new certificate verifies the same members as the earlier ones.
    ///
    /// # Errors
    /// [`IdentityError::Mismatch`] if the crypto library cannot sign the certificate.
    pub fn new(cluster: ClusterId, key: NodeKey) -> Result<Self, IdentityError> {
        let made = params(cluster).self_signed(&key.pair).map_err(unsigned)?;
        let certificate = Certificate {
            pem: made.pem(),
            der: made.der().clone(),
        };
        Ok(Self {
            cluster,
            key,
            certificate,
        })
    }

    /// The CA's certificate, against which members verify each other.
    #[must_use]
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// The CA's private key.
    #[must_use]
    pub fn key(&self) -> &NodeKey {
        &self.key
    }

    /// Issues a certificate for a node that has proven possession of the private key.
    ///
    /// # Errors
    /// See [`ClusterCa::new`].
    pub fn issue(
        &self,
        node: NodeId,
        key: PublicKey,
        roles: Roles,
    ) -> Result<Certificate, IdentityError> {
        let mut names = vec![node_name(node, self.cluster)];
        names.extend(roles.each().map(|role| role_name(role, self.cluster)));
        let mut leaf = CertificateParams::new(names).map_err(unsigned)?;
        endless(&mut leaf);
        leaf.distinguished_name = called(&format!("Cairn node {:016x}", node.0));
        leaf.is_ca = IsCa::ExplicitNoCa;
        leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        leaf.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let issuer = Issuer::new(params(self.cluster), &self.key.pair);
        let made = leaf.signed_by(&Subject(key), &issuer).map_err(unsigned)?;
        Ok(Certificate {
            pem: made.pem(),
            der: made.der().clone(),
        })
    }
}

fn unsigned(error: rcgen::Error) -> IdentityError {
    IdentityError::Mismatch(error.to_string())
}

/// Builds a trust anchor for the CA of `cluster` from its public key alone. This keeps join tokens
/// short, and it works because the CA certificate can be regenerated at any time.
pub(crate) fn anchor(cluster: ClusterId, key: PublicKey) -> TrustAnchor<'static> {
    /// DER: a set with one sequence of object id 2.5.4.3 (common name) and a UTF-8 string of 46
    /// bytes.
    const NAME: [u8; 11] = [
        0x31, 0x37, 0x30, 0x35, 0x06, 0x03, 0x55, 0x04, 0x03, 0x0c, 0x2e,
    ];
    /// A SubjectPublicKeyInfo without its outer header: Ed25519 and a bit string of 32 bytes.
    const SPKI: [u8; 10] = [0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];
    let subject = [NAME.as_slice(), authority_name(cluster).as_bytes()].concat();
    let spki = [SPKI.as_slice(), &key.0].concat();
    TrustAnchor {
        subject: Der::from(subject),
        subject_public_key_info: Der::from(spki),
        name_constraints: None,
    }
}

fn authority_name(cluster: ClusterId) -> String {
    format!("Cairn cluster {cluster}")
}

fn params(cluster: ClusterId) -> CertificateParams {
    let mut params = CertificateParams::default();
    endless(&mut params);
    params.distinguished_name = called(&authority_name(cluster));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// Makes a certificate valid without an end. RFC 5280, section 4.1.2.5, defines the second date as
/// "no expiration".
fn endless(params: &mut CertificateParams) {
    params.not_before = date_time_ymd(2_000, 1, 1);
    params.not_after = date_time_ymd(9_999, 12, 31);
}

fn called(name: &str) -> DistinguishedName {
    let mut called = DistinguishedName::new();
    called.push(DnType::CommonName, name);
    called
}

/// A public key to be certified, without its private key.
struct Subject(PublicKey);

impl PublicKeyData for Subject {
    fn der_bytes(&self) -> &[u8] {
        &self.0.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ED25519
    }
}
