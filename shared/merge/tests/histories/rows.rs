//! The rows of a site and their names.

use cairn_model::RowVersion;
use cairn_sites::{Bucket, Content, Member, Record, Row, Stamp, Stamped, Version};

/// The name of a row: its kind, a number, and for a version its ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name([u8; 14]);

impl Name {
    fn new(kind: u8, number: u8, id: [u8; 12]) -> Self {
        let mut bytes = [kind; 14];
        bytes[1] = number;
        bytes[2..].copy_from_slice(&id);
        Self(bytes)
    }

    pub(crate) fn bucket(number: u8) -> Self {
        Self::new(b'b', number, [0; 12])
    }

    pub(crate) fn member(member: Member) -> Self {
        Self::new(b'm', member.0 as u8, [0; 12])
    }

    pub(crate) fn record(number: u8) -> Self {
        Self::new(b'r', number, [0; 12])
    }

    pub(crate) fn version(bucket: u8, id: RowVersion) -> Self {
        Self::new(b'v', bucket, id.to_bytes())
    }

    /// Returns the number of the member, the record or the bucket.
    pub(crate) fn number(self) -> u8 {
        self.0[1]
    }
}

impl AsRef<[u8]> for Name {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl std::fmt::Debug for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", char::from(self.0[0]), self.number())?;
        let id = RowVersion::from_bytes(&self.0[2..]).filter(|_| self.0[0] == b'v');
        match id.map(|id| (id.timed(), id.sequence)) {
            Some((Some(stamp), _)) => write!(f, "/{}", shown(stamp)),
            Some((None, sequence)) => write!(f, "/old-{sequence}"),
            None => Ok(()),
        }
    }
}

pub(crate) fn shown(stamp: Stamp) -> String {
    format!("{}.{}@{}", stamp.time_ms, stamp.counter, stamp.site)
}

/// The content of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Etag(pub(crate) [u8; 1]);

impl Content for Etag {
    fn etag(&self) -> &[u8] {
        &self.0
    }
}

/// A row of any kind. Each value is the number of the change that has written it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most rows are versions")]
pub(crate) enum AnyRow {
    Bucket(Bucket<u8>),
    /// Whether a site is still a member. Such a row is never purged.
    Member(Record<bool>),
    Record(Record<u8>),
    Version(Version<Etag, u8>),
}

impl AnyRow {
    pub(crate) fn member(stamp: Stamp, is_member: bool) -> Self {
        Self::Member(Stamped::new(stamp, Some(is_member)))
    }
}

/// Evaluates an expression for a row of any kind.
macro_rules! of_any {
    ($any:expr, $row:ident => $value:expr) => {
        match $any {
            AnyRow::Bucket($row) => $value,
            AnyRow::Member($row) => $value,
            AnyRow::Record($row) => $value,
            AnyRow::Version($row) => $value,
        }
    };
}

impl Row for AnyRow {
    fn merge(&mut self, other: &Self) -> bool {
        match (self, other) {
            (Self::Bucket(own), Self::Bucket(other)) => own.merge(other),
            (Self::Member(own), Self::Member(other)) => own.merge(other),
            (Self::Record(own), Self::Record(other)) => own.merge(other),
            (Self::Version(own), Self::Version(other)) => own.merge(other),
            _ => unreachable!("a name belongs to one kind of row"),
        }
    }

    fn stamps(&self) -> Vec<Stamp> {
        of_any!(self, row => row.stamps())
    }

    fn is_tombstone(&self) -> bool {
        of_any!(self, row => row.is_tombstone())
    }

    fn etag(&self) -> &[u8] {
        of_any!(self, row => row.etag())
    }
}
