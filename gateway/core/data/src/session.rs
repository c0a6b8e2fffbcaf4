//! The sessions of the gateway. They protect the chunks of running requests from deletion.
//!
//! ```text
//!   begin ──> current ──(a minute old, or many outcomes)──> retired ──(no guard left)──> EndSession
//!               │ enter()                                      ▲
//!               └──> Entered ── stamps, operation numbers ─────┘ dropped
//! ```
//!
//! Every upload and every read holds an [`Entered`], which is a guard of its session. A chunk that was live when a
//! session was entered is not deleted before that session has ended. A long read pins what it needs in a newer session
//! and leaves the old one. A long upload lets a newer session adopt what it has staged.
//!
//! A command runs in its own task, which holds a guard until the outcome is known. A client that disconnects therefore
//! neither cancels the command nor lets the session end early. Operation numbers and stamps come from counters of the
//! session and are never reused.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::planted::{Bug, planted};
use cairn_model::{Incarnation, SessionId, limits};
use cairn_rpc::{MetadataError, trace};
use cairn_wire::commands;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::{Clock, Entropy, TaskBoard, buggify, lock};
use futures_util::FutureExt as _;
use tokio::sync::{Notify, OnceCell, oneshot, watch};

use self::unstoppable::Unstoppable;
use crate::metadata::{Backoff, CommitError, Metadata};
use crate::origin::{self, Origins};
use crate::tuning;

mod degraded;
mod lease;
mod moves;
mod occupied;
mod unstoppable;
mod write_gate;

pub use lease::Lease;
pub use occupied::Occupied;
pub use write_gate::WriteGate;

/// An open session. It is used only through [`Entered`].
#[derive(Debug)]
struct Session {
    id: u64,
    /// The generation in its stamps. Identifiers of different generations never collide, so a gateway that does not
    /// know of a restore is refused and does no harm.
    generation: u16,
    begun: Duration,
    /// When the metadata had confirmed the session.
    opened: Duration,
    guards: AtomicUsize,
    operations: AtomicU64,
    stamps: AtomicU64,
    /// Bytes that requests hold in the session.
    held: AtomicU64,
    /// Whether this gateway must not end the session: the outcome of a command stayed unknown, so only the leader may
    /// end it, or it has ended already.
    abandoned: AtomicBool,
    /// Whether the session accepts no further requests. The last guard to be dropped then ends it.
    retired: AtomicBool,
    /// Set once the metadata knows that the session is a marker of degraded uploads.
    degraded: OnceCell<()>,
}

impl Session {
    /// Reads the answer to `BeginSession`, which was sent at `begun` and answered at `opened`.
    fn read(reply: &wire::Reply, begun: Duration, opened: Duration) -> Result<Self, CommitError> {
        let id = reply.number;
        let generation = u16::try_from(reply.generation)
            .map_err(|_| CommitError::Protocol("the generation of a session is out of range"))?;
        if id == 0 || id > cairn_model::incarnation::U48_MAX {
            return Err(CommitError::Protocol(
                "the number of a session is out of range",
            ));
        }
        tracing::debug!(session = id, "session begun");
        Ok(Self {
            id,
            generation,
            begun,
            opened,
            guards: AtomicUsize::new(0),
            operations: AtomicU64::new(0),
            stamps: AtomicU64::new(0),
            held: AtomicU64::new(0),
            abandoned: AtomicBool::new(false),
            retired: AtomicBool::new(false),
            degraded: OnceCell::new(),
        })
    }
}

/// What must not be deleted during a read: the chunks in the row of the object, or the manifest whose pages refer to
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    pub(crate) chunks: Vec<wire::ChunkKey>,
    pub(crate) manifests: Vec<Bytes>,
}

/// A guard of an open session. This gateway does not end the session while a guard exists.
#[derive(Debug)]
pub struct Entered {
    session: Arc<Session>,
    sessions: Arc<Sessions>,
    /// The part of the held bytes that belongs to this guard.
    held: u64,
    /// A guard of a marker session, once the request has written a degraded chunk. Clones share it.
    marker: Arc<OnceCell<Entered>>,
}

impl Clone for Entered {
    fn clone(&self) -> Self {
        self.session.guards.fetch_add(1, Ordering::Relaxed);
        Self {
            session: Arc::clone(&self.session),
            sessions: Arc::clone(&self.sessions),
            held: 0,
            marker: Arc::clone(&self.marker),
        }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.session.held.fetch_sub(self.held, Ordering::Relaxed);
        // Either the thread that retires the session sees no guard, or this one sees that the session is retired. This
        // requires a single order of all four accesses, which `SeqCst` guarantees.
        let last = self.session.guards.fetch_sub(1, Ordering::SeqCst) == 1;
        if last && self.session.retired.load(Ordering::SeqCst) {
            self.sessions.idle.notify_one();
        }
    }
}

impl Entered {
    fn new(session: &Arc<Session>, sessions: &Arc<Sessions>) -> Self {
        session.guards.fetch_add(1, Ordering::Relaxed);
        Self {
            session: Arc::clone(session),
            sessions: Arc::clone(sessions),
            held: 0,
            marker: Arc::default(),
        }
    }

    /// Returns the monotonic time after which every read index includes the session. The session protects the chunks in a view
    /// with such an index.
    #[must_use]
    pub fn opened(&self) -> Duration {
        self.session.opened
    }

    /// Returns how long the session has been open.
    pub(crate) fn age(&self) -> Duration {
        let now = self.sessions.clock.monotonic();
        now.saturating_sub(self.session.begun)
    }

    /// Moves a read to the current session. What it still needs is pinned there before it leaves the old session, so it
    /// is protected at every moment.
    ///
    /// # Errors
    /// See [`CommitError`]. The read is still in its old session.
    pub(crate) async fn renew(&mut self, needs: Needs) -> Result<(), CommitError> {
        let mut newer = self.sessions.enter().await?;
        if newer.session.id == self.session.id {
            return Ok(());
        }
        let pin = wire::PinRead {
            from: self.session.id,
            chunks: needs.chunks,
            manifests: needs.manifests,
        };
        newer.propose(Command::PinRead(pin)).await?;
        tracing::debug!(
            from = self.session.id,
            to = newer.session.id,
            "a read moved to a newer session"
        );
        newer.hold(self.held);
        *self = newer;
        Ok(())
    }

    /// Returns the generation of the cluster. A restore begins the next one, and ends all sessions.
    #[must_use]
    pub fn generation(&self) -> u16 {
        self.session.generation
    }

    /// Returns a new stamp, which identifies an incarnation, a manifest or an upload.
    pub fn stamp(&self, group: u16) -> Incarnation {
        Incarnation {
            group,
            generation: self.session.generation,
            session: SessionId(self.session.id),
            counter: self.session.stamps.fetch_add(1, Ordering::Relaxed) + 1,
        }
    }

    /// Commits a command in this session and waits for its outcome. Dropping the future does not cancel the command.
    ///
    /// # Errors
    /// See [`CommitError`]. After a limited time the outcome is `Unknown`, while it is still being resolved in the
    /// background.
    pub async fn propose(
        &self,
        command: impl Into<Arc<Command>>,
    ) -> Result<wire::Reply, CommitError> {
        self.propose_shared(command.into()).await
    }

    #[boxed]
    async fn propose_shared(&self, command: Arc<Command>) -> Result<wire::Reply, CommitError> {
        let outcome = self.wait_for(command, tuning::RESOLVE_PATIENCE);
        tokio::select! {
            biased;
            outcome = outcome => outcome,
            () = self.sessions.clock.sleep(tuning::OUTCOME_WAIT) => Err(CommitError::Unknown),
        }
    }

    /// Like [`Entered::propose`], for a step of a long operation without a waiting client: it waits until the outcome
    /// is known or no longer being resolved.
    ///
    /// # Errors
    /// See [`CommitError`].
    #[boxed]
    pub async fn persist(&self, command: Command) -> Result<wire::Reply, CommitError> {
        self.wait_for(command.into(), tuning::RESOLVE_ATTEMPTS)
            .await
    }

    /// Names the cause of a command for the change log. [`Entered::propose`] does this too, but not if the caller keeps
    /// a reference to the command.
    pub fn name_origin(&self, command: &mut Command) {
        self.sessions.origins.name(command);
    }

    async fn wait_for(
        &self,
        mut command: Arc<Command>,
        patience: u32,
    ) -> Result<wire::Reply, CommitError> {
        self.sessions.admit(&command).await?;
        if let Some(command) = Arc::get_mut(&mut command) {
            self.name_origin(command);
        }
        let operation = self.session.operations.fetch_add(1, Ordering::Relaxed) + 1;
        let id = (self.session.id, operation);
        let observed = origin::observer().map(|observer| {
            observer.sending(id, &command);
            (observer, Arc::clone(&command))
        });
        let (waiter, mut outcome) = oneshot::channel();
        let under_way = Lease::count_command();
        let resolving = self.clone().resolve(operation, command, patience, waiter);
        let mut resolving = Unstoppable::new(trace::keep(async move {
            resolving.await;
            drop(under_way);
        }));
        // The outcome is only sent while this task polls, so waiting for it needs no waker.
        poll_fn(|context| {
            let ended = resolving.poll_unpin(context);
            match outcome.try_recv() {
                Ok(outcome) => {
                    if let Some((observer, command)) = &observed {
                        observer.answered(id, command, &outcome);
                    }
                    Poll::Ready(outcome.inspect(|reply| origin::note_position(&reply.position)))
                }
                Err(_) => ended.map(|()| Err(CommitError::Unknown)),
            }
        })
        .await
    }

    /// Sends a command under the same operation number until its outcome is known or the attempts are used up.
    async fn resolve(
        self,
        operation: u64,
        command: Arc<Command>,
        patience: u32,
        waiter: oneshot::Sender<Result<wire::Reply, CommitError>>,
    ) {
        let mut waiter = Some(waiter);
        let mut respond = move |outcome| {
            if let Some(waiter) = waiter.take() {
                // The request may have been dropped.
                waiter.send(outcome).ok();
            }
        };
        let mut backoff = Backoff::new();
        let mut unknown = false;
        for attempt in 1..=tuning::RESOLVE_ATTEMPTS {
            let sent = self.send(operation, &command).await;
            if sent.as_ref().is_ok_and(|reply| !reply.position.is_empty()) {
                // An error means that no task follows the change log.
                self.sessions.logged.send(()).ok();
            }
            match sent {
                Err(CommitError::Unknown | CommitError::RetryUpload)
                    if planted(Bug::CommitRetriedInNewSession) =>
                {
                    return respond(Box::pin(self.in_new_session(&command)).await);
                }
                Err(CommitError::Unknown) => unknown = true,
                Err(CommitError::Unavailable(why)) if !unknown => {
                    if attempt >= tuning::METADATA_ATTEMPTS {
                        return respond(Err(CommitError::Unavailable(why)));
                    }
                }
                // An earlier attempt may still be committed.
                Err(CommitError::Unavailable(_)) => {}
                Err(CommitError::Full) if unknown => {}
                known => return respond(known),
            }
            if attempt == patience {
                respond(Err(CommitError::Unknown));
            }
            let mut pause = backoff.next();
            if unknown && buggify("outcome-asked-late") {
                // As after a pause of the process: the session may have expired in the meantime.
                pause += Duration::from_secs(limits::SESSION_EXPIRY_SECS + 15);
            }
            self.sessions.metadata.pause(pause).await;
        }
        self.session.abandoned.store(true, Ordering::Release);
        if let Some(marker) = self.marker.get() {
            marker.session.abandoned.store(true, Ordering::Release);
        }
        tracing::error!(
            session = self.session.id,
            operation,
            "the outcome of a command stayed unknown; its session is left to expire"
        );
        respond(Err(CommitError::Unknown));
    }

    async fn send(&self, operation: u64, command: &Command) -> Result<wire::Reply, CommitError> {
        // The block keeps the copy of the command out of the future.
        let (moves, sending) = {
            let mut command = command.clone();
            // The state machine also answers these with `SessionEnded` if the session that they move from has ended.
            let moves = commands::common_fields(&mut command).from.is_some();
            let metadata = &self.sessions.metadata;
            (moves, metadata.propose(self.session.id, operation, command))
        };
        let reply = sending.await.map_err(commit_error)?;
        if reply.refusal() == Refusal::SessionEnded && !moves {
            // The session expired, or a restore ended it. The next request begins a new one.
            self.session.abandoned.store(true, Ordering::Release);
        }
        if buggify("outcome-asked-again") {
            return Err(CommitError::Unknown);
        }
        check(reply)
    }

    /// Repeats a command under another operation number, for a planted bug.
    async fn in_new_session(&self, command: &Command) -> Result<wire::Reply, CommitError> {
        let session = self.sessions.begin().await?;
        let newer = Self::new(&session, &self.sessions);
        newer.send(1, command).await
    }
}

fn commit_error(error: MetadataError) -> CommitError {
    match error {
        MetadataError::Unknown => CommitError::Unknown,
        MetadataError::NotLeader { .. } => CommitError::Unavailable("no leader".to_owned()),
        MetadataError::Unavailable(why) => CommitError::Unavailable(why),
        MetadataError::Full => CommitError::Full,
        MetadataError::TooLarge => CommitError::Protocol("the command is too large"),
        MetadataError::Refused(why) => CommitError::Protocol(why),
    }
}

fn check(reply: wire::Reply) -> Result<wire::Reply, CommitError> {
    match Refusal::try_from(reply.refusal) {
        Ok(Refusal::None) => Ok(reply),
        Ok(Refusal::SessionEnded | Refusal::RetryUpload) => Err(CommitError::RetryUpload),
        Ok(Refusal::Malformed) => Err(CommitError::Protocol("the command was malformed")),
        Ok(refusal) => Err(CommitError::Refused {
            refusal,
            detail: reply.detail,
        }),
        Err(_) => Err(CommitError::Protocol("the reason of a refusal is unknown")),
    }
}

/// What a session is used for.
#[derive(Clone, Copy, Debug)]
enum Purpose {
    Requests,
    /// It only tells the metadata that degraded uploads are running.
    Marker,
}

#[derive(Debug, Default)]
struct Held {
    current: Option<Arc<Session>>,
    marker: Option<Arc<Session>>,
    retired: Vec<Arc<Session>>,
    closing: bool,
}

impl Held {
    fn current(&mut self, purpose: Purpose) -> &mut Option<Arc<Session>> {
        match purpose {
            Purpose::Requests => &mut self.current,
            Purpose::Marker => &mut self.marker,
        }
    }

    fn open(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.current.iter().chain(&self.marker).chain(&self.retired)
    }
}

/// Begins sessions, replaces the current one regularly, and ends those that no request uses.
#[derive(Debug)]
pub struct Sessions {
    metadata: Metadata,
    clock: Arc<dyn Clock>,
    gateway: String,
    held: Mutex<Held>,
    beginning: tokio::sync::Mutex<()>,
    ending: tokio::sync::Mutex<()>,
    idle: Notify,
    ended: Notify,
    logged: watch::Sender<()>,
    origins: Origins,
    gate: OnceLock<Weak<dyn WriteGate>>,
}

impl Sessions {
    /// Creates the sessions of a gateway. `gateway` names the process in reports.
    pub fn new(
        metadata: Metadata,
        clock: Arc<dyn Clock>,
        entropy: &dyn Entropy,
        gateway: String,
    ) -> Self {
        Self {
            metadata,
            clock,
            origins: Origins::new(entropy),
            gateway,
            held: Mutex::default(),
            beginning: tokio::sync::Mutex::default(),
            ending: tokio::sync::Mutex::default(),
            idle: Notify::new(),
            ended: Notify::new(),
            logged: watch::Sender::new(()),
            gate: OnceLock::new(),
        }
    }

    /// Returns a receiver that is signalled whenever a command of this gateway has added to the change log.
    #[must_use]
    pub fn logged_changes(&self) -> watch::Receiver<()> {
        self.logged.subscribe()
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        lock(&self.held)
    }

    /// Enters the current session, and begins one if there is none or it is too old. Work on a job enters the session
    /// that holds the job instead.
    ///
    /// # Errors
    /// `Unavailable` if no session could be begun. Nothing has been done for the request.
    #[boxed]
    pub async fn enter(self: &Arc<Self>) -> Result<Entered, CommitError> {
        match Lease::current() {
            Some(entered) if !planted(Bug::JobOutsideLease) => Ok(entered),
            // The future for a new session is large, and most requests need none.
            _ => match self.enter_current(Purpose::Requests) {
                Some(entered) => Ok(entered),
                None => self.enter_newest().await,
            },
        }
    }

    /// Enters the newest session, also in a task that works on a job. Only the commands that move a job to another
    /// session need this.
    ///
    /// # Errors
    /// As [`Sessions::enter`].
    #[boxed]
    pub async fn enter_newest(self: &Arc<Self>) -> Result<Entered, CommitError> {
        self.enter_for(Purpose::Requests).await
    }

    async fn enter_for(self: &Arc<Self>, purpose: Purpose) -> Result<Entered, CommitError> {
        if let Some(entered) = self.enter_current(purpose) {
            return Ok(entered);
        }
        // The time is limited for each caller, because a failed attempt takes long and the next caller repeats it.
        let _one_at_a_time = tokio::select! {
            biased;
            turn = self.beginning.lock() => turn,
            () = self.clock.sleep(tuning::METADATA_WAIT) => {
                return Err(CommitError::Unavailable(
                    "no session could be begun in time".to_owned(),
                ));
            }
        };
        if let Some(entered) = self.enter_current(purpose) {
            return Ok(entered);
        }
        let session = self.begin().await?;
        let mut held = self.held();
        if held.closing {
            self.retire(&mut held, session);
            return Err(CommitError::Unavailable(
                "the gateway is shutting down".to_owned(),
            ));
        }
        let entered = Entered::new(&session, self);
        *held.current(purpose) = Some(session);
        Ok(entered)
    }

    /// Makes further requests use a newer session than `last`.
    pub fn retire_up_to(&self, last: u64) {
        let mut held = self.held();
        if let Some(session) = held.current.take_if(|session| session.id <= last) {
            self.retire(&mut held, session);
        }
    }

    fn enter_current(self: &Arc<Self>, purpose: Purpose) -> Option<Entered> {
        let mut held = self.held();
        self.retire_stale(&mut held);
        let session = held.current(purpose).as_ref()?;
        Some(Entered::new(session, self))
    }

    fn retire_stale(&self, held: &mut Held) {
        let now = self.clock.monotonic();
        let is_stale = |session: &Session, lifetime: Duration| {
            now.saturating_sub(session.begun) >= lifetime
                || session.operations.load(Ordering::Relaxed) >= limits::SESSION_OUTCOMES_MAX / 2
                || session.abandoned.load(Ordering::Acquire)
                || buggify("session-rotated")
        };
        let lifetime = Duration::from_secs(limits::SESSION_SECS);
        let current = held.current.take_if(|one| is_stale(one, lifetime));
        let marker = held
            .marker
            .take_if(|one| is_stale(one, tuning::MARKER_SESSION));
        for session in current.into_iter().chain(marker) {
            self.retire(held, session);
        }
    }

    fn retire(&self, held: &mut Held, session: Arc<Session>) {
        session.retired.store(true, Ordering::SeqCst);
        held.retired.push(session);
        self.idle.notify_one();
    }

    /// Begins a session. If the outcome is unknown, the session is left to expire and another is begun.
    async fn begin(&self) -> Result<Arc<Session>, CommitError> {
        let command = Command::BeginSession(wire::BeginSession {
            gateway: self.gateway.clone(),
            level: FEATURE_LEVEL,
        });
        let mut backoff = Backoff::new();
        let mut attempt = 1;
        let deadline = self.metadata.deadline();
        loop {
            // The age counts from before the command was sent.
            let begun = self.clock.monotonic();
            let sent = self.metadata.propose(0, 0, command.clone()).await;
            let error = match sent.map_err(commit_error).and_then(check) {
                Ok(reply) => {
                    return Session::read(&reply, begun, self.clock.monotonic()).map(Arc::new);
                }
                Err(error) => error,
            };
            let again = matches!(error, CommitError::Unavailable(_) | CommitError::Unknown);
            let last = attempt == tuning::METADATA_ATTEMPTS || self.metadata.is_past(deadline);
            if last || !again {
                return Err(CommitError::Unavailable(error.to_string()));
            }
            attempt += 1;
            self.metadata.pause(backoff.next()).await;
        }
    }

    /// Replaces, keeps alive and ends sessions for as long as the future is polled.
    #[boxed]
    pub async fn keep(&self, tasks: &TaskBoard) {
        let status = tasks.task("sessions");
        loop {
            let has_marker = self.held().marker.is_some();
            let tick = if has_marker {
                self.clock.sleep(tuning::MARKER_SESSION)
            } else {
                self.clock.tick(tuning::KEEP_ALIVE)
            };
            tokio::select! {
                () = tick => {}
                () = self.idle.notified() => {}
            }
            self.retire_stale(&mut self.held());
            self.end_idle().await;
            let sent = self.send_keep_alives().await;
            status.end_with(&sent);
            if let Err(error) = sent {
                tracing::warn!(%error, "sessions could not be kept alive");
            }
        }
    }

    /// Sends a keep-alive for all open sessions. Otherwise the leader would expire a session whose only upload is long
    /// and sends no commands.
    async fn send_keep_alives(&self) -> Result<(), MetadataError> {
        let open: Vec<u64> = self.held().open().map(|session| session.id).collect();
        if open.is_empty() {
            return Ok(());
        }
        self.metadata.keep_alive(&open).await
    }

    /// Accepts no further requests, and ends every session as soon as its last guard is dropped.
    #[boxed]
    pub async fn close(&self) {
        {
            let mut held = self.held();
            held.closing = true;
            for session in held.current.take().into_iter().chain(held.marker.take()) {
                self.retire(&mut held, session);
            }
        }
        loop {
            self.end_idle().await;
            if self.held().retired.is_empty() {
                return;
            }
            tokio::select! {
                () = self.idle.notified() => {}
                () = self.ended.notified() => {}
            }
        }
    }

    /// Ends the retired sessions that have no guards.
    #[boxed]
    pub async fn end_idle(&self) {
        let _one_at_a_time = self.ending.lock().await;
        loop {
            let ended = {
                let mut held = self.held();
                let idle = |session: &Arc<Session>| session.guards.load(Ordering::SeqCst) == 0;
                let Some(at) = held.retired.iter().position(idle) else {
                    return;
                };
                held.retired.swap_remove(at)
            };
            self.end(&ended).await;
            self.ended.notify_one();
        }
    }

    /// Ends a session. If the command does not arrive, the session expires later. The only effect is that the condemned
    /// chunks that it protects are deleted later.
    async fn end(&self, session: &Session) {
        if session.abandoned.load(Ordering::Acquire) {
            return;
        }
        let command = Command::EndSession(wire::EndSession {
            target: session.id,
            expired: false,
        });
        let mut backoff = Backoff::new();
        for _ in 0..tuning::METADATA_ATTEMPTS {
            let sent = self.metadata.propose(0, 0, command.clone()).await;
            match sent.map_err(commit_error).and_then(check) {
                Ok(_) | Err(CommitError::RetryUpload) => {
                    tracing::debug!(session = session.id, "session ended");
                    return;
                }
                Err(CommitError::Unknown | CommitError::Unavailable(_)) => {
                    self.metadata.pause(backoff.next()).await;
                }
                Err(error) => {
                    tracing::error!(session = session.id, %error, "a session could not be ended");
                    return;
                }
            }
        }
        tracing::warn!(session = session.id, "a session is left to expire");
    }
}

#[cfg(test)]
mod tests;
