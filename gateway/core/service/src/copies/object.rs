//! Copies an object.
//!
//! Inside a domain, a copy is one command: source and copy refer to the same content, and the copy
//! keeps the ETag and the checksums of its source.
//!
//! ```text
//!                 to   no encryption    SSE-S3, SSE-KMS    SSE-C
//!   from
//!   no encryption      one command      bytes              bytes
//!   SSE-S3, SSE-KMS    -                one command        bytes
//!   SSE-C              -                bytes              bytes
//! ```
//!
//! Between two KMS keys, only the data key is encrypted again. A copy of an encrypted object is always encrypted. From
//! another domain, the bytes are read and written again, too, and so are the annotations.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::session::Entered;
use cairn_data::writer;
use cairn_keys::DataKey;
use cairn_objects::conditions::{ReadConditions, WriteConditions};
use cairn_objects::digest::{Algorithm, Checksum};
use cairn_objects::encoded_words;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::results::CopyOutput;
use cairn_objects::{
    BucketName, Code, CopySource, ObjectKey, ObjectLock, ObjectTags, S3Error, Timestamp, VersionId,
};
use cairn_policy::RequestedAcl;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::find_version::Which;

use super::source::{self, Failure, Source};
use super::{CopyFrom, OnTransfer};
use crate::access::{
    Directives, Encrypted, Existing, Facet, Intent, NewAcl, NewTags, WritePermit, Writing,
};
use crate::acls::NewObject;
use crate::crypto::{self, ObjectEncryption};
use crate::objects::{Version, inherited_md5, to_bytes, written_id};
use crate::{BucketAccess, Service, attributes, lifecycle, tuning};

/// An object to be copied.
#[derive(Clone, Copy, Debug)]
pub struct CopyObject<'a> {
    /// The object to copy from.
    pub from: CopyFrom<'a>,
    /// The key of the copy.
    pub key: &'a ObjectKey,
    /// Whether the object may be longer than a single upload, if no bytes have to be transferred.
    pub any_length: bool,
    /// The headers of the copy. `None` keeps those of the source.
    pub headers: Option<&'a ObjectHeaders>,
    /// The redirection of the copy. A copy never keeps that of its source.
    pub redirect: Option<&'a str>,
    /// The tags of the copy. `None` keeps those of the source.
    pub tags: Option<&'a ObjectTags>,
    /// Whether the copy also gets the annotations of its source.
    pub annotations: bool,
    /// What protects the copy, which never has the lock of its source.
    pub lock: ObjectLock,
    /// The storage class of the copy. `None` means the default of the bucket.
    pub storage_class: Option<&'a str>,
    /// The checksum algorithm of the copy. `None` keeps that of the source.
    pub checksum: Option<Algorithm>,
    /// The conditions under which the copy is written.
    pub conditions: &'a WriteConditions,
    /// The access control list of the copy, which never has that of its source. `None` gives access to
    /// the owner only.
    pub acl: Option<&'a RequestedAcl>,
    /// How the copy is encrypted. `None` leaves it to the bucket of the copy.
    pub encryption: Option<&'a RequestedEncryption>,
    /// The directives that the request names, for the conditions of policies.
    pub directives: Directives,
}

impl Service {
    /// Copies an object into the bucket of `access`.
    ///
    /// # Errors
    /// - For the source: `NoSuchBucket`, `AccessDenied`, `NoSuchKey`, `NoSuchVersion`, `PreconditionFailed`,
    ///   `InvalidArgument` for an invalid version id, `InvalidRequest` if it is too long or a delete marker, or for a
    ///   missing, wrong or surplus key of the client; `DataLost`.
    /// - For the copy: `AccessDenied`, `InvalidStorageClass`, `PreconditionFailed`, `NoSuchKey`, `SlowDown`, `InsufficientStorage`,
    ///   `ServiceUnavailable`, and the errors of its encryption.
    #[boxed]
    pub async fn copy_object(
        &self,
        access: &BucketAccess,
        copy: CopyObject<'_>,
        on_transfer: OnTransfer<'_>,
    ) -> Result<CopyOutput, S3Error> {
        for _ in 0..tuning::COPY_TRIES {
            let session = self.enter().await?;
            let source = self.find_source(access, copy.from, on_transfer).await?;
            let permit = self.permit_copy(access, &copy, &source).await?;
            let access = permit.access();
            self.fetch_replaced(access, copy.key, !copy.conditions.is_empty())
                .await?;
            self.check_new_lock(access, copy.lock).await?;
            let new = self.new_object(&permit, copy.acl).await?;
            let class = self.class_of_new(access, copy.storage_class).await?;
            if !copy.any_length || !source.shares_domain(access) {
                source::check_length(source.object.length)?;
            }
            let chosen = self
                .encryption_at(access, copy.key, copy.encryption)
                .await?;
            let is_encrypted = source.encryption.is_some();
            let chosen = chosen.or_else(|| is_encrypted.then_some(RequestedEncryption::S3));
            let by_reference = source.shares_domain(access) && can_share(&source, chosen.as_ref());
            Self::check_copied_annotations(access, &copy, &source, by_reference)?;
            let data_key = self.data_key_of_copy(&source, by_reference);
            let encryption = match &chosen {
                Some(chosen) => Some(self.encrypt_key(access, chosen, data_key).await?),
                None => None,
            };
            let make = NewCopy {
                conditions: attributes::conditions(copy.conditions),
                copy: &copy,
                new: &new,
                class: &class,
                original_ms: self.original_ms_of_copy(access, copy.key, &source).await?,
                encryption,
            };
            let copied = if by_reference {
                self.copy_by_reference(&permit, session, &make, &source)
                    .await
            } else {
                self.copy_bytes(&permit, session, &make, &source).await
            };
            match copied {
                Ok(output) => return Ok(output),
                Err(failure) => {
                    let again = self.check_retry(&source, failure).await;
                    again.map_err(|refused| {
                        attributes::refused_write(copy.key, copy.conditions, refused)
                    })?;
                }
            }
        }
        Err(source::changed_too_often())
    }

    /// Returns the time that a copy keeps from its source, or 0. Clients that order the history of a key by time would misread
    /// a version that is older than the delete marker below it.
    #[boxed]
    async fn original_ms_of_copy(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        source: &Source<'_>,
    ) -> Result<u64, S3Error> {
        if !access.keeps_source_times() {
            return Ok(0);
        }
        let time = attributes::modified(&source.object);
        let below = self
            .named_row(access, to_bytes(key), Version::Newest)
            .await?;
        let would_backdate = below.is_some_and(|row| attributes::modified(&row) > time);
        Ok(if would_backdate { 0 } else { time.millis() })
    }

    fn data_key_of_copy(&self, source: &Source<'_>, by_reference: bool) -> DataKey {
        match &source.encryption {
            Some(known) if by_reference => known.data_key(),
            _ => DataKey::generate(self.entropy.as_ref()),
        }
    }

    /// Makes a version the current object of its key again, with another encryption. The copy keeps the owner, the access
    /// control list and the storage class. The caller has decided on the read.
    ///
    /// # Errors
    /// As [`Service::copy_object`].
    #[boxed]
    pub(crate) async fn copy_encrypted(
        &self,
        permit: &WritePermit<'_>,
        version: &Bytes,
        chosen: &RequestedEncryption,
        conditions: &wire::Conditions,
    ) -> Result<(), S3Error> {
        let (access, key) = (permit.access(), permit.key());
        let session = self.enter().await?;
        let object = self
            .find_row(access, key, Some(Which::Version(version.clone())))
            .await?;
        let object = object.ok_or(Code::NoSuchVersion)?;
        let row = object.attributes.clone().unwrap_or_default();
        let new = NewObject {
            owner: object.owner.clone(),
            acl: row.acl.clone(),
        };
        let source = Source {
            access: access.clone(),
            version: Version::Id(VersionId::of_row(object.versioned, version)),
            object,
            chunks: Vec::new(),
            encryption: self
                .open_encryption(access, row.encryption.as_ref(), None)
                .await?,
            on_transfer: &|| {},
        };
        let copy = CopyObject {
            from: CopyFrom {
                object: &CopySource {
                    bucket: BucketName::parse(&access.bucket().name)?,
                    key: key.clone(),
                    version_id: None,
                },
                conditions: &ReadConditions::default(),
                expected_owner: None,
                customer_key: None,
            },
            key,
            any_length: true,
            headers: None,
            redirect: attributes::redirect(&row),
            tags: None,
            annotations: true,
            lock: ObjectLock::default(),
            storage_class: None,
            checksum: None,
            conditions: &WriteConditions::default(),
            acl: None,
            encryption: Some(chosen),
            directives: Directives::default(),
        };
        let by_reference = can_share(&source, Some(chosen));
        Self::check_copied_annotations(access, &copy, &source, by_reference)?;
        let data_key = self.data_key_of_copy(&source, by_reference);
        let make = NewCopy {
            conditions: Some(conditions.clone()),
            copy: &copy,
            new: &new,
            class: &row.storage_class,
            original_ms: 0,
            encryption: Some(self.encrypt_key(access, chosen, data_key).await?),
        };
        let copied = if by_reference {
            self.copy_by_reference(permit, session, &make, &source)
                .await
        } else {
            self.copy_bytes(permit, session, &make, &source).await
        };
        copied.map(drop).map_err(Failure::into_error)
    }

    /// Decides on a copy, and on reading what it keeps of its source besides the content.
    async fn permit_copy<'k>(
        &self,
        access: &BucketAccess,
        copy: &CopyObject<'k>,
        source: &Source<'_>,
    ) -> Result<WritePermit<'k>, S3Error> {
        let (from, row) = (&copy.from.object.key, source.object.attributes.as_ref());
        let kept_tags = row.filter(|row| copy.tags.is_none() && !row.tags.is_empty());
        let has_annotations = copy.annotations && source.object.annotations.is_some();
        let facets = [
            kept_tags.map(|_| Facet::Tags),
            has_annotations.then_some(Facet::Annotation),
        ];
        for facet in facets.into_iter().flatten() {
            let read = Intent::read(from, source.version, facet, Existing::Found(&source.object));
            self.record(&source.access, read).await?;
        }
        // The copy of an encrypted object is encrypted even if nobody asks for it.
        let inherits_encryption = !access.is_plain_s3()
            && source.encryption.is_some()
            && copy.encryption.is_none()
            && self.chosen_encryption(access.settings(), None)?.is_none();
        let writing = Writing {
            source: Some((&source.access.bucket().name, from.as_str())),
            directives: copy.directives,
            encryption: if inherits_encryption {
                Encrypted::S3
            } else {
                Encrypted::asked(copy.encryption)
            },
            storage_class: copy.storage_class,
            redirect: copy.redirect,
            tags: match (copy.tags, kept_tags) {
                (Some(tags), _) => NewTags::Asked(tags),
                (None, Some(_)) if access.is_plain_s3() => NewTags::Unnamed,
                (None, Some(row)) => NewTags::Kept(&row.tags),
                (None, None) => NewTags::Asked(&[]),
            },
            lock: copy.lock,
            acl: NewAcl::asked(copy.acl),
            has_annotations,
            ..Writing::new(copy.key).only_if(copy.conditions)
        };
        self.permit_write(access, copy.key, writing).await
    }

    async fn copy_by_reference(
        &self,
        permit: &WritePermit<'_>,
        session: Entered,
        make: &NewCopy<'_>,
        source: &Source<'_>,
    ) -> Result<CopyOutput, Failure> {
        let access = permit.access();
        self.check_not_lost(&session, source, 0..source.object.length)
            .await?;
        let row = source.attributes();
        let (session, checksums) = match make.copy.checksum {
            None => (session, row.checksums.clone()),
            Some(algorithm) => {
                let checksum = self.source_checksum(session, source, algorithm).await?;
                // The command names the version that was read, so it can be committed in any
                // session.
                let session = self.enter().await?;
                (session, attributes::with_shown(&row.checksums, &checksum))
            }
        };
        let mut copied = wire::Attributes {
            etag: match (&source.encryption, &make.encryption) {
                (Some(from), Some(to)) => {
                    crypto::copied_etag(from, to, &source.object.body, &row.etag)
                }
                _ => row.etag.clone(),
            },
            parts: row.parts,
            checksums,
            ..make.attributes(row)
        };
        let session = self.verify_copied_md5(session, source, &mut copied).await?;
        let command = wire::CopyObject {
            source_bucket: source.access.bucket().id,
            source_key: source.object.key.clone(),
            source_version: source.object.version.clone(),
            bucket: access.bucket().id,
            key: to_bytes(permit.key()),
            attributes: Some(copied.clone()),
            conditions: make.conditions.clone(),
            owner: make.new.owner.clone(),
            // The permission for annotations is checked only if there are any.
            annotations: make.copy.annotations && source.object.annotations.is_some(),
            ..Default::default()
        };
        let reply = session.propose(Command::CopyObject(command)).await?;
        Ok(make.output(access, source, copied, &reply))
    }

    /// Verifies the metadata `md5chksum` of a copy, unless its source has the same. Returns the session to continue in.
    async fn verify_copied_md5(
        &self,
        session: Entered,
        source: &Source<'_>,
        copied: &mut wire::Attributes,
    ) -> Result<Entered, Failure> {
        let claimed = inherited_md5::claimed(copied);
        if claimed.is_none() || claimed == inherited_md5::claimed(&source.attributes()) {
            return Ok(session);
        }
        let md5 = Box::pin(self.source_checksum(session, source, Algorithm::Md5)).await?;
        inherited_md5::verify(copied, md5.bytes());
        Ok(self.enter().await?)
    }

    /// Returns the checksum of the whole source. Its bytes are read only if the checksum is not
    /// stored.
    async fn source_checksum(
        &self,
        session: Entered,
        source: &Source<'_>,
        algorithm: Algorithm,
    ) -> Result<Checksum, Failure> {
        if let Some(stored) = attributes::of_whole(&source.attributes().checksums, algorithm) {
            return Ok(stored);
        }
        let length = source.object.length;
        let (_place, body) = self.read_source(source, &session, 0..length, algorithm)?;
        // The reader leaves its own copy of the session during a long read.
        drop(session);
        let verified = body.read_through(&self.path.hashing, |_| ()).await;
        let verified = verified.map_err(Failure::Transfer)?;
        Ok(verified.checksum().clone())
    }

    async fn copy_bytes(
        &self,
        permit: &WritePermit<'_>,
        session: Entered,
        make: &NewCopy<'_>,
        source: &Source<'_>,
    ) -> Result<CopyOutput, Failure> {
        let access = permit.access();
        let encryption = make.encryption.as_ref();
        let row = source.attributes();
        let shown = attributes::shown(&row).map(|shown| shown.checksum.algorithm());
        let algorithm = make.copy.checksum.or(shown).unwrap_or(Algorithm::Crc64Nvme);
        let mut planned = make.attributes(row);
        let session = self
            .verify_copied_md5(session, source, &mut planned)
            .await?;
        let length = source.object.length;
        let (_place, body) = self.read_source(source, &session, 0..length, algorithm)?;
        let form = crypto::stored_form(encryption, self.entropy.as_ref())?;
        let bucket = access.bucket();
        let stored = writer::write(&self.path, session, bucket, make.class, form, body).await;
        let stored = stored.map_err(|error| Failure::Transfer(error.into()))?;
        let (session, written, verified) = stored;
        let copied = wire::Attributes {
            etag: crypto::etag(encryption, &written.body, verified.etag()),
            checksums: attributes::of_one_piece(verified.checksum(), written.crc64nvme),
            ..planned
        };
        let command = wire::PutObject {
            bucket: access.bucket().id,
            key: to_bytes(permit.key()),
            attributes: Some(copied.clone()),
            digest: written.digest.clone(),
            content: Some(self.content(access, &session, written).await?),
            conditions: make.conditions.clone(),
            owner: make.new.owner.clone(),
            settings: None,
            ..Default::default()
        };
        let annotations = if make.copy.annotations && source.object.annotations.is_some() {
            // Boxed, because copies rarely take this path and would all reserve the memory for it.
            let rewritten = self.rewrite_annotations(access, make.class, encryption, source);
            Box::pin(rewritten).await
        } else {
            Ok(Vec::new())
        };
        let annotations = annotations.map_err(Failure::Transfer)?;
        let reply = session.propose(Command::PutObject(command)).await?;
        self.attach_annotations(access, make.copy.key, &reply.version, annotations)
            .await?;
        Ok(make.output(access, source, copied, &reply))
    }
}

/// Returns whether a copy with this encryption can refer to the body of its source.
fn can_share(source: &Source<'_>, chosen: Option<&RequestedEncryption>) -> bool {
    match (&source.encryption, chosen) {
        (None, None) => true,
        (Some(from), Some(to)) => {
            from.row.mode() != EncryptionMode::Customer
                && !matches!(to, RequestedEncryption::Customer(_))
        }
        _ => false,
    }
}

/// Returns the ID that the answer to a copy has in a bucket whose versioning is suspended. The answers to other writes
/// have none there, also on AWS.
fn null_in_suspended(bucket: &wire::Bucket) -> Option<VersionId> {
    let is_suspended = bucket.versioning() == wire::Versioning::Suspended;
    is_suspended.then_some(VersionId::Null)
}

/// A copy that is about to be made.
struct NewCopy<'a> {
    conditions: Option<wire::Conditions>,
    copy: &'a CopyObject<'a>,
    new: &'a NewObject,
    /// The storage class in the form of rows.
    class: &'a str,
    /// The time that clients see instead of that of the commit, or 0.
    original_ms: u64,
    encryption: Option<ObjectEncryption>,
}

impl NewCopy<'_> {
    /// Returns the attributes of the copy that do not depend on its bytes.
    fn attributes(&self, source: wire::Attributes) -> wire::Attributes {
        let copy = self.copy;
        let headers = copy.headers.cloned().map(attributes::from_headers);
        let (mut headers, user_metadata) = match headers {
            Some(mut replaced) => {
                keep_repeated_values(&mut replaced.user_metadata, &source.user_metadata);
                (replaced.headers, replaced.user_metadata)
            }
            None => (source.headers, source.user_metadata),
        };
        attributes::set_redirect(&mut headers, copy.redirect);
        wire::Attributes {
            headers,
            user_metadata,
            tags: copy
                .tags
                .map_or(source.tags, |tags| attributes::tag_rows(tags)),
            lock: attributes::lock_row(copy.lock),
            storage_class: self.class.to_owned(),
            acl: self.new.acl.clone(),
            encryption: self.encryption.as_ref().map(|known| known.row.clone()),
            original_ms: self.original_ms,
            // An import must treat the copy as a client's version, like one from a backup.
            recovered: self.original_ms != 0,
            ..Default::default()
        }
    }

    fn output(
        &self,
        access: &BucketAccess,
        source: &Source<'_>,
        copied: wire::Attributes,
        reply: &wire::Reply,
    ) -> CopyOutput {
        let (key, length) = (self.copy.key.as_str(), source.object.length);
        let written = Timestamp::from_millis(reply.modified_ms);
        CopyOutput {
            expiry: lifecycle::expiry(access, key, &copied, length, written),
            source_version_id: source.version_id(),
            version_id: written_id(reply).or_else(|| null_in_suspended(access.bucket())),
            checksum: attributes::shown(&copied),
            etag: copied.etag,
            last_modified: written,
            encryption: self.encryption.as_ref().map(|known| known.shown.clone()),
        }
    }
}

/// Clients change one entry of the metadata by sending all others back as a response has shown them. These entries keep their
/// stored values, because a value that looks like an encoded-word would otherwise be decoded a second time.
fn keep_repeated_values(sent: &mut [wire::Header], source: &[wire::Header]) {
    for entry in sent {
        if let Some(stored) = source.iter().find(|stored| stored.name == entry.name)
            && encoded_words::for_response(&stored.value) == entry.value
        {
            entry.value.clone_from(&stored.value);
        }
    }
}
