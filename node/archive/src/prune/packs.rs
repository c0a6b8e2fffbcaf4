//! Deletes unused packs, copies the used chunks out of sparse packs, and replaces the index.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::census::{Census, Fate, Needed};
use super::{Prune, PruneMode};
use crate::entry::Entry;
use crate::fetcher::{Check, Fetched, Fetcher};
use crate::index::writer::IndexWriter;
use crate::inventory::PackSet;
use crate::locator::Located;
use crate::names::{FileId, FileKind};
use crate::packer::Packer;
use crate::run::Run;
use crate::{ArchiveError, ErrorKind};

/// What a new index has replaced.
struct Replaced {
    index_files: BTreeSet<FileId>,
    /// The packs that the new index names. A sparse pack is among them if a chunk in it is unreadable.
    referenced: PackSet,
}

impl Prune {
    pub(super) async fn collect_packs(&mut self, census: &Census) -> Result<(), ArchiveError> {
        let (mut is_outdated, mut sparse_bytes, mut used_bytes) = (census.has_unindexed, 0, 0);
        let mut listing = self.context.list(FileKind::Pack.folder());
        while let Some(mut page) = listing.next().await? {
            page.retain(|file| {
                let pack = FileId::of_name(&file.name, FileKind::Pack);
                let fate = pack.map_or(Fate::Keep, |pack| census.fate(self, pack));
                if let Fate::Repack { used } = fate {
                    sparse_bytes += file.len;
                    used_bytes += u64::from(used);
                }
                is_outdated |= fate != Fate::Keep;
                fate == Fate::Delete
            });
            self.remove(page).await?;
        }
        self.result.repacked_bytes += used_bytes;
        if self.mode == PruneMode::DryRun {
            self.result.freed_bytes += sparse_bytes.saturating_sub(used_bytes);
            return Ok(());
        }
        if !is_outdated {
            return Ok(());
        }
        let run = Run::new(&self.context, self.result.kept.last().copied(), None);
        let replaced = self.rewrite(census, &run).await?;
        self.written += run.written();
        let is_replaced = |_: &Self, file| replaced.index_files.contains(&file);
        self.remove_selected(FileKind::Index, is_replaced).await?;
        let is_emptied = |prune: &Self, pack| {
            census.fate(prune, pack) != Fate::Keep && !replaced.referenced.contains(pack)
        };
        self.remove_selected(FileKind::Pack, is_emptied).await
    }

    async fn remove_selected(
        &mut self,
        kind: FileKind,
        selects: impl Fn(&Self, FileId) -> bool,
    ) -> Result<(), ArchiveError> {
        let mut listing = self.context.list(kind.folder());
        while let Some(mut page) = listing.next().await? {
            page.retain(|file| {
                FileId::of_name(&file.name, kind).is_some_and(|id| selects(self, id))
            });
            self.remove(page).await?;
        }
        Ok(())
    }

    /// Writes an index of all needed chunks, in which only unreadable chunks remain in sparse packs.
    async fn rewrite(&self, census: &Census, run: &Arc<Run>) -> Result<Replaced, ArchiveError> {
        let (mut index, mut packer) = (IndexWriter::new(run), Packer::new(run));
        let (mut needed, mut referenced) = (Needed::load(self).await?, PackSet::default());
        let mut fetcher = Fetcher::new(&self.context, Check::Tag);
        while let Some(all) = needed.next().await? {
            let (moving, mut staying): (Vec<_>, Vec<_>) = all.into_iter().partition(|located| {
                matches!(located.places.as_slice(), [place] if census.fate(self, place.pack) != Fate::Keep)
            });
            fetcher.add(moving);
            while let Some(Fetched { located, stored }) = fetcher.next().await? {
                match stored {
                    Ok(stored) => packer.put(located.sought.chunk, stored).await?,
                    Err(_) => staying.push(located),
                }
            }
            let mut entries = Vec::new();
            for Located { sought, places, .. } in staying {
                for location in places {
                    referenced.insert(location.pack);
                    let chunk = sought.chunk;
                    entries.push(Entry { chunk, location });
                }
            }
            index.extend(entries).await?;
        }
        packer.flush().await?;
        index.flush().await?;
        if needed.lost > census.lost {
            let why = "files have disappeared during the prune, so the prune has stopped";
            return Err(self.context.error(ErrorKind::Changed, why));
        }
        let is_old = |file: &FileId| file.run != run.id && !self.unfinished.contains(&file.run);
        Ok(Replaced {
            index_files: needed.locator.index.files().filter(is_old).collect(),
            referenced,
        })
    }
}
