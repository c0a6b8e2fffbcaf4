//! Who has read, changed or been refused which object, through each entry point.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_identity::User;
use cairn_model::limits::ACCESS_LOGS_WAITING_MAX;
use cairn_s3::BucketName;
use cairn_service::accesses::{Access, Accesses, Outcome, Usage, UsedBucket};
use futures_util::FutureExt as _;
use serde_json::json;

use super::stage::{Stage, fields};
use super::*;
use crate::fakes::keyspace::cluster::CountersKey;
use crate::fakes::{Fault, Signer};

const COMMIT: (Method, &str) = (Method::POST, "/v1/buckets/bucket/commit");

fn refusals(events: &[Value]) -> Vec<&Value> {
    let all = events.iter();
    all.filter(|event| event["event"] == "refusal").collect()
}

#[tokio::test]
async fn the_chunk_api_and_searches_have_lines() {
    let stage = Stage::with_objects(&["a", "hr/b"]).await;
    let anna = stage.anna().await;
    for (target, status) in [
        ("/cas/objects/bucket/a", 200),
        ("/cas/objects/bucket/hr/b", 403),
        ("/v1/catalog?bucket=bucket", 200),
    ] {
        let base = [("x-cairn-base", "bucket/a")];
        let headers = if target.starts_with("/cas") {
            &base[..]
        } else {
            &[]
        };
        let got = stage.send(&anna, (Method::GET, target), headers, "").await;
        assert_eq!(got.status, status, "{target}: {}", got.text());
    }
    stage
        .must(Method::POST, "/cas/objects/bucket/new", r#"{"chunks":[]}"#)
        .await;
    let expected = [
        "API.GET.BUCKET - 200",
        "CAS.GET.OBJECT a 200",
        "CAS.GET.OBJECT hr/b 403",
        "CAS.PUT.OBJECT new 200",
    ];
    assert_eq!(stage.accesses().await, expected);
    let events = stage.audit().await;
    let [refused] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!(
        (&refused["bucket"], &refused["key"]),
        (&json!("bucket"), &json!("hr/b"))
    );
}

#[tokio::test]
async fn commits_and_renames_name_each_object() {
    let stage = Stage::with_objects(&["a", "b", "c", "hr/d"]).await;
    let anna = stage.anna().await;
    let commit = json!({ "operations": [
        { "rename": { "key": "a2", "from": "a" } },
        { "put": { "key": "x y\n", "base64": "" } },
        { "delete": { "key": "b" } },
    ]});
    let got = stage.send(&anna, COMMIT, &[], &commit.to_string()).await;
    assert_eq!(got.status, 200, "{}", got.text());
    let source = [("x-amz-rename-source", "/bucket/c")];
    let rename = (Method::PUT, "/bucket/c2?renameObject");
    let got = stage.send(&anna, rename, &source, "").await;
    assert_eq!(got.status, 200, "{}", got.text());
    let mut lines = stage.accesses().await;
    lines.retain(|line| !line.contains(".GET."));
    let expected = [
        "API.DELETE.OBJECT a 204",
        "API.DELETE.OBJECT b 204",
        "API.PUT.OBJECT a2 200",
        "API.PUT.OBJECT x%20y%0A 200",
        "REST.DELETE.OBJECT c 204",
        "REST.PUT.RENAME_OBJECT c2 200",
    ];
    assert_eq!(lines, expected);

    let commit =
        json!({ "operations": [{ "delete": { "key": "a2" } }, { "delete": { "key": "hr/d" } }] });
    let got = stage.send(&anna, COMMIT, &[], &commit.to_string()).await;
    assert_eq!(got.status, 403);
    let expected = ["API.DELETE.OBJECT a2 403", "API.DELETE.OBJECT hr/d 403"];
    assert_eq!(stage.accesses().await, expected, "nothing was deleted");
    let events = stage.audit().await;
    assert_eq!(events.len(), 1, "{events:?}");
    assert_eq!(
        events[0]["objects"],
        json!([{ "bucket": "bucket", "key": "hr/d" }])
    );
}

#[tokio::test]
async fn a_restore_has_lines_for_what_it_changes_and_a_dry_run_has_none() {
    let stage = Stage::with_objects(&[]).await;
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    stage.must(Method::PUT, "/bucket?versioning", enabled).await;
    for key in ["/bucket/kept", "/bucket/lost"] {
        stage.must(Method::PUT, key, "x").await;
    }
    let counters = stage.site.metadata.row(&CountersKey).unwrap();
    let to = Timestamp::from_millis(counters.time_ms).to_iso8601();
    stage.must(Method::DELETE, "/bucket/lost", "").await;
    stage.must(Method::PUT, "/bucket/new", "x").await;
    stage.accesses().await;
    let changed = ["API.DELETE.OBJECT new 204", "API.PUT.OBJECT lost 200"];
    for (dry_run, expected) in [(true, &[][..]), (false, &changed[..])] {
        let asked = json!({ "to": to, "dry_run": dry_run }).to_string();
        let restore = (Method::POST, "/v1/buckets/bucket/restore");
        let got = stage
            .send(&stage.site.signer("root"), restore, &[], &asked)
            .await;
        assert_eq!(got.status, 200, "{}", got.text());
        let mut lines = stage.accesses().await;
        lines.retain(|line| !line.contains(".GET."));
        assert_eq!(lines, expected, "{}", got.text());
    }
}

/// The bucket has no access logs here.
#[tokio::test]
async fn refusals_inside_a_deletion_of_many_objects_have_a_line() {
    let stage = Stage::with_objects(&["a"]).await;
    stage
        .must(Method::PUT, "/bucket?logging", "<BucketLoggingStatus/>")
        .await;
    let anna = stage.anna().await;
    let denied = (0..150).map(|number| format!("<Object><Key>hr/{number:03}</Key></Object>"));
    let denied: String = denied.collect();
    let batch = format!("<Delete><Object><Key>a</Key></Object>{denied}</Delete>");
    let md5 = STANDARD.encode(cairn_digest::Md5::of(batch.as_bytes()));
    for _ in 0..2 {
        let (delete, headers) = ((Method::POST, "/bucket?delete"), [("content-md5", &*md5)]);
        let got = stage.send(&anna, delete, &headers, &batch).await;
        assert_eq!(got.status, 200, "{}", got.text());
    }
    let events = stage.audit().await;
    let [line, repeated] = &events[..] else {
        panic!("{events:?}");
    };
    let told = ["event", "operation", "key", "status", "omitted"].map(|name| &line[name]);
    assert_eq!(
        json!(told),
        json!(["refusal", "DeleteObjects", "hr/000", 403, 50])
    );
    assert_eq!(line["objects"].as_array().unwrap().len(), 100);
    assert_eq!(repeated["count"], 150);
}

#[tokio::test]
async fn a_job_has_lines_for_what_it_has_changed_and_was_refused() {
    let stage = Stage::with_objects(&["a", "hr/b"]).await;
    let anna = stage.anna().await;
    let list = json!({ "text": "bucket,a\nbucket,hr/b\nbucket,absent\n" });
    let objects = json!({ "objects": { "bucket": "bucket", "list": list } });
    let job = json!({ "kind": "delete", "name": "old", "specification": objects });
    stage.run_job(&anna, job).await;
    let text = stage.access_text().await;
    let lines = text.lines().map(fields);
    let told = lines.filter(|line| line[7].ends_with(".OBJECT"));
    let told = told.map(|line| [5, 6, 7, 8, 10, 28].map(|at| line[at]).join(" "));
    let (arn, key) = ("arn:aws:iam::000000000002:user/anna", &anna.access_key);
    let expected = [
        format!("{arn} old JOB.DELETE.OBJECT hr/b 403 {key}"),
        format!("{arn} old JOB.DELETE.OBJECT a 204 {key}"),
    ];
    assert!(told.eq(expected), "{text}");
    let events = stage.audit().await;
    let submitted = json!([
        { "kind": "job", "name": "old" },
        { "kind": "job-kind", "name": "delete" },
        { "kind": "bucket", "name": "bucket" },
    ]);
    assert_eq!(events[0]["targets"], submitted);
    let told = |line: &Value| json!([line["identity"], line["job"], line["key"]]);
    let refused: Vec<_> = refusals(&events).into_iter().map(told).collect();
    assert_eq!(refused, [json!([arn, "old", "hr/b"])]);
}

#[tokio::test]
async fn a_refused_job_has_no_line_for_the_objects_that_it_may_read() {
    let stage = Stage::with_objects(&["in/a"]).await;
    let anna = stage.anna().await;
    let job = json!({ "kind": "copy", "specification": {
        "objects": { "bucket": "bucket", "prefix": "in/" }, "to": { "bucket": "bucket", "prefix": "hr/" },
    }});
    let submit = (Method::POST, "/v1/jobs");
    let got = stage.send(&anna, submit, &[], &job.to_string()).await;
    assert_eq!(got.status, 403, "{}", got.text());
    assert_eq!(stage.accesses().await, ["API.PUT.OBJECT hr/a 403"]);
}

#[tokio::test]
async fn a_line_names_who_is_behind_a_session_or_a_service_account() {
    let stage = Stage::with_objects(&["a"]).await;
    let anna = stage.anna().await;
    let trust = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"000000000002"},"Action":"sts:AssumeRole"}}"#;
    let role = json!({ "RoleName": "idle", "AssumeRolePolicyDocument": trust });
    stage.iam("CreateRole", role).await;
    let assume =
        "Action=AssumeRole&RoleArn=arn:aws:iam::000000000002:role/idle&RoleSessionName=bob";
    let role = stage.session(&anna, assume).await;
    let federated = "Action=GetFederationToken&Name=bob";
    let federated = stage.session(&anna, federated).await;
    let own =
        json!({ "Statement": { "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "*" } });
    let asked = json!({ "UserName": "anna", "PolicyDocument": own.to_string() }).to_string();
    let path = "/v1/accounts/alice/CreateServiceAccount";
    let created = stage
        .site
        .call_as("root", Method::POST, path, &[], asked)
        .await;
    let created: Value = serde_json::from_slice(&created.body).unwrap();
    let text = |name: &str| created["AccessKey"][name].as_str().unwrap().to_owned();
    let service_account = Signer {
        access_key: text("AccessKeyId"),
        secret_key: text("SecretAccessKey"),
        ..anna.clone()
    };
    let line = stage.audit().await.pop().unwrap();
    let mut targets = line["targets"].as_array().unwrap().iter();
    let target = targets.find(|target| target["kind"] == "service-account");
    let added = target.unwrap()["added"].as_array().unwrap();
    assert!(added.contains(&json!("parent:anna")), "{line}");
    for signer in [role, federated, service_account] {
        let got = stage
            .send(&signer, (Method::GET, "/bucket/a"), &[], "")
            .await;
        assert_eq!(got.status, 403);
        let arn = "arn:aws:iam::000000000002:user/anna";
        assert_eq!(stage.audit().await[0]["person"], arn);
        assert_eq!(fields(stage.access_text().await.trim_end())[29], arn);
    }
}

#[tokio::test]
async fn a_client_cannot_hide_a_change_by_disconnecting() {
    let stage = Stage::with_objects(&["a"]).await;
    let alice = stage.site.signer("alice");
    let requests = [
        ((Method::DELETE, "/bucket/a"), ""),
        (
            (Method::POST, "/v1/iam/CreateUser"),
            r#"{"UserName":"eve"}"#,
        ),
    ];
    for (request, body) in requests {
        stage.site.metadata.fault(Fault::Hangs);
        let mut sent = Box::pin(stage.send(&alice, request, &[], body));
        for _ in 0..200 {
            assert!((&mut sent).now_or_never().is_none());
            tokio::task::yield_now().await;
        }
    }
    assert_eq!(stage.accesses().await, ["REST.DELETE.OBJECT a 503"]);
    let line = &stage.audit().await[0];
    assert_eq!(line["error"], "Interrupted");
    assert_eq!(line["targets"][0]["name"], "eve");
}

/// Returns deletions whose lines have about 1 MiB.
async fn deletions(stage: &Stage) -> Accesses {
    stage.must(Method::HEAD, "/bucket", "").await;
    let service = &stage.site.gateway.inner.service;
    let name = BucketName::parse("bucket").unwrap();
    let logged = service.logged_bucket(&name).await.unwrap();
    let name = name.as_str().to_owned();
    let access = Access {
        bucket: Arc::new(UsedBucket { name, logged }),
        user: Arc::new(User::cluster()),
        key: "k".repeat(900),
        version: None,
        found_version: None,
        usage: Usage::Delete,
        outcome: Outcome::Done,
    };
    let (all, omitted) = (vec![access; 1_000], 0);
    Accesses { all, omitted }
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn a_job_waits_for_a_log_only_while_the_log_can_be_written() {
    let stage = Stage::with_objects(&[]).await;
    let (inner, some) = (&stage.site.gateway.inner, deletions(&stage).await);
    let logs = &inner.access_logs;
    let fill = || {
        let rounds = 1..ACCESS_LOGS_WAITING_MAX >> 20;
        let is_waiting = |_: &usize| {
            logs.add_job("large", &some);
            logs.room().now_or_never().is_none()
        };
        rounds.into_iter().find(is_waiting)
    };
    let rounds = fill().expect("the job waits");
    let mut waiting = Box::pin(logs.room());
    assert!((&mut waiting).now_or_never().is_none());
    let written = stage.access_text().await;
    assert_eq!(written.matches(" JOB.").count(), rounds * 1_000);
    assert!(waiting.now_or_never().is_some());

    fill().expect("the job waits again");
    let mut waiting = Box::pin(logs.room());
    assert!((&mut waiting).now_or_never().is_none());
    stage
        .site
        .clock
        .advance(tuning::ACCESS_LOGS_JOB_WAIT + Duration::from_secs(1));
    assert!(waiting.now_or_never().is_some(), "nothing writes the log");
    assert_eq!(fill(), None);
    stage.must(Method::PUT, "/bucket/last", "").await;
    let metrics = Request::get("/metrics").header("host", "s3.test");
    let metrics = stage.site.send(metrics.body("".into()).unwrap(), "".into());
    let metrics = metrics.await.text();
    assert!(!metrics.contains("cairn_access_log_lines_dropped_total 0\n"));
    assert!(
        stage.access_text().await.contains(" last "),
        "requests still have room"
    );
}
