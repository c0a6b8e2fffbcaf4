//! Selects the backups that have expired, and deletes their manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::Prune;
use crate::context::Copies;
use crate::error::unless_damaged;
use crate::manifest::{Manifest, backup_ids};
use crate::names::{self, BACKUPS};
use crate::{ArchiveError, Backup, BackupId, ErrorKind, PruneCandidate, Retention, locks};

impl Prune {
    pub(super) fn is_good(&self, manifest: &Manifest) -> bool {
        manifest.info.counts.gaps == 0 && !self.damage.backups().contains(&manifest.info.id)
    }

    pub(super) async fn load_backups(&mut self) -> Result<(), ArchiveError> {
        let context = &self.context;
        self.result.kept = backup_ids(context).await?;
        for id in &self.result.kept {
            match unless_damaged(Manifest::read(context, *id, Copies::AsNeeded).await)? {
                // The prefix was emptied with delete markers, and then used again.
                Some(manifest) if manifest.target != context.id && self.covered.contains(id) => {}
                Some(manifest) if manifest.target != context.id => {
                    let why = "it belongs to another target. Nothing was pruned. Move the files of that target to a directory or prefix of their own";
                    return Err(context.damage(&id.manifest(), why));
                }
                Some(manifest) => self.kept.push(Arc::new(manifest)),
                None => drop(self.unreadable.insert(*id)),
            }
        }
        Ok(())
    }

    /// An unreadable manifest gets the time of the backup before it.
    fn candidates(&self) -> Vec<PruneCandidate> {
        let (mut manifests, mut time_ms) = (self.kept.iter().peekable(), 0);
        let candidate = |&id: &BackupId| {
            let manifest = manifests.next_if(|manifest| manifest.info.id == id);
            time_ms = manifest.map_or(time_ms, |manifest| manifest.info.time_ms);
            let is_good = manifest.is_some_and(|manifest| self.is_good(manifest));
            PruneCandidate {
                id,
                time_ms,
                is_good,
            }
        };
        self.result.kept.iter().map(candidate).collect()
    }

    /// Returns the expired backups. If one of those that replace them proves damaged, the choice is made again.
    pub(super) async fn select(
        &mut self,
        retention: &Retention,
    ) -> Result<Vec<BackupId>, ArchiveError> {
        self.damage.survey(None).await?;
        loop {
            self.store_damage().await;
            let expired = retention.expired(&self.candidates());
            let Some(damaged) = self.damaged_successor(retention, &expired).await? else {
                self.unreadable.extend(&self.damage.unreadable);
                return Ok(expired);
            };
            let known = self.damage.backups().len();
            self.damage.survey(None).await?;
            if self.damage.backups().len() <= known {
                let why = format!(
                    "reads of the backup {damaged} fail intermittently. Nothing was pruned"
                );
                return Err(self.context.error(ErrorKind::Changed, why));
            }
        }
    }

    /// Reads what the next good backup does not share with an expired one, so that no intact backup gives way to a damaged
    /// one. The rows of the newest good backup are read too.
    async fn damaged_successor(
        &self,
        retention: &Retention,
        expired: &[BackupId],
    ) -> Result<Option<BackupId>, ArchiveError> {
        let mut good = self.kept.clone();
        good.retain(|kept| {
            let id = kept.info.id;
            self.is_good(kept) && retention.is_own(id) && expired.binary_search(&id).is_err()
        });
        let mut successors = BTreeMap::new();
        for id in expired {
            if let Some(next) = good.get(good.partition_point(|kept| kept.info.id < *id)) {
                let runs = id.number.saturating_add(1)..=next.info.id.number;
                successors.entry(next.info.id).or_insert((next, Some(runs)));
            }
        }
        if let Some(newest) = good.last().filter(|_| !expired.is_empty()) {
            successors.entry(newest.info.id).or_insert((newest, None));
        }
        for (id, (manifest, runs)) in successors {
            let (context, manifest) = (Arc::clone(&self.context), Arc::clone(manifest));
            let lost = count_lost(&Backup { context, manifest }, runs).await;
            if unless_damaged(lost)? != Some(0) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// A backup stays, with all that it needs, if it is locked or the target refuses to delete a copy of its manifest.
    pub(super) async fn remove_backups(
        &mut self,
        expired: Vec<BackupId>,
    ) -> Result<(), ArchiveError> {
        let mut locked = BTreeSet::new();
        for id in &expired {
            if locks::locked_until_ms(&self.context, *id).await? > self.context.clock.wall() {
                locked.insert(*id);
            }
        }
        let mut files = self.context.list(BACKUPS).all().await?;
        let is_expired = |id| expired.binary_search(&id).is_ok() && !locked.contains(&id);
        files.retain(|file| BackupId::of_manifest(&file.name).is_some_and(is_expired));
        let refused = self.remove(files).await?;
        let is_refused = |id: &BackupId| {
            let copies = names::copies(&id.manifest());
            locked.contains(id) || copies.iter().any(|name| refused.contains(name))
        };
        let result = &mut self.result;
        (result.retained, result.removed) = expired.into_iter().partition(is_refused);
        let stays = |id: &BackupId| result.removed.binary_search(id).is_err();
        result.kept.retain(stays);
        self.unreadable.retain(stays);
        self.kept.retain(|kept| stays(&kept.info.id));
        Ok(())
    }
}

/// Reads all rows, and the chunks in the packs of some runs. Returns how many of these chunks are lost.
async fn count_lost(
    backup: &Backup,
    runs: Option<RangeInclusive<u32>>,
) -> Result<u64, ArchiveError> {
    let (mut rows, mut lost) = (backup.rows(), 0);
    while rows.next().await?.is_some() {}
    if runs.is_some() {
        let mut chunks = backup.chunks().await?;
        chunks.only_runs = runs;
        while let Some(read) = chunks.next().await? {
            lost += u64::from(read.stored.is_err());
        }
    }
    Ok(lost)
}
