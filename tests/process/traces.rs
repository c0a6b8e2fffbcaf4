//! A server sends the traces of requests to a collector, and its log names the request.

use cairn_compat_suite::Call;
use cairn_tests::collector::{Collector, text};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, put};
use cairn_tests::server::Site;

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

#[test]
fn an_upload_continues_the_trace_of_its_client() {
    let collector = Collector::start();
    let mut site = Site::new(3);
    let arguments = ["--traces", &collector.url, "--trace-percent", "0"];
    site.arguments = arguments.map(str::to_owned).to_vec();
    site.wrapper = vec!["env".to_owned(), "CAIRN_LOG=debug".to_owned()];
    let server = site.start();
    make_bucket(&server.client, "traced");
    let parent = format!("00-{TRACE}-00f067aa0ba902b7-01");
    let call = put("traced/key", vec![7; 300_000]).header("traceparent", &parent);
    let answer = server.client.send(&call).expect("the server answers");
    assert_eq!(answer.status, 200, "{}", answer.text());
    let id = answer
        .header("x-amz-request-id")
        .expect("the id")
        .to_owned();

    let spans = eventually("the spans arrive", HANG_LIMIT, || {
        let spans = collector.spans();
        let has_root = spans.iter().any(|one| one.span.name == "PutObject");
        has_root.then_some(spans).ok_or_else(|| "none".to_owned())
    });
    let named = |name: &str| {
        let spans = spans.iter().filter(|one| one.span.name == name);
        spans.map(|one| one.span.clone()).collect::<Vec<_>>()
    };
    let [root] = &named("PutObject")[..] else {
        panic!("one root: {spans:?}")
    };
    assert_eq!(text(&root.attributes, "aws.request_id"), Some(id.clone()));
    assert_eq!(hex::encode(&root.parent), "00f067aa0ba902b7");
    let writes = named("write shard");
    assert_eq!(writes.len(), 3, "{spans:?}");
    for flush in named("flush disk") {
        let parent = writes.iter().find(|write| write.id == flush.parent);
        assert!(parent.is_some(), "{flush:?} is no part of {writes:?}");
    }
    // The other requests had no trace, and the server begins none.
    for one in &spans {
        assert_eq!(hex::encode(&one.span.trace), TRACE, "{one:?}");
        assert!(one.service == "cairn-server" && one.span.begin_ns <= one.span.end_ns);
    }
    server.stop();
    let line = format!("request_id={id} traceparent=00-{TRACE}-");
    assert!(site.printed().contains(&line), "{}", site.printed());
}

#[test]
fn a_health_check_tells_version_and_uptime() {
    let site = Site::new(1);
    let server = site.start();
    let call = Call::new("GET", "health").signing(cairn_compat_suite::Signing::None);
    let answer = server.client.send(&call).expect("the server answers");
    let summary: serde_json::Value = serde_json::from_str(&answer.text()).expect("it is JSON");
    assert_eq!((answer.status, &summary["status"]), (200, &"ok".into()));
    assert_eq!(summary["version"], env!("CARGO_PKG_VERSION"));
    assert!(
        summary["uptime"]
            .as_u64()
            .is_some_and(|uptime| uptime < 600)
    );
    server.stop();
}
