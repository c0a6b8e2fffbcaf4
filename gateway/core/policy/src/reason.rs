//! Why a request was denied.

use std::borrow::Cow;

use crate::caller::Caller;
use crate::request::Request;

/// Why a request was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason<'p> {
    /// A statement denies the request.
    ExplicitDeny {
        /// The policy with the statement.
        policy: PolicyType,
        /// The name of the policy, if it has one.
        name: Option<&'p str>,
        /// The `Sid` of the statement.
        sid: Option<&'p str>,
        /// The position of the statement in its policy, starting at 1.
        number: usize,
    },
    /// No statement allows the request.
    NotAllowed {
        /// Where a statement that allows it is missing.
        policy: PolicyType,
    },
}

/// The types of policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyType {
    /// A policy of a user, a group or a role.
    Identity,
    /// A policy of a session.
    Session,
    /// The policy or the access control list of a bucket or an object.
    Resource,
    /// The trust policy of a role.
    Trust,
}

impl PolicyType {
    fn name(self) -> &'static str {
        match self {
            Self::Identity => "identity-based policy",
            Self::Session => "session policy",
            Self::Resource => "resource-based policy",
            Self::Trust => "role trust policy",
        }
    }
}

impl Reason<'_> {
    /// Returns the message for the caller. It gives the reason only to callers of the account that
    /// owns the resource.
    #[must_use]
    pub fn explain(&self, request: &Request<'_>) -> Cow<'static, str> {
        match request.caller {
            Caller::Member(member) if member.account == request.owner => {
                Cow::Owned(self.sentence(request))
            }
            _ => Cow::Borrowed("Access Denied"),
        }
    }

    /// Returns the reason for the operator, whatever account the caller belongs to.
    #[must_use]
    pub fn describe(&self, request: &Request<'_>) -> String {
        let sentence = self.sentence(request);
        match self {
            Self::ExplicitDeny {
                name: Some(name), ..
            } => format!("{sentence} of the policy \"{name}\""),
            Self::ExplicitDeny { .. } | Self::NotAllowed { .. } => sentence,
        }
    }

    fn sentence(&self, request: &Request<'_>) -> String {
        let Request {
            caller,
            action,
            resource,
            ..
        } = request;
        let because = match self {
            Self::ExplicitDeny {
                policy,
                sid,
                number,
                ..
            } => {
                let article = if *policy == PolicyType::Identity {
                    "an"
                } else {
                    "a"
                };
                let policy = policy.name();
                let statement = match sid {
                    Some(sid) => format!("\"{sid}\""),
                    None => number.to_string(),
                };
                format!("with an explicit deny in {article} {policy}: statement {statement}")
            }
            Self::NotAllowed { policy } => {
                format!("because no {} allows the {action} action", policy.name())
            }
        };
        format!(
            "User: {caller} is not authorized to perform: {action} on resource: \"{resource}\" \
             {because}"
        )
    }
}
