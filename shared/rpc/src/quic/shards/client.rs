//! The client of a storage node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{DiskId, Incarnation, limits};
use cairn_wire::frame::FrameType;
use cairn_wire::storage::reply::Outcome;
use cairn_wire::storage::request::Call as RequestCall;
use cairn_wire::storage::{Cells, Inventory, Read, Reply, Request, Space};
use prost::Message as _;

use super::cells::CellCutter;
use super::convert;
use super::failure::{from_wire, of_call, unexpected};
use super::upload::{SendWindow, SentShard, Upload};
use crate::quic::deadline::Deadline;
use crate::quic::peer::{ClientCall, RemotePeer};
use crate::quic::resources::Direction;
use crate::quic::tcp::IfNoneIdle;
use crate::quic::tuning;
use crate::{
    ShardCells, ShardDelete, ShardError, ShardFound, ShardHeader, ShardInventory, ShardRead,
    ShardService, ShardUpload, WholeShard, trace,
};

/// A storage node in another process.
#[derive(Debug)]
pub struct ShardClient {
    pub(super) peer: Arc<RemotePeer>,
    pub(super) timeout: Duration,
}

impl ShardClient {
    /// Creates a client for the node at `peer`. A call ends within `timeout`. Each step of an
    /// upload may take three times as long. A rebuild may take any time, but the node must send a
    /// sign of life within `timeout`.
    #[must_use]
    pub fn new(peer: Arc<RemotePeer>, timeout: Duration) -> Self {
        Self { peer, timeout }
    }

    /// Sends a request. The caller must then read the answer.
    pub(super) async fn ask(&self, requested: RequestCall) -> Result<ClientCall, ShardError> {
        let deadline = self.peer.deadline(self.timeout);
        self.send(encoded(requested), deadline).await
    }

    /// Sends an encoded request over QUIC.
    async fn send(&self, request: Bytes, deadline: Deadline) -> Result<ClientCall, ShardError> {
        let opened = self.peer.begin_until(FrameType::Storage, deadline).await;
        let mut call = opened.map_err(of_call)?;
        call.send(request).await.map_err(of_call)?;
        Ok(call)
    }

    /// Sends a request whose call moves cells, and returns the first answer. A call over TCP that fails before it is
    /// repeated over QUIC, because the connection may have ended unnoticed.
    async fn ask_for_cells(
        &self,
        requested: RequestCall,
        if_none: IfNoneIdle,
    ) -> Result<(ClientCall, Outcome), ShardError> {
        let is_whole = !matches!(requested, RequestCall::Prepare(_));
        let request = encoded(requested);
        let deadline = self.peer.deadline(self.timeout);
        let over_tcp = (self.peer).begin_over_tcp(FrameType::Storage, &deadline, if_none);
        if let Some(mut call) = over_tcp.await
            && call.send(request.clone()).await.is_ok()
            && let Ok(reply) = call.expect().await
        {
            return match outcome_of(reply) {
                Ok(first) => Ok((call, first)),
                Err(error) => {
                    call.complete();
                    Err(error)
                }
            };
        }
        let mut call = self.send(request, deadline).await?;
        if is_whole {
            call.finish();
        }
        let first = outcome(&mut call).await?;
        Ok((call, first))
    }

    async fn begin_upload(
        &self,
        header: ShardHeader,
        whole: Option<WholeShard<'_>>,
    ) -> Result<Box<dyn ShardUpload>, ShardError> {
        let active = self.peer.count_upload();
        let window = SendWindow::among(active.among);
        let mut prepare = convert::header_to(&header, window.step);
        if let Some(WholeShard { cell, trailer }) = whole {
            prepare.cell = cell.clone();
            prepare.trailer = Some(convert::trailer_to(trailer));
        }
        let shard_len = header.coding.shard_len(header.chunk_len);
        let if_none = if shard_len >= tuning::TCP_WAIT_FROM {
            IfNoneIdle::Wait
        } else {
            IfNoneIdle::UseQuic
        };
        let asked = self.ask_for_cells(RequestCall::Prepare(prepare), if_none);
        let (call, Outcome::Accepted(accepted)) = asked.await? else {
            return Err(unexpected());
        };
        let peer = Arc::clone(&self.peer);
        let timeout = self.timeout * tuning::UPLOAD_TIMEOUT_FACTOR;
        if accepted.is_whole && whole.is_some() {
            peer.count_cells(&call, Direction::Sent, shard_len);
            return Ok(Box::new(SentShard {
                peer,
                timeout,
                call,
                header,
            }));
        }
        Ok(Box::new(Upload::new(
            peer, timeout, call, header, window, active,
        )))
    }

    /// Sends `request`, which encodes `read`, and receives the cells.
    async fn read_cells(&self, read: ShardRead, request: Read) -> Result<ShardCells, ShardError> {
        let asked = self.ask_for_cells(RequestCall::Read(request), IfNoneIdle::UseQuic);
        let (mut call, Outcome::Cells(head)) = asked.await? else {
            return Err(unexpected());
        };
        let mut cutter = cutter_of(&read, &head).ok_or_else(unexpected)?;
        let cell_table = if head.has_table {
            Some(convert::table_of(head.cell_table).ok_or_else(unexpected)?)
        } else {
            None
        };
        (self.peer).count_cells(&call, Direction::Received, cutter.missing());
        let mut cells = Vec::new();
        while cutter.missing() > 0 {
            let pieces = call.expect_pieces().await.map_err(of_call)?;
            if pieces.is_empty() {
                return Err(unexpected());
            }
            for piece in pieces {
                cells.extend(cutter.take(piece).map_err(|_| unexpected())?);
            }
        }
        call.complete();
        Ok(ShardCells {
            cells,
            checksums: None,
            cell_table,
        })
    }

    /// Sends one frame and receives one frame.
    pub(super) async fn exchange(&self, requested: RequestCall) -> Result<Outcome, ShardError> {
        let mut call = self.ask(requested).await?;
        call.finish();
        outcome(&mut call).await
    }
}

/// Encodes a request, with the context of the client's request.
fn encoded(requested: RequestCall) -> Bytes {
    let request = Request {
        call: Some(requested),
        trace: trace::to_wire(),
    };
    request.encode_to_vec().into()
}

/// Receives the next answer that is not raw data. A failure becomes an error.
pub(super) async fn outcome(call: &mut ClientCall) -> Result<Outcome, ShardError> {
    outcome_of(call.expect().await.map_err(of_call)?)
}

fn outcome_of(reply: Bytes) -> Result<Outcome, ShardError> {
    result_of(Reply::decode(reply).unwrap_or_default())
}

/// The outcome in a reply. A failure becomes an error.
pub(super) fn result_of(reply: Reply) -> Result<Outcome, ShardError> {
    match reply.outcome {
        Some(Outcome::Failure(failure)) => Err(from_wire(failure)),
        Some(outcome) => Ok(outcome),
        None => Err(unexpected()),
    }
}

/// Creates the splitter for the answer to `read`. Returns `None` if the answer is not valid for the
/// request, so that a faulty peer cannot make this process buffer more data.
fn cutter_of(read: &ShardRead, head: &Cells) -> Option<CellCutter> {
    let fits = |len: &u32| (1..=limits::CELL_LEN_MAX).contains(len);
    let count = u32::try_from(head.lengths.len()).ok()?;
    let cutter = CellCutter::new(head.lengths.iter().map(|len| u64::from(*len)));
    // The last stripe is padded by less than one cell.
    let most = limits::CHUNK_LEN_MAX + u64::from(limits::CELL_LEN_MAX);
    let fair = count <= read.cells
        && head.lengths.iter().all(fits)
        && cutter.missing() <= most
        && head.has_table == read.with_table;
    fair.then_some(cutter)
}

#[boxed]
impl ShardService for ShardClient {
    async fn prepare(&self, header: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        self.begin_upload(header, None).await
    }

    async fn prepare_whole(
        &self,
        header: ShardHeader,
        shard: WholeShard<'_>,
    ) -> Result<Box<dyn ShardUpload>, ShardError> {
        let fits = shard.cell.len() <= limits::CELL_LEN as usize;
        self.begin_upload(header, fits.then_some(shard)).await
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        self.read_cells(read, convert::read_to(&read)).await
    }

    async fn read_for_repair(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        let request = Read {
            for_repair: true,
            ..convert::read_to(&read)
        };
        self.read_cells(read, request).await
    }

    async fn delete(
        &self,
        disk: DiskId,
        generation: u16,
        deletes: &[ShardDelete],
    ) -> Result<(), ShardError> {
        for page in deletes.chunks(limits::RPC_DELETES_MAX) {
            match self
                .exchange(RequestCall::Delete(convert::deletes_to(
                    disk, generation, page,
                )))
                .await?
            {
                Outcome::Deleted(_) => {}
                _ => return Err(unexpected()),
            }
        }
        Ok(())
    }

    async fn space(&self, disk: DiskId) -> Result<(u64, u64), ShardError> {
        let disk = convert::disk_to(disk);
        let asked = Space {
            disk,
            ..Space::default()
        };
        match self.exchange(RequestCall::Space(asked)).await? {
            Outcome::Room(room) => Ok((room.free, room.total)),
            _ => Err(unexpected()),
        }
    }

    async fn probe(&self, disk: DiskId) -> Result<(), ShardError> {
        let disk = convert::disk_to(disk);
        let asked = Space {
            disk,
            probe: true,
            erase: false,
        };
        match self.exchange(RequestCall::Space(asked)).await? {
            Outcome::Room(_) => Ok(()),
            _ => Err(unexpected()),
        }
    }

    async fn erase(&self, disk: DiskId) -> Result<bool, ShardError> {
        let disk = convert::disk_to(disk);
        let asked = Space {
            disk,
            probe: false,
            erase: true,
        };
        let outdated = ShardError::Refused("the node runs an older release");
        match self.exchange(RequestCall::Space(asked)).await? {
            Outcome::Room(room) => room.is_erased.ok_or(outdated),
            _ => Err(unexpected()),
        }
    }
}

#[boxed]
impl ShardInventory for ShardClient {
    async fn inventory(
        &self,
        disk: DiskId,
        after: Option<(Incarnation, u8)>,
        limit: usize,
    ) -> Result<Vec<ShardFound>, ShardError> {
        let mut all: Vec<ShardFound> = Vec::new();
        while all.len() < limit {
            let page = (limit - all.len()).min(limits::RPC_INVENTORY_MAX);
            let last = all.last().map(|found| (found.incarnation, found.shard));
            let requested = RequestCall::Inventory(Inventory {
                disk: convert::disk_to(disk),
                after: last.or(after).map(convert::place_to),
                limit: u32::try_from(page).unwrap_or(u32::MAX),
            });
            let Outcome::Found(found) = self.exchange(requested).await? else {
                return Err(unexpected());
            };
            let found = convert::found_of(&found)
                .filter(|found| found.len() <= page)
                .ok_or_else(unexpected)?;
            let is_last = found.len() < page;
            all.extend(found);
            if is_last {
                break;
            }
        }
        Ok(all)
    }
}
