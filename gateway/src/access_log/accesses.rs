//! The lines about the accesses that the object service has collected: those of jobs, of other APIs than S3, and of further
//! objects of an S3 request.

use std::time::Duration;

use cairn_s3::{Code, Timestamp, uri};
use cairn_service::accesses::{Access, Accesses, Outcome, Usage};

use super::line::{Exchange, Line};
use super::{AccessLogs, DAY_MS, Source};

/// The way by which an object was reached. It is the first word of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryPoint {
    /// S3.
    Rest,
    /// The chunk API.
    Cas,
    /// The JSON API.
    Api,
    /// A job.
    Job,
}

/// Whether the request or the job has done what it was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Succeeded,
    /// It has failed because one of its accesses was refused.
    Refused,
    /// It has failed for another reason.
    Failed,
    /// The client has disconnected before the response.
    Interrupted,
}

impl EntryPoint {
    fn operation(self, access: &Access) -> String {
        let entry = match self {
            Self::Rest => "REST",
            Self::Cas => "CAS",
            Self::Api => "API",
            Self::Job => "JOB",
        };
        let verb = match access.usage {
            Usage::Read | Usage::List => "GET",
            Usage::Write => "PUT",
            Usage::Delete => "DELETE",
            Usage::Change => "CHANGE",
            Usage::Bucket => "USE",
        };
        let is_object = !access.key.is_empty();
        let resource = if is_object { "OBJECT" } else { "BUCKET" };
        format!("{entry}.{verb}.{resource}")
    }
}

/// Returns whether an access is worth a line.
fn has_line(access: &Access, ending: Ending) -> bool {
    let has_failed = matches!(ending, Ending::Refused | Ending::Failed);
    match (&access.outcome, access.usage) {
        (Outcome::Done | Outcome::Unknown, _) => true,
        // A request that succeeds has only left out the buckets that its caller may not see.
        (Outcome::Refused(_), Usage::Bucket) => has_failed,
        (Outcome::Refused(_), _) => true,
        // With the status of a refused request, the line would say that this read was denied.
        (Outcome::Allowed, Usage::Read | Usage::List) => {
            matches!(ending, Ending::Succeeded | Ending::Failed)
        }
        // A change that was made has the line of its command.
        (Outcome::Allowed, Usage::Write | Usage::Delete | Usage::Change) => has_failed,
        (Outcome::Allowed, Usage::Bucket) => false,
    }
}

/// Returns the line of an access, if its bucket has access logs.
pub(crate) fn line(entry: EntryPoint, access: &Access, ending: Ending) -> Option<Line> {
    if !has_line(access, ending) {
        return None;
    }
    let unavailable = Code::ServiceUnavailable;
    let result = match &access.outcome {
        Outcome::Allowed => None,
        Outcome::Refused(error) => Some((error.status(), error.code().as_str())),
        Outcome::Done if access.usage == Usage::Delete => Some((204, "")),
        Outcome::Done => Some((200, "")),
        Outcome::Unknown => Some((unavailable.status(), "OutcomeUnknown")),
    };
    let line = Line {
        operation: entry.operation(access),
        key: uri::encode_path(&access.key).into_owned(),
        version: access.version.map(|id| id.to_string()).unwrap_or_default(),
        result,
        ..Line::of_bucket(access.bucket.logged.clone()?)
    };
    Some(line.by(&access.user))
}

impl AccessLogs {
    /// Adds the lines of a job. They have its name instead of a request ID.
    pub(crate) fn add_job(&self, job: &str, accesses: &Accesses) {
        let time = Timestamp::from_millis(self.clock.wall());
        let exchange = Exchange {
            time,
            client: None,
            id: job.to_owned(),
            host_id: String::new(),
            request: String::new(),
            host: String::new(),
            status: 200,
            error: String::new(),
            sent: 0,
            length: None,
            total: Duration::ZERO,
            turnaround: Duration::ZERO,
        };
        for access in &accesses.all {
            if let Some(line) = line(EntryPoint::Job, access, Ending::Succeeded) {
                let text = line.render(&exchange);
                self.add(&line.logged, time.millis() / DAY_MS, &text, Source::Job);
            }
        }
    }
}
