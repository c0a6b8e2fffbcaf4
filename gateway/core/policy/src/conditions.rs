//! The `Condition` element.

mod address;
mod operator;
mod time;
mod values;

use crate::effect::Effect;
use crate::keys::{Context, Key};
use crate::pattern::{Match, Pattern};

pub use address::AddressRange;
pub(crate) use operator::Operator;
pub(crate) use values::{Values, any};

/// Returns one text for all notations of a value.
pub(crate) fn canonical_value(operator: &str, value: String) -> String {
    let canonical = match Operator::parse(operator).map(|operator| operator.test) {
        Some(operator::Test::Address) => AddressRange::parse(&value).map(AddressRange::network),
        Some(operator::Test::Date(_)) => time::parse(&value).map(|time| time.to_string()),
        Some(operator::Test::Bool | operator::Test::Null) => Some(value.to_ascii_lowercase()),
        _ => None,
    };
    canonical.unwrap_or(value)
}

/// The values of one key under one operator.
#[derive(Debug)]
pub(crate) struct Condition {
    pub(crate) operator: Operator,
    pub(crate) key: Key,
    pub(crate) values: Values,
}

/// How an operator treats a key with several values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quantifier {
    /// One value of the request must match; for a negated operator, none may.
    None,
    /// `ForAllValues:`
    All,
    /// `ForAnyValue:`
    Any,
}

impl Condition {
    /// The key, and those of the variables in the values.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        std::iter::once(&self.key).chain(self.values.patterns().flat_map(Pattern::keys))
    }

    /// Whether a request meets the condition.
    pub(crate) fn is_met(&self, context: &dyn Context, effect: Effect) -> bool {
        if let Values::Null(wanted) = &self.values {
            return wanted.contains(&context.value(&self.key, 0).is_none());
        }
        let Operator {
            quantifier,
            is_negated,
            if_exists,
            ..
        } = self.operator;
        let mut is_absent = true;
        let mut all = true;
        let mut any = false;
        let mut index = 0;
        while let Some(value) = context.value(&self.key, index) {
            index += 1;
            // For AWS, an empty text is an absent value if the key can have several.
            if quantifier != Quantifier::None && value.is_empty() {
                continue;
            }
            is_absent = false;
            let passes = match self.values.match_text(&value, context) {
                Match::Yes => !is_negated,
                Match::No => is_negated,
                // A variable without a value never widens an Allow and never narrows a Deny.
                Match::Unresolved => is_negated && effect == Effect::Deny,
            };
            all &= passes;
            any |= passes;
        }
        match quantifier {
            _ if is_absent && if_exists => true,
            _ if !is_absent && self.key.has_spellings() => {
                if is_negated {
                    all
                } else {
                    any
                }
            }
            Quantifier::All => all,
            Quantifier::Any => any,
            Quantifier::None if is_negated => all,
            Quantifier::None => any,
        }
    }
}
