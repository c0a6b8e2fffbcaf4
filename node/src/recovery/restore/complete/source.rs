//! Chooses the backup that is restored, and reads it across outages of its target.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use cairn_archive::{Archive, ArchiveError, Backup, BackupId, Connection, ErrorKind, ListedBackup};
use cairn_objects::Timestamp;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::chunk::{ChunkKey, ChunkState};
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_world::Clock;

use super::{RestoreOutput, RestoreSettings, rows};
use crate::Fatal;

/// How long a restore waits for a target that has stopped answering. Giving up would waste all its work.
const OUTAGE_MAX: Duration = Duration::from_secs(6 * 3_600);
/// The time after which the operator learns that a read has not ended.
const SLOW_READ: Duration = Duration::from_secs(30);
/// The time between two lines of progress.
const PROGRESS_EVERY: Duration = Duration::from_millis(200);

fn fatal(error: ArchiveError) -> Fatal {
    Fatal::from_text(match error.kind() {
        ErrorKind::Damaged => {
            format!("{error}. An older backup may be intact: select it with `--backup ID`")
        }
        _ => error.to_string(),
    })
}

/// The backup that is restored.
pub(super) struct Source<'a> {
    pub(super) backup: Backup,
    pub(super) output: &'a dyn RestoreOutput,
    connection: &'a Connection,
    clock: &'a dyn Clock,
    next_progress: Cell<Duration>,
}

impl<'a> Source<'a> {
    /// Opens the backup. This proves the master key.
    pub(super) async fn open(
        settings: &'a RestoreSettings,
        clock: &'a dyn Clock,
        output: &'a dyn RestoreOutput,
    ) -> Result<Self, Fatal> {
        let archive = Archive::open(&settings.connection).await.map_err(fatal)?;
        let mut id = settings.backup.clone();
        if id.is_none() {
            let listed = archive.list().await.map_err(fatal)?;
            id = choose(&listed, output)?.map(|id| id.to_string());
        }
        let backup = archive.backup(id.as_deref()).await.map_err(fatal)?;
        archive.set_patience(OUTAGE_MAX);
        let (info, target) = (backup.info(), archive.target());
        let time = Timestamp::from_millis(info.time_ms).to_iso8601();
        output.note(&format!(
            "Reading backup {} of {time} from {target}.",
            info.id
        ));
        if let Some(warning) = cairn_archive::import_warning(info.counts.importing_buckets) {
            output.note(&warning);
        }
        Ok(Self {
            backup,
            output,
            connection: &settings.connection,
            clock,
            next_progress: Cell::default(),
        })
    }

    /// Reads the cluster row, which is the first row.
    pub(super) async fn cluster_row(&self) -> Result<ClusterRow, Fatal> {
        let page = self.backup.rows().next().await.map_err(fatal)?;
        let (key, value) = page.into_iter().flatten().next().unwrap_or_default();
        rows::former_cluster(&key, &value)
    }

    /// Adds up the lengths of the chunks after compression, which the manifest does not have.
    pub(super) async fn stored_bytes(&self) -> Result<u64, Fatal> {
        let (mut stream, mut sum) = (self.backup.rows(), 0);
        self.output.status("measuring the backup");
        while let Some(page) = self.wait(stream.next()).await? {
            let chunks = page.iter().filter(|(key, _)| ChunkKey::decode(key).is_ok());
            let chunks = chunks.filter_map(|(_, value)| ChunkKey::decode_row(value).ok());
            let live = chunks.filter(|row| row.state() == ChunkState::Live);
            sum += live.map(|row| row.frames().stored_len()).sum::<u64>();
        }
        Ok(sum)
    }

    /// Waits for a read, and says so if that takes long.
    pub(super) async fn wait<T>(
        &self,
        read: impl Future<Output = Result<T, ArchiveError>>,
    ) -> Result<T, Fatal> {
        let mut read = pin!(read);
        tokio::select! {
            biased;
            done = &mut read => return done.map_err(fatal),
            () = async { self.clock.sleep(SLOW_READ).await } => {}
        }
        let target = &self.connection.target;
        self.output.note(&format!(
            "{target} is slow or does not respond. The restore keeps trying."
        ));
        read.await.map_err(fatal)
    }

    /// Checks that the target is still there. The files of a disk that was unplugged look missing, but are not lost.
    pub(super) async fn confirm_loss(&self) -> Result<(), Fatal> {
        let gone = |error| Fatal::new("the target has become unreadable", error);
        Archive::open(self.connection).await.map(drop).map_err(gone)
    }

    /// Shows the progress, a few times a second at most.
    pub(super) fn show(&self, text: impl FnOnce() -> String) {
        let now = self.clock.monotonic();
        if now >= self.next_progress.get() {
            self.next_progress.set(now + PROGRESS_EVERY);
            self.output.status(&text());
        }
    }
}

/// Returns the newest backup without gaps, or else the newest one that can be read. Tells of newer ones.
fn choose(listed: &[ListedBackup], output: &dyn RestoreOutput) -> Result<Option<BackupId>, Fatal> {
    let newest = |gaps_max: u64| {
        let fits = |one: &ListedBackup| {
            one.info
                .as_ref()
                .is_ok_and(|info| info.counts.gaps <= gaps_max)
        };
        listed.iter().rposition(fits)
    };
    let Some(at) = newest(0).or_else(|| newest(u64::MAX)) else {
        return Ok(None);
    };
    for ListedBackup { id, info } in listed.iter().skip(at + 1) {
        output.note(&match info {
            Ok(info) => format!(
                "Backup {id} of {} is newer, but lacks {} chunks. To restore it instead, add `--backup {id}`.",
                Timestamp::from_millis(info.time_ms).to_iso8601(),
                info.counts.gaps
            ),
            Err(error) if error.kind() == ErrorKind::Damaged => {
                format!("Backup {id} is newer, but cannot be read: {error}")
            }
            // An outage or an old program is no reason to restore older data.
            Err(error) => return Err(fatal(error.clone())),
        });
    }
    Ok(listed.get(at).map(|one| one.id))
}
