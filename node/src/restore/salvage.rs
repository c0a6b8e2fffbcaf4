//! `cairn restore DIR` for a voter whose own metadata is damaged.
//!
//! ```text
//!   complete its journal from the other copies ──> assess ──> keep the files aside ──> new journal, next generation
//! ```
//!
//! The new journal takes effect in one step, so an interrupted command can be repeated.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_metadata::journal::{self, Survey};
use cairn_metadata::mirror;
use cairn_metadata::raft::{
    Assessment, Condition, Damage, LogPosition, Loss, OpenError, Remedy, StoreFactory,
};
use cairn_metadata::restore::next_generation;
use cairn_world::Clock as _;
use cairn_world::real::{OsEntropy, RealClock, RealDisk};

use super::{Clock, Stopped, behind};
use crate::damaged_metadata::{self, FoundCopies, links};
use crate::data_dirs::{self, METADATA, SHARDS, StoreGenerations};
use crate::{Fatal, identity};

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

impl Stopped<'_> {
    /// Makes the voter a cluster of its own with all of its metadata that is intact.
    pub(super) fn restore_own(&mut self, generation: u16, clock: Clock) -> Result<Restored, Fatal> {
        let (dir, settings) = (self.dir, self.settings());
        let fail = |error: &dyn std::fmt::Display| Fatal::new(dir.display(), error);
        let lock =
            journal::lock(self.disk.as_ref(), &settings.journal).map_err(|error| fail(&error))?;
        let mut data = vec![dir.to_path_buf()];
        data.extend(identity::siblings(dir));
        let copies = FoundCopies::find(&data, &settings)?
            .complete(&settings)
            .ok();
        let copies = copies.filter(|copies| copies.dirs.iter().any(|one| one == dir));
        let store_dir = self.combine(copies.as_ref())?;
        let stores: Arc<dyn StoreFactory> =
            Arc::new(StoreGenerations::offline(store_dir.join(METADATA)));
        let assessment = match Assessment::new(&settings, &self.disk, &stores) {
            // The start refuses this store, with the reason.
            Err(OpenError::Diverged(_)) => None,
            assessed => Some(assessed.map_err(|error| fail(&error))?),
        };
        let found = assessment.as_ref().map(damage_of).transpose();
        let found = found.map_err(|error| {
            damaged_metadata::refusal(&error, dir, dir, &identity::with_siblings(dir))
        })?;
        let (Some(assessment), Some((cause, loss))) = (assessment, found.flatten()) else {
            drop(lock);
            // An old copy lacks the end of its history too.
            let least = copies.map_or_else(|| unused_generation(&data), |_| 0);
            let end = self.become_only_voter(generation.max(least), clock)?;
            return Ok(Restored {
                end,
                salvaged: None,
            });
        };
        let last_ms = loss.as_ref().map_or(0, |loss| loss.after_ms);
        if let (Clock::MustBeRight, Some(why)) = (clock, behind(last_ms, RealClock::new().wall())) {
            return Err(fail(&why));
        }
        let mut kept_in = vec![keep_aside(dir)?];
        if store_dir != dir {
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

    /// Completes a damaged journal from the other complete copies. Returns the directory with the store.
    ///
    /// An intact journal stays as it is, because the operator may have put an older one there on purpose.
    fn combine(&self, copies: Option<&FoundCopies>) -> Result<PathBuf, Fatal> {
        let (dir, journal) = (self.dir, self.settings().journal);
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
        let has_store = !data_dirs::stores_in(&dir.join(METADATA)).is_empty();
        let other = copies.dirs.first().filter(|_| !has_store);
        Ok(other.map_or(dir, PathBuf::as_path).to_path_buf())
    }
}

/// The cause and the loss if the journal has to be replaced. Fails if nothing can be salvaged.
fn damage_of(assessment: &Assessment) -> Result<Option<(String, Option<Loss>)>, OpenError> {
    match assessment.condition() {
        Condition::Repairable(cause) if assessment.is_journal_damaged() => {
            Ok(Some((cause.clone(), None)))
        }
        Condition::Intact | Condition::Repairable(_) | Condition::Degraded(_) => Ok(None),
        Condition::Refused(damage) => match &damage.loss {
            Some(loss) if loss.has_cluster => Ok(Some((damage.cause.clone(), Some(loss.clone())))),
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

/// The highest generation that the disks in these data directories have heard of.
pub(super) fn highest_fence(data: &[PathBuf]) -> u16 {
    let fence = |dir: &PathBuf| {
        let disk = RealDisk::open(dir.join(SHARDS)).ok()?;
        cairn_storage_node::read_fence(&disk).ok()
    };
    data.iter().filter_map(fence).max().unwrap_or(0)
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
