//! Sends GETs and HEADs, and finds out what the other store means by its response.
//!
//! ```text
//!   repeat ─> attempt ─> send_read ─┬─ a HEAD is refused without a code ─> the same request as a GET
//!                                   └─ the store has unpacked the object ─> the same request, accepting gzip
//! ```

#[cfg(test)]
mod tests;

use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_s3::client::{self, Failure, FailureKind, QuickRetries};
use cairn_s3::{Code, S3Error, Timestamp};
use cairn_world::lock;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, DATE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;

use super::answer::{describes_object, etag, is_document, length, text};
use super::writes::unsigned;
use super::{Answer, Ask, DOCUMENT_LEN_MAX, Outgoing, Store, error_of, retry_after, unavailable};
use crate::outbound::OutboundError;

/// The maximum time until the other store begins to answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// The result of a request, or the failure with which the store has responded. An `S3Error` means that it has not responded.
type Outcome<T> = Result<Result<T, Failure>, S3Error>;

/// Whether a store may have unpacked an object that it keeps with `Content-Encoding: gzip`. R2 and Google Cloud Storage do
/// so unless the request accepts gzip.
fn may_be_unpacked(headers: &HeaderMap) -> bool {
    let is_stored_packed = text(headers, "x-goog-stored-content-encoding") == Some("gzip");
    !headers.contains_key(CONTENT_ENCODING)
        && etag(headers).is_some()
        && (is_stored_packed || has_weak_etag(headers) || length(headers).is_none())
}

/// Whether `packed` has the stored bytes, and not those that a proxy has compressed because the request accepts gzip.
fn is_stored_form(packed: &HeaderMap, unpacked: &HeaderMap) -> bool {
    packed.contains_key(CONTENT_ENCODING)
        && !has_weak_etag(packed)
        && (has_weak_etag(unpacked) || length(packed).is_some())
}

fn has_weak_etag(headers: &HeaderMap) -> bool {
    etag(headers).is_some_and(|etag| etag.starts_with("W/"))
}

/// Returns the failure that the head of a response shows.
fn failure_in_head(response: &Response<Incoming>) -> Option<Failure> {
    let header = |name: &str| text(response.headers(), name);
    Failure::find(response.status().as_u16(), header, b"")
}

/// Whether a route of an admin API is closed for good. A proxy that hides such routes answers with a page of its own.
pub(super) fn is_withheld(failure: &Failure) -> bool {
    matches!(
        failure.kind,
        FailureKind::Refused | FailureKind::Unrecognized
    ) && failure.status >= 300
}

/// Returns the error for a response of [`Store::answer`] that is no success.
pub fn refusal(response: &Response<Incoming>) -> S3Error {
    let failure = response.extensions().get::<Failure>();
    failure.map_or_else(|| unavailable("its response is unexpected"), error_of)
}

impl Store {
    /// Sends a request, and repeats it a few times after a temporary error. The body of the answer is not read yet.
    ///
    /// # Errors
    /// `ServiceUnavailable` for every temporary error; `ExpiredToken`; `InvalidSecurity` for wrong keys; `InvalidArgument` for an
    /// address that the server does not connect to;
    /// `NoSuchKey`, `AccessDenied`, `NotImplemented` and `InvalidRequest` as the store has refused the request.
    #[boxed]
    pub async fn ask(&self, ask: Ask<'_>) -> Result<Response<Incoming>, S3Error> {
        let response = self.answer(ask).await?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(refusal(&response))
        }
    }

    /// As [`Store::ask`], but a final refusal is an answer too.
    #[boxed]
    pub async fn answer(&self, ask: Ask<'_>) -> Result<Response<Incoming>, S3Error> {
        let outcome = self.repeat(|| self.answer_once(ask)).await?;
        outcome.map_err(|failure| error_of(&failure))
    }

    /// Reads a document, for example a listing. Fails as [`Store::ask`] does.
    #[boxed]
    pub async fn document(&self, ask: Ask<'_>) -> Result<Bytes, S3Error> {
        Ok(self.document_with_headers(ask).await?.body)
    }

    /// Reads a document of an admin API. The document is empty if the store refuses it, or if a proxy hides that API.
    #[boxed]
    pub async fn admin_document(&self, ask: Ask<'_>) -> Result<Bytes, S3Error> {
        match self.document_or_failure(ask).await? {
            Ok(answer) => Ok(answer.body),
            Err(failure) if is_withheld(&failure) => Ok(Bytes::new()),
            Err(failure) => Err(error_of(&failure)),
        }
    }

    /// Checks that the download of an object works. Fails as [`Store::ask`] does.
    #[boxed]
    pub async fn read_first_byte(&self, object: Ask<'_>) -> Result<(), S3Error> {
        let headers = &[("range", "bytes=0-0")];
        let mut response = self.ask(Ask { headers, ..object }).await?;
        self.read_body(&mut response).await.map(drop)
    }

    /// As [`Store::document`].
    #[boxed]
    pub async fn document_with_headers(&self, ask: Ask<'_>) -> Result<Answer, S3Error> {
        let outcome = self.document_or_failure(ask).await?;
        outcome.map_err(|failure| error_of(&failure))
    }

    #[boxed]
    pub(super) async fn document_or_failure(&self, ask: Ask<'_>) -> Outcome<Answer> {
        let attempt = || async move {
            let answer = self.read_body(&mut self.attempt(ask).await?).await?;
            // A damaged document on a volume would be damaged the next time too.
            if self.local.is_some() && answer.status.is_success() {
                return Ok(Ok(answer));
            }
            Ok(answer.document_failure().map_or(Ok(answer), Err))
        };
        self.repeat(attempt).await
    }

    /// Reads a document about an object. Returns `None` if the store has ignored the parameter, and sends the object.
    #[boxed]
    pub(super) async fn object_document(&self, ask: Ask<'_>) -> Outcome<Option<Bytes>> {
        let attempt = || async move {
            let mut response = self.attempt(ask).await?;
            let may_be_object =
                response.status().is_success() && describes_object(response.headers());
            if may_be_object && !is_document(response.headers()) {
                return Ok(Ok(None));
            }
            let answer = self.read_body(&mut response).await?;
            Ok(match answer.document_failure() {
                Some(_) if may_be_object => Ok(None),
                Some(failure) => Err(failure),
                None => Ok(Some(answer.body)),
            })
        };
        self.repeat(attempt).await
    }

    async fn repeat<T, F>(&self, attempt: impl Fn() -> F) -> Outcome<T>
    where
        F: Future<Output = Outcome<T>>,
    {
        let mut retries = QuickRetries::new(self.clock.monotonic());
        loop {
            let outcome = attempt().await;
            let asked = match &outcome {
                Ok(Err(failure)) if failure.kind.is_temporary() => {
                    Some(self.patience()).filter(|wait| !wait.is_zero())
                }
                // A new connection needs no pause, and a wrong address must fail at once.
                Err(error) if error.code() == Code::ServiceUnavailable => Some(Duration::ZERO),
                _ => return outcome,
            };
            match retries.pause(self.clock.monotonic(), asked) {
                Some(pause) if self.repeats && pause.is_zero() => {}
                Some(pause) if self.repeats => self.clock.sleep(pause).await,
                _ => return outcome,
            }
        }
    }

    /// A final refusal stays a response, and carries its [`Failure`] as an extension.
    #[boxed]
    pub(super) async fn answer_once(&self, ask: Ask<'_>) -> Outcome<Response<Incoming>> {
        let mut response = self.attempt(ask).await?;
        if response.status().is_success() {
            return Ok(failure_in_head(&response).map_or(Ok(response), Err));
        }
        let failure = self.read_body(&mut response).await?.refusal();
        if failure.kind != FailureKind::Refused {
            return Ok(Err(failure));
        }
        response.extensions_mut().insert(failure);
        Ok(Ok(response))
    }

    /// Sends a request once, and returns the response whatever its status.
    ///
    /// # Errors
    /// `ServiceUnavailable`, `InvalidArgument`.
    #[boxed]
    pub async fn attempt(&self, ask: Ask<'_>) -> Result<Response<Incoming>, S3Error> {
        if let Some(local) = self.local() {
            return self.answer_locally(local, ask).await;
        }
        let head = self.head_of(ask).map_err(|why| unavailable(&why))?;
        let answered = tokio::select! {
            answered = self.send_read(head) => answered,
            () = self.clock.sleep(PATIENCE) => Err("it does not answer".to_owned().into()),
        };
        let response = answered.map_err(|error| self.explain(error))?;
        let (headers, now_ms) = (response.headers(), self.clock.wall());
        self.recognize(headers);
        if let Some(date) = text(headers, DATE.as_str()).and_then(Timestamp::from_http_date) {
            self.first_date.get_or_init(|| date);
        }
        if let Some(wait) = retry_after(response.status(), headers, now_ms) {
            let until = self.clock.monotonic() + wait;
            let mut busy_until = lock(&self.busy_until);
            *busy_until = until.max(*busy_until);
        }
        Ok(response)
    }

    /// Sends a GET or a HEAD. The caller of a HEAD must not read the body of a success.
    #[boxed]
    pub(super) async fn send_read(
        &self,
        mut head: Parts,
    ) -> Result<Response<Incoming>, OutboundError> {
        let response = self.send_for_code(&mut head).await?;
        if !response.status().is_success() || !may_be_unpacked(response.headers()) {
            return Ok(response);
        }
        // R2 compresses other objects for a request with this header, so it is not sent at first.
        let gzip = HeaderValue::from_static("gzip");
        head.headers.insert(ACCEPT_ENCODING, gzip);
        let packed = self.send_for_code(&mut head).await?;
        if packed.status().is_success() && !is_stored_form(packed.headers(), response.headers()) {
            return Ok(response);
        }
        Ok(packed)
    }

    /// The response to a HEAD has no error code, so a GET takes its place if the refusal can be about the time or the keys.
    async fn send_for_code(&self, head: &mut Parts) -> Result<Response<Incoming>, OutboundError> {
        let response = self.send_signed(head).await?;
        let needs_code = |failure: Failure| {
            let is_denied = failure.code.is_empty() && failure.status == StatusCode::FORBIDDEN;
            failure.is_ambiguous() || is_denied
        };
        if head.method != Method::HEAD || !failure_in_head(&response).is_some_and(needs_code) {
            return Ok(response);
        }
        head.method = Method::GET;
        self.send_signed(head).await
    }

    async fn send_signed(&self, head: &Parts) -> Result<Response<Incoming>, OutboundError> {
        let request = || {
            let mut head = head.clone();
            self.sign(&mut head, Some(b""))?;
            Ok(Request::from_parts(head, Outgoing::default()))
        };
        self.client.send_repeatable(request).await
    }

    /// Returns the head of a request, without a signature.
    pub(super) fn head_of(&self, ask: Ask<'_>) -> Result<Parts, String> {
        let method = if ask.is_head {
            Method::HEAD
        } else {
            Method::GET
        };
        let checksums = self
            .wants_checksums
            .then_some(&("x-amz-checksum-mode", "ENABLED"));
        let mut headers = HeaderMap::new();
        for (name, value) in checksums.into_iter().chain(ask.headers) {
            let name = HeaderName::try_from(*name).map_err(|error| error.to_string())?;
            let value =
                HeaderValue::from_bytes(value.as_bytes()).map_err(|error| error.to_string())?;
            headers.insert(name, value);
        }
        let target = client::target(&self.base, ask.bucket, ask.key, ask.query);
        unsigned(method, &self.authority, target, headers)
    }

    #[boxed]
    async fn read_body(&self, response: &mut Response<Incoming>) -> Result<Answer, S3Error> {
        let body = Limited::new(response.body_mut(), DOCUMENT_LEN_MAX).collect();
        let read = tokio::select! {
            read = body => read.map_err(|error| error.to_string()),
            () = self.clock.sleep(PATIENCE) => Err("it is too slow".to_owned()),
        };
        let read = read.map_err(|why| unavailable(&format!("a document cannot be read: {why}")))?;
        Ok(Answer {
            status: response.status(),
            headers: response.headers().clone(),
            body: read.to_bytes(),
            session_token: self.session_token(),
        })
    }
}
