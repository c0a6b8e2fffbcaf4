//! The server side of the shard service.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{DiskId, limits};
use cairn_wire::storage::reply::Outcome;
use cairn_wire::storage::request::Call as RequestCall;
use cairn_wire::storage::{Accepted, Cells, Deleted, Reply, Request, Room, Space, Trailer};
use cairn_world::Clock;
use prost::Message as _;

use super::cells::raw_frames;
use super::rebuild::{self, Rebuilds};
use super::{convert, failure, inspect, release};
use crate::quic::dispatch::{Abort, Handler, ServerCall};
use crate::quic::error::Refusal;
use crate::quic::identity::Peer;
use crate::quic::roles::Call;
use crate::{
    ShardCells, ShardError, ShardHeader, ShardInventory, ShardRebuild, ShardRelease, ShardService,
    ShardUpload, trace,
};

/// Serves the shards of this node to other processes.
#[derive(Debug)]
pub struct ShardHandler {
    shards: Arc<dyn ShardService>,
    inventory: Arc<dyn ShardInventory>,
    rebuilds: Option<Rebuilds>,
    release: Option<Arc<dyn ShardRelease>>,
}

impl ShardHandler {
    /// Serves these two services, which must have the same disks.
    #[must_use]
    pub fn new(shards: Arc<dyn ShardService>, inventory: Arc<dyn ShardInventory>) -> Self {
        Self {
            shards,
            inventory,
            rebuilds: None,
            release: None,
        }
    }

    /// Also serves rebuilds. `clock` determines the interval of the signs of life. A server without
    /// this service refuses rebuilds.
    #[must_use]
    pub fn with_rebuild(mut self, rebuild: Arc<dyn ShardRebuild>, clock: Arc<dyn Clock>) -> Self {
        self.rebuilds = Some(Rebuilds { rebuild, clock });
        self
    }

    /// Also serves the calls about stray shards. A server without this service refuses them.
    #[must_use]
    pub fn with_release(mut self, release: Arc<dyn ShardRelease>) -> Self {
        self.release = Some(release);
        self
    }

    fn rebuilds(&self) -> Result<&Rebuilds, Abort> {
        (self.rebuilds.as_ref()).ok_or(Abort::Refuse(Refusal::Unserved))
    }

    fn release(&self) -> Result<&dyn ShardRelease, Abort> {
        (self.release.as_deref()).ok_or(Abort::Refuse(Refusal::Unserved))
    }

    async fn carry_out(&self, requested: RequestCall, call: &mut ServerCall) -> Result<(), Abort> {
        match requested {
            RequestCall::Prepare(prepare) => {
                let header = convert::header_of(&prepare).ok_or_else(malformed)?;
                let step = prepare.step.min(limits::RPC_UPLOAD_STEP);
                match prepare.trailer {
                    Some(trailer) => self.store_whole(header, prepare.cell, trailer, call).await,
                    None => self.upload(header, step, call).await,
                }
            }
            RequestCall::Read(requested) => {
                let read = convert::read_of(&requested).ok_or_else(malformed)?;
                let reading = if requested.for_repair {
                    self.shards.read_for_repair(read)
                } else {
                    self.shards.read(read)
                };
                let found = call.unless_gone(reading).await?;
                Self::send_cells(found, call).await
            }
            RequestCall::Delete(delete) => {
                let (disk, generation, deletes) =
                    convert::deletes_of(&delete).ok_or_else(malformed)?;
                let done = self.shards.delete(disk, generation, &deletes).await;
                answer(call, done.map(|()| Outcome::Deleted(Deleted {}))).await
            }
            RequestCall::Space(space) => {
                let disk = convert::disk_of(&space.disk).ok_or_else(malformed)?;
                answer(call, self.space(disk, &space).await.map(Outcome::Room)).await
            }
            RequestCall::Inventory(requested) => {
                let (disk, after, limit) =
                    convert::inventory_of(&requested).ok_or_else(malformed)?;
                let found = self.inventory.inventory(disk, after, limit).await;
                let found = found.map(|found| Outcome::Found(convert::found_to(&found)));
                answer(call, found).await
            }
            RequestCall::RebuildBatch(requested) => {
                let rebuilds = self.rebuilds()?;
                let orders = rebuild::orders_of(&requested).ok_or_else(malformed)?;
                rebuilds.carry_out_batch(orders, call).await
            }
            RequestCall::Inspect(requested) => {
                let orders = inspect::orders_of(&requested).ok_or_else(malformed)?;
                self.rebuilds()?.inspect(orders, call).await
            }
            RequestCall::ListStrays(requested) => {
                let served = release::list_strays(self.release()?, requested).await;
                answer(call, served.ok_or_else(malformed)?).await
            }
            RequestCall::Find(requested) => {
                let served = release::find(self.release()?, requested).await;
                answer(call, served.ok_or_else(malformed)?).await
            }
            RequestCall::Release(requested) => {
                let served = release::release(self.release()?, requested).await;
                answer(call, served.ok_or_else(malformed)?).await
            }
        }
    }

    async fn space(&self, disk: DiskId, asked: &Space) -> Result<Room, ShardError> {
        let mut room = Room::default();
        if asked.probe {
            self.shards.probe(disk).await?;
        }
        if asked.erase {
            room.is_erased = Some(self.shards.erase(disk).await?);
        } else {
            (room.free, room.total) = self.shards.space(disk).await?;
        }
        Ok(room)
    }

    async fn send_cells(
        found: Result<ShardCells, ShardError>,
        call: &mut ServerCall,
    ) -> Result<(), Abort> {
        let ShardCells {
            cells, cell_table, ..
        } = match found {
            Ok(found) => found,
            Err(error) => return answer(call, Err(error)).await,
        };
        let length = |cell: &Bytes| u32::try_from(cell.len()).unwrap_or(u32::MAX);
        let head = Cells {
            lengths: cells.iter().map(length).collect(),
            has_table: cell_table.is_some(),
            cell_table: cell_table.map_or_else(Vec::new, |table| table.to_vec()),
        };
        let frames = raw_frames(&cells, limits::DATA_FRAME_LEN);
        let head = reply(Ok(Outcome::Cells(head)));
        if frames.is_empty() {
            return call.send(head).await;
        }
        call.send_with_next(head)?;
        for frame in frames {
            call.send_cells(frame).await?;
        }
        Ok(())
    }

    /// Stores a shard that has come with its `Prepare`. `Accepted` still precedes the receipt, so that the caller can tell a busy
    /// disk from a node that is offline.
    async fn store_whole(
        &self,
        header: ShardHeader,
        cell: Bytes,
        trailer: Trailer,
        call: &mut ServerCall,
    ) -> Result<(), Abort> {
        let trailer = convert::trailer_of(trailer)
            .filter(|_| cell.len() as u64 == header.coding.shard_len(header.chunk_len))
            .ok_or_else(malformed)?;
        let mut upload = match self.shards.prepare(header).await {
            Ok(upload) => upload,
            Err(error) => return answer(call, Err(error)).await,
        };
        let accepted = Accepted {
            step: 0,
            is_whole: true,
        };
        answer(call, Ok(Outcome::Accepted(accepted))).await?;
        let sealed = match upload.write(&[cell]).await {
            Ok(()) => upload.finish(trailer).await,
            Err(error) => Err(error),
        };
        let receipt = sealed.map(|receipt| Outcome::Receipt(convert::receipt_to(&receipt)));
        answer(call, receipt).await
    }

    async fn upload(
        &self,
        header: ShardHeader,
        step: u64,
        call: &mut ServerCall,
    ) -> Result<(), Abort> {
        let mut upload = match self.shards.prepare(header).await {
            Ok(upload) => upload,
            Err(error) => return answer(call, Err(error)).await,
        };
        let accepted = Accepted {
            step,
            is_whole: false,
        };
        answer(call, Ok(Outcome::Accepted(accepted))).await?;
        if let Err(error) = take_shard(&header, step, upload.as_mut(), call).await? {
            call.cut_short();
            return answer(call, Err(error)).await;
        }
        let trailer = call.next().await?.ok_or(Abort::Gone)?;
        let trailer = Trailer::decode(trailer)
            .ok()
            .and_then(convert::trailer_of)
            .ok_or_else(malformed)?;
        let sealed = upload.finish(trailer).await;
        let receipt = sealed.map(|receipt| Outcome::Receipt(convert::receipt_to(&receipt)));
        answer(call, receipt).await
    }
}

/// Passes the bytes of a shard to the store as they arrive. Reports the progress every `step` bytes
/// and after the last one. There is no timeout between frames, because the gateway's client may be
/// slow. If the caller dies, the connection is closed.
async fn take_shard(
    header: &ShardHeader,
    step: u64,
    upload: &mut dyn ShardUpload,
    call: &mut ServerCall,
) -> Result<Result<(), ShardError>, Abort> {
    let total = header.coding.shard_len(header.chunk_len);
    let (mut taken, mut reported) = (0, 0);
    while taken < total {
        // If the stream ends before the trailer, the caller has cancelled the upload.
        let frame = call.next_frame().await?.ok_or(Abort::Gone)?;
        let len = u64::try_from(frame.len()).unwrap_or(u64::MAX);
        if len == 0 || len > limits::DATA_FRAME_LEN.min(total - taken) {
            return Err(malformed());
        }
        if let Err(error) = upload.write(&frame.pieces).await {
            return Ok(Err(error));
        }
        taken += len;
        if taken == total || taken - reported >= step {
            answer(call, Ok(Outcome::Taken(taken))).await?;
            reported = taken;
        }
    }
    Ok(Ok(()))
}

fn malformed() -> Abort {
    Abort::Refuse(Refusal::Malformed)
}

pub(super) async fn answer(
    call: &mut ServerCall,
    outcome: Result<Outcome, ShardError>,
) -> Result<(), Abort> {
    call.send(reply(outcome)).await
}

fn reply(outcome: Result<Outcome, ShardError>) -> Bytes {
    reply_to(outcome).encode_to_vec().into()
}

pub(super) fn reply_to(outcome: Result<Outcome, ShardError>) -> Reply {
    let outcome = outcome.unwrap_or_else(|error| Outcome::Failure(failure::to_wire(error)));
    let outcome = Some(outcome);
    Reply { outcome }
}

fn call_of(requested: &RequestCall) -> Call {
    match requested {
        RequestCall::Prepare(_) => Call::Prepare,
        RequestCall::Read(_) => Call::Read,
        RequestCall::Delete(_) | RequestCall::Release(_) => Call::Delete,
        RequestCall::Space(_) => Call::Space,
        RequestCall::Inventory(_) | RequestCall::ListStrays(_) | RequestCall::Find(_) => {
            Call::Inventory
        }
        RequestCall::RebuildBatch(_) | RequestCall::Inspect(_) => Call::Rebuild,
    }
}

/// The name of a call in traces.
fn name_of(requested: &RequestCall) -> &'static str {
    match requested {
        RequestCall::Prepare(_) => "write shard",
        RequestCall::Read(_) => "read shard",
        RequestCall::Delete(_) => "delete shards",
        RequestCall::Space(_) => "read free space",
        RequestCall::Inventory(_) => "list shards",
        RequestCall::RebuildBatch(_) => "rebuild shards",
        RequestCall::Inspect(_) => "inspect chunks",
        RequestCall::ListStrays(_) => "list stray shards",
        RequestCall::Find(_) => "find shards",
        RequestCall::Release(_) => "release shards",
    }
}

#[boxed]
impl Handler for ShardHandler {
    async fn handle(&self, peer: &Peer, call: &mut ServerCall) -> Result<(), Abort> {
        let request = call.next().await?.ok_or_else(malformed)?;
        let request = Request::decode(request).map_err(|_| malformed())?;
        let requested = request.call.ok_or_else(malformed)?;
        if !call_of(&requested).allows(peer.roles) {
            return Err(Abort::Refuse(Refusal::Role));
        }
        let (context, name) = (call.context(request.trace.as_ref()), name_of(&requested));
        trace::answer(context, name, self.carry_out(requested, call)).await
    }
}
