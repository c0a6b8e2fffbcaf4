//! The `Action` and `NotAction` elements.

pub(crate) mod operator;
pub(crate) mod s3;

use cairn_model::OperatorAction;

use crate::fault::quoted;
use crate::pattern::{Pattern, Syntax};
use crate::place::Place;
use crate::services::{Service, check_foreign};

/// The longest action that is compared without allocating.
pub(crate) const ACTION_MAX: usize = 64;

/// One pattern of the element.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ActionPattern {
    /// The pattern in lower case.
    pattern: Pattern,
    /// Whether it names a service that Cairn does not have, so that no request matches.
    pub(crate) is_foreign: bool,
    /// Whether it spells the namespace of the [`operator`] actions.
    pub(crate) names_operator: bool,
    /// Whether it is `s3:*`.
    pub(crate) is_all_of_s3: bool,
}

impl ActionPattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// The end of a sentence that begins with the position of the text.
    pub(crate) fn parse(text: &str, place: Place<'_>) -> Result<Self, String> {
        let is_foreign = match text {
            "*" | "*:*" => false,
            _ => check(text, place)?.is_none(),
        };
        let syntax = Syntax {
            wildcards: true,
            variables: false,
            any_case: false,
        };
        let text = match text {
            "*:*" => "*",
            _ => text,
        };
        Ok(Self {
            pattern: Pattern::parse(&text.to_ascii_lowercase(), syntax)?,
            is_foreign,
            names_operator: operator::is_spelled(text),
            is_all_of_s3: text.eq_ignore_ascii_case("s3:*"),
        })
    }

    /// Checks that an action of S3 or of the operator matches. Stored policies are not checked, because they may come
    /// from a release that knows more actions.
    ///
    /// # Errors
    /// As [`ActionPattern::parse`].
    pub(crate) fn check_known(&self, text: &str) -> Result<(), String> {
        if operator::is_misspelled(text) {
            let text = quoted(text);
            return Err(format!(
                "must begin with cairn.admin: to name an operator action, unlike {text}"
            ));
        }
        let is_operator =
            |action: &OperatorAction| self.matches(action.name().to_ascii_lowercase().as_bytes());
        if self.names_operator && !OperatorAction::ALL.iter().any(is_operator) {
            return Err(format!("matches no operator action: {}", quoted(text)));
        }
        let is_of_s3 = text
            .get(..3)
            .is_some_and(|start| start.eq_ignore_ascii_case("s3:"));
        let is_match =
            |name: &&str| self.matches(format!("s3:{name}").to_ascii_lowercase().as_bytes());
        if is_of_s3 && !s3::ACTIONS.iter().any(is_match) {
            Err(format!("matches no action of S3: {}", quoted(text)))
        } else {
            Ok(())
        }
    }

    /// Whether an action in lower case matches.
    pub(crate) fn matches(&self, action: &[u8]) -> bool {
        self.pattern.matches_plain(action)
    }
}

/// Checks a pattern and returns its service, or `None` for one that Cairn does not have.
fn check(text: &str, place: Place<'_>) -> Result<Option<Service>, String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "*?".contains(c);
    let Some((service, name)) = text.split_once(':') else {
        return Err(format!(
            "must be * or an action like s3:GetObject, not {}",
            quoted(text)
        ));
    };
    if name.is_empty() || !name.chars().all(is_name) {
        return Err(format!(
            "must be an action like s3:GetObject, not {}",
            quoted(text)
        ));
    }
    if operator::is_spelled(text) && matches!(place, Place::Identity | Place::Session) {
        return Ok(Some(Service::Cairn));
    }
    let Some(service) = Service::find(service) else {
        return check_foreign(service, place).map(|()| None);
    };
    match (place, service) {
        (Place::Trust, Service::Sts) | (Place::Identity | Place::Session, _) => Ok(Some(service)),
        (Place::Trust, _) => Err(format!("must be an action of sts, not {}", quoted(text))),
        (Place::Bucket(_), Service::S3 | Service::Cairn) => Ok(Some(service)),
        (Place::Bucket(_), _) => Err(format!("must be an action of s3, not {}", quoted(text))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_actions_of_s3_are_found() {
        let check = |text: &str| {
            let pattern = ActionPattern::parse(text, Place::Identity).unwrap();
            pattern.check_known(text)
        };
        for known in [
            "*",
            "*:*",
            "s3:*",
            "S3:getobject",
            "s3:Get*Acl",
            "s3:?etObject",
            "iam:Anything",
        ] {
            assert_eq!(check(known), Ok(()), "{known}");
        }
        for wrong in ["s3:GetObjects", "s3:Read*", "S3:?"] {
            let fault = check(wrong).unwrap_err();
            assert!(fault.contains(wrong), "{fault}");
        }
    }
}
