//! Moves with the index by incarnation, their rate and their state, and disks that are emptied without an operator.

use cairn_model::format_version::LEVEL_OF_RECEIPTS;
use cairn_wire::metadata::{DiskRoom, IndexChunks, Remedy, WeighDisks};

use super::*;

/// A store of the newest level on disks 1 to 4, with the chunks 1 to `chunks` and no open session.
pub(super) fn stored(chunks: u8) -> Arc<Fake> {
    stored_at(wide().raised(), chunks)
}

pub(super) fn stored_at(state: State, chunks: u8) -> Arc<Fake> {
    let fake = Fake::new(state);
    edit_members(&fake, |cluster| cluster.disks.truncate(4));
    let session = fake.with(State::begin);
    for name in 1..=chunks {
        fake.put(session, name, &[]);
    }
    fake.with(|state| state.done(end(session)));
    fake
}

pub(super) fn raise_level(fake: &Fake) {
    fake.with(|state| *state = std::mem::take(state).raised());
}

/// Gives all disks the same size.
pub(super) fn weigh(fake: &Fake) {
    let room = |name| DiskRoom {
        disk: disk(name),
        usable: limits::GIB,
    };
    let rooms = (1..=6).map(room).collect();
    fake.with(|state| state.done(Command::WeighDisks(WeighDisks { rooms })));
}

fn orders(fake: &Fake) -> usize {
    fake.orders.lock().unwrap().len()
}

/// Sets a rate at which every step rebuilds one shard.
fn slow_down(fake: &Fake) {
    let settings = cairn_wire::metadata::RepairSettings {
        rate: 1,
        ..Default::default()
    };
    edit_members(fake, |cluster| cluster.repair = Some(settings));
}

fn speed_up(fake: &Fake) {
    edit_members(fake, |cluster| cluster.repair = None);
}

/// Runs steps until there have been `count` orders in all.
async fn run_until(repair: &mut Repair, fake: &Fake, clock: &SimClock, count: usize) {
    for _ in 0..1_000 {
        if orders(fake) >= count {
            return;
        }
        clock.advance(Duration::from_secs(1_000_000));
        repair.advance().await.unwrap();
    }
    panic!("only {} orders", orders(fake));
}

/// Silences a disk for a day, or lets it work again.
fn set_away(fake: &Fake, name: u8, is_away: bool) {
    let mut down = fake.down.lock().unwrap();
    let health = if is_away {
        down.insert(id(name));
        DiskHealth::Silent(Duration::from_secs(86_400))
    } else {
        down.remove(&id(name));
        DiskHealth::Ready { free: None }
    };
    fake.health.lock().unwrap().insert(id(name), health);
}

#[tokio::test]
async fn each_shard_is_ordered_once_although_the_leader_changes_and_sessions_are_open() {
    let clock = SimClock::new();
    let fake = stored(24);
    let session = fake.with(State::begin);
    let mut repair = fake.repair(&clock);
    slow_down(&fake);
    join(&fake, 6);
    fake.lose(2);
    run_until(&mut repair, &fake, &clock, 10).await;
    repair.start_over();
    speed_up(&fake);
    settle(&mut repair, &clock).await;
    let newer = fake.with(State::begin);
    fake.put(newer, 25, &[]);
    fake.put(session, 26, &[]);
    fake.with(|state| state.done(end(session)));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=26), 26);
    assert_eq!(orders(&fake), 25, "all but the chunk of the newer session");
}

#[tokio::test]
async fn the_state_warns_until_the_last_shard_is_rebuilt_and_its_bytes_only_fall() {
    let clock = SimClock::new();
    let fake = stored(24);
    let mut repair = fake.repair(&clock);
    assert_eq!(fake.answer(&clock).least_spare, None);
    slow_down(&fake);
    fake.lose(2);
    let stuck = fake.answer(&clock);
    assert_eq!(stuck.away[0].remedy(), Remedy::TooFewDomains);
    assert_eq!((stuck.repair_bytes, stuck.degraded_chunks), (0, 24));
    join(&fake, 6);
    let shard = stuck.waiting_bytes / 24;
    for rebuilt in 0..24 {
        run_until(&mut repair, &fake, &clock, rebuilt).await;
        let state = fake.answer(&clock);
        assert_eq!(state.least_spare, Some(1), "after {rebuilt} shards");
        let left = state.repair_bytes.abs_diff(shard * (24 - rebuilt as u64));
        assert!(left <= 8, "after {rebuilt} shards: {state:?}");
    }
    run_until(&mut repair, &fake, &clock, 24).await;
    let state = fake.answer(&clock);
    assert_eq!((state.least_spare, state.repair_bytes), (None, 0));
}

#[tokio::test]
async fn slots_of_the_most_endangered_partitions_are_rebuilt_first() {
    let clock = SimClock::new();
    let fake = stored(24);
    let mut repair = fake.repair(&clock);
    join(&fake, 5);
    join(&fake, 6);
    fake.with(|state| state.done(leave(1, false)));
    fake.with(|state| state.done(cairn_state_testing::moves::begin_move(state, 3, 0, 5)));
    slow_down(&fake);
    run_until(&mut repair, &fake, &clock, 2).await;
    fake.lose(2);
    run_until(&mut repair, &fake, &clock, 2 + 24).await;
    let orders = fake.orders.lock().unwrap();
    assert!(orders[2..].iter().all(|order| order.shard == 1));
}

#[tokio::test]
async fn an_older_store_is_indexed_and_then_counted() {
    let clock = SimClock::new();
    let fake = stored_at(wide().raised_to(LEVEL_OF_RECEIPTS), 8);
    fake.lose(2);
    let state = fake.answer(&clock);
    assert!(state.counting);
    assert_eq!((state.least_spare, state.waiting_bytes), (Some(1), 0));
    raise_level(&fake);
    assert!(fake.answer(&clock).counting);
    let index = Command::IndexChunks(IndexChunks {});
    fake.propose(0, 0, index).await.unwrap();
    let state = fake.answer(&clock);
    assert_eq!((state.counting, state.degraded_chunks), (false, 8));
}

#[tokio::test]
async fn a_silent_disk_is_emptied_and_stays_a_member() {
    let clock = SimClock::new();
    let fake = stored(16);
    let mut repair = fake.repair(&clock);
    set_away(&fake, 2, true);
    settle(&mut repair, &clock).await;
    assert_eq!(fake.answer(&clock).away[0].remedy(), Remedy::TooFewDomains);
    join(&fake, 6);
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=16), 16);
    let state = fake.answer(&clock);
    assert_eq!(state.away[0].remedy(), Remedy::Emptied);
    assert_eq!(state.least_spare, None);
    set_away(&fake, 2, false);
    settle(&mut repair, &clock).await;
    assert_eq!(
        fake.answer(&clock).obstacle_reports[0].kind(),
        cairn_wire::metadata::ObstacleKind::DiskSizesUnknown
    );
    weigh(&fake);
    settle(&mut repair, &clock).await;
    let cluster = fake.with(|state| view(state));
    let mut rows = cluster.partitions.iter();
    assert!(rows.any(|row| row.current.contains(&disk(2))));
    assert_eq!(fake.whole(1..=16), 16);
}

#[tokio::test]
async fn a_disk_that_returns_during_its_repair_gets_what_was_written_without_it() {
    let clock = SimClock::new();
    let fake = stored(16);
    let mut repair = fake.repair(&clock);
    let session = fake.with(State::begin);
    set_away(&fake, 2, true);
    join(&fake, 6);
    settle(&mut repair, &clock).await;
    fake.put(session, 17, &[]);
    set_away(&fake, 2, false);
    settle(&mut repair, &clock).await;
    let cluster = fake.with(|state| view(state));
    assert!(cluster.absent.is_empty());
    assert!(
        cluster
            .partitions
            .iter()
            .any(|row| row.next.contains(&disk(2)))
    );
    fake.with(|state| state.done(end(session)));
    settle(&mut repair, &clock).await;
    assert_eq!(fake.whole(1..=17), 17);
}

#[tokio::test]
async fn a_shard_that_only_an_absent_disk_has_is_not_given_up() {
    let clock = SimClock::new();
    let fake = stored(8);
    let mut repair = fake.repair(&clock);
    for name in [3, 4] {
        let mut disks = fake.disks.lock().unwrap();
        let held = disks.get_mut(&id(name)).unwrap();
        held.retain(|(chunk, _, _)| *chunk != chunk_id(1));
    }
    set_away(&fake, 2, true);
    join(&fake, 6);
    for _ in 0..100 {
        repair.advance().await.unwrap();
        clock.advance(Duration::from_secs(1));
    }
    assert_eq!(fake.with(|state| row(state, 1)).current[1], disk(2));
    let state = fake.answer(&clock);
    assert_eq!(state.least_spare, Some(1));
    assert!(
        state.obstacle_reports[0].text.contains("a source is away"),
        "{state:?}"
    );
}

#[tokio::test]
async fn a_repair_that_only_checks_the_same_shards_again_has_no_rate() {
    let clock = SimClock::new();
    let fake = stored(0);
    let session = fake.with(State::begin);
    fake.put(session, 1, &[3]);
    fake.suspect(1);
    // The disk answers, and takes no shard.
    fake.disks.lock().unwrap().remove(&id(4));
    let mut repair = fake.repair(&clock);
    run_until(&mut repair, &fake, &clock, 8).await;
    let state = fake.answer(&clock);
    assert_ne!(state.repair_bytes, 0);
    assert_eq!((state.rate, state.repair_ends_in_ms), (0, None));
}
