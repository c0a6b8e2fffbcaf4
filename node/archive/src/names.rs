//! The identifiers of targets, runs and files, and the names of the files.
//!
//! A name counts only if it is exactly what this module writes. All other files are foreign, and are never touched.

use std::fmt::{self, Display};
use std::str::FromStr;

use bytes::{Buf as _, BufMut as _};
use serde::{Deserialize, Serialize};

use crate::ArchiveError;

/// The file that describes the target.
pub(crate) const DESCRIPTION: &str = "cairn-target";
/// The folder of the manifests.
pub(crate) const BACKUPS: &str = "backups";
/// The folder of the pieces.
pub(crate) const ROWS: &str = "rows";
/// The folder of the markers of unfinished backups.
pub(crate) const UNFINISHED: &str = "unfinished";
/// The folder of the leases under which prunes delete files.
pub(crate) const LEASES: &str = "leases";
/// The folder of the records of damage.
pub(crate) const DAMAGE: &str = "damage";
/// The empty file that tests whether index files can be deleted.
pub(crate) const PROBE: &str = "index/probe";
/// The folder of files that are being written.
pub(crate) const TEMPORARY: &str = ".cairn-tmp";
/// How the names of those files end.
pub(crate) const PARTIAL: &str = ".part";

/// The consecutive packs of a run that share a folder.
const PACKS_PER_FOLDER: u32 = 1_024;

/// The random identifier of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct TargetId(pub [u8; 16]);

impl Display for TargetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl FromStr for TargetId {
    type Err = ArchiveError;

    fn from_str(text: &str) -> Result<Self, ArchiveError> {
        let mut bytes = [0; 16];
        let decoded = hex::decode_to_slice(text, &mut bytes);
        decoded.map_err(|error| ArchiveError::invalid("the ID of a target", error))?;
        Ok(Self(bytes))
    }
}

impl From<TargetId> for String {
    fn from(id: TargetId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for TargetId {
    type Error = ArchiveError;

    fn try_from(text: String) -> Result<Self, ArchiveError> {
        text.parse()
    }
}

/// Identifies a backup, and every other run that writes files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct BackupId {
    /// One more than the number of the newest backup at the start of the run. So the order depends on no clock.
    pub number: u32,
    /// Distinguishes the runs with one number.
    pub random: u64,
}

impl BackupId {
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        out.put_u32(self.number);
        out.put_u64(self.random);
    }

    pub(crate) fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self {
            number: bytes.try_get_u32().ok()?,
            random: bytes.try_get_u64().ok()?,
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let (number, random) = text.split_once('-')?;
        let id = Self {
            number: number.parse().ok()?,
            random: u64::from_str_radix(random, 16).ok()?,
        };
        (id.to_string() == text).then_some(id)
    }

    /// The name of the manifest, without the number of the copy.
    pub(crate) fn manifest(self) -> String {
        format!("{BACKUPS}/{self}")
    }

    pub(crate) fn of_manifest(name: &str) -> Option<Self> {
        Self::of_copy(name, BACKUPS)
    }

    pub(crate) fn of_copy(name: &str, folder: &str) -> Option<Self> {
        Self::parse(stem(name)?.strip_prefix(folder)?.strip_prefix('/')?)
    }
}

impl Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}", self.number, self.random)
    }
}

impl FromStr for BackupId {
    type Err = ArchiveError;

    fn from_str(text: &str) -> Result<Self, ArchiveError> {
        let why = "it has the form 7-3fa2c1d0aabbccdd";
        Self::parse(text).ok_or_else(|| ArchiveError::invalid("the ID of a backup", why))
    }
}

impl From<BackupId> for String {
    fn from(id: BackupId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for BackupId {
    type Error = ArchiveError;

    fn try_from(text: String) -> Result<Self, ArchiveError> {
        text.parse()
    }
}

/// The names of both copies of a manifest or a piece.
pub(crate) fn copies(stem: &str) -> [String; 2] {
    [format!("{stem}.1"), format!("{stem}.2")]
}

pub(crate) fn stem(name: &str) -> Option<&str> {
    name.strip_suffix(".1").or_else(|| name.strip_suffix(".2"))
}

/// The keyed hash of a piece of rows, or of a list of pieces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PieceId(pub(crate) [u8; 16]);

impl PieceId {
    /// The name without the number of the copy.
    pub(crate) fn stem(self) -> String {
        let [first, ..] = self.0;
        format!("{ROWS}/{first:02x}/{}", hex::encode(self.0))
    }

    pub(crate) fn of_name(name: &str) -> Option<Self> {
        let (stem, mut id) = (stem(name)?, Self([0; 16]));
        hex::decode_to_slice(stem.rsplit_once('/')?.1, &mut id.0).ok()?;
        (id.stem() == stem).then_some(id)
    }
}

/// What a [container](crate::container) holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    Pack,
    Index,
}

impl FileKind {
    pub(crate) fn folder(self) -> &'static str {
        match self {
            Self::Pack => "packs",
            Self::Index => "index",
        }
    }
}

/// Identifies a pack or an index file. The name has the length, so a listing reveals a truncated file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId {
    pub(crate) run: BackupId,
    pub(crate) sequence: u32,
    pub(crate) len: u32,
}

impl FileId {
    pub(crate) fn name(self, kind: FileKind) -> String {
        let (Self { run, sequence, len }, folder) = (self, kind.folder());
        match kind {
            FileKind::Index => format!("{folder}/{run}-{sequence}-{len}"),
            FileKind::Pack => {
                let spread = run
                    .random
                    .wrapping_add((sequence / PACKS_PER_FOLDER).into());
                format!("{folder}/{:02x}/{run}-{sequence}-{len}", spread % 256)
            }
        }
    }

    pub(crate) fn of_name(name: &str, kind: FileKind) -> Option<Self> {
        let mut fields = name.rsplit_once('/')?.1.rsplitn(3, '-');
        let id = Self {
            len: fields.next()?.parse().ok()?,
            sequence: fields.next()?.parse().ok()?,
            run: BackupId::parse(fields.next()?)?,
        };
        (id.name(kind) == name).then_some(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_belong_to_the_target() {
        let run: BackupId = "7-00000000000000ff".parse().unwrap();
        let (sequence, len) = (2_048, 99);
        let name = "packs/01/7-00000000000000ff-2048-99";
        let pack = |name: &str| FileId::of_name(name, FileKind::Pack);
        assert_eq!(pack(name), Some(FileId { run, sequence, len }));
        for foreign in [
            name.replace("/01/", "/02/"),
            name.replace("7-", "07-"),
            name.replace("7-", "._7-"),
            format!("{name} (copy)"),
        ] {
            assert_eq!(pack(&foreign), None, "{foreign}");
        }
        let manifest = BackupId::of_manifest;
        assert_eq!(manifest("backups/7-00000000000000ff.2"), Some(run));
        assert_eq!(manifest("backups/7-00000000000000ff.3"), None);
        let piece = PieceId([0xab; 16]);
        let [first, _] = copies(&piece.stem());
        assert_eq!(PieceId::of_name(&first), Some(piece));
        assert_eq!(PieceId::of_name(&first.replace("b.1", "B.1")), None);
    }
}
