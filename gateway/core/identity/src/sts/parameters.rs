//! The parameters that all sessions have: duration, policies and tags.

use cairn_policy::{Place, Policy, normalise_policy};

use super::error::{StsCode, StsError};
use crate::iam::{TAG_RULE, is_tag};

/// The shortest duration of a session in seconds.
const DURATION_MIN: u64 = 900;
/// The maximum number of session tags.
const TAGS_MAX: usize = 50;
/// The maximum number of managed policies that limit a session.
const POLICY_ARNS_MAX: usize = 10;
/// The maximum length of session policies and tags together. A presigned URL contains the session
/// token, and must not become longer than [`cairn_model::limits::URI_LEN_MAX`].
pub(super) const PACKED_LEN_MAX: usize = 3_072;

/// A session tag.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Tag {
    /// The key, which is unique without regard to letter case.
    #[prost(string, tag = "1")]
    pub key: String,
    /// The value.
    #[prost(string, tag = "2")]
    pub value: String,
    /// Whether sessions that begin with the credentials of this session get the tag too.
    #[prost(bool, tag = "3")]
    pub is_transitive: bool,
}

impl Tag {
    /// Returns the tags as pairs of key and value.
    pub(super) fn pairs(tags: &[Self]) -> Vec<(String, String)> {
        let pairs = tags.iter().map(|tag| (tag.key.clone(), tag.value.clone()));
        pairs.collect()
    }
}

/// What limits and describes a session. The session token contains it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SessionParameters {
    /// The session policy, or an empty text.
    #[prost(string, tag = "1")]
    pub policy: String,
    /// The ARNs of managed policies that limit the session like the session policy.
    #[prost(string, repeated, tag = "2")]
    pub policy_arns: Vec<String>,
    /// The session tags.
    #[prost(message, repeated, tag = "3")]
    pub tags: Vec<Tag>,
    /// The source identity of the session, or an empty text. Further sessions keep it.
    #[prost(string, tag = "4")]
    pub source_identity: String,
}

impl SessionParameters {
    /// Checks the parameters. Returns the share of the permitted length that they need, in percent.
    ///
    /// # Errors
    /// `ValidationError`, `MalformedPolicyDocument`, `PackedPolicyTooLarge`.
    pub(super) fn check(&mut self) -> Result<u64, StsError> {
        if !self.policy.is_empty() {
            self.policy = normalise_policy(&self.policy);
            Policy::parse(&self.policy, Place::Session)?.check_claims(Place::Session)?;
            self.policy = without_blanks(&self.policy);
        }
        if self.policy_arns.len() > POLICY_ARNS_MAX {
            let message = format!("A session has at most {POLICY_ARNS_MAX} managed policies.");
            return Err(StsError::validation(message));
        }
        check_tags(&self.tags)?;
        if !self.source_identity.is_empty() {
            check_name("SourceIdentity", &self.source_identity, 64)?;
        }
        let arns: usize = self.policy_arns.iter().map(String::len).sum();
        let tags = self.tags.iter().map(|tag| tag.key.len() + tag.value.len());
        let length = self.policy.len() + arns + tags.sum::<usize>();
        let percent = (length * 100).div_ceil(PACKED_LEN_MAX);
        if percent > 100 {
            Err(StsError::Refused(
                StsCode::PackedPolicyTooLarge,
                format!("The session policies and tags take {percent}% of the space for them."),
            ))
        } else {
            Ok(percent as u64)
        }
    }
}

/// Returns whether two keys of session tags are the same. Their letter case does not matter.
#[must_use]
pub fn is_same_key(one: &str, other: &str) -> bool {
    one.to_lowercase() == other.to_lowercase()
}

fn check_tags(tags: &[Tag]) -> Result<(), StsError> {
    if tags.len() > TAGS_MAX {
        let message = format!("A session has at most {TAGS_MAX} tags.");
        return Err(StsError::validation(message));
    }
    for (index, tag) in tags.iter().enumerate() {
        if !is_tag(&tag.key, &tag.value) {
            return Err(StsError::validation(TAG_RULE));
        }
        let mut before = tags.iter().take(index);
        if before.any(|other| is_same_key(&other.key, &tag.key)) {
            return Err(StsError::Refused(
                StsCode::InvalidParameterValue,
                "Duplicate tag keys found. Please note that Tag keys are case insensitive."
                    .to_owned(),
            ));
        }
    }
    Ok(())
}

/// Checks a name that becomes part of an ARN or of a condition.
pub(super) fn check_name(parameter: &str, text: &str, longest: usize) -> Result<(), StsError> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(c);
    if (2..=longest).contains(&text.len()) && text.chars().all(is_allowed) {
        Ok(())
    } else {
        Err(StsError::validation(format!(
            "{parameter} must have 2 to {longest} characters: letters, digits and _+=,.@-"
        )))
    }
}

/// Returns the duration of a session in seconds.
pub(super) fn duration(asked: Option<u64>, default: u64, longest: u64) -> Result<u64, StsError> {
    let seconds = asked.unwrap_or(default);
    if (DURATION_MIN..=longest).contains(&seconds) {
        Ok(seconds)
    } else {
        Err(StsError::validation(format!(
            "DurationSeconds must be {DURATION_MIN} to {longest} for this session, not {seconds}."
        )))
    }
}

/// Removes a byte-order mark and the blanks between the elements of a JSON document.
fn without_blanks(json: &str) -> String {
    let (mut is_text, mut is_escaped) = (false, false);
    let mut kept = String::with_capacity(json.len());
    for character in json.trim_start_matches('\u{feff}').chars() {
        if is_text || !character.is_ascii_whitespace() {
            kept.push(character);
        }
        match character {
            '"' if !is_escaped => is_text = !is_text,
            _ => {}
        }
        is_escaped = is_text && character == '\\' && !is_escaped;
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tag(key: &str) -> Tag {
        Tag {
            key: key.to_owned(),
            value: "v".to_owned(),
            is_transitive: false,
        }
    }

    fn refusal(parameters: &SessionParameters) -> StsCode {
        match parameters.clone().check() {
            Err(StsError::Refused(code, _)) => code,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn blanks_outside_of_texts_take_no_space() {
        let json = "\u{feff}{\r\n \"a b\" : \"\\\\\" , \"c\\\" d\" :\t[ ] }";
        assert_eq!(without_blanks(json), r#"{"a b":"\\","c\" d":[]}"#);
    }

    #[test]
    fn the_space_for_policies_and_tags_is_limited() {
        let mut small = SessionParameters {
            tags: vec![tag("team")],
            ..Default::default()
        };
        assert_eq!(small.check(), Ok(1));
        let value = "v".repeat(256);
        let many = (0..13).map(|number| Tag {
            value: value.clone(),
            ..tag(&number.to_string())
        });
        let large = SessionParameters {
            tags: many.collect(),
            ..Default::default()
        };
        assert_eq!(refusal(&large), StsCode::PackedPolicyTooLarge);
    }

    #[test]
    fn invalid_parameters_are_refused() {
        for (tags, policy, expected) in [
            (vec![tag("a"), tag("A")], "", StsCode::InvalidParameterValue),
            (vec![tag("")], "", StsCode::ValidationError),
            (vec![tag("a\n")], "", StsCode::ValidationError),
            (vec![], "{", StsCode::MalformedPolicyDocument),
            (
                vec![],
                r#"{"Statement":[]"#,
                StsCode::MalformedPolicyDocument,
            ),
        ] {
            let parameters = SessionParameters {
                policy: policy.to_owned(),
                tags,
                ..Default::default()
            };
            assert_eq!(refusal(&parameters), expected, "{parameters:?}");
        }
        assert!(check_name("RoleSessionName", "a/b", 64).is_err());
        assert!(check_name("RoleSessionName", "a", 64).is_err());
        assert!(check_name("RoleSessionName", "me@example.com", 64).is_ok());
    }

    #[test]
    fn a_session_lasts_at_least_15_minutes() {
        assert_eq!(duration(None, 3_600, 43_200), Ok(3_600));
        assert_eq!(duration(Some(900), 3_600, 43_200), Ok(900));
        assert!(duration(Some(899), 3_600, 43_200).is_err());
        assert!(duration(Some(43_201), 3_600, 43_200).is_err());
    }
}
