//! The accounts by the numbers that the ARNs of roles contain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_model::DomainId;
use cairn_objects::{S3Error, SecretKey};
use cairn_policy::Account;

use crate::caller::account_of_user;
use crate::users::User;
use crate::{Identities, tuning};

/// The accounts by their numbers. They have neither identities nor secret keys.
type Owners = BTreeMap<Account, User>;

/// The accounts as they were when they were last read. One request at a time reads them.
#[derive(Debug, Default)]
pub(crate) struct KnownOwners(tokio::sync::Mutex<Option<(Duration, Arc<Owners>)>>);

impl KnownOwners {
    /// Forgets the accounts, because one was added or changed.
    pub(crate) async fn clear(&self) {
        *self.0.lock().await = None;
    }
}

impl Identities {
    /// Returns the accounts, which may be outdated by a second. Unsigned requests can name any role, so
    /// their number must not decide how often all accounts are read.
    pub(super) async fn owners(&self) -> Result<Arc<Owners>, S3Error> {
        let mut known = self.owners.0.lock().await;
        let now = self.clock.monotonic();
        if let Some((read, owners)) = known.as_ref()
            && now.saturating_sub(*read) < tuning::CACHED_FOR
        {
            return Ok(Arc::clone(owners));
        }
        let rows = self.read_users().await?.into_iter();
        let owners = rows.map(|row| {
            let number = account_of_user(&row);
            (
                number,
                account_user(row.id, row.display_name, row.domain, row.number),
            )
        });
        let owners: Arc<Owners> = Arc::new(owners.collect());
        *known = Some((now, Arc::clone(&owners)));
        Ok(owners)
    }
}

/// Returns the user of an account without an identity and a secret key.
pub(super) fn account_user(id: String, display_name: String, domain: u64, number: u64) -> User {
    User {
        id,
        display_name,
        domain: DomainId(domain),
        number,
        secret: SecretKey::new(""),
        ..User::anonymous()
    }
}
