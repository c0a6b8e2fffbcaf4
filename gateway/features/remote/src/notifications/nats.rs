//! Publishes messages to a subject of a NATS server. A stream must have the subject: only a stream confirms that it has
//! stored a message.

use async_nats::ConnectOptions;
use async_nats::jetstream::{self, Context};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;

use super::{Outlet, Server};
use crate::outbound;

/// A subject of a NATS server. All lanes share a connection.
#[derive(Debug)]
pub(super) struct Nats {
    server: Server,
    stream: Mutex<Option<Context>>,
}

impl Nats {
    pub(super) fn new(server: Server) -> Self {
        Self {
            server,
            stream: Mutex::default(),
        }
    }

    async fn publish(&self, message: Bytes) -> Result<(), String> {
        let stream = self.stream().await?;
        let subject = self.server.target.queue().to_owned();
        let stored = async { stream.publish(subject, message).await?.await };
        if let Err(error) = stored.await {
            // The next message opens a new connection, perhaps to another address.
            self.stream.lock().await.take();
            return Err(format!("NATS: {error}"));
        }
        Ok(())
    }

    async fn stream(&self) -> Result<Context, String> {
        let mut kept = self.stream.lock().await;
        if let Some(stream) = kept.as_ref() {
            return Ok(stream.clone());
        }
        let target = &self.server.target;
        let may_reach = |address| self.server.may_reach(address);
        let found = outbound::find(target.host(), target.port(), may_reach).await;
        let found = found.map_err(|why| self.server.explain(why))?;
        // The library gets an address that was checked, and must not connect to others that the server names.
        let addresses: Vec<String> = found.iter().map(|one| format!("nats://{one}")).collect();
        let mut options = ConnectOptions::new()
            .name("Cairn")
            .ignore_discovered_servers();
        options = match target.login() {
            Some((Some(user), password)) => {
                options.user_and_password(user.to_owned(), password.to_owned())
            }
            Some((None, token)) => options.token(token.to_owned()),
            None => options,
        };
        let client = options.connect(addresses).await;
        let client = client.map_err(|error| format!("NATS: {error}"))?;
        let stream = jetstream::new(client);
        *kept = Some(stream.clone());
        Ok(stream)
    }
}

impl Outlet for Nats {
    fn send(
        &self,
        _lane: usize,
        _object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.publish(message))
    }
}
