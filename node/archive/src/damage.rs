//! What is known about the damage in a target.
//!
//! A file in which a read has failed is a *suspect*. No new backup relies on a suspect pack, but readers still use its
//! intact chunks. A [`survey`] decides which backups are damaged, and a [`record`] in the target keeps the
//! suspects and that verdict.

mod record;
mod survey;

use std::collections::BTreeSet;
use std::sync::Arc;

use self::record::{DamageRecord, StoredRecords};
use self::survey::Survey;
use crate::context::{Context, Copies, Suspects};
use crate::error::unless_damaged;
use crate::manifest::backup_ids;
use crate::pack_set::PackSet;
use crate::sample::{Progress, Sample, Share};
use crate::{ArchiveError, BackupId, ErrorKind, locks, names};

/// Whether a backup can be restored, as far as is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Nothing is known to be lost.
    Good,
    /// The store could not read some chunks for it.
    Gaps,
    /// The target has lost its manifest, or some of its rows or chunks.
    Damaged,
    /// A record of damage is unreadable, and the data has not been read since.
    Unverified,
}

/// The recorded damage, with what this command has added.
pub(crate) struct KnownDamage {
    context: Arc<Context>,
    /// What the target had when it was last read or written.
    stored: DamageRecord,
    record: DamageRecord,
    /// The backups whose manifests or chunk rows the last survey could not read.
    pub(crate) unreadable: BTreeSet<BackupId>,
}

impl KnownDamage {
    pub(crate) async fn load(context: &Arc<Context>) -> Result<Self, ArchiveError> {
        let record = record::read(context).await?.record;
        Ok(Self {
            context: Arc::clone(context),
            stored: record.clone(),
            record,
            unreadable: BTreeSet::new(),
        })
    }

    /// Loads the record. It surveys the backups only if there is damage, and the verdict does not cover `newest`.
    pub(crate) async fn verdict(
        context: &Context,
        newest: Option<BackupId>,
    ) -> Result<Self, ArchiveError> {
        let mut known = Self::load(&context.fresh(context.id)).await?;
        if !known.is_unverified() && (known.record.needs_survey || known.record.newest < newest) {
            known.refresh().await?;
        }
        Ok(known)
    }

    /// Records that a read of a backup's manifest or rows has failed, unless the target knows that already.
    pub(crate) async fn record_unreadable(
        context: &Context,
        id: BackupId,
    ) -> Result<(), ArchiveError> {
        let mut known = Self::load(&context.fresh(context.id)).await?;
        if !known.record.suspects.add_all(&context.take_suspects()) && known.backups().contains(&id)
        {
            return Ok(());
        }
        known.suspect_rows(id);
        known.report().await?;
        known.update().await
    }

    pub(crate) fn is_unverified(&self) -> bool {
        self.record.is_unverified
    }

    /// Returns the covered backups that lack files. No record can tell, because a lifecycle rule may be expiring them.
    pub(crate) async fn among_covered(
        context: &Context,
    ) -> Result<BTreeSet<BackupId>, ArchiveError> {
        let ids = Vec::from_iter(locks::covered_backups(context).await?);
        if ids.is_empty() {
            return Ok(BTreeSet::new());
        }
        let survey =
            Survey::take(&context.fresh(context.id), &ids, &Suspects::default(), None).await?;
        Ok(survey.damaged)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.record == DamageRecord::default()
    }

    pub(crate) fn packs(&self) -> &PackSet {
        &self.record.suspects.packs
    }

    pub(crate) fn backups(&self) -> &BTreeSet<BackupId> {
        &self.record.damaged
    }

    /// The damaged backups that the record in the target lacks.
    pub(crate) fn unrecorded(&self) -> Vec<BackupId> {
        Vec::from_iter(&self.record.damaged - &self.stored.damaged)
    }

    /// Takes over the suspects that reads have met.
    pub(crate) fn collect(&mut self) {
        let found = self.context.take_suspects();
        self.record.needs_survey |= self.record.suspects.add_all(&found);
    }

    /// Makes the next survey read all rows of a backup.
    pub(crate) fn suspect_rows(&mut self, id: BackupId) {
        self.record.suspects.stems.insert(id.manifest());
    }

    /// Records at once that something is lost. Until a survey is stored, each reader makes its own.
    pub(crate) async fn report(&mut self) -> Result<(), ArchiveError> {
        self.collect();
        self.record.needs_survey = true;
        self.store().await
    }

    /// Brings the verdict up to date. Without new damage, only the damaged and the new backups can have changed.
    async fn refresh(&mut self) -> Result<(), ArchiveError> {
        self.collect();
        if !self.is_empty() {
            self.survey_once(None).await?;
        }
        self.conclude().await
    }

    /// Surveys all backups, and also reads a sample of their data. After the loss of a record, it reads all data.
    pub(crate) async fn survey(&mut self, sample: Option<&Sample<'_>>) -> Result<(), ArchiveError> {
        self.collect();
        self.record.needs_survey = true;
        let progress = sample.map_or::<Progress<'_>, _>(&|_| (), |sample| sample.progress);
        let all = self
            .is_unverified()
            .then(|| Sample::new(Share::ALL, progress));
        self.survey_once(all.as_ref().or(sample)).await?;
        self.record.is_unverified = false;
        self.conclude().await
    }

    /// A survey that finds a new suspect has trusted the rest of that file, so it is repeated.
    async fn conclude(&mut self) -> Result<(), ArchiveError> {
        while self.record.needs_survey {
            self.survey_once(None).await?;
        }
        Ok(())
    }

    async fn survey_once(&mut self, sample: Option<&Sample<'_>>) -> Result<(), ArchiveError> {
        let (context, record) = (&self.context, &mut self.record);
        let mut ids = backup_ids(context).await?;
        let (newest, is_partial) = (ids.last().copied(), !record.needs_survey);
        if is_partial {
            ids.retain(|id| record.damaged.contains(id) || Some(*id) > record.newest);
            for stem in &record.suspects.stems {
                unless_damaged(context.read_copies(stem, Copies::Both).await)?;
            }
        }
        let survey = Survey::take(context, &ids, &record.suspects, sample).await?;
        let remaining = backup_ids(context).await?;
        if ids.iter().any(|id| remaining.binary_search(id).is_err()) {
            let why = "backups were removed while they were being read";
            return Err(context.error(ErrorKind::Changed, why));
        }
        let mut found = context.take_suspects();
        found.packs.add_all(&survey.inventory.wrong_length);
        let has_spread = is_partial && !survey.damaged.is_subset(&record.damaged);
        record.needs_survey = record.suspects.add_all(&found) || has_spread;
        (record.damaged, self.unreadable) = (survey.damaged, survey.unreadable);
        if !record.needs_survey {
            record.suspects.stems = found.stems;
        }
        // A pack that a backup still lacks may come back.
        if record.damaged.is_empty() && !record.needs_survey {
            record.suspects.packs.keep_only(&survey.inventory.present);
        }
        let is_clean = record.damaged.is_empty() && record.suspects == Suspects::default();
        record.newest = newest.filter(|_| !is_clean);
        Ok(())
    }

    /// Takes in what other commands have recorded meanwhile.
    async fn reload(&mut self) -> Result<StoredRecords, ArchiveError> {
        let latest = record::read(&self.context).await?;
        if latest.record != self.stored && latest.record != self.record {
            self.record.merge(&latest.record);
        }
        self.stored = latest.record.clone();
        Ok(latest)
    }

    /// Brings the record in the target up to date.
    pub(crate) async fn update(&mut self) -> Result<(), ArchiveError> {
        self.reload().await?;
        self.refresh().await?;
        self.store().await
    }

    /// Writes a record if anything has changed, and removes the obsolete records.
    pub(crate) async fn store(&mut self) -> Result<(), ArchiveError> {
        let latest = self.reload().await?;
        latest.replace(&self.context, &self.record).await?;
        self.stored = self.record.clone();
        Ok(())
    }

    /// Rewrites the faulty copy of each suspect manifest and piece from the other copy, where the target allows it.
    pub(crate) async fn mend_copies(&self) -> Result<(), ArchiveError> {
        let context = self.context.fresh(self.context.id);
        for stem in &self.record.suspects.stems {
            let [first, second] = names::copies(stem);
            let first_read = context.read_sealed(&first).await?;
            let (name, content) = match (first_read, context.read_sealed(&second).await?) {
                (Ok(content), Err(_)) => (second, content),
                (Err(_), Ok(content)) => (first, content),
                (Ok(_), Ok(_)) | (Err(_), Err(_)) => continue,
            };
            let file = context.seal(&name, &content)?;
            drop(context.files.write(&name, file).await);
        }
        Ok(())
    }
}
