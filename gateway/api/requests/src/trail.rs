//! What the audit log has to know about a request, noted where it becomes known.
//!
//! The trail belongs to the task that handles the request, so that functions need not pass it on.
//! Without an audit log there is no trail, and nothing is noted.

use std::cell::RefCell;
use std::sync::Arc;

use cairn_identity::User;

/// What was noted about a request.
#[derive(Debug, Default)]
pub struct Trail {
    /// The access key that the client names. It may not exist.
    pub access_key: Option<String>,
    /// The user, once its signature or token has been verified.
    pub user: Option<Arc<User>>,
    /// The name of the operation.
    pub operation: Option<&'static str>,
    /// Whether the request is an administrative change.
    pub is_change: bool,
    /// The access key of the temporary credentials that the client got.
    pub issued: Option<String>,
    /// Why the request has failed.
    pub failure: Option<Failure>,
}

/// The error that a client got.
#[derive(Debug)]
pub struct Failure {
    /// The name of the error, such as `AccessDenied`.
    pub code: &'static str,
    /// The explanation for the client.
    pub message: String,
}

tokio::task_local! {
    static TRAIL: RefCell<Trail>;
}

/// Handles a request. Returns its result and what was noted.
pub async fn follow<T>(request: impl Future<Output = T>) -> (T, Trail) {
    let followed = async {
        let done = request.await;
        (done, TRAIL.with(RefCell::take))
    };
    TRAIL.scope(RefCell::default(), followed).await
}

fn note(add: impl FnOnce(&mut Trail)) {
    TRAIL.try_with(|trail| add(&mut trail.borrow_mut())).ok();
}

/// Notes the access key that a client names.
pub fn access_key(access_key: &str) {
    note(|trail| trail.access_key = Some(access_key.to_owned()));
}

/// Notes the caller, after the signature or the token has been verified.
pub fn user(user: &Arc<User>) {
    note(|trail| trail.user = Some(Arc::clone(user)));
}

/// Notes the name of the operation.
pub fn operation(name: &'static str) {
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
