//! The calls between the gateways of different sites. Each site has one Ed25519 key, by which the others know it.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use cairn_wire::frame::FrameType;

use crate::quic::{NodeKey, PublicKey};

/// A site that is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteAddress {
    /// Its gateways, as `host:port`. Any of them can answer.
    pub addresses: Vec<String>,
    /// The key that the gateway must prove to have.
    pub key: PublicKey,
}

/// The order in which responses use a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// The chunks of large objects.
    Bulk,
    /// The chunks of small objects.
    Small,
    /// Everything else.
    Urgent,
}

/// The response of a site.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteResponse {
    /// The type of its frames.
    pub kind: FrameType,
    /// The encoded message.
    pub payload: Bytes,
    /// When it is sent.
    pub priority: Priority,
    /// Whether the connection is closed afterwards, because the caller is no member or should ask another gateway.
    pub closes: bool,
}

/// A call got no response. It may have been carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unreachable(pub String);

/// Answers other sites.
#[async_trait]
pub trait SiteServer: Send + Sync {
    /// Answers a caller that has proven to have a key. It need not be a member.
    async fn answer(&self, caller: PublicKey, request: Bytes) -> SiteResponse;
}

/// Connects a gateway with other sites. `own` is the key of its site, and the same in all calls.
#[async_trait]
pub trait SiteNetwork: Debug + Send + Sync {
    /// Sends a request, and returns the type and the payload of the response.
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable>;

    /// Passes requests to `server` for as long as the future is polled. It ends only if the port fails.
    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable;
}
