//! The packs that exist.

use crate::ArchiveError;
use crate::context::Context;
use crate::names::{FileId, FileKind};
use crate::pack_set::PackSet;

#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) present: PackSet,
    /// The packs that do not have the length in their names. Some of their chunks may be readable.
    pub(crate) wrong_length: PackSet,
    /// The packs that a lifecycle rule may expire as noncurrent versions. No new backup relies on them.
    pub(crate) covered: PackSet,
}

impl Inventory {
    pub(crate) async fn load(context: &Context) -> Result<Self, ArchiveError> {
        let mut inventory = Self::default();
        let mut listing = context.list(FileKind::Pack.folder());
        while let Some(page) = listing.next().await? {
            for file in page {
                let Some(pack) = FileId::of_name(&file.name, FileKind::Pack) else {
                    continue;
                };
                inventory.present.insert(pack);
                if file.is_covered {
                    inventory.covered.insert(pack);
                }
                if file.len != u64::from(pack.len) {
                    inventory.wrong_length.insert(pack);
                }
            }
        }
        Ok(inventory)
    }

    /// The packs that exist and have the right length.
    pub(crate) fn whole(&self) -> PackSet {
        self.present.without(&self.wrong_length)
    }

    /// Whether a pack exists and has the right length.
    pub(crate) fn is_whole(&self, pack: FileId) -> bool {
        self.present.contains(pack) && !self.wrong_length.contains(pack)
    }
}
