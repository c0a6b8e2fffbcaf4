//! Policies of MinIO, and how access keys of MinIO become users.
//!
//! ```text
//!   a policy ── services ── convert ── accepted ──> the same policy for Cairn, and what was left out
//!   the policy of an access key ── limits ──> a policy that denies the rest
//! ```
//!
//! A user of MinIO can have any number of access keys, each with a policy and an end of its own. Such a key becomes a
//! user with a path that names the one to whom it belongs.

mod accepted;
mod canned;
mod convert;
mod elements;
mod services;
mod user_name;

pub use canned::{canned, canned_names};
pub use convert::{Converted, all, convert, denies, limits};
pub use elements::statements;
pub use user_name::of_user;

use serde_json::{Value, json};

/// The inline policy of a user that replaces an access key with a policy of its own.
pub const OWN_POLICY: &str = "minio";
/// The inline policy of a user that replaces an access key with an end.
pub const END_POLICY: &str = "minio-end";
/// The path of the users that replace access keys of the root user. Those of other users have their name behind it.
pub(crate) const KEYS_PATH: &str = "/access-keys/";

/// Returns the path of the users that replace the access keys of a user. `None` stands for the root user.
#[must_use]
pub fn keys_path(parent: Option<&str>) -> String {
    match parent {
        None => KEYS_PATH.to_owned(),
        Some(parent) => format!("{KEYS_PATH}{parent}/"),
    }
}

/// An access key of MinIO can become a user with this path. Returns the name of the user that had the key, which is
/// empty for the root user, and `None` for the path of any other user.
#[must_use]
pub fn parent_of(path: &str) -> Option<&str> {
    let parent = path.strip_prefix(KEYS_PATH)?;
    Some(parent.trim_end_matches('/'))
}

/// Returns the policy of a user with an access key that ends at a time, such as `2030-01-01T00:00:00Z`. Until then, the
/// user can neither remove this policy nor get other credentials that last longer, whatever its other policies allow.
#[must_use]
pub fn ending(end: &str) -> Value {
    let after = json!({ "DateGreaterThanEquals": { "aws:CurrentTime": end } });
    json!({ "Version": "2012-10-17", "Statement": [
        { "Effect": "Deny", "Action": "*", "Resource": "*", "Condition": after },
        { "Effect": "Deny", "Action": ["iam:*", "sts:AssumeRole"], "Resource": "*" },
    ] })
}

/// Returns the end in a policy that [`ending`] has returned.
#[must_use]
pub fn end_of(policy: &Value) -> Option<&str> {
    let end = policy.pointer("/Statement/0/Condition/DateGreaterThanEquals/aws:CurrentTime");
    end.and_then(Value::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Place, Policy};

    #[test]
    fn a_path_names_the_user_of_an_access_key() {
        assert_eq!(parent_of(&keys_path(Some("anna"))), Some("anna"));
        assert_eq!(parent_of(&keys_path(None)), Some(""));
        assert_eq!(parent_of("/"), None);
        assert_eq!(parent_of("/team/"), None);
    }

    #[test]
    fn the_policy_of_an_end_is_accepted_and_has_the_end() {
        let end = "2030-01-01T00:00:00.000Z";
        let policy = ending(end);
        assert!(Policy::parse_new(&policy.to_string(), Place::Identity).is_ok());
        assert_eq!(end_of(&policy), Some(end));
    }
}
