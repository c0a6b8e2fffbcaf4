//! A collector of traces, to which the processes under test send their spans.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use cairn_wire::traces::value::Value;
use cairn_wire::traces::{Attribute, ExportRequest, Span};
use cairn_world::lock;
use prost::Message as _;

/// A span with the service that has sent it.
#[derive(Clone, Debug)]
pub struct Collected {
    /// The name of the service, such as `cairn-gateway`.
    pub service: String,
    /// The span.
    pub span: Span,
}

/// A collector on a port of its own.
#[derive(Debug)]
pub struct Collector {
    /// The URL for the option `--traces`.
    pub url: String,
    spans: Arc<Mutex<Vec<Collected>>>,
}

impl Collector {
    /// Starts a collector. It runs until the test process ends.
    ///
    /// # Panics
    /// There is no free port.
    #[must_use]
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let spans = Arc::<Mutex<Vec<Collected>>>::default();
        let received = Arc::clone(&spans);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if let Some(request) = receive(stream) {
                    lock(&received).extend(spans_of(request));
                }
            }
        });
        Self {
            url: format!("http://{address}"),
            spans,
        }
    }

    /// Returns all spans that have arrived.
    #[must_use]
    pub fn spans(&self) -> Vec<Collected> {
        lock(&self.spans).clone()
    }
}

/// Answers one request, and returns its body if it is what a collector accepts.
fn receive(stream: TcpStream) -> Option<ExportRequest> {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        (reader.read_line(&mut head).ok()? > 0).then_some(())?;
    }
    let head = head.to_ascii_lowercase();
    let length = head.split("content-length: ").nth(1)?;
    let length = length.lines().next()?.parse().ok()?;
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let is_expected = head.starts_with("post /v1/traces ")
        && head.contains("content-type: application/x-protobuf\r\n");
    let request = ExportRequest::decode(body.as_slice()).ok();
    let request = request.filter(|_| is_expected);
    let status = if request.is_some() {
        "200 OK"
    } else {
        "400 Bad Request"
    };
    let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    reader.get_mut().write_all(answer.as_bytes()).ok()?;
    request
}

fn spans_of(request: ExportRequest) -> Vec<Collected> {
    let mut all = Vec::new();
    for process in request.processes {
        let attributes = process.process.unwrap_or_default().attributes;
        let service = text(&attributes, "service.name").unwrap_or_default();
        for library in process.libraries {
            all.extend(library.spans.into_iter().map(|span| Collected {
                service: service.clone(),
                span,
            }));
        }
    }
    all
}

/// Returns the text of an attribute.
#[must_use]
pub fn text(attributes: &[Attribute], name: &str) -> Option<String> {
    let found = attributes.iter().find(|attribute| attribute.name == name)?;
    match found.value.as_ref()?.value.as_ref()? {
        Value::Text(text) => Some(text.clone()),
        Value::Number(_) => None,
    }
}
