//! Reads the attributes of an object and of its parts.

use cairn_boxed::boxed;
use cairn_data::layout;
use cairn_objects::digest::ObjectChecksum;
use cairn_objects::encryption::CustomerKey;
use cairn_objects::results::{ObjectAttributes, ObjectPart, ObjectParts};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;

use super::find::{Version, shown_id};
use crate::access::Facet;
use crate::{BucketAccess, Service, attributes, storage_classes};

/// Input of [`Service::object_attributes`].
#[derive(Clone, Copy, Debug)]
pub struct ReadAttributes<'a> {
    /// The key of the object.
    pub key: &'a ObjectKey,
    /// The version.
    pub version: Version,
    /// The parts to list, if the client asked for parts.
    pub parts: Option<PartRange>,
    /// The key of the client, for an object with SSE-C.
    pub customer_key: Option<&'a CustomerKey>,
}

/// Selects a page of the parts of an object.
#[derive(Clone, Copy, Debug)]
pub struct PartRange {
    /// The part number after which the page begins.
    pub after: u32,
    /// The maximum number of parts in the page.
    pub limit: u32,
}

impl Service {
    /// Reads the attributes of an object.
    ///
    /// # Errors
    /// Those of [`Service::read_row`], and `InvalidRequest` for a missing, wrong or surplus key of the client.
    #[boxed]
    pub async fn object_attributes(
        &self,
        access: &BucketAccess,
        read: ReadAttributes<'_>,
    ) -> Result<ObjectAttributes, S3Error> {
        let object = self.read_row(access, read.key, read.version, Facet::Attributes);
        let object = object.await?;
        let version_id = shown_id(access.bucket(), &object);
        let last_modified = attributes::modified(&object);
        let row = object.attributes.unwrap_or_default();
        self.shown_encryption(access, row.encryption.as_ref(), read.customer_key)?;
        let checksum = attributes::shown(&row);
        let parts = match (&object.place, read.parts) {
            (Some(wire::object::Place::PartPages(list)), Some(page)) => {
                let found = self.list_object_parts(list, page, checksum.as_ref()).await;
                let (parts, is_truncated) = found?;
                Some(ObjectParts {
                    total: row.parts,
                    parts,
                    is_truncated,
                })
            }
            _ => None,
        };
        Ok(ObjectAttributes {
            last_modified,
            etag: row.etag,
            checksum,
            parts,
            storage_class: storage_classes::shown(&row.storage_class).to_owned(),
            size: object.length,
            version_id,
        })
    }

    /// Reads a page of a part list, and returns whether more parts follow. `whole` is the checksum
    /// of the object.
    async fn list_object_parts(
        &self,
        list: &wire::PartPages,
        page: PartRange,
        whole: Option<&ObjectChecksum>,
    ) -> Result<(Vec<ObjectPart>, bool), S3Error> {
        let limit = usize::try_from(page.limit).map_err(|_| S3Error::new(Code::InternalError))?;
        let (parts, is_truncated) =
            layout::parts_after(&self.path.pages, list, page.after, limit).await?;
        let info = |part: wire::PartRead| ObjectPart {
            number: part.number,
            size: part.length,
            checksum: attributes::of_part(whole, &part).map(|sum| sum.checksum),
        };
        Ok((parts.into_iter().map(info).collect(), is_truncated))
    }
}
