//! What the cells have left behind: changes of objects, and lines in the audit log and in the access log.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use http::Method;
use serde_json::Value;

use super::cell::{Cell, Outcome};
use super::store::{CONTENT, Store};

#[derive(Clone, Debug, Default)]
pub(super) struct AuditFile(Arc<Mutex<Vec<u8>>>);

impl Write for AuditFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A line of the access log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Access {
    pub(super) requester: String,
    /// `from` or `to`, or nothing for a request to the bucket.
    pub(super) object: String,
    pub(super) is_refused: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub(super) outcome: Outcome,
    /// The changes in the folder of the cell, with the attributes of new objects.
    pub(super) effect: BTreeSet<String>,
    /// The events in the audit log, each with its identity.
    pub(super) audit: BTreeSet<String>,
    /// The objects in the folder of the cell that the audit log names as read.
    pub(super) audited_reads: BTreeSet<String>,
    pub(super) accesses: BTreeSet<Access>,
}

/// The logs of a whole row.
pub(super) struct Logs {
    changes: Vec<Value>,
    audit: Vec<Value>,
    accesses: Vec<Vec<String>>,
}

fn json_lines(bytes: &[u8]) -> Vec<Value> {
    serde_json::Deserializer::from_slice(bytes)
        .into_iter()
        .map(Result::unwrap)
        .collect()
}

/// Splits a line of the access log at the spaces outside of quotes and brackets.
fn fields(line: &str) -> Vec<String> {
    let mut is_enclosed = false;
    let ends_field = |letter| {
        is_enclosed ^= matches!(letter, '"' | '[' | ']');
        letter == ' ' && !is_enclosed
    };
    line.split(ends_field).map(str::to_owned).collect()
}

/// Returns the present end of the change log.
pub(super) async fn position(store: &Store) -> String {
    let got = store
        .own(Method::GET, "/v1/changes?after=now&bucket=bucket", &[], "")
        .await;
    json_lines(&got.body).last().unwrap()["position"]
        .as_str()
        .unwrap()
        .to_owned()
}

impl Logs {
    pub(super) async fn read(store: &Store, position: &str) -> Self {
        let gateway = &store.site.gateway;
        gateway.finish_audit_log().await;
        let audit = json_lines(&store.audit.0.lock().unwrap());
        gateway
            .inner
            .access_logs
            .finish(&gateway.inner.service)
            .await;
        let listed = store.own(Method::GET, "/logs", &[], "").await.text();
        let mut accesses = Vec::new();
        for rest in listed.split("<Key>").skip(1) {
            let (key, _) = rest.split_once('<').unwrap();
            let log = store
                .own(Method::GET, &format!("/logs/{key}"), &[], "")
                .await;
            accesses.extend(log.text().lines().map(fields));
        }
        let changes = store
            .own(
                Method::GET,
                &format!("/v1/changes?after={position}&bucket=bucket"),
                &[],
                "",
            )
            .await;
        let changes = json_lines(&changes.body);
        assert!(changes.len() < 1_000, "the changes need a second page");
        Self {
            changes,
            audit,
            accesses,
        }
    }

    pub(super) async fn observe(&self, cell: &Cell<'_>, outcome: Outcome) -> Observation {
        let address = cell.address().to_string();
        let job = cell.job.get();
        let object = |key: &str| {
            let name = key.strip_prefix(&cell.staged.folder)?;
            Some(name.split('/').next()?.to_owned())
        };
        let mut effect = BTreeSet::new();
        for change in &self.changes {
            let Some(name) = change["key"].as_str().and_then(object) else {
                continue;
            };
            let event = change["event"].as_str().unwrap();
            effect.insert(if event.starts_with("ObjectCreated") {
                format!("{name}: {}", describe(cell, change).await)
            } else {
                format!("{name}: {event}")
            });
        }
        // A job that succeeds for the object of the cell may rightly be refused others, as a fork is.
        let is_about_cell =
            |line: &Value| outcome.is_err() || line["key"].as_str().and_then(object).is_some();
        let audit = self.audit.iter().filter(|line| {
            line["client"] == address.as_str()
                || job.is_some_and(|job| line["job"] == *job && is_about_cell(line))
        });
        let reads = audit.clone().filter(|line| line["event"] == "read");
        let audited_reads = reads
            .filter_map(|line| object(line["key"].as_str()?))
            .collect();
        let audit = audit
            .map(|line| format!("{} of {}", line["event"], line["identity"]))
            .collect();
        let accesses = self
            .accesses
            .iter()
            .filter(|line| line[3] == address || job == Some(&line[5]));
        Observation {
            outcome,
            effect,
            audit,
            audited_reads,
            accesses: accesses
                .map(|line| Access {
                    requester: line[4].clone(),
                    object: object(&line[7]).unwrap_or_default(),
                    is_refused: !line[9].starts_with(['1', '2']),
                })
                .collect(),
        }
    }
}

/// Describes a version that a cell has created.
async fn describe(cell: &Cell<'_>, change: &Value) -> String {
    let path = format!("/bucket/{}", change["key"].as_str().unwrap());
    let got = cell.store.own(Method::GET, &path, &[], "").await;
    let is_report = path.ends_with(".csv");
    let mut attributes = vec![if got.body == CONTENT || is_report {
        "created"
    } else {
        "wrong content"
    }];
    for name in [
        "x-amz-server-side-encryption",
        "x-amz-server-side-encryption-aws-kms-key-id",
        "x-amz-tagging-count",
        "x-amz-object-lock-mode",
        "x-amz-object-lock-legal-hold",
    ] {
        attributes.push(got.header(name));
    }
    if cell.example.is_public {
        let acl = cell
            .store
            .own(Method::GET, &format!("{path}?acl"), &[], "")
            .await;
        attributes.push(if acl.text().contains("AllUsers") {
            "public"
        } else {
            ""
        });
    }
    attributes.retain(|attribute| !attribute.is_empty());
    attributes.join(" ")
}
