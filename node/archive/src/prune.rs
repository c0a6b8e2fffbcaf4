//! Removes old backups, and the data that only they need.
//!
//! ```text
//!   1  count    the bytes that the kept backups use in each pack; stop if anything is in doubt
//!   2  delete   the old manifests, the unused pieces and the unused packs. This needs no free space
//!   3  write    new packs with the used chunks of the sparse packs, and a new index
//!   4  delete   the old index, and then the sparse packs
//! ```
//!
//! If the target is too full for step 3, steps 3 and 4 are repeated with as many sparse packs as fit.
//!
//! After every single operation, each backup that still has a manifest is complete. An interruption leaves only unused
//! files and chunks with two locations, which the next prune removes.

mod census;
mod packs;
mod pieces;

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::census::Census;
use crate::context::{Context, Copies};
use crate::files::Listed;
use crate::inventory::Inventory;
use crate::manifest::{Manifest, backup_ids};
use crate::names::{self, BACKUPS};
use crate::{ArchiveError, Backup, BackupId, ErrorKind, Fault, RowStream, markers};

/// The damaged files that the result names.
const NAMED_FILES: usize = 100;

/// Whether a prune changes the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PruneMode {
    /// It deletes files.
    Delete,
    /// It only reads, and estimates the result.
    DryRun,
}

/// The result of a prune.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pruned {
    /// The remaining backups, the oldest first.
    pub kept: Vec<BackupId>,
    /// The removed backups, the oldest first.
    pub removed: Vec<BackupId>,
    /// How much smaller the target has become.
    pub freed_bytes: u64,
    /// The bytes that were copied into new packs.
    pub repacked_bytes: u64,
    /// The unused bytes in packs that stay, because the target lacks the free space to copy their used chunks.
    pub unreclaimed_bytes: u64,
    /// The paths or URLs of some damaged files that the prune has met.
    pub damaged_files: Vec<String>,
}

/// The number of the oldest backups that are removed, given the gaps of each backup.
fn expired(gaps: &[u64], keep: NonZeroU32) -> usize {
    let complete = gaps
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, gaps)| **gaps == 0);
    let mut positions = complete.map(|(at, _)| at);
    positions.nth(keep.get() as usize - 1).unwrap_or(0)
}

struct Prune {
    context: Arc<Context>,
    mode: PruneMode,
    /// The oldest first.
    kept: Vec<Manifest>,
    /// The runs of unfinished backups, whose files are spared.
    unfinished: BTreeSet<BackupId>,
    /// When the first of these runs began, by the target's clock.
    unfinished_since_ms: Option<u64>,
    /// All runs that had a marker at the start.
    known: BTreeSet<BackupId>,
    result: Pruned,
    written: u64,
}

/// Says that nothing was deleted because of some damage.
fn in_doubt(error: ArchiveError, advice: &str) -> ArchiveError {
    match error.kind() {
        ErrorKind::Damaged => error.and(format_args!("Nothing was pruned. {advice}")),
        _ => error,
    }
}

pub(crate) async fn prune(
    context: Arc<Context>,
    keep: NonZeroU32,
    mode: PruneMode,
) -> Result<Pruned, ArchiveError> {
    let mut prune = Prune::begin(context, keep, mode).await?;
    // Without a manifest, nothing tells which data is needed.
    if prune.kept.is_empty() {
        return Ok(prune.result);
    }
    let packs = Inventory::load(&prune.context).await?.present;
    let scopes = packs.split(prune.context.tuning.blocks_per_pass);
    for (pass, scope) in scopes.into_iter().enumerate() {
        let census = Census::take(&prune, scope).await?;
        if pass == 0 {
            prune.remove_backups(&census).await?;
            prune.sweep_pieces().await?;
        }
        prune.collect_packs(&census).await?;
    }
    let findings = prune.context.take_findings().files.into_iter();
    let damaged = findings.filter(|(_, fault)| *fault == Fault::Damaged);
    Ok(Pruned {
        freed_bytes: prune.result.freed_bytes.saturating_sub(prune.written),
        damaged_files: damaged.map(|(file, _)| file).take(NAMED_FILES).collect(),
        ..prune.result
    })
}

impl Prune {
    /// Stops all running backups, and then selects the backups.
    async fn begin(
        context: Arc<Context>,
        keep: NonZeroU32,
        mode: PruneMode,
    ) -> Result<Self, ArchiveError> {
        let newest = backup_ids(&context).await?.last().map_or(0, |id| id.number);
        let mut prune = Self {
            context: Arc::clone(&context),
            mode,
            kept: Vec::new(),
            unfinished: BTreeSet::new(),
            unfinished_since_ms: None,
            known: BTreeSet::new(),
            result: Pruned::default(),
            written: 0,
        };
        let mut obsolete = Vec::new();
        for marker in markers::list(&context).await? {
            prune.known.insert(marker.run);
            if marker.run.number <= newest {
                obsolete.push(marker.name);
                continue;
            }
            let since = prune.unfinished_since_ms.get_or_insert(marker.modified_ms);
            *since = marker.modified_ms.min(*since);
            prune.unfinished.insert(marker.run);
        }
        if mode == PruneMode::Delete {
            markers::remove_partial_files(&context).await?;
            context.remove_all(obsolete).await?;
            for run in &prune.unfinished {
                markers::stop(&context, *run).await?;
            }
        }
        let mut gaps = Vec::new();
        let ids = backup_ids(&context).await?;
        for id in &ids {
            gaps.push(prune.manifest(*id).await?.info.counts.gaps);
        }
        let (removed, kept) = ids.split_at(expired(&gaps, keep));
        for id in kept {
            let manifest = prune.manifest(*id).await?;
            prune.kept.push(manifest);
        }
        (prune.result.removed, prune.result.kept) = (removed.to_vec(), kept.to_vec());

        Ok(prune)
    }

    async fn manifest(&self, id: BackupId) -> Result<Manifest, ArchiveError> {
        let context = &self.context;
        let manifest = match Manifest::read(context, id, Copies::AsNeeded).await {
            Ok(manifest) if manifest.target != context.id => {
                Err(context.damage(&id.manifest(), "it belongs to another target"))
            }
            manifest => manifest,
        };
        manifest.map_err(|error| in_doubt(error, &self.how_to_abandon(id)))
    }

    fn how_to_abandon(&self, id: BackupId) -> String {
        let [first, second] = names::copies(&self.context.path(&id.manifest()));
        format!("To discard the backup {id}, delete {first} and {second}")
    }

    /// The position of the newest backup without gaps.
    fn newest_complete(&self) -> Option<usize> {
        self.kept
            .iter()
            .rposition(|kept| kept.info.counts.gaps == 0)
    }

    /// An older backup may be the last one that can be restored, so the newest complete backup must be intact.
    async fn remove_backups(&mut self, census: &Census) -> Result<(), ArchiveError> {
        let newest = self.newest_complete().and_then(|at| self.kept.get(at));
        let Some(newest) = newest.filter(|_| !self.result.removed.is_empty()) else {
            return Ok(());
        };
        let (id, target) = (newest.info.id, self.context.target.arguments());
        if census.is_newest_incomplete {
            let why = format!(
                "packs of the backup {id} are missing or truncated. Nothing was pruned. Make a new backup first: `cairn backup create {target}`"
            );
            return Err(self.context.error(ErrorKind::Damaged, why));
        }
        let mut rows = RowStream::new(&self.context, &newest.lists, Copies::AsNeeded);
        let advice = self.how_to_abandon(id);
        while rows
            .next()
            .await
            .map_err(|error| in_doubt(error, &advice))?
            .is_some()
        {}
        self.read_successor().await?;
        let mut files = self.context.list(BACKUPS).all().await?;
        let removed = &self.result.removed;
        let is_removed = |id| removed.binary_search(&id).is_ok();
        files.retain(|file| BackupId::of_manifest(&file.name).is_some_and(is_removed));
        self.remove(files).await
    }

    /// Reads the packs that the oldest kept backup does not share with the oldest removed one, so that no intact backup gives
    /// way to a damaged one. Regular prunes thus read each pack once.
    async fn read_successor(&self) -> Result<(), ArchiveError> {
        let (Some(removed), Some(kept)) = (self.result.removed.first(), self.kept.first()) else {
            return Ok(());
        };
        let id = kept.info.id;
        let backup = Backup::new(&self.context, self.manifest(id).await?);
        let mut chunks = backup.chunks().await?;
        chunks.only_runs = Some(removed.number.saturating_add(1)..=id.number);
        let advice = self.how_to_abandon(id);
        while let Some(read) = chunks
            .next()
            .await
            .map_err(|error| in_doubt(error, &advice))?
        {
            if let Err(loss) = read.stored {
                let target = self.context.target.arguments();
                let why = format!(
                    "the backup {id} is damaged: {loss}. Nothing was pruned. `cairn backup verify {target} --backup {id}` says how to repair it. {advice}"
                );
                return Err(self.context.error(ErrorKind::Damaged, why));
            }
        }
        Ok(())
    }

    /// Deletes files, unless a backup has begun since the start and may count on them.
    async fn remove(&mut self, files: Vec<Listed>) -> Result<(), ArchiveError> {
        self.result.freed_bytes += files.iter().map(|file| file.len).sum::<u64>();
        if files.is_empty() || self.mode == PruneMode::DryRun {
            return Ok(());
        }
        self.check_alone().await?;
        let names: Vec<String> = files.into_iter().map(|file| file.name).collect();
        self.context.remove_all(names).await?;
        self.check_alone().await
    }

    async fn check_alone(&self) -> Result<(), ArchiveError> {
        let mut is_alone = true;
        for marker in markers::list(&self.context).await? {
            if !self.known.contains(&marker.run) {
                markers::stop(&self.context, marker.run).await?;
                is_alone = false;
            }
        }
        let (ids, Pruned { kept, removed, .. }) = (backup_ids(&self.context).await?, &self.result);
        let is_known = |id| kept.binary_search(id).is_ok() || removed.binary_search(id).is_ok();
        if is_alone && ids.iter().all(is_known) {
            return Ok(());
        }
        let why = "a backup has begun during the prune, so the prune has stopped. Repeat it later";
        Err(self.context.error(ErrorKind::Changed, why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_with_gaps_do_not_count_and_newer_ones_stay() {
        for (gaps, keep, expected) in [
            (&[][..], 1, 0),
            (&[0, 0, 0], 1, 2),
            (&[0, 0, 0], 3, 0),
            (&[0, 0, 0], 4, 0),
            (&[0, 0, 5, 5], 1, 1),
            (&[5, 0, 5, 0], 2, 1),
            (&[5, 0, 5], 2, 0),
            (&[5, 5], 1, 0),
        ] {
            assert_eq!(
                expired(gaps, NonZeroU32::new(keep).unwrap()),
                expected,
                "{gaps:?}"
            );
        }
    }
}
