//! Calls between processes over QUIC, and over TCP if they move the cells of shards.
//!
//! ```text
//!   ShardClient   MetadataClient       implement the traits of this crate      ShardHandler   MetadataHandler
//!        └──── RemotePeer ────┘                                                      └── Dispatcher ──┘
//!    connect, back off, open a stream                                        check role and limits, select a handler
//!              └── frames ── TLS 1.3, certificates on both sides, HELLO ── frames ──┘
//!                                       Endpoint: one UDP socket
//! ```
//!
//! Each process has an [`Identity`]: its node id, cluster id and roles, in a certificate for its
//! Ed25519 key. A [`Membership`] lists the keys that belong to the cluster. A connection begins
//! with HELLO. Then every call has a stream and a deadline of its own. If it fails, its
//! [`CallError`] tells the caller whether the peer was not reached, refused the call, or may have
//! executed it. If a member of a [`Pool`] cannot be reached directly, a third member relays the connection.
//!
//! `docs/internals/formats/wire.md` describes the format, and `docs/internals/dependencies.md` the choice of
//! libraries.

mod announce;
mod connector;
mod deadline;
mod dispatch;
mod echo;
mod endpoint;
mod error;
mod frames;
mod heartbeat;
mod hello;
pub mod identity;
pub mod join;
mod metadata;
mod not_accepted;
mod paths;
mod peer;
mod pool;
mod relay;
mod reset;
mod resources;
mod roles;
mod runtime;
mod shards;
mod sites;
mod socket;
mod stream_credit;
mod streams;
mod tcp;
#[cfg(test)]
mod tests;
mod tls;
mod transport;
mod tuning;
mod tunnel;

pub use announce::{AddressSink, Identified};
pub use dispatch::{Abort, Dispatcher, Handler, ServerCall};
pub use endpoint::{Endpoint, LocalNode};
pub use error::{CallError, Refusal, StreamError};
pub use heartbeat::{HeartbeatHandler, HeartbeatSink};
pub use hello::{Agreed, Versions};
pub use identity::{Certificate, ClusterCa, ClusterId, Membership, NodeKey, Peer, PinnedMembers};
pub use identity::{IdentityError, PublicKey, Role, Roles};
pub use metadata::{MetadataClient, MetadataHandler, OlderGateways};
pub use paths::BrokenLink;
pub use peer::RemotePeer;
pub use pool::{Connections, Pool};
pub use resources::{Resources, TransportLimits};
pub use shards::{ShardClient, ShardHandler};
pub use sites::{SitePort, serve_tunnel};
pub use tcp::TcpPort;
pub use tls::Identity;
