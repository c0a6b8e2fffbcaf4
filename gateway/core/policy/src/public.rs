//! What is public, and the settings that block it.

use std::borrow::Cow;

use crate::conditions::{Condition, Quantifier, Values};
use crate::effect::Effect;
use crate::keys::{Context, Key, Plain};
use crate::principals::Principal;
use crate::statement::Statement;

/// A request of which nothing is known, so that variables in a policy have no value.
#[derive(Clone, Copy, Debug)]
pub struct Unknown;

impl Context for Unknown {
    fn value(&self, _: &Key, _: usize) -> Option<Cow<'_, str>> {
        None
    }
}

/// Whether a statement allows something to more than a fixed set of callers.
pub(crate) fn is_public(statement: &Statement) -> bool {
    let Some(principals) = &statement.principals else {
        return false;
    };
    let is_open = |principal| matches!(principal, &Principal::Everyone | &Principal::Provider(_));
    statement.effect == Effect::Allow
        && principals.patterns.iter().any(is_open)
        && !statement.conditions.iter().any(is_limit)
}

/// Whether a condition limits the callers to fixed values.
fn is_limit(condition: &Condition) -> bool {
    use Plain::{
        PrincipalAccount, PrincipalArn, S3KmsKeyId, SourceAccount, SourceArn, SourceIp, UserId,
    };
    const LIMITS: [Plain; 6] = [
        PrincipalAccount,
        PrincipalArn,
        S3KmsKeyId,
        SourceAccount,
        SourceArn,
        UserId,
    ];
    let operator = condition.operator;
    let Key::Plain(key) = condition.key else {
        return false;
    };
    if operator.is_negated || operator.if_exists || operator.quantifier == Quantifier::All {
        return false;
    }
    match &condition.values {
        Values::Address(list) => key == SourceIp && !list.iter().any(|block| block.is_public()),
        Values::Text(list) => LIMITS.contains(&key) && list.iter().all(|text| text.is_fixed()),
        Values::Arn(list) => LIMITS.contains(&key) && list.iter().all(|arn| arn.is_fixed()),
        _ => false,
    }
}
