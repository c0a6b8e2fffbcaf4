//! Chooses the backup that is restored, and reads it across outages of its target.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

use cairn_archive::{
    Archive, ArchiveError, Backup, BackupId, Condition, Connection, ErrorKind, ListedBackup, Loss,
    Row,
};
use cairn_host::Fatal;
use cairn_objects::Timestamp;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::chunk::{ChunkKey, ChunkState};
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_world::Clock;

use super::{LOSSES_TOLD, RestoreOutput, rows};
use crate::restore;

/// How long a restore waits for a target that has stopped answering. Giving up would waste all its work.
const OUTAGE_MAX: Duration = Duration::from_secs(6 * 3_600);
/// The time after which the operator learns that a read has not ended.
const SLOW_READ: Duration = Duration::from_secs(30);
/// The time between two lines of progress.
const PROGRESS_EVERY: Duration = Duration::from_millis(200);

/// The disks that a backup is restored on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disks {
    Empty,
    /// They may have what the newest backup lacks, and an older backup would discard more objects.
    Own,
}

fn fatal(error: &ArchiveError, disks: Disks) -> Fatal {
    let option = match disks {
        Disks::Empty => "--backup",
        // `cairn restore` has another name for the option.
        Disks::Own => "--backup-id",
    };
    let text = error.explain(option);
    Fatal::from_text(match error.kind() {
        ErrorKind::Damaged => {
            format!("{text}. An older backup may be intact: select it with `{option} ID`")
        }
        _ => text,
    })
}

/// The backup that is restored.
pub(crate) struct Source<'a> {
    pub(crate) backup: Backup,
    pub(crate) output: &'a dyn RestoreOutput,
    connection: &'a Connection,
    clock: &'a dyn Clock,
    next_progress: Cell<Duration>,
    disks: Disks,
    last_loss: Cell<String>,
    told_losses: RefCell<Vec<String>>,
}

impl<'a> Source<'a> {
    /// Opens the backup. This proves the master key.
    pub(crate) async fn open(
        connection: &'a Connection,
        id: Option<&str>,
        disks: Disks,
        clock: &'a dyn Clock,
        output: &'a dyn RestoreOutput,
    ) -> Result<Self, Fatal> {
        let fatal = |error| fatal(&error, disks);
        let archive = Archive::open(connection).await.map_err(fatal)?;
        let mut id = id.map(str::to_owned);
        if id.is_none() && disks == Disks::Empty {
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
            connection,
            clock,
            next_progress: Cell::default(),
            disks,
            last_loss: Cell::default(),
            told_losses: RefCell::default(),
        })
    }

    /// Reads the cluster row, which is the first row.
    pub(crate) async fn cluster_row(&self) -> Result<ClusterRow, Fatal> {
        let page = self.wait(self.backup.rows().next()).await?;
        let (key, value) = page.into_iter().flatten().next().unwrap_or_default();
        rows::former_cluster(&key, &value)
    }

    /// Refuses keys with which the restored store could not start.
    pub(crate) async fn check_master_key(&self) -> Result<(), Fatal> {
        let supplied = &self.connection.master_key;
        let keys = self.wait(self.backup.keys_of_store(supplied)).await?;
        if keys.is_some_and(|keys| keys.rotated().is_some()) {
            self.output.note(
                "This backup makes an earlier master key active again. If that key has leaked, run `cairn admin rotate-master-key` once the store has started.",
            );
        }
        Ok(())
    }

    /// Refuses a clock that is behind the backup.
    pub(crate) fn check_clock(&self, clock: restore::Clock) -> Result<(), Fatal> {
        let info = self.backup.info();
        match (clock, restore::behind(info.time_ms, self.clock.wall())) {
            (restore::Clock::MustBeRight, Some(why)) => {
                Err(Fatal::new(format!("backup {}", info.id), why))
            }
            _ => Ok(()),
        }
    }

    /// Passes all rows to `take`, in key order.
    pub(crate) async fn copy_rows(
        &self,
        mut take: impl FnMut(Vec<Row>) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        let (all, mut done) = (self.backup.info().counts.rows, 0);
        let mut stream = self.backup.rows();
        while let Some(page) = self.wait(stream.next()).await? {
            done += page.len();
            take(page)?;
            self.show(|| format!("restoring the metadata: {done} of {all} rows"));
        }
        Ok(())
    }

    /// Adds up the lengths of the chunks after compression, which the manifest does not have.
    pub(crate) async fn stored_bytes(&self) -> Result<u64, Fatal> {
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
    pub(crate) async fn wait<T>(
        &self,
        read: impl Future<Output = Result<T, ArchiveError>>,
    ) -> Result<T, Fatal> {
        let fatal = |error| fatal(&error, self.disks);
        let mut read = pin!(async {
            let done = read.await;
            if matches!(&done, Err(error) if error.kind() == ErrorKind::Damaged) {
                self.record_damage().await;
            }
            done
        });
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

    /// Says why a chunk is lost. Fails if the target is gone: the files of an unplugged disk look missing, but are not lost.
    pub(crate) async fn tell_loss(&self, loss: &Loss) -> Result<(), Fatal> {
        let reason = loss.to_string();
        if self.last_loss.replace(reason.clone()) != reason {
            let gone = |error| Fatal::new("the target has become unreadable", error);
            Archive::open(self.connection).await.map_err(gone)?;
        }
        let mut told = self.told_losses.borrow_mut();
        if told.len() < LOSSES_TOLD && !told.contains(&reason) {
            self.output.note(&format!("Data is lost: {reason}"));
            told.push(reason);
        }
        Ok(())
    }

    /// Records the damage that the restore has met in the target, so that later backups do not rely on those files.
    pub(crate) async fn record_losses(&self) {
        if !self.told_losses.borrow().is_empty() {
            self.record_damage().await;
        }
    }

    async fn record_damage(&self) {
        if let Err(error) = self.backup.record_damage().await {
            self.output.note(&format!(
                "The damage could not be recorded in the target: {error}"
            ));
        }
    }

    /// Shows the progress, a few times a second at most.
    pub(crate) fn show(&self, text: impl FnOnce() -> String) {
        let now = self.clock.monotonic();
        if now >= self.next_progress.get() {
            self.next_progress.set(now + PROGRESS_EVERY);
            self.output.status(&text());
        }
    }
}

/// Returns the newest good backup, or else the newest one that can be read. Tells of newer ones.
fn choose(listed: &[ListedBackup], output: &dyn RestoreOutput) -> Result<Option<BackupId>, Fatal> {
    let good = listed
        .iter()
        .rposition(|one| matches!(one.condition, Condition::Good | Condition::Unverified));
    let Some(at) = good.or_else(|| listed.iter().rposition(|one| one.info.is_ok())) else {
        return Ok(None);
    };
    for ListedBackup { id, info, .. } in listed.iter().skip(at + 1) {
        output.note(&match info {
            Ok(info) => format!(
                "Backup {id} of {} is newer, but has gaps or is damaged. To restore it instead, add `--backup {id}`.",
                Timestamp::from_millis(info.time_ms).to_iso8601(),
            ),
            Err(error) if error.kind() == ErrorKind::Damaged => {
                format!("Backup {id} is newer, but cannot be read: {error}")
            }
            // An outage or an old program is no reason to restore older data.
            Err(error) => return Err(fatal(error, Disks::Empty)),
        });
    }
    Ok(listed.get(at).map(|one| one.id))
}
