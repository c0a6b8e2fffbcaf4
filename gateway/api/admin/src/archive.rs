//! ZIP archives of many objects, for the console and the JSON API.
//!
//! An archive has no permissions of its own. Each listing and each object is a signed S3 request of the caller to this
//! gateway, so policies, rate limits and logs apply as usual, and a revoked key ends the download.

mod names;
mod objects;
mod stream;
mod zip;

pub(crate) use self::objects::{MissingObject, Objects, Reader};
pub(crate) use self::stream::{Archive, body};

/// The maximum number of objects in an archive. The gateway keeps their names until its end.
pub(crate) const OBJECTS_MAX: usize = 100_000;

/// A part of a selection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// The key of an object.
    Object(String),
    /// The beginning of the keys in a folder.
    Folder(String),
}

impl Part {
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Object(key) => key,
            Self::Folder(prefix) => prefix,
        }
    }
}
