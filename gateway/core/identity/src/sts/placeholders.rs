//! Tells the ARN of a role from the placeholders that clients of MinIO send in `RoleArn`.
//!
//! A session without a role has all permissions of its caller. So a misspelt ARN must never pass for a placeholder.

use cairn_boxed::boxed;
use cairn_policy::Account;

use super::error::StsError;
use crate::Identities;
use crate::iam::documents::RoleDocument;

/// The maximum length of `RoleArn`, as on AWS.
const ROLE_ARN_LEN_MAX: usize = 2_048;

/// The meaning of the parameter `RoleArn`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestedRole<'a> {
    /// A role, which must exist.
    Role(&'a str),
    /// No role, if the text passes [`Identities::check_placeholder`]. The text can be empty.
    Placeholder(&'a str),
}

impl<'a> RequestedRole<'a> {
    /// Classifies the parameter.
    #[must_use]
    pub fn parse(parameter: Option<&'a str>) -> Self {
        let text = parameter.unwrap_or_default();
        if text.to_ascii_lowercase().contains("aws:iam:") {
            Self::Role(text)
        } else {
            Self::Placeholder(text)
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"_+=,.@-".contains(letter))
        .map(|word| word.trim_end_matches(','))
}

impl Identities {
    /// Refuses a placeholder that names a role of `account`, or the number of any account.
    ///
    /// # Errors
    /// `ValidationError`, `ServiceUnavailable`.
    #[boxed]
    pub async fn check_placeholder(&self, account: &str, text: &str) -> Result<(), StsError> {
        if text.is_empty() {
            return Ok(());
        }
        let malformed = || {
            StsError::validation(
                "RoleArn must have the form arn:aws:iam::ACCOUNT:role/NAME. Omit it for a session without a role.",
            )
        };
        if text.len() > ROLE_ARN_LEN_MAX {
            return Err(malformed());
        }
        let owners = self.owners().await?;
        let names_account = words(text)
            .filter_map(Account::parse)
            .any(|number| owners.contains_key(&number));
        // The earlier fields of a placeholder have words such as `minio`, which can also be the name of a role.
        let resource = text.rsplit(':').next().unwrap_or(text);
        let names_role = self.account(account).await?.is_some_and(|known| {
            let mut roles = known.directory.named::<RoleDocument>();
            roles.any(|role| words(resource).any(|word| word.eq_ignore_ascii_case(&role.name)))
        });
        if names_account || names_role {
            return Err(malformed());
        }
        Ok(())
    }
}
