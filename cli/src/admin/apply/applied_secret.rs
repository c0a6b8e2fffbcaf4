//! Remembers in a tag of the user which secret key was applied last.
//!
//! An operator who removes or replaces a leaked key may leave its secret in the declaration. Without this record, the next
//! run would bring the leaked key back.

use argon2::Argon2;
use cairn_import::import_iam::IamTarget as _;
use serde_json::{Value, json};

use crate::Fatal;
use crate::admin::accounts::{Account, text_of};

const TAG: &str = "apply:secret-key";

/// A declared secret key, in the form that the tag has.
pub(super) struct Fingerprint<'a> {
    user: &'a str,
    hash: String,
}

impl<'a> Fingerprint<'a> {
    /// `user` is an IAM record. Other users may read its tags, so the fingerprint is a salted password hash.
    pub(super) fn of(user: &'a Value, secret_key: &str) -> Result<Self, Fatal> {
        let (salt, mut hash) = (text_of(user, "UserId"), [0; 16]);
        Argon2::default()
            .hash_password_into(secret_key.as_bytes(), salt.as_bytes(), &mut hash)
            .map_err(|error| Fatal::new("the secret key cannot be hashed", error))?;
        Ok(Self {
            user: text_of(user, "UserName"),
            hash: hex::encode(hash),
        })
    }

    pub(super) fn is_recorded(&self, account: &Account<'_>) -> Result<bool, Fatal> {
        let tags = account.list("ListUserTags", &json!({ "UserName": self.user }), "Tags")?;
        Ok(tags
            .iter()
            .any(|tag| text_of(tag, "Key") == TAG && text_of(tag, "Value") == self.hash))
    }

    pub(super) fn record(&self, account: &Account<'_>) -> Result<(), Fatal> {
        let tagged = json!({ "UserName": self.user, "Tags": [{ "Key": TAG, "Value": self.hash }] });
        account.call("TagUser", &tagged).map(drop)
    }
}
