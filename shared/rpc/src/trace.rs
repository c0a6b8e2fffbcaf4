//! The request of a client that the current task works for, and the spans of its trace.
//!
//! ```text
//!   gateway   respond ─── span ─── call ─┐
//!                                        └─ Trace, a field of the message ─┐
//!   storage or metadata node                                               └─ answer ─── span
//! ```
//!
//! The log lines of all processes name the request. So each task that works for a request has its
//! [`Context`], and [`keep`] and [`carry`] pass it on to other tasks and threads.
//!
//! There are spans only if the process sends traces and the trace is sampled. Otherwise [`span`]
//! runs the work without recording anything.

mod recorder;

use std::borrow::Cow;
use std::fmt::{self, Debug, Write};
use std::future::Future;
use std::sync::{Arc, Mutex};

use cairn_telemetry::{RequestId, TraceParent};
use cairn_wire::metadata as wire;
use cairn_world::lock;
use futures_util::future::Either;

pub use recorder::{Batch, Kind, Recorder, Span, Value};

/// The request of a client, and the span that the current work belongs to.
#[derive(Clone, Debug)]
pub struct Context {
    /// The first half of the request id.
    request: u64,
    /// The trace and the current span, which is 0 before the first span of a new trace.
    place: TraceParent,
    /// The recorder of this process, if it records the trace.
    recorder: Option<Arc<Recorder>>,
}

/// What the current task or thread has.
#[derive(Debug, Default)]
struct Scope {
    context: Option<Context>,
    /// The span that ends with this scope.
    span: Option<Box<OpenSpan>>,
}

/// A span that is recorded when it is dropped.
#[derive(Debug)]
struct OpenSpan {
    recorder: Arc<Recorder>,
    span: Mutex<Span>,
}

impl OpenSpan {
    fn change(&self, change: impl FnOnce(&mut Span)) {
        change(&mut lock(&self.span));
    }
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        self.change(|span| self.recorder.end(std::mem::take(span)));
    }
}

/// A span of work that several calls do. It ends when it is dropped.
#[derive(Debug)]
pub struct LongSpan {
    context: Context,
    open: Box<OpenSpan>,
}

tokio::task_local! {
    static CURRENT: Scope;
}

impl Context {
    /// Creates the context of a request. `parent` is the header `traceparent` of the client, which
    /// also decides whether the trace is sampled. Without it, the trace has the id of the request.
    #[must_use]
    pub fn of_client(
        request: RequestId,
        parent: Option<TraceParent>,
        recorder: Option<&Arc<Recorder>>,
    ) -> Self {
        let bytes = request.to_bytes();
        let [a, b, c, d, e, f, g, h, ..] = bytes;
        let request = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        let place = parent.unwrap_or_else(|| TraceParent {
            trace: bytes,
            span: 0,
            is_sampled: recorder.is_some_and(|recorder| recorder.samples(request)),
        });
        Self {
            request,
            place,
            recorder: recorder.filter(|_| place.is_sampled).cloned(),
        }
    }

    /// Reads the context of a call. Calls without a request have none.
    pub(crate) fn of_call(
        trace: Option<&wire::Trace>,
        recorder: Option<&Arc<Recorder>>,
    ) -> Option<Self> {
        let trace = trace?;
        let id = (u128::from(trace.trace_high) << 64) | u128::from(trace.trace_low);
        Some(Self {
            request: trace.request,
            place: TraceParent {
                trace: id.to_be_bytes(),
                span: trace.span,
                is_sampled: trace.sampled,
            },
            recorder: recorder.filter(|_| trace.sampled).cloned(),
        })
    }

    /// Returns the id of the request as clients see it in `x-amz-request-id`.
    #[must_use]
    pub fn request(&self) -> String {
        format!("{:016X}", self.request)
    }

    /// Whether this process records the trace.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.recorder.is_some()
    }

    /// Returns the trace and the current span.
    #[must_use]
    pub fn place(&self) -> TraceParent {
        self.place
    }
}

/// Returns the context of the current task or thread.
#[must_use]
pub fn current() -> Option<Context> {
    let context = CURRENT.try_with(|scope| scope.context.clone());
    context.ok().flatten()
}

/// Returns the context for a message to another process.
pub(crate) fn to_wire() -> Option<wire::Trace> {
    let of = |scope: &Scope| {
        let context = scope.context.as_ref()?;
        let trace = u128::from_be_bytes(context.place.trace);
        Some(wire::Trace {
            request: context.request,
            trace_high: u64::try_from(trace >> 64).unwrap_or_default(),
            trace_low: u64::try_from(trace & u128::from(u64::MAX)).unwrap_or_default(),
            span: context.place.span,
            sampled: context.place.is_sampled,
        })
    };
    CURRENT.try_with(of).ok().flatten()
}

/// Responds to a request. `work` is the first span of this process.
pub fn respond<F: Future>(
    context: Context,
    name: Cow<'static, str>,
    work: F,
) -> impl Future<Output = F::Output> + use<F> {
    CURRENT.scope(Scope::child(Some(context), Kind::Server, name), work)
}

/// Answers a call of another process.
pub(crate) fn answer<F: Future>(
    context: Option<Context>,
    name: &'static str,
    work: F,
) -> impl Future<Output = F::Output> + use<F> {
    let scope = Scope::child(context, Kind::Server, name.into());
    if scope.context.is_some() && tracing::enabled!(tracing::Level::DEBUG) {
        // The lines of a request have its id, so this one needs the scope too.
        let log = || tracing::debug!(call = name, "another process calls");
        CURRENT.sync_scope(Scope::of(scope.context.clone()), log);
    }
    CURRENT.scope(scope, work)
}

/// Calls another service, as a span of its own.
pub fn call<F, T, E>(
    name: Cow<'static, str>,
    work: F,
) -> impl Future<Output = Result<T, E>> + use<F, T, E>
where
    F: Future<Output = Result<T, E>>,
    E: fmt::Display,
{
    if !is_recorded() {
        return Either::Left(work);
    }
    Either::Right(span(Kind::Client, name, async move {
        let outcome = work.await;
        note(&outcome);
        outcome
    }))
}

/// Begins a span below the current one, if the trace is recorded.
#[must_use]
pub fn begin(kind: Kind, name: Cow<'static, str>) -> Option<LongSpan> {
    let scope = Scope::child(current(), kind, name);
    Some(LongSpan {
        open: scope.span?,
        context: scope.context?,
    })
}

impl LongSpan {
    /// Does a part of the work.
    pub async fn within<F, T, E>(&self, work: F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
        E: fmt::Display,
    {
        let scope = Scope::of(Some(self.context.clone()));
        let outcome = CURRENT.scope(scope, work).await;
        if let Err(error) = &outcome {
            self.describe(|span| span.failure = Some(error.to_string()));
        }
        outcome
    }

    /// Changes the span.
    pub fn describe(&self, change: impl FnOnce(&mut Span)) {
        self.open.change(change);
    }
}

/// Does a part of the current work, as a span of its own.
pub fn span<F: Future>(
    kind: Kind,
    name: Cow<'static, str>,
    work: F,
) -> impl Future<Output = F::Output> + use<F> {
    // Without a span, the work has the context of its task.
    if is_recorded() {
        Either::Right(CURRENT.scope(Scope::child(current(), kind, name), work))
    } else {
        Either::Left(work)
    }
}

/// Whether the current trace is recorded in this process.
#[must_use]
pub fn is_recorded() -> bool {
    let is_recorded = |scope: &Scope| scope.context.as_ref().is_some_and(Context::is_recorded);
    CURRENT.try_with(is_recorded).unwrap_or(false)
}

/// Returns the name of a span: `verb` and the variant of `message`, such as `commit PutObject`. If
/// the trace is not recorded, it is `verb` alone.
#[must_use]
pub fn name(verb: &'static str, message: &dyn Debug) -> Cow<'static, str> {
    if !is_recorded() {
        return verb.into();
    }
    let mut name = Variant(format!("{verb} "));
    // The error ends the output after the name of the variant.
    write!(name, "{message:?}").ok();
    name.0.into()
}

/// Takes the text that `Debug` writes up to the end of the first word.
struct Variant(String);

impl Write for Variant {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.find(|letter: char| !letter.is_ascii_alphanumeric());
        self.0
            .push_str(text.get(..end.unwrap_or(text.len())).unwrap_or_default());
        end.map_or(Ok(()), |_| Err(fmt::Error))
    }
}

/// Keeps the current context for work in another task.
pub fn keep<F: Future>(work: F) -> impl Future<Output = F::Output> + use<F> {
    CURRENT.scope(Scope::of(current()), work)
}

/// Keeps the current context for work on another thread.
pub fn carry<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let context = current();
    move || match context {
        Some(context) => CURRENT.sync_scope(Scope::of(Some(context)), work),
        None => work(),
    }
}

/// Changes the span that encloses the current work, if there is one.
pub fn describe(change: impl FnOnce(&mut Span)) {
    let with = |scope: &Scope| {
        if let Some(open) = &scope.span {
            open.change(change);
        }
    };
    // Outside of a request there is nothing to describe.
    CURRENT.try_with(with).ok();
}

/// Notes the error of the current span.
pub fn note<T, E: fmt::Display>(outcome: &Result<T, E>) {
    if let Err(error) = outcome {
        describe(|span| span.failure = Some(error.to_string()));
    }
}

impl Scope {
    fn of(context: Option<Context>) -> Self {
        Self {
            context,
            span: None,
        }
    }

    /// Begins a span below that of `context`, if the trace is recorded.
    fn child(context: Option<Context>, kind: Kind, name: Cow<'static, str>) -> Self {
        let mut scope = Self::of(context);
        let Some(context) = &mut scope.context else {
            return scope;
        };
        if let Some(recorder) = &context.recorder {
            let span = recorder.begin(&context.place, kind, name);
            context.place.span = span.id;
            scope.span = Some(Box::new(OpenSpan {
                recorder: Arc::clone(recorder),
                span: Mutex::new(span),
            }));
        } else if context.place.span == 0 {
            // Logs name a span even if none is recorded.
            context.place.span = context.request;
        }
        scope
    }
}

#[cfg(test)]
mod tests;
