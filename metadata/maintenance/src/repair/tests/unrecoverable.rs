//! Chunks that cannot be repaired, beside others that can, while slots move.

use super::*;

/// Stores eight chunks. Chunks 1 to 3 lack the shard on disk 2, and chunk 1 loses all others too.
fn store_incomplete(session: u64, fake: &Fake) {
    for name in 1..=8 {
        let missing: &[u32] = if name <= 3 { &[1] } else { &[] };
        fake.put(session, name, missing);
    }
    fake.destroy(1);
}

/// After a restore every slot may have chunks with a shard that no disk has.
#[tokio::test]
async fn a_shard_that_no_disk_has_keeps_no_slot_from_moving() {
    for lost in [true, false] {
        let clock = SimClock::new();
        let fake = Fake::new(wide().raised());
        edit_members(&fake, |cluster| cluster.disks.truncate(4));
        let mut repair = fake.repair(&clock);
        let session = fake.with(State::begin);
        store_incomplete(session, &fake);
        fake.with(|state| state.done(end(session)));
        join(&fake, 6);
        if lost {
            fake.lose(2);
        } else {
            fake.with(|state| state.done(leave(2, false)));
        }
        settle(&mut repair, &clock).await;
        let cluster = fake.with(|state| view(state));
        assert!(cluster.moves.is_empty(), "{:?}", cluster.moves);
        let mut rows = cluster.partitions.iter();
        assert!(rows.all(|row| !row.current.contains(&disk(2))));
        let stays = cluster.disks.iter().any(|one| one.disk == disk(2));
        assert_eq!(stays, !lost, "an emptied disk waits for its operator");
        assert_eq!(fake.whole(2..=8), 7, "all others are repaired");
        assert_eq!(fake.with(|state| chunk(state, 1)).missing.len(), 1);
    }
}

#[tokio::test]
async fn a_chunk_counts_as_unreadable_for_as_long_as_too_few_of_its_shards_are_good() {
    let clock = SimClock::new();
    let fake = growth::stored(8);
    let undamaged = fake.disks.lock().unwrap().clone();
    for name in [1, 5] {
        fake.destroy(name);
        fake.suspect(name);
    }
    let mut repair = fake.repair(&clock);
    let unreadable = async |repair: &mut Repair| -> u64 {
        settle(repair, &clock).await;
        let classes = fake.answer(&clock).protection.into_iter();
        classes
            .filter(|class| class.spare < 0)
            .map(|class| class.chunks)
            .sum()
    };
    assert_eq!(unreadable(&mut repair).await, 2);
    repair.start_over();
    assert_eq!(unreadable(&mut repair).await, 2, "a new leader finds them");
    *fake.disks.lock().unwrap() = undamaged;
    fake.destroy(5);
    assert_eq!(
        unreadable(&mut repair).await,
        1,
        "the shards of one are back"
    );
    fake.put(fake.with(State::begin), 5, &[]);
    assert_eq!(
        unreadable(&mut repair).await,
        0,
        "the other was uploaded again"
    );
    assert_eq!(repair.verified.totals(), VerifiedChunks::default().totals());
}

#[tokio::test]
async fn damaged_shards_and_disks_that_are_away_add_up() {
    // The coding is 2+2, and disks 3 and 4 have the parity.
    let cases: [(&[u8], &[u8], i32); 4] = [
        (&[1, 2], &[3], -1),
        (&[3, 4], &[1], -1),
        (&[], &[1, 2], 0),
        (&[2], &[1], 1),
    ];
    for (damaged, away, spare) in cases {
        let clock = SimClock::new();
        let fake = growth::stored(1);
        for name in damaged {
            fake.disks
                .lock()
                .unwrap()
                .insert(id(*name), BTreeSet::new());
        }
        for name in away {
            fake.down.lock().unwrap().insert(id(*name));
            let silent = DiskHealth::Silent(Duration::from_secs(20));
            fake.health.lock().unwrap().insert(id(*name), silent);
        }
        fake.suspect(1);
        let warnings = || format!("{:?}", fake.answer(&clock).obstacle_reports);
        assert!(warnings().contains("not been verified"));
        settle(&mut fake.repair(&clock), &clock).await;
        assert_eq!(
            fake.answer(&clock).least_spare,
            Some(spare),
            "{damaged:?}, {away:?}"
        );
        assert!(!warnings().contains("not been verified"));
    }
}

fn lost_chunks(answer: &RepairAnswer) -> u64 {
    let lost = answer.protection.iter().filter(|class| class.is_lost);
    lost.map(|class| class.chunks).sum()
}

#[tokio::test]
async fn a_chunk_is_lost_only_if_no_disk_that_is_away_can_help() {
    // The disks with a damaged shard, those that are away, and those that are declared lost. The coding is 2+2.
    let cases: [([&[u8]; 3], u64); 7] = [
        ([&[1, 2, 3], &[], &[]], 1),
        ([&[1, 2, 3], &[4], &[]], 1),
        ([&[1], &[], &[2, 3]], 1),
        ([&[], &[], &[1, 2, 3]], 1),
        ([&[1, 2], &[3], &[]], 0),
        ([&[], &[1], &[2, 3]], 0),
        ([&[], &[1, 2, 3], &[]], 0),
    ];
    for (case @ [damaged, away, declared], lost) in cases {
        let clock = SimClock::new();
        let fake = growth::stored(1);
        for name in damaged {
            let mut disks = fake.disks.lock().unwrap();
            disks.insert(id(*name), BTreeSet::new());
        }
        for name in away {
            fake.down.lock().unwrap().insert(id(*name));
            let silent = DiskHealth::Silent(Duration::from_secs(20));
            fake.health.lock().unwrap().insert(id(*name), silent);
        }
        declared.iter().for_each(|name| fake.lose(*name));
        if !damaged.is_empty() {
            fake.suspect(1);
            assert_eq!(fake.answer(&clock).unverified_chunks, Some(1), "{case:?}");
        }
        settle(&mut fake.repair(&clock), &clock).await;
        let answer = fake.answer(&clock);
        assert!(answer.least_spare < Some(0), "{case:?}");
        assert_eq!(lost_chunks(&answer), lost, "{case:?}");
        let work = answer.repair_bytes + answer.waiting_bytes;
        assert_eq!(work == 0, lost == 1, "{case:?}");
        edit_members(&fake, |cluster| cluster.frozen_since = 1);
        assert_eq!(lost_chunks(&fake.answer(&clock)), 0, "after a restore");
    }
}

#[test]
fn disks_that_have_not_reported_since_a_restart_are_no_outage() {
    let waited = Duration::from_secs(3);
    // The coding is 2+2, and disks 1 to 3 have not reported.
    for (silent, spare) in [(0, 0), (2, 0), (3, -1)] {
        let (clock, fake) = (SimClock::new(), growth::stored(1));
        let all = (1..=3).map(|name| (id(name), DiskHealth::Silent(waited)));
        fake.health.lock().unwrap().extend(all);
        let mut answer = fake.answer(&clock);
        assert_eq!(answer.least_spare, Some(-1));
        let mut health = fake.health.lock().unwrap().clone();
        health.extend((silent + 1..=3).map(|name| (id(name), DiskHealth::Unheard(waited))));
        let facts = RepairFacts {
            cluster: &fake.with(|state| view(state)),
            totals: &fake.with(|state| query::chunk_totals(&*state).unwrap()),
            least_spare_listed: None,
            health: &health,
            losses: &Default::default(),
            recoding: &Default::default(),
            now: waited,
            now_ms: 0,
        };
        facts.withdraw_outage(Default::default(), &mut answer);
        assert_eq!(
            (answer.least_spare, answer.protection[0].spare),
            (Some(spare), spare)
        );
        assert_eq!(
            format!("{:?}", answer.obstacle_reports).contains("not known yet"),
            spare == 0
        );
    }
}
