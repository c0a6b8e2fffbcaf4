//! `0x5d` (kind, disk) -> how far a check of the leader has come.

use cairn_model::DiskId;
use cairn_wire::metadata::{CheckKind, CheckPosition};

use super::KeyKind;

/// A check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckKey {
    /// What is checked.
    pub kind: CheckKind,
    /// The disk, if each has a position of its own.
    pub disk: Option<DiskId>,
}

impl KeyKind for CheckKey {
    const PREFIX: u8 = 0x5d;
    type Row = CheckPosition;

    fn write(&self, out: &mut Vec<u8>) {
        out.push(self.kind as u8);
        out.extend(self.disk.iter().flat_map(|disk| disk.0));
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (kind, disk) = fields.split_first()?;
        Some(Self {
            kind: CheckKind::try_from(i32::from(*kind)).ok()?,
            disk: match disk {
                [] => None,
                disk => Some(DiskId(disk.try_into().ok()?)),
            },
        })
    }
}
