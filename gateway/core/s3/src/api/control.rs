//! S3 Control, the API of AWS for what belongs to an account. Only the tags of buckets are implemented, because
//! Terraform reads and writes them here.
//!
//! ```text
//!   GET     /v20180820/tags/arn:aws:s3:::photos              ListTagsForResource
//!   POST    /v20180820/tags/arn:aws:s3:::photos              TagResource
//!   DELETE  /v20180820/tags/arn:aws:s3:::photos?tagKeys=a    UntagResource
//! ```
//!
//! Clients put the account before the host: `000000000002.s3.example`. The same host, or the first segment of the path,
//! can also name a bucket. Only requests to S3 Control have the header [`ACCOUNT`].

mod table;

use cairn_objects::settings::{Tag, Tagging};
use http::{Request, StatusCode};
use serde::Deserialize;

use super::reply;
use crate::error::{self, Code, Context, S3Error};
use crate::head::Head;
use crate::op::Op;
use crate::target::BucketName;
use crate::uri;
use crate::xml::{read, write};

use table::TABLE;

pub use super::Response;

/// The version of the API, with which all paths begin.
const VERSION: &str = "/v20180820/";
/// The header that names the account. Every request has it.
const ACCOUNT: &str = "x-amz-account-id";
const NAMESPACE: &str = "http://awss3control.amazonaws.com/doc/2018-08-20/";
/// What precedes the name in the ARN of a bucket, after `arn:` and the partition.
const OF_BUCKET: &str = "s3:::";

/// An operation on the tags of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TagOp {
    /// `ListTagsForResource`.
    List,
    /// `TagResource`, which keeps the other tags.
    Tag,
    /// `UntagResource`.
    Untag,
}

impl TagOp {
    const ALL: [Self; 3] = [Self::List, Self::Tag, Self::Untag];

    /// Returns the name of the operation.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::List => "ListTagsForResource",
            Self::Tag => "TagResource",
            Self::Untag => "UntagResource",
        }
    }

    /// Returns the operation of S3 that does the same with all tags of a bucket. The body has its limits.
    #[must_use]
    pub fn counterpart(self) -> Op {
        match self {
            Self::List => Op::GetBucketTagging,
            Self::Tag => Op::PutBucketTagging,
            Self::Untag => Op::DeleteBucketTagging,
        }
    }
}

/// Returns whether a request belongs to S3 Control.
pub fn is_asked<B>(request: &Request<B>) -> bool {
    request.uri().path().starts_with(VERSION) && request.headers().contains_key(ACCOUNT)
}

/// Returns the operation and the bucket of a request.
///
/// # Errors
/// `NotImplemented` with the name of another operation or resource, `MethodNotAllowed` if there is no such operation, and
/// the error of an invalid ARN.
pub fn resolve(head: &Head) -> Result<(TagOp, BucketName), S3Error> {
    let (method, path) = (head.method().as_str(), head.path());
    let name = name(method, path).ok_or_else(|| {
        let message = format!("S3 Control has no operation {method} {path}.");
        S3Error::because(Code::MethodNotAllowed, message).with("Method", method)
    })?;
    match TagOp::ALL.into_iter().find(|op| op.name() == name) {
        Some(op) => Ok((op, bucket(path)?)),
        None => Err(S3Error::not_implemented(format!("{name} of S3 Control"))),
    }
}

/// Returns the bucket in the path of a request for tags.
///
/// # Errors
/// `InvalidURI`, `InvalidRequest` for a text that is no ARN, `NotImplemented` for another resource, and
/// `InvalidBucketName`.
pub fn bucket(path: &str) -> Result<BucketName, S3Error> {
    let raw = path.strip_prefix(VERSION).unwrap_or_default();
    let arn = uri::decode(raw.strip_prefix("tags/").unwrap_or_default(), false)?;
    let resource = arn.strip_prefix("arn:").and_then(|arn| arn.split_once(':'));
    let Some((_partition, resource)) = resource else {
        let message = "The resource is not an ARN such as arn:aws:s3:::bucket.";
        return Err(S3Error::because(Code::InvalidRequest, message));
    };
    match resource.strip_prefix(OF_BUCKET) {
        Some(name) => BucketName::parse(name),
        None => Err(S3Error::not_implemented(
            "Tagging resources other than buckets with S3 Control",
        )),
    }
}

/// Returns the name of an operation. If several paths fit, the one with the most fixed segments applies.
fn name(method: &str, path: &str) -> Option<&'static str> {
    let path: Vec<&str> = path.strip_prefix(VERSION)?.split('/').collect();
    let rows = TABLE.iter().filter(|(of, ..)| *of == method);
    let fitting = rows.filter_map(|(_, pattern, name)| Some((fit(pattern, &path)?, *name)));
    let best = fitting.max_by_key(|(fixed, _)| *fixed);
    best.map(|(_, name)| name)
}

/// Returns the number of fixed segments of a pattern if the path fits it.
fn fit(pattern: &str, path: &[&str]) -> Option<usize> {
    let pattern: Vec<&str> = pattern.split('/').collect();
    let open = pattern.iter().position(|segment| *segment == "+");
    let has_length = match open {
        Some(_) => path.len() >= pattern.len(),
        None => path.len() == pattern.len(),
    };
    // What follows an open part is compared from the end.
    let (before, after) = pattern.split_at(open.unwrap_or(pattern.len()));
    let after = after.iter().skip(1).rev().zip(path.iter().rev());
    let pairs = before.iter().zip(path).chain(after);
    let fixed: Vec<bool> = pairs
        .filter(|(segment, _)| **segment != "*")
        .map(|(segment, given)| segment == given)
        .collect();
    let fits = has_length && fixed.iter().all(|is_equal| *is_equal);
    fits.then_some(fixed.len())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TagResourceRequest {
    #[serde(rename = "Tags")]
    tags: Tags,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tags {
    #[serde(rename = "Tag", default)]
    tags: Vec<Tag>,
}

/// Parses the tags that `TagResource` adds.
///
/// # Errors
/// `MalformedXML`, and the errors of [`Tagging::of`].
pub fn new_tags(document: &[u8]) -> Result<Vec<Tag>, S3Error> {
    let document: TagResourceRequest = read::document(document, "TagResourceRequest")?;
    Ok(Tagging::of(document.tags.tags)?.set.tags)
}

/// Returns the keys of the tags that `UntagResource` removes.
///
/// # Errors
/// `InvalidRequest` if the request names none.
pub fn removed_keys(head: &Head) -> Result<Vec<String>, S3Error> {
    let keys: Vec<String> = head.query().all("tagKeys").map(str::to_owned).collect();
    if keys.is_empty() {
        Err(crate::query::missing("tagKeys"))
    } else {
        Ok(keys)
    }
}

/// Responds with the tags of a bucket.
#[must_use]
pub fn listed(tags: &[Tag]) -> Response {
    reply::xml(write::document_in(
        NAMESPACE,
        "ListTagsForResourceResult",
        |xml| {
            xml.nest("Tags", |xml| {
                for tag in tags {
                    xml.nest("Tag", |xml| {
                        xml.text("Key", &tag.key);
                        xml.text("Value", &tag.value);
                    });
                }
            });
        },
    ))
}

/// Responds to a change of tags.
#[must_use]
pub fn changed() -> Response {
    reply::empty(StatusCode::NO_CONTENT)
}

/// Responds with an error. S3 Control puts its document into another element.
#[must_use]
pub fn refused(refused: &S3Error, context: &Context<'_>) -> Response {
    let document = write::document_in(NAMESPACE, "ErrorResponse", |xml| {
        xml.nest("Error", |xml| {
            xml.text("Code", refused.code().as_str());
            xml.text("Message", refused.message());
            for (name, text) in refused.fields() {
                xml.text(name, text);
            }
        });
        xml.text("RequestId", context.request_id);
        xml.optional("HostId", context.host_id);
    });
    let mut response = reply::xml(document);
    *response.status_mut() = error::status(refused);
    response
}

#[cfg(test)]
mod tests;
