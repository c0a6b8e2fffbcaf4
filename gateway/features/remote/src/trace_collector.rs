//! Sends the spans of a process to a collector, with the OpenTelemetry protocol over HTTP.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_rpc::trace::{Batch, Kind, Recorder, Span, Value};
use cairn_wire::traces as wire;
use cairn_world::{Clock, TaskStatus};
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Request, StatusCode, Uri};
use http_body_util::Full;
use prost::Message as _;

use crate::outbound::{HttpClient, HttpServer};
use crate::trust::TrustedCertificates;

/// Where collectors receive traces, unless the URL has another path.
const PATH: &str = "/v1/traces";
/// The time between two requests to the collector.
const EVERY: Duration = Duration::from_secs(2);
/// The maximum time for one request.
const PATIENCE: Duration = Duration::from_secs(5);
/// The times after which a request is sent again that the collector could not take. Further spans are kept in the
/// meantime.
const PAUSES: [Duration; 3] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(2),
];

/// Why a collector did not take a request.
#[derive(Debug, PartialEq, Eq)]
struct Refusal {
    why: String,
    /// Whether it may take the same request later.
    is_temporary: bool,
}

/// A connection that fails may succeed later.
impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self {
            why,
            is_temporary: true,
        }
    }
}

impl Refusal {
    /// The refusal with a status. OTLP names those that are temporary.
    fn of(status: StatusCode) -> Self {
        Self {
            why: format!("it answered with the status {}", status.as_u16()),
            is_temporary: matches!(status.as_u16(), 429 | 502 | 503 | 504),
        }
    }
}

/// The address of a collector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    is_secure: bool,
    host: String,
    port: u16,
    path: String,
}

impl Collector {
    /// Reads a URL such as `http://127.0.0.1:4318`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(url: &str) -> Result<Self, String> {
        let uri: Uri = url.parse().map_err(|_| "the URL is not valid")?;
        let is_secure = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err("the URL of a collector begins with http:// or https://".to_owned()),
        };
        let host = uri.host().unwrap_or_default();
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() || uri.authority().is_some_and(|it| it.as_str().contains('@')) {
            return Err("the URL of a collector has a host and no credentials".to_owned());
        }
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        Ok(Self {
            is_secure,
            host: host.to_owned(),
            // The port of OTLP over HTTP.
            port: uri.port_u16().unwrap_or(4318),
            path: if path == "/" { PATH } else { path }.to_owned(),
        })
    }

    async fn post(&self, body: Bytes) -> Result<(), Refusal> {
        let server = HttpServer {
            host: self.host.clone(),
            port: self.port,
            tls: self.is_secure.then_some(TrustedCertificates::Public),
        };
        let client = HttpClient::new(server, |_| true);
        let request = Request::post(&self.path)
            .header(USER_AGENT, "Cairn")
            .header(CONTENT_TYPE, "application/x-protobuf")
            .body(Full::new(body))
            .map_err(|error| error.to_string())?;
        let status = client.send(request).await.map_err(String::from)?.status();
        if status.is_success() {
            Ok(())
        } else {
            Err(Refusal::of(status))
        }
    }
}

/// Sends the spans of a process to a collector.
#[derive(Debug)]
pub struct TraceExporter {
    collector: Collector,
    recorder: Arc<Recorder>,
    clock: Arc<dyn Clock>,
    /// The attributes of the process.
    process: Vec<(&'static str, String)>,
}

impl TraceExporter {
    /// Creates an exporter for the process `instance` of a service such as `cairn-gateway`.
    #[must_use]
    pub fn new(
        collector: Collector,
        recorder: Arc<Recorder>,
        clock: Arc<dyn Clock>,
        (service, instance): (&str, String),
    ) -> Self {
        let process = vec![
            ("service.name", service.to_owned()),
            ("service.instance.id", instance),
            ("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        ];
        Self {
            collector,
            recorder,
            clock,
            process,
        }
    }

    /// Sends the spans regularly, for as long as the future is polled. Spans are lost if the collector does not take
    /// them within a few seconds. A process that lists its background tasks passes a `status`.
    #[boxed]
    pub async fn keep(&self, status: Option<TaskStatus>) {
        loop {
            self.clock.tick(EVERY).await;
            let sent = self.send_with(&PAUSES).await;
            // A turn without spans says nothing about the collector.
            if let Some(status) = status.as_ref().filter(|_| sent != Ok(0)) {
                status.end_with(&sent);
            }
            if let Err(why) = sent {
                tracing::warn!(
                    why,
                    collector = self.collector.host,
                    "traces are lost, because the collector does not take them"
                );
            }
        }
    }

    /// Sends the spans that have ended since the last call.
    ///
    /// # Errors
    /// Why the collector did not take them.
    #[boxed]
    pub async fn send(&self) -> Result<(), String> {
        self.send_with(&[]).await.map(drop)
    }

    /// Sends the spans, and sends them again after each of the pauses if the collector cannot take them now.
    /// Returns their number.
    async fn send_with(&self, pauses: &[Duration]) -> Result<usize, String> {
        let batch = self.recorder.take();
        if batch.dropped > 0 {
            tracing::warn!(
                spans = batch.dropped,
                "there were more spans than are kept: sample fewer requests"
            );
        }
        let spans = batch.spans.len();
        if spans == 0 {
            return Ok(0);
        }
        let request = Bytes::from(encode(&self.process, batch).encode_to_vec());
        let mut pauses = pauses.iter();
        loop {
            let posted = tokio::select! {
                posted = self.collector.post(request.clone()) => posted,
                () = self.clock.sleep(PATIENCE) => Err("it did not answer in time".to_owned().into()),
            };
            let Err(refusal) = posted else {
                return Ok(spans);
            };
            match pauses.next().filter(|_| refusal.is_temporary) {
                Some(pause) => self.clock.sleep(*pause).await,
                None => return Err(refusal.why),
            }
        }
    }
}

fn encode(process: &[(&'static str, String)], batch: Batch) -> wire::ExportRequest {
    let text = |text: &String| Value::Text(text.clone());
    let attributes = process
        .iter()
        .map(|(name, value)| attribute(name, text(value)));
    let spans = wire::LibrarySpans {
        library: Some(wire::Library {
            name: "cairn".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }),
        spans: batch.spans.into_iter().map(span).collect(),
    };
    let process = wire::ProcessSpans {
        process: Some(wire::Process {
            attributes: attributes.collect(),
        }),
        libraries: vec![spans],
    };
    wire::ExportRequest {
        processes: vec![process],
    }
}

fn span(span: Span) -> wire::Span {
    let id = |id: u64| match id {
        0 => Bytes::new(),
        id => Bytes::copy_from_slice(&id.to_be_bytes()),
    };
    let kind = match span.kind {
        Kind::Internal => wire::SpanKind::Internal,
        Kind::Server => wire::SpanKind::Server,
        Kind::Client => wire::SpanKind::Client,
    };
    let attributes = span.attributes.into_iter();
    wire::Span {
        trace: Bytes::copy_from_slice(&span.trace),
        id: id(span.id),
        parent: id(span.parent),
        name: span.name.into_owned(),
        kind: kind.into(),
        begin_ns: span.begin,
        end_ns: span.end,
        attributes: attributes
            .map(|(name, value)| attribute(name, value))
            .collect(),
        status: span.failure.map(|message| wire::Status {
            message,
            code: wire::StatusCode::Error.into(),
        }),
    }
}

fn attribute(name: &str, value: Value) -> wire::Attribute {
    let value = match value {
        Value::Text(text) => wire::value::Value::Text(text),
        Value::Number(number) => wire::value::Value::Number(number),
    };
    wire::Attribute {
        name: name.to_owned(),
        value: Some(wire::Value { value: Some(value) }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_has_the_port_and_path_of_otlp() {
        let read = |url: &str| Collector::parse(url).unwrap();
        let local = read("http://[::1]");
        assert_eq!((local.host.as_str(), local.port), ("::1", 4318));
        assert_eq!((local.path.as_str(), local.is_secure), (PATH, false));
        let other = read("https://traces.example:443/otlp/v1/traces?a=b");
        assert_eq!((other.port, other.is_secure), (443, true));
        assert_eq!(other.path, "/otlp/v1/traces?a=b");
        for bad in [
            "",
            "127.0.0.1:4318",
            "grpc://a",
            "http://a:b@c",
            "http://",
            "http:///a",
        ] {
            assert!(Collector::parse(bad).is_err(), "{bad}");
        }
    }
}
