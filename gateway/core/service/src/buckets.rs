//! Buckets: one file for each operation or group of settings.

mod acl;
mod create;
mod declaration;
mod delete;
mod find;
pub(crate) mod inheritance;
mod list;
mod location;
pub(crate) mod ownership;
mod restore;
mod tags;
mod versioning;

pub use create::{CreateBucket, plain_bucket};
pub use declaration::{BucketDeclaration, DeclaredLock};
pub use inheritance::SourceBucket;
pub use list::{BucketPage, ListBuckets};
pub use restore::{
    EditMetadata, RestoreBucket, RestoreCursor, RestorePoint, Restored, RestoredPage,
};

#[cfg(test)]
mod tests;
