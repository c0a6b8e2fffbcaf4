//! Determines why a signature does not match, for the operator's log.
//!
//! A wrong signature alone does not show its cause. But the server knows the secret key, so it can
//! sign the request again with one part replaced by what the client may have signed. If the
//! signature then matches, that part is the cause. This happens after the request has been refused,
//! and nothing is accepted because of it.
//!
//! ```text
//!   method   HEAD through a proxy that sends GET, or a URL presigned for another method
//!   host     a proxy sends its own host, or adds or removes the port
//!   path     slashes merged or removed, or percent-encoding decoded or doubled
//!   payload  the signed hash is not the announced one
//!   date     x-amz-date and Date differ
//! ```

use http::header::DATE;

use super::canonical::{Canonical, Part, string_to_sign};
use super::keys::SigningKey;
use super::{EMPTY_SHA256, Presented};
use crate::dates::Timestamp;
use crate::head::Head;
use crate::target::without_port;
use crate::uri;

/// The HTTP methods of S3.
const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];
/// The headers in which proxies pass on the original host.
const FORWARDED: [&str; 2] = ["x-forwarded-host", "x-original-host"];

/// Names the part that differs, or says that it cannot be determined.
pub(super) fn differs(
    head: &Head,
    presented: &Presented<'_>,
    canonical: &Canonical<'_>,
    key: &SigningKey,
) -> String {
    let fits = |part: &Part<'_>| {
        let text = string_to_sign(&canonical.with(part), presented);
        key.accepts(&text, presented.signature)
    };
    let method = METHODS.into_iter().map(Part::Method);
    if let Some(Part::Method(signed)) = method.into_iter().find(&fits) {
        return format!("method: signed for {signed}, sent as {}", head.method());
    }
    for host in hosts(head) {
        if fits(&Part::Host(&host)) {
            return format!("host: signed for {host:?}, sent to {:?}", head.host());
        }
    }
    for path in paths(head.path()) {
        if fits(&Part::Path(&path)) {
            return format!("path: signed as {path:?}, sent as {:?}", head.path());
        }
    }
    for payload in ["UNSIGNED-PAYLOAD", EMPTY_SHA256] {
        if fits(&Part::Payload(payload)) {
            return format!("payload: signed as {payload}");
        }
    }
    if let Some(date) = other_date(head, presented) {
        let moved = Presented {
            at: date,
            signed_headers: presented.signed_headers.clone(),
            ..*presented
        };
        let text = string_to_sign(canonical.specified(), &moved);
        if key.accepts(&text, presented.signature) {
            let (signed, sent) = (date.to_basic(), presented.at.to_basic());
            return format!("date: signed for {signed}, x-amz-date says {sent}");
        }
    }
    let unknown =
        "the client used another secret key, or the request was changed in an unknown way";
    if without_port(head.host()).is_some() {
        return unknown.to_owned();
    }
    // The port that the client signed is in none of the headers.
    format!(
        "{unknown}; the Host header has no port: if the client's endpoint has one, a proxy has removed it \
         (nginx: proxy_set_header Host $http_host)"
    )
}

/// Returns the hosts that the client may have signed.
fn hosts(head: &Head) -> Vec<String> {
    let host = head.host();
    let bare = without_port(host).unwrap_or(host);
    let forwarded = FORWARDED
        .iter()
        .filter_map(|name| head.header(name).ok().flatten());
    let known = [bare].into_iter().chain(forwarded);
    known
        .flat_map(|name| [name.to_owned(), format!("{name}:80"), format!("{name}:443")])
        .filter(|other| other != host)
        .collect()
}

/// Returns the paths that a proxy may have turned into this one.
fn paths(raw: &str) -> Vec<String> {
    let mut merged = raw.to_owned();
    while merged.contains("//") {
        merged = merged.replace("//", "/");
    }
    let decoded = uri::decode(raw, false).unwrap_or_default();
    let others = [
        format!("{raw}/"),
        raw.trim_end_matches('/').to_owned(),
        uri::encode_path(&merged).into_owned(),
        uri::encode_path(raw).into_owned(),
        merged,
        decoded,
    ];
    others.into_iter().filter(|other| other != raw).collect()
}

fn other_date(head: &Head, presented: &Presented<'_>) -> Option<Timestamp> {
    let text = head.header(DATE.as_str()).ok().flatten()?;
    let date = Timestamp::from_basic(text).or_else(|| Timestamp::from_http_date(text))?;
    (date != presented.at).then_some(date)
}
