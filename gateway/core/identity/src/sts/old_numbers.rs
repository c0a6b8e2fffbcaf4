//! Ends the sessions whose policies name an account by a number that it has lost when its store joined other sites.
//!
//! Nobody can correct the policy in a token. Its denials would stop applying.

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error};
use serde::{Deserialize, Serialize};

use super::SessionParameters;
use crate::Identities;

const DOCUMENT: &str = "sites/old-numbers";
/// Only counted numbers collide, and they begin like this.
const SMALL: &str = "000000";
/// The time for the change itself, and for gateways whose clocks differ.
const MARGIN_MS: u64 = 60_000;

#[derive(Default, Serialize, Deserialize)]
struct OldNumbers {
    numbers: BTreeSet<String>,
    /// Later sessions mean the accounts that have these numbers now.
    until_ms: u64,
}

impl Identities {
    /// Notes the numbers that accounts are about to lose, each with its 12 digits.
    ///
    /// # Errors
    /// `ServiceUnavailable`, and `OperationAborted` if other numbers are retired at the same moment.
    #[boxed]
    pub async fn retire_numbers(&self, numbers: Vec<String>) -> Result<(), S3Error> {
        let mut stored = self.documents.read_or_default(DOCUMENT).await?;
        let mut old: OldNumbers = std::mem::take(&mut stored.document);
        old.numbers.extend(numbers);
        old.until_ms = self.clock.wall() + MARGIN_MS;
        if self.documents.replace(&mut stored, old).await? {
            Ok(())
        } else {
            Err(S3Error::new(Code::OperationAborted))
        }
    }

    pub(super) async fn names_old_number(
        &self,
        parameters: &SessionParameters,
        issued_ms: u64,
    ) -> Result<bool, S3Error> {
        let contains = |digits: &str| {
            parameters.policy.contains(digits)
                || parameters
                    .policy_arns
                    .iter()
                    .any(|arn| arn.contains(digits))
        };
        if !contains(SMALL) {
            return Ok(false);
        }
        let old: OldNumbers = self.documents.read_or_default(DOCUMENT).await?.document;
        Ok(issued_ms < old.until_ms && old.numbers.iter().any(|number| contains(number)))
    }
}
