//! The keys of logs and witnesses (C2SP signed-note and tlog-cosignature).

use std::fmt;

use cairn_digest::Sha256;
use cairn_keys::{PublicKey, SigningKey};
use cairn_model::limits::LOG_KEY_NAME_LEN_MAX;
use cairn_model::typed;

use crate::{Head, Invalid, invalid, require, text};

/// What [`PublicKey`] calls the algorithm.
const ED25519: &str = "EdDSA";
const ED25519_KEY_LEN: usize = 32;
/// Other witnesses can sign with this algorithm. Its signatures have a type of their own.
const ML_DSA: &str = "ML-DSA-44";
const ML_DSA_TYPE: u8 = 6;
const ML_DSA_KEY_LEN: usize = 1_312;

/// What a key signs. The number is the type of its Ed25519 signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The checkpoints of its own log.
    Log = 1,
    /// The checkpoints of other logs, together with a time.
    Witness = 4,
}

/// A public key with its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verifier {
    name: String,
    purpose: Purpose,
    signature_type: u8,
    public: Vec<u8>,
}

/// A signature line of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Signature {
    name: String,
    id: [u8; 4],
    bytes: Vec<u8>,
}

fn check_name(name: &str) -> Result<(), Invalid> {
    let is_bad = |letter: char| letter.is_whitespace() || letter.is_control() || letter == '+';
    if (1..=LOG_KEY_NAME_LEN_MAX).contains(&name.len()) && !name.contains(is_bad) {
        Ok(())
    } else {
        invalid(format!(
            "the name of a key has 1 to {LOG_KEY_NAME_LEN_MAX} bytes, and neither white space nor a plus sign"
        ))
    }
}

/// Returns what a witness signs.
fn witnessed(body: &str, seconds: u64) -> String {
    format!("cosignature/v1\ntime {seconds}\n{body}")
}

/// Returns what a witness signs with ML-DSA: the whole tree as a subtree. A longer origin than 255 bytes does not fit.
fn witnessed_subtree(witness: &str, head: &Head, time: [u8; 8]) -> Option<Vec<u8>> {
    let mut message = b"subtree/v1\n\0".to_vec();
    message.push(witness.len().try_into().ok()?);
    message.extend(witness.bytes());
    message.extend(time);
    message.push(head.origin.len().try_into().ok()?);
    message.extend(head.origin.bytes());
    message.extend(0_u64.to_be_bytes());
    message.extend(head.size.to_be_bytes());
    message.extend(head.root);
    Some(message)
}

impl Verifier {
    /// Reads a key in the form `NAME+ID+BASE64`.
    ///
    /// # Errors
    /// The text is no such key, or the key has another purpose.
    pub fn parse(text: &str, purpose: Purpose) -> Result<Self, Invalid> {
        let mut parts = typed::unquoted(text).splitn(3, '+');
        let (Some(name), Some(id), Some(key)) = (parts.next(), parts.next(), parts.next()) else {
            return invalid("a key has the form NAME+ID+BASE64");
        };
        check_name(name)?;
        let key = text::decode(key, "the last part of the key")?;
        let known = key
            .split_first()
            .filter(|(first, public)| match public.len() {
                ED25519_KEY_LEN => **first == purpose as u8,
                ML_DSA_KEY_LEN => **first == ML_DSA_TYPE && purpose == Purpose::Witness,
                _ => false,
            });
        let Some((&signature_type, public)) = known else {
            return invalid(match purpose {
                Purpose::Log => "this is not the Ed25519 key of a log",
                Purpose::Witness => "this is not the ML-DSA-44 or Ed25519 key of a witness",
            });
        };
        let name = name.to_owned();
        let key = Self {
            name,
            purpose,
            signature_type,
            public: public.to_vec(),
        };
        let fits = id.eq_ignore_ascii_case(&hex::encode(key.id()));
        require(fits, "the ID in the key does not fit the other parts")?;
        Ok(key)
    }

    /// Returns the name. That of a log is its origin.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns whether the same private key signs for both.
    pub(crate) fn has_same_holder(&self, other: &Self) -> bool {
        self.public == other.public
    }

    fn typed_key(&self) -> Vec<u8> {
        [&[self.signature_type][..], &self.public].concat()
    }

    fn id(&self) -> [u8; 4] {
        let named = [self.name.as_bytes(), b"\n", &self.typed_key()].concat();
        let [a, b, c, d, ..]: [u8; 32] = Sha256::of(named);
        [a, b, c, d]
    }

    pub(crate) fn is_named_in(&self, signature: &Signature) -> bool {
        signature.name == self.name && signature.id == self.id()
    }

    pub(crate) fn verifies(&self, head: &Head, body: &str, signature: &Signature) -> bool {
        let key = PublicKey::ed25519(&self.public);
        match (self.purpose, signature.bytes.split_first_chunk()) {
            (Purpose::Log, _) => key.verifies(ED25519, body.as_bytes(), &signature.bytes),
            (Purpose::Witness, Some((time, bytes))) if self.signature_type == ML_DSA_TYPE => {
                let key = PublicKey::ml_dsa_44(&self.public);
                let message = witnessed_subtree(&self.name, head, *time);
                message.is_some_and(|message| key.verifies(ML_DSA, &message, bytes))
            }
            (Purpose::Witness, Some((time, bytes))) => {
                let message = witnessed(body, u64::from_be_bytes(*time));
                key.verifies(ED25519, message.as_bytes(), bytes)
            }
            (Purpose::Witness, None) => false,
        }
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, key) = (hex::encode(self.id()), text::encode(&self.typed_key()));
        write!(f, "{}+{id}+{key}", self.name)
    }
}

/// A private key.
#[derive(Debug)]
pub struct Signer {
    pair: SigningKey,
    verifier: Verifier,
}

impl Signer {
    /// Derives a key from 32 secret bytes.
    ///
    /// # Errors
    /// A key cannot have this name.
    pub fn new(name: &str, purpose: Purpose, seed: &[u8; 32]) -> Result<Self, Invalid> {
        check_name(name)?;
        let Some(pair) = SigningKey::from_seed(seed) else {
            return invalid("the key cannot be derived");
        };
        let (name, public) = (name.to_owned(), pair.public());
        let verifier = Verifier {
            name,
            purpose,
            signature_type: purpose as u8,
            public: public.to_vec(),
        };
        Ok(Self { pair, verifier })
    }

    /// Returns the public key.
    #[must_use]
    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Signs the body of a checkpoint. Only the signature of a witness contains the time.
    pub(crate) fn sign(&self, body: &str, seconds: u64) -> Signature {
        let bytes = match self.verifier.purpose {
            Purpose::Log => self.pair.sign(body.as_bytes()),
            Purpose::Witness => {
                let signature = self.pair.sign(witnessed(body, seconds).as_bytes());
                [&seconds.to_be_bytes()[..], &signature].concat()
            }
        };
        let (name, id) = (self.verifier.name.clone(), self.verifier.id());
        Signature { name, id, bytes }
    }
}

impl Signature {
    pub(crate) fn parse(line: &str) -> Result<Self, Invalid> {
        let parts = line
            .strip_prefix("— ")
            .and_then(|rest| rest.split_once(' '));
        let Some((name, bytes)) = parts else {
            return invalid("a signature line has the form \"— NAME BASE64\"");
        };
        check_name(name)?;
        let bytes = text::decode(bytes, "a signature")?;
        let Some((id, bytes)) = bytes.split_first_chunk() else {
            return invalid("a signature is too short");
        };
        let (name, id, bytes) = (name.to_owned(), *id, bytes.to_vec());
        Ok(Self { name, id, bytes })
    }

    /// Returns when a witness has signed, in seconds since 1970.
    pub(crate) fn seconds(&self) -> u64 {
        let time = self.bytes.first_chunk();
        time.map_or(0, |time| u64::from_be_bytes(*time))
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = text::encode(&[&self.id[..], &self.bytes].concat());
        writeln!(f, "— {} {bytes}", self.name)
    }
}
