//! The spelling of header names in HTTP/1 responses: `ETag`, as S3 sends it, instead of `etag`.
//!
//! Header names are not case-sensitive (RFC 9110, 5.1), but some clients compare them exactly.
//! htslib, and with it samtools and bcftools, finds the ETag of an uploaded part only after
//! `ETag:`.
//!
//! hyper sends names in lower case, unless the extensions of a response contain its map of other
//! spellings. The type of this map is private, and only hyper's parser creates one. This module
//! therefore lets hyper parse a request with these header names once, and copies the resulting map
//! into every response. To copy less, most responses get a map of the few names that they need.
//! HTTP/2 only has names in lower case and ignores the map.

use std::convert::Infallible;
use std::mem;
use std::sync::Mutex;

use axum::body::Body;
use http::header::{
    ACCEPT_RANGES, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, DATE, ETAG, HeaderName, LAST_MODIFIED,
    SERVER, TRANSFER_ENCODING, VARY,
};
use http::{Extensions, Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt as _;

use super::protocol::Ended;

/// All header names that a response can have, except `x-amz-*` and `x-chunk-*`. S3 sends those in
/// lower case too.
///
/// hyper uses each entry once per response. A name that can occur several times in a response is
/// therefore listed several times.
pub(super) const NAMES: [&str; 28] = [
    // hyper ignores the length if it comes after the transfer encoding.
    "Content-Length",
    "Transfer-Encoding",
    "Connection",
    "Date",
    "Server",
    "ETag",
    "Last-Modified",
    "Accept-Ranges",
    "Content-Type",
    "Vary",
    "Content-Range",
    "Content-Encoding",
    "Content-Disposition",
    "Content-Language",
    "Cache-Control",
    "Expires",
    "Location",
    "Retry-After",
    "Allow",
    "WWW-Authenticate",
    "Access-Control-Allow-Origin",
    "Access-Control-Allow-Methods",
    "Access-Control-Allow-Headers",
    "Access-Control-Allow-Credentials",
    "Access-Control-Expose-Headers",
    "Access-Control-Max-Age",
    "Vary",
    "Vary",
];

/// The first of these names, which suffice for most responses. hyper itself adds the first three.
static COMMON: [HeaderName; 10] = [
    CONTENT_LENGTH,
    TRANSFER_ENCODING,
    CONNECTION,
    DATE,
    SERVER,
    ETAG,
    LAST_MODIFIED,
    ACCEPT_RANGES,
    CONTENT_TYPE,
    VARY,
];

/// hyper's maps of these spellings.
#[derive(Debug)]
pub(super) struct Spelling {
    common: Extensions,
    all: Extensions,
}

impl Spelling {
    /// Lets hyper parse the names.
    ///
    /// # Errors
    /// The error of hyper for this request, which is always the same.
    pub(super) async fn learn() -> Result<Self, Ended> {
        Ok(Self {
            common: map(NAMES.into_iter().take(COMMON.len())).await?,
            all: map(NAMES.into_iter()).await?,
        })
    }

    /// Makes hyper send the header names of this response in this spelling.
    pub(super) fn apply<B>(&self, response: &mut Response<B>) {
        let is_common =
            |name: &HeaderName| COMMON.contains(name) || name.as_str().starts_with("x-");
        let map = if response.headers().keys().all(is_common) {
            &self.common
        } else {
            &self.all
        };
        response.extensions_mut().extend(map.clone());
    }
}

/// Returns the map that hyper creates of names.
async fn map(names: impl Iterator<Item = &'static str>) -> Result<Extensions, Ended> {
    let request = request(names);
    let (mut client, server) = tokio::io::duplex(request.len());
    client.write_all(request.as_bytes()).await?;
    let learned = Mutex::new(Extensions::new());
    let service = service_fn(|mut request: Request<Incoming>| {
        if let Ok(mut learned) = learned.lock() {
            *learned = mem::take(request.extensions_mut());
        }
        async { Ok::<_, Infallible>(Response::new(Body::empty())) }
    });
    http1::Builder::new()
        .preserve_header_case(true)
        .serve_connection(TokioIo::new(server), service)
        .await?;
    Ok(learned.into_inner().unwrap_or_default())
}

/// Returns the request that hyper parses. It ends the connection.
fn request(names: impl Iterator<Item = &'static str>) -> String {
    let header = |name| {
        let value = match name {
            "Transfer-Encoding" => "chunked",
            "Connection" => "close",
            _ => "0",
        };
        format!("{name}: {value}\r\n")
    };
    let headers: String = names.map(header).collect();
    format!("GET / HTTP/1.1\r\n{headers}\r\n0\r\n\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_names_come_first() {
        for (name, spelled) in COMMON.iter().zip(NAMES) {
            assert!(spelled.eq_ignore_ascii_case(name.as_str()), "{spelled}");
        }
    }
}
