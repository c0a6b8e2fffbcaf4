//! A client that sends requests about versions to the metadata, and remembers all answers.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_explorer::versions::commands::{self, Target};
use cairn_explorer::versions::listing::{After, Listing};
use cairn_explorer::versions::order::{Asked, Call, Told};
use cairn_explorer::versions::{
    Act, Condition, Content, Key, Lock, Mode, Number, Retention, TEXTS, Which,
};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_rpc::{MetadataGroup, MetadataService as _};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as AskedOf;
use cairn_wire::metadata::{BeginSession, EndSession, GetUsage, Origin, Query, Refusal, Reply};
use cairn_world::sim::SeededRng;

use crate::clock::TrueTime;
use crate::cluster::Cluster;

const KEYS: [Key; 3] = ["a", "b/c", "b/d"];
/// Mean pause between two requests of a client.
const REST: Duration = Duration::from_millis(700);
/// Number of attempts to get the outcome of a command, and the pause between them.
const TRIES: u32 = 20;
const BEFORE_RETRY: Duration = Duration::from_secs(1);
/// Interval at which a client tells that it still uses its session.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// Number of versions that a client remembers.
const KNOWN: usize = 12;
const DAY_MS: u64 = 24 * 3_600_000;

/// What all clients of a storm share.
pub(super) struct Shared {
    pub(super) metadata: Arc<MetadataGroup>,
    pub(super) bucket: u64,
    name: String,
    /// Whether the clients protect versions. Otherwise they can suspend versioning.
    has_locks: bool,
    /// Whether state-machine time is about right.
    is_time_right: bool,
    time: TrueTime,
    has_ended: AtomicBool,
    ticks: AtomicU64,
    etags: AtomicU32,
    calls: Mutex<Vec<Call>>,
    errors: Mutex<Vec<String>>,
}

impl Shared {
    pub(super) fn new(
        cluster: &Cluster,
        (name, bucket): (String, u64),
        has_locks: bool,
        is_time_right: bool,
    ) -> Self {
        Self {
            metadata: cluster.metadata(),
            bucket,
            name,
            has_locks,
            is_time_right,
            time: cluster.time,
            has_ended: AtomicBool::new(false),
            ticks: AtomicU64::new(0),
            etags: AtomicU32::new(0),
            calls: Mutex::default(),
            errors: Mutex::default(),
        }
    }

    pub(super) fn request_end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }

    pub(super) fn take_calls(&self) -> Vec<Call> {
        std::mem::take(&mut self.calls.lock().unwrap())
    }

    pub(super) fn take_errors(&self) -> Vec<String> {
        std::mem::take(&mut self.errors.lock().unwrap())
    }

    fn tick(&self) -> u64 {
        self.ticks.fetch_add(1, Ordering::SeqCst)
    }

    /// Remembers a request. After the end of the storm, an operator may accept a jump of the clock.
    fn keep(&self, request: String, called: u64, asked: Asked, told: Told, time_ms: u64) {
        let is_time_right = self.is_time_right && !self.has_ended();
        self.calls.lock().unwrap().push(Call {
            request,
            asked,
            told,
            called,
            answered: self.tick(),
            time_ms,
            true_ms: is_time_right.then(|| self.time.unix_millis()),
        });
    }
}

struct Client {
    shared: Arc<Shared>,
    number: u64,
    random: SeededRng,
    /// The open session, and when it was last kept alive.
    session: Option<(u64, Duration)>,
    operations: u64,
    requests: u64,
    /// Versions that the client has heard of.
    known: Vec<(Key, Number)>,
    /// State-machine time in the last answer.
    now_ms: u64,
}

/// Sends requests until the end of the storm.
pub(super) async fn run(shared: Arc<Shared>, number: u64, random: SeededRng) {
    let mut client = Client {
        now_ms: shared.time.unix_millis(),
        shared,
        number,
        random,
        session: None,
        operations: 0,
        requests: 0,
        known: Vec::new(),
    };
    while !client.shared.has_ended() {
        let mean = u64::try_from(REST.as_millis()).unwrap();
        let rest = Duration::from_millis(client.random.below(2 * mean));
        tokio::time::sleep(rest).await;
        client.step().await;
    }
    if let Some((target, _)) = client.session {
        let end = EndSession {
            target,
            expired: false,
        };
        // Without an answer, the session expires.
        let _ = client
            .shared
            .metadata
            .propose(0, 0, Command::EndSession(end))
            .await;
    }
}

impl Client {
    async fn step(&mut self) {
        self.requests += 1;
        let request = format!("{}-{}", self.number, self.requests);
        let called = self.shared.tick();
        let asked = self.draw();
        let (told, time_ms) = match &asked {
            Asked::Act(act) => self.act(act, &request).await,
            query => match self.query(query).await {
                Some(told) => (told, 0),
                None => return,
            },
        };
        self.shared.keep(request, called, asked, told, time_ms);
    }

    /// Carries out a request. Returns the answer and its time.
    async fn act(&mut self, act: &Act, request: &str) -> (Told, u64) {
        let origin = Origin {
            request: request.to_owned(),
            ..Origin::default()
        };
        let target = Target {
            bucket: self.shared.bucket,
            id: &commands::id,
        };
        let command = target.command(act, Some(origin)).unwrap();
        let Some(reply) = self.send(command).await else {
            return (Told::Nothing, 0);
        };
        self.now_ms = reply.modified_ms;
        match commands::told(act, &reply, commands::number) {
            Ok(told) => {
                if let (Told::Done { number, .. }, Some(key)) = (&told, key_of(act))
                    && *number != 0
                {
                    self.remember(key, *number);
                }
                (told, reply.modified_ms)
            }
            Err(why) => {
                self.shared
                    .errors
                    .lock()
                    .unwrap()
                    .push(format!("{act}: {why}"));
                (Told::Nothing, 0)
            }
        }
    }

    fn remember(&mut self, key: Key, number: Number) {
        self.known.retain(|known| *known != (key, number));
        self.known.push((key, number));
        if self.known.len() > KNOWN {
            self.known.remove(0);
        }
    }

    /// Sends a command under the same number until its outcome is known.
    async fn send(&mut self, command: Command) -> Option<Reply> {
        let session = self.session().await?;
        self.operations += 1;
        for _ in 0..TRIES {
            let metadata = &self.shared.metadata;
            let sent = metadata.propose(session, self.operations, command.clone());
            match sent.await {
                // The leader could not date the command, so it has proposed no entry.
                Ok(reply)
                    if reply.refusal() == Refusal::ClockSuspended && !reply.detail.is_empty() =>
                {
                    tokio::time::sleep(BEFORE_RETRY).await;
                }
                Ok(reply) if reply.refusal() == Refusal::SessionEnded => {
                    self.session = None;
                    return None;
                }
                Ok(reply) => return Some(reply),
                Err(_) => tokio::time::sleep(BEFORE_RETRY).await,
            }
        }
        None
    }

    /// The open session, or a new one.
    async fn session(&mut self) -> Option<u64> {
        let now = self.shared.time.elapsed();
        let metadata = Arc::clone(&self.shared.metadata);
        if let Some((session, kept)) = self.session {
            if now - kept > KEEP_ALIVE
                && metadata.keep_alive(&[session], FEATURE_LEVEL).await.is_ok()
            {
                self.session = Some((session, now));
            }
            return Some(session);
        }
        let begin = Command::BeginSession(BeginSession {
            gateway: format!("client-{}", self.number),
            level: FEATURE_LEVEL,
        });
        let reply = metadata.propose(0, 0, begin).await.ok()?;
        let is_open = reply.refusal() == Refusal::None;
        self.session = is_open.then_some((reply.number, now));
        self.operations = 0;
        self.session.map(|(session, _)| session)
    }

    async fn query(&mut self, asked: &Asked) -> Option<Told> {
        let target = Target {
            bucket: self.shared.bucket,
            id: &commands::id,
        };
        let query = match asked {
            Asked::Find(key, which) => {
                AskedOf::FindVersion(target.find(&self.shared.name, key, *which))
            }
            Asked::Page(listing) => AskedOf::ListVersions(target.list(listing)),
            _ => AskedOf::GetUsage(GetUsage {
                bucket: self.shared.bucket,
                account: String::new(),
            }),
        };
        let query = Query { query: Some(query) };
        let answer = self.shared.metadata.query(query).await.ok()?;
        match answer.answer? {
            Kind::Found(found) => {
                let object = found.object.as_ref();
                let version = object.map(|one| commands::version(one, commands::number));
                Some(Told::Found(version))
            }
            Kind::Versions(page) => match commands::page(&page, &KEYS, commands::number) {
                Ok(page) => {
                    let versions = page.versions.iter();
                    versions.for_each(|one| self.remember(one.key, one.number));
                    Some(Told::Page(page))
                }
                Err(why) => {
                    self.shared.errors.lock().unwrap().push(why);
                    None
                }
            },
            Kind::Usage(answer) => {
                let usage = answer.usage.unwrap_or_default();
                Some(Told::Usage(commands::usage(&usage)))
            }
            _ => None,
        }
    }

    fn draw(&mut self) -> Asked {
        let key = self.random.pick(&KEYS).copied().unwrap_or_default();
        let known = self.random.pick(&self.known).copied();
        let (of, number) = known.unwrap_or((key, 1));
        let which = match self.random.below(6) {
            0 => Which::Null,
            _ => Which::Number(number),
        };
        let bypass = self.random.chance(1, 3);
        Asked::Act(match self.random.below(40) {
            0..=9 => self.put(key),
            10 | 11 => Act::Copy {
                from: of,
                number,
                to: key,
                etag: self.etag(),
                annotations: bypass,
            },
            12..=14 => Act::Delete {
                key,
                only_if: Condition::None,
            },
            15..=21 => Act::DeleteVersion {
                key: of,
                which,
                bypass,
            },
            22 => Act::PutTags {
                key: of,
                number,
                tags: u8::from(bypass),
            },
            23 => Act::PutList {
                key: of,
                number,
                list: u8::from(bypass),
            },
            24..=28 => self.setting(of, number, bypass),
            29 | 30 => return Asked::Usage,
            31..=33 => return Asked::Page(self.listing(of, which)),
            34 | 35 => return Asked::Find(key, None),
            36 => Act::Annotate {
                key: of,
                number,
                name: u8::from(bypass),
                text: u8::try_from(self.random.below(TEXTS.into())).unwrap(),
            },
            _ => return Asked::Find(of, Some(which)),
        })
    }

    fn etag(&self) -> u32 {
        self.shared.etags.fetch_add(1, Ordering::SeqCst) + 1
    }

    fn put(&mut self, key: Key) -> Act {
        let lock = if self.shared.has_locks && self.random.chance(1, 4) {
            Lock {
                retention: self.retention(),
                is_held: self.random.chance(1, 4),
            }
        } else {
            Lock::default()
        };
        Act::Put {
            key,
            content: Content {
                etag: self.etag(),
                length: self.random.below(100),
            },
            tags: 0,
            lock,
            only_if: match self.random.below(6) {
                0 => Condition::Absent,
                _ => Condition::None,
            },
        }
    }

    /// A retention of seconds, or one that no wrong clock may end.
    fn retention(&mut self) -> Retention {
        let lasting = if self.random.chance(1, 2) {
            3 * DAY_MS
        } else {
            1_000 * self.random.below(40)
        };
        let end = self.now_ms + lasting;
        match self.random.below(5) {
            0 => Retention::Nothing,
            1 | 2 => Retention::Governance(end),
            _ => Retention::Compliance(end),
        }
    }

    fn setting(&mut self, key: Key, number: Number, bypass: bool) -> Act {
        match (self.shared.has_locks, self.random.below(6)) {
            (true, 0) => Act::EnableLock(None),
            (true, 1 | 2) => Act::Retain {
                key,
                number,
                retention: self.retention(),
                bypass,
            },
            (true, 3) => Act::Hold {
                key,
                number,
                is_held: bypass,
            },
            (_, 4 | 5) => Act::SetMode(Mode::Suspended),
            _ => Act::SetMode(Mode::Enabled),
        }
    }

    fn listing(&mut self, key: Key, which: Which) -> Listing {
        Listing {
            prefix: sometimes(&mut self.random, "b"),
            delimiter: sometimes(&mut self.random, "/"),
            after: match self.random.below(3) {
                0 => After::Version(key.to_owned(), which),
                _ => After::Start,
            },
            limit: 1 + usize::try_from(self.random.below(60)).unwrap(),
        }
    }
}

/// Returns the text in one of four cases, and otherwise an empty one.
fn sometimes(random: &mut SeededRng, text: &str) -> String {
    if random.chance(1, 4) {
        text.to_owned()
    } else {
        String::new()
    }
}

/// The key of the version that a request writes.
fn key_of(act: &Act) -> Option<Key> {
    match act {
        Act::Put { key, .. } | Act::Copy { to: key, .. } | Act::Delete { key, .. } => Some(*key),
        _ => None,
    }
}
