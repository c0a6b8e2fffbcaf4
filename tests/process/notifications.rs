//! Event notifications to real servers: RabbitMQ, Redis, NATS and a webhook. Two of them are down at first, and the
//! server is killed.

mod inboxes;
#[cfg(feature = "kafka")]
mod kafka;
mod programs;

use std::collections::BTreeMap;

use cairn_compat_suite::{Call, Client, Response};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site, free_port};
use serde_json::{Value, json};

use self::inboxes::{Inbox, List, Queue, Stream, Webhook};
use self::programs::Certificate;

/// Objects in each bucket whose events go to the target of the bucket. One key shows how messages encode it.
const KEYS: [&str; 3] = ["in/a b.txt", "in/b.txt", "in/c.txt"];
/// Objects whose events the filter leaves out.
const OTHERS: [&str; 2] = ["out/a.txt", "in/a.jpg"];

/// A target. The bucket with its name sends events to it.
struct Target {
    name: &'static str,
    /// The last part of its ARN.
    kind: &'static str,
    url: String,
}

impl Target {
    /// Creates the bucket, whose events go to the target.
    fn connect(&self, server: &Server<'_>, headers: &[(&str, &str)]) {
        make_bucket(&server.client, self.name);
        let configured = self.configure(&server.client, headers);
        assert_eq!(configured.status, 200, "{}", configured.text());
    }

    /// Lets the events of the bucket go to the target.
    fn configure(&self, client: &Client, headers: &[(&str, &str)]) -> Response {
        let Self { name, kind, .. } = self;
        let rule = |name: &str, value: &str| {
            format!("<FilterRule><Name>{name}</Name><Value>{value}</Value></FilterRule>")
        };
        let document = format!(
            "<NotificationConfiguration><QueueConfiguration><Id>text</Id>\
             <Queue>arn:cairn:sqs:us-east-1:{name}:{kind}</Queue>\
             <Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event>\
             <Filter><S3Key>{}{}</S3Key></Filter></QueueConfiguration></NotificationConfiguration>",
            rule("prefix", "in/"),
            rule("suffix", ".txt"),
        );
        let mut call = Call::new("PUT", name).query("notification", "");
        for (name, value) in headers {
            call = call.header(name, value);
        }
        let sent = client.send(&call.body(document));
        sent.expect("the server answers")
    }
}

/// Writes all objects with this length, which is the number of the round.
fn write(client: &Client, targets: &[Target], length: usize) {
    for target in targets {
        for key in KEYS.iter().chain(&OTHERS) {
            let path = format!("{}/{key}", target.name);
            must_put(client, &path, &vec![b'x'; length]);
        }
    }
}

fn delete(client: &Client, targets: &[Target]) {
    for target in targets {
        for key in KEYS {
            let call = Call::new("DELETE", &format!("{}/{key}", target.name));
            let deleted = client.send(&call).expect("the server answers");
            assert_eq!(deleted.status, 204, "{}", deleted.text());
        }
    }
}

/// What an inbox has received.
#[derive(Default)]
struct Received {
    /// For each key the sequencer, event and size of each message.
    events: BTreeMap<String, Vec<(String, String, u64)>>,
    /// The first record.
    first: Value,
}

impl Received {
    fn add(&mut self, inbox: &mut dyn Inbox) {
        for message in inbox.take() {
            let message: Value = serde_json::from_str(&message).expect("the message is JSON");
            let Some(record) = message.pointer("/Records/0") else {
                let event = message.get("Event").and_then(Value::as_str);
                assert_eq!(event, Some("s3:TestEvent"), "{message}");
                continue;
            };
            let text = |path| {
                let value = record.pointer(path).and_then(Value::as_str);
                value.unwrap_or_default().to_owned()
            };
            let size = record.pointer("/s3/object/size").and_then(Value::as_u64);
            let event = (
                text("/s3/object/sequencer"),
                text("/eventName"),
                size.unwrap_or_default(),
            );
            if self.first.is_null() {
                self.first = record.clone();
            }
            let events = self.events.entry(text("/s3/object/key"));
            events.or_default().push(event);
        }
    }

    /// Waits until the inbox has exactly these events of each key.
    fn wait_for(&mut self, inbox: &mut dyn Inbox, expected: &[(&str, u64)]) {
        eventually("all events have arrived", HANG_LIMIT, || {
            self.add(inbox);
            self.check(expected)
        });
    }

    /// Checks that each key has exactly these events. After a crash, a part of them can arrive again, but none may
    /// arrive before the one that precedes it.
    fn check(&self, expected: &[(&str, u64)]) -> Result<(), String> {
        for key in KEYS {
            let key = key.replace(' ', "+");
            let all = self.events.get(&key).ok_or("nothing has arrived")?;
            let mut distinct = all.clone();
            distinct.sort();
            distinct.dedup();
            let mut next = 0;
            for one in all {
                let at = distinct.binary_search(one).unwrap_or(usize::MAX);
                assert!(at <= next, "{key}: not in order: {all:?}");
                next = at + 1;
            }
            let events: Vec<(&str, u64)> = distinct
                .iter()
                .map(|(_, event, size)| (event.as_str(), *size))
                .collect();
            if events != expected {
                return Err(format!("{key}: {events:?}"));
            }
        }
        assert_eq!(self.events.len(), KEYS.len(), "{:?}", self.events.keys());
        Ok(())
    }
}

/// Checks the record of the first object against the format of AWS.
fn check_format(mut record: Value) {
    for (path, length) in [
        ("/eventTime", "2026-03-01T12:00:00.123Z".len()),
        ("/responseElements/x-amz-request-id", 16),
        ("/s3/object/sequencer", 24),
    ] {
        let value = record.pointer_mut(path).expect("the field exists").take();
        assert_eq!(
            value.as_str().map(str::len),
            Some(length),
            "{path}: {value}"
        );
    }
    let expected = json!({
        "eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "us-east-1",
        "eventTime": null, "eventName": "ObjectCreated:Put",
        "userIdentity": {"principalId": "arn:aws:iam::000000000001:root"},
        "requestParameters": {"sourceIPAddress": ""},
        "responseElements": {"x-amz-request-id": null, "x-amz-id-2": ""},
        "s3": {"s3SchemaVersion": "1.0", "configurationId": "text",
            "bucket": {"name": "hook", "ownerIdentity": {"principalId": "root"}, "arn": "arn:aws:s3:::hook"},
            "object": {
                "key": record.pointer("/s3/object/key"), "size": 1,
                "eTag": "9dd4e461268c8034f5c8564e155c67a6", "sequencer": null,
            },
        },
    });
    assert_eq!(record, expected);
}

/// Starts the server with these targets, and lets it trust the certificate of the targets.
fn prepare(site: &mut Site, targets: &[Target], certificate: &Certificate) {
    let credentials = "stream=cairn:secret\nlist=secret\nqueue=guest:guest";
    site.wrapper = vec![
        "/usr/bin/env".to_owned(),
        format!("SSL_CERT_FILE={}", certificate.certificate.display()),
        format!("CAIRN_NOTIFY_CREDENTIALS={credentials}"),
    ];
    add_targets(site, targets);
}

fn add_targets(site: &mut Site, targets: &[Target]) {
    site.arguments = vec!["--notify-private-addresses".to_owned()];
    for Target { name, url, .. } in targets {
        let argument = format!("--notify={name}={url}");
        site.arguments.push(argument);
    }
}

#[test]
#[ignore = "long: needs NATS, RabbitMQ and Redis"]
fn every_target_gets_all_events_in_order() {
    if !programs::are_installed() {
        return;
    }
    let mut site = Site::new(1);
    let home = site.home().to_owned();
    let certificate = Certificate::create(&home);
    let [amqp, amqps, redis, rediss, nats] = std::array::from_fn(|_| free_port());
    let _rabbitmq = programs::rabbitmq(&home, amqp, amqps, &certificate);
    let _nats = programs::nats(&home, nats);
    let mut hook = Webhook::open(&certificate);
    let mut stream = Stream::create(nats);
    let target = |name, kind, url| Target { name, kind, url };
    let targets = [
        target("hook", "webhook", format!("https://{}/s3", hook.address)),
        target("stream", "nats", format!("nats://127.0.0.1:{nats}/events")),
        target(
            "list",
            "redis",
            format!("rediss://127.0.0.1:{rediss}/events"),
        ),
        target("queue", "amqp", format!("amqps://127.0.0.1:{amqps}/events")),
    ];
    prepare(&mut site, &targets, &certificate);

    let mut server = site.start();
    let (working, down) = targets.split_at(2);
    let skip = ("x-amz-skip-destination-validation", "true");
    working.iter().for_each(|one| one.connect(&server, &[]));
    down.iter().for_each(|one| one.connect(&server, &[skip]));
    write(&server.client, &targets, 1);
    let [mut at_hook, mut at_stream, mut at_list, mut at_queue] = <[Received; 4]>::default();
    let put = "ObjectCreated:Put";
    // The targets that are down delay neither the requests nor the other targets.
    at_hook.wait_for(&mut hook, &[(put, 1)]);
    at_stream.wait_for(&mut stream, &[(put, 1)]);
    check_format(at_hook.first.take());

    write(&server.client, &targets, 2);
    server.kill_nine_now();
    let _redis = programs::redis(&home, redis, rediss, &certificate);
    let server = site.start();
    write(&server.client, &targets, 3);
    delete(&server.client, &targets);

    let mut queue = Queue::connect(amqp);
    let refused = targets[3].configure(&server.client, &[]);
    let text = refused.text();
    assert!(refused.status == 400 && text.contains("no queue"), "{text}");
    queue.declare();
    // A test message shows that the target works now, so its events do not wait for the next attempt.
    let configured = targets[3].configure(&server.client, &[]);
    assert_eq!(configured.status, 200, "{}", configured.text());

    let all = [(put, 1), (put, 2), (put, 3), ("ObjectRemoved:Delete", 0)];
    at_queue.wait_for(&mut queue, &all);
    at_list.wait_for(&mut List { port: redis }, &all);
    at_stream.wait_for(&mut stream, &all);
    at_hook.wait_for(&mut hook, &all);
    server.stop();
}
