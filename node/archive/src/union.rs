//! Merges the chunk rows of several backups.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::ops::Range;
use std::sync::Arc;

use cairn_model::ChunkId;

use crate::context::Context;
use crate::error::unless_damaged;
use crate::locator::{Located, Locator, Sought};
use crate::manifest::Manifest;
use crate::row_reader::LiveChunks;
use crate::{ArchiveError, BackupId, tuning};

/// The positions of the backups that have a chunk and do not list it as a gap. They are mostly consecutive.
pub(crate) type ChunkUsers = Vec<Range<usize>>;

/// The chunks of some backups, each once, with their locations.
pub(crate) struct ChunkUnion<'a> {
    manifests: &'a [Arc<Manifest>],
    backups: Vec<LiveChunks<()>>,
    /// The next chunk of each backup, with the position of that backup.
    heads: BinaryHeap<Reverse<(ChunkId, usize)>>,
    window_len: usize,
    pub(crate) locator: Locator<ChunkUsers>,
    /// The backups of which unreadable rows were skipped.
    pub(crate) unreadable: BTreeSet<BackupId>,
}

impl<'a> ChunkUnion<'a> {
    pub(crate) async fn load(
        context: &Arc<Context>,
        manifests: &'a [Arc<Manifest>],
    ) -> Result<Self, ArchiveError> {
        let at_once = tuning::PIECES.min(4 * tuning::PIECES / manifests.len().max(1));
        let mut union = Self {
            manifests,
            backups: Vec::new(),
            heads: BinaryHeap::new(),
            window_len: context.tuning.window,
            locator: Locator::load(context).await?,
            unreadable: BTreeSet::new(),
        };
        for (at, manifest) in manifests.iter().enumerate() {
            let chunks = LiveChunks::new(context, &manifest.lists, at_once, drop);
            union.backups.push(chunks);
            union.advance(at).await?;
        }
        Ok(union)
    }

    async fn advance(&mut self, at: usize) -> Result<(), ArchiveError> {
        while let Some((chunks, manifest)) = self.backups.get_mut(at).zip(self.manifests.get(at)) {
            if let Some(next) = unless_damaged(chunks.next().await)? {
                let head = next.map(|(chunk, ())| Reverse((chunk, at)));
                self.heads.extend(head);
                break;
            }
            self.unreadable.insert(manifest.info.id);
        }
        Ok(())
    }

    /// Returns the next chunks, which can be none.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Located<ChunkUsers>>>, ArchiveError> {
        let mut window = Vec::new();
        while window.len() < self.window_len
            && let Some(Reverse((chunk, _))) = self.heads.peek().copied()
        {
            let mut users = ChunkUsers::new();
            while let Some(Reverse((head, at))) = self.heads.peek().copied()
                && head == chunk
            {
                self.heads.pop();
                let manifest = self.manifests.get(at);
                if manifest.is_some_and(|manifest| !manifest.gaps.contains(&chunk)) {
                    match users.last_mut() {
                        Some(last) if last.end == at => last.end += 1,
                        _ => users.push(at..at + 1),
                    }
                }
                self.advance(at).await?;
            }
            window.push(Sought {
                chunk,
                is_gap: users.is_empty(),
                with: users,
            });
        }
        if window.is_empty() {
            let rest = self.locator.search().await?;
            return Ok((!rest.is_empty()).then_some(rest));
        }
        self.locator.locate(window).await.map(Some)
    }
}
