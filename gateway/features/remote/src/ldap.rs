//! The client of an LDAP directory, such as OpenLDAP or Active Directory.
//!
//! ```text
//!   cairn_identity::ldap ── Connection ── ldap3 ── socket pair ── relay ── TLS ──> directory
//! ```
//!
//! Each sign-in has a connection of its own, so no connection is ever shared between two identities. Referrals are not
//! followed.

mod entry;
mod filter;
mod relay;
mod settings;

use std::sync::{Arc, OnceLock};

use cairn_boxed::boxed;
use cairn_identity::ldap::{
    AccountStatus, EntryKind, LdapConnection, LdapFailure, LdapServer, UserEntry,
};
pub use cairn_identity::ldap::{ClientTransport, Dn};
use cairn_world::Clock;
use ldap3::{
    Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchEntry,
    SearchOptions, SearchResult, StdStream,
};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio::task::JoinSet;

pub use self::filter::LdapFilter;
use self::settings::Transport;
pub use self::settings::{LdapBases, LdapSearch, LdapSettings, LdapUrl, LookupAccount};
use crate::outbound;
use crate::trust::TrustedCertificates;

const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const REFERRAL: u32 = 10;
const NO_SUCH_OBJECT: u32 = 32;
const INVALID_DN: u32 = 34;
/// The results with which directories refuse a password or a locked account.
const REFUSALS: [u32; 6] = [19, NO_SUCH_OBJECT, 48, 49, 50, 53];

/// The list of attributes that asks for none.
const NO_ATTRIBUTES: [&str; 1] = ["1.1"];
const ANY_ENTRY: &str = "(objectClass=*)";
/// The maximum number of groups of a user below one search base.
const GROUPS_MAX: i32 = 2_000;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The directory of a gateway.
#[derive(Debug)]
pub struct LdapClient {
    settings: Arc<LdapSettings>,
    clock: Arc<dyn Clock>,
}

impl LdapClient {
    /// Creates a client. It connects only when it is used.
    #[must_use]
    pub fn new(settings: LdapSettings, clock: Arc<dyn Clock>) -> Self {
        Self {
            settings: Arc::new(settings),
            clock,
        }
    }

    async fn open_stream(&self) -> Result<Box<dyn Stream>, String> {
        let url = &self.settings.url;
        let may_reach = |address| outbound::may_reach(address, true);
        let mut socket = outbound::connect(&url.host, url.port, may_reach).await?;
        let has_tls = match url.transport {
            Transport::Tls => true,
            Transport::StartTls => relay::start_tls(&mut socket).await?,
            Transport::Plain => return Ok(Box::new(socket)),
        };
        if has_tls {
            let trusted = TrustedCertificates::Authorities(self.settings.authorities.clone());
            let secured = outbound::secure(&url.host, &trusted, socket).await;
            let hint = "Its certificate must name this host, and a private CA needs --ldap-cacert";
            return Ok(Box::new(secured.map_err(|why| format!("{why}. {hint}"))?));
        }
        match socket.peer_addr() {
            Ok(peer) if peer.ip().to_canonical().is_loopback() => Ok(Box::new(socket)),
            _ => Err("it refuses StartTLS. Use ldaps://, or --ldap-plaintext directory on a trusted network".to_owned()),
        }
    }

    async fn open(&self) -> Result<Connection, String> {
        let mut directory = self.open_stream().await?;
        let pair = UnixStream::pair().and_then(|(one, other)| Ok((one, other.into_std()?)));
        let (mut library, socket) = pair.map_err(|error| error.to_string())?;
        let settings = LdapConnSettings::new().set_std_stream(StdStream::Unix(socket));
        let opened = LdapConnAsync::with_settings(settings, "ldapi:///").await;
        let (driver, ldap) = opened.map_err(|error| error.to_string())?;
        let ended = Arc::new(OnceLock::new());
        let reason = Arc::clone(&ended);
        let mut tasks = JoinSet::new();
        // When the driver ends, each operation fails by itself.
        tasks.spawn(async move { drop(driver.drive().await) });
        tasks.spawn(async move {
            while reason.get().is_none() {
                if let Err(why) = relay::exchange(&mut library, &mut directory).await {
                    reason.get_or_init(|| why);
                }
            }
        });
        Ok(Connection {
            ldap,
            settings: Arc::clone(&self.settings),
            clock: Arc::clone(&self.clock),
            ended,
            _tasks: tasks,
        })
    }
}

fn unreachable(url: &LdapUrl, why: &str) -> LdapFailure {
    LdapFailure::unreachable(format!("{} port {}: {why}", url.host, url.port))
}

#[boxed]
impl LdapServer for LdapClient {
    fn covers(&self, kind: EntryKind, dn: &Dn) -> bool {
        let search = match kind {
            EntryKind::User => Some(&self.settings.users),
            EntryKind::Group => self.settings.groups.as_ref(),
        };
        search.is_some_and(|search| search.bases.0.iter().any(|base| dn.is_within(base)))
    }

    async fn connect(&self) -> Result<Box<dyn LdapConnection>, LdapFailure> {
        let opened = self.open().await;
        let mut connection = opened.map_err(|why| unreachable(&self.settings.url, &why))?;
        connection.bind_for_lookups().await?;
        Ok(Box::new(connection))
    }
}

struct Connection {
    ldap: Ldap,
    settings: Arc<LdapSettings>,
    clock: Arc<dyn Clock>,
    /// Why the relay has ended.
    ended: Arc<OnceLock<String>>,
    /// Dropping the tasks closes the connection.
    _tasks: JoinSet<()>,
}

/// A search request.
struct Query<'a> {
    base: &'a Dn,
    scope: Scope,
    filter: &'a str,
    attributes: &'a [&'a str],
    limit: i32,
}

/// What a search has found.
enum Found {
    All(Vec<SearchEntry>),
    /// There are more entries than Cairn or the directory allows.
    Truncated(Vec<SearchEntry>),
    /// The base does not exist, is hidden from the lookup account, or belongs to another server.
    NoBase,
}

impl Found {
    fn entries(self) -> Vec<SearchEntry> {
        match self {
            Self::All(entries) | Self::Truncated(entries) => entries,
            Self::NoBase => Vec::new(),
        }
    }
}

fn unusable(detail: String) -> LdapFailure {
    LdapFailure {
        summary: "cannot be searched",
        detail,
    }
}

fn no_base(base: &Dn, option: &str) -> LdapFailure {
    unusable(format!(
        "it shows no entry {base} to the lookup account. Check {option} and --ldap-bind-dn"
    ))
}

fn describe(result: &LdapResult) -> String {
    format!("result code {} {}", result.rc, result.text)
        .trim_end()
        .to_owned()
}

fn dn_of(entry: &SearchEntry) -> Result<Dn, LdapFailure> {
    let invalid = || unusable("it has returned a DN that is invalid or too long".to_owned());
    Dn::parse(&entry.dn).ok_or_else(invalid)
}

impl Connection {
    fn failure(&self, error: &LdapError) -> LdapFailure {
        let why = self.ended.get().cloned();
        unreachable(
            &self.settings.url,
            &why.unwrap_or_else(|| error.to_string()),
        )
    }

    async fn bind(&mut self, name: &str, password: &str) -> Result<LdapResult, LdapFailure> {
        let bound = self.ldap.simple_bind(name, password).await;
        bound.map_err(|error| self.failure(&error))
    }

    async fn bind_for_lookups(&mut self) -> Result<(), LdapFailure> {
        let settings = Arc::clone(&self.settings);
        let result = match &settings.lookup {
            Some(account) => self.bind(&account.name, account.password.as_str()).await?,
            None => self.bind("", "").await?,
        };
        if result.rc == SUCCESS {
            return Ok(());
        }
        Err(LdapFailure {
            summary: "refuses the lookup account",
            detail: describe(&result) + ". Check --ldap-bind-dn and its password",
        })
    }

    async fn search(&mut self, query: Query<'_>) -> Result<Found, LdapFailure> {
        let options = SearchOptions::new().sizelimit(query.limit);
        let ldap = self.ldap.with_search_options(options);
        let base = query.base.as_str();
        let attributes: Vec<String> = query.attributes.iter().map(ToString::to_string).collect();
        let searching = ldap.search(base, query.scope, query.filter, attributes);
        let searched = searching.await;
        let SearchResult(entries, result) = searched.map_err(|error| self.failure(&error))?;
        let entries = entries.into_iter().map(SearchEntry::construct).collect();
        match result.rc {
            SUCCESS => Ok(Found::All(entries)),
            SIZE_LIMIT_EXCEEDED => Ok(Found::Truncated(entries)),
            NO_SUCH_OBJECT | INVALID_DN | REFERRAL => Ok(Found::NoBase),
            _ => Err(unusable(format!("{base}: {}", describe(&result)))),
        }
    }

    async fn search_users(
        &mut self,
        base: &Dn,
        scope: Scope,
        filter: &str,
    ) -> Result<Found, LdapFailure> {
        let settings = Arc::clone(&self.settings);
        let mut attributes = entry::STATUS_ATTRIBUTES.to_vec();
        attributes.push("objectClass");
        attributes.extend(settings.users.filter.name_attributes());
        let query = Query {
            base,
            scope,
            filter,
            attributes: &attributes,
            limit: 2,
        };
        self.search(query).await
    }

    /// Asks the root entry. Other directories imitate the users of Active Directory, but do not claim its capability.
    async fn is_active_directory(&mut self) -> Result<bool, LdapFailure> {
        const ATTRIBUTE: &str = "supportedCapabilities";
        const ACTIVE_DIRECTORY: &str = "1.2.840.113556.1.4.800";
        let searched = self
            .ldap
            .search("", Scope::Base, ANY_ENTRY, vec![ATTRIBUTE.to_owned()])
            .await;
        let SearchResult(entries, _) = searched.map_err(|error| self.failure(&error))?;
        Ok(entries
            .into_iter()
            .map(SearchEntry::construct)
            .any(|root| entry::has_value(&root, ATTRIBUTE, ACTIVE_DIRECTORY)))
    }

    /// Describes a user. `typed` is the login name if the entry has none.
    async fn user(&mut self, found: &SearchEntry, typed: &str) -> Result<UserEntry, LdapFailure> {
        let status = if entry::is_disabled(found, self.clock.wall()) {
            AccountStatus::Disabled
        } else if entry::lacks_account_control(found) && self.is_active_directory().await? {
            AccountStatus::Unknown
        } else {
            AccountStatus::Enabled
        };
        let name = entry::login_name(found, &self.settings.users.filter);
        Ok(UserEntry {
            dn: dn_of(found)?,
            spelled_dn: found.dn.clone(),
            name: name.map_or_else(|| typed.to_lowercase(), str::to_owned),
            status,
        })
    }
}

#[boxed]
impl LdapConnection for Connection {
    async fn users_named(&mut self, name: &str) -> Result<Vec<UserEntry>, LdapFailure> {
        let settings = Arc::clone(&self.settings);
        let filter = settings.users.filter.for_user(name, "");
        let mut users = Vec::new();
        for base in &settings.users.bases.0 {
            let entries = match self.search_users(base, Scope::Subtree, &filter).await? {
                Found::NoBase => return Err(no_base(base, "--ldap-user-base")),
                Found::Truncated(entries) if entries.len() < 2 => {
                    let why = "its size limit allows the lookup account fewer than two results";
                    return Err(unusable(why.to_owned()));
                }
                found => found.entries(),
            };
            for found in &entries {
                // One search base can be below another.
                let user = self.user(found, name).await?;
                if !users.contains(&user) {
                    users.push(user);
                }
            }
        }
        Ok(users)
    }

    async fn user_at(&mut self, dn: &Dn) -> Result<Option<UserEntry>, LdapFailure> {
        let filter = self.settings.users.filter.for_anybody();
        let found = self.search_users(dn, Scope::Base, &filter).await?.entries();
        match found.first() {
            Some(found) => self.user(found, "").await.map(Some),
            None => Ok(None),
        }
    }

    async fn groups_of(&mut self, user: &UserEntry) -> Result<Vec<Dn>, LdapFailure> {
        let settings = Arc::clone(&self.settings);
        let Some(search) = &settings.groups else {
            return Ok(Vec::new());
        };
        let filter = search.filter.for_user(&user.name, &user.spelled_dn);
        let mut groups = Vec::new();
        for base in &search.bases.0 {
            let query = Query {
                base,
                scope: Scope::Subtree,
                filter: &filter,
                attributes: &NO_ATTRIBUTES,
                limit: GROUPS_MAX,
            };
            let entries = match self.search(query).await? {
                Found::All(entries) => entries,
                Found::Truncated(entries) => {
                    return Err(unusable(format!(
                        "it lists only {} of the groups of {}. Narrow --ldap-group-filter",
                        entries.len(),
                        user.dn
                    )));
                }
                Found::NoBase => return Err(no_base(base, "--ldap-group-base")),
            };
            for found in &entries {
                groups.push(dn_of(found)?);
            }
        }
        Ok(groups)
    }

    async fn entry(&mut self, dn: &Dn) -> Result<Option<Dn>, LdapFailure> {
        let query = Query {
            base: dn,
            scope: Scope::Base,
            filter: ANY_ENTRY,
            attributes: &NO_ATTRIBUTES,
            limit: 1,
        };
        let found = self.search(query).await?.entries();
        found.first().map(dn_of).transpose()
    }

    async fn shows_any(&mut self, kind: EntryKind, parent: &Dn) -> Result<bool, LdapFailure> {
        let (scope, filter) = match kind {
            EntryKind::User => (Scope::Subtree, self.settings.users.filter.for_anybody()),
            EntryKind::Group => (Scope::OneLevel, ANY_ENTRY.to_owned()),
        };
        let query = Query {
            base: parent,
            scope,
            filter: &filter,
            attributes: &NO_ATTRIBUTES,
            limit: 2,
        };
        let entries = self.search(query).await?.entries();
        let lookup = self.settings.lookup.as_ref();
        let own = lookup.and_then(|account| Dn::parse(&account.name));
        Ok(entries.iter().any(|found| Dn::parse(&found.dn) != own))
    }

    async fn accepts(&mut self, user: &UserEntry, password: &str) -> Result<bool, LdapFailure> {
        let result = self.bind(&user.spelled_dn, password).await?;
        match result.rc {
            SUCCESS => self.bind_for_lookups().await.map(|()| true),
            code if REFUSALS.contains(&code) => Ok(false),
            _ => Err(LdapFailure {
                summary: "cannot check passwords",
                detail: describe(&result),
            }),
        }
    }
}
