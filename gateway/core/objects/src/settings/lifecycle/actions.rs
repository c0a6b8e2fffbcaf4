//! The actions of a rule, and when they are due.

use serde::{Deserialize, Serialize};

use super::super::malformed;
use super::{LifecycleRule, argument, request};
use crate::Timestamp;
use crate::error::S3Error;
use crate::lifecycle::{Day, Deed, Subject, When};
use crate::storage_class::{self, STANDARD};

/// The classes to which AWS moves objects only after [`INFREQUENT_DAYS`].
const INFREQUENT: [&str; 2] = ["STANDARD_IA", "ONEZONE_IA"];
const INFREQUENT_DAYS: u32 = 30;
/// The stored days of a rule that only counts versions. An older gateway shows such a configuration and applies none of
/// its rules. Without the field it would show no configuration, and a client that adds a rule would replace all others.
const ANY_AGE: &str = "0";

/// What an action applies to, when it is due, and what it does.
pub(super) type Due = (Subject, When, Deed);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Expiration {
    #[serde(rename = "Date", default, skip_serializing_if = "Option::is_none")]
    date: Option<String>,
    #[serde(rename = "Days", default, skip_serializing_if = "Option::is_none")]
    days: Option<String>,
    #[serde(
        rename = "ExpiredObjectDeleteMarker",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    markers: Option<String>,
}

impl Expiration {
    pub(super) fn names_markers(&self) -> bool {
        self.markers.is_some()
    }

    /// An age also applies to delete markers that are left over.
    pub(super) fn read(&self) -> Result<Vec<Due>, S3Error> {
        let marker = |when| (Subject::LoneMarker, when, Deed::Delete);
        let object = |when| (Subject::Current, when, Deed::Delete);
        Ok(match (&self.date, &self.days, &self.markers) {
            (Some(text), None, None) => vec![object(When::Date(date(text)?))],
            (None, Some(text), None) => {
                let when = When::Days(positive("Days", "Expiration", text)?);
                vec![object(when), marker(when)]
            }
            (None, None, Some(text)) => match text.trim().to_ascii_lowercase().as_str() {
                "true" | "1" => vec![marker(When::Days(0))],
                "false" | "0" => Vec::new(),
                _ => return Err(malformed(format_args!("{text:?}, expected true or false"))),
            },
            _ => {
                return Err(malformed(
                    "<Expiration> needs exactly one of <Date>, <Days> and <ExpiredObjectDeleteMarker>",
                ));
            }
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Transition {
    #[serde(rename = "Date", default, skip_serializing_if = "Option::is_none")]
    date: Option<String>,
    #[serde(rename = "Days", default, skip_serializing_if = "Option::is_none")]
    days: Option<String>,
    #[serde(rename = "StorageClass")]
    class: String,
}

impl Transition {
    pub(super) fn when(&self) -> Result<When, S3Error> {
        match (&self.date, &self.days) {
            (Some(text), None) => date(text).map(When::Date),
            (None, Some(text)) => number("Days", text).map(When::Days),
            _ => Err(malformed(
                "<Transition> needs exactly one of <Date> and <Days>",
            )),
        }
    }

    pub(super) fn deed(&self) -> Deed {
        Deed::Move(self.class.trim().to_owned())
    }

    pub(super) fn check_class(&self, own: &[String]) -> Result<(), S3Error> {
        let days = match self.when()? {
            When::Days(days) => Some(days),
            When::Date(_) => None,
        };
        check_class("Days", "Transition", days, self.class.trim(), own)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoncurrentExpiration {
    #[serde(
        rename = "NewerNoncurrentVersions",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    newer: Option<String>,
    /// As in MinIO, clients can leave it out if the rule keeps a number of versions.
    #[serde(
        rename = "NoncurrentDays",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    days: Option<String>,
}

impl NoncurrentExpiration {
    /// Turns the action of a client into the stored one, which always has days.
    pub(super) fn complete_days(&mut self) -> Result<(), S3Error> {
        if let Some(days) = &self.days {
            positive("NoncurrentDays", "NoncurrentVersionExpiration", days)?;
        } else if self.keeps_newer() {
            self.days = Some(ANY_AGE.to_owned());
        }
        Ok(())
    }

    /// Turns the stored action into the one that the client has sent.
    pub(super) fn hide_completed_days(&mut self) {
        self.days.take_if(|days| days == ANY_AGE);
    }

    pub(super) fn keeps_newer(&self) -> bool {
        self.newer.is_some()
    }

    pub(super) fn read(&self) -> Result<Due, S3Error> {
        let name = "NoncurrentVersionExpiration";
        let days = match self.days.as_deref() {
            Some(ANY_AGE) if self.keeps_newer() => 0,
            Some(days) => positive("NoncurrentDays", name, days)?,
            None => {
                return Err(malformed(
                    "<NoncurrentVersionExpiration> needs <NoncurrentDays>, <NewerNoncurrentVersions> or both",
                ));
            }
        };
        let newer = newer_versions(name, self.newer.as_ref())?;
        Ok((Subject::Noncurrent(newer), When::Days(days), Deed::Delete))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NoncurrentTransition {
    #[serde(
        rename = "NewerNoncurrentVersions",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    newer: Option<String>,
    #[serde(rename = "NoncurrentDays")]
    days: String,
    #[serde(rename = "StorageClass")]
    class: String,
}

impl NoncurrentTransition {
    pub(super) fn keeps_newer(&self) -> bool {
        self.newer.is_some()
    }

    pub(super) fn read(&self) -> Result<Due, S3Error> {
        let days = number("NoncurrentDays", &self.days)?;
        let newer = newer_versions("NoncurrentVersionTransition", self.newer.as_ref())?;
        let deed = Deed::Move(self.class.trim().to_owned());
        Ok((Subject::Noncurrent(newer), When::Days(days), deed))
    }

    pub(super) fn check_class(&self, own: &[String]) -> Result<(), S3Error> {
        let days = number("NoncurrentDays", &self.days)?;
        let name = "NoncurrentVersionTransition";
        check_class("NoncurrentDays", name, Some(days), self.class.trim(), own)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AbortUploads {
    #[serde(rename = "DaysAfterInitiation")]
    days: String,
}

impl AbortUploads {
    pub(super) fn read(&self) -> Result<Due, S3Error> {
        let name = "AbortIncompleteMultipartUpload";
        let days = positive("DaysAfterInitiation", name, &self.days)?;
        Ok((Subject::Upload, When::Days(days), Deed::Delete))
    }
}

/// Checks the actions of a rule against each other: different classes, and an expiration after all moves.
pub(super) fn check_order(rule: &LifecycleRule) -> Result<(), S3Error> {
    let filter = || format!("filter '(prefix={})'", prefix_of(rule));
    let actions = rule.actions()?;
    for (kind, subject) in [("Transition", false), ("NoncurrentVersionTransition", true)] {
        let of_kind = |on: Subject| matches!(on, Subject::Noncurrent(_)) == subject;
        let mut moves = Vec::new();
        let mut deletion = None;
        for action in actions.iter().filter(|action| of_kind(action.on)) {
            match &action.deed {
                Deed::Move(class) if moves.iter().any(|(other, _)| *other == class) => {
                    return request(format!(
                        "'StorageClass' must be different for '{kind}' actions in same 'Rule' with {}",
                        filter()
                    ));
                }
                Deed::Move(class) => moves.push((class, action.when)),
                Deed::Delete if action.on == Subject::Current || subject => {
                    deletion = Some(action.when);
                }
                Deed::Delete => {}
            }
        }
        let times = moves.iter().map(|(_, when)| *when);
        let all: Vec<When> = times.clone().chain(deletion).collect();
        let dates = all.iter().filter(|when| matches!(when, When::Date(_)));
        if !moves.is_empty() && ![0, all.len()].contains(&dates.count()) {
            return request(format!(
                "Found mixed 'Date' and 'Days' based Expiration and Transition actions in lifecycle rule for {}",
                filter()
            ));
        }
        if deletion.is_some_and(|end| times.into_iter().any(|when| !is_before(when, end))) {
            return argument(format!(
                "The Expiration action for {} must be later than its '{kind}' actions",
                filter()
            ));
        }
    }
    Ok(())
}

fn is_before(one: When, other: When) -> bool {
    match (one, other) {
        (When::Days(one), When::Days(other)) => one < other,
        (When::Date(one), When::Date(other)) => one < other,
        _ => true,
    }
}

fn prefix_of(rule: &LifecycleRule) -> String {
    let actions = rule.actions().unwrap_or_default();
    let first = actions.into_iter().next();
    first.map(|action| action.filter.prefix).unwrap_or_default()
}

/// Checks a class to which objects move. The rules of AWS apply to its own classes.
fn check_class(
    days_name: &str,
    action: &str,
    days: Option<u32>,
    class: &str,
    own: &[String],
) -> Result<(), S3Error> {
    if own.iter().any(|known| known == class) {
        return Ok(());
    }
    let is_known = storage_class::from_rank_of(STANDARD).any(|known| known == class);
    if !is_known || class == STANDARD {
        let why = format!("<StorageClass> is {class:?}, to which no object can move");
        return Err(malformed(why));
    }
    match days {
        Some(days) if INFREQUENT.contains(&class) && days < INFREQUENT_DAYS => argument(format!(
            "'{days_name}' in {action} action must be greater than or equal to {INFREQUENT_DAYS} for storageClass \
             '{class}'"
        )),
        _ => Ok(()),
    }
}

fn newer_versions(action: &str, text: Option<&String>) -> Result<u32, S3Error> {
    text.map_or(Ok(0), |text| {
        positive("NewerNoncurrentVersions", action, text)
    })
}

fn positive(name: &str, action: &str, text: &str) -> Result<u32, S3Error> {
    match number(name, text)? {
        0 => argument(format!(
            "'{name}' for {action} action must be a positive integer"
        )),
        days => Ok(days),
    }
}

/// Reads a number, which has 31 bits on AWS.
fn number(name: &str, text: &str) -> Result<u32, S3Error> {
    match text.trim().parse::<i32>() {
        Ok(number) => {
            u32::try_from(number).or_else(|_| argument(format!("'{name}' must not be negative")))
        }
        Err(_) => Err(malformed(format_args!(
            "<{name}> is {text:?}, expected a number"
        ))),
    }
}

/// Reads a date: the beginning of a day, with or without the time.
fn date(text: &str) -> Result<Timestamp, S3Error> {
    let text = text.trim();
    let read = Timestamp::from_any_zone(text)
        .or_else(|| Timestamp::from_iso8601(&format!("{text}T00:00:00Z")));
    let Some(date) = read else {
        return Err(malformed(format_args!(
            "<Date> is {text:?}, expected a date"
        )));
    };
    match date.millis() % Day::REAL.millis() {
        0 => Ok(date),
        _ => argument("'Date' must be at midnight GMT"),
    }
}
