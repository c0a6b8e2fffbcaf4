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

pub use attributes::{PartRange, ReadAttributes};
pub use delete::DeleteObject;
pub(crate) use find::written_id;
pub use find::{Found, FoundFor, Version, check_time, shown_id, to_bytes, to_row_version};
pub use get::ReadObject;
pub use put::PutObject;
pub(crate) use put::{StoredObject, row_attributes};
pub use text::plain;

#[cfg(test)]
mod tests;
