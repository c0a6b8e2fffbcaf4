//! Clients that write, read and delete objects continuously and retry like an SDK.
//!
//! Each client has its own keys and therefore knows the correct response to every request.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cairn_compat_suite::{Call, Client, Response};

use crate::content::Piece;
use crate::oracle::Observation;
use crate::patience::{HANG_LIMIT, Stopwatch, eventually};
use crate::random::Random;
use crate::s3;

const KEYS: u64 = 6;
const LENGTHS: [usize; 4] = [100, 5_000, 90_000, 1 << 20];
/// Time limit of a request, as in an SDK.
const ANSWER_PATIENCE: Duration = Duration::from_secs(60);
/// Pause before a retry. An SDK waits up to one second, at random.
pub const BEFORE_RETRY: Duration = Duration::from_millis(250);

/// The statuses after which SDKs send a request again.
pub const RETRIED: [u16; 4] = [500, 502, 503, 504];
/// Number of attempts for each request. The SDKs of AWS have the same default.
pub const SDK_ATTEMPTS: usize = 3;
/// How many stalls of the machine [`SteadyLoad::tolerate_stalls`] allows. Each of them hits one request of every client.
const STALLS: u64 = 2;

/// The clients and their counters.
#[derive(Debug)]
pub struct SteadyLoad {
    bucket: String,
    attempts: usize,
    /// Number of requests that may need more attempts.
    excused: u64,
    users: Vec<User>,
    counted: Counted,
}

#[derive(Debug, Default)]
struct Counted {
    calls: AtomicU64,
    retried: AtomicU64,
    /// Requests that failed in all their regular attempts.
    exhausted: AtomicU64,
}

impl SteadyLoad {
    /// Creates clients that send each request up to `attempts` times, with objects in a new bucket.
    ///
    /// # Panics
    /// The bucket cannot be created.
    #[must_use]
    pub fn new(client: &Client, bucket: &str, users: u64, attempts: usize) -> Self {
        s3::make_bucket(client, bucket);
        Self {
            bucket: bucket.to_owned(),
            attempts,
            excused: 0,
            users: (0..users).map(User::new).collect(),
            counted: Counted::default(),
        }
    }

    /// Lets each client wait between its requests, so that a long test does not fill the disks.
    pub fn pause_between_requests(&mut self, pause: Duration) {
        for user in &mut self.users {
            user.pause = pause;
        }
    }

    /// Lets a few requests go on after their last attempt. A busy machine can stall a healthy cluster for seconds, which
    /// then refuses writes. A fault that each restart causes still fails the test.
    pub fn tolerate_stalls(&mut self) {
        self.excused = STALLS * self.users.len() as u64;
    }

    /// Runs all clients through all `gateways` while `meanwhile` runs.
    ///
    /// # Panics
    /// A client got an error in all attempts, or a wrong response.
    pub fn run_during<T>(&mut self, gateways: &[Client], meanwhile: impl FnOnce() -> T) -> T {
        let stop = AtomicBool::new(false);
        let (bucket, attempts, counted) = (&self.bucket, self.attempts, &self.counted);
        let excused = self.excused;
        let (errors, done) = std::thread::scope(|scope| {
            let stop = &stop;
            let start = self.users.iter_mut().map(|user| {
                let caller = Caller {
                    bucket,
                    gateways,
                    attempts,
                    excused,
                    counted,
                };
                scope.spawn(move || user.run(&caller, stop))
            });
            let running: Vec<_> = start.collect();
            let guard = StopAtEnd::new(stop);
            let done = meanwhile();
            drop(guard);
            let results = running
                .into_iter()
                .map(|user| user.join().expect("the client does not panic"));
            let errors: Vec<String> = results.filter_map(Result::err).collect();
            (errors, done)
        });
        assert_eq!(errors, Vec::<String>::new(), "{:?}", self.counted);
        done
    }

    /// Number of requests without retries.
    #[must_use]
    pub fn calls(&self) -> u64 {
        self.counted.calls.load(Ordering::Relaxed)
    }

    /// Reads every key and compares it with the last acknowledged operation.
    ///
    /// # Panics
    /// A key has another content.
    pub fn must_be_there(&self, client: &Client) {
        for user in &self.users {
            for (key, held) in user.held.iter().enumerate() {
                let path = user.path(&self.bucket, key);
                let seen = eventually(&path, HANG_LIMIT, || s3::observe(client, &path));
                let is_right = match (&seen, held) {
                    (Observation::Absent, None) => true,
                    (Observation::Present { bytes, .. }, Some(piece)) => *bytes == piece.bytes(),
                    _ => false,
                };
                assert!(
                    is_right,
                    "{path} does not have the content that was acknowledged last"
                );
            }
        }
    }
}

/// Sends the requests of a client.
struct Caller<'c> {
    bucket: &'c str,
    gateways: &'c [Client],
    attempts: usize,
    excused: u64,
    counted: &'c Counted,
}

impl Caller<'_> {
    /// Sends a request. After an error it waits and tries the next gateway.
    fn send(&self, first: usize, call: &Call) -> Result<Response, String> {
        self.counted.calls.fetch_add(1, Ordering::Relaxed);
        let mut errors = Vec::new();
        for attempt in 0..self.attempts {
            if attempt > 0 {
                self.counted.retried.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(BEFORE_RETRY);
            }
            match self.attempt(first + attempt, call) {
                Ok(response) => return Ok(response),
                Err(why) => errors.push(why),
            }
        }
        let failure = format!("{} {}: {}", call.method, call.path, errors.join(", then "));
        if self.counted.exhausted.fetch_add(1, Ordering::Relaxed) >= self.excused {
            return Err(failure);
        }
        let mut gateway = first;
        Ok(eventually(&failure, HANG_LIMIT, || {
            std::thread::sleep(BEFORE_RETRY);
            gateway += 1;
            self.attempt(gateway, call)
        }))
    }

    fn attempt(&self, gateway: usize, call: &Call) -> Result<Response, String> {
        let gateway = self.gateways.get(gateway % self.gateways.len());
        let client = gateway.ok_or("no gateway")?.with_patience(ANSWER_PATIENCE);
        let watch = Stopwatch::start();
        let why = match client.send(call) {
            Ok(response) if !RETRIED.contains(&response.status) => return Ok(response),
            Ok(response) => format!("{} {}", response.status, response.text()),
            Err(why) => why.to_string(),
        };
        Err(format!("{why} after {:?}", watch.elapsed()))
    }
}

/// A client that knows the content of its own keys.
#[derive(Debug)]
struct User {
    name: u64,
    random: Random,
    pause: Duration,
    held: Vec<Option<Piece>>,
}

impl User {
    fn new(name: u64) -> Self {
        Self {
            name,
            pause: Duration::ZERO,
            random: Random::new(name + 77),
            held: (0..KEYS).map(|_| None).collect(),
        }
    }

    fn path(&self, bucket: &str, key: usize) -> String {
        format!("{bucket}/u{}/{key}", self.name)
    }

    fn run(&mut self, caller: &Caller<'_>, stop: &AtomicBool) -> Result<(), String> {
        while !stop.load(Ordering::Relaxed) {
            self.step(caller)?;
            std::thread::sleep(self.pause);
        }
        Ok(())
    }

    fn step(&mut self, caller: &Caller<'_>) -> Result<(), String> {
        let key = usize::try_from(self.random.below(KEYS)).unwrap_or(0);
        let path = self.path(caller.bucket, key);
        let held = self.held.get_mut(key).ok_or("no such key")?;
        let (call, next, status) = match self.random.below(10) {
            0..=3 => {
                let piece = Piece {
                    seed: self.random.next_u64(),
                    length: *self.random.pick(&LENGTHS),
                };
                (s3::put(&path, piece.bytes()), Some(piece), 200)
            }
            4 => (Call::new("DELETE", &path), None, 204),
            _ => {
                let status = if held.is_some() { 200 } else { 404 };
                (Call::new("GET", &path), *held, status)
            }
        };
        let first = usize::try_from(self.random.below(2)).unwrap_or(0);
        let response = caller.send(first, &call)?;
        if response.status != status {
            let text = response.text();
            return Err(format!(
                "{} {path}: {} {text}",
                call.method, response.status
            ));
        }
        let expected = next.filter(|_| call.method == "GET").map(Piece::bytes);
        if expected.is_some_and(|bytes| bytes != response.body) {
            return Err(format!("GET {path}: the body has other bytes"));
        }
        *held = next;
        Ok(())
    }
}

/// Stops the load when it is dropped. A failing test needs this too, because the thread scope waits for all
/// threads.
#[derive(Debug)]
pub struct StopAtEnd<'s>(&'s AtomicBool);

impl<'s> StopAtEnd<'s> {
    /// Creates a guard that sets `stop` when it is dropped.
    #[must_use]
    pub fn new(stop: &'s AtomicBool) -> Self {
        Self(stop)
    }
}

impl Drop for StopAtEnd<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
