//! WebSockets to the S3 ports of other sites. Each binary message is one packet of the sites' own QUIC connection.
//!
//! That connection proves the keys of both sites, so the certificate of the port or of its proxy is not checked.

use std::future::ready;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_rpc::sites::{SiteTunnel, TunnelOpener, Unreachable};
use cairn_world::Entropy as _;
use cairn_world::real::OsEntropy;
use futures_util::{SinkExt as _, StreamExt as _};
use http::header::{CONNECTION, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE, USER_AGENT};
use http::{Request, StatusCode, Uri};
use http_body_util::Full;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};

use crate::outbound::{self, HttpClient, HttpServer};
use crate::trust::TrustedCertificates;

/// The path of the WebSocket.
pub const PATH: &str = "/v1/site/tunnel";
/// The size of the buffer in each direction.
const BUFFER_LEN: usize = 64 << 10;

/// Opens tunnels over HTTP and HTTPS.
#[derive(Debug)]
pub struct WebSocketOpener;

#[boxed]
impl TunnelOpener for WebSocketOpener {
    async fn open(&self, url: &str) -> Result<SiteTunnel, Unreachable> {
        let socket = upgrade(url).await.map_err(Unreachable)?;
        Ok(tunnel(socket, Role::Client).await)
    }
}

async fn upgrade(url: &str) -> Result<Upgraded, String> {
    let uri: Uri = url.parse().map_err(|_| "its URL is not valid")?;
    let is_secure = uri.scheme_str() == Some("https");
    let server = HttpServer {
        host: uri
            .host()
            .unwrap_or_default()
            .trim_matches(['[', ']'])
            .to_owned(),
        port: uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 }),
        tls: is_secure.then_some(TrustedCertificates::Any),
    };
    // Only the operator names sites, and they are often in private networks.
    let client: HttpClient =
        HttpClient::new(server, |address| outbound::may_reach(address, true)).for_upgrades();
    let mut key = [0; 16];
    OsEntropy.fill(&mut key);
    let request = Request::get(PATH)
        .header(USER_AGENT, "Cairn")
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_VERSION, "13")
        .header(SEC_WEBSOCKET_KEY, STANDARD.encode(key))
        .body(Full::default());
    let response = client
        .send(request.map_err(|error| error.to_string())?)
        .await?;
    let status = response.status();
    if status != StatusCode::SWITCHING_PROTOCOLS {
        return Err(format!("it answers {status}; {}", likely_cause(status)));
    }
    let upgraded = hyper::upgrade::on(response).await;
    upgraded.map_err(|error| format!("HTTP failed: {error}"))
}

fn likely_cause(status: StatusCode) -> &'static str {
    match status {
        StatusCode::UPGRADE_REQUIRED => {
            "its proxy must pass on WebSockets, with the headers Upgrade and Connection"
        }
        StatusCode::CONFLICT => "its gateways must run with --sites",
        _ if status.is_server_error() => "no gateway is available there",
        _ => "the URL must lead to the S3 port of a gateway with --sites",
    }
}

/// Makes a tunnel of a connection after the handshake of a WebSocket.
#[boxed]
pub async fn tunnel(socket: Upgraded, role: Role) -> SiteTunnel {
    let message_max = Some(limits::SITE_TUNNEL_MESSAGE_LEN_MAX.into());
    let config = WebSocketConfig::default()
        .read_buffer_size(BUFFER_LEN)
        .write_buffer_size(BUFFER_LEN)
        .max_write_buffer_size(4 * BUFFER_LEN)
        .max_message_size(message_max)
        .max_frame_size(message_max);
    let socket = WebSocketStream::from_raw_socket(TokioIo::new(socket), role, Some(config)).await;
    let (sent, received) = socket.split();
    let outgoing = sent
        .sink_map_err(|error| Unreachable(error.to_string()))
        .with(|packet| ready(Ok(Message::Binary(packet))));
    let incoming = received
        .take_while(|message| ready(message.is_ok()))
        .filter_map(|message| {
            ready(
                message
                    .ok()
                    .filter(Message::is_binary)
                    .map(Message::into_data),
            )
        });
    SiteTunnel {
        outgoing: Box::pin(outgoing),
        incoming: incoming.boxed(),
    }
}
