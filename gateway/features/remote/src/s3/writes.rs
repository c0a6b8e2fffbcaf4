//! Requests with any method and a body, as replication sends them.
//!
//! A write is sent once, and no request has a time limit. Only the caller knows whether it may be repeated, and whether a long body
//! still moves.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_s3::client::{self, Failure};
use cairn_s3::sigv4::SecretKey;
use futures_util::TryStreamExt as _;
use futures_util::stream::BoxStream;
use http::header::{CONTENT_LENGTH, HOST, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body::{Body, Frame};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, Limited, StreamBody};

use super::{DOCUMENT_LEN_MAX, Store};

/// The body of a request to another store.
pub type Outgoing = UnsyncBoxBody<Bytes, std::io::Error>;

/// What a request carries.
pub enum Payload {
    /// Bytes in memory. The signature protects them.
    Whole(Bytes),
    /// This many bytes, which are read while they are sent.
    Stream(u64, BoxStream<'static, std::io::Result<Bytes>>),
}

impl Default for Payload {
    fn default() -> Self {
        Self::Whole(Bytes::new())
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.length())
    }
}

impl Payload {
    /// Returns the number of bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        match self {
            Self::Whole(bytes) => bytes.len() as u64,
            Self::Stream(length, _) => *length,
        }
    }

    /// Converts the payload for an HTTP request.
    #[must_use]
    pub fn into_body(self) -> Outgoing {
        match self {
            Self::Whole(bytes) => Full::new(bytes)
                .map_err(|never| match never {})
                .boxed_unsync(),
            Self::Stream(_, pieces) => StreamBody::new(pieces.map_ok(Frame::data)).boxed_unsync(),
        }
    }
}

/// A request for a bucket, or for an object in it.
#[derive(Debug, Default)]
pub struct Call {
    /// The method.
    pub method: Method,
    /// The bucket.
    pub bucket: String,
    /// The key of an object.
    pub key: Option<String>,
    /// The parameters of the query. One without a value has an empty text.
    pub query: Vec<(&'static str, String)>,
    /// The headers, without the host, the length and the signature.
    pub headers: HeaderMap,
    /// The body.
    pub payload: Payload,
}

impl Call {
    /// Returns the request without a signature. `base` is the path of the store.
    ///
    /// # Errors
    /// The reason why no request can have this host or this path.
    pub fn into_request(self, host: &str, base: &str) -> Result<Request<Payload>, String> {
        let query: Vec<_> = self
            .query
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        let target = client::target(base, &self.bucket, self.key.as_deref(), &query);
        let mut head = unsigned(self.method, host, target, self.headers)?;
        if matches!(head.method, Method::PUT | Method::POST) {
            let length = self.payload.length();
            head.headers.insert(CONTENT_LENGTH, length.into());
        }
        Ok(Request::from_parts(head, self.payload))
    }

    /// Returns the same request, unless its body is a stream.
    pub fn try_clone(&self) -> Option<Self> {
        let Payload::Whole(bytes) = &self.payload else {
            return None;
        };
        Some(Self {
            method: self.method.clone(),
            bucket: self.bucket.clone(),
            key: self.key.clone(),
            query: self.query.clone(),
            headers: self.headers.clone(),
            payload: Payload::Whole(bytes.clone()),
        })
    }
}

/// Returns the head of a request for a path and a query.
pub(super) fn unsigned(
    method: Method,
    host: &str,
    target: String,
    mut headers: HeaderMap,
) -> Result<Parts, String> {
    let host = HeaderValue::try_from(host).map_err(|error| error.to_string())?;
    headers.insert(HOST, host);
    headers.insert(USER_AGENT, HeaderValue::from_static("Cairn"));
    let (mut head, ()) = Request::new(()).into_parts();
    head.method = method;
    head.uri = Uri::try_from(target).map_err(|error| error.to_string())?;
    head.headers = headers;
    Ok(head)
}

/// The whole answer to a [`Call`], which can be a refusal.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The document, if there is one.
    pub body: Bytes,
    /// The session token that the request has carried.
    pub session_token: Option<SecretKey>,
}

impl Answer {
    /// Reads a response.
    ///
    /// # Errors
    /// The reason why its body cannot be read, or that it is too long for a document.
    pub async fn read<B>(response: Response<B>) -> Result<Self, String>
    where
        B: Body<Error: Into<Box<dyn std::error::Error + Send + Sync>>>,
    {
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, DOCUMENT_LEN_MAX).collect().await;
        let body = body.map_err(|error| format!("its answer cannot be read: {error}"))?;
        Ok(Self {
            status: parts.status,
            headers: parts.headers,
            body: body.to_bytes(),
            session_token: None,
        })
    }

    /// Returns the failure in an answer whose body is not an object, also if its status is 200.
    pub fn failure(&self) -> Option<Failure> {
        Failure::find(self.status.as_u16(), |name| self.header(name), &self.body)?;
        Some(self.refusal())
    }

    /// As [`Self::failure`], for an answer that must be empty, XML or JSON.
    pub(super) fn document_failure(&self) -> Option<Failure> {
        let is_document = self.body.trim_ascii().is_empty()
            || client::complete_root(&self.body).is_some()
            || serde_json::from_slice::<serde::de::IgnoredAny>(&self.body).is_ok();
        self.failure()
            .or_else(|| (!is_document).then(|| self.refusal()))
    }

    /// Reads an answer that is known not to be a result.
    pub fn refusal(&self) -> Failure {
        let failure = Failure::read(self.status.as_u16(), |name| self.header(name), &self.body);
        match &self.session_token {
            Some(token) => failure.with_session_token(&String::from_utf8_lossy(token.as_bytes())),
            None => failure,
        }
    }

    /// Returns for how long a store that is too busy asks to wait.
    #[must_use]
    pub fn retry_after(&self, now_ms: u64) -> Option<Duration> {
        super::retry_after(self.status, &self.headers, now_ms)
    }

    /// Returns the value of a header.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

impl Store {
    /// Sends a request without retries.
    ///
    /// # Errors
    /// The reason why there is no answer. The store may have carried out the request.
    #[boxed]
    pub async fn call(&self, call: Call) -> Result<Answer, String> {
        let (mut head, payload) = call.into_request(&self.authority, &self.base)?.into_parts();
        let is_head = head.method == Method::HEAD;
        let response = if is_head || head.method == Method::GET {
            self.send_read(head).await
        } else {
            let body = match &payload {
                Payload::Whole(bytes) => Some(bytes.as_ref()),
                Payload::Stream(..) => None,
            };
            self.sign(&mut head, body)?;
            let request = Request::from_parts(head, payload.into_body());
            self.client.send(request).await
        };
        let advice = (!self.allows_private)
            .then_some("private addresses need --replication-private-addresses");
        let response = response.map_err(|error| error.advise(advice))?;
        self.recognize(response.headers());
        let answer = if is_head && response.status().is_success() {
            Answer::read(response.map(|_| Outgoing::default())).await?
        } else {
            Answer::read(response).await?
        };
        Ok(Answer {
            session_token: self.session_token(),
            ..answer
        })
    }
}
