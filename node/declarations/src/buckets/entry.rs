//! The syntax of a declared bucket, which `--buckets`, the bootstrap file, `cairn admin apply` and the Helm chart share.

use cairn_api::typed;
use cairn_model::object_lock::RetentionMode;
use cairn_objects::lock::{DefaultRetention, Period};
use cairn_objects::settings::{BucketPolicy, Kind, Setting};
use cairn_policy::{AnonymousLevel, Place, Policy, normalise_policy};
use cairn_service::buckets::{BucketDeclaration, DeclaredLock};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::anonymous::{LevelError, WiderStatements, with_level};
use super::rules::read_rules;

const REMEDY: &str = "Declare the statement in `policy`, or remove it with \"policy\": \"\"";

/// A bucket as it was typed. Readers of files must refuse duplicate keys, because a [`Value`] keeps only the last one.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketEntry {
    /// The name of the bucket.
    pub name: String,
    owner: Option<String>,
    #[serde(default, deserialize_with = "switch")]
    versioning: Option<bool>,
    /// Whether the bucket has Object Lock.
    #[serde(default, deserialize_with = "switch")]
    pub object_lock: Option<bool>,
    retention: Option<RetentionEntry>,
    /// The access of clients without credentials.
    #[serde(default, deserialize_with = "typed::word")]
    pub anonymous: Option<AnonymousLevel>,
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

/// Refuses an empty text, which options read as "off": a value that a template has left out must not suspend versioning.
fn switch<'de, D: Deserializer<'de>>(from: D) -> Result<Option<bool>, D::Error> {
    let value = Value::deserialize(from)?;
    if value.as_str().is_some_and(|text| text.trim().is_empty()) {
        return Err(D::Error::custom(
            "expected true or false, not an empty string",
        ));
    }
    typed::switch(value).map_err(D::Error::custom)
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

    /// The rules that the entry replaces or removes.
    pub fn rules(&self) -> impl Iterator<Item = (Kind, &[Value])> {
        let all = [(Kind::Cors, &self.cors), (Kind::Lifecycle, &self.lifecycle)];
        all.into_iter()
            .filter_map(|(kind, rules)| Some((kind, rules.as_deref()?)))
    }

    /// Whether the entry replaces the whole policy.
    #[must_use]
    pub fn has_policy(&self) -> bool {
        self.policy.is_some()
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
        bucket.anonymous = self.anonymous;
        bucket.object_lock = self.lock().map_err(|why| fail("Object Lock", &why))?;
        for (kind, rules) in self.rules() {
            let setting = read_rules(kind, rules).map_err(|why| fail(kind.parameter(), &why))?;
            bucket.settings.extend(setting);
        }
        let (mut policy, wider) = match &self.policy {
            Some(Value::String(text)) => (
                Some(text.trim().to_owned()).filter(|text| !text.is_empty()),
                WiderStatements::Keep,
            ),
            Some(document) => (Some(document.to_string()), WiderStatements::Keep),
            None => (stored_policy.map(str::to_owned), WiderStatements::Refuse),
        };
        if let Some(level) = self.anonymous {
            let levelled = with_level(policy.as_deref(), name, level, wider);
            let levelled = levelled.map_err(|error| match error {
                LevelError::InvalidPolicy(why) => fail("policy", &why),
                LevelError::WiderStatement(_) => fail("anonymous", &format!("{error}. {REMEDY}")),
            })?;
            policy = levelled.text;
        }
        if let Some(mut text) = policy {
            // An unchanged declaration must not make a policy of an earlier release allow more.
            if stored_policy != Some(text.as_str()) {
                text = normalise_policy(&text);
            }
            let parsed = Policy::parse_new(&text, Place::Bucket(name));
            bucket.is_public = parsed
                .map_err(|why| fail("policy", why.message()))?
                .is_public();
            bucket
                .settings
                .push(Setting::BucketPolicy(BucketPolicy { text }));
        }
        if bucket.is_public && self.has_policy() && self.anonymous == Some(AnonymousLevel::None) {
            let why = "it is none, but the declared policy allows public access";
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
        let named = DENY.replace(r#""Effect":"Deny""#, r#""Sid":"Cleanup","Effect":"Allow""#);
        let error = declared("anonymous = 'read'", Some(&named)).unwrap_err();
        assert!(error.contains("statement 1 (Cleanup)"), "{error}");
        assert!(declared("anonymous = 'upload'", Some(&named)).is_ok());
        assert!(declared(&format!("anonymous = 'read'\npolicy = '{named}'"), None).is_ok());
        assert!(declared(&format!("anonymous = 'none'\npolicy = '{named}'"), None).is_err());
        assert!(BucketEntry::of_option("media:open").is_err());
    }

    #[test]
    fn a_policy_for_anonymous_requests_only_gets_no_grant_for_users() {
        let parse = |text: &str| cairn_policy::minio::PolicyDocument::parse(text).unwrap();
        let stored = parse(&DENY.replace("Deny", "Allow")).for_anonymous_only();
        assert_eq!(policy("none", Some(&stored)), None);
        let stored = parse(DENY).for_anonymous_only();
        let public = policy("public", Some(&stored)).unwrap();
        assert!(public.contains("s3:PutObject") && parse(&public).is_anonymous_only());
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
        let cluster = cairn_wire::metadata::ClusterAnswer::default();
        let public = declared("anonymous = 'read'\nversioning = true", None).unwrap();
        assert!(public.creation(&cluster, false).is_ok());
        assert!(public.creation(&cluster, true).is_err());
    }
}
