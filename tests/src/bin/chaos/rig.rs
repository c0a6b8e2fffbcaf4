//! The machines of a cluster with their network, and the commands of an operator. Everything here ends with the sandbox.

pub(crate) mod disk;
mod forwarder;
pub(crate) mod machine;
pub(crate) mod services;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::network::Network;
use cairn_tests::server::give_credentials;

use crate::plan::Mount;
use crate::sandbox::{Assignment, HOME};
use crate::status::Status;
use machine::{Clock, Machine};

pub(crate) const MACHINES: usize = 3;
/// Each machine has a second host, for its replacement or its new address. All these are behind HAProxy.
pub(crate) const HOSTS: u8 = 6;
/// A host that HAProxy does not know, for servers that must not join.
pub(crate) const STRANGER_HOST: u8 = HOSTS;
/// The time limit of an operator's command.
const COMMAND_LIMIT: Duration = Duration::from_secs(20);

/// Programs that a run needs, with their Debian packages.
const TOOLS: [(&str, &str); 8] = [
    ("haproxy", "haproxy"),
    ("prometheus", "prometheus"),
    ("faketime", "faketime"),
    ("bindfs", "bindfs"),
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("mkfs.ext4", "e2fsprogs"),
    ("fsfreeze", "util-linux"),
];

/// Checks that this machine can run a cluster.
pub(crate) fn check_machine() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() || !Path::new("/dev/loop-control").exists() {
        return Err("a chaos run needs root and loop devices".to_owned());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = |tool| std::env::split_paths(&path).any(|folder| folder.join(tool).exists());
    let missing = TOOLS.iter().filter(|(tool, _)| !is_there(*tool));
    let packages: Vec<&str> = missing.map(|(_, package)| *package).collect();
    if packages.is_empty() {
        return Ok(());
    }
    let packages = packages.join(" ");
    Err(format!(
        "programs are missing: `apt-get install {packages}`"
    ))
}

/// Runs a command. Returns its standard output, or all its output if it fails.
pub(crate) fn output(command: &mut Command) -> Result<String, String> {
    let ran = command.stdin(Stdio::null()).output();
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line = Vec::from_iter(words.map(|word| word.to_string_lossy())).join(" ");
    let ran = ran.map_err(|why| format!("`{line}`: {why}"))?;
    let text = String::from_utf8_lossy(&ran.stdout).into_owned();
    if ran.status.success() {
        return Ok(text);
    }
    let errors = String::from_utf8_lossy(&ran.stderr);
    let said = format!("{text}{errors}").trim().replace('\n', " ");
    Err(format!("`{line}`: {}: {said}", ran.status))
}

/// Creates a command that has the root credentials, and no other setting of the user.
fn clean_command(program: &str) -> Command {
    let mut command = Command::new(program);
    let kept = std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "CAIRN_LOG");
    give_credentials(command.env_clear().envs(kept));
    command
}

/// Begins a command line whose program is ended after a time.
fn limited(limit: Duration) -> Command {
    let mut command = clean_command("timeout");
    command.args(["--foreground", &limit.as_secs().to_string()]);
    command
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    std::fs::write(path, text).map_err(|why| format!("{}: {why}", path.display()))
}

/// Writes a master key that consists of one repeated digit, and returns the name of its file.
pub(crate) fn master_key(digit: char) -> Result<String, String> {
    private_file(
        &format!("master-key-{digit}"),
        &digit.to_string().repeat(64),
    )
}

fn private_file(name: &str, text: &str) -> Result<String, String> {
    let path = format!("{HOME}/{name}");
    write(Path::new(&path), text)?;
    let private = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(&path, private).map_err(|why| format!("{path}: {why}"))?;
    Ok(path)
}

/// A cluster.
#[derive(Debug)]
pub(crate) struct Rig {
    pub(crate) network: Network,
    pub(crate) machines: Vec<Machine>,
    /// The options that all servers have.
    pub(crate) options: Vec<String>,
    /// The clock of new machines.
    pub(crate) clock: Clock,
    /// How all disks are mounted.
    pub(crate) mount: Mount,
    cairn: PathBuf,
    logs: PathBuf,
    /// The number of machines so far.
    built: usize,
}

impl Rig {
    pub(crate) fn new(assignment: &Assignment, mount: Mount) -> Result<Self, String> {
        Ok(Self {
            network: Network::new(HOSTS + 1)?,
            machines: Vec::new(),
            options: Vec::new(),
            clock: Clock::Real,
            mount,
            cairn: assignment.cairn.clone(),
            logs: assignment.logs.clone(),
            built: 0,
        })
    }

    /// Lets new machines find each other with `--peers`.
    pub(crate) fn use_peers(&mut self) -> Result<(), String> {
        let address = |host| format!("{}:9100", self.network.address(host));
        let peers = Vec::from_iter((0..).take(MACHINES).map(address)).join(",");
        let secret = private_file("secret", "q7Lw2Zr9Xc4Vb1Nm8Kj5Hg3Fd6Sa0PoIuYtEeRxTzCk")?;
        self.options.push(format!("--peers={peers}"));
        self.options.push(format!("--cluster-secret-file={secret}"));
        Ok(())
    }

    /// Runs `tc qdisc` at both ends of the link between a machine and the switch.
    pub(crate) fn shape_port(&self, index: usize, verb: &str, qdisc: &str) -> Result<(), String> {
        let host = self.machine(index).host;
        let own = self.network.namespace_file(host);
        let switch = format!("{}switch", own.trim_end_matches(char::is_numeric));
        for (namespace, device) in [(own, "eth0"), (switch, &format!("p{host}"))] {
            let line = format!("--net={namespace} tc qdisc {verb} dev {device} {qdisc}");
            output(Command::new("nsenter").args(line.split(' ')))?;
        }
        Ok(())
    }

    /// Builds a machine with empty disks. Its server does not run yet.
    pub(crate) fn build(&mut self, host: u8) -> Result<Machine, String> {
        self.built += 1;
        Machine::new(&format!("m{}", self.built), host, self)
    }

    pub(crate) fn machine(&self, index: usize) -> &Machine {
        self.machines.get(index).expect("the machine exists")
    }

    pub(crate) fn machine_mut(&mut self, index: usize) -> &mut Machine {
        self.machines.get_mut(index).expect("the machine exists")
    }

    /// Gives a machine the second host of its place in the cluster.
    pub(crate) fn move_machine(&mut self, index: usize) {
        let machine = self.machines.get_mut(index).expect("the machine exists");
        machine.place_on((machine.host + HOSTS / 2) % HOSTS, &self.network);
    }

    /// Whether `cairn admin node` has a command. An earlier release lacks some.
    pub(crate) fn has_node_command(&self, name: &str) -> bool {
        output(Command::new(&self.cairn).args(["admin", "node", name, "--help"])).is_ok()
    }

    /// Runs `cairn admin` against the server of a machine.
    pub(crate) fn admin(&self, index: usize, words: &[&str]) -> Result<String, String> {
        self.admin_within(COMMAND_LIMIT, index, words)
    }

    pub(crate) fn admin_within(
        &self,
        limit: Duration,
        index: usize,
        words: &[&str],
    ) -> Result<String, String> {
        let endpoint = format!("http://{}", self.machine(index).client.authority());
        let mut command = limited(limit);
        command.arg(&self.cairn).arg("admin");
        output(command.args(["--endpoint", &endpoint]).args(words))
    }

    /// The status, as the server of a machine gives it.
    pub(crate) fn status(&self, index: usize) -> Result<Status, String> {
        let text = self.admin(index, &["cluster"])?;
        let client = self.machine(index).client.with_patience(COMMAND_LIMIT);
        match client.send(&Call::new("GET", "v1/cluster")) {
            Ok(response) if response.status == 200 => Status::new(&response.body, text),
            Ok(response) => Err(format!("/v1/cluster: {}", response.text())),
            Err(why) => Err(format!("/v1/cluster: {why}")),
        }
    }

    /// Lets a member write a join token, and returns the options with which a new server uses it.
    pub(crate) fn token(&self, index: usize) -> Result<Vec<String>, String> {
        let (member, file) = (self.machine(index), format!("{HOME}/token-{}", self.built));
        let mut command = limited(COMMAND_LIMIT);
        command.args(self.network.wrapper(member.host));
        command.arg(&self.cairn).arg("token");
        output(command.args([&member.disk(0).directory, "-o", &file]))?;
        Ok(vec!["--token-file".to_owned(), file])
    }
}
