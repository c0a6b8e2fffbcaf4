//! The objects that a rule selects.
//!
//! AWS accepts one condition in a filter, and several inside of `And`. Other stores also accept several
//! conditions side by side, and so does this one. All of them must hold.

use std::collections::BTreeSet;

use cairn_model::limits::KEY_LEN_MAX;
use serde::{Deserialize, Serialize};

use super::super::tagging::check_tags;
use super::super::{Tag, malformed};
use super::request;
use crate::error::S3Error;
use crate::lifecycle;

/// The greatest length in a filter. AWS calls it 50 TB.
const SIZE_MAX: u64 = 1_099_511_627_776_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Filter {
    #[serde(rename = "And", default, skip_serializing_if = "Option::is_none")]
    and: Option<Conditions>,
    #[serde(
        rename = "ObjectSizeGreaterThan",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    longer_than: Option<String>,
    #[serde(
        rename = "ObjectSizeLessThan",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    shorter_than: Option<String>,
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(rename = "Tag", default, skip_serializing_if = "Option::is_none")]
    tag: Option<Tag>,
}

/// Several conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Conditions {
    #[serde(
        rename = "ObjectSizeGreaterThan",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    longer_than: Option<String>,
    #[serde(
        rename = "ObjectSizeLessThan",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    shorter_than: Option<String>,
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(rename = "Tag", default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<Tag>,
}

impl Conditions {
    fn count(&self) -> usize {
        let single = [&self.longer_than, &self.shorter_than, &self.prefix];
        single.into_iter().flatten().count() + self.tags.len()
    }
}

impl Filter {
    /// Refuses an action that cannot depend on tags or lengths, if the rule has it.
    pub(super) fn check_use(&self, action: &str, is_present: bool) -> Result<(), S3Error> {
        let and = self.and.as_ref();
        let has_tags = self.tag.is_some() || and.is_some_and(|and| !and.tags.is_empty());
        let has_lengths = self.longer_than.is_some()
            || self.shorter_than.is_some()
            || and.is_some_and(|and| and.longer_than.is_some() || and.shorter_than.is_some());
        if is_present && has_tags {
            request(format!("{action} cannot be specified with Tags."))
        } else if is_present && has_lengths {
            request(format!("{action} cannot be specified with Object Size."))
        } else {
            Ok(())
        }
    }

    /// Returns the conditions.
    ///
    /// # Errors
    /// `MalformedXML`, `InvalidRequest` and `InvalidTag`.
    pub(super) fn read(&self) -> Result<lifecycle::Filter, S3Error> {
        let none = Conditions::default();
        let and = self.and.as_ref().unwrap_or(&none);
        if self.and.is_some() && and.count() < 2 {
            return Err(malformed("<And> needs at least two conditions"));
        }
        let longest = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).max();
        let shortest = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).min();
        let longer_than = longest(
            length("ObjectSizeGreaterThan", self.longer_than.as_ref(), 0)?,
            length("ObjectSizeGreaterThan", and.longer_than.as_ref(), 0)?,
        );
        let shorter_than = shortest(
            length("ObjectSizeLessThan", self.shorter_than.as_ref(), 1)?,
            length("ObjectSizeLessThan", and.shorter_than.as_ref(), 1)?,
        );
        if let (Some(longer), Some(shorter)) = (longer_than, shorter_than)
            && longer >= shorter
        {
            return request(
                "'ObjectSizeLessThan' has to be a value greater than 'ObjectSizeGreaterThan'.",
            );
        }
        Ok(lifecycle::Filter {
            tags: tags(self.tag.iter().chain(&and.tags))?,
            longer_than,
            shorter_than,
            ..of_prefix(common(self.prefix.as_deref(), and.prefix.as_deref())?)?
        })
    }
}

/// Returns the filter for all keys that begin with `prefix`.
pub(super) fn of_prefix(prefix: &str) -> Result<lifecycle::Filter, S3Error> {
    if prefix.len() > KEY_LEN_MAX {
        return request(format!("The maximum size of a prefix is {KEY_LEN_MAX}."));
    }
    Ok(lifecycle::Filter {
        prefix: prefix.to_owned(),
        ..lifecycle::Filter::default()
    })
}

/// Returns the prefix of all keys that begin with both prefixes.
fn common<'a>(one: Option<&'a str>, other: Option<&'a str>) -> Result<&'a str, S3Error> {
    let (one, other) = (one.unwrap_or_default(), other.unwrap_or_default());
    if one.starts_with(other) {
        return Ok(one);
    }
    if other.starts_with(one) {
        Ok(other)
    } else {
        request(format!(
            "No key begins with both prefixes of the filter, '{one}' and '{other}'."
        ))
    }
}

fn tags<'a>(tags: impl Iterator<Item = &'a Tag>) -> Result<Vec<Tag>, S3Error> {
    let tags: Vec<Tag> = tags.cloned().collect();
    let keys: BTreeSet<&str> = tags.iter().map(|tag| tag.key.as_str()).collect();
    if keys.len() < tags.len() {
        return request("Duplicate Tag Keys are not allowed.");
    }
    check_tags(&tags)?;
    Ok(tags)
}

fn length(name: &str, text: Option<&String>, least: u64) -> Result<Option<u64>, S3Error> {
    let Some(text) = text else {
        return Ok(None);
    };
    let Ok(length) = text.trim().parse::<i128>() else {
        return Err(malformed(format_args!(
            "<{name}> is {text:?}, expected a number"
        )));
    };
    match u64::try_from(length) {
        Ok(length) if (least..=SIZE_MAX).contains(&length) => Ok(Some(length)),
        _ => request(format!(
            "'{name}' should be between {least} and {SIZE_MAX}."
        )),
    }
}
