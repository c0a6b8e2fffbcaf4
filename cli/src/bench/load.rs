//! The load: one connection for each client, with one request at a time.
//!
//! ```text
//!   plan.next(client) ─> request ─> signer ─> connection ─> answer ─┬─> latencies, in the measured time
//!        └ chooses the next object                                  └─> the first failure
//! ```
//!
//! The measured part counts failures and goes on. Requests that prepare it or clean up after it are repeated while the
//! store is busy, as S3 clients do.
//!
//! Each thread has its own runtime, clients and tally, so threads never wake each other.

use std::io::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use aws_credential_types::Credentials;
use cairn_objects::Timestamp;
use cairn_world::real::RealClock;
use cairn_world::{Clock as _, lock};
use tokio::task::JoinSet;

use super::address::StoreAddress;
use super::bodies::Bodies;
use super::connection::{Answer, Connection};
use super::latency::Latencies;
use super::plan::{Plan, Request, Turn};
use super::signer::{Asked, EMPTY, STREAMING, Signer, UNSIGNED};
use crate::Fatal;

/// How long a request is repeated before the load gives up. SeaweedFS needs 20 seconds for the first object of a new
/// bucket.
const PATIENCE: Duration = Duration::from_secs(60);
/// A client's pause after the store was busy.
const PAUSE: Duration = Duration::from_millis(200);

/// The target of the load and its credentials.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// The clients are spread evenly over these addresses.
    pub(super) addresses: Vec<StoreAddress>,
    pub(super) region: String,
    pub(super) keys: Credentials,
    pub(super) clients: u16,
    pub(super) threads: usize,
    pub(super) signing: BodySigning,
}

/// How the signature of a request covers its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BodySigning {
    Unsigned,
    Whole,
    Chunks,
}

/// The time in which answers count.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    pub(super) begin: Duration,
    /// The end of the load. No request starts later.
    pub(super) end: Duration,
    /// How long a request is repeated while the store is busy.
    pub(super) patience: Duration,
}

impl Window {
    /// The window of a load that runs until its plan is finished.
    pub(super) const OPEN: Self = Self {
        begin: Duration::ZERO,
        end: Duration::MAX,
        patience: PATIENCE,
    };
}

/// The result of a measurement.
#[derive(Clone, Debug)]
pub(super) struct Tally {
    pub(super) latencies: Latencies,
    /// Bytes of objects that were sent and received.
    pub(super) bytes: u64,
    /// Requests that the store refused because of its load. They do not count as failed.
    pub(super) slow_down: u64,
    pub(super) failed: u64,
    /// The message of the first failure.
    pub(super) first: Option<String>,
    /// The time of the last answer that counts.
    pub(super) last: Duration,
}

impl Tally {
    pub(super) fn new() -> Self {
        Self {
            latencies: Latencies::new(),
            bytes: 0,
            slow_down: 0,
            failed: 0,
            first: None,
            last: Duration::ZERO,
        }
    }

    /// Adds the requests of another thread or interval.
    pub(super) fn add(&mut self, other: Self) {
        self.latencies.add(&other.latencies);
        self.bytes += other.bytes;
        self.slow_down += other.slow_down;
        self.failed += other.failed;
        self.first = self.first.take().or(other.first);
        self.last = self.last.max(other.last);
    }

    fn note(&mut self, asked: &Request, reply: &Reply) {
        match &reply.answer {
            Ok(answer) if answer.status < 300 => {
                if let Some(expected) = asked.answer_len.filter(|len| *len != answer.len) {
                    let why = format!("{} bytes instead of {expected}", answer.len);
                    self.fail(asked, &why);
                    return;
                }
                self.latencies.note(reply.took);
                self.bytes += asked.body.map_or(answer.len, |(_, len)| len);
            }
            Ok(answer) => {
                let said = answer.refusal.as_deref().unwrap_or_default();
                self.fail(asked, &format_args!("{} {said}", answer.status));
            }
            Err(error) => self.fail(asked, error),
        }
    }

    fn fail(&mut self, asked: &Request, why: &dyn std::fmt::Display) {
        self.failed += 1;
        let Request { method, path, .. } = asked;
        let message = || format!("{method} {path}: {why}");
        self.first.get_or_insert_with(message);
    }
}

/// A running load.
#[derive(Debug)]
pub(super) struct Load {
    shared: Arc<Shared>,
    tallies: Vec<Arc<Mutex<Tally>>>,
    threads: Vec<JoinHandle<Result<Vec<Turn>, Fatal>>>,
    /// Nothing is sent through this channel. It closes when all threads have ended.
    ended: mpsc::Receiver<()>,
}

/// What all clients share.
#[derive(Debug)]
struct Shared {
    target: Target,
    plan: Plan,
    window: Window,
    clock: RealClock,
    /// Whether a client has given up, which ends the load.
    is_broken: AtomicBool,
}

/// What is left when a load has ended.
#[derive(Debug)]
pub(super) struct Outcome {
    /// The responses since the last [`Load::take`].
    pub(super) tally: Tally,
    /// The plan that deletes the new objects.
    pub(super) clean_up: Plan,
}

impl Load {
    pub(super) fn start(
        target: &Target,
        plan: Plan,
        window: Window,
        clock: RealClock,
    ) -> Result<Self, Fatal> {
        let (running, ended) = mpsc::channel();
        let mut load = Self {
            shared: Arc::new(Shared {
                target: target.clone(),
                plan,
                window,
                clock,
                is_broken: AtomicBool::new(false),
            }),
            tallies: Vec::new(),
            threads: Vec::new(),
            ended,
        };
        for first in (0..target.clients).take(target.threads) {
            let tally = Arc::new(Mutex::new(Tally::new()));
            load.tallies.push(Arc::clone(&tally));
            let (shared, running) = (Arc::clone(&load.shared), running.clone());
            let thread = std::thread::Builder::new().spawn(move || {
                let _running = running;
                run_clients(&shared, first, &tally)
            });
            load.threads
                .push(thread.map_err(|error| Fatal::new("a thread", error))?);
        }
        Ok(load)
    }

    /// Waits until this time, or until the load has ended.
    pub(super) fn wait_until(&self, time: Duration) {
        let _ = self
            .ended
            .recv_timeout(time.saturating_sub(self.shared.clock.monotonic()));
    }

    /// Returns the responses since the last call.
    pub(super) fn take(&self) -> Tally {
        let mut sum = Tally::new();
        for tally in &self.tallies {
            let taken = std::mem::replace(&mut *lock(tally), Tally::new());
            sum.add(taken);
        }
        sum
    }

    /// Waits for the end of the load.
    pub(super) fn finish(mut self) -> Result<Outcome, Fatal> {
        let mut turns = Vec::new();
        for thread in std::mem::take(&mut self.threads) {
            let ended = thread.join();
            turns.extend(ended.map_err(|_| Fatal::new("a thread", "it has panicked"))??);
        }
        Ok(Outcome {
            tally: self.take(),
            clean_up: self.shared.plan.deletion_of_new(&turns),
        })
    }
}

/// Runs the clients of one thread, beginning with client `first`.
fn run_clients(
    shared: &Arc<Shared>,
    first: u16,
    tally: &Arc<Mutex<Tally>>,
) -> Result<Vec<Turn>, Fatal> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Fatal::new("runtime", error))?;
    let target = &shared.target;
    let all = (0..target.clients).zip(target.addresses.iter().cycle());
    let mut clients = JoinSet::new();
    for (number, address) in all.skip(first.into()).step_by(target.threads) {
        let (shared, tally, address) = (Arc::clone(shared), Arc::clone(tally), address.clone());
        let client = async move {
            let followed = Client::new(&shared, &address)
                .follow_plan(number, &tally)
                .await;
            followed.map_err(|error| {
                shared.is_broken.store(true, Ordering::Relaxed);
                Fatal::new(&address.authority, error)
            })
        };
        clients.spawn_on(client, runtime.handle());
    }
    let mut turns = Vec::new();
    while let Some(done) = runtime.block_on(clients.join_next()) {
        turns.push(done.map_err(|error| Fatal::new("a client", error))??);
    }
    Ok(turns)
}

/// The reply to a request.
#[derive(Debug)]
struct Reply {
    /// An error means that the connection broke.
    answer: Result<Answer, Error>,
    took: Duration,
}

impl Reply {
    /// Whether S3 clients would repeat the request.
    fn is_busy(&self) -> bool {
        match &self.answer {
            Ok(answer) => matches!(answer.status, 429 | 500 | 502..=504),
            Err(_) => true,
        }
    }

    /// Whether the store asks for fewer requests. The response to a HEAD has no body that could name the error.
    fn is_slow_down(&self) -> bool {
        self.answer.as_ref().is_ok_and(|answer| {
            let said = answer.refusal.as_deref().unwrap_or_default();
            answer.status == 429
                || (answer.status == 503 && (said.is_empty() || said.contains("SlowDown")))
        })
    }
}

/// One client, with its connection and its signing key.
#[derive(Debug)]
struct Client<'a> {
    shared: &'a Shared,
    address: &'a StoreAddress,
    /// It is opened by the request that needs it.
    connection: Option<Connection>,
    signer: Signer,
    bodies: Bodies,
    head: Vec<u8>,
}

impl<'a> Client<'a> {
    fn new(shared: &'a Shared, address: &'a StoreAddress) -> Self {
        Self {
            shared,
            address,
            connection: None,
            signer: Signer::new(
                &address.authority,
                &shared.target.region,
                &shared.target.keys,
            ),
            bodies: Bodies::new(),
            head: Vec::new(),
        }
    }

    async fn follow_plan(mut self, number: u16, tally: &Mutex<Tally>) -> Result<Turn, Error> {
        let Shared {
            plan,
            window,
            clock,
            is_broken,
            ..
        } = self.shared;
        let is_measured = window.patience.is_zero();
        let mut turn = plan.client(number);
        while clock.monotonic() < window.end && !is_broken.load(Ordering::Relaxed) {
            let Some(asked) = plan.next(&mut turn) else {
                break;
            };
            let reply = if is_measured {
                self.send(&asked).await.unwrap_or_else(|error| Reply {
                    answer: Err(error),
                    took: Duration::ZERO,
                })
            } else {
                self.persist(&asked, window.patience).await?
            };
            let now = clock.monotonic();
            if now >= window.begin && now < window.end {
                let mut tally = lock(tally);
                tally.last = now;
                if is_measured && reply.is_slow_down() {
                    tally.slow_down += 1;
                } else {
                    tally.note(&asked, &reply);
                }
            }
            if reply.is_busy() {
                // If the store stays busy, the other requests of a preparation would fail too.
                is_broken.fetch_or(!is_measured, Ordering::Relaxed);
                // Without a pause, refused requests would take the CPU time of those that succeed.
                clock.sleep(PAUSE).await;
            }
        }
        Ok(turn)
    }

    /// Sends a request, and repeats it while the store is busy.
    async fn persist(&mut self, asked: &Request, patience: Duration) -> Result<Reply, Error> {
        let clock = self.shared.clock;
        let until = clock.monotonic().saturating_add(patience);
        loop {
            let reply = self.send(asked).await?;
            if !reply.is_busy() || clock.monotonic() >= until {
                return Ok(reply);
            }
            clock.sleep(PAUSE).await;
        }
    }

    /// Sends a request once. Returns an error if the store accepts no connection.
    async fn send(&mut self, asked: &Request) -> Result<Reply, Error> {
        let Shared { target, clock, .. } = self.shared;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.address).await?,
        };
        let (body, len) = asked.body.unwrap_or_default();
        let hash;
        let digest = match (asked.body, target.signing) {
            (None, _) => EMPTY,
            // A bucket is created without a body, and stores expect no chunks there.
            (Some(_), BodySigning::Chunks) if len == 0 => EMPTY,
            (Some(_), BodySigning::Chunks) => STREAMING,
            (Some(_), BodySigning::Whole) => {
                hash = self.bodies.digest(body, len);
                hash.as_str()
            }
            (Some(_), BodySigning::Unsigned) => UNSIGNED,
        };
        let signed = Asked {
            method: asked.method,
            path: &asked.path,
            query: &asked.query,
            digest,
            len,
            range: asked.range.as_ref(),
        };
        let now = Timestamp::from_millis(clock.wall());
        let chunks = self.signer.write_head(&signed, now, &mut self.head);
        let begun = clock.monotonic();
        let is_head = asked.method == "HEAD";
        let answer = connection
            .call(
                &mut self.head,
                &mut self.bodies,
                (body, len),
                chunks,
                is_head,
            )
            .await;
        if answer.as_ref().is_ok_and(|answer| !answer.closes) {
            self.connection = Some(connection);
        }
        Ok(Reply {
            answer,
            took: clock.monotonic().saturating_sub(begun),
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::args::Work;
    use crate::bench::sizes::ObjectSizes;

    const GOOD: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
    const BUSY: &str = "HTTP/1.1 503 Slow Down\r\ncontent-length: 21\r\nconnection: close\r\n\r\n<Code>SlowDown</Code>";
    const DOWN: &str =
        "HTTP/1.1 503 Unavailable\r\ncontent-length: 4\r\nconnection: close\r\n\r\ndown";
    /// The server closes the connection without an answer.
    const NONE: &str = "";

    /// Sends GETs from three clients on two threads. The server gives these answers, each on another connection.
    async fn sent(requests: u64, answers: &[&str], patience: Duration) -> Tally {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let keys = Credentials::new("AK", "SK", None, None, "test");
        let target = Target {
            addresses: vec![StoreAddress::of(&listener)],
            region: "us-east-1".to_owned(),
            keys,
            clients: 3,
            threads: 2,
            signing: BodySigning::Unsigned,
        };
        let window = Window {
            patience,
            ..Window::OPEN
        };
        let plan = Plan::work("b", Work::Get, "there", "new", 1, ObjectSizes::fixed(0));
        let plan = plan.limited_to(Some(requests));
        let load = Load::start(&target, plan, window, RealClock::new()).unwrap();
        for answer in answers {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 4_096]).await.unwrap() > 0);
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
        load.finish().unwrap().tally
    }

    #[tokio::test]
    async fn a_preparing_request_is_repeated_until_the_store_accepts_it() {
        let tally = sent(1, &[BUSY, NONE, GOOD], PATIENCE).await;
        assert_eq!(
            (tally.failed, tally.slow_down, tally.latencies.count()),
            (0, 0, 1)
        );
    }

    #[test]
    fn an_answer_of_another_length_is_a_failure() {
        let asked = Request {
            answer_len: Some(5),
            ..Request::default()
        };
        let mut tally = Tally::new();
        for len in [5, 9] {
            let answer = Ok(Answer {
                status: 200,
                len,
                refusal: None,
                closes: false,
            });
            tally.note(
                &asked,
                &Reply {
                    answer,
                    took: PAUSE,
                },
            );
        }
        assert_eq!((tally.failed, tally.bytes), (1, 5));
        assert!(tally.first.unwrap().ends_with("9 bytes instead of 5"));
    }

    #[tokio::test]
    async fn a_measurement_counts_refusals_and_failures_apart_and_goes_on() {
        let tally = sent(6, &[BUSY, DOWN, NONE, GOOD, GOOD, GOOD], Duration::ZERO).await;
        assert_eq!(
            (tally.slow_down, tally.failed, tally.latencies.count()),
            (1, 2, 3)
        );
        let first = tally.first.unwrap();
        assert!(first.starts_with("GET /b/there/0000000000: "), "{first}");
    }
}
