//! Reads of long objects that are not imported yet: the answer of the other store is passed on.

use cairn_boxed::boxed;
use cairn_remote::body::Incoming;
use cairn_remote::s3::{AnswerBody, Ask, refusal};
use cairn_s3::head::FromHead as _;
use cairn_s3::object_headers::ObjectHeaders;
use cairn_s3::range::Span;
use cairn_s3::results::ObjectInfo;
use cairn_s3::settings::ImportSource;
use cairn_s3::{Code, Head, ObjectKey, ObjectLock, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::old_store::away;
use http::header::{CONTENT_RANGE, HeaderMap, LAST_MODIFIED};
use http::{Method, StatusCode};

use super::live::for_client;
use super::{Import, plan};

/// The bytes that the other store sends.
pub type PassedOn = Incoming<AnswerBody>;

/// The headers of a request that the other store evaluates.
const PASSED: [&str; 6] = [
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "range",
];

impl Import {
    /// Reads an object in the store from which its bucket is being imported. `head` is that of the GET or HEAD. The bytes
    /// are `None` if the client has the object already.
    ///
    /// # Errors
    /// `NoSuchKey`, `PreconditionFailed`, `InvalidRange`, and those of the other store.
    #[boxed]
    pub async fn read(
        &self,
        service: &Service,
        source: &ImportSource,
        key: &ObjectKey,
        head: &Head,
    ) -> Result<(ObjectInfo, Option<PassedOn>), S3Error> {
        super::live::require_released(service).await?;
        let live = self.find_live(service, &source.job).await?;
        let live = live.ok_or_else(|| S3Error::new(Code::NoSuchKey))?;
        live.submitter()?;
        let mut headers = Vec::new();
        for name in PASSED {
            headers.extend(head.header(name)?.map(|value| (name, value)));
        }
        let part = head.query().get("partNumber");
        let part = part.map(|number| ("partNumber", number));
        let ask = Ask {
            is_head: head.method() == Method::HEAD,
            bucket: &live.from,
            key: Some(key.as_str()),
            query: part.as_slice(),
            headers: &headers,
        };
        let answer = live.store.answer(ask).await.map_err(for_client)?;
        match answer.status() {
            StatusCode::PRECONDITION_FAILED => return Err(S3Error::new(Code::PreconditionFailed)),
            StatusCode::RANGE_NOT_SATISFIABLE => return Err(S3Error::new(Code::InvalidRange)),
            StatusCode::NOT_MODIFIED => {
                // Some stores do not describe the object in this answer.
                let described = live.store.ask(Ask {
                    is_head: true,
                    headers: &[],
                    ..ask
                });
                let info = ObjectInfo {
                    not_modified: true,
                    ..describe(described.await.map_err(for_client)?.headers())?
                };
                return Ok((info, None));
            }
            status if status.is_success() => {}
            _ => return Err(refusal(&answer)),
        }
        if let Some(local) = live.store.local()
            && !ask.is_head
        {
            let verified = local.verify(&live.from, key.as_str()).await;
            verified.map_err(away)?;
        }
        let info = describe(answer.headers())?;
        Ok((info, Some(Incoming::new(answer.into_body(), self.clock()))))
    }
}

/// Describes the object of an answer. Whether the caller may see its tags and its lock is not decided yet.
fn describe(headers: &HeaderMap) -> Result<ObjectInfo, S3Error> {
    let text = |name| headers.get(name)?.to_str().ok();
    let incomplete = || {
        let message = "The other store does not describe the object.";
        S3Error::because(Code::ServiceUnavailable, message)
    };
    let modified = text(LAST_MODIFIED).and_then(Timestamp::from_http_date);
    let span = text(CONTENT_RANGE).and_then(span);
    let length = span.map(|span| span.total);
    let length = length.or_else(|| plan::length(headers));
    let stored = ObjectHeaders::from_head(&plan::request(headers, 0)?)?;
    Ok(ObjectInfo {
        digest_salt: None,
        headers: Box::new(ObjectHeaders {
            lock: ObjectLock::default(),
            ..stored
        }),
        // The gateway of JuiceFS sends none by default.
        etag: plan::etag(headers).unwrap_or_default().to_owned(),
        last_modified: modified.ok_or_else(incomplete)?,
        size: length.ok_or_else(incomplete)?,
        span,
        checksum: None,
        parts_count: plan::number(headers, "x-amz-mp-parts-count"),
        version_id: None,
        expiry: None,
        encryption: None,
        not_modified: false,
    })
}

/// Parses the header `Content-Range`.
fn span(text: &str) -> Option<Span> {
    let (range, total) = text.strip_prefix("bytes ")?.split_once('/')?;
    let (first, last) = range.split_once('-')?;
    Some(Span {
        first: first.parse().ok()?,
        last: last.parse().ok()?,
        total: total.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn a_part_of_an_object_is_described() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("content-length", "3"),
            ("content-range", "bytes 2-4/9"),
            ("content-type", "text/plain"),
            ("etag", "\"e\""),
            ("last-modified", "Thu, 01 Jan 1970 00:00:05 GMT"),
            ("x-amz-object-lock-legal-hold", "ON"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        let info = describe(&headers).unwrap();
        let span = info.span.unwrap();
        assert_eq!((span.first, span.last, span.total), (2, 4, 9));
        assert_eq!((info.etag.as_str(), info.size), ("e", 9));
        assert_eq!(info.last_modified, Timestamp::from_millis(5_000));
        assert_eq!(info.headers.content_type.as_deref(), Some("text/plain"));
        assert_eq!(info.headers.lock, ObjectLock::default());
        headers.remove("last-modified");
        assert!(describe(&headers).is_err());
    }
}
