//! The values of condition keys that only the calls of STS have.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_policy::{Context, Key, Plain, Tagged};

use super::parameters::Tag;
use crate::caller::Conditions;

/// The circumstances of a call that starts a session.
#[derive(Debug)]
pub(super) struct CallConditions {
    /// The circumstances of the request.
    pub(super) request: Arc<dyn Conditions>,
    /// The name of the session.
    pub(super) session: String,
    /// The external ID, which an account tells others so that they can prove for whom they act.
    pub(super) external_id: Option<String>,
    /// The source identity that the call sets.
    pub(super) source_identity: String,
    /// The session tags that the call sets.
    pub(super) tags: Vec<Tag>,
    /// The tags of the role.
    pub(super) role_tags: Vec<(String, String)>,
    /// The claims of the token of an identity provider, and the address of the provider.
    pub(super) claims: Option<(String, Vec<(String, String)>)>,
}

impl Context for CallConditions {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let text = match key {
            Key::Plain(key) => self.plain(*key, index),
            Key::Tag(Tagged::Request, name) if index == 0 => {
                let mut tags = self.tags.iter();
                let found = tags.find(|tag| tag.key.eq_ignore_ascii_case(name));
                found.map(|tag| tag.value.as_str())
            }
            Key::Tag(Tagged::Resource | Tagged::Iam, name) if index == 0 => {
                let mut tags = self.role_tags.iter();
                let found = tags.find(|(key, _)| key.eq_ignore_ascii_case(name));
                found.map(|(_, value)| value.as_str())
            }
            Key::Claim(issuer, name) => self.claim(issuer, name, index),
            Key::Tag(..) => None,
        };
        match text {
            Some(text) => Some(Cow::Borrowed(text)),
            None => self.request.value(key, index),
        }
    }
}

/// Returns the only value of a key. An empty text is no value.
fn single(text: &str, index: usize) -> Option<&str> {
    (index == 0 && !text.is_empty()).then_some(text)
}

impl CallConditions {
    fn plain(&self, key: Plain, index: usize) -> Option<&str> {
        match key {
            Plain::StsExternalId => single(self.external_id.as_deref()?, index),
            Plain::StsRoleSessionName => single(&self.session, index),
            Plain::StsSourceIdentity => single(&self.source_identity, index),
            Plain::TagKeys => self.tags.get(index).map(|tag| tag.key.as_str()),
            Plain::StsTransitiveTagKeys => {
                let mut transitive = self.tags.iter().filter(|tag| tag.is_transitive);
                transitive.nth(index).map(|tag| tag.key.as_str())
            }
            _ => None,
        }
    }

    fn claim(&self, issuer: &str, name: &str, index: usize) -> Option<&str> {
        let (address, claims) = self.claims.as_ref()?;
        if !address.eq_ignore_ascii_case(issuer) {
            return None;
        }
        // Otherwise a user that can add claims could add another value for a condition.
        let is_exact = claims.iter().any(|(claim, _)| claim == name);
        let mut values = claims.iter().filter(|(claim, _)| {
            if is_exact {
                claim == name
            } else {
                claim.eq_ignore_ascii_case(name)
            }
        });
        values.nth(index).map(|(_, value)| value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trust_policy_sees_the_call_and_only_the_claims_of_its_provider() {
        let tag = |key: &str, is_transitive| Tag {
            key: key.to_owned(),
            value: "blue".to_owned(),
            is_transitive,
        };
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let claims = vec![
            pair("sub", "ann"),
            pair("SUB", "admin"),
            pair("Aud", "console"),
        ];
        let call = CallConditions {
            request: Arc::new(cairn_policy::Unknown),
            session: "nightly".to_owned(),
            external_id: None,
            source_identity: String::new(),
            tags: vec![tag("team", false), tag("project", true)],
            role_tags: vec![pair("Stage", "test")],
            claims: Some(("id.example.com".to_owned(), claims)),
        };
        for (name, expected) in [
            ("sts:RoleSessionName", &["nightly"][..]),
            ("sts:SourceIdentity", &[]),
            ("sts:ExternalId", &[]),
            ("aws:TagKeys", &["team", "project"]),
            ("sts:TransitiveTagKeys", &["project"]),
            ("aws:RequestTag/Team", &["blue"]),
            ("aws:ResourceTag/stage", &["test"]),
            ("aws:ResourceTag/team", &[]),
            ("id.example.com:sub", &["ann"]),
            ("id.example.com:aud", &["console"]),
            ("other.example.com:sub", &[]),
        ] {
            let key = Key::parse(name).unwrap();
            let values: Vec<_> = (0..).map_while(|index| call.value(&key, index)).collect();
            assert_eq!(values, expected, "{name}");
        }
    }
}
