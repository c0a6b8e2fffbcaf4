//! The processes of a cluster record their parts of one trace, and their logs name the same request.

use std::collections::BTreeSet;

use cairn_tests::cluster::{Cluster, NODES};
use cairn_tests::collector::{Collected, Collector};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, put};

/// The spans of a service with this name.
fn spans<'s>(all: &'s [Collected], service: &str, name: &str) -> Vec<&'s Collected> {
    let has = |one: &&Collected| one.service == service && one.span.name == name;
    all.iter().filter(has).collect()
}

#[test]
#[ignore = "long: needs a cluster; process::traces and rpc's trace::tests check the rule"]
fn an_upload_is_one_trace_from_the_gateway_to_the_disks() {
    let collector = Collector::start();
    let variables = [
        ("CAIRN_TRACES", collector.url.as_str()),
        ("CAIRN_TRACE_PERCENT", "100"),
        ("CAIRN_LOG", "info,cairn_rpc=debug,cairn_gateway=debug"),
    ];
    let cluster = Cluster::in_environment(&variables);
    let [client, ..] = cluster.clients();
    make_bucket(&client, "traced");
    let answer = client.send(&put("traced/key", vec![7; 500_000]));
    let answer = answer.expect("the gateway answers");
    assert_eq!(answer.status, 200, "{}", answer.text());
    let id = answer
        .header("x-amz-request-id")
        .expect("the id")
        .to_owned();

    let (gateway, node) = ("cairn-gateway", "cairn-storage-node");
    let trace = eventually("all parts of the trace arrive", HANG_LIMIT, || {
        let all = collector.spans();
        let roots = spans(&all, gateway, "PutObject");
        let root = roots.first().ok_or("no root")?.span.clone();
        let trace: Vec<Collected> = all
            .into_iter()
            .filter(|one| one.span.trace == root.trace)
            .collect();
        let written = spans(&trace, node, "write shard").len();
        let committed = spans(&trace, node, "commit").len();
        if written == NODES && committed > 0 {
            Ok(trace)
        } else {
            Err(format!("{written} shards, {committed} commits"))
        }
    });
    let sent = spans(&trace, gateway, "write shard");
    let sent: BTreeSet<_> = sent.iter().map(|one| &one.span.id).collect();
    for write in spans(&trace, node, "write shard") {
        assert!(sent.contains(&write.span.parent), "{write:?}");
    }
    assert!(!spans(&trace, node, "flush disk").is_empty());

    let line = format!("request_id={id} traceparent=00-");
    let nodes = cluster.nodes.iter().map(|node| &node.process);
    for process in nodes.chain([&cluster.gateways[0].process]) {
        process.wait_for_output(&line);
    }
}
