//! Delivers traced requests to the listeners of `cairn admin trace` and `mc admin trace`.
//!
//! Each listener has its own filter and queue. A request never waits for a listener: what does not fit is only counted.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use cairn_api::trace::{TraceLine, TracedRequest};
use cairn_identity::{OperatorAction, Origin};
use cairn_s3::{Code, Head, S3Error, Timestamp};
use cairn_world::lock;
use futures_util::stream;
use http::{HeaderValue, Response};
use serde_json::Value;
use tokio::sync::mpsc;

use crate::state::AdminState;

const LISTENERS_MAX: usize = 8;
/// The maximum number of requests that wait for one listener.
const QUEUE_LEN: usize = 512;
/// How often the permission of a listener is checked, and an idle stream gets an empty line.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The requests that a listener wants.
#[derive(Debug)]
pub(crate) struct TraceFilter {
    pub(crate) only_errors: bool,
    pub(crate) bucket: Option<String>,
    pub(crate) min_duration: Duration,
}

impl TraceFilter {
    fn matches(&self, request: &TracedRequest) -> bool {
        (!self.only_errors || request.status >= 400 || request.error.is_some())
            && (self.bucket.is_none() || self.bucket == request.bucket)
            && Duration::from_micros(request.duration_us) >= self.min_duration
    }
}

#[derive(Debug)]
struct TraceQueue {
    filter: TraceFilter,
    sender: mpsc::Sender<Arc<TracedRequest>>,
    dropped: AtomicU64,
}

/// The listeners of one gateway.
#[derive(Debug, Default)]
pub struct TraceListeners {
    queues: Mutex<Vec<Arc<TraceQueue>>>,
    /// Whether there are queues. It changes only under their lock.
    is_active: AtomicBool,
}

impl TraceListeners {
    /// Returns whether anybody listens. This is all that a request pays otherwise.
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Passes a request to the listeners that want it.
    pub fn publish(&self, request: TracedRequest) {
        let request = Arc::new(request);
        for queue in lock(&self.queues).iter() {
            if queue.filter.matches(&request)
                && queue.sender.try_send(Arc::clone(&request)).is_err()
            {
                queue.dropped.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    fn add(&self, queue: &Arc<TraceQueue>) -> Result<(), S3Error> {
        let mut queues = lock(&self.queues);
        if queues.len() >= LISTENERS_MAX {
            let message =
                format!("This server already runs {LISTENERS_MAX} traces. Stop one of them first.");
            return Err(S3Error::because(Code::SlowDown, message));
        }
        queues.push(Arc::clone(queue));
        self.is_active.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn remove(&self, queue: &Arc<TraceQueue>) {
        let mut queues = lock(&self.queues);
        queues.retain(|other| !Arc::ptr_eq(other, queue));
        self.is_active.store(!queues.is_empty(), Ordering::Relaxed);
    }
}

/// The trace of one listener.
pub(crate) struct TraceStream {
    gateway: Arc<AdminState>,
    origin: Origin,
    access_key: String,
    session_token: Option<String>,
    queue: Arc<TraceQueue>,
    receiver: mpsc::Receiver<Arc<TracedRequest>>,
    next_check: Duration,
}

impl TraceStream {
    /// Starts a trace for the authenticated caller that has signed `head`, if it is allowed to.
    pub(crate) async fn open(
        gateway: &Arc<AdminState>,
        origin: &Origin,
        head: &Head,
        filter: TraceFilter,
    ) -> Result<Self, S3Error> {
        let now = Timestamp::from_millis(gateway.clock.wall());
        let claim = gateway.authenticator.verifier.claim(head, now)?;
        let (sender, receiver) = mpsc::channel(QUEUE_LEN);
        let mut stream = Self {
            gateway: Arc::clone(gateway),
            origin: origin.clone(),
            access_key: claim.access_key().to_owned(),
            session_token: claim.session_token().map(str::to_owned),
            queue: Arc::new(TraceQueue {
                filter,
                sender,
                dropped: AtomicU64::new(0),
            }),
            receiver,
            next_check: Duration::ZERO,
        };
        stream.check().await?;
        gateway.trace_listeners.add(&stream.queue)?;
        Ok(stream)
    }

    /// Fails unless the trace may go on, given the current keys and policies of its listener.
    async fn check(&mut self) -> Result<(), S3Error> {
        if self.gateway.is_stopping.load(Ordering::Relaxed) {
            let message = "The server is shutting down.";
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        let identities = &self.gateway.service.identities;
        let user = match &self.session_token {
            Some(token) => Some(identities.session_user(&self.access_key, token).await?),
            None => identities.read_user(&self.access_key).await?,
        };
        self.origin.user = user
            .filter(|user| user.secret.as_bytes() == self.origin.user.secret.as_bytes())
            .ok_or_else(|| S3Error::because(Code::AccessDenied, "The key is no longer valid."))?;
        self.next_check = self.gateway.clock.monotonic() + CHECK_EVERY;
        identities.check_operator(&self.origin, OperatorAction::TraceRequests)
    }

    /// Waits for the next line. Returns `None` if the next check is due first.
    async fn next_line(&mut self) -> Option<TraceLine> {
        if self.gateway.clock.monotonic() >= self.next_check {
            if let Err(refused) = self.check().await {
                let message = refused.message().to_owned();
                return Some(TraceLine::End { message });
            }
            let count = self.queue.dropped.swap(0, Ordering::Relaxed);
            if count > 0 {
                return Some(TraceLine::Dropped { count });
            }
        }
        let clock = &self.gateway.clock;
        let request = tokio::select! {
            biased;
            request = self.receiver.recv() => request?,
            () = clock.sleep(self.next_check.saturating_sub(clock.monotonic())) => return None,
        };
        Some(TraceLine::Request(Box::new(Arc::unwrap_or_clone(request))))
    }

    /// Returns the response, whose lines `render` creates.
    pub(crate) fn respond(self, render: fn(&AdminState, TraceLine) -> Value) -> Response<Body> {
        let lines = stream::unfold(Some(self), move |trace| async move {
            let mut trace = trace?;
            let line = trace.next_line().await;
            let goes_on = !matches!(line, Some(TraceLine::End { .. }));
            let text = line.map(|line| render(&trace.gateway, line).to_string());
            let text = text.unwrap_or_default() + "\n";
            Some((Ok::<_, Infallible>(text), goes_on.then_some(trace)))
        });
        let mut response = Response::new(Body::from_stream(lines));
        let headers = response.headers_mut();
        for (name, value) in [
            ("content-type", "application/x-ndjson"),
            ("cache-control", "no-store"),
            // Otherwise nginx holds the lines back.
            ("x-accel-buffering", "no"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

impl Drop for TraceStream {
    fn drop(&mut self) {
        self.gateway.trace_listeners.remove(&self.queue);
    }
}
