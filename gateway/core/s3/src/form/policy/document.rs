//! The JSON of a policy document. The errors of the parser name line and column.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::decimal::decimal;

/// A policy document. The names of its elements are case-sensitive.
#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Document {
    pub(super) expiration: String,
    pub(super) conditions: Vec<Condition>,
}

/// How a value is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Equals,
    StartsWith,
}

/// A condition of a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// The operator, the field after a `$`, and the value to compare with.
    Field(Operator, String, String),
    /// The minimum and maximum length of the file.
    Length(u64, u64),
}

impl Condition {
    /// Returns the name of the field.
    pub(super) fn field(&self) -> Option<&str> {
        match self {
            Self::Field(_, element, _) => element.strip_prefix('$'),
            Self::Length(..) => None,
        }
    }
}

/// Writes the condition as a list, as AWS does in error messages.
impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field(operator, element, value) => {
                let operator = match operator {
                    Operator::Equals => "eq",
                    Operator::StartsWith => "starts-with",
                };
                let texts = [operator, element.as_str(), value.as_str()];
                let [operator, element, value] = texts.map(serde_json::Value::from);
                write!(f, "[{operator}, {element}, {value}]")
            }
            Self::Length(min, max) => write!(f, "[\"content-length-range\", {min}, {max}]"),
        }
    }
}

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Conditions)
    }
}

struct Conditions;

impl<'de> Visitor<'de> for Conditions {
    type Value = Condition;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a condition, which is a list or an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut properties: A) -> Result<Condition, A::Error> {
        let first = properties.next_entry::<String, String>()?;
        let is_last = first.is_some() && properties.next_key::<IgnoredAny>()?.is_none();
        match first.filter(|_| is_last) {
            Some((name, value)) => {
                let element = format!("${name}");
                Ok(Condition::Field(Operator::Equals, element, value))
            }
            None => Err(A::Error::custom(
                "Invalid Simple-Condition: Simple-Conditions must have exactly one property specified",
            )),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Condition, A::Error> {
        let name: String = argument(&mut items)?;
        let operator = match name.to_ascii_lowercase().as_str() {
            "eq" => Some(Operator::Equals),
            "starts-with" => Some(Operator::StartsWith),
            "content-length-range" => None,
            _ => {
                let why = format!("Invalid Condition: unknown operation {name:?}");
                return Err(A::Error::custom(why));
            }
        };
        let condition = match operator {
            Some(operator) => {
                Condition::Field(operator, argument(&mut items)?, argument(&mut items)?)
            }
            None => {
                let (Length(min), Length(max)) = (argument(&mut items)?, argument(&mut items)?);
                Condition::Length(min, max)
            }
        };
        match items.next_element::<IgnoredAny>()? {
            Some(_) => Err(wrong_number()),
            None => Ok(condition),
        }
    }
}

/// Returns the next item of a condition.
fn argument<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(items: &mut A) -> Result<T, A::Error> {
    items.next_element()?.ok_or_else(wrong_number)
}

fn wrong_number<E: Error>() -> E {
    E::custom("Invalid Condition: it must have an operation and two arguments")
}

/// A length in bytes: a number, or text with a number.
struct Length(u64);

impl<'de> Deserialize<'de> for Length {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Lengths)
    }
}

struct Lengths;

impl Visitor<'_> for Lengths {
    type Value = Length;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a length in bytes")
    }

    fn visit_u64<E: Error>(self, length: u64) -> Result<Length, E> {
        Ok(Length(length))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Length, E> {
        let length = decimal(text).map(Length);
        length.ok_or_else(|| E::invalid_value(serde::de::Unexpected::Str(text), &self))
    }
}
