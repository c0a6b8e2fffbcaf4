//! The HTTP request that does the work of a call.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use cairn_s3::uri;
use cairn_service::Service;
use http::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue};
use http::{Method, Request, Response, Version};
use http_body_util::Full;
use serde_json::Value;
use tonic::Status;

use crate::{Body, Host, refusal};

/// The metadata of a call that its counterparts get as headers, besides those that begin with `x-amz-`.
const PASSED: [&str; 5] = [
    "authorization",
    "referer",
    "traceparent",
    "tracestate",
    "user-agent",
];

/// A request that is being built. Every text of the client is encoded, so that it cannot select another route.
pub(crate) struct CounterpartRequest {
    method: Method,
    target: String,
    headers: Vec<(&'static str, String)>,
    body: Body,
}

impl CounterpartRequest {
    pub(crate) fn new(method: Method, path: &str) -> Self {
        Self {
            method,
            target: path.to_owned(),
            headers: Vec::new(),
            body: Body::empty(),
        }
    }

    /// Appends a segment to the path.
    pub(crate) fn segment(self, text: &str) -> Self {
        self.append("/", &uri::encode(text))
    }

    /// Appends the key of an object to the path.
    pub(crate) fn key(self, key: &str) -> Self {
        self.append("/", &uri::encode_path(key))
    }

    /// Appends a parameter to the query, unless it has the default value of its type, as a field that is not set has.
    pub(crate) fn parameter<T: Default + Display + PartialEq>(self, name: &str, value: &T) -> Self {
        if *value == T::default() {
            return self;
        }
        let separator = if self.target.contains('?') { '&' } else { '?' };
        self.append(
            &format!("{separator}{name}="),
            &uri::encode(&value.to_string()),
        )
    }

    fn append(mut self, before: &str, encoded: &str) -> Self {
        self.target.extend([before, encoded]);
        self
    }

    /// Adds a header, unless its value is empty.
    pub(crate) fn header(mut self, name: &'static str, value: &str) -> Self {
        if !value.is_empty() {
            self.headers.push((name, value.to_owned()));
        }
        self
    }

    pub(crate) fn body(self, length: u64, body: Body) -> Self {
        Self { body, ..self }.header("content-length", &length.to_string())
    }

    pub(crate) fn json(self, document: &Value) -> Self {
        let text = Bytes::from(document.to_string());
        self.body(text.len() as u64, Body::new(Full::new(text)))
    }

    fn into_request(self, mut headers: HeaderMap) -> Result<Request<Body>, Status> {
        for (name, value) in self.headers {
            let refused =
                || refusal::invalid(&format!("The value for {name} has control characters."));
            let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| refused())?;
            headers.insert(HeaderName::from_static(name), value);
        }
        if self.method == Method::POST {
            headers.entry(CONTENT_LENGTH).or_insert(0.into());
        }
        let mut request = Request::new(self.body);
        let uri = self.target.try_into();
        *request.uri_mut() = uri.map_err(|_| refusal::invalid("A name is too long."))?;
        *request.method_mut() = self.method;
        *request.version_mut() = Version::HTTP_2;
        *request.headers_mut() = headers;
        Ok(request)
    }
}

/// Sends the counterparts of one call.
#[derive(Clone)]
pub(crate) struct CounterpartSender {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) service: Arc<Service>,
    /// The headers that all of them have.
    pub(crate) headers: HeaderMap,
}

impl CounterpartSender {
    pub(crate) fn new(host: Arc<dyn Host>, service: Arc<Service>, metadata: &HeaderMap) -> Self {
        let is_passed = |name: &str| PASSED.contains(&name) || name.starts_with("x-amz-");
        let passed = metadata.iter().filter(|(name, _)| is_passed(name.as_str()));
        let headers = passed
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect();
        Self {
            host,
            service,
            headers,
        }
    }

    /// Returns the response to a counterpart that has succeeded.
    ///
    /// # Errors
    /// Its refusal.
    pub(crate) async fn send(
        &self,
        counterpart: CounterpartRequest,
    ) -> Result<Response<Body>, Status> {
        let request = counterpart.into_request(self.headers.clone())?;
        let response = self.host.respond(request).await;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(refusal::of_response(response).await)
        }
    }
}

/// Returns the value of a header, or an empty text.
pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers
        .get(name)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Returns the number in a header that the response to a counterpart always has.
pub(crate) fn number(headers: &HeaderMap, name: &str) -> Result<u64, Status> {
    let number = header(headers, name).parse();
    number.map_err(|_| Status::internal(format!("An answer lacks the header {name}.")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(counterpart: CounterpartRequest) -> String {
        counterpart
            .into_request(HeaderMap::new())
            .unwrap()
            .uri()
            .to_string()
    }

    #[test]
    fn no_text_leaves_its_place_in_the_target() {
        let text = "a/b?c=d&e#%é";
        let built = CounterpartRequest::new(Method::GET, "/cas")
            .segment(text)
            .key(text);
        assert_eq!(
            target(built.parameter("one", &text).parameter("two", &2)),
            "/cas/a%2Fb%3Fc%3Dd%26e%23%25%C3%A9/a/b%3Fc%3Dd%26e%23%25%C3%A9?one=a%2Fb%3Fc%3Dd%26e%23%25%C3%A9&two=2"
        );
    }

    #[test]
    fn fields_that_are_not_set_are_left_out() {
        let built = CounterpartRequest::new(Method::GET, "/v1/changes").header("range", "");
        let built = built
            .parameter("after", &String::new())
            .parameter("limit", &0);
        assert!(built.headers.is_empty());
        assert_eq!(target(built), "/v1/changes");
    }

    #[test]
    fn a_line_break_in_a_header_is_refused() {
        let built = CounterpartRequest::new(Method::GET, "/").header("if-match", "a\r\nb: c");
        let refused = built.into_request(HeaderMap::new()).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    }
}
