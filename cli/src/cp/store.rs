//! Sends the requests of a transfer, and repeats those that fail on the way.

use std::fmt;
use std::time::Duration;

use aws_sigv4::http_request::SignableBody;
use cairn_model::limits::CHUNK_LEN_MAX;
use cairn_node::text;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;
use ureq::http::{HeaderMap, StatusCode};

use super::files::sha256;
use super::workers::WORKERS;
use crate::Fatal;
use crate::admin::printable;
use crate::args::{CpArgs, Location};
use crate::client::{Client, RefusalBody};

const ATTEMPTS: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub(super) fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[derive(Debug)]
pub(super) struct Object {
    bucket: String,
    key: String,
}

impl Object {
    pub(super) fn new(location: &Location, key: String) -> Self {
        Self {
            bucket: location.bucket.clone(),
            key,
        }
    }

    pub(super) fn path(&self) -> String {
        let parts: Vec<_> = self.key.split('/').map(escaped).collect();
        format!("/{}/{}", escaped(&self.bucket), parts.join("/"))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(&printable(&format!("s3://{}/{}", self.bucket, self.key)))
    }
}

/// Bytes of an object that are all or a range of one chunk.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
pub(super) struct Piece {
    pub(super) offset: u64,
    pub(super) length: u64,
    pub(super) sha256: String,
    pub(super) chunk_offset: Option<u64>,
    pub(super) data: Option<String>,
}

/// What the chunk API says about a key.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Listing {
    pub(super) accepts_chunks: bool,
    /// `None` if the chunks of the object are not known.
    pub(super) etag: Option<String>,
    pub(super) size: u64,
    pub(super) chunks: Vec<Piece>,
    encrypted: bool,
    next: Option<u64>,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl Answer {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub(super) fn json(&self, pointer: &str) -> Option<Value> {
        serde_json::from_slice::<Value>(&self.body)
            .ok()?
            .pointer(pointer)
            .cloned()
    }

    /// Returns the error in the body, which is JSON or XML.
    pub(super) fn refusal(&self) -> Option<Fatal> {
        let RefusalBody { code, message } = match self.json("/error") {
            Some(error) => serde_json::from_value(error).ok()?,
            None => quick_xml::de::from_reader(&self.body[..]).ok()?,
        };
        Some(Fatal::new(printable(&code), printable(&message)))
    }

    pub(super) fn success(self) -> Result<Self, Fatal> {
        if self.status.is_success() {
            Ok(self)
        } else {
            Err(self
                .refusal()
                .unwrap_or_else(|| Fatal::new("the store answers", self.status)))
        }
    }
}

pub(super) struct Store {
    client: Client,
    agent: ureq::Agent,
    token: Option<String>,
    as_of: Option<String>,
    /// The query parameter that selects a version, or nothing.
    pub(super) version: String,
}

impl Store {
    pub(super) fn new(args: &CpArgs) -> Result<Self, Fatal> {
        let (client, silence) = (
            Client::new(&args.store)?,
            Duration::from_secs(args.timeout.max(1)),
        );
        let settings = client
            .settings(silence)
            .timeout_per_write(Some(silence))
            .max_redirects(0);
        let settings = settings
            .max_idle_connections(WORKERS)
            .max_idle_connections_per_host(WORKERS);
        let is_aws = text::variable("AWS_ACCESS_KEY_ID")?
            .is_some_and(|key| key.contains(&client.credentials.access_key));
        Ok(Self {
            agent: client.trust.agent(settings.build()),
            client,
            token: text::variable("AWS_SESSION_TOKEN")?
                .filter(|_| is_aws)
                .map(|token| token.trim().to_owned()),
            as_of: args.as_of.clone(),
            version: args
                .version_id
                .iter()
                .map(|id| format!("versionId={}&", escaped(id)))
                .collect(),
        })
    }

    /// Sends a request until it gets an answer that another attempt would not change.
    pub(super) fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Answer, Fatal> {
        let (mut headers, path) = (headers.to_vec(), path.trim_end_matches(['?', '&']));
        headers.extend(
            self.token
                .as_deref()
                .map(|token| ("x-amz-security-token", token)),
        );
        let as_of = self
            .as_of
            .as_deref()
            .filter(|_| !path.starts_with("/cas/chunks/"));
        headers.extend(as_of.map(|time| ("x-cairn-as-of", time)));
        let (digest, mut attempt) = (sha256(body), 1);
        loop {
            let head = self.client.signed_head(
                method,
                path,
                &headers,
                SignableBody::Precomputed(digest.clone()),
            )?;
            let answer = self.agent.run(head.map(|()| body)).and_then(|response| {
                let (head, mut body) = response.into_parts();
                let body = body.with_config().limit(CHUNK_LEN_MAX + 1).read_to_vec()?;
                Ok(Answer {
                    status: head.status,
                    headers: head.headers,
                    body,
                })
            });
            let is_final =
                |answer: &Answer| !matches!(answer.status.as_u16(), 408 | 429 | 500 | 502..=504);
            if attempt == ATTEMPTS || answer.as_ref().is_ok_and(is_final) {
                return answer.map_err(|error| self.client.unreached(&error));
            }
            std::thread::sleep(FIRST_PAUSE * (1 << (attempt - 1)));
            attempt += 1;
        }
    }

    /// Lists all chunks of an object. Any refusal leads to S3, whose answer then names the cause.
    pub(super) fn listing(&self, object: &Object) -> Result<Listing, Fatal> {
        let mut whole = Listing::default();
        loop {
            let path = format!(
                "/cas/objects{}?{}offset={}",
                object.path(),
                self.version,
                whole.next.unwrap_or(0)
            );
            let answer = self.send("GET", &path, &[], &[])?;
            let page = serde_json::from_slice::<Listing>(&answer.body)
                .ok()
                .filter(|_| answer.status.is_success());
            let Some(mut page) = page else {
                let accepts_chunks =
                    answer.json("/error/details/accepts_chunks") == Some(true.into());
                return Ok(Listing {
                    accepts_chunks,
                    ..Listing::default()
                });
            };
            if page.encrypted || (whole.next.is_some() && page.etag != whole.etag) {
                return Ok(Listing {
                    accepts_chunks: page.accepts_chunks,
                    ..Listing::default()
                });
            }
            whole.chunks.append(&mut page.chunks);
            whole = Listing {
                chunks: whole.chunks,
                ..page
            };
            if whole.next.is_none() {
                return Ok(whole);
            }
        }
    }
}
