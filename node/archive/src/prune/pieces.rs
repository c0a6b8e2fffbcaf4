//! Deletes the pieces of rows that no kept backup names.

use super::Prune;
use crate::ArchiveError;
use crate::context::Copies;
use crate::names::{PieceId, ROWS};
use crate::row_reader::read_list;

/// Half of an ID is enough, because a collision only spares a file.
fn mark(id: PieceId) -> u64 {
    u128::from_be_bytes(id.0) as u64
}

impl Prune {
    /// Each pass handles a part of the IDs, which limits the memory.
    pub(super) async fn sweep_pieces(&mut self) -> Result<(), ArchiveError> {
        let tuning = self.context.tuning;
        let mut lists = Vec::new();
        for kept in &self.kept {
            lists.extend_from_slice(&kept.lists);
        }
        lists.sort_unstable_by_key(|list| list.0);
        lists.dedup();
        let passes = (lists.len() * tuning.pieces_per_list).div_ceil(tuning.pieces_per_pass);
        let passes = passes.max(1) as u64;
        for pass in 0..passes {
            let mut marks = Vec::new();
            for list in &lists {
                let pieces = read_list(&self.context, *list, Copies::AsNeeded).await?;
                let ids = pieces.into_iter().map(|(_, id)| id).chain([*list]);
                marks.extend(ids.map(mark).filter(|mark| mark % passes == pass));
            }
            marks.sort_unstable();
            let mut listing = self.context.list(ROWS);
            while let Some(mut page) = listing.next().await? {
                page.retain(|file| {
                    // The name of a piece does not tell which run has written it, but its time does.
                    let is_recent = |since| file.modified_ms >= since;
                    let is_unused =
                        |mark| mark % passes == pass && marks.binary_search(&mark).is_err();
                    !self.unfinished_since_ms.is_some_and(is_recent)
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
