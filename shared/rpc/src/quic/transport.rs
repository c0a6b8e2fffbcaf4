//! The transport settings of QUIC. They were chosen by measurement: 2.2 GB/s and 0.8 ns of CPU time
//! per byte, compared with 1.0 GB/s and 1.9 ns with quinn's defaults. Between processes on one
//! machine, datagrams are ten times as long, which saves another quarter.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quinn::congestion::CubicConfig;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{
    AsyncUdpSocket as _, ClientConfig, ConnectError, Connecting, Connection, ConnectionError,
    Endpoint, EndpointConfig, IdleTimeout, Incoming, MtuDiscoveryConfig, ServerConfig,
    TransportConfig, VarInt,
};

use super::reset::ResetSecret;
use super::resources::TransportLimits;
use super::runtime::YieldingRuntime;
use super::socket::Socket;
use super::stream_credit::CREDIT_MIN;
use super::{tuning, tunnel};

/// A QUIC socket with the settings for each kind of peer.
#[derive(Clone, Debug)]
pub(crate) struct Port {
    pub(crate) quic: Endpoint,
    settings: Settings,
    /// The server configuration for connections from this machine, if the socket accepts
    /// connections.
    local: Option<Arc<ServerConfig>>,
}

/// The settings for peers on this machine and elsewhere. Both ends of a connection choose the same.
#[derive(Clone, Debug)]
struct Settings {
    local: Arc<TransportConfig>,
    remote: Arc<TransportConfig>,
}

impl Settings {
    /// `datagram_max` is the longest datagram that the socket buffers of this machine can handle.
    fn new(datagram_max: u16) -> Self {
        Self {
            local: transport(datagram_max, tuning::CONNECTION_WINDOW),
            remote: transport(tuning::MTU_MAX, tuning::CONNECTION_WINDOW),
        }
    }

    fn towards(&self, peer: SocketAddr) -> &Arc<TransportConfig> {
        if is_local(peer) {
            &self.local
        } else {
            &self.remote
        }
    }
}

impl Port {
    /// Opens a socket on `address`. With a server configuration it also accepts connections. With a
    /// reset secret, peers notice at once when this process is replaced by a new one. This must be
    /// called within a tokio runtime.
    ///
    /// # Errors
    /// The error of the operating system.
    pub(crate) fn open(
        address: SocketAddr,
        serves: Option<Arc<QuicServerConfig>>,
        resets: Option<&ResetSecret>,
    ) -> io::Result<Self> {
        let socket = Arc::new(Socket::bind(address)?);
        let settings = Settings::new(socket.datagram_max);
        let server = |datagram_max| {
            let mut config = ServerConfig::with_crypto(serves.clone()?);
            // The window is enlarged once the peer is known to be a member.
            config.transport_config(transport(datagram_max, tuning::UNTRUSTED_WINDOW));
            Some(config)
        };
        let config = socket.fit(match resets {
            Some(secret) => secret.endpoint(socket.local_addr()?),
            None => EndpointConfig::default(),
        });
        let remote = server(tuning::MTU_MAX);
        let local = server(socket.datagram_max).map(Arc::new);
        let runtime = Arc::new(YieldingRuntime::default());
        let quic = Endpoint::new_with_abstract_socket(config, remote, socket, runtime)?;
        Ok(Self {
            quic,
            settings,
            local,
        })
    }

    /// Starts to connect to the peer with this name.
    pub(crate) fn connect(
        &self,
        crypto: Arc<QuicClientConfig>,
        address: SocketAddr,
        name: &str,
    ) -> Result<Connecting, ConnectError> {
        let mut config = ClientConfig::new(crypto);
        config.transport_config(Arc::clone(self.settings.towards(address)));
        self.quic.connect_with(config, address, name)
    }

    /// Accepts a connection.
    pub(crate) fn take(&self, incoming: Incoming) -> Result<Connecting, ConnectionError> {
        match &self.local {
            Some(config) if is_local(incoming.remote_address()) => {
                incoming.accept_with(Arc::clone(config))
            }
            _ => incoming.accept(),
        }
    }
}

/// Whether the peer is certainly on this machine.
fn is_local(peer: SocketAddr) -> bool {
    peer.ip().to_canonical().is_loopback()
}

/// Enlarges the windows of a connection to those of a member.
pub(crate) fn widen(connection: &Connection, limits: TransportLimits) {
    connection.set_receive_window(VarInt::from_u64(limits.window()).unwrap_or(VarInt::MAX));
    connection.set_send_window(limits.window());
}

/// The settings for a connection through a relay.
pub(super) fn relayed(receive_window: u32) -> Arc<TransportConfig> {
    let mut config = settings(tuning::MTU_MAX, receive_window);
    tunnel::fit(&mut config);
    Arc::new(config)
}

fn transport(datagram_max: u16, receive_window: u32) -> Arc<TransportConfig> {
    Arc::new(settings(datagram_max, receive_window))
}

fn settings(datagram_max: u16, receive_window: u32) -> TransportConfig {
    let mut mtu = MtuDiscoveryConfig::default();
    mtu.upper_bound(datagram_max);
    let idle = u32::try_from(tuning::IDLE_TIMEOUT.as_millis()).unwrap_or(u32::MAX);
    let mut congestion = CubicConfig::default();
    if datagram_max > tuning::MTU_MAX {
        congestion.initial_window(tuning::INITIAL_WINDOW_LOCAL);
    }
    let mut config = TransportConfig::default();
    config
        .mtu_discovery_config(Some(mtu))
        .congestion_controller_factory(Arc::new(congestion))
        // With segmentation offload, quinn puts up to ten datagrams into one buffer, and the kernel
        // splits it. The buffer must not be longer than the longest possible datagram, so this
        // works only with short datagrams.
        .enable_segmentation_offload(datagram_max <= tuning::MTU_MAX)
        .stream_receive_window(VarInt::from_u32(tuning::STREAM_WINDOW))
        .receive_window(VarInt::from_u32(receive_window))
        .send_window(u64::from(tuning::CONNECTION_WINDOW))
        .max_concurrent_bidi_streams(VarInt::from_u32(CREDIT_MIN))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(idle))))
        .keep_alive_interval(Some(tuning::KEEP_ALIVE));
    config
}

#[cfg(test)]
mod tests {
    use super::is_local;

    #[test]
    fn only_a_loopback_address_is_within_the_machine() {
        for (peer, local) in [
            ("127.0.0.1:9", true),
            ("127.3.2.1:9", true),
            ("[::1]:9", true),
            ("[::ffff:127.0.0.1]:9", true),
            ("10.0.0.1:9", false),
            ("[fd00::1]:9", false),
        ] {
            assert_eq!(is_local(peer.parse().unwrap()), local, "{peer}");
        }
    }
}
