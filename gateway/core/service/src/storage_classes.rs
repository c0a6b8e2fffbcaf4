//! The storage classes of objects.
//!
//! An object keeps the class that its writer names, or that is the default of its bucket. `STANDARD` is not
//! stored.

use cairn_boxed::boxed;
use cairn_objects::settings::DefaultStorageClass;
use cairn_objects::storage_class::STANDARD;
use cairn_objects::{ObjectKey, S3Error};

use crate::access::{About, Change, Existing};
use crate::objects::Version;
use crate::{BucketAccess, Service};

/// Returns the class of a row as clients know it.
#[must_use]
pub fn shown(stored: &str) -> &str {
    match stored {
        "" => STANDARD,
        class => class,
    }
}

/// Returns a class in the form of rows.
fn stored(name: &str) -> String {
    match name {
        STANDARD => String::new(),
        class => class.to_owned(),
    }
}

impl Service {
    /// Returns the class of a version, for `RestoreObject`.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchKey`, `NoSuchVersion`, `MethodNotAllowed`, `ServiceUnavailable`.
    #[boxed]
    pub async fn storage_class(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        version: Version,
    ) -> Result<String, S3Error> {
        let intent = About::Change(Change::Restore).intent(key, version, Existing::Unknown);
        self.record(access, intent).await?;
        let row = self.object_version(access, key, version).await?;
        let attributes = row.attributes.unwrap_or_default();
        Ok(shown(&attributes.storage_class).to_owned())
    }

    /// Returns the class of a new object in the form of rows. `named` is the class that the client asks for.
    ///
    /// # Errors
    /// `InvalidStorageClass` for a class that does not exist, and `ServiceUnavailable`.
    #[boxed]
    pub(crate) async fn class_of_new(
        &self,
        access: &BucketAccess,
        named: Option<&str>,
    ) -> Result<String, S3Error> {
        match (named, &access.settings().default_class) {
            (Some(name), _) => {
                self.cluster().check_class(name).await?;
                Ok(stored(name))
            }
            (None, Some(default)) => Ok(stored(&default.class)),
            (None, None) => Ok(String::new()),
        }
    }

    /// Checks a default class before it is stored.
    ///
    /// # Errors
    /// `InvalidStorageClass`, `ServiceUnavailable`.
    pub(crate) async fn check_default_class(
        &self,
        default: &DefaultStorageClass,
    ) -> Result<(), S3Error> {
        self.cluster().check_class(&default.class).await
    }
}
