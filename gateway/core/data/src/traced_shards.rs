//! Records the calls to disks as spans of the current trace.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::DiskId;
use cairn_rpc::trace::{self, Kind, LongSpan, Span};
use cairn_rpc::{
    ShardCells, ShardDelete, ShardError, ShardHeader, ShardRead, ShardReceipt, ShardService,
    ShardTrailer, ShardUpload, WholeShard,
};

/// A storage node whose calls are recorded.
#[derive(Debug)]
struct TracedShards(Arc<dyn ShardService>);

/// The recorded upload of a shard.
#[derive(Debug)]
struct TracedUpload {
    upload: Box<dyn ShardUpload>,
    span: LongSpan,
}

/// Returns the service of a disk, which records its calls if the current trace is recorded.
pub(crate) fn record(shards: Arc<dyn ShardService>) -> Arc<dyn ShardService> {
    if trace::is_recorded() {
        Arc::new(TracedShards(shards))
    } else {
        shards
    }
}

/// Names the shard of a call.
fn name(span: &mut Span, disk: DiskId, shard: u8) {
    span.add("cairn.disk", disk.to_string());
    span.add("cairn.shard", u64::from(shard));
}

/// Records the upload that `prepare` begins.
async fn record_upload(
    header: ShardHeader,
    prepare: impl Future<Output = Result<Box<dyn ShardUpload>, ShardError>>,
) -> Result<Box<dyn ShardUpload>, ShardError> {
    let Some(span) = trace::begin(Kind::Client, "write shard".into()) else {
        return prepare.await;
    };
    span.describe(|span| name(span, header.disk, header.shard));
    let upload = span.within(prepare).await?;
    Ok(Box::new(TracedUpload { upload, span }))
}

#[boxed]
impl ShardService for TracedShards {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        record_upload(header, self.0.prepare(header)).await
    }

    async fn prepare_whole(
        &self,
        header: ShardHeader,
        shard: WholeShard<'_>,
    ) -> Result<Box<dyn ShardUpload>, ShardError> {
        record_upload(header, self.0.prepare_whole(header, shard)).await
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let Some(span) = trace::begin(Kind::Client, "read shard".into()) else {
            return self.0.read(read).await;
        };
        span.describe(|span| name(span, read.disk, read.shard));
        span.within(self.0.read(read)).await
    }

    async fn delete(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        self.0.delete(disk, generation, deletes).await
    }

    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError> {
        self.0.space(disk).await
    }
}

#[boxed]
impl ShardUpload for TracedUpload {
    async fn write(&mut self, pieces: &[Bytes]) -> Result<(), ShardError> {
        self.span.within(self.upload.write(pieces)).await
    }

    async fn write_cells(&mut self, cells: &[Bytes], checksums: &[u32]) -> Result<(), ShardError> {
        let writing = self.upload.write_cells(cells, checksums);
        self.span.within(writing).await
    }

    async fn finish(self: Box<Self>, trailer: ShardTrailer) -> Result<ShardReceipt, ShardError> {
        let Self { upload, span } = *self;
        span.within(upload.finish(trailer)).await
    }
}
