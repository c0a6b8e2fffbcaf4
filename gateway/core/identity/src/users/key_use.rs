//! Records when access keys are used. A gateway collects the access keys and stores all of them with one command.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_world::{TaskBoard, lock};

use super::User;
use crate::{Identities, tuning};

/// The access keys with uses that are not recorded yet.
#[derive(Debug, Default)]
pub(crate) struct KeyUses(Mutex<BTreeSet<String>>);

impl KeyUses {
    fn all(&self) -> MutexGuard<'_, BTreeSet<String>> {
        lock(&self.0)
    }
}

impl Identities {
    /// Notes that an access key has signed a request, unless this was recorded within the last hour.
    pub fn note_use(&self, access_key: &str, user: &User) {
        let age = self.clock.wall().saturating_sub(user.used_ms);
        if u128::from(age) < tuning::KEY_USE_AGE.as_millis() {
            return;
        }
        let mut all = self.key_uses.all();
        if all.len() < limits::KEY_USES_PER_ENTRY && !all.contains(access_key) {
            all.insert(access_key.to_owned());
        }
    }

    /// Returns when the key of a row was last used, including a use that this gateway has not stored yet.
    pub(crate) fn last_use_ms(&self, row: &wire::User) -> u64 {
        if self.key_uses.all().contains(&row.access_key) {
            self.clock.wall()
        } else {
            row.used_ms
        }
    }

    /// Stores the uses that were noted.
    ///
    /// # Errors
    /// `ServiceUnavailable`. The uses are then noted again with the next requests.
    #[boxed]
    pub async fn record_uses(&self) -> Result<(), S3Error> {
        let access_keys: Vec<String> = std::mem::take(&mut *self.key_uses.all())
            .into_iter()
            .collect();
        if access_keys.is_empty() {
            return Ok(());
        }
        let command = Command::RecordKeyUse(wire::RecordKeyUse { access_keys });
        let session = self.enter().await?;
        session.propose(command).await?;
        Ok(())
    }

    /// Stores the uses of access keys regularly, for as long as the future is polled.
    #[boxed]
    pub async fn keep_uses(&self, tasks: &TaskBoard) {
        let status = tasks.task("access-key-use");
        loop {
            self.clock.next_round(tuning::KEY_USES_EVERY).await;
            let recorded = self.record_uses().await;
            status.end_with(&recorded);
            if let Err(error) = recorded {
                tracing::debug!(%error, "the use of access keys was not recorded");
            }
        }
    }
}
