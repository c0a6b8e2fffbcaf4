//! Reports that missing shards were rebuilt, and that suspect chunks are good.

use cairn_wire::metadata::{
    ChunkPage, ClearSuspect, GetChunkRows, GetMissingShards, MarkSuspect, MissingShard,
    RecordRepairs, RemoveDisk,
};

use super::*;
use crate::testing::moves::{
    begin_move, chunk, commit, cut, disk, leave, partition_of, pay, row, upload, wide,
};

fn settle(state: &State, name: u8) -> RecordRepairs {
    match pay(state, name) {
        Command::RecordRepairs(settle) => settle,
        other => panic!("{other:?}"),
    }
}

fn suspect(state: &mut State, name: u8) {
    let row = chunk(state, name);
    state.done(Command::MarkSuspect(MarkSuspect {
        domain: 1,
        sha256: vec![name; 32].into(),
        incarnation: row.incarnation,
        reason: "scrub".into(),
    }));
    audit::check(state);
}

fn clear(state: &State, name: u8) -> ClearSuspect {
    let seen = chunk(state, name);
    ClearSuspect {
        domain: 1,
        sha256: vec![name; 32].into(),
        epoch: row(state, partition_of(&seen.incarnation)).epoch,
        incarnation: seen.incarnation,
        suspicions: seen.suspicions,
    }
}

fn page(state: &State, asked: Asked) -> ChunkPage {
    let query = Query { query: Some(asked) };
    match query::answer(state, query).unwrap().answer {
        Some(Kind::ChunkPage(page)) => page,
        other => panic!("{other:?}"),
    }
}

fn names(page: &ChunkPage) -> Vec<u8> {
    page.chunks.iter().map(|chunk| chunk.sha256[0]).collect()
}

/// A store with one chunk that misses shard 3.
fn owing() -> (State, u64) {
    let mut state = wide();
    let session = state.begin();
    let extent = upload(&mut state, session, (0, 1), 1, &[3]);
    assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    (state, session)
}

/// A report about an incarnation that is no longer current must be refused.
#[test]
fn repairs_are_recorded_for_the_incarnation_that_was_repaired() {
    let (mut state, session) = owing();
    let waiting = query::waiting(&state).unwrap();
    assert!(waiting.owed > 0, "{waiting:?}");
    let old = settle(&state, 1);
    suspect(&mut state, 1);
    let again = upload(&mut state, session, (0, 1), 1, &[3]);
    assert_eq!(commit(&mut state, session, again).refusal(), Refusal::None);
    let late = state.run(Command::RecordRepairs(old));
    assert_eq!(late.refusal(), Refusal::RowChanged);
    assert_eq!(
        chunk(&state, 1).missing.len(),
        1,
        "the new writing lacks its shard"
    );
    state.done(pay(&state, 1));
    assert!(chunk(&state, 1).missing.is_empty());
    audit::check(&state);
}

#[test]
fn repairs_are_recorded_as_the_row_lists_them() {
    let (mut state, _) = owing();
    let good = settle(&state, 1);
    let wrong = |change: fn(&mut RecordRepairs)| {
        let mut command = good.clone();
        change(&mut command);
        Command::RecordRepairs(command)
    };
    let refusals = [
        (wrong(|c| c.repaired.clear()), Refusal::Malformed),
        (wrong(|c| c.incarnation = Bytes::new()), Refusal::Malformed),
        (wrong(|c| c.repaired[0].shard = 2), Refusal::RowChanged),
        (wrong(|c| c.repaired[0].disk = disk(5)), Refusal::RowChanged),
        (
            wrong(|c| c.repaired.push(c.repaired[0].clone())),
            Refusal::RowChanged,
        ),
        (wrong(|c| c.domain = 2), Refusal::RowChanged),
        (wrong(|c| c.epoch = 2), Refusal::StaleEpoch),
    ];
    for (command, refusal) in refusals {
        assert_eq!(state.run(command.clone()).refusal(), refusal, "{command:?}");
    }
    state.done(begin_move(&state, 0, 3, 5));
    let late = state.run(Command::RecordRepairs(good));
    assert_eq!(
        late.refusal(),
        Refusal::StaleEpoch,
        "it was made on the old disk"
    );
    state.done(delete("1"));
    audit::check(&state);
    let dead = pay(&state, 1);
    assert_eq!(
        state.run(dead).refusal(),
        Refusal::RowChanged,
        "nothing needs it"
    );
}

#[test]
fn an_upload_lists_each_missing_shard_once_and_only_those() {
    let mut state = wide();
    let session = state.begin();
    for missing in [&[3, 3][..], &[4], &[2, 3]] {
        let extent = upload(&mut state, session, (0, 1), 1, missing);
        let refused = commit(&mut state, session, extent);
        assert_eq!(refused.refusal(), Refusal::Malformed, "{missing:?}");
    }
    let mut wider = upload(&mut state, session, (0, 1), 1, &[]);
    wider.coding.as_mut().unwrap().data = 3;
    assert_eq!(
        commit(&mut state, session, wider).refusal(),
        Refusal::Malformed
    );
}

#[test]
fn suspicion_is_lifted_as_it_was_seen() {
    let (mut state, _) = owing();
    assert_eq!(
        state.run(Command::ClearSuspect(clear(&state, 1))).refusal(),
        Refusal::RowChanged,
        "it is not suspect"
    );
    suspect(&mut state, 1);
    let owing = clear(&state, 1);
    assert_eq!(
        state.run(Command::ClearSuspect(owing)).refusal(),
        Refusal::ShardsMissing
    );
    state.done(pay(&state, 1));
    let seen = clear(&state, 1);
    suspect(&mut state, 1);
    let late = state.run(Command::ClearSuspect(seen));
    assert_eq!(
        late.refusal(),
        Refusal::RowChanged,
        "it was marked once more"
    );
    let stale = ClearSuspect {
        epoch: 2,
        ..clear(&state, 1)
    };
    assert_eq!(
        state.run(Command::ClearSuspect(stale)).refusal(),
        Refusal::StaleEpoch
    );
    state.done(Command::ClearSuspect(clear(&state, 1)));
    assert!(!chunk(&state, 1).suspect);
    audit::check(&state);
}

#[test]
fn the_most_endangered_are_told_first_and_pages_follow_each_other() {
    let mut state = wide();
    let session = state.begin();
    for (name, missing) in [
        (1, vec![]),
        (2, vec![1]),
        (3, vec![]),
        (4, vec![2]),
        (5, vec![]),
    ] {
        let extent = upload(&mut state, session, (0, name), 1, &missing);
        assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    }
    suspect(&mut state, 4);
    suspect(&mut state, 5);
    let owed = |limit, after| {
        page(
            &state,
            Asked::GetMissingShards(GetMissingShards { limit, after }),
        )
    };
    assert_eq!(names(&owed(10, Bytes::new())), [4, 2, 5]);
    let first = owed(2, Bytes::new());
    assert_eq!(names(&first), [4, 2]);
    let second = owed(2, first.next);
    assert_eq!((names(&second), second.next.is_empty()), (vec![5], true));
    let strange = Asked::GetMissingShards(GetMissingShards {
        limit: 1,
        after: Bytes::from_static(b"x"),
    });
    assert!(
        query::answer(
            &state,
            Query {
                query: Some(strange)
            }
        )
        .is_err()
    );
}

#[test]
fn chunk_rows_are_told_by_partition_page_by_page() {
    let mut state = wide();
    let session = state.begin();
    for name in 1..=12 {
        let partition = u32::from(name) % 3;
        let extent = upload(&mut state, session, (partition, name), 1, &[]);
        assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    }
    state.done(delete("3"));
    let rows = |partitions: &[u32], limit, after| {
        let partitions = partitions.to_vec();
        let asked = GetChunkRows {
            limit,
            after,
            partitions,
            ..Default::default()
        };
        page(&state, Asked::GetChunkRows(asked))
    };
    assert_eq!(names(&rows(&[], 100, Bytes::new())).len(), 12);
    assert_eq!(
        names(&rows(&[0, 3], 100, Bytes::new())),
        [3, 6, 9, 12],
        "a condemned one may still be read"
    );
    let (mut after, mut found) = (Bytes::new(), vec![]);
    loop {
        let page = rows(&[1, 2], 3, after);
        found.extend(names(&page));
        if page.next.is_empty() {
            break;
        }
        after = page.next;
    }
    assert_eq!(found, [1, 2, 4, 5, 7, 8, 10, 11]);
}

#[test]
fn an_adopted_incarnation_keeps_its_missing_shards() {
    let (mut state, session) = owing();
    let whole = upload(&mut state, session, (0, 1), 1, &[]);
    assert_eq!(commit(&mut state, session, whole).refusal(), Refusal::None);
    let owed = MissingShard {
        shard: 3,
        disk: disk(4),
        found: Bytes::new(),
    };
    assert_eq!(chunk(&state, 1).missing, [owed]);
}

/// Uploads chunk 1 again, and returns whether the new incarnation becomes current.
fn is_taken(state: &mut State, session: u64) -> bool {
    let epoch = row(state, 0).epoch;
    let extent = upload(state, session, (0, 1), epoch, &[]);
    let written = extent.incarnation.clone();
    assert_eq!(commit(state, session, extent).refusal(), Refusal::None);
    chunk(state, 1).incarnation == written
}

/// The row of a chunk does not say that its disks are lost, so the state machine has to look at the
/// cluster row.
#[test]
fn an_upload_replaces_what_went_with_too_many_lost_disks() {
    for (level, replaces) in [(2, false), (3, true)] {
        let mut state = wide();
        state.done(raise(level));
        let session = state.begin();
        assert!(is_taken(&mut state, session));
        state.done(leave(1, true));
        assert!(!is_taken(&mut state, session), "three of four will do");
        state.done(leave(2, true));
        assert_eq!(is_taken(&mut state, session), replaces, "level {level}");
    }
}

#[test]
fn a_shard_written_after_the_move_survives_the_loss_of_the_old_disk() {
    let mut state = wide().raised();
    let before = state.begin();
    assert!(is_taken(&mut state, before));
    for (slot, name, to) in [(0, 1, 5), (1, 2, 6)] {
        state.done(leave(name, true));
        state.done(begin_move(&state, 0, slot, to));
    }
    let since = state.begin();
    assert!(is_taken(&mut state, since));
    assert!(!is_taken(&mut state, since), "that one is good");
    state.done(leave(5, true));
    state.done(leave(6, true));
    assert!(
        is_taken(&mut state, since),
        "it went with where they move to"
    );
}

/// A shard that no disk has may be missing forever. It must not keep its slot from moving, nor a
/// disk from being removed.
#[test]
fn a_lost_shard_does_not_block_disk_removal() {
    let mut state = wide().raised();
    let session = state.begin();
    let extent = upload(&mut state, session, (0, 1), 1, &[0]);
    assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    state.done(end(session));
    state.done(leave(1, false));
    for partition in 0..4 {
        state.done(begin_move(&state, partition, 0, 5));
        state.done(cut(&state, partition, 0));
    }
    state.done(Command::RemoveDisk(RemoveDisk { disk: disk(1) }));
    audit::check(&state);
    assert_eq!(chunk(&state, 1).missing.len(), 1, "it is owed all the same");
    state.done(pay(&state, 1));
    assert!(chunk(&state, 1).missing.is_empty());
}

#[test]
fn a_shard_on_another_disk_keeps_both_disks_until_it_is_lost() {
    let mut state = wide().raised();
    let session = state.begin();
    let extent = upload(&mut state, session, (0, 1), 1, &[]);
    for partition in 0..4 {
        state.done(begin_move(&state, partition, 0, 5));
    }
    assert_eq!(commit(&mut state, session, extent).refusal(), Refusal::None);
    assert_eq!(chunk(&state, 1).missing[0].found, disk(1));
    state.done(end(session));
    for partition in 1..4 {
        state.done(cut(&state, partition, 0));
    }
    assert_eq!(
        state.run(cut(&state, 0, 0)).refusal(),
        Refusal::ShardsMissing
    );
    state.done(leave(1, true));
    state.done(cut(&state, 0, 0));
    state.done(Command::RemoveDisk(RemoveDisk { disk: disk(1) }));
    assert_eq!(chunk(&state, 1).missing.len(), 1);
    audit::check(&state);
}
