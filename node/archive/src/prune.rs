//! Removes old backups, and the data that only they need.
//!
//! ```text
//!   1  select   the expired backups, check those that replace them, and delete their manifests
//!   2  delete   the pieces and packs that no kept backup uses. This needs no free space
//!   3  write    new packs with the used chunks of the sparse packs, and a new index
//!   4  delete   the old index, and then the sparse packs
//! ```
//!
//! If the target is too full for step 3, steps 3 and 4 are repeated with as many sparse packs as fit.
//!
//! After every single operation, each backup that still has a manifest is complete. An interruption leaves only unused
//! files and chunks with two locations, which the next prune removes.

mod backups;
mod census;
mod packs;
mod pieces;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::census::Census;
use crate::context::Context;
use crate::damage::KnownDamage;
use crate::files::Listed;
use crate::index::Index;
use crate::inventory::Inventory;
use crate::lease::{self, DeletionLease};
use crate::manifest::{Manifest, backup_ids};
use crate::pack_set::PackSet;
use crate::run::Run;
use crate::{ArchiveError, BackupId, ErrorKind, Fault, Retention, locks, markers, tuning};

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
    /// Those of the remaining backups that have expired, but that the target refuses to delete.
    pub retained: Vec<BackupId>,
    /// The first refusal to delete a file.
    pub refusal: Option<String>,
    /// How much smaller the target has become.
    pub freed_bytes: u64,
    /// Whether a bucket with versioning keeps the deleted files as noncurrent versions.
    pub kept_as_versions: bool,
    /// The bytes that were copied into new packs.
    pub repacked_bytes: u64,
    /// The unused bytes in packs that stay, because the target lacks the free space to copy their used chunks.
    pub unreclaimed_bytes: u64,
    /// The paths or URLs of some damaged files that the prune has met.
    pub damaged_files: Vec<String>,
    /// The damaged backups that the prune could not record in the target. A dry run records none.
    pub unrecorded: Vec<BackupId>,
}

struct Prune {
    context: Arc<Context>,
    mode: PruneMode,
    /// The readable manifests of the backups that were not removed, the oldest first.
    kept: Vec<Arc<Manifest>>,
    /// The kept backups whose manifests or chunk rows are unreadable.
    unreadable: BTreeSet<BackupId>,
    /// The backups behind delete markers or newer versions.
    covered: BTreeSet<BackupId>,
    damage: KnownDamage,
    /// The runs that have failed since the newest backup.
    unfinished: BTreeSet<BackupId>,
    /// When the first of these runs began, by the target's clock.
    unfinished_since_ms: Option<u64>,
    /// All runs that had a marker at the start.
    known: BTreeSet<BackupId>,
    /// The marked run that is copying chunks. Another prune stops it before it takes the copies for unused.
    copying: Option<BackupId>,
    lease: Option<DeletionLease>,
    result: Pruned,
    written: u64,
}

pub(crate) async fn prune(
    context: Arc<Context>,
    retention: &Retention,
    mode: PruneMode,
) -> Result<Pruned, ArchiveError> {
    let mut prune = Prune::begin(context, mode).await?;
    let outcome = run(&mut prune, retention).await;
    if let Some(lease) = prune.lease {
        lease.release(&prune.context).await;
    }
    outcome
}

async fn run(prune: &mut Prune, retention: &Retention) -> Result<Pruned, ArchiveError> {
    let mode = prune.mode;
    let recorded = prune.damage.backups().clone();
    prune.load_backups().await?;
    let mut packs = Inventory::load(&prune.context).await?.present;
    if mode == PruneMode::Delete {
        prune.check_alone().await?;
    }
    prune.repair_index(&packs).await?;
    let expired = prune.select(retention).await?;
    prune.remove_backups(expired).await?;
    let doubt = prune.doubt(&recorded);
    // Without the metadata of a backup, only a marker proves that a pack is a leftover.
    if doubt.is_some() || prune.kept.is_empty() {
        packs.keep_runs(&prune.unfinished);
    }
    let scopes = packs.split(prune.context.tuning.blocks_per_pass);
    for (pass, scope) in scopes.into_iter().enumerate() {
        let census = Census::take(prune, scope).await?;
        if pass == 0 && doubt.is_none() {
            prune.sweep_pieces().await?;
        }
        prune.collect_packs(&census).await?;
    }
    prune.damage.collect();
    if mode == PruneMode::Delete && !prune.damage.is_empty() {
        prune.damage.survey(None).await?;
        prune.store_damage().await;
    }
    if let Some(id) = doubt {
        let (target, deleted) = (prune.context.target.arguments(), prune.result.removed.len());
        let advice = if prune.newest_good() > Some(id) {
            "Put its files back if you have a copy".to_owned()
        } else {
            format!("Run `cairn backup create {target}`")
        };
        let mut why = format!(
            "the metadata of the backup {id} is damaged, so the prune has kept all data that it may need. {advice}, and then prune again"
        );
        if deleted > 0 && mode == PruneMode::Delete {
            why = format!("{why}. Expired backups that were deleted: {deleted}");
        }
        return Err(prune.context.error(ErrorKind::Damaged, why));
    }
    let findings = prune.context.take_findings().files.into_iter();
    let damaged = findings.filter(|(_, fault)| *fault == Fault::Damaged);
    Ok(Pruned {
        freed_bytes: prune.result.freed_bytes.saturating_sub(prune.written),
        kept_as_versions: prune.context.files.keeps_removed_files().await?,
        damaged_files: damaged.map(|(file, _)| file).take(NAMED_FILES).collect(),
        unrecorded: prune.damage.unrecorded(),
        ..prune.result.clone()
    })
}

impl Prune {
    /// Stops all running backups.
    async fn begin(context: Arc<Context>, mode: PruneMode) -> Result<Self, ArchiveError> {
        context.check_current_format().await?;
        let ids = backup_ids(&context).await?;
        let newest = ids.last().map_or(0, |id| id.number);
        let mut prune = Self {
            context: Arc::clone(&context),
            mode,
            kept: Vec::new(),
            unreadable: BTreeSet::new(),
            covered: locks::covered_backups(&context).await?,
            damage: KnownDamage::load(&context).await?,
            unfinished: BTreeSet::new(),
            unfinished_since_ms: None,
            known: BTreeSet::new(),
            copying: None,
            lease: None,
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
            lease::tidy(&context).await?;
            let is_tidy = context.tidy(obsolete).await;
            let marked = if is_tidy {
                &prune.unfinished
            } else {
                &prune.known
            };
            for run in marked {
                if ids.binary_search(run).is_err() {
                    markers::stop(&context, *run).await?;
                }
            }
        }
        Ok(prune)
    }

    /// A pack that has lost its index entries looks unused, but may have the intact copies of damaged chunks.
    async fn repair_index(&mut self, packs: &PackSet) -> Result<(), ArchiveError> {
        if self.mode == PruneMode::DryRun || self.damage.is_empty() {
            return Ok(());
        }
        let run = Run::new(&self.context, self.result.kept.last().copied(), None);
        let context = &self.context;
        self.known.insert(run.id);
        let repair = async {
            // Another prune may have taken these packs for unused. The marker stays, so that it stops that prune later too.
            markers::begin(context, run.id).await?;
            lease::outwait(context).await?;
            Index::load(context).await?.repair(&run, packs).await?;
            markers::check_running(context, run.id).await
        };
        let repaired = repair.await;
        self.written += run.written();
        match repaired {
            Err(error) if error.kind() == ErrorKind::Full => Ok(()),
            repaired => repaired,
        }
    }

    /// A prune must also work on a target that is too full for the record.
    async fn store_damage(&mut self) {
        if self.mode == PruneMode::Delete {
            drop(self.damage.store().await);
        }
    }

    fn newest_good(&self) -> Option<BackupId> {
        Some(self.kept.iter().rfind(|kept| self.is_good(kept))?.info.id)
    }

    /// Returns a backup whose unreadable metadata keeps all data alive. That lasts until an earlier command has `recorded`
    /// the damage too and a newer backup is good, because one failed read proves no loss.
    fn doubt(&self, recorded: &BTreeSet<BackupId>) -> Option<BackupId> {
        let newest_good = self.newest_good();
        let was_pruned =
            |id: &BackupId| self.covered.contains(id) && self.result.retained.contains(id);
        let mut unreadable = self.unreadable.iter().copied().filter(|id| !was_pruned(id));
        unreadable.find(|id| !recorded.contains(id) || Some(*id) > newest_good)
    }

    /// Deletes files, unless a backup has begun since the start and may count on them. Returns those that the target keeps.
    async fn remove(&mut self, mut files: Vec<Listed>) -> Result<BTreeSet<String>, ArchiveError> {
        let mut refused = BTreeSet::new();
        if self.mode == PruneMode::DryRun {
            refused = locks::locked_files(&self.context, &files).await?;
        } else if !files.is_empty() {
            self.check_alone().await?;
            for batch in files.chunks(tuning::REQUESTS) {
                // After a failure the lease is not released, because a request may still be under way.
                let lease = self.take_lease().await?;
                let names = batch.iter().map(|file| file.name.clone()).collect();
                for (name, error) in lease.remove_all(&self.context, names).await? {
                    self.result.refusal.get_or_insert_with(|| error.to_string());
                    refused.insert(name);
                }
                self.lease = Some(lease);
            }
            self.check_alone().await?;
        }
        files.retain(|file| !refused.contains(&file.name));
        for file in files {
            self.result.freed_bytes += file.len;
            self.context.forget_finding(&file.name);
        }
        Ok(refused)
    }

    async fn take_lease(&mut self) -> Result<DeletionLease, ArchiveError> {
        match self.lease.take() {
            Some(lease) if !lease.needs_renewal(&self.context) => return Ok(lease),
            Some(lease) => lease.release(&self.context).await,
            None => {}
        }
        let lease = DeletionLease::take(&self.context).await?;
        if let Err(error) = self.check_alone().await {
            lease.release(&self.context).await;
            return Err(error);
        }
        Ok(lease)
    }

    async fn check_alone(&mut self) -> Result<(), ArchiveError> {
        if let Some(run) = self.copying {
            markers::check_running(&self.context, run).await?;
        }
        let mut is_alone = true;
        for marker in markers::list(&self.context).await? {
            if !self.known.contains(&marker.run) {
                markers::stop(&self.context, marker.run).await?;
                is_alone = false;
            }
        }
        let (ids, Pruned { kept, removed, .. }) = (backup_ids(&self.context).await?, &self.result);
        let is_known = |id| kept.binary_search(id).is_ok() || removed.binary_search(id).is_ok();
        if !ids.iter().all(is_known) {
            // The new backup may count on files that were just deleted.
            for id in ids.iter().filter(|id| !is_known(*id)) {
                self.damage.suspect_rows(*id);
            }
            drop(self.damage.report().await);
        } else if is_alone {
            return Ok(());
        }
        let why = "a backup or another prune has begun during the prune, so the prune has stopped. Repeat it later";
        Err(self.context.error(ErrorKind::Changed, why))
    }
}
