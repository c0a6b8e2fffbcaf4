//! Users of MinIO lose nothing when they leave it: one command copies all buckets and compares them, and another one
//! takes over the users.

mod archive;

use cairn_compat_suite::{Call, Client, Response};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, send_when_available};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};

use crate::minio::Minio;

const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const ENCRYPTED: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix>\
    </Filter><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>";
const READERS: &str = r#"{"Version":"2012-10-17","Statement":[{"Sid":"read all of it","Effect":"Allow",
    "Action":["s3:GetObject"],"Resource":["arn:aws:s3:::photos/*"]}]}"#;

pub(crate) fn must(client: &Client, call: &Call) -> Response {
    let response = send_when_available(client, call);
    assert!(response.status < 300, "{}", response.text());
    response
}

pub(crate) fn set(client: &Client, bucket: &str, setting: &str, document: &str) {
    let digest = cairn_compat_suite::checksums::content_md5(document.as_bytes());
    let call = Call::new("PUT", bucket).query(setting, "").body(document);
    must(client, &call.header("content-md5", &digest));
}

/// Writes versions, a delete marker, locks, encrypted objects and settings.
fn fill(minio: &Minio) {
    let client = &minio.client;
    for bucket in ["photos", "secrets"] {
        make_bucket(client, bucket);
    }
    set(client, "photos", "versioning", ENABLED);
    set(client, "photos", "lifecycle", LIFECYCLE);
    set(client, "secrets", "encryption", ENCRYPTED);
    for text in ["first", "second", "third"] {
        must_put(client, "photos/versions", text.as_bytes());
    }
    must_put(client, "photos/deleted", b"deleted");
    must(client, &Call::new("DELETE", "photos/deleted"));
    let described = Call::new("PUT", "photos/a b+c%é")
        .header("cache-control", "no-cache")
        .header("content-type", "text/x-test")
        .header("x-amz-meta-team", "blue")
        .header("x-amz-tagging", "year=2030&x=%20y");
    must(client, &described.body("described"));
    must_put(client, "secrets/encrypted", b"encrypted");
    let locked = Call::new("PUT", "locked").header("x-amz-bucket-object-lock-enabled", "true");
    must(client, &locked);
    let held = Call::new("PUT", "locked/contract")
        .header(
            "content-md5",
            &cairn_compat_suite::checksums::content_md5(b"signed"),
        )
        .header("x-amz-object-lock-legal-hold", "ON")
        .header("x-amz-object-lock-mode", "COMPLIANCE")
        .header(
            "x-amz-object-lock-retain-until-date",
            "2099-01-01T00:00:00Z",
        );
    must(client, &held.body("signed"));
    minio.mc(&["quota", "set", "old/photos", "--size", "1GiB"]);
    minio.mc(&[
        "event",
        "add",
        "old/photos",
        "arn:minio:sqs::hook:webhook",
        "--event",
        "put",
    ]);
}

/// Creates users, a group and access keys. Returns the directory with their export.
fn export_users(minio: &Minio, site: &Site) -> String {
    let policy = site.home().join("readers.json");
    std::fs::write(&policy, READERS).expect("a file");
    let policy = policy.to_str().expect("a path in UTF-8");
    minio.mc(&["admin", "policy", "create", "old", "read photos", policy]);
    minio.mc(&["admin", "user", "add", "old", "anna", "anna-secret"]);
    minio.mc(&["admin", "user", "add", "old", "bert", "bert-secret"]);
    minio.mc(&["admin", "group", "add", "old", "my team", "bert"]);
    minio.mc(&[
        "admin",
        "policy",
        "attach",
        "old",
        "read photos",
        "--user",
        "anna",
    ]);
    minio.mc(&[
        "admin",
        "policy",
        "attach",
        "old",
        "read photos",
        "--group",
        "my team",
    ]);
    for (key, more) in [
        ("annasend", &["--expiry-duration", "24h"][..]),
        ("annaskey", &[]),
    ] {
        let secret = format!("{key}-secret");
        let create = ["admin", "accesskey", "create", "old", "anna"];
        let keys = ["--access-key", key, "--secret-key", &secret];
        minio.mc(&[&create[..], &keys, more].concat());
    }
    minio.mc(&["admin", "cluster", "iam", "export", "old"]);
    archive::unpack(&site.home().join("old-iam-info.zip"), site.home());
    site.home().display().to_string()
}

/// Removes the legal hold of the contract.
fn release(client: &Client) {
    let free = "<LegalHold><Status>OFF</Status></LegalHold>";
    let digest = cairn_compat_suite::checksums::content_md5(free.as_bytes());
    let call = Call::new("PUT", "locked/contract").query("legal-hold", "");
    must(client, &call.header("content-md5", &digest).body(free));
}

fn import(server: &Server<'_>, minio: &Minio, more: &[&str]) -> std::process::Command {
    let words = ["import", "--from", &minio.endpoint];
    let mut command = server.admin(&[&words[..], more].concat());
    Minio::give_keys(&mut command);
    command
}

/// Returns the status of a read and of a write with an access key.
fn may(server: &Server<'_>, key: &str) -> [u16; 2] {
    let client = server
        .client
        .with_credentials(key, &format!("{key}-secret"));
    let calls = [
        Call::new("GET", "photos/versions"),
        Call::new("PUT", "photos/new").body("n"),
    ];
    calls.map(|call| client.send(&call).expect("the server answers").status)
}

#[test]
fn a_move_from_minio_loses_nothing() {
    let old = Site::new(0);
    let Some(minio) = Minio::start(old.home()) else {
        return;
    };
    fill(&minio);
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    make_bucket(&server.client, "own");
    // A bucket that exists keeps its settings.
    make_bucket(&server.client, "secrets");
    set(&server.client, "secrets", "encryption", ENCRYPTED);

    // Only the target of notifications belongs to MinIO.
    let page = must_fail(&mut import(&server, &minio, &["--all"]));
    for expected in [
        "compared\t3 of 3 buckets",
        "photos\t6 versions are the same\t1 differ\t0 only in Cairn",
        "locked\t1 versions are the same\t0 differ",
        "secrets\t1 versions are the same\t0 differ",
        "only in Cairn\t1 buckets: own",
        "open\trule\tphotos?notification rule 1\t",
    ] {
        assert!(page.contains(expected), "{expected}\n{page}");
    }

    let export = export_users(&minio, &old);
    let imported = must_run(&mut server.admin(&["import-iam", "--account", "root", &export]));
    assert!(
        imported.contains("access key annasend ends at "),
        "{imported}"
    );
    for key in ["anna", "bert", "annaskey", "annasend"] {
        assert_eq!(may(&server, key), [200, 403], "{key}");
    }

    // A later import brings what was changed about the versions.
    release(&minio.client);
    let held = || {
        let contract = must(&server.client, &Call::new("HEAD", "locked/contract"));
        contract.header("x-amz-object-lock-legal-hold") == Some("ON")
    };
    assert!(held());
    must_fail(&mut import(&server, &minio, &["--all"]));
    assert!(!held());

    // What changes afterwards is found by a comparison alone.
    must_put(&server.client, "secrets/encrypted", b"written here");
    must_put(&minio.client, "photos/versions", b"fourth");
    must(
        &server.client,
        &Call::new("PUT", "locked/contract")
            .query("tagging", "")
            .body(TAGS),
    );
    let page = must_fail(&mut import(&server, &minio, &["--all", "--compare"]));
    for expected in [
        "secrets\t0 versions are the same\t0 differ\t1 only in Cairn",
        "photos\tversions (version ",
        "locked\tcontract (version ",
        "These differ: tags.",
    ] {
        assert!(page.contains(expected), "{expected}\n{page}");
    }
    server.stop();
}

#[test]
fn automatic_encryption_becomes_the_default_of_the_bucket() {
    let old = Site::new(0);
    let variables = [
        ("MINIO_KMS_SECRET_KEY", crate::minio::KMS),
        ("MINIO_KMS_AUTO_ENCRYPTION", "on"),
    ];
    let Some(minio) = Minio::start_with(old.home(), &variables) else {
        return;
    };
    make_bucket(&minio.client, "records");
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    let page = must_fail(&mut import(&server, &minio, &["--all"]));
    assert!(page.contains("Restart Cairn with --encrypt"), "{page}");
    let written = must(&server.client, &Call::new("PUT", "records/a").body("a"));
    let encryption = written.header("x-amz-server-side-encryption");
    assert_eq!(encryption, Some("AES256"));
    server.stop();
}

#[test]
fn a_key_that_minio_does_not_list_fails_the_import_and_the_comparison() {
    let old = Site::new(0);
    let Some(minio) = Minio::start_with(old.home(), &[("MINIO_SCANNER_SPEED", "fastest")]) else {
        return;
    };
    make_bucket(&minio.client, "nested");
    must_put(&minio.client, "nested/a", b"listed");
    must_put(&minio.client, "nested/a/b", b"not listed");
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    eventually("MinIO has counted both keys", HANG_LIMIT, || {
        let usage = Call::new("GET", "minio/admin/v3/datausageinfo");
        let usage = must(&minio.client, &usage).text();
        let is_counted = usage.contains(r#""objectsCount":2"#);
        is_counted.then_some(()).ok_or(usage)
    });
    for mode in [&[][..], &["--compare"]] {
        let options = [&["--bucket", "nested"], mode].concat();
        let page = must_fail(&mut import(&server, &minio, &options));
        assert!(page.contains("were not copied: 1."), "{page}");
        // MinIO's count says nothing about a prefix.
        let options = [&options[..], &["--prefix", "a"]].concat();
        let output = import(&server, &minio, &options).output().unwrap();
        let page = [output.stdout, output.stderr].concat();
        let page = String::from_utf8_lossy(&page);
        assert!(page.contains("such keys were not copied"), "{page}");
    }
    server.stop();
}

const TAGS: &str = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
