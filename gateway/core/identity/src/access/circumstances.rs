//! The values of condition keys about the caller, the time and the bucket. The protocol supplies those about the
//! connection, and the object service those about the operation.

use std::borrow::Cow;

use cairn_objects::Timestamp;
use cairn_objects::settings::Settings;
use cairn_policy::{Account, Context, Key, Plain, Tagged};

use crate::{Identity, LimitedKind, Origin};

/// The condition keys of a request that do not depend on its operation.
pub struct Circumstances<'a> {
    /// The caller, with what its protocol knows.
    pub origin: &'a Origin,
    /// The time of the decision.
    pub now: Timestamp,
    /// The account that owns the resource.
    pub owner: Account,
    /// The settings of the bucket, which contain its tags.
    pub settings: Option<&'a Settings>,
}

impl Context for Circumstances<'_> {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let own = match key {
            Key::Plain(key) => self.plain(*key),
            Key::Tag(Tagged::Principal, name) => self.principal_tag(name).map(Cow::Borrowed),
            Key::Tag(Tagged::Bucket, name) => self.bucket_tag(name).map(Cow::Borrowed),
            Key::Claim(prefix, name) => {
                let own = self.origin.user.value_of_claim(prefix, name, index);
                let of_token = || self.origin.conditions.value(key, index);
                return own.map(Cow::Borrowed).or_else(of_token);
            }
            Key::Tag(..) => None,
        };
        match own {
            Some(value) => (index == 0).then_some(value),
            None => self.origin.conditions.value(key, index),
        }
    }
}

impl Circumstances<'_> {
    fn plain(&self, key: Plain) -> Option<Cow<'_, str>> {
        let user = &self.origin.user;
        let limited = user.limited();
        let session = limited.and_then(|limited| limited.session.as_ref());
        let is_anonymous = matches!(user.identity, Identity::Anonymous);
        let borrowed = |text: &'_ Option<String>| text.clone().map(Cow::Owned);
        match key {
            Plain::CurrentTime => Some(self.now.to_iso8601().into()),
            Plain::EpochTime => Some(self.now.seconds().to_string().into()),
            Plain::PrincipalIsAwsService | Plain::ViaAwsService => Some("false".into()),
            Plain::PrincipalType => Some(self.principal_type().into()),
            Plain::ResourceAccount | Plain::S3ResourceAccount => {
                Some(self.owner.to_string().into())
            }
            _ if is_anonymous => None,
            Plain::PrincipalAccount => Some(self.account().to_string().into()),
            Plain::PrincipalArn => Some(self.principal_arn()),
            Plain::UserId => Some(match limited {
                Some(limited) => Cow::Borrowed(limited.id.as_str()),
                None => self.account().to_string().into(),
            }),
            Plain::UserName => borrowed(&limited?.name),
            Plain::TokenIssueTime => Some(user.session_began?.to_iso8601().into()),
            // As on AWS, only temporary credentials have this key. None of them comes from a sign-in with two factors.
            Plain::MultiFactorAuthPresent => user.session_began.map(|_| "false".into()),
            Plain::SourceIdentity => borrowed(&session?.source_identity),
            Plain::FederatedProvider => borrowed(&session?.provider),
            _ => None,
        }
    }

    /// Returns the account for which the caller acts. The operator of the cluster is the root user of
    /// each.
    fn account(&self) -> Account {
        if self.origin.user.is_operator() {
            self.owner
        } else {
            self.origin.user.account()
        }
    }

    /// Returns the ARN that policies name: for a session of a role it is that of the role. The caller
    /// has signed the request.
    fn principal_arn(&self) -> Cow<'_, str> {
        match self.origin.user.limited() {
            None => format!("arn:aws:iam::{}:root", self.account()).into(),
            Some(limited) => match &limited.kind {
                LimitedKind::RoleSession { role, .. } => Cow::Borrowed(role),
                LimitedKind::User
                | LimitedKind::FederatedUser { .. }
                | LimitedKind::Person(_)
                | LimitedKind::PersonalKey(_) => Cow::Borrowed(&limited.arn),
            },
        }
    }

    fn principal_type(&self) -> &'static str {
        match &self.origin.user.identity {
            Identity::Anonymous => "Anonymous",
            Identity::Root => "Account",
            Identity::Limited(limited) => match limited.kind {
                LimitedKind::User => "User",
                LimitedKind::RoleSession { .. } => "AssumedRole",
                LimitedKind::FederatedUser { .. }
                | LimitedKind::Person(_)
                | LimitedKind::PersonalKey(_) => "FederatedUser",
            },
        }
    }

    fn principal_tag(&self, name: &str) -> Option<&str> {
        let tags = &self.origin.user.limited()?.tags;
        // The names of these tags are compared without regard to letter case.
        let mut found = tags
            .iter()
            .filter(|(tag, _)| tag.eq_ignore_ascii_case(name));
        found.next().map(|(_, value)| value.as_str())
    }

    fn bucket_tag(&self, name: &str) -> Option<&str> {
        let tags = &self.settings?.tagging.as_ref()?.set.tags;
        let found = tags.iter().find(|tag| tag.key == name);
        found.map(|tag| tag.value.as_str())
    }
}
