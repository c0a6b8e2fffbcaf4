//! Annotations: texts that are attached to a version of an object.
//!
//! ```text
//!   PUT      authorize by the row ──> store the text ──> amend: PutAnnotation, which names the version
//!   DELETE   ──────────────────────────────────────────> amend: DeleteAnnotation
//! ```

mod text;

use cairn_boxed::boxed;
use cairn_data::read_body::ReadBody;
use cairn_data::writer::Source;
use cairn_model::limits;
use cairn_objects::conditions::EtagMatch;
use cairn_objects::digest::{Algorithm, ObjectChecksum, Verified};
use cairn_objects::encryption::ShownEncryption;
use cairn_objects::results::AnnotationInfo;
use cairn_objects::{AnnotationName, Code, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use self::text::TextBody;
use crate::access::{About, Change, Facet, ListParameters, Listed};
use crate::acls::ObjectRequest;
use crate::crypto::{self, ObjectEncryption};
use crate::objects::{shown_id, to_bytes};
use crate::uploads::Stored;
use crate::{BucketAccess, Service, attributes, tuning};

/// What clients are told about an object with SSE-C. This is so on AWS, too.
pub(crate) const NO_CUSTOMER_KEYS: &str = "An object with SSE-C cannot have annotations.";

/// An annotation that was stored.
#[derive(Clone, Debug)]
pub struct StoredAnnotation {
    /// The ETag, without quotes.
    pub etag: String,
    /// The stored checksum.
    pub checksum: ObjectChecksum,
    /// The id of the version that has it, in a bucket that has or had versions.
    pub version_id: Option<VersionId>,
    /// How it is encrypted.
    pub encryption: Option<ShownEncryption>,
}

/// An annotation that is being read.
#[derive(Debug)]
pub struct ReadAnnotation {
    /// Its description.
    pub info: AnnotationInfo,
    /// The id of the version that has it, in a bucket that has or had versions.
    pub version_id: Option<VersionId>,
    /// How it is encrypted.
    pub encryption: Option<ShownEncryption>,
    /// The text.
    pub body: ReadBody,
}

/// A page of the annotations of a version.
#[derive(Clone, Debug)]
pub struct AnnotationPage {
    /// The annotations, sorted by name.
    pub annotations: Vec<AnnotationInfo>,
    /// Whether more annotations follow.
    pub is_truncated: bool,
    /// The id of the version, in a bucket that has or had versions.
    pub version_id: Option<VersionId>,
}

/// Which annotations a page contains.
#[derive(Clone, Copy, Debug)]
pub struct AnnotationRange<'a> {
    /// The beginning of the names.
    pub prefix: &'a str,
    /// The name after which the page begins. It is empty for the first page.
    pub after: &'a str,
    /// The maximum number of annotations, at least 1.
    pub limit: u32,
    /// Which of these the caller has named.
    pub sent: ListParameters,
}

impl Service {
    /// Attaches a text to a version of an object, or replaces it. `if_match` are the ETags that the object
    /// may have. The text is encrypted like the object.
    ///
    /// # Errors
    /// Those of [`Service::owned_row`], of KMS keys and of the body; `PreconditionFailed`; `InvalidRequest` for an
    /// empty text and for an object with SSE-C; `EntityTooLarge`; `UnsupportedMediaType` for a text that is not UTF-8;
    /// `AnnotationLimitExceeded`; `QuotaExceeded`; `AccessDenied` for a locked version; `OperationAborted`,
    /// `SlowDown`, `InsufficientStorage`, `ServiceUnavailable`.
    pub async fn put_annotation<S: Source<Proof = Verified>>(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        if_match: Option<&EtagMatch>,
        name: &AnnotationName,
        body: S,
    ) -> Result<StoredAnnotation, S3Error> {
        check_length(body.length())?;
        // The body is not received before the caller is authorized.
        let intended = Change::Annotation(if_match);
        let row = self
            .owned_row(access, object, About::Change(intended))
            .await?;
        check_object(&row, if_match)?;
        let encryption = self.open_object(access, &row).await?;
        let _place = self.reserve_upload(access.user().domain, body.length())?;
        let session = self.enter().await?;
        let body = TextBody::new(body);
        let class = row.attributes.as_ref().map_or("", |row| &row.storage_class);
        let stored = self.store(access, session, class, encryption.as_deref(), body);
        let (session, written, verified) = stored.await?;
        let etag = crypto::etag(encryption.as_deref(), &written.body, verified.etag());
        let checksums = attributes::of_one_piece(verified.checksum(), written.crc64nvme);
        let command = wire::PutAnnotation {
            bucket: access.bucket().id,
            key: to_bytes(object.key),
            name: name.as_str().to_owned(),
            etag: etag.clone(),
            checksums,
            digest: written.digest.clone(),
            content: Some(self.content(access, &session, written).await?),
            ..Default::default()
        };
        let change = |now: &wire::Object| {
            check_object(now, if_match)?;
            if key_of(now) != key_of(&row) {
                // The object was replaced, and the text cannot be read with the key of the new one.
                return Err(S3Error::new(Code::OperationAborted));
            }
            Ok(Some(Command::PutAnnotation(wire::PutAnnotation {
                version: now.version.clone(),
                ..command.clone()
            })))
        };
        let changed = self.amend_in(&session, access, object, intended, change);
        Ok(StoredAnnotation {
            version_id: changed.await?,
            etag,
            checksum: ObjectChecksum::full(verified.checksum().clone()),
            encryption: encryption.map(|known| known.shown),
        })
    }

    /// Deletes an annotation of a version, if it exists. Returns the id of the version.
    ///
    /// # Errors
    /// As [`Service::put_annotation`], without those of a body.
    #[boxed]
    pub async fn delete_annotation(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        if_match: Option<&EtagMatch>,
        name: &AnnotationName,
    ) -> Result<Option<VersionId>, S3Error> {
        let change = |row: &wire::Object| {
            check_object(row, if_match)?;
            Ok(Some(Command::DeleteAnnotation(wire::DeleteAnnotation {
                bucket: access.bucket().id,
                key: to_bytes(object.key),
                version: row.version.clone(),
                name: name.as_str().to_owned(),
                ..Default::default()
            })))
        };
        self.amend(access, object, Change::DeleteAnnotation(if_match), change)
            .await
    }

    /// Reads an annotation.
    ///
    /// # Errors
    /// Those of [`Service::owned_row`] and of KMS keys; `NoSuchAnnotation`; `ServiceUnavailable`.
    #[boxed]
    pub async fn get_annotation(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        name: &AnnotationName,
    ) -> Result<ReadAnnotation, S3Error> {
        // What the rows refer to is kept until this session ends.
        let session = self.enter().await?;
        let asked = wire::GetAnnotations {
            name: name.as_str().to_owned(),
            ..Default::default()
        };
        let (row, mut answer) = self
            .annotations_of(access, object, Facet::Annotation, asked)
            .await?;
        let missing = || S3Error::new(Code::NoSuchAnnotation).with("AnnotationName", name.as_str());
        let mut annotation = answer.annotations.pop().ok_or_else(missing)?;
        let content = annotation.content.take().unwrap_or_default();
        let info = info(annotation, &content);
        let encryption = self.open_object(access, &row).await?;
        let stored = Stored {
            part: content,
            encryption: encryption.as_deref(),
        };
        let body = self.read_part(access, session, stored, 0..info.size);
        Ok(ReadAnnotation {
            info,
            version_id: shown_id(access.bucket(), &row),
            body: body.await?,
            encryption: encryption.map(|known| known.shown),
        })
    }

    /// Lists annotations of a version.
    ///
    /// # Errors
    /// Those of [`Service::owned_row`]; `ServiceUnavailable`.
    #[boxed]
    pub async fn list_annotations(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        range: AnnotationRange<'_>,
    ) -> Result<AnnotationPage, S3Error> {
        let asked = wire::GetAnnotations {
            prefix: range.prefix.to_owned(),
            after: range.after.to_owned(),
            limit: range.limit,
            ..Default::default()
        };
        let named = range
            .sent
            .listing(Listed::Objects, range.prefix, None, range.limit);
        let facet = Facet::Annotations {
            prefix: named.prefix,
            max_results: named.max_keys,
        };
        let (row, answer) = self.annotations_of(access, object, facet, asked).await?;
        let described = |mut annotation: wire::Annotation| {
            let content = annotation.content.take().unwrap_or_default();
            info(annotation, &content)
        };
        Ok(AnnotationPage {
            annotations: answer.annotations.into_iter().map(described).collect(),
            is_truncated: answer.truncated,
            version_id: shown_id(access.bucket(), &row),
        })
    }

    /// Decrypts the data key of an object for its annotations.
    async fn open_object(
        &self,
        access: &BucketAccess,
        row: &wire::Object,
    ) -> Result<Option<Box<ObjectEncryption>>, S3Error> {
        self.open_without_customer_key(access, key_of(row), NO_CUSTOMER_KEYS)
            .await
    }

    /// Authorizes a request, and returns the version and those of its annotations that `asked` describes. If the
    /// version is replaced in the meantime, this begins again with the new one.
    async fn annotations_of(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        facet: Facet<'_>,
        asked: wire::GetAnnotations,
    ) -> Result<(wire::Object, wire::AnnotationsAnswer), S3Error> {
        for _ in 0..tuning::AMEND_TRIES {
            let row = self.owned_row(access, object, About::Read(facet)).await?;
            let answer = self.query_annotations(access, &row, asked.clone()).await?;
            if !answer.missing {
                return Ok((row, answer));
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }

    /// Queries annotations of the version in `row`.
    pub(crate) async fn query_annotations(
        &self,
        access: &BucketAccess,
        row: &wire::Object,
        asked: wire::GetAnnotations,
    ) -> Result<wire::AnnotationsAnswer, S3Error> {
        let query = wire::GetAnnotations {
            bucket: access.bucket().id,
            key: row.key.clone(),
            version: row.version.clone(),
            ..asked
        };
        Ok(self.path.metadata.annotations(query).await?)
    }
}

/// Returns the encrypted data key of an object.
fn key_of(object: &wire::Object) -> Option<&wire::Encryption> {
    object.attributes.as_ref()?.encryption.as_ref()
}

/// Checks the condition on the ETag of the object that a request annotates.
fn check_object(object: &wire::Object, if_match: Option<&EtagMatch>) -> Result<(), S3Error> {
    let attributes = object.attributes.as_ref();
    let etag = attributes.map_or("", |attributes| attributes.etag.as_str());
    if if_match.is_none_or(|known| known.matches(etag)) {
        Ok(())
    } else {
        let failed = S3Error::new(Code::PreconditionFailed);
        Err(failed.with("Condition", "x-amz-object-if-match"))
    }
}

fn check_length(length: u64) -> Result<(), S3Error> {
    match length {
        0 => {
            let message = "An annotation must have at least 1 byte.";
            Err(S3Error::because(Code::InvalidRequest, message))
        }
        1..=limits::ANNOTATION_LEN_MAX => Ok(()),
        _ => Err(S3Error::new(Code::EntityTooLarge)
            .with("ProposedSize", length.to_string())
            .with("MaxSizeAllowed", limits::ANNOTATION_LEN_MAX.to_string())),
    }
}

fn info(annotation: wire::Annotation, content: &wire::PartRead) -> AnnotationInfo {
    let checksum = content.checksums.first().and_then(attributes::checksum);
    AnnotationInfo {
        name: annotation.name,
        etag: annotation.etag,
        last_modified: Timestamp::from_millis(annotation.modified_ms),
        size: content.length,
        checksum: checksum.map(ObjectChecksum::full),
    }
}

/// Returns the algorithm of the checksum that responses contain.
pub(crate) fn algorithm(content: &wire::PartRead) -> Algorithm {
    let checksum = content.checksums.first().and_then(attributes::checksum);
    checksum.map_or(Algorithm::Crc64Nvme, |checksum| checksum.algorithm())
}

#[cfg(test)]
mod tests;
