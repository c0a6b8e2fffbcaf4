//! Changes a part of a setting of a bucket, such as one of several tags. A setting is stored as a whole.

use cairn_data::error;
use cairn_objects::settings::Setting;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::settings::{BucketSettings, to_row};
use crate::{BucketAccess, Service, tuning};

impl Service {
    /// Stores the setting that `change` makes of the current ones. Begins again if another request has changed them
    /// meanwhile.
    ///
    /// # Errors
    /// Those of `change` and of the commit, `NoSuchBucket`, `OperationAborted`, `ServiceUnavailable`.
    pub(crate) async fn change_setting(
        &self,
        access: &BucketAccess,
        change: impl Fn(&BucketSettings) -> Result<Setting, S3Error>,
    ) -> Result<(), S3Error> {
        let name = BucketName::parse(&access.bucket().name)?;
        for _ in 0..tuning::AMEND_TRIES {
            let bucket = self.bucket(&name).await?;
            let bucket = bucket.filter(|bucket| bucket.id == access.bucket().id);
            let gone = || S3Error::new(Code::NoSuchBucket).with("BucketName", name.as_str());
            let bucket = bucket.ok_or_else(gone)?;
            let setting = change(self.settings(&bucket).await?.as_ref())?;
            let command = Command::PutBucketSetting(wire::PutBucketSetting {
                bucket: bucket.id,
                setting: Some(to_row(&setting)?),
                settings: Some(bucket.settings),
                origin: None,
            });
            let outcome = self.enter().await?.propose(command).await;
            // The cached row has the old revision.
            self.buckets.remove(name.as_str());
            if error::unless_replaced(outcome)?.is_some() {
                return Ok(());
            }
        }
        Err(S3Error::new(Code::OperationAborted))
    }
}
