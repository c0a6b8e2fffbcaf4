//! The metadata service of a cluster with one voter, in memory.
//!
//! ```text
//!   propose ── fault? ──> cairn_state::apply ──> rows in a MemoryStore
//!   query ──────────────> cairn_state::query <── rows in a MemoryStore
//! ```
//!
//! Commands and queries have the same results as in the product. For tests, this module adds faults
//! of the connection to the service, a log of the commands, and access to the rows.

mod pages;
mod rows;
mod upkeep;

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_keys::{MasterKey, seal_user};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{Coding, limits};
use cairn_rpc::{MetadataError, MetadataService};
use cairn_state::apply::{Applied, apply};
use cairn_state::keyspace::session::{OutcomeKey, SessionKey};
use cairn_state::query;
use cairn_store::{MemoryStore, OrderedStore as _};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_world::sim::SimEntropy;
use prost::Message as _;

pub(crate) use self::rows::rows_in;
use crate::FakeDisks;

/// The time stamp of entry 0. That of each further entry is one millisecond later.
const FIRST_MS: u64 = 1_795_000_000_000;
/// log2 of the number of partitions.
const PARTITION_BITS: u32 = 4;

/// What goes wrong with a command of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No fault. The next fault in the queue applies to a later command.
    Spared,
    /// The command is applied, and its caller is told that the outcome is unknown.
    DoneButUnknown,
    /// The command is lost, and its caller is told that the outcome is unknown.
    LostAndUnknown,
    /// The service cannot be reached.
    Unavailable,
    /// The metadata has no room left.
    Full,
    /// The call never returns.
    Hangs,
    /// The command is refused without being applied.
    Refuse(Refusal),
    /// The command is refused as if the parts of its upload had changed. It is applied when the
    /// parts are listed next, as if another client had sent it.
    Meanwhile,
}

/// A call that is about to be served.
#[derive(Clone, Copy, Debug)]
pub enum Call<'a> {
    /// A command.
    Propose(&'a Command),
    /// A query.
    Query(&'a Asked),
}

/// An action that runs once, just before a call is served.
struct Interruption {
    is_due: fn(Call<'_>) -> bool,
    act: Box<dyn FnOnce(&FakeMetadata) + Send>,
}

#[derive(Default)]
struct Control {
    faults: VecDeque<Fault>,
    interruptions: Vec<Interruption>,
    is_down: bool,
    is_keyless: bool,
    key_place: Option<wire::MasterKeyPlace>,
    rotated_key: Option<MasterKey>,
    entries: u64,
    log: Vec<Command>,
    answered: u64,
    kept_alive: Vec<Vec<u64>>,
}

/// A metadata service. Tests can read and change its rows.
pub struct FakeMetadata {
    store: MemoryStore,
    control: Mutex<Control>,
}

impl std::fmt::Debug for FakeMetadata {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FakeMetadata")
    }
}

impl FakeMetadata {
    /// Creates a cluster with one storage class, one node with `disks` disks, and the user `root`.
    #[must_use]
    pub fn new(coding: Coding, disks: u8) -> Self {
        let fake = Self {
            store: MemoryStore::new(),
            control: Mutex::default(),
        };
        let slot = |partition: usize, slot: usize| {
            let disk = (partition + slot) % usize::from(disks);
            u16::try_from(disk).unwrap().to_be_bytes()
        };
        let slots = (0..1 << PARTITION_BITS)
            .flat_map(|partition| (0..coding.shards()).flat_map(move |at| slot(partition, at)));
        fake.run(Command::InitCluster(wire::InitCluster {
            cluster: Bytes::from_static(&[7; 16]),
            generation: 1,
            disks: (0..disks)
                .map(|index| wire::Disk {
                    disk: Bytes::copy_from_slice(&FakeDisks::id(index).0),
                    node: 1,
                    zone: String::new(),
                })
                .collect(),
            classes: vec![wire::StorageClass {
                name: "STANDARD".to_owned(),
                coding: Some(coding.into()),
                domain: "disk".to_owned(),
            }],
            partition_bits: PARTITION_BITS,
            slots: slots.collect(),
        }));
        fake.run(Command::RaiseLevel(wire::RaiseLevel {
            level: FEATURE_LEVEL,
            last_session: 0,
            site: 1,
        }));
        fake.add_user("root", "rootkey", "rootsecret", true);
        fake
    }

    /// Adds a user with a deduplication domain of its own.
    pub fn add_user(&self, id: &str, access_key: &str, secret_key: &str, root: bool) {
        let user = wire::User {
            id: id.to_owned(),
            display_name: id.to_owned(),
            access_key: access_key.to_owned(),
            secret_key: secret_key.to_owned(),
            root,
            ..Default::default()
        };
        self.put_user(user);
    }

    /// Stores a user with an encrypted secret key.
    ///
    /// # Panics
    /// Panics if the command is refused.
    pub fn put_user(&self, mut user: wire::User) {
        let entropy = SimEntropy::new(self.control().entries);
        seal_user(&master_key(), &mut user, &entropy).unwrap();
        self.run(Command::PutUser(wire::PutUser {
            user: Some(user),
            ..Default::default()
        }));
    }

    /// Ends a session, as the leader does if the gateway of the session is silent for too long.
    pub fn expire(&self, session: u64) {
        self.run(Command::EndSession(wire::EndSession {
            target: session,
            expired: true,
        }));
    }

    /// Applies a command that does not come from a gateway. Faults do not apply to it, and the log
    /// does not contain it.
    ///
    /// # Panics
    /// Panics if the command is refused.
    pub fn run(&self, command: Command) -> wire::Reply {
        let reply = self.apply(&mut self.control(), 0, 0, command);
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        reply
    }

    /// Lets time pass between the last entry and the next one. More than an hour counts as a jump of the clock.
    pub fn advance(&self, by: Duration) {
        self.control().entries += u64::try_from(by.as_millis()).unwrap();
    }

    /// Queues a fault for the next command of a session.
    pub fn fault(&self, fault: Fault) {
        self.control().faults.push_back(fault);
    }

    /// Calls `act` once, just before the first call for which `is_due` is true is served.
    pub fn before(&self, is_due: fn(Call<'_>) -> bool, act: impl FnOnce(&Self) + Send + 'static) {
        self.control().interruptions.push(Interruption {
            is_due,
            act: Box::new(act),
        });
    }

    /// Makes the service unreachable, or reachable again.
    pub fn set_down(&self, down: bool) {
        self.control().is_down = down;
    }

    /// Makes the service lose the master key, or find it again.
    pub fn set_keyless(&self, keyless: bool) {
        self.control().is_keyless = keyless;
    }

    /// Sets where the voters find the master key. At first it is supplied from outside the data disks.
    pub fn set_key_place(&self, place: wire::MasterKeyPlace) {
        self.control().key_place = Some(place);
    }

    /// Makes a new master key active, which consists of this byte.
    ///
    /// # Panics
    /// Panics if the cluster has had this key.
    pub fn rotate_master_key(&self, byte: u8) {
        let ring = &mut self.control().rotated_key;
        let new = MasterKey::from_bytes(&[byte; 32]).unwrap();
        *ring = Some(
            ring.take()
                .unwrap_or_else(master_key)
                .with(&new)
                .rotated()
                .unwrap(),
        );
    }

    /// Returns the applied commands of gateways, in order.
    #[must_use]
    pub fn log(&self) -> Vec<Command> {
        self.control().log.clone()
    }

    /// Returns the number of queries that were answered so far.
    #[must_use]
    pub fn answered(&self) -> u64 {
        self.control().answered
    }

    /// Returns the sessions in each `keep_alive` call.
    #[must_use]
    pub fn kept_alive(&self) -> Vec<Vec<u64>> {
        self.control().kept_alive.clone()
    }

    /// Returns the ids of the open sessions.
    #[must_use]
    pub fn open_sessions(&self) -> Vec<u64> {
        let sessions = self.rows::<SessionKey>().into_iter();
        let open = sessions.filter(|(_, row)| !row.ended);
        open.map(|(session, _)| session.0).collect()
    }

    /// Returns the cluster as gateways see it.
    #[must_use]
    pub fn cluster(&self) -> wire::ClusterAnswer {
        match self.answer(Asked::GetCluster(wire::GetCluster {})) {
            Kind::Cluster(cluster) => cluster,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the chunks that can be read, as gateways see them.
    #[must_use]
    pub fn chunks(&self) -> Vec<wire::Chunk> {
        let all = wire::GetChunkRows {
            limit: limits::CHUNK_PAGE_MAX,
            ..Default::default()
        };
        match self.answer(Asked::GetChunkRows(all)) {
            Kind::ChunkPage(page) => page.chunks,
            other => panic!("{other:?}"),
        }
    }

    fn control(&self) -> MutexGuard<'_, Control> {
        self.control.lock().unwrap()
    }

    /// Applies one entry. The lock on `control` keeps entries in order.
    fn apply(
        &self,
        control: &mut Control,
        session: u64,
        operation: u64,
        command: Command,
    ) -> wire::Reply {
        control.entries += 1;
        let entry = wire::Entry {
            group: 1,
            stamp_ms: FIRST_MS + control.entries,
            session,
            operation,
            command: Some(command),
            salt: Bytes::from_static(&[7; 16]),
        };
        let entry = Bytes::from(entry.encode_to_vec());
        let mut applied = apply(self.store.view().as_ref(), &[entry]).unwrap();
        let Applied { changes, reply } = applied.remove(0);
        self.store.commit(&changes).unwrap();
        reply
    }

    /// Applies a command of a gateway. The log has it once, however often it is sent.
    fn carry_out(&self, session: u64, operation: u64, command: Command) -> wire::Reply {
        let mut control = self.control();
        let outcome = OutcomeKey { session, operation };
        let is_repeated = session != 0 && self.row(&outcome).is_some();
        let reply = self.apply(&mut control, session, operation, command.clone());
        if reply.refusal() == Refusal::None && !is_repeated {
            control.log.push(command);
        }
        reply
    }

    /// Answers a query, also while the service is unreachable.
    #[must_use]
    pub fn answer(&self, asked: Asked) -> Kind {
        if matches!(asked, Asked::GetStatus(_)) {
            return Kind::Status(status());
        }
        if matches!(asked, Asked::GetRepair(_)) {
            let due = query::due_chunks(self.store.view().as_ref()).unwrap();
            return Kind::Repair(repair(self.cluster(), &self.chunks(), &due));
        }
        if matches!(asked, Asked::CheckStop(_)) {
            return Kind::Stop(wire::StopAnswer {
                verdict: wire::StopVerdict::No.into(),
                reasons: vec!["The fake is a single server.".to_owned()],
            });
        }
        if matches!(asked, Asked::PlanCoding(_)) {
            return Kind::CodingPlan(wire::CodingPlan {
                refusal: "the fake has no planner".to_owned(),
                ..Default::default()
            });
        }
        if matches!(asked, Asked::GetMasterKey(_)) {
            let ring = self
                .control()
                .rotated_key
                .clone()
                .unwrap_or_else(master_key);
            let key = Bytes::copy_from_slice(ring.as_bytes());
            let place = self.control().key_place;
            let place = place.unwrap_or(wire::MasterKeyPlace::Elsewhere).into();
            let file = "/data/master-key".to_owned();
            return Kind::MasterKey(wire::MasterKeyAnswer {
                key,
                ring: ring.ring_bytes().into(),
                place,
                file,
                ..Default::default()
            });
        }
        if let Asked::GetBackup(query) = asked {
            return Kind::Backup(backup(query.offset));
        }
        let query = wire::Query { query: Some(asked) };
        let answer = query::answer(self.store.view().as_ref(), query).unwrap();
        answer.answer.unwrap()
    }

    fn interrupt(&self, call: Call<'_>) {
        let due = {
            let mut control = self.control();
            let interruptions = &mut control.interruptions;
            let due = interruptions.iter().position(|one| (one.is_due)(call));
            due.map(|at| interruptions.remove(at))
        };
        if let Some(interruption) = due {
            (interruption.act)(self);
        }
    }
}

#[boxed]
impl MetadataService for FakeMetadata {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<wire::Reply, MetadataError> {
        // Faults do not apply to the commands that begin and end sessions. These commands are sent
        // without a session.
        let fault = match session {
            0 => None,
            _ => self.control().faults.pop_front(),
        };
        if fault == Some(Fault::Hangs) {
            std::future::pending::<()>().await;
        }
        if self.control().is_down {
            return Err(MetadataError::Unavailable("down".to_owned()));
        }
        match fault {
            Some(Fault::Full) => return Err(MetadataError::Full),
            Some(Fault::LostAndUnknown) => return Err(MetadataError::Unknown),
            Some(Fault::Unavailable) => return Err(MetadataError::Unavailable("fault".to_owned())),
            Some(Fault::Refuse(refused)) => return Ok(refusal(refused)),
            Some(Fault::Meanwhile) => {
                self.before(
                    |call| matches!(call, Call::Query(Asked::ListParts(_))),
                    move |fake| drop(fake.carry_out(session, operation, command)),
                );
                return Ok(refusal(Refusal::PartSetChanged));
            }
            Some(Fault::DoneButUnknown) => {
                self.carry_out(session, operation, command);
                return Err(MetadataError::Unknown);
            }
            Some(Fault::Hangs | Fault::Spared) | None => {}
        }
        self.interrupt(Call::Propose(&command));
        Ok(self.carry_out(session, operation, command))
    }

    async fn query(&self, query: wire::Query) -> Result<wire::Answer, MetadataError> {
        let asked = query.query.unwrap();
        if self.control().is_down {
            return Err(MetadataError::Unavailable("down".to_owned()));
        }
        if self.control().is_keyless && matches!(asked, Asked::GetMasterKey(_)) {
            return Err(MetadataError::Unavailable("no master key".to_owned()));
        }
        self.interrupt(Call::Query(&asked));
        self.control().answered += 1;
        Ok(wire::Answer {
            answer: Some(self.answer(asked)),
        })
    }

    async fn keep_alive(&self, sessions: &[u64], _level: u32) -> Result<(), MetadataError> {
        self.control().kept_alive.push(sessions.to_vec());
        Ok(())
    }
}

/// The master key of the cluster.
fn master_key() -> MasterKey {
    MasterKey::from_bytes(&[9; 32]).unwrap()
}

/// Returns the state of a repair without work, with the settings of the cluster. No leader verifies the chunks here.
fn repair(
    cluster: wire::ClusterAnswer,
    chunks: &[wire::Chunk],
    due: &query::DueChunks,
) -> wire::RepairAnswer {
    let recoding = wire::RecodingState {
        room: u64::MAX,
        due_chunks: due.totals.iter().map(|(_, row)| row.chunks).sum(),
        is_only_due: true,
        is_searching: due.is_searching,
        ..Default::default()
    };
    let has_lost_disk = cluster.leaving.iter().any(|disk| disk.lost);
    let unverified = chunks.iter().filter(|chunk| chunk.suspect || has_lost_disk);
    wire::RepairAnswer {
        unverified_chunks: Some(unverified.count() as u64),
        recoding: (!cluster.pools.is_empty()).then_some(recoding),
        settings: cluster.repair,
        maintenance: cluster.maintenance,
        time_ms: cluster.time_ms,
        paused: cluster.movement_paused,
        ..Default::default()
    }
}

/// Returns a part of a backup. In the product it is a snapshot with all rows.
fn backup(offset: u64) -> wire::BackupPiece {
    let file = Bytes::from_static(b"a snapshot");
    let from = usize::try_from(offset).unwrap().min(file.len());
    wire::BackupPiece {
        len: file.len() as u64,
        data: file.slice(from..),
        ..Default::default()
    }
}

fn refusal(refusal: Refusal) -> wire::Reply {
    wire::Reply {
        refusal: refusal.into(),
        detail: "refused by the fake".to_owned(),
        ..Default::default()
    }
}

/// Returns the status of a node with one disk, after an audit that found discrepancies. In the
/// product, the status comes from the memory of the leader and not from rows.
fn status() -> wire::StatusAnswer {
    let disk = wire::DiskStatus {
        disk: Bytes::copy_from_slice(&[7; 16]),
        ready: true,
        scrub: Some(wire::ScrubStatus::default()),
        ..Default::default()
    };
    wire::StatusAnswer {
        mark: Some(wire::MarkStatus {
            finished_ms: 5_999,
            took_ms: 7,
            rows: 40,
            discrepancies: 2,
        }),
        nodes: vec![wire::NodeStatus {
            node: 1,
            disks: vec![disk],
            ..Default::default()
        }],
        raft: Some(wire::RaftStatus::default()),
        clock: Some(wire::ClockStatus::default()),
        work: Some(wire::WorkStatus::default()),
        change_log: Some(wire::ChangeLogStatus::default()),
        ..Default::default()
    }
}
