//! Renames records to which two sites have given the same name. All sites choose the same record and the same new name.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_sites::parts::RENAMED;

use super::directory::{Directory, Kept};
use super::dn_mappings::DnMapping;
use super::documents::{GroupDocument, Holder, ManagedPolicy, RoleDocument, UserDocument};

/// The characters of the old name and of the ID in a new name. The longest name of a user has 64.
const NAME_LEN: usize = 46;
const ID_LEN: usize = 8;

/// For the ID of a record that will be renamed, that of the equal record which keeps the name.
type Keepers = BTreeMap<String, String>;

fn has_keeper(ids: &[String], keepers: &Keepers) -> bool {
    ids.iter().any(|id| keepers.contains_key(id))
}

fn use_keepers(ids: &mut Vec<String>, keepers: &Keepers) {
    let kept: BTreeSet<_> = ids
        .iter()
        .map(|id| keepers.get(id).unwrap_or(id).clone())
        .collect();
    *ids = kept.into_iter().collect();
}

impl Directory {
    /// Changes one record on the way to unique names. Returns whether that was needed.
    pub(super) fn rename_namesake(&mut self) -> bool {
        // `mc admin` names a user like its access key. The later key is the one that works, so its user keeps the name.
        let user_rank = |user: &UserDocument| {
            let key = user.keys.iter().find(|key| key.id == user.name);
            (Reverse(key.map(|key| key.created_ms)), user.created_ms)
        };
        self.leave_equal_policy()
            || self.leave_equal_group()
            || self.rename_one(user_rank, |user| &mut user.name)
            || self.rename_one(|one: &GroupDocument| one.created_ms, |one| &mut one.name)
            || self.rename_one(|one: &RoleDocument| one.created_ms, |one| &mut one.name)
            || self.rename_one(|one: &ManagedPolicy| one.created_ms, |one| &mut one.name)
    }

    /// Gives one holder of a policy that will be renamed the equal one that keeps the name. After the same script has run at
    /// two sites, a revocation by name would otherwise miss it.
    fn leave_equal_policy(&mut self) -> bool {
        let text = |policy: &ManagedPolicy| Some(policy.current()?.document.clone());
        let keepers = self.equal_keepers(|policy: &ManagedPolicy| policy.created_ms, text);
        self.attach_keepers::<UserDocument>(&keepers)
            || self.attach_keepers::<GroupDocument>(&keepers)
            || self.attach_keepers::<RoleDocument>(&keepers)
            || self.attach_keepers::<DnMapping>(&keepers)
    }

    fn attach_keepers<T: Kept + Holder>(&mut self, keepers: &Keepers) -> bool {
        let mut holders = T::all_mut(self).values_mut();
        let Some(holder) = holders.find(|one| has_keeper(&one.policies().attached, keepers)) else {
            return false;
        };
        use_keepers(&mut Arc::make_mut(holder).policies_mut().attached, keepers);
        true
    }

    /// The same for one member of a group.
    fn leave_equal_group(&mut self) -> bool {
        let policies = |group: &GroupDocument| {
            let mut policies = group.policies.clone();
            policies.attached.sort();
            policies
        };
        let keepers = self.equal_keepers(|group: &GroupDocument| group.created_ms, policies);
        let mut users = UserDocument::all_mut(self).values_mut();
        let Some(user) = users.find(|user| has_keeper(&user.groups, &keepers)) else {
            return false;
        };
        use_keepers(&mut Arc::make_mut(user).groups, &keepers);
        true
    }

    fn equal_keepers<T: Kept, C: PartialEq>(
        &self,
        created_ms: fn(&T) -> u64,
        content: impl Fn(&T) -> C,
    ) -> Keepers {
        let mut records: Vec<_> = T::all(self).values().collect();
        records.sort_by_key(|record| created_ms(record));
        let mut by_name = BTreeMap::new();
        let mut keepers = Keepers::new();
        for record in records {
            let keeper = *by_name
                .entry(record.name().to_ascii_lowercase())
                .or_insert(record);
            if keeper.id() != record.id() && content(keeper) == content(record) {
                keepers.insert(record.id().to_owned(), keeper.id().to_owned());
            }
        }
        keepers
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
            ..KeyDocument::default()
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

    #[test]
    fn members_of_equal_groups_with_equal_policies_get_those_that_keep_the_names() {
        let mut all = Directory::default();
        for id in ["A", "B"].map(str::to_owned) {
            let policy = ManagedPolicy {
                id: id.clone(),
                name: "read".into(),
                ..ManagedPolicy::default()
            };
            let mut group = GroupDocument {
                id: id.clone(),
                name: "readers".into(),
                ..GroupDocument::default()
            };
            group.policies.attached.push(id.clone());
            ManagedPolicy::all_mut(&mut all).insert(id.clone(), Arc::new(policy));
            GroupDocument::all_mut(&mut all).insert(id, Arc::new(group));
        }
        all.add(UserDocument {
            groups: vec!["B".into()],
            ..user("U", "backup", 1)
        })
        .unwrap();
        while all.rename_namesake() {}
        all.remove_from_group("backup", "readers").unwrap();
        assert!(
            all.find::<UserDocument>("backup")
                .unwrap()
                .groups
                .is_empty()
        );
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
