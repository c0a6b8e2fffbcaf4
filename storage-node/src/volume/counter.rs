//! The files with the counter of a disk.
//!
//! ```text
//!   counter        the value, overwritten in place. An older copy that is unpacked over the directory replaces it
//!   counter-HEX    an empty file with the value in its name. The unpacked copy leaves it in place
//! ```
//!
//! The name changes after `counter` is durable, and the newest name is the disk's counter. So a name that is newer than
//! `counter` proves a mixture of older and newer files. Each of the two replaces the other after damage.

use std::io::{self, Read as _};
use std::path::Path;

use cairn_model::{DiskId, format_version};
use cairn_wire::rollbacks::Counter;
use cairn_world::{Access, Disk, OpenMode};

use crate::format::checksum::crc32c;
use crate::format::fields::Fields;

const FILE: &str = "counter";
const NAME_PREFIX: &str = "counter-";
const MAGIC: &[u8; 8] = b"CAIRNCNT";
const FILE_LEN: usize = 8 + 2 + 4 + 3 * 8 + 4;

/// The counter that a disk has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordedCounter {
    /// The newest value. `None` before the first one, and if both files are lost.
    pub counter: Option<Counter>,
    /// Whether an older copy was written over the directory.
    pub is_mixed: bool,
    /// Whether the value has its name. Otherwise it may be in the page cache only.
    pub(crate) is_durable: bool,
}

impl RecordedCounter {
    /// Reads the counter of the disk `id` in a folder of shards, and changes nothing. Damaged files count as absent.
    ///
    /// # Errors
    /// The folder cannot be listed.
    pub fn in_folder(folder: &Path, id: DiskId) -> io::Result<Self> {
        let entries = folder.read_dir()?.flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let names: Vec<String> = names.collect();
        let mut bytes = Vec::new();
        let file = std::fs::File::open(folder.join(FILE));
        let read = file.and_then(|file| file.take(FILE_LEN as u64).read_to_end(&mut bytes));
        Ok(Self::of(
            &names,
            read.ok().and_then(|_| in_bytes(&bytes, id)),
            id,
        ))
    }

    /// The same for an open disk.
    pub(crate) fn read(disk: &dyn Disk, id: DiskId) -> io::Result<Self> {
        Ok(Self::of(&disk.list("")?, in_file(disk, id), id))
    }

    /// The names must be read first. Otherwise a running process could make them look newer than the file.
    fn of(names: &[String], written: Option<Counter>, id: DiskId) -> Self {
        let named = names.iter().filter_map(|name| in_name(name, id)).max();
        Self {
            counter: named.or(written),
            is_mixed: written.is_some() && written < named,
            is_durable: named.is_some(),
        }
    }
}

/// The checksum covers the disk, so the files mean nothing to a new disk in the same folder.
fn encode(counter: Counter, id: DiskId) -> Vec<u8> {
    let mut value = counter.generation.to_be_bytes().to_vec();
    for number in [counter.count, counter.run, counter.next_run] {
        value.extend(number.to_be_bytes());
    }
    let sum = crc32c(&[id.0.as_slice(), &value].concat());
    value.extend(sum.to_be_bytes());
    value
}

fn decode(value: &[u8], id: DiskId) -> Option<Counter> {
    let mut fields = Fields(value);
    let counter = Counter {
        generation: fields.u32()?,
        count: fields.u64()?,
        run: fields.u64()?,
        next_run: fields.u64()?,
    };
    (encode(counter, id) == value).then_some(counter)
}

fn in_name(name: &str, id: DiskId) -> Option<Counter> {
    decode(&hex::decode(name.strip_prefix(NAME_PREFIX)?).ok()?, id)
}

fn header() -> Vec<u8> {
    [MAGIC.as_slice(), &format_version::DIRECTORY.to_be_bytes()].concat()
}

fn in_file(disk: &dyn Disk, id: DiskId) -> Option<Counter> {
    let mut bytes = [0; FILE_LEN];
    let file = disk.open(FILE, OpenMode::Existing, Access::Buffered).ok()?;
    let len = file.read_at(&mut bytes, 0).ok()?;
    in_bytes(bytes.get(..len)?, id)
}

fn in_bytes(bytes: &[u8], id: DiskId) -> Option<Counter> {
    decode(bytes.strip_prefix(header().as_slice())?, id)
}

/// Durably replaces the counter. Once the files exist, this needs no space.
pub(crate) fn write(disk: &dyn Disk, id: DiskId, counter: Counter) -> io::Result<()> {
    let (value, mut names) = (encode(counter, id), disk.list("")?);
    // A file with a bad sector is replaced, because a write in place would have to read that sector.
    let mode = if in_file(disk, id).is_some() {
        OpenMode::Existing
    } else {
        if names.iter().any(|name| name == FILE) {
            disk.remove(FILE)?;
        }
        OpenMode::CreateNew
    };
    let file = disk.open(FILE, mode, Access::Buffered)?;
    file.write_at(&[header().as_slice(), &value].concat(), 0)?;
    file.sync()?;
    let new = format!("{NAME_PREFIX}{}", hex::encode(value));
    let exists = names.contains(&new);
    names.retain(|name| *name != new && in_name(name, id).is_some());
    if !exists {
        match names.pop() {
            Some(old) => disk.rename(&old, &new)?,
            None => drop(disk.open(&new, OpenMode::CreateNew, Access::Buffered)?),
        }
    }
    names.iter().try_for_each(|old| disk.remove(old))?;
    disk.sync_dir("")
}
