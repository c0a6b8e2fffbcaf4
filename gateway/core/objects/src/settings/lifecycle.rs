//! The lifecycle configuration of a bucket, as clients send it.
//!
//! Its rules exist in two forms. The old one has a prefix beside the actions, the newer one a filter. As
//! on AWS, a configuration has rules of one form only.

mod actions;
mod filter;

use std::collections::BTreeSet;

use cairn_model::limits::{LIFECYCLE_ID_LEN_MAX, LIFECYCLE_RULES_MAX};
use serde::{Deserialize, Serialize};

use self::actions::{
    AbortUploads, Expiration, NoncurrentExpiration, NoncurrentTransition, Transition,
};
use self::filter::Filter;
use super::{Check, check_length, malformed};
use crate::error::{Code, S3Error};
use crate::lifecycle::{Action, Rules, Subject};

/// Whether the minimum length of objects that move depends on their new class. AWS calls the other
/// behaviour [`ALL_CLASSES`].
const VARIES: &str = "varies_by_storage_class";
const ALL_CLASSES: &str = "all_storage_classes_128K";

/// The lifecycle rules of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lifecycle {
    #[serde(rename = "Rule", default)]
    rules: Vec<LifecycleRule>,
    /// A header of requests and responses, and no element of the document.
    #[serde(
        rename = "TransitionDefaultMinimumObjectSize",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    minimum: Option<String>,
}

/// A rule: what happens to which objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LifecycleRule {
    #[serde(
        rename = "AbortIncompleteMultipartUpload",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    uploads: Option<AbortUploads>,
    #[serde(
        rename = "Expiration",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    expiration: Option<Expiration>,
    #[serde(rename = "Filter", default, skip_serializing_if = "Option::is_none")]
    filter: Option<Filter>,
    #[serde(rename = "ID", default, skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(
        rename = "NoncurrentVersionExpiration",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    noncurrent_expiration: Option<NoncurrentExpiration>,
    #[serde(
        rename = "NoncurrentVersionTransition",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    noncurrent_transitions: Vec<NoncurrentTransition>,
    #[serde(rename = "Prefix", default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(rename = "Status")]
    status: String,
    #[serde(rename = "Transition", default, skip_serializing_if = "Vec::is_empty")]
    transitions: Vec<Transition>,
}

impl Check for Lifecycle {
    fn checked(mut self) -> Result<Self, S3Error> {
        if self.minimum.is_some() {
            return Err(malformed(
                "unknown element `TransitionDefaultMinimumObjectSize`",
            ));
        }
        match self.rules.len() {
            0 => return Err(malformed("missing element `Rule`")),
            1..=LIFECYCLE_RULES_MAX => {}
            _ => {
                return request(format!(
                    "The number of lifecycle rules must not exceed the allowed limit of {LIFECYCLE_RULES_MAX} rules."
                ));
            }
        }
        for rule in &mut self.rules {
            rule.status = rule.status.trim().to_owned();
            rule.id.take_if(|id| id.trim().is_empty());
            if let Some(expiration) = &mut rule.noncurrent_expiration {
                expiration.complete_days()?;
            }
        }
        self.complete_ids()?;
        self.check_forms()?;
        for rule in &self.rules {
            rule.check()?;
        }
        self.check_overlaps()?;
        check_length("lifecycle", &self)?;
        Ok(self)
    }
}

impl Lifecycle {
    /// Sets which objects are too short to move, unless their rule names another length.
    ///
    /// # Errors
    /// `InvalidRequest` for a value that AWS does not know.
    pub fn set_minimum(&mut self, value: Option<&str>) -> Result<(), S3Error> {
        match value {
            None | Some(ALL_CLASSES) => self.minimum = None,
            Some(VARIES) => self.minimum = Some(VARIES.to_owned()),
            Some(other) => {
                return request(format!(
                    "Invalid TransitionDefaultMinimumObjectSize found: {other}"
                ));
            }
        }
        Ok(())
    }

    /// Returns the value of the header `x-amz-transition-default-minimum-object-size`.
    #[must_use]
    pub fn minimum(&self) -> &str {
        self.minimum.as_deref().unwrap_or(ALL_CLASSES)
    }

    /// Returns the configuration without what is no element of its document.
    #[must_use]
    pub fn document(&self) -> Self {
        let mut document = self.clone();
        document.minimum = None;
        for rule in &mut document.rules {
            if let Some(expiration) = &mut rule.noncurrent_expiration {
                expiration.hide_completed_days();
            }
        }
        document
    }

    /// Returns what the enabled rules do.
    ///
    /// # Errors
    /// The error of an invalid rule, which was not checked before it was stored.
    pub fn rules(&self) -> Result<Rules, S3Error> {
        let mut actions = Vec::new();
        for rule in self.rules.iter().filter(|rule| rule.status == ENABLED) {
            actions.extend(rule.actions()?);
        }
        Ok(Rules {
            actions,
            archives_small: self.minimum.is_some(),
        })
    }

    /// Checks the storage classes to which objects move. `own` are the classes that the cluster defines
    /// itself, to which the rules of AWS do not apply.
    ///
    /// # Errors
    /// `MalformedXML` for a class that does not exist, and `InvalidArgument` for a move that is too early.
    pub fn check_classes(&self, own: &[String]) -> Result<(), S3Error> {
        for rule in &self.rules {
            for transition in &rule.transitions {
                transition.check_class(own)?;
            }
            for transition in &rule.noncurrent_transitions {
                transition.check_class(own)?;
            }
        }
        Ok(())
    }

    /// Checks that the IDs are unique, and gives one to each rule without.
    fn complete_ids(&mut self) -> Result<(), S3Error> {
        let mut ids = BTreeSet::new();
        for id in self.rules.iter().filter_map(|rule| rule.id.as_ref()) {
            if id.chars().count() > LIFECYCLE_ID_LEN_MAX {
                return argument(format!(
                    "ID length should not exceed allowed limit of {LIFECYCLE_ID_LEN_MAX}"
                ));
            }
            if !ids.insert(id.clone()) {
                return argument("Rule ID must be unique. Found same ID for more than one rule");
            }
        }
        let mut free = (1_u32..)
            .map(|number| format!("rule-{number}"))
            .filter(|id| !ids.contains(id));
        let unnamed = self.rules.iter_mut().filter(|rule| rule.id.is_none());
        unnamed.for_each(|rule| rule.id = free.next());
        Ok(())
    }

    /// Checks that all rules have the same form.
    fn check_forms(&self) -> Result<(), S3Error> {
        let mut is_new = None;
        for rule in &self.rules {
            match (&rule.prefix, &rule.filter, is_new) {
                (None, None, _) => return Err(malformed("missing element `Filter`")),
                (Some(_), Some(_), _) | (Some(_), None, Some(true)) => {
                    return request(
                        "Base level prefix cannot be used in Lifecycle V2, prefixes are only supported in the Filter.",
                    );
                }
                (None, Some(_), Some(false)) => {
                    return request("Filter element can only be used in Lifecycle V2.");
                }
                (_, filter, _) => is_new = Some(filter.is_some()),
            }
        }
        Ok(())
    }

    /// Checks that rules of the old form do not do the same to the same objects.
    fn check_overlaps(&self) -> Result<(), S3Error> {
        let mut seen: Vec<(&'static str, &str)> = Vec::new();
        for rule in &self.rules {
            let Some(prefix) = rule.prefix.as_deref() else {
                continue;
            };
            for kind in rule.kinds() {
                let overlaps = |(other, one): &&(&str, &str)| {
                    *other == kind && (one.starts_with(prefix) || prefix.starts_with(*one))
                };
                if let Some((_, other)) = seen.iter().find(overlaps) {
                    return request(format!(
                        "Found overlapping prefixes '{other}' and '{prefix}' for same action type '{kind}'"
                    ));
                }
            }
            seen.extend(rule.kinds().map(|kind| (kind, prefix)));
        }
        Ok(())
    }
}

const ENABLED: &str = "Enabled";
const DISABLED: &str = "Disabled";

impl LifecycleRule {
    /// Returns the kinds of actions that the rule has.
    fn kinds(&self) -> impl Iterator<Item = &'static str> {
        let kinds = [
            ("AbortIncompleteMultipartUpload", self.uploads.is_some()),
            ("Expiration", self.expiration.is_some()),
            (
                "NoncurrentVersionExpiration",
                self.noncurrent_expiration.is_some(),
            ),
            (
                "NoncurrentVersionTransition",
                !self.noncurrent_transitions.is_empty(),
            ),
            ("Transition", !self.transitions.is_empty()),
        ];
        let present = kinds.into_iter().filter(|(_, is_present)| *is_present);
        present.map(|(kind, _)| kind)
    }

    fn check(&self) -> Result<(), S3Error> {
        if ![ENABLED, DISABLED].contains(&self.status.as_str()) {
            let why = format!(
                "<Status> is {:?}, expected Enabled or Disabled",
                self.status
            );
            return Err(malformed(why));
        }
        if self.kinds().next().is_none() {
            return request("At least one action needs to be specified in a rule");
        }
        if let Some(filter) = &self.filter {
            filter.check_use("AbortIncompleteMultipartUpload", self.uploads.is_some())?;
            let marker = self
                .expiration
                .as_ref()
                .is_some_and(Expiration::names_markers);
            filter.check_use("ExpiredObjectDeleteMarker", marker)?;
        }
        let newer = self.noncurrent_expiration.as_ref();
        let keeps_newer = newer.is_some_and(NoncurrentExpiration::keeps_newer)
            || self
                .noncurrent_transitions
                .iter()
                .any(NoncurrentTransition::keeps_newer);
        if self.filter.is_none() && keeps_newer {
            return request("NewerNoncurrentVersions element can only be used in Lifecycle V2.");
        }
        self.actions()?;
        actions::check_order(self)
    }

    /// Returns what the rule does, whether it is enabled or not.
    fn actions(&self) -> Result<Vec<Action>, S3Error> {
        let selected = match &self.filter {
            Some(filter) => filter.read()?,
            None => filter::of_prefix(self.prefix.as_deref().unwrap_or_default())?,
        };
        let mut deeds = Vec::new();
        if let Some(expiration) = &self.expiration {
            deeds.extend(expiration.read()?);
        }
        for transition in &self.transitions {
            deeds.push((Subject::Current, transition.when()?, transition.deed()));
        }
        if let Some(expiration) = &self.noncurrent_expiration {
            deeds.push(expiration.read()?);
        }
        for transition in &self.noncurrent_transitions {
            deeds.push(transition.read()?);
        }
        if let Some(uploads) = &self.uploads {
            deeds.push(uploads.read()?);
        }
        let action = |(on, when, deed)| Action {
            rule: self.id.clone().unwrap_or_default(),
            filter: selected.clone(),
            on,
            when,
            deed,
        };
        Ok(deeds.into_iter().map(action).collect())
    }
}

fn request<T>(message: impl Into<std::borrow::Cow<'static, str>>) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidRequest, message))
}

fn argument<T>(message: impl Into<std::borrow::Cow<'static, str>>) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidArgument, message))
}

#[cfg(test)]
mod tests;
