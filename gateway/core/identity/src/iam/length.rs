//! The length of all records of an account, which gateways keep in memory.
//!
//! The limits of policies do not count blanks, but the records contain them.

use cairn_wire::metadata::AccountRecord;

use super::directory::Directory;
use super::error::{IamCode, IamError};
use super::identity::unreadable;

/// The maximum length of the records of an account.
const ACCOUNT_LEN_MAX: usize = 32 << 20;

fn length_of(records: &[AccountRecord]) -> usize {
    records.iter().map(|record| record.document.len()).sum()
}

/// Returns the length of the records of an account after a change. `length` is the one before, and `records` are the
/// changed records.
///
/// # Errors
/// `LimitExceeded` if the change makes the records longer than permitted.
pub(super) fn length_after(
    length: usize,
    old: &Directory,
    new: &Directory,
    records: &[AccountRecord],
) -> Result<usize, IamError> {
    // In the other direction, the difference consists of the replaced and removed documents.
    let replaced = old.changes_since(new);
    let replaced = replaced.map_err(|error| unreadable("a replaced record", &error))?;
    let (added, removed) = (length_of(records), length_of(&replaced));
    let length = (length + added).saturating_sub(removed);
    if added > removed && length > ACCOUNT_LEN_MAX {
        let message =
            "The records of an account have at most 32 MiB. Remove policies, or blanks from them.";
        return Err(IamError::new(IamCode::LimitExceeded, message));
    }
    Ok(length)
}

#[cfg(test)]
mod tests {
    use super::super::documents::GroupDocument;
    use super::*;

    fn with_group(path: &str) -> Directory {
        let mut all = Directory::default();
        let group = GroupDocument {
            id: "AGPA1".into(),
            name: "all".into(),
            path: path.into(),
            ..GroupDocument::default()
        };
        all.create_group(&group).unwrap();
        all
    }

    #[test]
    fn replaced_documents_do_not_count_and_full_accounts_can_only_shrink() {
        let (none, short, long) = (
            Directory::default(),
            with_group("/"),
            with_group("/longer/"),
        );
        let after = |length, old: &Directory, new: &Directory| {
            length_after(length, old, new, &new.changes_since(old).unwrap())
        };
        let first = after(0, &none, &short).unwrap();
        assert!(first > 0);
        assert_eq!(after(first, &short, &long), Ok(first + 7));
        assert_eq!(after(first, &short, &none), Ok(0));
        let full = ACCOUNT_LEN_MAX + 100;
        assert_eq!(after(full, &long, &short), Ok(full - 7));
        for old in [&none, &short] {
            let refused = after(full, old, &long).unwrap_err();
            assert!(format!("{refused:?}").contains("32 MiB"), "{refused:?}");
        }
    }
}
