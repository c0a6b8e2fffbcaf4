//! Starts the servers that are compared.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::test::{Bench, clients};

/// A server that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Server {
    Cairn,
    /// Cairn with six storage nodes and coding 4+2.
    Cluster,
    SeaweedFs,
    JuiceFs,
    MinIo,
    Garage,
    /// hyper and the digests without a store.
    Floor,
}

/// The servers that can be named on the command line.
const NAMED: [Server; 5] = [
    Server::Cluster,
    Server::SeaweedFs,
    Server::JuiceFs,
    Server::MinIo,
    Server::Garage,
];

impl Server {
    pub(super) fn named(name: &str) -> Option<Self> {
        NAMED.into_iter().find(|server| server.name() == name)
    }

    /// The name of the server, and of its folder below `target/clients`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Cairn => "cairn",
            Self::Cluster => "cluster",
            Self::SeaweedFs => "seaweedfs",
            Self::JuiceFs => "juicefs",
            Self::MinIo => "minio",
            Self::Garage => "garage",
            Self::Floor => "floor",
        }
    }

    /// The name in the table.
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Cairn => "Cairn",
            Self::Cluster => "Cairn cluster",
            Self::SeaweedFs => "SeaweedFS",
            Self::JuiceFs => "JuiceFS gateway",
            Self::MinIo => "MinIO",
            Self::Garage => "Garage",
            Self::Floor => "floor",
        }
    }

    /// Installs the server unless it is installed or built.
    pub(super) fn install(self, bench: &Bench<'_>) -> Result<(), String> {
        match self {
            Self::Cairn | Self::Cluster | Self::Floor => Ok(()),
            peer => clients::install_server(bench, peer.name()),
        }
    }

    /// Returns a command that starts the server and runs the command that follows. With a layout, the server has six
    /// directories in a virtual network.
    pub(super) fn command(self, bench: &Bench<'_>, cairn: &Path, layout: Option<&str>) -> Command {
        if let Some(layout) = layout {
            let mut command = Command::new(bench.binaries().join("with-cluster"));
            command.env("CAIRN_BIN", cairn);
            command.args([self.name(), layout, "--tools"]);
            command.arg(bench.clients()).arg("--");
            return command;
        }
        match self {
            Self::Cairn | Self::Cluster => {
                let mut command = Command::new(bench.binaries().join("with-server"));
                let kind = (self == Self::Cluster).then_some("--cluster");
                command.env("CAIRN_BIN", cairn).args(kind).arg("--");
                command
            }
            Self::Floor => Command::new(bench.target.join("release/examples/floor")),
            peer => {
                let mut command = Command::new(bench.binaries().join("cairn-compat-suite"));
                command.args(["with-peer", peer.name(), "--tools"]);
                command.arg(bench.clients()).arg("--");
                command
            }
        }
    }
}

/// The variables that a server gives to its command, and `cairn bench` reads.
const VARIABLES: [&str; 4] = [
    "CAIRN_ENDPOINT",
    "CAIRN_ROOT_ACCESS_KEY",
    "CAIRN_ROOT_SECRET_KEY",
    "CAIRN_SERVER_PID",
];
/// The command of a server: prints the variables, and ends with its standard input. The last variable is only set for
/// servers in a virtual network.
const HOLD: &str = "echo ready $CAIRN_ENDPOINT $CAIRN_ROOT_ACCESS_KEY $CAIRN_ROOT_SECRET_KEY $CAIRN_SERVER_PID \
    $CAIRN_LOAD_NETWORK; cat";

/// A running server. It is stopped when the value is dropped.
#[derive(Debug)]
pub(super) struct Running {
    process: Child,
    values: Vec<String>,
    /// The file of the network namespace in which the server can be reached, if it is not that of this process.
    network: Option<String>,
}

impl Running {
    /// Starts a server with the command of [`Server::command`], and waits until it is ready.
    pub(super) fn start(mut command: Command) -> Result<Self, String> {
        command.args(["sh", "-c", HOLD]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let program = command.get_program().to_string_lossy().into_owned();
        let process = command.spawn();
        let mut running = Self {
            process: process.map_err(|why| format!("{program}: {why}"))?,
            values: Vec::new(),
            network: None,
        };
        let mut line = String::new();
        if let Some(printed) = running.process.stdout.as_mut() {
            let read = BufReader::new(printed).read_line(&mut line);
            read.map_err(|why| format!("{program}: {why}"))?;
        }
        let values = line.strip_prefix("ready ").unwrap_or_default();
        running.values = values.split_whitespace().map(str::to_owned).collect();
        if running.values.len() > VARIABLES.len() {
            running.network = running.values.pop();
        }
        if running.values.len() == VARIABLES.len() {
            Ok(running)
        } else {
            Err(format!("{program} started no server: {line}"))
        }
    }

    /// Returns a command that runs `program` where it reaches the server, with the environment variables of `cairn bench`.
    pub(super) fn client(&self, program: &Path) -> Command {
        let mut command = match &self.network {
            Some(network) => {
                let mut command = Command::new("nsenter");
                command.arg(format!("--net={network}")).arg(program);
                command
            }
            None => Command::new(program),
        };
        command.envs(VARIABLES.into_iter().zip(&self.values));
        command
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The command of the server reads the end of its input, and the server is stopped.
        drop(self.process.stdin.take());
        let _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_held_until_it_is_dropped() {
        let mut command = Command::new("env");
        command.args(VARIABLES.map(|name| format!("{name}={name}-value")));
        let running = Running::start(command).unwrap();
        let client = running.client(Path::new("bench"));
        assert_eq!(client.get_program(), "bench");
        assert_eq!(client.get_envs().count(), VARIABLES.len());
        for (name, value) in client.get_envs() {
            let expected = format!("{}-value", name.display());
            assert_eq!(value, Some(expected.as_ref()));
        }
        drop(running);
        let mut none = Command::new("env");
        none.args(VARIABLES.map(|name| format!("{name}=")));
        let refused = Running::start(none).unwrap_err();
        assert!(refused.contains("started no server"), "{refused}");
    }

    #[test]
    fn load_runs_in_the_network_of_its_server() {
        let mut command = Command::new("env");
        command.args(VARIABLES.map(|name| format!("{name}=x")));
        command.arg("CAIRN_LOAD_NETWORK=/run/netns/a");
        let running = Running::start(command).unwrap();
        let client = running.client(Path::new("bench"));
        assert_eq!(client.get_program(), "nsenter");
        let words: Vec<_> = client.get_args().collect();
        assert_eq!(words, ["--net=/run/netns/a", "bench"]);
    }

    #[test]
    fn peers_are_found_by_name() {
        for server in NAMED {
            assert_eq!(Server::named(server.name()), Some(server));
        }
        assert_eq!(Server::named("cairn"), None);
    }
}
