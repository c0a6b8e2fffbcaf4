//! The inventories of buckets: their configurations. `cairn_jobs` writes the reports.

use cairn_boxed::boxed;
use cairn_identity::owner_of;
use cairn_model::limits::INVENTORIES_MAX;
use cairn_objects::settings::{Inventories, Inventory, InventoryConfiguration, Setting};
use cairn_objects::{BucketName, Code, ObjectKey, S3Error};
use cairn_wire::metadata as wire;

use crate::access::{Encrypted, Writer, Writing};
use crate::settings::BucketSettings;
use crate::{BucketAccess, BucketPermit, Service};

/// Returns the error for an inventory that does not exist.
#[must_use]
pub fn missing() -> S3Error {
    S3Error::new(Code::NoSuchConfiguration)
}

impl BucketSettings {
    /// Returns the inventories of the bucket, sorted by their IDs.
    pub fn inventories(&self) -> impl Iterator<Item = &InventoryConfiguration> {
        self.stored_inventories().map(|one| &one.configuration)
    }

    /// Returns an inventory by its ID.
    #[must_use]
    pub fn inventory(&self, id: &str) -> Option<&InventoryConfiguration> {
        self.inventories().find(|one| one.id == id)
    }

    /// Returns the inventories with the times at which they were stored.
    pub fn stored_inventories(&self) -> impl Iterator<Item = &Inventory> {
        self.inventories.iter().flat_map(|stored| &stored.all)
    }
}

impl Service {
    /// Stores an inventory of a bucket, and replaces the one with the same ID.
    ///
    /// # Errors
    /// `InvalidS3DestinationBucket` if the target does not exist or does not let the reports in; `TooManyConfigurations`;
    /// `NoSuchBucket`, `OperationAborted`, `ServiceUnavailable`.
    #[boxed]
    pub async fn put_inventory(
        &self,
        access: &BucketPermit,
        configuration: InventoryConfiguration,
    ) -> Result<(), S3Error> {
        let name = format!(
            "{}manifest.json",
            configuration.target_prefix(&access.bucket().name)
        );
        self.inventory_access(access.bucket(), &configuration, &ObjectKey::parse(name)?)
            .await?;
        let new = Inventory {
            configuration,
            stored_ms: self.metadata_time().await?,
        };
        let put = |all: &mut Vec<Inventory>| {
            let id = &new.configuration.id;
            match all.binary_search_by(|one| one.configuration.id.cmp(id)) {
                Ok(at) => {
                    all.remove(at);
                    all.insert(at, new.clone());
                }
                Err(_) if all.len() == INVENTORIES_MAX => {
                    let message = format!("A bucket has at most {INVENTORIES_MAX} inventories.");
                    return Err(S3Error::because(Code::TooManyConfigurations, message));
                }
                Err(at) => all.insert(at, new.clone()),
            }
            Ok(())
        };
        self.change_inventories(access, put).await
    }

    /// Deletes an inventory of a bucket. Its reports stay.
    ///
    /// # Errors
    /// `NoSuchConfiguration`, `NoSuchBucket`, `OperationAborted`, `ServiceUnavailable`.
    #[boxed]
    pub async fn delete_inventory(&self, access: &BucketPermit, id: &str) -> Result<(), S3Error> {
        let delete = |all: &mut Vec<Inventory>| {
            let count = all.len();
            all.retain(|one| one.configuration.id != id);
            if all.len() == count {
                Err(missing())
            } else {
                Ok(())
            }
        };
        self.change_inventories(access, delete).await
    }

    /// Changes the inventories of a bucket. All of them are one setting.
    async fn change_inventories(
        &self,
        access: &BucketAccess,
        change: impl Fn(&mut Vec<Inventory>) -> Result<(), S3Error>,
    ) -> Result<(), S3Error> {
        let changed = self.change_setting(access, |settings| {
            let mut all: Vec<Inventory> = settings.stored_inventories().cloned().collect();
            change(&mut all)?;
            Ok(Setting::Inventories(Inventories { all }))
        });
        changed.await.map_err(|refused| match refused.code() {
            Code::EntityTooLarge => S3Error::new(Code::TooManyConfigurations),
            _ => refused,
        })
    }

    /// Authorizes S3 to write an object of a report.
    ///
    /// # Errors
    /// `InvalidS3DestinationBucket` if the target does not exist, belongs to another account than the configuration says,
    /// or does not let the reports in; `ServiceUnavailable`.
    #[boxed]
    pub async fn inventory_access(
        &self,
        source: &wire::Bucket,
        configuration: &InventoryConfiguration,
        key: &ObjectKey,
    ) -> Result<BucketAccess, S3Error> {
        let target = BucketName::parse(configuration.target())?;
        let refused = |message: String| {
            let refused = S3Error::because(Code::InvalidS3DestinationBucket, message);
            refused.with("BucketName", target.as_str())
        };
        let encryption = configuration.encryption();
        let writing = Writing {
            encryption: Encrypted::asked(encryption.as_ref()),
            ..Writing::new(key)
        };
        let access = self.authorize_delivery(Writer::Inventories, source, &target, writing);
        let access = access.await.map_err(|error| match error.code() {
            Code::AccessDenied | Code::NoSuchBucket => refused(format!(
                "The destination bucket does not exist, or its policy does not allow s3:PutObject to the service {} with the encryption of the report.",
                Writer::Inventories.name()
            )),
            _ => error,
        })?;
        let bucket = access.bucket();
        let owner = owner_of(bucket).to_string();
        match configuration.target_account() {
            Some(account) if account != owner && account != bucket.owner => Err(refused(
                "The destination bucket belongs to another account than the configuration says."
                    .to_owned(),
            )),
            _ => Ok(access),
        }
    }
}
