//! The state of a store at one moment as immutable files, from which an equal store can be created.
//!
//! Two images of a store share most of their files. All of them are called tables here, also the blob files.

use std::fmt::{self, Display};
use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::View;

/// Bytes of a table that are copied at a time.
const COPY_LEN: usize = 256 << 10;

/// The XXH3-128 of a table, which is also its name. lsm-tree computes it while it writes the table, so it shows all later
/// damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableSum(pub u128);

impl TableSum {
    /// The sum of these bytes.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Self {
        Self(xxh3_128(bytes))
    }

    /// Copies a table, and verifies that it has this sum.
    ///
    /// # Errors
    /// `InvalidData` if it has another one, or an error of `from` or `to`.
    pub fn copy(self, from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
        let mut hasher = Xxh3Default::new();
        let mut buffer = vec![0; COPY_LEN];
        loop {
            let len = from.read(&mut buffer)?;
            if len == 0 {
                break;
            }
            let piece = buffer.get(..len).unwrap_or_default();
            hasher.update(piece);
            to.write_all(piece)?;
        }
        if hasher.digest128() == self.0 {
            Ok(())
        } else {
            let why = format!("the checksum of table {self} is wrong");
            Err(io::Error::new(io::ErrorKind::InvalidData, why))
        }
    }

    /// Reads a table, and verifies that it has this sum.
    ///
    /// # Errors
    /// See [`TableSum::copy`].
    pub fn verify(self, table: &mut dyn Read) -> io::Result<()> {
        self.copy(table, &mut io::sink())
    }
}

impl Display for TableSum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// A table of a store. It can be read for as long as this value exists.
pub trait StoredTable: Send + Sync {
    /// The sum that the table had when it was written.
    fn sum(&self) -> TableSum;

    /// Its length in bytes.
    ///
    /// # Errors
    /// The file system failed.
    fn size(&self) -> io::Result<u64>;

    /// Opens the table. The caller verifies what it reads.
    ///
    /// # Errors
    /// The file system failed.
    fn open(&self) -> io::Result<Box<dyn Read>>;

    /// Reads and verifies the table.
    ///
    /// # Errors
    /// See [`TableSum::copy`].
    fn verify(&self) -> io::Result<()> {
        self.sum().verify(&mut self.open()?)
    }

    /// Overwrites a damaged table with a copy that the caller has verified.
    ///
    /// # Errors
    /// The file system failed.
    fn repair(&self, good: &mut dyn Read) -> io::Result<()>;
}

/// A store at one moment.
pub struct StoreImage {
    /// How the tables form a store. Only the engine can read it.
    pub record: Bytes,
    /// The tables.
    pub tables: Vec<Arc<dyn StoredTable>>,
    /// The rows in these tables.
    pub view: Box<dyn View>,
}

/// An image that is kept outside of a store.
pub trait ImageSource {
    /// See [`StoreImage::record`].
    fn record(&self) -> &[u8];

    /// Opens a table. The caller verifies what it reads.
    ///
    /// # Errors
    /// There is no good copy of the table, or the disk failed.
    fn table(&self, sum: TableSum) -> io::Result<Box<dyn Read>>;
}
