//! The addresses of a store.
//!
//! In a container, MinIO refuses to build a cluster on loopback addresses. So every store of several machines gets a
//! network namespace, whose only device is its loopback device, with one more address. The machines differ in their ports.

use std::path::Path;
use std::process::Command;

use crate::test::peers::running::HeldProcess;

/// The address of all machines in a [`PrivateNetwork`].
pub(super) const PRIVATE_HOST: &str = "192.0.2.1";
/// Adds its argument as an address, and keeps the namespace until its standard input ends.
const HOLD: &str = "ip link set lo up; ip address add $1/32 dev lo; echo ready; cat";

/// A network namespace. It has no name, so it disappears with its last process.
#[derive(Debug)]
pub(super) struct PrivateNetwork(HeldProcess);

impl PrivateNetwork {
    pub(super) fn new() -> Result<Self, String> {
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "sh", "-ec", HOLD, "sh", PRIVATE_HOST]);
        let held = HeldProcess::start(&mut unshare)?;
        if held.first_line.is_empty() {
            return Err("the network of several machines needs root and the program ip".to_owned());
        }
        Ok(Self(held))
    }

    pub(super) fn file(&self) -> String {
        format!("/proc/{}/ns/net", self.0.id())
    }
}

/// Returns why this machine cannot create a [`PrivateNetwork`].
pub(in crate::test::peers) fn obstacle() -> Option<String> {
    PrivateNetwork::new().err()
}

/// Prepares a program that runs in the network namespace with this file, or in that of this process.
pub(crate) fn command_in(network: Option<&str>, program: &Path) -> Command {
    let Some(network) = network else {
        return Command::new(program);
    };
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={network}")).arg(program);
    command
}
