//! How the gateway reaches Vault.

use cairn_model::typed;
use http::{HeaderValue, Uri};

use crate::secret::Secret;
use crate::trust;

/// The path of the transit engine, unless the URL has another one.
const MOUNT: &str = "transit";
/// The path of the AppRole method, unless the credentials name another one.
const APP_ROLE: &str = "approle";

/// What the gateway shows to Vault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Credentials {
    /// A token.
    Token(Secret),
    /// The identity of an application, for which Vault gives out tokens.
    AppRole {
        /// The path of the method.
        mount: String,
        role_id: String,
        /// Not every role has one.
        secret_id: Option<Secret>,
    },
    /// Nothing: an agent on this machine adds its token to each request.
    Agent,
}

/// The connection to HashiCorp Vault or OpenBao, whose transit engine can have KMS keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VaultSettings {
    is_secure: bool,
    host: String,
    port: u16,
    mount: String,
    namespace: Option<VaultNamespace>,
    /// The certificates (PEM) of the authorities that are trusted, or none for the public ones.
    authorities: Vec<u8>,
    credentials: Option<Credentials>,
}

/// The name of a namespace in Vault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VaultNamespace(HeaderValue);

impl VaultNamespace {
    /// Reads a name such as `teams/storage`.
    ///
    /// # Errors
    /// The name is not valid.
    pub fn parse(name: &str) -> Result<Self, String> {
        let name = name.trim_matches('/');
        let header = HeaderValue::try_from(name).ok().filter(|_| is_path(name));
        let header = header.ok_or("a namespace has a name such as teams/storage")?;
        Ok(Self(header))
    }
}

/// Returns whether a text can be a path in Vault.
fn is_path(text: &str) -> bool {
    let is_known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_segment = |one: &str| !matches!(one, "" | "." | "..") && one.bytes().all(is_known);
    text.split('/').all(is_segment)
}

impl VaultSettings {
    /// Reads the URL of Vault, such as `https://vault.example:8200`. Its path is that of the transit engine, if that is
    /// not `transit`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(url: &str) -> Result<Self, String> {
        let uri: Uri = typed::trim(url)
            .parse()
            .map_err(|_| "this is not a URL such as https://vault.example:8200")?;
        let is_secure = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err("the URL of Vault begins with https://".to_owned()),
        };
        let authority = uri.authority().filter(|one| !one.host().is_empty());
        let authority = authority.ok_or("the URL of Vault has no host")?;
        if authority.as_str().contains('@') || uri.query().is_some() {
            return Err(
                "the URL of Vault has a host, a port and a path, and nothing else".to_owned(),
            );
        }
        let mount = match uri.path().trim_matches('/') {
            "" => MOUNT,
            path if is_path(path) => path,
            _ => return Err("the path of the transit engine is not valid".to_owned()),
        };
        let host = authority.host();
        Ok(Self {
            is_secure,
            host: host
                .trim_start_matches('[')
                .trim_end_matches(']')
                .to_owned(),
            port: authority.port_u16().unwrap_or(8200),
            mount: mount.to_owned(),
            namespace: None,
            authorities: Vec::new(),
            credentials: None,
        })
    }

    /// Uses the engine and the credentials of a namespace.
    #[must_use]
    pub fn in_namespace(self, namespace: Option<VaultNamespace>) -> Self {
        Self { namespace, ..self }
    }

    /// Trusts these authorities (PEM) instead of the public ones.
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

    /// Sets the credentials: a token, or lines with `role_id=` and `secret_id=`, and `mount=` for another path than
    /// `approle`.
    ///
    /// # Errors
    /// What is wrong with them. The message contains none of them.
    pub fn set_credentials(&mut self, text: &str) -> Result<(), String> {
        self.credentials = Some(Credentials::parse(text)?);
        Ok(())
    }

    /// Leaves the credentials to an agent of Vault, which can add its own token to requests.
    ///
    /// # Errors
    /// The URL leads to another machine. Agents are reached over plain HTTP on this one.
    pub fn rely_on_agent(&mut self) -> Result<(), String> {
        if self.is_secure {
            return Err("only an agent on this machine (http://) needs no credentials".to_owned());
        }
        self.credentials = Some(Credentials::Agent);
        Ok(())
    }

    pub(super) fn mount(&self) -> &str {
        &self.mount
    }

    pub(super) fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }

    pub(super) fn is_secure(&self) -> bool {
        self.is_secure
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    pub(super) fn port(&self) -> u16 {
        self.port
    }

    pub(super) fn namespace(&self) -> Option<&HeaderValue> {
        self.namespace.as_ref().map(|namespace| &namespace.0)
    }

    pub(super) fn authorities(&self) -> &[u8] {
        &self.authorities
    }
}

impl Credentials {
    fn parse(text: &str) -> Result<Self, String> {
        let lines = text.lines().map(typed::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let lines: Vec<&str> = lines.collect();
        if let [token] = lines.as_slice()
            && !token.contains('=')
        {
            return match HeaderValue::try_from(*token) {
                Ok(_) => Ok(Self::Token(Secret::new(token))),
                Err(_) => Err("the token has characters that no token has".to_owned()),
            };
        }
        let (mut mount, mut role_id, mut secret_id) = (APP_ROLE, None, None);
        for line in lines {
            match line.split_once('=') {
                Some(("role_id", id)) if !id.is_empty() => role_id = Some(id.to_owned()),
                Some(("secret_id", id)) if !id.is_empty() => secret_id = Some(Secret::new(id)),
                Some(("mount", path)) if is_path(path) => mount = path,
                _ => {
                    let forms = "a token, or lines with role_id=ID and secret_id=ID";
                    return Err(format!("the credentials for Vault are {forms}"));
                }
            }
        }
        Ok(Self::AppRole {
            mount: mount.to_owned(),
            role_id: role_id.ok_or("the credentials for Vault have no role_id")?,
            secret_id,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_the_server_and_the_engine() {
        let read = |url| VaultSettings::parse(url).unwrap();
        let usual = read("https://vault.example");
        assert_eq!((usual.host(), usual.port()), ("vault.example", 8200));
        assert_eq!((usual.mount(), usual.is_secure()), ("transit", true));
        let other = read("http://[::1]:18200/kms/transit/");
        assert_eq!((other.host(), other.port()), ("::1", 18200));
        assert_eq!((other.mount(), other.is_secure()), ("kms/transit", false));
        for url in [
            "",
            "vault.example:8200",
            "ftp://vault.example",
            "https://token@vault.example",
            "https://vault.example/?a=b",
            "https://vault.example/a//b",
            "https://vault.example/../sys",
        ] {
            assert!(VaultSettings::parse(url).is_err(), "{url}");
        }
    }

    #[test]
    fn credentials_are_a_token_or_a_role() {
        let token = Credentials::parse("# by the agent\n hvs.abc \r\n").unwrap();
        assert_eq!(token, Credentials::Token(Secret::new("hvs.abc")));
        let role = Credentials::parse("role_id=a\nsecret_id=b=c\nmount=apps/cairn").unwrap();
        let expected = Credentials::AppRole {
            mount: "apps/cairn".to_owned(),
            role_id: "a".to_owned(),
            secret_id: Some(Secret::new("b=c")),
        };
        assert_eq!(role, expected);
        assert!(Credentials::parse("role_id=a").is_ok());
        for text in [
            "",
            "secret_id=secret",
            "secret\nsecret",
            "role_id=",
            "a=secret",
        ] {
            let refused = Credentials::parse(text).unwrap_err();
            assert!(!refused.contains("=secret"), "{refused}");
        }
        let shown = format!("{token:?} {role:?}");
        assert!(!shown.contains("hvs") && !shown.contains("b=c"), "{shown}");
    }

    #[test]
    fn a_namespace_is_a_path() {
        let mut settings = VaultSettings::parse("https://vault.example").unwrap();
        assert!(
            settings
                .set_authorities(b"no certificate".to_vec())
                .is_err()
        );
        let namespace = VaultNamespace::parse("teams/storage/").unwrap();
        let settings = settings.in_namespace(Some(namespace));
        assert_eq!(settings.namespace().unwrap(), "teams/storage");
        for name in ["", "a b", "a\nb", "a//b"] {
            assert!(VaultNamespace::parse(name).is_err(), "{name:?}");
        }
    }
}
