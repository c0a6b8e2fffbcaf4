//! An accepted S3 request.

use std::sync::Arc;

use cairn_data::response_memory;
use cairn_identity::Origin;
use cairn_requests::HttpConditions;
use cairn_requests::body::{Incoming, ObjectBody};
use cairn_s3::sigv4::Authenticated;
use cairn_s3::upload::{Document, Upload};
use cairn_s3::{BucketName, Code, Head, ObjectKey, Op, S3Error, Target, encryption};
use cairn_service::account_shares::Reservation;
use cairn_service::acls::ObjectRequest;
use cairn_service::{BucketAccess, BucketPermit, Service};
use cairn_telemetry::RequestId;
use tokio::sync::Notify;

use crate::state::AppState;

/// An S3 request after the checks of its signature, target, headers and access.
pub(crate) struct Call {
    pub(crate) gateway: Arc<AppState>,
    pub(crate) head: Arc<HttpConditions>,
    pub(crate) authenticated: Authenticated,
    /// The caller and its circumstances.
    pub(crate) origin: Origin,
    pub(crate) op: Op,
    /// The request ID, which `x-amz-request-id` returns to the client.
    pub(crate) id: Option<RequestId>,
    /// Notified when a copy begins to transfer bytes.
    pub(crate) data_moves: Notify,
    /// `https` for a request over TLS, otherwise `http`.
    pub(crate) scheme: &'static str,
    pub(crate) target: Target,
    /// The bucket. `None` for `ListBuckets` and `CreateBucket`.
    pub(crate) access: Option<BucketAccess>,
    /// The proof for an operation on the bucket itself.
    pub(crate) permit: Option<BucketPermit>,
}

impl Call {
    /// Whether the request has this preference of RFC 7240.
    pub(crate) fn prefers(&self, preference: &str) -> bool {
        let lines = self.head.headers().get_all("prefer").iter();
        let mut preferences = lines.flat_map(|line| line.to_str().unwrap_or_default().split(','));
        preferences.any(|one| one.trim().eq_ignore_ascii_case(preference))
    }

    /// Returns the object service.
    pub(crate) fn service(&self) -> &Service {
        &self.gateway.service
    }

    /// Returns the access to the bucket.
    ///
    /// # Errors
    /// `InternalError` for an operation without an existing bucket, which is a bug.
    pub(crate) fn access(&self) -> Result<&BucketAccess, S3Error> {
        self.access
            .as_ref()
            .ok_or_else(|| S3Error::new(Code::InternalError))
    }

    /// Returns the proof for an operation on the bucket itself.
    ///
    /// # Errors
    /// `InternalError` for any other operation, which is a bug.
    pub(crate) fn permit(&self) -> Result<&BucketPermit, S3Error> {
        self.permit
            .as_ref()
            .ok_or_else(|| S3Error::new(Code::InternalError))
    }

    /// Returns the name of the bucket.
    ///
    /// # Errors
    /// `InternalError` for an operation without a bucket, which is a bug.
    pub(crate) fn bucket_name(&self) -> Result<&BucketName, S3Error> {
        self.target
            .bucket()
            .ok_or_else(|| S3Error::new(Code::InternalError))
    }

    /// Returns the key of the object.
    ///
    /// # Errors
    /// `InternalError` for an operation without an object, which is a bug.
    pub(crate) fn key(&self) -> Result<&ObjectKey, S3Error> {
        self.target
            .key()
            .ok_or_else(|| S3Error::new(Code::InternalError))
    }

    /// Returns the object of the request. `version_id` is the version that the request names.
    ///
    /// # Errors
    /// As [`Call::key`].
    pub(crate) fn object<'a>(
        &'a self,
        version_id: Option<&'a str>,
    ) -> Result<ObjectRequest<'a>, S3Error> {
        Ok(ObjectRequest {
            key: self.key()?,
            version_id,
        })
    }

    /// Refuses a key for SSE-C that was sent over an unencrypted connection, unless the gateway or the cluster allows
    /// it. `head` is that of the request, or of the form that it contains.
    ///
    /// # Errors
    /// `InvalidRequest` and `ServiceUnavailable`.
    pub(crate) async fn check_customer_key(&self, head: &Head) -> Result<(), S3Error> {
        let is_allowed = self.scheme == "https" || self.gateway.settings.customer_keys_over_http;
        if is_allowed || !encryption::has_customer_key(head) {
            return Ok(());
        }
        if self.service().allows_customer_keys_over_http().await? {
            return Ok(());
        }
        let message = "Requests specifying Server Side Encryption with Customer provided keys must be made over a \
                       secure connection.";
        Err(S3Error::because(Code::InvalidRequest, message))
    }

    /// Returns the body of an upload for the object service. This does not read the body.
    pub(crate) fn object_body(&self, body: Incoming, upload: Upload) -> ObjectBody {
        let service = self.service();
        let upload = upload.with_etag(service.etags);
        ObjectBody::new(body, upload, &service.path.hashing)
    }

    /// Reads and discards the body of a GET or HEAD.
    ///
    /// # Errors
    /// As [`Call::document`].
    pub(crate) async fn skip_body(&self, body: Incoming) -> Result<(), S3Error> {
        if self.head.has_body() || !body.is_at_end() {
            // Boxed, because requests rarely take this path and would all reserve the memory for it.
            Box::pin(self.document(body)).await?.0.finish()?;
        }
        Ok(())
    }

    /// Reads the body of an operation that expects a document or an empty body. The reservation
    /// accounts for the memory of the document and must live as long as the document.
    ///
    /// # Errors
    /// As [`Document::new`] and [`Document::push`], the error of an incomplete body, and `SlowDown`
    /// if the account holds its whole share of the memory.
    pub(crate) async fn document(
        &self,
        mut body: Incoming,
    ) -> Result<(Document, Reservation<'_>), S3Error> {
        let mut document = Document::new(&self.head, self.op, self.authenticated.payload())?;
        let mut room = self
            .service()
            .shares
            .documents
            .reserve(self.origin.user.domain);
        let mut length = 0;
        while let Some(frame) = body.frame().await? {
            document.push(&frame)?;
            if !document.is_ignored() {
                room.take(frame.len())?;
                length += frame.len();
            }
        }
        response_memory::reserve(response_memory::COPIES * length).await?;
        Ok((document, room))
    }
}
