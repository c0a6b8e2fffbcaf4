//! Multipart uploads: one file for each operation.
//!
//! ```text
//!   create ──> upload parts, in any order ──┬──> complete: the listed parts become an object
//!                                           └──> abort: the parts are released
//! ```

mod abort;
mod complete;
mod create;
mod find;
mod get_part;
mod id;
mod imported;
mod list;
mod list_parts;
mod other_checksum;
mod part;
mod selection;
mod site;

pub use complete::CompleteUpload;
pub use create::{CreateUpload, CreatedUpload};
pub use find::Upload;
pub use get_part::ReadPart;
pub(crate) use get_part::{Stored, as_object};
pub(crate) use id::to_text as id_text;
pub use imported::ImportedUpload;
pub use list::{ListUploads, ListedUpload, UploadMarker, UploadPage};
pub use list_parts::{ListParts, PartPage};
