//! Publishes messages to an exchange of an AMQP 0-9-1 broker such as RabbitMQ.
//!
//! The broker confirms each message. Before that, it returns a message that goes to no queue, which is a failure. As lapin
//! takes a returned message for the next one that is confirmed, each lane has a channel of its own.

mod runtime;

use std::fmt;
use std::sync::{Arc, Mutex as StdMutex};

use bytes::Bytes;
use cairn_world::lock;
use futures_util::future::BoxFuture;
use lapin::options::{BasicPublishOptions, ConfirmSelectOptions};
use lapin::uri::{AMQPAuthority, AMQPQueryString, AMQPScheme, AMQPUri, AMQPUserInfo};
use lapin::{AsyncTcpStream, BasicProperties, Channel, Confirmation, Connection};
use lapin::{ConnectionProperties, Error, ErrorKind};
use tokio::sync::{Mutex, OnceCell};

use self::runtime::{Socket, socket};
use super::target::{EXCHANGE, VHOST};
use super::{LANES, Outlet, Server};

/// The delivery mode of messages that a broker keeps when it is restarted.
const PERSISTENT: u8 = 2;
/// The maximum length of a frame. lapin allocates a multiple of it for each connection, and messages are short.
const FRAME_LEN_MAX: u32 = 8 << 10;

/// An exchange of an AMQP broker. All lanes share a connection.
#[derive(Debug)]
pub(super) struct Amqp {
    server: Server,
    link: Mutex<Option<Arc<Link>>>,
}

/// A connection.
struct Link {
    connection: Connection,
    /// The channel of each lane that was used.
    lanes: [OnceCell<Channel>; LANES],
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Link(..)")
    }
}

impl Amqp {
    pub(super) fn new(server: Server) -> Self {
        Self {
            server,
            link: Mutex::default(),
        }
    }

    async fn publish(&self, lane: usize, message: &[u8]) -> Result<(), String> {
        let link = self.link().await?;
        let target = &self.server.target;
        let exchange = target.parameter(EXCHANGE).unwrap_or_default();
        let confirmed = link.publish(lane, exchange, target.queue(), message).await;
        let refused = match confirmed {
            Ok(Confirmation::Ack(None)) => return Ok(()),
            Ok(Confirmation::Ack(Some(_)) | Confirmation::Nack(Some(_))) => match exchange {
                "" => format!("there is no queue {}", target.queue()),
                _ => format!(
                    "the exchange {exchange} has no queue for the routing key {}",
                    target.queue()
                ),
            },
            Ok(Confirmation::Nack(None)) => "the broker could not store the message".to_owned(),
            Ok(Confirmation::NotRequested) => "the broker confirms no messages".to_owned(),
            Err(error) => explain(&error),
        };
        // The next message opens a new connection.
        self.link.lock().await.take();
        Err(format!("AMQP: {refused}"))
    }

    async fn link(&self) -> Result<Arc<Link>, String> {
        let mut kept = self.link.lock().await;
        if let Some(link) = kept.as_ref() {
            return Ok(Arc::clone(link));
        }
        let uri = self.uri()?;
        let opened = self.server.connect().await?;
        let opened = if self.server.target.is_secure {
            socket(self.server.secure(opened).await?)
        } else {
            socket(opened)
        };
        let connection = connect(uri, opened).await;
        let link = Arc::new(Link {
            connection: connection.map_err(|error| format!("AMQP: {}", explain(&error)))?,
            lanes: Default::default(),
        });
        *kept = Some(Arc::clone(&link));
        Ok(link)
    }

    /// Returns the login and the virtual host for lapin. RabbitMQ has the user `guest` for programs on its machine.
    fn uri(&self) -> Result<AMQPUri, String> {
        let target = &self.server.target;
        let (user, password) = match target.login() {
            Some((Some(user), password)) => (user, password),
            Some((None, _)) => return Err("its credentials are not USER:PASSWORD".to_owned()),
            None => ("guest", "guest"),
        };
        Ok(AMQPUri {
            scheme: AMQPScheme::AMQP,
            authority: AMQPAuthority {
                userinfo: AMQPUserInfo {
                    username: user.to_owned(),
                    password: password.to_owned(),
                },
                host: target.host().to_owned(),
                port: target.port(),
            },
            vhost: target.parameter(VHOST).unwrap_or("/").to_owned(),
            query: AMQPQueryString {
                frame_max: Some(FRAME_LEN_MAX),
                ..AMQPQueryString::default()
            },
        })
    }
}

/// Returns what the broker has answered, or what is wrong with the connection.
fn explain(error: &Error) -> String {
    match error.kind() {
        ErrorKind::ProtocolError(answer) => answer.get_message().to_string(),
        _ => error.to_string(),
    }
}

/// Begins AMQP on a connection.
async fn connect(uri: AMQPUri, socket: Socket) -> Result<Connection, Error> {
    // lapin calls this once, because it does not reconnect unless it is told to.
    let socket = StdMutex::new(Some(socket));
    let connect = async move |_, _| {
        let opened = lock(&socket).take();
        let closed = || Error::from(std::io::Error::from(std::io::ErrorKind::NotConnected));
        opened.map(AsyncTcpStream::Plain).ok_or_else(closed)
    };
    let properties = ConnectionProperties::default().with_connection_name("Cairn".into());
    Connection::connector(uri, runtime::current(), connect, properties).await
}

impl Link {
    /// Publishes a message, and waits until the broker has confirmed or refused it.
    async fn publish(
        &self,
        lane: usize,
        exchange: &str,
        key: &str,
        message: &[u8],
    ) -> Result<Confirmation, Error> {
        let [first, ..] = &self.lanes;
        let lane = self.lanes.get(lane).unwrap_or(first);
        let channel = lane.get_or_try_init(|| self.channel()).await?;
        let options = BasicPublishOptions {
            mandatory: true,
            ..BasicPublishOptions::default()
        };
        let properties = BasicProperties::default()
            .with_content_type("application/json".into())
            .with_delivery_mode(PERSISTENT);
        let published =
            channel.basic_publish(exchange.into(), key.into(), options, message, properties);
        published.await?.await
    }

    async fn channel(&self) -> Result<Channel, Error> {
        let channel = self.connection.create_channel().await?;
        channel
            .confirm_select(ConfirmSelectOptions::default())
            .await?;
        Ok(channel)
    }
}

impl Outlet for Amqp {
    fn send(
        &self,
        lane: usize,
        _object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.publish(lane, &message).await })
    }

    fn disconnect(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.link.lock().await.take()) })
    }
}
