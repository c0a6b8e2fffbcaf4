//! The simulated cluster: its machines, their processes, and the actions of an operator.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_membership::Peers;
use cairn_metadata::Metadata;
use cairn_metadata::raft::Member;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{Coding, DiskId};
use cairn_receipts::WitnessNetwork;
use cairn_rpc::{MetadataGroup, MetadataService};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ChangeLogLimits, ClusterAnswer, GetCluster, Header, InitCluster, LeavingDisk, MarkDisk,
    MembersAnswer, Node as NodeRow, PutJoinToken, PutRepairSettings, PutSettings, PutUser, Query,
    Refusal, RegisterNode, RemoveDisk, RemoveNode, Reply, Role, StorageClass, User,
};
use cairn_world::sim::SeededRng;

use crate::clock::{MachineTime, TrueTime};
use crate::gateway::GatewayProcess;
use crate::machine::{End, Machine};
use crate::network::Network;
use crate::node::{Node, VoterTuning};
use crate::peers::{keep_members, peers};
use crate::process::Process;
use crate::sites::wan::Place;
use crate::ssd::Ssd;
use crate::trace::Trace;
use crate::truth::DiskTruth;

pub(crate) const CLUSTER: [u8; 16] = *b"simulated-cairn!";
pub(crate) const ACCESS_KEY: &str = "simulated";
pub(crate) const SECRET_KEY: &str = "a secret of some length";
/// First id of the gateways. The ids of nodes are smaller.
pub(crate) const FIRST_GATEWAY: u64 = 1_000;
/// Id of the operator in the network.
const OPERATOR: u64 = 9_999;
/// Number of nodes at the start of most runs. The erasure code is 4+2.
pub(crate) const NODES: u64 = 6;
/// Number of nodes that vote.
pub(crate) const VOTERS: u64 = 3;
pub(crate) const GATEWAYS: u64 = 2;
/// Length of a day in lifecycle rules.
pub(crate) const LIFECYCLE_DAY: Duration = Duration::from_secs(60);

/// The gateways that clients can reach. `None` for one that is down.
pub(crate) type Gateways = Arc<Mutex<Vec<Option<GatewayProcess>>>>;

/// The machines and the coding of a new cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterShape {
    pub(crate) machines: u64,
    /// The first so many machines keep the metadata.
    pub(crate) voters: u64,
    /// The machines are dealt to so many zones, unless it is 0.
    pub(crate) zones: u64,
    /// The data disks of each machine, also of those that join later.
    pub(crate) disks: usize,
    /// Whether each machine has an SSD for its indexes and its metadata.
    pub(crate) has_ssds: bool,
    pub(crate) coding: &'static str,
    pub(crate) domain: &'static str,
}

impl ClusterShape {
    /// The zone of a process.
    pub(crate) fn zone(self, id: u64) -> String {
        let number = id.checked_rem(self.zones).filter(|_| id < FIRST_GATEWAY);
        number.map_or_else(String::new, |number| format!("zone-{number}"))
    }
}

/// The simulated cluster, as its operator controls it.
pub(crate) struct Cluster {
    pub(crate) network: Network,
    pub(crate) trace: Trace,
    pub(crate) time: TrueTime,
    pub(crate) machines: BTreeMap<u64, Machine>,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) gateways: Gateways,
    pub(crate) gateway_times: Vec<MachineTime>,
    pub(crate) random: SeededRng,
    pub(crate) tuning: VoterTuning,
    pub(crate) shape: ClusterShape,
    /// Where the gateways reach other sites, if there are any.
    pub(crate) place: Option<Place>,
    /// How the gateways reach witnesses, if there are any.
    pub(crate) witnesses: Option<Arc<dyn WitnessNetwork>>,
    operator: Arc<MetadataGroup>,
    /// The members as the operator knows them.
    peers: Peers,
    /// The last stored list of members. Gateways and new machines start with it.
    known: Arc<Mutex<MembersAnswer>>,
    next_node: u64,
    gateway_boots: u64,
}

impl Cluster {
    /// Creates a network without machines.
    pub(crate) fn new(seed: u64, time: TrueTime, trace: Trace) -> Self {
        let mut random = SeededRng::new(seed);
        let network = Network::new(random.next_u64(), trace.clone(), DiskTruth::new(time));
        let process = Process::new(OPERATOR);
        let machine = MachineTime::new(time, 0, 0);
        let known: Arc<Mutex<MembersAnswer>> = Arc::default();
        let clock = machine.clock(&process);
        let peers = peers(&process, &network, &clock, &known);
        let operator = Arc::new(peers.metadata(None));
        keep_members(&process, &peers, &operator, &clock);
        let tuning = VoterTuning {
            sync_entries: 5 + random.below(200),
            snapshot_entries: 50 + random.below(800),
            log_kept: 10 + random.below(100),
            journal_segment: (512 << 10) << random.below(2),
        };
        Self {
            network,
            trace,
            time,
            machines: BTreeMap::new(),
            nodes: BTreeMap::new(),
            gateways: Arc::default(),
            gateway_times: Vec::new(),
            random,
            tuning,
            shape: ClusterShape {
                machines: NODES,
                voters: VOTERS,
                zones: 0,
                disks: 1,
                has_ssds: false,
                coding: "4+2",
                domain: "node",
            },
            place: None,
            witnesses: None,
            operator,
            peers,
            known,
            next_node: 1,
            gateway_boots: 0,
        }
    }

    /// Initializes the cluster on machine 1 and adds the others, as operators do.
    pub(crate) async fn create(&mut self) -> Result<(), String> {
        for id in 1..=self.shape.machines {
            self.add_machine(id <= self.shape.voters);
        }
        self.start(1).await?;
        let founder = self.nodes.get(&1).and_then(|node| node.metadata.clone());
        let founder = founder.ok_or("the first node is not a voter")?;
        let alone = Member {
            id: 1,
            address: address(1),
        };
        let founded = founder.host().initialize(vec![alone]).await;
        founded.map_err(|error| error.to_string())?;
        if !founder.host().wait_ready(Duration::from_secs(30)).await {
            return Err("the first node does not become the leader".to_owned());
        }
        self.introduce(&founder).await?;
        for id in 2..=self.shape.machines {
            self.start(id).await?;
        }
        for index in 0..GATEWAYS {
            let drift = self.drift();
            self.gateway_times
                .push(MachineTime::new(self.time, drift, 0));
            self.gateways.lock().unwrap().push(None);
            self.start_gateway(usize::try_from(index).unwrap());
        }
        self.until_placed().await
    }

    fn drift(&mut self) -> i64 {
        i64::try_from(self.random.below(401)).unwrap() - 200
    }

    fn add_machine(&mut self, is_voter: bool) -> u64 {
        let id = self.next_node;
        self.next_node += 1;
        let off = i64::try_from(self.random.below(2_001)).unwrap() - 1_000;
        let time = MachineTime::new(self.time, self.drift(), off);
        let mut machine = Machine::new(id, is_voter, time, self.random.next_u64());
        for _ in 1..self.shape.disks {
            machine.add_disk();
        }
        machine.ssd = self.shape.has_ssds.then(Ssd::default);
        *machine.members.lock().unwrap() = self.known.lock().unwrap().clone();
        self.machines.insert(id, machine);
        id
    }

    /// Stores the cluster settings and the root user, and registers every member with its own token.
    async fn introduce(&mut self, founder: &Metadata) -> Result<(), String> {
        let class = StorageClass {
            name: "STANDARD".into(),
            coding: Some(Coding::parse(self.shape.coding).unwrap().into()),
            domain: self.shape.domain.into(),
        };
        let user = User {
            id: "root".into(),
            display_name: "root".into(),
            access_key: ACCESS_KEY.into(),
            secret_key: SECRET_KEY.into(),
            root: true,
            ..User::default()
        };
        let init = InitCluster {
            cluster: CLUSTER.to_vec().into(),
            generation: 1,
            disks: Vec::new(),
            classes: vec![class],
            partition_bits: 4,
            slots: Bytes::new(),
        };
        done(founder, Command::InitCluster(init)).await?;
        done(
            founder,
            Command::PutUser(PutUser {
                user: Some(user),
                ..Default::default()
            }),
        )
        .await?;
        let day = Header {
            name: "defaults.lifecycle_day".into(),
            value: format!("{}s", LIFECYCLE_DAY.as_secs()),
        };
        let settings = PutSettings {
            extra: vec![day],
            ..PutSettings::default()
        };
        done(founder, Command::PutSettings(settings)).await?;
        let ids = (1..=self.shape.machines).chain(FIRST_GATEWAY..FIRST_GATEWAY + GATEWAYS);
        for id in ids {
            for command in registration(id, id <= self.shape.voters, self.shape) {
                done(founder, command).await?;
            }
        }
        let members = founder.members_applied().await.ok_or("no members")?;
        self.peers.learn(&members);
        for machine in self.machines.values() {
            *machine.members.lock().unwrap() = members.clone();
        }
        Ok(())
    }

    /// Starts the node of a machine.
    pub(crate) async fn start(&mut self, id: u64) -> Result<(), String> {
        let machine = self
            .machines
            .get_mut(&id)
            .ok_or("the machine does not exist")?;
        let is_founder = id == 1;
        let node = Node::start(machine, &self.network, &self.tuning, is_founder).await?;
        self.trace.note(&[2, id]);
        self.nodes.insert(id, node);
        Ok(())
    }

    /// Ends the node of a machine abruptly.
    pub(crate) fn crash(&mut self, id: u64, how: End) {
        let machine = self.machines.get_mut(&id);
        if let (Some(node), Some(machine)) = (self.nodes.remove(&id), machine) {
            self.trace.note(&[3, id]);
            node.end(machine, &self.network, how);
        }
    }

    /// Stops the node of a machine in an orderly way.
    pub(crate) async fn stop(&mut self, id: u64) {
        let machine = self.machines.get_mut(&id);
        if let (Some(node), Some(machine)) = (self.nodes.remove(&id), machine) {
            self.trace.note(&[4, id]);
            node.stop(machine, &self.network).await;
        }
    }

    pub(crate) fn start_gateway(&mut self, index: usize) {
        let Some(time) = self.gateway_times.get(index) else {
            return;
        };
        let id = FIRST_GATEWAY + index as u64;
        self.gateway_boots += 1;
        let boot = self.random.next_u64() ^ self.gateway_boots;
        let started = GatewayProcess::start(
            id,
            boot,
            time,
            &self.network,
            &self.known,
            self.place.as_ref(),
            self.witnesses.clone(),
        );
        self.trace.note(&[5, id]);
        if let Some(slot) = self.gateways.lock().unwrap().get_mut(index) {
            *slot = Some(started);
        }
    }

    /// Removes the gateway from the list that the clients use.
    pub(crate) fn take_gateway(&mut self, index: usize) -> Option<GatewayProcess> {
        let mut gateways = self.gateways.lock().unwrap();
        let taken = gateways.get_mut(index)?.take();
        self.trace.note(&[6, index as u64]);
        taken
    }

    /// Ends all gateways and nodes abruptly.
    pub(crate) fn crash_all(&mut self, how: End) {
        for index in 0..self.gateway_times.len() {
            if let Some(gateway) = self.take_gateway(index) {
                gateway.kill(&self.network);
            }
        }
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.crash(id, how);
        }
    }

    /// Starts all nodes and gateways. None of them may run.
    pub(crate) async fn start_all(&mut self) -> Result<(), String> {
        for id in self.machines.keys().copied().collect::<Vec<_>>() {
            self.start(id).await?;
        }
        for index in 0..self.gateway_times.len() {
            self.start_gateway(index);
        }
        Ok(())
    }

    /// Adds a new machine, which also votes if `is_voter` is set.
    pub(crate) async fn join(&mut self, is_voter: bool) -> Result<u64, String> {
        let id = self.add_machine(is_voter);
        self.admit(id).await?;
        Ok(id)
    }

    /// Registers a machine with a new token, and starts its node.
    pub(crate) async fn admit(&mut self, id: u64) -> Result<(), String> {
        let is_voter = self
            .machines
            .get(&id)
            .is_some_and(|one| one.voter.is_some());
        for command in registration(id, is_voter, self.shape) {
            self.command(command).await?;
        }
        self.start(id).await
    }

    /// Destroys a machine with all its data. Returns its disk.
    pub(crate) fn lose(&mut self, id: u64) -> Option<DiskId> {
        let disk = self.nodes.get(&id)?.disk;
        self.crash(id, End::PowerCut);
        self.machines.remove(&id);
        Some(disk)
    }

    /// Asks once to empty a disk. The result is ignored.
    pub(crate) async fn request_emptying(&self, disk: DiskId) {
        let _ = self.operator.propose(0, 0, mark_leaving(disk)).await;
    }

    /// Marks a disk as leaving.
    pub(crate) async fn empty_disk(&self, disk: DiskId) -> Result<(), String> {
        self.command(mark_leaving(disk)).await.map(drop)
    }

    /// Asks once to keep a leaving disk. The result is ignored.
    pub(crate) async fn request_keeping(&self, disk: DiskId) {
        let _ = self.operator.propose(0, 0, mark_staying(disk)).await;
    }

    /// Takes back the mark of a leaving disk.
    pub(crate) async fn keep_disk(&self, disk: DiskId) -> Result<(), String> {
        if self.has_disk(disk).await? {
            self.command(mark_staying(disk)).await?;
        }
        Ok(())
    }

    /// Sets the rate of repair and the wait for a silent disk. 0 stands for the default of each.
    pub(crate) async fn set_repair(&self, rate: u64, begin_after_ms: u64) -> Result<(), String> {
        let settings = PutRepairSettings {
            rate: Some(rate),
            begin_after_ms: Some(begin_after_ms),
            ..PutRepairSettings::default()
        };
        self.command(Command::PutRepairSettings(settings))
            .await
            .map(drop)
    }

    /// Adds a new machine if the metadata group answers immediately.
    pub(crate) async fn try_join(&mut self) -> Result<u64, String> {
        let id = self.add_machine(false);
        for command in registration(id, false, self.shape) {
            let reply = self.operator.propose(0, 0, command).await;
            let taken = reply.map(|reply| reply.refusal() == Refusal::None);
            if !matches!(taken, Ok(true)) {
                // The registration may have taken effect. The member then never starts and has no disk.
                self.machines.remove(&id);
                return Err(format!("{taken:?}"));
            }
        }
        self.start(id).await?;
        Ok(id)
    }

    /// Removes a machine after its disk was emptied.
    pub(crate) async fn remove_machine(&mut self, id: u64, disk: DiskId) -> Result<(), String> {
        if self.has_disk(disk).await? {
            self.command(mark_leaving(disk)).await?;
        }
        let remove = Command::RemoveDisk(RemoveDisk {
            disk: disk.0.to_vec().into(),
        });
        let mut patience = 3 * 900;
        while self.has_disk(disk).await? {
            // The command is refused until the disk is empty.
            let _ = self.operator.propose(0, 0, remove.clone()).await;
            patience -= 1;
            if patience == 0 {
                return Err(format!("the disk of node {id} does not become empty"));
            }
            tokio::time::sleep(Duration::from_secs(4)).await;
        }
        self.crash(id, End::PowerCut);
        self.machines.remove(&id);
        self.command(Command::RemoveNode(RemoveNode { node: id }))
            .await
            .map(drop)
    }

    /// Destroys a machine whose node does not start. Returns its disk according to the list of members.
    pub(crate) fn forget_machine(&mut self, id: u64) -> Option<DiskId> {
        self.machines.remove(&id)?;
        let known = self.known.lock().unwrap();
        let row = known.disks.iter().find(|row| row.node == id)?;
        row.disk.as_ref().try_into().ok().map(DiskId)
    }

    /// Reports a disk as lost. The result is ignored.
    pub(crate) async fn report_lost(&self, disk: DiskId) {
        let _ = self.operator.propose(0, 0, mark_lost(disk)).await;
    }

    /// Declares a disk as lost.
    pub(crate) async fn give_up(&self, disk: DiskId) -> Result<(), String> {
        self.command(mark_lost(disk)).await.map(drop)
    }

    /// Removes a node from the members after its disk was removed.
    pub(crate) async fn forget(&mut self, id: u64, disk: DiskId) -> Result<(), String> {
        if self.has_disk(disk).await? {
            self.give_up(disk).await?;
        }
        // A move ends only after all older sessions. An upload can keep one open for more than an hour.
        let mut patience = 3 * 3_600;
        while self.has_disk(disk).await? {
            patience -= 1;
            if patience == 0 {
                return Err(format!("the lost disk of node {id} is still in use"));
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.command(Command::RemoveNode(RemoveNode { node: id }))
            .await
            .map(drop)
    }

    async fn has_disk(&self, disk: DiskId) -> Result<bool, String> {
        let cluster = self.cluster().await?;
        let mut disks = cluster.disks.iter();
        Ok(disks.any(|row| row.disk == disk.0.as_slice()))
    }

    async fn until_placed(&self) -> Result<(), String> {
        for _ in 0..120 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let voting = self.voting();
            let placed = self.cluster().await?;
            if !placed.partitions.is_empty() && voting as u64 >= self.shape.voters.min(VOTERS) {
                return Ok(());
            }
        }
        Err("there is no partition table after two minutes".to_owned())
    }

    /// Waits until the cluster has the feature level of this build.
    pub(crate) async fn until_level(&self) -> Result<(), String> {
        for _ in 0..300 {
            if self.cluster().await?.feature_level == FEATURE_LEVEL {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err("the feature level does not rise".to_owned())
    }

    /// Sets how long the change log keeps changes.
    pub(crate) async fn keep_changes(&self, age: Duration) -> Result<(), String> {
        let age_ms = u64::try_from(age.as_millis()).unwrap();
        let settings = PutSettings {
            extra: self.cluster().await?.extra,
            change_log: Some(ChangeLogLimits { changes: 0, age_ms }),
            ..PutSettings::default()
        };
        self.command(Command::PutSettings(settings)).await.map(drop)
    }

    /// Number of voters according to the leader.
    fn voting(&self) -> usize {
        let leader = self.leader().and_then(|id| self.nodes.get(&id));
        let metadata = leader.and_then(|node| node.metadata.as_ref());
        metadata.map_or(0, |metadata| metadata.host().members().voters.len())
    }

    /// The leader, if there is one.
    pub(crate) fn leader(&self) -> Option<u64> {
        let leading = self.nodes.iter().filter_map(|(id, node)| {
            let host = node.metadata.as_ref()?.host();
            let term = host.leadership().filter(|_| host.is_ready())?;
            Some((term, *id))
        });
        leading.max().map(|(_, id)| id)
    }

    /// Repeats a command until there is a response. A refusal is an error.
    pub(crate) async fn command(&self, command: Command) -> Result<Reply, String> {
        let mut last = String::new();
        for _ in 0..120 {
            match self.operator.propose(0, 0, command.clone()).await {
                Ok(reply) if reply.refusal() == Refusal::None => return Ok(reply),
                Ok(reply) => return Err(format!("{command:?}: {reply:?}")),
                Err(error) => last = error.to_string(),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!("{command:?}: {last}"))
    }

    /// Repeats a query until there is a response.
    pub(crate) async fn ask(&self, asked: Asked) -> Result<Kind, String> {
        let mut last = String::new();
        for _ in 0..120 {
            let query = Query {
                query: Some(asked.clone()),
            };
            match self.operator.query(query).await {
                Ok(answer) => {
                    return answer
                        .answer
                        .ok_or_else(|| "the response is empty".to_owned());
                }
                Err(error) => last = error.to_string(),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        Err(format!("{asked:?}: {last}"))
    }

    /// The client of the metadata group that operators use.
    pub(crate) fn metadata(&self) -> Arc<MetadataGroup> {
        Arc::clone(&self.operator)
    }

    pub(crate) async fn cluster(&self) -> Result<ClusterAnswer, String> {
        match self.ask(Asked::GetCluster(GetCluster {})).await? {
            Kind::Cluster(cluster) => Ok(cluster),
            other => Err(format!("{other:?}")),
        }
    }
}

fn mark_lost(disk: DiskId) -> Command {
    Command::MarkDisk(mark(disk, true))
}

fn mark_leaving(disk: DiskId) -> Command {
    Command::MarkDisk(mark(disk, false))
}

fn mark_staying(disk: DiskId) -> Command {
    Command::MarkDisk(MarkDisk {
        stay: true,
        ..mark(disk, false)
    })
}

fn mark(disk: DiskId, lost: bool) -> MarkDisk {
    MarkDisk {
        disk: Some(LeavingDisk {
            disk: disk.0.to_vec().into(),
            lost,
        }),
        stay: false,
    }
}

/// Returns the address of a node. Gateways have none, because no process calls them.
pub(crate) fn address(id: u64) -> String {
    match id {
        FIRST_GATEWAY.. => String::new(),
        _ => format!("node-{id}:9100"),
    }
}

/// The commands that make `id` a member.
fn registration(id: u64, is_voter: bool, shape: ClusterShape) -> [Command; 2] {
    let roles = match id {
        FIRST_GATEWAY.. => Role::Gateway as u32,
        _ if is_voter => Role::Storage as u32 | Role::Metadata as u32,
        _ => Role::Storage as u32,
    };
    let key: Bytes = [id.to_be_bytes(); 4].concat().into();
    let row = NodeRow {
        node: id,
        address: address(id),
        zone: shape.zone(id),
        public_key: key.clone(),
        roles,
        ..NodeRow::default()
    };
    [
        Command::PutJoinToken(PutJoinToken {
            digest: key.clone(),
            roles,
            lifetime_ms: 600_000,
            creator: 0,
        }),
        Command::RegisterNode(RegisterNode {
            token: key,
            node: Some(row),
        }),
    ]
}

async fn done(metadata: &Metadata, command: Command) -> Result<Reply, String> {
    for _ in 0..100 {
        match metadata.propose(0, 0, command.clone()).await {
            Ok(reply) if reply.refusal() == Refusal::None => return Ok(reply),
            Ok(reply) => return Err(format!("{command:?}: {reply:?}")),
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
    Err(format!("{command:?}: there was no response"))
}
