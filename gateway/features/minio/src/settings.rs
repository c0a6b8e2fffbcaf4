//! Reads the settings of a bucket as the documents of the S3 API.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::xl_meta::{self, Refusal};
use crate::{Unreadable, Volume};

/// The format and its version, which precede a MessagePack map.
const MAGIC: [u8; 4] = [1, 0, 1, 0];
/// The query parameter of each setting, and its field in the map.
const FIELDS: [(&str, &str); 9] = [
    ("encryption", "EncryptionConfigXML"),
    ("lifecycle", "LifecycleConfigXML"),
    ("notification", "NotificationConfigXML"),
    ("object-lock", "ObjectLockConfigXML"),
    ("policy", "PolicyConfigJSON"),
    ("quota", "QuotaConfigJSON"),
    ("replication", "ReplicationConfigXML"),
    ("tagging", "TaggingConfigXML"),
    ("versioning", "VersioningConfigXML"),
];

/// The documents of a bucket by query parameter.
type Settings = BTreeMap<&'static str, String>;

impl Volume {
    pub(crate) fn settings(&self, bucket: &str) -> Result<Settings, Unreadable> {
        self.bucket(bucket)?;
        let (root, key) = (self.system("buckets"), format!("{bucket}/.metadata.bin"));
        match self.document(&root, &key)? {
            Some(file) => parse(&file).map_err(|reason| Unreadable::new(&root.join(key), reason)),
            // The bucket was created with `mkdir`.
            None => Ok(Settings::new()),
        }
    }
}

fn parse(file: &[u8]) -> Result<Settings, Refusal> {
    let map = xl_meta::decode(&mut file.strip_prefix(&MAGIC).ok_or(Refusal::UnknownFormat)?)?;
    let mut settings = Settings::new();
    for (parameter, field) in FIELDS {
        let stored = xl_meta::field(&map, field).as_slice().unwrap_or_default();
        let stored = str::from_utf8(stored).map_err(|_| Refusal::Damaged)?;
        if !stored.is_empty() {
            settings.insert(parameter, translate_setting(parameter, stored));
        }
    }
    Ok(settings)
}

/// Returns the document that has the same effect in Cairn as a bucket setting has in MinIO. `parameter` names the setting.
///
/// The stored digest of a [survey](Volume::survey) covers the result, so its text must not change between releases.
#[must_use]
pub fn translate_setting(parameter: &str, document: &str) -> String {
    let translated = match parameter {
        "lifecycle" => without_update_time(document),
        "policy" => for_anonymous_only(document),
        _ => None,
    };
    translated.unwrap_or_else(|| document.to_owned())
}

/// Removes an element that S3 does not have.
fn without_update_time(lifecycle: &str) -> Option<String> {
    let (before, rest) = lifecycle.split_once("<ExpiryUpdatedAt>")?;
    let (_, after) = rest.split_once("</ExpiryUpdatedAt>")?;
    Some(format!("{before}{after}"))
}

/// MinIO applies a bucket policy only to anonymous requests. In Cairn a `Deny` would also stop users and the import, and a
/// named principal would gain access. Returns `None` for a policy that needs no change, because it only allows what anybody may do.
fn for_anonymous_only(policy: &str) -> Option<String> {
    let mut policy: Value = serde_json::from_str(policy).ok()?;
    let statements = policy.get_mut("Statement")?.as_array_mut()?;
    let is_public_grant = |statement: &Value| {
        statement.get("Effect") == Some(&json!("Allow"))
            && statement.get("Principal") == Some(&json!({ "AWS": ["*"] }))
            // Such keys and variables can describe a user.
            && !["\"aws:", "${", "\"s3:authType", "\"s3:signature"].iter().any(|key| statement.to_string().contains(key))
    };
    if statements.iter().all(is_public_grant) {
        return None;
    }
    for statement in statements {
        let mut map = statement.as_object_mut()?;
        for name in ["Condition", "StringEquals"] {
            map = map
                .entry(name)
                .or_insert_with(|| json!({}))
                .as_object_mut()?;
        }
        map.insert("aws:PrincipalType".to_owned(), json!("Anonymous"));
    }
    Some(policy.to_string())
}
