//! Objects: one file for each operation.

mod attributes;
mod delete;
mod find;
mod forced_deletion;
mod get;
pub(crate) mod inherited_md5;
mod placement;
mod put;
mod text;

pub use attributes::{ObjectAttributes, ObjectPart, ObjectParts, PartRange, ReadAttributes};
pub use delete::{DeleteObject, DeletedObject};
pub(crate) use find::written_id;
pub use find::{Found, FoundFor, Version, check_time, shown_id, to_bytes, to_row_version};
pub use get::{ObjectInfo, ReadObject};
pub(crate) use put::StoredObject;
pub use put::{PutObject, PutOutput};
pub use text::plain;

#[cfg(test)]
mod tests;
