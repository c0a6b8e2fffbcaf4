//! The memory in which requests build their responses.
//!
//! ```text
//!   before a page of the metadata is read,  ──> after the answer  ──> until each frame has been sent
//!   or a long document is parsed                its real size         the length of the frame
//!   waits for the most that it can need
//! ```
//!
//! The share belongs to the task of the request, so no handler has to pass it on. Only a request that holds no memory
//! waits. All others overdraw the pool, so requests never wait for each other in a cycle. Work outside of a request takes
//! nothing from the pool.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use bytes::Bytes;
use cairn_model::{DomainId, limits};
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_world::{Clock, lock};
use tokio::sync::Notify;

use crate::memory::account_share;
use crate::metadata::{Metadata, QueryError};
use crate::tuning;

/// The memory that counts as a part of the request's connection.
const FREE_LEN: usize = limits::CELL_LEN as usize;
/// Data exists in its received, its parsed and its rendered form at the same time.
pub const COPIES: usize = 3;
/// The memory for one entry of a listing with the longest key.
pub const ROW_LEN: usize = COPIES * limits::KEY_LEN_MAX;
/// The rows of a page that needs no memory from the pool.
const FREE_ROWS: u32 = (FREE_LEN / ROW_LEN) as u32;

tokio::task_local! {
    static SHARE: Option<Arc<ResponseShare>>;
}

/// The memory for the responses of one gateway.
#[derive(Debug)]
pub struct ResponsePool {
    capacity: usize,
    /// The accounts that hold memory or wait for it.
    accounts: Mutex<BTreeMap<DomainId, Weak<AccountMemory>>>,
    freed: Notify,
    clock: Arc<dyn Clock>,
}

impl ResponsePool {
    /// Creates a pool of `capacity` bytes.
    #[must_use]
    pub fn new(capacity: usize, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            accounts: Mutex::default(),
            freed: Notify::new(),
            clock,
        })
    }

    fn of_account(self: &Arc<Self>, account: DomainId) -> Arc<AccountMemory> {
        let mut accounts = lock(&self.accounts);
        if let Some(known) = accounts.get(&account).and_then(Weak::upgrade) {
            return known;
        }
        accounts.retain(|_, memory| memory.strong_count() > 0);
        let new = Arc::new(AccountMemory {
            pool: Arc::clone(self),
            used: AtomicUsize::new(0),
            queue: tokio::sync::Mutex::default(),
        });
        accounts.insert(account, Arc::downgrade(&new));
        new
    }
}

/// The part of the pool that the requests of one account hold.
#[derive(Debug)]
struct AccountMemory {
    pool: Arc<ResponsePool>,
    used: AtomicUsize,
    /// Orders the waiting requests of the account. Only the request that holds this lock waits for `freed`.
    queue: tokio::sync::Mutex<()>,
}

impl AccountMemory {
    fn overdraw(self: &Arc<Self>, bytes: usize) -> Lease {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        let account = Arc::clone(self);
        Lease { account, bytes }
    }

    /// Takes memory if it fits into the account's share of `capacity`. No request needs more than half of the capacity.
    ///
    /// A page can be larger than the eighth that another account leaves, so any free memory admits the first request of an
    /// account. For the same reason, the overdraft of another account does not count.
    fn take_free(self: &Arc<Self>, capacity: usize, bytes: usize) -> Option<Lease> {
        let accounts = lock(&self.pool.accounts);
        let others = (accounts.values().filter_map(Weak::upgrade))
            .filter(|other| !Arc::ptr_eq(other, self))
            .map(|other| other.used.load(Ordering::Relaxed));
        let others = others.map(|used| used.min(account_share(capacity))).sum();
        let most = account_share(capacity.saturating_sub(others));
        let (used, bytes) = (self.used.load(Ordering::Relaxed), bytes.min(capacity / 2));
        (used + bytes <= most || (used == 0 && most > 0)).then(|| self.overdraw(bytes))
    }
}

/// Memory of the pool. It is returned when the value is dropped.
#[derive(Debug)]
struct Lease {
    account: Arc<AccountMemory>,
    bytes: usize,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.account.used.fetch_sub(self.bytes, Ordering::Relaxed);
        self.account.pool.freed.notify_waiters();
    }
}

/// A frame of a response with its memory.
struct LeasedFrame {
    bytes: Bytes,
    _lease: Lease,
}

impl AsRef<[u8]> for LeasedFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The memory that one request holds.
#[derive(Debug)]
pub struct ResponseShare {
    pool: Arc<ResponsePool>,
    account: OnceLock<DomainId>,
    held: Mutex<Option<Lease>>,
    is_download: AtomicBool,
    /// Whether the head of the response has been sent. An error would then cut the response off.
    has_begun: AtomicBool,
    /// Whether [`admit`] may refuse the finished response.
    is_refusable: AtomicBool,
}

impl ResponseShare {
    /// Creates the empty share of a request.
    #[must_use]
    pub fn new(pool: &Arc<ResponsePool>) -> Arc<Self> {
        Arc::new(Self {
            pool: Arc::clone(pool),
            account: OnceLock::new(),
            held: Mutex::default(),
            is_download: AtomicBool::new(false),
            has_begun: AtomicBool::new(false),
            is_refusable: AtomicBool::new(false),
        })
    }

    /// Runs the handler of the request.
    pub fn follow<F: Future>(
        self: &Arc<Self>,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        SHARE.scope(Some(Arc::clone(self)), work)
    }

    /// Polls the body of the response, which can read further pages.
    pub fn follow_poll<T>(self: &Arc<Self>, poll: impl FnOnce() -> T) -> T {
        self.has_begun.store(true, Ordering::Relaxed);
        self.is_refusable.store(false, Ordering::Relaxed);
        SHARE.sync_scope(Some(Arc::clone(self)), poll)
    }

    /// Notes that the request changes nothing, so that its finished response can still be refused.
    pub fn allow_refusal(&self) {
        self.is_refusable.store(true, Ordering::Relaxed);
    }

    /// Exchanges the memory of the request for that of a frame, which keeps it until its last byte is dropped.
    #[must_use]
    pub fn send(&self, bytes: Bytes) -> Bytes {
        let _built_in = lock(&self.held).take();
        if !self.counts(bytes.len()) {
            return bytes;
        }
        let _lease = self.account().overdraw(bytes.len());
        Bytes::from_owner(LeasedFrame { bytes, _lease })
    }

    fn counts(&self, length: usize) -> bool {
        length > FREE_LEN && !self.is_download.load(Ordering::Relaxed)
    }

    /// Returns the memory of the caller's account. Anonymous callers count as one account.
    fn account(&self) -> Arc<AccountMemory> {
        self.pool
            .of_account(*self.account.get().unwrap_or(&DomainId(0)))
    }

    fn try_take(&self, bytes: usize) -> Option<Lease> {
        let account = self.account();
        if lock(&self.held).is_some() {
            return Some(account.overdraw(bytes));
        }
        let _first = account.queue.try_lock().ok()?;
        account.take_free(self.pool.capacity, bytes)
    }

    /// Waits for memory in the order of arrival. A response that has begun overdraws the pool instead of failing.
    async fn take(&self, bytes: usize) -> Result<Lease, QueryError> {
        let (pool, account) = (&self.pool, self.account());
        let taking = async {
            let _first = account.queue.lock().await;
            loop {
                // Created before the attempt, so that no notification is missed.
                let freed = pool.freed.notified();
                match account.take_free(pool.capacity, bytes) {
                    Some(lease) => return lease,
                    None => freed.await,
                }
            }
        };
        tokio::select! {
            biased;
            lease = taking => Ok(lease),
            () = pool.clock.sleep(tuning::RESPONSE_PATIENCE) => {
                let has_begun = self.has_begun.load(Ordering::Relaxed);
                has_begun.then(|| account.overdraw(bytes)).ok_or(QueryError::NoMemory)
            }
        }
    }

    /// Raises the memory of the request to `bytes`.
    fn keep(&self, bytes: usize) {
        let mut held = lock(&self.held);
        if bytes > held.as_ref().map_or(FREE_LEN, |lease| lease.bytes) {
            *held = Some(self.account().overdraw(bytes));
        }
    }
}

fn current() -> Option<Arc<ResponseShare>> {
    SHARE.try_with(Clone::clone).ok()?
}

/// Runs work that a request does on behalf of many, and that must therefore not wait for memory.
pub fn without_share<F: Future>(work: F) -> impl Future<Output = F::Output> {
    SHARE.scope(None, work)
}

/// Notes that the response contains the bytes of an object, which have [memory of their own](crate::memory).
pub fn note_download() {
    if let Some(share) = current() {
        share.is_download.store(true, Ordering::Relaxed);
    }
}

/// Notes the account of the caller. A second call has no effect.
pub fn note_account(account: DomainId) {
    if let Some(share) = current() {
        share.account.get_or_init(|| account);
    }
}

/// Returns the memory of the current request, which has dropped its pages and is about to wait for a long time.
pub fn release() {
    if let Some(share) = current() {
        *lock(&share.held) = None;
    }
}

/// Accounts for a finished response of `length` bytes. The requests that reserved their memory can fill the pool, so a
/// response without a reservation may exceed the pool by half.
///
/// # Errors
/// `NoMemory` if the response does not fit and [may be refused](ResponseShare::allow_refusal).
pub fn admit(length: usize) -> Result<(), QueryError> {
    if let Some(share) = current().filter(|share| share.counts(length)) {
        if share.is_refusable.load(Ordering::Relaxed) && lock(&share.held).is_none() {
            let capacity = share.pool.capacity.saturating_add(share.pool.capacity / 2);
            let lease = share.account().take_free(capacity, length);
            *lock(&share.held) = Some(lease.ok_or(QueryError::NoMemory)?);
        }
        share.keep(length);
    }
    Ok(())
}

/// Waits until the current request has `bytes` of memory.
///
/// # Errors
/// `NoMemory` if the memory does not become free in time.
pub async fn reserve(bytes: usize) -> Result<(), QueryError> {
    if let Some(share) = current().filter(|_| bytes > FREE_LEN) {
        let _admitted = match share.try_take(bytes) {
            Some(lease) => lease,
            // Boxed, because requests rarely wait and would all reserve the memory for it.
            None => Box::pin(share.take(bytes)).await?,
        };
        share.keep(bytes);
    }
    Ok(())
}

/// Returns the limit of a query for a page of a listing.
fn limit_of(query: &mut Query) -> Option<&mut u32> {
    match query {
        Query::ListObjects(list) => Some(&mut list.limit),
        Query::ListVersions(list) => Some(&mut list.limit),
        Query::ListUploads(list) => Some(&mut list.limit),
        Query::ListParts(list) => Some(&mut list.limit),
        Query::ListBuckets(list) => Some(&mut list.limit),
        Query::GetChanges(list) => Some(&mut list.limit),
        _ => None,
    }
}

fn is_last_page(answer: &Answer) -> bool {
    match answer {
        Answer::List(page) => !page.truncated,
        Answer::Versions(page) => !page.truncated,
        Answer::Uploads(page) => !page.truncated,
        Answer::Parts(page) => !page.truncated,
        Answer::Buckets(page) => !page.truncated,
        Answer::Changes(page) => !page.more,
        _ => false,
    }
}

/// Returns the share of the current request and the memory that a query can need, if the answer can be large.
pub(crate) fn needed_for(query: &mut Query) -> Option<(Arc<ResponseShare>, usize)> {
    let rows = match query {
        Query::DescribeObjects(describe) => describe.names.len(),
        _ => *limit_of(query)? as usize,
    };
    let bytes = rows.saturating_mul(ROW_LEN);
    Some((current().filter(|_| bytes > FREE_LEN)?, bytes))
}

/// Sends a query whose answer can need `bytes` of memory.
pub(crate) async fn ask(
    metadata: &Metadata,
    query: Query,
    share: &ResponseShare,
    bytes: usize,
) -> Result<Answer, QueryError> {
    let _admitted = if let Some(lease) = share.try_take(bytes) {
        lease
    } else {
        // Most listings are far shorter than their limit, and need not wait behind long listings.
        let mut short = query.clone();
        if let Some(limit) = limit_of(&mut short) {
            *limit = FREE_ROWS;
            let answer = metadata.ask_with_retries(short).await?;
            if is_last_page(&answer) {
                return Ok(answer);
            }
        }
        share.take(bytes).await?
    };
    let answer = metadata.ask_with_retries(query).await?;
    share.keep(COPIES * answer.encoded_len());
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cairn_fakes::HandClock;
    use futures_util::FutureExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn a_frame_keeps_its_memory_until_its_last_byte_is_dropped() {
        let pool = ResponsePool::new(2 * MIB, Arc::new(HandClock::new()));
        let (first, second) = (ResponseShare::new(&pool), ResponseShare::new(&pool));
        let rest = first.send(vec![0; 2 * MIB].into()).split_off(MIB);
        drop(first);
        let mut waiting = Box::pin(second.follow(reserve(MIB)));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(rest);
        assert_eq!(waiting.await, Ok(()));
        drop(second);
        let account = pool.of_account(DomainId(0));
        assert_eq!(account.used.load(Ordering::Relaxed), 0);
    }

    #[tokio::test]
    async fn only_a_large_request_without_memory_waits_and_is_then_refused() {
        let clock = Arc::new(HandClock::new());
        let pool = ResponsePool::new(2 * MIB, clock.clone());
        let (holder, other) = (ResponseShare::new(&pool), ResponseShare::new(&pool));
        for bytes in [MIB, 3 * MIB] {
            assert_eq!(holder.follow(reserve(bytes)).now_or_never(), Some(Ok(())));
        }
        assert_eq!(other.follow(reserve(FREE_LEN)).now_or_never(), Some(Ok(())));
        let mut waiting = pin!(other.follow(reserve(MIB)));
        assert!(waiting.as_mut().now_or_never().is_none());
        clock.advance(tuning::RESPONSE_PATIENCE);
        assert_eq!(waiting.await, Err(QueryError::NoMemory));
        let is_admitted = |share: &Arc<ResponseShare>, length| {
            share.allow_refusal();
            let admitted = share.follow(async { admit(length) }).now_or_never();
            admitted.unwrap().is_ok()
        };
        assert!(!is_admitted(&other, MIB) && is_admitted(&other, FREE_LEN));
        assert!(is_admitted(&holder, MIB));
        other.follow(async { note_download() }).await;
        assert!(is_admitted(&other, MIB));
        let write = ResponseShare::new(&pool);
        assert_eq!(write.follow(async { admit(MIB) }).await, Ok(()));
    }

    fn share_of(pool: &Arc<ResponsePool>, account: u64) -> Arc<ResponseShare> {
        let share = ResponseShare::new(pool);
        share.account.set(DomainId(account)).unwrap();
        share
    }

    #[tokio::test]
    async fn an_account_leaves_some_of_the_memory_that_the_others_leave() {
        let pool = ResponsePool::new(64 * MIB, Arc::new(HandClock::new()));
        let all_of = |account| {
            let one = || {
                let share = share_of(&pool, account);
                share.follow(reserve(MIB)).now_or_never().map(|_| share)
            };
            std::iter::from_fn(one).collect::<Vec<_>>()
        };
        let held: Vec<_> = (1..=4).map(all_of).collect();
        assert_eq!(held.iter().map(Vec::len).collect::<Vec<_>>(), [56, 7, 1, 0]);
    }

    #[tokio::test]
    async fn a_request_passes_the_overdraft_and_the_queue_of_another_account() {
        let pool = ResponsePool::new(8 * MIB, Arc::new(HandClock::new()));
        let _unread = share_of(&pool, 1).send(vec![0; 9 * MIB].into());
        let mut waiting = pin!(share_of(&pool, 1).follow(reserve(MIB)));
        assert!(waiting.as_mut().now_or_never().is_none());
        let first = share_of(&pool, 2);
        assert_eq!(first.follow(reserve(3 * MIB)).now_or_never(), Some(Ok(())));
        let mut second = pin!(share_of(&pool, 2).follow(reserve(3 * MIB)));
        assert!(second.as_mut().now_or_never().is_none());
        first.follow(async { release() }).await;
        assert_eq!(second.now_or_never(), Some(Ok(())));
    }

    #[tokio::test]
    async fn a_response_that_has_begun_waits_and_is_not_refused() {
        let clock = Arc::new(HandClock::new());
        let pool = ResponsePool::new(2 * MIB, clock.clone());
        let _unread = share_of(&pool, 1).send(vec![0; 2 * MIB].into());
        let streamed = share_of(&pool, 1);
        streamed.allow_refusal();
        let mut page = pin!(reserve(MIB));
        let mut poll = || streamed.follow_poll(|| page.as_mut().now_or_never());
        assert_eq!(poll(), None);
        assert_eq!(streamed.follow_poll(|| admit(MIB)), Ok(()));
        clock.advance(tuning::RESPONSE_PATIENCE);
        assert_eq!(poll(), Some(Ok(())));
    }
}
