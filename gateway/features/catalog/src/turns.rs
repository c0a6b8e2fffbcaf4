//! Limits the searches of each account, so that they leave the metadata to other requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use cairn_model::DomainId;
use cairn_model::limits::{
    CATALOG_SCANS_OF_ACCOUNT, CATALOG_SEARCHES_MAX, CATALOG_SEARCHES_OF_ACCOUNT_MAX,
};
use cairn_objects::{Code, S3Error};
use cairn_world::lock;
use tokio::sync::Semaphore;

/// The accounts with running searches. Each search holds the semaphore of its account, and takes a permit for each page.
#[derive(Debug, Default)]
pub(crate) struct AccountTurns(Mutex<BTreeMap<DomainId, Weak<Semaphore>>>);

impl AccountTurns {
    /// Admits a search, or refuses it with `SlowDown`.
    pub(crate) fn join(&self, account: DomainId) -> Result<Arc<Semaphore>, S3Error> {
        let mut all = lock(&self.0);
        all.retain(|_, turns| turns.strong_count() > 0);
        let running: usize = all.values().map(Weak::strong_count).sum();
        let own = all.entry(account).or_default();
        if running >= CATALOG_SEARCHES_MAX || own.strong_count() >= CATALOG_SEARCHES_OF_ACCOUNT_MAX
        {
            let message = format!(
                "A gateway runs at most {CATALOG_SEARCHES_MAX} searches at a time, and {CATALOG_SEARCHES_OF_ACCOUNT_MAX} for one account."
            );
            return Err(S3Error::because(Code::SlowDown, message));
        }
        let turns = own
            .upgrade()
            .unwrap_or_else(|| Arc::new(Semaphore::new(CATALOG_SCANS_OF_ACCOUNT)));
        *own = Arc::downgrade(&turns);
        Ok(turns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_searches_of_one_account_leave_room_for_another() {
        let turns = AccountTurns::default();
        let mut running: Vec<_> = (0..100)
            .map_while(|_| turns.join(DomainId(1)).ok())
            .collect();
        assert_eq!(running.len(), CATALOG_SEARCHES_OF_ACCOUNT_MAX);
        assert!(turns.join(DomainId(2)).is_ok());
        running.pop();
        assert!(Arc::ptr_eq(&turns.join(DomainId(1)).unwrap(), &running[0]));
    }
}
