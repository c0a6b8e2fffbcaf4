use cairn_dirs::first_placement::{default_coding, init};
use cairn_dirs::identity::{Directories, Identity};
use cairn_metadata::planner::placement::DiskWeights;
use cairn_model::NodeId;
use cairn_state::keyspace::change::{ChangeKey, ReaderKey};
use cairn_state::keyspace::condemned::CondemnedKey;
use cairn_state::keyspace::lease::LeaseKey;
use cairn_state::keyspace::node::NodeKey;
use cairn_state::keyspace::object::ObjectKey;
use cairn_state::keyspace::session::SessionKey;
use cairn_state_testing::{self as testing, State, garbage, moves};
use cairn_wire::metadata::{ChangeEvent, ExpireLeases, Node, PutLeases, ReleaseRestore, SubmitJob};
use cairn_world::sim::SimEntropy;

use super::*;

const NOW: WallMillis = 90 * 86_400_000;

/// A store on three disks with objects, garbage, a lease, an open session, a second class, a node and a lost disk.
fn original() -> State {
    let mut state = State::with_bucket().raised();
    let session = state.begin();
    for (key, chunks) in [("one", &[1, 2][..]), ("two", &[2, 3]), ("gone", &[4])] {
        let command = state.put(session, key, chunks);
        state.done_in(session, command);
    }
    state.done_in(session, testing::delete("gone"));
    state.done_in(session, testing::put_inline("small", b"text"));
    let leases = PutLeases {
        domain: 1,
        chunks: vec![state.extent(session, 5)],
        ..PutLeases::default()
    };
    state.done_in(session, Command::PutLeases(leases));
    for (name, kind) in [("backup-1", "backup"), ("copy-1", "copy")] {
        let job = SubmitJob {
            name: name.to_owned(),
            kind: kind.to_owned(),
            ..SubmitJob::default()
        };
        state.done_in(session, Command::SubmitJob(job));
    }
    state.done(moves::leave(3, true));
    let mut cluster = state.row(&ClusterKey).unwrap();
    cluster.classes.push(StorageClass {
        name: "FAST".to_owned(),
        coding: Some(Coding::new(1, 2).unwrap().into()),
        domain: "node".to_owned(),
    });
    set(&mut state, &ClusterKey, &cluster);
    set(&mut state, &NodeKey(1), &Node::default());
    for name in ["backups/holds/backup-1", "backups/targets/nas"] {
        set(&mut state, &ReaderKey(name.to_owned()), &Default::default());
    }
    state
}

fn set<K: KeyKind>(state: &mut State, key: &K, row: &K::Row) {
    state.rows.insert(key.encode(), K::encode_row(row));
}

/// Restores `from` on new disks. The chunk whose hash begins with `gap` is not in the backup.
fn restore(from: &State, disks: u8, gap: Option<u8>, seed: u64) -> (State, AuditReport) {
    let (store, entropy, mut batch) = (MemoryStore::new(), SimEntropy::new(seed), Batch::default());
    let mut rows = from.rows.iter();
    let (key, value) = rows.next().unwrap();
    let former = former_cluster(key, value).unwrap();
    let identity = Identity {
        cluster: former.cluster.as_ref().try_into().unwrap(),
        node: NodeId(7),
    };
    let directories = Directories::new(identity, vec!["/new".into(); disks.into()]);
    let ids: Vec<DiskId> = (0..disks).map(|disk| DiskId([100 + disk; 16])).collect();
    let coding = default_coding(ids.len()).unwrap();
    let init = init(&directories, &ids, &DiskWeights::new([]), coding).unwrap();
    let mut translation = Translation::new(former, init, NOW, &entropy, &mut batch).unwrap();
    for (key, value) in rows {
        translation.row(key, value.clone(), &mut batch).unwrap();
    }
    for (key, row) in from.rows_of::<ChunkKey>() {
        if row.refs > 0 {
            let chunk = translation.place(key.0, row);
            assert_eq!(chunk.disks.len(), chunk.coding.shards());
            let form = (gap != Some(chunk.id.sha256.0[0])).then(|| WrittenForm {
                table_digest: [9; 16],
                frame_ends: Vec::new(),
            });
            translation.chunk(chunk, form, &mut batch);
        }
    }
    store.commit(&batch).unwrap();
    let report = translation.finish(&store, &entropy).unwrap();
    let mut state = State::default();
    state.now_ms = NOW;
    for row in store.view().scan(Bound::Unbounded, Bound::Unbounded) {
        let (key, value) = row.unwrap();
        state.rows.insert(key.to_vec(), value);
    }
    (state, report)
}

#[test]
fn every_kind_of_row_has_a_fate() {
    // This file has an example of each kind of key.
    let examples = include_str!("../../../../../../metadata/keyspace/src/tests/stored_keys.tsv");
    let keys = examples
        .lines()
        .map(|line| line.split_once('\t').unwrap().1);
    let prefixes = keys.map(|key| u8::from_str_radix(&key[..2], 16).unwrap());
    let kinds: BTreeSet<u8> = prefixes.chain([0]).collect();
    let decided: BTreeSet<u8> = (0..=u8::MAX).filter(|kind| fate(*kind).is_some()).collect();
    assert_eq!(decided, kinds);
}

#[test]
fn the_contents_stay_and_nothing_names_a_former_disk() {
    let before = original();
    assert!(!before.rows_of::<CondemnedKey>().is_empty());
    for disks in [1, 2, 7] {
        let (after, report) = restore(&before, disks, None, 1);
        assert!(report.is_clean(), "{report:?}");
        assert_eq!(after.rows_of::<ObjectKey>(), before.rows_of::<ObjectKey>());
        assert_eq!(after.rows_of::<LeaseKey>(), before.rows_of::<LeaseKey>());
        assert_eq!(after.rows_of::<ChunkKey>().len(), 4);
        assert!(
            after.rows_of::<NodeKey>().is_empty() && after.rows_of::<CondemnedKey>().is_empty()
        );
        let jobs = after.rows_of::<JobKey>().into_iter().map(|(key, _)| key.0);
        assert!(jobs.eq(["copy-1"]));
        let documents = after
            .rows_of::<ReaderKey>()
            .into_iter()
            .map(|(key, _)| key.0);
        assert!(documents.eq(["backups/targets/nas"]));
        let cluster = after.row(&ClusterKey).unwrap();
        assert!(cluster.is_unreleased && !cluster.is_frozen() && cluster.leaving.is_empty());
        assert_eq!(cluster.disks.len(), usize::from(disks));
        let coding = default_coding(disks.into()).unwrap();
        assert_eq!(cluster.classes[1].name, "FAST");
        assert_eq!(cluster.classes[1].coding, Some(coding.into()));
        let partitions = after.rows_of::<PartitionKey>();
        assert_eq!(partitions.len(), 1 << cluster.partition_bits);
        let mut named = partitions.iter().flat_map(|(_, row)| row.disks());
        assert!(named.all(|disk| cluster.has_disk(disk) && disk[0] >= 100));
    }
}

#[test]
fn the_past_is_incomplete_from_the_backup_until_the_restore() {
    let mut before = original();
    let mut counters = before.row(&CountersKey).unwrap();
    counters.time_ms = 1_000;
    set(&mut before, &CountersKey, &counters);
    let (after, _) = restore(&before, 1, None, 1);
    let gaps = after.row(&STORE_GAPS).unwrap().gaps;
    let periods = gaps.iter().map(|gap| (gap.from_ms, gap.until_ms));
    assert!(
        periods.eq([(1_001, NOW + 1), (NOW + 1, u64::MAX)]),
        "{gaps:?}"
    );
}

#[test]
fn each_restore_begins_a_history_of_its_own() {
    let before = original();
    let [mut one, mut other] = [1, 2].map(|seed| restore(&before, 3, None, seed).0);
    let site = |state: &State| state.row(&ClusterKey).unwrap().site;
    assert!(site(&one) != site(&before) && site(&one) != site(&other));
    assert_eq!(one.row(&ClusterKey).unwrap().generation, 2);
    let (_, last) = one.rows_of::<ChangeKey>().pop().unwrap();
    assert_eq!(
        (last.event(), last.time_ms),
        (ChangeEvent::GenerationBegun, NOW)
    );
    assert!(one.rows_of::<SessionKey>().iter().all(|(_, row)| row.ended));
    let session = one.begin();
    assert_ne!(session, other.begin());
    for (_, row) in one.rows_of::<ChunkKey>() {
        let incarnation = Incarnation::from_bytes(&row.incarnation).unwrap();
        assert!(incarnation.generation == 2 && incarnation.session.0 < session);
    }
    assert!(!one.row(&CountersKey).unwrap().clock_suspended);
}

#[test]
fn garbage_is_collected_but_leases_expire_only_after_the_release() {
    let (mut state, _) = restore(&original(), 3, None, 1);
    let session = state.begin();
    state.done_in(session, testing::delete("one"));
    state.done(testing::end(session));
    garbage::settle(&mut state);
    assert_eq!(state.rows_of::<ChunkKey>().len(), 3);
    let expire = || Command::ExpireLeases(ExpireLeases {});
    assert_eq!(state.run(expire()).refusal(), Refusal::ClockSuspended);
    assert!(state.work().leases.unwrap().clock_suspended);
    assert_eq!(cairn_state::query::changes_to_trim(&state).unwrap(), None);
    for changed in [1, 0] {
        let release = Command::ReleaseRestore(ReleaseRestore::default());
        assert_eq!(state.done(release).number, changed);
    }
    assert!(
        cairn_state::query::changes_to_trim(&state)
            .unwrap()
            .is_some()
    );
    assert_eq!(state.done(expire()).number, 1);
    assert!(audit(&state).unwrap().is_clean());
}

#[test]
fn a_chunk_that_the_backup_lacks_is_lost_until_it_is_uploaded() {
    let (mut state, report) = restore(&original(), 3, Some(2), 1);
    assert!(report.is_clean(), "{report:?}");
    let lost = moves::chunk(&state, 2);
    assert!(lost.suspect && lost.refs == 2);
    assert_eq!(
        lost.missing.len(),
        lost.coding.unwrap().read().unwrap().shards()
    );
    assert!(!moves::chunk(&state, 1).suspect);
    let session = state.begin();
    let mut extent = state.extent(session, 2);
    let incarnation = Incarnation {
        generation: 2,
        ..Incarnation::from_bytes(&extent.incarnation).unwrap()
    };
    extent.incarnation = Bytes::copy_from_slice(&incarnation.to_bytes());
    extent.epoch = state.row(&CountersKey).unwrap().table_epoch;
    let upload = PutLeases {
        domain: 1,
        chunks: vec![extent],
        ..PutLeases::default()
    };
    state.done_in(session, Command::PutLeases(upload));
    let healed = moves::chunk(&state, 2);
    assert!(!healed.suspect && healed.missing.is_empty() && healed.refs == 3);
    assert!(audit(&state).unwrap().is_clean());
}

#[test]
fn wrong_counts_in_the_backup_leave_deletion_frozen() {
    let mut before = original();
    let (key, mut row) = before.rows_of::<ChunkKey>().remove(0);
    row.refs += 1;
    set(&mut before, &key, &row);
    let (after, report) = restore(&before, 1, None, 1);
    assert!(!report.is_clean() && after.row(&ClusterKey).unwrap().is_frozen());
}

#[test]
fn the_rows_of_a_newer_build_are_refused() {
    let mut cluster = original().row(&ClusterKey).unwrap();
    cluster.level = FEATURE_LEVEL + 1;
    let refused = former_cluster(&ClusterKey.encode(), &ClusterKey::encode_row(&cluster));
    assert!(refused.unwrap_err().to_string().contains("or a later one"));
}
