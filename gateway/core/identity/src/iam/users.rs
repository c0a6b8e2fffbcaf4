//! Users, groups and their members.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::directory::{Directory, Kept};
use super::documents::{
    GroupDocument, Holder, PolicySet, ROOT_ID, Record, RoleDocument, Tag, Taggable, UserDocument,
};
use super::error::{IamCode, IamError};
use super::names::{add_tags, check_name, check_path};

/// Users by ID.
type Users = BTreeMap<String, Arc<UserDocument>>;

/// The maximum number of groups of a user.
const GROUPS_MAX: usize = 10;

/// A user of the account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Who {
    /// The root user.
    Root,
    /// The user with this name.
    Named(String),
}

/// A record that can be renamed.
pub trait Renamable: Kept {
    /// Returns the name and the path, to be changed.
    fn place(&mut self) -> (&mut String, &mut String);
}

impl Renamable for UserDocument {
    fn place(&mut self) -> (&mut String, &mut String) {
        (&mut self.name, &mut self.path)
    }
}

impl Renamable for GroupDocument {
    fn place(&mut self) -> (&mut String, &mut String) {
        (&mut self.name, &mut self.path)
    }
}

impl Directory {
    /// Returns a user. The root user has a record only if it has further access keys.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn user(&self, who: &Who) -> Result<Arc<UserDocument>, IamError> {
        match who {
            Who::Named(name) => self.find(name).cloned(),
            Who::Root => {
                let known = UserDocument::all(self).get(ROOT_ID);
                Ok(known.cloned().unwrap_or_default())
            }
        }
    }

    /// Returns a user, to be changed.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn edit_user(&mut self, who: &Who) -> Result<&mut UserDocument, IamError> {
        match who {
            Who::Named(name) => self.edit(name),
            Who::Root => Ok(self.edit_root()),
        }
    }

    /// Returns the record of the root user, and creates it if there is none.
    pub(super) fn edit_root(&mut self) -> &mut UserDocument {
        let new = || {
            Arc::new(UserDocument {
                id: ROOT_ID.to_owned(),
                ..UserDocument::default()
            })
        };
        let all = UserDocument::all_mut(self);
        Arc::make_mut(all.entry(ROOT_ID.to_owned()).or_insert_with(new))
    }

    /// Gives the record of the root user a name, so that operations find it like that of any user. Removes the other
    /// users, one of which may have this name, and returns them.
    pub(super) fn name_root(&mut self, name: &str) -> Result<Users, IamError> {
        let all = UserDocument::all_mut(self);
        let mut others = std::mem::take(all);
        all.extend(others.remove_entry(ROOT_ID));
        name.clone_into(&mut self.edit_user(&Who::Root)?.name);
        Ok(others)
    }

    /// Takes the name from the record of the root user again, and removes the record if it has nothing else. Adds the
    /// other users again.
    pub(super) fn hide_root(&mut self, others: Users) -> Result<(), IamError> {
        let root = self.edit_user(&Who::Root)?;
        root.name.clear();
        let is_empty = root.keys.is_empty() && root.policies == PolicySet::default();
        if is_empty {
            self.remove::<UserDocument>(ROOT_ID);
        }
        UserDocument::all_mut(self).extend(others);
        Ok(())
    }

    /// Adds a user.
    ///
    /// # Errors
    /// `ValidationError`, `EntityAlreadyExists`, `LimitExceeded`.
    pub fn create_user(&mut self, user: &UserDocument, tags: &[Tag]) -> Result<(), IamError> {
        check_name(UserDocument::NOUN, &user.name)?;
        check_path(&user.path)?;
        let mut user = user.clone();
        add_tags(&mut user.tags, tags)?;
        self.add(user)
    }

    /// Adds a group.
    ///
    /// # Errors
    /// `ValidationError`, `EntityAlreadyExists`, `LimitExceeded`.
    pub fn create_group(&mut self, group: &GroupDocument) -> Result<(), IamError> {
        check_name(GroupDocument::NOUN, &group.name)?;
        check_path(&group.path)?;
        self.add(group.clone())
    }

    /// Changes the name or the path of a user or a group.
    ///
    /// # Errors
    /// `NoSuchEntity`, `ValidationError`, `EntityAlreadyExists`.
    pub fn rename<T: Renamable>(
        &mut self,
        name: &str,
        new_name: Option<&str>,
        new_path: Option<&str>,
    ) -> Result<(), IamError> {
        let id = self.find::<T>(name)?.id().to_owned();
        if let Some(new) = new_name {
            self.bind_service_accounts(&id);
            check_name(T::NOUN, new)?;
            if !new.eq_ignore_ascii_case(name) {
                self.check_free::<T>(new)?;
            }
        }
        if let Some(new) = new_path {
            check_path(new)?;
        }
        let (own_name, own_path) = self.edit::<T>(name)?.place();
        if let Some(new) = new_name {
            new.clone_into(own_name);
        }
        if let Some(new) = new_path {
            new.clone_into(own_path);
        }
        Ok(())
    }

    /// Removes a user, which must have no access keys, groups and policies.
    ///
    /// # Errors
    /// `NoSuchEntity`, `DeleteConflict`.
    pub fn delete_user(&mut self, name: &str) -> Result<(), IamError> {
        let user = Arc::clone(self.find::<UserDocument>(name)?);
        conflict(!user.keys.is_empty(), "must delete access keys first")?;
        conflict(
            !self.groups_of(&user).is_empty(),
            "must remove users from group first",
        )?;
        check_unused(self, user.as_ref())?;
        self.remove::<UserDocument>(&user.id);
        Ok(())
    }

    /// Removes a group, which must have no users and policies.
    ///
    /// # Errors
    /// `NoSuchEntity`, `DeleteConflict`.
    pub fn delete_group(&mut self, name: &str) -> Result<(), IamError> {
        let group = Arc::clone(self.find::<GroupDocument>(name)?);
        let has_users = !self.members(&group.id).is_empty();
        conflict(has_users, "must remove users from group first")?;
        check_unused(self, group.as_ref())?;
        self.remove::<GroupDocument>(&group.id);
        Ok(())
    }

    /// Removes a role, which must have no policies.
    ///
    /// # Errors
    /// `NoSuchEntity`, `DeleteConflict`.
    pub fn delete_role(&mut self, name: &str) -> Result<(), IamError> {
        let role = Arc::clone(self.find::<RoleDocument>(name)?);
        check_unused(self, role.as_ref())?;
        self.remove::<RoleDocument>(&role.id);
        Ok(())
    }

    /// Returns the users of a group.
    #[must_use]
    pub fn members(&self, group: &str) -> Vec<Arc<UserDocument>> {
        let users = UserDocument::all(self).values();
        let is_member = |user: &&Arc<UserDocument>| user.groups.iter().any(|id| id == group);
        users.filter(is_member).cloned().collect()
    }

    /// Returns the groups of a user.
    #[must_use]
    pub fn groups_of(&self, user: &UserDocument) -> Vec<Arc<GroupDocument>> {
        let groups = GroupDocument::all(self);
        user.groups
            .iter()
            .filter_map(|id| groups.get(id).cloned())
            .collect()
    }

    /// Adds a user to a group.
    ///
    /// # Errors
    /// `NoSuchEntity`, `LimitExceeded`.
    pub fn add_to_group(&mut self, user: &str, group: &str) -> Result<(), IamError> {
        let group = self.find::<GroupDocument>(group)?.id.clone();
        let existing = self.groups_of(self.find(user)?).len();
        let user = self.edit::<UserDocument>(user)?;
        if user.groups.contains(&group) {
            return Ok(());
        }
        if existing >= GROUPS_MAX {
            let message = format!("A user belongs to at most {GROUPS_MAX} groups.");
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        user.groups.push(group);
        Ok(())
    }

    /// Removes a user from a group.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn remove_from_group(&mut self, user: &str, group: &str) -> Result<(), IamError> {
        let id = self.find::<GroupDocument>(group)?.id.clone();
        let document = self.edit::<UserDocument>(user)?;
        let place = document.groups.iter().position(|known| *known == id);
        let place = place.ok_or_else(|| {
            let message = format!("User {user} is not in group {group}.");
            IamError::new(IamCode::NoSuchEntity, message)
        })?;
        document.groups.remove(place);
        Ok(())
    }

    /// Adds tags to a user or a role.
    ///
    /// # Errors
    /// `NoSuchEntity`, `ValidationError`, `InvalidInput`, `LimitExceeded`.
    pub fn tag<T: Kept + Taggable>(&mut self, name: &str, tags: &[Tag]) -> Result<(), IamError> {
        add_tags(self.edit::<T>(name)?.tags_mut(), tags)
    }

    /// Removes tags from a user or a role. Tags that it does not have are ignored.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn untag<T: Kept + Taggable>(
        &mut self,
        name: &str,
        keys: &[String],
    ) -> Result<(), IamError> {
        let is_named = |tag: &Tag| {
            keys.iter()
                .any(|key| key.to_lowercase() == tag.key.to_lowercase())
        };
        self.edit::<T>(name)?
            .tags_mut()
            .retain(|tag| !is_named(tag));
        Ok(())
    }
}

fn conflict(is_used: bool, what: &str) -> Result<(), IamError> {
    if is_used {
        let message = format!("Cannot delete entity, {what}.");
        Err(IamError::new(IamCode::DeleteConflict, message))
    } else {
        Ok(())
    }
}

fn check_unused<T: Holder>(directory: &Directory, record: &T) -> Result<(), IamError> {
    let policies = record.policies();
    conflict(
        policies.named().next().is_some(),
        "must delete policies first",
    )?;
    conflict(
        !directory.attached(policies).is_empty(),
        "must detach all policies first",
    )
}
