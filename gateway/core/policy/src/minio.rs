//! Policies of MinIO, and the names and policies in the records of service accounts.
//!
//! ```text
//!   a policy ── services, credentials ── convert ── accepted ──> the same policy for Cairn, and what was left out
//! ```

mod accepted;
mod bucket_policy;
mod canned;
mod convert;
mod credentials;
mod elements;
mod services;
mod user_name;

pub use bucket_policy::{PolicyDocument, with_anonymous_condition, without_anonymous_condition};
pub use canned::{canned, canned_names};
pub use convert::{Converted, all, convert, convert_all, denies};
pub use elements::{sorted, statements};
pub use user_name::of_user;

use serde_json::{Value, json};

/// The inline policy in which older releases store the own policy of a service account.
pub const OWN_POLICY: &str = "minio";
/// The inline policy in which older releases store the expiry of a service account.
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
    json!({ "Version": "2012-10-17", "Statement": [
        denial_from(end),
        { "Effect": "Deny", "Action": ["iam:*", "sts:AssumeRole"], "Resource": "*" },
    ] })
}

/// Returns a policy that denies everything from a time on, and nothing before.
#[must_use]
pub fn denying_from(end: &str) -> Value {
    json!({ "Version": "2012-10-17", "Statement": [denial_from(end)] })
}

fn denial_from(end: &str) -> Value {
    let after = json!({ "DateGreaterThanEquals": { "aws:CurrentTime": end } });
    json!({ "Effect": "Deny", "Action": "*", "Resource": "*", "Condition": after })
}

/// Returns the times in such a policy. It has several if two sites have changed it at once.
pub fn ends_of(policy: &Value) -> impl Iterator<Item = &str> {
    statements(policy).iter().filter_map(|statement| {
        let end = statement.pointer("/Condition/DateGreaterThanEquals/aws:CurrentTime");
        end.and_then(Value::as_str)
    })
}

/// The tag of a service account that was disabled by itself. It stays so when its owner is enabled.
pub const DISABLED_TAG: &str = "minio:disabled";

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
        assert!(ends_of(&policy).eq([end]));
        assert!(ends_of(&denying_from(end)).eq([end]));
    }
}
