//! The questions that Cairn asks a directory. `cairn_remote` asks them over the network.

use std::fmt;

use cairn_boxed::boxed;

use super::dn::Dn;

/// Why a directory has given no usable response. It says nothing about any user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapFailure {
    /// What has failed, as the end of a sentence about the directory. Anonymous callers see it.
    pub summary: &'static str,
    /// The cause and the remedy, for administrators. It contains no password.
    pub detail: String,
}

impl LdapFailure {
    /// Creates the failure of a connection.
    #[must_use]
    pub fn unreachable(detail: impl Into<String>) -> Self {
        Self {
            summary: "cannot be reached",
            detail: detail.into(),
        }
    }
}

impl fmt::Display for LdapFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the LDAP directory {}: {}", self.summary, self.detail)
    }
}

impl std::error::Error for LdapFailure {}

/// The two kinds of entries that can have policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryKind {
    /// A user.
    User,
    /// A group.
    Group,
}

/// An entry that matches the user filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEntry {
    /// The normalised name.
    pub dn: Dn,
    /// The name as the directory spells it.
    pub spelled_dn: String,
    /// The login name as the directory spells it, so that policy variables do not depend on what the user has typed.
    pub name: String,
    /// Whether the account may be used.
    pub status: AccountStatus,
}

/// The status of a user's account in the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountStatus {
    /// The account may be used.
    Enabled,
    /// The account is disabled or has expired. Directories still list such accounts.
    Disabled,
    /// Active Directory hides the status from the lookup account.
    Unknown,
}

/// A directory with its search settings.
#[boxed]
pub trait LdapServer: fmt::Debug + Send + Sync {
    /// Returns whether an entry is below one of the search bases of its kind.
    fn covers(&self, kind: EntryKind, dn: &Dn) -> bool;

    /// Opens a connection of the lookup account.
    async fn connect(&self) -> Result<Box<dyn LdapConnection>, LdapFailure>;
}

/// A connection of the lookup account. The caller limits the time of each call.
#[boxed]
pub trait LdapConnection: Send {
    /// Returns the users with a login name: all of them, or at least two.
    async fn users_named(&mut self, name: &str) -> Result<Vec<UserEntry>, LdapFailure>;

    /// Returns an entry if it matches the user filter with any login name.
    async fn user_at(&mut self, dn: &Dn) -> Result<Option<UserEntry>, LdapFailure>;

    /// Returns all groups of a user. An incomplete list is a failure, because a missing group may deny something.
    async fn groups_of(&mut self, user: &UserEntry) -> Result<Vec<Dn>, LdapFailure>;

    /// Returns the name that the directory has for an entry, if the lookup account sees it.
    async fn entry(&mut self, dn: &Dn) -> Result<Option<Dn>, LdapFailure>;

    /// Returns whether the lookup account sees an entry of this kind below `parent`, apart from its own entry.
    async fn shows_any(&mut self, kind: EntryKind, parent: &Dn) -> Result<bool, LdapFailure>;

    /// Returns whether the directory accepts the password of a user. After a refusal, the connection has no rights.
    async fn accepts(&mut self, user: &UserEntry, password: &str) -> Result<bool, LdapFailure>;
}
