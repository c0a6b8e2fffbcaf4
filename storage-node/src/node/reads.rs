//! Serves the reads of clients: from memory if possible, and otherwise through the queue of the disk.
//!
//! The disk spends no time on a read whose answer nobody would use. A queued read is dropped when its caller has gone,
//! and refused when it has waited for so long that its caller is about to give up.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_rpc::trace::{self, Kind};
use cairn_rpc::{ShardCells, ShardError, ShardRead};
use cairn_world::Clock;

use super::{OpenDisk, lost};
use crate::thread_pool::IfAbandoned;
use crate::tuning::READ_WAIT_MAX;
use crate::volume::{Source, Volume};

impl OpenDisk {
    pub(super) async fn read_for_client(
        &self,
        read: ShardRead,
        clock: &Arc<dyn Clock>,
    ) -> Result<ShardCells, ShardError> {
        // This saves popular objects the way to a reader thread and back. Such a read may start the kernel's read-ahead,
        // which blocks when the queue of a stalled device is full.
        let may_read_now = !self.is_waiting.load(Ordering::Relaxed);
        let cached = || may_read_now.then(|| self.volume.read_now(&read)).flatten();
        match self.volume.read_from_window(&read).or_else(cached) {
            Some((found, None)) => Ok(found),
            Some((found, Some(rest))) => {
                Ok(found.followed_by(self.read_queued(rest, clock).await?))
            }
            None => self.read_queued(read, clock).await,
        }
    }

    async fn read_queued(
        &self,
        read: ShardRead,
        clock: &Arc<dyn Clock>,
    ) -> Result<ShardCells, ShardError> {
        // The job holds the request, because a read that has begun continues without its caller.
        let request = self.share.begin_request();
        let (deadline, clock) = (clock.monotonic() + READ_WAIT_MAX, Arc::clone(clock));
        let job = move |volume: &Volume| {
            if clock.monotonic() > deadline {
                return Err(ShardError::queue_full());
            }
            Ok((volume.read(&read, Source::Cache), request))
        };
        let (outcome, _request) = match &self.threads {
            None => self.on_reader(job).await?,
            Some(threads) => {
                let volume = Arc::clone(&self.volume);
                let done = (threads.readers).submit(IfAbandoned::Skip, move || job(&volume))?;
                let done = trace::span(Kind::Internal, "read disk".into(), done);
                done.await.map_err(|_| lost())??
            }
        };
        outcome
    }
}
