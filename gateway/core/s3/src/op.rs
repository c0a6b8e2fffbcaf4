//! Selects the operation that a request asks for.
//!
//! Each operation is a row of [the table](self::table). The row is selected by the method, the
//! target, the query parameters that identify the operation and at most one header. The module
//! [`parameters`] decides whether other query parameters are ignored or refused. An unknown
//! sub-resource must never turn a request into a plain PUT or DELETE of the object.
//!
//! ```text
//!   PUT /b/k                                    PutObject
//!   PUT /b/k    x-amz-copy-source               CopyObject
//!   PUT /b/k    ?partNumber&uploadId            UploadPart
//!   GET /b/k    ?torrent                        501 GetObjectTorrent (in the table, not implemented)
//!   PUT /b/k    ?invented                       501 invented
//!   GET /b/k    ?invented                       GetObject
//! ```

mod parameters;
mod table;

pub(crate) use parameters::has_meaning;

use std::sync::LazyLock;

use cairn_model::limits::{
    XML_COMPLETE_LEN_MAX, XML_CORS_LEN_MAX, XML_DELETE_LEN_MAX, XML_LEN_MAX,
    XML_NOTIFICATION_LEN_MAX, XML_REPLICATION_LEN_MAX, XML_WEBSITE_LEN_MAX,
};
use http::{HeaderMap, Method};

pub use table::Op;

use crate::error::{Code, S3Error};
use crate::minio;
use crate::query::Query;
use crate::target::{Kind, Target};

/// Deprecated operations of the API model that have the same method, target and query as a row of
/// the table.
pub const ALIASES: [(&str, Op); 4] = [
    ("GetBucketLifecycle", Op::GetBucketLifecycleConfiguration),
    ("PutBucketLifecycle", Op::PutBucketLifecycleConfiguration),
    (
        "GetBucketNotification",
        Op::GetBucketNotificationConfiguration,
    ),
    (
        "PutBucketNotification",
        Op::PutBucketNotificationConfiguration,
    ),
];

/// Operations of the API model that no request to an S3 endpoint can name. This one belongs to the
/// Object Lambda endpoint, and its path would be an invalid bucket name here.
pub const ELSEWHERE: [&str; 1] = ["WriteGetObjectResponse"];

/// Operations that the API model of the tests omits: those that are newer than the model, the browser form upload, which
/// no SDK of AWS sends, and those of MinIO.
pub const BEYOND_THE_MODEL: [Op; 6] = [
    Op::GetBucketDefaultStorageClass,
    Op::GetPart,
    Op::ListenBucketNotification,
    Op::ListenNotification,
    Op::PostObject,
    Op::PutBucketDefaultStorageClass,
];

/// A row of the table.
#[derive(Debug)]
struct Row {
    op: Op,
    name: &'static str,
    method: &'static str,
    kind: Kind,
    /// Query parameters that must all be present.
    select: &'static [&'static str],
    /// Query parameters that may be present.
    reads: &'static [&'static str],
    /// A header that must be present. If it is, rows without it are not selected.
    header: Option<&'static str>,
    actions: &'static [&'static str],
    /// The IAM actions if `versionId` is present. If the list is empty, `actions` applies.
    versioned: &'static [&'static str],
    built: bool,
}

/// The rows that need no query parameter. Most requests have no query and can only match one of
/// these, so the search does not read the whole table of 14 KiB.
static PLAIN: LazyLock<Vec<&Row>> = LazyLock::new(|| {
    let plain = table::TABLE.iter().filter(|row| row.select.is_empty());
    plain.collect()
});

impl Op {
    /// Returns all operations.
    pub fn all() -> impl Iterator<Item = Op> {
        table::TABLE.iter().map(|row| row.op)
    }

    /// Finds the operation of a request.
    ///
    /// # Errors
    /// - `MethodNotAllowed` if no operation has this method and kind of target.
    /// - `NotImplemented` with the name of the operation, or of a query parameter that cannot be
    ///   ignored.
    /// - `InvalidArgument` for a query parameter that S3 refuses in this operation.
    pub fn resolve(
        method: &Method,
        target: &Target,
        query: &Query,
        headers: &HeaderMap,
    ) -> Result<Self, S3Error> {
        let kind = target.kind();
        minio::check_query(kind, query)?;
        let selected = |row: &&Row| {
            row.kind == kind
                && row.method == method.as_str()
                && row.select.iter().all(|key| query.has(key))
                && row.header.is_none_or(|header| headers.contains_key(header))
        };
        let others = query.pairs().next().map(|_| table::TABLE.iter());
        let rows = PLAIN.iter().copied().chain(others.into_iter().flatten());
        let best = rows
            .filter(selected)
            .max_by_key(|row| (row.select.len(), row.header.is_some()));
        let row = best.ok_or_else(|| {
            S3Error::new(Code::MethodNotAllowed)
                .with("Method", method.as_str())
                .with("ResourceType", format!("{kind:?}").to_uppercase())
        })?;
        parameters::check(row, query, headers)?;
        if row.built {
            Ok(row.op)
        } else {
            Err(S3Error::not_implemented(row.name))
        }
    }

    /// Returns the name of the operation in the S3 API.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.row().map_or("", |row| row.name)
    }

    /// Returns whether this server implements the operation.
    #[must_use]
    pub fn is_built(self) -> bool {
        self.row().is_some_and(|row| row.built)
    }

    /// Returns the HTTP method.
    #[must_use]
    pub fn method(self) -> &'static str {
        self.row().map_or("", |row| row.method)
    }

    /// Returns the kind of target.
    #[must_use]
    pub fn kind(self) -> Kind {
        self.row().map_or(Kind::Service, |row| row.kind)
    }

    /// Returns the query parameters that select the operation.
    #[must_use]
    pub fn selectors(self) -> &'static [&'static str] {
        self.row().map_or(&[], |row| row.select)
    }

    /// Returns the other query parameters that the operation uses.
    #[must_use]
    pub fn reads(self) -> &'static [&'static str] {
        self.row().map_or(&[], |row| row.reads)
    }

    /// Returns the IAM actions that AWS documents for the operation. Those of operations on objects only describe it:
    /// the object service derives the actions from what a request really does.
    #[must_use]
    pub fn actions(self, query: &Query) -> &'static [&'static str] {
        match self.row() {
            Some(row) if !row.versioned.is_empty() && query.has("versionId") => row.versioned,
            Some(row) => row.actions,
            None => &[],
        }
    }

    /// Returns whether the operation can read its target as it was in the past.
    #[must_use]
    pub fn reads_past(self) -> bool {
        matches!(
            self,
            Self::GetObject
                | Self::HeadObject
                | Self::GetObjectAttributes
                | Self::ListObjects
                | Self::ListObjectsV2
        )
    }

    /// Returns whether the body is the content of an object or of an annotation. Only such a body may
    /// use the aws-chunked framing.
    #[must_use]
    pub fn takes_object(self) -> bool {
        matches!(
            self,
            Self::PutObject | Self::UploadPart | Self::PutObjectAnnotation
        )
    }

    /// Returns the maximum length of the XML document that the operation reads, or 0 if it reads
    /// none.
    #[must_use]
    pub fn document_len_max(self) -> u64 {
        match self {
            Self::DeleteObjects => XML_DELETE_LEN_MAX,
            Self::CompleteMultipartUpload => XML_COMPLETE_LEN_MAX,
            Self::PutBucketCors => XML_CORS_LEN_MAX,
            Self::PutBucketWebsite => XML_WEBSITE_LEN_MAX,
            Self::PutBucketNotificationConfiguration => XML_NOTIFICATION_LEN_MAX,
            Self::PutBucketReplication => XML_REPLICATION_LEN_MAX,
            Self::PutObjectAcl
            | Self::PutObjectTagging
            | Self::PutObjectRetention
            | Self::PutObjectLegalHold
            | Self::RestoreObject
            | Self::UpdateObjectEncryption => XML_LEN_MAX,
            // The new bucket, or a setting of a bucket.
            _ if self.kind() == Kind::Bucket && self.method() == "PUT" => XML_LEN_MAX,
            _ => 0,
        }
    }

    fn row(self) -> Option<&'static Row> {
        table::TABLE.get(self as usize)
    }
}

impl Row {
    fn is_read(&self) -> bool {
        matches!(self.method, "GET" | "HEAD")
    }
}

#[cfg(test)]
mod tests;
