//! A virtual network with one namespace for each process. A packet filter in the switch can block traffic in
//! one or both directions.
//!
//! ```text
//!  namespace 0       namespace 1            the test
//!  10.213.N.1        10.213.N.2   …         10.213.N.254
//!      │ eth0            │ eth0                 │
//!      └───── p0 ────────┴─── p1 ── bridge ─────┘      nftables, family bridge, hook forward
//! ```
//!
//! The network needs root, `ip` and `nft`. The names of its namespaces and devices contain the process id of
//! the test, so that the next test can delete what a killed test has left.

mod island;

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::{Command, Stdio};

use cairn_harness::ports::Claim;

pub use island::on_island;

/// Prefix of all names.
const PREFIX: &str = "cairn";
/// Last number of the address that the test itself uses.
const TEST_HOST: u8 = 254;

/// A virtual network. It is deleted when the value is dropped.
#[derive(Debug)]
pub struct Network {
    process: u32,
    /// Third number of all addresses. The test has a route to this subnet, so no other test may use it.
    subnet: u8,
    _subnet_claim: Claim,
    hosts: u8,
}

impl Network {
    /// Creates a network with `hosts` namespaces.
    ///
    /// # Errors
    /// Explains why this machine does not support it.
    pub fn new(hosts: u8) -> Result<Self, String> {
        if !rustix::process::geteuid().is_root() {
            return Err("network namespaces need root".to_owned());
        }
        sweep();
        let process = std::process::id();
        let (subnet, _subnet_claim) = claim_subnet(process)?;
        let network = Self {
            process,
            subnet,
            _subnet_claim,
            hosts,
        };
        network.build()?;
        Ok(network)
    }

    fn build(&self) -> Result<(), String> {
        let (switch, outside) = (self.switch(), self.outside());
        ip(&format!("netns add {switch}"))?;
        ip(&format!("-n {switch} link add bridge0 type bridge"))?;
        ip(&format!("-n {switch} link set bridge0 up"))?;
        for host in 0..self.hosts {
            let name = self.namespace(host);
            let address = self.address(host);
            ip(&format!("netns add {name}"))?;
            ip(&format!("-n {name} link set lo up"))?;
            let peer = format!("peer name eth0 netns {name}");
            ip(&format!("link add p{host} netns {switch} type veth {peer}"))?;
            ip(&format!("-n {switch} link set p{host} master bridge0 up"))?;
            ip(&format!("-n {name} addr add {address}/24 dev eth0"))?;
            ip(&format!("-n {name} link set eth0 up"))?;
        }
        let peer = format!("peer name outside netns {switch}");
        ip(&format!("link add {outside} type veth {peer}"))?;
        ip(&format!("-n {switch} link set outside master bridge0 up"))?;
        let own = self.numbered(TEST_HOST);
        ip(&format!("addr add {own}/24 dev {outside}"))?;
        ip(&format!("link set {outside} up"))?;
        self.filter("add table bridge cut")?;
        let hook = "{ type filter hook forward priority 0; policy accept; }";
        self.filter(&format!("add chain bridge cut forward {hook}"))
    }

    /// The address of a host.
    #[must_use]
    pub fn address(&self, host: u8) -> Ipv4Addr {
        self.numbered(host + 1)
    }

    /// The command that starts a program on a host.
    #[must_use]
    pub fn wrapper(&self, host: u8) -> Vec<String> {
        let namespace = format!("--net={}", self.namespace_file(host));
        vec!["nsenter".to_owned(), namespace]
    }

    /// The file of a host's network namespace.
    #[must_use]
    pub fn namespace_file(&self, host: u8) -> String {
        format!("/run/netns/{}", self.namespace(host))
    }

    /// The number of bytes that a host has sent to the others.
    ///
    /// # Panics
    /// The counters of its network device cannot be read.
    #[must_use]
    pub fn sent_by(&self, host: u8) -> u64 {
        let counter = "/sys/class/net/eth0/statistics/tx_bytes";
        let mut read = Command::new("ip");
        read.args(["netns", "exec", &self.namespace(host), "cat", counter]);
        let output = read.output().expect("ip runs");
        let text = String::from_utf8_lossy(&output.stdout);
        text.trim().parse().expect("the counter is a number")
    }

    /// Drops all packets from one of `from` to one of `to`. The other direction stays open.
    ///
    /// # Panics
    /// The packet filter refuses the rule.
    pub fn cut_one_way(&self, from: &[u8], to: &[u8]) {
        let list = |hosts: &[u8]| {
            let addresses: Vec<String> = hosts
                .iter()
                .map(|host| self.address(*host).to_string())
                .collect();
            addresses.join(", ")
        };
        let (from, to) = (list(from), list(to));
        let rule = format!("ip saddr {{ {from} }} ip daddr {{ {to} }} drop");
        self.filter(&format!("add rule bridge cut forward {rule}"))
            .expect("the packet filter accepts the rule");
    }

    /// Drops all packets between one of `some` and one of `others`.
    ///
    /// # Panics
    /// The packet filter refuses the rule.
    pub fn cut(&self, some: &[u8], others: &[u8]) {
        self.cut_one_way(some, others);
        self.cut_one_way(others, some);
    }

    /// Removes all rules, so that every packet passes.
    ///
    /// # Panics
    /// The packet filter refuses the command.
    pub fn heal(&self) {
        self.filter("flush chain bridge cut forward")
            .expect("the rules can be deleted");
    }

    fn filter(&self, command: &str) -> Result<(), String> {
        let switch = self.switch();
        let mut filter = Command::new("nsenter");
        filter.arg(format!("--net=/run/netns/{switch}"));
        done(filter.args(["nft", command]))
    }

    fn switch(&self) -> String {
        format!("{PREFIX}-{}-switch", self.process)
    }

    fn namespace(&self, host: u8) -> String {
        format!("{PREFIX}-{}-{host}", self.process)
    }

    /// Name of the network device of the test. The kernel allows at most 15 bytes.
    fn outside(&self) -> String {
        format!("{PREFIX}{}", self.process)
    }

    fn numbered(&self, last: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 213, self.subnet, last)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let _ = ip(&format!("link del {}", self.outside()));
        for host in 0..self.hosts {
            let _ = ip(&format!("netns del {}", self.namespace(host)));
        }
        let _ = ip(&format!("netns del {}", self.switch()));
    }
}

/// Chooses a subnet that no other test has. Each process begins with another one, because the kernel removes the route of a
/// killed test only some time after [`sweep`].
fn claim_subnet(process: u32) -> Result<(u8, Claim), String> {
    let subnets = (0..=u8::MAX).cycle().skip(process as usize % 256).take(256);
    let mut claimed = subnets
        .flat_map(|subnet| Claim::new(&format!("subnet-{subnet}")).map(|claim| (subnet, claim)));
    claimed.next().ok_or_else(|| "no subnet is free".to_owned())
}

/// Deletes the namespaces of tests whose process has ended.
fn sweep() {
    let Ok(entries) = std::fs::read_dir("/run/netns") else {
        return;
    };
    for name in entries.flatten().map(|entry| entry.file_name()) {
        let name = name.to_string_lossy();
        if owner(&name).is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
            let _ = ip(&format!("netns del {name}"));
        }
    }
}

/// Returns the process id in the name of a test's namespace.
fn owner(namespace: &str) -> Option<u32> {
    let rest = namespace.strip_prefix(PREFIX)?.strip_prefix('-')?;
    rest.split_once('-')?.0.parse().ok()
}

fn ip(arguments: &str) -> Result<(), String> {
    done(Command::new("ip").args(arguments.split(' ')))
}

fn done(command: &mut Command) -> Result<(), String> {
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|why| format!("{command:?}: {why}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(format!("{command:?}: {}", said.trim()))
}

#[cfg(test)]
mod tests;
