//! An old store that sorts its listings by folders, as SeaweedFS does.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use cairn_compat_suite::checksums::{etag, multipart_etag};
use cairn_s3::uri;

/// The objects by key, each in its parts.
pub(crate) type Objects = BTreeMap<String, Vec<Vec<u8>>>;

/// A store with one bucket, which does not check signatures.
pub(crate) struct FolderStore {
    pub(crate) url: String,
    state: Arc<State>,
}

struct State {
    objects: Objects,
    /// The end of the requests whose answers wait.
    held: Mutex<Option<String>>,
    released: Condvar,
    /// The lines of all requests for bytes of objects.
    requests: Mutex<Vec<String>>,
    /// Whether the next bytes of an object are sent with an error.
    damages: AtomicBool,
}

/// A request without its headers, which do not matter here.
struct Request {
    is_head: bool,
    key: String,
    query: BTreeMap<String, String>,
}

impl FolderStore {
    /// Starts a store. It holds back the bytes of objects for requests that end like this, until they are released.
    pub(crate) fn start(objects: Objects, held: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let state = Arc::new(State {
            objects,
            held: Mutex::new(Some(held.to_owned())),
            released: Condvar::new(),
            requests: Mutex::default(),
            damages: AtomicBool::new(false),
        });
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = Arc::clone(&shared);
                std::thread::spawn(move || state.answer(stream));
            }
        });
        Self {
            url: format!("http://{address}"),
            state,
        }
    }

    pub(crate) fn release(&self) {
        self.state.held.lock().expect("no thread panics").take();
        self.state.released.notify_all();
    }

    pub(crate) fn damage_next_transfer(&self) {
        self.state.damages.store(true, Ordering::Relaxed);
    }

    /// Returns how many requests for bytes of objects end like this.
    pub(crate) fn count(&self, end: &str) -> usize {
        let requests = self.state.requests.lock().expect("no thread panics");
        requests.iter().filter(|line| line.ends_with(end)).count()
    }
}

impl State {
    /// Answers one request and closes the connection. The client may have gone away.
    fn answer(&self, stream: TcpStream) -> Option<()> {
        let mut reader = BufReader::new(stream);
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let mut header = String::new();
        while header != "\r\n" {
            header.clear();
            (reader.read_line(&mut header).ok()? > 0).then_some(())?;
        }
        let mut words = line.split_whitespace();
        let (method, target) = (words.next()?, words.next()?);
        let request = Request::new(method, target);
        let (status, headers, mut body) = if request.key.is_empty() {
            self.bucket(&request)
        } else {
            self.object(&request, target)
        };
        let is_transfer = !request.is_head && !request.key.is_empty() && request.query.is_empty();
        if is_transfer && self.damages.swap(false, Ordering::Relaxed) {
            *body.first_mut()? ^= 1;
        }
        let head = format!(
            "HTTP/1.1 {status}\r\n{headers}content-length: {}\r\nconnection: close\r\n\r\n",
            body.len()
        );
        let stream = reader.get_mut();
        stream.write_all(head.as_bytes()).ok()?;
        if request.is_head {
            Some(())
        } else {
            stream.write_all(&body).ok()
        }
    }

    fn bucket(&self, request: &Request) -> (&'static str, String, Vec<u8>) {
        if request.query.contains_key("list-type") {
            ("200 OK", String::new(), self.list(request).into_bytes())
        } else {
            ("404 Not Found", String::new(), Vec::new())
        }
    }

    fn object(&self, request: &Request, target: &str) -> (&'static str, String, Vec<u8>) {
        let Some(parts) = self.objects.get(&request.key) else {
            return ("404 Not Found", String::new(), Vec::new());
        };
        if request.query.keys().any(|name| name != "partNumber") {
            return ("501 Not Implemented", String::new(), Vec::new());
        }
        if !request.is_head {
            let mut requests = self.requests.lock().expect("no thread panics");
            requests.push(target.to_owned());
            drop(requests);
            let held = self.held.lock().expect("no thread panics");
            let is_held = |held: &mut Option<String>| {
                let end = held.as_deref();
                end.is_some_and(|end| target.ends_with(end))
            };
            let released = self.released.wait_while(held, is_held);
            drop(released.expect("no thread panics"));
        }
        let number = request.query.get("partNumber");
        let number = number.map(|number| number.parse::<usize>().expect("a number") - 1);
        let body = match number {
            Some(number) => parts.get(number).expect("a part").clone(),
            None => parts.concat(),
        };
        let headers = format!(
            "etag: {}\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT\r\nx-amz-mp-parts-count: {}\r\n",
            tag(parts),
            parts.len()
        );
        ("200 OK", headers, body)
    }

    /// Lists a page. All keys in a folder follow each other, and a page that begins behind `a` has nothing of the folder `a`.
    fn list(&self, request: &Request) -> String {
        let parameter = |name: &str| request.query.get(name).map_or("", String::as_str);
        let (prefix, after) = (parameter("prefix"), parameter("start-after"));
        let by_folder = |key: &str| key.replace('/', "\0");
        let folder = format!("{after}/");
        let is_wanted = |key: &String| {
            let is_skipped = !after.is_empty() && key.starts_with(&folder);
            key.starts_with(prefix) && by_folder(key) > by_folder(after) && !is_skipped
        };
        let objects = self.objects.iter().filter(|(key, _)| is_wanted(key));
        let mut objects: Vec<(&String, &Vec<Vec<u8>>)> = objects.collect();
        objects.sort_by_key(|(key, _)| by_folder(key));
        let limit: usize = parameter("max-keys").parse().unwrap_or(1_000);
        let mut entries: Vec<String> = Vec::new();
        let mut is_truncated = false;
        for (key, parts) in objects {
            let rest = key.strip_prefix(prefix).expect("a wanted key");
            let group = rest.split_once('/');
            let group = group.filter(|_| !parameter("delimiter").is_empty());
            let entry = match group {
                Some((name, _)) => {
                    let group = format!("{prefix}{name}/");
                    let group = uri::encode(&group);
                    format!("<CommonPrefixes><Prefix>{group}</Prefix></CommonPrefixes>")
                }
                None => contents(key, parts),
            };
            if entries.contains(&entry) {
                continue;
            }
            if entries.len() == limit {
                is_truncated = true;
                break;
            }
            entries.push(entry);
        }
        format!(
            "<ListBucketResult><EncodingType>url</EncodingType><IsTruncated>{is_truncated}</IsTruncated>{}</ListBucketResult>",
            entries.concat()
        )
    }
}

fn tag(parts: &[Vec<u8>]) -> String {
    match parts {
        [whole] => etag(whole),
        parts => multipart_etag(parts.iter().map(Vec::as_slice)),
    }
}

fn contents(key: &str, parts: &[Vec<u8>]) -> String {
    let length: usize = parts.iter().map(Vec::len).sum();
    format!(
        "<Contents><Key>{}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>{}</ETag><Size>{length}</Size></Contents>",
        uri::encode(key),
        tag(parts).replace('"', "&quot;"),
    )
}

impl Request {
    fn new(method: &str, target: &str) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let (_, key) = path[1..].split_once('/').unwrap_or_default();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        Self {
            is_head: method == "HEAD",
            key: decode(key),
            query: pairs
                .map(|(name, value)| (name.to_owned(), decode(value)))
                .collect(),
        }
    }
}

fn decode(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, others @ ..] = rest {
        (bytes, rest) = match (first, others) {
            (b'%', [high, low, others @ ..]) => {
                let digits = [*high, *low];
                let digits = std::str::from_utf8(&digits).expect("two digits");
                bytes.push(u8::from_str_radix(digits, 16).expect("two digits"));
                (bytes, others)
            }
            _ => {
                bytes.push(*first);
                (bytes, others)
            }
        };
    }
    String::from_utf8(bytes).expect("UTF-8")
}
