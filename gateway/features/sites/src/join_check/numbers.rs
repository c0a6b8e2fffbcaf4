//! The accounts of a joining store whose numbers the other store has given to other ones.

use std::collections::BTreeSet;

use cairn_api::sites::NumberChange;
use cairn_sites::parts;

use super::StoreContents;

impl StoreContents {
    /// Gives accounts the numbers that they will have after the join, and returns the changes.
    pub(super) fn renumber(&mut self, other: &Self) -> Vec<NumberChange> {
        let taken: BTreeSet<u64> = other.accounts.values().map(|row| row.number).collect();
        let mut changes = Vec::new();
        for (id, row) in &mut self.accounts {
            if taken.contains(&row.number) && !other.accounts.contains_key(id) {
                let new = cairn_sites::account_number(id);
                changes.push(NumberChange {
                    account: id.clone(),
                    old: format!("{:012}", row.number),
                    new: format!("{new:012}"),
                });
                row.number = new;
            }
        }
        changes
    }

    /// Describes the policies and rules that contain an old number anywhere. A denial would stop applying, and a permission would pass
    /// to the account of the other store.
    pub(super) fn outdated_policies(&self, changes: &[NumberChange]) -> Vec<String> {
        let mut found = Vec::new();
        let mut search = |what: String, document: &[u8]| {
            let words: BTreeSet<&[u8]> = document.split(|byte| !byte.is_ascii_digit()).collect();
            for one in changes
                .iter()
                .filter(|one| words.contains(one.old.as_bytes()))
            {
                found.push(format!("{what} names {}, which will be an account of the other store; replace it by {}", one.old, one.new));
            }
        };
        for (name, bucket) in &self.buckets {
            search(format!("the policy of the bucket {name}"), &bucket.policy);
            search(
                format!("a replication rule of the bucket {name}"),
                &bucket.replication,
            );
        }
        for row in &self.records {
            if let Some(record) = &row.record {
                let name = parts::name_of(&parts::split(record.kind, &record.document));
                search(
                    format!(
                        "the user, group, role or policy {} of {}",
                        name.as_ref().unwrap_or(&record.name),
                        row.account
                    ),
                    &record.document,
                );
            }
        }
        found
    }
}
