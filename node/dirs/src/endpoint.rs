//! The address of a store, as commands on the same machine find it.
//!
//! An option or `CAIRN_ENDPOINT` can name the address. Without them, commands read the file that the server wrote to
//! its data directory when it started.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use cairn_host::{Fatal, files, text};
use cairn_model::typed;

use crate::identity::new_store;

/// Name of the file in the directories of a server and of a gateway.
const FILE: &str = "cairn-endpoint";
/// The default address of a server.
const USUAL: &str = "http://127.0.0.1:9000";

/// The address of a store and its source.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// `http://HOST:PORT` or `https://HOST:PORT`.
    pub url: String,
    /// The file that the address was read from. The server may have stopped since.
    file: Option<PathBuf>,
}

impl Endpoint {
    /// Returns `asked` if it is given. Otherwise returns the address in the file in `dir`, or the default address if
    /// there is no such file.
    ///
    /// # Errors
    /// A file that cannot be read.
    pub fn find(asked: Option<&str>, dir: Option<&Path>) -> Result<Self, Fatal> {
        let trimmed = |url: &str| url.trim_end_matches('/').to_owned();
        if let Some(url) = asked {
            return Ok(Self {
                url: trimmed(url),
                file: None,
            });
        }
        let file = dir.map(|dir| dir.join(FILE));
        let written = file.as_deref().map(text::find).transpose()?.flatten();
        Ok(match written {
            Some(url) => Self {
                url: trimmed(typed::trim(&url)),
                file,
            },
            None => Self {
                url: USUAL.to_owned(),
                file: None,
            },
        })
    }

    /// Whether the store runs on this machine, where a proxy would not find it. `host` is the host of the URL.
    #[must_use]
    pub fn is_local(&self, host: &str) -> bool {
        let host = host.trim_matches(['[', ']']).trim_end_matches('.');
        let address = host.parse().map(|address: IpAddr| address.to_canonical());
        let last_label = host.rsplit('.').next().unwrap_or_default();
        self.file.is_some()
            || last_label.eq_ignore_ascii_case("localhost")
            || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
    }

    /// Whether the address was read from a data directory. [`Self::unreached`] then advises to start the server.
    pub fn is_from_file(&self) -> bool {
        self.file.is_some()
    }

    /// The data directory that the address was read from.
    pub fn dir(&self) -> Option<&Path> {
        self.file.as_deref()?.parent()
    }

    /// The error of a command that could not reach the store at this address.
    pub fn unreached(&self, why: impl Display) -> Fatal {
        let why = why.to_string();
        match &self.file {
            Some(file) => Fatal::new(
                &self.url,
                format_args!(
                    "{}; the server wrote this address to {} when it last started. Start it, or name another address with --endpoint",
                    why.trim_end_matches('.'),
                    file.display()
                ),
            ),
            None => Fatal::new(&self.url, why),
        }
    }
}

/// Whether a server or a gateway has written its address to `dir`, and this user may read it.
#[must_use]
pub fn is_noted(dir: &Path) -> bool {
    std::fs::File::open(new_store::store_dir(dir).join(FILE)).is_ok()
}

/// Writes the server's address to `dir`. The file has the same permissions as the root credentials, which are useless
/// without the address.
pub fn note(dir: &Path, url: &str) {
    let path = dir.join(FILE);
    let line = format!("{url}\n");
    if files::read_text(&path).is_ok_and(|kept| kept == line) {
        return;
    }
    if let Err(error) = files::replace(&path, line.as_bytes(), files::SECRET) {
        tracing::warn!(path = %path.display(), %error, "the address of the server could not be written, so `cairn admin --dir` needs --endpoint");
    }
}

/// The URL at which a process on this machine reaches a server that listens at `address`.
pub fn local(address: SocketAddr, is_tls: bool) -> String {
    let scheme = if is_tls { "https" } else { "http" };
    format!("{scheme}://{}", local_address(address))
}

/// The address in the URL of [`local`].
#[must_use]
pub fn local_address(address: SocketAddr) -> SocketAddr {
    // A port on all addresses always accepts IPv4.
    if address.ip().is_unspecified() {
        SocketAddr::from(([127, 0, 0, 1], address.port()))
    } else {
        address
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_stands_for_all_is_called_on_this_machine() {
        for (listen, is_tls, url) in [
            ("127.0.0.1:9000", false, "http://127.0.0.1:9000"),
            ("0.0.0.0:9311", true, "https://127.0.0.1:9311"),
            ("[::]:80", false, "http://127.0.0.1:80"),
            ("[::1]:80", false, "http://[::1]:80"),
            ("10.0.0.7:80", false, "http://10.0.0.7:80"),
        ] {
            assert_eq!(local(listen.parse().unwrap(), is_tls), url);
        }
    }

    #[test]
    fn loopback_and_the_server_of_a_directory_are_local() {
        let asked = Endpoint::find(Some("http://any"), None).unwrap();
        for host in ["127.0.0.2", "[::1]", "[::]", "LocalHost.", "s3.localhost"] {
            assert!(asked.is_local(host), "{host}");
        }
        assert!(!asked.is_local("10.0.0.7") && !asked.is_local("localhost.example"));
        let dir = tempfile::tempdir().unwrap();
        note(dir.path(), "http://10.0.0.7:9000");
        let written = Endpoint::find(None, Some(dir.path())).unwrap();
        assert!(written.is_local("10.0.0.7"));
    }

    #[test]
    fn an_address_that_was_asked_for_comes_before_the_one_written_down() {
        let dir = tempfile::tempdir().unwrap();
        let find = |asked| Endpoint::find(asked, Some(dir.path())).unwrap();
        assert_eq!(find(None).url, USUAL);
        note(dir.path(), "https://127.0.0.1:9311");
        assert_eq!(find(None).url, "https://127.0.0.1:9311");
        assert_eq!(find(Some("http://other:1/")).url, "http://other:1");
        let why = find(None).unreached("refused").to_string();
        assert!(why.contains(FILE) && why.contains("--endpoint"), "{why}");
        let why = find(Some("http://other:1")).unreached("refused");
        assert_eq!(why.to_string(), "http://other:1: refused");
    }
}
