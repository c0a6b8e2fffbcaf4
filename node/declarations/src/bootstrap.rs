//! The bootstrap file: users, buckets and settings in TOML. It can be applied at every start, because applying it twice
//! changes nothing.
//!
//! Unknown keys are refused with their line number. [`Bootstrap::without_effect`] lists what is known and ignored.

use std::collections::BTreeSet;
use std::path::Path;

use cairn_api::typed;
use cairn_cluster::CORS_ORIGINS;
use cairn_host::{Fatal, text};
use cairn_identity::users::ROOT;
use cairn_model::kms_key::is_key_id;
use cairn_model::limits;
use cairn_wire::metadata::{ClusterAnswer, Header, PutSettings, User};
use serde::Deserialize;

use crate::buckets::{BLOCK_PUBLIC_ACCESS, BucketDeclaration, BucketEntry};

/// The setting by which users need the permission of their own account to assume roles of other accounts, as on AWS.
const ROLES_NEED_CONSENT: &str = "defaults.roles_need_consent";

/// The settings that a new cluster begins with. Clusters without this setting may have users that rely on that.
pub fn first_settings() -> PutSettings {
    PutSettings {
        location_constraints: Vec::new(),
        extra: headers([(ROLES_NEED_CONSENT, Some("true".to_owned()))]),
        ..PutSettings::default()
    }
}

/// A bootstrap file.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bootstrap {
    #[serde(default)]
    defaults: Defaults,
    #[serde(default)]
    kms_key: Vec<KmsKey>,
    #[serde(default)]
    user: Vec<BootstrapUser>,
    #[serde(default)]
    bucket: Vec<BucketEntry>,
    /// The validated form of `bucket`.
    #[serde(skip)]
    pub(crate) buckets: Vec<BucketDeclaration>,
}

/// Describes an error without quoting its line or a mistyped value, because either may be a secret.
fn describe(error: &toml::de::Error, text: &str) -> String {
    let message = match error.message().rsplit_once(", expected ") {
        Some((found, expected)) if found.starts_with("invalid type") => {
            format!("expected {expected}")
        }
        _ => error.message().to_owned(),
    };
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else {
        return message;
    };
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    format!("line {line}, column {column}: {message}")
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Defaults {
    #[serde(default, deserialize_with = "typed::word")]
    object_ownership: Option<ObjectOwnership>,
    #[serde(default, deserialize_with = "typed::switch")]
    block_public_access: Option<bool>,
    lifecycle_day: Option<String>,
    #[serde(default, deserialize_with = "typed::switch")]
    sse_over_http: Option<bool>,
    extra_storage_classes: Option<Vec<String>>,
    #[serde(default, deserialize_with = "typed::switch")]
    roles_need_consent: Option<bool>,
    #[serde(default)]
    location_constraints: Vec<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ObjectOwnership {
    BucketOwnerEnforced,
    BucketOwnerPreferred,
    ObjectWriter,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KmsKey {
    id: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct BootstrapUser {
    id: String,
    #[serde(default)]
    display_name: String,
    #[serde(default)]
    email: String,
    access_key: String,
    secret_key: String,
    #[serde(default, deserialize_with = "typed::switch")]
    admin: Option<bool>,
    #[serde(default, deserialize_with = "typed::switch")]
    root: Option<bool>,
    account: Option<String>,
}

impl Bootstrap {
    /// Reads and checks a file.
    pub fn read(path: &Path) -> Result<Self, Fatal> {
        Self::parse(&text::read(path)?).map_err(|why| Fatal::new(path.display(), why))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut read: Self = toml::from_str(text).map_err(|error| describe(&error, text))?;
        let buckets = read.bucket.iter().map(|entry| entry.declaration(None));
        read.buckets = buckets.collect::<Result<_, _>>()?;
        read.check()?;
        read.check_buckets()?;
        Ok(read)
    }

    fn check(&self) -> Result<(), String> {
        let mut ids = BTreeSet::new();
        let mut keys = BTreeSet::new();
        for user in &self.user {
            let (shortest, longest) = limits::ACCESS_KEY_LEN;
            let secret = limits::SECRET_KEY_LEN_MIN..=limits::SECRET_KEY_LEN_MAX;
            if user.id.is_empty() {
                return Err("a user needs an id".to_owned());
            }
            if user.id == ROOT {
                return Err("the id \"root\" is reserved: choose another id".to_owned());
            }
            if !(shortest..=longest).contains(&user.access_key.len()) {
                return Err(format!(
                    "user {}: access keys are {shortest} to {longest} characters",
                    user.id
                ));
            }
            if !secret.contains(&user.secret_key.len()) {
                return Err(format!(
                    "user {}: secret keys are {} to {} characters",
                    user.id,
                    secret.start(),
                    secret.end()
                ));
            }
            if !ids.insert(&user.id) || !keys.insert(&user.access_key) {
                return Err(format!("user {}: id or access key is there twice", user.id));
            }
        }
        if let Some(day) = &self.defaults.lifecycle_day
            && seconds(day).is_none()
        {
            return Err(format!(
                "lifecycle_day = {day:?}: a duration, as in \"10s\" or \"24h\""
            ));
        }
        let mut classes = self.defaults.extra_storage_classes.iter().flatten();
        if let Some(wrong) = classes.find(|name| !is_class_name(name)) {
            return Err(format!(
                "extra_storage_classes: {wrong:?}: up to {} letters, digits, - and _",
                limits::STORAGE_CLASS_LEN_MAX
            ));
        }
        let mut named = self.defaults.location_constraints.iter();
        if named.any(String::is_empty) {
            return Err("names must not be empty".to_owned());
        }
        if let Some(id) = self.kms_keys().find(|id| !is_key_id(id)) {
            let most = limits::ENCRYPTION_KEY_ID_LEN_MAX;
            return Err(format!(
                "kms_key {id:?}: an id has 1 to {most} letters, digits and -_./"
            ));
        }
        Ok(())
    }

    fn check_buckets(&self) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for bucket in &self.buckets {
            let name = bucket.name.as_str();
            let owner = bucket.owner();
            if !names.insert(name) {
                return Err(format!("bucket {name}: it is there twice"));
            }
            if owner != ROOT && self.user.iter().all(|user| user.id != owner) {
                return Err(format!(
                    "bucket {name}: the owner {owner:?} is neither root nor the id of a user in this file"
                ));
            }
        }
        Ok(())
    }

    /// Checks that an empty store with the settings of the file would create its buckets.
    pub fn check_for_empty_store(&self) -> Result<(), Fatal> {
        let cluster = ClusterAnswer {
            feature_level: u32::MAX,
            extra: self.further_settings(),
            ..ClusterAnswer::default()
        };
        let is_blocked = self.defaults.block_public_access == Some(true);
        for bucket in &self.buckets {
            if let Err(why) = bucket.creation(&cluster, is_blocked) {
                let subject = format!("bucket {}", bucket.name.as_str());
                return Err(Fatal::new(subject, why.message()));
            }
        }
        Ok(())
    }

    /// The users of the file.
    pub(crate) fn users(&self) -> impl Iterator<Item = User> + '_ {
        self.user.iter().map(|user| User {
            id: user.id.clone(),
            display_name: user.display_name.clone(),
            email: user.email.clone(),
            access_key: user.access_key.clone(),
            secret_key: user.secret_key.clone(),
            root: false,
            domain: 0,
            extra: user.further_settings(),
            ..User::default()
        })
    }

    /// The IDs of the KMS keys of the file.
    pub(crate) fn kms_keys(&self) -> impl Iterator<Item = &str> {
        self.kms_key.iter().map(|key| key.id.as_str())
    }

    /// The settings of the file. `present` are those of the cluster, of which it keeps what it began with unless the
    /// file names it.
    pub(crate) fn settings(&self, present: &PutSettings) -> PutSettings {
        let mut extra = self.further_settings();
        if self.defaults.roles_need_consent.is_none() {
            let mut kept = present.extra.iter();
            extra.extend(kept.find(|one| one.name == ROLES_NEED_CONSENT).cloned());
        }
        extra.extend(
            present
                .extra
                .iter()
                .find(|setting| setting.name == CORS_ORIGINS)
                .cloned(),
        );
        PutSettings {
            location_constraints: self.defaults.location_constraints.clone(),
            extra,
            ..PutSettings::default()
        }
    }

    /// The keys of the file that are stored but have no effect.
    pub fn without_effect(&self) -> Vec<String> {
        let of_users = |user: &BootstrapUser| {
            let named = |header: Header| format!("user {}: {}", user.id, header.name);
            user.without_effect()
                .into_iter()
                .map(named)
                .collect::<Vec<_>>()
        };
        self.user.iter().flat_map(of_users).collect()
    }

    /// The settings that the metadata stores as pairs of a name and a value.
    fn further_settings(&self) -> Vec<Header> {
        let Defaults {
            object_ownership,
            block_public_access,
            lifecycle_day,
            sse_over_http,
            extra_storage_classes,
            roles_need_consent,
            location_constraints: _,
        } = &self.defaults;
        let classes = extra_storage_classes
            .as_ref()
            .map(|classes| classes.join(","));
        let values = [
            (
                "defaults.object_ownership",
                object_ownership.map(|value| format!("{value:?}")),
            ),
            (
                BLOCK_PUBLIC_ACCESS,
                block_public_access.map(|value| value.to_string()),
            ),
            (
                "defaults.lifecycle_day",
                lifecycle_day
                    .as_deref()
                    .and_then(seconds)
                    .map(|day| format!("{day}s")),
            ),
            (
                "defaults.sse_over_http",
                sse_over_http.map(|value| value.to_string()),
            ),
            ("defaults.extra_storage_classes", classes),
            (
                ROLES_NEED_CONSENT,
                roles_need_consent.map(|value| value.to_string()),
            ),
        ];
        headers(values)
    }
}

impl BootstrapUser {
    /// The keys that are stored but have no effect. Every user of the file is the root user of the account with its id.
    fn without_effect(&self) -> Vec<Header> {
        let mut settings = self.further_settings();
        settings.retain(|setting| match setting.name.as_str() {
            "root" => setting.value != "true",
            "account" => setting.value != self.id,
            _ => false,
        });
        settings
    }

    /// The settings that the metadata stores as pairs of a name and a value.
    fn further_settings(&self) -> Vec<Header> {
        headers([
            ("admin", self.admin.map(|value| value.to_string())),
            ("root", self.root.map(|value| value.to_string())),
            ("account", self.account.clone()),
        ])
    }
}

fn headers<const N: usize>(values: [(&str, Option<String>); N]) -> Vec<Header> {
    let header = |(name, value): (&str, Option<String>)| {
        value.map(|value| Header {
            name: name.to_owned(),
            value,
        })
    };
    values.into_iter().filter_map(header).collect()
}

fn is_class_name(text: &str) -> bool {
    let is_sign = |sign: u8| sign.is_ascii_alphanumeric() || matches!(sign, b'_' | b'-');
    (1..=limits::STORAGE_CLASS_LEN_MAX).contains(&text.len()) && text.bytes().all(is_sign)
}

/// Reads the length of a day in the lifecycle of objects.
fn seconds(text: &str) -> Option<u64> {
    let seconds = cairn_model::typed::seconds(text, 1).ok();
    seconds.filter(|seconds| *seconds > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const USER: &str = "[[user]]\nid = \"a\"\naccess_key = \"abc\"\nsecret_key = \"12345678\"\n";

    #[test]
    fn the_public_suites_file_loads() {
        let text = r#"
            [defaults]
            object_ownership = "ObjectWriter"
            block_public_access = false
            lifecycle_day = "10s"
            sse_over_http = true
            extra_storage_classes = ["STANDARD_IA", "GLACIER"]
            location_constraints = ["default"]
            [[kms_key]]
            id = "testkey-1"
            [[user]]
            id = "testid"
            display_name = "M. Tester"
            email = "tester@example.com"
            access_key = "0555b35654ad1656d804"
            secret_key = "a secret of some length"
            admin = true
            [[user]]
            id = "RGW1"
            access_key = "AAAAAAAAAAAAAAAAAAaa"
            secret_key = "another secret"
            root = true
            account = "RGW1"
        "#;
        let read = Bootstrap::parse(text).unwrap();
        assert_eq!(read.users().count(), 2);
        let settings = read.settings(&PutSettings::default());
        assert_eq!(settings.location_constraints, ["default"]);
        assert_eq!(settings.extra.len(), 5);
        assert!(read.without_effect().is_empty());
        assert!(read.kms_keys().eq(["testkey-1"]));
    }

    #[test]
    fn switches_and_durations_are_read_like_those_of_options() {
        let typed = "[defaults]\nblock_public_access = \"no\"\nlifecycle_day = \"1m\"\n";
        let plain = "[defaults]\nblock_public_access = false\nlifecycle_day = \"60s\"\n";
        let settings = |text: &str| {
            let read = Bootstrap::parse(text).unwrap();
            read.settings(&PutSettings::default())
        };
        assert_eq!(settings(typed), settings(plain));
        let ownership = settings("[defaults]\nobject_ownership = \"OBJECTWRITER\"\n");
        assert_eq!(ownership.extra[0].value, "ObjectWriter");
        let error = Bootstrap::parse(&typed.replace("no", "nein")).unwrap_err();
        assert!(error.contains("line 2"), "{error}");
    }

    #[test]
    fn a_cluster_keeps_the_setting_it_began_with_unless_the_file_names_it() {
        let first = first_settings();
        let after =
            |text: &str, present: &PutSettings| Bootstrap::parse(text).unwrap().settings(present);
        assert_eq!(after("", &first), first);
        assert_eq!(after("", &PutSettings::default()), PutSettings::default());
        let chosen = after("[defaults]\nroles_need_consent = false\n", &first);
        assert_eq!(chosen.extra.len(), 1);
        assert_eq!(chosen.extra[0].value, "false");
    }

    #[test]
    fn a_user_that_is_not_the_root_of_its_account_is_reported() {
        let text = format!("{USER}root = false\naccount = \"b\"\nadmin = true\n");
        let read = Bootstrap::parse(&text).unwrap();
        assert_eq!(read.without_effect(), ["user a: root", "user a: account"]);
    }

    #[test]
    fn unknown_keys_are_refused_with_their_line() {
        for (text, line) in [
            ("[defaults]\nlocation_constraint = []\n", "line 2"),
            ("\n\n[[users]]\n", "line 3"),
            (&format!("{USER}secret = \"x\"\n"), "line 5"),
        ] {
            let error = Bootstrap::parse(text).unwrap_err();
            assert!(
                error.contains(line) && error.contains("unknown field"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_error_does_not_quote_a_secret() {
        for typed in [
            "12345678",
            "\"12345678",
            "x12345678",
            "\"12345678\" x",
            "1.12345678",
        ] {
            let error = Bootstrap::parse(&USER.replace("\"12345678\"", typed)).unwrap_err();
            assert!(
                error.contains("line 4") && !error.contains("2345"),
                "{error}"
            );
        }
    }

    #[test]
    fn wrong_values_are_refused() {
        for text in [
            "[defaults]\nobject_ownership = \"Somebody\"\n".to_owned(),
            "[defaults]\nlifecycle_day = \"a day\"\n".to_owned(),
            "[defaults]\nlocation_constraints = [\"\"]\n".to_owned(),
            "[defaults]\nextra_storage_classes = [\"IA,FAST\"]\n".to_owned(),
            "[[kms_key]]\nid = \"a key\"\n".to_owned(),
            "[[bucket]]\nname = \"My_Photos\"\n".to_owned(),
            "[[bucket]]\nname = \"photos\"\n".repeat(2),
            format!("{USER}[[bucket]]\nname = \"photos\"\nowner = \"b\"\n"),
            USER.replace("abc", "ab"),
            USER.replace("12345678", "1234567"),
            USER.replace("id = \"a\"", "id = \"\""),
            format!("{USER}{USER}"),
        ] {
            assert!(Bootstrap::parse(&text).is_err(), "{text}");
        }
        assert!(Bootstrap::parse(USER).is_ok());
        assert!(Bootstrap::parse("").is_ok());
    }
}
