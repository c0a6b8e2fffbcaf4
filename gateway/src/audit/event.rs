//! A line of the audit log.

use std::collections::BTreeMap;
use std::net::IpAddr;

use cairn_identity::User;
use cairn_requests::trail::{Bucket, SignIn, Target, Trail};
use cairn_s3::{Hosts, S3Error};
use cairn_service::accesses::{Access, Accesses, Outcome};
use http::StatusCode;
use serde::Serialize;

use super::path;
use crate::request_log::{self, Asked};
use crate::tuning;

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

/// The operation of a sign-in to the console.
pub(super) const SIGN_IN: &str = "ConsoleSignIn";
/// The error of a request whose client has disconnected before the response.
const INTERRUPTED: &str = "Interrupted";

/// A request that has ended.
pub(crate) struct Answered<'a> {
    pub(crate) asked: &'a Asked,
    pub(crate) hosts: &'a Hosts,
    pub(crate) trail: Trail,
    pub(crate) accesses: Accesses,
    /// `None` if the client has disconnected before the response.
    pub(crate) status: Option<StatusCode>,
}

/// An object that was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct RefusedObject {
    bucket: String,
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

/// What a line reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// An administrative change, or an attempt at one.
    Change,
    /// An allowed read or listing.
    Read,
    /// A refused request.
    Refusal,
    /// Refusals that repeated an earlier one.
    Repeated,
    /// Lines that could not be written.
    Dropped,
}

/// The fields of a line, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Event {
    pub(super) time: String,
    pub(super) event: Kind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) request_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) client: Option<IpAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) account: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) account_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) identity: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) access_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) operation: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) issued: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bucket: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) person: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) provider: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) job: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) targets: Vec<Target>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) objects: Vec<RefusedObject>,
    /// The number of targets or objects beyond the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) omitted: Option<usize>,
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
            person: None,
            provider: None,
            subject: None,
            job: None,
            targets: Vec::new(),
            objects: Vec::new(),
            omitted: None,
        }
    }

    /// Describes a request that has ended, without the time. Most requests have no line.
    pub(super) fn of_request(request: Answered<'_>) -> Vec<Self> {
        let kind = request.kind();
        let refusals = refusals(&request.accesses);
        if kind.is_none() && refusals.is_empty() {
            return Vec::new();
        }
        let event = request.describe(kind.unwrap_or(Kind::Refusal));
        let mut lines = match kind {
            // The line of a refused request names its objects itself.
            Some(Kind::Refusal) => {
                let objects = refusals.into_values().flatten().collect::<Vec<_>>();
                return event.naming(&objects).with_targets(request.trail);
            }
            Some(_) => event.clone().with_targets(request.trail),
            None => Vec::new(),
        };
        // A request that succeeds has only left out the buckets that its caller may not see.
        let has_object = |some: &Vec<Refused<'_>>| some.iter().any(|(one, _)| !one.key.is_empty());
        let refused = refusals.into_values().filter(has_object);
        lines.extend(refused.map(|objects| event.refusing(&objects)));
        lines
    }

    /// Describes the objects that a job was refused, without the time.
    pub(super) fn of_job(job: &str, accesses: &Accesses) -> Vec<Self> {
        let refused = refusals(accesses).into_values().filter_map(|objects| {
            let user = &objects.first()?.0.user;
            Some(Self::by_job(Kind::Refusal, job, user).refusing(&objects))
        });
        refused.collect()
    }

    /// Describes a job of a user.
    pub(super) fn by_job(kind: Kind, job: &str, user: &User) -> Self {
        Self {
            access_key: (!user.access_key.is_empty()).then(|| user.access_key.clone()),
            operation: Some("Job".to_owned()),
            job: Some(job.to_owned()),
            ..Self::by(kind, Some(user))
        }
    }

    fn by(kind: Kind, user: Option<&User>) -> Self {
        Self {
            account: user.map(|user| user.account().to_string()),
            account_name: user.map(|user| user.id.clone()),
            identity: user.map(User::arn),
            person: user.and_then(User::acts_for),
            ..Self::new(kind)
        }
    }

    /// Returns the line about objects that were refused in a request or job that is not refused as a whole.
    fn refusing(&self, objects: &[Refused<'_>]) -> Self {
        let error = objects.first().map(|(_, error)| *error);
        let event = Self {
            event: Kind::Refusal,
            bucket: None,
            key: None,
            version: None,
            status: error.map(S3Error::status),
            error: error.map(|error| error.code().as_str()),
            reason: error.map(|error| reason(error.message())),
            targets: Vec::new(),
            ..self.clone()
        };
        event.naming(objects)
    }

    /// Adds refused objects. The first one is the object of the line, unless the request has one in its path.
    fn naming(mut self, objects: &[Refused<'_>]) -> Self {
        let named = objects.iter().filter(|(access, _)| !access.key.is_empty());
        let omitted = named.clone().count().saturating_sub(tuning::AUDIT_OBJECTS);
        let named = named.take(tuning::AUDIT_OBJECTS);
        let named = named.map(|(access, _)| RefusedObject {
            bucket: access.bucket.name.clone(),
            key: request_log::cut(&access.key),
            version: access.version.map(|id| id.to_string()),
        });
        self.objects = named.collect();
        self.omitted = (omitted > 0).then_some(omitted);
        if self.key.is_none()
            && let Some(first) = self.objects.first()
        {
            self.bucket = Some(first.bucket.clone());
            self.key = Some(first.key.clone());
        }
        if self.bucket.is_none() {
            self.bucket = objects.first().map(|(one, _)| one.bucket.name.clone());
        }
        self
    }

    /// Adds what the request has changed, or else what it has named. Many targets take several lines.
    fn with_targets(mut self, trail: Trail) -> Vec<Self> {
        let mut targets = std::mem::take(&mut self.targets);
        let has_changed = trail.targets.iter().any(|target| target.change.is_some());
        targets.extend(trail.targets);
        if !has_changed {
            targets.extend(trail.named);
        }
        if trail.omitted > 0 {
            self.omitted = Some(trail.omitted);
        }
        if targets.is_empty() {
            return vec![self];
        }
        let line = |some: &[Target]| Self {
            targets: some.to_vec(),
            ..self.clone()
        };
        targets.chunks(tuning::AUDIT_TARGETS).map(line).collect()
    }

    /// Returns whether the line is only counted if it repeats an earlier one. That is never so if something may have
    /// changed.
    pub(super) fn can_repeat(&self) -> bool {
        let has_changed = self.targets.iter().any(|target| target.change.is_some());
        let has_failed = self.error.is_some_and(|error| error != INTERRUPTED);
        !has_changed && (self.event == Kind::Refusal || has_failed)
    }

    /// Returns the number of refusals that the line stands for.
    pub(super) fn weight(&self) -> u64 {
        let objects = self.objects.len() + self.omitted.unwrap_or_default();
        objects.max(1) as u64
    }

    /// Returns the line with its end.
    pub(super) fn to_line(&self) -> String {
        let mut line = serde_json::to_string(self).unwrap_or_default();
        line.push('\n');
        line
    }
}

impl Answered<'_> {
    /// Returns what the line about the request as a whole reports, if it has one.
    fn kind(&self) -> Option<Kind> {
        let trail = &self.trail;
        let code = trail.failure.as_ref().map(|failure| failure.code);
        let is_refused = self.status.is_some_and(|status| is_refusal(status, code));
        let is_by_user =
            self.status.is_some_and(|status| status.is_success()) || trail.user.is_some();
        match trail.sign_in {
            Some(SignIn::Succeeded) => Some(Kind::Change),
            Some(SignIn::Attempted) => Some(Kind::Refusal),
            None if is_refused => Some(Kind::Refusal),
            None => (trail.is_change && is_by_user).then_some(Kind::Change),
        }
    }

    /// Describes the request, with the targets in its path.
    pub(crate) fn describe(&self, kind: Kind) -> Event {
        let Self { asked, trail, .. } = self;
        let shown = asked.shown(self.hosts);
        let shown_path = shown.path.as_deref().unwrap_or_default();
        let unnamed = || format!("{} {shown_path}", asked.method());
        let mut targets = match shown.path {
            Some(_) => path::targets(asked.path()),
            None => Vec::new(),
        };
        let (bucket, key) = match &trail.bucket {
            _ if trail.sign_in.is_some() => (None, None),
            Bucket::InPath => (shown.bucket, shown.key),
            Bucket::Absent => (None, None),
            Bucket::Named(name) => (Some(name.clone()), None),
        };
        let in_path = targets
            .extract_if(.., |target| target.kind == "bucket")
            .last();
        let user = trail.user.as_deref();
        let access_key = trail.access_key.as_deref();
        let failure = trail.failure.as_ref();
        let failure = failure.filter(|_| trail.sign_in != Some(SignIn::Succeeded));
        let error = match (failure, self.status, trail.sign_in) {
            (Some(failure), ..) => Some(failure.code),
            (None, _, Some(SignIn::Attempted)) => Some("SignInFailed"),
            (None, None, _) => Some(INTERRUPTED),
            (None, Some(_), _) => None,
        };
        let operation = trail.sign_in.map(|_| SIGN_IN).or(trail.operation);
        // The reason of another error can quote the document of the request, which may contain secrets.
        let has_reason = |code| {
            self.status
                .is_some_and(|status| is_refusal(status, Some(code)))
        };
        let failure = failure.filter(|failure| has_reason(failure.code));
        let subject = trail.subject.clone();
        let (provider, subject) = subject.map(|one| (one.provider, one.subject)).unzip();
        Event {
            request_id: Some(asked.id()).filter(|id| !id.is_empty()),
            client: asked.client(),
            access_key: access_key.map(|key| shown_key(key, user.is_some())),
            operation: Some(operation.map_or_else(unnamed, str::to_owned)),
            issued: trail.issued.clone(),
            bucket: bucket.or(in_path.map(|bucket| bucket.name)),
            key,
            version: asked.version().map(str::to_owned),
            status: self.status.map(|status| status.as_u16()),
            error,
            reason: failure.map(|failure| reason(&failure.message)),
            provider,
            subject,
            targets,
            ..Event::by(kind, user)
        }
    }
}

/// An access, and why it was refused.
type Refused<'a> = (&'a Access, &'a S3Error);

/// Returns the refused accesses by bucket.
fn refusals(accesses: &Accesses) -> BTreeMap<&str, Vec<Refused<'_>>> {
    let mut refusals = BTreeMap::<_, Vec<_>>::new();
    for access in &accesses.all {
        if let Outcome::Refused(error) = &access.outcome
            && error.status() == StatusCode::FORBIDDEN.as_u16()
        {
            let of_bucket = refusals.entry(access.bucket.name.as_str()).or_default();
            of_bucket.push((access, error));
        }
    }
    refusals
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

fn reason(message: &str) -> String {
    message.chars().take(REASON_LEN_MAX).collect()
}
