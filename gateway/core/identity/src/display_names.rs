//! The display names of accounts, which answers show beside their IDs.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_objects::{Owner, S3Error};

use crate::Identities;
use crate::users::User;

/// Accounts with their display names.
#[derive(Clone, Debug, Default)]
pub struct DisplayNames(BTreeMap<String, Owner>);

impl DisplayNames {
    /// Returns an account that was asked for.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Owner> {
        self.0.get(id)
    }

    /// Returns an account. Its display name is its ID if it was not asked for.
    #[must_use]
    pub fn owner(&self, id: &str) -> Owner {
        self.get(id).cloned().unwrap_or_else(|| named(id, id))
    }
}

fn named(id: &str, display_name: &str) -> Owner {
    Owner {
        id: id.to_owned(),
        display_name: display_name.to_owned(),
    }
}

impl Identities {
    /// Returns the display names of accounts. A closed account has its ID as its name. The names may be
    /// outdated by a second.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn display_names(
        &self,
        caller: &User,
        ids: &[&str],
    ) -> Result<DisplayNames, S3Error> {
        let begun = self.clock.monotonic();
        let known = |id: &str| {
            if id == caller.id {
                Some(caller.display_name.clone())
            } else {
                self.names.get(id, begun)
            }
        };
        let names: Vec<Option<String>> = ids.iter().map(|id| known(id)).collect();
        let users = if names.iter().all(Option::is_some) {
            Vec::new()
        } else {
            self.read_users().await?
        };
        let mut accounts = BTreeMap::new();
        for (id, name) in ids.iter().zip(names) {
            let name = name.unwrap_or_else(|| {
                let found = users.iter().find(|user| user.id == *id);
                let name = found
                    .map_or(*id, |user| user.display_name.as_str())
                    .to_owned();
                self.names.put(id, begun, Some(&name));
                name
            });
            accounts.insert((*id).to_owned(), named(id, &name));
        }
        Ok(DisplayNames(accounts))
    }
}
