//! Reads and replaces the tags of objects.

use cairn_boxed::boxed;
use cairn_objects::{ObjectTags, S3Error, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::access::{About, Change, Facet};
use crate::acls::ObjectRequest;
use crate::objects::{shown_id, to_bytes};
use crate::{BucketAccess, Service, attributes};

impl Service {
    /// Returns the tags of a version of an object, and the id of the version.
    ///
    /// # Errors
    /// Those of [`Service::owned_row`].
    #[boxed]
    pub async fn object_tags(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
    ) -> Result<(ObjectTags, Option<VersionId>), S3Error> {
        let row = self
            .owned_row(access, object, About::Read(Facet::Tags))
            .await?;
        Ok((tags_of(&row), shown_id(access.bucket(), &row)))
    }

    /// Replaces the tags of a version of an object, and returns the id of the version. It stays the same
    /// version.
    ///
    /// # Errors
    /// Those of [`Service::amend`].
    #[boxed]
    pub async fn put_object_tags(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        tags: &ObjectTags,
    ) -> Result<Option<VersionId>, S3Error> {
        self.replace_tags(access, object, tags, Change::Tags(tags))
            .await
    }

    /// Deletes the tags of a version of an object, and returns the id of the version.
    ///
    /// # Errors
    /// Those of [`Service::amend`].
    #[boxed]
    pub async fn delete_object_tags(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
    ) -> Result<Option<VersionId>, S3Error> {
        self.replace_tags(access, object, &ObjectTags::default(), Change::DeleteTags)
            .await
    }

    async fn replace_tags(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        tags: &ObjectTags,
        intended: Change<'_>,
    ) -> Result<Option<VersionId>, S3Error> {
        let change = |row: &wire::Object| {
            let command = || {
                Command::PutObjectTags(wire::PutObjectTags {
                    bucket: access.bucket().id,
                    key: to_bytes(object.key),
                    version: row.version.clone(),
                    tags: attributes::tag_rows(tags),
                    ..Default::default()
                })
            };
            Ok((tags_of(row) != *tags).then(command))
        };
        self.amend(access, object, intended, change).await
    }
}

fn tags_of(row: &wire::Object) -> ObjectTags {
    let attributes = row.attributes.as_ref();
    attributes.map(attributes::tags).unwrap_or_default()
}

#[cfg(test)]
mod tests;
