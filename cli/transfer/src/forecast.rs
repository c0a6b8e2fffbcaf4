//! Foresees the refusals of a store, for dry runs and for the checks of `cairn rb`.
//!
//! A refusal counts only if it is certain. If the store does not tell, the change counts as allowed, so a dry run can name
//! more changes than the run makes, but never fewer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_api::caller::{PermissionQuestion, Permissions};
use cairn_api::jobs::{DryRun, PlannedAction};
use cairn_api::route::{NoContent, Route};
use cairn_api::routes;
use cairn_model::object_lock::{Governance, Protection, Retention, RetentionClock};
use cairn_objects::{Code, Timestamp};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::store::{DeletionTarget, NO_HEADERS};
use crate::{ObjectName, RemoteStore, Result, TransferError, escaped, workers};

/// The run can do without these answers, so it does not wait long for them.
const ATTEMPTS: u32 = 2;

/// The reasons why a delete job would fail, by key and version.
type JobFailures = BTreeMap<(String, Option<String>), String>;

/// Fails if the response to a question about this action denies it.
pub(crate) fn check_allowed(action: &str, permissions: Option<&Permissions>) -> Result<()> {
    if permissions.is_some_and(|told| told.allowed.is_empty() && told.upload_headers.is_empty()) {
        let why = format!("you lack the permission {action}");
        return Err(TransferError::new("AccessDenied", why));
    }
    Ok(())
}

/// What a dry run has learnt so far.
pub(crate) struct Forecast<'a> {
    store: &'a RemoteStore<'a>,
    /// Whether a question about permissions got no answer, as with other stores.
    lacks_permissions: AtomicBool,
}

impl RemoteStore<'_> {
    /// Returns a document of Cairn's JSON API, or `None` if the store does not provide it.
    pub(crate) fn look_up<R>(&self, route: R) -> Option<R::Response>
    where
        R: Route<Request = NoContent, Response: DeserializeOwned>,
    {
        self.optional_document(R::DECLARATION.method.name(), &route.target(), &[])
    }

    fn ask<R>(&self, route: R, question: &R::Request) -> Option<R::Response>
    where
        R: Route<Request: Serialize, Response: DeserializeOwned>,
    {
        let body = serde_json::to_vec(question).ok()?;
        self.optional_document(R::DECLARATION.method.name(), &route.target(), &body)
    }

    fn optional_document<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
    ) -> Option<T> {
        let answer = self.send_at_most(ATTEMPTS, method, path, NO_HEADERS, body);
        serde_json::from_slice(&answer.ok()?.success().ok()?.body).ok()
    }

    /// Asks what a delete job would do. Either all targets have a version, or none has.
    fn job_failures(&self, targets: &[DeletionTarget]) -> Option<JobFailures> {
        let first = targets.first()?;
        let mut text = String::from(match first.version_id {
            Some(_) => "key,version_id\n",
            None => "key\n",
        });
        for target in targets {
            text += &format!("\"{}\"", escaped(&target.object.key));
            text.extend(
                target
                    .version_id
                    .iter()
                    .map(|id| format!(",{}", escaped(id))),
            );
            text.push('\n');
        }
        let list = json!({ "text": text, "keys": "encoded" });
        let mut question = DryRun {
            kind: "delete".to_owned(),
            specification: json!({ "objects": { "bucket": first.object.bucket, "list": list } }),
            after: None,
        };
        let mut failures = JobFailures::new();
        loop {
            let page = self.ask(routes::DryRunJob, &question)?;
            for change in page.changes {
                if change.action == PlannedAction::Fail {
                    let reason = change.reason.unwrap_or_default();
                    failures.insert((change.key, change.version_id), reason);
                }
            }
            if page.next.is_none() || page.next == question.after {
                return Some(failures);
            }
            question.after = page.next;
        }
    }

    /// Returns the refusal that the Object Lock settings of a version would cause.
    fn lock_of(&self, object: &ObjectName, version_id: &str) -> Option<TransferError> {
        let path = object.path_of_version(Some(version_id));
        let found = self.send_at_most(ATTEMPTS, "HEAD", &path, NO_HEADERS, &[]);
        let headers = found.ok()?.headers;
        let header = |name: &str| headers.get(name).map(String::as_str);
        let until = header("x-amz-object-lock-retain-until-date").and_then(Timestamp::from_rfc3339);
        let now = header("date").and_then(Timestamp::from_http_date);
        let now = now.unwrap_or_else(|| Timestamp::from_millis(RealClock::new().wall()));
        let clock = RetentionClock {
            // The date has no milliseconds, and a refusal must be certain.
            now_ms: now.millis() / 1_000 * 1_000 + 999,
            is_suspended: false,
        };
        let protection = Protection {
            legal_hold: header("x-amz-object-lock-legal-hold") == Some("ON"),
            // The mode does not matter, because transfers bypass no retention.
            retention: until.map(|until| Retention::compliance(until.millis())),
            site_compliance: None,
        };
        let refusal = protection.check_removal(clock, Governance::Enforced).err();
        refusal.map(|_| TransferError::new("AccessDenied", "Object Lock protects the version"))
    }
}

impl<'a> Forecast<'a> {
    pub(crate) fn new(store: &'a RemoteStore<'a>) -> Self {
        Self {
            store,
            lacks_permissions: AtomicBool::default(),
        }
    }

    /// Asks about an action on an object, or on a bucket if the key is empty. Returns `None` if the store does not tell.
    pub(crate) fn permissions(&self, action: &str, object: &ObjectName) -> Option<Permissions> {
        if self.lacks_permissions.load(Ordering::Relaxed) {
            return None;
        }
        let question = PermissionQuestion {
            actions: vec![action.to_owned()],
            bucket: Some(object.bucket.clone()),
            key: Some(object.key.clone()).filter(|key| !key.is_empty()),
            resource: None,
            kms_key: None,
        };
        let permissions = self.store.ask(routes::Permissions, &question);
        if permissions.is_none() {
            self.lacks_permissions.store(true, Ordering::Relaxed);
        }
        permissions
    }

    /// Fails if the store says that it denies an action.
    pub(crate) fn check_permission(&self, action: &str, object: &ObjectName) -> Result<()> {
        check_allowed(action, self.permissions(action, object).as_ref())
    }

    /// Returns for each target why the store would refuse to delete it.
    pub(crate) fn foresee_deletions(
        &self,
        targets: &[DeletionTarget],
    ) -> Result<Vec<Option<TransferError>>> {
        let failures = self.store.job_failures(targets);
        workers::map(targets.iter(), |DeletionTarget { object, version_id }| {
            let name = (object.key.clone(), version_id.clone());
            Ok(
                match (failures.as_ref().map(|all| all.get(&name)), version_id) {
                    (Some(None), _) => None,
                    // A job deletes objects with a condition, so it can fail where a plain deletion succeeds.
                    (_, None) => self.check_permission("s3:DeleteObject", object).err(),
                    (Some(Some(reason)), Some(_)) => Code::AccessDenied
                        .message_in(reason)
                        .map(|message| TransferError::new("AccessDenied", message)),
                    (None, Some(id)) => self.store.lock_of(object, id),
                },
            )
        })
    }
}
