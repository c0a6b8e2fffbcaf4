//! Pools and changes of codings. The rows are audited after every command.

mod classes;

use cairn_model::Coding;
use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_OF_ISOLATION};
use cairn_wire::metadata::{
    Chunk, ClosePool, CreateUpload, DropPool, GetChunkRows, MissingShard, PoolRule, PutAnnotation,
    PutLeases, PutPart, RecodeChunks, RecodedChunk, SetCoding,
};
use cairn_wire::pools::{PoolCoding, STANDARD};

use super::*;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::condemned::CondemnedKey;
use crate::testing::moves::{begin_move, chunk, disk, leave, view};

/// Three nodes with three disks each, coded 2+1 at first, and a session.
struct Store {
    state: State,
    session: u64,
}

/// Every row has the first disks, whose nodes take turns.
fn set_coding(class: &str, coding: &str) -> SetCoding {
    let coding = Coding::parse(coding).unwrap();
    let shards = u8::try_from(coding.shards()).unwrap();
    let row: Vec<u8> = (0..shards).flat_map(|at| [0, at]).collect();
    SetCoding {
        storage_class: class.into(),
        coding: Some(coding.into()),
        rule: Some(PoolRule {
            domain: "node".into(),
            shards_per_domain: shards.div_ceil(3).into(),
            ..PoolRule::default()
        }),
        slots: row.repeat(4).into(),
        disks: (1..=9).map(disk).collect(),
        origin: None,
    }
}

const CLOSE: Command = Command::ClosePool(ClosePool { pool: 0 });
const DROP: Command = Command::DropPool(DropPool { pool: 0 });

impl Store {
    fn new() -> Self {
        Self::at(FEATURE_LEVEL)
    }

    fn at(level: u32) -> Self {
        let Command::InitCluster(mut cluster) = init() else {
            unreachable!()
        };
        let member = |name: u8| Disk {
            disk: disk(name),
            node: u64::from(name % 3 + 1),
            zone: String::new(),
        };
        cluster.disks = (1..=9).map(member).collect();
        cluster.classes[0].domain = "node".into();
        let mut state = State {
            now_ms: 1_000_000,
            ..State::default()
        };
        state.done(Command::InitCluster(cluster));
        state.done(Command::PutUser(PutUser {
            user: Some(user("alice", "alice-key")),
            ..PutUser::default()
        }));
        state.done(create_bucket("photos", "alice"));
        let mut state = state.raised_to(level);
        let session = state.begin();
        Self { state, session }
    }

    fn refusal(&mut self, command: Command) -> Refusal {
        let reply = self.state.run_in(self.session, command);
        audit::check(&self.state);
        reply.refusal()
    }

    fn done(&mut self, command: Command) -> Reply {
        let reply = self.state.done_in(self.session, command);
        audit::check(&self.state);
        reply
    }

    fn next_session(&mut self) {
        self.state.done(end(self.session));
        self.session = self.state.begin();
    }

    fn coding_of(&self, class: &str) -> PoolCoding {
        view(&self.state).pool_set().of_class(class).unwrap()
    }

    fn set(&mut self, class: &str, coding: &str) -> PoolCoding {
        self.done(Command::SetCoding(set_coding(class, coding)));
        self.coding_of(class)
    }

    fn extent(&mut self, name: u8, to: PoolCoding) -> ExtentWrite {
        let extent = self.state.extent(self.session, name);
        let stamp = Incarnation::from_bytes(&extent.incarnation)
            .unwrap()
            .in_pool(to.pool);
        ExtentWrite {
            incarnation: stamp.to_bytes().to_vec().into(),
            coding: Some(to.coding.into()),
            epoch: view(&self.state)
                .partition(stamp.partition_number(2))
                .map_or(1, |row| row.epoch),
            ..extent
        }
    }

    fn place(&mut self, extent: ExtentWrite) -> Place {
        Place::Extents(Extents {
            manifest: self.state.stamp(self.session),
            extents: vec![extent],
        })
    }

    fn content(&mut self, name: u8, to: PoolCoding) -> Option<Content> {
        let extent = self.extent(name, to);
        Some(Content {
            place: Some(self.place(extent)),
            ..Content::default()
        })
    }

    /// An upload of chunk 1 without its first shards.
    fn upload(&mut self, key: &str, to: PoolCoding, lacking: u8) -> Command {
        let mut extent = self.extent(1, to);
        let missing = |shard: u8| MissingShard {
            shard: shard.into(),
            disk: disk(shard + 1),
            ..MissingShard::default()
        };
        extent.missing = (0..lacking).map(missing).collect();
        put_content(key, self.place(extent))
    }

    fn put(&mut self, key: &str, to: PoolCoding) -> Reply {
        let upload = self.upload(key, to, 0);
        self.done(upload)
    }

    /// The pool and coding of chunk 1.
    fn stored(&self) -> PoolCoding {
        let row = chunk(&self.state, 1);
        PoolCoding::of(&row.incarnation, row.coding).unwrap()
    }

    /// Writes the chunks again that are due, as the job does.
    fn recoded(&mut self) -> Command {
        let asked = GetChunkRows {
            limit: 100,
            ..GetChunkRows::default()
        };
        let Kind::ChunkPage(page) = self.state.answer(Asked::GetChunkRows(asked)) else {
            unreachable!()
        };
        let pools = view(&self.state).pool_set().into_owned();
        let write = |row: &Chunk| {
            let to = pools.of_class(pools.due_class(row)?)?;
            Some(RecodedChunk {
                domain: row.domain,
                chunk: Some(self.extent(row.sha256[0], to)),
                from: row.incarnation.clone(),
            })
        };
        let chunks = page
            .chunks
            .iter()
            .filter(|row| row.live)
            .filter_map(write)
            .collect();
        Command::RecodeChunks(RecodeChunks { chunks })
    }

    fn recode(&mut self) -> u64 {
        let command = self.recoded();
        self.done(command).number
    }
}

#[test]
fn a_pool_outlives_its_chunks_its_sessions_and_its_shards() {
    let mut store = Store::new();
    let old = store.coding_of(STANDARD);
    assert_eq!(store.refusal(CLOSE), Refusal::RowChanged);
    let new = store.set(STANDARD, "5+4");
    assert_eq!(
        store.refusal(CLOSE),
        Refusal::TooSoon,
        "an upload may be under way"
    );
    store.put("a", old);
    store.next_session();
    assert_eq!(store.refusal(CLOSE), Refusal::InUse);
    assert_eq!(store.recode(), 1);
    assert_eq!(store.refusal(DROP), Refusal::TooSoon, "it is not closed");
    store.done(CLOSE);
    store.next_session();
    assert_eq!(
        store.refusal(DROP),
        Refusal::TooSoon,
        "its shards are not deleted"
    );
    settle(&mut store.state);
    store.done(DROP);
    assert!(view(&store.state).table(old.pool).is_empty());
    assert_eq!(view(&store.state).pools.len(), 1);
    assert_eq!(store.stored(), new);
}

#[test]
fn a_closed_pool_takes_no_chunk_and_is_not_used_again() {
    let mut store = Store::new();
    let old = store.coding_of(STANDARD);
    store.set(STANDARD, "5+4");
    for step in [CLOSE, DROP] {
        store.next_session();
        store.done(step);
        assert_ne!(store.set(STANDARD, "2+1").pool, old.pool);
        let late = store.upload("a", old, 0);
        assert_eq!(store.refusal(late), Refusal::RetryUpload);
    }
}

#[test]
fn a_change_back_takes_up_the_old_pool_and_discards_what_is_on_its_way() {
    let mut store = Store::new();
    let old = store.coding_of(STANDARD);
    store.put("a", old);
    store.set(STANDARD, "5+4");
    let late = store.recoded();
    assert_eq!(store.set(STANDARD, "2+1"), old);
    assert_eq!(store.done(late.clone()).number, 0);
    assert_eq!(store.state.rows_of::<CondemnedKey>().len(), 1);
    store.set(STANDARD, "5+4");
    assert_eq!(
        store.done(late).number,
        0,
        "a condemned incarnation stays condemned"
    );
    assert_eq!(store.stored(), old);
}

#[test]
fn a_recoding_counts_once_and_revives_nothing() {
    let mut store = Store::new();
    store.put("a", store.coding_of(STANDARD));
    let wide = store.set(STANDARD, "5+4");
    let first = store.recoded();
    let rival = store.recoded();
    let numbers = [first.clone(), first, rival].map(|command| store.done(command).number);
    assert_eq!(numbers, [1, 0, 0]);
    assert_eq!(store.stored(), wide);
    store.set(STANDARD, "3+3");
    let late = store.recoded();
    store.done(delete("a"));
    store.done(late);
    store.state.done(end(store.session));
    settle(&mut store.state);
    assert!(store.state.rows_of::<ChunkKey>().is_empty());
}

#[test]
fn a_table_must_keep_its_rule_and_survive_a_node() {
    let mut store = Store::new();
    let mut crowded = set_coding(STANDARD, "5+4");
    crowded.rule.as_mut().unwrap().shards_per_domain = 2;
    for command in [crowded, set_coding(STANDARD, "7+2")] {
        assert_eq!(
            store.refusal(Command::SetCoding(command)),
            Refusal::Malformed
        );
    }
    assert!(view(&store.state).pools.is_empty());
}

#[test]
fn a_shared_chunk_follows_the_class_that_is_strongest_now() {
    for order in [[STANDARD, "SAFE"], ["SAFE", STANDARD]] {
        let mut store = Store::new();
        let safe = store.set("SAFE", "3+3");
        for class in order {
            store.put(class, store.coding_of(class));
        }
        assert_eq!(store.stored(), safe);
        assert_eq!(store.recode(), 0);
        for (class, coding, strongest) in [
            (STANDARD, "5+4", STANDARD),
            (STANDARD, "4+2", "SAFE"),
            ("SAFE", "2+1", STANDARD),
        ] {
            store.set(class, coding);
            assert_eq!(store.recode(), 1);
            assert_eq!(store.stored(), store.coding_of(strongest));
        }
    }
}

#[test]
fn deduplication_adopts_no_coding_that_is_given_up() {
    let mut store = Store::new();
    let strong = store.set(STANDARD, "5+4");
    store.put("a", strong);
    let weak = store.set(STANDARD, "4+2");
    assert_eq!(store.done(leases::claim(&[1])).not_leased, [0]);
    store.put("b", weak);
    assert_eq!(store.stored(), weak);
    store.put("late", strong);
    assert_eq!(store.stored(), weak);
    assert_eq!(chunk(&store.state, 1).refs, 3);
}

#[test]
fn an_upload_replaces_a_chunk_that_would_not_survive_a_node() {
    let mut store = Store::at(LEVEL_OF_ISOLATION - 1);
    let wide = store.set(STANDARD, "5+4");
    let too_few = store.upload("a", wide, 4);
    assert_eq!(store.refusal(too_few), Refusal::Malformed);
    for (key, lacking, left) in [("a", 3, 3), ("b", 1, 1), ("c", 3, 1), ("d", 0, 1)] {
        let upload = store.upload(key, wide, lacking);
        store.done(upload);
        assert_eq!(chunk(&store.state, 1).missing.len(), left, "{key}");
    }
}

#[test]
fn an_upload_replaces_a_chunk_that_lacks_shards() {
    let mut store = Store::new();
    let wide = store.set(STANDARD, "5+4");
    // With one machine away, the shards that an earlier upload has left out may be those that are needed now.
    for (key, lacking, is_taken) in [
        ("a", 3, true),
        ("b", 3, true),
        ("c", 0, true),
        ("d", 3, false),
    ] {
        let before = store.state.rows_of::<ChunkKey>().pop();
        let upload = store.upload(key, wide, lacking);
        store.done(upload);
        let now = chunk(&store.state, 1).incarnation;
        assert_eq!(
            before.is_none_or(|(_, row)| row.incarnation != now),
            is_taken,
            "{key}"
        );
    }
}

#[test]
fn a_claim_is_refused_while_an_upload_would_have_the_shards_of_a_lost_machine() {
    let mut store = Store::new();
    let wide = store.set(STANDARD, "3+3");
    store.put("a", wide);
    let stamp = Incarnation::from_bytes(&chunk(&store.state, 1).incarnation).unwrap();
    for name in [1, 4] {
        store.done(leave(name, true));
    }
    let is_claimed = |store: &mut Store| store.done(leases::claim(&[1])).not_leased.is_empty();
    assert!(is_claimed(&mut store), "an upload would lack them too");
    for (slot, to) in [(0, 7), (3, 8)] {
        let command = begin_move(&store.state, stamp.partition_number(2), slot, to);
        store.state.done(command);
    }
    store.next_session();
    assert!(!is_claimed(&mut store));
    store.put("b", wide);
    assert_ne!(chunk(&store.state, 1).incarnation, stamp.to_bytes()[..]);
}

#[test]
fn leases_open_uploads_and_annotations_are_recoded() {
    let mut store = Store::new();
    let old = store.coding_of(STANDARD);
    let version = store.put("a", old).version;
    let content = store.content(2, old);
    store.done(Command::PutAnnotation(PutAnnotation {
        bucket: 1,
        key: "a".into(),
        version,
        name: "note".into(),
        content,
        ..PutAnnotation::default()
    }));
    let upload = store.state.stamp(store.session);
    store.done(Command::CreateUpload(CreateUpload {
        bucket: 1,
        key: "big".into(),
        upload: upload.clone(),
        owner: "alice".into(),
        ..CreateUpload::default()
    }));
    let content = store.content(3, old);
    store.done(Command::PutPart(PutPart {
        bucket: 1,
        key: "big".into(),
        upload,
        number: 1,
        content,
        ..PutPart::default()
    }));
    let chunks = vec![store.extent(4, old)];
    store.done(Command::PutLeases(PutLeases {
        domain: 1,
        chunks,
        ..PutLeases::default()
    }));
    store.set(STANDARD, "5+4");
    // A client that has just sent a chunk need not send it again.
    assert!(store.done(leases::claim(&[4])).not_leased.is_empty());
    assert_eq!(store.recode(), 4);
    for step in [CLOSE, DROP] {
        store.next_session();
        settle(&mut store.state);
        store.done(step);
    }
    store.done(delete("a"));
    store.state.done(end(store.session));
    assert_eq!(leases::pass(&mut store.state, limits::LEASE_MS + 1), 1);
    settle(&mut store.state);
    assert_eq!(
        store.state.rows_of::<ChunkKey>().len(),
        1,
        "only the part is left"
    );
}
