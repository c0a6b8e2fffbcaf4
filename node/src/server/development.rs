//! The preset of `cairn dev server`.
//!
//! The store has generated root credentials like any other. The well-known keys exist only in the gateway's memory.

use std::path::Path;

use cairn_gateway::Preset;
use tempfile::TempDir;

use crate::credentials::Credentials;
use crate::member::node_dir;
use crate::settings::ServerSettings;
use crate::signals::Signals;
use crate::{Fatal, files, new_store};

/// The file that marks a directory which only development servers have used.
pub(crate) const MARKER: &str = "development-store";
/// The secret of each of these access keys is the access key itself.
const KEYS: [&str; 2] = ["test", "minioadmin"];

/// Runs a development server. Without a directory in `settings`, it puts a new one into `temporary`. The caller drops
/// that after the runtime, whose tasks could still write to it.
///
/// # Errors
/// The directory of an ordinary store, and the errors of [`super::run`].
pub async fn run(
    mut settings: ServerSettings,
    temporary: &mut Option<TempDir>,
) -> Result<(), Fatal> {
    // A signal during the start must not leave the directory behind.
    let signals = Signals::listen()?;
    let gateway = &mut settings.serve.gateway;
    gateway.preset = Preset::Development;
    gateway.transient_keys = KEYS.map(|key| (key.to_owned(), key.to_owned())).into();
    if let Some(keys) = Credentials::unchecked_from_environment()? {
        gateway
            .transient_keys
            .insert(keys.access_key, keys.secret_key);
    }
    let mut domains = gateway.domains.iter().chain(&gateway.website_domains);
    if !domains.any(|domain| domain == "localhost") {
        gateway.domains.push("localhost".to_owned());
    }
    if settings.dirs.is_empty() {
        let dir = TempDir::with_prefix("cairn-dev-");
        let dir = dir.map_err(|error| Fatal::new("temporary directory", error))?;
        settings
            .dirs
            .push(temporary.insert(dir).path().join("data"));
    }
    settings.dirs.iter().try_for_each(|dir| claim(dir))?;
    Box::pin(super::run_until_stopped(settings, Some(signals))).await
}

/// Marks an empty directory, and refuses one that has no mark.
fn claim(dir: &Path) -> Result<(), Fatal> {
    let marker = dir.join(MARKER);
    if marker.exists() && !node_dir::is_node_dir(dir) {
        return Ok(());
    }
    let fail = |error| Fatal::new(dir.display(), error);
    files::create_dir(dir)?;
    if new_store::occupied_beside(dir, |_| false)
        .map_err(fail)?
        .is_some()
    {
        let why = "this is not a development store, and well-known keys must not open real data. Name an empty directory, or none for a temporary one";
        return Err(Fatal::new(dir.display(), why));
    }
    std::fs::write(marker, "").map_err(fail)
}

/// Makes a store an ordinary one, because it may get real data from now on.
pub(super) fn unmark(dir: &Path) {
    let marker = dir.join(MARKER);
    if !marker.exists() {
        return;
    }
    tracing::warn!(
        "this development store is now an ordinary store. The well-known keys no longer work, but the keys, users and public buckets that were created with them remain: review `cairn admin key list --account root` and `cairn admin user list`"
    );
    if let Err(error) = std::fs::remove_file(&marker) {
        tracing::warn!(%error, "remove {}, or `cairn dev server` can open this store", marker.display());
    }
}
