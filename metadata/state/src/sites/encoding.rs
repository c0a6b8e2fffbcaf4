//! Stamps and vectors in messages and rows.

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_sites::{Head, Member, Stamp, Vector};
use cairn_wire::metadata::SiteHead;

use crate::apply::{Stop, malformed, stamps};

/// The stamp in a row version. One from before feature level 8 gives the default stamp.
pub(crate) fn timed(version: RowVersion) -> Stamp {
    version.timed().unwrap_or_default()
}

/// Reads a stamp. A row from before feature level 8 has none, which gives the default stamp.
pub(crate) fn stamp(bytes: &[u8]) -> Result<Stamp, Stop> {
    Ok(optional_stamp(bytes)?.unwrap_or_default())
}

/// Reads the stamp of an attribute that may never have been changed.
pub(crate) fn optional_stamp(bytes: &[u8]) -> Result<Option<Stamp>, Stop> {
    match RowVersion::from_bytes(bytes).and_then(RowVersion::timed) {
        None if !bytes.is_empty() => malformed("a stamp is a row version with a time"),
        stamp => Ok(stamp),
    }
}

pub(crate) fn stamp_bytes(stamp: Stamp) -> Bytes {
    stamps::stored((stamp != Stamp::default()).then(|| stamp.into()))
}

pub(crate) fn vector(bytes: &[u8]) -> Result<Vector, Stop> {
    Vector::from_bytes(bytes)
        .map_or_else(|| malformed("a vector is a limited number of stamps"), Ok)
}

pub(crate) fn vector_bytes(vector: &Vector) -> Bytes {
    vector.to_bytes().into()
}

pub(crate) fn head(head: &SiteHead) -> Result<Head, Stop> {
    Ok(Head {
        from: Member(head.member),
        vector: vector(&head.vector)?,
        horizon: vector(&head.horizon)?,
        basis: vector(&head.basis)?,
    })
}
