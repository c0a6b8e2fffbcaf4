//! The preset of `cairn dev server`.
//!
//! The store has generated root credentials like any other. The well-known keys exist only in the gateway's memory.

mod restart;
mod temporary;

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;

use cairn_declarations::bootstrap::Bootstrap;
use cairn_dirs::credentials::Credentials;
use cairn_dirs::identity::{self, new_store, node_dir};
use cairn_dirs::layout::{DEVELOPMENT_MARKER, INDEX, METADATA, SHARDS};
use cairn_gateway::{ResetStep, StoreReset};
use cairn_host::{Fatal, files};
use cairn_model::capacity::Preset;
use cairn_world::real::flushes;

use crate::settings::{ResettablePort, ServeSettings, ServerSettings};
use crate::signals::{OnHangup, Signals};
use restart::Restart;
pub use temporary::TemporaryStore;

/// The content of the marker from the request for a reset until the store is deleted.
const TO_BE_DELETED: &[u8] = b"reset";
/// The secret of each of these access keys is the access key itself.
const KEYS: [&str; 2] = ["test", "minioadmin"];

/// Runs a development server. Without a directory in `settings`, it puts a new one into `temporary`. The caller drops
/// that after the runtime, whose tasks could still write to it. `flush_output` runs before a reset replaces the process.
///
/// # Errors
/// The directory of an ordinary store, and the errors of [`super::run`].
pub async fn run(
    mut settings: ServerSettings,
    temporary: &mut Option<TemporaryStore>,
    flush_output: fn(),
) -> Result<(), Fatal> {
    let restart = Restart::find();
    // A signal during the start must not leave the directory behind.
    let signals = Signals::listen_with(if settings.dirs.is_empty() && !restart.ignores_hangup {
        OnHangup::Stop
    } else {
        OnHangup::ReloadCertificate
    })?;
    apply_preset(&mut settings.serve)?;
    let dir = match settings.dirs.first() {
        Some(dir) => dir.clone(),
        None => {
            flushes::skip();
            temporary.insert(restart.temporary_store()?).data_dir()
        }
    };
    let bootstrap = settings.bootstrap.clone();
    let check = move || bootstrap.as_deref().map_or(Ok(()), check_bootstrap);
    let port = Arc::new(ResettablePort {
        listener: restart.listener(settings.serve.listen)?,
        reset: Arc::new(StoreReset::new(Box::new(check))),
    });
    claim(&dir)?;
    if finish_reset(&dir).map_err(|error| Fatal::new(dir.display(), error))? {
        settings.forbids_new_store = false;
    }
    if restart.follows_reset() {
        // The ready line appears only once.
        settings.notify = |_| {};
    }
    settings.dirs = vec![dir.clone()];
    settings.serve.development = Some(Arc::clone(&port));
    let reset = async {
        port.reset.until(ResetStep::Requested).await;
        restart.release_signals();
        files::replace(&dir.join(DEVELOPMENT_MARKER), TO_BE_DELETED, files::SECRET)?;
        port.reset.reach(ResetStep::Recorded);
        port.reset.until(ResetStep::Responded).await;
        flush_output();
        Err::<Infallible, _>(restart.replace_process(&port.listener, temporary.as_ref()))
    };
    tokio::select! {
        served = Box::pin(super::run_until_stopped(settings, Some(signals))) => served,
        Err(error) = reset => Err(Fatal::new("the store could not be reset", error)),
    }
}

/// The start after a reset reads the file again, and it may have been edited.
fn check_bootstrap(file: &Path) -> Result<(), String> {
    if !file.is_file() {
        return Err(format!("{} is missing, or no regular file", file.display()));
    }
    Bootstrap::read(file)
        .and_then(|bootstrap| bootstrap.check_for_empty_store())
        .map_err(|error| error.to_string())
}

fn apply_preset(serve: &mut ServeSettings) -> Result<(), Fatal> {
    let gateway = &mut serve.gateway;
    gateway.preset = Preset::Development;
    let secrets = &mut gateway.transient_keys.secrets;
    *secrets = KEYS.map(|key| (key.to_owned(), key.to_owned())).into();
    if let Some(keys) = Credentials::unchecked_from_environment()? {
        secrets.insert(keys.access_key, keys.secret_key);
    }
    let mut domains = gateway.domains.iter().chain(&gateway.website_domains);
    if !domains.any(|domain| domain == "localhost") {
        gateway.domains.push("localhost".to_owned());
    }
    Ok(())
}

/// Marks an empty directory, and refuses one that has no mark.
fn claim(dir: &Path) -> Result<(), Fatal> {
    let marker = dir.join(DEVELOPMENT_MARKER);
    if marker.exists() && !node_dir::is_node_dir(dir) {
        return Ok(());
    }
    let fail = |error| Fatal::new(dir.display(), error);
    files::create_dir(dir)?;
    if new_store::occupied_beside(dir, |_| false)
        .map_err(fail)?
        .is_some()
    {
        let why = "this is not a development store, and well-known keys must not open real data. Name an empty directory, or none for a temporary one. `--buckets` creates buckets";
        return Err(Fatal::new(dir.display(), why));
    }
    std::fs::write(marker, "").map_err(fail)
}

/// Deletes the store if a reset was requested, and returns whether it was. The identity, the keys and the certificate stay.
fn finish_reset(dir: &Path) -> std::io::Result<bool> {
    let marker = dir.join(DEVELOPMENT_MARKER);
    if marker.metadata()?.len() != TO_BE_DELETED.len() as u64
        || std::fs::read(&marker)? != TO_BE_DELETED
    {
        return Ok(false);
    }
    let folders = [METADATA, INDEX, SHARDS].map(|name| std::fs::remove_dir_all(dir.join(name)));
    let records = [identity::FOUNDED, identity::SEEN];
    let records = records.map(|name| std::fs::remove_file(dir.join(name)));
    for removed in folders.into_iter().chain(records) {
        match removed {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    files::sync_parent(&marker)?;
    files::replace(&marker, b"", files::SECRET).map(|()| true)
}

/// Makes a store an ordinary one, because it may get real data from now on.
pub(super) fn unmark(dir: &Path) {
    let marker = dir.join(DEVELOPMENT_MARKER);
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
