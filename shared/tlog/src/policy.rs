//! Policies (C2SP tlog-policy): which logs are known, and which signatures of witnesses a checkpoint needs.

use std::collections::BTreeSet;

use cairn_model::limits::{LOG_POLICY_LEN_MAX, LOG_POLICY_NAMES_MAX};
use cairn_model::typed;

use crate::checkpoint::Checkpoint;
use crate::key::{Purpose, Verifier};
use crate::{Invalid, invalid, require, text};

/// The quorum of a policy that needs no witness.
const NONE: &str = "none";

/// A witness in a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    /// What the policy calls it.
    pub name: String,
    /// Its public key.
    pub key: Verifier,
    /// Where logs submit their checkpoints.
    pub url: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Group {
    name: String,
    needed: usize,
    members: Vec<String>,
}

/// A policy. The default one knows no log and needs no witness.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    logs: Vec<Verifier>,
    witnesses: Vec<Witness>,
    /// The members of a group precede it.
    groups: Vec<Group>,
    quorum: Option<String>,
}

impl Policy {
    /// Reads a policy file.
    ///
    /// # Errors
    /// What is wrong, with the number of the line.
    pub fn parse(file: &str) -> Result<Self, Invalid> {
        let policy = Self::parse_lines(file)?;
        let has_quorum = policy.quorum.is_some();
        require(
            has_quorum,
            "the policy lacks the line \"quorum NAME\" or \"quorum none\"",
        )?;
        Ok(policy)
    }

    /// Reads the logs of a policy file. It needs no quorum.
    ///
    /// # Errors
    /// As [`Policy::parse`].
    pub fn parse_logs(file: &str) -> Result<Vec<Verifier>, Invalid> {
        Ok(Self::parse_lines(file)?.logs)
    }

    fn parse_lines(file: &str) -> Result<Self, Invalid> {
        text::check_length(file, LOG_POLICY_LEN_MAX, "the policy")?;
        let mut policy = Self::default();
        for (number, line) in (1_usize..).zip(file.replace("\r\n", "\n").split(['\n', '\r'])) {
            let words: Vec<&str> = typed::trim(line).split_whitespace().collect();
            if let Some((first, rest)) = words
                .split_first()
                .filter(|(first, _)| !first.starts_with('#'))
            {
                let added = policy.add_line(&first.to_ascii_lowercase(), rest);
                added.map_err(|why| Invalid(format!("line {number}: {why}")))?;
            }
        }
        Ok(policy)
    }

    fn add_line(&mut self, keyword: &str, words: &[&str]) -> Result<(), Invalid> {
        match (keyword, words) {
            ("log", [key] | [key, _]) => {
                let key = Verifier::parse(key, Purpose::Log)?;
                let is_new = !self.logs.iter().any(|log| log.has_same_holder(&key));
                require(is_new, "another log has the same key")?;
                self.logs.push(key);
            }
            ("witness", [name, key, url @ ..]) if url.len() <= 1 => {
                let key = Verifier::parse(key, Purpose::Witness)?;
                let is_new = !self
                    .witnesses
                    .iter()
                    .any(|one| one.key.has_same_holder(&key));
                require(is_new, "another witness has the same key")?;
                let (name, url) = (self.new_name(name)?, url.first().map(ToString::to_string));
                self.witnesses.push(Witness { name, key, url });
            }
            ("group", [name, needed, members @ ..]) => self.add_group(name, needed, members)?,
            ("quorum", [name]) => {
                require(self.quorum.is_none(), "the policy has a quorum already")?;
                self.quorum = Some(if name.eq_ignore_ascii_case(NONE) && !self.defines(name) {
                    NONE.to_owned()
                } else {
                    self.defined_name(name)?
                });
            }
            _ => {
                return invalid(
                    "a line is \"log KEY\", \"witness NAME KEY [URL]\", \"group NAME NUMBER MEMBER...\" or \"quorum NAME\"",
                );
            }
        }
        Ok(())
    }

    fn add_group(&mut self, name: &str, needed: &str, names: &[&str]) -> Result<(), Invalid> {
        let needed = match needed.to_ascii_lowercase().as_str() {
            "all" => names.len(),
            "any" => 1,
            number => number.parse().unwrap_or(0),
        };
        let is_possible = (1..=names.len()).contains(&needed);
        require(
            is_possible,
            "a group needs \"any\", \"all\", or from 1 to all of its members",
        )?;
        let mut members = Vec::new();
        for member in names {
            let member = self.defined_name(member)?;
            let mut others = self
                .groups
                .iter()
                .flat_map(|group| &group.members)
                .chain(&members);
            if others.any(|other| *other == member) {
                return invalid(format!("{member:.80} is a member twice"));
            }
            members.push(member);
        }
        let name = self.new_name(name)?;
        self.groups.push(Group {
            name,
            needed,
            members,
        });
        Ok(())
    }

    fn defines(&self, name: &str) -> bool {
        self.witnesses.iter().any(|one| one.name == name)
            || self.groups.iter().any(|one| one.name == name)
    }

    fn defined_name(&self, name: &str) -> Result<String, Invalid> {
        if self.defines(name) {
            Ok(name.to_owned())
        } else {
            invalid(format!("no earlier line defines {name:.80}"))
        }
    }

    fn new_name(&self, name: &str) -> Result<String, Invalid> {
        if self.witnesses.len() + self.groups.len() >= LOG_POLICY_NAMES_MAX {
            return invalid(format!(
                "a policy has at most {LOG_POLICY_NAMES_MAX} witnesses and groups"
            ));
        }
        if name == NONE || self.defines(name) {
            invalid(format!("the name {name:.80} is taken"))
        } else {
            Ok(name.to_owned())
        }
    }

    /// Adds logs to the known ones.
    #[must_use]
    pub fn with_logs(mut self, logs: impl IntoIterator<Item = Verifier>) -> Self {
        self.logs.extend(logs);
        self
    }

    /// Returns the keys of the logs.
    #[must_use]
    pub fn logs(&self) -> &[Verifier] {
        &self.logs
    }

    /// Returns the witnesses.
    #[must_use]
    pub fn witnesses(&self) -> &[Witness] {
        &self.witnesses
    }

    /// Checks that a known log has signed a checkpoint. Returns the witnesses that have signed it too, with their times
    /// in seconds since 1970.
    ///
    /// # Errors
    /// The log is unknown or has not signed, or a signature of a known key is wrong.
    pub fn signers(&self, checkpoint: &Checkpoint) -> Result<Vec<(&Witness, u64)>, Invalid> {
        let (origin, mut is_signed) = (&checkpoint.head().origin, false);
        for log in self.logs.iter().filter(|log| log.name() == origin) {
            is_signed |= checkpoint.signature_of(log)?.is_some();
        }
        if !is_signed {
            return invalid(format!(
                "no given key of the log {origin} has signed the checkpoint"
            ));
        }
        let mut signers = Vec::new();
        for witness in &self.witnesses {
            let signature = checkpoint.signature_of(&witness.key)?;
            signers.extend(signature.map(|one| (witness, one.seconds())));
        }
        Ok(signers)
    }

    /// As [`Policy::signers`], and checks that the witnesses form the quorum.
    ///
    /// # Errors
    /// Those of [`Policy::signers`], and too few signatures.
    pub fn verify(&self, checkpoint: &Checkpoint) -> Result<Vec<(&Witness, u64)>, Invalid> {
        let signers = self.signers(checkpoint)?;
        let mut agreed: BTreeSet<&str> = signers.iter().map(|(one, _)| one.name.as_str()).collect();
        for group in &self.groups {
            let members = group.members.iter();
            if members.filter(|one| agreed.contains(one.as_str())).count() >= group.needed {
                agreed.insert(&group.name);
            }
        }
        match self.quorum.as_deref() {
            Some(quorum) if quorum != NONE && !agreed.contains(quorum) => {
                let names = self.witnesses.iter().map(|one| one.name.as_str());
                let missing: Vec<&str> = names.filter(|name| !agreed.contains(name)).collect();
                invalid(format!(
                    "too few witnesses have signed the checkpoint; these have not: {}",
                    missing.join(", ")
                ))
            }
            _ => Ok(signers),
        }
    }
}
