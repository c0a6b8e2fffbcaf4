//! Tests with real QUIC connections on loopback.

mod admission;
mod bounds;
mod builds;
mod calls;
mod garbage;
mod join;
mod links;
mod metadata;
mod older_gateways;
mod pool;
mod rebuild;
mod restarts;
pub(super) mod rig;
mod shards;
mod store;
mod tcp;
