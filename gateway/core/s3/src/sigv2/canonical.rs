//! The text that Signature Version 2 signs.
//!
//! ```text
//!   GET                                  method
//!                                        Content-MD5
//!   text/plain                           Content-Type
//!   1735689600                           Expires
//!   x-amz-acl:private                    every x-amz-* header, sorted by name
//!   /bucket/key?versionId=null           resource with its signed parameters, sorted by name
//! ```

use std::collections::BTreeMap;

use http::header::CONTENT_TYPE;

use crate::error::S3Error;
use crate::head::Head;
use crate::headers::CLOUDFRONT_ID;
use crate::query::{self, Query};
use crate::target::{Hosts, Target};
use crate::uri;

/// The query parameters that are part of the signed resource, as in botocore and the other SDKs of
/// AWS.
const SIGNED_PARAMETERS: [&str; 35] = [
    "accelerate",
    "acl",
    "analytics",
    "cors",
    "defaultObjectAcl",
    "delete",
    "inventory",
    "lifecycle",
    "location",
    "logging",
    "metrics",
    "notification",
    "object-lock",
    "partNumber",
    "policy",
    "replication",
    "requestPayment",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
    "restore",
    "select",
    "select-type",
    "storageClass",
    "tagging",
    "torrent",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
    "versions",
    "website",
];

/// Returns whether the signature covers a query parameter.
pub(super) fn is_signed(name: &str) -> bool {
    SIGNED_PARAMETERS.contains(&name)
}

/// The parts of a request that a proxy or client may have changed after signing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent<'h> {
    pub(super) method: &'h str,
    pub(super) content_type: &'h str,
}

/// The parts of the signed text, which [`Canonical::texts`] combines.
#[derive(Debug)]
pub(super) struct Canonical<'h> {
    head: &'h Head,
    content_md5: &'h str,
    content_type: &'h str,
    expires: &'h str,
    amz_headers: Vec<u8>,
    /// The possible encodings of the path of the resource. The one in the specification comes
    /// first.
    paths: Vec<String>,
    parameters: String,
}

impl<'h> Canonical<'h> {
    /// Collects the signed parts.
    ///
    /// # Errors
    /// `InvalidArgument` for a repeated `Content-MD5` or `Content-Type`, and for a value that could
    /// stand for several headers or parameters.
    pub(super) fn new(
        head: &'h Head,
        target: &Target,
        hosts: &Hosts,
        expires: &'h str,
    ) -> Result<Self, S3Error> {
        check_values(head.query())?;
        Ok(Self {
            head,
            content_md5: head.header("content-md5")?.unwrap_or_default(),
            content_type: head.header(CONTENT_TYPE.as_str())?.unwrap_or_default(),
            expires,
            amz_headers: amz_headers(head),
            paths: paths(head, target, hosts),
            parameters: parameters(head.query()),
        })
    }

    /// Returns the request as it was received.
    pub(super) fn sent(&self) -> Sent<'h> {
        Sent {
            method: self.head.method().as_str(),
            content_type: self.content_type,
        }
    }

    /// Returns the texts that a client may have signed for this request. All of them name the same
    /// resource.
    pub(super) fn texts<'s>(&'s self, sent: &'s Sent<'_>) -> impl Iterator<Item = Vec<u8>> + 's {
        let fixed = [
            sent.method,
            self.content_md5,
            sent.content_type,
            self.expires,
            "",
        ];
        let start = fixed.join("\n");
        self.paths.iter().map(move |path| {
            [
                start.as_bytes(),
                &self.amz_headers,
                path.as_bytes(),
                self.parameters.as_bytes(),
            ]
            .concat()
        })
    }
}

/// Creates one line for every `x-amz-*` header. Parameters of the query count as headers, even
/// those that [`Head`] does not treat as headers, because clients sign the headers first and then
/// move them into the URL.
fn amz_headers(head: &Head) -> Vec<u8> {
    let mut lines: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    let is_signed = |name: &str| query::is_amz(name) && name != CLOUDFRONT_ID;
    let headers = head.headers().iter();
    for (name, value) in headers.filter(|(name, _)| is_signed(name.as_str())) {
        let value = value.as_bytes().trim_ascii();
        lines
            .entry(name.as_str().to_owned())
            .and_modify(|line| {
                line.push(b',');
                line.extend_from_slice(value);
            })
            .or_insert_with(|| value.to_vec());
    }
    for (name, value) in head.query().pairs().filter(|(name, _)| query::is_amz(name)) {
        lines
            .entry(name.to_ascii_lowercase())
            .or_insert_with(|| value.trim().as_bytes().to_vec());
    }
    let mut text = Vec::new();
    for (name, value) in lines {
        text.extend_from_slice(&[name.as_bytes(), b":", &value, b"\n"].concat());
    }
    text
}

/// Returns the path of the resource, encoded as the specification requires and as the request has
/// it. The path always contains the bucket, even if the request has it in the host.
fn paths(head: &Head, target: &Target, hosts: &Hosts) -> Vec<String> {
    let specified = match target {
        Target::Service => "/".to_owned(),
        Target::Bucket(bucket) => format!("/{}/", bucket.as_str()),
        Target::Object(bucket, key) => {
            format!("/{}/{}", bucket.as_str(), uri::encode_path(key.as_str()))
        }
    };
    let sent = match hosts.bucket_of(head.host()) {
        Some(label) => format!("/{}{}", label.to_ascii_lowercase(), head.path()),
        None => head.path().to_owned(),
    };
    let mut paths = vec![specified, sent];
    paths.dedup();
    paths
}

/// Returns `?name&name=value` with the signed parameters, decoded and sorted by name, or an empty
/// string if there are none.
fn parameters(query: &Query) -> String {
    let signed = query.pairs().filter(|(name, _)| is_signed(name));
    let mut pairs: Vec<(&str, &str)> = signed.collect();
    pairs.sort_unstable();
    let mut text = String::new();
    for (name, value) in pairs {
        text.push(if text.is_empty() { '?' } else { '&' });
        text.push_str(name);
        if !value.is_empty() {
            text.push('=');
            text.push_str(value);
        }
    }
    text
}

/// Refuses values that look like further lines or parameters. The signed text contains the values
/// unescaped. Without this check, a signed header or parameter could be moved into the value before
/// it, where it has no effect, and the signature would still match.
fn check_values(query: &Query) -> Result<(), S3Error> {
    let is_parameter = |text: &str| is_signed(text.split('=').next().unwrap_or_default());
    for (name, value) in query.pairs() {
        let hides_header = query::is_amz(name) && value.contains('\n');
        let hides_parameter = is_signed(name) && value.split('&').skip(1).any(is_parameter);
        if hides_header || hides_parameter {
            let message = "Signature Version 2 cannot distinguish this value from several headers or parameters.";
            return Err(S3Error::argument(name, value, message));
        }
    }
    Ok(())
}
