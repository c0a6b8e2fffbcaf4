//! The values of condition keys that a request over HTTP has: the client, the query, the headers, and the
//! tags and the lock in a document.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use cairn_policy::{Context, Key, Plain, Tagged};
use cairn_s3::copy_source::CopySource;
use cairn_s3::head::FromHead;
use cairn_s3::object_headers::{self, ObjectHeaders};
use cairn_s3::sigv4::is_unsigned;
use cairn_s3::{Head, ObjectLock, ObjectTags, Op, Timestamp};
use cairn_service::Service;

use crate::Client;

/// The head of a request and its circumstances.
#[derive(Debug)]
pub struct HttpConditions {
    /// The head, in which a browser form has its fields as headers.
    pub head: Arc<Head>,
    /// The object service that answers.
    service: Arc<Service>,
    /// The client.
    pub client: Client,
    /// The operation, or `None` outside of S3.
    pub op: Option<Op>,
    /// The time at which the request arrived.
    pub now: Timestamp,
    /// The tags or the lock in the document of the request, once it has been read.
    document: OnceLock<Box<ObjectHeaders>>,
}

impl Deref for HttpConditions {
    type Target = Head;

    fn deref(&self) -> &Head {
        &self.head
    }
}

impl Context for HttpConditions {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(Plain::S3CopySource) => self.copy_source(index),
            Key::Plain(Plain::S3RequestObjectTagKeys) => {
                let tag = self.tags().get(index).map(|tag| tag.key.clone());
                tag.map(Cow::Owned)
            }
            Key::Plain(key) if index == 0 => self.plain(*key),
            Key::Tag(Tagged::RequestObject, name) if index == 0 => {
                let value = self.tags().value(name).map(str::to_owned);
                value.map(Cow::Owned)
            }
            _ => None,
        }
    }
}

impl HttpConditions {
    /// Describes a request that arrives now.
    pub fn new(
        service: &Arc<Service>,
        head: Arc<Head>,
        client: Client,
        op: Option<Op>,
    ) -> Arc<Self> {
        Arc::new(Self {
            head,
            service: Arc::clone(service),
            client,
            op,
            now: Timestamp::from_millis(service.clock.wall()),
            document: OnceLock::new(),
        })
    }

    /// Notes the tags or the lock in the document of the request. Access is decided after this.
    pub fn note_document(&self, read: ObjectHeaders) {
        self.document.get_or_init(|| Box::new(read));
    }

    /// Returns the tags that the request gives an object.
    fn tags(&self) -> ObjectTags {
        let is_copy = self.op == Some(Op::CopyObject);
        let replaces = self
            .header("x-amz-tagging-directive")
            .is_some_and(|directive| directive == "REPLACE");
        match self.document.get() {
            Some(document) => document.tags.clone(),
            None if self.describes_object() && (!is_copy || replaces) => {
                object_headers::tags::of_head(&self.head).unwrap_or_default()
            }
            None => ObjectTags::default(),
        }
    }

    /// Returns the lock that the request gives an object.
    fn lock(&self) -> ObjectLock {
        match self.document.get() {
            Some(document) => document.lock,
            None if self.describes_object() => {
                object_headers::lock::of_head(&self.head).unwrap_or_default()
            }
            None => ObjectLock::default(),
        }
    }

    /// Returns whether the headers of the request describe an object. Other operations ignore them.
    fn describes_object(&self) -> bool {
        let describes = [
            Op::PutObject,
            Op::PostObject,
            Op::CopyObject,
            Op::CreateMultipartUpload,
        ];
        self.op.is_some_and(|op| describes.contains(&op))
    }

    /// Returns whether the request gives an object a legal hold or removes one.
    fn legal_hold(&self) -> Option<Cow<'_, str>> {
        if self.lock().legal_hold {
            Some("ON".into())
        } else if self.op == Some(Op::PutObjectLegalHold) {
            Some("OFF".into())
        } else {
            None
        }
    }

    /// Returns the days until the retention in the request ends, rounded up.
    fn retention_days(&self) -> Option<Cow<'_, str>> {
        const DAY_MS: u64 = 24 * 3_600 * 1_000;
        let end = self.lock().retention?.until.millis();
        let days = end.saturating_sub(self.now.millis()).div_ceil(DAY_MS);
        Some(days.to_string().into())
    }

    fn plain(&self, key: Plain) -> Option<Cow<'_, str>> {
        match key {
            Plain::SourceIp => Some(self.client.address?.to_string().into()),
            Plain::SecureTransport => Some(self.client.is_secure.to_string().into()),
            Plain::Referer => self.header("referer"),
            Plain::UserAgent => self.header("user-agent"),
            Plain::RequestedRegion => Some(self.service.region.as_str().into()),
            Plain::S3TlsVersion => self.client.tls_version.map(Cow::Borrowed),
            Plain::S3AuthType => self.auth_type().map(Cow::Borrowed),
            Plain::S3SignatureVersion => self.signature_version().map(Cow::Borrowed),
            Plain::S3SignatureAge => self.signature_age(),
            Plain::S3Delimiter => self.parameter("delimiter"),
            Plain::S3Prefix => self.parameter("prefix"),
            Plain::S3MaxKeys => self.parameter("max-keys"),
            Plain::S3AnnotationPrefix => self.parameter("annotation-prefix"),
            Plain::S3MaxAnnotationResults => self.parameter("max-annotation-results"),
            Plain::S3VersionId => self.parameter("versionId"),
            // Nothing protects the body of a presigned URL, unless the URL says so.
            Plain::S3ContentSha256 => self.header("x-amz-content-sha256").or_else(|| {
                let is_url = self.auth_type() == Some("REST-QUERY-STRING");
                is_url.then_some("UNSIGNED-PAYLOAD".into())
            }),
            Plain::S3IfMatch => self.header("if-match"),
            Plain::S3IfNoneMatch => self.header("if-none-match"),
            Plain::S3ObjectLockMode => Some(self.lock().retention?.mode.name().into()),
            Plain::S3ObjectLockRetainUntilDate => {
                Some(self.lock().retention?.until.to_iso8601().into())
            }
            Plain::S3ObjectLockRemainingRetentionDays => self.retention_days(),
            Plain::S3ObjectLockLegalHold => self.legal_hold(),
            Plain::S3ObjectCreationOperation => Some(self.creates_object().to_string().into()),
            // The other keys of S3 have the names of headers.
            _ => {
                let name = key.name().strip_prefix("s3:")?;
                name.starts_with("x-amz-").then(|| self.header(name))?
            }
        }
    }

    fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        let value = self.head.headers().get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()))
    }

    /// Returns a query parameter that the operation uses. It ignores all others.
    fn parameter(&self, name: &str) -> Option<Cow<'_, str>> {
        let is_used = self.op?.reads().contains(&name);
        let value = self.head.query().get(name).filter(|_| is_used)?;
        Some(Cow::Borrowed(value))
    }

    /// Returns the source of a copy as `bucket/key` and as `/bucket/key`, because policies are written for
    /// both forms. Clients also encode the header in different ways.
    fn copy_source(&self, index: usize) -> Option<Cow<'_, str>> {
        let begins = ["", "/"].get(index)?;
        let source = CopySource::from_head(&self.head).ok()?;
        let (bucket, key) = (source.bucket.as_str(), source.key.as_str());
        Some(format!("{begins}{bucket}/{key}").into())
    }

    /// Returns how the request was signed, as `s3:authType` has it.
    pub fn auth_type(&self) -> Option<&'static str> {
        if self.op == Some(Op::PostObject) {
            return Some("POST");
        }
        if is_unsigned(&self.head) {
            return None;
        }
        Some(if self.head.headers().contains_key("authorization") {
            "REST-HEADER"
        } else {
            "REST-QUERY-STRING"
        })
    }

    /// Returns the version of the signature, as `s3:signatureversion` has it.
    pub fn signature_version(&self) -> Option<&'static str> {
        let is_version_2 = match self.op {
            // Only forms of Version 4 have this field.
            Some(Op::PostObject) => !self.head.headers().contains_key("x-amz-date"),
            _ => self.head.query().has("AWSAccessKeyId"),
        };
        self.auth_type().map(|_| {
            if is_version_2 {
                "AWS"
            } else {
                "AWS4-HMAC-SHA256"
            }
        })
    }

    /// Returns the milliseconds since a URL or a form was signed. Version 2 does not say when.
    fn signature_age(&self) -> Option<Cow<'_, str>> {
        let signed = match self.auth_type()? {
            "REST-HEADER" => return None,
            _ if self.signature_version() == Some("AWS") => return Some("0".into()),
            "POST" => self.header("x-amz-date")?,
            _ => self.head.query().get("X-Amz-Date")?.into(),
        };
        let signed = Timestamp::from_basic(&signed)?;
        let age = self.now.millis().saturating_sub(signed.millis());
        Some(age.to_string().into())
    }

    /// Returns whether the request makes an object. Outside of S3, only an object of chunks is
    /// authorized with an action of S3.
    fn creates_object(&self) -> bool {
        let creates = [
            Op::PutObject,
            Op::PostObject,
            Op::CopyObject,
            Op::CompleteMultipartUpload,
        ];
        self.op.is_none_or(|op| creates.contains(&op))
    }
}
