//! Deletes the pieces of rows that no kept backup names.

use std::collections::BTreeMap;

use super::Prune;
use crate::context::Copies;
use crate::names::{PieceId, ROWS};
use crate::row_reader::read_list;
use crate::{ArchiveError, ErrorKind};

/// Half of an ID is enough, because a collision only spares a file.
fn mark(id: PieceId) -> u64 {
    u128::from_be_bytes(id.0) as u64
}

impl Prune {
    /// Each pass handles a part of the IDs, which limits the memory.
    pub(super) async fn sweep_pieces(&mut self) -> Result<(), ArchiveError> {
        let tuning = self.context.tuning;
        // Whether each list must be readable.
        let mut lists = BTreeMap::<[u8; 16], bool>::new();
        for kept in &self.kept {
            for list in &kept.lists {
                *lists.entry(list.0).or_default() |= !self.unreadable.contains(&kept.info.id);
            }
        }
        let passes = (lists.len() * tuning.pieces_per_list).div_ceil(tuning.pieces_per_pass);
        let passes = passes.max(1) as u64;
        for pass in 0..passes {
            let mut marks = Vec::new();
            for (list, is_required) in &lists {
                let list = PieceId(*list);
                let pieces = match read_list(&self.context, list, Copies::AsNeeded).await {
                    Err(error) if error.kind() == ErrorKind::Damaged && !is_required => Vec::new(),
                    pieces => pieces?,
                };
                let ids = pieces.into_iter().map(|(_, id)| id).chain([list]);
                marks.extend(ids.map(mark).filter(|mark| mark % passes == pass));
            }
            marks.sort_unstable();
            let mut listing = self.context.list(ROWS);
            while let Some(mut page) = listing.next().await? {
                page.retain(|file| {
                    // Without any manifest, only its time proves that a failed run has left a piece.
                    let is_recent = |since| file.modified_ms >= since;
                    let is_unused =
                        |mark| mark % passes == pass && marks.binary_search(&mark).is_err();
                    (!self.kept.is_empty() || self.unfinished_since_ms.is_some_and(is_recent))
                        && PieceId::of_name(&file.name)
                            .map(mark)
                            .is_some_and(is_unused)
                });
                self.remove(page).await?;
            }
        }
        Ok(())
    }
}
