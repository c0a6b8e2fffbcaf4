//! The values of a condition, prepared for comparison.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::address::AddressRange;
use super::operator::{Order, Test};
use super::time;
use crate::arn::ArnPattern;
use crate::fault::quoted;
use crate::keys::Context;
use crate::pattern::{Match, Pattern, Syntax};

/// The values that a policy lists for one key.
#[derive(Debug)]
pub(crate) enum Values {
    Text(Vec<Pattern>),
    Arn(Vec<ArnPattern>),
    Number(Order, Vec<f64>),
    Date(Order, Vec<i128>),
    Bool(Vec<bool>),
    Binary(Vec<Vec<u8>>),
    Address(Vec<AddressRange>),
    Null(Vec<bool>),
}

impl Values {
    /// Creates an empty list for an operator.
    pub(crate) fn new(test: Test) -> Self {
        match test {
            Test::Text | Test::AnyCase | Test::Like => Self::Text(Vec::new()),
            Test::Number(order) => Self::Number(order, Vec::new()),
            Test::Date(order) => Self::Date(order, Vec::new()),
            Test::Bool => Self::Bool(Vec::new()),
            Test::Binary => Self::Binary(Vec::new()),
            Test::Address => Self::Address(Vec::new()),
            Test::Arn => Self::Arn(Vec::new()),
            Test::Null => Self::Null(Vec::new()),
        }
    }

    /// Parses a value and adds it.
    ///
    /// # Errors
    /// The end of a sentence that begins with the position of the value.
    pub(crate) fn add(&mut self, test: Test, text: &str, variables: bool) -> Result<(), String> {
        let wrong = |what| move || format!("must be {what}, not {}", quoted(text));
        match self {
            Self::Text(list) => {
                let syntax = Syntax {
                    wildcards: test == Test::Like,
                    variables,
                    any_case: test == Test::AnyCase,
                };
                list.push(Pattern::parse(text, syntax)?);
            }
            Self::Arn(list) => list.push(ArnPattern::parse(text, variables)?),
            Self::Number(_, list) => list.push(number(text).ok_or_else(wrong("a number"))?),
            Self::Date(_, list) => {
                let what = "a time like 2030-01-31T12:00:00Z or seconds since 1970";
                list.push(time::parse(text).ok_or_else(wrong(what))?);
            }
            Self::Bool(list) | Self::Null(list) => {
                list.push(boolean(text).ok_or_else(wrong("true or false"))?);
            }
            Self::Binary(list) => {
                let bytes = BASE64_STANDARD.decode(text).ok();
                list.push(bytes.ok_or_else(wrong("Base64"))?);
            }
            Self::Address(list) => {
                let what = "an address or a range like 203.0.113.0/24";
                list.push(AddressRange::parse(text).ok_or_else(wrong(what))?);
            }
        }
        Ok(())
    }

    /// The values that can contain variables.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = &Pattern> {
        let (texts, arns): (&[Pattern], &[ArnPattern]) = match self {
            Self::Text(list) => (list, &[]),
            Self::Arn(list) => (&[], list),
            _ => (&[], &[]),
        };
        texts.iter().chain(arns.iter().flat_map(ArnPattern::parts))
    }

    /// Whether a value of the request matches one of these.
    pub(crate) fn match_text(&self, found: &str, context: &dyn Context) -> Match {
        let is_match = match self {
            Self::Text(list) => {
                return any(list
                    .iter()
                    .map(|wanted| wanted.matches(found.as_bytes(), context)));
            }
            Self::Arn(list) => {
                return any(list.iter().map(|wanted| wanted.matches(found, context)));
            }
            Self::Number(order, list) => number(found)
                .is_some_and(|found| list.iter().any(|wanted| order.holds(&found, wanted))),
            Self::Date(order, list) => time::parse(found)
                .is_some_and(|found| list.iter().any(|wanted| order.holds(&found, wanted))),
            Self::Bool(list) => boolean(found).is_some_and(|found| list.contains(&found)),
            Self::Binary(list) => list.iter().any(|wanted| wanted == found.as_bytes()),
            Self::Address(list) => found
                .parse()
                .is_ok_and(|found| list.iter().any(|wanted| wanted.contains(found))),
            Self::Null(_) => false,
        };
        if is_match { Match::Yes } else { Match::No }
    }
}

/// Combines the results for the values of a list.
pub(crate) fn any(results: impl Iterator<Item = Match>) -> Match {
    let mut combined = Match::No;
    for result in results {
        match result {
            Match::Yes => return Match::Yes,
            Match::Unresolved => combined = Match::Unresolved,
            Match::No => {}
        }
    }
    combined
}

fn number(text: &str) -> Option<f64> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_decimal = digits.starts_with(|c: char| c.is_ascii_digit())
        && digits.chars().all(|c| c.is_ascii_digit() || c == '.');
    is_decimal.then(|| text.parse().ok()).flatten()
}

fn boolean(text: &str) -> Option<bool> {
    match text {
        _ if text.eq_ignore_ascii_case("true") => Some(true),
        _ if text.eq_ignore_ascii_case("false") => Some(false),
        _ => None,
    }
}
