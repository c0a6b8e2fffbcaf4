//! A target, a marked access key, a replication rule with its replicas and a failure: the data of feature level 9.
//!
//! `level-9/one-directory.tar.gz` is the directory that [`a_new_store_gets_replicas`] leaves. With an absolute
//! path in `CAIRN_ARCHIVE`, the test packs it into this file. Its target was the server itself. No rule names the target,
//! because its port may belong to another process now. The file `cairn-directories`, with the path of the temporary
//! folder, was emptied afterwards.

use std::path::Path;

use cairn_compat_suite::checksums::{base64, content_md5};
use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::server::{Server, Site};
use serde_json::{Value, json};

use crate::versions::{as_released, pack, send, versioning};
use crate::{clock, release};

const SOURCE: &str = "originals";
const DESTINATION: &str = "replicas";
pub(crate) const RULES: &str = "<ReplicationConfiguration><Role>none</Role><Rule>\
    <ID>all</ID><Status>Enabled</Status><Priority>1</Priority><Filter><Prefix></Prefix></Filter>\
    <DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>\
    <ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>\
    <Destination><Bucket>arn:aws:s3:::replicas</Bucket></Destination>\
    </Rule></ReplicationConfiguration>";
const TAGS: &str =
    "<Tagging><TagSet><Tag><Key>changed</Key><Value>later</Value></Tag></TagSet></Tagging>";
/// The access key that gets the mark.
const MARKED: &str = "erin-key";
const MARKED_SECRET: &str = "erin-secret-key";
/// An object that was written with it.
const RECEIVED: &str = "from-elsewhere/a";

fn as_marked(client: &Client) -> Client {
    client.with_credentials(MARKED, MARKED_SECRET)
}

/// Adds the server itself as a target.
fn add_target(server: &Server<'_>) {
    let target = json!({
        "url": server.endpoint, "access_key": release::ACCESS_KEY, "secret_key": release::SECRET_KEY,
    });
    let add = Call::new("PUT", "v1/replication/targets/elsewhere").body(target.to_string());
    send(&as_released(server), &add, 200);
}

/// Writes everything that [`must_be_there`] expects, except the target.
fn write(client: &Client) {
    let erin = json!({"id": "erin", "access_key": MARKED, "secret_key": MARKED_SECRET});
    let create = Call::new("POST", "v1/users").body(erin.to_string());
    send(client, &create, 200);
    let mark = Call::new("PUT", &format!("v1/replication/keys/{MARKED}"));
    send(client, &mark.body(r#"{"from":"elsewhere"}"#), 200);
    make_bucket(&as_marked(client), "from-elsewhere");
    must_put(&as_marked(client), RECEIVED, b"received");

    for bucket in [SOURCE, DESTINATION] {
        make_bucket(client, bucket);
        send(client, &versioning(bucket, "Enabled"), 200);
    }
    must_put(client, "originals/a", b"one");
    let rules = Call::new("PUT", SOURCE).query("replication", "");
    send(client, &rules.body(RULES), 200);
    must_put(client, "originals/a", b"two");
    must_put(client, "originals/gone", b"gone");
    send(client, &Call::new("DELETE", "originals/gone"), 204);
    // A marker that waits for the copy of the existing objects would wait for the next failure too.
    eventually("the delete marker arrives", HANG_LIMIT, || {
        let markers = replicas(client, "DeleteMarker");
        (markers == ["gone"])
            .then_some(())
            .ok_or_else(|| format!("{markers:?}"))
    });
    let key = [7; 32];
    let secret = put("originals/secret", b"secret".to_vec())
        .header("x-amz-server-side-encryption-customer-algorithm", "AES256")
        .header("x-amz-server-side-encryption-customer-key", &base64(&key))
        .header(
            "x-amz-server-side-encryption-customer-key-md5",
            &content_md5(&key),
        );
    send(client, &secret, 200);
    await_copies(client, 4);
}

/// Reads a list from the admin API, which must have one element.
fn only(client: &Client, path: &str, list: &str) -> Value {
    let text = send(client, &Call::new("GET", path), 200).text();
    let answer: Value = serde_json::from_str(&text).expect("JSON");
    match answer.get(list).and_then(Value::as_array) {
        Some(all) if all.len() == 1 => all.first().cloned().unwrap_or_default(),
        _ => panic!("{path}: {text}"),
    }
}

/// Checks that a JSON object has these members, among others.
fn has(object: &Value, members: &Value) -> Result<(), String> {
    let mut members = members.as_object().into_iter().flatten();
    if members.all(|(name, value)| object.get(name) == Some(value)) {
        Ok(())
    } else {
        Err(object.to_string())
    }
}

/// Waits until nothing is pending, and the rule has copied this number of versions and delete markers.
fn await_copies(client: &Client, copied: u64) {
    let expected = json!({"pending_changes": 0, "copied_versions": copied, "failures": 1});
    eventually("the changes arrive", HANG_LIMIT, || {
        let rule = only(client, "v1/buckets/originals/replication", "rules");
        has(&rule, &expected)?;
        let ended = rule.pointer("/pass/ended").and_then(Value::as_str);
        ended.map(drop).ok_or_else(|| rule.to_string())
    });
}

/// The keys of the versions or the delete markers in the destination.
fn replicas(client: &Client, element: &str) -> Vec<String> {
    let list = Call::new("GET", DESTINATION).query("versions", "");
    let listing = xml::parse(&send(client, &list, 200).text()).expect("the listing is valid");
    let keys = listing.all(element).filter_map(|one| one.child("Key"));
    keys.map(str::to_owned).collect()
}

/// The content of an object and its replication status.
fn read(client: &Client, path: &str) -> [String; 2] {
    let response = send(client, &Call::new("GET", path), 200);
    let status = response.header("x-amz-replication-status");
    [response.text(), status.unwrap_or_default().to_owned()]
}

fn must_be_there(client: &Client) {
    for (path, list, members) in [
        (
            "v1/replication/targets",
            "targets",
            json!({"name": "elsewhere", "access_key": release::ACCESS_KEY}),
        ),
        (
            "v1/replication/keys",
            "keys",
            json!({"access_key": MARKED, "account": "erin", "from": "elsewhere"}),
        ),
        (
            "v1/buckets/originals/replication",
            "rules",
            json!({"rule": "all", "copied_versions": 4, "copied_bytes": 10, "failures": 1}),
        ),
        (
            "v1/buckets/originals/replication/failures",
            "failures",
            json!({"rule": "all", "key": "secret", "code": "SSECNotReplicable"}),
        ),
    ] {
        assert_eq!(has(&only(client, path, list), &members), Ok(()), "{path}");
    }
    assert_eq!(read(&as_marked(client), RECEIVED), ["received", "REPLICA"]);
    assert_eq!(read(client, "originals/a"), ["two", "COMPLETED"]);
    assert_eq!(read(client, "replicas/a"), ["two", "REPLICA"]);
    assert_eq!(replicas(client, "Version"), ["a", "a", "gone"]);
    assert_eq!(replicas(client, "DeleteMarker"), ["gone"]);
}

/// Checks that new changes arrive, that they find the stored replicas, and that nothing is copied again.
fn must_go_on(client: &Client) {
    let tag = Call::new("PUT", "originals/a").query("tagging", "");
    send(client, &tag.body(TAGS), 200);
    must_put(client, "originals/new", b"new");
    await_copies(client, 5);
    let tags = Call::new("GET", "replicas/a").query("tagging", "");
    let tags = send(client, &tags, 200).text();
    assert!(tags.contains("<Value>later</Value>"), "{tags}");
    assert_eq!(read(client, "replicas/new"), ["new", "REPLICA"]);
    assert_eq!(replicas(client, "Version"), ["a", "a", "gone", "new"]);
    assert_eq!(replicas(client, "DeleteMarker"), ["gone"]);
}

pub(crate) fn one_directory() -> Site {
    let mut site = Site::new(0);
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    site
}

/// An empty directory, whose server gets the credentials of the released data.
pub(crate) fn new_directory() -> Site {
    let mut site = one_directory();
    std::fs::create_dir(site.home().join("one")).expect("the directory is created");
    site.wrapper = vec![
        "env".to_owned(),
        format!("CAIRN_ROOT_ACCESS_KEY={}", release::ACCESS_KEY),
        format!("CAIRN_ROOT_SECRET_KEY={}", release::SECRET_KEY),
    ];
    site
}

#[test]
fn a_new_store_gets_replicas() {
    let mut site = new_directory();
    let arguments = ["--replication-private-addresses", "--sse-c-over-http"];
    site.arguments = arguments.map(str::to_owned).to_vec();
    let server = site.start();
    add_target(&server);
    write(&as_released(&server));
    must_be_there(&as_released(&server));
    server.stop();
    if let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") {
        pack(site.home(), Path::new(&archive));
    }
}

#[test]
fn replication_goes_on_in_a_directory_with_replicas() {
    let site = one_directory();
    release::unpack("../level-9/one-directory.tar.gz", site.home());
    let server = site.start();
    must_be_there(&as_released(&server));
    clock::accept(&as_released(&server));
    must_go_on(&as_released(&server));
    server.stop();
}
