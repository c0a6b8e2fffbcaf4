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
//! Everything runs on one thread, so that the load leaves the other processors to the server.

use std::cell::{Cell, RefCell};
use std::io::Error;
use std::rc::Rc;
use std::time::Duration;

use aws_credential_types::Credentials;
use cairn_objects::Timestamp;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use tokio::task::JoinSet;

use super::address::StoreAddress;
use super::connection::{Answer, Connection};
use super::latency::Latencies;
use super::plan::{Plan, Request};
use super::signer::{Asked, EMPTY, Signer, UNSIGNED};
use crate::Fatal;

/// How long a request is repeated before the load gives up. SeaweedFS needs 20 seconds for the first object of a new
/// bucket.
const PATIENCE: Duration = Duration::from_secs(60);
/// The pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(200);

/// The target of the load and its credentials.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// The clients are spread evenly over these addresses.
    pub(super) addresses: Vec<StoreAddress>,
    pub(super) region: String,
    pub(super) keys: Credentials,
    pub(super) clients: u16,
    /// Whether the signature covers the body.
    pub(super) signed: bool,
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
    pub(super) failed: u64,
    /// The message of the first failure.
    pub(super) first: Option<String>,
    /// The time of the last answer that counts.
    pub(super) last: Duration,
}

impl Tally {
    fn new() -> Self {
        Self {
            latencies: Latencies::new(),
            bytes: 0,
            failed: 0,
            first: None,
            last: Duration::ZERO,
        }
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

/// Runs a plan.
pub(super) async fn run(
    target: &Target,
    plan: Rc<Plan>,
    window: Window,
    clock: &RealClock,
) -> Result<Tally, Fatal> {
    let tally = Rc::new(RefCell::new(Tally::new()));
    let broken = Rc::new(Cell::new(false));
    let mut clients = JoinSet::new();
    for (number, address) in (0..target.clients).zip(target.addresses.iter().cycle()) {
        let (plan, tally, broken) = (Rc::clone(&plan), Rc::clone(&tally), Rc::clone(&broken));
        let target = target.clone();
        let address = address.clone();
        let clock = *clock;
        clients.spawn_local(async move {
            let done = match Client::open(&target, &address, &clock).await {
                Ok(client) => follow_plan(client, number, &plan, window, &tally, &broken).await,
                Err(error) => Err(error),
            };
            if done.is_err() {
                broken.set(true);
            }
            done.map_err(|error| Fatal::new(&address.authority, error))
        });
    }
    while let Some(done) = clients.join_next().await {
        done.map_err(|error| Fatal::new("a client", error))??;
    }
    drop(clients);
    Ok(tally.borrow().clone())
}

async fn follow_plan(
    mut client: Client<'_>,
    number: u16,
    plan: &Plan,
    window: Window,
    tally: &RefCell<Tally>,
    broken: &Cell<bool>,
) -> Result<(), Error> {
    let clock = client.clock;
    let mut turn = plan.client(number);
    while clock.monotonic() < window.end && !broken.get() {
        let Some(asked) = plan.next(&mut turn) else {
            return Ok(());
        };
        let reply = client.persist(&asked, window.patience).await?;
        // If the store stays busy, the other requests of the plan would fail too.
        broken.set(broken.get() || (reply.is_busy() && !window.patience.is_zero()));
        let now = clock.monotonic();
        if now >= window.begin && now < window.end {
            let mut tally = tally.borrow_mut();
            tally.note(&asked, &reply);
            tally.last = now;
        }
    }
    Ok(())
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
}

/// One client, with its connection and its signing key.
#[derive(Debug)]
struct Client<'a> {
    target: &'a Target,
    address: &'a StoreAddress,
    clock: &'a RealClock,
    connection: Connection,
    /// Whether the next request needs another connection.
    is_closed: bool,
    signer: Signer,
}

impl<'a> Client<'a> {
    async fn open(
        target: &'a Target,
        address: &'a StoreAddress,
        clock: &'a RealClock,
    ) -> Result<Self, Error> {
        Ok(Self {
            target,
            address,
            clock,
            connection: Connection::open(address).await?,
            is_closed: false,
            signer: Signer::new(&address.authority, &target.region, &target.keys),
        })
    }

    /// Sends a request, and repeats it while the store is busy.
    async fn persist(&mut self, asked: &Request, patience: Duration) -> Result<Reply, Error> {
        let until = self.clock.monotonic().saturating_add(patience);
        loop {
            let reply = self.send(asked).await?;
            if !reply.is_busy() || self.clock.monotonic() >= until {
                return Ok(reply);
            }
            self.clock.sleep(PAUSE).await;
        }
    }

    /// Sends a request once. Returns an error if the store accepts no connection.
    async fn send(&mut self, asked: &Request) -> Result<Reply, Error> {
        if self.is_closed {
            self.connection = Connection::open(self.address).await?;
        }
        let (body, len) = asked.body.unwrap_or_default();
        let digest = match asked.body {
            None => EMPTY.to_owned(),
            Some(_) if self.target.signed => self.connection.digest(body, len),
            Some(_) => UNSIGNED.to_owned(),
        };
        let signed = Asked {
            method: asked.method,
            path: &asked.path,
            query: &asked.query,
            digest: &digest,
            len,
            range: asked.range.as_ref(),
        };
        let now = Timestamp::from_millis(self.clock.wall());
        let head = self.signer.head(&signed, now);
        let begun = self.clock.monotonic();
        let is_head = asked.method == "HEAD";
        let answer = self.connection.call(head, body, len, is_head).await;
        // The server may have refused the request while its body was still being sent.
        self.is_closed = answer.as_ref().map_or(true, |answer| answer.closes);
        Ok(Reply {
            answer,
            took: self.clock.monotonic().saturating_sub(begun),
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::task::LocalSet;

    use super::*;

    const GOOD: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
    const BUSY: &str = "HTTP/1.1 503 Slow Down\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
    /// The server closes the connection without an answer.
    const NONE: &str = "";

    /// Sends one request to a server that gives these answers, each on another connection.
    async fn sent(answers: &[&str], patience: Duration) -> Tally {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let keys = Credentials::new("AK", "SK", None, None, "test");
        let target = Target {
            addresses: vec![StoreAddress::of(&listener)],
            region: "us-east-1".to_owned(),
            keys,
            clients: 1,
            signed: false,
        };
        let server = async {
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                assert!(stream.read(&mut [0; 4_096]).await.unwrap() > 0);
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        };
        let window = Window {
            patience,
            ..Window::OPEN
        };
        let plan = Rc::new(Plan::once("b", "GET", "k"));
        let clock = RealClock::new();
        let both = async { tokio::join!(run(&target, plan, window, &clock), server) };
        LocalSet::new().run_until(both).await.0.unwrap()
    }

    #[tokio::test]
    async fn a_preparing_request_is_repeated_until_the_store_accepts_it() {
        let tally = sent(&[BUSY, NONE, GOOD], PATIENCE).await;
        assert_eq!((tally.failed, tally.latencies.count()), (0, 1));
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
    async fn a_measured_request_fails_once() {
        for (answer, why) in [(BUSY, "GET /b/k: 503"), (NONE, "GET /b/k: ")] {
            let tally = sent(&[answer], Duration::ZERO).await;
            assert_eq!((tally.failed, tally.latencies.count()), (1, 0));
            let first = tally.first.unwrap();
            assert!(first.starts_with(why), "{first}");
        }
    }
}
