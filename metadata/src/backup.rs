//! Copies of all rows for backups, while the cluster works.
//!
//! ```text
//!   first query of a backup ──> a snapshot is written ──> further queries read the file ──> no reader: closed
//! ```
//!
//! A backup is a snapshot, so all of its rows are from one moment. The file stays readable while it is open, also after
//! a newer snapshot has replaced it. Only the replica that has written it can read it.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_wire::metadata::{BackupPiece, GetBackup};
use cairn_world::{Clock, lock};

use crate::raft::RaftHost;
use crate::snapshot::SnapshotHandle;

/// How long a backup can pause. After that its file is closed, because it may need the space of a whole snapshot.
const IDLE_MAX: Duration = Duration::from_secs(120);
/// How often the replica looks whether a backup is still read.
const LOOK_EVERY: Duration = Duration::from_secs(30);

const LOST: &str = "the backup cannot be continued, because another node leads the metadata now, or nobody has read it for two minutes: begin again";

#[derive(Clone, Debug)]
enum State {
    Writing,
    Ready(SnapshotHandle),
    Failed(String),
}

#[derive(Debug)]
struct Backup {
    id: u64,
    /// When it was last read, on the monotonic clock.
    read: Duration,
    /// Whether its end was read. Another backup may then take its place.
    is_read: bool,
    state: State,
}

/// The backup that this replica serves. There is one at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backups(Arc<Mutex<Option<Backup>>>);

fn failure(why: impl Into<String>) -> BackupPiece {
    BackupPiece {
        failure: why.into(),
        ..BackupPiece::default()
    }
}

impl Backups {
    fn current(&self) -> MutexGuard<'_, Option<Backup>> {
        lock(&self.0)
    }

    /// Answers a query of a gateway. The first one begins the backup.
    pub(crate) async fn read(
        &self,
        host: &RaftHost,
        clock: &Arc<dyn Clock>,
        query: GetBackup,
    ) -> BackupPiece {
        let snapshot = match self.find(&query, clock.monotonic()) {
            Found::State(State::Ready(snapshot)) => snapshot,
            Found::State(State::Writing) => return BackupPiece::default(),
            Found::State(State::Failed(why)) => return failure(why),
            Found::Other => return failure("another backup is running: try again later"),
            Found::Lost => return failure(LOST),
            Found::New => {
                let writing = self
                    .clone()
                    .write(query.id, host.clone(), Arc::clone(clock));
                tokio::spawn(writing);
                return BackupPiece::default();
            }
        };
        let (len, offset) = (snapshot.len(), query.offset);
        let read = move || snapshot.read(offset).map_err(std::io::Error::from);
        match host.blocking(read).await {
            Ok(data) => BackupPiece {
                len,
                data,
                ..BackupPiece::default()
            },
            Err(error) => failure(error.to_string()),
        }
    }

    /// Finds the backup of a query, and notes that it is in use. A new one takes the only place.
    fn find(&self, query: &GetBackup, now: Duration) -> Found {
        let mut current = self.current();
        match current.as_mut() {
            Some(backup) if backup.id == query.id => {
                backup.read = now;
                backup.is_read = match &backup.state {
                    State::Writing => false,
                    State::Ready(snapshot) => query.offset >= snapshot.len(),
                    State::Failed(_) => true,
                };
                return Found::State(backup.state.clone());
            }
            _ if query.offset > 0 => return Found::Lost,
            Some(backup) if !backup.is_read => return Found::Other,
            _ => {}
        }
        *current = Some(Backup {
            id: query.id,
            read: now,
            is_read: false,
            state: State::Writing,
        });
        Found::New
    }

    /// Writes the snapshot, and closes it after the last reader.
    async fn write(self, id: u64, host: RaftHost, clock: Arc<dyn Clock>) {
        let state = match snapshot(&host).await {
            Ok(snapshot) => State::Ready(snapshot),
            Err(why) => {
                tracing::error!(why, "a backup failed");
                State::Failed(why)
            }
        };
        // A clone of the host would keep it running.
        drop(host);
        if let Some(backup) = self.current().as_mut().filter(|backup| backup.id == id) {
            backup.read = clock.monotonic();
            backup.state = state;
        }
        while !self.close_if_idle(id, clock.monotonic()) {
            clock.sleep(LOOK_EVERY).await;
        }
    }

    /// Returns whether the backup is over.
    fn close_if_idle(&self, id: u64, now: Duration) -> bool {
        let mut current = self.current();
        let is_open =
            |backup: &Backup| backup.id == id && now.saturating_sub(backup.read) < IDLE_MAX;
        if current.as_ref().is_some_and(is_open) {
            return false;
        }
        // Another backup may have taken its place.
        if current.as_ref().is_some_and(|backup| backup.id == id) {
            *current = None;
        }
        true
    }
}

/// The result of a search for a backup.
enum Found {
    /// It exists.
    State(State),
    /// It was created, and its snapshot has to be written.
    New,
    /// Another one is running.
    Other,
    /// It was read before, and is gone.
    Lost,
}

/// Writes a snapshot of the current state.
async fn snapshot(host: &RaftHost) -> Result<SnapshotHandle, String> {
    let shelf = host.shelf();
    if !shelf.has_room(shelf.newest_len()) {
        return Err("the disk of the metadata has no room for a snapshot".to_owned());
    }
    host.snapshot().await.map_err(|error| error.to_string())?;
    let newest = shelf.newest();
    newest.ok_or_else(|| "the snapshot was damaged at once".to_owned())
}

#[cfg(test)]
mod tests;
