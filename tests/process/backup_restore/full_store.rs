//! A store with every kind of state that clients can see.

use std::collections::BTreeMap;

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::s3::{self, make_bucket, must_put, put};
use cairn_tests::server::Server;
use cairn_tests::sites::{SitePair, iam};
use cairn_tests::tools::must_run;
use cairn_world::sim::seeded_bytes;
use sha2::{Digest as _, Sha256};

const SETTINGS: [(&str, &str); 4] = [
    (
        "tagging",
        "<Tagging><TagSet><Tag><Key>team</Key><Value>blue</Value></Tag></TagSet></Tagging>",
    ),
    (
        "lifecycle",
        "<LifecycleConfiguration><Rule><ID>old</ID><Filter><Prefix>logs/</Prefix></Filter>\
        <Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>",
    ),
    (
        "notification",
        "<NotificationConfiguration><QueueConfiguration><Id>all</Id>\
        <Queue>arn:cairn:sqs:us-east-1:hook:webhook</Queue><Event>s3:ObjectCreated:*</Event>\
        </QueueConfiguration></NotificationConfiguration>",
    ),
    (
        "replication",
        "<ReplicationConfiguration><Role>none</Role><Rule><ID>all</ID><Status>Enabled</Status>\
        <Priority>1</Priority><Filter><Prefix>new/</Prefix></Filter>\
        <DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>\
        <Destination><Bucket>arn:aws:s3:::far/replicas</Bucket></Destination></Rule></ReplicationConfiguration>",
    ),
];
const LEASED: &[u8] = &[b'l'; 6_000];

fn must(client: &Client, call: Call) -> String {
    SitePair::must(client, call).text()
}

fn annotation(method: &str) -> Call {
    let call = Call::new(method, "all/copy").query("annotation", "");
    call.query("annotationName", "note")
}

fn leased() -> String {
    format!("cas/chunks/{}", hex::encode(Sha256::digest(LEASED)))
}

fn of_upload(method: &str, upload: &str) -> Call {
    Call::new(method, "all/unfinished").query("uploadId", upload)
}

/// Fills a store whose replication target is at `far`. Returns the ID of an unfinished upload.
pub(super) fn fill(server: &Server<'_>, far: &str) -> String {
    let client = &server.client;
    must(
        client,
        Call::new("PUT", "all").header("x-amz-bucket-object-lock-enabled", "true"),
    );
    must_run(&mut server.admin(&["kms-key", "create", "own"]));
    for (seed, length) in (1..).zip([0, 100, 5_000, 300_001, 1_500_000]) {
        must_put(client, "all/versions", &seeded_bytes(seed, length));
    }
    must(client, Call::new("DELETE", "all/versions"));
    let locked = put("all/locked", seeded_bytes(6, 70_000))
        .header("x-amz-object-lock-mode", "COMPLIANCE")
        .header(
            "x-amz-object-lock-retain-until-date",
            "2090-01-01T00:00:00Z",
        )
        .header("x-amz-object-lock-legal-hold", "ON")
        .header("x-amz-tagging", "colour=red")
        .header("x-amz-meta-origin", "camera");
    must(client, locked);
    must(
        client,
        Call::new("PUT", "all/copy").header("x-amz-copy-source", "all/locked"),
    );
    must(client, annotation("PUT").body("a note ".repeat(1_300)));
    let secret = put("all/secret", seeded_bytes(8, 200_000))
        .header("x-amz-server-side-encryption", "aws:kms")
        .header("x-amz-server-side-encryption-aws-kms-key-id", "own");
    must(client, secret);
    let begun = client.send(&Call::new("POST", "all/unfinished").query("uploads", ""));
    let upload = begun
        .ok()
        .as_ref()
        .and_then(s3::upload_id)
        .expect("the upload begins");
    let part = of_upload("PUT", &upload).query("partNumber", "1");
    must(client, part.body(seeded_bytes(9, 80_000)));
    must(client, put(&leased(), LEASED.to_vec()));
    make_bucket(client, "plain");
    must_put(client, "plain/overwritten", &seeded_bytes(10, 90_000));
    must_put(client, "plain/overwritten", &seeded_bytes(11, 90_000));
    must_run(&mut server.snapshot(&["create", "all", "monday"]));
    must_run(&mut server.admin(&["bucket", "quota", "all", "--bytes", "1GB"]));
    let keys = ["--access-key", "alice-key", "--secret-key", "alice-secret"];
    must_run(server.admin(&["user", "add", "alice"]).args(keys));
    must(
        &client.with_credentials("alice-key", "alice-secret"),
        Call::new("PUT", "of-alice"),
    );
    let policy = iam::permission(&["locked"]);
    for command in [
        "CreateUser UserName=reader",
        "CreateAccessKey UserName=reader",
        &format!("PutUserPolicy UserName=reader PolicyName=read PolicyDocument={policy}"),
    ] {
        must(client, iam::call(command));
    }
    let mut target = server.admin(&["target", "add", "far", far]);
    target.env("CAIRN_TARGET_ACCESS_KEY", "far-key");
    must_run(target.env("CAIRN_TARGET_SECRET_KEY", "far-secret"));
    for (name, document) in SETTINGS {
        must(
            client,
            Call::new("PUT", "all").query(name, "").body(document),
        );
    }
    upload
}

/// Returns what the store answers to questions about everything that [`fill`] has stored.
pub(super) fn describe(client: &Client, upload: &str) -> BTreeMap<String, String> {
    let versions = Call::new("GET", "all").query("versions", "");
    let listed = xml::parse(&must(client, versions.clone())).expect("the listing is XML");
    let mut calls = vec![
        versions,
        Call::new("GET", ""),
        Call::new("GET", "plain/overwritten"),
        Call::new("GET", &leased()),
        Call::new("GET", "all/locked").query("tagging", ""),
        annotation("GET"),
        of_upload("GET", upload),
        Call::new("GET", "v1/buckets/all/snapshots"),
        Call::new("GET", "v1/buckets/all/usage"),
        Call::new("GET", "v1/accounts/root/usage"),
        Call::new("GET", "v1/keys"),
        Call::new("GET", "v1/replication/targets"),
        iam::call("ListUsers"),
        iam::call("ListAccessKeys UserName=reader"),
        iam::call("GetUserPolicy UserName=reader PolicyName=read"),
    ];
    calls.extend(SETTINGS.map(|(name, _)| Call::new("GET", "all").query(name, "")));
    for version in listed.all("Version") {
        let field = |name| version.child(name).unwrap_or_default();
        let path = format!("all/{}", field("Key"));
        calls.push(Call::new("GET", &path).query("versionId", field("VersionId")));
    }
    let mut answers = BTreeMap::new();
    for call in calls {
        let question = format!("{} {:?}", call.path, call.query);
        let mut answer = SitePair::must(client, call);
        answer.headers.retain(|(name, _)| {
            let varying = ["date", "x-amz-request-id", "x-amz-id-2", "x-amzn-requestid"];
            !varying.contains(&name.to_ascii_lowercase().as_str())
        });
        let body = match std::str::from_utf8(&answer.body) {
            Ok(text) => text.split("<ResponseMetadata>").take(1).collect(),
            Err(_) => hex::encode(Sha256::digest(&answer.body)),
        };
        answers.insert(question, format!("{:?} {body}", answer.headers));
    }
    let alice = client.with_credentials("alice-key", "alice-secret");
    answers.insert("alice".to_owned(), must(&alice, Call::new("GET", "")));
    answers
}

/// Completes the upload, and writes a version that is announced and replicated.
pub(super) fn go_on(client: &Client, upload: &str) {
    let parts = xml::parse(&must(client, of_upload("GET", upload))).expect("the listing is XML");
    must(
        client,
        of_upload("POST", upload).body(s3::completion(&parts.texts("Part/ETag"))),
    );
    let whole = SitePair::must(client, Call::new("GET", "all/unfinished"));
    assert!(whole.body == seeded_bytes(9, 80_000));
    must_put(client, "all/new/object", b"new");
}
