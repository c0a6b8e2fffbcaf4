//! Checks replication rules. An element that would have no effect is refused by its name.

use std::borrow::Cow;
use std::collections::BTreeSet;

use cairn_model::limits::{
    DESTINATIONS_MAX, KEY_LEN_MAX, REPLICATION_ID_LEN_MAX, REPLICATION_RULES_MAX,
    TARGET_ARN_LEN_MAX,
};

use super::super::{Check, Tag, check_length, check_tags, malformed};
use super::elements::{DISABLED, Destination, ENABLED, Minutes, is_on};
use super::{DestinationBucket, Replication, ReplicationRule};
use crate::error::{Code, S3Error};
use crate::storage_class;

/// The only threshold that AWS knows.
const MINUTES: &str = "15";

fn request<T>(message: impl Into<Cow<'static, str>>) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidRequest, message))
}

fn trim(text: &mut String) {
    *text = text.trim().to_owned();
}

/// Checks a text that is sent in a header.
fn check_value(element: &str, text: &mut String) -> Result<(), S3Error> {
    trim(text);
    let has_length = (1..=TARGET_ARN_LEN_MAX).contains(&text.len());
    if has_length && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(())
    } else {
        request(format!(
            "{element} must have 1 to {TARGET_ARN_LEN_MAX} characters of ASCII and no blanks."
        ))
    }
}

fn check_status(element: &str, status: &mut String) -> Result<(), S3Error> {
    trim(status);
    match status.as_str() {
        ENABLED | DISABLED => Ok(()),
        _ => Err(malformed(format_args!(
            "the <Status> of <{element}> must be {ENABLED} or {DISABLED}"
        ))),
    }
}

fn check_minutes(element: &str, time: &mut Minutes) -> Result<(), S3Error> {
    trim(&mut time.minutes);
    if time.minutes == MINUTES {
        Ok(())
    } else {
        request(format!("The Minutes of {element} must be {MINUTES}."))
    }
}

impl Check for Replication {
    fn checked(mut self) -> Result<Self, S3Error> {
        trim(&mut self.role);
        if self.role.len() > TARGET_ARN_LEN_MAX {
            return request(format!(
                "The Role has more than {TARGET_ARN_LEN_MAX} bytes."
            ));
        }
        if self.rules.is_empty() {
            return Err(malformed("missing element `Rule`"));
        }
        if self.rules.len() > REPLICATION_RULES_MAX {
            return request(format!(
                "The number of replication rules must not exceed the allowed limit of {REPLICATION_RULES_MAX} rules."
            ));
        }
        self.rules.iter_mut().try_for_each(ReplicationRule::check)?;
        if self.destinations().len() > DESTINATIONS_MAX {
            return request(format!(
                "A bucket can be replicated to at most {DESTINATIONS_MAX} destinations."
            ));
        }
        self.complete_ids()?;
        self.check_priorities()?;
        check_length("replication", &self)?;
        Ok(self)
    }
}

impl Replication {
    /// Checks that the IDs are unique, and gives one to each rule without.
    fn complete_ids(&mut self) -> Result<(), S3Error> {
        let mut ids = BTreeSet::new();
        for id in self.rules.iter().filter_map(|rule| rule.id.as_ref()) {
            if !ids.insert(id.clone()) {
                let message = "Rule Id must be unique";
                return Err(S3Error::argument("ID", id, message));
            }
        }
        let mut free = (1_u32..)
            .map(|number| format!("rule-{number}"))
            .filter(|id| !ids.contains(id));
        let unnamed = self.rules.iter_mut().filter(|rule| rule.id.is_none());
        unnamed.for_each(|rule| rule.id = free.next());
        Ok(())
    }

    /// Checks that the priorities decide between all rules that can fit the same version.
    fn check_priorities(&self) -> Result<(), S3Error> {
        let order = |rule: &'_ ReplicationRule| (rule.arn().to_owned(), rule.priority());
        let mut rules: Vec<_> = self.rules.iter().map(|rule| (order(rule), rule)).collect();
        // A prefix sorts directly before another one that begins with it.
        rules.sort_by(|one, other| (&one.0, one.1.prefix()).cmp(&(&other.0, other.1.prefix())));
        for ((order, one), (next, other)) in rules.iter().zip(rules.iter().skip(1)) {
            if order == next && other.prefix().starts_with(one.prefix()) {
                return request(format!(
                    "Found duplicate priority {} in the rules '{}' and '{}', which have the same destination and \
                     overlapping prefixes.",
                    one.priority(),
                    one.id(),
                    other.id()
                ));
            }
        }
        Ok(())
    }
}

impl ReplicationRule {
    fn check(&mut self) -> Result<(), S3Error> {
        self.id.take_if(|id| id.trim().is_empty());
        let id = self.id();
        if id.chars().count() > REPLICATION_ID_LEN_MAX || id.chars().any(char::is_control) {
            let message = format!(
                "The ID of a rule has at most {REPLICATION_ID_LEN_MAX} characters, and no control characters."
            );
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        if let Some(priority) = &mut self.priority {
            trim(priority);
            if !priority.parse::<i32>().is_ok_and(|number| number >= 0) {
                return request(format!("Priority must be between 0 and {}.", i32::MAX));
            }
        }
        self.check_switches()?;
        self.check_filter()?;
        self.destination.check()?;
        if is_on(self.deletions.as_ref()) {
            let message = "DeleteReplication is not implemented. As on AWS, deletions by version ID are not replicated.";
            return Err(S3Error::because(Code::NotImplemented, message));
        }
        match (self.copies_kms(), self.kms_key()) {
            (true, None) => {
                request("ReplicaKmsKeyID must be specified if SseKmsEncryptedObjects is enabled.")
            }
            (false, Some(_)) => {
                request("ReplicaKmsKeyID has no effect unless SseKmsEncryptedObjects is enabled.")
            }
            _ => Ok(()),
        }
    }

    fn check_switches(&mut self) -> Result<(), S3Error> {
        check_status("Rule", &mut self.status)?;
        let (replicas, kms) = match &mut self.criteria {
            Some(criteria) => (criteria.replicas.as_mut(), criteria.kms.as_mut()),
            None => (None, None),
        };
        for (element, switch) in [
            ("DeleteMarkerReplication", self.markers.as_mut()),
            ("DeleteReplication", self.deletions.as_mut()),
            ("ExistingObjectReplication", self.existing.as_mut()),
            ("ReplicaModifications", replicas),
            ("SseKmsEncryptedObjects", kms),
        ] {
            if let Some(status) = switch.and_then(|switch| switch.status.as_mut()) {
                check_status(element, status)?;
            }
        }
        Ok(())
    }

    fn check_filter(&self) -> Result<(), S3Error> {
        if self.prefix().len() > KEY_LEN_MAX {
            return request(format!("The maximum size of a prefix is {KEY_LEN_MAX}."));
        }
        let Some(filter) = &self.filter else {
            return Ok(());
        };
        if self.prefix.is_some() {
            return Err(malformed("a <Rule> has either <Prefix> or <Filter>"));
        }
        // Clients of MinIO send an empty prefix beside the other elements.
        let has_prefix = filter.prefix.as_ref().is_some_and(|text| !text.is_empty());
        let elements = [has_prefix, filter.tag.is_some(), filter.and.is_some()];
        if elements.into_iter().filter(|is_there| *is_there).count() > 1 {
            return Err(malformed("a <Filter> has one of <Prefix>, <Tag> and <And>"));
        }
        if self.markers.is_none() {
            return request(
                "DeleteMarkerReplication must be specified for this version of Cross Region Replication configuration \
                 schema.",
            );
        }
        let tags: Vec<Tag> = self.tags().cloned().collect();
        if !tags.is_empty() && self.copies_markers() {
            return request(
                "DeleteMarkerReplication is not supported if any Tag filter is specified, because delete markers have \
                 no tags.",
            );
        }
        check_tags(&tags)
    }
}

impl Destination {
    fn check(&mut self) -> Result<(), S3Error> {
        trim(&mut self.bucket);
        if self.bucket.len() > TARGET_ARN_LEN_MAX
            || DestinationBucket::parse(&self.bucket).is_none()
        {
            let message = "Invalid bucket ARN. Write arn:aws:s3:::TARGET/BUCKET, or arn:aws:s3:::BUCKET in this cluster.";
            let shown: String = self.bucket.chars().take(TARGET_ARN_LEN_MAX).collect();
            return Err(S3Error::argument("Bucket", &shown, message));
        }
        if let Some(class) = &mut self.storage_class {
            *class = storage_class::parse(class.trim())?;
        }
        if let Some(account) = &mut self.account {
            check_value("Account", account)?;
        }
        if let Some(key) = self.encryption.as_mut().and_then(|one| one.key.as_mut()) {
            check_value("ReplicaKmsKeyID", key)?;
        }
        if let Some(translation) = &mut self.translation {
            trim(&mut translation.owner);
            if translation.owner != "Destination" {
                return Err(malformed("<Owner> must be Destination"));
            }
            if self.account.is_none() {
                return request(
                    "Account must be specified together with AccessControlTranslation.",
                );
            }
        }
        self.check_times()
    }

    fn check_times(&mut self) -> Result<(), S3Error> {
        let mut has_metrics = false;
        if let Some(metrics) = &mut self.metrics {
            check_status("Metrics", &mut metrics.status)?;
            has_metrics = metrics.status == ENABLED;
            if let Some(threshold) = &mut metrics.threshold {
                check_minutes("EventThreshold", threshold)?;
            }
        }
        let Some(time) = &mut self.time else {
            return Ok(());
        };
        check_status("ReplicationTime", &mut time.status)?;
        check_minutes("ReplicationTime", &mut time.time)?;
        if time.status == ENABLED && !has_metrics {
            request("ReplicationTime has no effect unless Metrics are enabled.")
        } else {
            Ok(())
        }
    }
}
