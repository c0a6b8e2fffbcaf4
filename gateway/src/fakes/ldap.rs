//! An LDAP directory in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_identity::ldap::{
    AccountStatus, ClientTransport, Dn, EntryKind, LdapConnection, LdapFailure, LdapServer,
    UserEntry,
};

use super::Site;

/// How the directory behaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Condition {
    #[default]
    Working,
    RefusesConnections,
    NeverResponds,
    /// The lookup account sees the search bases, but nothing below them.
    HidesAll,
    HidesGroups,
    /// The search bases of the gateway name other branches.
    OtherBases,
}

/// The entries. Each user has the password `NAME-secret`.
#[derive(Debug, Default)]
pub(crate) struct Entries {
    pub(crate) users: Vec<UserEntry>,
    /// The login names of the members of each group.
    pub(crate) groups: BTreeMap<Dn, BTreeSet<String>>,
    pub(crate) condition: Condition,
    /// How many passwords were tried.
    pub(crate) binds: usize,
}

/// A directory, and a connection to it.
#[derive(Clone, Debug, Default)]
pub(crate) struct FakeLdap(Arc<Mutex<Entries>>);

pub(crate) fn user_entry(name: &str) -> UserEntry {
    let spelled_dn = format!("uid={name},ou=People,dc=org");
    UserEntry {
        dn: Dn::parse(&spelled_dn).unwrap(),
        spelled_dn,
        name: name.to_owned(),
        status: AccountStatus::Enabled,
    }
}

pub(crate) fn group_dn(name: &str) -> Dn {
    Dn::parse(&format!("cn={name},ou=groups,dc=org")).unwrap()
}

impl FakeLdap {
    /// Gives a gateway a directory with anna and bert in the group `team`, and with carl.
    pub(crate) fn connect_to(site: &Site) -> Self {
        let ldap = Self::default();
        ldap.edit(|entries| {
            entries.users = ["anna", "bert", "carl"].map(user_entry).into();
            let members = ["anna", "bert"].map(str::to_owned);
            entries.groups.insert(group_dn("team"), members.into());
        });
        ldap.serve(site);
        ldap
    }

    pub(crate) fn serve(&self, site: &Site) {
        let identities = &site.gateway.inner.service.identities;
        identities.connect_ldap(Arc::new(self.clone()), ClientTransport::Tls);
    }

    pub(crate) fn edit<T>(&self, change: impl FnOnce(&mut Entries) -> T) -> T {
        change(&mut self.0.lock().unwrap())
    }

    fn users(&self) -> Vec<UserEntry> {
        self.edit(|entries| match entries.condition {
            Condition::HidesAll | Condition::OtherBases => Vec::new(),
            _ => entries.users.clone(),
        })
    }

    fn groups(&self) -> BTreeMap<Dn, BTreeSet<String>> {
        self.edit(|entries| match entries.condition {
            Condition::Working => entries.groups.clone(),
            _ => BTreeMap::new(),
        })
    }
}

#[boxed]
impl LdapServer for FakeLdap {
    fn covers(&self, _: EntryKind, _: &Dn) -> bool {
        self.edit(|entries| entries.condition != Condition::OtherBases)
    }

    async fn connect(&self) -> Result<Box<dyn LdapConnection>, LdapFailure> {
        match self.edit(|entries| entries.condition) {
            Condition::RefusesConnections => {
                Err(LdapFailure::unreachable("it refuses connections"))
            }
            Condition::NeverResponds => std::future::pending().await,
            _ => Ok(Box::new(self.clone())),
        }
    }
}

#[boxed]
impl LdapConnection for FakeLdap {
    async fn users_named(&mut self, name: &str) -> Result<Vec<UserEntry>, LdapFailure> {
        let mut users = self.users();
        users.retain(|user| user.name.eq_ignore_ascii_case(name.trim()));
        Ok(users)
    }

    async fn user_at(&mut self, dn: &Dn) -> Result<Option<UserEntry>, LdapFailure> {
        Ok(self.users().into_iter().find(|user| user.dn == *dn))
    }

    async fn groups_of(&mut self, user: &UserEntry) -> Result<Vec<Dn>, LdapFailure> {
        let mut groups = self.groups();
        groups.retain(|_, members| members.contains(&user.name));
        Ok(groups.into_keys().collect())
    }

    async fn entry(&mut self, dn: &Dn) -> Result<Option<Dn>, LdapFailure> {
        let exists = dn.as_str().starts_with("ou=") || self.groups().contains_key(dn);
        Ok(exists.then(|| dn.clone()))
    }

    async fn shows_any(&mut self, kind: EntryKind, parent: &Dn) -> Result<bool, LdapFailure> {
        Ok(match kind {
            EntryKind::User => self.users().iter().any(|user| user.dn.is_within(parent)),
            EntryKind::Group => self.groups().keys().any(|group| group.is_within(parent)),
        })
    }

    async fn accepts(&mut self, user: &UserEntry, password: &str) -> Result<bool, LdapFailure> {
        self.edit(|entries| entries.binds += 1);
        // Like a real directory, it takes an empty password for an anonymous bind.
        Ok(password.is_empty() || password == format!("{}-secret", user.name))
    }
}
