//! The memory for the bytes of objects on their way through a gateway.
//!
//! A download never waits for memory: without any it reads one cell at a time, which counts as a part of its connection.
//! An upload cannot encode less than a stripe, so it waits before its body is read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use cairn_model::limits::{self, GIB, KIB};
use cairn_model::{Coding, DomainId};
use cairn_world::{Clock, lock};
use futures_util::FutureExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::stored_form::StoredForm;
use crate::{WriteError, tuning};

tokio::task_local! {
    /// It is set in tasks whose uploads must not wait.
    static IMPATIENT: ();
}

/// Runs work whose uploads are refused at once if no memory is free. The requests of an HTTP/2 connection share a window,
/// so the unread body of a waiting upload would stop those that it waits for.
pub fn without_waiting<F: Future>(work: F) -> impl Future<Output = F::Output> {
    IMPATIENT.scope((), work)
}

/// The bytes that all requests of a gateway may hold together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestMemory {
    /// For the stripes and shards of uploads.
    pub uploads: u64,
    /// For what downloads read ahead of their clients, and for cell tables.
    pub read_ahead: u64,
    /// For bodies of XML and JSON.
    pub documents: usize,
}

impl Default for RequestMemory {
    /// So much that only the numbers of requests are limited.
    fn default() -> Self {
        Self {
            uploads: 64 * GIB,
            read_ahead: 64 * GIB,
            documents: limits::DOCUMENTS_LEN_MAX,
        }
    }
}

/// How much of the memory for uploads is in use. Uploads take longer steps while it is little.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UploadLoad {
    Low,
    Medium,
    High,
}

/// The memory of one upload. It is returned when the value is dropped.
#[derive(Debug)]
pub(crate) struct UploadRoom {
    _of_account: OwnedSemaphorePermit,
    _of_all: OwnedSemaphorePermit,
}

/// The free memory. A permit stands for a KiB.
#[derive(Debug)]
pub(crate) struct MemoryPools {
    uploads: Arc<Semaphore>,
    uploads_max: u32,
    /// What the accounts with running uploads may still take.
    accounts: Mutex<BTreeMap<DomainId, Weak<Semaphore>>>,
    read_ahead: Arc<Semaphore>,
    /// Limits the single cells that are being read, because each can need a whole stripe until it is decoded.
    pub(crate) cell_reads: Semaphore,
}

fn permits(bytes: u64) -> u32 {
    u32::try_from(bytes.min(64 * GIB).div_ceil(KIB)).unwrap_or(u32::MAX)
}

impl MemoryPools {
    pub(crate) fn new(memory: RequestMemory) -> Self {
        let uploads_max = permits(memory.uploads);
        let read_ahead = permits(memory.read_ahead);
        let cell_reads = read_ahead / permits(2 * limits::DATA_FRAME_LEN);
        Self {
            uploads: Arc::new(Semaphore::new(uploads_max as usize)),
            uploads_max,
            accounts: Mutex::default(),
            read_ahead: Arc::new(Semaphore::new(read_ahead as usize)),
            cell_reads: Semaphore::new(cell_reads.max(1) as usize),
        }
    }

    /// Takes memory for a download, if it is free.
    pub(crate) fn for_download(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let pool = Arc::clone(&self.read_ahead);
        pool.try_acquire_many_owned(permits(bytes)).ok()
    }

    /// Waits for the memory of an upload, in the order of arrival. One account leaves an eighth to the others.
    ///
    /// # Errors
    /// `NoMemory` if it does not become free in time.
    pub(crate) async fn for_upload(
        &self,
        clock: &dyn Clock,
        account: DomainId,
        bytes: u64,
    ) -> Result<UploadRoom, WriteError> {
        let share = self.uploads_max - self.uploads_max / 8;
        let wanted = permits(bytes).min(share);
        let of_account = self.share_of(account, share);
        let of_all = Arc::clone(&self.uploads);
        // Otherwise tokio lets a task wait that has run for long, although the permits are free.
        let mut taking = std::pin::pin!(tokio::task::unconstrained(async {
            Some(UploadRoom {
                _of_account: of_account.acquire_many_owned(wanted).await.ok()?,
                _of_all: of_all.acquire_many_owned(wanted).await.ok()?,
            })
        }));
        let room = match taking.as_mut().now_or_never() {
            Some(room) => room,
            None if IMPATIENT.try_with(|()| ()).is_ok() => None,
            None => tokio::select! {
                biased;
                room = taking => room,
                () = clock.sleep(tuning::MEMORY_PATIENCE) => None,
            },
        };
        room.ok_or(WriteError::NoMemory)
    }

    fn share_of(&self, account: DomainId, share: u32) -> Arc<Semaphore> {
        let mut accounts = lock(&self.accounts);
        if let Some(known) = accounts.get(&account).and_then(Weak::upgrade) {
            return known;
        }
        accounts.retain(|_, share| share.strong_count() > 0);
        let new = Arc::new(Semaphore::new(share as usize));
        accounts.insert(account, Arc::downgrade(&new));
        new
    }

    /// Returns the load while this number of long uploads is running.
    pub(crate) fn upload_load(&self, running: usize) -> UploadLoad {
        let all = self.uploads_max as usize;
        let taken = all - self.uploads.available_permits();
        if running <= 1 || (running <= tuning::UPLOADS_FEW && taken <= all / 16) {
            UploadLoad::Low
        } else if taken <= all / 4 {
            UploadLoad::Medium
        } else {
            UploadLoad::High
        }
    }
}

/// Returns the length of a stripe, or of as many short ones as are handled together.
pub(crate) fn stripe_memory(coding: Coding) -> u64 {
    coding.stripe_len().max(limits::DATA_FRAME_LEN)
}

/// Returns the memory that an upload needs at a high load: three steps, which are read, written and hashed, and a cell
/// on its way to each disk.
pub(crate) fn upload_memory(coding: Coding, form: &StoredForm, length: u64) -> u64 {
    let forms = if form.is_plain() { 1 } else { 2 };
    let steps = length.min(3 * stripe_memory(coding));
    let shard = (length / coding.data() as u64).min(limits::CELL_LEN.into());
    forms * steps + coding.shards() as u64 * shard
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cairn_fakes::HandClock;
    use cairn_model::limits::MIB;

    use super::*;

    fn pools(uploads: u64) -> MemoryPools {
        MemoryPools::new(RequestMemory {
            uploads,
            ..RequestMemory::default()
        })
    }

    #[tokio::test]
    async fn an_upload_waits_for_memory_and_leaves_some_to_other_accounts() {
        let pools = pools(8 * MIB);
        let clock = HandClock::new();
        let take = |account, bytes| pools.for_upload(&clock, DomainId(account), bytes);
        let first = take(1, GIB).await.unwrap();
        let mut second = pin!(take(1, MIB));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(take(2, MIB).now_or_never().unwrap().is_ok());
        drop(first);
        assert!(second.await.is_ok());
    }

    #[tokio::test]
    async fn an_upload_that_cannot_wait_any_longer_is_refused() {
        let pools = pools(8 * MIB);
        let clock = HandClock::new();
        let take = || pools.for_upload(&clock, DomainId(1), 4 * MIB);
        let _first = without_waiting(take()).await.unwrap();
        let refused = without_waiting(take()).now_or_never();
        assert!(matches!(refused, Some(Err(WriteError::NoMemory))));
        let mut waiting = pin!(take());
        assert!(waiting.as_mut().now_or_never().is_none());
        clock.advance(tuning::MEMORY_PATIENCE);
        assert!(matches!(waiting.await, Err(WriteError::NoMemory)));
    }

    #[tokio::test]
    async fn the_load_follows_the_memory_in_use_but_is_low_for_a_single_upload() {
        let pools = pools(16 * MIB);
        let clock = HandClock::new();
        for (bytes, load) in [
            (MIB, UploadLoad::Low),
            (4 * MIB, UploadLoad::Medium),
            (5 * MIB, UploadLoad::High),
        ] {
            let _room = pools.for_upload(&clock, DomainId(1), bytes).await;
            assert_eq!(pools.upload_load(2), load);
            assert_eq!(pools.upload_load(1), UploadLoad::Low);
        }
    }
}
