//! The syntax of a declared bucket, which `--buckets`, the bootstrap file, `cairn admin apply` and the Helm chart share.

use cairn_gateway::typed;
use cairn_objects::lock::{DefaultRetention, Period, RetentionMode};
use cairn_objects::settings::{BucketPolicy, Document, Kind, Setting};
use cairn_objects::{Code, S3Error};
use cairn_policy::{Place, Policy};
use cairn_service::buckets::{BucketDeclaration, DeclaredLock};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::anonymous::AnonymousAccess;

/// A bucket as it was typed. Readers of files must refuse duplicate keys, because a [`Value`] keeps only the last one.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketEntry {
    /// The name of the bucket.
    pub name: String,
    owner: Option<String>,
    #[serde(default, deserialize_with = "typed::switch")]
    versioning: Option<bool>,
    /// Whether the bucket has Object Lock.
    #[serde(default, deserialize_with = "typed::switch")]
    pub object_lock: Option<bool>,
    retention: Option<RetentionEntry>,
    anonymous: Option<AnonymousAccess>,
    /// A document, or a string with its JSON.
    policy: Option<Value>,
    cors: Option<Vec<Value>>,
    lifecycle: Option<Vec<Value>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RetentionEntry {
    mode: String,
    days: Option<i64>,
    years: Option<i64>,
}

impl BucketEntry {
    /// Reads the short form `NAME` or `NAME:ACCESS`.
    ///
    /// # Errors
    /// An unknown kind of anonymous access.
    pub fn of_option(text: &str) -> Result<Self, String> {
        let (name, access) = text.split_once(':').unwrap_or((text, ""));
        let access = (!access.is_empty()).then(|| access.to_ascii_lowercase());
        Ok(Self {
            name: name.to_owned(),
            anonymous: serde_json::from_value(json!(access)).map_err(|why| why.to_string())?,
            ..Self::default()
        })
    }

    /// The settings that the entry replaces or removes. The policy comes last, because it may deny the other changes.
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        let has_policy = self.policy.is_some() || self.anonymous.is_some();
        let kinds = [
            self.cors.is_some().then_some(Kind::Cors),
            self.lifecycle.is_some().then_some(Kind::Lifecycle),
            has_policy.then_some(Kind::BucketPolicy),
        ];
        kinds.into_iter().flatten()
    }

    /// Validates the entry with the rules of the server. `stored_policy` is the policy of an existing bucket.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn declaration(&self, stored_policy: Option<&str>) -> Result<BucketDeclaration, String> {
        let mut bucket = BucketDeclaration::from(super::parse_name(&self.name)?);
        let name = bucket.name.as_str();
        let fail = |field: &str, why: &str| format!("bucket {name}: {field}: {why}");
        bucket.owner.clone_from(&self.owner);
        bucket.versioning = self.versioning;
        bucket.object_lock = self.lock().map_err(|why| fail("Object Lock", &why))?;
        for (kind, element, rules) in [
            (Kind::Cors, "CORSRule", &self.cors),
            (Kind::Lifecycle, "Rule", &self.lifecycle),
        ] {
            if rules.as_ref().is_some_and(|rules| !rules.is_empty()) {
                let read = kind.read(&AwsCliJson(json!({ element: rules })));
                bucket.settings.push(read.map_err(|why| {
                    let why = why
                        .message()
                        .trim_start_matches(Code::MalformedXML.message());
                    fail(kind.parameter(), why.trim_start_matches(": "))
                })?);
            }
        }
        let parse = |text: &str| {
            Policy::parse_new(text, Place::Bucket(name))
                .map_err(|why| fail("policy", why.message()))
        };
        let mut policy = match &self.policy {
            Some(Value::String(text)) => {
                Some(text.trim().to_owned()).filter(|text| !text.is_empty())
            }
            Some(document) => Some(document.to_string()),
            None => stored_policy.map(str::to_owned),
        };
        if let Some(access) = self.anonymous {
            policy.as_deref().map(parse).transpose()?;
            let merged = access.merge_into(policy.as_deref(), name);
            policy = merged.map_err(|why| fail("policy", &why.to_string()))?;
        }
        if let Some(text) = policy {
            bucket.is_public = parse(&text)?.is_public();
            bucket
                .settings
                .push(Setting::BucketPolicy(BucketPolicy { text }));
        }
        if bucket.is_public && self.anonymous == Some(AnonymousAccess::None) {
            let why = "it is none, but the bucket policy allows public access. Declare another policy, or an empty string";
            return Err(fail("anonymous", why));
        }
        Ok(bucket)
    }

    fn lock(&self) -> Result<Option<DeclaredLock>, String> {
        match (self.object_lock, &self.retention, self.versioning) {
            (None | Some(false), None, _) => Ok(None),
            (None | Some(false), Some(_), _) => Err("retention needs object_lock".to_owned()),
            (Some(true), _, Some(false)) => Err("it needs versioning".to_owned()),
            (Some(true), retention, None | Some(true)) => Ok(Some(DeclaredLock {
                retention: retention.as_ref().map(RetentionEntry::read).transpose()?,
            })),
        }
    }
}

impl RetentionEntry {
    fn read(&self) -> Result<DefaultRetention, String> {
        let mode = RetentionMode::parse(&self.mode.to_ascii_uppercase());
        let period = match (self.days, self.years) {
            (Some(days), None) => Period::days(days),
            (None, Some(years)) => Period::years(years),
            _ => return Err("retention needs either days or years".to_owned()),
        };
        Ok(DefaultRetention {
            mode: mode.ok_or("the retention mode must be GOVERNANCE or COMPLIANCE")?,
            period: period.map_err(|why| why.message().to_owned())?,
        })
    }
}

/// A setting in the JSON of `aws s3api`.
struct AwsCliJson(Value);

impl Document for AwsCliJson {
    fn read<T: DeserializeOwned>(&self, _root: &str) -> Result<T, S3Error> {
        as_elements(&self.0)
            .and_then(|json| serde_json::from_value(json).map_err(|why| why.to_string()))
            .map_err(|why| S3Error::because(Code::InvalidArgument, why))
    }
}

/// Converts to the form of XML, where all values are text and a list has the singular name of its items.
fn as_elements(json: &Value) -> Result<Value, String> {
    match json {
        // A prefix that a template has left out would make a rule expire the whole bucket.
        Value::Null => Err("a value is null".to_owned()),
        Value::String(_) => Ok(json.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(json.to_string().into()),
        Value::Array(items) => items.iter().map(as_elements).collect(),
        Value::Object(fields) => {
            let mut elements = Map::new();
            for (name, value) in fields {
                let element = match value.as_array() {
                    Some(items) if items.is_empty() => continue,
                    Some(_) => name.strip_suffix('s').unwrap_or(name),
                    None => name.as_str(),
                };
                if elements
                    .insert(element.to_owned(), as_elements(value)?)
                    .is_some()
                {
                    return Err(format!("{name} occurs twice"));
                }
            }
            Ok(elements.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENY: &str = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::media/*"}}"#;

    fn declared(fields: &str, stored: Option<&str>) -> Result<BucketDeclaration, String> {
        let entry: BucketEntry = toml::from_str(&format!("name = 'media'\n{fields}")).unwrap();
        entry.declaration(stored)
    }

    fn policy(access: &str, stored: Option<&str>) -> Option<String> {
        let entry = BucketEntry::of_option(&format!("media:{access}")).unwrap();
        match entry.declaration(stored).unwrap().settings.pop()? {
            Setting::BucketPolicy(policy) => Some(policy.text),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn anonymous_access_changes_only_its_own_statement() {
        let public = policy("public", Some(DENY)).unwrap();
        assert!(public.contains("Deny") && public.contains("s3:PutObject"));
        let read = policy("read", Some(&public)).unwrap();
        assert!(read.contains("Deny") && !read.contains("s3:PutObject"));
        assert_eq!(policy("read", Some(&read)).as_ref(), Some(&read));
        assert!(!policy("none", Some(&read)).unwrap().contains("Allow"));
        assert_eq!(policy("private", policy("upload", None).as_deref()), None);
        assert!(declared("anonymous = 'none'", Some(&DENY.replace("Deny", "Allow"))).is_err());
        assert!(BucketEntry::of_option("media:open").is_err());
    }

    #[test]
    fn invalid_settings_are_refused_with_their_cause() {
        let twice = DENY.replace(r#""Action""#, r#""Effect":"Allow","Action""#);
        for (fields, cause) in [
            (format!("policy = '{twice}'").as_str(), "twice"),
            (&format!("anonymous = 'read'\npolicy = '{twice}'"), "twice"),
            ("object_lock = true\nversioning = false", "versioning"),
            ("retention = {mode = 'GOVERNANCE', days = 1}", "object_lock"),
            (
                "object_lock = true\nretention = {mode = 'GOVERNANCE', days = 0}",
                "positive",
            ),
            (
                "cors = [{AllowedMethods = [], AllowedOrigins = ['*']}]",
                "AllowedMethod",
            ),
            (
                "lifecycle = [{Status = 'Enabled', Filter = {prefix = 'a'}, Expiration = {Days = 1}}]",
                "prefix",
            ),
        ] {
            let error = declared(fields, None).unwrap_err();
            assert!(error.contains(cause), "{fields}: {error}");
        }
    }

    #[test]
    fn a_cluster_refuses_what_it_would_not_enforce() {
        let at = |feature_level| cairn_wire::metadata::ClusterAnswer {
            feature_level,
            ..Default::default()
        };
        let public = declared("anonymous = 'read'\nversioning = true", None).unwrap();
        assert!(public.creation(&at(26), false).is_ok());
        assert!(public.creation(&at(26), true).is_err());
        assert!(public.creation(&at(25), false).is_err());
        assert!(declared("", None).unwrap().creation(&at(25), true).is_ok());
    }
}
