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
        let warnings = || fake.answer(&clock).obstacles.concat();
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
