//! Events to the Kafka cluster that librdkafka simulates. Only the long run compiles this library.

use std::time::Duration;

use cairn_tests::server::Site;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};

use super::inboxes::Inbox;
use super::{Received, Target, add_targets, delete, write};

#[test]
#[ignore = "long: needs the build with Kafka"]
fn a_topic_gets_all_events_in_order() {
    let mut site = Site::new(1);
    let mut topic = Topic::create();
    let targets = [Target {
        name: "topic",
        kind: "kafka",
        url: format!("kafka://{}/events", topic.address),
    }];
    add_targets(&mut site, &targets);

    let mut server = site.start();
    targets[0].connect(&server, &[]);
    write(&server.client, &targets, 1);
    let put = "ObjectCreated:Put";
    let mut received = Received::default();
    received.wait_for(&mut topic, &[(put, 1)]);

    write(&server.client, &targets, 2);
    server.kill_nine_now();
    let server = site.start();
    write(&server.client, &targets, 3);
    delete(&server.client, &targets);
    let all = [(put, 1), (put, 2), (put, 3), ("ObjectRemoved:Delete", 0)];
    received.wait_for(&mut topic, &all);
    server.stop();
}

/// A topic of a Kafka cluster that librdkafka simulates.
struct Topic {
    address: String,
    consumer: BaseConsumer,
    _cluster: MockCluster<'static, DefaultProducerContext>,
}

impl Topic {
    fn create() -> Self {
        const PARTITIONS: i32 = 4;
        let cluster = MockCluster::new(1).expect("the cluster starts");
        let address = cluster.bootstrap_servers();
        let created = cluster.create_topic("events", PARTITIONS, 1);
        created.expect("the topic is created");
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &address);
        config.set("group.id", "test");
        let consumer: BaseConsumer = config.create().expect("the consumer starts");
        let mut all = TopicPartitionList::new();
        for partition in 0..PARTITIONS {
            let added = all.add_partition_offset("events", partition, Offset::Beginning);
            added.expect("the partition exists");
        }
        consumer.assign(&all).expect("the partitions are assigned");
        Self {
            address,
            consumer,
            _cluster: cluster,
        }
    }
}

impl Inbox for Topic {
    fn take(&mut self) -> Vec<String> {
        let mut messages = Vec::new();
        while let Some(message) = self.consumer.poll(Duration::from_millis(100)) {
            let message = message.expect("the cluster works");
            let text = message.payload().expect("the message has a payload");
            let text = String::from_utf8_lossy(text).into_owned();
            // The key decides about the partition, and so about the order.
            let key = String::from_utf8_lossy(message.key().unwrap_or_default());
            let has_key = text.contains(&format!("\"Key\":\"{key}\""));
            assert!(has_key || text.contains("s3:TestEvent"), "{key}: {text}");
            messages.push(text);
        }
        messages
    }
}
