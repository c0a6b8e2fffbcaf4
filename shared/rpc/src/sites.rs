//! The calls between the gateways of different sites. Each site has one Ed25519 key, by which the others know it.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_wire::frame::FrameType;
use futures_util::Sink;
use futures_util::stream::BoxStream;

use crate::quic::{NodeKey, PublicKey};

/// Returns whether the address of a site is the URL of an S3 port, and not a UDP port.
#[must_use]
pub fn is_url(address: &str) -> bool {
    address.contains("://")
}

/// A site that is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteAddress {
    /// Its gateways, as `host:port` for UDP or as the URL of an S3 port. Any of them can answer.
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
#[boxed]
pub trait SiteServer: Send + Sync {
    /// Answers a caller that has proven to have a key. It need not be a member.
    async fn answer(&self, caller: SiteCaller, request: Bytes) -> SiteResponse;

    /// Notes that a caller has expected another site at this address.
    fn note_call_for_other_site(&self) {}
}

/// The sender of a request.
#[derive(Clone, Debug)]
pub struct SiteCaller {
    /// The key that it has proven to have.
    pub key: PublicKey,
    /// The connection of the request. The caller answers on it only if it has used [`SiteNetwork::dial`].
    pub connection: Arc<dyn SiteConnection>,
}

/// One end of a connection between two gateways.
#[boxed]
pub trait SiteConnection: Debug + Send + Sync {
    /// Sends a request to the other end, and returns the type and the payload of the response.
    async fn call(&self, request: Bytes) -> Result<(FrameType, Bytes), Unreachable>;

    /// Returns false once the connection is known to have ended.
    fn is_open(&self) -> bool;
}

/// Carries the packets of one connection where UDP cannot. They are encrypted, so the tunnel need not be trusted.
pub struct SiteTunnel {
    /// The packets for the other end.
    pub outgoing: Pin<Box<dyn Sink<Bytes, Error = Unreachable> + Send>>,
    /// The packets of the other end.
    pub incoming: BoxStream<'static, Bytes>,
}

/// Opens tunnels to the S3 ports of other sites.
#[boxed]
pub trait TunnelOpener: Debug + Send + Sync {
    /// Opens a tunnel to a gateway behind this URL.
    async fn open(&self, url: &str) -> Result<SiteTunnel, Unreachable>;
}

/// Connects a gateway with other sites. `own` is the key of its site, and the same in all calls.
#[boxed]
pub trait SiteNetwork: Debug + Send + Sync {
    /// Sends a request, and returns the type and the payload of the response.
    async fn call(
        &self,
        own: &NodeKey,
        to: &SiteAddress,
        request: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable>;

    /// Opens a further connection, on which `server` answers the other end. It is closed when the result is dropped.
    /// Without a key, the other end can have any.
    async fn dial(
        &self,
        own: &NodeKey,
        address: &str,
        key: Option<PublicKey>,
        server: Arc<dyn SiteServer>,
    ) -> Result<Box<dyn SiteConnection>, Unreachable>;

    /// Passes requests to `server` for as long as the future is polled. It ends only if the port fails.
    async fn serve(&self, own: &NodeKey, server: Arc<dyn SiteServer>) -> Unreachable;
}
