//! The memory for the bytes of objects on their way through a gateway.
//!
//! A download never waits for memory: without any it reads one cell at a time, which counts as a part of its connection.
//! An upload cannot encode less than a stripe, so it waits for that much memory and keeps it. With this alone, it reads a
//! step when the last one is written and hashed. A fast upload takes further memory for each step if some is free.
//!
//! Slow clients keep their memory for long, so they must leave a part of it to fast ones. A client can begin fast and then
//! slow down. Its upload then joins the slow ones, or is refused if they have their limit and a fast upload needs the memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use cairn_model::limits::{self, GIB, KIB};
use cairn_model::{Coding, DomainId};
use cairn_world::{Clock, lock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::client_rate::ClientRate;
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

/// Whether this task runs [without waiting](without_waiting).
pub(crate) fn is_impatient() -> bool {
    IMPATIENT.try_with(|()| ()).is_ok()
}

/// The bytes that all requests of a gateway may hold together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestMemory {
    /// For the stripes and shards of uploads.
    pub uploads: u64,
    /// For what downloads read ahead of their clients, and for cell tables.
    pub read_ahead: u64,
    /// For downloads that began without memory, once their clients have turned out to be fast.
    pub fast_downloads: u64,
    /// For bodies of XML and JSON.
    pub documents: usize,
    /// For listings and other [responses](crate::response_memory) that are built in memory.
    pub responses: usize,
    /// The number of uploads that can be open. Each can hold a cell besides the memory for uploads.
    pub open_uploads: usize,
}

impl Default for RequestMemory {
    /// So much that only the numbers of requests are limited.
    fn default() -> Self {
        Self {
            uploads: 64 * GIB,
            read_ahead: 64 * GIB,
            fast_downloads: GIB,
            documents: limits::DOCUMENTS_LEN_MAX,
            responses: usize::MAX,
            open_uploads: limits::UPLOADS_MAX,
        }
    }
}

/// The memory that an upload keeps while it runs. It is returned when the value is dropped.
#[derive(Debug)]
pub(crate) struct UploadRoom {
    account: DomainId,
    bytes: u64,
    _of_all: Share,
    of_slow: Option<Share>,
    /// Its permit stands for the use of this memory by a step.
    step: Arc<Semaphore>,
    /// The time for which the upload has waited for this memory. Its client could send meanwhile.
    pub(crate) queued: Duration,
    /// The bytes of the body that have arrived.
    pub(crate) received: Arc<AtomicU64>,
}

impl UploadRoom {
    fn new(account: DomainId, bytes: u64, of_all: Share, of_slow: Option<Share>) -> Self {
        Self {
            account,
            bytes,
            _of_all: of_all,
            of_slow,
            step: Arc::new(Semaphore::new(1)),
            queued: Duration::ZERO,
            received: Arc::default(),
        }
    }

    /// Completes when the client has become slow. `waited` is the time for which the gateway has waited for it before.
    ///
    /// The client is judged at each cell, because all uploads in the queue wait for the verdicts on those before them.
    async fn until_slow(&self, clock: &dyn Clock, waited: Duration) {
        let cell = u64::from(limits::CELL_LEN);
        let begun = clock.monotonic();
        loop {
            let rate = ClientRate {
                bytes: self.received.load(Ordering::Relaxed),
                waited: waited + self.queued + clock.monotonic().saturating_sub(begun),
            };
            let least = if rate.bytes <= cell {
                tuning::QUEUED_CELL_WAIT
            } else {
                ClientRate::default().patience(cell)
            };
            clock.sleep(rate.patience(cell).max(least)).await;
            if self.received.load(Ordering::Relaxed) == rate.bytes {
                return;
            }
        }
    }

    /// Waits until no earlier step uses this memory.
    pub(crate) async fn for_own_step(&self) -> StepMemory {
        StepMemory {
            _permit: Arc::clone(&self.step).acquire_owned().await.ok(),
        }
    }
}

/// Memory for one step of an upload. It is returned when the value is dropped.
#[derive(Debug)]
pub(crate) struct StepMemory {
    _permit: Option<OwnedSemaphorePermit>,
}

/// Returns how much of a resource one account may hold, if the other accounts have `left` this much.
#[must_use]
pub fn account_share(left: usize) -> usize {
    left - left / 8
}

/// A part of a [`SharedPool`].
#[derive(Debug)]
struct Share {
    _of_account: OwnedSemaphorePermit,
    _of_all: OwnedSemaphorePermit,
}

/// Memory of which one account leaves an eighth to the others.
#[derive(Debug)]
struct SharedPool {
    free: Arc<Semaphore>,
    of_account_max: u32,
    /// What the accounts with running uploads may still take.
    accounts: Mutex<BTreeMap<DomainId, Weak<Semaphore>>>,
    /// Each waiting upload holds a clone.
    waiting: Arc<()>,
    /// Each upload that has waited for [`tuning::MEMORY_OVERDUE`] holds a clone.
    overdue: Arc<()>,
}

impl SharedPool {
    fn new(all: u32) -> Self {
        Self {
            free: Arc::new(Semaphore::new(all as usize)),
            of_account_max: all - all / 8,
            accounts: Mutex::default(),
            waiting: Arc::default(),
            overdue: Arc::default(),
        }
    }

    fn of_account(&self, account: DomainId) -> Arc<Semaphore> {
        let mut accounts = lock(&self.accounts);
        if let Some(known) = accounts.get(&account).and_then(Weak::upgrade) {
            return known;
        }
        accounts.retain(|_, share| share.strong_count() > 0);
        let new = Arc::new(Semaphore::new(self.of_account_max as usize));
        accounts.insert(account, Arc::downgrade(&new));
        new
    }

    fn try_take(&self, account: DomainId, bytes: u64) -> Option<Share> {
        let wanted = permits(bytes).min(self.of_account_max);
        Some(Share {
            _of_account: self
                .of_account(account)
                .try_acquire_many_owned(wanted)
                .ok()?,
            _of_all: Arc::clone(&self.free).try_acquire_many_owned(wanted).ok()?,
        })
    }

    /// Waits for memory in the order of arrival. Returns `None` at once if the upload must not wait, or if an earlier
    /// upload has waited for long.
    async fn take(&self, clock: &dyn Clock, account: DomainId, bytes: u64) -> Option<Share> {
        let share = self.try_take(account, bytes);
        if share.is_some() || is_impatient() || Arc::strong_count(&self.overdue) > 1 {
            return share;
        }
        let _waiting = Arc::clone(&self.waiting);
        let wanted = permits(bytes).min(self.of_account_max);
        let (of_account, of_all) = (self.of_account(account), Arc::clone(&self.free));
        let mut taking = std::pin::pin!(async {
            Some(Share {
                _of_account: of_account.acquire_many_owned(wanted).await.ok()?,
                _of_all: of_all.acquire_many_owned(wanted).await.ok()?,
            })
        });
        tokio::select! {
            biased;
            share = &mut taking => return share,
            () = clock.sleep(tuning::MEMORY_OVERDUE) => {}
        }
        let _overdue = Arc::clone(&self.overdue);
        taking.await
    }
}

/// The free memory. A permit stands for a KiB.
#[derive(Debug)]
pub(crate) struct MemoryPools {
    /// What uploads keep while they run.
    uploads: SharedPool,
    /// The part of it that slow clients may have.
    slow_uploads: SharedPool,
    /// What uploads hold for one step.
    steps: Arc<Semaphore>,
    /// The part of it that no step may hold while it waits for its client.
    for_shards_only: u32,
    fast_downloads: Arc<Semaphore>,
    read_ahead: Arc<Semaphore>,
    /// Limits the single cells that are being read, because each can need a whole stripe until it is decoded.
    pub(crate) cell_reads: Semaphore,
}

/// Returns the permits for this much memory. A permit stands for a KiB.
pub(crate) fn permits(bytes: u64) -> u32 {
    u32::try_from(bytes.min(64 * GIB).div_ceil(KIB)).unwrap_or(u32::MAX)
}

impl MemoryPools {
    pub(crate) fn new(memory: RequestMemory) -> Self {
        let steps = permits(memory.uploads) / 4;
        let kept = permits(memory.uploads) - steps;
        let read_ahead = permits(memory.read_ahead);
        let cell_reads = read_ahead / permits(2 * limits::DATA_FRAME_LEN);
        Self {
            uploads: SharedPool::new(kept),
            slow_uploads: SharedPool::new(kept - kept / 8),
            steps: Arc::new(Semaphore::new(steps as usize)),
            for_shards_only: steps / 4,
            fast_downloads: Arc::new(Semaphore::new(permits(memory.fast_downloads) as usize)),
            read_ahead: Arc::new(Semaphore::new(read_ahead as usize)),
            cell_reads: Semaphore::new(cell_reads.max(1) as usize),
        }
    }

    /// Takes memory for a download, if it is free.
    pub(crate) fn for_download(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let pool = Arc::clone(&self.read_ahead);
        pool.try_acquire_many_owned(permits(bytes)).ok()
    }

    /// Takes memory for a download whose client is known to be fast, if it is free.
    pub(crate) fn for_fast_download(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        self.for_download(bytes).or_else(|| {
            let pool = Arc::clone(&self.fast_downloads);
            pool.try_acquire_many_owned(permits(bytes)).ok()
        })
    }

    /// Takes the memory of an upload whose client may be slow, if it is free.
    pub(crate) fn for_any_upload(&self, account: DomainId, bytes: u64) -> Option<UploadRoom> {
        let of_slow = self.slow_uploads.try_take(account, bytes)?;
        let of_all = self.uploads.try_take(account, bytes)?;
        Some(UploadRoom::new(account, bytes, of_all, Some(of_slow)))
    }

    /// Waits for the memory of an upload.
    ///
    /// # Errors
    /// `NoMemory` if it does not become free in time.
    pub(crate) async fn for_upload(
        &self,
        clock: &dyn Clock,
        account: DomainId,
        bytes: u64,
        rate: ClientRate,
    ) -> Result<UploadRoom, WriteError> {
        let taking = async {
            let of_slow = if rate.is_slow() {
                Some(self.slow_uploads.take(clock, account, bytes).await?)
            } else {
                None
            };
            let of_all = self.uploads.take(clock, account, bytes).await?;
            Some(UploadRoom::new(account, bytes, of_all, of_slow))
        };
        tokio::select! {
            biased;
            room = taking => room.ok_or(WriteError::NoMemory),
            () = async { clock.sleep(tuning::MEMORY_PATIENCE).await } => Err(WriteError::NoMemory),
        }
    }

    /// Whether an upload waits for memory that the limit of slow clients does not keep from it.
    pub(crate) fn is_awaited(&self) -> bool {
        Arc::strong_count(&self.uploads.waiting) > 1
    }

    /// Completes when an upload must give its memory to a fast client. The gateway has `waited` for its own client so far.
    pub(crate) async fn displacement(
        &self,
        clock: &dyn Clock,
        room: &mut UploadRoom,
        waited: Duration,
    ) -> WriteError {
        if room.of_slow.is_none() {
            room.until_slow(clock, waited).await;
        }
        while room.of_slow.is_none() {
            room.of_slow = self.slow_uploads.try_take(room.account, room.bytes);
            if room.of_slow.is_none() && self.is_awaited() {
                return WriteError::NoMemory;
            }
            clock.sleep(tuning::MEMORY_LOOK).await;
        }
        std::future::pending().await
    }

    /// Takes memory for a step and its shards, if twice as much is free. So steps get shorter as the memory fills.
    pub(crate) fn for_further_step(&self, bytes: u64) -> Option<StepMemory> {
        let wanted = permits(bytes);
        if self.steps.available_permits() < (self.for_shards_only + 2 * wanted) as usize {
            return None;
        }
        let permit = Arc::clone(&self.steps)
            .try_acquire_many_owned(wanted)
            .ok()?;
        Some(StepMemory {
            _permit: Some(permit),
        })
    }

    /// Waits for memory for the shards of a step that has arrived. This wait depends on the disks, and on no client.
    pub(crate) async fn for_shards(&self, bytes: u64) -> StepMemory {
        let wanted = permits(bytes).min(self.for_shards_only);
        StepMemory {
            _permit: Arc::clone(&self.steps)
                .acquire_many_owned(wanted)
                .await
                .ok(),
        }
    }
}

/// Returns the length of a stripe, or of as many short ones as are handled together.
pub(crate) fn stripe_memory(coding: Coding) -> u64 {
    coding.stripe_len().max(limits::DATA_FRAME_LEN)
}

/// Returns the memory for sending `length` bytes to the disks: their parity, and a copy of all shards in the nodes.
pub(crate) fn shard_memory(coding: Coding, length: u64) -> u64 {
    (coding.parity() + coding.shards()) as u64 * (length / coding.data() as u64)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cairn_fakes::HandClock;
    use cairn_model::limits::MIB;
    use futures_util::FutureExt as _;

    use super::*;

    const FAST: ClientRate = ClientRate {
        bytes: MIB,
        waited: Duration::ZERO,
    };

    fn pools(uploads: u64) -> MemoryPools {
        MemoryPools::new(RequestMemory {
            uploads,
            ..RequestMemory::default()
        })
    }

    #[tokio::test]
    async fn an_upload_waits_for_memory_and_leaves_some_to_other_accounts() {
        let pools = pools(16 * MIB);
        let clock = HandClock::new();
        let take = |account, bytes| pools.for_upload(&clock, DomainId(account), bytes, FAST);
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
        let take = || pools.for_upload(&clock, DomainId(1), 4 * MIB, FAST);
        let _first = without_waiting(take()).await.unwrap();
        let refused = without_waiting(take()).now_or_never();
        assert!(matches!(refused, Some(Err(WriteError::NoMemory))));
        let mut waiting = pin!(take());
        assert!(waiting.as_mut().now_or_never().is_none());
        clock.advance(tuning::MEMORY_OVERDUE);
        assert!(waiting.as_mut().now_or_never().is_none());
        let behind = take().now_or_never();
        assert!(matches!(behind, Some(Err(WriteError::NoMemory))));
        clock.advance(tuning::MEMORY_PATIENCE - tuning::MEMORY_OVERDUE);
        assert!(matches!(waiting.await, Err(WriteError::NoMemory)));
    }

    #[tokio::test]
    async fn steps_that_wait_for_their_clients_leave_memory_for_shards() {
        let pools = pools(64 * MIB);
        let all = |bytes| -> Vec<StepMemory> {
            std::iter::from_fn(|| pools.for_further_step(bytes)).collect()
        };
        let (long, short) = (all(4 * MIB), all(MIB));
        assert_eq!((long.len(), short.len()), (2, 3));
        assert!(pools.for_shards(GIB).now_or_never().is_some());
    }
}
