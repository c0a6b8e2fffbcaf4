//! Evidence that a log has signed two histories.
//!
//! A signed checkpoint determines the hash of all entries up to its size, and a receipt those of some ranges of them. Two
//! such statements contradict each other if they give different hashes for the same range.

use std::fmt;

use cairn_model::limits::PROOF_LEN_MAX;

use crate::checkpoint::Checkpoint;
use crate::policy::{Policy, Witness};
use crate::receipt::Receipt;
use crate::tree::{Hash, Node};
use crate::{Invalid, invalid, require, text};

const FIRST_LINE: &str = "cairn/conflict@v1";

/// What a log has said about its entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement {
    /// A checkpoint alone.
    Checkpoint(Checkpoint),
    /// A receipt.
    Receipt(Receipt),
}

impl Statement {
    /// Reads a receipt or a checkpoint.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        if Receipt::is_in(text) {
            Receipt::parse(text).map(Self::Receipt)
        } else {
            Checkpoint::parse(text).map(Self::Checkpoint)
        }
    }

    /// Returns the checkpoint.
    #[must_use]
    pub fn checkpoint(&self) -> &Checkpoint {
        match self {
            Self::Checkpoint(checkpoint) => checkpoint,
            Self::Receipt(receipt) => receipt.checkpoint(),
        }
    }

    fn nodes(&self) -> Vec<(Node, Hash)> {
        match self {
            Self::Checkpoint(one) => vec![(0..one.head().size, one.head().root)],
            Self::Receipt(receipt) => receipt.nodes(),
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Checkpoint(checkpoint) => checkpoint.fmt(f),
            Self::Receipt(receipt) => receipt.fmt(f),
        }
    }
}

/// Two statements that may contradict each other. Its text can be given to others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence(pub [Statement; 2]);

/// What evidence proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict<'p> {
    /// The log that has signed both histories.
    pub origin: String,
    /// The shortest known range of entries in which they differ.
    pub entries: Node,
    /// The witnesses that have signed both.
    pub witnesses: Vec<&'p Witness>,
}

impl Evidence {
    /// Reads the text of evidence.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(file: &str) -> Result<Self, Invalid> {
        text::check_length(file, 3 * PROOF_LEN_MAX, "the evidence")?;
        let lines: Vec<&str> = file.lines().collect();
        let [FIRST_LINE, one, other] = lines.as_slice() else {
            return invalid(format!("evidence has the line {FIRST_LINE} and two more"));
        };
        let read = |line| {
            Statement::parse(&String::from_utf8_lossy(&text::decode(
                line,
                "a statement",
            )?))
        };
        Ok(Self([read(one)?, read(other)?]))
    }

    /// Returns the conflict between the statements. They need no quorum, because the signature of the log is the proof.
    ///
    /// # Errors
    /// A statement is not signed by a known log, or the two do not contradict each other.
    pub fn verify<'p>(&self, policy: &'p Policy) -> Result<Conflict<'p>, Invalid> {
        let [one, other] = &self.0;
        let signers = policy.signers(one.checkpoint())?;
        let others = policy.signers(other.checkpoint())?;
        let origin = one.checkpoint().head().origin.clone();
        let is_same_log = origin == other.checkpoint().head().origin;
        require(is_same_log, "the two checkpoints belong to different logs")?;
        let known = other.nodes();
        let differs = |(node, hash): &(Node, Hash)| {
            known
                .iter()
                .any(|other| other.0 == *node && other.1 != *hash)
        };
        let different = one
            .nodes()
            .into_iter()
            .filter(differs)
            .map(|(node, _)| node);
        let Some(entries) = different.min_by_key(|node| node.end - node.start) else {
            return invalid("the two show no conflict");
        };
        let witnesses = signers.into_iter().map(|(witness, _)| witness);
        let witnesses =
            witnesses.filter(|witness| others.iter().any(|(other, _)| other == witness));
        let witnesses = witnesses.collect();
        Ok(Conflict {
            origin,
            entries,
            witnesses,
        })
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [one, other] = self
            .0
            .each_ref()
            .map(|one| text::encode(one.to_string().as_bytes()));
        writeln!(f, "{FIRST_LINE}\n{one}\n{other}")
    }
}
