//! Sends messages to the targets of notifications: webhooks and brokers.

#[cfg(feature = "notify-amqp")]
mod amqp;
#[cfg(feature = "notify-kafka")]
mod kafka;
#[cfg(feature = "notify-nats")]
mod nats;
#[cfg(feature = "notify-redis")]
mod redis;
mod signature;
mod target;
mod webhook;

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use cairn_world::Clock;
use futures_util::future::BoxFuture;

pub use self::target::NotificationTarget;

use self::webhook::Webhook;
use crate::outbound::{self, HttpClient, HttpServer, OutboundError};
use crate::trust::TrustedCertificates;

/// The number of lanes of a target. Each sends one message at a time.
pub const LANES: usize = 16;

/// Sends messages to a target.
pub trait Outlet: Debug + Send + Sync {
    /// Sends a message on a lane, one of [`LANES`]. `object` is what the message is about, as in `photos/a.jpg`. Returns
    /// why the target did not take the message.
    fn send(
        &self,
        lane: usize,
        object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>>;

    /// Forgets a connection on which a message was not answered in time. It may never be answered.
    fn disconnect(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// Creates the outlet of a target. A build without the feature of a broker refuses its URLs.
#[must_use]
pub fn outlet(
    target: &NotificationTarget,
    allows_private: bool,
    clock: &Arc<dyn Clock>,
) -> Box<dyn Outlet> {
    let server = Server {
        target: target.clone(),
        allows_private,
    };
    match target.kind {
        #[cfg(feature = "notify-amqp")]
        target::Kind::Amqp => Box::new(amqp::Amqp::new(server)),
        #[cfg(feature = "notify-kafka")]
        target::Kind::Kafka => Box::new(kafka::Kafka::new(server)),
        #[cfg(feature = "notify-nats")]
        target::Kind::Nats => Box::new(nats::Nats::new(server)),
        #[cfg(feature = "notify-redis")]
        target::Kind::Redis => Box::new(redis::Redis::new(server)),
        _ => Box::new(Webhook::new(server, Arc::clone(clock))),
    }
}

/// The server of a target.
#[derive(Debug)]
struct Server {
    target: NotificationTarget,
    allows_private: bool,
}

impl Server {
    /// Returns a client of a webhook.
    fn http_client(&self) -> HttpClient {
        let server = HttpServer {
            host: self.target.host().to_owned(),
            port: self.target.port(),
            tls: self.target.is_secure.then_some(TrustedCertificates::Public),
        };
        let allows_private = self.allows_private;
        HttpClient::new(server, move |address| {
            outbound::may_reach(address, allows_private)
        })
    }

    #[cfg(feature = "brokers")]
    fn may_reach(&self, address: std::net::IpAddr) -> bool {
        outbound::may_reach(address, self.allows_private)
    }

    /// Connects to a broker.
    #[cfg(any(
        feature = "notify-amqp",
        feature = "notify-kafka",
        feature = "notify-redis"
    ))]
    async fn connect(&self) -> Result<tokio::net::TcpStream, String> {
        let (host, port) = (self.target.host(), self.target.port());
        let connected = outbound::connect(host, port, |address| self.may_reach(address)).await;
        connected.map_err(|why| self.explain(why))
    }

    /// Begins TLS on a connection to a broker.
    #[cfg(any(feature = "notify-amqp", feature = "notify-redis"))]
    async fn secure(
        &self,
        socket: tokio::net::TcpStream,
    ) -> Result<tokio_rustls::client::TlsStream<tokio::net::TcpStream>, String> {
        outbound::secure(self.target.host(), &TrustedCertificates::Public, socket).await
    }

    /// Adds to an error how the server can be reached.
    fn explain(&self, error: OutboundError) -> String {
        let advice = "private addresses need --notify-private-addresses";
        error.advise((!self.allows_private).then_some(advice))
    }
}
