//! Reads the version of each process from `cairn admin cluster`.

use std::process::Command;

use super::Cluster;
use crate::binary;
use crate::patience::{HANG_LIMIT, eventually};
use crate::server::give_credentials;

impl Cluster {
    /// Waits until the first gateway shows these versions for the nodes in their order, and for the gateways in any order.
    ///
    /// # Panics
    /// It shows others.
    pub fn must_show_versions(&self, nodes: &[&str], gateways: &[&str]) {
        let address = |node: &super::Node| {
            let address = node.process.option("--listen");
            address.expect("a node listens").to_owned()
        };
        let of_nodes = self.nodes.iter().map(address).zip(nodes);
        let of_gateways = gateways.iter().map(|version| ("-".to_owned(), version));
        let expected = of_nodes.chain(of_gateways);
        let expected = expected.map(|(address, version)| format!("{address} {version}"));
        let mut expected: Vec<String> = expected.collect();
        expected.sort();
        eventually("each process is shown with its version", HANG_LIMIT, || {
            let shown = self.shown_versions();
            let wrong = || format!("{shown:#?} instead of {expected:#?}");
            (shown == expected).then_some(()).ok_or_else(wrong)
        });
    }

    /// Returns the address and the version of each process, sorted. The list is empty if the command fails.
    fn shown_versions(&self) -> Vec<String> {
        let endpoint = format!("http://{}", self.client(0).authority());
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command.args(["admin", "--endpoint", &endpoint, "cluster"]);
        let output = command.output().expect("the command starts");
        let text = String::from_utf8_lossy(&output.stdout);
        let nodes = text.lines().filter(|line| line.starts_with("node "));
        let columns = |line: &str| {
            let mut columns = line.split('\t');
            Some(format!("{} {}", columns.nth(2)?, columns.next_back()?))
        };
        let mut shown: Vec<String> = nodes.filter_map(columns).collect();
        shown.sort();
        shown
    }
}
