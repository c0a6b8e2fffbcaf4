//! Writes a version of a backup as an imported version, with its time, ETag, checksums, parts and encryption.
//!
//! The owner and the access control list are not copied, because those rights may have been revoked since the backup.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::archived::{ArchivedBody, ArchivedStore, malformed};
use cairn_data::writer;
use cairn_model::{DomainId, limits};
use cairn_objects::conditions::WriteConditions;
use cairn_objects::digest::{Algorithm, MultipartChecksum};
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::object_headers::{Imported, ObjectHeaders};
use cairn_objects::parts::CompletedPart;
use cairn_objects::{AnnotationName, ObjectKey, ObjectLock, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;

use super::body::{CopyBody, CopyReader};
use crate::access::StoreAccess;
use crate::acls::ObjectRequest;
use crate::crypto::{self, RecoveredKey};
use crate::objects::{to_bytes, to_row_version};
use crate::uploads::{CompleteUpload, CreateUpload};
use crate::{Service, annotations, attributes};

/// A version in a backup.
#[derive(Debug)]
pub struct ArchivedVersion<'a> {
    store: &'a Arc<dyn ArchivedStore>,
    bucket: &'a wire::Bucket,
    key: &'a ObjectKey,
    /// The row in the backup.
    pub object: wire::Object,
    row: wire::Attributes,
    encryption: Option<RecoveredKey>,
    /// The encryption that the copy gets instead.
    pub stronger: Option<RequestedEncryption>,
    written: Timestamp,
}

/// Returns the row of a listed version in a backup.
///
/// # Errors
/// Those of the backup.
#[boxed]
pub async fn find_archived(
    store: &Arc<dyn ArchivedStore>,
    bucket: &wire::Bucket,
    listed: &wire::ListedVersion,
) -> Result<wire::Object, S3Error> {
    let id = VersionId::of_row(listed.versioned, &listed.version);
    let query = wire::FindVersion {
        bucket: bucket.name.clone(),
        key: listed.key.clone(),
        which: Some(Which::Version(to_row_version(id))),
        ..Default::default()
    };
    let found = store.find_version(query).await?;
    Ok(*found.object.ok_or_else(malformed)?)
}

impl Service {
    /// Returns whether the object `now` has the content, the metadata and the protection of `then`, a version in a backup.
    #[must_use]
    pub fn is_recovered(
        &self,
        access: &StoreAccess,
        then: &wire::Object,
        now: &wire::Object,
    ) -> bool {
        let (Some(old), Some(new)) = (&then.attributes, &now.attributes) else {
            return false;
        };
        let metadata = |object: &wire::Object, row: &wire::Attributes| {
            let row = attributes::from_headers(attributes::to_headers(row));
            let annotations = object
                .annotations
                .as_ref()
                .map(|all| (all.count, all.length));
            (row.headers, row.user_metadata, row.tags, annotations)
        };
        let (needed, lock) = (self.remaining_lock(access, old), attributes::lock(new));
        (then.length, &old.etag) == (now.length, &new.etag)
            && metadata(then, old) == metadata(now, new)
            && (old.encryption.is_none() || new.encryption.is_some())
            && (!needed.legal_hold || lock.legal_hold)
            && needed.retention.map(|one| one.until) <= lock.retention.map(|one| one.until)
    }

    /// Finds a listed version in a backup, and decrypts its data key with today's KMS keys. Its copy gets the listed time.
    ///
    /// # Errors
    /// Those of the backup and of the KMS key, and `InvalidRequest` for SSE-C.
    pub async fn open_archived<'a>(
        &self,
        store: &'a Arc<dyn ArchivedStore>,
        bucket: &'a wire::Bucket,
        key: &'a ObjectKey,
        listed: &wire::ListedVersion,
    ) -> Result<ArchivedVersion<'a>, S3Error> {
        let object = find_archived(store, bucket, listed).await?;
        let row = object.attributes.clone().unwrap_or_default();
        let encryption = match &row.encryption {
            Some(row) => Some(self.recover_key(bucket, row).await?),
            None => None,
        };
        Ok(ArchivedVersion {
            store,
            bucket,
            key,
            object,
            row,
            encryption,
            stronger: None,
            written: Timestamp::from_millis(listed.modified_ms),
        })
    }

    /// Makes a version of a backup the newest version of its key, and returns its new ID. [`Service::recover_annotations`]
    /// must follow. `awaits_newer` is as in [`Imported`].
    ///
    /// # Errors
    /// Those of the backup and of an upload.
    #[boxed]
    pub async fn recover_version(
        &self,
        access: &StoreAccess,
        source: &ArchivedVersion<'_>,
        conditions: &WriteConditions,
        awaits_newer: bool,
    ) -> Result<VersionId, S3Error> {
        let headers = ObjectHeaders {
            imported: Some(Imported {
                written: source.written,
                awaits_newer,
                skips_default_retention: access.bucket().object_lock,
                is_recovered: true,
            }),
            // A locked version cannot be annotated.
            lock: match source.object.annotations {
                Some(_) => ObjectLock::default(),
                None => self.remaining_lock(access, &source.row),
            },
            ..attributes::to_headers(&source.row)
        };
        self.check_quotas(access, source.key.as_str().as_bytes(), source.object.length)
            .await?;
        let reply = match source.object.place {
            Some(wire::object::Place::PartPages(_)) => {
                self.recover_parts(access, source, headers, conditions)
                    .await?
            }
            _ => {
                self.recover_whole(access, source, headers, conditions)
                    .await?
            }
        };
        Ok(VersionId::of_row(reply.versioned, &reply.version))
    }

    /// Gives a recovered version its annotations and then its lock, if it had annotations. The call can be repeated.
    ///
    /// # Errors
    /// Those of the backup and of [`Service::put_annotation`].
    #[boxed]
    pub async fn recover_annotations(
        &self,
        access: &StoreAccess,
        source: &ArchivedVersion<'_>,
        id: VersionId,
    ) -> Result<(), S3Error> {
        if source.object.annotations.is_none() {
            return Ok(());
        }
        let which = Which::Version(to_row_version(id));
        let row = self.find_row(access, source.key, Some(which)).await?;
        let row = row.and_then(|object| object.attributes);
        // Without versioning, a client's object may have the same ID by now.
        let Some(row) = row.filter(|row| row.etag == source.row.etag) else {
            return Ok(());
        };
        let id = id.to_string();
        let object = ObjectRequest {
            key: source.key,
            version_id: Some(&id),
        };
        if attributes::lock(&row) == ObjectLock::default() {
            self.copy_archived_annotations(access, source, object)
                .await?;
        }
        let lock = self.remaining_lock(access, &source.row);
        if lock.retention.is_some() {
            self.put_retention(access, object, lock.retention, false)
                .await?;
        }
        if lock.legal_hold {
            self.put_legal_hold(access, object, true).await?;
        }
        Ok(())
    }

    async fn copy_archived_annotations(
        &self,
        access: &StoreAccess,
        source: &ArchivedVersion<'_>,
        object: ObjectRequest<'_>,
    ) -> Result<(), S3Error> {
        let named = |name: String| wire::GetAnnotations {
            bucket: source.bucket.id,
            key: to_bytes(source.key),
            version: source.object.version.clone(),
            name,
            limit: limits::ANNOTATIONS_MAX,
            ..Default::default()
        };
        for listed in source
            .store
            .annotations(named(String::new()))
            .await?
            .annotations
        {
            let name = AnnotationName::parse(&listed.name)?;
            let mut found = source.store.annotations(named(listed.name)).await?;
            let content = found
                .annotations
                .pop()
                .and_then(|one| one.content)
                .ok_or_else(malformed)?;
            let body = self.archived_body(source, annotations::algorithm(&content), content)?;
            self.put_annotation(access, object, None, &name, body)
                .await?;
        }
        Ok(())
    }

    fn remaining_lock(&self, access: &StoreAccess, row: &wire::Attributes) -> ObjectLock {
        if !access.bucket().object_lock {
            return ObjectLock::default();
        }
        let mut lock = attributes::lock(row);
        lock.retention
            .take_if(|one| one.until.millis() <= self.clock.wall());
        lock
    }

    fn archived_body(
        &self,
        source: &ArchivedVersion<'_>,
        algorithm: Algorithm,
        body: wire::PartRead,
    ) -> Result<CopyBody, S3Error> {
        let (length, domain) = (body.length, DomainId(source.bucket.domain));
        let key = source.encryption.as_ref().map(|known| &known.data_key);
        let reader = CopyReader::Archived(Box::new(ArchivedBody::new(
            source.store,
            domain,
            body,
            key,
        )?));
        Ok(CopyBody::new(
            reader,
            length,
            algorithm,
            self.etags,
            &self.path.hashing,
        ))
    }

    async fn recover_whole(
        &self,
        access: &StoreAccess,
        source: &ArchivedVersion<'_>,
        headers: ObjectHeaders,
        conditions: &WriteConditions,
    ) -> Result<wire::Reply, S3Error> {
        let class = self
            .class_of_new(access, headers.storage_class.as_deref())
            .await?;
        let (encryption, form) = match &source.encryption {
            // An ETag of SSE-KMS depends on the data key and the ID of the body, so both stay. The same plaintext
            // gives the same ciphertext again.
            Some(known) => {
                let requested = source.stronger.as_ref().unwrap_or(&known.requested);
                let new = self
                    .encrypt_key(access, requested, known.data_key.clone())
                    .await?;
                let form = match source.object.body.as_ref().try_into() {
                    Ok(body) => crypto::form_of_body(&new, body)?,
                    Err(_) => crypto::stored_form(Some(&new), self.entropy.as_ref())?,
                };
                (Some(new.row), form)
            }
            None => {
                let new = self
                    .new_encryption(access, source.key, source.stronger.as_ref())
                    .await?;
                let form = crypto::stored_form(new.as_deref(), self.entropy.as_ref())?;
                (new.map(|new| new.row), form)
            }
        };
        let encryption = encryption.map(|row| wire::Encryption {
            md5_etag: row.mode() == wire::EncryptionMode::Kms
                && !crypto::hides_md5(source.row.encryption.as_ref()),
            ..row
        });
        let body = source
            .store
            .bodies(&source.object)
            .await?
            .pop()
            .ok_or_else(malformed)?;
        let body = self.archived_body(source, Algorithm::Crc64Nvme, body)?;
        let session = self.enter().await?;
        let (session, written, _) =
            writer::write(&self.path, session, access.bucket(), &class, form, body).await?;
        let mut command = wire::PutObject {
            bucket: access.bucket().id,
            key: to_bytes(source.key),
            attributes: Some(wire::Attributes {
                etag: source.row.etag.clone(),
                checksums: source.row.checksums.clone(),
                parts: source.row.parts,
                storage_class: class,
                encryption,
                ..attributes::from_headers(headers)
            }),
            digest: written.digest.clone(),
            content: Some(self.content(access, &session, written).await?),
            conditions: attributes::conditions(conditions),
            ..Default::default()
        };
        access.guard_versions(command.conditions.get_or_insert_default());
        Ok(session.propose(Command::PutObject(command)).await?)
    }

    /// A failure leaves the upload behind, so that the next attempt can use its parts.
    async fn recover_parts(
        &self,
        access: &StoreAccess,
        source: &ArchivedVersion<'_>,
        headers: ObjectHeaders,
        conditions: &WriteConditions,
    ) -> Result<wire::Reply, S3Error> {
        let (key, shown) = (source.key, attributes::shown(&source.row));
        // A copy can have a checksum that no upload can have.
        let rule = shown.and_then(|shown| {
            MultipartChecksum::new(Some(shown.checksum.algorithm()), Some(shown.kind)).ok()
        });
        let checksum = rule.unwrap_or(MultipartChecksum::new(None, None)?);
        let own = source.encryption.as_ref().map(|known| &known.requested);
        let encryption = source.stronger.as_ref().or(own).cloned();
        let create = CreateUpload {
            key,
            headers,
            checksum,
            acl: None,
            encryption,
        };
        let upload = self.begin_imported_upload(access, create, true).await?;
        let mut parts = Vec::new();
        for (number, part) in (1..).zip(source.store.bodies(&source.object).await?) {
            let etag = if upload
                .parts
                .get(&number)
                .is_some_and(|stored| stored.etag == part.etag)
            {
                part.etag
            } else {
                let found = self.find_upload(access, key, &upload.id).await?;
                let body = self.archived_body(source, checksum.algorithm(), part)?;
                self.upload_part(access, found, number, None, body)
                    .await?
                    .etag
            };
            parts.push(CompletedPart {
                number,
                etag,
                checksum: None,
            });
        }
        let complete = CompleteUpload {
            key,
            upload_id: &upload.id,
            parts: &parts,
            conditions,
            checksum: None,
            checksum_type: None,
            size: Some(source.object.length),
            customer_key: None,
        };
        let mut command = self.completion(access, &complete).await?;
        access.guard_versions(command.conditions.get_or_insert_default());
        if let Some(row) = &mut command.attributes {
            row.etag.clone_from(&source.row.etag);
            row.checksums.clone_from(&source.row.checksums);
        }
        let session = self.enter().await?;
        Ok(session.propose(Command::CompleteUpload(command)).await?)
    }
}
