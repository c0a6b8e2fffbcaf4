//! All records of an account, in memory. Operations read and change them here, without I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_policy::Account;
use cairn_wire::metadata::AccountRecord;

use super::creator::Creator;
use super::dn_mappings::DnMapping;
use super::documents::{
    GroupDocument, ManagedPolicy, ProviderDocument, Record, RoleDocument, UserDocument,
};
use super::error::{IamCode, IamError};

/// The records of one kind by their ID. Clones share the documents.
type Records<T> = BTreeMap<String, Arc<T>>;

/// A change of an access key that belongs to a change of records.
#[derive(Clone, Debug)]
pub(crate) enum KeyChange {
    Create {
        access_key: String,
        secret_key: cairn_objects::SecretKey,
        user: String,
    },
    SetStatus {
        access_key: String,
        is_inactive: bool,
    },
    Remove {
        access_key: String,
    },
    /// Nothing changes, but the key must be that of the account, which no record lists.
    RequireAccountKey {
        access_key: String,
    },
}

/// The records of an account.
#[derive(Clone, Debug, Default)]
pub struct Directory {
    /// The number of the account.
    pub account: Account,
    users: Records<UserDocument>,
    groups: Records<GroupDocument>,
    roles: Records<RoleDocument>,
    policies: Records<ManagedPolicy>,
    providers: Records<ProviderDocument>,
    dn_mappings: Records<DnMapping>,
    /// The changes of access keys since the directory was read.
    pub(crate) key_changes: Vec<KeyChange>,
    /// Who makes these changes.
    pub(super) creator: Creator,
}

/// The place of a kind of record in a directory.
pub trait Kept: Record {
    /// Returns the records of this kind.
    fn all(directory: &Directory) -> &BTreeMap<String, Arc<Self>>;
    /// Returns the records of this kind, to be changed.
    fn all_mut(directory: &mut Directory) -> &mut BTreeMap<String, Arc<Self>>;
}

macro_rules! kept {
    ($($name:ident $field:ident;)*) => {$(
        impl Kept for $name {
            fn all(directory: &Directory) -> &BTreeMap<String, Arc<Self>> {
                &directory.$field
            }

            fn all_mut(directory: &mut Directory) -> &mut BTreeMap<String, Arc<Self>> {
                &mut directory.$field
            }
        }
    )*};
}

kept! {
    UserDocument users;
    GroupDocument groups;
    RoleDocument roles;
    ManagedPolicy policies;
    ProviderDocument providers;
    DnMapping dn_mappings;
}

/// A page of a list.
#[derive(Clone, Debug, Default)]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// Where the next page begins, if there is one.
    pub marker: Option<String>,
}

/// Which page of a list is wanted.
#[derive(Clone, Debug, Default)]
pub struct PageRequest {
    /// The marker of the previous page, or an empty text.
    pub marker: String,
    /// The maximum number of items.
    pub max: usize,
}

impl PageRequest {
    /// Returns a page of items that are sorted by name without regard to letter case.
    pub fn cut<T>(&self, mut items: Vec<T>, name: impl Fn(&T) -> &str) -> Page<T> {
        let key = |item: &T| name(item).to_lowercase();
        items.sort_by_key(key);
        items.retain(|item| self.marker.is_empty() || key(item) > self.marker);
        let is_truncated = items.len() > self.max;
        items.truncate(self.max);
        let marker = items.last().map(key).filter(|_| is_truncated);
        Page { items, marker }
    }
}

impl Directory {
    pub(crate) fn of(account: Account) -> Self {
        Self {
            account,
            ..Self::default()
        }
    }

    /// Adds a stored record. Other kinds of records are not part of the directory.
    pub(crate) fn load(&mut self, record: &AccountRecord) -> Result<(), serde_json::Error> {
        fn add<T: Kept>(all: &mut Directory, record: &AccountRecord) -> serde_json::Result<()> {
            let document: T = serde_json::from_slice(&record.document)?;
            T::all_mut(all).insert(record.name.clone(), Arc::new(document));
            Ok(())
        }
        match record.kind {
            UserDocument::KIND => add::<UserDocument>(self, record),
            DnMapping::KIND if DnMapping::has_id(&record.name) => add::<DnMapping>(self, record),
            GroupDocument::KIND => add::<GroupDocument>(self, record),
            RoleDocument::KIND => add::<RoleDocument>(self, record),
            ManagedPolicy::KIND => add::<ManagedPolicy>(self, record),
            ProviderDocument::KIND => add::<ProviderDocument>(self, record),
            _ => Ok(()),
        }
    }

    /// Returns the records that differ from an older state, as the metadata stores them.
    pub(crate) fn changes_since(
        &self,
        old: &Self,
    ) -> Result<Vec<AccountRecord>, serde_json::Error> {
        let mut changes = Vec::new();
        changed::<UserDocument>(old, self, &mut changes)?;
        changed::<GroupDocument>(old, self, &mut changes)?;
        changed::<RoleDocument>(old, self, &mut changes)?;
        changed::<ManagedPolicy>(old, self, &mut changes)?;
        changed::<ProviderDocument>(old, self, &mut changes)?;
        changed::<DnMapping>(old, self, &mut changes)?;
        Ok(changes)
    }

    /// Returns the record with a name, in any letter case.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn find<T: Kept>(&self, name: &str) -> Result<&Arc<T>, IamError> {
        let mut all = T::all(self).values();
        let found = all.find(|record| record.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| IamError::missing(T::NOUN, name))
    }

    /// Returns the record with a name, to be changed.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn edit<T: Kept>(&mut self, name: &str) -> Result<&mut T, IamError> {
        let mut all = T::all_mut(self).values_mut();
        let found = all.find(|record| record.name().eq_ignore_ascii_case(name));
        let found = found.ok_or_else(|| IamError::missing(T::NOUN, name))?;
        Ok(Arc::make_mut(found))
    }

    /// Adds a record.
    ///
    /// # Errors
    /// `EntityAlreadyExists`, `LimitExceeded`.
    pub fn add<T: Kept>(&mut self, record: T) -> Result<(), IamError> {
        self.check_free::<T>(record.name())?;
        let all = T::all_mut(self);
        if all.len() >= T::COUNT_MAX {
            let message = format!(
                "An account has at most {} of kind {}.",
                T::COUNT_MAX,
                T::NOUN
            );
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        all.insert(record.id().to_owned(), Arc::new(record));
        Ok(())
    }

    /// Checks that no record has a name yet.
    ///
    /// # Errors
    /// `EntityAlreadyExists`.
    pub fn check_free<T: Kept>(&self, name: &str) -> Result<(), IamError> {
        match self.find::<T>(name) {
            Ok(_) => {
                let message = format!("A {} with name {name} already exists.", T::NOUN);
                Err(IamError::new(IamCode::EntityAlreadyExists, message))
            }
            Err(_) => Ok(()),
        }
    }

    /// Removes a record.
    pub(crate) fn remove<T: Kept>(&mut self, id: &str) {
        T::all_mut(self).remove(id);
    }

    /// Returns the ARN of a record.
    #[must_use]
    pub fn arn<T: Record>(&self, record: &T) -> String {
        self.arn_of::<T>(record.path(), record.name())
    }

    /// Returns the ARN that a record with this path and name has.
    #[must_use]
    pub fn arn_of<T: Record>(&self, path: &str, name: &str) -> String {
        format!("arn:aws:iam::{}:{}{path}{name}", self.account, T::ARN)
    }

    /// Returns the records of a kind that have a name. The record of the root user has none.
    pub fn named<T: Kept>(&self) -> impl Iterator<Item = &Arc<T>> {
        T::all(self)
            .values()
            .filter(|record| !record.name().is_empty())
    }

    /// Returns a page of the records whose path begins with a prefix.
    #[must_use]
    pub fn page<T: Kept>(&self, prefix: &str, page: &PageRequest) -> Page<Arc<T>> {
        let found = self
            .named::<T>()
            .filter(|record| record.path().starts_with(prefix));
        page.cut(found.cloned().collect(), |record| record.name())
    }
}

fn changed<T: Kept>(
    old: &Directory,
    new: &Directory,
    changes: &mut Vec<AccountRecord>,
) -> Result<(), serde_json::Error> {
    let (old, new) = (T::all(old), T::all(new));
    let record = |name: &String, document: Vec<u8>| AccountRecord {
        kind: T::KIND,
        name: name.clone(),
        document: document.into(),
    };
    for (id, document) in new {
        let is_same = |known: &Arc<T>| Arc::ptr_eq(known, document) || known == document;
        if !old.get(id).is_some_and(is_same) {
            changes.push(record(id, serde_json::to_vec(document.as_ref())?));
        }
    }
    let removed = old.keys().filter(|id| !new.contains_key(*id));
    changes.extend(removed.map(|id| record(id, Vec::new())));
    Ok(())
}
