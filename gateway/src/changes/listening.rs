//! Events for clients of MinIO that listen: `?events=s3:ObjectCreated:*&prefix=P&suffix=S&ping=10`.
//!
//! Each line is a JSON object with `Records`. A line without records says that nothing has happened.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use cairn_jobs::Listened;
use cairn_s3::settings::ObjectEvent;
use cairn_s3::{Code, Query, S3Error, minio};
use cairn_service::changes::ChangePage;
use futures_util::stream;
use http::Response;
use http::header::{HeaderName, HeaderValue};
use serde_json::json;

use super::feed::{Feed, News};
use super::permission::Permission;
use super::respond;
use crate::call::Call;
use crate::tuning;

/// Tells proxies such as nginx to pass on each event at once.
const BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");
/// A line without records.
const PING: &str = "{\"Records\":null}\n";
/// The maximum number of seconds between two lines.
const PING_SECS_MAX: u64 = 3_600;
/// The events that MinIO has besides those of [`ObjectEvent`]. Most of them never happen here, such as reads of objects, for
/// which clients of MinIO listen by default.
const MINIO_EVENTS: [(&str, &[&str]); 10] = [
    ("BucketCreated", &["*"]),
    ("BucketRemoved", &["*"]),
    ("LifecycleDelMarkerExpiration", &["Delete"]),
    (
        "ObjectAccessed",
        &["Attributes", "Get", "GetLegalHold", "GetRetention", "Head"],
    ),
    (
        "ObjectCreated",
        &[
            "DeleteTagging",
            "PutLegalHold",
            "PutRetention",
            "PutTagging",
        ],
    ),
    ("ObjectRemoved", &["DeleteAllVersions", "NoOP"]),
    ("ObjectRestore", &["Completed", "Post"]),
    ("ObjectTransition", &["Complete", "Failed"]),
    (
        "Replication",
        &["OperationCompletedReplication", "OperationNotTracked"],
    ),
    ("Scanner", &["BigPrefix", "LargeVersions", "ManyVersions"]),
];

/// The events for which a client listens.
#[derive(Debug, PartialEq, Eq)]
struct Wanted {
    /// Names, or beginnings of names that end with an asterisk.
    events: Vec<String>,
    prefix: String,
    suffix: String,
    /// The time after which a line is sent if nothing has happened.
    ping: Duration,
}

impl Wanted {
    fn parse(query: &Query) -> Result<Self, S3Error> {
        let events: Vec<String> = query.all(minio::EVENTS).map(str::to_owned).collect();
        if let Some(unknown) = events.iter().find(|event| !is_known(event)) {
            let message = "A specified event is not supported for notifications.";
            return Err(S3Error::argument(minio::EVENTS, unknown, message));
        }
        let text = |name: &str| query.get(name).unwrap_or_default().to_owned();
        Ok(Self {
            events,
            prefix: text("prefix"),
            suffix: text("suffix"),
            ping: ping(query)?,
        })
    }

    fn has(&self, name: &str) -> bool {
        self.events.iter().any(|wanted| selects(wanted, name))
    }

    /// Returns the lines for a part of the change log.
    fn lines(&self, page: &ChangePage, region: &str) -> String {
        let mut lines = String::new();
        for change in &page.changes {
            let is_there = change.key.starts_with(self.prefix.as_bytes())
                && change.key.ends_with(self.suffix.as_bytes());
            let event = Listened::of(change, region).filter(|event| self.has(&event.name));
            if let Some(event) = event.filter(|_| is_there) {
                lines += &json!({ "Records": [event.record] }).to_string();
                lines.push('\n');
            }
        }
        lines
    }
}

/// Returns whether a name, or a beginning of names that ends with an asterisk, selects an event.
fn selects(wanted: &str, name: &str) -> bool {
    match wanted.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == wanted,
    }
}

fn is_known(wanted: &str) -> bool {
    let Some(wanted) = wanted.strip_prefix("s3:") else {
        return false;
    };
    let is_of_minio = MINIO_EVENTS.iter().any(|(group, names)| {
        let mut names = names.iter();
        names.any(|name| selects(wanted, &format!("{group}:{name}")))
    });
    is_of_minio
        || ObjectEvent::ALL
            .iter()
            .any(|event| selects(wanted, event.name()))
}

fn ping(query: &Query) -> Result<Duration, S3Error> {
    let Some(text) = query.non_empty("ping") else {
        return Ok(tuning::STREAM_SILENCE);
    };
    let seconds = text.parse().ok();
    let seconds = seconds.filter(|seconds| (1..=PING_SECS_MAX).contains(seconds));
    let message = "ping is a number of seconds from 1 to 3600.";
    let refused = || S3Error::because(Code::InvalidArgument, message);
    seconds.map(Duration::from_secs).ok_or_else(refused)
}

/// A client that listens.
struct Listener {
    feed: Feed,
    wanted: Wanted,
    region: String,
    /// When the last line was sent.
    sent: Duration,
}

impl Listener {
    /// Waits for the next lines. Returns `None` at the end of the stream. It also ends if changes are missing in the log, so
    /// that the client notices.
    async fn next(&mut self) -> Option<String> {
        loop {
            let news = self.feed.next().await?;
            let now = self.feed.now();
            let lines = match news {
                News::Heartbeat => PING.to_owned(),
                News::Changes(page) if page.is_gap => return None,
                News::Changes(page) => self.wanted.lines(&page, &self.region),
            };
            let is_late = now.saturating_sub(self.sent) >= self.wanted.ping;
            if !lines.is_empty() || is_late {
                self.sent = now;
                return Some(if lines.is_empty() {
                    PING.to_owned()
                } else {
                    lines
                });
            }
        }
    }
}

/// Answers a request that listens, with a stream that lasts until the client or the permission ends.
///
/// # Errors
/// `InvalidArgument` for an unknown event, `AccessDenied`, and `SlowDown` if the account has too many readers.
pub(crate) async fn listen(call: &Call) -> Result<Response<Body>, S3Error> {
    let wanted = Wanted::parse(call.head.query())?;
    let (permission, reader) = Permission::of_call(call).await?;
    let feed = Feed::new(permission, reader)?.with_silence(wanted.ping);
    let listener = Listener {
        sent: feed.now(),
        feed,
        wanted,
        region: call.service().region.clone(),
    };
    let lines = stream::unfold(listener, |mut listener| async move {
        let lines = listener.next().await?;
        Some((Ok::<_, Infallible>(Bytes::from(lines)), listener))
    });
    let mut response = respond(Body::from_stream(lines), "text/event-stream");
    let headers = response.headers_mut();
    headers.insert(BUFFERING, HeaderValue::from_static("no"));
    Ok(response)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_wire::metadata::{ChangeEvent, ChangeRecord};

    use super::*;

    fn wanted(query: &str) -> Result<Wanted, S3Error> {
        Wanted::parse(&Query::parse(query).unwrap())
    }

    #[test]
    fn only_known_events_and_times_are_accepted() {
        let query = "events=s3:ObjectAccessed:*&events=s3:ObjectCreated:Put&ping=10";
        let asked = wanted(query).unwrap();
        assert_eq!((asked.events.len(), asked.ping.as_secs()), (2, 10));
        for query in [
            "events=s3:ObjectCreate:*",
            "events=s3:",
            "events=s3:ObjectCreated:Invented",
            "events=s3:ObjectCreated",
            "events=s3:Scanner:*&ping=0",
        ] {
            let refused = wanted(query).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidArgument, "{query}");
        }
    }

    #[test]
    fn a_line_is_sent_for_each_event_that_the_client_wants() {
        let change = |event: ChangeEvent, key: &'static str| {
            let change = ChangeRecord {
                event: event.into(),
                key: key.into(),
                ..ChangeRecord::default()
            };
            Arc::new(change)
        };
        let page = ChangePage {
            changes: vec![
                change(ChangeEvent::ObjectPut, "in/a.jpg"),
                change(ChangeEvent::ObjectPut, "in/a.txt"),
                change(ChangeEvent::ObjectPut, "a.jpg"),
                change(ChangeEvent::ObjectDeleted, "in/b.jpg"),
                change(ChangeEvent::UploadCompleted, "in/c.jpg"),
            ],
            is_gap: false,
        };
        let asked = wanted("events=s3:ObjectCreated:*&prefix=in/&suffix=.jpg").unwrap();
        let lines = asked.lines(&page, "");
        let keys: Vec<bool> = lines.lines().map(|line| line.contains("jpg")).collect();
        assert_eq!(keys, [true, true], "{lines}");
        assert!(
            lines.contains("in/a.jpg") && lines.contains("in/c.jpg"),
            "{lines}"
        );
    }
}
