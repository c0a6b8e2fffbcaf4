//! `cairn restore DIR` for a voter whose own metadata is damaged, or older than its disks.
//!
//! ```text
//!   complete its journal from the other copies ──> assess ──> keep the files aside ──> new journal, next generation
//! ```
//!
//! If an older copy was unpacked over the metadata, the newer files that are left would decide the state. They are
//! removed before the assessment, once they are kept aside.
//!
//! The new journal takes effect in one step, so an interrupted command can be repeated.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_dirs::damaged_metadata::{self, FoundCopies, links};
use cairn_dirs::identity;
use cairn_dirs::identity::node_dir::{NodeDir, State};
use cairn_dirs::layout::METADATA;
use cairn_dirs::metadata_files::{self, StoreGenerations};
use cairn_dirs::rollback::{CountedDisk, Rollback, highest_fence};
use cairn_host::Fatal;
use cairn_metadata::journal::{self, Survey};
use cairn_metadata::mirror;
use cairn_metadata::raft::{
    Assessment, Condition, Damage, LogPosition, Loss, OpenError, Remedy, StoreFactory, last_time,
    take_back,
};
use cairn_metadata::restore::next_generation;
use cairn_world::Clock as _;
use cairn_world::real::{OsEntropy, RealClock};

use super::{Clock, Stopped, behind};

/// The folders with damaged files are named like this, and numbered.
const KEPT_ASIDE: &str = "metadata-damaged";

/// The outcome of [`restore_cluster`](super::restore_cluster).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Where the log ends.
    pub end: LogPosition,
    /// `None` if the metadata was not damaged.
    pub salvaged: Option<Salvaged>,
}

/// What was wrong with the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Salvaged {
    /// What was damaged.
    pub cause: String,
    /// `None` if provably nothing is lost.
    pub loss: Option<Loss>,
    /// The folders with the files as they were.
    pub kept_in: Vec<PathBuf>,
}

/// Why the journal has to be replaced.
struct Finding {
    cause: String,
    loss: Option<Loss>,
}

impl Stopped<'_> {
    /// Makes the voter a cluster of its own with all of its metadata that is intact.
    pub(super) fn restore_own(&mut self, generation: u16, clock: Clock) -> Result<Restored, Fatal> {
        let (dir, home, settings) = (self.dir, self.home.clone(), self.settings());
        let fail = |error: &dyn std::fmt::Display| Fatal::new(dir.display(), error);
        let data = identity::with_siblings(dir);
        let was_rejoining = self.end_rejoin(&data)?;
        let rollback = self.rollback(&data);
        let lock =
            journal::lock(self.disk.as_ref(), &settings.journal).map_err(|error| fail(&error))?;
        let copies = FoundCopies::find(&data, &settings)?
            .complete(&settings)
            .ok();
        let copies = copies.filter(|copies| copies.dirs.contains(&home));
        let mut kept_in = Vec::new();
        if rollback.is_some() {
            kept_in.push(keep_aside(&home)?);
        }
        if rollback.is_some() && CountedDisk::is_mixed(&home) {
            journal::remove_later_segments(&self.disk, &settings.journal)
                .map_err(|error| fail(&error))?;
        }
        let store_dir = self.combine(copies.as_ref())?;
        let found = self
            .assess(&store_dir, rollback.as_ref())
            .map_err(|error| match error {
                OpenError::Damaged(_) => damaged_metadata::refusal(&error, &home, dir, &data),
                _ => fail(&error),
            })?;
        let Some((assessment, Finding { cause, loss })) = found else {
            drop(lock);
            // An old copy lacks the end of its history too.
            // A superseded voter may not have heard of the generation of the other restore.
            let is_superseded =
                self.node_dir.as_ref().map(NodeDir::state) == Some(State::Superseded);
            let least = match copies.filter(|_| !was_rejoining && !is_superseded) {
                Some(_) => highest_fence(&data).saturating_add(1),
                None => unused_generation(&data),
            };
            let salvaged = was_rejoining.then(|| self.outdated());
            let end = self.become_only_voter(generation.max(least), clock)?;
            return Ok(Restored { end, salvaged });
        };
        let last_ms = loss.as_ref().map_or(0, |loss| loss.after_ms);
        if let (Clock::MustBeRight, Some(why)) = (clock, behind(last_ms, RealClock::new().wall())) {
            return Err(fail(&why));
        }
        if kept_in.is_empty() {
            kept_in.push(keep_aside(&home)?);
        }
        if store_dir != home {
            kept_in.push(keep_aside(&store_dir)?);
        }
        let alone = self.alone()?;
        let bump = next_generation(&alone, generation.max(unused_generation(&data)), &OsEntropy);
        let end = assessment
            .salvage(&OsEntropy, &alone, bump)
            .map_err(|error| fail(&error))?;
        let claimed = mirror::claim(self.disk.as_ref(), RealClock::new().wall(), &OsEntropy);
        claimed.map_err(|error| fail(&error))?;
        let salvaged = Some(Salvaged {
            cause,
            loss,
            kept_in,
        });
        Ok(Restored { end, salvaged })
    }

    /// Whether the metadata in this directory is older than the disks, whatever the other copies are. The log of a member
    /// may also be behind because the other voters went on without it, so only a mixture counts there.
    fn rollback(&self, data: &[PathBuf]) -> Option<Rollback> {
        let own = FoundCopies {
            dirs: vec![self.home.clone()],
            disks: vec![Arc::clone(&self.disk)],
        };
        let rollback = Rollback::find(&own, data, &self.settings())?;
        (self.node_dir.is_none() || rollback.is_mixed).then_some(rollback)
    }

    /// Returns `None` if the journal can stay as it is.
    fn assess(
        &self,
        store_dir: &Path,
        rollback: Option<&Rollback>,
    ) -> Result<Option<(Assessment, Finding)>, OpenError> {
        let stores: Arc<dyn StoreFactory> =
            Arc::new(StoreGenerations::offline(store_dir.join(METADATA)));
        let mut assessment = match Assessment::new(&self.settings(), &self.disk, &stores) {
            // The start refuses this store, with the reason.
            Err(OpenError::Diverged(_)) => return Ok(None),
            assessed => assessed?,
        };
        if rollback.is_some() && store_dir == self.home {
            assessment = assessment.without_later_files()?;
        }
        let finding = match (damage_of(&assessment)?, rollback) {
            (None | Some(Finding { loss: None, .. }), Some(rollback)) => {
                let (cause, loss) = (rollback.cause(), Some(assessment.loss_of_older_copy()?));
                Some(Finding { cause, loss })
            }
            (damage, _) => damage,
        };
        Ok(finding.map(|finding| (assessment, finding)))
    }

    /// Gives every copy of a voter that has not finished a rejoin its old files back. Returns whether it is such a voter.
    fn end_rejoin(&self, data: &[PathBuf]) -> Result<bool, Fatal> {
        let settings = self.settings();
        let copies = FoundCopies::find(data, &settings)?;
        let mut was_rejoining = false;
        for (dir, disk) in copies.dirs.iter().zip(&copies.disks) {
            let stores = StoreGenerations::offline(dir.join(METADATA));
            let taken = take_back(&settings, disk, &stores);
            was_rejoining |= taken.map_err(|error| Fatal::new(dir.display(), error))?;
        }
        Ok(was_rejoining)
    }

    /// What the intact files of a voter lack that was to be rebuilt from the other voters.
    fn outdated(&self) -> Salvaged {
        let last_ms = last_time(&self.settings(), &self.disk, &OsEntropy);
        let loss = Loss {
            after_ms: last_ms.ok().flatten().unwrap_or(0),
            has_cluster: true,
            ..Loss::default()
        };
        Salvaged {
            cause: "the metadata is older than what this voter has acknowledged".to_owned(),
            loss: Some(loss),
            kept_in: Vec::new(),
        }
    }

    /// Completes a damaged journal from the other complete copies. Returns the directory with the store.
    ///
    /// An intact journal stays as it is, because the operator may have put an older one there on purpose.
    fn combine(&self, copies: Option<&FoundCopies>) -> Result<PathBuf, Fatal> {
        let (dir, journal) = (self.home.as_path(), self.settings().journal);
        let fail = |error| Fatal::new(dir.display(), error);
        let Some(copies) = copies.filter(|copies| copies.dirs.len() > 1) else {
            return Ok(dir.to_path_buf());
        };
        let is_damaged = Survey::read(&self.disk, &journal)
            .map_err(fail)?
            .damage
            .is_some();
        if is_damaged {
            journal::mend(&copies.disks, &journal).map_err(fail)?;
        }
        let has_store = !metadata_files::stores_in(&dir.join(METADATA)).is_empty();
        let other = copies.dirs.first().filter(|_| !has_store);
        Ok(other.map_or(dir, PathBuf::as_path).to_path_buf())
    }
}

/// The damage, if the journal has to be replaced. Fails if nothing can be salvaged.
fn damage_of(assessment: &Assessment) -> Result<Option<Finding>, OpenError> {
    let finding = |cause: &str, loss| {
        let cause = cause.to_owned();
        Ok(Some(Finding { cause, loss }))
    };
    match assessment.condition() {
        Condition::Repairable(cause) if assessment.is_journal_damaged() => finding(cause, None),
        Condition::Intact | Condition::Repairable(_) => Ok(None),
        Condition::Degraded(what) => Err(OpenError::Damaged(Box::new(
            damaged_metadata::lost_table(what),
        ))),
        Condition::Refused(damage) => match &damage.loss {
            Some(loss) if loss.has_cluster => finding(&damage.cause, Some(loss.clone())),
            _ => Err(OpenError::Damaged(Box::new(Damage {
                cause: damage.cause.clone(),
                remedy: Remedy::Backup,
                loss: None,
            }))),
        },
    }
}

/// A generation that the lost part of the history cannot have used, even if it included a restore. The generation after the
/// highest fence may have run for a moment before the disks heard of it.
fn unused_generation(data: &[PathBuf]) -> u16 {
    highest_fence(data).saturating_add(2)
}

/// Preserves the metadata of a directory in a new folder beside it.
fn keep_aside(dir: &Path) -> Result<PathBuf, Fatal> {
    let mut names = (1..=u32::MAX).map(|number| dir.join(format!("{KEPT_ASIDE}-{number}")));
    let aside = names.find(|path| !path.exists()).unwrap_or_default();
    let kept = links::link_tree(&dir.join(METADATA), &aside);
    let synced = kept.and_then(|()| Ok(rustix::fs::syncfs(std::fs::File::open(&aside)?)?));
    synced.map_err(|error| Fatal::new(aside.display(), error))?;
    Ok(aside)
}
