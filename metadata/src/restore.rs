//! Restores the metadata from a backup. The directory of a stopped voter, or a copy of it, becomes a cluster with one
//! voter and a new generation. `docs/internals/restore.md` describes the procedure.
//!
//! ```text
//!   snapshot of a running cluster ── Unpacking ──> directory of a voter ── restore ──> cluster with one voter
//! ```

use std::sync::Arc;

use bytes::Bytes;
use cairn_maintenance::level::draw_site;
use cairn_wire::Codec as _;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{BumpGeneration, Entry};
use cairn_world::{Disk, Entropy};

use crate::raft::{ForceError, LogPosition, Member, RaftSettings, become_only_voter, begin_after};
use crate::service::GROUP;
use crate::snapshot::{Incoming, Shelf, SnapshotError};

/// Why a backup cannot be unpacked.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The snapshot in the backup is damaged, incomplete or that of another cluster, or the disk failed.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log of the voter cannot be created.
    #[error(transparent)]
    Log(#[from] ForceError),
}

/// A snapshot that is written to the new metadata directory of a voter.
#[derive(Debug)]
pub struct Unpacking {
    settings: RaftSettings,
    disk: Arc<dyn Disk>,
    incoming: Incoming,
}

impl Unpacking {
    /// Begins to write to `disk`, which must be empty.
    ///
    /// # Errors
    /// The disk failed.
    pub fn begin(settings: &RaftSettings, disk: &Arc<dyn Disk>) -> Result<Self, UnpackError> {
        let dir = &settings.snapshot_dir;
        let shelf = Shelf::open(Arc::clone(disk), dir, settings.cluster_id)?;
        Ok(Self {
            settings: settings.clone(),
            disk: Arc::clone(disk),
            incoming: shelf.receive()?,
        })
    }

    /// Appends a part of the snapshot.
    ///
    /// # Errors
    /// The disk failed.
    pub fn write(&mut self, part: &[u8]) -> Result<(), UnpackError> {
        Ok(self.incoming.write(part)?)
    }

    /// Verifies the snapshot, and creates a log that begins after it. The first start creates the rows from the
    /// snapshot.
    ///
    /// # Errors
    /// See [`UnpackError`].
    pub fn finish(self, entropy: &dyn Entropy) -> Result<LogPosition, UnpackError> {
        let snapshot = self.incoming.finish()?;
        Ok(begin_after(
            &self.settings,
            self.disk,
            entropy,
            snapshot.meta(),
        )?)
    }
}

/// Makes the voter `alone`, whose directory is `disk`, a cluster of its own. The cluster gets the next generation, but
/// at least `at_least`. Returns where the log ends.
///
/// # Errors
/// See [`ForceError`].
pub fn restore(
    settings: &RaftSettings,
    disk: Arc<dyn Disk>,
    entropy: &dyn Entropy,
    alone: &Member,
    at_least: u16,
) -> Result<LogPosition, ForceError> {
    let bump = next_generation(alone, at_least, entropy);
    become_only_voter(settings, disk, entropy, alone, bump)
}

/// The proposal that begins the next generation, but at least generation `at_least`, with `alone` as the only voter.
#[must_use]
pub fn next_generation(alone: &Member, at_least: u16, entropy: &dyn Entropy) -> Bytes {
    let bump = BumpGeneration {
        at_least: at_least.into(),
        voter: alone.id,
        site: draw_site(entropy),
    };
    let entry = Entry {
        group: GROUP,
        // The entry has no stamp of a leader, so state-machine time does not advance.
        stamp_ms: 0,
        command: Some(Command::BumpGeneration(bump)),
        ..Entry::default()
    };
    entry.to_bytes()
}
