//! The directory with the newest snapshots.

use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_store::View;
use cairn_world::{Access, Disk, DiskFile, OpenMode, lock};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use super::{SnapshotError, SnapshotHandle, SnapshotMeta, writer};

const PREFIX: &str = "snapshot-";
const INCOMING: &str = "incoming-";

/// The snapshots of a member. Clones share them.
#[derive(Clone, Debug)]
pub struct Shelf {
    disk: Arc<dyn Disk>,
    dir: String,
    cluster_id: [u8; 16],
    min_free: u64,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Oldest first.
    snapshots: Vec<SnapshotHandle>,
    next_incoming: u64,
}

impl Shelf {
    /// Opens the directory. Unfinished files are removed. Files without a valid header are kept but not used.
    ///
    /// # Errors
    /// The disk failed.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &str,
        cluster_id: [u8; 16],
    ) -> Result<Self, SnapshotError> {
        let io = |error: io::Error| SnapshotError::Io {
            name: dir.to_owned(),
            error,
        };
        disk.create_dir(dir).map_err(io)?;
        disk.sync_dir("").map_err(io)?;
        // The log may have been purged because of one of these snapshots, so their names must be durable.
        disk.sync_dir(dir).map_err(io)?;
        let mut snapshots = Vec::new();
        for file in disk.list(dir).map_err(io)? {
            let name = format!("{dir}/{file}");
            if file.starts_with(INCOMING) {
                disk.remove(&name).map_err(io)?;
            } else if file.starts_with(PREFIX) {
                let opened = disk
                    .open(&name, OpenMode::Existing, Access::Buffered)
                    .map_err(|error| SnapshotError::Io {
                        name: name.clone(),
                        error,
                    })
                    .and_then(|handle| SnapshotHandle::open(name, handle, cluster_id));
                match opened {
                    Ok(snapshot) => snapshots.push(snapshot),
                    Err(error) => tracing::warn!(%error, "a snapshot cannot be used"),
                }
            }
        }
        snapshots.sort_by_key(|snapshot| snapshot.meta().position);
        let state = Arc::new(Mutex::new(State {
            snapshots,
            next_incoming: 0,
        }));
        Ok(Self {
            disk,
            dir: dir.to_owned(),
            cluster_id,
            min_free: 0,
            state,
        })
    }

    /// Makes new snapshots fail before less than `bytes` of the disk are free. A store on a full disk fails for good.
    #[must_use]
    pub fn leaving(self, bytes: u64) -> Self {
        Self {
            min_free: bytes,
            ..self
        }
    }

    /// Whether the disk has room for `more` bytes besides the space that must stay free. If the disk does not report
    /// its free space, it is assumed to have enough.
    #[must_use]
    pub fn has_room(&self, more: u64) -> bool {
        let space = self.disk.space();
        self.min_free == 0 || space.map_or(true, |space| space.free >= self.min_free + more)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// All usable snapshots, newest first.
    #[must_use]
    pub fn snapshots(&self) -> Vec<SnapshotHandle> {
        self.state().snapshots.iter().rev().cloned().collect()
    }

    /// The newest usable snapshot.
    #[must_use]
    pub fn newest(&self) -> Option<SnapshotHandle> {
        self.state().snapshots.last().cloned()
    }

    /// The length of the newest usable snapshot; 0 if there is none.
    #[must_use]
    pub fn newest_len(&self) -> u64 {
        self.state().snapshots.last().map_or(0, SnapshotHandle::len)
    }

    /// Stops using `snapshot`, because it is damaged. The file is kept for inspection.
    pub fn distrust(&self, snapshot: &SnapshotHandle) {
        self.state()
            .snapshots
            .retain(|other| other.name() != snapshot.name());
    }

    /// Stops using the snapshots in which [`SnapshotHandle::check`] has found damage.
    pub fn distrust_damaged(&self) {
        self.state()
            .snapshots
            .retain(|snapshot| !snapshot.is_damaged());
    }

    /// Writes a new snapshot with the rows of the state machine in `view`, and verifies it.
    ///
    /// # Errors
    /// See [`SnapshotError`]. It is [`SnapshotError::Damaged`] if the written file is not valid.
    pub fn build(
        &self,
        meta: &SnapshotMeta,
        view: &dyn View,
    ) -> Result<SnapshotHandle, SnapshotError> {
        let mut incoming = self.receive()?;
        let written = writer::write(
            &incoming.name,
            incoming.file.as_ref(),
            self.cluster_id,
            meta,
            view,
            &|| self.has_room(0),
        );
        incoming.at = written?;
        incoming.finish()
    }

    /// Creates the file for a snapshot that is received.
    ///
    /// # Errors
    /// The disk failed.
    pub fn receive(&self) -> Result<Incoming, SnapshotError> {
        let number = {
            let mut state = self.state();
            state.next_incoming += 1;
            state.next_incoming
        };
        let name = format!("{}/{INCOMING}{number}", self.dir);
        let file = self
            .disk
            .open(&name, OpenMode::CreateNew, Access::Buffered)
            .map_err(|error| SnapshotError::Io {
                name: name.clone(),
                error,
            })?;
        Ok(Incoming {
            shelf: self.clone(),
            name,
            file,
            at: 0,
            finished: false,
        })
    }

    /// Returns `snapshot` if it is on this shelf, and otherwise a copy of it.
    ///
    /// # Errors
    /// The same as for [`Incoming::finish`].
    pub fn adopt(&self, snapshot: &SnapshotHandle) -> Result<SnapshotHandle, SnapshotError> {
        let ours = self
            .state()
            .snapshots
            .iter()
            .find(|ours| ours.is(snapshot))
            .cloned();
        if let Some(ours) = ours {
            ours.verify()?;
            return Ok(ours);
        }
        let mut incoming = self.receive()?;
        loop {
            let piece = snapshot.read(incoming.at)?;
            if piece.is_empty() {
                return incoming.finish();
            }
            incoming.write(&piece)?;
        }
    }

    /// Removes all but the newest `keep` snapshots.
    ///
    /// # Errors
    /// The disk failed.
    pub fn prune(&self, keep: usize) -> Result<(), SnapshotError> {
        let surplus: Vec<SnapshotHandle> = {
            let mut state = self.state();
            let surplus = state.snapshots.len().saturating_sub(keep);
            state.snapshots.drain(..surplus).collect()
        };
        // The lock is released, because removing a large file takes long, and proposals need the newest snapshot's
        // length.
        let any = !surplus.is_empty();
        for snapshot in surplus {
            let name = snapshot.name().to_owned();
            self.disk
                .remove(&name)
                .map_err(|error| SnapshotError::Io { name, error })?;
        }
        if any {
            let io = |error| SnapshotError::Io {
                name: self.dir.clone(),
                error,
            };
            self.disk.sync_dir(&self.dir).map_err(io)?;
        }
        Ok(())
    }

    fn publish(
        &self,
        incoming: &str,
        file: Arc<dyn DiskFile>,
    ) -> Result<SnapshotHandle, SnapshotError> {
        let snapshot = SnapshotHandle::open(incoming.to_owned(), file, self.cluster_id)?;
        snapshot.verify()?;
        let name = match snapshot.meta().position {
            Some(at) => {
                format!(
                    "{}/{PREFIX}{:020}-{:020}-{:020}",
                    self.dir, at.index, at.term, at.leader
                )
            }
            None => format!("{}/{PREFIX}empty", self.dir),
        };
        let io = |error: io::Error| SnapshotError::Io {
            name: name.clone(),
            error,
        };
        self.disk.rename(incoming, &name).map_err(io)?;
        if let Err(error) = self.disk.sync_dir(&self.dir) {
            // After a failed sync the name may never become durable, but the next start would see it and rely on it.
            let _ = self.disk.remove(&name);
            return Err(io(error));
        }
        let file = self
            .disk
            .open(&name, OpenMode::Existing, Access::Buffered)
            .map_err(io)?;
        let snapshot = SnapshotHandle::open(name, file, self.cluster_id)?;
        snapshot.set_read_back();
        let mut state = self.state();
        state
            .snapshots
            .retain(|other| other.name() != snapshot.name());
        state.snapshots.push(snapshot.clone());
        state
            .snapshots
            .sort_by_key(|snapshot| snapshot.meta().position);
        Ok(snapshot)
    }
}

/// A snapshot that is being written. The file is removed if this value is dropped before it is finished.
#[derive(Debug)]
pub struct Incoming {
    shelf: Shelf,
    name: String,
    file: Arc<dyn DiskFile>,
    at: u64,
    finished: bool,
}

impl Incoming {
    /// The number of bytes that were written.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.at
    }

    /// Whether nothing was written yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.at == 0
    }

    /// Appends bytes, at most as many as fit into one message.
    ///
    /// # Errors
    /// The disk failed.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        debug_assert!(bytes.len() as u64 <= limits::WIRE_PAYLOAD_MAX);
        let io = |error| SnapshotError::Io {
            name: self.name.clone(),
            error,
        };
        self.file.write_at(bytes, self.at).map_err(io)?;
        self.at += bytes.len() as u64;
        Ok(())
    }

    /// Syncs and verifies the file, and adds it to the shelf. It is durable when the function returns.
    ///
    /// # Errors
    /// [`SnapshotError::Damaged`] if the file is not a complete snapshot of this cluster, or [`SnapshotError::Io`] if
    /// the disk failed.
    pub fn finish(mut self) -> Result<SnapshotHandle, SnapshotError> {
        let io = |error| SnapshotError::Io {
            name: self.name.clone(),
            error,
        };
        sync_complete(self.file.as_ref()).map_err(io)?;
        let published = self.shelf.publish(&self.name, self.file.clone());
        self.finished = published.is_ok();
        published
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if !self.finished {
            // If this fails, the next start removes the file.
            let _ = self.shelf.disk.remove(&self.name);
        }
    }
}

/// Syncs a complete file before it counts as a snapshot.
fn sync_complete(file: &dyn DiskFile) -> io::Result<()> {
    if planted(Bug::SnapshotNotSynced) {
        Ok(())
    } else {
        file.sync()
    }
}

#[cfg(test)]
mod tests;
