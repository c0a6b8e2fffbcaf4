//! The claims about a person that policies can use.
//!
//! | key | has a value |
//! |---|---|
//! | `PROVIDER:NAME` | in a trust policy for every claim of the token, and elsewhere for those in [`KEPT_CLAIMS`] |
//! | `jwt:NAME` | for a person whose policies come from the claims of a provider |
//! | `ldap:NAME` | for a person of the directory |
//!
//! A session token has room for only a few claims. A Deny that tests another claim would have no effect, so such a policy
//! is refused.

use std::borrow::Cow;

use crate::fault::quoted;
use crate::keys::Key;
use crate::statements::Statements;

/// The claims of a web identity token that its session keeps.
pub const KEPT_CLAIMS: [&str; 6] = ["sub", "aud", "iss", "email", "preferred_username", "upn"];
/// Stands for the provider of the caller in a key, as in MinIO.
pub const JWT: &str = "jwt";
/// Stands for the directory in a key, as in MinIO.
pub const LDAP: &str = "ldap";
/// What is known about a person of the directory.
const OF_DIRECTORY: [&str; 3] = ["user", USERNAME, GROUPS];
const USERNAME: &str = "username";
const GROUPS: &str = "groups";

/// Parses a key that begins with `jwt:` or `ldap:`. Returns `None` for any other key.
pub(crate) fn parse(name: &str) -> Option<Result<Key, String>> {
    let (source, claim) = name.split_once(':')?;
    let (source, known) = match source.to_ascii_lowercase().as_str() {
        JWT => (JWT, KEPT_CLAIMS.as_slice()),
        LDAP => (LDAP, OF_DIRECTORY.as_slice()),
        _ => return None,
    };
    let found = known.iter().find(|one| one.eq_ignore_ascii_case(claim));
    let key = found.map(|claim| Key::Claim(source.into(), (*claim).into()));
    Some(key.ok_or_else(|| never_has_a_value(known)))
}

/// Returns whether a claim can have several values.
pub(crate) fn is_list(source: &str, claim: &str) -> bool {
    source == LDAP && claim == GROUPS
}

/// Returns the value of a condition in the letter case of its key. Distinguished names are normalised to lower case, and a
/// Deny must not miss because a policy spells a name as the directory does.
pub(crate) fn comparable<'t>(key: &Key, text: &'t str) -> Cow<'t, str> {
    let is_dn =
        matches!(key, Key::Claim(source, claim) if **source == *LDAP && **claim != *USERNAME);
    if is_dn && !text.contains("${") {
        text.to_lowercase().into()
    } else {
        text.into()
    }
}

/// The claims that a caller has but its session does not tell. A statement that denies something depending on them applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnknownClaims {
    /// The session tells all.
    #[default]
    None,
    /// The session does not say who has signed in at the identity provider. Older releases issue such sessions.
    All,
    /// The session has no room for all groups of a person of the directory.
    Groups,
}

impl UnknownClaims {
    pub(crate) fn include(self, key: &Key) -> bool {
        match (self, key) {
            (Self::All, Key::Claim(..)) => true,
            (Self::Groups, Key::Claim(source, claim)) => is_list(source, claim),
            _ => false,
        }
    }
}

fn never_has_a_value(known: &[&str]) -> String {
    let known = known.join(", ");
    format!("never has a value, because a session keeps only the claims {known}")
}

/// Checks that sessions keep all claims that some statements use.
pub(crate) fn check_kept(statements: &Statements) -> Result<(), String> {
    let is_kept = |claim: &str| {
        KEPT_CLAIMS
            .iter()
            .any(|one| one.eq_ignore_ascii_case(claim))
    };
    for statement in statements.iter() {
        for key in statement.keys() {
            if matches!(key, Key::Claim(source, claim) if **source != *LDAP && !is_kept(claim)) {
                return Err(format!(
                    "Statement {} uses the key {}, which {}. Test other claims in the trust policy of the role.",
                    statement.number,
                    quoted(&key.to_string()),
                    never_has_a_value(&KEPT_CLAIMS)
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use super::UnknownClaims;
    use crate::{
        Account, Caller, Identity, Member, Place, Policies, Policy, Request, Resource, Unknown,
        evaluate,
    };

    fn policy(resource: &str, condition: &Value) -> String {
        let statement = json!({
            "Effect": "Deny", "Action": "s3:*", "Resource": format!("arn:aws:s3:::a/{resource}"), "Condition": condition,
        });
        json!({ "Version": "2012-10-17", "Statement": statement }).to_string()
    }

    /// Returns policies with a key in each place where one can be.
    fn using(key: &str) -> [String; 4] {
        let variable = format!("${{{key}}}");
        let arn = format!("arn:aws:s3:::{variable}");
        [
            policy(&variable, &json!({})),
            policy("*", &json!({ "StringEquals": { key: "x" } })),
            policy("*", &json!({ "StringLike": { "s3:prefix": variable } })),
            policy("*", &json!({ "ArnLike": { "aws:SourceArn": arn } })),
        ]
    }

    #[test]
    fn only_a_new_policy_is_refused_for_a_claim_that_sessions_lack() {
        for text in using("id.example.com:department") {
            assert!(Policy::parse(&text, Place::Identity).is_ok(), "{text}");
            let fault = Policy::parse_new(&text, Place::Identity).unwrap_err();
            assert!(fault.message().contains("never has a value"), "{fault}");
        }
        let trust = json!({ "Statement": {
            "Effect": "Allow", "Principal": { "Federated": "p" }, "Action": "sts:AssumeRoleWithWebIdentity",
            "Condition": { "StringEquals": { "id.example.com:department": "x" } },
        } });
        assert!(Policy::parse_new(&trust.to_string(), Place::Trust).is_ok());
    }

    #[test]
    fn a_session_without_its_claims_is_denied_what_any_subject_could_be_denied() {
        let all = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;
        let is_allowed = |denial: &str, lacks_claims: UnknownClaims, key: &str| {
            let identity =
                [all, denial].map(|text| Arc::new(Policy::parse(text, Place::Identity).unwrap()));
            let policies = Policies {
                identity: &identity,
                lacks_claims,
                ..Policies::default()
            };
            let account = Account::default();
            let request = Request {
                caller: Caller::Member(Member {
                    account,
                    canonical_id: "",
                    identity: Identity::User(""),
                }),
                action: "s3:GetObject",
                resource: Resource::Object("a", key),
                owner: account,
                context: &Unknown,
            };
            evaluate(&policies, &request).is_allowed()
        };
        let of_one = policy(
            "hr/*",
            &json!({ "StringEquals": { "id.example.com:sub": "x" } }),
        );
        assert!(!is_allowed(&of_one, UnknownClaims::All, "hr/k"));
        assert!(is_allowed(&of_one, UnknownClaims::All, "other/k"));
        assert!(is_allowed(&of_one, UnknownClaims::None, "hr/k"));
        let of_each = policy("${id.example.com:sub}/review", &json!({}));
        assert!(!is_allowed(&of_each, UnknownClaims::All, "x/review"));
    }

    #[test]
    fn the_keys_of_minio_are_accepted_if_they_can_have_a_value() {
        for (key, is_accepted) in [
            ("id.example.com:Sub", true),
            ("jwt:preferred_username", true),
            ("JWT:Email", true),
            ("ldap:username", true),
            ("jwt:groups", false),
            ("ldap:mail", false),
        ] {
            for text in using(key) {
                let parsed = Policy::parse_new(&text, Place::Identity);
                assert_eq!(parsed.is_ok(), is_accepted, "{text}");
            }
        }
        let [variable, condition, ..] = using("ldap:groups");
        assert!(Policy::parse_new(&variable, Place::Identity).is_err());
        assert!(Policy::parse_new(&condition, Place::Identity).is_ok());
    }
}
