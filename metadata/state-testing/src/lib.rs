//! A small metadata store with one cluster, one user and one bucket, for tests.
//!
//! [`State`] keeps its rows in a plain map and applies commands to them. The functions beside it
//! build the commands that most tests need. [`audit::check`] compares all rows with each other.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that uses this crate wrongly fails"
)]

pub mod audit;
pub mod garbage;
pub mod moves;
pub mod versions;

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_model::{Incarnation, SessionId};
use cairn_store::{Change, Scan, StoreError, View};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    Attributes, BeginSession, Claim, Coding, Content, CreateBucket, DeleteItem, DeleteObjects,
    Disk, EndSession, Entry, ExtentWrite, Extents, GarbageAnswer, GetGarbage, InitCluster,
    PutObject, PutUser, Query, RaiseLevel, Refusal, Reply, StorageClass, User,
};
use prost::Message as _;

use cairn_state::apply::{Applied, apply};
use cairn_state::keyspace::KeyKind;
use cairn_state::keyspace::cluster::CountersKey;
use cairn_state::query;

/// The rows of a metadata store, in a plain map.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// Every row by its encoded key.
    pub rows: BTreeMap<Vec<u8>, Bytes>,
    /// The time that the next entries are stamped with.
    pub now_ms: u64,
    pub(crate) operations: u64,
    pub(crate) stamps: u64,
}

impl View for State {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(self.rows.get(key).cloned())
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let range = self.rows.range::<[u8], _>((from, to));
        Box::new(range.map(|(key, value)| Ok((Bytes::copy_from_slice(key), value.clone()))))
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        let range = self.rows.range::<[u8], _>((from, to)).rev();
        Box::new(range.map(|(key, value)| Ok((Bytes::copy_from_slice(key), value.clone()))))
    }
}

impl State {
    /// A cluster of three disks coded 2+1, a user `alice`, and her bucket `photos` with id 1.
    #[must_use]
    pub fn with_bucket() -> Self {
        let mut state = Self {
            now_ms: 1_000_000,
            ..Self::default()
        };
        state.done(init());
        state.done(Command::PutUser(PutUser {
            user: Some(user("alice", "alice-key")),
            ..Default::default()
        }));
        state.done(create_bucket("photos", "alice"));
        state
    }

    /// Raises the cluster to the newest feature level that this build knows.
    #[must_use]
    pub fn raised(self) -> Self {
        self.raised_to(FEATURE_LEVEL)
    }

    /// Raises the cluster to a feature level.
    #[must_use]
    pub fn raised_to(mut self, level: u32) -> Self {
        let last_session = self.row(&CountersKey).map_or(0, |row| row.session);
        self.done(Command::RaiseLevel(RaiseLevel {
            level,
            last_session,
            site: 1,
        }));
        self
    }

    /// Applies encoded entries and stores what they change.
    pub fn apply(&mut self, entries: &[Bytes]) -> Vec<Applied> {
        let applied = apply(self, entries).unwrap();
        for one in &applied {
            for (key, change) in &one.changes.changes {
                match change {
                    Change::Put(value) => drop(self.rows.insert(key.clone(), value.clone())),
                    Change::Delete => drop(self.rows.remove(key)),
                }
            }
        }
        applied
    }

    /// Encodes a command as an entry of this moment.
    #[must_use]
    pub fn entry(&self, session: u64, operation: u64, command: Command) -> Bytes {
        let entry = Entry {
            group: 1,
            stamp_ms: self.now_ms,
            session,
            operation,
            command: Some(command),
            salt: Bytes::from_static(&[7; 16]),
        };
        entry.encode_to_vec().into()
    }

    /// Encodes a command as the next operation of a session.
    pub fn next_entry(&mut self, session: u64, command: Command) -> Bytes {
        self.operations += 1;
        self.entry(session, self.operations, command)
    }

    /// Runs a command as this operation of a session.
    pub fn run_as(&mut self, session: u64, operation: u64, command: Command) -> Reply {
        let entry = self.entry(session, operation, command);
        self.apply(&[entry]).remove(0).reply
    }

    /// Runs a command outside of any session.
    pub fn run(&mut self, command: Command) -> Reply {
        self.run_as(0, 0, command)
    }

    /// Runs a command as the next operation of a session.
    pub fn run_in(&mut self, session: u64, command: Command) -> Reply {
        let entry = self.next_entry(session, command);
        self.apply(&[entry]).remove(0).reply
    }

    /// Runs a command outside of any session and expects success.
    pub fn done(&mut self, command: Command) -> Reply {
        let reply = self.run(command);
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        reply
    }

    /// Runs a command as the next operation of a session and expects success.
    pub fn done_in(&mut self, session: u64, command: Command) -> Reply {
        let reply = self.run_in(session, command);
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        reply
    }

    /// The answer to `GetGarbage` from the beginning.
    #[must_use]
    pub fn work(&self) -> GarbageAnswer {
        self.work_from(Bytes::new())
    }

    /// The answer to `GetGarbage` from a condemned key on.
    #[must_use]
    pub fn work_from(&self, from: Bytes) -> GarbageAnswer {
        let asked = Asked::GetGarbage(GetGarbage { limit: 100, from });
        match self.answer(asked) {
            Kind::Garbage(work) => work,
            other => panic!("{other:?}"),
        }
    }

    /// Answers a query that must have an answer.
    #[must_use]
    pub fn answer(&self, asked: Asked) -> Kind {
        let query = Query { query: Some(asked) };
        query::answer(self, query).unwrap().answer.unwrap()
    }

    /// Begins a session and returns its id.
    pub fn begin(&mut self) -> u64 {
        self.done(begin()).number
    }

    /// A stamp of `session` that no earlier call has returned.
    pub fn stamp(&mut self, session: u64) -> Bytes {
        self.stamps += 1;
        let counter = self.stamps;
        let stamp = Incarnation {
            group: 1,
            generation: 1,
            session: SessionId(session),
            counter,
        };
        stamp.to_bytes().to_vec().into()
    }

    /// An upload of a chunk, as a new incarnation of `session`. Every byte of its digest is `name`.
    pub fn extent(&mut self, session: u64, name: u8) -> ExtentWrite {
        ExtentWrite {
            sha256: vec![name; 32].into(),
            incarnation: self.stamp(session),
            chunk_length: 100_000,
            offset: 0,
            length: 100_000,
            crc64nvme: u64::from(name),
            table_digest: vec![name; 16].into(),
            coding: Some(coding(1)),
            epoch: 1,
            missing: Vec::new(),
            claim: Claim::Written.into(),
            ..Default::default()
        }
    }

    /// A command that puts an object of new uploads of these chunks into the bucket `photos`.
    pub fn put(&mut self, session: u64, key: &str, chunks: &[u8]) -> Command {
        let extents = chunks
            .iter()
            .map(|name| self.extent(session, *name))
            .collect();
        let manifest = self.stamp(session);
        put_content(key, Place::Extents(Extents { manifest, extents }))
    }

    /// The row under a key.
    pub fn row<K: KeyKind>(&self, key: &K) -> Option<K::Row> {
        self.rows
            .get(&key.encode())
            .map(|value| K::decode_row(value).unwrap())
    }

    /// All rows of one kind, in the order of their keys.
    #[must_use]
    pub fn rows_of<K: KeyKind>(&self) -> Vec<(K, K::Row)> {
        let kind = |key: &[u8]| key.first() == Some(&K::PREFIX);
        self.rows
            .iter()
            .filter(|(key, _)| kind(key))
            .map(|(key, value)| (K::decode(key).unwrap(), K::decode_row(value).unwrap()))
            .collect()
    }
}

fn coding(parity: u32) -> Coding {
    Coding {
        data: 2,
        parity,
        cell: 65_536,
        layout: 1,
    }
}

/// A command that raises the feature level of a cluster without sessions.
#[must_use]
pub fn raise(level: u32) -> Command {
    Command::RaiseLevel(RaiseLevel {
        level,
        last_session: 0,
        site: 1,
    })
}

/// A command that begins a session of a gateway of this build.
#[must_use]
pub fn begin() -> Command {
    Command::BeginSession(BeginSession {
        gateway: "test".into(),
        level: FEATURE_LEVEL,
    })
}

/// A command that deletes a key of the bucket `photos`.
#[must_use]
pub fn delete(key: &str) -> Command {
    let item = DeleteItem {
        key: Bytes::copy_from_slice(key.as_bytes()),
        conditions: None,
    };
    Command::DeleteObjects(DeleteObjects {
        bucket: 1,
        items: vec![item],
        settings: None,
        ..DeleteObjects::default()
    })
}

/// A command that ends a session.
#[must_use]
pub fn end(target: u64) -> Command {
    Command::EndSession(EndSession {
        target,
        expired: false,
    })
}

/// A command that founds a cluster of three disks of one node, coded 2+1, with four partitions.
#[must_use]
pub fn init() -> Command {
    let disks = (1..=3_u8)
        .map(|name| Disk {
            disk: vec![name; 16].into(),
            node: 1,
            zone: String::new(),
        })
        .collect();
    let class = StorageClass {
        name: "STANDARD".into(),
        coding: Some(coding(1)),
        domain: "disk".into(),
    };
    Command::InitCluster(InitCluster {
        cluster: vec![9; 16].into(),
        generation: 1,
        disks,
        classes: vec![class],
        partition_bits: 2,
        slots: [0, 0, 0, 1, 0, 2].repeat(4).into(),
    })
}

/// A user with a valid secret key.
#[must_use]
pub fn user(id: &str, access_key: &str) -> User {
    User {
        id: id.into(),
        access_key: access_key.into(),
        secret_key: "a secret of some length".into(),
        ..User::default()
    }
}

/// A command that creates a bucket.
#[must_use]
pub fn create_bucket(name: &str, owner: &str) -> Command {
    Command::CreateBucket(CreateBucket {
        name: name.into(),
        owner: owner.into(),
        ..CreateBucket::default()
    })
}

/// A command that puts an object into the bucket `photos`.
#[must_use]
pub fn put_content(key: &str, place: Place) -> Command {
    let attributes = Attributes {
        etag: format!("etag of {key}"),
        ..Default::default()
    };
    Command::PutObject(PutObject {
        bucket: 1,
        key: Bytes::copy_from_slice(key.as_bytes()),
        attributes: Some(attributes),
        content: Some(Content {
            place: Some(place),
            ..Default::default()
        }),
        ..Default::default()
    })
}

/// A command that puts a small object, which is stored in the metadata.
#[must_use]
pub fn put_inline(key: &str, bytes: &'static [u8]) -> Command {
    put_content(key, Place::Inline(Bytes::from_static(bytes)))
}
