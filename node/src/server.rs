//! Runs a server: a whole store in one process, built from the same services as a cluster.
//!
//! ```text
//!  directories ─> identity ─> disks ─> storage node ──┐ ShardService
//!                                 └──> metadata ──────┤ MetadataService ─> cluster, root user, bootstrap file
//!                                         planner <───┤
//!                                         gateway <───┘ ─> serve until SIGTERM, finish requests, close in reverse
//! ```
//!
//! With `--advertise` the same process is one machine of a cluster, see `membership` and `machine`.

pub(crate) mod cluster;
pub mod development;
mod ignored_keys;
mod machine;
mod membership;
mod parts;
mod planned_scheme;
mod survival;

use std::future::pending;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use cairn_declarations::bootstrap::Bootstrap;
use cairn_declarations::{buckets, users};
use cairn_dirs::budget::ProcessBudget;
use cairn_dirs::credentials::{Credentials, KeySource, Origin, REMAINING_ACCESS};
use cairn_dirs::dir_probe::StartWatch;
use cairn_dirs::fast_dirs::FastDirs;
use cairn_dirs::growth::{self, Scheme};
use cairn_dirs::hung_dirs::{self, Needed};
use cairn_dirs::identity::{Directories, new_store, node_dir, sealed};
use cairn_dirs::world::World;
use cairn_dirs::{dir_probe, endpoint, erasure, file_permissions, master_key, partial_mirror};
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_membership::startup_calls;
use cairn_metadata::Metadata;
use cairn_model::capacity::Preset;
use cairn_world::Entropy;

use crate::certificate::{CertificateSource, sealed_key};
use crate::process::{Backend, ClientPort, Duties, GatewayRole, LocalServices, Process};
use crate::settings::ServerSettings;
use crate::signals::Signals;
use crate::takeover::Takeover;
use crate::traces::Traces;
use crate::{Notice, minio_settings, notice, outdated_options, takeover};
use cluster::FirstCoding;
use machine::Machine;
use membership::Membership;
use parts::Parts;

/// The name of the process in traces.
const SERVICE: &str = "cairn-server";

/// Runs a server until it receives SIGTERM or SIGINT.
///
/// # Errors
/// A start that fails, and metadata that fails later.
pub fn run(settings: ServerSettings) -> Pin<Box<dyn Future<Output = Result<(), Fatal>>>> {
    // The future is not `Send`, which `#[boxed]` requires.
    Box::pin(run_until_stopped(settings, None))
}

async fn run_until_stopped(
    mut settings: ServerSettings,
    mut signals: Option<Signals>,
) -> Result<(), Fatal> {
    Signals::outlive_hangup()?;
    cairn_dirs::damaged_metadata::refuse_if_locked(&settings.dirs)?;
    let mut hung = hung_dirs::take_out_hung(&mut settings.dirs, Needed::Any);
    // A first start waits for all of its directories.
    let is_first = |dir: &PathBuf| new_store::lacks_identity(dir);
    let watch = (!settings.dirs.iter().all(is_first)).then(|| StartWatch::begin(&settings.dirs));
    let world = World::real();
    let mut gateway = GatewayRole::bind(&settings.serve).await?;
    let master_key = master_key::given_for(settings.master_key_file.as_deref(), &settings.dirs)?;
    sealed::note_supplied(master_key.as_ref());
    check_directories(&settings)?;
    let found = Membership::find(&settings)?;
    let is_member = found.as_ref().is_some_and(|found| found.node_dir.is_some());
    let has_token = settings.machine.join.token.is_some() && settings.machine.peers.is_none();
    let bootstrap = read_bootstrap(&settings, is_member || has_token)?;
    let membership = match found {
        // The wait for a token has no limit, and the first process of a container ignores signals without a handler.
        Some(found) => tokio::select! {
            joined = found.enter(&settings, master_key.as_ref(), &world) => Some(joined?),
            () = signals.insert(Signals::listen()?).until_stop(None) => return Ok(()),
        },
        None => None,
    };
    let member = membership.as_ref().and_then(|one| one.node_dir.as_ref());
    let open = async || {
        let opened = open_directories(&mut settings, &mut hung, membership.as_ref(), &world)?;
        gateway.load_certificate(&settings.serve, &opened.0.paths, &world)?;
        Ok(opened)
    };
    let (directories, planned) = dir_probe::repeat_without_hung(open).await?;
    let mut budget = ProcessBudget::establish(settings.memory, directories.count());
    budget.preset = settings.serve.gateway.preset;
    (gateway.settings.connections, gateway.settings.memory) = budget.of_gateway();
    let (services, parts) =
        parts::open(&directories, &settings, member, budget, master_key, &world).await?;
    let directories = directories.responding();
    gateway.note_data_dirs(&directories.paths);
    if budget.preset == Preset::Production {
        dir_probe::on_each_responding(&directories.paths, development::unmark);
    }
    let mut server = OpenServer {
        settings,
        directories,
        services,
        parts,
        root: None,
        planned,
        world,
    };
    let prepare = async || {
        server
            .prepare(membership.as_ref(), bootstrap.as_ref())
            .await
    };
    let root = dir_probe::repeat_without_hung(prepare).await;
    server.root = match root {
        Ok(root) => root,
        Err(error) => return server.explain(Err(error)).await,
    };
    server.directories = server.directories.responding();
    let signals = signals.map_or_else(Signals::listen, Ok)?;
    serve(&server, membership, gateway, signals, watch).await
}

async fn serve(
    server: &OpenServer,
    membership: Option<Membership>,
    gateway: GatewayRole,
    signals: Signals,
    watch: Option<StartWatch>,
) -> Result<(), Fatal> {
    partial_mirror::use_up_confirmation(&server.directories.paths);
    if let Some(service) = server.settings.service_record() {
        service.remember(&server.directories.responding().paths);
    }
    let _socket = sealed::socket::serve(&server.directories.paths, &server.world.clock);
    let (traces, world) = (server.settings.serve.traces.as_ref(), &server.world);
    let traces = Traces::new(traces, SERVICE, server.directories.node, world);
    let (machine, standalone);
    let (backend, duties): (_, &dyn Duties) = match (membership, &server.parts) {
        (Some(membership), _) => {
            machine = match Machine::connect(server, membership, traces.as_ref()).await {
                Ok(connected) => connected,
                Err(error) => return server.explain(Err(error)).await,
            };
            (Backend::Cluster(&machine.node), &machine)
        }
        (None, Some(parts)) => {
            standalone = parts.standalone();
            (Backend::Standalone(&standalone), server)
        }
        (None, None) => {
            return Err(Fatal::new(
                "server",
                "it has neither metadata nor a cluster",
            ));
        }
    };
    let process = Process {
        backend,
        gateway: Some(gateway),
        traces,
        signals,
        world,
    };
    // From here on, the keepers of the metadata and of the disks deal with hangs.
    drop(watch);
    let is_self_signed = server.settings.serve.certificate == CertificateSource::SelfSigned;
    let Some(parts) = server.parts.as_ref().filter(|_| is_self_signed) else {
        return process.run(duties).await;
    };
    let dirs = &server.directories.paths;
    tokio::select! {
        biased;
        never = sealed_key::keep_sealed(dirs, &parts.keeper, world.clock.as_ref()) => match never {},
        outcome = process.run(duties) => outcome,
    }
}

/// Opens the data directories, and moves those that hang to `hung`. Also returns the scheme that the store gets because of
/// added hardware.
fn open_directories(
    settings: &mut ServerSettings,
    hung: &mut Vec<PathBuf>,
    membership: Option<&Membership>,
    world: &World,
) -> Result<(Directories, Option<Scheme>), Fatal> {
    let member = membership.and_then(|one| one.node_dir.as_ref());
    hung.extend(settings.dirs.extract_if(.., |dir| dir_probe::is_hung(dir)));
    if member.is_some() {
        // A directory may have begun to hang while the server waited for the other members.
        hung.extend(hung_dirs::take_out_hung(&mut settings.dirs, Needed::Any));
    }
    let dirs = &settings.dirs;
    partial_mirror::check(dirs, &settings.fast_dirs, member)?;
    let peers = membership.map_or(&[][..], |one| &one.founding_machines);
    let planned = growth::plan(dirs, member, peers, settings.scheme_choice())?;
    let directories = match member.map(|member| &member.profile) {
        Some(profile) => Directories::of_machine(dirs, profile.cluster.0, profile.node)?,
        None => Directories::open(dirs, world.entropy.as_ref())?,
    };
    Ok((directories.with_hung(hung.clone()), planned))
}

/// Reads the bootstrap file. A member ignores it, or each restart would undo what the file of another machine says.
fn read_bootstrap(settings: &ServerSettings, is_member: bool) -> Result<Option<Bootstrap>, Fatal> {
    match &settings.bootstrap {
        Some(_) if is_member => {
            tracing::warn!(
                "ignoring --bootstrap: a member of a cluster applies no bootstrap file. Change users and settings with `cairn admin`"
            );
            Ok(None)
        }
        file => file.as_deref().map(Bootstrap::read).transpose(),
    }
}

/// A server whose directories are open.
struct OpenServer {
    settings: ServerSettings,
    directories: Directories,
    services: LocalServices,
    /// A server that has lost its vote in a restore has none.
    parts: Option<Parts>,
    root: Option<RootKeys>,
    /// The scheme that the store has yet to get.
    planned: Option<Scheme>,
    world: World,
}

/// The credentials that this start has given to root.
struct RootKeys {
    credentials: Credentials,
    origin: Origin,
    /// Whether the store had no root user before.
    is_first: bool,
}

impl OpenServer {
    /// Makes the metadata ready for requests. Returns the root credentials, unless the server is a member.
    async fn prepare(
        &self,
        membership: Option<&Membership>,
        bootstrap: Option<&Bootstrap>,
    ) -> Result<Option<RootKeys>, Fatal> {
        let (Some(parts), settings) = (&self.parts, &self.settings) else {
            return Ok(None);
        };
        parts.keeper.leave_hung_source().await?;
        if membership.is_some_and(|one| one.node_dir.is_some()) {
            return Ok(None);
        }
        let first = membership.map_or(FirstCoding::asked(settings), |one| one.first_coding);
        let (dirs, world) = (self.directories.responding(), &self.world);
        let root = prepare(
            parts,
            &dirs,
            settings,
            first,
            self.planned,
            bootstrap,
            world,
        );
        root.await.map(Some)
    }

    fn is_standalone(&self) -> bool {
        self.root.is_some() && self.settings.machine.advertised.is_none()
    }

    /// Does the work of a server that replaces a MinIO.
    async fn follow_minio(&self, gateway: &Gateway) -> Result<(), Fatal> {
        let serve = &self.settings.serve;
        let takeover = serve.takeover.as_deref();
        let volume = takeover.and_then(Takeover::new_volume);
        let is_replacement =
            |root: &RootKeys| root.is_first && root.origin == Origin::MinioVariables;
        if volume.is_some() || takeover.is_none() && self.root.as_ref().is_some_and(is_replacement)
        {
            minio_settings::cors::adopt(gateway, volume).await?;
        }
        takeover::prepare(takeover, gateway).await?;
        match self.root {
            Some(_) => minio_settings::list_omissions(serve, gateway).await,
            None => minio_settings::report_in_status(serve),
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl Duties for OpenServer {
    async fn get_ready(&self, clients: Option<(&Gateway, &ClientPort)>) -> Result<(), Fatal> {
        let Some((gateway, clients)) = clients else {
            return Ok(());
        };
        let (settings, url) = (&self.settings, clients.local_url());
        if self.is_standalone()
            && let Some((planned, parts)) = self.planned.zip(self.parts.as_ref())
        {
            planned_scheme::set_before_serving(self, planned, parts.metadata.as_ref(), gateway)
                .await?;
            parts.tell_survival(settings.notify).await?;
        }
        tokio::select! {
            biased;
            done = self.follow_minio(gateway) => done?,
            () = gateway.keep_sessions() => return Err(Fatal::new("server", "the gateway has stopped")),
        }
        let note = move |dir: &Path| endpoint::note(dir, &url);
        dir_probe::on_each_responding(&self.directories.paths, note);
        (settings.notify)(&Notice::ServerReady {
            dir: self.directories.first()?,
            address: clients.port.address,
            domains: &settings.serve.gateway.domains,
            websites: &settings.serve.gateway.website_domains,
            certificate: clients.certificate.as_ref(),
            console: clients.port.console.state(),
            root: self.root.as_ref().map(|root| &root.credentials),
            origin: self.root.as_ref().map_or(Origin::Kept, |root| root.origin),
        });
        Ok(())
    }

    async fn attend(&self, gateway: Option<&Gateway>) -> Fatal {
        let Some((parts, gateway)) = self.parts.as_ref().zip(gateway) else {
            return pending().await;
        };
        // The node of a member erases its disks, because the identity has to move first.
        let Some(eraser) = self
            .services
            .eraser
            .as_ref()
            .filter(|_| self.is_standalone())
        else {
            return parts.until_failed(gateway).await;
        };
        tokio::select! {
            failure = parts.until_failed(gateway) => failure,
            never = eraser.erase_removed_disks(None, self.world.clock.as_ref()) => match never {},
        }
    }

    async fn explain(&self, outcome: Result<(), Fatal>) -> Result<(), Fatal> {
        match &self.parts {
            Some(parts) => parts.explain(outcome).await,
            None => outcome,
        }
    }
}

/// Makes the metadata agree with the directories and the options. Only a server that is no member may do that: it has
/// all sessions, and no other command line competes with its own.
async fn prepare(
    parts: &Parts,
    directories: &Directories,
    settings: &ServerSettings,
    first: FirstCoding,
    planned: Option<Scheme>,
    bootstrap: Option<&Bootstrap>,
    world: &World,
) -> Result<RootKeys, Fatal> {
    let dir = directories.first()?;
    let metadata = parts.metadata.as_ref();
    let is_member =
        parts.voters().await.len() > 1 || !startup_calls::members(metadata).await?.nodes.is_empty();
    if is_member {
        return Err(node_dir::missing(&directories.paths));
    }
    cluster::ensure(
        metadata,
        directories,
        &parts.disks(),
        &parts.weights(),
        first,
        settings,
    )
    .await?;
    directories.note_founded()?;
    let checked = metadata.check_key(true);
    checked.map_err(|error| master_key::refusal(error, &directories.paths))?;
    let entropy = world.entropy.as_ref();
    let root = RootChoice::find(parts, settings, entropy).await?;
    // An older release cannot open the store afterwards, so the refusals come first.
    startup_calls::reach_floor(metadata).await?;
    parts.standalone().settle_counters().await;
    if settings.machine.advertised.is_none() && planned.is_none() {
        let cluster = startup_calls::cluster(metadata).await?;
        outdated_options::warn(&cluster, settings.coding, settings.domain);
        parts.tell_survival(settings.notify).await?;
    }
    secure(&parts.metadata).await?;
    startup_calls::end_sessions(metadata).await?;
    let root = root.store(parts, directories, settings, entropy).await?;
    let filled = fill(metadata, bootstrap, settings, entropy).await;
    filled.map_err(|refused| root.origin.explain(refused, dir))?;
    Ok(root)
}

/// Checks the directories. If a new store is forbidden, nothing is written to the mount points of missing disks.
fn check_directories(settings: &ServerSettings) -> Result<(), Fatal> {
    let dirs = &settings.dirs;
    dirs.iter()
        .try_for_each(|dir| cairn_dirs::restore_mark::refuse_unfinished(dir))?;
    if dirs.iter().all(|dir| new_store::lacks_identity(dir)) {
        if settings.forbids_new_store {
            return Err(new_store::forbidden(dirs));
        }
        dirs.iter()
            .try_for_each(|dir| new_store::check_mounted(dir))?;
        if let Some(service) = settings.service_record() {
            service.check_new_store(dirs)?;
        }
    }
    file_permissions::check(dirs)?;
    erasure::refuse_removed_node(dirs, settings.master_key_file.as_deref())?;
    FastDirs::check(&settings.fast_dirs, dirs)
}

/// Creates what the bootstrap file and the options name. The file comes first, because it has the defaults of buckets.
async fn fill(
    metadata: &Metadata,
    bootstrap: Option<&Bootstrap>,
    settings: &ServerSettings,
    entropy: &dyn Entropy,
) -> Result<(), Fatal> {
    if let Some(bootstrap) = bootstrap {
        users::apply_bootstrap(metadata, bootstrap, entropy).await?;
        notice::without_effect(bootstrap, settings.notify);
    }
    buckets::ensure(metadata, &settings.buckets).await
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

/// The credentials that the root user is to have.
struct RootChoice {
    keys: RootKeys,
    source: KeySource,
    /// `None` in a new store.
    known: Option<Credentials>,
}

impl RootChoice {
    /// Chooses the credentials, or refuses those that the operator has given. The metadata does not change.
    async fn find(
        parts: &Parts,
        settings: &ServerSettings,
        entropy: &dyn Entropy,
    ) -> Result<Self, Fatal> {
        let stored = users::StoredRoot::read(parts.metadata.as_ref()).await?;
        let known = stored.as_ref().map(|root| root.credentials.clone());
        // A store is new until it has a root user, also if a first start that failed has left its files.
        if known.is_none() && settings.forbids_new_store {
            return Err(new_store::forbidden(&settings.dirs));
        }
        // The credentials are read from the directory whose metadata is in use, because one that was missing for a while
        // may have older ones.
        let dir = &parts.dirs.found_in;
        let recorded = stored
            .as_ref()
            .map_or(KeySource::Unknown, |root| root.source);
        let is_revoked =
            |keys: &Credentials| stored.as_ref().is_some_and(|root| root.has_replaced(keys));
        let source = recorded.with_directory(dir, known.as_ref());
        let (credentials, origin) = match settings.serve.gateway.preset {
            Preset::Production => {
                Credentials::find(dir, known.clone(), source, &is_revoked, entropy)?
            }
            // The keys in the environment of a test are well known too.
            Preset::Development => {
                Credentials::find_stored(dir, known.clone(), &is_revoked, entropy)?
            }
        };
        Ok(Self {
            keys: RootKeys {
                credentials,
                origin,
                is_first: known.is_none(),
            },
            source,
            known,
        })
    }

    /// Stores the credentials in the metadata and in every directory.
    async fn store(
        self,
        parts: &Parts,
        directories: &Directories,
        settings: &ServerSettings,
        entropy: &dyn Entropy,
    ) -> Result<RootKeys, Fatal> {
        let (root, is_new) = (&self.keys.credentials, self.keys.is_first);
        let is_unchanged = self.known.as_ref() == Some(root);
        let source = self.source.after_start(self.keys.origin, is_unchanged);
        users::ensure_root(parts.metadata.as_ref(), root, source, entropy).await?;
        if !is_new && !is_unchanged {
            tracing::warn!("the root credentials were replaced. {REMAINING_ACCESS}");
        }
        let mut dirs = directories.paths.clone();
        let mut fast = parts.dirs.mirror().places;
        fast.retain(|dir| {
            !dirs.contains(dir) && parts.dirs.has_copy(dir) && !dir_probe::is_hung(dir)
        });
        dirs.extend(fast);
        let master = startup_calls::master_key(parts.metadata.as_ref())
            .await
            .ok();
        for dir in &dirs {
            root.keep(dir, source, master.as_ref());
            source.keep(dir);
        }
        // MinIO's volume shows that the disk is mounted.
        if is_new && settings.serve.takeover.is_none() {
            (settings.notify)(&Notice::StoreCreated(&directories.paths));
        }
        Ok(self.keys)
    }
}
