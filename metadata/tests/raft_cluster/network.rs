//! A simulated network between the hosts of one process. It loses, delays and repeats calls, and can be split.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_metadata::raft::{Member, RaftHost, RaftTransport, TransportError};
use cairn_world::Entropy;
use cairn_world::sim::SimEntropy;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The length from which [`Exchange::hold_long_calls`] delays a call.
pub(crate) const LONG_CALL: usize = 500;

/// The faults of the network.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Weather {
    /// How many of a thousand calls are lost, and how many answers.
    pub(crate) lost: u64,
    /// How many of a thousand calls arrive a second time.
    pub(crate) repeated: u64,
    /// The longest delay of a call or an answer.
    pub(crate) delay: Duration,
}

/// The part of a call that this network reads: a piece of a snapshot.
#[derive(Clone, PartialEq, Message)]
struct Peek {
    #[prost(bytes = "bytes", optional, tag = "7")]
    piece: Option<Bytes>,
}

/// The state of the network.
#[derive(Clone)]
pub(crate) struct Exchange(Arc<Mutex<Lines>>);

struct Lines {
    hosts: BTreeMap<u64, RaftHost>,
    /// Blocked connections, as (from, to).
    cut: BTreeSet<(u64, u64)>,
    /// Who believes that whose process has ended, as (observer, member).
    exits: BTreeSet<(u64, u64)>,
    weather: Weather,
    random: SimEntropy,
    /// How many bytes of snapshots were delivered.
    piece_bytes: u64,
    /// The number of bytes after which no further piece of a snapshot is delivered.
    piece_limit: u64,
    longest: usize,
    /// The further delay of each member's answers.
    lags: BTreeMap<u64, Duration>,
    long_call_delay: Duration,
    /// How many calls each member was sent.
    calls: BTreeMap<u64, u32>,
}

/// What happens to a call.
struct Fate {
    lost: bool,
    answer_lost: bool,
    repeated: bool,
    there: Duration,
    back: Duration,
}

impl Exchange {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Lines {
            hosts: BTreeMap::new(),
            cut: BTreeSet::new(),
            exits: BTreeSet::new(),
            weather: Weather::default(),
            random: SimEntropy::new(seed),
            piece_bytes: 0,
            piece_limit: u64::MAX,
            longest: 0,
            lags: BTreeMap::new(),
            long_call_delay: Duration::ZERO,
            calls: BTreeMap::new(),
        })))
    }

    pub(crate) fn connect(&self, id: u64, host: RaftHost) {
        self.0.lock().unwrap().hosts.insert(id, host);
    }

    pub(crate) fn disconnect(&self, id: u64) {
        self.0.lock().unwrap().hosts.remove(&id);
    }

    /// Makes the transport of `observer` report that the process of `member` has ended.
    pub(crate) fn report_exit(&self, observer: u64, member: u64) {
        self.0.lock().unwrap().exits.insert((observer, member));
    }

    pub(crate) fn weather(&self, weather: Weather) {
        self.0.lock().unwrap().weather = weather;
    }

    pub(crate) fn lag(&self, id: u64, delay: Duration) {
        self.0.lock().unwrap().lags.insert(id, delay);
    }

    pub(crate) fn hold_long_calls(&self, delay: Duration) {
        self.0.lock().unwrap().long_call_delay = delay;
    }

    pub(crate) fn calls_to(&self, id: u64) -> u32 {
        self.0.lock().unwrap().calls[&id]
    }

    /// Blocks calls from `from` to `to`.
    pub(crate) fn cut_way(&self, from: u64, to: u64) {
        self.0.lock().unwrap().cut.insert((from, to));
    }

    /// Splits the network into two sides.
    pub(crate) fn split(&self, one: &[u64], other: &[u64]) {
        for a in one {
            for b in other {
                self.cut_way(*a, *b);
                self.cut_way(*b, *a);
            }
        }
    }

    pub(crate) fn mend(&self) {
        self.0.lock().unwrap().cut.clear();
    }

    pub(crate) fn piece_bytes(&self) -> u64 {
        self.0.lock().unwrap().piece_bytes
    }

    pub(crate) fn limit_pieces(&self, bytes: u64) {
        self.0.lock().unwrap().piece_limit = bytes;
    }

    /// The length of the longest call.
    pub(crate) fn longest(&self) -> usize {
        self.0.lock().unwrap().longest
    }

    pub(crate) fn from(&self, from: u64) -> Caller {
        Caller {
            exchange: self.clone(),
            from,
        }
    }

    pub(crate) fn below(&self, bound: u64) -> u64 {
        self.0.lock().unwrap().below(bound)
    }

    fn host(&self, from: u64, to: u64) -> Result<RaftHost, TransportError> {
        let lines = self.0.lock().unwrap();
        if lines.cut.contains(&(from, to)) {
            return Err(TransportError("cut".to_owned()));
        }
        let host = lines.hosts.get(&to).cloned();
        host.ok_or_else(|| TransportError("down".to_owned()))
    }

    fn note(&self, call: &Bytes) -> Result<(), TransportError> {
        let mut lines = self.0.lock().unwrap();
        lines.longest = lines.longest.max(call.len());
        if let Ok(Peek { piece: Some(piece) }) = Peek::decode(call.clone()) {
            if lines.piece_bytes >= lines.piece_limit {
                return Err(TransportError("the line broke".to_owned()));
            }
            lines.piece_bytes += piece.len() as u64;
        }
        Ok(())
    }
}

impl Lines {
    fn below(&mut self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.random.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound.max(1)
    }

    fn delay(&mut self) -> Duration {
        let longest = u64::try_from(self.weather.delay.as_micros()).unwrap();
        // Most calls have a short delay.
        let micros = self.below(longest + 1) * self.below(5) / 4;
        Duration::from_micros(micros)
    }

    fn fate(&mut self, to: u64, call: &Bytes) -> Fate {
        *self.calls.entry(to).or_default() += 1;
        let held = self.long_call_delay * u32::from(call.len() >= LONG_CALL);
        Fate {
            lost: self.below(1_000) < self.weather.lost,
            answer_lost: self.below(1_000) < self.weather.lost,
            repeated: self.below(1_000) < self.weather.repeated,
            there: self.delay() + held,
            back: self.delay() + self.lags.get(&to).copied().unwrap_or_default(),
        }
    }
}

/// The transport of one host.
pub(crate) struct Caller {
    exchange: Exchange,
    from: u64,
}

#[boxed]
impl RaftTransport for Caller {
    async fn call(&self, target: &Member, call: Bytes) -> Result<Bytes, TransportError> {
        let (from, to) = (self.from, target.id);
        let fate = self.exchange.0.lock().unwrap().fate(to, &call);
        tokio::time::sleep(fate.there).await;
        if fate.lost {
            return std::future::pending().await;
        }
        let host = self.exchange.host(from, to)?;
        self.exchange.note(&call)?;
        if fate.repeated {
            let (host, call) = (host.clone(), call.clone());
            tokio::spawn(async move {
                tokio::time::sleep(fate.there * 3 + fate.back).await;
                host.handle(from, call).await
            });
        }
        // The call is handled in a task of its own, because a call that has arrived is handled even if the
        // caller gives up.
        let answered = tokio::spawn(async move { host.handle(from, call).await }).await;
        tokio::time::sleep(fate.back).await;
        if fate.answer_lost {
            return std::future::pending().await;
        }
        self.exchange.host(to, from)?;
        answered.map_err(|error| TransportError(error.to_string()))
    }

    fn has_stopped(&self, member: u64) -> bool {
        let lines = self.exchange.0.lock().unwrap();
        lines.exits.contains(&(self.from, member))
    }
}
