//! The options for an LDAP directory.

use std::path::PathBuf;

use cairn_dirs::master_key;
use cairn_host::text;
use cairn_remote::Secret;
use cairn_remote::ldap::{
    ClientTransport, LdapBases, LdapFilter, LdapSearch, LdapSettings, LdapUrl, LookupAccount,
};
use clap::builder::EnumValueParser;
use clap::{Parser, ValueEnum};

use super::setting::{self, Setting};
use crate::Fatal;

/// The variable with the password of the lookup account.
const PASSWORD: &str = "CAIRN_LDAP_BIND_PASSWORD";

/// A connection on which passwords may travel without TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Plaintext {
    Directory,
    Clients,
}

/// The options of servers and gateways for an LDAP directory.
#[derive(Clone, Debug, Default, Parser)]
pub(crate) struct LdapArgs {
    /// URL of an LDAP directory or Active Directory whose users can sign in, for example `ldaps://ldap.example.com`.
    /// The scheme ldap uses `StartTLS`. Set the same LDAP options on every gateway
    #[arg(long, value_name = "URL", env = "CAIRN_LDAP_URL", value_parser = Setting(LdapUrl::parse))]
    pub(crate) ldap_url: Option<LdapUrl>,
    /// CA certificates for the directory (PEM). Defaults to the system's trusted certificates
    #[arg(long, value_name = "FILE", env = "CAIRN_LDAP_CACERT", value_parser = setting::path())]
    ldap_cacert: Option<PathBuf>,
    /// Account that searches the directory. Without it, searches are anonymous
    #[arg(long, value_name = "DN", env = "CAIRN_LDAP_BIND_DN", value_parser = setting::word())]
    pub(crate) ldap_bind_dn: Option<String>,
    /// File containing the password of that account. Alternatively, set `CAIRN_LDAP_BIND_PASSWORD`
    #[arg(long, value_name = "FILE", env = "CAIRN_LDAP_BIND_PASSWORD_FILE", value_parser = setting::path())]
    ldap_bind_password_file: Option<PathBuf>,
    /// Search base for users. Separate several DNs with semicolons
    #[arg(long, value_name = "DN", env = "CAIRN_LDAP_USER_BASE", value_parser = Setting(LdapBases::parse))]
    pub(crate) ldap_user_base: Option<LdapBases>,
    /// Search filter for a user, with %s for the login name, for example `(uid=%s)`
    #[arg(long, value_name = "FILTER", env = "CAIRN_LDAP_USER_FILTER", value_parser = Setting(LdapFilter::for_users))]
    pub(crate) ldap_user_filter: Option<LdapFilter>,
    /// Search base for groups. Separate several DNs with semicolons
    #[arg(long, value_name = "DN", env = "CAIRN_LDAP_GROUP_BASE", value_parser = Setting(LdapBases::parse))]
    pub(crate) ldap_group_base: Option<LdapBases>,
    /// Search filter for the groups of a user, with %d for the user's DN or %s for the login name, for example
    /// `(member=%d)`
    #[arg(long, value_name = "FILTER", env = "CAIRN_LDAP_GROUP_FILTER", value_parser = Setting(LdapFilter::for_groups))]
    pub(crate) ldap_group_filter: Option<LdapFilter>,
    /// Allow LDAP passwords without TLS on connections to the directory, from clients, or both. Use this only on a
    /// trusted network
    #[arg(long, value_name = "SIDE,...", value_delimiter = ',', env = "CAIRN_LDAP_PLAINTEXT", value_parser = Setting(EnumValueParser::<Plaintext>::new()))]
    pub(crate) ldap_plaintext: Vec<Plaintext>,
    /// The password of the lookup account, if MinIO's variables have it.
    #[arg(skip)]
    pub(crate) password: Option<Secret>,
}

impl LdapArgs {
    /// Returns the settings of the directory, if the options name one.
    pub(crate) fn settings(self) -> Result<Option<LdapSettings>, Fatal> {
        let lookup = self.lookup_account()?;
        let users = search(self.ldap_user_base, self.ldap_user_filter, "user")?;
        let groups = search(self.ldap_group_base, self.ldap_group_filter, "group")?;
        let Some(mut url) = self.ldap_url else {
            let has_others = lookup.is_some() || users.is_some() || groups.is_some();
            if has_others || self.ldap_cacert.is_some() || !self.ldap_plaintext.is_empty() {
                return Err(Fatal::new("--ldap-url", "the other LDAP options need it"));
            }
            return Ok(None);
        };
        if self.ldap_plaintext.contains(&Plaintext::Directory) {
            let plain = url.without_tls();
            url = plain.map_err(|why| Fatal::new("--ldap-plaintext", why))?;
        }
        let no_users = "it needs --ldap-user-base and --ldap-user-filter";
        let mut settings = LdapSettings {
            url,
            authorities: Vec::new(),
            lookup,
            users: users.ok_or_else(|| Fatal::new("--ldap-url", no_users))?,
            groups,
            clients: if self.ldap_plaintext.contains(&Plaintext::Clients) {
                ClientTransport::Any
            } else {
                ClientTransport::Tls
            },
        };
        if let Some(file) = &self.ldap_cacert {
            let trusted = settings.set_authorities(text::pem(file)?);
            trusted.map_err(|why| Fatal::new(file.display(), why))?;
        }
        Ok(Some(settings))
    }

    fn lookup_account(&self) -> Result<Option<LookupAccount>, Fatal> {
        let password = match (&self.ldap_bind_password_file, text::setting(PASSWORD)?) {
            (Some(_), Some(_)) => {
                let why = "set it or --ldap-bind-password-file, not both";
                return Err(Fatal::new(PASSWORD, why));
            }
            (Some(file), None) => {
                let password = Secret::new(text::read(file)?.trim_end_matches(['\r', '\n']));
                master_key::warn_if_shared(file, "the password for the LDAP directory");
                Some(password)
            }
            (None, Some(password)) => Some(Secret::new(&password)),
            (None, None) => self.password.clone(),
        };
        // A bind without a password is anonymous, and would succeed.
        let password = password.filter(|password| !password.as_str().is_empty());
        let name = self.ldap_bind_dn.clone().filter(|name| !name.is_empty());
        match (name, password) {
            (Some(name), Some(password)) => Ok(Some(LookupAccount { name, password })),
            (None, None) => Ok(None),
            (Some(_), None) => {
                let why = format!("it needs a password in --ldap-bind-password-file or {PASSWORD}");
                Err(Fatal::new("--ldap-bind-dn", why))
            }
            (None, Some(_)) => Err(Fatal::new(
                "--ldap-bind-dn",
                "its password is set, but not the account",
            )),
        }
    }
}

fn search(
    bases: Option<LdapBases>,
    filter: Option<LdapFilter>,
    kind: &str,
) -> Result<Option<LdapSearch>, Fatal> {
    match (bases, filter) {
        (Some(bases), Some(filter)) => Ok(Some(LdapSearch { bases, filter })),
        (None, None) => Ok(None),
        (Some(_), None) | (None, Some(_)) => Err(Fatal::new(
            format_args!("--ldap-{kind}-base and --ldap-{kind}-filter"),
            "set both or neither",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USERS: &str = "--ldap-url ldaps://dc --ldap-user-base o=x --ldap-user-filter (uid=%s)";

    fn settings(words: &str) -> Result<Option<LdapSettings>, String> {
        let args = LdapArgs::parse_from(format!("cairn {words}").split_whitespace());
        args.settings().map_err(|error| error.to_string())
    }

    #[test]
    fn incomplete_options_are_refused() {
        assert_eq!(settings(""), Ok(None));
        for (words, expected) in [
            ("--ldap-url ldaps://dc".to_owned(), "--ldap-user-base"),
            ("--ldap-plaintext clients".to_owned(), "--ldap-url"),
            (
                format!("{USERS} --ldap-group-base o=x"),
                "--ldap-group-filter",
            ),
            (format!("{USERS} --ldap-bind-dn cn=a"), "needs a password"),
            (format!("{USERS} --ldap-plaintext directory"), "ldap://"),
        ] {
            let refused = settings(&words).unwrap_err();
            assert!(refused.contains(expected), "{words}: {refused}");
        }
    }

    #[test]
    fn a_password_file_may_come_from_any_editor() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("password");
        std::fs::write(&file, "\u{feff}two words\r\n").unwrap();
        let file = file.display();
        let words = format!("{USERS} --ldap-bind-dn cn=a --ldap-bind-password-file {file}");
        let settings = settings(&words).unwrap().unwrap();
        assert!(!format!("{settings:?}").contains("two words"));
        assert_eq!(settings.clients, ClientTransport::Tls);
        assert_eq!(settings.lookup.unwrap().password.as_str(), "two words");
    }
}
