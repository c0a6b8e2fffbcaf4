//! A line of the audit log.

use std::net::IpAddr;

use cairn_identity::User;
use cairn_requests::trail::{Failure, Trail};
use cairn_s3::Hosts;
use http::StatusCode;
use serde::Serialize;

use crate::request_log::Asked;

/// The maximum number of characters of a reason.
const REASON_LEN_MAX: usize = 500;
/// An access key that does not exist may be a secret key that was entered in the wrong place. Longer
/// ones are therefore shown with their first characters only. Generated access keys have this length.
const UNKNOWN_KEY_LEN_MAX: usize = 20;
/// Errors that refuse a request because of its caller, and have another status than 401, 403 and 429.
/// IAM and STS have names of their own for some errors.
const REFUSALS: [&str; 8] = [
    "AuthorizationHeaderMalformed",
    "AuthorizationQueryParametersError",
    "ExpiredToken",
    "ExpiredTokenException",
    "IncompleteSignature",
    "InvalidIdentityToken",
    "InvalidToken",
    "SlowDown",
];
/// The answer to a browser that asks for a bucket without CORS rules. It refuses the web page, and
/// not its user.
const CORS: &str = "AccessForbidden";

/// What a line reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// An administrative change, or an attempt at one.
    Change,
    /// A refused request.
    Refusal,
    /// Refusals that repeated an earlier one.
    Repeated,
    /// Lines that could not be written.
    Dropped,
}

/// The fields of a line, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Event {
    pub(super) time: String,
    pub(super) event: Kind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) request_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client: Option<IpAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) account: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) account_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) identity: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) access_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) operation: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) issued: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) bucket: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) count: Option<u64>,
}

impl Event {
    pub(super) fn new(event: Kind) -> Self {
        Self {
            time: String::new(),
            event,
            request_id: None,
            client: None,
            account: None,
            account_name: None,
            identity: None,
            access_key: None,
            operation: None,
            issued: None,
            bucket: None,
            key: None,
            version: None,
            status: None,
            error: None,
            reason: None,
            count: None,
        }
    }

    /// Describes a request that has been answered, without the time. Returns `None` if it does not
    /// belong in the log.
    pub(super) fn of_request(
        asked: &Asked,
        trail: Trail,
        status: StatusCode,
        hosts: &Hosts,
    ) -> Option<Self> {
        let code = trail.failure.as_ref().map(|failure| failure.code);
        let is_refused = is_refusal(status, code);
        let is_by_user = status.is_success() || trail.user.is_some();
        let kind = match (is_refused, trail.is_change && is_by_user) {
            (true, _) => Kind::Refusal,
            (false, true) => Kind::Change,
            (false, false) => return None,
        };
        let shown = asked.shown(hosts);
        let path = shown.path.unwrap_or_default();
        let named = trail.operation.map(str::to_owned);
        let user = trail.user.as_deref();
        let access_key = trail.access_key.as_deref();
        Some(Self {
            request_id: Some(asked.id()),
            client: asked.client(),
            account: user.map(|user| user.account().to_string()),
            account_name: user.map(|user| user.id.clone()),
            identity: user.map(User::arn),
            access_key: access_key.map(|key| shown_key(key, user.is_some())),
            operation: Some(named.unwrap_or_else(|| format!("{} {path}", asked.method()))),
            issued: trail.issued,
            bucket: shown.bucket,
            key: shown.key,
            version: asked.version().map(str::to_owned),
            status: Some(status.as_u16()),
            error: code,
            // The reason of another error can quote the document of the request, which may contain
            // secrets.
            reason: trail.failure.filter(|_| is_refused).map(reason),
            ..Self::new(kind)
        })
    }

    /// Returns the line with its end.
    pub(super) fn to_line(&self) -> String {
        let mut line = serde_json::to_string(self).unwrap_or_default();
        line.push('\n');
        line
    }
}

fn is_refusal(status: StatusCode, code: Option<&str>) -> bool {
    let is_listed = code.is_some_and(|code| REFUSALS.contains(&code));
    let by_status = matches!(
        status,
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::TOO_MANY_REQUESTS
    );
    is_listed || (by_status && code != Some(CORS))
}

fn shown_key(access_key: &str, is_verified: bool) -> String {
    if is_verified || access_key.chars().count() <= UNKNOWN_KEY_LEN_MAX {
        access_key.to_owned()
    } else {
        access_key.chars().take(4).chain("...".chars()).collect()
    }
}

fn reason(failure: Failure) -> String {
    failure.message.chars().take(REASON_LEN_MAX).collect()
}
