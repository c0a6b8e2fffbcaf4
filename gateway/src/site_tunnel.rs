//! `GET /v1/site/tunnel`: the WebSocket through which other sites reach a gateway on its S3 port.
//!
//! The request has no signature. The caller proves its key inside the tunnel, as it does on the UDP port.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use cairn_remote::site_tunnels;
use cairn_requests::json::JsonError;
use cairn_s3::{Code, S3Error};
use http::{Request, Response, StatusCode};
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::state::AppState;
use crate::websocket::WebSocketUpgrade;

/// How often a tunnel checks whether the gateway stops.
const CHECK_EVERY: Duration = Duration::from_millis(500);

pub(crate) async fn open(
    State(gateway): State<Arc<AppState>>,
    mut request: Request<Body>,
) -> Result<Response<Body>, JsonError> {
    let upgrade = WebSocketUpgrade::of(&mut request)?;
    if !gateway.settings.answers_sites {
        let why = "this gateway answers no sites on its S3 port; start it with --sites";
        return Err(JsonError::new(
            StatusCode::CONFLICT,
            "InvalidSiteState",
            why,
        ));
    }
    let views = &gateway.service.path.views;
    views.require_released("talks to no other site").await?;
    let Ok(place) = Arc::clone(&gateway.site_tunnels).try_acquire_owned() else {
        let why = "This gateway has too many connections of other sites.";
        return Err(S3Error::because(Code::ServiceUnavailable, why).into());
    };
    Ok(upgrade.accept(|socket| async move {
        let tunnel = site_tunnels::tunnel(socket, Role::Server).await;
        tokio::select! {
            () = gateway.exchange.serve_tunnel(tunnel) => {}
            () = until_stopping(&gateway) => {}
        }
        drop(place);
    }))
}

/// A tunnel does not end by itself, and the gateway waits for all connections before it stops.
async fn until_stopping(gateway: &AppState) {
    while !gateway.is_stopping.load(Ordering::Relaxed) {
        gateway.clock.sleep(CHECK_EVERY).await;
    }
}
