//! Restores a complete backup on empty directories, as a new single server. `docs/internals/restore.md` has the design.
//!
//! ```text
//!   backup ─┬─ rows ────> rows: copied, or dropped ───────────────────┬─> store ─> new generation ─> audit ─> snapshot
//!           └─ chunks ──> shards: a new incarnation on the new disks ─┘
//! ```
//!
//! No server runs meanwhile, and `destination` keeps one from starting until the restore is complete.

pub(super) mod destination;
pub(super) mod rows;
pub(super) mod shards;
pub(super) mod source;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use cairn_archive::{Backup, BackupInfo, Connection, Target};
use cairn_dirs::budget::ProcessBudget;
use cairn_dirs::data_dirs;
use cairn_dirs::fast_dirs::{FastDirSettings, FastDirs};
use cairn_dirs::first_placement::{default_coding, init};
use cairn_dirs::identity::{Directories, Identity};
use cairn_dirs::metadata_files::StoreGenerations;
use cairn_dirs::world::World;
use cairn_host::{Fatal, files};
use cairn_metadata::planner::placement::DiskWeights;
use cairn_metadata::raft::{NewVoter, RaftSettings};
use cairn_model::{Coding, NodeId};
use cairn_placement::amounts::size;
use cairn_state::keyspace::cluster::ClusterRow;
use cairn_storage_node::{Settings as StorageSettings, StorageNode};
use cairn_store::Batch;
use cairn_world::real::RealDisk;

use super::{Clock, UNPACKED};
use destination::Destination;
use rows::Translation;
use shards::ShardWriter;
use source::{Disks, Source};

/// The rows of chunks that are committed together.
const BATCH_ROWS: usize = 1_024;
/// The reasons for lost chunks that are told one by one.
const LOSSES_TOLD: usize = 20;

/// What to restore, and where to.
#[derive(Debug)]
pub struct RestoreSettings {
    /// The target of the backups, and the master key.
    pub connection: Connection,
    /// The ID or the number of the backup. Without it, the newest good backup is taken.
    pub backup: Option<String>,
    /// The data directories of the new server.
    pub dirs: Vec<PathBuf>,
    /// The part of each file system that stays free, in percent.
    pub keep_free: u8,
    /// What is known of the clock.
    pub clock: Clock,
    /// The command that repeats this restore, for messages.
    pub command: String,
}

/// Receives what a restore has to tell while it runs.
pub trait RestoreOutput {
    /// Shows a line that stays.
    fn note(&self, text: &str);

    /// Shows the progress. The line replaces the last one.
    fn status(&self, text: &str);
}

/// A store that is ready to start.
#[derive(Clone, Debug)]
pub struct RestoredStore {
    /// The backup.
    pub backup: BackupInfo,
    /// The erasure-coding scheme of all storage classes.
    pub coding: Coding,
    /// Whether the store is a site.
    pub is_site: bool,
    /// The chunks that the backup lacks.
    pub lost_chunks: u64,
    /// Their length.
    pub lost_bytes: u64,
    /// Whether the audit has found discrepancies, so that deletion is frozen.
    pub has_discrepancies: bool,
}

/// Runs a restore. It is safe to interrupt, and a repetition begins again.
///
/// # Errors
/// The target, the master key or the directories are unsuitable, and nothing was changed; or the restore could not be
/// completed. Lost chunks are in the result instead.
pub fn restore<'a>(
    settings: &'a RestoreSettings,
    output: &'a dyn RestoreOutput,
) -> Pin<Box<dyn Future<Output = Result<RestoredStore, Fatal>> + 'a>> {
    // The future is not `Send`, which `#[boxed]` requires.
    Box::pin(check_and_restore(settings, output))
}

async fn check_and_restore(
    settings: &RestoreSettings,
    output: &dyn RestoreOutput,
) -> Result<RestoredStore, Fatal> {
    let world = World::real();
    let target = match &settings.connection.target {
        Target::Directory(dir) => Some(dir.as_path()),
        Target::Bucket(_) => None,
    };
    let mut destination = Destination::check(&settings.dirs, target)?;
    let (connection, id) = (&settings.connection, settings.backup.as_deref());
    let source = Source::open(connection, id, Disks::Empty, world.clock.as_ref(), output).await?;
    let info = source.backup.info().clone();
    let former = source.cluster_row().await?;
    source.check_clock(settings.clock)?;
    source.check_master_key().await?;
    let identity = Identity {
        cluster: former
            .cluster
            .as_ref()
            .try_into()
            .map_err(|error| Fatal::new("the backup", error))?,
        // Disks and members of the original must never be taken for those of this server.
        node: NodeId(world.entropy.next_u64()),
    };
    if destination.is_used() {
        output.note(
            "An earlier restore into these directories has not finished, so it begins again.",
        );
        destination.take(identity.node, &settings.command)?;
    }
    let coding = default_coding(settings.dirs.len())?;
    let fits =
        |stored| destination.check_room(settings.keep_free, coding, stored, info.counts.row_bytes);
    if fits(info.counts.chunk_bytes).is_err() {
        fits(source.stored_bytes().await?)?;
    }
    let directories = Directories::new(identity, settings.dirs.clone());
    let restored = async {
        destination.take(identity.node, &settings.command)?;
        let restored =
            write_store(&source, former, &directories, settings.keep_free, &world).await?;
        destination.finish(&directories).map(|()| restored)
    };
    restored.await.map_err(|error| {
        Fatal::from_text(format!(
            "{error}. The restore is not complete. Correct the cause, and run `{}` again",
            settings.command
        ))
    })
}

async fn write_store(
    source: &Source<'_>,
    former: ClusterRow,
    directories: &Directories,
    keep_free: u8,
    world: &World,
) -> Result<RestoredStore, Fatal> {
    let coding = default_coding(directories.paths.len())?;
    let node = open_disks(directories, keep_free, world)?;
    let weights = DiskWeights::new(
        node.report()
            .into_iter()
            .map(|disk| (disk.disk, disk.usable)),
    );
    let init = init(directories, &data_dirs::disks(&node), &weights, coding)?;
    let mut restored = RestoredStore {
        backup: source.backup.info().clone(),
        coding,
        is_site: former.is_site,
        lost_chunks: 0,
        lost_bytes: 0,
        has_discrepancies: false,
    };
    let (entropy, mut batch) = (world.entropy.as_ref(), Batch::default());
    let dir = directories.first()?.join(UNPACKED);
    let mut metadata = NewMetadata {
        translation: Translation::new(former, init, world.clock.wall(), entropy, &mut batch)?,
        voter: begin_voter(&dir, directories)?,
        batch,
        dir,
    };
    metadata.copy_rows(source).await?;
    let writer = ShardWriter::new(&node, &directories.paths);
    metadata.copy_chunks(source, writer, &mut restored).await?;
    source.record_losses().await;
    data_dirs::close(None, node).await?;

    source.output.status("checking the metadata");
    let audit = metadata
        .translation
        .finish(metadata.voter.store(), entropy)?;
    for discrepancy in audit.discrepancies.iter().take(LOSSES_TOLD) {
        source
            .output
            .note(&format!("The metadata audit reports: {discrepancy}"));
    }
    restored.has_discrepancies = !audit.is_clean();
    let finished = metadata.voter.finish(entropy);
    finished.map_err(|error| Fatal::new(metadata.dir.display(), error))?;
    Ok(restored)
}

pub(super) fn open_disks(
    directories: &Directories,
    keep_free: u8,
    world: &World,
) -> Result<Arc<StorageNode>, Fatal> {
    let fast = FastDirs::find(&FastDirSettings::default(), directories)?;
    let scrub_period = StorageSettings::default().scrub_period;
    let budget = ProcessBudget::offline();
    data_dirs::storage_node(directories, &fast, keep_free, scrub_period, budget, world)
}

pub(super) fn begin_voter(dir: &Path, directories: &Directories) -> Result<NewVoter, Fatal> {
    files::create_dir(dir)?;
    let disk = RealDisk::open(dir).map_err(|error| Fatal::new(dir.display(), error))?;
    let settings = RaftSettings::new(directories.cluster, directories.node.0);
    let stores = Arc::new(StoreGenerations::offline(dir.to_path_buf()));
    let voter = NewVoter::begin(settings, Arc::new(disk), stores);
    voter.map_err(|error| Fatal::new(dir.display(), error))
}

/// The metadata of the new server, while it is being written.
struct NewMetadata {
    translation: Translation,
    voter: NewVoter,
    /// The rows that are not in the store yet.
    batch: Batch,
    dir: PathBuf,
}

impl NewMetadata {
    fn commit(&mut self) -> Result<(), Fatal> {
        let committed = self.voter.store().commit(&std::mem::take(&mut self.batch));
        committed.map_err(|error| Fatal::new(self.dir.display(), error))
    }

    async fn copy_rows(&mut self, source: &Source<'_>) -> Result<(), Fatal> {
        source
            .copy_rows(|page| {
                for (key, value) in page {
                    self.translation.row(&key, value, &mut self.batch)?;
                }
                self.commit()
            })
            .await
    }

    async fn copy_chunks(
        &mut self,
        source: &Source<'_>,
        mut writer: ShardWriter,
        restored: &mut RestoredStore,
    ) -> Result<(), Fatal> {
        let backup: &Backup = &source.backup;
        let (all, mut done) = (size(backup.info().counts.chunk_bytes), 0);
        let mut stream = source.wait(backup.chunks()).await?;
        while let Some(read) = source.wait(stream.next()).await? {
            let length = u64::from(read.row.length);
            let chunk = self.translation.place(read.chunk, read.row);
            match read.stored {
                Ok(stored) => writer.begin(chunk, stored.bytes, stored.frame_ends),
                Err(loss) => {
                    source.tell_loss(&loss).await?;
                    restored.lost_chunks += 1;
                    restored.lost_bytes += length;
                    self.translation.chunk(chunk, None, &mut self.batch);
                }
            }
            while writer.is_full()
                && let Some((chunk, form)) = writer.next_written().await?
            {
                self.translation.chunk(chunk, Some(form), &mut self.batch);
            }
            if self.batch.changes.len() >= BATCH_ROWS {
                self.commit()?;
            }
            done += length;
            source.show(|| format!("restoring the data: {} of {all}", size(done)));
        }
        while let Some((chunk, form)) = writer.next_written().await? {
            self.translation.chunk(chunk, Some(form), &mut self.batch);
        }
        self.commit()
    }
}
