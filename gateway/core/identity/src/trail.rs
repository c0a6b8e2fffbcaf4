//! What the audit log and the live trace have to know about a request, noted where it becomes known.
//!
//! The trail belongs to the task that handles the request, so that functions need not pass it on.
//! Without either of them there is no trail, and nothing is noted.

mod actor;

use std::sync::{Arc, Mutex};

use cairn_data::metadata::CommitError;
use cairn_objects::S3Error;
use cairn_world::lock;
use serde::Serialize;

use crate::User;

/// The maximum number of targets of one request. An import of users can change all records of an account.
const TARGETS_MAX: usize = 20_000;
/// The maximum number of characters of a name.
const NAME_LEN_MAX: usize = 512;
/// The maximum number of denials of one request.
const DENIALS_MAX: usize = 8;

/// What was noted about a request.
#[derive(Debug, Default)]
pub struct Trail {
    /// The access key that the client names. It may not exist.
    pub access_key: Option<String>,
    /// The user, once its signature or token has been verified.
    pub user: Option<Arc<User>>,
    /// The person who signs in with an identity provider or a directory.
    pub subject: Option<Subject>,
    /// The name of the operation.
    pub operation: Option<&'static str>,
    /// Whether the request is an administrative change.
    pub is_change: bool,
    /// The state of the sign-in, if the request is one to the console.
    pub sign_in: Option<SignIn>,
    /// The bucket of the request.
    pub bucket: Bucket,
    /// What the request changes.
    pub targets: Vec<Target>,
    /// The number of targets beyond the limit.
    pub omitted: usize,
    /// What the last operation on the records of an account has named, whether it has changed anything or not.
    pub named: Vec<Target>,
    /// The access key of the temporary credentials that the client got.
    pub issued: Option<String>,
    /// Why the request has failed.
    pub failure: Option<Failure>,
    /// The details of the failure, if the request is traced.
    pub diagnosis: Option<Diagnosis>,
}

/// What the live trace needs to explain a failure. It can contain secrets.
#[derive(Debug, Default)]
pub struct Diagnosis {
    /// The error, before an API has converted it.
    pub error: Option<S3Error>,
    /// The actions that policies have denied.
    pub denials: Vec<PolicyDenial>,
}

/// An action that policies have denied.
#[derive(Debug, PartialEq, Eq)]
pub struct PolicyDenial {
    /// What the client may know.
    pub message: String,
    /// What the operator may know.
    pub reason: String,
}

/// A person as an identity provider or a directory names them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The address of the provider, or `ldap`.
    pub provider: String,
    /// The claim `sub`, or the distinguished name.
    pub subject: String,
}

/// The state of a sign-in to the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignIn {
    /// The browser has not got a session.
    Attempted,
    /// The browser has got a session.
    Succeeded,
}

/// The bucket of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Bucket {
    /// The one that the host and the path name, if any.
    #[default]
    InPath,
    /// There is none, although the path looks like one of S3.
    Absent,
    /// The one with this name.
    Named(String),
}

/// Something that an administrative request is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Target {
    /// What it is, such as `user`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The ID of its account, for a record of IAM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// What has happened to a record of IAM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    /// What the record has gained, such as `group:admins`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub added: Vec<String>,
    /// What the record has lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    /// The names of its other fields that have changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
    /// The number of entries that these lists lack because of their limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted: Option<usize>,
}

/// What has happened to a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    /// It is new.
    Created,
    /// It has other contents.
    Changed,
    /// It is gone.
    Deleted,
}

/// The error that a client got.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The name of the error, such as `AccessDenied`.
    pub code: &'static str,
    /// The explanation for the client.
    pub message: String,
}

impl Target {
    /// Names something, without saying what has happened to it.
    #[must_use]
    pub fn new(kind: &str, name: &str) -> Self {
        Self {
            kind: kind.to_owned(),
            name: shortened(name),
            ..Self::default()
        }
    }
}

/// Returns the beginning of a name that a client has chosen.
pub(crate) fn shortened(name: &str) -> String {
    name.chars().take(NAME_LEN_MAX).collect()
}

impl Trail {
    fn add(&mut self, mut targets: Vec<Target>) {
        let room = TARGETS_MAX.saturating_sub(self.targets.len());
        self.omitted += targets.len().saturating_sub(room);
        targets.truncate(room);
        self.targets.append(&mut targets);
    }
}

tokio::task_local! {
    static TRAIL: Arc<Mutex<Trail>>;
}

/// The trail of a request that is being handled. It outlives the request, which is dropped if its client disconnects.
#[derive(Debug, Default)]
pub struct Follower(Arc<Mutex<Trail>>);

impl Follower {
    /// Creates the trail of a traced request.
    #[must_use]
    pub fn with_diagnosis() -> Self {
        let follower = Self::default();
        lock(&follower.0).diagnosis = Some(Diagnosis::default());
        follower
    }

    /// Notes the error of a request that is not handled at all.
    pub fn note_failure(&self, error: &S3Error) {
        TRAIL.sync_scope(Arc::clone(&self.0), || s3_failure(error));
    }

    /// Handles the request.
    pub fn follow<F: Future>(&self, request: F) -> impl Future<Output = F::Output> + use<F> {
        TRAIL.scope(Arc::clone(&self.0), request)
    }

    /// Returns what was noted. A sign-in to the console learns its caller in this way from the requests that it sends
    /// to its own gateway.
    #[must_use]
    pub fn finish(&self) -> Trail {
        let inner = std::mem::take(&mut *lock(&self.0));
        note(|outer| {
            if outer.sign_in.is_some() {
                outer.access_key = inner.issued.clone().or_else(|| inner.access_key.clone());
                outer.user.clone_from(&inner.user);
                outer.subject = inner.subject.clone().or(outer.subject.take());
                outer.failure.clone_from(&inner.failure);
            }
        });
        inner
    }
}

fn note(add: impl FnOnce(&mut Trail)) {
    TRAIL.try_with(|trail| add(&mut lock(trail))).ok();
}

/// Returns whether the task has a trail.
pub(crate) fn is_followed() -> bool {
    TRAIL.try_with(|_| ()).is_ok()
}

/// Notes the access key that a client names.
pub fn access_key(access_key: &str) {
    note(|trail| trail.access_key = Some(access_key.to_owned()));
}

/// Notes the caller, after the signature or the token has been verified.
pub fn user(user: &Arc<User>) {
    note(|trail| trail.user = Some(Arc::clone(user)));
}

/// Notes the person who signs in, once the token has a valid signature or the directory has found the entry. A name
/// that somebody has only typed may be a password.
pub fn subject(provider: &str, subject: &str) {
    note(|trail| {
        trail.subject = Some(Subject {
            provider: shortened(provider),
            subject: shortened(subject),
        });
    });
}

/// Notes the name of the operation. The traffic metrics get the name even without an audit log.
pub fn operation(name: &'static str) {
    cairn_data::origin::note_operation(name);
    note(|trail| trail.operation = Some(name));
}

/// Notes that the request is an administrative change.
pub fn change() {
    note(|trail| trail.is_change = true);
}

/// Notes that the request changes nothing, although its method suggests it.
pub fn no_change() {
    note(|trail| trail.is_change = false);
}

/// Notes the state of a sign-in to the console.
pub fn sign_in(state: SignIn) {
    note(|trail| trail.sign_in = Some(state));
}

/// Notes the bucket of a request whose path only looks like one of S3.
pub fn bucket(name: Option<&str>) {
    note(|trail| trail.bucket = name.map_or(Bucket::Absent, |name| Bucket::Named(shortened(name))));
}

/// Notes what a change is about, if that is neither in its path nor a record of IAM.
pub fn target(kind: &'static str, name: &str) {
    note(|trail| trail.add(vec![Target::new(kind, name)]));
}

/// Notes what an operation on the records of an account names.
pub(crate) fn named(targets: impl FnOnce() -> Vec<Target>) {
    note(|trail| trail.named = targets());
}

/// Notes the targets of a command, unless the command certainly has no effect. They are noted first, because a command
/// goes on when its client disconnects.
pub(crate) async fn commit<T>(
    targets: Vec<Target>,
    command: impl Future<Output = Result<T, CommitError>>,
) -> Result<T, CommitError> {
    let mut before = (0, 0);
    note(|trail| {
        before = (trail.targets.len(), trail.omitted);
        trail.add(targets);
    });
    let outcome = command.await;
    if !matches!(outcome, Ok(_) | Err(CommitError::Unknown)) {
        note(|trail| {
            trail.targets.truncate(before.0);
            trail.omitted = before.1;
        });
    }
    outcome
}

/// Notes the access key of the temporary credentials that the client gets.
pub fn issued(access_key: &str) {
    note(|trail| trail.issued = Some(access_key.to_owned()));
}

/// Notes the error that the client gets.
pub fn failure(code: &'static str, message: &str) {
    note(|trail| {
        let message = message.to_owned();
        trail.failure = Some(Failure { code, message });
    });
}

/// Notes the error that the client gets, with its details.
pub fn s3_failure(error: &S3Error) {
    failure(error.code().as_str(), error.message());
    diagnose(error);
}

/// Notes the details of an error for the live trace.
pub fn diagnose(error: &S3Error) {
    note(|trail| {
        if let Some(diagnosis) = &mut trail.diagnosis {
            diagnosis.error = Some(error.clone());
        }
    });
}

/// Notes for the live trace why policies have denied an action.
pub fn denial(message: &str, reason: impl FnOnce() -> String) {
    note(|trail| {
        if let Some(Diagnosis { denials, .. }) = &mut trail.diagnosis
            && denials.len() < DENIALS_MAX
        {
            let (message, reason) = (message.to_owned(), reason());
            let denial = PolicyDenial { message, reason };
            if !denials.contains(&denial) {
                denials.push(denial);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_command_that_may_have_had_an_effect_leaves_its_targets() {
        let follower = Follower::default();
        let commands = async {
            for (name, outcome) in [
                ("stored", Ok(())),
                ("refused", Err(CommitError::Full)),
                ("unknown", Err(CommitError::Unknown)),
            ] {
                let targets = vec![Target::new("user", name)];
                commit(targets, async { outcome }).await.ok();
            }
        };
        follower.follow(commands).await;
        let trail = follower.finish();
        let names = trail.targets.iter().map(|target| target.name.as_str());
        assert!(names.eq(["stored", "unknown"]), "{trail:?}");
    }

    #[test]
    fn targets_beyond_the_limit_are_counted() {
        let mut trail = Trail::default();
        trail.add(vec![Target::default(); TARGETS_MAX - 1]);
        trail.add(vec![Target::default(); 3]);
        assert_eq!((trail.targets.len(), trail.omitted), (TARGETS_MAX, 2));
    }
}
