//! The targets as the applications behind them see them: each inbox returns the messages that have arrived.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_nats::jetstream;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::tools::must_run;
use cairn_world::lock;
use lapin::options::{BasicGetOptions, QueueDeclareOptions};
use lapin::types::FieldTable;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use tokio::runtime::Runtime;

use super::programs::Certificate;

/// How long one attempt to connect may take before the next one begins.
const ANSWER: Duration = Duration::from_secs(5);

/// What an application receives.
pub(super) trait Inbox {
    /// Returns the messages that have arrived since the last call, in their order.
    fn take(&mut self) -> Vec<String>;
}

/// A webhook with HTTPS.
pub(super) struct Webhook {
    pub(super) address: SocketAddr,
    taken: Arc<Mutex<Vec<String>>>,
}

impl Webhook {
    pub(super) fn open(certificate: &Certificate) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let chain = CertificateDer::from_pem_file(&certificate.certificate);
        let key = PrivateKeyDer::from_pem_file(&certificate.key).expect("the key is valid");
        let crypto = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(crypto)
            .with_safe_default_protocol_versions()
            .expect("the versions are supported")
            .with_no_client_auth()
            .with_single_cert(vec![chain.expect("the certificate is valid")], key);
        let config = Arc::new(config.expect("the certificate is valid"));
        let taken: Arc<Mutex<Vec<String>>> = Arc::default();
        let shared = Arc::clone(&taken);
        // The threads end with the process of the test.
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let (config, taken) = (Arc::clone(&config), Arc::clone(&shared));
                std::thread::spawn(move || serve(socket, config, &taken));
            }
        });
        Self { address, taken }
    }
}

/// Answers the requests on a connection until it ends.
fn serve(socket: TcpStream, config: Arc<ServerConfig>, taken: &Mutex<Vec<String>>) -> Option<()> {
    let connection = ServerConnection::new(config).ok()?;
    let mut stream = BufReader::new(StreamOwned::new(connection, socket));
    loop {
        let mut length = 0;
        loop {
            let mut line = String::new();
            if stream.read_line(&mut line).ok()? == 0 {
                return None;
            }
            if let Some(value) = line.strip_prefix("content-length: ") {
                length = value.trim().parse().ok()?;
            }
            if line == "\r\n" {
                break;
            }
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).ok()?;
        let message = String::from_utf8(body).ok()?;
        let mut all = lock(taken);
        all.push(message);
        drop(all);
        let answer = b"HTTP/1.1 204 No Content\r\n\r\n";
        stream.get_mut().write_all(answer).ok()?;
    }
}

impl Inbox for Webhook {
    fn take(&mut self) -> Vec<String> {
        std::mem::take(&mut *lock(&self.taken))
    }
}

/// A list of a Redis server.
pub(super) struct List {
    pub(super) port: u16,
}

impl Inbox for List {
    fn take(&mut self) -> Vec<String> {
        let mut command = Command::new("/usr/bin/redis-cli");
        command.env("REDISCLI_AUTH", "secret");
        command.args(["-p", &self.port.to_string(), "LPOP", "events", "1000"]);
        let printed = must_run(&mut command);
        let lines = printed.lines().filter(|line| !line.is_empty());
        lines.map(str::to_owned).collect()
    }
}

/// A stream of a NATS server.
pub(super) struct Stream {
    runtime: Runtime,
    stream: jetstream::stream::Stream,
    taken: u64,
}

impl Stream {
    /// Creates the stream as soon as the server answers.
    pub(super) fn create(port: u16) -> Self {
        let runtime = Runtime::new().expect("the runtime starts");
        let stream = eventually("NATS has a stream", HANG_LIMIT, || {
            runtime.block_on(async {
                let login = async_nats::ConnectOptions::new();
                let login = login.user_and_password("cairn".to_owned(), "secret".to_owned());
                let client = login.connect(format!("127.0.0.1:{port}")).await;
                let config = jetstream::stream::Config {
                    name: "events".to_owned(),
                    ..jetstream::stream::Config::default()
                };
                let context = jetstream::new(client.map_err(|why| why.to_string())?);
                let created = context.create_stream(config).await;
                created.map_err(|why| why.to_string())
            })
        });
        Self {
            runtime,
            stream,
            taken: 0,
        }
    }
}

impl Inbox for Stream {
    fn take(&mut self) -> Vec<String> {
        let (stream, taken) = (&mut self.stream, &mut self.taken);
        self.runtime.block_on(async {
            let info = stream.info().await.expect("the stream exists");
            let last = info.state.last_sequence;
            let mut messages = Vec::new();
            while *taken < last {
                *taken += 1;
                let message = stream.get_raw_message(*taken).await;
                let payload = message.expect("the message is stored").payload;
                messages.push(String::from_utf8_lossy(&payload).into_owned());
            }
            messages
        })
    }
}

/// A queue of RabbitMQ.
pub(super) struct Queue {
    runtime: Runtime,
    channel: lapin::Channel,
}

impl Queue {
    /// Connects as soon as the broker answers. The queue does not exist yet.
    pub(super) fn connect(port: u16) -> Self {
        let runtime = Runtime::new().expect("the runtime starts");
        let channel = eventually("RabbitMQ answers", HANG_LIMIT, || {
            let connecting = async {
                let url = format!("amqp://127.0.0.1:{port}/%2f");
                let properties = lapin::ConnectionProperties::default();
                let connection = lapin::Connection::connect(&url, properties).await;
                let connection = connection.map_err(|why| why.to_string())?;
                let channel = connection.create_channel().await;
                channel.map_err(|why| why.to_string())
            };
            // A broker that is starting can accept a connection and never answer on it.
            let limited = async { tokio::time::timeout(ANSWER, connecting).await };
            let answered = runtime.block_on(limited);
            answered.map_err(|why| why.to_string())?
        });
        Self { runtime, channel }
    }

    pub(super) fn declare(&self) {
        let options = QueueDeclareOptions::default();
        let queue = self
            .channel
            .queue_declare("events".into(), options, FieldTable::default());
        self.runtime.block_on(queue).expect("the queue is declared");
    }
}

impl Inbox for Queue {
    fn take(&mut self) -> Vec<String> {
        let channel = &self.channel;
        self.runtime.block_on(async {
            let mut messages = Vec::new();
            loop {
                let options = BasicGetOptions { no_ack: true };
                let got = channel.basic_get("events".into(), options).await;
                let Some(message) = got.expect("the queue exists") else {
                    return messages;
                };
                messages.push(String::from_utf8_lossy(&message.delivery.data).into_owned());
            }
        })
    }
}
