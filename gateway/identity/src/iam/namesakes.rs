//! Renames records to which two sites have given the same name. All sites choose the same record and the same new name.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_sites::parts::RENAMED;

use super::directory::{Directory, Kept};
use super::documents::{GroupDocument, ManagedPolicy, RoleDocument, UserDocument};

/// The characters of the old name and of the ID in a new name. The longest name of a user has 64.
const NAME_LEN: usize = 46;
const ID_LEN: usize = 8;

impl Directory {
    /// Renames one record whose name another one keeps. Returns whether there was one.
    pub(super) fn rename_namesake(&mut self) -> bool {
        // `mc admin` names a user like its access key. The later key is the one that works, so its user keeps the name.
        let user_rank = |user: &UserDocument| {
            let key = user.keys.iter().find(|key| key.id == user.name);
            (Reverse(key.map(|key| key.created_ms)), user.created_ms)
        };
        self.rename_one(user_rank, |user| &mut user.name)
            || self.rename_one(|one: &GroupDocument| one.created_ms, |one| &mut one.name)
            || self.rename_one(|one: &RoleDocument| one.created_ms, |one| &mut one.name)
            || self.rename_one(|one: &ManagedPolicy| one.created_ms, |one| &mut one.name)
    }

    /// The record with the lowest rank keeps a name.
    fn rename_one<T: Kept, R: Ord>(
        &mut self,
        rank: impl Fn(&T) -> R,
        name: impl Fn(&mut T) -> &mut String,
    ) -> bool {
        let mut records: Vec<_> = T::all_mut(self).values_mut().collect();
        records.sort_by_key(|record| rank(record));
        let mut taken = BTreeSet::new();
        let mut records = records.into_iter();
        let Some(record) = records.find(|one| !taken.insert(one.name().to_ascii_lowercase()))
        else {
            return false;
        };
        let kept: String = record.name().chars().take(NAME_LEN).collect();
        let id = record.id();
        let suffix: String = id.chars().skip(id.len().saturating_sub(ID_LEN)).collect();
        *name(Arc::make_mut(record)) = format!("{kept}{RENAMED}{suffix}");
        true
    }
}

#[cfg(test)]
mod tests {
    use cairn_sites::parts;

    use super::*;
    use crate::iam::documents::{KeyDocument, PolicySet, PolicyVersion, Record, Tag};

    fn user(id: &str, name: &str, created_ms: u64) -> UserDocument {
        UserDocument {
            id: id.to_owned(),
            name: name.to_owned(),
            created_ms,
            ..UserDocument::default()
        }
    }

    fn with_key(mut user: UserDocument) -> UserDocument {
        user.keys.push(KeyDocument {
            id: user.name.clone(),
            created_ms: user.created_ms,
            is_inactive: false,
        });
        user
    }

    fn names_after_renaming(users: [UserDocument; 2]) -> Vec<String> {
        let mut directory = Directory::default();
        UserDocument::all_mut(&mut directory)
            .extend(users.map(|one| (one.id.clone(), Arc::new(one))));
        assert!(directory.rename_namesake() && !directory.rename_namesake());
        directory
            .named::<UserDocument>()
            .map(|one| one.name.clone())
            .collect()
    }

    #[test]
    fn the_older_record_keeps_a_name_in_any_letter_case() {
        let names = names_after_renaming([user("A", "Backup", 2), user("B", "backup", 1)]);
        assert_eq!(names, ["Backup.conflict-A", "backup"]);
    }

    #[test]
    fn a_user_that_is_named_like_its_key_keeps_the_name_with_the_key() {
        let users = [user("A", "backup", 2), user("B", "backup", 1)].map(with_key);
        assert_eq!(names_after_renaming(users), ["backup", "backup.conflict-B"]);
    }

    fn assert_rejoined<T: Record + std::fmt::Debug>(record: &T) {
        let values = parts::split(T::KIND, &serde_json::to_vec(record).unwrap());
        assert_eq!(
            serde_json::from_slice::<T>(&parts::join(&values)).unwrap(),
            *record
        );
    }

    #[test]
    fn the_parts_that_sites_merge_make_the_same_record_again() {
        assert_rejoined(&UserDocument {
            tags: vec![Tag {
                key: "A/b".into(),
                value: String::new(),
            }],
            groups: vec!["G1".into(), "G2".into()],
            policies: PolicySet {
                inline: [("own".to_owned(), "{ }".to_owned())].into(),
                attached: vec!["arn:aws:iam::aws:policy/AmazonS3FullAccess".into()],
            },
            ..with_key(user("A", "backup", 2))
        });
        let version = |number| PolicyVersion {
            number,
            ..PolicyVersion::default()
        };
        assert_rejoined(&ManagedPolicy {
            default_version: 9,
            versions: [2, 9, 10].map(version).into(),
            ..ManagedPolicy::default()
        });
    }
}
