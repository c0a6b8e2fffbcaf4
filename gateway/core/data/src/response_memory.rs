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

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_world::{Clock, lock};
use tokio::sync::Notify;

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
    used: AtomicUsize,
    /// Orders the waiting requests. Only the request that holds this lock waits for `freed`.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
    clock: Arc<dyn Clock>,
}

impl ResponsePool {
    /// Creates a pool of `capacity` bytes.
    #[must_use]
    pub fn new(capacity: usize, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            used: AtomicUsize::new(0),
            queue: tokio::sync::Mutex::default(),
            freed: Notify::new(),
            clock,
        })
    }

    fn overdraw(self: &Arc<Self>, bytes: usize) -> Lease {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        let pool = Arc::clone(self);
        Lease { pool, bytes }
    }

    /// Takes memory if it is free. The caller holds `queue`. No request waits for more than half of the pool.
    fn take_free(self: &Arc<Self>, bytes: usize) -> Option<Lease> {
        let free = (self.capacity).saturating_sub(self.used.load(Ordering::Relaxed));
        let bytes = bytes.min(self.capacity / 2);
        (bytes <= free).then(|| self.overdraw(bytes))
    }

    /// Waits for memory in the order of arrival.
    async fn take(self: &Arc<Self>, bytes: usize) -> Result<Lease, QueryError> {
        let taking = async {
            let _first = self.queue.lock().await;
            loop {
                match self.take_free(bytes) {
                    Some(lease) => return lease,
                    None => self.freed.notified().await,
                }
            }
        };
        tokio::select! {
            biased;
            lease = taking => Ok(lease),
            () = self.clock.sleep(tuning::RESPONSE_PATIENCE) => Err(QueryError::NoMemory),
        }
    }
}

/// Memory of the pool. It is returned when the value is dropped.
#[derive(Debug)]
struct Lease {
    pool: Arc<ResponsePool>,
    bytes: usize,
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.pool.used.fetch_sub(self.bytes, Ordering::Relaxed);
        self.pool.freed.notify_one();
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
    held: Mutex<Option<Lease>>,
    is_download: AtomicBool,
}

impl ResponseShare {
    /// Creates the empty share of a request.
    #[must_use]
    pub fn new(pool: &Arc<ResponsePool>) -> Arc<Self> {
        Arc::new(Self {
            pool: Arc::clone(pool),
            held: Mutex::default(),
            is_download: AtomicBool::new(false),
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
        SHARE.sync_scope(Some(Arc::clone(self)), poll)
    }

    /// Returns whether a response of `length` bytes has reserved no memory and would overdraw the pool too far.
    #[must_use]
    pub fn lacks_memory(&self, length: usize) -> bool {
        let pool = &self.pool;
        self.counts(length)
            && pool
                .used
                .load(Ordering::Relaxed)
                .saturating_sub(pool.capacity)
                > pool.capacity / 4
            && lock(&self.held).is_none()
    }

    /// Exchanges the memory of the request for that of a frame, which keeps it until its last byte is dropped.
    #[must_use]
    pub fn send(&self, bytes: Bytes) -> Bytes {
        let _built_in = lock(&self.held).take();
        if !self.counts(bytes.len()) {
            return bytes;
        }
        let _lease = self.pool.overdraw(bytes.len());
        Bytes::from_owner(LeasedFrame { bytes, _lease })
    }

    fn counts(&self, length: usize) -> bool {
        length > FREE_LEN && !self.is_download.load(Ordering::Relaxed)
    }

    fn try_take(&self, bytes: usize) -> Option<Lease> {
        if lock(&self.held).is_some() {
            return Some(self.pool.overdraw(bytes));
        }
        let _first = self.pool.queue.try_lock().ok()?;
        self.pool.take_free(bytes)
    }

    /// Raises the memory of the request to `bytes`.
    fn keep(&self, bytes: usize) {
        let mut held = lock(&self.held);
        if bytes > held.as_ref().map_or(FREE_LEN, |lease| lease.bytes) {
            *held = Some(self.pool.overdraw(bytes));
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

/// Waits until the current request has `bytes` of memory.
///
/// # Errors
/// `NoMemory` if the memory does not become free in time.
pub async fn reserve(bytes: usize) -> Result<(), QueryError> {
    if let Some(share) = current().filter(|_| bytes > FREE_LEN) {
        let _admitted = match share.try_take(bytes) {
            Some(lease) => lease,
            // Boxed, because requests rarely wait and would all reserve the memory for it.
            None => Box::pin(share.pool.take(bytes)).await?,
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
        share.pool.take(bytes).await?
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
        let mut waiting = pin!(second.follow(reserve(MIB)));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(rest);
        assert_eq!(waiting.await, Ok(()));
        drop(second);
        assert_eq!(pool.used.load(Ordering::Relaxed), 0);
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
        assert!(other.lacks_memory(MIB) && !other.lacks_memory(FREE_LEN));
        assert!(!holder.lacks_memory(MIB));
        other.follow_poll(note_download);
        assert!(!other.lacks_memory(MIB));
    }
}
