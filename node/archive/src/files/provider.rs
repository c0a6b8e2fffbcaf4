//! Serves a target in memory as a bucket, so that scenarios also run the real requests. The bucket has two quirks:
//!
//! - As in Ceph, a `key-marker` without a `version-id-marker` includes its own key.
//! - As in Backblaze B2, a full bucket answers uploads, and only uploads, with 403 `AccessDenied`.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_s3::Timestamp;
use cairn_s3::client::writes::element;
use cairn_world::real::RealClock;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::memory::{Memory, State};
use super::{Bucket, Files};
use crate::{ArchiveError, ErrorKind, Secret, Target};

/// The versions in a page.
pub(crate) const PAGE_LEN: usize = 12;
const CURRENT: &str = "current";

/// How a scenario reaches its target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Access {
    #[default]
    Direct,
    Provider,
}

impl Access {
    pub(crate) fn files(self, memory: &Arc<Memory>) -> Arc<dyn Files> {
        let memory = Arc::clone(memory);
        if self == Self::Direct {
            return memory;
        }
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let listener = TcpListener::from_std(listener).unwrap();
        let url = format!("http://{}/b", listener.local_addr().unwrap());
        let Ok(Target::Bucket(target)) = Target::parse(&url) else {
            panic!("{url} is a bucket");
        };
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(serve(socket, Arc::clone(&memory)));
            }
        });
        let bucket = Bucket::new(
            &target,
            &Secret::new("secret"),
            None,
            Arc::new(RealClock::new()),
        );
        let bucket = bucket.unwrap();
        bucket.set_patience(Duration::ZERO);
        Arc::new(bucket)
    }
}

struct Request {
    head: String,
    body: Bytes,
}

impl Request {
    /// The method, the path, and then the parameters.
    fn words(&self) -> impl Iterator<Item = &str> {
        self.head.lines().next().unwrap().split([' ', '?', '&'])
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        let mut pairs = self
            .words()
            .map(|word| word.split_once('=').unwrap_or((word, "")));
        pairs.find(|(found, _)| *found == name).map(|pair| pair.1)
    }

    fn header(&self, start: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(start))
    }
}

struct Response {
    status: u16,
    headers: String,
    body: Vec<u8>,
}

fn response(status: u16, body: impl Into<Vec<u8>>) -> Response {
    Response {
        status,
        headers: String::new(),
        body: body.into(),
    }
}

async fn serve(socket: TcpStream, memory: Arc<Memory>) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut socket = BufReader::new(socket);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if socket.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let mut request = Request {
            head: head.replace("%2F", "/"),
            body: Bytes::new(),
        };
        let len = request.header("content-length: ").unwrap_or("0");
        let mut body = vec![0; len.parse().unwrap()];
        socket.read_exact(&mut body).await?;
        request.body = body.into();
        let answered = answer(&memory, &request).await;
        let Response {
            status,
            headers,
            body,
        } = answered.unwrap_or_else(|error| match error.kind() {
            ErrorKind::Full | ErrorKind::Refused => {
                response(403, "<Error><Code>AccessDenied</Code></Error>")
            }
            _ => response(500, ""),
        });
        let len = body.len();
        let head = format!("HTTP/1.1 {status} X\r\n{headers}content-length: {len}\r\n\r\n");
        let mut bytes = head.into_bytes();
        if !request.head.starts_with("HEAD") {
            bytes.extend(body);
        }
        socket.write_all(&bytes).await?;
    }
}

async fn answer(memory: &Memory, request: &Request) -> Result<Response, ArchiveError> {
    let words: Vec<&str> = request.words().collect();
    let name = words[1]["/b".len()..].trim_start_matches('/');
    match (words[0], request.parameter("retention")) {
        ("GET", _) if name.is_empty() => return answer_for_bucket(memory, request).await,
        ("PUT", None) => memory.write(name, request.body.clone()).await?,
        ("PUT", Some(_)) => {
            let until = element(&request.body, "RetainUntilDate").unwrap();
            let until_ms = Timestamp::from_rfc3339(&until).unwrap().millis();
            let mut state = memory.state();
            let end = state.locks.entry(name.to_owned()).or_default();
            *end = until_ms.max(*end);
        }
        // The versions of a file share one lock, so they are deleted together.
        ("DELETE", _) => memory.remove(name).await?,
        _ => return Ok(read(&memory.state(), name, request)),
    }
    Ok(response(200, ""))
}

fn read(state: &State, name: &str, request: &Request) -> Response {
    let wanted = request.parameter("versionId").unwrap_or(CURRENT);
    let mut versions = history(state, name).into_iter();
    let Some((_, Some(bytes))) = versions.find(|(id, _)| id == wanted) else {
        return response(404, "");
    };
    if let Some(range) = request.header("range: bytes=") {
        let (first, last) = range.split_once('-').unwrap();
        let [first, last] = [first, last].map(|at| at.parse::<usize>().unwrap());
        if first >= bytes.len() {
            return response(416, "");
        }
        return response(206, &bytes[first..bytes.len().min(last + 1)]);
    }
    let mut head = response(200, bytes);
    if let Some(until_ms) = state.locks.get(name) {
        let until = Timestamp::from_millis(*until_ms).to_iso8601();
        head.headers = format!("x-amz-object-lock-retain-until-date: {until}\r\n");
    }
    head
}

/// The IDs and contents of a file's versions, the newest first. A delete marker has no content.
fn history(state: &State, name: &str) -> Vec<(String, Option<Bytes>)> {
    let current = state.files.get(name).map(|(bytes, _)| bytes.clone());
    let covered = state.covered.get(name).into_iter().flatten().enumerate();
    let mut all: Vec<_> = covered
        .map(|(at, bytes)| (at.to_string(), Some(bytes.clone())))
        .collect();
    all.push((CURRENT.to_owned(), current));
    all.reverse();
    all
}

fn entry(tag: &str, name: &str, id: &str, len: usize, modified_ms: u64) -> String {
    let time = Timestamp::from_millis(modified_ms).to_iso8601();
    format!(
        "<{tag}><Key>{name}</Key><VersionId>{id}</VersionId><Size>{len}</Size><LastModified>{time}</LastModified></{tag}>"
    )
}

async fn answer_for_bucket(memory: &Memory, request: &Request) -> Result<Response, ArchiveError> {
    let (has, mut body) = (
        |name: &str| request.parameter(name).is_some(),
        String::new(),
    );
    if has("versions") {
        return Ok(list_versions(&memory.state(), request));
    } else if has("object-lock") && memory.state().has_object_lock {
        body += "<ObjectLockEnabled>Enabled</ObjectLockEnabled>";
    } else if has("delimiter") {
        for name in memory.top().await? {
            body += &format!("<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>");
        }
    } else if let Some(prefix) = request.parameter("prefix") {
        let from = request.parameter("continuation-token").map(str::to_owned);
        let page = memory.list(prefix.trim_end_matches('/'), from).await?;
        for file in page.files {
            body += &entry(
                "Contents",
                &file.name,
                "",
                file.len as usize,
                file.modified_ms,
            );
        }
        if let Some(token) = page.next {
            body += &format!(
                "<IsTruncated>true</IsTruncated><NextContinuationToken>{token}</NextContinuationToken>"
            );
        }
    }
    Ok(response(200, format!("<R>{body}</R>")))
}

fn list_versions(state: &State, request: &Request) -> Response {
    let prefix = request.parameter("prefix").unwrap_or_default();
    let key = request.parameter("key-marker").unwrap_or_default();
    let mut names: BTreeSet<&String> = state.files.keys().chain(state.covered.keys()).collect();
    names.retain(|name| name.starts_with(prefix) && name.as_str() >= key);
    let mut rest = names.into_iter().flat_map(|name| {
        let versions = history(state, name).into_iter();
        versions.map(move |(id, content)| (name, id, content))
    });
    if let Some(marker) = request.parameter("version-id-marker")
        && !rest.any(|(name, id, _)| name == key && id == marker)
    {
        return response(400, "<Error><Code>InvalidArgument</Code></Error>");
    }
    let (mut body, mut markers) = (String::new(), String::new());
    for (name, id, content) in rest.by_ref().take(PAGE_LEN) {
        let modified_ms = state.files.get(name).map_or(state.changes, |file| file.1);
        body += &match content {
            Some(bytes) => entry("Version", name, &id, bytes.len(), modified_ms),
            None => entry("DeleteMarker", name, &id, 0, modified_ms),
        };
        markers = format!(
            "<NextKeyMarker>{name}</NextKeyMarker><NextVersionIdMarker>{id}</NextVersionIdMarker>"
        );
    }
    if rest.next().is_some() {
        body += &format!("<IsTruncated>true</IsTruncated>{markers}");
    }
    response(200, format!("<R>{body}</R>"))
}
