//! Collects the spans that a process has to send to its collector.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use cairn_model::limits;
use cairn_telemetry::{RequestIds, TraceParent};
use cairn_world::{Clock, Entropy, lock};

/// The role of a span in a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// Work within the process.
    #[default]
    Internal,
    /// The answer to a call of another process.
    Server,
    /// A call to another process.
    Client,
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A text.
    Text(String),
    /// A number.
    Number(i64),
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Number(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

/// A part of the work for a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// The trace.
    pub trace: [u8; 16],
    /// The id of the span.
    pub id: u64,
    /// The span that it is a part of, or 0.
    pub parent: u64,
    /// The name, which is one of a few.
    pub name: Cow<'static, str>,
    /// The role.
    pub kind: Kind,
    /// When it began, in nanoseconds of Unix time.
    pub begin: u64,
    /// When it ended.
    pub end: u64,
    /// Further attributes.
    pub attributes: Vec<(&'static str, Value)>,
    /// Why it failed, if it did.
    pub failure: Option<String>,
}

impl Span {
    /// Adds an attribute.
    pub fn add(&mut self, name: &'static str, value: impl Into<Value>) {
        self.attributes.push((name, value.into()));
    }
}

/// Collects the spans that have ended, until they are sent.
#[derive(Debug)]
pub struct Recorder {
    clock: Arc<dyn Clock>,
    ids: RequestIds,
    /// A new trace is sampled if the id of its request is lower. The ids are spread evenly.
    sampled_below: u128,
    /// Unix time at the beginning of the monotonic clock, in nanoseconds.
    origin: AtomicU64,
    ended: Mutex<Batch>,
}

/// Spans to send.
#[derive(Debug, Default)]
pub struct Batch {
    /// The spans in the order in which they ended.
    pub spans: Vec<Span>,
    /// The number of spans that were dropped because there were too many.
    pub dropped: u64,
}

const NANOS_PER_MILLI: u64 = 1_000_000;

impl Recorder {
    /// Creates a recorder. It samples this share of the traces that begin here, from 0 to 1.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, entropy: &dyn Entropy, share: f64) -> Self {
        let mut random = [0; 16];
        entropy.fill(&mut random);
        let all = 2_f64.powi(64);
        let recorder = Self {
            ids: RequestIds::new(random),
            // The conversion of a number below 0 gives 0.
            sampled_below: (share * all) as u128,
            origin: AtomicU64::new(0),
            ended: Mutex::default(),
            clock,
        };
        recorder.set_origin();
        recorder
    }

    /// The clock has only milliseconds of Unix time. All spans share the error, so that they keep
    /// their order.
    fn set_origin(&self) {
        let now = self.clock.wall().saturating_mul(NANOS_PER_MILLI);
        let origin = now.saturating_sub(self.elapsed());
        self.origin.store(origin, Ordering::Relaxed);
    }

    fn elapsed(&self) -> u64 {
        u64::try_from(self.clock.monotonic().as_nanos()).unwrap_or(u64::MAX)
    }

    fn now(&self) -> u64 {
        let origin = self.origin.load(Ordering::Relaxed);
        origin.saturating_add(self.elapsed())
    }

    /// Whether a trace that begins with this request is sampled.
    pub(super) fn samples(&self, request: u64) -> bool {
        u128::from(request) < self.sampled_below
    }

    /// Begins a span below `place`.
    pub(super) fn begin(&self, place: &TraceParent, kind: Kind, name: Cow<'static, str>) -> Span {
        let [a, b, c, d, e, f, g, h, ..] = self.ids.draw().to_bytes();
        let now = self.now();
        Span {
            trace: place.trace,
            // The id 0 means that there is no span.
            id: u64::from_be_bytes([a, b, c, d, e, f, g, h]).max(1),
            parent: place.span,
            name,
            kind,
            begin: now,
            end: now,
            ..Span::default()
        }
    }

    pub(super) fn end(&self, mut span: Span) {
        span.end = self.now().max(span.begin);
        let mut ended = self.ended();
        if ended.spans.len() < limits::TRACE_SPANS_MAX {
            ended.spans.push(span);
        } else {
            ended.dropped += 1;
        }
    }

    /// Returns the spans that have ended since the last call.
    pub fn take(&self) -> Batch {
        self.set_origin();
        std::mem::take(&mut *self.ended())
    }

    fn ended(&self) -> MutexGuard<'_, Batch> {
        lock(&self.ended)
    }
}
