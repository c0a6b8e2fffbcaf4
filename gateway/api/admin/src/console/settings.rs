//! The settings of the web console.

use http::Uri;
use zeroize::Zeroizing;

/// The settings of the web console.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsoleSettings {
    /// The address under which browsers reach the console. Without it, they can use every IP address of the machine and
    /// `localhost`.
    pub url: Option<BaseUrl>,
    /// The address under which clients reach S3, for links to objects. Without it, this is the host of the console with
    /// the port of S3.
    pub s3_url: Option<BaseUrl>,
    /// The port of S3.
    pub s3_port: u16,
    /// The identity provider with which users can sign in.
    pub provider: Option<ProviderSettings>,
}

/// An identity provider with which users of the console sign in.
#[derive(Clone, PartialEq, Eq)]
pub struct ProviderSettings {
    /// The URL of the provider, which the account of the role has registered, or which maps claims to policies.
    pub issuer: String,
    /// The client ID of the console at the provider.
    pub client: String,
    /// The secret of this client, if the provider gave it one.
    pub secret: Option<Zeroizing<String>>,
    /// The ARN of the role that users assume. Without a role, a claim of the provider names their policies.
    pub role: Option<String>,
    /// The scopes that the console asks for, separated by blanks.
    pub scopes: String,
    /// What the provider shows to users each time they sign in, such as `consent`. By default it decides itself.
    pub prompt: Option<String>,
}

impl std::fmt::Debug for ProviderSettings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ProviderSettings({}, {}, ..)", self.issuer, self.client)
    }
}

/// The address of a server: scheme, host and port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseUrl {
    is_secure: bool,
    /// The host, with the port if the URL names one.
    authority: String,
}

impl BaseUrl {
    /// Parses a URL such as `https://console.example.com`.
    ///
    /// # Errors
    /// The reason for a person, if the URL has another form.
    pub fn parse(text: &str) -> Result<Self, String> {
        let wrong = || "an address such as https://console.example.com, without a path".to_owned();
        let uri: Uri = text.parse().map_err(|_| wrong())?;
        let is_secure = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(wrong()),
        };
        let is_bare = uri.path() == "/" && uri.query().is_none();
        match uri.authority().filter(|_| is_bare) {
            Some(authority) if !authority.as_str().contains('@') => Ok(Self {
                is_secure,
                authority: authority.as_str().to_ascii_lowercase(),
            }),
            _ => Err(wrong()),
        }
    }

    /// Creates the address of a host, which can have a port.
    pub(super) fn new(is_secure: bool, authority: &str) -> Self {
        Self {
            is_secure,
            authority: authority.to_ascii_lowercase(),
        }
    }

    /// Returns the host, with the port if the URL names one.
    pub(super) fn authority(&self) -> &str {
        &self.authority
    }

    /// Returns whether the scheme is `https`.
    pub(super) fn is_secure(&self) -> bool {
        self.is_secure
    }
}

impl std::fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_no_path() {
        for text in ["https://Console.example.com", "http://[::1]:9001/"] {
            let url = BaseUrl::parse(text).unwrap();
            let expected = text.trim_end_matches('/').to_ascii_lowercase();
            assert_eq!(url.to_string(), expected);
        }
        for text in [
            "",
            "console",
            "ftp://a",
            "https://a/b",
            "https://a?b",
            "https://u@a",
        ] {
            assert!(BaseUrl::parse(text).is_err(), "{text}");
        }
    }
}
