//! A running server, and how clients reach it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use cairn_harness::scratch::ScratchFolder;

use super::deployment::network::command_in;
use super::deployment::{ACCESS_KEY, Deployment, SECRET_KEY};
use super::hard_disks::HardDisks;
use crate::console;
use crate::measured::Measured;
use crate::subprocess::run_quiet;

/// The variables that a server gives to its command, and `cairn bench` reads.
const VARIABLES: [&str; 4] = [
    "CAIRN_ENDPOINT",
    "CAIRN_ROOT_ACCESS_KEY",
    "CAIRN_ROOT_SECRET_KEY",
    "CAIRN_SERVER_PID",
];
/// The command of a server: prints the variables, and ends with its standard input.
const HOLD: &str = "echo ready $CAIRN_ENDPOINT $CAIRN_ROOT_ACCESS_KEY $CAIRN_ROOT_SECRET_KEY $CAIRN_SERVER_PID; cat";

/// A running server. It is stopped when the value is dropped.
#[derive(Debug)]
pub(super) struct Running {
    /// The URLs of its machines, separated by commas.
    pub(super) endpoints: String,
    pub(super) access_key: String,
    pub(super) secret_key: String,
    /// The ids of its processes, separated by commas.
    pub(super) pids: String,
    /// Its certificate, if it has TLS.
    pub(super) certificate: Option<PathBuf>,
    /// The file of the network namespace in which the server can be reached, if it is not that of this process.
    pub(super) network: Option<String>,
    /// The deployment or the launcher stops the processes when it is dropped.
    pub(super) deployment: Option<Deployment>,
    _launcher: Option<HeldProcess>,
}

impl Running {
    pub(super) fn deployed(deployment: Deployment) -> Self {
        let mut urls: Vec<&str> = deployment.urls().collect();
        // The first machine of Cairn leads the metadata. Most clients reach another one, so a single client does too.
        urls.rotate_left(1);
        Self {
            endpoints: urls.join(","),
            access_key: ACCESS_KEY.to_owned(),
            secret_key: SECRET_KEY.to_owned(),
            pids: deployment.pids(),
            certificate: deployment.certificate(),
            network: deployment.network_file(),
            deployment: Some(deployment),
            _launcher: None,
        }
    }

    /// Starts a server with its launcher, and waits until it is ready.
    pub(super) fn launch(mut launcher: Command) -> Result<Self, String> {
        let held = HeldProcess::start(launcher.args(["sh", "-c", HOLD]))?;
        let line = held.first_line.clone();
        let values = line.strip_prefix("ready ").unwrap_or_default();
        let mut values = values.split_whitespace().map(str::to_owned);
        let program = launcher.get_program().display();
        let mut value = || {
            values
                .next()
                .ok_or_else(|| format!("{program} started no server: {line}"))
        };
        Ok(Self {
            endpoints: value()?,
            access_key: value()?,
            secret_key: value()?,
            pids: value()?,
            certificate: None,
            network: None,
            deployment: None,
            _launcher: Some(held),
        })
    }

    /// Returns a command that runs `program` where it reaches the server, with the environment variables of `cairn bench`.
    pub(super) fn client(&self, program: &Path) -> Command {
        self.with_variables(command_in(self.network.as_deref(), program))
    }

    /// Like [`Running::client`], in a scratch folder and without the settings of the user.
    pub(super) fn isolated_client(&self, program: &Path, folder: &ScratchFolder) -> Command {
        self.with_variables(folder.isolate(command_in(self.network.as_deref(), program)))
    }

    fn with_variables(&self, mut command: Command) -> Command {
        let values = [
            &self.endpoints,
            &self.access_key,
            &self.secret_key,
            &self.pids,
        ];
        command.envs(VARIABLES.into_iter().zip(values));
        command.envs(self.certificate.iter().map(|file| ("CAIRN_CACERT", file)));
        command
    }

    /// Prepares `cairn bench` with these arguments, which spaces separate. It keeps its objects.
    pub(super) fn bench(&self, generator: &Path, arguments: &str) -> Command {
        let mut command = self.client(generator);
        command
            .args(["bench", "--json", "--keep"])
            .args(arguments.split(' '));
        command
    }

    /// The URL for a client that takes only one.
    pub(super) fn first_endpoint(&self) -> &str {
        self.endpoints.split(',').next().unwrap_or_default()
    }

    pub(super) fn hard_disks(&self) -> Option<&HardDisks> {
        self.deployment.as_ref()?.hard_disks.as_ref()
    }
}

/// Runs a command of `cairn bench --json`, and prints its output if a request has failed.
pub(super) fn measure(bench: &mut Command) -> Result<Measured, String> {
    let finished = run_quiet(bench, Path::new("."));
    let Some(measured) = finished.output.lines().find_map(Measured::parse) else {
        return Err(format!("the load has given no result: {}", finished.output));
    };
    if !finished.success {
        console::say(finished.output.trim_end());
    }
    Ok(measured)
}

/// A process that prints a line when it is ready, and ends with its standard input.
#[derive(Debug)]
pub(super) struct HeldProcess {
    process: Child,
    /// It is empty if the process has ended without a line.
    pub(super) first_line: String,
}

impl HeldProcess {
    pub(super) fn start(command: &mut Command) -> Result<Self, String> {
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let told = |why: std::io::Error| format!("{}: {why}", command.get_program().display());
        let mut held = Self {
            process: process.map_err(told)?,
            first_line: String::new(),
        };
        if let Some(printed) = held.process.stdout.as_mut() {
            BufReader::new(printed)
                .read_line(&mut held.first_line)
                .map_err(told)?;
        }
        Ok(held)
    }

    /// Sends a line to the process, and returns its next line.
    pub(super) fn ask(&mut self, question: &str) -> Result<String, String> {
        let mut answer = String::new();
        if let (Some(input), Some(output)) = (&mut self.process.stdin, &mut self.process.stdout) {
            let asked = writeln!(input, "{question}");
            let answered = asked.and_then(|()| BufReader::new(output).read_line(&mut answer));
            answered.map_err(|why| format!("{question}: {why}"))?;
        }
        Ok(answer)
    }

    pub(super) fn id(&self) -> u32 {
        self.process.id()
    }
}

impl Drop for HeldProcess {
    fn drop(&mut self) {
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
        let running = Running::launch(command).unwrap();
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
        let refused = Running::launch(none).unwrap_err();
        assert!(refused.contains("started no server"), "{refused}");
    }

    #[test]
    fn load_runs_in_the_network_of_its_server() {
        let mut command = Command::new("env");
        command.args(VARIABLES.map(|name| format!("{name}=x")));
        let mut running = Running::launch(command).unwrap();
        running.network = Some("/run/netns/a".to_owned());
        let client = running.client(Path::new("bench"));
        assert_eq!(client.get_program(), "nsenter");
        let words: Vec<_> = client.get_args().collect();
        assert_eq!(words, ["--net=/run/netns/a", "bench"]);
    }
}
