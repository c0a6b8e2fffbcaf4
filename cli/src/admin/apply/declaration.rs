//! The file of `cairn admin apply`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cairn_declarations::buckets::BucketEntry;
use cairn_host::text;
use cairn_identity::users::ROOT;
use cairn_model::limits::{ACCESS_KEY_LEN, SECRET_KEY_LEN_MAX, SECRET_KEY_LEN_MIN};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::Fatal;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Declaration {
    pub(super) buckets: Vec<BucketEntry>,
    pub(super) policies: Vec<Policy>,
    pub(super) users: Vec<User>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Policy {
    pub(super) name: String,
    pub(super) document: Value,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct User {
    /// The name is also the access key, as with `mc admin user add`.
    pub(super) name: String,
    secret_key_file: PathBuf,
    pub(super) policies: Vec<String>,
}

impl Declaration {
    pub(super) fn read(file: &Path) -> Result<Self, Fatal> {
        Self::parse(&text::read(file)?).map_err(|why| Fatal::new(file.display(), why))
    }

    fn parse(text: &str) -> Result<Self, String> {
        cairn_policy::check_unique_names(text.as_bytes()).map_err(|why| why.to_string())?;
        serde_json::from_str::<IgnoredAny>(text).map_err(|why| why.to_string())?;
        // serde would read a list as the fields of the declaration.
        if !text.trim_start().starts_with('{') {
            return Err("expected a JSON object with buckets, policies or users".to_owned());
        }
        let all: Self = serde_json::from_str(text).map_err(|why| why.to_string())?;
        check_names("bucket", all.buckets.iter().map(|bucket| &bucket.name))?;
        for bucket in &all.buckets {
            if bucket.declaration(None)?.owner() != ROOT {
                return Err(format!("bucket {}: the owner must be root", bucket.name));
            }
        }
        check_names("policy", all.policies.iter().map(|policy| &policy.name))?;
        check_names("user", all.users.iter().map(|user| &user.name))?;
        let (shortest, _) = ACCESS_KEY_LEN;
        match all
            .users
            .iter()
            .find(|user| user.name.len() < shortest || user.name.contains(','))
        {
            Some(User { name, .. }) => Err(format!(
                "the user name {name} is also an access key, so it needs at least {shortest} characters and no comma"
            )),
            None => Ok(all),
        }
    }
}

/// IAM ignores the case of names.
fn check_names<'n>(kind: &str, names: impl Iterator<Item = &'n String>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for name in names {
        if name.is_empty() || name.contains('/') {
            return Err(format!("{name:?} is not a valid {kind} name"));
        }
        if !seen.insert(name.to_lowercase()) {
            return Err(format!("the {kind} {name} is declared twice"));
        }
    }
    Ok(())
}

impl User {
    /// Reads the secret key. A relative path starts in the directory of the file `declaration`.
    pub(super) fn secret_key(&self, declaration: &Path) -> Result<String, Fatal> {
        let file = declaration.with_file_name(&self.secret_key_file);
        let key = text::read(&file)?.trim().to_owned();
        if key.contains(char::is_control) {
            return Err(Fatal::new(file.display(), "a secret key is a single line"));
        }
        if (SECRET_KEY_LEN_MIN..=SECRET_KEY_LEN_MAX).contains(&key.len()) {
            return Ok(key);
        }
        let why = format!("a secret key has {SECRET_KEY_LEN_MIN} to {SECRET_KEY_LEN_MAX} bytes");
        Err(Fatal::new(file.display(), why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_syntax_error_is_named_with_its_line() {
        for (text, cause) in [
            ("# buckets\n{}", "line 1 column 1"),
            ("{\n// buckets\n}", "line 2 column 1"),
            ("[]", "a JSON object"),
        ] {
            let error = Declaration::parse(text).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn access_can_be_named_in_any_case() {
        let read = Declaration::parse(r#"{"buckets": [{"name": "site", "anonymous": "READ"}]}"#);
        let level = read.unwrap().buckets[0].anonymous;
        assert_eq!(level, Some(cairn_policy::AnonymousLevel::Read));
    }

    #[test]
    fn a_policy_with_two_conditions_is_refused() {
        let text = r#"{"policies": [{"name": "a", "document": {"Statement": {"Condition": {}, "Condition": {}}}}]}"#;
        assert!(
            Declaration::parse(text)
                .unwrap_err()
                .contains("occurs twice")
        );
    }
}
