//! Copies the annotations of an object.
//!
//! If source and copy refer to the same content, the command that copies the object also shares its annotations.
//! Otherwise their bytes have to be written again, too. They are committed one by one when the copy exists, so the copy
//! has only some of them for a moment.

use bytes::Bytes;
use cairn_data::metadata::CommitError;
use cairn_data::reader::Reader;
use cairn_data::session::Entered;
use cairn_data::writer;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::{Code, ObjectKey, ObjectLock, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;

use super::CopyObject;
use super::body::CopyBody;
use super::source::{Source, changed_too_often};
use crate::annotations::{NO_CUSTOMER_KEYS, algorithm};
use crate::change_version::propose;
use crate::crypto::{self, ObjectEncryption};
use crate::objects::to_bytes;
use crate::uploads::as_object;
use crate::{BucketAccess, Service, attributes};

/// An annotation that is stored again, for a copy that does not have it yet.
pub(super) struct Rewritten {
    /// The session in which it must be committed.
    session: Entered,
    /// The command, without the copy.
    put: wire::PutAnnotation,
}

impl Service {
    /// Checks that a copy can keep the annotations of its source, if there are any.
    ///
    /// # Errors
    /// `InvalidRequest` for a copy with SSE-C; `NotImplemented` for a copy that
    /// is locked at once and whose bytes are written again, because it could not get annotations.
    pub(super) fn check_copied_annotations(
        access: &BucketAccess,
        copy: &CopyObject<'_>,
        source: &Source<'_>,
        by_reference: bool,
    ) -> Result<(), S3Error> {
        if !copy.annotations || source.object.annotations.is_none() {
            return Ok(());
        }
        if matches!(copy.encryption, Some(RequestedEncryption::Customer(_))) {
            return Err(S3Error::because(Code::InvalidRequest, NO_CUSTOMER_KEYS));
        }
        let is_locked =
            copy.lock != ObjectLock::default() || access.bucket().default_retention.is_some();
        if is_locked && !by_reference {
            Err(S3Error::not_implemented(
                "Copying annotations to a locked object that is encrypted in another way or belongs to another account",
            ))
        } else {
            Ok(())
        }
    }

    /// Stores the annotations of a source again, for a copy of this storage class and with this encryption. The copy must
    /// not exist yet, because it may replace its source.
    ///
    /// # Errors
    /// `ServiceUnavailable` if the source was deleted since, and the errors of a write.
    pub(super) async fn rewrite_annotations(
        &self,
        access: &BucketAccess,
        class: &str,
        encryption: Option<&ObjectEncryption>,
        source: &Source<'_>,
    ) -> Result<Vec<Rewritten>, S3Error> {
        let mut all = Vec::new();
        let mut after = String::new();
        loop {
            // What the rows refer to is kept until this session ends.
            let session = self.enter().await?;
            let next = wire::GetAnnotations {
                after,
                limit: 1,
                ..Default::default()
            };
            let Some(next) = self.source_annotation(source, next).await? else {
                return Ok(all);
            };
            let named = wire::GetAnnotations {
                name: next.name.clone(),
                ..Default::default()
            };
            after = next.name;
            // It may have been deleted since.
            let Some(annotation) = self.source_annotation(source, named).await? else {
                continue;
            };
            let content = annotation.content.unwrap_or_default();
            let (session, body) = self.source_text(session, source, content);
            let form = crypto::stored_form(encryption, self.entropy.as_ref())?;
            let bucket = access.bucket();
            let (session, written, verified) =
                writer::write(&self.path, session, bucket, class, form, body).await?;
            let put = wire::PutAnnotation {
                name: annotation.name,
                etag: crypto::etag(encryption, &written.body, verified.etag()),
                checksums: attributes::of_one_piece(verified.checksum(), written.crc64nvme),
                digest: written.digest.clone(),
                content: Some(self.content(access, &session, written).await?),
                ..Default::default()
            };
            all.push(Rewritten { session, put });
        }
    }

    /// Gives a copy its annotations. `version` is its row version.
    ///
    /// # Errors
    /// `QuotaExceeded`, `InsufficientStorage`, `ServiceUnavailable`.
    pub(super) async fn attach_annotations(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        version: &Bytes,
        rewritten: Vec<Rewritten>,
    ) -> Result<(), S3Error> {
        for Rewritten { session, put } in rewritten {
            let put = wire::PutAnnotation {
                bucket: access.bucket().id,
                key: to_bytes(key),
                version: version.clone(),
                ..put
            };
            match propose(&session, Command::PutAnnotation(put)).await {
                Ok(()) => {}
                // The copy was replaced or deleted.
                Err(CommitError::Refused {
                    refusal: Refusal::RowChanged | Refusal::NoSuchKey,
                    ..
                }) => return Ok(()),
                Err(refused) => return Err(refused.into()),
            }
        }
        Ok(())
    }

    async fn source_annotation(
        &self,
        source: &Source<'_>,
        asked: wire::GetAnnotations,
    ) -> Result<Option<wire::Annotation>, S3Error> {
        let answer = self.query_annotations(&source.access, &source.object, asked);
        let mut answer = answer.await?;
        if answer.missing {
            Err(changed_too_often())
        } else {
            Ok(answer.annotations.pop())
        }
    }

    /// Returns the text of an annotation as a body. The reader leaves its own copy of the session during a long read.
    fn source_text(
        &self,
        session: Entered,
        source: &Source<'_>,
        content: wire::PartRead,
    ) -> (Entered, CopyBody) {
        let (length, algorithm) = (content.length, algorithm(&content));
        let (domain, object) = (source.access.domain(), as_object(content));
        let data_key = source.encryption.as_ref().map(|known| known.data_key());
        let reader = Reader::new(&self.path, session.clone(), domain, &object, 0..length);
        let reader = reader.with_key(data_key);
        let hashing = &self.path.hashing;
        let body = CopyBody::new(reader, length, algorithm, self.etags, hashing);
        (session, body)
    }
}
