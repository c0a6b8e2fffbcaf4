//! Runs a storage node, which serves the disks of one machine to a cluster. A voter also keeps a replica of the
//! metadata.
//!
//! ```text
//!   identity ── none yet ──> found a cluster, or join one with a token
//!     └─> directories ─> storage node ────┐ shards      ┌──> other members over QUIC
//!                   └──> metadata replica ┤ consensus ──┤
//!                        planners <───────┘ admission   └──> the node registers its disks and its address
//! ```

pub(crate) mod founding;

use std::future::pending;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use cairn_dirs::budget::ProcessBudget;
use cairn_dirs::fast_dirs::FastDirs;
use cairn_dirs::growth::SchemeChoice;
use cairn_dirs::hung_dirs::{self, Needed};
use cairn_dirs::identity::node_dir::{NodeAddresses, NodeDir, State};
use cairn_dirs::identity::{self, Directories, new_store, sealed};
use cairn_dirs::metadata_keeper::Voter;
use cairn_dirs::service_record::ServiceRecord;
use cairn_dirs::world::World;
use cairn_dirs::{data_dirs, erasure, file_permissions, master_key};
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_membership::{IfUnreached, NewMachine, Newcomer, join, returning};
use cairn_metadata::raft::RaftSettings;
use cairn_recovery::restore;
use cairn_rpc::quic::{Role, Roles};

use crate::process::{
    Backend, ClientPort, ClusterNode, Duties, LocalServices, NodePort, OpenReplica, Process,
    check_key,
};
use crate::settings::StorageNodeSettings;
use crate::signals::Signals;
use crate::traces::Traces;
use crate::{outdated_options, root_copies};

/// Why a voter without a journal does not start.
const VOTE_LOST: &str = "its metadata is lost, and it knows too few other voters to rebuild it. Remove the node from the cluster, empty the directory, and join again";

/// Runs a storage node until it receives SIGTERM or SIGINT.
///
/// # Errors
/// A start that fails.
pub fn run(settings: StorageNodeSettings) -> Pin<Box<dyn Future<Output = Result<(), Fatal>>>> {
    // The future is not `Send`, which `#[boxed]` requires.
    Box::pin(run_until_stopped(settings))
}

async fn run_until_stopped(mut settings: StorageNodeSettings) -> Result<(), Fatal> {
    cairn_dirs::damaged_metadata::refuse_if_locked(&settings.dirs)?;
    let hung = hung_dirs::take_out_hung(&mut settings.dirs, Needed::First);
    let world = World::real();
    let mut signals = Signals::listen()?;
    file_permissions::check(&settings.dirs)?;
    FastDirs::check(&settings.fast_dirs, &settings.dirs)?;
    let key_file = settings.master_key_file.as_deref();
    erasure::refuse_removed_node(&settings.dirs, key_file)?;
    let given = match master_key::given_for(key_file, &settings.dirs) {
        // Without metadata, only a former voter needs the key, to open its identity.
        Err(_) if !settings.is_voter && !settings.is_founder => None,
        given => given?,
    };
    sealed::note_supplied(given.as_ref());
    let node_dir = tokio::select! {
        node_dir = async {
            let found = node_dir(&settings, given.as_ref(), &world).await?;
            returning::resume(found, &settings.advertised, &settings.join.peers, &world).await
        } => node_dir?,
        () = signals.until_stop(None) => return Ok(()),
    };
    let profile = node_dir.profile.clone();
    let directories = Directories::of_member(&settings.dirs, profile.cluster.0, profile.node)?;
    let directories = directories.with_hung(hung);
    let services = open(&settings, &directories, &node_dir, given, &world).await?;
    let _socket = sealed::socket::serve(&[directories.first()?.to_path_buf()], &world.clock);
    let traces = Traces::new(
        settings.traces.as_ref(),
        "cairn-storage-node",
        profile.node,
        &world,
    );
    let port = NodePort {
        addresses: addresses(&settings),
        contacts: settings.join.contacts(),
        choice: scheme_choice(&settings),
        peer_list: None,
        tcp_port: settings.tcp_port,
        build: settings.build.clone(),
        recorder: traces.as_ref().map(Traces::recorder),
    };
    let node = ClusterNode::connect(
        Some(&services),
        node_dir,
        port,
        &world.within(services.budget),
    )?;
    let process = Process {
        backend: Backend::Cluster(&node),
        gateway: None,
        traces,
        signals,
        world: &world,
    };
    let duties = NodeDuties {
        settings,
        directories,
        services,
        node: &node,
        world: &world,
    };
    process.run(&duties).await
}

struct NodeDuties<'a> {
    settings: StorageNodeSettings,
    directories: Directories,
    services: LocalServices,
    node: &'a ClusterNode,
    world: &'a World,
}

#[async_trait(?Send)]
impl Duties for NodeDuties<'_> {
    async fn get_ready(&self, _: Option<(&Gateway, &ClientPort)>) -> Result<(), Fatal> {
        let (node, settings, world) = (self.node, &self.settings, self.world);
        if let Some(metadata) = &self.services.metadata {
            founding::found(node, &self.directories, metadata, settings, world).await?;
        }
        node.tell_ready(settings.notify)?;
        let (metadata, clock) = (node.member.metadata.as_ref(), world.clock.as_ref());
        let asked = &settings.founding;
        outdated_options::warn_when_known(metadata, asked.coding, asked.domain, clock).await;
        if self.services.metadata.is_some() {
            let first = [self.directories.first()?.to_path_buf()];
            let root = root_copies::write(&first, metadata, clock).await;
            match root_copies::follow(root, &first, metadata, clock).await {}
        }
        Ok(())
    }

    /// Keeps the metadata of a voter on disks that work. The node serves its shards even after the voter has failed for good.
    async fn attend(&self, _: Option<&Gateway>) -> Fatal {
        if let Some(keeper) = &self.services.keeper {
            let failure = keeper.run().await;
            tracing::error!(%failure, "this node does not vote until it is restarted");
        }
        pending().await
    }
}

/// Opens the identity of the node. Founds or joins a cluster if there is none yet.
async fn node_dir(
    settings: &StorageNodeSettings,
    given: Option<&MasterKey>,
    world: &World,
) -> Result<NodeDir, Fatal> {
    let first = settings.dirs.first().map(PathBuf::as_path);
    let first = first.ok_or_else(|| Fatal::new("storage-node", "no directory"))?;
    let mut roles = vec![Role::StorageNode];
    if settings.is_voter || settings.is_founder {
        roles.push(Role::MetadataVoter);
    }
    let roles = Roles::of(&roles);
    identity::check_first(&settings.dirs)?;
    let found = NodeDir::open(first)?;
    if found.is_none() {
        if settings.forbids_new_store {
            return Err(new_store::forbidden(&[first.to_path_buf()]));
        }
        new_store::check_empty(&settings.dirs)?;
        if let Some(service) = ServiceRecord::of_process() {
            service.check_new_store(&settings.dirs)?;
        }
    }
    // A node that asked another cluster and was refused may still found its own.
    let is_nobody = found.is_none_or(|node_dir| node_dir.state() == State::Asking);
    if settings.is_founder && is_nobody {
        if !settings.join.peers.is_empty() {
            let why = "this node is no member, and --init would create a cluster of its own. Mount the disks of the member, or join with --metadata --token-file FILE";
            return Err(Fatal::new("--peer", why));
        }
        founding::check_first(&settings.founding.issue)?;
        return founding::draw(first, roles, &settings.zone, world);
    }
    let newcomer = Newcomer {
        roles,
        zone: &settings.zone,
        addresses: Some(&addresses(settings)),
        master_key: given.filter(|_| is_nobody && roles.has(Role::MetadataVoter)),
        settings: &settings.join,
        if_unreached: IfUnreached::Fail,
        machine: new_store::lacks_identity(first).then(|| NewMachine {
            disks: settings.dirs.len(),
            peers: 0,
            choice: scheme_choice(settings),
        }),
    };
    join(first, &newcomer, world).await
}

fn scheme_choice(settings: &StorageNodeSettings) -> SchemeChoice {
    SchemeChoice {
        coding: settings.founding.coding,
        domain: settings.founding.domain,
        planned: None,
    }
}

fn addresses(settings: &StorageNodeSettings) -> NodeAddresses {
    NodeAddresses {
        advertised: settings.advertised.clone(),
        listen: settings.listen,
    }
}

/// Opens the disks of the node, and the replica of a voter.
async fn open(
    settings: &StorageNodeSettings,
    directories: &Directories,
    node_dir: &NodeDir,
    given: Option<MasterKey>,
    world: &World,
) -> Result<LocalServices, Fatal> {
    let budget = ProcessBudget::establish(settings.memory, directories.count());
    let fast = FastDirs::open(&settings.fast_dirs, directories)?;
    let storage = data_dirs::storage_node(
        directories,
        &fast,
        settings.keep_free,
        settings.scrub_period,
        budget,
        world,
    )?;
    let mut services = LocalServices::new(storage, budget);
    if node_dir.profile.roles.has(Role::MetadataVoter) {
        open_replica(
            &mut services,
            directories,
            &fast,
            settings,
            node_dir,
            given,
            world,
        )
        .await?;
    } else {
        restore::put_copies_aside(&fast.with_metadata(&[]));
    }
    fast.remember(directories);
    if let Some(service) = ServiceRecord::of_process() {
        service.remember(&directories.responding().paths);
    }
    Ok(services)
}

/// Opens the metadata replica of this node.
async fn open_replica(
    services: &mut LocalServices,
    directories: &Directories,
    fast: &FastDirs,
    options: &StorageNodeSettings,
    node_dir: &NodeDir,
    given: Option<MasterKey>,
    world: &World,
) -> Result<(), Fatal> {
    let mut settings = RaftSettings::new(directories.cluster, directories.node.0);
    settings.joining = node_dir.state() == State::Joining;
    settings.delays_level = true;
    // The other voters have copies too, so the first directory is enough.
    let first = vec![directories.first()?.to_path_buf()];
    let first = Directories::new(directories.identity(), first);
    let voter = Voter {
        settings,
        data: first.paths.clone(),
        keep_free: options.keep_free,
        budget: services.budget,
        raft: Arc::new(services.raft.clone()),
        world: world.clone(),
    };
    let (host, place) = voter.open(fast, Some(node_dir)).await?;
    if node_dir.state() == State::Member && !host.is_initialized() && !host.is_rejoining() {
        return Err(Fatal::new(directories.first()?.display(), VOTE_LOST));
    }
    let replica = OpenReplica {
        voter,
        host,
        place: &place,
        directories: first,
        all_directories: directories,
        key_file: options.master_key_file.as_deref(),
    };
    let (metadata, _) = services.add_replica(replica, fast, given, &options.build, world);
    check_key(&metadata)
}
