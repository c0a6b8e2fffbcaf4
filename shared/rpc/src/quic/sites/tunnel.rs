//! Connections between sites through a [`SiteTunnel`].

use std::pin::Pin;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_world::Clock;
use futures_util::StreamExt as _;
use quinn::{ClientConfig, Connection, ServerConfig, TransportConfig};

use super::{
    HANDSHAKE, REQUESTS_WINDOW, RESPONSES_WINDOW, connection, failed, handshake, server_config,
};
use crate::quic::NodeKey;
use crate::quic::deadline::Deadline;
use crate::quic::tunnel::{self, NOMINAL_ADDRESS, Packets, TunnelEndpoint};
use crate::sites::{SiteServer, SiteTunnel, Unreachable};

/// Returns the endpoint, and the future that moves its packets until the tunnel ends.
fn open(
    mut tunnel: SiteTunnel,
    server: Option<ServerConfig>,
) -> Result<(TunnelEndpoint, impl Future<Output = ()> + Send), Unreachable> {
    let (endpoint, Packets { outgoing, received }) = tunnel::open(server).map_err(failed)?;
    let sending: Pin<Box<dyn Future<Output = _> + Send>> =
        Box::pin(outgoing.map(Ok).forward(tunnel.outgoing));
    let receiving = async move {
        while let Some(packet) = tunnel.incoming.next().await
            && received.send(packet).await.is_ok()
        {}
    };
    let moving = async {
        tokio::select! {
            _ = sending => {}
            () = receiving => {}
        }
    };
    Ok((endpoint, moving))
}

fn transport(calls: u32, receive_window: u32) -> TransportConfig {
    let mut config = super::transport(calls, receive_window);
    tunnel::fit(&mut config);
    config
}

/// Connects to the other end of a tunnel. The tunnel and the connection end together.
pub(super) async fn connect(
    tunnel: SiteTunnel,
    mut config: ClientConfig,
) -> Result<Connection, Unreachable> {
    let (endpoint, moving) = open(tunnel, None)?;
    let mut moving = Box::pin(moving);
    config.transport_config(Arc::new(transport(0, RESPONSES_WINDOW)));
    let connection = tokio::select! {
        connected = handshake(&endpoint.0, config, NOMINAL_ADDRESS) => connected.map_err(failed)?,
        () = &mut moving => return Err(failed("it has closed the WebSocket")),
    };
    tokio::spawn(async move {
        tokio::select! {
            () = moving => {}
            () = endpoint.0.wait_idle() => {}
        }
        drop(endpoint);
    });
    Ok(connection)
}

/// Answers the one connection in a tunnel that another site has opened, until either of them ends.
///
/// # Errors
/// TLS cannot use the key.
#[boxed]
pub async fn serve_tunnel(
    tunnel: SiteTunnel,
    own: &NodeKey,
    server: Arc<dyn SiteServer>,
    clock: Arc<dyn Clock>,
) -> Result<(), Unreachable> {
    let mut config = server_config(own, transport(limits::SITE_CALLS_MAX, REQUESTS_WINDOW))?;
    config
        .max_incoming(1)
        .incoming_buffer_size(REQUESTS_WINDOW.into());
    let (endpoint, moving) = open(tunnel, Some(config))?;
    let serving = async {
        let deadline = Deadline::after(&clock, HANDSHAKE);
        let incoming = deadline.bound(endpoint.0.accept()).await??;
        connection::accept(incoming, server, clock).await
    };
    tokio::select! {
        () = moving => {}
        _ = serving => {}
    }
    Ok(())
}
