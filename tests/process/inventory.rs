//! An inventory lists the objects of a bucket, and a job works on what it lists.

use std::io::Read as _;

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client};
use cairn_tests::oracle::Observation;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{list_all, make_bucket, must_put, observe, send_when_available};
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;
use flate2::read::GzDecoder;
use serde_json::Value;

/// Makes the day of schedules shorter.
const BOOTSTRAP: &str = "[defaults]\nlifecycle_day = \"10s\"\n";
const POLICY: &str = r#"{"Version": "2012-10-17", "Statement": {
    "Effect": "Allow", "Principal": {"Service": "s3.amazonaws.com"}, "Action": "s3:PutObject",
    "Resource": "arn:aws:s3:::reports/*", "Condition": {"ArnLike": {"aws:SourceArn": "arn:aws:s3:::photos"}}}}"#;
const INVENTORY: &str = "<InventoryConfiguration><Destination><S3BucketDestination>\
                         <Bucket>arn:aws:s3:::reports</Bucket><Format>CSV</Format></S3BucketDestination></Destination>\
                         <Id>all</Id><IncludedObjectVersions>Current</IncludedObjectVersions>\
                         <IsEnabled>true</IsEnabled><OptionalFields><Field>Size</Field></OptionalFields>\
                         <Schedule><Frequency>Daily</Frequency></Schedule></InventoryConfiguration>";

fn send(client: &Client, call: &Call) {
    let response = send_when_available(client, call);
    assert!(response.status < 300, "{}", response.text());
}

/// Reads an object of the bucket `reports`.
fn read(client: &Client, key: &str) -> Vec<u8> {
    match observe(client, &format!("reports/{key}")) {
        Ok(Observation::Present { bytes, .. }) => bytes,
        other => panic!("{key}: {other:?}"),
    }
}

/// Waits for a report and returns the key of its manifest. The checksum is written last.
fn manifest(client: &Client) -> String {
    eventually("there is a report", HANG_LIMIT, || {
        let reports = list_all(client, "reports", 1_000).expect("the bucket can be listed");
        let mut keys = reports.iter().map(|report| report.key.as_str());
        let folder = keys.find_map(|key| key.strip_suffix("manifest.checksum"));
        Ok(format!("{}manifest.json", folder.ok_or("no checksum")?))
    })
}

/// Returns the schema and the rows of a report with one file.
fn rows(client: &Client, manifest: &str) -> (String, String) {
    let document: Value = serde_json::from_slice(&read(client, manifest)).expect("JSON");
    let text = |path| document.pointer(path).and_then(Value::as_str).expect(path);
    let file = read(client, text("/files/0/key"));
    let mut rows = String::new();
    let unpacked = GzDecoder::new(file.as_slice()).read_to_string(&mut rows);
    unpacked.expect("the file is compressed");
    (text("/fileSchema").to_owned(), rows)
}

fn site_with_short_days() -> Site {
    let mut site = Site::new(1);
    let bootstrap = site.home().join("bootstrap.toml");
    std::fs::write(&bootstrap, BOOTSTRAP).expect("the file is accessible");
    site.arguments = vec!["--bootstrap".to_owned(), bootstrap.display().to_string()];
    site
}

/// Lets the bucket `photos` write reports with this configuration.
fn configure(client: &Client, inventory: &str) {
    let allow = Call::new("PUT", "reports").query("policy", "");
    send(client, &allow.body(POLICY));
    let configure = Call::new("PUT", "photos").query("inventory", "");
    send(client, &configure.query("id", "all").body(inventory));
}

/// Stores a rule that copies all new versions of a bucket to another one.
fn replicate(client: &Client, from: &str, to: &str) {
    let rules = format!(
        "<ReplicationConfiguration><Role></Role><Rule><Prefix></Prefix><Status>Enabled</Status>\
         <Destination><Bucket>arn:aws:s3:::{to}</Bucket></Destination></Rule></ReplicationConfiguration>"
    );
    let store = Call::new("PUT", from).query("replication", "");
    let digest = content_md5(rules.as_bytes());
    send(client, &store.header("content-md5", &digest).body(rules));
}

#[test]
fn an_inventory_lists_the_replication_status_of_each_version() {
    let site = site_with_short_days();
    let server = site.start();
    let client = &server.client;
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    for bucket in ["camera", "photos", "backup", "reports"] {
        make_bucket(client, bucket);
        let versioning = Call::new("PUT", bucket).query("versioning", "");
        send(client, &versioning.body(enabled));
    }
    must_put(client, "photos/before", b"1");
    replicate(client, "camera", "photos");
    replicate(client, "photos", "backup");
    for path in ["camera/received", "photos/sent"] {
        must_put(client, path, b"2");
        eventually("the version is copied", HANG_LIMIT, || {
            let head = client.send(&Call::new("HEAD", path)).expect("an answer");
            match head.header("x-amz-replication-status") {
                Some("COMPLETED") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }
    configure(client, &INVENTORY.replace("Size", "ReplicationStatus"));

    let (schema, rows) = rows(client, &manifest(client));
    assert_eq!(schema, "Bucket, Key, ReplicationStatus");
    let expected = [
        ("before", ""),
        ("received", "REPLICA"),
        ("sent", "COMPLETED"),
    ];
    let expected = expected.map(|(key, status)| format!("\"photos\",\"{key}\",\"{status}\"\n"));
    assert_eq!(rows, expected.concat());
    server.stop();
}

#[test]
fn a_job_deletes_what_an_inventory_lists() {
    let site = site_with_short_days();
    let server = site.start();
    let client = &server.client;
    for bucket in ["photos", "reports"] {
        make_bucket(client, bucket);
    }
    for key in ["2030/a b", "2030/c", "d"] {
        must_put(client, &format!("photos/{key}"), b"123");
    }
    configure(client, INVENTORY);

    let name = manifest(client);
    must_put(client, "photos/later", b"4");
    let (schema, rows) = rows(client, &name);
    assert_eq!(schema, "Bucket, Key, Size");
    let row = |key: &str| format!("\"photos\",\"{key}\",\"3\"\n");
    assert_eq!(rows, row("2030/a%20b") + &row("2030/c") + &row("d"));

    let list = format!("s3://reports/{name}");
    let delete = ["job", "submit", "delete", "s3://photos", "--wait", "--list"];
    must_run(&mut server.admin(&[&delete[..], &[list.as_str()]].concat()));
    let left = list_all(client, "photos", 1_000).expect("the bucket can be listed");
    let left: Vec<_> = left.iter().map(|object| object.key.as_str()).collect();
    assert_eq!(left, ["later"]);
    server.stop();
}
