//! The entry points of the JSON API: commits, searches, the change log, snapshots, restores and jobs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_grpc::messages::SubmitJobRequest;
use cairn_s3::uri;
use http::Method;
use serde_json::{Value, json};

use super::cell::{Cell, Outcome, Stop, Via, shows};
use super::chunks;
use super::store::{CONTENT, EARLY, LATE, METADATA, value};
use crate::fakes::Got;
use crate::websocket::Takeover;

/// This many changes include those of the objects that are read.
pub(super) const FIRST_CHANGES: u32 = 12;
const BUCKET: &str = "/v1/buckets/bucket";

#[derive(Clone, Copy)]
pub(super) enum Commit {
    Check,
    Put,
    Complete,
    Copy,
    Rename,
    Delete,
}

pub(super) async fn commit(cell: &Cell<'_>, kind: Commit) -> Outcome {
    let (from, key) = (cell.source(), cell.target());
    let mut operation = match kind {
        Commit::Check => json!({ "check": { "key": from }, "if_match": "*" }),
        Commit::Put => {
            let tags = cell.example.tag.map(|tag| json!({ "class": tag }));
            json!({ "put": { "key": key, "base64": STANDARD.encode(CONTENT), "tags": tags } })
        }
        Commit::Complete => {
            let parts = json!([{ "number": 1, "etag": cell.staged.part_etag }]);
            json!({ "complete": { "key": key, "upload_id": cell.staged.upload_id, "parts": parts } })
        }
        Commit::Copy => json!({ "copy": { "from": from, "key": key } }),
        Commit::Rename => json!({ "rename": { "from": from, "key": key } }),
        Commit::Delete => json!({ "delete": { "key": from } }),
    };
    if cell.example.is_conditional {
        operation["if_none_match"] = json!("*");
    }
    let document = json!({ "operations": [operation] }).to_string();
    cell.send(Method::POST, &format!("{BUCKET}/commit"), &[], &document)
        .await
        .map(drop)
}

pub(super) async fn archive_of_keys(cell: &Cell<'_>) -> Outcome {
    archive(cell, json!({ "keys": [cell.source()] })).await
}

pub(super) async fn archive_of_prefix(cell: &Cell<'_>) -> Outcome {
    archive(cell, json!({ "prefix": cell.prefix() })).await
}

async fn archive(cell: &Cell<'_>, selection: Value) -> Outcome {
    let got = cell
        .send(
            Method::POST,
            &format!("{BUCKET}/archive"),
            &[],
            &selection.to_string(),
        )
        .await?;
    // The entries are not compressed.
    let has_content = String::from_utf8_lossy(&got.body).contains(CONTENT);
    has_content.then_some(()).ok_or(Stop::Hidden)
}

async fn find(cell: &Cell<'_>, query: &str, wanted: &str) -> Outcome {
    shows(
        &cell
            .get(&format!(
                "/v1/catalog?bucket=bucket&prefix={}{query}",
                cell.encoded_prefix()
            ))
            .await?,
        wanted,
    )
}

pub(super) async fn search(cell: &Cell<'_>, query: &str) -> Outcome {
    find(cell, query, &cell.source()).await
}

pub(super) async fn search_past(cell: &Cell<'_>) -> Outcome {
    search(
        cell,
        &format!("&as_of={}", uri::encode(cell.store.past.get().unwrap())),
    )
    .await
}

pub(super) async fn search_metadata(cell: &Cell<'_>) -> Outcome {
    find(cell, "&details=true", METADATA).await
}

pub(super) async fn search_tags(cell: &Cell<'_>) -> Outcome {
    find(cell, "&details=true", "\"tags\":{").await
}

/// Returns the line of the change log about the object that is read.
async fn change(cell: &Cell<'_>) -> Result<Value, Stop> {
    let text = cell
        .get(&format!("/v1/changes?bucket=bucket&limit={FIRST_CHANGES}"))
        .await?
        .text();
    let line = text
        .lines()
        .find(|line| line.contains(&cell.source()))
        .ok_or(Stop::Hidden)?;
    Ok(serde_json::from_str(line).unwrap())
}

pub(super) async fn read_changes(cell: &Cell<'_>) -> Outcome {
    change(cell).await.map(drop)
}

pub(super) async fn read_digest(cell: &Cell<'_>) -> Outcome {
    change(cell)
        .await?
        .get("digest")
        .map(drop)
        .ok_or(Stop::Hidden)
}

pub(super) async fn open_socket(cell: &Cell<'_>) -> Outcome {
    let mut request = cell.request(Method::GET, "/v1/stream?after=now&bucket=bucket", &[], "");
    for (name, value) in [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
    ] {
        request.headers_mut().insert(name, value.parse().unwrap());
    }
    request.extensions_mut().insert(Takeover::default());
    cell.open_stream(request).await
}

pub(super) async fn compare_snapshot(cell: &Cell<'_>) -> Outcome {
    let target = format!(
        "{BUCKET}/snapshots/{EARLY}/diff?prefix={}",
        cell.encoded_prefix()
    );
    shows(&cell.get(&target).await?, &(cell.prefix() + "later"))
}

pub(super) async fn create_snapshot(cell: &Cell<'_>) -> Outcome {
    let target = format!("{BUCKET}/snapshots/new-{}", cell.number);
    cell.send(Method::PUT, &target, &[], "").await?;
    // The snapshot would hold the versions that other cells delete.
    cell.send(Method::DELETE, &target, &[], "")
        .await
        .map(drop)
        .map_err(|stop| Stop::Failed(format!("{stop:?}")))
}

pub(super) async fn delete_snapshot(cell: &Cell<'_>) -> Outcome {
    let target = format!("{BUCKET}/snapshots/spare-{}", cell.is_denied);
    cell.send(Method::DELETE, &target, &[], "").await.map(drop)
}

pub(super) async fn schedule_snapshots(cell: &Cell<'_>) -> Outcome {
    let target = format!("{BUCKET}/snapshot-schedule");
    cell.send(Method::PUT, &target, &[], r#"{"every":"1d","keep":1}"#)
        .await?;
    cell.send(Method::DELETE, &target, &[], "")
        .await
        .map(drop)
        .map_err(|stop| Stop::Failed(format!("{stop:?}")))
}

pub(super) async fn restore_version(cell: &Cell<'_>) -> Outcome {
    let document = json!({ "key": cell.target(), "version_id": cell.staged.version });
    let target = format!("{BUCKET}/restore-version");
    cell.send(Method::POST, &target, &[], &document.to_string())
        .await
        .map(drop)
}

pub(super) async fn restore(cell: &Cell<'_>) -> Outcome {
    let document = json!({ "to": cell.store.past.get(), "prefix": cell.target_prefix() });
    let got = cell
        .send(
            Method::POST,
            &format!("{BUCKET}/restore"),
            &[],
            &document.to_string(),
        )
        .await?;
    match value(&got)["keys"][0]["error"].as_str() {
        None => Ok(()),
        Some(error) => Err(of_failure(error)),
    }
}

#[derive(Clone, Copy)]
pub(super) enum Job {
    Verify,
    Copy,
    Move,
    RestoreTime,
    RestoreSnapshot,
    /// Restores a time at which the object did not exist.
    RestoreAbsence,
    Delete,
    DeleteListed,
    DeleteVersions,
    Tag,
}

#[derive(Clone, Copy)]
pub(super) enum Submission {
    Signed,
    Console,
    Grpc,
}

fn specification(cell: &Cell<'_>, job: Job) -> (&'static str, Value) {
    let objects = json!({ "bucket": "bucket", "prefix": cell.prefix() });
    let targets = json!({ "bucket": "bucket", "prefix": cell.target_prefix() });
    let overwrite = !cell.example.is_conditional;
    let past = cell.store.past.get();
    match job {
        Job::Verify => ("verify", json!({ "objects": objects })),
        Job::Copy => (
            "copy",
            json!({ "objects": objects, "to": targets, "overwrite": overwrite, "preserve": true }),
        ),
        Job::Move => (
            "move",
            json!({ "objects": objects, "to": { "prefix": cell.target_prefix() }, "overwrite": overwrite }),
        ),
        Job::RestoreTime => ("restore", json!({ "objects": targets, "to": past })),
        Job::RestoreSnapshot => ("restore", json!({ "objects": targets, "snapshot": LATE })),
        Job::RestoreAbsence => ("restore", json!({ "objects": objects, "to": past })),
        Job::Delete => ("delete", json!({ "objects": objects })),
        Job::DeleteListed => (
            "delete",
            json!({ "objects": { "bucket": "bucket", "list": { "text": cell.source() } } }),
        ),
        Job::DeleteVersions => (
            "delete",
            json!({ "objects": { "bucket": "bucket", "prefix": cell.prefix(), "versions": "all" } }),
        ),
        Job::Tag => (
            "tag",
            json!({ "objects": objects, "set": { "class": cell.new_tag(), "seen": "yes" }, "replace": true }),
        ),
    }
}

pub(super) async fn job(cell: &Cell<'_>, job: Job, submission: Submission) -> Outcome {
    let (kind, specification) = specification(cell, job);
    let name = format!("job-{}", cell.number);
    let document =
        json!({ "kind": kind, "name": name, "specification": specification }).to_string();
    let submit = async {
        match submission {
            Submission::Signed => cell.send(Method::POST, "/v1/jobs", &[], &document).await?,
            Submission::Console => {
                cell.through(Via::Console)
                    .send(Method::POST, "/v1/jobs", &[], &document)
                    .await?
            }
            Submission::Grpc => {
                let job = SubmitJobRequest {
                    kind: kind.to_owned(),
                    name: name.clone(),
                    specification: specification.to_string(),
                    ..Default::default()
                };
                chunks::call(cell, "Jobs/SubmitJob", job).await?
            }
        };
        Ok(name.clone())
    };
    run(cell, submit).await
}

/// A dry run names the objects with its prefix, whether or not the job could delete them.
pub(super) async fn dry_run(cell: &Cell<'_>) -> Outcome {
    let (kind, specification) = specification(cell, Job::Delete);
    let document = json!({ "kind": kind, "specification": specification }).to_string();
    shows(
        &cell
            .send(Method::POST, "/v1/dry-runs", &[], &document)
            .await?,
        &cell.source(),
    )
}

pub(super) async fn fork(cell: &Cell<'_>) -> Outcome {
    let bucket = format!("fork-{}", cell.number);
    let submit = async {
        let document = json!({ "to": bucket }).to_string();
        let job = cell
            .send(
                Method::POST,
                &format!("{BUCKET}/snapshots/{EARLY}/fork"),
                &[],
                &document,
            )
            .await?;
        Ok(value(&job)["name"].as_str().unwrap().to_owned())
    };
    let outcome = run(cell, submit).await;
    // The Deny statements that the fork inherits would apply to this check too.
    let (site, policy) = (&cell.store.site, format!("/{bucket}?policy"));
    site.call_as("root", Method::DELETE, &policy, &[], "").await;
    let target = format!("/{bucket}/{}", cell.source());
    let copy = site.call_as("root", Method::GET, &target, &[], "").await;
    shows(&copy, CONTENT).or(outcome.and(Err(Stop::Hidden)))
}

/// Verifies the objects in a list, of which none exists. Returns the job.
async fn verify_listed(cell: &Cell<'_>, list: Value, report: Value) -> Result<Value, Stop> {
    let name = format!("job-{}", cell.number);
    let specification = json!({ "objects": { "bucket": "bucket", "list": list } });
    let job =
        json!({ "kind": "verify", "name": name, "specification": specification, "report": report });
    let submit = async {
        cell.send(Method::POST, "/v1/jobs", &[], &job.to_string())
            .await?;
        Ok(name.clone())
    };
    finish(cell, submit).await
}

/// The failures of a job show the content of the object that it uses as its list.
pub(super) async fn read_as_list(cell: &Cell<'_>) -> Outcome {
    let list = json!({ "object": { "bucket": "bucket", "key": cell.prefix() + "parts" } });
    verify_listed(cell, list, Value::Null).await?;
    shows(&failures(cell).await, &CONTENT.replace(' ', "%20"))
}

pub(super) async fn write_report(cell: &Cell<'_>) -> Outcome {
    let report = json!({ "bucket": "bucket", "prefix": cell.target_prefix() });
    let job = verify_listed(cell, json!({ "text": "open/missing" }), report).await?;
    job["reports"].get(0).map(drop).ok_or(Stop::Hidden)
}

async fn failures(cell: &Cell<'_>) -> Got {
    let target = format!("/v1/jobs/{}/failures", cell.job.get().unwrap());
    cell.store.own(Method::GET, &target, &[], "").await
}

/// Runs a job that must succeed for each object.
async fn run(cell: &Cell<'_>, submit: impl Future<Output = Result<String, Stop>>) -> Outcome {
    if finish(cell, submit).await?["failures"] == 0 {
        return Ok(());
    }
    Err(of_failure(&failures(cell).await.text()))
}

/// Submits a job, and returns it at its end. What a rule withdraws is withdrawn between the two.
async fn finish(
    cell: &Cell<'_>,
    submit: impl Future<Output = Result<String, Stop>>,
) -> Result<Value, Stop> {
    let store = cell.store;
    if cell.is_denied {
        store.grant().await;
    }
    let name = submit.await;
    if cell.is_denied {
        store.withdraw().await;
    }
    let name = name?;
    let target = format!("/v1/jobs/{name}");
    cell.job.set(name).unwrap();
    let ended = async {
        loop {
            for _ in 0..20 {
                tokio::task::yield_now().await;
            }
            let job = value(&store.own(Method::GET, &target, &[], "").await);
            let has_stopped = ["done", "failed", "paused"]
                .iter()
                .any(|status| job["status"] == *status);
            if has_stopped || job["problem"].is_string() {
                return job;
            }
        }
    };
    let mut worker = store.worker.lock().await;
    let job = tokio::select! {
        () = worker.as_mut() => panic!("the gateway works on jobs no more"),
        job = tokio::time::timeout(cairn_fakes::HANG_LIMIT, ended) => job.unwrap(),
    };
    if job["status"] == "paused" {
        // A paused restore would keep others from its objects.
        store
            .own(Method::POST, &format!("{target}/cancel"), &[], "")
            .await;
        return Err(Stop::Refused(job["problem"].to_string()));
    }
    if let Some(problem) = job["problem"].as_str() {
        return Err(of_failure(problem));
    }
    Ok(job)
}

fn of_failure(text: &str) -> Stop {
    if text.contains("AccessDenied") || text.contains("QuotaExceeded") {
        Stop::Refused(text.to_owned())
    } else {
        Stop::Failed(text.to_owned())
    }
}
