//! Copies of all rows for backups, while the cluster works.
//!
//! A backup is a snapshot, so all of its rows are from one moment. A file of rows is encoded while it is read, and needs no
//! room on the disk. A checkpoint can be read at any offset, and keeps its tables while it is open. Only the replica that has
//! begun a backup can continue it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_CHECKPOINTS;
use cairn_store::View;
use cairn_wire::metadata::{BackupPiece, GetBackup};
use cairn_world::{Clock, is_shortage, lock};

use crate::raft::RaftHost;
use crate::snapshot::{RowStream, SnapshotError, SnapshotHandle};

/// How long a backup can pause. After that it is closed, because it keeps old tables.
const IDLE_MAX: Duration = Duration::from_secs(120);
/// The most backups that are open. A further one closes the one that has paused longest, so that a client that was interrupted
/// can begin again at once.
const OPEN_MAX: usize = 4;
/// How often the replica looks whether a backup is still read.
const LOOK_EVERY: Duration = Duration::from_secs(30);

const LOST: &str = "the backup cannot be continued, because its voter has restarted or is offline, or nobody has read it for two minutes: begin again";

/// A file of rows that is being read.
struct RowBackup {
    /// `None` after the last row, and after a failure.
    view: Option<Box<dyn View>>,
    stream: RowStream,
    /// The last piece, for a query that is repeated.
    last: Bytes,
    last_offset: u64,
}

impl RowBackup {
    fn read(&mut self, offset: u64) -> Result<BackupPiece, SnapshotError> {
        if offset == self.last_offset + self.last.len() as u64 {
            self.last = match self.view.take() {
                Some(view) => {
                    let piece = self.stream.next_piece(view.as_ref())?;
                    self.view = (!self.stream.has_ended()).then_some(view);
                    piece
                }
                None if self.stream.has_ended() => Bytes::new(),
                None => return Ok(failure(LOST)),
            };
            self.last_offset = offset;
        }
        if offset != self.last_offset {
            return Ok(failure(LOST));
        }
        Ok(BackupPiece {
            len: offset + self.last.len() as u64 + u64::from(!self.stream.has_ended()),
            data: self.last.clone(),
            ..BackupPiece::default()
        })
    }
}

#[derive(Clone)]
enum State {
    Preparing,
    Rows(Arc<Mutex<RowBackup>>),
    Checkpoint(SnapshotHandle),
    Failed(String),
}

impl State {
    fn read(&self, offset: u64) -> Result<BackupPiece, SnapshotError> {
        match self {
            Self::Preparing => Ok(BackupPiece::default()),
            Self::Failed(why) => Ok(failure(why)),
            Self::Rows(rows) => lock(rows).read(offset),
            Self::Checkpoint(snapshot) => Ok(BackupPiece {
                len: snapshot.len(),
                data: snapshot.read(offset)?,
                ..BackupPiece::default()
            }),
        }
    }
}

struct Backup {
    /// When it was last read, on the monotonic clock.
    read: Duration,
    state: State,
}

/// The backups that this replica serves, by their ids.
#[derive(Clone, Default)]
pub(crate) struct Backups(Arc<Mutex<BTreeMap<u64, Backup>>>);

fn failure(why: impl Into<String>) -> BackupPiece {
    BackupPiece {
        failure: why.into(),
        ..BackupPiece::default()
    }
}

impl Backups {
    /// Answers a query of a gateway. The first one begins the backup.
    pub(crate) async fn read(
        &self,
        host: &RaftHost,
        clock: &Arc<dyn Clock>,
        query: GetBackup,
    ) -> BackupPiece {
        if query.checkpoint && !host.makes_checkpoints() {
            return failure(format!(
                "incremental backups need feature level {LEVEL_OF_CHECKPOINTS}, which a store reaches about a minute after all of its processes were upgraded"
            ));
        }
        let state = self.find_or_begin(host, clock, query);
        let piece = match host.blocking(move || Ok(state.read(query.offset))).await {
            Ok(Ok(piece)) => piece,
            Ok(Err(error)) => {
                if matches!(error, SnapshotError::Store(_)) && !is_shortage(&error) {
                    host.doubt_store().await;
                }
                failure(error.to_string())
            }
            Err(error) => failure(error.to_string()),
        };
        let voter = host.metrics().node_id;
        BackupPiece { voter, ..piece }
    }

    fn find_or_begin(&self, host: &RaftHost, clock: &Arc<dyn Clock>, query: GetBackup) -> State {
        let read = clock.monotonic();
        let mut open = lock(&self.0);
        if let Some(backup) = open.get_mut(&query.id) {
            backup.read = read;
            return backup.state.clone();
        }
        if query.offset > 0 {
            return State::Failed(LOST.to_owned());
        }
        if open.len() >= OPEN_MAX
            && let Some((&idlest, _)) = open.iter().min_by_key(|(_, backup)| backup.read)
        {
            open.remove(&idlest);
        }
        let state = State::Preparing;
        open.insert(query.id, Backup { read, state });
        tokio::spawn(self.clone().serve(query, host.clone(), Arc::clone(clock)));
        State::Preparing
    }

    /// Prepares a backup, and closes it after the last reader.
    async fn serve(self, query: GetBackup, host: RaftHost, clock: Arc<dyn Clock>) {
        let state = prepare(host, query.checkpoint).await.unwrap_or_else(|why| {
            tracing::error!(why, "a backup failed");
            State::Failed(why)
        });
        let read = clock.monotonic();
        lock(&self.0)
            .entry(query.id)
            .and_modify(|backup| *backup = Backup { read, state });
        while lock(&self.0).contains_key(&query.id) {
            clock.sleep(LOOK_EVERY).await;
            let now = clock.monotonic();
            lock(&self.0).retain(|_, backup| now.saturating_sub(backup.read) < IDLE_MAX);
        }
    }
}

/// Fixes the current state.
async fn prepare(host: RaftHost, is_checkpoint: bool) -> Result<State, String> {
    if is_checkpoint {
        host.snapshot().await.map_err(|error| error.to_string())?;
        let newest = host.shelf().newest().map(State::Checkpoint);
        return newest.ok_or_else(|| "the checkpoint was damaged at once".to_owned());
    }
    let viewed = host.clone();
    let begin = move || {
        let view = match viewed.saved_view() {
            // An ordinary view keeps write buffers in memory, but a full disk accepts few writes.
            Err(error) if is_shortage(&error) => viewed.stale_view(),
            saved => saved.map_err(std::io::Error::other)?,
        };
        let rows = RowBackup {
            stream: viewed
                .row_stream(view.as_ref())
                .map_err(std::io::Error::other)?,
            view: Some(view),
            last: Bytes::new(),
            last_offset: 0,
        };
        Ok(State::Rows(Arc::new(Mutex::new(rows))))
    };
    host.blocking(begin)
        .await
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
