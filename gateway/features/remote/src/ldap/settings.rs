//! How a gateway reaches and searches its LDAP directory.

use cairn_identity::ldap::{ClientTransport, Dn};
use cairn_model::typed;
use http::Uri;

use super::filter::LdapFilter;
use crate::secret::Secret;
use crate::trust;

/// The maximum number of search bases of one kind.
const BASES_MAX: usize = 16;

/// How the connection to a directory is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Tls,
    /// The connection switches to TLS before anything else is sent. Only a directory on this machine may refuse.
    StartTls,
    Plain,
}

/// The address of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapUrl {
    /// A name, or an address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) transport: Transport,
}

impl LdapUrl {
    /// Reads a URL such as `ldaps://ldap.example.com`. The scheme `ldap` stands for StartTLS.
    ///
    /// # Errors
    /// What is wrong with the URL.
    pub fn parse(text: &str) -> Result<Self, String> {
        let wrong = || "this is not a URL such as ldaps://ldap.example.com:636".to_owned();
        let uri: Uri = typed::trim(text).parse().map_err(|_| wrong())?;
        let (transport, usual_port) = match uri.scheme_str() {
            Some("ldaps") => (Transport::Tls, 636),
            Some("ldap") => (Transport::StartTls, 389),
            _ => return Err(wrong()),
        };
        let authority = uri.authority().ok_or_else(wrong)?;
        let host = authority.host();
        let port = match authority.as_str().strip_prefix(host) {
            Some("") => Some(usual_port),
            Some(_) if !authority.as_str().contains('@') => authority.port_u16(),
            _ => None,
        };
        if host.is_empty() || uri.path() != "/" || uri.query().is_some() {
            return Err(wrong());
        }
        Ok(Self {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.ok_or_else(wrong)?,
            transport,
        })
    }

    /// Switches StartTLS off.
    ///
    /// # Errors
    /// The URL has the scheme `ldaps`.
    pub fn without_tls(self) -> Result<Self, String> {
        match self.transport {
            Transport::Tls => Err("a directory without TLS has a URL with ldap://".to_owned()),
            Transport::StartTls | Transport::Plain => Ok(Self {
                transport: Transport::Plain,
                ..self
            }),
        }
    }
}

/// The entries below which users or groups are searched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapBases(pub(super) Vec<Dn>);

impl LdapBases {
    /// Reads DNs that are separated by semicolons.
    ///
    /// # Errors
    /// What is wrong with the list.
    pub fn parse(text: &str) -> Result<Self, String> {
        let names = typed::trim(text).trim_end_matches(';').split(';');
        match names.map(Dn::parse).collect::<Option<Vec<Dn>>>() {
            Some(bases) if bases.len() <= BASES_MAX => Ok(Self(bases)),
            Some(_) => Err(format!("there are at most {BASES_MAX} search bases")),
            None => Err("this is not a DN such as ou=people,dc=example,dc=com".to_owned()),
        }
    }
}

/// The search for users, or for the groups of a user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapSearch {
    /// Where the search begins.
    pub bases: LdapBases,
    /// Which entries it finds.
    pub filter: LdapFilter,
}

/// The account with which a gateway searches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LookupAccount {
    /// Its DN, or another name that the directory accepts in a bind.
    pub name: String,
    /// Its password, which is not empty.
    pub password: Secret,
}

/// The LDAP directory whose users can sign in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapSettings {
    /// Its address.
    pub url: LdapUrl,
    /// The certificates (PEM) of the trusted authorities. Without any, the system's authorities are trusted.
    pub authorities: Vec<u8>,
    /// `None` searches anonymously.
    pub lookup: Option<LookupAccount>,
    /// The search for a user.
    pub users: LdapSearch,
    /// The search for the groups of a user. Without it, users have no groups.
    pub groups: Option<LdapSearch>,
    /// How clients may send their passwords.
    pub clients: ClientTransport,
}

impl LdapSettings {
    /// Trusts only the authorities with these certificates (PEM).
    ///
    /// # Errors
    /// What is wrong with the certificates.
    pub fn set_authorities(&mut self, pem: Vec<u8>) -> Result<(), String> {
        if pem.is_empty() {
            return Err("it contains no certificate".to_owned());
        }
        trust::config_with_authorities(&pem)?;
        self.authorities = pem;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_scheme_a_host_and_a_port() {
        let parts = |text| LdapUrl::parse(text).map(|url| (url.host, url.port, url.transport));
        assert_eq!(parts("ldaps://dc"), Ok(("dc".into(), 636, Transport::Tls)));
        assert_eq!(
            parts("ldap://[::1]:1389/"),
            Ok(("::1".into(), 1389, Transport::StartTls))
        );
        for text in [
            "dc:636",
            "https://dc",
            "ldap://a:b@dc",
            "ldap://dc:99999",
            "ldap://dc/o=a",
        ] {
            assert!(parts(text).is_err(), "{text}");
        }
        assert!(LdapUrl::parse("ldaps://dc").unwrap().without_tls().is_err());
    }

    #[test]
    fn bases_are_separated_by_semicolons() {
        assert_eq!(LdapBases::parse("ou=a,o=x; ou=b,o=x;").unwrap().0.len(), 2);
        assert!(LdapBases::parse("people").is_err() && LdapBases::parse("").is_err());
    }
}
