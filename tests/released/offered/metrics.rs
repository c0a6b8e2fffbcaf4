//! Runs servers with all features that have metrics of their own, and reads what they export.
//!
//! A new feature whose metrics appear only while it is in use must be switched on here, or the next release does not list them.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, Stopwatch};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Site, free_port};
use serde_json::{Value, json};

use crate::versions::{send, versioning};

/// How long the metrics of a new release are collected. The last ones need 15 seconds on an idle machine.
const RECORDING: Duration = Duration::from_secs(80);
const READ_EVERY: Duration = Duration::from_millis(250);
/// Without it, the metrics with names of buckets and accounts are left out.
const TOKEN: &str = "the-token-of-prometheus";
/// Prefix of the metrics of the metadata audit. A leader reports them one hour after its election.
const OF_AUDIT: &str = "cairn_mark_";
const REPLICATION: &str = "<ReplicationConfiguration><Role>none</Role><Rule>\
    <ID>all</ID><Status>Enabled</Status><Priority>1</Priority><Filter><Prefix></Prefix></Filter>\
    <DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>\
    <Destination><Bucket>arn:aws:s3:::replicas</Bucket></Destination>\
    </Rule></ReplicationConfiguration>";

/// Returns the exported metrics in the form of `metrics.txt`, as soon as the `awaited` ones have appeared, and otherwise
/// after [`RECORDING`].
pub(super) fn exported(awaited: Option<&BTreeSet<String>>) -> BTreeSet<String> {
    let mut sites = [Site::new(1), Site::new(1), Site::new(1)];
    let addresses = sites.each_mut().map(configure);
    let servers = sites.each_ref().map(Site::start);
    let [alone, east, west] = servers.each_ref().map(|server| &server.client);
    let [_, east_address, west_address] = addresses;
    use_buckets(alone);
    let founder = json!({"name": "east", "addresses": [east_address]});
    let token = admin(east, "POST", "v1/site/token", &founder);
    let joiner = json!({"token": token.get("token"), "name": "west", "addresses": [west_address]});
    admin(west, "POST", "v1/site/join", &joiner);

    let watch = Stopwatch::start();
    let mut exported = BTreeSet::new();
    let limit = awaited.map_or(RECORDING, |_| HANG_LIMIT);
    while watch.elapsed() < limit {
        exported.extend([alone, east, west].into_iter().flat_map(read));
        let is_there = |line: &String| exported.contains(line) || line.starts_with(OF_AUDIT);
        if awaited.is_some_and(|awaited| awaited.iter().all(is_there)) {
            break;
        }
        std::thread::sleep(READ_EVERY);
    }
    exported
}

/// Whether no test can wait for a metric, and the program at least contains its name.
pub(super) fn comes_later(line: &str) -> bool {
    if !line.starts_with(OF_AUDIT) {
        return false;
    }
    let name = line.split(' ').next().unwrap_or(line);
    let mut grep = Command::new("grep");
    grep.args(["--quiet", "--fixed-strings", name])
        .arg(binary::cairn());
    grep.status().expect("grep starts").success()
}

/// Switches on the features that need options. Returns the address for other sites.
fn configure(site: &mut Site) -> String {
    let address = format!("127.0.0.1:{}", free_port());
    // No bucket has a rule for this target, so it is never called.
    let target = format!("hooks=http://127.0.0.1:{}", free_port());
    let audit_log = site.home().join("audit.log").display().to_string();
    let arguments = [
        ["--site-listen", &address],
        ["--notify", &target],
        ["--audit-log", &audit_log],
        ["--console", "off"],
    ];
    site.arguments = arguments.concat().into_iter().map(str::to_owned).collect();
    site.wrapper = vec!["env".to_owned(), format!("CAIRN_METRICS_TOKEN={TOKEN}")];
    address
}

/// Creates buckets with quotas and a rule for replication.
fn use_buckets(client: &Client) {
    for bucket in ["originals", "replicas"] {
        make_bucket(client, bucket);
        send(client, &versioning(bucket, "Enabled"), 200);
    }
    let rules = Call::new("PUT", "originals").query("replication", "");
    send(client, &rules.body(REPLICATION), 200);
    must_put(client, "originals/a", b"one");
    let quota = json!({"bytes": 1 << 30});
    admin(client, "PUT", "v1/buckets/originals/quota", &quota);
    admin(client, "PUT", "v1/accounts/root/quota", &quota);
}

fn admin(client: &Client, method: &str, path: &str, document: &Value) -> Value {
    let call = Call::new(method, path).body(document.to_string());
    serde_json::from_slice(&send(client, &call, 200).body).expect("JSON")
}

fn read(client: &Client) -> Vec<String> {
    let call = Call::new("GET", "metrics").signing(Signing::None);
    let call = call.header("authorization", &format!("Bearer {TOKEN}"));
    let text = send(client, &call, 200).text();
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    types.map(str::to_owned).collect()
}
