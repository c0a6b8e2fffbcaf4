//! Appends messages to a list of a Redis server, from which workers take them with `BLPOP`.

use ::redis::aio::MultiplexedConnection;
use ::redis::{AsyncConnectionConfig, RedisConnectionInfo, RedisError};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;

use super::{Outlet, Server};

/// A list of a Redis server. All lanes share a connection.
#[derive(Debug)]
pub(super) struct Redis {
    server: Server,
    connection: Mutex<Option<MultiplexedConnection>>,
}

impl Redis {
    pub(super) fn new(server: Server) -> Self {
        Self {
            server,
            connection: Mutex::default(),
        }
    }

    async fn push(&self, message: Bytes) -> Result<(), String> {
        let mut connection = self.connection().await?;
        let mut command = ::redis::cmd("RPUSH");
        command
            .arg(self.server.target.queue())
            .arg(message.as_ref());
        let pushed: Result<u64, RedisError> = command.query_async(&mut connection).await;
        if let Err(error) = pushed {
            // The next message opens a new connection.
            self.connection.lock().await.take();
            return Err(format!("Redis: {error}"));
        }
        Ok(())
    }

    async fn connection(&self) -> Result<MultiplexedConnection, String> {
        let mut kept = self.connection.lock().await;
        if let Some(connection) = kept.as_ref() {
            return Ok(connection.clone());
        }
        let socket = self.server.connect().await?;
        let connection = if self.server.target.is_secure {
            self.begin(self.server.secure(socket).await?).await
        } else {
            self.begin(socket).await
        };
        let connection = connection.map_err(|error| format!("Redis: {error}"))?;
        *kept = Some(connection.clone());
        Ok(connection)
    }

    async fn begin<S>(&self, socket: S) -> Result<MultiplexedConnection, RedisError>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let mut info = RedisConnectionInfo::default();
        if let Some((user, password)) = self.server.target.login() {
            info = info.set_password(password);
            if let Some(user) = user {
                info = info.set_username(user);
            }
        }
        // The caller limits the time.
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(None)
            .set_response_timeout(None);
        let begun = MultiplexedConnection::new_with_config(&info, socket, config).await;
        let (connection, driver) = begun?;
        tokio::spawn(driver);
        Ok(connection)
    }
}

impl Outlet for Redis {
    fn send(
        &self,
        _lane: usize,
        _object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.push(message))
    }

    fn disconnect(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.connection.lock().await.take()) })
    }
}
