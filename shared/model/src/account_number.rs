//! The numbers of accounts in ARNs.

use crate::limits::{ACCOUNT_NUMBER_MAX, ACCOUNT_NUMBER_MIN};

/// Turns random bits into the number of a new account. The metadata takes the next one if another account has it.
#[must_use]
pub fn account_number(random: u64) -> u64 {
    ACCOUNT_NUMBER_MIN + random % (ACCOUNT_NUMBER_MAX - ACCOUNT_NUMBER_MIN + 1)
}
