//! Shard calls over the simulated network. Each step of an upload is a call of its own, in order.

use std::future::Future;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_membership::timeouts;
use cairn_model::{DiskId, Incarnation};
use cairn_rpc::{
    ChunkInspection, DiskSlots, Rebuild, Rebuilt, ReleasedShard, ShardCells, ShardDelete,
    ShardError, ShardFound, ShardHeader, ShardInventory, ShardRead, ShardRebuild, ShardReceipt,
    ShardRelease, ShardService, ShardTrailer, ShardUpload, StoredForm, StrayPage, WholeShard,
};
use cairn_storage_node::StorageNode;
use tokio::sync::{Mutex, oneshot};
use tokio::task::JoinHandle;

use super::releases::ReleaseCall;
use super::{Network, Services};
use crate::process::Process;

/// Time limit of a rebuild.
const REBUILD_PATIENCE: Duration = Duration::from_secs(60);

/// The disks of another machine.
#[derive(Clone, Debug)]
pub(crate) struct RemoteShards {
    pub(crate) network: Network,
    pub(crate) process: Process,
    pub(crate) to: u64,
}

fn unavailable(why: &str) -> ShardError {
    ShardError::Unavailable(why.to_owned())
}

impl RemoteShards {
    /// Runs `work` on the remote storage node after the delay of its disks.
    pub(super) async fn there<T, F>(
        &self,
        work: impl FnOnce(Arc<StorageNode>) -> F + Send + 'static,
    ) -> Result<T, ShardError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, ShardError>> + Send + 'static,
    {
        let (network, to) = (self.network.clone(), self.to);
        let serve = move |services: Services| async move {
            tokio::time::sleep(network.disk_time(to)).await;
            services.process.running().await;
            match services.storage {
                Some(storage) => work(storage).await,
                None => Err(unavailable("the node has no disks")),
            }
        };
        let sent = self
            .network
            .call(&self.process, self.to, timeouts::SHARD, serve);
        sent.await.unwrap_or_else(|_| Err(unavailable("no answer")))
    }
}

#[boxed]
impl ShardService for RemoteShards {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        let open = async move |storage: Arc<StorageNode>| {
            let upload = storage.prepare(header).await?;
            Ok((upload, Arc::downgrade(&storage)))
        };
        let (upload, node) = self.there(open).await?;
        Ok(Box::new(RemoteUpload {
            line: self.clone(),
            node,
            upload: Arc::new(Mutex::new(Some(upload))),
            is_broken: false,
        }))
    }

    /// The two responses to one request are simulated by two calls at the same time.
    async fn prepare_whole(
        &self,
        header: ShardHeader,
        shard: WholeShard<'_>,
    ) -> Result<Box<dyn ShardUpload>, ShardError> {
        let (cell, trailer) = (shard.cell.clone(), shard.trailer.clone());
        let (pass_on, reserved) = oneshot::channel::<Box<dyn ShardUpload>>();
        let reserve = async move |storage: Arc<StorageNode>| {
            drop(pass_on.send(storage.prepare(header).await?));
            Ok(())
        };
        let store = async move |_: Arc<StorageNode>| {
            let mut upload = reserved.await.map_err(|_| unavailable("no reservation"))?;
            upload.write(&[cell]).await?;
            upload.finish(trailer).await
        };
        let line = self.clone();
        let receipt = tokio::spawn(async move { line.there(store).await });
        self.there(reserve).await?;
        Ok(Box::new(SentShard(receipt)))
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let work = async move |storage: Arc<StorageNode>| storage.read(read).await;
        let mut found = self.there(work).await?;
        // Checksums are only available within one process.
        found.checksums = None;
        Ok(found)
    }

    async fn delete(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        let deletes = deletes.to_vec();
        if self.network.is_repeated() {
            let (line, deletes) = (self.clone(), deletes.clone());
            tokio::spawn(async move {
                let work = async move |storage: Arc<StorageNode>| {
                    storage.delete(disk, generation, &deletes).await
                };
                line.there(work).await
            });
        }
        let work =
            async move |storage: Arc<StorageNode>| storage.delete(disk, generation, &deletes).await;
        self.there(work).await
    }

    async fn probe(&self, disk: DiskId) -> Result<(), ShardError> {
        let work = async move |storage: Arc<StorageNode>| storage.probe(disk).await;
        self.there(work).await
    }

    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError> {
        let work = async move |storage: Arc<StorageNode>| storage.space(disk).await;
        self.there(work).await
    }
}

#[boxed]
impl ShardInventory for RemoteShards {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let work = async move |storage: Arc<StorageNode>| storage.inventory(disk, after, limit);
        self.there(work).await
    }
}

#[boxed]
impl ShardRelease for RemoteShards {
    async fn strays(
        &self,
        disk: DiskId,
        slots: DiskSlots,
        after: Option<(Incarnation, u8)>,
    ) -> Result<StrayPage, ShardError> {
        let work = async move |storage: Arc<StorageNode>| storage.strays(disk, slots, after).await;
        self.there(work).await
    }

    async fn find(
        &self,
        disk: DiskId,
        shards: Vec<ShardFound>,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let network = self.network.clone();
        let work = async move |storage: Arc<StorageNode>| {
            let found = storage.find(disk, shards.clone()).await?;
            let mut lacking = shards;
            lacking.retain(|shard| !found.contains(shard));
            if !lacking.is_empty() {
                network
                    .truth()
                    .check_lacking(&network.running(), disk, &lacking);
            }
            Ok(found)
        };
        self.there(work).await
    }

    async fn release(
        &self,
        disk: DiskId,
        generation: u16,
        shards: Vec<ReleasedShard>,
    ) -> Result<(), ShardError> {
        let call = ReleaseCall {
            to: self.to,
            disk,
            generation,
            shards,
        };
        call.send(self).await
    }
}

#[boxed]
impl ShardRebuild for RemoteShards {
    async fn rebuild(&self, order: Rebuild) -> Result<Rebuilt, ShardError> {
        let serve = async move |services: Services| match services.rebuild {
            Some(rebuild) => rebuild.rebuild(order).await,
            None => Err(unavailable("the node cannot rebuild shards")),
        };
        let sent = (self.network).call(&self.process, self.to, REBUILD_PATIENCE, serve);
        sent.await
            .unwrap_or_else(|_| Err(unavailable("there was no response")))
    }

    async fn inspect(&self, orders: Vec<ChunkInspection>) -> Vec<Result<StoredForm, ShardError>> {
        let unanswered = vec![Err(unavailable("there was no response")); orders.len()];
        let serve = async move |services: Services| Some(services.rebuild?.inspect(orders).await);
        let sent = (self.network).call(&self.process, self.to, REBUILD_PATIENCE, serve);
        sent.await.ok().flatten().unwrap_or(unanswered)
    }
}

/// An upload whose shard has come with the reservation.
#[derive(Debug)]
struct SentShard(JoinHandle<Result<ShardReceipt, ShardError>>);

#[boxed]
impl ShardUpload for SentShard {
    async fn write(&mut self, _cells: &[Bytes]) -> Result<(), ShardError> {
        Ok(())
    }

    async fn finish(self: Box<Self>, _trailer: ShardTrailer) -> Result<ShardReceipt, ShardError> {
        self.0.await.unwrap()
    }
}

/// An upload to another machine.
#[derive(Debug)]
struct RemoteUpload {
    line: RemoteShards,
    /// The storage node that started the upload. After a restart the upload no longer exists.
    node: Weak<StorageNode>,
    /// The upload on the storage node, until `finish` takes it. If this value is dropped before, the upload is
    /// aborted.
    upload: Arc<Mutex<Option<Box<dyn ShardUpload>>>>,
    /// Whether a step had no response. The order of further steps would then be uncertain.
    is_broken: bool,
}

fn begun_there(begun: &Weak<StorageNode>, storage: &Arc<StorageNode>) -> Result<(), ShardError> {
    if Weak::ptr_eq(begun, &Arc::downgrade(storage)) {
        return Ok(());
    }
    Err(unavailable(
        "the node was restarted after the start of the upload",
    ))
}

impl RemoteUpload {
    fn check(&self) -> Result<(), ShardError> {
        if self.is_broken {
            return Err(unavailable("an earlier step had no response"));
        }
        Ok(())
    }
}

#[boxed]
impl ShardUpload for RemoteUpload {
    async fn write(&mut self, cells: &[Bytes]) -> Result<(), ShardError> {
        self.check()?;
        let (upload, cells) = (Arc::clone(&self.upload), cells.to_vec());
        let node = self.node.clone();
        let work = async move |storage: Arc<StorageNode>| {
            begun_there(&node, &storage)?;
            match upload.lock().await.as_mut() {
                Some(upload) => upload.write(&cells).await,
                None => Err(ShardError::Refused("the upload is already finished")),
            }
        };
        // If this call is cancelled, no further step may follow.
        self.is_broken = true;
        let outcome = self.line.there(work).await;
        self.is_broken = outcome.is_err();
        outcome
    }

    async fn finish(self: Box<Self>, trailer: ShardTrailer) -> Result<ShardReceipt, ShardError> {
        self.check()?;
        let upload = Arc::clone(&self.upload);
        let node = self.node.clone();
        let work = async move |storage: Arc<StorageNode>| {
            begun_there(&node, &storage)?;
            let taken = upload.lock().await.take();
            match taken {
                Some(upload) => upload.finish(trailer).await,
                None => Err(ShardError::Refused("the upload is already finished")),
            }
        };
        self.line.there(work).await
    }
}
