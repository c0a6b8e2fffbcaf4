//! The TLS certificate of the S3 port. It comes from two files of the operator, or it is self-signed and kept in the
//! data directory.
//!
//! The files are read again when they change, and at SIGHUP. If they cannot be used then, an error is logged and new
//! connections still get the previous certificate.

mod machine;
pub(crate) mod sealed_key;
mod watch;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_digest::Sha256;
use cairn_dirs::layout::{CERTIFICATE, KEY, TLS, certificate_paths};
use cairn_gateway::tls::{SelfSigned, Tls, self_signed};
use cairn_host::{Fatal, files, text};
use cairn_world::Clock;
use zeroize::Zeroizing;

/// The comment line before a self-signed certificate starts with this text, and the names follow.
const NAMES: &str = "Cairn self-signed for: ";
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The start prints these addresses, and on the same machine they lead to the server.
const UNSPECIFIED: [&str; 2] = ["0.0.0.0", "::"];

/// Where the certificate of the S3 port comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// There is none: the port serves plain HTTP.
    None,
    /// Two PEM files of the operator, which are read again at SIGHUP.
    Files {
        /// The certificate, followed by its chain.
        certificate: PathBuf,
        /// The private key.
        key: PathBuf,
    },
    /// A self-signed certificate, made at the first start and kept in the first data directory.
    SelfSigned,
}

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
    /// What the files contained at the start.
    first_read: FilesDigest,
    /// Whether one of them can be read only once.
    is_from_pipe: bool,
}

type FilesDigest = [u8; 32];

/// The contents of the two files.
struct PemFiles {
    chain: Vec<u8>,
    key: Zeroizing<Vec<u8>>,
}

impl PemFiles {
    fn read(certificate: &Path, key: &Path) -> Result<Self, Fatal> {
        Ok(Self {
            chain: text::pem(certificate)?,
            key: sealed_key::read(key)?,
        })
    }

    fn digest(&self) -> FilesDigest {
        Sha256::of([Sha256::of(&self.chain), Sha256::of(self.key.as_slice())].concat())
    }
}

/// Reads the certificate that `source` names; `None` means plain HTTP. A self-signed certificate is kept in all of
/// `dirs`, and names this machine and `address`, where the server listens.
pub(crate) fn asked(
    source: &CertificateSource,
    gateway: &cairn_gateway::Settings,
    address: SocketAddr,
    dirs: &[PathBuf],
    clock: &dyn Clock,
) -> Result<Option<Certificate>, Fatal> {
    match source {
        CertificateSource::Files { certificate, key } => {
            Certificate::read(certificate, key).map(Some)
        }
        CertificateSource::SelfSigned => {
            let domains = gateway.domains.iter().chain(&gateway.website_domains);
            let names = Names::new(address, domains, machine::names());
            Certificate::self_signed_in_all(dirs, &names, clock.wall()).map(Some)
        }
        CertificateSource::None => Ok(None),
    }
}

impl Certificate {
    /// Reads a certificate and its key.
    pub(crate) fn read(certificate: &Path, key: &Path) -> Result<Self, Fatal> {
        let files = PemFiles::read(certificate, key)?;
        let tls = Tls::new(&files.chain, &files.key);
        let tls = tls.map_err(|error| Fatal::new(shown(certificate, key), error))?;
        Ok(Self {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            is_self_signed: false,
            tls: Arc::new(tls),
            first_read: files.digest(),
            is_from_pipe: !certificate.is_file() || !key.is_file(),
        })
    }

    /// Reads or creates the self-signed certificate, and copies it to all directories. Clients trust only this one, so it must
    /// outlast the loss of a disk.
    fn self_signed_in_all(dirs: &[PathBuf], names: &Names, now_ms: u64) -> Result<Self, Fatal> {
        // A new disk lacks the folder. If only its files are missing, the operator wants new ones.
        let was_used = |dir: &&PathBuf| dir.join(TLS).exists();
        let is_damaged = |dir: &Path| {
            let (_, certificate, key) = certificate_paths(dir);
            certificate.exists() && Self::read(&certificate, &key).is_err()
        };
        let used = || dirs.iter().filter(was_used);
        let source = used()
            .find(|dir| !is_damaged(dir))
            .or_else(|| used().next());
        let source = source.or(dirs.first());
        let source = source.ok_or_else(|| Fatal::new("certificate", "no directory"))?;
        if is_damaged(source) {
            let (folder, certificate, key) = certificate_paths(source);
            // A wrong or missing master key looks like damage, and must not cost the certificate that clients trust.
            for (_, _, key) in used().map(|dir| certificate_paths(dir)) {
                if sealed_key::sealed_text(&key).is_some() {
                    let remedy = "For a new certificate instead, delete the files in the folder `tls` of every data directory";
                    sealed_key::read(&key)
                        .map_err(|error| Fatal::from_text(format!("{error}. {remedy}")))?;
                }
            }
            tracing::error!(dir = %folder.display(), "the self-signed certificate or its key is damaged, and no directory has an intact copy. A new certificate is created: give it to all clients");
            files::keep_damaged(&key);
            files::keep_damaged(&certificate);
        }
        let certificate = Self::self_signed(source, names, now_ms)?;
        for dir in dirs.iter().filter(|dir| *dir != source) {
            if let Err(error) = certificate.copy_to(dir) {
                tracing::warn!(%error, "a directory has no copy of the self-signed certificate");
            }
        }
        Ok(certificate)
    }

    fn copy_to(&self, dir: &Path) -> Result<(), Fatal> {
        let (folder, certificate, key) = certificate_paths(dir);
        files::create_dir(&folder)?;
        for (from, to, mode) in [
            (&self.key, key, files::SECRET),
            (&self.certificate, certificate, files::OPEN),
        ] {
            let stored = |path: &Path| {
                sealed_key::sealed_text(path)
                    .map_or_else(|| text::pem(path), |text| Ok(text.into()))
            };
            let bytes = Zeroizing::new(stored(from)?);
            if stored(&to).ok().as_ref() != Some(&*bytes) {
                files::replace(&to, &bytes, mode)
                    .map_err(|error| Fatal::new(to.display(), error))?;
            }
        }
        Ok(())
    }

    /// Reads the self-signed certificate in a data directory. Creates it if there is none. Creates a new one with the
    /// same key if its names are not enough.
    fn self_signed(dir: &Path, names: &Names, now_ms: u64) -> Result<Self, Fatal> {
        let (folder, certificate, key) = certificate_paths(dir);
        let kept = kept(&certificate)?;
        if let Some(kept) = kept.as_ref().filter(|kept| names.can_keep(kept)) {
            let missing = names.missing_in(kept).join(" ");
            if !missing.is_empty() {
                tracing::warn!(path = %certificate.display(), missing, "the self-signed certificate lacks names or addresses that this machine has now: if clients use them, delete the file, restart the server and give the new one to all clients");
            }
        } else {
            let all = names.all();
            let line = format!("{NAMES}{}", all.join(" "));
            let key_text = kept_key(&key)?;
            let mut made = self_signed(&all, key_text.as_deref(), now_ms)
                .map_err(|error| Fatal::new(folder.display(), error))?;
            made.key = sealed_key::stored_form(&made.key)?;
            files::create_dir(&folder)?;
            let written = write(&folder, &line, &made, key_text.is_none());
            written.map_err(|error| Fatal::new(folder.display(), error))?;
            if kept.is_some() {
                tracing::warn!(
                    "a new self-signed certificate was created, because the names have changed: give it to all clients"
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
        self.serve(&PemFiles::read(&self.certificate, &self.key)?)
    }

    fn serve(&self, files: &PemFiles) -> Result<(), Fatal> {
        let replaced = self.tls.replace(&files.chain, &files.key);
        replaced.map_err(|error| Fatal::new(shown(&self.certificate, &self.key), error))
    }

    /// Logs what came of reading the files again.
    pub(crate) fn log_reload(&self, outcome: Result<(), Fatal>) {
        match outcome {
            Ok(()) => {
                let sha256 = self.tls.fingerprint();
                tracing::info!(sha256, "the certificate was reloaded for new connections");
            }
            Err(error) => {
                tracing::error!(%error, "the new certificate cannot be used, and the previous one is still served: correct the files");
            }
        }
    }
}

/// The names and addresses for a self-signed certificate.
struct Names {
    /// Loopback, the address that the server listens on, and the domains with the buckets below them.
    configured: Vec<String>,
    of_machine: Vec<String>,
    /// Whether other machines can connect.
    is_public: bool,
}

impl Names {
    fn new<'a>(
        listen: SocketAddr,
        domains: impl IntoIterator<Item = &'a String>,
        of_machine: Vec<String>,
    ) -> Self {
        let mut configured = LOOPBACK.map(str::to_owned).to_vec();
        if !listen.ip().is_unspecified() {
            configured.push(listen.ip().to_string());
        }
        for domain in domains {
            configured.extend([domain.clone(), format!("*.{domain}")]);
        }
        Self {
            configured,
            of_machine,
            is_public: !listen.ip().is_loopback(),
        }
    }

    fn all(&self) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let unspecified = UNSPECIFIED.map(str::to_owned);
        let all = self
            .configured
            .iter()
            .chain(&self.of_machine)
            .chain(&unspecified);
        all.filter(|name| seen.insert(*name)).cloned().collect()
    }

    /// The names that other machines could use and that a certificate lacks.
    fn missing_in(&self, kept: &[String]) -> Vec<String> {
        let is_missing = |name: &&String| self.is_public && !kept.contains(name);
        self.of_machine.iter().filter(is_missing).cloned().collect()
    }

    /// Clients trust exactly one certificate, and each new container has another name and address. So the names of the
    /// machine replace a certificate only if it has none that another machine can use.
    fn can_keep(&self, kept: &[String]) -> bool {
        let is_local = |name: &str| LOOPBACK.contains(&name) || UNSPECIFIED.contains(&name);
        let serves_others = kept.iter().any(|name| !is_local(name));
        self.configured.iter().all(|name| kept.contains(name))
            && (serves_others || self.missing_in(kept).is_empty())
    }
}

fn shown(certificate: &Path, key: &Path) -> String {
    format!("{} with {}", certificate.display(), key.display())
}

/// The names of the stored certificate, which its first line lists.
fn kept(certificate: &Path) -> Result<Option<Vec<String>>, Fatal> {
    if !certificate.exists() {
        return Ok(None);
    }
    let text = text::read(certificate)?;
    let listed = text
        .lines()
        .next()
        .and_then(|line| line.strip_prefix(NAMES));
    let names = listed.unwrap_or_default().split_whitespace();
    Ok(Some(names.map(str::to_owned).collect()))
}

fn kept_key(key: &Path) -> Result<Option<String>, Fatal> {
    if !key.exists() {
        return Ok(None);
    }
    let bytes = sealed_key::read(key)?.to_vec();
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
    use cairn_dirs::layout::self_signed_below;

    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    const NOW: u64 = 1_795_000_000_000;

    fn owned(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn names(listen: &str, domains: &[&str], of_machine: &[&str]) -> Names {
        Names::new(listen.parse().unwrap(), &owned(domains), owned(of_machine))
    }

    fn made(dir: &Path, domains: &[&str]) -> Certificate {
        Certificate::self_signed(dir, &names("127.0.0.1:1", domains, &[]), NOW).unwrap()
    }

    #[test]
    fn the_certificate_outlasts_the_first_directory_unless_it_is_deleted_there() {
        let home = tempfile::tempdir().unwrap();
        let start = |dirs: &[&str]| {
            let dirs: Vec<_> = dirs.iter().map(|name| home.path().join(name)).collect();
            let found =
                Certificate::self_signed_in_all(&dirs, &names("127.0.0.1:1", &[], &[]), NOW);
            found.unwrap().tls.fingerprint()
        };
        let first = start(&["a", "b"]);
        assert_eq!(start(&["new", "b"]), first);
        assert_eq!(start(&["new"]), first);
        std::fs::remove_file(home.path().join("new/tls/certificate.pem")).unwrap();
        let second = start(&["new", "b"]);
        assert_ne!(second, first);
        assert_eq!(start(&["b"]), second);
    }

    #[test]
    fn a_damaged_pair_is_replaced_by_a_copy_or_else_by_a_new_one() {
        for (name, damaged) in [CERTIFICATE, KEY]
            .into_iter()
            .flat_map(|name| [(name, &[0; 9][..]), (name, &[][..])])
        {
            let home = tempfile::tempdir().unwrap();
            let dirs = ["a", "b"].map(|name| home.path().join(name));
            let start = |dirs: &[PathBuf]| {
                let found =
                    Certificate::self_signed_in_all(dirs, &names("127.0.0.1:1", &[], &[]), NOW);
                found.unwrap().tls.fingerprint()
            };
            let first = start(&dirs);
            let path = dirs[0].join(TLS).join(name);
            std::fs::write(&path, damaged).unwrap();
            assert_eq!(start(&dirs), first);
            assert_eq!(start(&dirs[..1]), first);
            std::fs::write(&path, damaged).unwrap();
            assert_ne!(start(&dirs[..1]), first);
        }
    }

    #[test]
    fn a_certificate_that_others_can_trust_outlasts_the_names_of_the_machine() {
        let local = owned(&["localhost", "127.0.0.1", "::1", "0.0.0.0"]);
        let first = names("127.0.0.1:1", &[], &["nas", "10.0.0.7"]);
        assert!(first.can_keep(&local));
        let moved = names("[::]:1", &[], &["nas", "10.0.0.8"]);
        assert!(!moved.can_keep(&local));
        assert!(moved.can_keep(&first.all()));
        assert_eq!(moved.missing_in(&first.all()), ["10.0.0.8"]);
        assert!(!names("10.0.0.8:1", &[], &[]).can_keep(&first.all()));
    }

    #[test]
    fn files_are_taken_as_editors_save_them() {
        let dir = tempfile::tempdir().unwrap();
        let pair = made(dir.path(), &[]);
        for path in [&pair.certificate, &pair.key] {
            let text = std::fs::read_to_string(path)
                .unwrap()
                .replace('\n', " \r\n\t");
            std::fs::write(path, format!("\u{feff}# Ours\r\n\r\n\u{feff}{text}")).unwrap();
        }
        let read = Certificate::read(&pair.certificate, &pair.key).unwrap();
        assert_eq!(read.tls.fingerprint(), pair.tls.fingerprint());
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
        let other = made(dir.path(), &["localhost", "s3.example"]);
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
            Certificate::self_signed(dir.path(), &names("127.0.0.1:1", &[], &[]), NOW).is_err(),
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
        let all = names("127.0.0.1:9000", &["localhost"], &["nas", "::1"]).all();
        assert_eq!(
            all.join(" "),
            "localhost 127.0.0.1 ::1 *.localhost nas 0.0.0.0 ::"
        );
    }
}
