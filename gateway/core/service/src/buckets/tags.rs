//! Changes some of the tags of a bucket.

use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_objects::settings::{Setting, Tag, Tagging};

use crate::settings::BucketSettings;
use crate::{BucketAccess, BucketPermit, Service};

impl BucketSettings {
    /// Returns the tags of the bucket.
    #[must_use]
    pub fn tags(&self) -> &[Tag] {
        let tagging = self.tagging.as_ref();
        tagging.map_or(&[], |tagging| tagging.set.tags.as_slice())
    }
}

impl Service {
    /// Adds tags to a bucket. They replace those with the same keys.
    ///
    /// # Errors
    /// `BadRequest` for too many tags, `InvalidTag`,
    /// `NoSuchBucket`, `OperationAborted`, `ServiceUnavailable`.
    #[boxed]
    pub async fn add_bucket_tags(&self, access: &BucketPermit, new: &[Tag]) -> Result<(), S3Error> {
        let change = |mut tags: Vec<Tag>| {
            for tag in new {
                match tags.iter_mut().find(|known| known.key == tag.key) {
                    Some(known) => known.clone_from(tag),
                    None => tags.push(tag.clone()),
                }
            }
            tags
        };
        self.change_bucket_tags(access, change).await
    }

    /// Removes the tags with these keys from a bucket.
    ///
    /// # Errors
    /// As [`Service::add_bucket_tags`].
    #[boxed]
    pub async fn remove_bucket_tags(
        &self,
        access: &BucketPermit,
        keys: &[String],
    ) -> Result<(), S3Error> {
        let change = |mut tags: Vec<Tag>| {
            tags.retain(|tag| !keys.contains(&tag.key));
            tags
        };
        self.change_bucket_tags(access, change).await
    }

    async fn change_bucket_tags(
        &self,
        access: &BucketAccess,
        change: impl Fn(Vec<Tag>) -> Vec<Tag>,
    ) -> Result<(), S3Error> {
        self.change_setting(access, |settings| {
            let tagging = Tagging::of(change(settings.tags().to_vec()))?;
            Ok(Setting::Tagging(tagging))
        })
        .await
    }
}
