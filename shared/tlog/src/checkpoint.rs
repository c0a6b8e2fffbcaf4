//! Signed checkpoints (C2SP tlog-checkpoint).

use std::fmt;

use cairn_model::limits::{CHECKPOINT_BODY_LEN_MAX, CHECKPOINT_SIGNATURES_MAX, PROOF_LEN_MAX};

use crate::key::{Signature, Signer, Verifier};
use crate::tree::Hash;
use crate::{Invalid, invalid, require, text};

/// The state of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The name of the log.
    pub origin: String,
    /// The number of its entries.
    pub size: u64,
    /// The root of their tree.
    pub root: Hash,
}

/// A head with signatures, which are not verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    head: Head,
    /// The signed lines. Other logs can have more than those of the head.
    body: String,
    signatures: Vec<Signature>,
}

impl Checkpoint {
    /// Signs the state of the log that has this key.
    #[must_use]
    pub fn sign(log: &Signer, size: u64, root: Hash) -> Self {
        let origin = log.verifier().name().to_owned();
        let body = format!("{origin}\n{size}\n{}\n", text::encode(&root));
        Self {
            head: Head { origin, size, root },
            signatures: vec![log.sign(&body, 0)],
            body,
        }
    }

    /// Reads a checkpoint.
    ///
    /// # Errors
    /// What is wrong with the text.
    pub fn parse(note: &str) -> Result<Self, Invalid> {
        text::check_length(note, PROOF_LEN_MAX, "the checkpoint")?;
        let has_controls = note.contains(|letter| letter < ' ' && letter != '\n');
        require(!has_controls, "the checkpoint contains a control character")?;
        let Some((body, signatures)) = note.split_once("\n\n") else {
            return invalid("the checkpoint lacks the empty line before its signatures");
        };
        text::check_length(body, CHECKPOINT_BODY_LEN_MAX, "the signed text")?;
        let mut lines = body.split('\n');
        let (Some(origin), Some(size), Some(root)) = (lines.next(), lines.next(), lines.next())
        else {
            return invalid("a checkpoint begins with its origin, its size and its root");
        };
        require(!origin.is_empty(), "the checkpoint has no origin")?;
        let head = Head {
            origin: origin.to_owned(),
            size: text::number(size, "the size of the checkpoint")?,
            root: text::decode_hash(root)?,
        };
        let (body, signatures) = (format!("{body}\n"), parse_signatures(signatures)?);
        Ok(Self {
            head,
            body,
            signatures,
        })
    }

    /// Returns what the checkpoint claims.
    #[must_use]
    pub fn head(&self) -> &Head {
        &self.head
    }

    /// Returns the signature of a key, if there is one. A wrong one makes the whole checkpoint invalid.
    pub(crate) fn signature_of(&self, key: &Verifier) -> Result<Option<&Signature>, Invalid> {
        let mut found = None;
        for signature in self.signatures.iter().filter(|one| key.is_named_in(one)) {
            if !key.verifies(&self.head, &self.body, signature) {
                return invalid(format!("the signature of {} is wrong", key.name()));
            }
            found = Some(signature);
        }
        Ok(found)
    }

    /// Returns whether the checkpoint has a valid signature of a key.
    #[must_use]
    pub fn is_signed_by(&self, key: &Verifier) -> bool {
        matches!(self.signature_of(key), Ok(Some(_)))
    }

    /// Takes the signature of a witness from its answer. Returns whether the answer has a valid one.
    pub fn add_answer(&mut self, witness: &Verifier, answer: &str) -> bool {
        let signatures = parse_signatures(answer).unwrap_or_default();
        self.take_signature(witness, &signatures)
    }

    /// Takes the signature of a witness from another copy of this checkpoint. Returns whether that has a valid one.
    pub fn add_from(&mut self, witness: &Verifier, other: &Self) -> bool {
        self.take_signature(witness, &other.signatures)
    }

    fn take_signature(&mut self, key: &Verifier, signatures: &[Signature]) -> bool {
        let is_valid =
            |one: &&Signature| key.is_named_in(one) && key.verifies(&self.head, &self.body, one);
        let found = signatures.iter().find(is_valid).cloned();
        let is_found = found.is_some();
        self.signatures.extend(found);
        is_found
    }

    /// Returns the checkpoint with only the signature of its log and a new one of a witness.
    pub(crate) fn cosigned(&self, log: &Verifier, witness: &Signer, seconds: u64) -> Self {
        let mut cosigned = Self {
            signatures: Vec::new(),
            ..self.clone()
        };
        cosigned.take_signature(log, &self.signatures);
        cosigned.signatures.push(witness.sign(&self.body, seconds));
        cosigned
    }

    pub(crate) fn has_same_body(&self, other: &Self) -> bool {
        self.body == other.body
    }
}

fn parse_signatures(lines: &str) -> Result<Vec<Signature>, Invalid> {
    let Some(lines) = lines.strip_suffix('\n') else {
        return invalid("the last signature does not end with a line break");
    };
    let count = lines.split('\n').count();
    require(
        count <= CHECKPOINT_SIGNATURES_MAX,
        "the checkpoint has too many signatures",
    )?;
    lines.split('\n').map(Signature::parse).collect()
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.body)?;
        self.signatures.iter().try_for_each(|one| one.fmt(f))
    }
}
