//! The clients. Requests begin at a steady rate, so that a request that hangs does not hide the later ones.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_compat_suite::{Call, Client, Response, Signing};
use cairn_tests::content::Piece;
use cairn_tests::oracle::Answer;
use cairn_tests::patience::Stopwatch;
use cairn_tests::random::Random;
use cairn_tests::s3;
use cairn_tests::steady_load::{RETRIED, SDK_ATTEMPTS};

use crate::ledger::{Register, Value};
use crate::rules::{Probe, Promise, Request};

pub(crate) const BUCKET: &str = "data";
/// The usual time between two requests.
pub(crate) const PACE: Duration = Duration::from_millis(200);
/// Keys that are written once, so that some data is older than every fault.
const OLD_KEYS: usize = 12;
/// These keys are overwritten in turn, by one request in ten. So an object that was written during a fault lives for about two
/// minutes, and is still there when the next machine has stopped.
const LASTING_KEYS: usize = 56;
/// The first of the keys that are overwritten and deleted all the time.
const FIRST_BUSY_KEY: usize = OLD_KEYS + LASTING_KEYS;
const KEYS: usize = FIRST_BUSY_KEY + 12;
/// Further keys are added while all keys have a request that hangs.
const KEYS_MAX: usize = 500;
/// Objects in the metadata, with replicas, and with erasure coding.
const LENGTHS: [usize; 6] = [300, 10_000, 70_000, 70_000, 100_000, 250_000];
const PROBE_EVERY: Duration = Duration::from_secs(4);
const PROBE_LENGTH: usize = 70_000;
const PROBE_PATIENCE: Duration = Duration::from_secs(12);
/// Longer than a health check takes to give up.
const HEALTH_PATIENCE: Duration = Duration::from_secs(8);

/// The first pause of botocore's standard mode is up to this long, and each further pause twice as long.
const BACKOFF: Duration = Duration::from_millis(50);
const BACKOFF_AFTER_SLOW_DOWN: Duration = Duration::from_secs(1);

/// What the clients have seen.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) requests: Vec<Request>,
    pub(crate) probes: Vec<Probe>,
    /// The reads that break the first rule.
    pub(crate) misreads: Vec<String>,
    /// The longest time for which the test machine has kept the clients from running.
    pub(crate) longest_stall: Duration,
}

#[derive(Debug, Default)]
struct Key {
    register: Register,
    busy_since: Option<Duration>,
}

#[derive(Debug)]
struct State {
    keys: Vec<Key>,
    lasting_writes: usize,
    random: Random,
    pace: Duration,
    seen: Seen,
    /// The name and the client of each server, for the probes.
    servers: Vec<(String, Client)>,
}

/// All clients of a cluster. They run until the process ends.
#[derive(Debug)]
pub(crate) struct Load {
    watch: Stopwatch,
    balancer: Client,
    state: Mutex<State>,
}

#[derive(Debug, Clone, Copy)]
enum Operation {
    Read,
    Write(Value),
}

/// Whether a health check of a server is 200, or `None` without a response.
pub(crate) fn health(server: &Client, check: &str) -> Option<bool> {
    let call = Call::new("GET", &format!("health/{check}")).signing(Signing::None);
    let response = server.with_patience(HEALTH_PATIENCE).send(&call);
    response.ok().map(|response| response.status == 200)
}

/// Uploads an object that needs erasure coding, in one attempt.
pub(crate) fn try_write(server: &Client, seed: u64) -> Result<(), String> {
    let piece = Piece {
        seed,
        length: PROBE_LENGTH,
    };
    let call = s3::put(&format!("{BUCKET}/probe-{}", seed % 16), piece.bytes());
    attempt(&server.with_patience(PROBE_PATIENCE), &call).map(drop)
}

/// Sends a request once. Any status but 200 is an error.
pub(crate) fn attempt(server: &Client, call: &Call) -> Result<Response, String> {
    match server.send(call) {
        Ok(response) if response.status == 200 => Ok(response),
        Ok(response) => Err(describe(&response)),
        Err(why) => Err(why.to_string()),
    }
}

/// The status of a response, with the code and the message of its error.
fn describe(response: &Response) -> String {
    let root = cairn_compat_suite::xml::parse(&response.text()).ok();
    let field = |name| root.as_ref().and_then(|root| root.child(name));
    match (field("Code"), field("Message")) {
        (Some(code), Some(message)) => format!("{} {code} ({message})", response.status),
        _ => format!("{} from HAProxy", response.status),
    }
}

impl Load {
    pub(crate) fn new(balancer: Client, seed: u64) -> Arc<Self> {
        let state = State {
            keys: (0..KEYS).map(|_| Key::default()).collect(),
            lasting_writes: 0,
            random: Random::new(seed),
            pace: PACE,
            seen: Seen::default(),
            servers: Vec::new(),
        };
        Arc::new(Self {
            watch: Stopwatch::start(),
            balancer,
            state: Mutex::new(state),
        })
    }

    /// The time since the start of the run.
    pub(crate) fn now(&self) -> Duration {
        self.watch.elapsed()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no client has panicked")
    }

    pub(crate) fn set_pace(&self, pace: Duration) {
        self.state().pace = pace;
    }

    pub(crate) fn set_servers(&self, servers: Vec<(String, Client)>) {
        self.state().servers = servers;
    }

    /// Returns what the clients have seen since the last call.
    pub(crate) fn take_seen(&self) -> Seen {
        std::mem::take(&mut self.state().seen)
    }

    /// Whether a request that began within this time has not ended.
    pub(crate) fn has_waiting(&self, begun: &std::ops::Range<Duration>) -> bool {
        let is_waiting = |key: &Key| key.busy_since.is_some_and(|since| begun.contains(&since));
        self.state().keys.iter().any(is_waiting)
    }

    /// Writes every key once, and starts the clients and the probes of `servers` servers.
    pub(crate) fn begin(self: &Arc<Self>, servers: usize) {
        for key in 0..KEYS {
            let value = Some(self.state().draw_piece());
            let request = self.send(&self.balancer, key, Operation::Write(value));
            self.state().seen.requests.push(request);
        }
        let load = Arc::clone(self);
        std::thread::spawn(move || load.dispatch());
        for server in 0..servers {
            let load = Arc::clone(self);
            std::thread::spawn(move || load.probe(server));
        }
    }

    fn dispatch(self: &Arc<Self>) {
        loop {
            let (pace, before) = (self.state().pace, self.now());
            std::thread::sleep(pace);
            let now = self.now();
            let mut state = self.state();
            let stall = now.saturating_sub(before + pace);
            state.seen.longest_stall = state.seen.longest_stall.max(stall);
            if let Some((key, operation)) = state.draw_request(now) {
                let load = Arc::clone(self);
                std::thread::spawn(move || {
                    let request = load.send(&load.balancer, key, operation);
                    load.state().seen.requests.push(request);
                });
            }
        }
    }

    fn probe(&self, index: usize) {
        loop {
            std::thread::sleep(PROBE_EVERY);
            let Some((server, client)) = self.state().servers.get(index).cloned() else {
                continue;
            };
            let (at, seed) = (self.now(), self.state().random.next_u64());
            let probe = Probe {
                at,
                server,
                is_ready: health(&client, "ready") == Some(true),
                claims_writes: health(&client, "writes") == Some(true),
                write: try_write(&client, seed),
            };
            self.state().seen.probes.push(probe);
        }
    }

    pub(crate) fn keys(&self) -> usize {
        self.state().keys.len()
    }

    /// Reads a key from one server. A key that another request keeps busy is left out.
    pub(crate) fn read(&self, server: &Client, key: usize) -> Result<(), String> {
        for _ in 0..10 {
            if self.state().claim(key, self.now()) {
                let request = self.send(server, key, Operation::Read);
                return if request.has_failed {
                    Err(request.story)
                } else {
                    Ok(())
                };
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }

    /// Sends a request with the retries of an SDK, checks its result, and releases the key.
    fn send(&self, client: &Client, key: usize, operation: Operation) -> Request {
        let path = format!("{BUCKET}/key-{key}");
        let (call, needs) = match operation {
            Operation::Read => (Call::new("GET", &path), Promise::Reads),
            Operation::Write(None) => (Call::new("DELETE", &path), Promise::Everything),
            Operation::Write(Some(piece)) => (s3::put(&path, piece.bytes()), Promise::Everything),
        };
        let (begun, mut story) = (self.now(), format!("{} {path}", call.method));
        let (mut has_failed, mut backoff) = (true, Duration::ZERO);
        for attempt in 0..SDK_ATTEMPTS {
            let jitter = self.state().random.below(1_000) as f64 / 1_000.0;
            std::thread::sleep(backoff.mul_f64(jitter));
            let result = client.send(&call);
            let answer = s3::answer(&result);
            if self
                .state()
                .record(key, operation, answer, result.as_ref().ok())
            {
                has_failed = false;
                break;
            }
            let error = result.as_ref().map_or_else(ToString::to_string, describe);
            story = format!("{story}, {error}");
            let is_throttled = error.contains("SlowDown");
            let is_transient = error.contains("RequestTimeout")
                || result
                    .ok()
                    .is_none_or(|response| RETRIED.contains(&response.status));
            backoff = match (is_throttled, is_transient) {
                (true, _) => BACKOFF_AFTER_SLOW_DOWN * (1 << attempt),
                (false, true) => BACKOFF * (1 << attempt),
                (false, false) => break,
            };
        }
        self.state().key(key).busy_since = None;
        Request {
            begun,
            ended: self.now(),
            needs,
            story,
            has_failed,
        }
    }
}

impl State {
    fn key(&mut self, key: usize) -> &mut Key {
        self.keys.get_mut(key).expect("keys are never removed")
    }

    fn claim(&mut self, key: usize, now: Duration) -> bool {
        let busy_since = &mut self.key(key).busy_since;
        let is_free = busy_since.is_none();
        busy_since.get_or_insert(now);
        is_free
    }

    fn draw_piece(&mut self) -> Piece {
        Piece {
            seed: self.random.next_u64(),
            length: *self.random.pick(&LENGTHS),
        }
    }

    fn draw_request(&mut self, now: Duration) -> Option<(usize, Operation)> {
        let (operation, first_key) = match self.random.below(20) {
            0 => (Operation::Write(None), FIRST_BUSY_KEY),
            1..=5 => (Operation::Write(Some(self.draw_piece())), FIRST_BUSY_KEY),
            6..=7 => {
                self.lasting_writes += 1;
                let key = OLD_KEYS + self.lasting_writes % LASTING_KEYS;
                let write = Operation::Write(Some(self.draw_piece()));
                return self.claim(key, now).then_some((key, write));
            }
            8..=12 => (Operation::Read, FIRST_BUSY_KEY),
            _ => (Operation::Read, 0),
        };
        let keys = self.keys.iter().enumerate().skip(first_key);
        let free = keys.filter(|(_, key)| key.busy_since.is_none());
        let free: Vec<usize> = free.map(|(index, _)| index).collect();
        let key = match free.len() {
            0 if self.keys.len() >= KEYS_MAX => return None,
            0 => {
                self.keys.push(Key::default());
                self.keys.len() - 1
            }
            _ => *self.random.pick(&free),
        };
        self.claim(key, now).then_some((key, operation))
    }

    /// Enters an attempt into the ledger. Returns whether it has succeeded.
    fn record(
        &mut self,
        key: usize,
        operation: Operation,
        answer: Answer,
        response: Option<&Response>,
    ) -> bool {
        let register = &mut self.key(key).register;
        match (operation, answer) {
            (Operation::Write(value), Answer::Acknowledged) => register.acknowledge(value),
            (Operation::Write(value), Answer::Unknown) => register.doubt(value),
            (Operation::Write(_), Answer::Refused) => {}
            (Operation::Read, _) => {
                let body = match response {
                    Some(response) if response.status == 200 => Some(response.body.as_slice()),
                    Some(response) if response.status == 404 => None,
                    Some(_) | None => return false,
                };
                if let Err(misread) = register.observe(body) {
                    self.seen.misreads.push(format!("key-{key}: {misread:?}"));
                }
                return true;
            }
        }
        answer == Answer::Acknowledged
    }
}
