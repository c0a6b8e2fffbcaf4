//! The values of the condition keys that describe the connection and the signature of a request over HTTP. The object
//! service derives those about the operation.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;

use cairn_policy::{Context, Key, Plain};
use cairn_s3::sigv4::is_unsigned;
use cairn_s3::{Head, Op, Timestamp};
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
            Key::Plain(key) if index == 0 => self.plain(*key),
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
        })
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
            // Nothing protects the body of a presigned URL, unless the URL says so.
            Plain::S3ContentSha256 => self.header("x-amz-content-sha256").or_else(|| {
                let is_url = self.auth_type() == Some("REST-QUERY-STRING");
                is_url.then_some("UNSIGNED-PAYLOAD".into())
            }),
            _ => None,
        }
    }

    fn header(&self, name: &str) -> Option<Cow<'_, str>> {
        let value = self.head.headers().get(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()))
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
}

#[cfg(test)]
mod tests {
    use cairn_service_testing::TestGateway;

    use super::*;

    #[tokio::test]
    async fn a_policy_can_tell_forms_urls_and_versions_of_signatures_apart() {
        let service = TestGateway::new().service;
        let date = Some(("x-amz-date", "20300101T000000Z"));
        for (op, target, header, expected) in [
            (Op::PostObject, "/a", date, "POST AWS4-HMAC-SHA256 -"),
            (Op::PostObject, "/a", None, "POST AWS -"),
            (
                Op::PutObject,
                "/a/b?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Signature=0",
                None,
                "REST-QUERY-STRING AWS4-HMAC-SHA256 UNSIGNED-PAYLOAD",
            ),
            (
                Op::PutObject,
                "/a/b?AWSAccessKeyId=a&Signature=0",
                None,
                "REST-QUERY-STRING AWS UNSIGNED-PAYLOAD",
            ),
            (Op::PutObject, "/a/b", None, "- - -"),
        ] {
            let mut headers = http::HeaderMap::new();
            for (name, value) in header.into_iter().chain([("host", "localhost")]) {
                headers.insert(name, value.parse().unwrap());
            }
            let head = Head::new(http::Method::PUT, &target.parse().unwrap(), headers).unwrap();
            let conditions =
                HttpConditions::new(&service, Arc::new(head), Client::default(), Some(op));
            let keys = [
                Plain::S3AuthType,
                Plain::S3SignatureVersion,
                Plain::S3ContentSha256,
            ];
            let values = keys.map(|key| conditions.plain(key).unwrap_or("-".into()));
            assert_eq!(values.join(" "), expected, "{target}");
        }
    }
}
