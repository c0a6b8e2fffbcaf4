//! Reads an object, or only its description.

use std::sync::LazyLock;

use cairn_boxed::boxed;
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::layout;
use cairn_data::read_body::ReadBody;
use cairn_data::readability::{Readability, ReadabilityCheck};
use cairn_data::reader::Reader;
use cairn_objects::conditions::{self, IfRange, ReadConditions, ReadOutcome};
use cairn_objects::encryption::CustomerKey;
use cairn_objects::lifecycle::Expiry;
use cairn_objects::range::{ByteRange, Span};
use cairn_objects::results::ObjectInfo;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_wire::metadata as wire;

use super::find::{Found, Version, shown_id};
use crate::{BucketAccess, Service, attributes, lifecycle};

/// Input of [`Service::get_object`] and [`Service::head_object`], without the key.
#[derive(Clone, Debug, Default)]
pub struct ReadObject {
    /// The part to read instead of the whole object, 1 to 10,000. It is never combined with a
    /// range.
    pub part_number: Option<u32>,
    /// The bytes to read. `None` means all.
    pub range: Option<ByteRange>,
    /// The object to which the range applies. If the object has changed, all bytes are read.
    pub if_range: Option<IfRange>,
    /// The conditions under which the object is read.
    pub conditions: ReadConditions,
    /// The key of the client, for an object with SSE-C.
    pub customer_key: Option<CustomerKey>,
    /// Whether the client asks for the salt of the digest, which needs the key of an encrypted object.
    pub wants_salt: bool,
}

impl Service {
    /// Reads an object that was found with [`FoundFor::Bytes`](super::FoundFor::Bytes). Returns no
    /// body if the client already has the object.
    ///
    /// # Errors
    /// `NoSuchKey`, `NoSuchVersion`, `MethodNotAllowed` for a delete marker, `PreconditionFailed`,
    /// `InvalidRange`, `InvalidPartNumber`, `DataLost`, `ServiceUnavailable`; `InvalidRequest` for a missing, wrong or
    /// surplus key of the client, and the errors of KMS keys.
    #[boxed]
    pub async fn get_object(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        found: Found,
        read: ReadObject,
    ) -> Result<(ObjectInfo, Option<ReadBody>), S3Error> {
        found.check_here()?;
        let object = self.present(access, key, found.version, found.object);
        let object = object.await?;
        let customer_key = read.customer_key.clone();
        let mut info = self.describe(access, key, &object, read).await?;
        if found.version == Version::Newest {
            info.expiry = expiry_of(access, key, &object);
        }
        #[cfg(debug_assertions)]
        self.simulate_slow_read().await;
        let session = match found.session {
            Some(session) => session,
            None => self.enter().await?,
        };
        if info.not_modified {
            return Ok((info, None));
        }
        let row = object.attributes.as_ref();
        let encryption = row.and_then(|row| row.encryption.as_ref());
        let opened = self.open_encryption(access, encryption, customer_key.as_ref());
        let data_key = opened.await?.map(|opened| opened.data_key());
        let range = info.span.map_or(0..info.size, Span::positions);
        let length = range.end - range.start;
        let rows = found.chunks.iter().filter_map(ChunkRow::read).collect();
        let reader = Reader::new(&self.path, session, access.domain(), &object, range);
        let reader = reader.with_key(data_key).knowing(rows);
        let reader = reader.in_bucket(access.bucket());
        let body = ReadBody::open(&self.path, reader, length).await?;
        self.traffic.sent.add_object(access, length);
        Ok((info, Some(body)))
    }

    /// Describes an object that was found.
    ///
    /// # Errors
    /// As [`Service::get_object`].
    #[boxed]
    pub async fn head_object(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        found: Found,
        read: ReadObject,
    ) -> Result<ObjectInfo, S3Error> {
        found.check_here()?;
        let object = self.present(access, key, found.version, found.object);
        let object = object.await?;
        let mut info = self.describe(access, key, &object, read).await?;
        if found.version == Version::Newest {
            info.expiry = expiry_of(access, key, &object);
        }
        Ok(info)
    }

    /// Tells whether known damage keeps an object from being read. The caller has authorized a read of the object.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn readability(
        &self,
        access: &BucketAccess,
        object: &wire::Object,
    ) -> Result<Readability, S3Error> {
        let session = self.enter().await?;
        let mut check = ReadabilityCheck::begin(&self.path, &session).await?;
        let all = 0..object.length;
        Ok(check
            .of_object(access.domain(), object, all, Readability::Unavailable)
            .await?)
    }

    /// Describes an object by its row, after the conditions and the range have been checked against
    /// it.
    async fn describe(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        object: &wire::Object,
        read: ReadObject,
    ) -> Result<ObjectInfo, S3Error> {
        static EMPTY: LazyLock<wire::Attributes> = LazyLock::new(wire::Attributes::default);
        let row = object.attributes.as_ref().unwrap_or_else(|| &EMPTY);
        let customer_key = read.customer_key.as_ref();
        let encryption = self.shown_encryption(access, row.encryption.as_ref(), customer_key)?;
        let modified = attributes::modified(object);
        let now = Timestamp::from_millis(self.clock.wall());
        let outcome = read.conditions.evaluate(&row.etag, modified, now);
        if let ReadOutcome::Failed(condition) = outcome {
            return Err(conditions::failed(condition));
        }
        let mut info = ObjectInfo {
            headers: Box::new(attributes::to_headers(row)),
            last_modified: modified,
            size: object.length,
            span: None,
            checksum: None,
            parts_count: None,
            version_id: shown_id(access.bucket(), object),
            expiry: None,
            encryption: encryption.map(Box::new),
            digest_salt: None,
            not_modified: matches!(outcome, ReadOutcome::NotModified(_)),
            etag: row.etag.clone(),
        };
        if info.not_modified {
            return Ok(info);
        }
        self.hide_additions(access, key, object, &mut info.headers)
            .await?;
        if read.wants_salt {
            let opened = self.open_encryption(access, row.encryption.as_ref(), customer_key);
            let data_key = Box::pin(opened).await?.map(|opened| opened.data_key());
            info.digest_salt = data_key.map(|key| Box::new(cairn_keys::digest_salt(&key)));
        }
        let is_same = |known: &IfRange| known.holds(&row.etag);
        if let Some(range) = read.range
            && read.if_range.as_ref().is_none_or(is_same)
        {
            info.span = Some(range.resolve(object.length)?);
        }
        if let Some(number) = read.part_number {
            info.parts_count = (row.parts > 0).then_some(row.parts);
            self.describe_part(object, number, &mut info).await?;
        } else if info.span.is_none_or(Span::is_whole) {
            info.checksum = attributes::shown(row);
        }
        Ok(info)
    }

    /// Limits the description to the bytes and the checksum of one part. An object that was written
    /// by a single PUT has one part, with the number 1.
    ///
    /// # Errors
    /// `InvalidPartNumber` if there is no such part.
    async fn describe_part(
        &self,
        object: &wire::Object,
        number: u32,
        info: &mut ObjectInfo,
    ) -> Result<(), S3Error> {
        let total = object.length;
        let whole = object.attributes.as_ref().and_then(attributes::shown);
        let found = match &object.place {
            Some(wire::object::Place::PartPages(list)) => {
                let found = layout::find_part(&self.path.pages, list, number).await?;
                found.map(|(range, part)| (range, attributes::of_part(whole.as_ref(), &part)))
            }
            _ => (number == 1).then_some((0..total, whole)),
        };
        let (range, checksum) = found.ok_or_else(|| {
            S3Error::new(Code::InvalidPartNumber)
                .with("PartNumberRequested", number.to_string())
                .with("ActualPartCount", info.parts_count.unwrap_or(1).to_string())
        })?;
        info.checksum = checksum;
        if range.is_empty() {
            // A `Span` is never empty, so an empty part is described as an empty object.
            info.size = 0;
        } else {
            info.span = Some(Span {
                first: range.start,
                last: range.end - 1,
                total,
            });
        }
        Ok(())
    }
}

fn expiry_of(access: &BucketAccess, key: &ObjectKey, object: &wire::Object) -> Option<Box<Expiry>> {
    let row = object.attributes.as_ref()?;
    let written = Timestamp::from_millis(object.modified_ms);
    lifecycle::expiry(access, key.as_str(), row, object.length, written)
}
