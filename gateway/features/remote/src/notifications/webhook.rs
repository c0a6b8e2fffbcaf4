//! Sends messages to a webhook: a `POST` with JSON for each of them.
//!
//! Any status of 200 to 299 means that the webhook has taken the message. Redirects are not followed.

use std::sync::Arc;

use bytes::Bytes;
use cairn_world::Clock;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, USER_AGENT};
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};

use super::{Outlet, Server, signature};
use crate::outbound::HttpClient;

/// The maximum length of a response body. A connection with a longer one is closed.
const ANSWER_LEN_MAX: usize = 64 << 10;

/// A webhook.
#[derive(Debug)]
pub(super) struct Webhook {
    server: Server,
    client: HttpClient,
    clock: Arc<dyn Clock>,
}

impl Webhook {
    pub(super) fn new(server: Server, clock: Arc<dyn Clock>) -> Self {
        Self {
            client: server.http_client(),
            server,
            clock,
        }
    }

    async fn post(&self, message: Bytes) -> Result<(), String> {
        let sent = self
            .client
            .send_repeatable(|| self.request(message.clone()));
        let response = sent.await.map_err(|why| self.server.explain(why))?;
        let status = response.status();
        // Only a connection whose response was read can be used again.
        let body = Limited::new(response.into_body(), ANSWER_LEN_MAX);
        if let Err(error) = body.collect().await {
            tracing::debug!(%error, "the response of a webhook was not read to its end");
        }
        check(status)
    }

    fn request(&self, message: Bytes) -> Result<Request<Full<Bytes>>, String> {
        let target = &self.server.target;
        let mut request = Request::post(&target.path)
            .header(USER_AGENT, "Cairn")
            .header(CONTENT_TYPE, "application/json");
        if let Some(credentials) = target.credentials() {
            request = request.header(AUTHORIZATION, authorization(credentials)?);
        }
        if !target.signing_secrets.is_empty() {
            let now_secs = self.clock.wall() / 1_000;
            for (name, value) in signature::headers(&target.signing_secrets, &message, now_secs) {
                request = request.header(name, value);
            }
        }
        let request = request.body(Full::new(message));
        request.map_err(|error| error.to_string())
    }
}

impl Outlet for Webhook {
    fn send(
        &self,
        _lane: usize,
        _object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.post(message))
    }
}

fn authorization(credentials: &str) -> Result<HeaderValue, String> {
    let value = if credentials.contains(' ') {
        credentials.to_owned()
    } else {
        format!("Bearer {credentials}")
    };
    let value = HeaderValue::from_bytes(value.as_bytes());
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
