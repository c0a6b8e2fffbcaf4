//! The parameters of a request for a receipt.

use std::time::Duration;

use cairn_model::limits::CHANGES_WAIT_SECS;
use cairn_model::typed;
use cairn_objects::{ObjectKey, VersionId};
use cairn_service::changes::Position;

use crate::ReceiptError;
use crate::error::invalid;

/// What a caller asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asked {
    /// The bucket. `None` means the log of the cluster.
    pub bucket: Option<String>,
    pub(crate) proof: WantedProof,
    /// How long to wait for a receipt that is not there yet.
    pub(crate) wait: Duration,
}

/// What a receipt is to prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WantedProof {
    /// The change at a position.
    Change(String),
    /// That a version was written. Without an ID it is the current one.
    Version {
        key: ObjectKey,
        id: Option<VersionId>,
    },
    /// That a log extends its checkpoint with this size. Without an origin it is the current log.
    Extension { size: u64, origin: Option<String> },
}

fn number(name: &str, text: &str, least: u64, most: u64) -> Result<u64, ReceiptError> {
    match text.parse() {
        Ok(number) if (least..=most).contains(&number) => Ok(number),
        _ => invalid(format!("{name} is a number from {least} to {most}")),
    }
}

/// The parameters of a query, before it is known whether they fit together.
#[derive(Default)]
struct Parameters {
    bucket: Option<String>,
    is_cluster: bool,
    position: Option<String>,
    key: Option<ObjectKey>,
    version: Option<VersionId>,
    extends: Option<u64>,
    log: Option<String>,
    wait_seconds: u64,
}

impl Parameters {
    fn set(&mut self, name: &str, untrimmed: &str) -> Result<(), ReceiptError> {
        let value = untrimmed.trim();
        match name {
            "bucket" => self.bucket = Some(value.to_owned()),
            "cluster" => {
                self.is_cluster = value.is_empty() || typed::switch(value).or_else(invalid)?;
            }
            "position" => match Position::parse(value) {
                Some(position) => self.position = Some(position.to_string()),
                None => return invalid("a position has 24 hexadecimal digits"),
            },
            "key" => self.key = Some(ObjectKey::parse(untrimmed.to_owned())?),
            "version" => self.version = Some(VersionId::parse(value)?),
            "extends" => self.extends = Some(number(name, value, 1, i64::MAX.cast_unsigned())?),
            "log" => self.log = Some(value.to_owned()),
            "wait" => self.wait_seconds = number(name, value, 0, CHANGES_WAIT_SECS)?,
            _ if name.to_ascii_lowercase().starts_with("x-amz-") => {}
            _ => return invalid(format!("the parameter {name:.80} is unknown")),
        }
        Ok(())
    }

    /// Returns what is to be proven, if the parameters name exactly one thing.
    fn proof(&self) -> Option<WantedProof> {
        let names_change = self.position.is_some();
        let names_version = self.key.is_some() || self.version.is_some();
        let names_extension = self.extends.is_some() || self.log.is_some();
        if names_version {
            if names_change || names_extension || self.is_cluster {
                return None;
            }
            return Some(WantedProof::Version {
                key: self.key.clone()?,
                id: self.version,
            });
        }
        if names_extension {
            if names_change {
                return None;
            }
            return Some(WantedProof::Extension {
                size: self.extends?,
                origin: self.log.clone(),
            });
        }
        self.position.clone().map(WantedProof::Change)
    }
}

impl Asked {
    /// Reads the parameters of a query. Unknown ones are refused, except for those of the signature.
    ///
    /// # Errors
    /// What is wrong with them.
    pub fn parse<'q>(
        pairs: impl Iterator<Item = (&'q str, &'q str)>,
    ) -> Result<Self, ReceiptError> {
        let mut parameters = Parameters::default();
        for (name, value) in pairs {
            parameters.set(name, value)?;
        }
        if parameters.bucket.is_some() == parameters.is_cluster {
            return invalid("name either a bucket, or cluster=true");
        }
        let Some(proof) = parameters.proof() else {
            return invalid(
                "name a position, the key of an object with or without its version, or the size that the log extends",
            );
        };
        Ok(Self {
            bucket: parameters.bucket,
            proof,
            wait: Duration::from_secs(parameters.wait_seconds),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str) -> Result<WantedProof, String> {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        Asked::parse(pairs)
            .map(|asked| asked.proof)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_request_names_one_log_and_one_thing_to_prove() {
        let position = "0A".repeat(12);
        assert_eq!(
            parse(&format!("bucket=b&position= {position} ")),
            Ok(WantedProof::Change("0a".repeat(12)))
        );
        assert_eq!(
            parse("cluster=true&extends=7&X-Amz-Date=1"),
            Ok(WantedProof::Extension {
                size: 7,
                origin: None
            })
        );
        for (query, why) in [
            ("extends=7", "either a bucket"),
            ("bucket=b&cluster=true&extends=7", "either a bucket"),
            ("bucket=b", "name a position"),
            ("bucket=b&key=a&extends=7", "name a position"),
            ("bucket=b&version=null", "name a position"),
            ("cluster=true&key=a", "name a position"),
            ("bucket=b&position=0a", "24 hexadecimal digits"),
            ("bucket=b&extends=0", "from 1"),
            ("bucket=b&key=a&wait=61", "from 0 to 60"),
            ("bucket=b&key=a&versionId=null", "versionId is unknown"),
        ] {
            assert!(parse(query).unwrap_err().contains(why), "{query}");
        }
    }
}
