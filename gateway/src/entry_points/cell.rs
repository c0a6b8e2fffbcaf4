//! One cell of the table: a client with its address, its folder and the ways in which it sends requests.

use std::cell::OnceCell;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_requests::Client;
use cairn_s3::{Timestamp, uri};
use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use sha2::{Digest as _, Sha256};

use super::entries::Actor;
use super::rules::{Encryption, Example};
use super::store::{HOST, REFERER, Store};
use crate::fakes::{Got, Signer};

pub(super) type Header = (&'static str, String);
pub(super) type Outcome = Result<(), Stop>;

/// Why a client did not get what it asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Refused(String),
    /// The request succeeded, but its response lacks the data.
    Hidden,
    Failed(String),
}

/// How a client reaches S3 and the JSON API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Via {
    SignedHeader,
    PresignedUrl,
    Console,
}

/// What was prepared for a cell before the rule was set.
#[derive(Clone, Debug, Default)]
pub(super) struct Staged {
    /// The folder, with its slash. It has the object `from/file`, and writes go to `to/file`.
    pub(super) folder: String,
    /// The version that is read, restored or deleted.
    pub(super) version: String,
    pub(super) upload_id: String,
    pub(super) part_etag: String,
}

#[derive(Clone)]
pub(super) struct Cell<'a> {
    pub(super) store: &'a Store,
    pub(super) number: u16,
    pub(super) example: Example,
    pub(super) is_denied: bool,
    pub(super) actor: Actor,
    pub(super) via: Via,
    pub(super) staged: Staged,
    /// The name of the job that the cell has submitted. Its log lines have this name instead of an address.
    pub(super) job: OnceCell<String>,
}

impl Cell<'_> {
    pub(super) fn prefix(&self) -> String {
        format!("{}from/", self.staged.folder)
    }

    pub(super) fn encoded_prefix(&self) -> String {
        uri::encode(&self.prefix()).into_owned()
    }

    pub(super) fn target_prefix(&self) -> String {
        format!("{}to/", self.staged.folder)
    }

    pub(super) fn source(&self) -> String {
        self.prefix() + "file"
    }

    pub(super) fn target(&self) -> String {
        self.target_prefix() + "file"
    }

    pub(super) fn source_path(&self) -> String {
        format!("/bucket/{}", self.source())
    }

    pub(super) fn target_path(&self) -> String {
        format!("/bucket/{}", self.target())
    }

    /// Returns the headers that give a new object the attributes of the example.
    pub(super) fn attributes(&self) -> Vec<Header> {
        const SSE: &str = "x-amz-server-side-encryption";
        let mut headers = match self.example.encryption {
            Encryption::None => Vec::new(),
            Encryption::S3 => vec![(SSE, "AES256".to_owned())],
            Encryption::Kms(key) => vec![
                (SSE, "aws:kms".to_owned()),
                (
                    "x-amz-server-side-encryption-aws-kms-key-id",
                    key.to_owned(),
                ),
            ],
        };
        if let Some(tag) = self.example.tag {
            headers.push(("x-amz-tagging", format!("class={tag}")));
        }
        if self.example.is_public {
            headers.push(("x-amz-acl", "public-read".to_owned()));
        }
        headers
    }

    pub(super) fn condition(&self) -> Vec<Header> {
        let header = || ("if-none-match", "*".to_owned());
        self.example
            .is_conditional
            .then(header)
            .into_iter()
            .collect()
    }

    /// Returns the value of `class` for a request that sets tags.
    pub(super) fn new_tag(&self) -> &'static str {
        self.example.tag.unwrap_or("plain")
    }

    pub(super) fn address(&self) -> Ipv4Addr {
        let [high, low] = self.number.to_be_bytes();
        Ipv4Addr::new(10, self.example.network, high, low)
    }

    pub(super) fn signer(&self) -> Option<Signer> {
        match self.actor {
            Actor::Caller => self.store.credentials.signer.clone(),
            Actor::Visitor => None,
            Actor::Operator => Some(self.store.site.signer("root")),
        }
    }

    pub(super) fn is_anonymous(&self) -> bool {
        self.signer().is_none()
    }

    pub(super) fn through(&self, via: Via) -> Self {
        Self {
            via,
            ..self.clone()
        }
    }

    /// Passes a request to the gateway or its console, as if it came from the client of the cell.
    pub(super) async fn respond(&self, mut request: Request<Body>) -> Response<Body> {
        request.extensions_mut().insert(Client {
            address: Some(self.address().into()),
            is_secure: self.example.is_secure,
            ..Client::default()
        });
        match self.via {
            Via::SignedHeader | Via::PresignedUrl => self.store.site.gateway.respond(request).await,
            Via::Console => self.store.visit_console(request).await,
        }
    }

    pub(super) fn request(
        &self,
        method: Method,
        target: &str,
        headers: &[Header],
        body: &str,
    ) -> Request<Body> {
        let mut headers = headers.to_vec();
        if body.starts_with('<') {
            headers.push((
                "content-md5",
                STANDARD.encode(cairn_digest::Md5::of(body.as_bytes())),
            ));
        }
        if self.actor == Actor::Visitor {
            headers.push(("referer", REFERER.to_owned()));
        }
        let mut request = match (self.via, self.signer()) {
            (Via::Console, _) => {
                let is_s3 = target.starts_with("/bucket");
                let target = format!("{}{target}", if is_s3 { "/s3" } else { "" });
                headers.push((
                    "cookie",
                    self.store.credentials.cookie(self.example.is_secure),
                ));
                unsigned(method, &target, &headers)
            }
            (_, None) => unsigned(method, target, &headers),
            (Via::SignedHeader, Some(signer)) => {
                let headers: Vec<_> = headers
                    .iter()
                    .map(|(name, value)| (*name, value.as_str()))
                    .collect();
                signer
                    .sign(&method, target, &headers, body.as_bytes())
                    .map(drop)
            }
            (Via::PresignedUrl, Some(signer)) => {
                let url = presign(&signer, &method, target, &headers);
                unsigned(method, &url, &headers)
            }
        };
        request
            .headers_mut()
            .insert("content-length", body.len().into());
        request.map(|()| Body::from(body.to_owned()))
    }

    /// Sends a request, and returns its response if it has succeeded.
    pub(super) async fn send(
        &self,
        method: Method,
        target: &str,
        headers: &[Header],
        body: &str,
    ) -> Result<Got, Stop> {
        read(
            self.respond(self.request(method, target, headers, body))
                .await,
        )
        .await
    }

    pub(super) async fn get(&self, target: &str) -> Result<Got, Stop> {
        self.send(Method::GET, target, &[], "").await
    }

    /// Sends a request whose response does not end.
    pub(super) async fn open_stream(&self, request: Request<Body>) -> Outcome {
        let response = self.respond(request).await;
        if response.status().as_u16() < 300 {
            return Ok(());
        }
        read(response).await.map(drop)
    }
}

pub(super) fn unsigned(method: Method, target: &str, headers: &[Header]) -> Request<()> {
    let mut request = Request::builder().method(method).uri(target);
    if headers.iter().all(|(name, _)| *name != "host") {
        request = request.header("host", HOST);
    }
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    request.body(()).unwrap()
}

/// Reads a response. Its trailers are added to its headers.
pub(super) async fn read(response: Response<Body>) -> Result<Got, Stop> {
    let (mut parts, body) = response.into_parts();
    let body = body
        .collect()
        .await
        .map_err(|error| Stop::Failed(error.to_string()))?;
    parts
        .headers
        .extend(body.trailers().cloned().unwrap_or_default());
    let got = Got {
        status: parts.status,
        headers: parts.headers,
        body: body.to_bytes(),
        whole: true,
    };
    let text = || {
        format!(
            "{} {}",
            got.status.as_u16(),
            String::from_utf8_lossy(&got.body)
        )
    };
    match got.status.as_u16() {
        200..300 => Ok(got),
        401 | 403 => Err(Stop::Refused(text())),
        _ => Err(Stop::Failed(text())),
    }
}

/// Checks that a response contains what the client has asked for.
pub(super) fn shows(got: &Got, text: &str) -> Outcome {
    let found = memchr::memmem::find(&got.body, text.as_bytes());
    found.map(drop).ok_or(Stop::Hidden)
}

pub(super) fn sha256(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}

/// Returns the time and the scope of a signature.
pub(super) fn scope(signer: &Signer) -> (String, String) {
    let time = Timestamp::from_millis(signer.now_ms).to_basic();
    let scope = format!("{}/us-east-1/s3/aws4_request", &time[..8]);
    (time, scope)
}

pub(super) fn signature(signer: &Signer, text: &str) -> String {
    let now = UNIX_EPOCH + Duration::from_millis(signer.now_ms);
    let key = generate_signing_key(&signer.secret_key, now, "us-east-1", "s3");
    calculate_signature(key, text.as_bytes())
}

fn presign(signer: &Signer, method: &Method, target: &str, headers: &[Header]) -> String {
    let (time, scope) = scope(signer);
    let mut headers = [headers, &[("host", HOST.to_owned())]].concat();
    headers.sort();
    let names: Vec<&str> = headers.iter().map(|(name, _)| *name).collect();
    let names = names.join(";");
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let own = [
        ("X-Amz-Algorithm", "AWS4-HMAC-SHA256"),
        (
            "X-Amz-Credential",
            &format!("{}/{scope}", signer.access_key),
        ),
        ("X-Amz-Date", &time),
        ("X-Amz-Expires", "600"),
        ("X-Amz-Security-Token", &signer.session_token),
        ("X-Amz-SignedHeaders", &names),
    ];
    let own = own.iter().filter(|(_, value)| !value.is_empty());
    let mut pairs: Vec<String> = own
        .map(|(name, value)| format!("{name}={}", uri::encode(value)))
        .collect();
    for pair in query.split_terminator('&') {
        pairs.push(format!(
            "{pair}{}",
            if pair.contains('=') { "" } else { "=" }
        ));
    }
    pairs.sort();
    let query = pairs.join("&");
    let mut canonical = format!("{method}\n{path}\n{query}\n");
    for (name, value) in &headers {
        writeln!(canonical, "{name}:{value}").unwrap();
    }
    write!(canonical, "\n{names}\nUNSIGNED-PAYLOAD").unwrap();
    let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", sha256(&canonical));
    format!(
        "{path}?{query}&X-Amz-Signature={}",
        signature(signer, &text)
    )
}
