//! Takes one backup: first the rows, then the chunks that the target lacks, and last the manifest.

use std::sync::Arc;

use cairn_api::backups::ChunkProgress;
use cairn_archive::{Archive, ArchiveError, BackupId, BackupPlan, Row, WantedChunk, Writer};
use cairn_backup_jobs::{BackupError, MadeBackup, Run};
use cairn_data::window::{Load, TaskSet, Window};
use cairn_service::Service;

use crate::chunks::{self, ChunkSource};
use crate::conversions::{backups_in, error_of, history_of, made_of, name_of};
use crate::rows::Rows;

/// A backup that is being written.
struct Copying<'a> {
    archive: &'a Archive,
    run: &'a Run,
    writer: Writer,
    window: Window,
    reported_bytes: u64,
}

pub(crate) async fn back_up(
    service: &Arc<Service>,
    archive: &Archive,
    run: &Run,
) -> Result<MadeBackup, BackupError> {
    let failed = |error| error_of(archive.target(), &error);
    let verified = archive.verify_if_needed(&|_| run.note_progress()).await;
    verified.map_err(failed)?;
    let time_ms = service.clock.wall();
    // They are read first, because an import can end after the rows were fixed.
    let importing_buckets = service.importing_buckets().await?.len() as u64;
    let cluster = service.cluster().read_cluster().await?;
    let plan = BackupPlan {
        history: history_of(&cluster.cluster, cluster.generation)?,
        time_ms,
        feature_level: cluster.feature_level,
        rate: run.rate(),
    };
    let mut copying = Copying {
        writer: archive.begin(plan).await.map_err(failed)?,
        window: Window::new(&service.path),
        archive,
        run,
        reported_bytes: 0,
    };
    // So the rows contain the name of their own backup.
    announce(archive, run, copying.writer.id()).await?;
    let mut rows = Rows::begin(service).await?;
    let first = rows.next().await?;
    let cluster = service.cluster().read_cluster().await?;
    if cluster.feature_level != plan.feature_level {
        let why = "the feature level has risen at the start of the backup";
        return Err(BackupError::Passing(why.to_owned()));
    }
    copying.copy_rows(first, rows).await?;
    let source = ChunkSource::new(Arc::clone(service), cluster.partition_bits);
    let mut copied = copying.copy_chunks(&Arc::new(source)).await;
    if copied.is_ok() {
        copied = announce(archive, run, copying.writer.id()).await;
    }
    if let Err(error) = copied {
        // The next attempt then need not send these chunks again. This does nothing if the target has failed.
        copying.writer.suspend().await.ok();
        return Err(error);
    }
    copying.writer.note_importing_buckets(importing_buckets);
    let info = copying.writer.finish().await.map_err(failed)?;
    run.note_sent(
        info.counts
            .sent_bytes
            .saturating_sub(copying.reported_bytes),
    );
    Ok(made_of(&info))
}

async fn announce(archive: &Archive, run: &Run, id: BackupId) -> Result<(), BackupError> {
    run.announce(&name_of(id), &backups_in(archive).await?)
        .await
}

impl Copying<'_> {
    fn failed(&self, error: &ArchiveError) -> BackupError {
        error_of(self.archive.target(), error)
    }

    async fn copy_rows(
        &mut self,
        first: Option<Vec<Row>>,
        mut rows: Rows,
    ) -> Result<(), BackupError> {
        let mut next = first;
        while let Some(page) = next {
            let pushed = self.writer.push_rows(&page).await;
            pushed.map_err(|error| self.failed(&error))?;
            self.run.note_rows(self.writer.counts().rows);
            self.follow_rate();
            next = rows.next().await?;
        }
        let ended = self.writer.end_rows().await;
        ended.map_err(|error| self.failed(&error))
    }

    async fn copy_chunks(&mut self, source: &Arc<ChunkSource>) -> Result<(), BackupError> {
        loop {
            self.note_chunks();
            let batch = self.writer.next_batch().await;
            let Some(batch) = batch.map_err(|error| self.failed(&error))? else {
                self.note_chunks();
                return Ok(());
            };
            self.copy_batch(source, batch).await?;
        }
    }

    async fn copy_batch(
        &mut self,
        source: &Arc<ChunkSource>,
        mut batch: Vec<WantedChunk>,
    ) -> Result<(), BackupError> {
        // This is roughly the order of the shards on the disks.
        batch.sort_unstable_by(|one, other| one.row.incarnation.cmp(&other.row.incarnation));
        let mut waiting = batch.into_iter().peekable();
        let mut reads = TaskSet::new(&self.window);
        loop {
            while let Some(next) = waiting.peek()
                && let Some(slot) = reads.try_admit(Load::of_chunk(next.row.length.into()))
                && let Some(wanted) = waiting.next()
            {
                let chunk = wanted.chunk;
                let (source, row) = (Arc::clone(source), chunks::row_of(wanted));
                reads.spawn(Box::pin(async move {
                    (slot, chunk, source.fetch(chunk, row).await)
                }));
            }
            // The slot is held until the writer has the bytes.
            let Some((_slot, chunk, stored)) = reads.next().await else {
                return Ok(());
            };
            let put = match stored? {
                Some(stored) => self.writer.put_chunk(chunk, stored).await,
                None => self.writer.put_gap(chunk),
            };
            put.map_err(|error| self.failed(&error))?;
            self.note_chunks();
        }
    }

    fn note_chunks(&mut self) {
        let counts = self.writer.counts();
        let progress = ChunkProgress {
            done_bytes: self.writer.done_bytes(),
            total_bytes: counts.chunk_bytes,
        };
        self.run.note_chunks(progress, counts.objects);
        self.follow_rate();
    }

    /// Reports the bytes that were sent, and takes over a changed rate limit.
    fn follow_rate(&mut self) {
        let sent = self.writer.counts().sent_bytes;
        let reported = std::mem::replace(&mut self.reported_bytes, sent);
        self.run.note_sent(sent.saturating_sub(reported));
        self.writer.set_rate(self.run.rate());
    }
}
