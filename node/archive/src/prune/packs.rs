//! Deletes unused packs, copies the used chunks out of sparse packs, and replaces the index.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::census::{Census, Fate, Needed};
use super::{Prune, PruneMode};
use crate::entry::Entry;
use crate::fetcher::{Check, Fetched, Fetcher};
use crate::index::writer::IndexWriter;
use crate::locator::Located;
use crate::names::{FileId, FileKind};
use crate::pack_set::PackSet;
use crate::packer::Packer;
use crate::run::Run;
use crate::{ArchiveError, BackupId, ErrorKind, locks, markers};

/// The most rounds of a pass. Each round reads the whole index, and can copy at least half as much again as the last one.
const ROUNDS_MAX: usize = 32;

/// The sparse packs that are emptied together.
#[derive(Default)]
struct Round {
    packs: PackSet,
    newest_run: Option<BackupId>,
    used_bytes: u64,
    unused_bytes: u64,
    /// The unused bytes of the sparse packs that have to wait.
    deferred_bytes: u64,
}

/// What a new index has replaced.
struct Replaced {
    index_files: BTreeSet<FileId>,
    /// The packs that the new index names. A sparse pack is among them if it has to wait, or if a chunk in it is unreadable.
    referenced: PackSet,
}

impl Prune {
    pub(super) async fn collect_packs(&mut self, census: &Census) -> Result<(), ArchiveError> {
        let (mut is_outdated, mut used_bytes) = (census.is_index_faulty, 0);
        let mut listing = self.context.list(FileKind::Pack.folder());
        while let Some(mut page) = listing.next().await? {
            page.retain(|file| {
                let pack = FileId::of_name(&file.name, FileKind::Pack);
                let fate = pack.map_or(Fate::Keep, |pack| census.fate(pack));
                if let Fate::Repack { used } = fate {
                    used_bytes += u64::from(used);
                }
                is_outdated |= fate != Fate::Keep;
                match fate {
                    Fate::Keep => false,
                    // A dry run counts the pack as deleted, and the copy of its chunks as written.
                    Fate::Repack { .. } => self.mode == PruneMode::DryRun,
                    Fate::Delete => true,
                }
            });
            self.remove(page).await?;
        }
        if self.mode == PruneMode::DryRun {
            self.result.repacked_bytes += used_bytes;
            self.written += used_bytes;
            return Ok(());
        }
        // Where nothing can be deleted, copies would only add to the target.
        if is_outdated
            && (self.result.freed_bytes > 0 || self.context.can_delete().await)
            && locks::may_rewrite_index(&self.context, None).await?
        {
            self.repack(census).await?;
            self.unmark().await;
        }
        Ok(())
    }

    /// Empties the sparse packs in one round, or in several if the target is too full for that.
    async fn repack(&mut self, census: &Census) -> Result<(), ArchiveError> {
        let (mut handled, mut budget) = (PackSet::default(), u64::MAX);
        for _ in 0..ROUNDS_MAX {
            let round = self.plan_round(census, &handled, budget).await?;
            if round.used_bytes == 0 && round.deferred_bytes > 0 {
                break;
            }
            // The copies must sort as newer than their originals, or another prune could delete them while this one deletes those.
            let newest = self.result.kept.last().copied().max(round.newest_run);
            let run = Run::new(&self.context, newest, None);
            let rewritten = match self.mark(run.id, &round).await {
                Ok(()) => self.rewrite(census, &round.packs, &run).await,
                Err(error) => Err(error),
            };
            self.written += run.written();
            match rewritten {
                Ok(replaced) => {
                    self.remove_replaced(census, &replaced).await?;
                    self.result.repacked_bytes += round.used_bytes;
                    if round.deferred_bytes == 0 {
                        return Ok(());
                    }
                    handled.add_all(&round.packs);
                    budget = budget.saturating_add(round.unused_bytes);
                }
                Err(error) if error.kind() == ErrorKind::Full => {
                    // The originals of these copies are all still there.
                    for kind in [FileKind::Index, FileKind::Pack] {
                        let is_copy = |file: FileId| file.run == run.id;
                        self.remove_selected(kind, is_copy).await?;
                    }
                    if round.used_bytes == 0 {
                        break;
                    }
                    budget = run.written().min(round.used_bytes) / 2;
                }
                Err(error) => return Err(error),
            }
        }
        let rest = self.plan_round(census, &handled, 0).await?;
        self.result.unreclaimed_bytes += rest.deferred_bytes;
        Ok(())
    }

    /// Makes a round that copies chunks visible to other prunes.
    async fn mark(&mut self, run: BackupId, round: &Round) -> Result<(), ArchiveError> {
        self.unmark().await;
        if round.used_bytes > 0 {
            self.known.insert(run);
            markers::begin(&self.context, run).await?;
            self.copying = Some(run);
        }
        Ok(())
    }

    async fn unmark(&mut self) {
        if let Some(run) = self.copying.take() {
            self.context.tidy(vec![markers::begun(run)]).await;
        }
    }

    /// Selects sparse packs whose used bytes fit into `budget`. A pack is `handled` once, although it can stay.
    async fn plan_round(
        &self,
        census: &Census,
        handled: &PackSet,
        budget: u64,
    ) -> Result<Round, ArchiveError> {
        let mut round = Round::default();
        let mut listing = self.context.list(FileKind::Pack.folder());
        while let Some(page) = listing.next().await? {
            for file in page {
                if let Some(pack) = FileId::of_name(&file.name, FileKind::Pack)
                    && let Fate::Repack { used } = census.fate(pack)
                    && !handled.contains(pack)
                {
                    let (used, unused) = (u64::from(used), u64::from(pack.len - used));
                    if round.used_bytes + used <= budget {
                        round.packs.insert(pack);
                        round.newest_run = round.newest_run.max(Some(pack.run));
                        round.used_bytes += used;
                        round.unused_bytes += unused;
                    } else {
                        round.deferred_bytes += unused;
                    }
                }
            }
        }
        Ok(round)
    }

    async fn remove_replaced(
        &mut self,
        census: &Census,
        replaced: &Replaced,
    ) -> Result<(), ArchiveError> {
        let is_replaced = |file| replaced.index_files.contains(&file);
        self.remove_selected(FileKind::Index, is_replaced).await?;
        let is_emptied =
            |pack| census.fate(pack) != Fate::Keep && !replaced.referenced.contains(pack);
        self.remove_selected(FileKind::Pack, is_emptied).await
    }

    async fn remove_selected(
        &mut self,
        kind: FileKind,
        selects: impl Fn(FileId) -> bool,
    ) -> Result<(), ArchiveError> {
        let mut listing = self.context.list(kind.folder());
        while let Some(mut page) = listing.next().await? {
            page.retain(|file| FileId::of_name(&file.name, kind).is_some_and(&selects));
            self.remove(page).await?;
        }
        Ok(())
    }

    /// Writes an index of all needed chunks, in which only unreadable chunks remain in the packs `emptied`.
    async fn rewrite(
        &self,
        census: &Census,
        emptied: &PackSet,
        run: &Arc<Run>,
    ) -> Result<Replaced, ArchiveError> {
        let (mut index, mut packer) = (IndexWriter::new(run), Packer::new(run));
        let (mut needed, mut referenced) = (Needed::load(self).await?, PackSet::default());
        // A wrong chunk must not move from a suspect pack into a trusted one.
        let mut fetcher = Fetcher::new(&self.context, Check::Hash);
        while let Some(all) = needed.next().await? {
            let (moving, mut staying): (Vec<_>, Vec<_>) = all.into_iter().partition(|located| {
                matches!(located.places.as_slice(), [place] if emptied.contains(place.pack))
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
        let old = &needed.union.locator.index;
        let files = old.files().chain(old.damaged.iter().copied());
        Ok(Replaced {
            index_files: files.filter(|file| file.run != run.id).collect(),
            referenced,
        })
    }
}
