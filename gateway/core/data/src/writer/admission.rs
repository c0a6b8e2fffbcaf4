//! Admits an upload, and gives it memory and turns according to the rate of its client.
//!
//! ```text
//!   overloaded? ──> first cell ──> memory ──> for each chunk: turn ──> for each step: memory
//!   SlowDown        shows the      for one    (fast clients only)      (further memory for fast clients only)
//!                   rate           stripe
//! ```
//!
//! The first cell counts as a part of the connection. So a client that sends next to nothing holds neither memory for
//! uploads nor space on the disks.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;

use super::intake::{Intake, Step};
use super::{Destination, Source};
use crate::client_rate::ClientRate;
use crate::memory::{StepMemory, UploadRoom, shard_memory};
use crate::write_queue::{Entry, Turn, WriteQueue};
use crate::{DataPath, WriteError, tuning};

/// Reads the first cell of a body of which `length` bytes can be read, and then waits for `bytes` of memory.
///
/// # Errors
/// `NoMemory`, and the errors of the body.
pub(super) async fn reserve<S: Source>(
    path: &DataPath,
    destination: &Destination,
    (intake, source): (&mut Intake, &mut S),
    length: u64,
    bytes: u64,
) -> Result<(UploadRoom, ClientRate), WriteError> {
    let clock = path.clock.as_ref();
    let begun = clock.monotonic();
    let read = intake.read_first_segment(source, length).await?;
    let rate = ClientRate {
        bytes: read,
        waited: clock.monotonic().saturating_sub(begun),
    };
    let room = path
        .memory
        .for_upload(clock, destination.domain, bytes, rate);
    let mut room = room.await?;
    room.queued = clock.monotonic().saturating_sub(begun + rate.waited);
    intake.count_in(&room.received, read);
    Ok((room, rate))
}

/// Reads a body of one stripe while memory is short, so that the rate of its client matters.
///
/// # Errors
/// `NoMemory`, and the errors of the body.
pub(super) async fn read_stripe<S: Source>(
    path: &DataPath,
    destination: &Destination,
    (intake, source): (&mut Intake, &mut S),
    bytes: u64,
) -> Result<(Step, UploadRoom), WriteError> {
    let length = source.length();
    let body = (&mut *intake, &mut *source);
    let (mut room, rate) = reserve(path, destination, body, length, bytes).await?;
    let step = tokio::select! {
        biased;
        step = intake.read(source, length) => step?,
        error = path.memory.displacement(path.clock.as_ref(), &mut room, rate.waited) => return Err(error),
    };
    Ok((step, room))
}

/// The turn of the chunk that is being read.
struct HeldTurn {
    turn: Turn,
    since: Duration,
    /// [`ClientRate::waited`] at that time.
    waited_before: Duration,
}

/// What an upload of more than one stripe holds while it runs.
pub(super) struct Admitted {
    path: Arc<DataPath>,
    queue: WriteQueue,
    room: UploadRoom,
    rate: ClientRate,
    turn: Option<HeldTurn>,
}

impl Admitted {
    pub(super) fn new(
        path: &Arc<DataPath>,
        queue: WriteQueue,
        room: UploadRoom,
        rate: ClientRate,
    ) -> Self {
        Self {
            path: Arc::clone(path),
            queue,
            room,
            rate,
            turn: None,
        }
    }

    /// Waits for the turn of a chunk. A slow client is no load for the disks, and needs none.
    ///
    /// # Errors
    /// `Overloaded` for the first chunk.
    #[boxed]
    pub(super) async fn begin_chunk(
        &mut self,
        destination: &Destination,
        length: u64,
        entry: Entry,
    ) -> Result<(), WriteError> {
        if self.rate.is_slow() {
            return Ok(());
        }
        let clock = self.path.clock.as_ref();
        let turn = self.queue.enter(clock, destination.domain, length, entry);
        self.turn = Some(HeldTurn {
            turn: turn.await?,
            since: clock.monotonic(),
            waited_before: self.rate.waited,
        });
        Ok(())
    }

    /// Returns the turn of the chunk, if the upload still has it.
    pub(super) fn end_chunk(&mut self) -> Option<Turn> {
        self.turn.take().map(|held| held.turn)
    }

    /// Takes the memory for the next step. `lens` are the possible lengths, the longest first, and `left` bytes are left
    /// in the chunk. Returns `None` instead of a length if the step must be the shortest one.
    pub(super) async fn begin_step(
        &self,
        destination: &Destination,
        mut lens: impl Iterator<Item = u64>,
        left: u64,
    ) -> (Option<u64>, StepMemory) {
        let take = |len: u64| {
            let bytes = len.min(left);
            let bytes = destination.body_memory(bytes) + shard_memory(destination.coding, bytes);
            Some((Some(len), self.path.memory.for_further_step(bytes)?))
        };
        // A short step shows sooner that the client has slowed down.
        if !self.rate.is_slow()
            && !self.path.memory.is_awaited()
            && let Some(taken) = lens.find_map(take)
        {
            return taken;
        }
        (None, self.room.for_own_step().await)
    }

    /// Waits for the client to send `bytes`. The upload gives up its turn once it has spent most of it on such waits:
    /// other chunks would otherwise wait while the disks are idle.
    ///
    /// # Errors
    /// `NoMemory` if the client has become slow and a fast client needs its memory.
    pub(super) async fn receive<F: Future>(
        &mut self,
        bytes: u64,
        read: Pin<&mut F>,
    ) -> Result<F::Output, WriteError> {
        let clock = self.path.clock.as_ref();
        let begun = clock.monotonic();
        let patience = self.turn.as_ref().map(|held| {
            let for_client = self.rate.waited.saturating_sub(held.waited_before);
            let for_server = begun.saturating_sub(held.since + for_client);
            (for_server.max(tuning::TURN_CLIENT_WAIT)).saturating_sub(for_client)
        });
        let turn = &mut self.turn;
        let giving_up = async {
            if let Some(patience) = patience {
                clock.sleep(patience).await;
                *turn = None;
            }
            std::future::pending::<Infallible>().await
        };
        let output = tokio::select! {
            biased;
            output = read => output,
            never = giving_up => match never {},
            error = self.path.memory.displacement(clock, &mut self.room, self.rate.waited) => return Err(error),
        };
        self.rate.bytes += bytes;
        self.rate.waited += clock.monotonic().saturating_sub(begun);
        Ok(output)
    }
}
