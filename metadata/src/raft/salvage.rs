//! Finds the newest state that the damaged files of a stopped member still have, and continues from it.
//!
//! ```text
//!   base      the tables of the store, a snapshot, or the empty state
//!   journal   ...  [lost]  ...  base + 1  ...  end  [lost]  ...
//! ```
//!
//! Each base is extended with the intact entries that follow it without a gap, and the verified base that gets furthest is
//! taken. If that is the acknowledged end of the log, nothing is missing, and a start replaces the journal by itself. A
//! voter of a cluster must also know its vote, and that no lost group has truncated these entries. Otherwise only an
//! operator may continue, in a new generation.
//!
//! A start, `cairn doctor` and `cairn restore` all use this decision.

mod loss;

use bytes::Bytes;
use cairn_store::{OrderedStore, StoreError};
use cairn_world::{Disk, Entropy, ErrorMessage, is_shortage};
use std::cmp::Reverse;
use std::sync::Arc;

use super::errors::{Member, OpenError};
use super::generations::{self, StoreFactory};
use super::rebuild::{self, Verdict};
use super::rows::{self, Proof};
use super::settings::RaftSettings;
use super::standing::Record;
use super::{LogPosition, checkpoints, forced};
use crate::journal::{JournalError, NewLog, Survey, Vote};
use crate::snapshot::{CheckpointOrigin, Shelf, SnapshotHandle};

pub use loss::Loss;

/// What the files of a stopped member mean for its next start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// No damage was found that matters.
    Intact,
    /// The member repairs this damage by itself, and nothing is lost.
    Repairable(String),
    /// The member starts, but the rows in this damaged table are lost.
    Degraded(String),
    /// The member does not start.
    Refused(Box<Damage>),
}

/// Why a member does not start, and what continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// What is damaged.
    pub cause: String,
    /// What the operator can do.
    pub remedy: Remedy,
    /// What [`Assessment::salvage`] would lose. `None` if no state is left.
    pub loss: Option<Loss>,
}

/// How a member with damaged files continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// It is the only voter, and can continue from what is intact.
    Salvage,
    /// The other voters have everything, and this member must join them under a new identity.
    Replace,
    /// It is the only voter as far as its files show, and they have no state.
    Backup,
}

enum Base {
    Store(Arc<dyn OrderedStore>),
    Snapshot(SnapshotHandle),
    Empty,
}

/// A state, and how far the journal continues it.
struct Candidate {
    base: Base,
    position: Option<LogPosition>,
    membership: Vec<u8>,
    end: Option<LogPosition>,
}

/// The store in use, as it was found.
struct FoundStore {
    /// `None` if it does not open, or lacks a batch.
    opened: Option<(Arc<dyn OrderedStore>, Proof)>,
    damage: Option<String>,
}

/// The result of reading all files of a stopped member.
pub struct Assessment {
    settings: RaftSettings,
    disk: Arc<dyn Disk>,
    stores: Arc<dyn StoreFactory>,
    store_name: Option<String>,
    survey: Survey,
    shelf: Shelf,
    best: Candidate,
    /// No file has a higher term.
    top_term: u64,
    is_complete: bool,
    /// Whether the journal and the store are intact, and together give the state at the end of the log.
    is_self_contained: bool,
    condition: Condition,
}

impl std::fmt::Debug for Assessment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Assessment")
            .field("condition", &self.condition)
            .finish_non_exhaustive()
    }
}

fn index_after(position: Option<LogPosition>) -> u64 {
    position.map_or(0, |position| position.index + 1)
}

impl Assessment {
    /// Reads the journal, and verifies the store or the snapshot that is needed. The caller has locked the journal. The
    /// store is opened, and `disk` may be read-only.
    ///
    /// # Errors
    /// A file cannot be accessed or belongs to another member, or the store has diverged from the majority's.
    pub fn new(
        settings: &RaftSettings,
        disk: &Arc<dyn Disk>,
        stores: &Arc<dyn StoreFactory>,
    ) -> Result<Self, OpenError> {
        let survey = Survey::read(disk, &settings.journal)?;
        let shelf = Shelf::open(disk.clone(), &settings.snapshot_dir, settings.cluster_id)?;
        let store_name = generations::find(disk.as_ref(), &settings.pointer, stores.as_ref())?;
        let store = FoundStore::open(stores.as_ref(), store_name.as_deref())?;
        let candidates = candidates(&survey, &shelf, &store)?;
        let state = survey.state();
        let ends = candidates.iter().map(|one| one.end);
        let terms = ends.chain([state.last, store.applied()]).flatten();
        let terms = terms
            .map(|at| at.term)
            .chain(state.vote.map(|vote| vote.term));
        let top_term = terms.max().unwrap_or(0);
        // The newest membership that any file shows, even a damaged one.
        let known = candidates.iter().max_by_key(|one| one.position);
        let known = known.map(|one| one.membership.clone()).unwrap_or_default();
        let (best, snapshot_damage) = first_verified(candidates, &store)?;
        let mut assessment = Self {
            settings: settings.clone(),
            disk: disk.clone(),
            stores: stores.clone(),
            store_name,
            survey,
            shelf,
            best,
            top_term,
            is_complete: false,
            is_self_contained: false,
            condition: Condition::Intact,
        };
        assessment.condition = assessment.judge(&store, snapshot_damage, &known)?;
        Ok(assessment)
    }

    fn judge(
        &mut self,
        store: &FoundStore,
        snapshot_damage: Option<String>,
        known_membership: &[u8],
    ) -> Result<Condition, OpenError> {
        let (node_id, best) = (self.settings.node_id, &self.best);
        let mut reading = loss::read(&mut self.survey, best, node_id)?;
        if let Some((opened, _)) = &store.opened {
            reading.loss.name_buckets(opened.view().as_ref());
        }
        let mismatch = store.mismatch(&self.survey);
        let survey = &self.survey;
        let keeps_promises = reading.was_always_alone
            || survey.is_vote_known && best.position.map(|at| at.index) >= survey.doubtful_upto;
        let has_all = survey
            .log_end
            .is_some_and(|end| index_after(best.end) >= end);
        self.is_complete = mismatch.is_none() && has_all && keeps_promises;
        self.is_self_contained = mismatch.is_none()
            && survey.damage.is_none()
            && store.is_intact()
            && rebuild::reaches_log(store.applied(), survey.state().purged);
        let is_alone = reading.is_alone.unwrap_or_else(|| {
            known_membership.is_empty() || rebuild::is_only_voter(known_membership, node_id)
        });
        let is_new = survey.is_unused() && best.end.is_none() && store.applied().is_none();
        let journal_damage = survey.damage.as_ref().filter(|_| !is_new);
        let state_damage = || store.damage.clone().or(snapshot_damage);
        let cause = match (journal_damage, mismatch) {
            (Some(damage), _) if self.is_complete => {
                return Ok(Condition::Repairable(self.located(damage)));
            }
            (Some(damage), _) => self.located(damage),
            (None, Some(reason)) => OpenError::Mismatch(reason).to_string(),
            (None, None) if rebuild::reaches_log(best.position, survey.state().purged) => {
                return Ok(state_damage().map_or(Condition::Intact, Condition::Repairable));
            }
            (None, None) => {
                let what = state_damage().unwrap_or_else(|| "it is missing or too old".to_owned());
                if is_alone && rebuild::reaches_log(store.applied(), survey.state().purged) {
                    return Ok(Condition::Degraded(what));
                }
                OpenError::Unrecoverable(format!("{what}, and no intact snapshot reaches the log"))
                    .to_string()
            }
        };
        let loss = best.end.map(|_| reading.loss);
        let remedy = match (is_alone, &loss) {
            (false, _) => Remedy::Replace,
            (true, Some(_)) => Remedy::Salvage,
            (true, None) => Remedy::Backup,
        };
        let damage = Damage {
            cause,
            remedy,
            loss,
        };
        Ok(Condition::Refused(Box::new(damage)))
    }

    /// The text of a journal's error, with the whole path of its file.
    fn located(&self, error: &JournalError) -> String {
        let mut error = error.clone();
        if let JournalError::Damaged { file, .. } = &mut error
            && let Some(path) = self.disk.path(file)
        {
            *file = path.display().to_string();
        }
        error.to_string()
    }

    /// What the files mean for a start.
    #[must_use]
    pub fn condition(&self) -> &Condition {
        &self.condition
    }

    /// Whether the journal does not open as it is.
    #[must_use]
    pub fn is_journal_damaged(&self) -> bool {
        self.survey.damage.is_some() && !self.survey.is_unused()
    }

    /// What [`Assessment::salvage`] loses if the files are known to be an older copy.
    ///
    /// # Errors
    /// The disk has failed since the assessment.
    pub fn loss_of_older_copy(&mut self) -> Result<Loss, OpenError> {
        let reading = loss::read(&mut self.survey, &self.best, self.settings.node_id)?;
        Ok(Loss {
            entries: None,
            ..reading.loss
        })
    }

    /// Removes the snapshots and stores that an older copy has left when it was unpacked over newer files, and assesses
    /// the rest. Nothing is removed unless the journal and the store of that copy need no other file.
    ///
    /// # Errors
    /// Those of [`Assessment::new`], or the disk failed.
    pub fn without_later_files(self) -> Result<Self, OpenError> {
        if !self.is_self_contained {
            return Ok(self);
        }
        let mut stores = self.stores.existing();
        stores.retain(|name| Some(name) != self.store_name.as_ref());
        stores
            .iter()
            .try_for_each(|name| self.stores.remove(name))?;
        let mut later = self.shelf.snapshots();
        later.retain(|snapshot| snapshot.meta().position > self.survey.state().last);
        if later.is_empty() {
            return Ok(self);
        }
        for snapshot in later {
            self.disk.remove(snapshot.name())?;
        }
        self.disk.sync_dir(&self.settings.snapshot_dir)?;
        let (settings, disk) = (self.settings.clone(), self.disk.clone());
        let stores = self.stores.clone();
        drop(self);
        Self::new(&settings, &disk, &stores)
    }

    /// Whether every acknowledged change is there, and the member can keep its promises.
    pub(super) fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Replaces the journal with one that has the same vote and leads to the same state. It is safe to interrupt.
    ///
    /// # Errors
    /// Changes may be missing, or the disk failed or is full.
    pub fn replace_journal(self, entropy: &dyn Entropy) -> Result<(), OpenError> {
        if !self.is_complete {
            return Err(OpenError::Unrecoverable(
                "changes may be missing".to_owned(),
            ));
        }
        let state = self.survey.state();
        let vote = if self.survey.is_vote_known {
            state.vote
        } else {
            Some(Vote {
                term: self.unused_term(),
                leader: self.settings.node_id,
                committed: false,
            })
        };
        let is_kept = |at: &LogPosition| self.survey.position(at.index) == Some(*at);
        let log = NewLog {
            vote,
            committed: state.committed.filter(is_kept).max(self.best.position),
            ..self.intact_log()
        };
        self.continue_with(log, entropy)
    }

    /// Makes the member a cluster of its own with what is intact, and `payload` the first proposal of that cluster, all in
    /// one step. Returns where the log ends. It is safe to interrupt and to repeat.
    ///
    /// # Errors
    /// No state is left, or the disk failed or is full.
    pub fn salvage(
        self,
        entropy: &dyn Entropy,
        alone: &Member,
        payload: Bytes,
    ) -> Result<LogPosition, OpenError> {
        let nothing = || OpenError::Unrecoverable("no state is left".to_owned());
        let last = self.best.end.ok_or_else(nothing)?;
        let appended = forced::entries_behind(last, self.unused_term(), alone, payload);
        let appended = appended.map_err(|error| OpenError::Io(ErrorMessage::of(&error)))?;
        let end = appended.last().map_or(last, |entry| entry.position);
        let log = NewLog {
            vote: Some(Vote {
                term: end.term,
                leader: end.leader,
                committed: false,
            }),
            appended,
            committed: Some(end),
            ..self.intact_log()
        };
        Record::reset(self.disk.as_ref(), entropy)?;
        self.continue_with(log, entropy).map(|()| end)
    }

    /// Ends the log after the last intact entry. This forgets acknowledged changes without a new generation, so the files
    /// must be a copy that no member ever runs with.
    pub(super) fn cut_log(self, entropy: &dyn Entropy) -> Result<(), OpenError> {
        let log = NewLog {
            committed: self.best.position,
            ..self.intact_log()
        };
        self.continue_with(log, entropy)
    }

    /// A term above those of the files, and of the groups that are known to be lost.
    fn unused_term(&self) -> u64 {
        self.top_term + self.survey.lost_groups + 1
    }

    fn intact_log(&self) -> NewLog {
        NewLog {
            vote: None,
            purged: self.best.position,
            kept: index_after(self.best.position)..index_after(self.best.end),
            appended: Vec::new(),
            committed: None,
        }
    }

    fn continue_with(self, log: NewLog, entropy: &dyn Entropy) -> Result<(), OpenError> {
        // The log never begins after the newest snapshot, because other members and other disks have no other source.
        if let Base::Store(store) = &self.best.base {
            self.build_snapshot(store.as_ref())?;
        }
        self.survey.replace(&self.disk, entropy, log)?;
        // The store goes last. Without it, a journal that is too old would look complete.
        match (&self.best.base, &self.store_name) {
            (Base::Snapshot(_) | Base::Empty, Some(name)) => Ok(self.stores.remove(name)?),
            (Base::Store(_), _) | (_, None) => Ok(()),
        }
    }

    fn build_snapshot(&self, store: &dyn OrderedStore) -> Result<(), OpenError> {
        let meta = rows::snapshot_meta(store.view().as_ref())?;
        if !(self.settings.allows_checkpoints)(store.view().as_ref()) {
            self.shelf.build(&meta, store.saved_view()?.as_ref())?;
            return Ok(());
        }
        let image = store.export()?;
        let origin = CheckpointOrigin {
            voter: self.settings.node_id,
            time_ms: checkpoints::time_of(image.view.as_ref()),
        };
        self.shelf.build_checkpoint(&meta, origin, &image)?;
        Ok(())
    }
}

impl FoundStore {
    fn open(stores: &dyn StoreFactory, name: Option<&str>) -> Result<Self, OpenError> {
        let (mut opened, mut diverged) = (None, None);
        let mut check = |name| {
            let store = stores.open(name)?;
            diverged = rows::diverged(store.view().as_ref())?;
            let proof = rows::prove(store.view().as_ref())?
                .map_err(|why| StoreError::Failed(why.into()))?;
            opened = Some((store.clone(), proof));
            rebuild::read_through(store.as_ref())
        };
        let damage = match name.map_or(Ok(()), &mut check) {
            // A store that does not open on a full disk may be the newest state all the same.
            Err(error) if is_shortage(&error) => return Err(error.into()),
            checked => rebuild::damage_in(checked)?,
        };
        match diverged {
            Some(index) => Err(OpenError::Diverged(index)),
            None => Ok(Self { opened, damage }),
        }
    }

    fn is_intact(&self) -> bool {
        self.opened.is_some() && self.damage.is_none()
    }

    fn applied(&self) -> Option<LogPosition> {
        self.opened.as_ref()?.1.applied.position
    }

    /// Why the store shows that the journal is too old, or belongs to another history.
    fn mismatch(&self, survey: &Survey) -> Option<String> {
        let (applied, proof) = (self.applied()?, self.opened.as_ref()?.1.clone());
        let is_in_gap = survey.position(applied.index).is_none()
            && survey.log_end.is_none_or(|end| applied.index < end);
        match rebuild::judge(&Ok(proof), &survey.state(), |index| survey.position(index)) {
            Verdict::Refuse(_) if is_in_gap && survey.damage.is_some() => None,
            Verdict::Refuse(reason) => Some(reason),
            Verdict::Keep | Verdict::Rebuild(_) => None,
        }
    }
}

/// All states that the files claim to have. Those that the journal continues furthest come first, and of these the store.
fn candidates(
    survey: &Survey,
    shelf: &Shelf,
    store: &FoundStore,
) -> Result<Vec<Candidate>, OpenError> {
    let candidate = |base, position, membership| Candidate {
        base,
        position,
        membership,
        end: end_of(survey, position),
    };
    let mut all = Vec::new();
    if let (Some((opened, _)), Some(applied)) = (&store.opened, store.applied()) {
        let membership = match rows::membership_bytes(opened.view().as_ref()) {
            Err(_) if store.damage.is_some() => Vec::new(),
            read => read?,
        };
        all.push(candidate(
            Base::Store(opened.clone()),
            Some(applied),
            membership,
        ));
    }
    for snapshot in shelf.snapshots() {
        let meta = snapshot.meta().clone();
        all.push(candidate(
            Base::Snapshot(snapshot),
            meta.position,
            meta.membership,
        ));
    }
    all.push(candidate(Base::Empty, None, Vec::new()));
    all.sort_by_key(|one| Reverse(one.end));
    Ok(all)
}

/// The last entry that follows `base` without a gap, or `base` itself.
fn end_of(survey: &Survey, base: Option<LogPosition>) -> Option<LogPosition> {
    if let Some(base) = base {
        let purged = survey.state().purged.filter(|at| at.index == base.index);
        if survey
            .position(base.index)
            .or(purged)
            .is_some_and(|logged| logged != base)
        {
            // The journal belongs to another history.
            return Some(base);
        }
    }
    let mut end = base;
    while let Some(next) = survey.position(index_after(end))
        && Some(next) > end
        && survey.log_end.is_none_or(|log_end| next.index < log_end)
    {
        end = Some(next);
    }
    end
}

/// The first candidate whose files are intact, and the first damage in a snapshot before it.
fn first_verified(
    candidates: Vec<Candidate>,
    store: &FoundStore,
) -> Result<(Candidate, Option<String>), OpenError> {
    let mut damage = None;
    for candidate in candidates {
        match &candidate.base {
            Base::Store(_) if store.damage.is_some() => continue,
            Base::Snapshot(snapshot) => match snapshot.verify() {
                Ok(()) => {}
                Err(error) if error.is_damage() => {
                    damage.get_or_insert(error.to_string());
                    continue;
                }
                Err(error) => return Err(error.into()),
            },
            Base::Store(_) | Base::Empty => {}
        }
        return Ok((candidate, damage));
    }
    Err(OpenError::Unrecoverable("no state is left".to_owned()))
}
