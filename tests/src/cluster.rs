//! Runs a cluster of processes: six storage nodes, three of them voters, and two gateways.
//!
//! ```text
//! test ─► cairn dev cluster DIR ─┬─ node 0 … 5    QUIC between them
//!   │            │               └─ gateway 0, 1  HTTP for the clients
//!   │            └─► DIR/cluster.json: process ids and command lines
//!   └─► sends SIGKILL, SIGTERM and SIGSTOP by process id; restarts processes by command line
//! ```
//!
//! No process outlives its test. The test kills the processes that it started, and those that `cairn dev
//! cluster` started end with it. All processes stay in the process group of the test, so that a test runner
//! can end them after a timeout.

mod description;
mod leader;
mod member;
mod placed;
mod planned_ports;
mod versions;
mod whole;

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_harness::ports::Claim;
use cairn_harness::{ServerProcess, log_tail};
use rustix::process::Signal;
use tempfile::TempDir;

pub use description::{CredentialsEntry, Description, GatewayEntry, NodeEntry};
pub use member::Member;

use crate::binary;
use crate::patience::{HANG_LIMIT, eventually};
use crate::server::{ACCESS_KEY, SECRET_KEY, give_credentials, without_settings};

/// Number of storage nodes.
pub const NODES: usize = 6;
/// Number of gateways.
pub const GATEWAYS: usize = 2;
/// Default number of metadata voters.
pub const VOTERS: usize = 3;

/// A storage node.
#[derive(Debug)]
pub struct Node {
    /// The process of the node.
    pub process: Member,
    /// Its data directory.
    pub directory: PathBuf,
    /// Whether it votes in the metadata group.
    pub voter: bool,
}

/// A gateway.
#[derive(Debug)]
pub struct Gateway {
    /// The process of the gateway.
    pub process: Member,
    /// A client that signs with the root credentials.
    pub client: Client,
}

/// A running cluster. It is stopped when the value is dropped.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes in the order of their start.
    pub nodes: Vec<Node>,
    /// The gateways in the order of their start.
    pub gateways: Vec<Gateway>,
    parent: Option<ServerProcess>,
    directory: PathBuf,
    log: PathBuf,
    port_claims: Vec<Claim>,
    /// The temporary folder. It is deleted with the cluster.
    _home: TempDir,
}

impl Cluster {
    /// Starts six nodes, three of them voters, with 4+2 erasure coding, and two gateways. Returns when all
    /// are ready.
    ///
    /// # Panics
    /// The cluster does not start. The message contains its output.
    #[must_use]
    pub fn start() -> Self {
        Self::with_voters(VOTERS)
    }

    /// Starts a cluster with another number of voters. Five voters tolerate the loss of any two.
    ///
    /// # Panics
    /// The cluster does not start. The message contains its output.
    #[must_use]
    pub fn with_voters(voters: usize) -> Self {
        Self::of_binary(binary::cairn(), voters)
    }

    /// Starts a cluster whose processes all run `binary`.
    ///
    /// # Panics
    /// The cluster does not start. The message contains its output.
    #[must_use]
    pub fn of_binary(binary: &Path, voters: usize) -> Self {
        Self::of_nodes(binary, voters, &[], &[])
    }

    /// Starts a cluster whose processes have these environment variables.
    ///
    /// # Panics
    /// The cluster does not start. The message contains its output.
    #[must_use]
    pub fn in_environment(variables: &[(&str, &str)]) -> Self {
        Self::of_nodes(binary::cairn(), VOTERS, variables, &[])
    }

    /// Starts a cluster with more arguments for `cairn dev cluster`.
    ///
    /// # Panics
    /// The cluster does not start. The message contains its output.
    #[must_use]
    pub fn with_arguments(arguments: &[String]) -> Self {
        Self::of_nodes(binary::cairn(), VOTERS, &[], arguments)
    }

    fn of_nodes(
        binary: &Path,
        voters: usize,
        variables: &[(&str, &str)],
        arguments: &[String],
    ) -> Self {
        let mut cluster = eventually("a cluster has ports of its own", HANG_LIMIT, || {
            let mut cluster = Self::launch_new(binary, voters, variables, arguments);
            let file = cluster.directory.join(planned_ports::FILE);
            let plan = eventually("the cluster is planned", HANG_LIMIT, || {
                std::fs::read(&file).map_err(|why| why.to_string())
            });
            cluster.port_claims = planned_ports::claim(&plan).map_err(|why| why.to_string())?;
            Ok(cluster)
        });
        cluster.add_processes();
        assert_eq!(cluster.voters().len(), voters);
        cluster
    }

    fn launch_new(
        binary: &Path,
        voters: usize,
        variables: &[(&str, &str)],
        arguments: &[String],
    ) -> Self {
        let home = home();
        let directory = home.path().join("cluster");
        let mut command = Command::new(binary);
        command.args(["dev", "cluster"]).arg(&directory);
        command.args(["--nodes", &NODES.to_string()]);
        command.args(["--gateways", &GATEWAYS.to_string()]);
        command.args(["--voters", &voters.to_string()]);
        command.args(arguments);
        without_settings(&mut command);
        command.envs(variables.iter().copied());
        Self::launch(home, directory, command)
    }

    fn launch(home: TempDir, directory: PathBuf, mut command: Command) -> Self {
        let log = home.path().join("dev-cluster.log");
        give_credentials(&mut command);
        let parent = ServerProcess::start(&mut command, &log).expect("the cluster starts");
        Self {
            nodes: Vec::new(),
            gateways: Vec::new(),
            parent: Some(parent),
            directory,
            log,
            port_claims: Vec::new(),
            _home: home,
        }
    }

    /// Creates a cluster from processes that the test starts itself.
    #[must_use]
    pub fn of_parts(home: TempDir, nodes: Vec<Node>, gateways: Vec<Gateway>) -> Self {
        Self {
            nodes,
            gateways,
            parent: None,
            directory: home.path().to_owned(),
            log: home.path().join("none"),
            port_claims: Vec::new(),
            _home: home,
        }
    }

    fn wait_described(&mut self) -> Description {
        let parent = self.parent.as_mut().expect("the cluster runs");
        let described = parent.wait_for(|| match Description::read(&self.directory) {
            Ok(description) => description.ok_or_else(|| "it has no description".to_owned()),
            Err(why) => panic!("{why}"),
        });
        described.unwrap_or_else(|why| panic!("{why}"))
    }

    fn add_processes(&mut self) {
        let description = self.wait_described();
        let keys = &description.credentials;
        assert_eq!(
            (keys.access_key.as_str(), keys.secret_key.as_str()),
            (ACCESS_KEY, SECRET_KEY)
        );
        let logs = self.directory.join("logs");
        let log = |name: &str| logs.join(format!("{name}.log"));
        for (index, entry) in description.nodes.into_iter().enumerate() {
            let name = format!("node{}", index + 1);
            self.nodes.push(Node {
                process: Member::running(&name, entry.argv, entry.pid, log(&name)),
                directory: entry.dir,
                voter: entry.voter,
            });
        }
        for (index, entry) in description.gateways.into_iter().enumerate() {
            let name = format!("gateway{}", index + 1);
            self.gateways.push(Gateway {
                process: Member::running(&name, entry.argv, entry.pid, log(&name)),
                client: Client::new(&entry.url, ACCESS_KEY, SECRET_KEY)
                    .expect("the endpoint is valid"),
            });
        }
        assert_eq!(self.nodes.len(), NODES);
        assert_eq!(self.gateways.len(), GATEWAYS);
        for process in self.processes() {
            assert!(process.is_running(), "{} does not run", process.name);
        }
    }

    /// All processes of the cluster, nodes first.
    pub fn processes(&mut self) -> impl Iterator<Item = &mut Member> {
        let nodes = self.nodes.iter_mut().map(|node| &mut node.process);
        nodes.chain(self.gateways.iter_mut().map(|one| &mut one.process))
    }

    /// Returns a node.
    ///
    /// # Panics
    /// There is no node with this number.
    pub fn node(&mut self, index: usize) -> &mut Node {
        self.nodes.get_mut(index).expect("the node exists")
    }

    /// Returns a gateway.
    ///
    /// # Panics
    /// There is no gateway with this number.
    pub fn gateway(&mut self, index: usize) -> &mut Gateway {
        self.gateways.get_mut(index).expect("the gateway exists")
    }

    /// Returns the client of a gateway.
    ///
    /// # Panics
    /// There is no gateway with this number.
    #[must_use]
    pub fn client(&self, index: usize) -> Client {
        let gateway = self.gateways.get(index).expect("the gateway exists");
        gateway.client.clone()
    }

    /// One client for each gateway.
    #[must_use]
    pub fn clients(&self) -> [Client; GATEWAYS] {
        std::array::from_fn(|index| self.client(index))
    }

    /// Numbers of the nodes that vote.
    #[must_use]
    pub fn voters(&self) -> Vec<usize> {
        let numbered = self.nodes.iter().enumerate();
        let voters = numbered.filter(|(_, node)| node.voter);
        voters.map(|(index, _)| index).collect()
    }

    /// Numbers of the nodes that do not vote.
    #[must_use]
    pub fn plain_nodes(&self) -> Vec<usize> {
        let numbered = self.nodes.iter().enumerate();
        let plain = numbered.filter(|(_, node)| !node.voter);
        plain.map(|(index, _)| index).collect()
    }

    /// Kills a gateway, starts it again and waits until it is ready.
    ///
    /// # Panics
    /// The gateway does not become ready.
    pub fn restart_gateway(&mut self, index: usize) {
        let gateway = self.gateway(index);
        if gateway.process.is_running() {
            gateway.process.kill_nine();
        }
        gateway.process.start();
        self.wait_ready(index);
    }

    /// Waits until a gateway accepts writes.
    ///
    /// # Panics
    /// The gateway ends or does not become ready.
    pub fn wait_ready(&mut self, index: usize) {
        let gateway = self.gateway(index);
        let what = format!("{} becomes ready", gateway.process.name);
        let call = Call::new("GET", "health/writes").signing(Signing::None);

        eventually(&what, HANG_LIMIT, || {
            assert!(gateway.process.is_running(), "{what}: it has ended");
            match gateway.client.send(&call) {
                Ok(response) if response.status == 200 => Ok(()),
                Ok(response) => Err(format!("{} {}", response.status, response.text())),
                Err(why) => Err(why.to_string()),
            }
        });
    }

    /// The last output of `cairn dev cluster`.
    #[must_use]
    pub fn printed(&self) -> String {
        log_tail(&self.log)
    }

    /// Tells `cairn dev cluster` to stop all processes. Returns their former process ids and the last output
    /// of the gateways.
    ///
    /// # Panics
    /// The exit code is not 0.
    pub fn stop(mut self) -> (Vec<u32>, String) {
        let pids = self
            .processes()
            .filter_map(|process| process.pid())
            .collect();
        let mut parent = self.parent.take().expect("the cluster runs");
        parent.signal(Signal::TERM);
        let status = parent.wait_exit();
        assert!(status.success(), "ended with {status}: {}", self.printed());
        let gateways = self.gateways.iter();
        (pids, gateways.map(|one| one.process.printed()).collect())
    }

    fn kill_if_running(&mut self) {
        for process in self.processes() {
            process.kill_if_running();
        }
        self.parent = None;
    }

    fn show(&self) {
        use std::io::Write as _;
        let mut err = std::io::stderr().lock();
        let _ = writeln!(err, "--- output of the cluster:\n{}", self.printed());
        if self.nodes.is_empty() {
            // The cluster did not start, so the names of its processes are not known yet.
            let logs = std::fs::read_dir(self.directory.join("logs"));
            for log in logs.into_iter().flatten().flatten() {
                let path = log.path();
                let _ = writeln!(err, "--- {}:\n{}", path.display(), log_tail(&path));
            }
        }
        let nodes = self.nodes.iter().map(|node| &node.process);
        let gateways = self.gateways.iter().map(|gateway| &gateway.process);
        for process in nodes.chain(gateways) {
            let _ = writeln!(
                err,
                "--- output of {}:\n{}",
                process.name,
                process.printed()
            );
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show();
        }
        self.kill_if_running();
    }
}

/// A command that gives the first node of a cluster the credentials of the tests.
#[must_use]
pub fn with_credentials() -> Vec<String> {
    vec![
        "env".to_owned(),
        format!("CAIRN_ROOT_ACCESS_KEY={ACCESS_KEY}"),
        format!("CAIRN_ROOT_SECRET_KEY={SECRET_KEY}"),
    ]
}

/// Creates a temporary folder for a cluster.
///
/// # Panics
/// The folder cannot be created.
#[must_use]
pub fn home() -> TempDir {
    let mut builder = tempfile::Builder::new();
    builder
        .prefix("cairn-cluster-")
        .tempdir()
        .expect("the temporary directory is created")
}
