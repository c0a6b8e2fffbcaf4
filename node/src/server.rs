//! Runs a server: a whole store in one process, built from the same services as a cluster.
//!
//! ```text
//!  directories ─> identity ─> disks ─> storage node ──┐ ShardService
//!                                 └──> metadata ──────┤ MetadataService ─> cluster, root user, bootstrap file
//!                                         planner <───┤
//!                                         gateway <───┘ ─> serve until SIGTERM, finish requests, close in reverse
//! ```

pub(crate) mod cluster;
mod parts;
mod survival;

use std::sync::Arc;

use cairn_metadata::Metadata;
use cairn_world::Entropy;
use tokio::sync::watch;

use crate::bootstrap::Bootstrap;
use crate::budget::ProcessBudget;
use crate::credentials::{Credentials, Origin};
use crate::identity::Directories;
use crate::member::World;
use crate::s3_port::S3Port;
use crate::settings::ServerSettings;
use crate::signals::Signals;
use crate::traces::Traces;
use crate::{
    Fatal, Notice, buckets, certificate, endpoint, file_permissions, master_key, metrics_token,
    new_store, notifications, startup_calls, users, vault,
};
use parts::Parts;

/// Runs a server until it receives SIGTERM or SIGINT.
///
/// # Errors
/// A start that fails, and metadata that fails later.
pub async fn run(settings: ServerSettings) -> Result<(), Fatal> {
    Signals::outlive_hangup()?;
    let bootstrap = settings
        .bootstrap
        .as_deref()
        .map(Bootstrap::read)
        .transpose()?;
    let world = World::real();
    settings.serve.check()?;
    let mut s3 = notifications::with_credentials(&settings.serve)?;
    vault::complete(&mut s3, &settings.serve)?;
    s3.metrics_token = metrics_token::given(&settings.serve)?;
    let port = S3Port::bind(&settings.serve).await?;
    let directories = open_directories(&settings, &world)?;
    let dir = directories.first()?;
    let dirs = &directories.paths;
    let certificate = certificate::asked(&settings.serve, port.address, dirs, &*world.clock)?;
    let master_key = master_key::given(settings.master_key_file.as_deref())?;
    let budget = ProcessBudget::establish(settings.memory, settings.dirs.len());
    budget.limit_gateway(&mut s3);
    let parts = parts::open(&directories, &settings, budget, master_key, &world).await?;
    let notify = settings.notify;
    ensure_cluster(&parts, &directories, &settings).await?;
    parts.tell_survival(notify).await?;
    directories.note_founded()?;
    let checked = parts.metadata.check_key(true);
    checked.map_err(|error| Fatal::new("master key", error))?;
    secure(&parts.metadata).await?;
    startup_calls::end_sessions(parts.metadata.as_ref()).await?;
    let entropy = world.entropy.as_ref();
    let (root, origin) = root(&parts, &directories, &settings, entropy).await?;
    let filled = fill(&parts.metadata, bootstrap.as_ref(), &settings, entropy).await;
    filled.map_err(|refused| origin.explain(refused, dir))?;

    let (stop, stopped) = watch::channel(false);
    let planner = tokio::spawn(parts.planner().run(stopped));
    let gateway = parts.gateway(s3, &world);
    let process = ("cairn-server", directories.node);
    let traces = Traces::of_gateway(&gateway, &settings.serve, process, &world);
    let url = endpoint::local(port.address, certificate.is_some());
    dirs.iter().for_each(|dir| endpoint::note(dir, &url));
    let signals = Signals::listen()?;
    notify(&Notice::ServerReady {
        address: port.address,
        domains: &settings.serve.gateway.domains,
        websites: &settings.serve.gateway.website_domains,
        certificate: certificate.as_ref(),
        console: port.console.state(),
        root: &root,
        origin,
    });
    let served = tokio::select! {
        served = port.serve(&gateway, certificate.as_ref(), signals) => served,
        () = parts.keep(&gateway) => Ok(()),
        // Without metadata no request can be answered. The next start repairs what can be repaired.
        reason = parts.until_failed() => Err(Fatal::new("the metadata failed", reason)),
    };
    stop.send_replace(true);
    if let Err(error) = planner.await {
        tracing::error!(%error, "the planner ended with an error");
    }
    drop(gateway);
    let closed = parts.close().await;
    Traces::finish(traces).await;
    served.and(closed)
}

/// Opens the data directories. If a new store is forbidden, nothing is written to the mount points of missing disks.
fn open_directories(settings: &ServerSettings, world: &World) -> Result<Directories, Fatal> {
    let dirs = &settings.dirs;
    if settings.forbids_new_store && dirs.iter().all(|dir| new_store::lacks_identity(dir)) {
        return Err(new_store::forbidden(dirs));
    }
    file_permissions::check(dirs)?;
    Directories::open(dirs, world.entropy.as_ref())
}

/// Creates what the bootstrap file and the options name. The file comes first, because it has the defaults of buckets.
async fn fill(
    metadata: &Metadata,
    bootstrap: Option<&Bootstrap>,
    settings: &ServerSettings,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    if let Some(bootstrap) = bootstrap {
        users::apply_bootstrap(metadata, bootstrap, settings.notify, entropy).await?;
    }
    buckets::ensure_of_root(metadata, &settings.buckets).await
}

/// Creates the cluster of a new store, or adds new disks to it.
async fn ensure_cluster(
    parts: &Parts,
    directories: &Directories,
    settings: &ServerSettings,
) -> Result<(), Fatal> {
    cluster::ensure(
        parts.metadata.as_ref(),
        directories,
        &parts.disks(),
        &parts.weights(),
        settings.coding,
        settings.notify,
    )
    .await
}

/// Introduces the master key. If that fails, a store with users still works with their secret keys in clear text, and the
/// planner tries again.
async fn secure(metadata: &Arc<Metadata>) -> Result<(), Fatal> {
    match startup_calls::secure(metadata).await {
        Err(error) if metadata.has_accounts() && !metadata.has_master_key() => {
            tracing::error!(%error, "the store has no master key yet, so no user can be added or changed; it will be tried again");
            Ok(())
        }
        done => done,
    }
}

/// The credentials of the root user, which every directory keeps.
async fn root(
    parts: &Parts,
    directories: &Directories,
    settings: &ServerSettings,
    entropy: &dyn Entropy,
) -> Result<(Credentials, Origin), Fatal> {
    let known = users::root(parts.metadata.as_ref()).await?;
    // A store is new until it has a root user, also if a first start that failed has left its files.
    let is_new = known.is_none();
    if is_new && settings.forbids_new_store {
        return Err(new_store::forbidden(&settings.dirs));
    }
    // The credentials are read from the directory whose metadata is in use, because one that was missing for a while
    // may have older ones.
    let (root, origin) = Credentials::find(&parts.source, known.clone(), entropy)?;
    users::ensure_root(parts.metadata.as_ref(), &root, entropy).await?;
    directories.paths.iter().for_each(|dir| root.keep(dir));
    let is_unchanged = known.as_ref() == Some(&root);
    origin.keep(is_unchanged, &parts.source, &directories.paths);
    if is_new {
        (settings.notify)(&Notice::StoreCreated(&directories.paths));
    }
    Ok((root, origin))
}
