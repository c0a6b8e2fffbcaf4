//! Measures the least that S3 requests cost: hyper and the digests that S3 requires, without storage.
//!
//! `floor COMMAND...` runs the command with the environment variables of `with-server`, and a server in this process.
//! The server checks no signatures and stores nothing. It remembers the length of each object and answers a GET with
//! that many bytes. `cargo xtask bench-floor` puts the same load on this server and on Cairn.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Write as _;
use std::io;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_digest::{Md5, Sha256};
use cairn_world::lock;
use http_body_util::{BodyExt, Full, StreamBody, combinators::BoxBody};
use hyper::body::{Frame, Incoming};
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

/// The buffer size of hyper, as in the gateway.
const BUFFER_LEN: usize = 256 << 10;
/// Bytes in one frame of a response.
const PIECE: usize = 256 << 10;

type Body = BoxBody<Bytes, Infallible>;

/// The lengths of the objects by path.
#[derive(Default)]
struct Lengths(Mutex<BTreeMap<String, usize>>);

impl Lengths {
    fn with<T>(&self, work: impl FnOnce(&mut BTreeMap<String, usize>) -> T) -> T {
        work(&mut lock(&self.0))
    }

    /// Returns a page of a listing, with the fields that AWS sends for each key.
    fn page(&self, bucket: &str, query: &str) -> String {
        let parameter = |name: &str| {
            let value = query.split('&').find_map(|pair| pair.strip_prefix(name));
            value.unwrap_or_default().replace("%2F", "/")
        };
        let prefix = format!("{bucket}/{}", parameter("prefix="));
        let after = format!("{bucket}/{}", parameter("start-after="));
        let first = prefix.clone().max(after.clone());
        let mut xml = String::with_capacity(300 << 10);
        self.with(|lengths| {
            let keys = lengths.range(first..).filter(|(key, _)| **key != after);
            for (key, length) in keys.take_while(|(key, _)| key.starts_with(&prefix)).take(1_000) {
                let written = write!(
                    xml,
                    "<Contents><Key>{key}</Key><LastModified>2026-12-18T12:00:00.000Z</LastModified>\
                     <ETag>&quot;d41d8cd98f00b204e9800998ecf8427e&quot;</ETag><ChecksumAlgorithm>CRC64NVME\
                     </ChecksumAlgorithm><Size>{length}</Size><StorageClass>STANDARD</StorageClass></Contents>"
                );
                written.unwrap_or_default();
            }
        });
        xml
    }
}

async fn answer(lengths: Arc<Lengths>, block: Bytes, request: Request<Incoming>) -> Response<Body> {
    let path = request.uri().path().to_owned();
    let query = request.uri().query().map(str::to_owned);
    match (request.method().clone(), query) {
        (Method::PUT, _) => {
            let etag = store(&lengths, path, request.into_body()).await;
            let mut response = Response::new(whole(Bytes::new()));
            if let Ok(etag) = etag.parse() {
                response.headers_mut().insert("etag", etag);
            }
            response
        }
        (Method::DELETE, _) => {
            lengths.with(|lengths| lengths.remove(&path));
            status(204)
        }
        (Method::GET, Some(query)) => Response::new(whole(lengths.page(&path, &query).into())),
        _ => match lengths.with(|lengths| lengths.get(&path).copied()) {
            Some(length) => Response::new(pieces(length, &block)),
            None => status(404),
        },
    }
}

fn status(code: u16) -> Response<Body> {
    let mut response = Response::new(whole(Bytes::new()));
    *response.status_mut() = code.try_into().unwrap_or_default();
    response
}

fn whole(bytes: Bytes) -> Body {
    Full::new(bytes).boxed()
}

/// Returns a body of `length` bytes that repeats `block`.
fn pieces(length: usize, block: &Bytes) -> Body {
    if length <= PIECE {
        return whole(block.slice(..length));
    }
    let block = block.clone();
    let pieces = (0..length.div_ceil(PIECE)).map(move |at| {
        let piece = block.slice(..PIECE.min(length - at * PIECE));
        Ok::<_, Infallible>(Frame::data(piece))
    });
    BodyExt::boxed(StreamBody::new(futures_util::stream::iter(pieces)))
}

/// Reads and digests a body, and returns its MD5 as the ETag.
async fn store(lengths: &Lengths, path: String, mut body: Incoming) -> String {
    let (mut md5, mut sha256, mut length) = (Md5::new(), Sha256::new(), 0);
    while let Some(Ok(frame)) = body.frame().await {
        if let Ok(data) = frame.into_data() {
            md5.update(&data);
            sha256.update(&data);
            length += data.len();
        }
    }
    std::hint::black_box(sha256.finish());
    lengths.with(|lengths| lengths.insert(path, length));
    format!("\"{}\"", hex::encode(md5.finish()))
}

async fn serve(listener: TcpListener) -> io::Result<()> {
    let lengths = Arc::<Lengths>::default();
    let block = Bytes::from(vec![7; PIECE]);
    loop {
        let (socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        let (lengths, block) = (Arc::clone(&lengths), block.clone());
        let service = service_fn(move |request| {
            let (lengths, block) = (Arc::clone(&lengths), block.clone());
            async { Ok::<_, Infallible>(answer(lengths, block, request).await) }
        });
        tokio::spawn(async move {
            let mut http = hyper::server::conn::http1::Builder::new();
            http.max_buf_size(BUFFER_LEN);
            // A client that disconnects is not an error here.
            http.serve_connection(TokioIo::new(socket), service)
                .await
                .ok();
        });
    }
}

#[tokio::main]
async fn main() -> io::Result<ExitCode> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let endpoint = format!("http://{}", listener.local_addr()?);
    let serving = tokio::spawn(serve(listener));
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments.next().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = std::process::Command::new(program);
    command.args(arguments).env("CAIRN_ENDPOINT", endpoint);
    command.env("CAIRN_SERVER_PID", std::process::id().to_string());
    command
        .env("CAIRN_ROOT_ACCESS_KEY", "floor")
        .env("CAIRN_ROOT_SECRET_KEY", "nobody-asks-for-it");
    let ended = tokio::task::spawn_blocking(move || command.status()).await??;
    serving.abort();
    let code = ended.code().and_then(|code| u8::try_from(code).ok());
    Ok(ExitCode::from(code.unwrap_or(1)))
}
