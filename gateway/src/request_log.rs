//! Log lines for S3 requests.
//!
//! A line contains the method, the bucket and the key. It never contains the query, which holds the
//! signature of a presigned URL. The log subscriber escapes control characters in the values.

use std::net::IpAddr;
use std::time::Duration;

use cairn_requests::Client;
use cairn_rpc::trace::{self, Span};
use cairn_s3::api::control;
use cairn_s3::{Code, Hosts, S3Error, Target};
use cairn_telemetry::RequestId;
use http::header::{HOST, HeaderValue};
use http::{Method, Request, StatusCode, Uri, Version};
use tracing::Level;
use tracing::field::display;

/// The maximum number of characters of a key in a log line.
const KEY_LEN_MAX: usize = 200;
/// The maximum length of a version in the audit log.
const VERSION_LEN_MAX: usize = 64;

/// The parts of a request that the log needs after the response has been created.
#[derive(Debug)]
pub(crate) struct Asked {
    id: Option<RequestId>,
    method: Method,
    uri: Uri,
    protocol: Version,
    host: Option<HeaderValue>,
    client: Option<IpAddr>,
    /// Whether the request belongs to S3 Control, whose paths name buckets in another way.
    is_control: bool,
}

/// The target of a request, as it is shown in the log.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Shown {
    pub(crate) bucket: Option<String>,
    pub(crate) key: Option<String>,
    /// The path, if it names no valid target.
    pub(crate) path: Option<String>,
}

/// Returns the value of `x-amz-id-2`, which tells the gateway besides the request.
pub(crate) fn host_id(gateway: &str, id: RequestId) -> String {
    let digits = id.digits();
    [gateway, "/", str::from_utf8(&digits).unwrap_or_default()].concat()
}

impl Asked {
    /// Describes a request. Before it is routed, it has no ID.
    pub(crate) fn of<B>(request: &Request<B>) -> Self {
        Self {
            id: request.extensions().get().copied(),
            method: request.method().clone(),
            uri: request.uri().clone(),
            protocol: request.version(),
            host: request.headers().get(HOST).cloned(),
            client: Client::of(request.extensions()).address,
            is_control: control::is_asked(request),
        }
    }

    /// Returns the value of `x-amz-request-id`, or an empty string.
    pub(crate) fn id(&self) -> String {
        self.id.as_ref().map(RequestId::short).unwrap_or_default()
    }

    /// Returns the value of `x-amz-id-2` in the response of a gateway with this name.
    pub(crate) fn host_id(&self, gateway: &str) -> String {
        let id = self.id.map(|id| host_id(gateway, id));
        id.unwrap_or_default()
    }

    /// Returns the target of the request, which can contain signatures.
    pub(crate) fn uri(&self) -> &Uri {
        &self.uri
    }

    /// Returns the version of HTTP.
    pub(crate) fn protocol(&self) -> Version {
        self.protocol
    }

    pub(crate) fn method(&self) -> &Method {
        &self.method
    }

    /// Returns the address of the client.
    pub(crate) fn client(&self) -> Option<IpAddr> {
        self.client
    }

    /// Returns the version of the object that the request names.
    pub(crate) fn version(&self) -> Option<&str> {
        let mut pairs = self.uri.query()?.split('&');
        let version = pairs.find_map(|pair| pair.strip_prefix("versionId="))?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        (version.len() <= VERSION_LEN_MAX && version.bytes().all(is_plain)).then_some(version)
    }

    pub(crate) fn path(&self) -> &str {
        self.uri.path()
    }

    /// Returns the host that the request names, with its port, or an empty string.
    pub(crate) fn host(&self) -> &str {
        let header = self.host.as_ref().and_then(|host| host.to_str().ok());
        let authority = || self.uri.authority().map(|host| host.as_str());
        header.or_else(authority).unwrap_or_default()
    }

    /// Logs a refused request. If a signature was refused, another line explains the reason to the
    /// operator.
    pub(crate) fn refused(&self, hosts: &Hosts, operation: &str, refused: &S3Error) {
        let is_ours = (refused.status() >= 500 && refused.code() != Code::NotImplemented)
            || refused.code() == Code::DataLost;
        if !is_ours && refused.note().is_none() && !tracing::enabled!(Level::DEBUG) {
            return;
        }
        let id = self.id();
        let (id, method, shown) = (id.as_str(), self.method().as_str(), self.shown(hosts));
        let (bucket, key, path) = (shown.bucket, shown.key, shown.path);
        let (code, reason) = (refused.code().as_str(), refused.message());
        let client = self.client.map(display);
        if let Some(note) = refused.note() {
            tracing::info!(
                id,
                method,
                bucket,
                key,
                path,
                code,
                client,
                note,
                "a signature was refused"
            );
        }
        if is_ours {
            tracing::warn!(
                id, method, bucket, key, path, operation, client, code, reason, "refused"
            );
        } else {
            tracing::debug!(
                id, method, bucket, key, path, operation, client, code, reason, "refused"
            );
        }
    }

    /// Logs a request that has been answered.
    pub(crate) fn answered(
        &self,
        hosts: &Hosts,
        operation: &'static str,
        status: StatusCode,
        took: Duration,
    ) {
        trace::describe(|span| self.describe(span, hosts, operation));
        if !tracing::enabled!(Level::DEBUG) {
            return;
        }
        let id = self.id();
        let (id, method, shown) = (id.as_str(), self.method().as_str(), self.shown(hosts));
        let (bucket, key, path) = (shown.bucket, shown.key, shown.path);
        let (status, client) = (status.as_u16(), self.client.map(display));
        tracing::debug!(
            id,
            method,
            bucket,
            key,
            path,
            operation,
            client,
            status,
            ?took,
            "answered"
        );
    }

    /// Describes the request in its trace.
    fn describe(&self, span: &mut Span, hosts: &Hosts, operation: &'static str) {
        span.name = operation.into();
        span.add("http.request.method", self.method().as_str());
        span.add("aws.request_id", self.id());
        let Shown { bucket, key, .. } = self.shown(hosts);
        for (name, value) in [("aws.s3.bucket", bucket), ("aws.s3.key", key)] {
            if let Some(value) = value {
                span.add(name, value);
            }
        }
    }

    /// Logs a request for a website that has been answered.
    pub(crate) fn visited(&self, bucket: &str, status: StatusCode, took: Duration) {
        if !tracing::enabled!(Level::DEBUG) {
            return;
        }
        let id = self.id();
        let (id, method, path) = (id.as_str(), self.method().as_str(), cut(self.path()));
        let status = status.as_u16();
        tracing::debug!(
            id,
            method,
            bucket,
            path,
            status,
            ?took,
            "answered a visitor"
        );
    }

    /// Returns the target as logs show it.
    pub(crate) fn shown(&self, hosts: &Hosts) -> Shown {
        let target = if self.is_control {
            control::bucket(self.path()).map(Target::Bucket)
        } else {
            Target::parse(self.host(), self.path(), hosts)
        };
        match target {
            Ok(target) => Shown {
                bucket: target.bucket().map(|bucket| bucket.as_str().to_owned()),
                key: target.key().map(|key| cut(key.as_str())),
                path: None,
            },
            Err(_) => Shown {
                path: Some(cut(self.path())),
                ..Shown::default()
            },
        }
    }
}

/// Returns the beginning of a long key.
pub(crate) fn cut(text: &str) -> String {
    match text.char_indices().nth(KEY_LEN_MAX) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(host: &str, target: &str) -> Shown {
        let request = Request::get(target).header(HOST, host).body(()).unwrap();
        Asked::of(&request).shown(&Hosts::new(["s3.example"]))
    }

    #[test]
    fn a_target_is_shown_by_bucket_and_key() {
        let object = |bucket: &str, key: &str| Shown {
            bucket: Some(bucket.to_owned()),
            key: Some(key.to_owned()),
            path: None,
        };
        let url = "/bkt/a%0Ab?X-Amz-Signature=secret";
        assert_eq!(shown("localhost", url), object("bkt", "a\nb"));
        assert_eq!(shown("bkt.s3.example:9000", "/a/b"), object("bkt", "a/b"));
        assert_eq!(shown("localhost", "/"), Shown::default());
        let long = shown(
            "localhost",
            &format!("/bkt/{}", "é".repeat(500)).replace('é', "%C3%A9"),
        );
        assert_eq!(long.key.unwrap().chars().count(), KEY_LEN_MAX + 3);
        let odd = shown("localhost", "/B_T/k?X-Amz-Signature=secret");
        assert_eq!(odd.path.as_deref(), Some("/B_T/k"));
    }
}
