//! Policy documents: their elements, their limits and what is wrong with them.

mod element;
mod read;

use crate::actions::ACTION_MAX;
use crate::anonymous::AnonymousCaller;
use crate::bytes::Joined;
use crate::caller::Caller;
use crate::claims;
use crate::fault::Fault;
use crate::issuer;
use crate::json;
use crate::place::Place;
use crate::public;
use crate::resource::{Resource, Target};
use crate::statement::Case;
use crate::statements::Statements;

/// A prepared policy.
#[derive(Debug)]
pub struct Policy {
    pub(crate) is_trust: bool,
    pub(crate) statements: Statements,
    is_public: bool,
    pub(crate) name: Option<String>,
}

impl Policy {
    /// Parses a stored policy document. A byte-order mark is ignored.
    ///
    /// # Errors
    /// A [`Fault`] if the document is too large, is not JSON, has an element that AWS or Cairn does
    /// not know, or lacks one that the place requires.
    pub fn parse(text: &str, place: Place<'_>) -> Result<Self, Fault> {
        Self::read(text, place, false)
    }

    /// Parses a policy document that is about to be stored.
    ///
    /// # Errors
    /// As [`Policy::parse`], and for an action that S3 does not have or a claim that never has a value.
    pub fn parse_new(text: &str, place: Place<'_>) -> Result<Self, Fault> {
        let policy = Self::read(text, place, true)?;
        policy.check_claims(place)?;
        Ok(policy)
    }

    /// Checks that all claims in a new policy can have a value. Only a trust policy sees the whole token of a provider.
    ///
    /// # Errors
    /// A [`Fault`] that names the claim.
    pub fn check_claims(&self, place: Place<'_>) -> Result<(), Fault> {
        issuer::check_keys(&self.statements).map_err(|message| Fault::malformed(place, message))?;
        if self.is_trust {
            return Ok(());
        }
        claims::check_kept(&self.statements).map_err(|message| Fault::malformed(place, message))
    }

    fn read(text: &str, place: Place<'_>, is_new: bool) -> Result<Self, Fault> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        place.check_size(text)?;
        let malformed = |message| Fault::malformed(place, message);
        if text.trim().is_empty() {
            return Err(malformed("The policy is empty.".to_owned()));
        }
        let mut document = json::parse(text)
            .map_err(|error| malformed(format!("The policy is not valid JSON: {error}.")))?;
        let mut statements = read::statements(&document, place, is_new).map_err(malformed)?;
        if issuer::normalise_node(&mut document) {
            let normalised = read::statements(&document, place, is_new).map_err(malformed)?;
            statements.normalised = Some(Box::new(normalised));
        }
        let is_public = statements.iter().any(public::is_public);
        Ok(Self {
            is_trust: place == Place::Trust,
            is_public,
            name: None,
            statements,
        })
    }

    /// Sets the name by which operators learn that this policy has denied a request.
    #[must_use]
    pub fn named(mut self, name: &str) -> Self {
        self.name = Some(name.to_owned());
        self
    }

    /// Returns whether a statement denies an action to anyone, on any resource and under any condition.
    #[must_use]
    pub fn can_deny(&self, action: &str) -> bool {
        let action = Joined::<ACTION_MAX>::lower(action);
        self.statements.can_deny(action.as_bytes())
    }

    /// Returns whether a bucket policy allows anonymous callers an action on a resource, whatever their request is.
    #[must_use]
    pub fn opens(&self, action: &str, resource: Resource<'_>) -> bool {
        let action = Joined::<ACTION_MAX>::lower(action);
        self.statements.opens(&Case {
            caller: Caller::Anonymous,
            action: action.as_bytes(),
            target: Target::new(resource),
            context: &AnonymousCaller,
            alias: None,
        })
    }

    /// Returns whether a bucket policy gives access to the public by AWS's definition: it allows
    /// something to more than a fixed set of principals, addresses or sources.
    #[must_use]
    pub fn is_public(&self) -> bool {
        self.is_public
    }
}

impl Place<'_> {
    /// The highest size: in bytes for a bucket, and otherwise in characters without blanks.
    fn size_max(self) -> usize {
        match self {
            Self::Bucket(_) => 20 * 1024,
            Self::Identity => 10_240,
            Self::Session | Self::Trust => 2_048,
        }
    }

    pub(crate) fn check_size(self, text: &str) -> Result<(), Fault> {
        let max = self.size_max();
        let (size, unit) = match self {
            Self::Bucket(_) => (text.len(), "bytes"),
            _ => {
                let counted = text.chars().filter(|c| !c.is_whitespace());
                (counted.count(), "characters without blanks")
            }
        };
        if size > max {
            let message = format!("The policy has {size} {unit}, and {max} are allowed.");
            Err(Fault::too_large(self, message))
        } else {
            Ok(())
        }
    }
}
