//! The names in a data directory that several parts must recognise.

use std::path::{Path, PathBuf};

/// Subdirectory for metadata: journal, ordered stores, snapshots.
pub const METADATA: &str = "metadata";
/// Subdirectory for the metadata from before a restore.
pub const PUT_ASIDE: &str = "metadata-put-aside";
/// Subdirectory for the metadata of a backup while it is restored.
pub const UNPACKED: &str = "metadata-from-backup";
/// The root credentials in clear text.
pub const ROOT_CREDENTIALS: &str = "root-credentials";
/// The root credentials, sealed with the master key.
pub const SEALED_ROOT_KEYS: &str = "cairn-root-keys";
/// Subdirectory for segments.
pub const SHARDS: &str = "shards";
/// Subdirectory for the index of the segments, which can be rebuilt from them.
pub const INDEX: &str = "index";
/// The file that marks a directory on a fast disk as used.
pub const OWNER: &str = "cairn-owner";
/// The file that marks a directory which only development servers have used.
pub const DEVELOPMENT_MARKER: &str = "development-store";
/// The file with the scheme that the store has yet to get, such as `2+2 disk`.
pub const PLANNED_CODING: &str = "cairn-planned-coding";
/// The file in which a service remembers its data directories. Its state directory may be one of them.
pub(crate) const SERVICE_RECORD: &str = "cairn-service.toml";
/// The record of a takeover from MinIO.
pub const TAKEOVER_RECORD: &str = "from-minio";
/// That record, and its name while it is written.
pub(crate) const TAKEOVER_FILES: [&str; 2] = [TAKEOVER_RECORD, "from-minio.new"];
/// Directory of a self-signed certificate in a data directory.
pub const TLS: &str = "tls";
/// That certificate.
pub const CERTIFICATE: &str = "certificate.pem";
/// The private key of that certificate.
pub const KEY: &str = "key.pem";

/// The path of the self-signed certificate in a data directory, if there is one.
#[must_use]
pub fn self_signed_below(dir: &Path) -> Option<PathBuf> {
    let (_, certificate, _) = certificate_paths(dir);
    Some(certificate).filter(|certificate| certificate.exists())
}

/// The folder, the certificate and the key.
pub fn certificate_paths(dir: &Path) -> (PathBuf, PathBuf, PathBuf) {
    let folder = dir.join(TLS);
    let (certificate, key) = (folder.join(CERTIFICATE), folder.join(KEY));
    (folder, certificate, key)
}
