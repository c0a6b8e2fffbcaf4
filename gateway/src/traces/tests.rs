use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_remote::{Collector, TraceExporter};
use cairn_rpc::trace::{Kind, Recorder, Span, Value};
use cairn_world::real::OsEntropy;
use http::{HeaderValue, Method};

use super::*;
use crate::fakes::{Site, listen};

const PARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

#[test]
fn a_client_has_one_trace_or_none() {
    let mut headers = HeaderMap::new();
    assert_eq!(parent(&headers), None);
    headers.append(TRACEPARENT, HeaderValue::from_static(PARENT));
    assert_eq!(parent(&headers).unwrap().to_string(), PARENT);
    headers.append(TRACEPARENT, HeaderValue::from_static(PARENT));
    assert_eq!(parent(&headers), None);
}

/// A site whose gateway records this share of the traces.
fn traced(share: f64) -> (Site, Arc<Recorder>) {
    let site = Site::new(2, 1);
    let clock = Arc::clone(&site.gateway.inner.clock);
    let recorder = Arc::new(Recorder::new(clock, &OsEntropy, share));
    let site = site.with_parts(|parts| parts.recorder = Some(Arc::clone(&recorder)));
    (site, recorder)
}

async fn put(site: &Site, path: &str, body: Vec<u8>) {
    let sent = site.call(Method::PUT, path, body).await;
    assert_eq!(sent.status, 200, "{}", sent.text());
}

/// The names of all spans below `parent`.
fn below<'s>(spans: &'s [Span], parent: &Span) -> Vec<&'s Span> {
    let children = spans.iter().filter(|span| span.parent == parent.id);
    children
        .flat_map(|child| std::iter::once(child).chain(below(spans, child)))
        .collect()
}

#[tokio::test]
async fn the_spans_of_an_upload_reach_the_disks_and_the_metadata() {
    let (site, recorder) = traced(1.0);
    put(&site, "/bucket", Vec::new()).await;
    recorder.take();
    put(&site, "/bucket/key", vec![7; 200_000]).await;
    let spans = recorder.take().spans;
    let root = spans.iter().find(|span| span.parent == 0).unwrap();
    assert_eq!((root.name.as_ref(), root.kind), ("PutObject", Kind::Server));
    let has = |name: &str, value: &str| {
        let value = Value::Text(value.to_owned());
        root.attributes
            .iter()
            .any(|known| *known == (name, value.clone()))
    };
    assert!(
        has("aws.s3.bucket", "bucket") && has("aws.s3.key", "key"),
        "{root:?}"
    );
    let below = below(&spans, root);
    let count = |name: &str| below.iter().filter(|span| span.name == name).count();
    assert_eq!(count("write shard"), 3, "{below:?}");
    assert_eq!(count("commit PutObject"), 1, "{below:?}");
    assert!(spans.iter().all(|span| span.trace == root.trace));
}

#[tokio::test]
async fn only_the_traces_of_clients_are_recorded_if_the_share_is_zero() {
    let (site, recorder) = traced(0.0);
    put(&site, "/bucket", Vec::new()).await;
    assert!(recorder.take().spans.is_empty());
    let request = Request::get("/health/live").header("host", "s3.test");
    let request = request.header("traceparent", PARENT).body(Bytes::new());
    site.send(request.unwrap(), Bytes::new()).await;
    let spans = recorder.take().spans;
    assert_eq!(spans.len(), 1, "{spans:?}");
    assert_eq!(spans[0].parent, 0x00f0_67aa_0ba9_02b7);
    let status = ("http.response.status_code", Value::Number(200));
    assert!(spans[0].name == "GET" && spans[0].attributes.contains(&status));
}

#[tokio::test]
async fn a_collector_that_is_busy_gets_the_spans_later() {
    let asked = Arc::new(AtomicU16::new(0));
    let count = Arc::clone(&asked);
    let address = listen(move |_, _| match count.fetch_add(1, Ordering::Relaxed) {
        0 => (503, String::new()),
        1 => (429, String::new()),
        2 => (200, String::new()),
        _ => (400, String::new()),
    });
    let collector = Collector::parse(&format!("http://{}", address.await)).unwrap();
    let (site, recorder) = traced(1.0);
    let clock = Arc::clone(&site.gateway.inner.clock);
    let process = ("cairn-gateway", "1".to_owned());
    let exporter = TraceExporter::new(collector, Arc::clone(&recorder), clock, process);
    put(&site, "/bucket", Vec::new()).await;
    let time = async {
        loop {
            site.clock.advance(Duration::from_millis(10));
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::select! {
        _ = exporter.keep(None) => unreachable!(),
        () = time => unreachable!(),
        () = async { while asked.load(Ordering::Relaxed) < 3 { tokio::task::yield_now().await } } => {}
    }
    // What the collector refuses for good is not sent again.
    put(&site, "/other", Vec::new()).await;
    let refused = exporter.send().await.unwrap_err();
    assert!(refused.contains("400"), "{refused}");
    assert_eq!(asked.load(Ordering::Relaxed), 4);
}
