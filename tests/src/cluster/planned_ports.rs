//! Claims the ports that `cairn dev cluster` has chosen.
//!
//! It takes any that are unbound at that moment. These include those of another cluster whose process has not started yet, or is down.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cairn_harness::ports::Claim;

use super::Description;

/// The file that describes the processes before they start.
pub(super) const FILE: &str = "plan.json";

/// Fails if another test has one of the ports.
pub(super) fn claim(plan: &[u8]) -> std::io::Result<Vec<Claim>> {
    let plan: Description = serde_json::from_slice(plan).expect("the plan is complete");
    let of_nodes = plan.nodes.iter().flat_map(|node| &node.argv);
    let words = of_nodes.chain(plan.gateways.iter().flat_map(|gateway| &gateway.argv));
    let addresses = words.filter_map(|word| word.parse::<SocketAddr>().ok());
    let all: BTreeSet<u16> = addresses.map(|address| address.port()).collect();
    all.into_iter().map(Claim::of_port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_with_the_unbound_port_of_another_test_is_refused() {
        let address = format!("127.0.0.1:{}", crate::server::free_port());
        let plan = serde_json::json!({
            "nodes": [{ "id": "", "pid": 0, "dir": "", "voter": true, "argv": ["--listen", address] }],
            "gateways": [],
            "credentials": { "access_key": "", "secret_key": "" },
        });
        assert!(claim(plan.to_string().as_bytes()).is_err());
    }
}
