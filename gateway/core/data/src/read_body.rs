//! The body of a GET response as a stream. It ends successfully only after the announced number of bytes.
//!
//! A background task reads the object in steps of a few stripes, as the body requests them. If there is enough
//! [memory](crate::memory), a body requests up to two steps beyond the one that is being sent. With less, it reads shorter
//! steps and requests the next only when the last has been sent. Without any, a step is a single cell.
//! Slow clients may hold all that memory, so a body without it gets other memory once its client has turned out to be fast.
//!
//! If a chunk cannot be read, or the client receives slower than the minimum rate, the stream ends with an error. The
//! HTTP layer must then close the connection: the client sees an aborted transfer, never wrong or missing bytes.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_rpc::trace;
use futures_util::Stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::chunk_reader::Admission;
use crate::client_rate::ClientRate;
use crate::memory::{RequestMemory, stripe_memory};
use crate::reader::Reader;
use crate::{DataPath, ReadError, tuning};

/// Steps that a body with enough memory requests beyond the one that is being sent.
const AHEAD: usize = 2;

/// Why a transfer was aborted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Aborted {
    /// The bytes could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The background task ended before the announced length was reached.
    #[error("the object ended before its announced length")]
    Short,
}

type Step = Result<Vec<Bytes>, ReadError>;

/// The body of a GET response: exactly the announced number of checked bytes, or an error.
#[derive(Debug)]
pub struct ReadBody {
    ready: VecDeque<Bytes>,
    rest: Option<Rest>,
    left: u64,
    permits: Permits,
}

/// Returns the KiB for long steps. They only save processor time, so they leave half of the memory to further downloads.
pub(crate) fn far_ahead_pool(memory: RequestMemory) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(kib(memory.read_ahead / 2) as usize))
}

fn kib(bytes: u64) -> u32 {
    u32::try_from(bytes.div_ceil(limits::KIB)).unwrap_or(u32::MAX)
}

/// What a body holds until it is dropped.
#[derive(Debug, Default)]
struct Permits {
    /// How many steps to request while one is being sent.
    ahead: usize,
    far_ahead: Option<OwnedSemaphorePermit>,
    memory: Option<OwnedSemaphorePermit>,
    /// The further bytes that long steps would need.
    far_memory: u64,
    /// Set if the body has too little memory to read ahead.
    promotion: Option<Arc<Promotion>>,
}

/// The memory that a body needs to read ahead, and its permit once the background task has got it.
#[derive(Debug)]
struct Promotion {
    needed: u64,
    memory: OnceLock<OwnedSemaphorePermit>,
}

impl Promotion {
    /// Lets the reader take the usual steps if its client is fast and the memory is free.
    fn consider(&self, path: &DataPath, reader: &mut Reader, rate: ClientRate) {
        if rate.bytes >= tuning::DOWNLOAD_JUDGED_AFTER
            && !rate.is_slow()
            && self.memory.get().is_none()
            && let Some(memory) = path.memory.for_fast_download(self.needed)
        {
            self.memory.get_or_init(|| memory);
            reader.in_usual_steps();
        }
    }
}

impl Permits {
    /// Takes what is free for a body of `length` bytes, and shortens the steps of its reader if that is too little.
    async fn take(path: &DataPath, reader: &mut Reader, length: u64) -> Result<Self, ReadError> {
        let mut permits = Self::default();
        if length <= u64::from(limits::CELL_LEN) {
            return Ok(permits);
        }
        let mut needed = length;
        if length > limits::DATA_FRAME_LEN {
            let stripe = stripe_memory(path.views.get().await?.coding_of(""));
            let steps_of = |stripes: u64| length.min((AHEAD as u64 + 1) * stripes * stripe);
            needed = steps_of(tuning::READ_STRIPES);
            permits.memory = path.memory.for_download(needed);
            if permits.memory.is_some() {
                permits.ahead = AHEAD;
                permits.far_memory = steps_of(tuning::READ_STRIPES_FAR) - needed;
                if needed == length {
                    // It has memory for all its bytes, so each disk is asked only once.
                    reader.in_long_steps();
                }
                return Ok(permits);
            }
            let memory = OnceLock::new();
            permits.promotion = Some(Arc::new(Promotion { needed, memory }));
            // The end of one step is still being sent when the next is read.
            needed = length.min(2 * stripe);
            reader.in_short_steps();
        }
        permits.memory = path.memory.for_download(needed);
        if permits.memory.is_none() {
            reader.in_cells();
        }
        Ok(permits)
    }

    /// Lets a reader that reads ahead take long steps, if the memory is free.
    fn extend(&mut self, path: &DataPath, reader: &mut Reader) {
        if self.ahead > 0
            && let Some(memory) = &mut self.memory
            && let Ok(place) =
                Arc::clone(&path.reading_far_ahead).try_acquire_many_owned(kib(self.far_memory))
            && let Some(more) = path.memory.for_download(self.far_memory)
        {
            memory.merge(more);
            self.far_ahead = Some(place);
            reader.in_long_steps();
        }
    }
}

/// The connection to the background task, which reads all steps but the first.
#[derive(Debug)]
struct Rest {
    wanted: mpsc::Sender<()>,
    steps: mpsc::Receiver<Step>,
    /// Steps that were requested and have not arrived.
    asked: usize,
    /// How many steps to request while one is being sent.
    ahead: usize,
}

impl Rest {
    /// Requests steps until `asked` are outstanding.
    fn ask(&mut self, asked: usize) {
        while self.asked < asked && self.wanted.try_send(()).is_ok() {
            self.asked += 1;
        }
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Step>> {
        self.ask(1);
        let step = std::task::ready!(self.steps.poll_recv(context));
        if step.is_some() {
            self.asked -= 1;
            self.ask(self.ahead);
        }
        Poll::Ready(step)
    }
}

impl ReadBody {
    /// Reads the first step and looks for known losses, so that these failures can still be answered with an error
    /// response, and starts a background task for the other steps. `length` is the length of the reader's range.
    ///
    /// # Errors
    /// See [`ReadError`].
    #[boxed]
    pub async fn open(
        path: &Arc<DataPath>,
        mut reader: Reader,
        length: u64,
    ) -> Result<Self, ReadError> {
        let mut permits = Permits::take(path, &mut reader, length).await?;
        reader.admit(Admission::Refusable);
        let ready: VecDeque<Bytes> = reader.next().await?.unwrap_or_default().into();
        reader.admit(Admission::Granted);
        let first: u64 = ready.iter().map(len).sum();
        if first < length {
            reader.check_ahead().await?;
            permits.extend(path, &mut reader);
        }
        let rest = (first < length).then(|| {
            let ((wanted, asked), (sender, steps)) = (mpsc::channel(AHEAD), mpsc::channel(AHEAD));
            let promotion = permits.promotion.clone();
            let reading = read(Arc::clone(path), reader, first, promotion, asked, sender);
            tokio::spawn(trace::keep(reading));
            let mut rest = Rest {
                wanted,
                steps,
                asked: 0,
                ahead: permits.ahead,
            };
            rest.ask(rest.ahead);
            rest
        });
        Ok(Self {
            ready,
            rest,
            left: length,
            permits,
        })
    }
}

fn len(bytes: &Bytes) -> u64 {
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}

/// Reads the requested steps. The task ends after the last byte, after an error, when the body is dropped, and when the
/// client receives too slowly.
async fn read(
    path: Arc<DataPath>,
    mut reader: Reader,
    mut longest: u64,
    promotion: Option<Arc<Promotion>>,
    mut asked: mpsc::Receiver<()>,
    steps: mpsc::Sender<Step>,
) {
    let mut rate = ClientRate::default();
    loop {
        let begun = path.clock.monotonic();
        // The buffers behind the body can hold more than a short step.
        let unsent = longest.max(limits::DATA_FRAME_LEN);
        let patience = limits::BODY_RATE_WINDOW_SECS + unsent / limits::BODY_RATE_MIN;
        let wanted = tokio::select! {
            biased;
            wanted = asked.recv() => wanted,
            () = path.clock.sleep(Duration::from_secs(patience)) => {
                tracing::debug!("a response was aborted because its client received it too slowly");
                None
            }
        };
        if wanted.is_none() {
            return;
        }
        if let Some(promotion) = &promotion {
            rate.waited += path.clock.monotonic().saturating_sub(begun);
            promotion.consider(&path, &mut reader, rate);
        }
        let next = tokio::select! {
            biased;
            () = steps.closed() => return,
            next = reader.next() => next,
        };
        let Some(step) = next.transpose() else {
            return;
        };
        let length: u64 = step.iter().flatten().map(len).sum();
        rate.bytes += length;
        longest = longest.max(length);
        let failed = step.is_err();
        if steps.send(step).await.is_err() || failed {
            return;
        }
    }
}

impl ReadBody {
    /// Returns the number of bytes still to be sent.
    #[must_use]
    pub fn left(&self) -> u64 {
        self.left
    }
}

impl Stream for ReadBody {
    type Item = Result<Bytes, Aborted>;

    fn poll_next(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Aborted>>> {
        loop {
            if self.left == 0 {
                return Poll::Ready(None);
            }
            if let Some(piece) = self.ready.pop_front() {
                if len(&piece) > self.left {
                    self.left = 0;
                    return Poll::Ready(Some(Err(Aborted::Short)));
                }
                self.left -= len(&piece);
                return Poll::Ready(Some(Ok(piece)));
            }
            let promotion = self.permits.promotion.as_ref();
            let is_promoted = promotion.is_some_and(|promotion| promotion.memory.get().is_some());
            let Some(rest) = &mut self.rest else {
                return Poll::Ready(Some(Err(Aborted::Short)));
            };
            if is_promoted {
                rest.ahead = AHEAD;
            }
            match std::task::ready!(rest.poll(context)) {
                Some(Ok(pieces)) => self.ready.extend(pieces),
                Some(Err(error)) => return Poll::Ready(Some(Err(error.into()))),
                None => return Poll::Ready(Some(Err(Aborted::Short))),
            }
        }
    }
}
