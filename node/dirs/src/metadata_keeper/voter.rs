//! Opens the metadata of a voter, at the start and again after its disk has failed.

use std::path::PathBuf;
use std::sync::Arc;

use cairn_host::Fatal;
use cairn_metadata::journal::JournalError;
use cairn_metadata::raft::{OpenError, RaftHost, RaftSettings, RaftTransport};
use cairn_world::{Errno, errno_of, is_shortage};
use tokio::runtime::Handle;

use crate::budget::ProcessBudget;
use crate::copy_rule::CopyRule;
use crate::damaged_metadata::others_can_rebuild;
use crate::data_dirs::{self, MetadataDirs, OpenMirror};
use crate::fast_dirs::FastDirs;
use crate::identity::node_dir::NodeDir;
use crate::world::World;

/// Whether another disk, or the same one later, may not have this error.
fn is_of_disk(error: &OpenError) -> bool {
    match error {
        OpenError::Io(_) | OpenError::Journal(JournalError::Failed(_) | JournalError::Locked) => {
            true
        }
        OpenError::Journal(_)
        | OpenError::Damaged(_)
        | OpenError::Mismatch(_)
        | OpenError::Unrecoverable(_)
        | OpenError::Machine(_)
        | OpenError::Diverged(_)
        | OpenError::Settings(_) => false,
    }
}

/// Why a voter has not opened again.
pub(super) enum ReopenError {
    /// A start would be refused too.
    ForGood(Fatal),
    /// The mirror is given if it has opened.
    ForNow(Fatal, Option<Box<OpenMirror>>),
}

/// What it takes to open the metadata of this process.
#[derive(Clone)]
pub struct Voter {
    /// The settings of the replica.
    pub settings: RaftSettings,
    /// The data directories that the start uses for the metadata.
    pub data: Vec<PathBuf>,
    /// The percentage of each file system that writes leave free.
    pub keep_free: u8,
    /// The memory and the open files of the process.
    pub budget: ProcessBudget,
    /// The calls to the other voters.
    pub raft: Arc<dyn RaftTransport>,
    /// The clock and the randomness of the replica.
    pub world: World,
}

impl Voter {
    /// Opens the metadata at the start. `member` is the identity in a cluster. The caller decides whether the metadata may be
    /// empty.
    pub async fn open(
        &self,
        fast: &FastDirs,
        member: Option<&NodeDir>,
    ) -> Result<(RaftHost, MetadataDirs), Fatal> {
        let (data, settings, entropy) = (&self.data, &self.settings, &self.world.entropy);
        let (rejoining, rule) = if member.is_some_and(others_can_rebuild) {
            let rejoining = MetadataDirs::open_to_rejoin(data, fast, settings, entropy)?;
            (rejoining, fast.copy_rule)
        } else {
            let alone = fast.copy_rule.alone;
            let with_voters = alone;
            (None, CopyRule { alone, with_voters })
        };
        let mut dirs = match rejoining {
            Some(dirs) => dirs,
            None => MetadataDirs::open(data, fast, rule, settings, entropy)?,
        };
        let mut full = Vec::new();
        loop {
            let error = match self.host(&dirs).await {
                Ok(host) => return Ok((host, dirs)),
                Err(error) => error,
            };
            let (refusal, mirror) = (dirs.failed(&error), dirs.mirror());
            // Other errors would recur on every copy.
            let is_of_system = errno_of(&error).is_some();
            let is_full = errno_of(&error) == Some(Errno::NOSPC);
            if !is_of_disk(&error) || !is_of_system || (is_shortage(&error) && !is_full) {
                return Err(refusal);
            }
            let mut others = mirror.close();
            let has_next = if is_full {
                // A full directory keeps its copy, because the other directories may be full too.
                let is_new = !full.contains(&dirs.source);
                full.push(dirs.source.clone());
                others.sort_by_key(|dir| full.contains(dir));
                is_new && others.first().is_some_and(|dir| !full.contains(dir))
            } else {
                // Each round has fewer copies, because the failed one is not among them.
                !others.contains(&dirs.source)
            };
            let is_released = |dir: &PathBuf| {
                let place = mirror.place(dir);
                place.is_some_and(|place| mirror.copies.release(place))
            };
            if !has_next || !others.iter().all(is_released) {
                return Err(refusal);
            }
            tracing::error!(%refusal, "going on with the copy of the metadata in another directory");
            // The keeper takes the directory back, and must be able to lock it.
            is_released(&dirs.source);
            let reopened = MetadataDirs::reopen(&others, data, settings, entropy);
            dirs = reopened.map_err(|error| Fatal::new(refusal, error))?;
        }
    }

    async fn host(&self, dirs: &MetadataDirs) -> Result<RaftHost, OpenError> {
        let (settings, raft) = (self.settings.clone(), self.raft.clone());
        data_dirs::raft_host(
            dirs,
            self.keep_free,
            self.budget,
            settings,
            &self.world,
            raft,
        )
        .await
    }

    /// Opens the metadata in directories that had complete copies when it was closed, or begins empty in the first
    /// directory if it `is_provisional`. The tasks of the host run on `runtime`.
    pub(super) async fn reopen(
        &self,
        runtime: &Handle,
        complete: Vec<PathBuf>,
        is_provisional: bool,
    ) -> Result<(RaftHost, OpenMirror), ReopenError> {
        let (voter, hosting) = (self.clone(), runtime.clone());
        let reopen = move || {
            let (data, settings, entropy) = (&voter.data, &voter.settings, &voter.world.entropy);
            let dirs = match complete.first().filter(|_| is_provisional) {
                Some(dir) => MetadataDirs::open_provisional(dir, data, settings, entropy),
                None => MetadataDirs::reopen(&complete, data, settings, entropy),
            };
            let dirs = dirs.map_err(|error| ReopenError::ForNow(error, None))?;
            // A host reads its files on the thread that opens it.
            match hosting.block_on(voter.host(&dirs)) {
                Ok(host) => Ok((host, dirs.mirror())),
                Err(error) if is_of_disk(&error) => {
                    let refusal = dirs.failed(&error);
                    Err(ReopenError::ForNow(refusal, Some(Box::new(dirs.mirror()))))
                }
                Err(error) => Err(ReopenError::ForGood(dirs.failed(&error))),
            }
        };
        let reopened = runtime.spawn_blocking(reopen).await;
        reopened.unwrap_or_else(|error| Err(ReopenError::ForGood(Fatal::new("metadata", error))))
    }
}
