//! The access logs of a bucket: which bucket gets them, and how the objects there are named.
//!
//! ```text
//!   SimplePrefix         PREFIX 2030-01-31-12-00-05-6C1E0B0D9AF3E7B2
//!   PartitionedPrefix    PREFIX ACCOUNT/REGION/BUCKET/2030/01/31/ 2030-01-31-00-00-00-6C1E0B0D9AF3E7B2
//! ```

use cairn_model::limits::{GRANTS_MAX, LOG_PREFIX_LEN_MAX};
use serde::{Deserialize, Serialize};

use super::{Check, Discarded, malformed};
use crate::Timestamp;
use crate::error::{Code, S3Error};
use crate::names::BucketName;

/// The times that can decide on the partition of a log object.
const EVENT_TIME: &str = "EventTime";
const DELIVERY_TIME: &str = "DeliveryTime";
/// The permissions that a log object can give.
const PERMISSIONS: [&str; 3] = ["FULL_CONTROL", "READ", "WRITE"];

/// The access logs of a bucket. Without a target there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketLogging {
    /// Where the logs go.
    #[serde(
        rename = "LoggingEnabled",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub target: Option<LogTarget>,
}

/// Where the access logs of a bucket go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogTarget {
    /// The name of the target bucket.
    #[serde(rename = "TargetBucket")]
    pub bucket: String,
    #[serde(
        rename = "TargetGrants",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    grants: Option<Grants>,
    #[serde(
        rename = "TargetObjectKeyFormat",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    format: Option<KeyFormat>,
    #[serde(rename = "TargetPrefix")]
    prefix: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Grants {
    #[serde(rename = "Grant", default, skip_serializing_if = "Vec::is_empty")]
    grants: Vec<LogGrant>,
}

/// A permission on the log objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogGrant {
    #[serde(rename = "Grantee")]
    grantee: Grantee,
    /// The permission, for example `READ`.
    #[serde(rename = "Permission")]
    pub permission: String,
}

/// The grantee of a permission. The type tells which of the other fields names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Grantee {
    #[serde(rename = "@type", default, skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    #[serde(rename = "DisplayName", default, skip_serializing)]
    display_name: Discarded,
    #[serde(
        rename = "EmailAddress",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    email: Option<String>,
    #[serde(rename = "ID", default, skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(rename = "URI", default, skip_serializing_if = "Option::is_none")]
    uri: Option<String>,
}

/// How log objects are named. Exactly one field has a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyFormat {
    #[serde(
        rename = "PartitionedPrefix",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    partitioned: Option<Partitioned>,
    #[serde(
        rename = "SimplePrefix",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    simple: Option<Simple>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Simple {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Partitioned {
    /// [`EVENT_TIME`] or [`DELIVERY_TIME`].
    #[serde(
        rename = "PartitionDateSource",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    date: Option<String>,
}

/// What the name of a log object tells besides the prefix.
#[derive(Clone, Copy, Debug)]
pub struct LogObject<'a> {
    /// The number of the account that owns the logged bucket.
    pub account: &'a str,
    /// The region of the logged bucket.
    pub region: &'a str,
    /// The name of the logged bucket.
    pub bucket: &'a str,
    /// A time on the day of the requests.
    pub event: Timestamp,
    /// When the object is written.
    pub delivery: Timestamp,
    /// The part that no other object has.
    pub unique: &'a str,
}

impl Check for BucketLogging {
    fn checked(mut self) -> Result<Self, S3Error> {
        if let Some(target) = &mut self.target {
            target.check()?;
        }
        Ok(self)
    }
}

impl LogTarget {
    fn check(&mut self) -> Result<(), S3Error> {
        self.bucket = self.bucket.trim().to_owned();
        if BucketName::parse(&self.bucket).is_err() {
            let refused = S3Error::new(Code::InvalidTargetBucketForLogging);
            return Err(refused.with("TargetBucket", self.bucket.as_str()));
        }
        if self.prefix.len() > LOG_PREFIX_LEN_MAX {
            let message = format!("The target prefix has more than {LOG_PREFIX_LEN_MAX} bytes.");
            return Err(S3Error::argument("TargetPrefix", "", message));
        }
        if let Some(format) = &mut self.format {
            format.check()?;
        }
        self.grants.take_if(|grants| grants.grants.is_empty());
        let mut grants = self.grants.iter_mut().flat_map(|all| &mut all.grants);
        grants.try_for_each(LogGrant::check)?;
        if self.grants().count() > GRANTS_MAX {
            Err(malformed(format_args!(
                "<TargetGrants> has more than {GRANTS_MAX} permissions"
            )))
        } else {
            Ok(())
        }
    }

    /// Returns the permissions of others on the log objects.
    pub fn grants(&self) -> impl Iterator<Item = &LogGrant> {
        self.grants.iter().flat_map(|all| &all.grants)
    }

    /// Returns the key of a log object.
    #[must_use]
    pub fn key(&self, object: &LogObject<'_>) -> String {
        let prefix = &self.prefix;
        let unique = object.unique;
        let format = self.format.as_ref();
        let Some(partitioned) = format.and_then(|format| format.partitioned.as_ref()) else {
            return format!("{prefix}{}-{unique}", seconds(object.delivery));
        };
        let (day, time) = if partitioned.date.as_deref() == Some(DELIVERY_TIME) {
            (day(object.delivery), seconds(object.delivery))
        } else {
            let day = day(object.event);
            let time = format!("{day}-00-00-00");
            (day, time)
        };
        let LogObject {
            account,
            region,
            bucket,
            ..
        } = object;
        let folder = day.replace('-', "/");
        format!("{prefix}{account}/{region}/{bucket}/{folder}/{time}-{unique}")
    }
}

/// Returns a time as `2030-01-31-12-00-05`.
fn seconds(time: Timestamp) -> String {
    let text = time.to_iso8601();
    let text = text.get(..19).unwrap_or_default();
    text.replace(['T', ':'], "-")
}

/// Returns the date of a time as `2030-01-31`.
fn day(time: Timestamp) -> String {
    let text = time.to_iso8601();
    text.get(..10).unwrap_or_default().to_owned()
}

impl KeyFormat {
    fn check(&mut self) -> Result<(), S3Error> {
        match (&mut self.partitioned, &self.simple) {
            (Some(partitioned), None) => {
                let date = partitioned.date.as_deref().unwrap_or(EVENT_TIME).trim();
                if ![EVENT_TIME, DELIVERY_TIME].contains(&date) {
                    return Err(malformed(format_args!(
                        "<PartitionDateSource> is {date:?}, expected {EVENT_TIME} or {DELIVERY_TIME}"
                    )));
                }
                partitioned.date = Some(date.to_owned());
                Ok(())
            }
            (None, Some(_)) => Ok(()),
            _ => Err(malformed(
                "<TargetObjectKeyFormat> needs either <PartitionedPrefix> or <SimplePrefix>",
            )),
        }
    }
}

impl LogGrant {
    fn check(&mut self) -> Result<(), S3Error> {
        self.permission = self.permission.trim().to_owned();
        if !PERMISSIONS.contains(&self.permission.as_str()) {
            return Err(malformed(format_args!(
                "<Permission> is {:?}, expected one of {}",
                self.permission,
                PERMISSIONS.join(", ")
            )));
        }
        let Grantee {
            kind,
            email,
            id,
            uri,
            ..
        } = &mut self.grantee;
        for text in [&mut *email, &mut *id, &mut *uri].into_iter().flatten() {
            *text = text.trim().to_owned();
        }
        let named = match (id, uri, email) {
            (Some(_), None, None) => "CanonicalUser",
            (None, Some(_), None) => "Group",
            (None, None, Some(_)) => "AmazonCustomerByEmail",
            _ => {
                return Err(malformed(
                    "<Grantee> needs one of <ID>, <URI>, <EmailAddress>",
                ));
            }
        };
        match kind.as_deref().map(str::trim) {
            Some(kind) if kind != named => Err(malformed(format_args!(
                "the type of <Grantee> is {kind}, and its element belongs to {named}"
            ))),
            _ => {
                *kind = Some(named.to_owned());
                Ok(())
            }
        }
    }

    /// Returns the ID of the account that gets the permission, if it is named by its ID.
    #[must_use]
    pub fn id(&self) -> Option<&str> {
        self.grantee.id.as_deref()
    }

    /// Returns the URI of the group that gets the permission.
    #[must_use]
    pub fn uri(&self) -> Option<&str> {
        self.grantee.uri.as_deref()
    }

    /// Returns the email address of the account that gets the permission.
    #[must_use]
    pub fn email(&self) -> Option<&str> {
        self.grantee.email.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::Json;
    use super::super::{Kind, Setting};
    use super::*;

    fn read(target: Value) -> Result<LogTarget, Code> {
        let read = Kind::BucketLogging.read(&Json(json!({ "LoggingEnabled": target })));
        match read.map_err(|refused| refused.code())? {
            Setting::BucketLogging(logging) => Ok(logging.target.unwrap()),
            other => panic!("{other:?}"),
        }
    }

    fn with(name: &str, value: Value) -> Result<LogTarget, Code> {
        let mut target = json!({ "TargetBucket": "logs", "TargetPrefix": "a/" });
        target[name] = value;
        read(target)
    }

    #[test]
    fn the_format_decides_on_the_name() {
        let time = |text| Timestamp::from_iso8601(text).unwrap();
        let object = LogObject {
            account: "000000000003",
            region: "us-east-1",
            bucket: "photos",
            event: time("2030-01-31T23:59:59Z"),
            delivery: time("2030-02-01T00:00:07Z"),
            unique: "FF",
        };
        let place = "a/000000000003/us-east-1/photos";
        for (format, key) in [
            (
                json!({ "SimplePrefix": {} }),
                "a/2030-02-01-00-00-07-FF".to_owned(),
            ),
            (
                json!({ "PartitionedPrefix": {} }),
                format!("{place}/2030/01/31/2030-01-31-00-00-00-FF"),
            ),
            (
                json!({ "PartitionedPrefix": { "PartitionDateSource": "DeliveryTime" } }),
                format!("{place}/2030/02/01/2030-02-01-00-00-07-FF"),
            ),
        ] {
            let target = with("TargetObjectKeyFormat", format).unwrap();
            assert_eq!(target.key(&object), key);
        }
        let plain = with("TargetPrefix", json!("")).unwrap();
        assert_eq!(plain.key(&object), "2030-02-01-00-00-07-FF");
    }

    #[test]
    fn invalid_targets_are_refused() {
        let grant = |grantee: Value, permission: &str| json!({ "Grant": [{ "Grantee": grantee, "Permission": permission }] });
        let both = json!({ "SimplePrefix": {}, "PartitionedPrefix": {} });
        let other_date = json!({ "PartitionedPrefix": { "PartitionDateSource": "Today" } });
        for (name, value, code) in [
            (
                "TargetBucket",
                json!("No"),
                Code::InvalidTargetBucketForLogging,
            ),
            (
                "TargetPrefix",
                json!("a".repeat(LOG_PREFIX_LEN_MAX + 1)),
                Code::InvalidArgument,
            ),
            ("TargetObjectKeyFormat", json!({}), Code::MalformedXML),
            ("TargetObjectKeyFormat", both, Code::MalformedXML),
            ("TargetObjectKeyFormat", other_date, Code::MalformedXML),
            (
                "TargetGrants",
                grant(json!({ "ID": "a" }), "WRITE_ACP"),
                Code::MalformedXML,
            ),
            ("TargetGrants", grant(json!({}), "READ"), Code::MalformedXML),
            (
                "TargetGrants",
                grant(json!({ "@type": "Group", "ID": "a" }), "READ"),
                Code::MalformedXML,
            ),
        ] {
            assert_eq!(with(name, value.clone()), Err(code), "{name} {value}");
        }
        let missing = read(json!({ "TargetBucket": "logs" }));
        assert_eq!(missing, Err(Code::MalformedXML));
        let none = with("TargetGrants", json!({})).unwrap();
        assert_eq!(none.grants().count(), 0);
    }
}
