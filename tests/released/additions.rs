//! The data of feature level 7: annotations, encrypted and imported objects, a lifecycle rule, a
//! storage class, a job, access logs and an inventory.
//!
//! `level-7/one-directory.tar.gz` is the directory that [`a_store_of_level_6_gets_them`] leaves. With an absolute path in
//! `CAIRN_ARCHIVE`, the test packs it into this file.

use std::path::Path;
use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{completion, make_bucket, put, upload_id};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;

use crate::versions::{as_released, must_have_annotation, must_take_annotations, pack, send};
use crate::{clock, release};

const BUCKET: &str = "additions";
const JOB: &str = "tag-all";
/// Header and value that ask for an encryption, and the key of the object that has it.
const ENCRYPTED: [(&str, &str, &str); 2] = [
    ("sse-s3", "x-amz-server-side-encryption", "AES256"),
    ("sse-kms", "x-amz-server-side-encryption", "aws:kms"),
];
const RULES: &str = "<LifecycleConfiguration><Rule><ID>old</ID><Filter><Prefix>logs/</Prefix></Filter>\
    <Status>Enabled</Status><Expiration><Days>3650</Days></Expiration></Rule></LifecycleConfiguration>";

const POLICY: &str = r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "s3:PutObject",
    "Principal": {"Service": ["logging.s3.amazonaws.com", "s3.amazonaws.com"]}, "Resource": "arn:aws:s3:::reports/*"}}"#;
const LOGGING: &str = "<BucketLoggingStatus><LoggingEnabled><TargetBucket>reports</TargetBucket>\
    <TargetPrefix>requests/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>";
const INVENTORY: &str = "<InventoryConfiguration><Destination><S3BucketDestination>\
    <Bucket>arn:aws:s3:::reports</Bucket><Format>Parquet</Format></S3BucketDestination></Destination><Id>all</Id>\
    <IncludedObjectVersions>All</IncludedObjectVersions><IsEnabled>true</IsEnabled>\
    <Schedule><Frequency>Weekly</Frequency></Schedule></InventoryConfiguration>";

/// More than one cell, so that the object is stored in a chunk.
fn long() -> Vec<u8> {
    let bytes = (0_u32..20_000).flat_map(u32::to_le_bytes);
    bytes.collect()
}

fn path(key: &str) -> String {
    format!("{BUCKET}/{key}")
}

/// Writes everything that [`must_have_them`] expects.
fn write(client: &Client) {
    make_bucket(client, BUCKET);
    for (key, header, value) in ENCRYPTED {
        for (kind, body) in [("short", b"short".to_vec()), ("long", long())] {
            let call = put(&path(&format!("{key}-{kind}")), body).header(header, value);
            send(client, &call, 200);
        }
    }
    upload_encrypted_parts(client);
    let cold = put(&path("logs/cold"), b"cold".to_vec());
    send(client, &cold.header("x-amz-storage-class", "GLACIER"), 200);
    let rules = Call::new("PUT", BUCKET).query("lifecycle", "").body(RULES);
    send(client, &rules, 200);
    let job = format!(
        r#"{{"kind":"tag","name":"{JOB}","specification":{{"objects":{{"bucket":"{BUCKET}","prefix":"logs/"}},"set":{{"by":"job"}}}}}}"#
    );
    let submitted = client.send(&Call::new("POST", "v1/jobs").body(job));
    let submitted = submitted.expect("the server answers");
    assert!(submitted.status < 300, "{}", submitted.text());
    eventually("the job ends", HANG_LIMIT, || {
        let text = send(client, &Call::new("GET", &format!("v1/jobs/{JOB}")), 200).text();
        text.contains("\"done\"").then_some(()).ok_or(text)
    });
}

/// Requests access logs and inventories of the bucket.
fn request_reports(client: &Client) {
    make_bucket(client, "reports");
    let allow = Call::new("PUT", "reports").query("policy", "");
    send(client, &allow.body(POLICY), 204);
    let logging = Call::new("PUT", BUCKET).query("logging", "");
    send(client, &logging.body(LOGGING), 200);
    let inventory = Call::new("PUT", BUCKET).query("inventory", "");
    send(client, &inventory.query("id", "all").body(INVENTORY), 204);
}

/// Imports an object, and another one that contains the modification time of the first.
fn import(server: &Server<'_>) {
    let old = Site::new(1);
    let source = old.start();
    make_bucket(&source.client, "imported");
    send(
        &source.client,
        &put("imported/object", b"old".to_vec()),
        200,
    );
    let head = send(&source.client, &Call::new("HEAD", "imported/object"), 200);
    let written = head.header("last-modified").expect("the object has a time");
    send(
        &source.client,
        &put("imported/time", written.as_bytes().to_vec()),
        200,
    );
    // The time of the import is another one.
    std::thread::sleep(Duration::from_secs(2));
    let mut import = server.admin(&["import", "--from", &source.endpoint, "--bucket", "imported"]);
    import.env("CAIRN_ROOT_ACCESS_KEY", release::ACCESS_KEY);
    import.env("CAIRN_ROOT_SECRET_KEY", release::SECRET_KEY);
    let keys = source.client.credentials();
    import.env("CAIRN_SOURCE_ACCESS_KEY", &keys.access_key);
    import.env("CAIRN_SOURCE_SECRET_KEY", &keys.secret_key);
    must_run(&mut import);
    source.stop();
}

fn upload_encrypted_parts(client: &Client) {
    let parts = path("parts");
    let create = Call::new("POST", &parts).query("uploads", "");
    let create = create.header("x-amz-server-side-encryption", "AES256");
    let upload = upload_id(&send(client, &create, 200)).expect("the upload has an id");
    let part = put(&parts, long())
        .query("partNumber", "1")
        .query("uploadId", &upload);
    let response = send(client, &part, 200);
    let etag = response.header("etag").expect("the part has an ETag");
    let complete = Call::new("POST", &parts).query("uploadId", &upload);
    send(client, &complete.body(completion(&[etag.to_owned()])), 200);
}

fn must_have_them(client: &Client) {
    for (key, header, value) in ENCRYPTED {
        for (kind, body) in [("short", b"short".to_vec()), ("long", long())] {
            let call = Call::new("GET", &path(&format!("{key}-{kind}")));
            let found = send(client, &call, 200);
            assert!(found.body == body, "{key}-{kind}");
            assert_eq!(found.header(header), Some(value));
        }
    }
    let parts = send(client, &Call::new("GET", &path("parts")), 200);
    assert!(parts.body == long(), "the object of an upload");
    let cold = send(client, &Call::new("GET", &path("logs/cold")), 200);
    assert_eq!(cold.text(), "cold");
    assert_eq!(cold.header("x-amz-storage-class"), Some("GLACIER"));
    let expires = cold.header("x-amz-expiration").unwrap_or_default();
    assert!(expires.contains("rule-id=\"old\""), "{expires}");
    let tags = Call::new("GET", &path("logs/cold")).query("tagging", "");
    let tags = send(client, &tags, 200).text();
    assert!(tags.contains("<Value>job</Value>"), "{tags}");
    let job = send(client, &Call::new("GET", &format!("v1/jobs/{JOB}")), 200).text();
    assert!(job.contains("\"done\""), "{job}");
    let imported = send(client, &Call::new("GET", "imported/object"), 200);
    let written = send(client, &Call::new("GET", "imported/time"), 200).text();
    assert_eq!(imported.header("last-modified"), Some(&written[..]));
    for (setting, part) in [
        ("logging", "<TargetPrefix>requests/</TargetPrefix>"),
        ("inventory", "<Format>Parquet</Format>"),
    ] {
        let get = Call::new("GET", BUCKET).query(setting, "");
        let stored = send(client, &get, 200).text();
        assert!(stored.contains(part), "{stored}");
    }
}

#[test]
#[ignore = "long: waits for the feature level, and makes an archive; a_directory_with_versions_and_locks and a_directory_with_encrypted_objects_and_a_job check the rule"]
fn a_store_of_level_6_gets_them() {
    let mut site = Site::new(0);
    release::unpack_level_6(site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    clock::accept(&as_released(&server));
    must_take_annotations(&as_released(&server));
    write(&as_released(&server));
    request_reports(&as_released(&server));
    import(&server);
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
fn a_directory_with_encrypted_objects_and_a_job() {
    let mut site = Site::new(0);
    release::unpack_level_7(site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    let server = site.start();
    must_have_them(&as_released(&server));
    must_have_annotation(&as_released(&server));
    server.stop();
}
