//! Keeps a copy of a member's directories from displacing the original.
//!
//! The process at the committed address keeps the identity. A start checks the address that it has stored, before it calls any
//! other member. The [`super::Locator`] checks again before each change of the address.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use cairn_dirs::identity::node_dir::NodeDir;
use cairn_dirs::world::World;
use cairn_host::Fatal;
use cairn_model::NodeId;
use cairn_rpc::quic::{Endpoint, Identified};
use cairn_rpc::sockets;
use cairn_world::Clock;

use super::{Members, local_node};

/// Every real change of an address waits this long, because nobody responds at the old address.
const RESPONSE_WITHIN: Duration = Duration::from_secs(2);

/// Refuses the start of a process whose identity is in use at its stored address.
pub(super) async fn refuse_clone(
    node_dir: &NodeDir,
    advertised: &str,
    world: &World,
) -> Result<(), Fatal> {
    let (me, stored) = (node_dir.profile.node, node_dir.members()?);
    let Some(old) = stored
        .nodes
        .iter()
        .find(|row| row.node == me.0)
        .map(|row| row.address.clone())
    else {
        return Ok(());
    };
    // An ordinary restart must not wait. An original on this machine would have the port, so the start would fail anyway.
    if old == advertised && !is_of_other_machine(&old, world.clock.as_ref()).await {
        return Ok(());
    }
    let local = local_node(node_dir, Arc::new(Members::new(me, stored)), None, world)?;
    let endpoint = Endpoint::bind(sockets::ANY_ADDRESS, local, None)
        .map_err(|error| Fatal::new("cannot open a UDP port", error))?;
    if responds_at(&endpoint, me, &old, world.clock.as_ref()).await {
        return Err(refusal(me, &old));
    }
    Ok(())
}

/// Whether an address is known not to belong to an interface of this machine, as with a clone or behind NAT.
async fn is_of_other_machine(address: &str, clock: &dyn Clock) -> bool {
    let is_foreign = |found: SocketAddr| UdpSocket::bind((found.ip().to_canonical(), 0)).is_err();
    let resolved = tokio::net::lookup_host(address);
    tokio::select! {
        biased;
        found = resolved => found.is_ok_and(|mut found| found.all(is_foreign)),
        () = clock.sleep(RESPONSE_WITHIN) => false,
    }
}

pub(super) async fn responds_at(
    endpoint: &Endpoint,
    node: NodeId,
    address: &str,
    clock: &dyn Clock,
) -> bool {
    tokio::select! {
        biased;
        found = endpoint.identify(address) => matches!(found, Ok(Identified::Accepts(other)) if other == node),
        () = clock.sleep(RESPONSE_WITHIN) => false,
    }
}

pub(super) fn refusal(node: NodeId, address: &str) -> Fatal {
    Fatal::new(
        format_args!("node {:016x} is already running at {address}", node.0),
        "these data directories are a copy of that node. To add this machine to the cluster, start it with empty directories",
    )
}
