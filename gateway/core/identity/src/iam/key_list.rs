//! Lists the access keys of all kinds in an account, with their last use.

use std::collections::BTreeMap;

use cairn_api::accounts::{AccountKey, AccountKeyPage};
use cairn_api::states::PersonalKeyState;
use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_wire::metadata as wire;

use super::directory::{Directory, Kept as _};
use super::documents::UserDocument;
use super::error::IamError;
use super::request::{Account, Request, Target};
use super::users::Who;
use crate::{Identities, Origin};

/// The number of keys in a page. Each key costs several queries.
const PAGE_KEYS: usize = 100;

/// Formats a time. Rows and records have 0 for a time that is not known.
fn time(millis: u64) -> Option<String> {
    (millis != 0).then(|| Timestamp::from_millis(millis).whole_second().to_iso8601())
}

/// Returns the kind of a user's keys, and the ARN of whoever they act for.
fn kind_and_owner(all: &Directory, user: &UserDocument) -> (&'static str, Option<String>) {
    // The record of the root user has no name.
    let arn = |user: &UserDocument| match user.name.as_str() {
        "" => format!("arn:aws:iam::{}:root", all.account),
        _ => all.arn(user),
    };
    match &user.person {
        Some(person) => ("personal", Some(person.arn(all.account))),
        None if user.is_service_account() => {
            ("service-account", all.owner_of(user).as_deref().map(arn))
        }
        None if user.name.is_empty() => ("root", Some(arn(user))),
        None => ("user", Some(arn(user))),
    }
}

impl Identities {
    /// Returns the access keys of an account that sort after `after`.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchEntity`, `ServiceUnavailable`.
    #[boxed]
    pub async fn list_account_keys(
        &self,
        origin: &Origin,
        account: &str,
        after: &str,
    ) -> Result<AccountKeyPage, IamError> {
        let request = Request::plain("iam:ListAccessKeys", Target::Account);
        let copy = |all: &mut Directory| Ok(all.clone());
        let all = self
            .administer(origin, Account::Named(account), &request, copy)
            .await?;
        // The first access key of an account is in no record.
        let (root, rows) = (all.user(&Who::Root)?, self.read_users().await?);
        let mut holders = BTreeMap::new();
        for row in rows.iter().filter(|row| row.id == account) {
            holders.insert(row.access_key.as_str(), (&root, 0));
        }
        for user in UserDocument::all(&all).values() {
            holders.extend(
                user.keys
                    .iter()
                    .map(|key| (key.id.as_str(), (user, key.created_ms))),
            );
        }
        holders.retain(|access_key, _| *access_key > after);
        let mut page = AccountKeyPage {
            keys: Vec::new(),
            next: None,
        };
        for (index, (access_key, (user, created_ms))) in
            holders.into_iter().enumerate().take(PAGE_KEYS)
        {
            page.next = (index + 1 == PAGE_KEYS).then(|| access_key.to_owned());
            // A key without a row was deleted after the records were read.
            let Some(row) = self
                .key_row(access_key)
                .await?
                .filter(|row| row.id == account)
            else {
                continue;
            };
            let ((kind, owner), expires) = (kind_and_owner(&all, user), user.expiry_of(access_key));
            page.keys.push(AccountKey {
                access_key: access_key.to_owned(),
                account: account.to_owned(),
                kind: kind.to_owned(),
                owner,
                status: self.key_state(&row, expires).await?,
                created: time(created_ms),
                expires: expires.map(Timestamp::to_iso8601),
                last_used: time(self.last_use_ms(&row)),
            });
        }
        Ok(page)
    }

    async fn key_state(
        &self,
        row: &wire::User,
        expires: Option<Timestamp>,
    ) -> Result<PersonalKeyState, S3Error> {
        if expires.is_some_and(|end| end.millis() <= self.clock.wall()) {
            return Ok(PersonalKeyState::Expired);
        }
        if row.status() == wire::KeyStatus::Inactive {
            return Ok(PersonalKeyState::Inactive);
        }
        match self.identity_of(row).await {
            Ok(_) => Ok(PersonalKeyState::Active),
            Err(error) if error.code() == Code::InvalidAccessKeyId => {
                Ok(PersonalKeyState::Suspended)
            }
            Err(error) => Err(error),
        }
    }
}
