//! Remembers which secret keys were applied to a user.
//!
//! An operator who removes or replaces a leaked key may leave its secret in the declaration. Without this record, the next
//! run, or a rollback to an earlier declaration, would bring the leaked key back. The record must outlive its user, so it is
//! the tag of a role that cannot be assumed.

use argon2::Argon2;
use cairn_digest::Sha256;
use cairn_import::import_iam::IamTarget as _;
use serde_json::{Value, json};

use crate::Fatal;
use crate::admin::accounts::{Account, text_of};

/// The role's tag has a salt and the fingerprints, with blanks between them. Release 0.5.0 gave this tag to the user, without
/// the salt.
const TAG: &str = "apply:secret-key";
/// The number of fingerprints that fit into the value of a tag.
const FINGERPRINTS_MAX: usize = 7;

/// The secret keys that were applied under one user name.
pub(super) struct AppliedSecrets {
    user: String,
    /// The ID of the first user with this name.
    salt: String,
    /// The newest comes first.
    fingerprints: Vec<String>,
}

impl AppliedSecrets {
    /// Reads the record for a user name. Returns `None` if nothing was applied under this name.
    pub(super) fn read(account: &Account<'_>, user: &str) -> Result<Option<Self>, Fatal> {
        let named = json!({ "RoleName": role_name(user) });
        let tags = match account.list("ListRoleTags", &named, "Tags") {
            Err(why) if why.has_code("NoSuchEntity") => return Ok(None),
            listed => listed?,
        };
        let mut words = words_of_tag(&tags);
        Ok(words.next().map(|salt| Self {
            user: user.to_owned(),
            salt,
            fingerprints: words.collect(),
        }))
    }

    /// Reads or creates the record of an existing user. `user` is an IAM record.
    pub(super) fn open(account: &Account<'_>, user: &Value) -> Result<Self, Fatal> {
        let name = text_of(user, "UserName");
        if let Some(stored) = Self::read(account, name)? {
            return Ok(stored);
        }
        let tags = account.list("ListUserTags", &json!({ "UserName": name }), "Tags")?;
        let created = Self {
            user: name.to_owned(),
            salt: text_of(user, "UserId").to_owned(),
            fingerprints: words_of_tag(&tags).collect(),
        };
        let trust = json!({
            "Version": "2012-10-17",
            "Statement": [{ "Effect": "Deny", "Principal": { "AWS": "*" }, "Action": "sts:AssumeRole" }],
        });
        let role = json!({
            "RoleName": role_name(name),
            "Description": format!("Keeps cairn admin apply from reviving the keys of {name}"),
            "AssumeRolePolicyDocument": trust.to_string(),
            "Tags": created.tags(),
        });
        account.call("CreateRole", &role)?;
        Ok(created)
    }

    pub(super) fn contains(&self, secret_key: &str) -> Result<bool, Fatal> {
        Ok(self.fingerprints.contains(&self.fingerprint(secret_key)?))
    }

    pub(super) fn add(&mut self, account: &Account<'_>, secret_key: &str) -> Result<(), Fatal> {
        self.fingerprints.insert(0, self.fingerprint(secret_key)?);
        self.fingerprints.truncate(FINGERPRINTS_MAX);
        let tagged = json!({ "RoleName": role_name(&self.user), "Tags": self.tags() });
        account.call("TagRole", &tagged).map(drop)
    }

    fn tags(&self) -> Value {
        let value = format!("{} {}", self.salt, self.fingerprints.join(" "));
        json!([{ "Key": TAG, "Value": value.trim_end() }])
    }

    /// Other users may read the tags, so the fingerprint is a salted password hash.
    fn fingerprint(&self, secret_key: &str) -> Result<String, Fatal> {
        let mut hash = [0; 16];
        Argon2::default()
            .hash_password_into(secret_key.as_bytes(), self.salt.as_bytes(), &mut hash)
            .map_err(|error| Fatal::new("the secret key cannot be hashed", error))?;
        Ok(hex::encode(hash))
    }
}

fn words_of_tag(tags: &[Value]) -> impl Iterator<Item = String> {
    let own = tags.iter().filter(|tag| text_of(tag, "Key") == TAG);
    own.flat_map(|tag| text_of(tag, "Value").split_whitespace())
        .map(str::to_owned)
}

/// A user's name can be as long as a role's, so the role is named after its digest.
fn role_name(user: &str) -> String {
    let digest = hex::encode(Sha256::of(user));
    format!("apply-{}", digest.get(..16).unwrap_or_default())
}
