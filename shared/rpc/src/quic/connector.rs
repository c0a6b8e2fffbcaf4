//! Keeps one connection to a node.
//!
//! ```text
//!   call ─ connected? ──yes───────────────────────────────────────────> stream
//!             │ no: one attempt at a time, in a task that outlives the call
//!             ├ failed less than `backoff` ago ──> NotReached at once
//!             ├ all addresses in turn ────────────────┬─ HELLO ───────> stream
//!             └ after half a second also a relay ─────┘
//! ```
//!
//! A task watches each connection. It tests a direct connection with large packets, and replaces a relayed connection as
//! soon as a direct one can be established. The task of a member's connection for commands also waits for the end of that
//! member's process.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use cairn_model::NodeId;
use cairn_wire::control::Channel;
use cairn_world::lock;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quinn::ConnectionError;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use super::deadline::Deadline;
use super::endpoint::{Dialer, Link, NotConnected};
use super::error::Close;
use super::paths::Paths;
use super::{echo, relay, socket, tuning};

/// Lets a connection go through another member.
#[derive(Debug)]
pub(super) struct Detours {
    pub(super) paths: Weak<Paths>,
    /// The connections to the relay and from there to the node, so that shards never delay a vote.
    pub(super) channel: Channel,
}

/// The connection to one node, and the attempts to establish it.
#[derive(Debug)]
pub(super) struct Connector {
    dialer: Dialer,
    node: NodeId,
    detours: Option<Detours>,
    state: Mutex<State>,
    /// Locked during an attempt.
    attempt: Arc<tokio::sync::Mutex<()>>,
    /// Tells the running attempt that a new one has better chances.
    news: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    addresses: Vec<String>,
    /// The address from which the node has last connected, if it advertises a host name.
    seen_at: Option<SocketAddr>,
    current: Option<Current>,
    connections: u64,
    is_on_this_machine: bool,
    /// Whether the last connection has ended because the process of the node has.
    has_stopped: bool,
    /// The attempts that have failed in a row.
    failures: u32,
    /// Until this time, calls fail at once with the reason `why`.
    not_before: Duration,
    why: String,
}

/// An established connection.
#[derive(Debug)]
struct Current {
    link: Link,
    since: Duration,
    /// Why the last attempt to replace this relayed connection has failed.
    direct_failure: Option<String>,
    watcher: AbortHandle,
}

impl Drop for Current {
    fn drop(&mut self) {
        self.watcher.abort();
    }
}

/// A connection through a relay, to a node that a direct attempt has not reached since.
#[derive(Debug)]
pub(super) struct Detour {
    pub(super) relay: NodeId,
    pub(super) age: Duration,
    pub(super) direct_failure: String,
}

impl Connector {
    pub(super) fn new(
        dialer: Dialer,
        node: NodeId,
        addresses: Vec<String>,
        detours: Option<Detours>,
    ) -> Self {
        Self {
            dialer,
            node,
            detours,
            state: Mutex::new(State {
                addresses,
                ..State::default()
            }),
            attempt: Arc::default(),
            news: watch::Sender::new(()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn now(&self) -> Duration {
        self.dialer.local.clock.monotonic()
    }

    pub(super) fn moved(&self, addresses: Vec<String>) {
        let mut state = self.state();
        state.addresses = addresses;
        state.seen_at = None;
    }

    /// Ends the waiting for a node that has just connected `from` an address, or has a new one.
    pub(super) fn wake(&self, from: Option<SocketAddr>) {
        // A connection that has ended must not begin a pause later.
        self.living();
        let mut state = self.state();
        state.not_before = Duration::ZERO;
        if let Some(from) = from
            && state.addresses.iter().any(|name| may_mean(name, from))
        {
            state.seen_at = Some(from);
        }
        self.news.send_replace(());
    }

    pub(super) fn connections(&self) -> u64 {
        self.state().connections
    }

    pub(super) fn is_on_this_machine(&self) -> bool {
        self.state().is_on_this_machine
    }

    /// Whether the node has said that it stops or has closed its port, and was not reached since.
    pub(super) fn has_stopped(&self) -> bool {
        self.state().has_stopped
    }

    pub(super) fn detour(&self) -> Option<Detour> {
        let state = self.state();
        let current = state.current.as_ref()?;
        Some(Detour {
            relay: current.link.relay?,
            age: self.now().saturating_sub(current.since),
            direct_failure: current.direct_failure.clone()?,
        })
    }

    /// Returns the connection if it is open, and establishes none.
    pub(super) fn living(&self) -> Option<Link> {
        let mut state = self.state();
        let link = &state.current.as_ref()?.link;
        let Some(reason) = link.connection.close_reason() else {
            return Some(link.clone());
        };
        state.current = None;
        if self.detours.is_some() && is_orderly_stop(&reason) {
            self.note_stop(&mut state);
        }
        None
    }

    /// Makes the calls in progress fail, and those of the next moments too.
    fn note_stop(&self, state: &mut State) {
        if let Some(current) = state.current.take() {
            Close::Ending.close(&current.link.connection);
        }
        state.has_stopped = true;
        state.not_before = self.now().saturating_add(tuning::STOPPED_FOR);
        "the node has stopped".clone_into(&mut state.why);
        // The loops of an idle process must react too.
        self.dialer.local.clock.note_activity();
    }

    /// Returns the connection, or the reason why no attempt is due.
    fn known(&self) -> Option<Result<Link, NotConnected>> {
        if let Some(link) = self.living() {
            return Some(Ok(link));
        }
        let state = self.state();
        (self.now() < state.not_before).then(|| Err(NotConnected(state.why.clone())))
    }

    /// Returns the connection, and establishes it if necessary.
    pub(super) async fn connected(self: &Arc<Self>) -> Result<Link, NotConnected> {
        if let Some(known) = self.known() {
            return known;
        }
        let turn = Arc::clone(&self.attempt).lock_owned().await;
        if let Some(known) = self.known() {
            return known;
        }
        let attempt = self.begin_attempt(turn).await;
        attempt.unwrap_or_else(|error| Err(NotConnected(error.to_string())))
    }

    /// The attempt has its own task, so that the next call can use its result if this one is cancelled.
    fn begin_attempt(
        self: &Arc<Self>,
        turn: tokio::sync::OwnedMutexGuard<()>,
    ) -> tokio::task::JoinHandle<Result<Link, NotConnected>> {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let _turn = turn;
            let made = this.dial().await;
            match &made {
                Ok(link) => this.install(link.clone()),
                Err(NotConnected(why)) => this.note_failure(why),
            }
            made
        })
    }

    /// Makes new calls use `link`. A connection that it replaces ends with its last call.
    fn install(self: &Arc<Self>, link: Link) {
        let is_own =
            link.relay.is_none() && socket::is_own_address(link.connection.remote_address());
        let mut state = self.state();
        let watcher = tokio::spawn(watch_link(Arc::downgrade(self), link.clone()));
        state.current = Some(Current {
            link,
            since: self.now(),
            direct_failure: None,
            watcher: watcher.abort_handle(),
        });
        state.connections += 1;
        state.is_on_this_machine = is_own;
        state.has_stopped = false;
        state.failures = 0;
        state.not_before = Duration::ZERO;
    }

    fn note_failure(&self, why: &str) {
        let mut state = self.state();
        let pause = backoff(state.failures, self.dialer.local.entropy.next_u64());
        state.not_before = self.now().saturating_add(pause);
        state.failures = state.failures.saturating_add(1);
        why.clone_into(&mut state.why);
    }

    async fn dial(&self) -> Result<Link, NotConnected> {
        let Some(detours) = &self.detours else {
            return self.dial_addresses().await;
        };
        let relayed = async {
            let paths = detours.paths.upgrade();
            let mut is_due = paths.is_some_and(|paths| paths.is_broken(self.node));
            loop {
                if is_due && let Some(link) = self.dial_relays(detours).await {
                    return link;
                }
                self.dialer.local.clock.sleep(tuning::RELAY_AFTER).await;
                is_due = true;
            }
        };
        let failure = tokio::select! {
            biased;
            direct = self.dial_directly() => match direct {
                Ok(link) => return Ok(link),
                Err(failure) => failure,
            },
            link = relayed => return Ok(link),
        };
        self.dial_relays(detours).await.ok_or(failure)
    }

    async fn dial_relays(&self, detours: &Detours) -> Option<Link> {
        let local = &self.dialer.local;
        let paths = detours.paths.upgrade()?;
        for through in paths.relays(self.node, local.entropy.next_u64()) {
            let relay = through.of(detours.channel);
            let tunnel = relay::dial(&self.dialer, relay, self.node, detours.channel);
            let deadline = Deadline::after(&local.clock, tuning::RELAY_TIMEOUT);
            if let Some(Some(link)) = deadline.bound(tunnel).await {
                return Some(link);
            }
        }
        None
    }

    /// Dials the node, and again after each piece of news. QUIC repeats its first packet only after seconds, and to the
    /// same address.
    async fn dial_directly(&self) -> Result<Link, NotConnected> {
        let mut news = self.news.subscribe();
        let mut dials = FuturesUnordered::new();
        dials.push(self.dial_known_addresses());
        let mut begun = 1;
        loop {
            tokio::select! {
                biased;
                Some(made) = dials.next() => {
                    if made.is_ok() || dials.is_empty() {
                        return made;
                    }
                }
                Ok(()) = news.changed(), if begun < tuning::DIALS_MAX => {
                    dials.push(self.dial_known_addresses());
                    begun += 1;
                }
            }
        }
    }

    /// Dials the advertised address, and also the address from which the node has last connected. A name server can
    /// return the old address of a restarted container for half a minute.
    async fn dial_known_addresses(&self) -> Result<Link, NotConnected> {
        let Some(seen_at) = self.state().seen_at else {
            return self.dial_addresses().await;
        };
        let seen = async {
            let clock = &self.dialer.local.clock;
            clock.sleep(tuning::SEEN_ADDRESS_AFTER).await;
            self.dialer.dial(self.node, seen_at).await
        };
        let (mut advertised, mut seen) = (Box::pin(self.dial_addresses()), Box::pin(seen));
        tokio::select! {
            biased;
            made = &mut advertised => match made {
                Ok(link) => Ok(link),
                Err(failure) => seen.await.map_err(|_| failure),
            },
            made = &mut seen => match made {
                Ok(link) => Ok(link),
                Err(_) => advertised.await,
            },
        }
    }

    /// Connects to the first address that responds. Host names are resolved for every attempt, because a restarted
    /// container may have another address.
    async fn dial_addresses(&self) -> Result<Link, NotConnected> {
        let addresses = self.state().addresses.clone();
        let mut why = "no address is known".to_owned();
        for name in addresses {
            match self.dialer.dial_name(self.node, &name).await {
                Ok(link) => return Ok(link),
                Err(error) => why = error,
            }
        }
        Err(NotConnected(why))
    }
}

/// Whether `advertised` is a host name that may stand for the address `from`. A command that borrows the identity of a
/// node connects from another port.
fn may_mean(advertised: &str, from: SocketAddr) -> bool {
    let port = advertised.rsplit_once(':');
    let port = port.and_then(|(_, port)| port.parse::<u16>().ok());
    advertised.parse::<SocketAddr>().is_err() && port == Some(from.port())
}

fn is_orderly_stop(reason: &ConnectionError) -> bool {
    matches!(reason, ConnectionError::ApplicationClosed(close) if close.error_code == Close::Ending.code())
}

/// Watches the current connection of `connector` until it ends or is replaced.
async fn watch_link(connector: Weak<Connector>, link: Link) {
    let work = async {
        if link.relay.is_some() {
            return find_direct_path(&connector).await;
        }
        echo::until_stalled(&link).await;
        tracing::warn!(node = link.peer.node.0, address = %link.connection.remote_address(),
            "large packets no longer arrive, so the connection to this node is closed");
        Close::Stalled.close(&link.connection);
        pending().await
    };
    tokio::select! {
        biased;
        _ = link.connection.closed() => {}
        () = work => {}
        Some(()) = watch_process(&connector, &link) => {}
    }
    if let Some(connector) = connector.upgrade() {
        connector.living();
    }
}

/// Ends all connections to a member once its process has ended. Returns `None` if `link` cannot show that.
async fn watch_process(connector: &Weak<Connector>, link: &Link) -> Option<()> {
    let paths = match &connector.upgrade()?.detours {
        Some(Detours {
            paths,
            channel: Channel::Commands,
        }) if link.relay.is_none() => Weak::clone(paths),
        _ => return None,
    };
    link.tcp.as_ref()?.until_process_ends().await;
    tracing::info!(
        node = link.peer.node.0,
        "the process of this node has ended"
    );
    for peer in paths.upgrade()?.connections(link.peer.node)?.all() {
        peer.connector.note_stop(&mut peer.connector.state());
    }
    Some(())
}

/// Replaces a relayed connection by a direct one.
async fn find_direct_path(connector: &Weak<Connector>) {
    while let Some(this) = connector.upgrade() {
        let node = this.node.0;
        match this.dial_directly().await {
            Ok(link) => {
                if this.detour().is_some() {
                    tracing::info!(node, "the node is reached directly again");
                }
                return this.install(link);
            }
            Err(NotConnected(why)) => {
                if this.detour().is_none() {
                    tracing::warn!(node, why, "the node is reached only through another member");
                }
                if let Some(current) = &mut this.state().current {
                    current.direct_failure = Some(why);
                }
            }
        }
        let pause = this.dialer.local.clock.sleep(tuning::DIRECT_RETRY);
        drop(this);
        pause.await;
    }
}

/// The time until the next attempt. It doubles with each failure. Half of it is random, so that
/// callers do not all retry at the same time.
fn backoff(failures: u32, jitter: u64) -> Duration {
    let full = tuning::BACKOFF_FIRST
        .saturating_mul(1 << failures.min(16))
        .min(tuning::BACKOFF_MAX);
    let half = full / 2;
    let spread = u64::try_from(half.as_nanos()).unwrap_or(u64::MAX).max(1);
    half + Duration::from_nanos(jitter % spread)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_to_its_bound_and_is_spread() {
        for jitter in [0, 7, u64::MAX] {
            for failures in 0..40 {
                let wait = backoff(failures, jitter);
                let full =
                    (tuning::BACKOFF_FIRST * (1 << failures.min(10))).min(tuning::BACKOFF_MAX);
                assert!(full / 2 <= wait && wait <= full, "{failures}: {wait:?}");
            }
        }
        assert_ne!(backoff(3, 1), backoff(3, 1_000_000));
    }
}
