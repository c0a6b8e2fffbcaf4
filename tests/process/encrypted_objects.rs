//! No file of a store contains an encrypted object in clear text, and a rotation of the keys keeps all objects readable.

use std::path::Path;

use cairn_compat_suite::checksums::{base64, content_md5};
use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::{completion, make_bucket, must_put, send_when_available, upload_id};
use cairn_tests::secrets::files_with;
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};

const SHORT: &str = "the clear text of a short object";
const LONG: &str = "the clear text of a long object!";
const PART: &str = "the clear text of a part, in MiB";
const PLAIN: &str = "the text of an unencrypted file.";

/// The headers of a write, and those that a read needs too.
type Kind = (Vec<(&'static str, String)>, Vec<(&'static str, String)>);

fn kinds() -> [(&'static str, Kind); 3] {
    const METHOD: &str = "x-amz-server-side-encryption";
    let key = [7; 32];
    let customer = vec![
        (
            "x-amz-server-side-encryption-customer-algorithm",
            "AES256".to_owned(),
        ),
        ("x-amz-server-side-encryption-customer-key", base64(&key)),
        (
            "x-amz-server-side-encryption-customer-key-md5",
            content_md5(&key),
        ),
    ];
    let named = vec![
        (METHOD, "aws:kms".to_owned()),
        (
            "x-amz-server-side-encryption-aws-kms-key-id",
            "photos".to_owned(),
        ),
    ];
    [
        ("s3", (vec![(METHOD, "AES256".to_owned())], Vec::new())),
        ("kms", (named, Vec::new())),
        ("c", (customer.clone(), customer)),
    ]
}

fn send(client: &Client, call: Call, headers: &[(&str, String)]) -> cairn_compat_suite::Response {
    let call = headers
        .iter()
        .fold(call, |call, (name, value)| call.header(name, value));
    let response = send_when_available(client, &call);
    assert_eq!(response.status, 200, "{}", response.text());
    response
}

fn bodies() -> [(&'static str, Vec<u8>); 2] {
    let long = LONG.repeat(200_000 / LONG.len());
    [("short", SHORT.into()), ("long", long.into())]
}

/// Writes objects of each kind and length, and one from an upload with two parts.
fn write(client: &Client) {
    for (kind, (write, read)) in kinds() {
        for (name, body) in bodies() {
            let put = Call::new("PUT", &format!("photos/{kind}-{name}"));
            send(client, put.body(body), &write);
        }
        let path = format!("photos/{kind}-parts");
        let begin = Call::new("POST", &path).query("uploads", "");
        let id = upload_id(&send(client, begin, &write)).expect("the upload has an id");
        let part = PART.repeat((5 << 20) / PART.len());
        let etags: Vec<String> = (1..=2)
            .map(|number: u32| {
                let put = Call::new("PUT", &path).query("partNumber", &number.to_string());
                let put = put.query("uploadId", &id).body(part.clone());
                let put = send(client, put, &read);
                put.header("etag").unwrap_or_default().to_owned()
            })
            .collect();
        let complete = Call::new("POST", &path).query("uploadId", &id);
        send(client, complete.body(completion(&etags)), &read);
    }
}

fn check(client: &Client) {
    for (kind, (_, read)) in kinds() {
        for (name, body) in bodies() {
            let get = Call::new("GET", &format!("photos/{kind}-{name}"));
            assert!(send(client, get, &read).body == body, "{kind} {name}");
        }
        let get = Call::new("GET", &format!("photos/{kind}-parts"));
        assert_eq!(send(client, get, &read).body.len(), 10 << 20, "{kind}");
    }
}

#[test]
fn an_encrypted_object_is_in_no_file() {
    let mut site = Site::new(3);
    site.arguments = vec!["--sse-c-over-http".to_owned()];
    let server = site.start();
    make_bucket(&server.client, "photos");
    let created = must_run(&mut server.admin(&["key", "create", "photos"]));
    assert!(
        created.starts_with("photos\tenabled\tversion 1\t"),
        "{created}"
    );
    write(&server.client);
    check(&server.client);
    let found = |secrets: &[&str]| {
        let directories = site.directories.iter().map(|path| path.as_path());
        let found = directories.flat_map(|path: &Path| files_with(path, secrets));
        found.collect::<Vec<_>>()
    };
    let leaks = found(&[SHORT, LONG, PART]);
    assert!(leaks.is_empty(), "{leaks:?}");
    must_put(&server.client, "photos/plain", PLAIN.as_bytes());
    assert!(!found(&[PLAIN]).is_empty(), "the search finds clear text");

    for key in ["aws/s3", "photos"] {
        let rotated = must_run(&mut server.admin(&["key", "rotate", key]));
        assert!(rotated.contains("version 2"), "{rotated}");
    }
    check(&server.client);
    server.stop();
    let server = site.start();
    check(&server.client);
    write(&server.client);
    let listed = must_run(&mut server.admin(&["key", "list"]));
    assert_eq!(listed.lines().count(), 2, "{listed}");
    let refused = must_fail(&mut server.admin(&["key", "delete", "aws/s3"]));
    assert!(refused.contains("aws/s3"), "{refused}");
    let deleted = must_run(&mut server.admin(&["key", "delete", "photos", "--days", "7"]));
    assert!(deleted.contains("deleting after 2"), "{deleted}");
    must_run(&mut server.admin(&["key", "enable", "photos"]));
    // The gateway remembers a disabled key for a second.
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    check(&server.client);
    server.kill_nine();
    let leaks = found(&[SHORT, LONG, PART]);
    assert!(leaks.is_empty(), "{leaks:?}");
}
