//! The event notifications of a bucket: which events of which objects go to which target.
//!
//! ```text
//!   event, key ──> rules, each with events, prefix and suffix ──> at most one rule ──> the ARN of its target
//! ```
//!
//! As on AWS, no two rules can select the same event of the same object.

use std::collections::BTreeSet;

use cairn_model::limits::{
    FILTER_VALUE_LEN_MAX, NOTIFICATION_ID_LEN_MAX, NOTIFICATION_RULES_MAX, TARGET_ARN_LEN_MAX,
};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Check, malformed};
use crate::error::{Code, S3Error};

/// Events of AWS that belong to features that this server does not have.
const OTHER_EVENTS: [&str; 4] = [
    "IntelligentTiering",
    "ObjectRestore:",
    "ReducedRedundancyLostObject",
    "Replication:OperationNotTracked",
];

/// The message of AWS for rules that overlap.
const OVERLAP: &str = "Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules if the \
                       prefixes are overlapping for the same event type.";
/// `mc event add --ignore-existing` reports success if it finds this text, so only an exact repetition of a rule may get it.
const REPETITION: &str = "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or \
                          overlapping combinations of prefixes and suffixes for the same event types.";

/// The maximum number of characters of an event in a message.
const SHOWN_EVENT_LEN_MAX: usize = 100;

/// An event of an object that a target can be notified of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectEvent {
    /// The object was written by a PUT.
    Put,
    /// The object was written by a browser form.
    Post,
    /// The object was written by a copy.
    Copied,
    /// The object was written by a multipart upload.
    UploadCompleted,
    /// The object, or one of its versions, was deleted for good.
    Deleted,
    /// A delete marker became the newest version.
    MarkerCreated,
    /// The object got other tags.
    Tagged,
    /// The object lost its tags.
    Untagged,
    /// The object got another access control list.
    AclPut,
    /// The object got an annotation, or another text for one.
    Annotated,
    /// The object lost an annotation.
    AnnotationDeleted,
    /// A lifecycle rule has deleted a version for good.
    Expired,
    /// A lifecycle rule has hidden the object behind a delete marker.
    ExpiredMarker,
    /// A lifecycle rule has given a version another storage class.
    Moved,
    /// A version could not be replicated.
    ReplicationFailed,
    /// A version has waited for its replication for more than 15 minutes.
    ReplicationDelayed,
    /// Such a version was replicated.
    ReplicatedLate,
}

impl ObjectEvent {
    /// Every event.
    pub const ALL: [Self; 17] = [
        Self::Put,
        Self::Post,
        Self::Copied,
        Self::UploadCompleted,
        Self::Deleted,
        Self::MarkerCreated,
        Self::Tagged,
        Self::Untagged,
        Self::AclPut,
        Self::Annotated,
        Self::AnnotationDeleted,
        Self::Expired,
        Self::ExpiredMarker,
        Self::Moved,
        Self::ReplicationFailed,
        Self::ReplicationDelayed,
        Self::ReplicatedLate,
    ];

    /// Returns the name in messages. Configurations put `s3:` before it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Put => "ObjectCreated:Put",
            Self::Post => "ObjectCreated:Post",
            Self::Copied => "ObjectCreated:Copy",
            Self::UploadCompleted => "ObjectCreated:CompleteMultipartUpload",
            Self::Deleted => "ObjectRemoved:Delete",
            Self::MarkerCreated => "ObjectRemoved:DeleteMarkerCreated",
            Self::Tagged => "ObjectTagging:Put",
            Self::Untagged => "ObjectTagging:Delete",
            Self::AclPut => "ObjectAcl:Put",
            Self::Annotated => "ObjectAnnotation:Put",
            Self::AnnotationDeleted => "ObjectAnnotation:Delete",
            Self::Expired => "LifecycleExpiration:Delete",
            Self::ExpiredMarker => "LifecycleExpiration:DeleteMarkerCreated",
            Self::Moved => "LifecycleTransition",
            Self::ReplicationFailed => "Replication:OperationFailedReplication",
            Self::ReplicationDelayed => "Replication:OperationMissedThreshold",
            Self::ReplicatedLate => "Replication:OperationReplicatedAfterThreshold",
        }
    }

    fn bit(self) -> u32 {
        1 << (self as u32)
    }
}

/// The events that a rule selects. They are parsed once, when the setting is read, and compared with every change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<String>", into = "Vec<String>")]
struct Events {
    /// The names in the configuration.
    names: Vec<String>,
    /// What the names select, as a set of bits.
    selected: u32,
}

impl From<Vec<String>> for Events {
    fn from(names: Vec<String>) -> Self {
        let names: Vec<String> = names.iter().map(|name| name.trim().to_owned()).collect();
        let selected = names.iter().map(|name| events_of(name));
        Self {
            selected: selected.fold(0, |set, more| set | more),
            names,
        }
    }
}

impl From<Events> for Vec<String> {
    fn from(events: Events) -> Self {
        events.names
    }
}

/// Returns the events that a name such as `s3:ObjectCreated:*` selects, as a set of bits.
fn events_of(name: &str) -> u32 {
    let Some(name) = name.strip_prefix("s3:") else {
        return 0;
    };
    let is_selected = |event: &ObjectEvent| match name.strip_suffix('*') {
        Some(group) => group.ends_with(':') && event.name().starts_with(group),
        None => event.name() == name,
    };
    let selected = ObjectEvent::ALL.into_iter().filter(is_selected);
    selected.fold(0, |set, event| set | event.bit())
}

/// Returns a key as it is in messages and in filters of AWS: in the encoding of HTML forms, but with
/// slashes.
#[must_use]
pub fn encoded_key(key: &str) -> String {
    let mut encoded = String::with_capacity(key.len());
    for byte in key.bytes() {
        match byte {
            b' ' => encoded.push('+'),
            b'/' | b'-' | b'_' | b'.' | b'*' => encoded.push(byte.into()),
            _ if byte.is_ascii_alphanumeric() => encoded.push(byte.into()),
            _ => {
                encoded.push('%');
                encoded.push_str(&hex::encode_upper([byte]));
            }
        }
    }
    encoded
}

/// The event notifications of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Notification {
    #[serde(
        rename = "CloudFunctionConfiguration",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    functions: Vec<NotificationRule>,
    #[serde(rename = "EventBridgeConfiguration", default, skip_serializing)]
    event_bridge: EventBridge,
    #[serde(
        rename = "QueueConfiguration",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    queues: Vec<NotificationRule>,
    #[serde(
        rename = "TopicConfiguration",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    topics: Vec<NotificationRule>,
}

/// Whether a client asks for events in EventBridge. It is never stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct EventBridge(bool);

impl<'de> Deserialize<'de> for EventBridge {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self(true))
    }
}

/// A rule: which events go to a target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NotificationRule {
    #[serde(
        rename = "CloudFunction",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    function: Option<String>,
    #[serde(rename = "Event")]
    events: Events,
    #[serde(rename = "Filter", default, skip_serializing_if = "Option::is_none")]
    filter: Option<Filter>,
    #[serde(rename = "Id", default, skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(rename = "Queue", default, skip_serializing_if = "Option::is_none")]
    queue: Option<String>,
    #[serde(rename = "Topic", default, skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Filter {
    #[serde(rename = "S3Key", default)]
    key: KeyFilter,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyFilter {
    #[serde(rename = "FilterRule", default, skip_serializing_if = "Vec::is_empty")]
    rules: Vec<FilterRule>,
}

/// What the keys of a rule have in common.
///
/// Clients of MinIO find their rules only if the names come back in the letter case in which they were sent, while earlier
/// releases compare them with [`PREFIX`] and [`SUFFIX`]. A name in another letter case is therefore stored as one more
/// rule without a value, which selects nothing and which [`Notification::document`] leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FilterRule {
    /// [`PREFIX`] or [`SUFFIX`], or the name as it was sent.
    #[serde(rename = "Name")]
    name: String,
    #[serde(rename = "Value", default)]
    value: String,
}

const PREFIX: &str = "Prefix";
const SUFFIX: &str = "Suffix";

impl Check for Notification {
    fn checked(mut self) -> Result<Self, S3Error> {
        if self.event_bridge.0 {
            return Err(S3Error::not_implemented("EventBridgeConfiguration"));
        }
        let count = self.rules().count();
        if count > NOTIFICATION_RULES_MAX {
            return invalid(format!(
                "{count} notification configurations provided, a bucket can have at most {NOTIFICATION_RULES_MAX}."
            ));
        }
        for (element, rules) in [
            ("CloudFunction", &mut self.functions),
            ("Queue", &mut self.queues),
            ("Topic", &mut self.topics),
        ] {
            rules.iter_mut().try_for_each(|rule| check(rule, element))?;
        }
        self.complete_ids()?;
        self.check_overlaps()?;
        Ok(self)
    }
}

impl KeyFilter {
    /// Returns the rules as they were sent.
    fn as_sent(&self) -> Vec<FilterRule> {
        let is_known = |rule: &&FilterRule| [PREFIX, SUFFIX].contains(&rule.name.as_str());
        let (known, sent): (Vec<_>, Vec<_>) = self.rules.iter().partition(is_known);
        let named = known.into_iter().map(|rule| {
            let mut names = sent.iter().map(|sent| &sent.name);
            let name = names.find(|name| name.eq_ignore_ascii_case(&rule.name));
            FilterRule {
                name: name.unwrap_or(&rule.name).clone(),
                value: rule.value.clone(),
            }
        });
        named.collect()
    }
}

impl Notification {
    /// Returns the configuration as clients see it.
    #[must_use]
    pub fn document(&self) -> Self {
        let mut document = self.clone();
        let lists = [
            &mut document.functions,
            &mut document.queues,
            &mut document.topics,
        ];
        let rules = lists.into_iter().flatten();
        for filter in rules.filter_map(|rule| rule.filter.as_mut()) {
            filter.key.rules = filter.key.as_sent();
        }
        document
    }

    /// Returns all rules.
    pub fn rules(&self) -> impl Iterator<Item = &NotificationRule> {
        self.functions
            .iter()
            .chain(&self.queues)
            .chain(&self.topics)
    }

    /// Returns the rules for whose targets `find` returns an ARN, with this one. Fails for events that this ARN does not allow.
    pub fn with_targets(mut self, find: impl Fn(&str) -> Option<String>) -> Result<Self, S3Error> {
        for rules in [&mut self.functions, &mut self.queues, &mut self.topics] {
            rules.retain_mut(|rule| {
                let targets = [&mut rule.function, &mut rule.queue, &mut rule.topic];
                let mut named = targets.into_iter().flatten();
                let Some((target, found)) = named.find_map(|arn| {
                    let found = find(arn)?;
                    Some((arn, found))
                }) else {
                    return false;
                };
                *target = found;
                true
            });
        }
        self.rules().try_for_each(check_events)?;
        Ok(self)
    }

    /// Returns the rule that selects an event of an object.
    #[must_use]
    pub fn rule_for(&self, event: ObjectEvent, key: &str) -> Option<&NotificationRule> {
        self.rules().find(|rule| rule.selects(event, key))
    }

    /// Checks that the IDs are unique, and gives one to each rule without.
    fn complete_ids(&mut self) -> Result<(), S3Error> {
        let mut ids = BTreeSet::new();
        for id in self.rules().filter_map(|rule| rule.id.as_ref()) {
            if !ids.insert(id.clone()) {
                return invalid(format!("The ID \"{id}\" is not unique."));
            }
        }
        let mut free = (1_u32..)
            .map(|number| format!("rule-{number}"))
            .filter(|id| !ids.contains(id));
        let lists = [&mut self.functions, &mut self.queues, &mut self.topics];
        let unnamed = lists.into_iter().flatten().filter(|rule| rule.id.is_none());
        unnamed.for_each(|rule| rule.id = free.next());
        Ok(())
    }

    fn check_overlaps(&self) -> Result<(), S3Error> {
        let rules: Vec<_> = self.rules().map(Selected::of).collect();
        let mut others = rules.as_slice();
        while let Some((rule, rest)) = others.split_first() {
            others = rest;
            match others.iter().find(|other| rule.overlaps(other)) {
                Some(other) if other == rule => return invalid(format!("{OVERLAP} {REPETITION}")),
                Some(_) => return invalid(OVERLAP),
                None => {}
            }
        }
        Ok(())
    }
}

/// What a rule selects, and for which target.
#[derive(PartialEq, Eq)]
struct Selected<'r> {
    /// `NAME:TYPE`, which all forms of the target's ARN have in common.
    target: &'r str,
    events: u32,
    prefix: &'r str,
    suffix: &'r str,
}

impl<'r> Selected<'r> {
    fn of(rule: &'r NotificationRule) -> Self {
        Self {
            target: rule.target().splitn(5, ':').last().unwrap_or_default(),
            events: rule.events.selected,
            prefix: rule.filter(PREFIX),
            suffix: rule.filter(SUFFIX),
        }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let (prefix, suffix) = (self.prefix, self.suffix);
        let has_common_prefix =
            prefix.starts_with(other.prefix) || other.prefix.starts_with(prefix);
        let has_common_suffix = suffix.ends_with(other.suffix) || other.suffix.ends_with(suffix);
        self.events & other.events != 0 && has_common_prefix && has_common_suffix
    }
}

impl NotificationRule {
    /// Returns whether the rule names its target with MinIO's form of the ARN.
    pub fn has_minio_arn(&self) -> bool {
        self.target().starts_with("arn:minio:")
    }

    /// Returns the ID, which messages contain.
    #[must_use]
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or_default()
    }

    /// Returns the ARN of the target.
    #[must_use]
    pub fn target(&self) -> &str {
        let targets = [&self.function, &self.queue, &self.topic];
        let target = targets.into_iter().flatten().next();
        target.map(String::as_str).unwrap_or_default()
    }

    /// Returns whether the rule selects an event of an object. As on AWS, filters can contain the
    /// [encoded](encoded_key) form of a key.
    #[must_use]
    pub fn selects(&self, event: ObjectEvent, key: &str) -> bool {
        if self.events.selected & event.bit() == 0 {
            return false;
        }
        let (prefix, suffix) = (self.filter(PREFIX), self.filter(SUFFIX));
        let is_within = |key: &str| key.starts_with(prefix) && key.ends_with(suffix);
        let is_encoded = |text: &str| text.contains(['+', '%']);
        is_within(key) || (is_encoded(prefix) || is_encoded(suffix)) && is_within(&encoded_key(key))
    }

    fn filter(&self, name: &str) -> &str {
        let rules = self.filter.iter().flat_map(|filter| &filter.key.rules);
        let mut found = rules.filter(|rule| rule.name == name);
        found.next().map_or("", |rule| &rule.value)
    }
}

/// Checks a rule whose target is in the element `element`.
fn check(rule: &mut NotificationRule, element: &str) -> Result<(), S3Error> {
    let targets = [
        ("CloudFunction", &mut rule.function),
        ("Queue", &mut rule.queue),
        ("Topic", &mut rule.topic),
    ];
    for (name, target) in targets {
        match target {
            Some(arn) if name == element => *arn = arn.trim().to_owned(),
            None if name != element => {}
            Some(_) => return Err(malformed(format_args!("unexpected element `{name}`"))),
            None => return Err(malformed(format_args!("missing element `{name}`"))),
        }
    }
    if rule.target().len() > TARGET_ARN_LEN_MAX {
        return invalid("The ARN is not well formed");
    }
    check_events(rule)?;
    if let Some(id) = &mut rule.id {
        *id = id.trim().to_owned();
        if id.chars().count() > NOTIFICATION_ID_LEN_MAX || id.chars().any(char::is_control) {
            return invalid(format!(
                "The ID of a configuration has at most {NOTIFICATION_ID_LEN_MAX} characters, and no control characters."
            ));
        }
    }
    rule.id.take_if(|id| id.is_empty());
    rule.filter.as_mut().map_or(Ok(()), check_filter)
}

/// `mc event add` also asks for reads by default. Reads cause no events, so its rule needs another event.
fn check_events(rule: &NotificationRule) -> Result<(), S3Error> {
    let tolerates_reads = rule.has_minio_arn() && rule.events.selected != 0;
    let names = rule.events.names.iter();
    names
        .filter(|name| !(tolerates_reads && *name == "s3:ObjectAccessed:*"))
        .try_for_each(|name| check_event(name))
}

fn check_event(name: &str) -> Result<(), S3Error> {
    if events_of(name) != 0 {
        return Ok(());
    }
    let known = name.strip_prefix("s3:");
    if known.is_some_and(|name| OTHER_EVENTS.iter().any(|other| name.starts_with(other))) {
        return Err(S3Error::not_implemented(format!("The event {name}")));
    }
    let shown: String = name.chars().take(SHOWN_EVENT_LEN_MAX).collect();
    let message = format!("The event {shown} is not supported for notifications");
    Err(S3Error::argument("Event", name, message))
}

fn check_filter(filter: &mut Filter) -> Result<(), S3Error> {
    let (mut names, mut sent) = (BTreeSet::new(), Vec::new());
    for rule in &mut filter.key.rules {
        let name = rule.name.trim();
        let mut known = [PREFIX, SUFFIX].into_iter();
        let Some(known) = known.find(|known| known.eq_ignore_ascii_case(name)) else {
            let message = "filter rule name must be either prefix or suffix";
            return Err(S3Error::argument("FilterRule.Name", name, message));
        };
        if !names.insert(known) {
            let name = known.to_lowercase();
            return invalid(format!(
                "Cannot specify more than one {name} rule in a filter."
            ));
        }
        if rule.value.len() > FILTER_VALUE_LEN_MAX {
            return invalid(format!(
                "Size of filter rule value cannot exceed {FILTER_VALUE_LEN_MAX} bytes in UTF-8 representation"
            ));
        }
        if name != known {
            sent.push(FilterRule {
                name: name.to_owned(),
                value: String::new(),
            });
        }
        known.clone_into(&mut rule.name);
    }
    filter.key.rules.extend(sent);
    Ok(())
}

fn invalid<T>(message: impl Into<std::borrow::Cow<'static, str>>) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidArgument, message))
}

#[cfg(test)]
mod tests;
