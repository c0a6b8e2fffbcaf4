//! Row versions with a time, stamps and drawn account numbers: the data of feature level 8.
//!
//! `level-8/one-directory.tar.gz` is the directory that [`a_store_of_level_7_gets_them`] leaves. With an absolute path in
//! `CAIRN_ARCHIVE`, the test packs it into this file.

use std::path::Path;
use std::time::Duration;

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde_json::{Value, json};

use crate::versions::{as_released, pack, send};
use crate::{clock, release};

/// An object with a version from before row versions had a time.
const OBJECT: &str = "with-locks/held";
/// What the data directory cannot show by itself.
const FACTS: &str = "since-level-8/facts";
const TAGS: &str =
    "<Tagging><TagSet><Tag><Key>site</Key><Value>one</Value></Tag></TagSet></Tagging>";

fn member(object: &Value, name: &str) -> String {
    let value = object.get(name).unwrap_or(&Value::Null);
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// The position of a reader that has seen all changes.
fn position(client: &Client) -> String {
    let end = Call::new("GET", "v1/changes").query("after", "now");
    let line: Value = serde_json::from_str(&send(client, &end, 200).text()).expect("JSON");
    member(&line, "position")
}

/// Writes everything that [`must_have_them`] expects.
fn write(client: &Client) {
    let position = position(client);
    let keep = Call::new("PUT", "v1/change-log").body(r#"{"keep_changes":5000}"#);
    send(client, &keep, 200);
    let then = RealClock::new().wall();
    std::thread::sleep(Duration::from_millis(2));
    must_put(client, OBJECT, b"newer");
    let older = versions(client).pop().expect("a version");
    let tag = Call::new("PUT", OBJECT).query("tagging", "");
    send(client, &tag.query("versionId", &older).body(TAGS), 200);
    for call in [
        Call::new("PUT", "with-locks")
            .query("tagging", "")
            .body(TAGS),
        Call::new("DELETE", "with-locks").query("tagging", ""),
    ] {
        send(client, &call, 204);
    }
    let erin = json!({"id": "erin", "access_key": "erin-key", "secret_key": "erin-secret-key"});
    send(
        client,
        &Call::new("POST", "v1/users").body(erin.to_string()),
        200,
    );
    make_bucket(client, "since-level-8");
    let facts = json!({"position": position, "then": then, "erin": number_of_erin(client)});
    must_put(client, FACTS, facts.to_string().as_bytes());
}

/// The versions of [`OBJECT`], the newest one first.
fn versions(client: &Client) -> Vec<String> {
    let (bucket, key) = OBJECT.split_once('/').expect("a bucket and a key");
    let list = Call::new("GET", bucket)
        .query("versions", "")
        .query("prefix", key);
    let listing = xml::parse(&send(client, &list, 200).text()).expect("the listing is valid");
    let ids = listing
        .all("Version")
        .filter_map(|one| one.child("VersionId"));
    ids.map(str::to_owned).collect()
}

fn number_of_erin(client: &Client) -> String {
    let erin = client.with_credentials("erin-key", "erin-secret-key");
    let caller = send(&erin, &Call::new("GET", "v1/caller"), 200).text();
    member(
        &serde_json::from_str(&caller).expect("JSON"),
        "account_number",
    )
}

fn must_have_them(client: &Client) {
    let facts = send(client, &Call::new("GET", FACTS), 200).text();
    let facts: Value = serde_json::from_str(&facts).expect("JSON");
    let ids = versions(client);
    let bodies = ids.iter().map(|id| {
        let get = Call::new("GET", OBJECT).query("versionId", id);
        send(client, &get, 200).text()
    });
    assert_eq!(bodies.collect::<Vec<_>>(), ["newer", "held"]);
    // The first bit is the layout.
    let layouts = ids.iter().map(|id| id.as_str() >= "8");
    assert_eq!(layouts.collect::<Vec<_>>(), [true, false], "{ids:?}");
    let past = Call::new("GET", OBJECT).header("x-cairn-as-of", &member(&facts, "then"));
    // The store has yet to reach the level at which it knows that the past is complete.
    let past = past.header("x-cairn-allow-incomplete", "true");
    assert_eq!(send(client, &past, 200).text(), "held");
    let tags = Call::new("GET", OBJECT).query("tagging", "");
    let tags = tags.query("versionId", ids.last().expect("a version"));
    let tags = send(client, &tags, 200).text();
    assert!(tags.contains("<Value>one</Value>"), "{tags}");

    assert_eq!(member(&facts, "erin"), number_of_erin(client));
    let log = send(client, &Call::new("GET", "v1/change-log"), 200).text();
    assert!(log.contains(r#""keep_changes":5000"#), "{log}");
    let after = member(&facts, "position");
    let changes = Call::new("GET", "v1/changes")
        .query("after", &after)
        .query("bucket", "with-locks");
    let lines = send(client, &changes, 200).text();
    let events = lines.lines().map(|line| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        member(&line, "event")
    });
    assert_eq!(events.collect::<Vec<_>>(), EVENTS);
}

/// The changes of the bucket since feature level 7, and the end of the log.
const EVENTS: [&str; 5] = [
    "ObjectCreated:Put",
    "ObjectTagging:Put",
    "BucketChanged",
    "BucketChanged",
    "Position",
];

#[test]
#[ignore = "long: waits for the feature level, and makes an archive; a_directory_with_versions_of_two_layouts checks the rule"]
fn a_store_of_level_7_gets_them() {
    let mut site = Site::new(0);
    release::unpack_level_7(site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    let server = site.start();
    clock::accept(&as_released(&server));
    write(&as_released(&server));
    must_have_them(&as_released(&server));
    server.stop();
    if let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") {
        pack(site.home(), Path::new(&archive));
    }
    let server = site.start();
    must_have_them(&as_released(&server));
    server.stop();
}

#[test]
fn a_directory_with_versions_of_two_layouts() {
    let mut site = Site::new(0);
    release::unpack("../level-8/one-directory.tar.gz", site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    let server = site.start();
    must_have_them(&as_released(&server));
    server.stop();
}
