//! Remembers in a tag of the user which secret keys were applied.
//!
//! An operator who removes or replaces a leaked key may leave its secret in the declaration. Without this record, the next
//! run, or a rollback to an earlier declaration, would bring the leaked key back. Tags end with their user, so a role that
//! cannot be assumed has the last fingerprint too.

use argon2::Argon2;
use cairn_digest::Sha256;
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
    salt: &'a str,
    hash: String,
}

impl<'a> Fingerprint<'a> {
    /// `user` is an IAM record. Other users may read its tags, so the fingerprint is a salted password hash.
    pub(super) fn of(user: &'a Value, secret_key: &str) -> Result<Self, Fatal> {
        let salt = text_of(user, "UserId");
        Ok(Self {
            user: text_of(user, "UserName"),
            salt,
            hash: hash(secret_key, salt)?,
        })
    }

    /// Keeps the fingerprint beyond the removal of the user.
    pub(super) fn record_in_role(&self, account: &Account<'_>) -> Result<(), Fatal> {
        let (name, value) = (role_name(self.user), format!("{} {}", self.salt, self.hash));
        let tags = json!([{ "Key": TAG, "Value": value }]);
        match recorded_in_role(account, self.user)? {
            Some(recorded) if recorded == value => Ok(()),
            Some(_) => account
                .call("TagRole", &json!({ "RoleName": name, "Tags": tags }))
                .map(drop),
            None => {
                let trust = json!({
                    "Version": "2012-10-17",
                    "Statement": [{ "Effect": "Deny", "Principal": { "AWS": "*" }, "Action": "sts:AssumeRole" }],
                });
                let role = json!({
                    "RoleName": name,
                    "Description": format!("Keeps cairn admin apply from reviving the key of {}", self.user),
                    "AssumeRolePolicyDocument": trust.to_string(),
                    "Tags": tags,
                });
                account.call("CreateRole", &role).map(drop)
            }
        }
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
        account.call("TagUser", &tagged)?;
        self.record_in_role(account)
    }

    /// Returns the fingerprints of the user, the newest first.
    fn recorded(&self, account: &Account<'_>) -> Result<Vec<String>, Fatal> {
        let tags = account.list("ListUserTags", &json!({ "UserName": self.user }), "Tags")?;
        let own = tags.iter().filter(|tag| text_of(tag, "Key") == TAG);
        let all = own.flat_map(|tag| text_of(tag, "Value").split(' '));
        Ok(all.map(str::to_owned).collect())
    }
}

/// Returns whether this secret key was the last one that was applied to a user who no longer exists.
pub(super) fn belonged_to_removed_user(
    account: &Account<'_>,
    user: &str,
    secret_key: &str,
) -> Result<bool, Fatal> {
    let recorded = recorded_in_role(account, user)?.unwrap_or_default();
    match recorded.split_once(' ') {
        Some((salt, recorded)) => Ok(hash(secret_key, salt)? == recorded),
        None => Ok(false),
    }
}

/// Returns the salt and the hash, or `None` if the user has no role yet.
fn recorded_in_role(account: &Account<'_>, user: &str) -> Result<Option<String>, Fatal> {
    match account.list(
        "ListRoleTags",
        &json!({ "RoleName": role_name(user) }),
        "Tags",
    ) {
        Ok(tags) => {
            let own = tags.iter().find(|tag| text_of(tag, "Key") == TAG);
            Ok(Some(own.map_or("", |tag| text_of(tag, "Value")).to_owned()))
        }
        Err(why) if why.has_code("NoSuchEntity") => Ok(None),
        Err(why) => Err(why),
    }
}

/// A user's name can be as long as a role's, so the role is named after its digest.
fn role_name(user: &str) -> String {
    let digest = hex::encode(Sha256::of(user));
    format!("apply-{}", digest.get(..16).unwrap_or_default())
}

fn hash(secret_key: &str, salt: &str) -> Result<String, Fatal> {
    let mut hash = [0; 16];
    Argon2::default()
        .hash_password_into(secret_key.as_bytes(), salt.as_bytes(), &mut hash)
        .map_err(|error| Fatal::new("the secret key cannot be hashed", error))?;
    Ok(hex::encode(hash))
}
