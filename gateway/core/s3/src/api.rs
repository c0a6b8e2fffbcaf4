//! The operations of S3, one file each: parsing the input from a request head (and a document), and
//! rendering the output as a response.
//!
//! The inputs do not repeat the bucket and key, which are in the [`Target`](crate::target::Target),
//! or the body of an object, which is an [`Upload`](crate::upload::Upload). The request ID, the
//! date and the server name are missing in the responses, because the gateway adds them to every
//! response.

pub mod abort_multipart_upload;
pub mod acl;
pub mod bucket_setting;
pub mod bucket_versioning;
pub mod complete_multipart_upload;
pub mod configuration;
pub mod control;
pub mod copy_object;
pub mod create_bucket;
pub mod create_multipart_upload;
pub mod delete_bucket;
pub mod delete_object;
pub mod delete_objects;
pub mod get_bucket_location;
pub mod get_object;
pub mod get_object_attributes;
pub mod get_part;
pub mod head_bucket;
pub mod inventory;
pub mod lifecycle;
pub mod list_buckets;
pub mod list_multipart_uploads;
pub mod list_object_versions;
pub mod list_objects;
pub mod list_objects_v2;
pub mod list_parts;
mod listed_details;
mod listing;
pub mod object_annotation;
pub mod object_lock;
pub mod object_tagging;
pub mod post_object;
pub mod put_object;
pub mod rename_object;
mod reply;
pub mod restore_object;
pub mod update_object_encryption;
pub mod upload_part;
pub mod upload_part_copy;

pub use cairn_objects::Owner;
pub use cairn_objects::parts::CompletedPart;
pub use listed_details::ListedDetails;
pub use listing::{ContinuationToken, Entry, ListRequest};

/// A response with its complete body.
pub type Response = http::Response<bytes::Bytes>;

#[cfg(test)]
mod tests;
