//! Snapshots of buckets, through S3 and `cairn snapshot`.

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};
use serde_json::json;

use crate::replication::bucket::{
    create, current, delete, delete_version, must, object, put, send, setting, with_body,
};
use crate::sites::pair::{Pair, Place};

const MONDAY: &str = "photos--monday-s3alias";

fn frozen(method: &str, key: &str) -> Call {
    Call::new(method, &format!("{MONDAY}/{key}"))
}

fn texts(client: &Client, call: &Call, path: &str) -> Vec<String> {
    xml::parse(&must(client, call).text())
        .expect("the answer is XML")
        .texts(path)
}

#[track_caller]
fn assert_refused(client: &Client, call: &Call, status: u16, why: &str) {
    let response = send(client, call);
    assert!(
        response.status == status && response.text().contains(why),
        "{}: {}",
        response.status,
        response.text()
    );
}

/// Makes the snapshot `monday`, and changes the bucket afterwards. Returns the held version of `changed`.
fn freeze_and_change(client: &Client) -> String {
    create(client);
    let held = put(client, "changed", "old");
    let encrypted = object("PUT", "deleted").header("x-amz-server-side-encryption", "aws:kms");
    must(
        client,
        &encrypted
            .header("x-amz-tagging", "kind=cat")
            .body(vec![b'x'; 100_000]),
    );
    must(client, &Call::new("PUT", MONDAY));
    put(client, "added", "new");
    put(client, "changed", "new");
    delete(client, "deleted");
    held
}

#[test]
fn nothing_changes_a_snapshot() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    let held = freeze_and_change(client);
    let deletion = "<Delete><Object><Key>changed</Key></Object></Delete>";
    for write in [
        frozen("PUT", "changed"),
        frozen("DELETE", "changed"),
        frozen("PUT", "other")
            .query("renameObject", "")
            .header("x-amz-rename-source", "changed"),
        Call::new("POST", &format!("v1/buckets/{MONDAY}/commit"))
            .body(r#"{"operations": [{"delete": {"key": "changed"}}]}"#),
        frozen("DELETE", "deleted").query("tagging", ""),
        frozen("POST", "large").query("uploads", ""),
        Call::new("DELETE", MONDAY).query("policy", ""),
        with_body(Call::new("POST", MONDAY).query("delete", ""), deletion),
    ] {
        assert_refused(client, &write, 403, "read-only");
    }
    assert_refused(
        client,
        &object("DELETE", "changed").query("versionId", &held),
        403,
        "bucket: monday.",
    );
    assert_refused(client, &Call::new("PUT", MONDAY), 409, "already");
    assert!(
        must_fail(&mut server.admin(&["job", "submit", "delete", &format!("s3://{MONDAY}")]))
            .contains("only be read")
    );
}

#[test]
fn a_snapshot_is_read_like_a_bucket() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    let held = freeze_and_change(client);
    let listing = || Call::new("GET", MONDAY);
    assert_eq!(
        texts(client, &listing(), "Contents/Key"),
        ["changed", "deleted"]
    );
    assert_eq!(
        texts(client, &listing().query("versions", ""), "Version/Key"),
        ["changed", "deleted"]
    );
    assert_eq!(
        must(client, &frozen("GET", "changed").query("versionId", "null")).text(),
        "old"
    );
    assert_eq!(must(client, &frozen("GET", "deleted")).body.len(), 100_000);
    assert_eq!(
        texts(
            client,
            &frozen("GET", "deleted").query("tagging", ""),
            "TagSet/Tag/Value"
        ),
        ["cat"]
    );
    assert_refused(client, &frozen("GET", "added"), 404, "NoSuchKey");
    let search = Call::new("GET", "v1/catalog")
        .query("bucket", MONDAY)
        .query("tag", "kind=cat");
    assert!(must(client, &search).text().contains(r#""key":"deleted""#));
    must(
        client,
        &object("PUT", "copy").header("x-amz-copy-source", &format!("{MONDAY}/changed")),
    );
    assert_eq!(current(client, "copy").unwrap(), "old");
    let buckets = |prefix| {
        texts(
            client,
            &Call::new("GET", "").query("prefix", prefix),
            "Buckets/Bucket/Name",
        )
    };
    assert_eq!(buckets("photos"), ["photos"]);
    assert_eq!(buckets("photos--"), [MONDAY]);

    must(client, &Call::new("DELETE", MONDAY));
    assert_refused(client, &frozen("GET", "changed"), 404, "NoSuchBucket");
    delete_version(client, "changed", &held);
}

#[test]
fn snapshots_need_their_own_actions_and_those_for_versions() {
    let site = Site::new(1);
    let server = site.start();
    freeze_and_change(&server.client);
    let user = json!({"id": "alice", "access_key": "alice-key", "secret_key": "alice-secret-key"});
    must(
        &server.client,
        &Call::new("POST", "v1/users").body(user.to_string()),
    );
    let alice = server
        .client
        .with_credentials("alice-key", "alice-secret-key");
    let calls = [
        frozen("GET", "changed"),
        frozen("GET", "deleted"),
        Call::new("GET", MONDAY),
        Call::new("PUT", "photos--other-s3alias"),
        Call::new("DELETE", MONDAY),
    ];
    for (actions, statuses) in [
        (json!(["s3:GetObject", "s3:ListBucket"]), [403; 5]),
        (json!("s3:*"), [200, 403, 200, 403, 403]),
        (json!("cairn:CreateSnapshot"), [403, 403, 403, 200, 403]),
        (json!("cairn:DeleteSnapshot"), [403, 403, 403, 403, 204]),
    ] {
        let resources = ["arn:aws:s3:::photos", "arn:aws:s3:::photos/changed"];
        let statement =
            json!({"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources});
        must(
            &server.client,
            &setting("policy", &json!({"Statement": statement}).to_string()),
        );
        assert_eq!(
            calls.each_ref().map(|call| send(&alice, call).status),
            statuses,
            "{actions}"
        );
    }
}

#[test]
fn a_restore_only_adds_versions_and_a_fork_keeps_the_encryption() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    freeze_and_change(client);
    let run = |words: &[&str]| must_run(&mut server.snapshot(words));
    let differences = "added\tadded\nchanged\tchanged\ndeleted\tdeleted\n";
    assert_eq!(run(&["diff", "photos", "monday"]), differences);
    run(&["create", "photos", "tuesday"]);

    let fork = ["fork", "photos", "monday", "trial"];
    run(&fork);
    assert!(must_fail(&mut server.snapshot(&fork)).contains("trial exists"));
    assert_eq!(
        texts(client, &Call::new("GET", "trial"), "Contents/Key"),
        ["changed", "deleted"]
    );
    let forked = must(client, &Call::new("GET", "trial/deleted"));
    assert_eq!(
        forked.header("x-amz-server-side-encryption"),
        Some("aws:kms")
    );
    assert!(forked.body == vec![b'x'; 100_000]);

    let versions = || {
        texts(
            client,
            &Call::new("GET", "photos").query("versions", ""),
            "Version/Key",
        )
        .len()
    };
    let before = versions();
    run(&["restore", "photos", "monday"]);
    assert_eq!(versions(), before + 2);
    assert_eq!(current(client, "changed").unwrap(), "old");
    assert_eq!(run(&["diff", "photos", "monday"]), "");
    assert_eq!(run(&["diff", "photos", "monday", "tuesday"]), differences);
}

#[test]
fn sites_share_a_snapshot_and_tell_when_it_is_incomplete() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    put(pair.here(), "kept", "old");
    let lost = put(pair.here(), "lost", "old");
    pair.settle();
    pair.set_cut(true);
    put(pair.there(), "kept", "late");
    must(pair.here(), &Call::new("PUT", MONDAY));
    delete_version(pair.there(), "lost", &lost);
    pair.set_cut(false);
    pair.settle();
    for client in [pair.here(), pair.there()] {
        assert_eq!(current(client, "kept").unwrap(), "late");
        assert_eq!(must(client, &frozen("GET", "kept")).text(), "old");
        assert!(
            must(client, &Call::new("GET", "v1/buckets/photos/snapshots"))
                .text()
                .contains("incomplete")
        );
    }
    put(pair.here(), "lost", "written again");
    let restore = json!({"objects": {"bucket": "photos"}, "snapshot": "monday"});
    let job = json!({"kind": "restore", "name": "back", "specification": restore});
    must(
        pair.here(),
        &Call::new("POST", "v1/jobs").body(job.to_string()),
    );
    eventually("the restore ends", HANG_LIMIT, || {
        let shown = must(pair.here(), &Call::new("GET", "v1/jobs/back")).text();
        shown
            .contains(r#""status":"done""#)
            .then_some(())
            .ok_or(shown)
    });
    assert_eq!(current(pair.here(), "kept").unwrap(), "old");
    assert_eq!(current(pair.here(), "lost").unwrap(), "written again");
}

#[test]
fn a_denied_read_of_the_bucket_is_denied_in_its_snapshots() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    freeze_and_change(client);
    let policy = json!({"Statement": {
        "Effect": "Deny", "Principal": "*", "Action": ["s3:GetObject", "s3:ListBucket"],
        "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/changed"],
    }});
    must(
        client,
        &Call::new("PUT", "photos")
            .query("policy", "")
            .body(policy.to_string()),
    );
    assert_refused(client, &frozen("GET", "changed"), 403, "s3:GetObject");
    assert_refused(client, &Call::new("GET", MONDAY), 403, "s3:ListBucket");
    must(client, &frozen("GET", "deleted"));
}

/// Gives many objects a content of three bytes.
fn put_many(client: &Client, base64: &str) {
    for page in 0..5 {
        let put = |number| json!({"put": {"key": format!("{page}/{number}"), "base64": base64}});
        let commit = json!({"operations": (0..250).map(put).collect::<Vec<_>>()});
        must(
            client,
            &Call::new("POST", "v1/buckets/photos/commit").body(commit.to_string()),
        );
    }
}

#[test]
fn a_fork_has_the_old_objects_and_outlives_its_snapshot() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    create(client);
    let content = "x".repeat(70_000);
    let held = put(client, "large", content.as_str());
    put(client, "small", "old");
    must(client, &Call::new("PUT", MONDAY));
    put(client, "small", "new");
    must_run(&mut server.snapshot(&["fork", "photos", "monday", "trial"]));
    must(client, &Call::new("DELETE", MONDAY));
    delete_version(client, "large", &held);
    assert_eq!(must(client, &Call::new("GET", "trial/small")).text(), "old");
    assert!(must(client, &Call::new("GET", "trial/large")).text() == content);
    let changes = must(
        client,
        &Call::new("GET", "v1/changes").query("bucket", "trial"),
    )
    .text();
    assert!(changes.contains(r#""commit_count":2"#), "{changes}");
}

#[test]
fn a_job_does_not_go_on_with_another_snapshot_of_the_same_name() {
    let site = Site::new(1);
    let server = site.start();
    let client = &server.client;
    create(client);
    put_many(client, "b2xk");
    must(client, &Call::new("PUT", MONDAY));
    must(client, &Call::new("PUT", "trial"));
    put_many(client, "bmV3");
    let copy = json!({"objects": {"bucket": MONDAY}, "to": {"bucket": "trial"}});
    let restore = json!({"objects": {"bucket": "photos"}, "snapshot": "monday"});
    for (kind, specification) in [("copy", copy), ("restore", restore)] {
        let job = json!({"kind": kind, "name": format!("my-{kind}"), "share": 2, "specification": specification});
        must(client, &Call::new("POST", "v1/jobs").body(job.to_string()));
        must(
            client,
            &Call::new("POST", &format!("v1/jobs/my-{kind}/pause")),
        );
    }
    let second = must_fail(&mut server.snapshot(&["restore", "photos", "monday"]));
    assert!(second.contains("my-restore still restores"), "{second}");
    must(client, &Call::new("DELETE", MONDAY));
    must(client, &Call::new("PUT", MONDAY));
    // A restart ends the long pauses of the jobs.
    server.kill_nine();
    let server = site.start();
    for job in ["v1/jobs/my-copy", "v1/jobs/my-restore"] {
        must(&server.client, &Call::new("POST", &format!("{job}/resume")));
        eventually("the job fails", HANG_LIMIT, || {
            let shown = must(&server.client, &Call::new("GET", job)).text();
            let has_failed = shown.contains(r#""status":"failed""#)
                && shown.contains("snapshot has been deleted");
            has_failed.then_some(()).ok_or(shown)
        });
    }
}
