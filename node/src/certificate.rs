//! The TLS certificate of the S3 port. It comes from two files of the operator, or it is self-signed and kept in the
//! data directory.
//!
//! The files are read again at SIGHUP. If they cannot be used then, an error is logged and new connections still get
//! the previous certificate.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_gateway::tls::{SelfSigned, Tls, self_signed};
use cairn_world::Clock;

use crate::settings::{CertificateSource, ServeSettings};
use crate::{Fatal, files, text};

/// Directory of a self-signed certificate in the first data directory.
pub(crate) const FOLDER: &str = "tls";
const CERTIFICATE: &str = "certificate.pem";
pub(crate) const KEY: &str = "key.pem";
/// The comment line before a self-signed certificate starts with this text, and the names follow.
const NAMES: &str = "Cairn self-signed for: ";

/// A certificate and the files that it was read from.
#[derive(Clone, Debug)]
pub struct Certificate {
    /// The file with the certificate, followed by its chain (PEM).
    pub certificate: PathBuf,
    key: PathBuf,
    /// Whether Cairn signed the certificate itself. Clients have to be configured to trust it.
    pub is_self_signed: bool,
    /// The certificate and key that new connections get.
    pub tls: Arc<Tls>,
}

/// Reads the certificate that the settings name; `None` means plain HTTP. A self-signed certificate is kept in `dir` and
/// names `address`, where the server listens.
pub(crate) fn asked(
    settings: &ServeSettings,
    address: SocketAddr,
    dir: &Path,
    clock: &dyn Clock,
) -> Result<Option<Certificate>, Fatal> {
    match &settings.certificate {
        CertificateSource::Files { certificate, key } => {
            Certificate::read(certificate, key).map(Some)
        }
        CertificateSource::SelfSigned => {
            let gateway = &settings.gateway;
            let domains = gateway.domains.iter().chain(&gateway.website_domains);
            let names = names(address, domains);
            Certificate::self_signed(dir, &names, clock.wall()).map(Some)
        }
        CertificateSource::None => Ok(None),
    }
}

impl Certificate {
    /// Reads a certificate and its key.
    pub(crate) fn read(certificate: &Path, key: &Path) -> Result<Self, Fatal> {
        let tls = Tls::new(&text::pem(certificate)?, &text::pem(key)?);
        let tls = tls.map_err(|error| Fatal::new(shown(certificate, key), error))?;
        Ok(Self {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            is_self_signed: false,
            tls: Arc::new(tls),
        })
    }

    /// Reads the self-signed certificate in a data directory. Creates it if there is none. Creates a new one with the
    /// same key if the names have changed.
    pub(crate) fn self_signed(dir: &Path, names: &[String], now_ms: u64) -> Result<Self, Fatal> {
        let (folder, certificate, key) = places(dir);
        let kept = kept(&certificate)?;
        let line = format!("{NAMES}{}", names.join(" "));
        if kept.as_deref() != Some(line.as_str()) {
            let key_text = kept_key(&key)?;
            let made = self_signed(names, key_text.as_deref(), now_ms)
                .map_err(|error| Fatal::new(folder.display(), error))?;
            files::create_dir(&folder)?;
            let written = write(&folder, &line, &made, key_text.is_none());
            written.map_err(|error| Fatal::new(folder.display(), error))?;
            if kept.is_some() {
                tracing::warn!(
                    "a new self-signed certificate was created, because the names have changed"
                );
            }
        }
        let mut read = Self::read(&certificate, &key)?;
        read.is_self_signed = true;
        Ok(read)
    }

    /// Reads both files again and gives them to new connections.
    ///
    /// # Errors
    /// Files that cannot be read or used; nothing is changed then.
    pub(crate) fn reload(&self) -> Result<(), Fatal> {
        let (chain, key) = (text::pem(&self.certificate)?, text::pem(&self.key)?);
        let replaced = self.tls.replace(&chain, &key);
        replaced.map_err(|error| Fatal::new(shown(&self.certificate, &self.key), error))
    }
}

/// The names in a self-signed certificate: this machine, the address that the server listens on, and the domains with
/// the buckets below them.
pub(crate) fn names<'a>(
    listen: SocketAddr,
    domains: impl IntoIterator<Item = &'a String>,
) -> Vec<String> {
    let mut names = vec!["localhost".to_owned(), "127.0.0.1".into(), "::1".into()];
    names.push(listen.ip().to_string());
    for domain in domains {
        names.extend([domain.clone(), format!("*.{domain}")]);
    }
    let mut seen = std::collections::BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// The path of the self-signed certificate in a data directory, if there is one.
#[must_use]
pub fn self_signed_below(dir: &Path) -> Option<PathBuf> {
    let (_, certificate, _) = places(dir);
    Some(certificate).filter(|certificate| certificate.exists())
}

fn places(dir: &Path) -> (PathBuf, PathBuf, PathBuf) {
    let folder = dir.join(FOLDER);
    let (certificate, key) = (folder.join(CERTIFICATE), folder.join(KEY));
    (folder, certificate, key)
}

fn shown(certificate: &Path, key: &Path) -> String {
    format!("{} with {}", certificate.display(), key.display())
}

/// The first line of the stored certificate, which lists its names.
fn kept(certificate: &Path) -> Result<Option<String>, Fatal> {
    if !certificate.exists() {
        return Ok(None);
    }
    let text = String::from_utf8_lossy(&text::pem(certificate)?).into_owned();
    Ok(Some(text.lines().next().unwrap_or_default().to_owned()))
}

fn kept_key(key: &Path) -> Result<Option<String>, Fatal> {
    if !key.exists() {
        return Ok(None);
    }
    let bytes = text::pem(key)?;
    let text = String::from_utf8(bytes).map_err(|_| Fatal::new(key.display(), "it is not PEM"))?;
    Ok(Some(text))
}

/// Writes the key before the certificate, so that an interrupted start leaves nothing that the next one cannot use.
fn write(folder: &Path, line: &str, made: &SelfSigned, new_key: bool) -> std::io::Result<()> {
    if new_key {
        files::replace(&folder.join(KEY), made.key.as_bytes(), files::SECRET)?;
    }
    let certificate = format!("{line}\n{}", made.certificate);
    files::replace(
        &folder.join(CERTIFICATE),
        certificate.as_bytes(),
        files::OPEN,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    const NOW: u64 = 1_795_000_000_000;

    fn made(dir: &Path, names: &[&str]) -> Certificate {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        Certificate::self_signed(dir, &names, NOW).unwrap()
    }

    #[test]
    fn a_self_signed_pair_is_made_once_and_its_key_kept_for_its_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(self_signed_below(dir.path()), None);
        let first = made(dir.path(), &["localhost"]);
        assert_eq!(
            self_signed_below(dir.path()).as_ref(),
            Some(&first.certificate)
        );
        let mode = first.key.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let again = made(dir.path(), &["localhost"]);
        assert_eq!(first.tls.fingerprint(), again.tls.fingerprint());
        let key = std::fs::read(&first.key).unwrap();
        let other = made(dir.path(), &["localhost", "s3.example", "*.s3.example"]);
        assert_ne!(first.tls.fingerprint(), other.tls.fingerprint());
        assert_eq!(std::fs::read(&first.key).unwrap(), key);
    }

    #[test]
    fn a_start_that_was_cut_short_is_done_again() {
        let dir = tempfile::tempdir().unwrap();
        let first = made(dir.path(), &["localhost"]);
        std::fs::rename(
            &first.certificate,
            dir.path().join("tls/certificate.pem.new"),
        )
        .unwrap();
        std::fs::write(dir.path().join("tls/key.pem.new"), "half a k").unwrap();
        made(dir.path(), &["localhost"]);
        std::fs::remove_file(&first.key).unwrap();
        assert!(
            Certificate::self_signed(dir.path(), &["localhost".into()], NOW).is_err(),
            "a certificate without its key is the operator's to look at"
        );
    }

    #[test]
    fn a_broken_pair_is_refused_and_the_old_one_kept() {
        let (ours, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let pair = made(ours.path(), &["localhost"]);
        let before = pair.tls.fingerprint();
        let other = made(other.path(), &["localhost"]);
        std::fs::copy(&other.certificate, &pair.certificate).unwrap();
        assert!(pair.reload().is_err());
        assert_eq!(pair.tls.fingerprint(), before);
        std::fs::copy(&other.key, &pair.key).unwrap();
        pair.reload().unwrap();
        assert_eq!(pair.tls.fingerprint(), other.tls.fingerprint());
        std::fs::write(&pair.key, vec![b'x'; 17 << 20]).unwrap();
        assert!(pair.reload().unwrap_err().to_string().contains("longer"));
        std::fs::remove_file(&pair.key).unwrap();
        assert!(pair.reload().is_err());
        assert_eq!(pair.tls.fingerprint(), other.tls.fingerprint());
    }

    #[test]
    fn names_are_given_once() {
        let names = names("127.0.0.1:9000".parse().unwrap(), &["localhost".into()]);
        assert_eq!(names, ["localhost", "127.0.0.1", "::1", "*.localhost"]);
    }
}
