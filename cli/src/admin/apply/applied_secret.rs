//! Remembers in a tag of the user which secret keys were applied.
//!
//! An operator who removes or replaces a leaked key may leave its secret in the declaration. Without this record, the next
//! run, or a rollback to an earlier declaration, would bring the leaked key back.

use argon2::Argon2;
use cairn_import::import_iam::IamTarget as _;
use serde_json::{Value, json};

use crate::Fatal;
use crate::admin::accounts::{Account, text_of};

const TAG: &str = "apply:secret-key";
/// The number of fingerprints that fit into the value of a tag, with blanks between them.
const FINGERPRINTS_MAX: usize = 7;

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
        Ok(self.recorded(account)?.contains(&self.hash))
    }

    pub(super) fn record(&self, account: &Account<'_>) -> Result<(), Fatal> {
        let mut all = self.recorded(account)?;
        all.insert(0, self.hash.clone());
        all.truncate(FINGERPRINTS_MAX);
        let tagged =
            json!({ "UserName": self.user, "Tags": [{ "Key": TAG, "Value": all.join(" ") }] });
        account.call("TagUser", &tagged).map(drop)
    }

    /// Returns the fingerprints of the user, the newest first.
    fn recorded(&self, account: &Account<'_>) -> Result<Vec<String>, Fatal> {
        let tags = account.list("ListUserTags", &json!({ "UserName": self.user }), "Tags")?;
        let own = tags.iter().filter(|tag| text_of(tag, "Key") == TAG);
        let all = own.flat_map(|tag| text_of(tag, "Value").split(' '));
        Ok(all.map(str::to_owned).collect())
    }
}
