//! Produces messages to a topic of a Kafka cluster, with librdkafka.
//!
//! All in-sync replicas confirm a message. Its key is the path of the object, so the events of an object are in one
//! partition, in their order.

use std::fmt;
use std::sync::{Arc, Mutex as StdMutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_world::lock;
use futures_util::future::BoxFuture;
use rdkafka::client::ClientContext;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::metadata::Metadata;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use super::{Outlet, Server};
use crate::{outbound, tuning};

/// The maximum time for a message. It ends before that of the caller, which does not know the reason.
const PATIENCE: Duration = tuning::NOTIFY_PATIENCE.saturating_sub(Duration::from_secs(2));
/// The maximum time for the description of a topic.
const ANSWER_PATIENCE: Duration = Duration::from_secs(4);
/// How often a cluster is asked for a topic.
const TOPIC_TRIES: u32 = 3;
/// The pause between two of these questions.
const TOPIC_PAUSE: Duration = Duration::from_millis(500);

/// A topic of a Kafka cluster. All lanes share a producer.
#[derive(Debug)]
pub(super) struct Kafka {
    server: Server,
    producer: Mutex<Option<Producer>>,
}

struct Producer {
    inner: FutureProducer<Troubles>,
    troubles: Troubles,
}

impl fmt::Debug for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Producer(..)")
    }
}

/// Why a connection failed last. Only the log of librdkafka has such reasons, for example that a login was refused.
#[derive(Clone, Debug, Default)]
struct Troubles(Arc<StdMutex<String>>);

impl ClientContext for Troubles {
    fn log(&self, _level: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(facility, message, "librdkafka");
        if facility == "FAIL" {
            // The name of a thread comes first.
            let (_, reason) = message.split_once("]: ").unwrap_or(("", message));
            reason.clone_into(&mut lock(&self.0));
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        tracing::debug!(%error, reason, "librdkafka");
    }
}

impl Troubles {
    /// Adds the last trouble to an error.
    fn explain(&self, error: &KafkaError) -> String {
        let last = lock(&self.0);
        let error = match error.rdkafka_error_code() {
            Some(code) => code.to_string(),
            None => error.to_string(),
        };
        if last.is_empty() {
            format!("Kafka: {error}")
        } else {
            format!("Kafka: {error}: {last}")
        }
    }
}

impl Kafka {
    pub(super) fn new(server: Server) -> Self {
        Self {
            server,
            producer: Mutex::default(),
        }
    }

    async fn produce(&self, object: &str, message: &[u8]) -> Result<(), String> {
        let (delivery, troubles) = {
            let mut kept = self.producer.lock().await;
            let producer = match kept.take() {
                Some(producer) => producer,
                None => self.open().await?,
            };
            let producer = kept.insert(producer);
            let record = FutureRecord::to(self.server.target.queue());
            let sent = producer
                .inner
                .send_result(record.key(object).payload(message));
            let delivery = sent.map_err(|(error, _)| producer.troubles.explain(&error))?;
            (delivery, producer.troubles.clone())
        };
        let refused = match delivery.await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err((error, _))) => troubles.explain(&error),
            Err(_) => "Kafka: the connection was closed because another message failed".to_owned(),
        };
        // The next message gets a new producer, which looks up the host again.
        self.close().await;
        Err(refused)
    }

    /// Creates a producer, and checks that the cluster can be used.
    async fn open(&self) -> Result<Producer, String> {
        // librdkafka does not report that a server refuses connections. It tries again until its time is over.
        let socket = self.server.connect().await?;
        let address = socket.peer_addr().map_err(|error| error.to_string())?;
        drop(socket);
        let troubles = Troubles::default();
        let config = self.config(&address.to_string())?;
        let created = config.create_with_context(troubles.clone());
        let inner: FutureProducer<Troubles> = created.map_err(|error| format!("Kafka: {error}"))?;
        let producer = Producer { inner, troubles };
        let topic = self.server.target.queue().to_owned();
        let described = spawn_blocking(move || {
            let brokers = producer.describe(&topic)?;
            Ok::<_, String>((producer, brokers))
        });
        let (producer, brokers) = described.await.map_err(|error| error.to_string())??;
        match self.check(&brokers).await {
            Ok(()) => Ok(producer),
            Err(why) => {
                discard(producer);
                Err(why)
            }
        }
    }

    /// Checks that the brokers have addresses that a target may have.
    async fn check(&self, brokers: &[(String, u16)]) -> Result<(), String> {
        for (host, port) in brokers {
            let found = outbound::find(host, *port, |address| self.server.may_reach(address)).await;
            found.map_err(|why| {
                let why = self.server.explain(why);
                format!("Kafka: the cluster names the broker {host}:{port}: {why}")
            })?;
        }
        Ok(())
    }

    fn config(&self, address: &str) -> Result<ClientConfig, String> {
        let mut config = ClientConfig::new();
        config
            .set_log_level(RDKafkaLogLevel::Info)
            .set("bootstrap.servers", address)
            .set("client.id", "cairn")
            .set("acks", "all")
            .set("enable.idempotence", "true")
            .set("linger.ms", "0")
            // The partitions are those that the clients in Java choose.
            .set("partitioner", "murmur2_random")
            .set("message.timeout.ms", PATIENCE.as_millis().to_string());
        match self.server.target.login() {
            Some((Some(user), password)) => {
                config
                    .set("security.protocol", "sasl_plaintext")
                    .set("sasl.mechanism", "PLAIN")
                    .set("sasl.username", user)
                    .set("sasl.password", password);
            }
            Some((None, _)) => return Err("its credentials are not USER:PASSWORD".to_owned()),
            None => {}
        }
        Ok(config)
    }

    /// Ends the producer. Its messages fail if they are not confirmed yet.
    async fn close(&self) {
        if let Some(producer) = self.producer.lock().await.take() {
            discard(producer);
        }
    }
}

/// Ends a producer without waiting for its threads.
fn discard(producer: Producer) {
    drop(spawn_blocking(move || drop(producer)));
}

impl Producer {
    /// Returns the brokers that the cluster names. A topic that the cluster creates by itself exists a moment after the
    /// first question.
    fn describe(&self, topic: &str) -> Result<Vec<(String, u16)>, String> {
        let mut refused = String::new();
        for _ in 0..TOPIC_TRIES {
            let asked = self.inner.client();
            let answer = asked.fetch_metadata(Some(topic), ANSWER_PATIENCE);
            let metadata = answer.map_err(|error| self.troubles.explain(&error))?;
            match trouble_with_topic(&metadata) {
                None => return Ok(brokers(&metadata)),
                Some(why) => refused = format!("Kafka: the topic {topic}: {why}"),
            }
            std::thread::sleep(TOPIC_PAUSE);
        }
        Err(refused)
    }
}

fn trouble_with_topic(metadata: &Metadata) -> Option<RDKafkaErrorCode> {
    let mut topics = metadata.topics().iter();
    topics.find_map(|topic| topic.error().map(RDKafkaErrorCode::from))
}

fn brokers(metadata: &Metadata) -> Vec<(String, u16)> {
    let brokers = metadata.brokers().iter();
    let address = |port| u16::try_from(port).unwrap_or_default();
    brokers
        .map(|broker| (broker.host().to_owned(), address(broker.port())))
        .collect()
}

impl Outlet for Kafka {
    fn send(
        &self,
        _lane: usize,
        object: String,
        message: Bytes,
    ) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.produce(&object, &message).await })
    }

    fn disconnect(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.close())
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;
    use rdkafka::types::RDKafkaRespErr;

    use super::super::NotificationTarget;
    use super::*;

    fn topic(address: &str, allows_private: bool) -> Kafka {
        let target = NotificationTarget::parse(&format!("a=kafka://{address}/events"));
        Kafka::new(Server {
            target: target.unwrap(),
            allows_private,
        })
    }

    #[tokio::test]
    async fn a_cluster_that_cannot_take_messages_is_refused_with_the_reason() {
        let cluster = MockCluster::new(1).unwrap();
        let address = cluster.bootstrap_servers();
        let kafka = topic(&address, true);
        kafka.produce("bucket/key", b"message").await.unwrap();
        kafka.close().await;
        let unknown = RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
        cluster.topic_error("events", unknown).unwrap();
        let refused = kafka.produce("bucket/key", b"message").await.unwrap_err();
        assert!(refused.contains("the topic events"), "{refused}");
        let refused = topic(&address, false).produce("bucket/key", b"").await;
        let refused = refused.unwrap_err();
        assert!(refused.contains("--notify-private-addresses"), "{refused}");
    }
}
