//! Sends messages to a webhook: a `POST` with JSON for each of them.
//!
//! Any status of 200 to 299 means that the webhook has taken the message. Redirects are not followed.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, USER_AGENT};
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1::SendRequest;
use tokio::sync::Mutex;

use super::{LANES, Outlet, Server};
use crate::outbound;

/// The maximum length of a response body. A connection with a longer one is closed.
const ANSWER_LEN_MAX: usize = 64 << 10;

/// The sending side of a connection.
type Sender = SendRequest<Full<Bytes>>;

/// A webhook.
#[derive(Debug)]
pub(super) struct Webhook {
    server: Server,
    /// The open connection of each lane.
    lanes: [Mutex<Option<Sender>>; LANES],
}

impl Webhook {
    pub(super) fn new(server: Server) -> Self {
        Self {
            server,
            lanes: Default::default(),
        }
    }

    async fn post(&self, lane: usize, message: Bytes) -> Result<(), String> {
        let lane = self.lanes.get(lane % LANES);
        let mut kept = lane.ok_or("there is no such lane")?.lock().await;
        // The webhook may have closed the connection in the meantime. Then a new one is opened.
        if let Some(mut sender) = kept.take()
            && sender.ready().await.is_ok()
            && let Ok((status, is_usable)) = self.exchange(&mut sender, message.clone()).await
        {
            *kept = is_usable.then_some(sender);
            return check(status);
        }
        let mut sender = self.open().await?;
        let exchanged = self.exchange(&mut sender, message).await;
        let (status, is_usable) = exchanged.map_err(|error| format!("HTTP failed: {error}"))?;
        *kept = is_usable.then_some(sender);
        check(status)
    }

    async fn open(&self) -> Result<Sender, String> {
        let socket = self.server.connect().await?;
        if self.server.target.is_secure {
            outbound::begin_http(self.server.secure(socket).await?).await
        } else {
            outbound::begin_http(socket).await
        }
    }

    /// Sends a message. Returns the status of the response, and whether the connection can be used again.
    async fn exchange(
        &self,
        sender: &mut Sender,
        message: Bytes,
    ) -> Result<(StatusCode, bool), String> {
        let target = &self.server.target;
        let authority = outbound::authority(target.host(), target.port(), target.is_secure);
        let mut request = Request::post(&target.path)
            .header(HOST, authority)
            .header(USER_AGENT, "Cairn")
            .header(CONTENT_TYPE, "application/json");
        if let Some(credentials) = target.credentials() {
            request = request.header(AUTHORIZATION, authorization(credentials)?);
        }
        let request = request.body(Full::new(message));
        let request = request.map_err(|error| error.to_string())?;
        let response = sender.send_request(request).await;
        let response = response.map_err(|error| error.to_string())?;
        let status = response.status();
        let body = Limited::new(response.into_body(), ANSWER_LEN_MAX);
        Ok((status, body.collect().await.is_ok()))
    }
}

impl Outlet for Webhook {
    fn send(
        &self,
        lane: usize,
        _object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.post(lane, message))
    }
}

fn authorization(credentials: &str) -> Result<HeaderValue, String> {
    let value = if credentials.contains(' ') {
        credentials.to_owned()
    } else {
        format!("Bearer {credentials}")
    };
    let value = HeaderValue::try_from(value);
    let mut value = value.map_err(|_| "its credentials have characters that no header can have")?;
    value.set_sensitive(true);
    Ok(value)
}

fn check(status: StatusCode) -> Result<(), String> {
    match status {
        _ if status.is_success() => Ok(()),
        _ if status.is_redirection() => Err(format!(
            "it answered with the status {}, and redirects are not followed",
            status.as_u16()
        )),
        _ => Err(format!("it answered with the status {}", status.as_u16())),
    }
}
