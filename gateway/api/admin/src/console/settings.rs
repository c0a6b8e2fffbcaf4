//! The settings of the web console.

use http::Uri;
use zeroize::Zeroizing;

/// The maximum length of the path of the console. It is part of the names of the cookies.
const PATH_LEN_MAX: usize = 100;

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

impl ConsoleSettings {
    /// Returns whether browsers would give the scripts in objects access to the console.
    #[must_use]
    pub fn shares_origin_with_s3(&self) -> bool {
        let urls = self.url.as_ref().zip(self.s3_url.as_ref());
        urls.is_some_and(|(console, s3)| console.has_origin_of(s3))
    }

    /// Removes the path of the console from the target of a request, unless a proxy has removed it already.
    pub(super) fn own_target<'t>(&self, target: &'t str) -> &'t str {
        let base = self.url.as_ref().map_or("", BaseUrl::path);
        let rest = target.strip_prefix(base);
        rest.filter(|rest| rest.starts_with('/')).unwrap_or(target)
    }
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

/// The address of a server: scheme, host and port, and the path below which a proxy serves it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseUrl {
    is_secure: bool,
    /// The host, with the port if the URL names one.
    authority: String,
    /// Empty, or a path without a slash at its end. Its characters need no escaping in URLs, cookies and HTML.
    path: String,
}

impl BaseUrl {
    /// Parses a URL such as `https://s3.example.com`.
    ///
    /// # Errors
    /// The reason for a person, if the URL has another form.
    pub fn parse(text: &str) -> Result<Self, String> {
        let url = Self::split(text).filter(|url| url.path.is_empty());
        url.ok_or_else(|| "an address such as https://s3.example.com, without a path".to_owned())
    }

    /// Parses the URL of the console, which can have a path, such as `https://example.com/cairn/`.
    ///
    /// # Errors
    /// The reason for a person, if the URL has another form or the console cannot be served below its path.
    pub fn parse_console(text: &str) -> Result<Self, String> {
        let url = Self::split(text).ok_or(
            "an address such as https://console.example.com or https://example.com/cairn/",
        )?;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._~".contains(c);
        let is_plain =
            |segment: &str| !["", ".", ".."].contains(&segment) && segment.chars().all(is_allowed);
        if url.path.len() > PATH_LEN_MAX || !url.path.split('/').skip(1).all(is_plain) {
            return Err(format!(
                "a path of at most {PATH_LEN_MAX} letters, digits and -._~, with single slashes between its segments"
            ));
        }
        // A proxy may remove the path from requests or keep it, and the console has to recognize both forms.
        match url.path.split('/').nth(1) {
            Some(first) if super::is_own_segment(first) => Err(format!(
                "a path that does not begin with /{first}, which the console uses itself"
            )),
            _ => Ok(url),
        }
    }

    fn split(text: &str) -> Option<Self> {
        let uri: Uri = text.parse().ok()?;
        let is_secure = match uri.scheme_str()? {
            "https" => true,
            "http" => false,
            _ => return None,
        };
        let authority = uri.authority()?.as_str();
        if authority.contains('@') || uri.query().is_some() {
            return None;
        }
        Some(Self {
            path: uri
                .path()
                .strip_suffix('/')
                .unwrap_or(uri.path())
                .to_owned(),
            ..Self::new(is_secure, authority)
        })
    }

    /// Creates the address of a host, which can have a port.
    pub(super) fn new(is_secure: bool, authority: &str) -> Self {
        Self {
            is_secure,
            authority: authority.to_ascii_lowercase(),
            path: String::new(),
        }
    }

    /// Returns the host, with the port if the URL names one.
    pub(super) fn authority(&self) -> &str {
        &self.authority
    }

    /// Returns the path without a slash at its end, which is empty at the top of the host.
    pub(super) fn path(&self) -> &str {
        &self.path
    }

    /// Returns whether browsers treat the pages of both addresses as one origin.
    fn has_origin_of(&self, other: &Self) -> bool {
        self.is_secure == other.is_secure && self.authority == other.authority
    }

    /// Returns whether the scheme is `https`.
    pub(super) fn is_secure(&self) -> bool {
        self.is_secure
    }
}

impl std::fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority, self.path)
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

    #[test]
    fn the_console_can_have_a_path_that_is_none_of_its_own() {
        let parse = |path: &str| BaseUrl::parse_console(&format!("https://A.test{path}"));
        for path in ["", "/", "/Cairn", "/minio/ui/", "/s3-console/", "/tools/s3"] {
            let expected = format!("https://a.test{}", path.trim_end_matches('/'));
            assert_eq!(parse(path).unwrap().to_string(), expected);
        }
        let long = format!("/{}", "a".repeat(PATH_LEN_MAX));
        for path in ["//", "/a//b", "/a/../b", "/a;b", "/a%20b", "/a?b", &long] {
            assert!(parse(path).is_err(), "{path}");
        }
        for path in [
            "/s3",
            "/v1/ui",
            "/open/",
            "/settings",
            "/provider",
            "/main.js",
        ] {
            assert!(parse(path).unwrap_err().contains("uses itself"), "{path}");
        }
    }
}
