//! The lines that a request adds to access logs. Most requests add none.
//!
//! A copy also has a line in the log of its source, and a deletion of many objects one for each of them.

mod pending;
mod sent;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Body;
use cairn_identity::User;
use cairn_requests::{Client, HttpConditions};
use cairn_s3::api::delete_objects::{self, DeleteObjectsOutput};
use cairn_s3::copy_source::CopySource;
use cairn_s3::head::FromHead as _;
use cairn_s3::{BucketName, Code, Head, Kind, Op, S3Error, Target, Timestamp, uri, website};
use cairn_service::access_logs::LoggedBucket;
use http::Response;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, HeaderName};
use http::request::Parts;
use http_body::Body as _;

pub(crate) use self::pending::{Pending, follow};
use self::sent::Sent;
use crate::access_log::line::{Exchange, Line, shortened};
use crate::access_log::secrets::without_secrets;
use crate::access_log::{DAY_MS, Source};
use crate::call::Call;
use crate::request_log::Asked;
use crate::state::AppState;

/// The lines of a request.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    all: Vec<Line>,
    /// When the last bytes of the body arrived, in microseconds of the monotonic clock.
    received: Option<Arc<AtomicU64>>,
}

/// The objects that a request has deleted or not. The response has them as an extension.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deletions(Arc<Vec<Deletion>>);

#[derive(Debug)]
struct Deletion {
    key: String,
    version: String,
    error: Option<Code>,
}

impl Deletions {
    /// Returns the deletions of a call, if they are logged.
    pub(crate) fn of(call: &Call, output: &DeleteObjectsOutput) -> Option<Self> {
        LoggedBucket::of(call.access.as_ref()?)?;
        let deletion = |done: &delete_objects::Deletion| Deletion {
            key: encoded(&done.key),
            version: done.version_id.clone().unwrap_or_default(),
            error: done.outcome.as_ref().err().map(S3Error::code),
        };
        let all = output.results.iter().map(deletion);
        Some(Self(Arc::new(all.collect())))
    }
}

fn encoded(key: &str) -> String {
    uri::encode_path(key).into_owned()
}

impl Lines {
    fn of(all: Vec<Line>) -> Self {
        let received = None;
        Self { all, received }
    }

    /// Adds the lines about objects that have none yet, such as the old name of a rename.
    fn add_further(&mut self, mut further: Vec<Line>) {
        further.retain(|new| {
            let is_same_bucket = |old: &&Line| old.logged.bucket().id == new.logged.bucket().id;
            let mut old = self.all.iter().filter(is_same_bucket);
            !old.any(|old| new.key.is_empty() || old.key == new.key)
        });
        if let Some(first) = self.all.first() {
            for line in &mut further {
                line.referer.clone_from(&first.referer);
                line.agent.clone_from(&first.agent);
                (line.signature, line.authentication) = (first.signature, first.authentication);
                (line.cipher, line.tls) = (first.cipher, first.tls);
            }
        }
        self.all.append(&mut further);
    }

    /// Adds the line of a call, if its bucket has access logs.
    pub(crate) fn add(&mut self, call: &Call) {
        let Some(logged) = call.access.as_ref().and_then(LoggedBucket::of) else {
            return;
        };
        let key = call.target.key().map(|key| encoded(key.as_str()));
        self.all.push(Line {
            operation: cairn_s3::log_name(call.op),
            key: key.unwrap_or_default(),
            length: sent_length(call),
            ..Line::signed(logged, &call.head, Some(&call.origin.user))
        });
    }

    /// Adds the line of a copy in the log of its source.
    pub(crate) async fn add_source(&mut self, call: &Call) {
        let Ok(source) = CopySource::from_head(&call.head) else {
            return;
        };
        let Ok(Some(logged)) = call.service().logged_bucket(&source.bucket).await else {
            return;
        };
        self.all.push(Line {
            operation: format!("{}_GET", cairn_s3::log_name(call.op)),
            key: encoded(source.key.as_str()),
            version: source.version_id.unwrap_or_default(),
            ..Line::signed(logged, &call.head, Some(&call.origin.user))
        });
    }

    /// Adds the line of a request that was refused because of its head. `user` is who has signed it, if that was
    /// verified.
    pub(crate) async fn add_refused(
        &mut self,
        gateway: &Arc<AppState>,
        head: &Arc<Head>,
        client: Client,
        user: Option<Arc<User>>,
    ) {
        let Ok(target) = Target::parse(head.host(), head.path(), &gateway.hosts) else {
            return;
        };
        let Some(bucket) = target.bucket() else {
            return;
        };
        let Ok(Some(logged)) = gateway.service.logged_bucket(bucket).await else {
            return;
        };
        let op = Op::resolve(head.method(), &target, head.query(), head.headers()).ok();
        let request = HttpConditions::new(&gateway.service, Arc::clone(head), client, op);
        let kind = match target.kind() {
            Kind::Object => "OBJECT",
            Kind::Bucket | Kind::Service => "BUCKET",
        };
        let unknown = || format!("REST.{}.{kind}", head.method());
        let key = target.key().map(|key| encoded(key.as_str()));
        self.all.push(Line {
            operation: op.map_or_else(unknown, cairn_s3::log_name),
            key: key.unwrap_or_default(),
            ..Line::signed(logged, &request, user.as_deref())
        });
    }

    /// Returns the line of a visit to the website of a bucket.
    pub(crate) async fn of_visit(gateway: &AppState, bucket: &BucketName, parts: &Parts) -> Self {
        let mut lines = Self::default();
        if let Ok(Some(logged)) = gateway.service.logged_bucket(bucket).await {
            let key = website::key_of(parts.uri.path()).unwrap_or_default();
            lines.all.push(Line {
                operation: format!("WEBSITE.{}.OBJECT", parts.method),
                key: encoded(&key),
                ..Line::new(logged, &parts.headers, Client::of(&parts.extensions))
            });
        }
        lines
    }

    /// Returns where the body of the request notes when its last bytes arrived. This is needed only if there are lines.
    pub(crate) fn receipt(&mut self) -> Option<Arc<AtomicU64>> {
        if !self.all.is_empty() {
            self.received = Some(Arc::default());
        }
        self.received.clone()
    }

    /// Adds the lines to the logs when the response ends. `begun` is when the request arrived, by the monotonic clock.
    pub(crate) fn follow(
        self,
        gateway: &Arc<AppState>,
        asked: &Asked,
        failure: Option<&str>,
        begun: Duration,
        mut response: Response<Body>,
    ) -> Response<Body> {
        if self.all.is_empty() {
            return response;
        }
        let now = gateway.clock.monotonic();
        let age = u64::try_from(now.saturating_sub(begun).as_millis()).unwrap_or(u64::MAX);
        let received = self.received.map(|at| at.load(Ordering::Relaxed));
        let received = Duration::from_micros(received.unwrap_or_default()).max(begun);
        let deletions = response.extensions_mut().remove::<Deletions>();
        // Websites show errors as pages, and name them here.
        let named = response.headers().get("x-amz-error-code");
        let named = named
            .and_then(|code| code.to_str().ok())
            .unwrap_or_default();
        let target = asked.uri().path_and_query().map_or("", |all| all.as_str());
        let exchange = Exchange {
            time: Timestamp::from_millis(gateway.clock.wall().saturating_sub(age)),
            client: asked.client(),
            id: asked.id(),
            host_id: asked.host_id(&gateway.settings.name),
            request: format!(
                "{} {} {:?}",
                asked.method(),
                shortened(without_secrets(target)),
                asked.protocol()
            ),
            host: asked.host().to_owned(),
            status: response.status().as_u16(),
            error: failure.unwrap_or(named).to_owned(),
            sent: 0,
            length: object_length(&response),
            total: Duration::ZERO,
            turnaround: now.saturating_sub(received),
        };
        let (gateway, lines) = (Arc::clone(gateway), self.all);
        let end = move |sent| {
            let total = gateway.clock.monotonic().saturating_sub(begun);
            let exchange = Exchange {
                sent,
                total,
                ..exchange
            };
            write(&gateway, &lines, &exchange, &deletions.unwrap_or_default());
        };
        response.map(|body| Sent::count(body, end))
    }
}

fn write(gateway: &AppState, lines: &[Line], exchange: &Exchange, deletions: &Deletions) {
    let day = exchange.time.millis() / DAY_MS;
    for line in lines {
        let mut text = line.render(exchange);
        for deletion in deletions.0.iter() {
            let line = Line {
                operation: "BATCH.DELETE.OBJECT".to_owned(),
                key: deletion.key.clone(),
                version: deletion.version.clone(),
                ..line.clone()
            };
            text.push_str(
                &line.render(&Exchange {
                    status: deletion.error.map_or(204, Code::status),
                    error: deletion
                        .error
                        .map_or_else(String::new, |code| code.as_str().to_owned()),
                    sent: 0,
                    length: None,
                    ..exchange.clone()
                }),
            );
        }
        gateway
            .access_logs
            .add(&line.logged, day, &text, Source::Request);
    }
}

/// Returns the length of the object or part that a request sends.
fn sent_length(call: &Call) -> Option<u64> {
    if !matches!(call.op, Op::PutObject | Op::UploadPart) {
        return None;
    }
    let head: &Head = &call.head;
    match head.header("x-amz-decoded-content-length").ok()? {
        Some(length) => length.parse().ok(),
        None => head.content_length().ok()?,
    }
}

/// Returns the length of the whole object that a response contains a part of, or describes.
fn object_length(response: &Response<Body>) -> Option<u64> {
    let header = |name: HeaderName| response.headers().get(name)?.to_str().ok();
    if !response.status().is_success() || !response.headers().contains_key("last-modified") {
        return None;
    }
    if let Some(range) = header(CONTENT_RANGE) {
        return range.rsplit('/').next()?.parse().ok();
    }
    let length = header(CONTENT_LENGTH).and_then(|length| length.parse().ok());
    length.or_else(|| response.body().size_hint().exact())
}
