//! The parameters of a request for a receipt.

use std::time::Duration;

use cairn_model::limits::CHANGES_WAIT_SECS;
use cairn_model::typed;
use cairn_objects::{ObjectKey, VersionId};
use cairn_service::changes::Position;

use crate::ReceiptError;

/// What a caller asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asked {
    /// The bucket. `None` means the log of the cluster.
    pub bucket: Option<String>,
    pub(crate) proof: Proof,
    /// How long to wait for a receipt that is not there yet.
    pub(crate) wait: Duration,
}

/// What a receipt is to prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// The change at a position.
    Change(String),
    /// That a version was written. Without an ID it is the current one.
    Version(ObjectKey, Option<VersionId>),
    /// That a log extends its checkpoint with this size. Without an origin it is the current log.
    Extension(u64, Option<String>),
}

fn invalid<T>(why: impl Into<String>) -> Result<T, ReceiptError> {
    Err(ReceiptError::Invalid(why.into()))
}

fn number(name: &str, text: &str, least: u64, most: u64) -> Result<u64, ReceiptError> {
    match text.parse() {
        Ok(number) if (least..=most).contains(&number) => Ok(number),
        _ => invalid(format!("{name} is a number from {least} to {most}")),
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
        let (mut bucket, mut is_cluster, mut wait) = (None, false, 0);
        let (mut position, mut key, mut version, mut extends, mut log) =
            (None, None, None, None, None);
        for (name, whole) in pairs {
            let value = whole.trim();
            match name {
                "bucket" => bucket = Some(value.to_owned()),
                "cluster" => {
                    is_cluster = value.is_empty() || typed::switch(value).or_else(invalid)?
                }
                "position" => match Position::parse(value) {
                    Some(read) => position = Some(read.to_string()),
                    None => return invalid("a position has 24 hexadecimal digits"),
                },
                "key" => key = Some(ObjectKey::parse(whole.to_owned())?),
                "version" => version = Some(VersionId::parse(value)?),
                "extends" => extends = Some(number(name, value, 1, i64::MAX.cast_unsigned())?),
                "log" => log = Some(value.to_owned()),
                "wait" => wait = number(name, value, 0, CHANGES_WAIT_SECS)?,
                _ if name.to_ascii_lowercase().starts_with("x-amz-") => {}
                _ => return invalid(format!("the parameter {name:.80} is unknown")),
            }
        }
        if bucket.is_some() == is_cluster {
            return invalid("name either a bucket, or cluster=true");
        }
        let proof = match (position, key, version, extends, log) {
            (Some(position), None, None, None, None) => Proof::Change(position),
            (None, Some(key), version, None, None) if !is_cluster => Proof::Version(key, version),
            (None, None, None, Some(size), log) => Proof::Extension(size, log),
            _ => {
                return invalid(
                    "name a position, the key of an object with or without its version, or the size that the log extends",
                );
            }
        };
        let wait = Duration::from_secs(wait);
        Ok(Self {
            bucket,
            proof,
            wait,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str) -> Result<Proof, String> {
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
            Ok(Proof::Change("0a".repeat(12)))
        );
        assert_eq!(
            parse("cluster=true&extends=7&X-Amz-Date=1"),
            Ok(Proof::Extension(7, None))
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
