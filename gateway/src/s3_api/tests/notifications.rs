//! Notifications of a webhook.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_remote::notifications::NotificationTarget;
use http::Method;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::fakes::{Got, Site, listen};
use crate::settings::Settings;

const TARGET: &str = "arn:cairn:sqs:us-east-1:hook:webhook";

/// A webhook on this machine.
#[derive(Clone, Debug)]
struct Hook {
    address: SocketAddr,
    /// The status of its responses.
    status: Arc<AtomicU16>,
    /// The requests that it has taken: the head, and the message.
    taken: Arc<Mutex<Vec<(String, Value)>>>,
}

impl Hook {
    async fn open() -> Self {
        let status = Arc::new(AtomicU16::new(200));
        let taken: Arc<Mutex<Vec<(String, Value)>>> = Arc::default();
        let (answered, kept) = (Arc::clone(&status), Arc::clone(&taken));
        let address = listen(move |head, body| {
            let status = answered.load(Ordering::SeqCst);
            if status == 200 {
                let message = serde_json::from_str(body).unwrap();
                kept.lock().unwrap().push((head.to_owned(), message));
            }
            (status, "ok".to_owned())
        });
        Self {
            address: address.await,
            status,
            taken,
        }
    }

    /// Returns the event and the key of each event that was taken.
    fn events(&self) -> Vec<(String, String)> {
        let taken = self.taken.lock().unwrap();
        let records = taken.iter().filter_map(|(_, message)| {
            let record = message.get("Records")?.get(0)?;
            let key = &record["s3"]["object"]["key"];
            Some((&record["eventName"], key))
        });
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        records
            .map(|(event, key)| (text(event), text(key)))
            .collect()
    }

    fn settings(&self) -> Settings {
        let mut target =
            NotificationTarget::parse(&format!("hook=http://{}/s3?a=b", self.address)).unwrap();
        target.set_credentials("token");
        Settings {
            notification_targets: vec![target],
            notify_private_addresses: true,
            ..Settings::default()
        }
    }

    /// Starts a gateway with this target, and a bucket whose events go there.
    async fn site(&self, rules: &str) -> Site {
        let site = Site::with_settings(1, 0, self.settings())
            .with_bucket()
            .await;
        let put = configure(&site, rules, &[]).await;
        assert_eq!(put.status, 200, "{}", put.text());
        site
    }
}

fn queue(arn: &str, event: &str) -> String {
    format!(
        "<QueueConfiguration><Queue>{arn}</Queue><Event>s3:{event}</Event></QueueConfiguration>"
    )
}

async fn configure(site: &Site, rules: &str, headers: &[(&str, &str)]) -> Got {
    let document = format!("<NotificationConfiguration>{rules}</NotificationConfiguration>");
    site.call_with(Method::PUT, "/bucket?notification", headers, document)
        .await
}

/// Runs the background work of a gateway.
fn keep(site: &Site) -> JoinHandle<()> {
    let gateway = site.gateway.clone();
    tokio::spawn(async move { gateway.keep().await })
}

/// Lets time pass until something is true.
async fn until(site: &Site, what: &str, is_true: impl Fn() -> bool) {
    for _ in 0..5_000 {
        if is_true() {
            return;
        }
        // Ten seconds would make a request fail, so a slow machine needs small steps.
        pass(site, Duration::from_millis(20)).await;
    }
    panic!("{what}");
}

/// Lets time pass, and what is due happen.
async fn pass(site: &Site, time: Duration) {
    site.clock.advance(time);
    tokio::time::sleep(Duration::from_millis(2)).await;
}

async fn put(site: &Site, key: &str) {
    let got = site.call(Method::PUT, &format!("/bucket/{key}"), "x").await;
    assert_eq!(got.status, 200, "{}", got.text());
}

fn event(name: &str, key: &str) -> (String, String) {
    (name.to_owned(), key.to_owned())
}

#[tokio::test]
async fn a_webhook_gets_the_events_that_the_rules_of_a_bucket_select() {
    let hook = Hook::open().await;
    let filter = "<Filter><S3Key><FilterRule><Name>prefix</Name><Value>in/</Value></FilterRule></S3Key></Filter>";
    let rule = queue(TARGET, "ObjectCreated:*").replace("</Queue>", &format!("</Queue>{filter}"));
    let site = hook.site(&(rule + &queue(TARGET, "ObjectRemoved:*"))).await;
    keep(&site);
    put(&site, "in/a%20b").await;
    put(&site, "out/a").await;
    site.call(Method::DELETE, "/bucket/out/a", "").await;
    until(&site, "two events", || hook.events().len() >= 2).await;
    pass(&site, Duration::from_secs(10)).await;
    let mut events = hook.events();
    events.sort();
    let expected = [
        event("ObjectCreated:Put", "in/a+b"),
        event("ObjectRemoved:Delete", "out/a"),
    ];
    assert_eq!(events, expected);
    let taken = hook.taken.lock().unwrap();
    let (head, test) = &taken[0];
    assert!(head.starts_with("POST /s3?a=b HTTP/1.1\r\n"), "{head}");
    assert!(head.contains("authorization: Bearer token"), "{head}");
    assert_eq!(test["Event"], "s3:TestEvent");
    let metrics = site.gateway.registry();
    let metrics = cairn_telemetry::prometheus::render(metrics);
    let delivered = "cairn_notifications_delivered_total{target=\"hook\"} 2";
    assert!(metrics.contains(delivered), "{metrics}");
}

#[tokio::test]
async fn an_event_does_not_wait_for_the_next_look_at_the_log() {
    let hook = Hook::open().await;
    let site = hook.site(&queue(TARGET, "ObjectCreated:*")).await;
    keep(&site);
    // Together, these pauses are shorter than the interval of the looks.
    for (count, key) in [(1, "a"), (2, "b"), (3, "c")] {
        put(&site, key).await;
        for round in 0.. {
            if hook.events().len() == count {
                break;
            }
            assert!(round < 5_000, "the event of {key} has not arrived");
            pass(&site, Duration::from_micros(30)).await;
        }
    }
}

#[tokio::test]
async fn events_wait_for_a_target_that_is_down() {
    let hook = Hook::open().await;
    let site = hook.site(&queue(TARGET, "ObjectCreated:*")).await;
    keep(&site);
    hook.status.store(503, Ordering::SeqCst);
    for key in ["a", "b", "a", "c", "a"] {
        put(&site, key).await;
    }
    for _ in 0..8 {
        pass(&site, Duration::from_millis(500)).await;
    }
    assert!(hook.events().is_empty());
    hook.status.store(200, Ordering::SeqCst);
    until(&site, "five events", || hook.events().len() >= 5).await;
    assert_eq!(hook.events().len(), 5);
    let taken = hook.taken.lock().unwrap();
    let sequencers: Vec<&str> = taken
        .iter()
        .filter_map(|(_, message)| {
            let object = &message.get("Records")?[0]["s3"]["object"];
            (object["key"] == "a").then(|| object["sequencer"].as_str().unwrap())
        })
        .collect();
    assert!(
        sequencers.len() == 3 && sequencers.is_sorted(),
        "{sequencers:?}"
    );
}

#[tokio::test]
async fn one_gateway_delivers_and_another_continues_after_it() {
    let hook = Hook::open().await;
    let first = hook.site(&queue(TARGET, "ObjectCreated:*")).await;
    let second = first.gateway_with(hook.settings());
    let running = [keep(&first), keep(&second)];
    for key in ["a", "b", "c"] {
        put(&first, key).await;
        pass(&first, Duration::from_secs(1)).await;
    }
    until(&first, "three events", || hook.events().len() >= 3).await;
    for _ in 0..100 {
        pass(&first, Duration::from_millis(500)).await;
    }
    assert_eq!(hook.events().len(), 3, "each event once");
    // Both crash, one of them perhaps while it holds the position.
    put(&first, "d").await;
    until(&first, "the fourth event", || hook.events().len() >= 4).await;
    running.iter().for_each(JoinHandle::abort);
    put(&first, "e").await;
    let third = first.gateway_with(hook.settings());
    keep(&third);
    // The position is free after a while without a renewal.
    for _ in 0..50 {
        pass(&third, Duration::from_millis(500)).await;
    }
    let has_last = || hook.events().contains(&event("ObjectCreated:Put", "e"));
    until(&first, "the last event", has_last).await;
}

#[tokio::test]
async fn a_gateway_that_stops_hands_over_its_position() {
    let hook = Hook::open().await;
    let site = hook.site(&queue(TARGET, "ObjectCreated:*")).await;
    let running = keep(&site);
    put(&site, "a").await;
    until(&site, "the first event", || hook.events().len() == 1).await;
    site.gateway.close().await;
    running.abort();
    let next = site.gateway_with(hook.settings());
    put(&next, "b").await;
    keep(&next);
    until(&next, "the second event", || hook.events().len() >= 2).await;
    let expected = [
        event("ObjectCreated:Put", "a"),
        event("ObjectCreated:Put", "b"),
    ];
    assert_eq!(hook.events(), expected);
}

#[tokio::test]
async fn a_configuration_is_stored_if_its_targets_answer() {
    let hook = Hook::open().await;
    let site = hook.site("").await;
    let good = queue(TARGET, "ObjectCreated:*");
    let refused = (400, "InvalidArgument".to_owned());
    let other = queue("arn:aws:sqs:us-east-1:000000000001:a", "ObjectCreated:*");
    let skips = [("x-amz-skip-destination-validation", "true")];
    for headers in [&[][..], &skips] {
        let got = configure(&site, &other, headers).await;
        assert_eq!(got.refusal(), refused, "{}", got.text());
    }
    hook.status.store(302, Ordering::SeqCst);
    let got = configure(&site, &good, &[]).await;
    assert_eq!(got.refusal(), refused);
    assert!(got.text().contains("redirects are not followed"));
    let shown = site.call(Method::GET, "/bucket?notification", "").await;
    assert!(shown.text().ends_with("/\"/>"), "{}", shown.text());
    assert_eq!(configure(&site, &good, &skips).await.status, 200);
    let shown = site.call(Method::GET, "/bucket?notification", "").await;
    assert_eq!(shown.element("Queue"), TARGET);
    assert_eq!(shown.element("Id"), "rule-1");
    assert_eq!(configure(&site, "", &[]).await.status, 200);
    let shown = site.call(Method::GET, "/bucket?notification", "").await;
    assert_eq!(
        (shown.status.as_u16(), shown.element("Queue")),
        (200, String::new())
    );
    let bridge = configure(&site, "<EventBridgeConfiguration/>", &[]).await;
    assert_eq!(bridge.refusal(), (501, "NotImplemented".to_owned()));
}

#[tokio::test]
async fn private_addresses_need_permission() {
    let hook = Hook::open().await;
    let settings = Settings {
        notify_private_addresses: false,
        ..hook.settings()
    };
    let site = Site::with_settings(1, 0, settings).with_bucket().await;
    let got = configure(&site, &queue(TARGET, "ObjectCreated:*"), &[]).await;
    assert_eq!(got.status, 400);
    assert!(got.text().contains("--notify-private-addresses"));
    assert!(hook.taken.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_rule_with_the_arn_of_minio_is_stored_while_its_receiver_is_down() {
    let hook = Hook::open().await;
    let removed = queue(TARGET, "ObjectRemoved:*");
    let site = hook.site(&removed).await;
    hook.status.store(503, Ordering::SeqCst);
    for (arn, status) in [
        (TARGET, 400),
        ("arn:minio:sqs::other:webhook", 400),
        ("arn:minio:sqs::hook:webhook", 200),
    ] {
        let rules = format!("{removed}{}", queue(arn, "ObjectCreated:*"));
        let got = configure(&site, &rules, &[]).await;
        assert_eq!(got.status, status, "{arn}: {}", got.text());
    }
    keep(&site);
    put(&site, "key").await;
    hook.status.store(200, Ordering::SeqCst);
    until(&site, "the event", || !hook.events().is_empty()).await;
    assert_eq!(hook.events()[0], event("ObjectCreated:Put", "key"));
}

#[tokio::test]
async fn a_repeated_delivery_keeps_its_id_and_is_signed_with_a_new_time() {
    let attempts: Arc<Mutex<Vec<[String; 3]>>> = Arc::default();
    let seen = Arc::clone(&attempts);
    let address = listen(move |head, _| {
        let header = |name: &str| {
            head.lines()
                .find_map(|line| line.strip_prefix(name))
                .unwrap()
                .to_owned()
        };
        let mut seen = seen.lock().unwrap();
        seen.push(["webhook-id: ", "webhook-timestamp: ", "webhook-signature: "].map(header));
        // The first request is the test message.
        let status = if seen.len() == 1 { 200 } else { 500 };
        (status, String::new())
    });
    let mut target = NotificationTarget::parse(&format!("hook=http://{}", address.await)).unwrap();
    target.add_signing_secret(&"A".repeat(32)).unwrap();
    let settings = Settings {
        notification_targets: vec![target],
        notify_private_addresses: true,
        ..Settings::default()
    };
    let site = Site::with_settings(1, 0, settings).with_bucket().await;
    configure(&site, &queue(TARGET, "ObjectCreated:*"), &[]).await;
    keep(&site);
    put(&site, "key").await;
    until(&site, "three attempts", || {
        attempts.lock().unwrap().len() > 3
    })
    .await;
    let attempts = attempts.lock().unwrap();
    let ([id, time, signature], [later_id, later_time, later_signature]) =
        (&attempts[1], &attempts[3]);
    assert_ne!(*id, attempts[0][0]);
    assert_eq!(id, later_id);
    assert!(time < later_time && signature != later_signature);
}
