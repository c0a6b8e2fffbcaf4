//! Writes an object.

use cairn_boxed::boxed;
use cairn_data::session::Entered;
use cairn_data::writer::{self, Source, Written};
use cairn_data::{WriteError, manifest};
use cairn_objects::conditions::WriteConditions;
use cairn_objects::digest::{ObjectChecksum, Verified};
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::lifecycle::Expiry;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::results::PutOutput;
use cairn_objects::{ObjectKey, S3Error, Timestamp, VersionId};
use cairn_policy::RequestedAcl;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::find::{to_bytes, written_id};
use super::inherited_md5;
use crate::access::{Requested, WritePermit, Writing};
use crate::acls::NewObject;
use crate::crypto::{self, ObjectEncryption};
use crate::{BucketAccess, Service, attributes, lifecycle};

/// Input of [`Service::put_object`], without the body.
#[derive(Clone, Debug)]
pub struct PutObject<'a> {
    /// The key.
    pub key: &'a ObjectKey,
    /// The headers to store with the object.
    pub headers: ObjectHeaders,
    /// The conditions under which the object is written.
    pub conditions: WriteConditions,
    /// The access control list. `None` gives access to the owner only.
    pub acl: Option<RequestedAcl>,
    /// How the object is encrypted. `None` leaves it to the bucket.
    pub encryption: Option<RequestedEncryption>,
    /// Whether the object comes from a browser form. Notifications tell this.
    pub is_form: bool,
}

impl PutObject<'_> {
    /// Describes the write for a decision.
    #[must_use]
    pub fn writing(&self) -> Writing<'_> {
        let (acl, encryption) = (self.acl.as_ref(), self.encryption.as_ref());
        Writing::asked(self.key, &self.headers, acl, encryption).only_if(&self.conditions)
    }
}

/// Returns the attributes for the row of a new object.
pub(crate) fn row_attributes(
    output: &PutOutput,
    headers: ObjectHeaders,
    crc64nvme: u64,
) -> wire::Attributes {
    wire::Attributes {
        etag: output.etag.clone(),
        checksums: attributes::of_one_piece(&output.checksum.checksum, crc64nvme),
        ..attributes::from_headers(headers)
    }
}

/// An object with stored bytes but without a row.
#[derive(Debug)]
pub(crate) struct StoredObject<'a> {
    /// What the client has asked for.
    pub(crate) requested: Requested<'a>,
    /// Whether the object comes from a browser form.
    pub(crate) is_form: bool,
    /// The owner and the list that were decided from it.
    pub(crate) decided: NewObject,
    /// The attributes for the row. Their digests have been verified against the bytes.
    pub(crate) attributes: wire::Attributes,
    /// The stored bytes.
    pub(crate) written: Written,
}

/// What is known about an object after its commit.
#[derive(Debug)]
pub(crate) struct Committed {
    /// The id of the version, in a bucket that keeps versions.
    pub(crate) version_id: Option<VersionId>,
    /// When the object will expire.
    pub(crate) expiry: Option<Box<Expiry>>,
}

impl Service {
    /// Stores a body and makes it the object of its key. `access` may come from
    /// [`Service::open_for_write`]. A write that is not allowed is refused before the body is read.
    ///
    /// # Errors
    /// The errors of the body, the access control list, the storage class and the encryption; `AccessDenied`, `NoSuchBucket`,
    /// `PreconditionFailed`, `NoSuchKey` if a condition requires an object; `SlowDown`, `InsufficientStorage`,
    /// `ServiceUnavailable`.
    pub async fn put_object<S: Source<Proof = Verified>>(
        &self,
        access: &BucketAccess,
        put: PutObject<'_>,
        body: S,
    ) -> Result<PutOutput, S3Error> {
        let permit = self.permit_write(access, put.key, put.writing()).await?;
        match self.publish(&permit, put, body).await {
            Err(refused) => Err(self.refused(permit.access(), refused).await),
            done => done,
        }
    }

    async fn publish<S: Source<Proof = Verified>>(
        &self,
        permit: &WritePermit<'_>,
        put: PutObject<'_>,
        body: S,
    ) -> Result<PutOutput, S3Error> {
        let access = permit.access();
        let PutObject {
            key,
            mut headers,
            conditions,
            acl,
            encryption: requested,
            is_form,
        } = put;
        if headers.imported.is_none() {
            self.fetch_replaced(access, key, !conditions.is_empty())
                .await?;
        }
        self.check_new_lock(access, headers.lock).await?;
        let decided = self.new_object(permit, acl.as_ref()).await?;
        let named_class = headers.storage_class.take();
        let class = self.class_of_new(access, named_class.as_deref()).await?;
        self.check_quotas(access, key.as_str().as_bytes(), body.length())
            .await?;
        let encryption = self.new_encryption(access, key, requested.as_ref()).await?;
        let _place = self.reserve_upload(access.user().domain, body.length())?;
        let session = self.enter().await?;
        let stored = self.store(access, session, &class, encryption.as_deref(), body);
        let (session, written, verified) = stored.await?;
        headers.storage_class = Some(class);
        let output = PutOutput {
            etag: crypto::etag(encryption.as_deref(), &written.body, verified.etag()),
            checksum: ObjectChecksum::full(verified.checksum().clone()),
            version_id: None,
            expiry: None,
            encryption: encryption.as_ref().map(|known| known.shown.clone()),
        };
        let mut object = StoredObject {
            requested: Requested {
                conditions: &conditions,
                acl: acl.as_ref(),
                class: named_class.as_deref(),
                encryption: requested.as_ref(),
            },
            is_form,
            decided,
            attributes: wire::Attributes {
                encryption: encryption.map(|known| known.row),
                ..row_attributes(&output, headers, written.crc64nvme)
            },
            written,
        };
        if let Some(md5) = verified.md5() {
            inherited_md5::verify(&mut object.attributes, &md5);
        }
        match self.commit(permit, &session, object).await {
            Ok(committed) => Ok(PutOutput {
                version_id: committed.version_id,
                expiry: committed.expiry,
                ..output
            }),
            Err(failed) => {
                let refused = S3Error::from(failed);
                Err(attributes::refused_write(key, &conditions, refused))
            }
        }
    }

    /// Stores a body for an object of a storage class and verifies its digests. Returns the session in which the body
    /// must be committed.
    ///
    /// # Errors
    /// The errors of the body; `SlowDown`, `InsufficientStorage`, `ServiceUnavailable`.
    pub(crate) async fn store<S: Source<Proof = Verified>>(
        &self,
        access: &BucketAccess,
        session: Entered,
        class: &str,
        encryption: Option<&ObjectEncryption>,
        body: S,
    ) -> Result<(Entered, Written, Verified), S3Error> {
        let form = crypto::stored_form(encryption, self.entropy.as_ref())?;
        let (session, written, verified) =
            writer::write(&self.path, session, access.bucket(), class, form, body).await?;
        #[cfg(debug_assertions)]
        let session = self.simulate_commit_in_another_session(session).await?;
        self.traffic.received.add_object(access, written.length);
        Ok((session, written, verified))
    }

    /// Returns the content of a command that commits stored bytes. A long manifest is staged in the
    /// metadata first.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    pub(crate) async fn content(
        &self,
        access: &BucketAccess,
        session: &Entered,
        written: Written,
    ) -> Result<wire::Content, S3Error> {
        Ok(self.stage(access, session, written).await?)
    }

    /// As [`Service::content`], with the error of the commit.
    pub(crate) async fn stage(
        &self,
        access: &BucketAccess,
        session: &Entered,
        written: Written,
    ) -> Result<wire::Content, WriteError> {
        let view = self.path.views.get().await?;
        let stamp = session.stamp(view.group);
        let bucket = access.bucket().id;
        Ok(manifest::content(session, stamp, bucket, written).await?)
    }

    /// Writes the row of an object after its bytes.
    #[boxed]
    pub(crate) async fn commit(
        &self,
        permit: &WritePermit<'_>,
        session: &Entered,
        object: StoredObject<'_>,
    ) -> Result<Committed, WriteError> {
        let (access, key) = (permit.access(), permit.key());
        let conditions = attributes::conditions(object.requested.conditions);
        #[cfg(debug_assertions)]
        let conditions = self
            .simulate_late_commit(access, key, conditions)
            .await
            .map_err(WriteError::Body)?;
        let (length, digest) = (object.written.length, object.written.digest.clone());
        let attributes = wire::Attributes {
            acl: object.decided.acl,
            ..object.attributes
        };
        let mut conditions = conditions;
        access.prepare_imported_commit(&attributes, &mut conditions);
        let expires = !access.settings().rules.actions.is_empty();
        let judged = expires.then(|| attributes.clone());
        let command = wire::PutObject {
            bucket: access.bucket().id,
            key: to_bytes(key),
            if_unencrypted: attributes.encryption.is_none(),
            attributes: Some(attributes),
            content: Some(self.stage(access, session, object.written).await?),
            conditions,
            owner: object.decided.owner,
            settings: None,
            form: object.is_form,
            digest,
            ..Default::default()
        };
        let command = Command::PutObject(command);
        let reply = self.propose_put(permit, session, object.requested, command);
        let (reply, renewed) = reply.await?;
        let access = renewed.as_ref().unwrap_or(access);
        let (key, written) = (key.as_str(), Timestamp::from_millis(reply.modified_ms));
        Ok(Committed {
            version_id: written_id(&reply),
            expiry: judged.and_then(|row| lifecycle::expiry(access, key, &row, length, written)),
        })
    }
}
