//! Persons of an LDAP directory, such as OpenLDAP or Active Directory.
//!
//! ```text
//!   sign_in   name ── search ──> user ── bind ── search ──> groups ─┐
//!                                                                   ├─> Person, with the IDs of its mappings
//!   owners    every five minutes, the same searches without a bind ─┘
//!
//!   request ──> Person ──> its mappings as they are now ──> policies
//! ```
//!
//! Requests never wait for the directory. Sessions and personal keys work while it is unreachable.

mod attempts;
mod dn;
mod health;
mod member;
mod owners;
mod server;
mod sessions;
mod sign_in;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_world::{Clock, lock};
use tokio::sync::{Semaphore, SemaphorePermit};

use self::attempts::FailedAttempts;
pub use self::dn::Dn;
pub use self::health::LdapHealth;
pub use self::member::Member;
pub(crate) use self::member::lacks_groups;
pub use self::server::{
    AccountStatus, EntryKind, LdapConnection, LdapFailure, LdapServer, UserEntry,
};
use self::sessions::SessionOwners;
pub use self::sign_in::{ClientTransport, LdapSignIn};
use crate::person::{Person, Source};
use crate::{Identities, tuning};

/// The maximum length of a login name in bytes.
const NAME_LEN_MAX: usize = 256;

/// The message for a request that needs a directory at a gateway without one.
pub const NO_DIRECTORY: &str =
    "This server has no LDAP directory. The option --ldap-url names one.";

/// The directory of a gateway, and what the gateway remembers about it.
#[derive(Debug)]
pub struct Ldap {
    server: Arc<dyn LdapServer>,
    clients: ClientTransport,
    clock: Arc<dyn Clock>,
    /// Limits the connections that requests open.
    slots: Semaphore,
    failed: Mutex<FailedAttempts>,
    sessions: Mutex<SessionOwners>,
    /// The entries that this process has found, which shows that its settings can find them.
    seen: Mutex<BTreeSet<Dn>>,
    health: Arc<LdapHealth>,
}

/// Returns whether a text can be a login name. Filters escape wildcards anyway, but no real name has one.
fn is_login_name(name: &str) -> bool {
    let has_wildcard_or_control = name.contains(|c: char| c == '*' || c.is_control());
    !name.trim().is_empty() && name.len() <= NAME_LEN_MAX && !has_wildcard_or_control
}

impl Ldap {
    async fn within<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, LdapFailure>>,
    ) -> Result<T, LdapFailure> {
        tokio::select! {
            biased;
            done = work => done,
            () = self.clock.sleep(limit) => {
                let why = format!("it has not responded within {} seconds", limit.as_secs());
                Err(LdapFailure::unreachable(why))
            }
        }
    }

    /// Opens a connection for a request.
    async fn open(&self) -> Result<(SemaphorePermit<'_>, Box<dyn LdapConnection>), LdapFailure> {
        let opening = async {
            let slot = self.slots.acquire().await;
            let slot = slot.map_err(|closed| LdapFailure::unreachable(closed.to_string()))?;
            Ok((slot, self.server.connect().await?))
        };
        let opened = self.within(tuning::LDAP_CONNECT_TIMEOUT, opening).await;
        self.health.note_connection(opened.as_ref().err());
        opened
    }

    async fn member(
        &self,
        connection: &mut dyn LdapConnection,
        user: UserEntry,
        confirmed_ms: u64,
    ) -> Result<Member, LdapFailure> {
        let groups: BTreeSet<Dn> = connection.groups_of(&user).await?.into_iter().collect();
        let mut seen = lock(&self.seen);
        if seen.len() >= tuning::LDAP_SEEN_ENTRIES {
            seen.clear();
        }
        seen.extend(groups.iter().chain([&user.dn]).cloned());
        Ok(Member {
            user,
            groups,
            confirmed_ms,
        })
    }

    /// Finds a user by DN or login name, for an administrator.
    ///
    /// # Errors
    /// The directory cannot be used.
    #[boxed]
    pub async fn find_member(&self, name: &str) -> Result<Option<Member>, LdapFailure> {
        let asked_ms = self.clock.wall();
        let (_slot, mut connection) = self.open().await?;
        let finding = async {
            let dn = Dn::parse(name).filter(|dn| self.server.covers(EntryKind::User, dn));
            let user = match dn {
                Some(dn) => connection.user_at(&dn).await?,
                None if is_login_name(name) => only(connection.users_named(name).await?),
                None => None,
            };
            let Some(user) = user else {
                return Ok(None);
            };
            let member = self.member(connection.as_mut(), user, asked_ms);
            member.await.map(Some)
        };
        self.within(tuning::LDAP_SEARCH_TIMEOUT, finding).await
    }

    /// Returns the directory's name of an entry, if it exists where groups are searched.
    ///
    /// # Errors
    /// The directory cannot be used.
    #[boxed]
    pub async fn find_group(&self, dn: &Dn) -> Result<Option<Dn>, LdapFailure> {
        if !self.server.covers(EntryKind::Group, dn) {
            return Ok(None);
        }
        let (_slot, mut connection) = self.open().await?;
        self.within(tuning::LDAP_SEARCH_TIMEOUT, connection.entry(dn))
            .await
    }
}

/// Returns the user if a name has found exactly one.
fn only(mut users: Vec<UserEntry>) -> Option<UserEntry> {
    if let [one, other, ..] = users.as_slice() {
        tracing::warn!(
            one = one.dn.as_str(),
            other = other.dn.as_str(),
            "two LDAP users have the same login name, so neither can use it. Narrow --ldap-user-filter"
        );
        return None;
    }
    users.pop()
}

impl Identities {
    /// Lets the users of a directory sign in at this gateway. Only the first call counts.
    pub fn connect_ldap(&self, server: Arc<dyn LdapServer>, clients: ClientTransport) {
        self.ldap.get_or_init(|| Ldap {
            server,
            clients,
            clock: Arc::clone(&self.clock),
            slots: Semaphore::new(tuning::LDAP_CONNECTIONS),
            failed: Mutex::default(),
            sessions: Mutex::default(),
            seen: Mutex::default(),
            health: Arc::clone(&self.ldap_health),
        });
    }

    /// Returns the directory of this gateway.
    #[must_use]
    pub fn ldap(&self) -> Option<&Ldap> {
        self.ldap.get()
    }

    /// Returns the person of a session token, or what the directory has said about that person since.
    pub(crate) fn latest_of_session(&self, person: &Person) -> Person {
        match (self.ldap(), person.source()) {
            (Some(ldap), Source::Directory) => {
                lock(&ldap.sessions).latest(person, self.clock.monotonic())
            }
            _ => person.clone(),
        }
    }
}
