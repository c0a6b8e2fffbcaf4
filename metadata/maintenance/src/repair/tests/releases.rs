//! The release of moved slots, together with the moves.

use cairn_model::format_version::LEVEL_OF_RECEIPTS;
use cairn_rpc::{DiskSlots, ReleasedShard, ShardRelease, StrayPage};
use cairn_wire::metadata::EndReleases;

use super::growth::{raise_level, stored, stored_at};
use super::*;
use crate::release_slots::ReleaseSlots;

#[boxed]
impl ShardRelease for Nodes {
    async fn strays(
        &self,
        disk: DiskId,
        slots: DiskSlots,
        after: Option<(Incarnation, u8)>,
    ) -> Result<StrayPage, ShardError> {
        let held = self.0.disks.lock().unwrap()[&disk].clone();
        let found = held
            .into_iter()
            .map(|(chunk, incarnation, shard)| ShardFound {
                chunk,
                incarnation,
                shard,
            });
        let place = |one: &ShardFound| Some((one.incarnation, one.shard));
        let mut shards: Vec<ShardFound> = found.collect();
        shards.retain(|one| place(one) > after && !slots.has(one.incarnation, one.shard));
        shards.sort_by_key(place);
        shards.truncate(3);
        let next = shards.get(2).and_then(place);
        Ok(StrayPage { shards, next })
    }

    async fn find(
        &self,
        disk: DiskId,
        mut shards: Vec<ShardFound>,
    ) -> Result<Vec<ShardFound>, ShardError> {
        shards.retain(|one| self.0.holds(disk, (one.chunk, one.incarnation, one.shard)));
        Ok(shards)
    }

    async fn release(
        &self,
        disk: DiskId,
        _: u16,
        shards: Vec<ReleasedShard>,
    ) -> Result<(), ShardError> {
        let mut disks = self.0.disks.lock().unwrap();
        for ReleasedShard { shard, epoch } in shards {
            let row = self
                .0
                .with(|state| row(state, shard.incarnation.partition(2)));
            assert_eq!(row.epoch, epoch);
            let is_named = row
                .releases
                .iter()
                .any(|one| one.disk.as_ref() == disk.0 && one.slot == u32::from(shard.shard));
            assert!(is_named, "no committed entry allows this");
            let held = disks.get_mut(&disk).unwrap();
            held.remove(&(shard.chunk, shard.incarnation, shard.shard));
        }
        Ok(())
    }
}

/// Lets a new leader release what it can.
async fn release(fake: &Arc<Fake>, clock: &SimClock) {
    run(&mut new_task(fake, clock), clock).await;
}

fn new_task(fake: &Arc<Fake>, clock: &SimClock) -> ReleaseSlots {
    let nodes = Arc::new(Nodes(Arc::clone(fake)));
    ReleaseSlots::new(Arc::clone(fake) as _, nodes, Arc::new(clock.clone()))
}

async fn run(task: &mut ReleaseSlots, clock: &SimClock) {
    for _ in 0..100 {
        clock.advance(task.step().await.unwrap());
    }
}

/// Moves all slots of disk 2 to disk 6.
async fn drain(fake: &Arc<Fake>, clock: &SimClock) {
    join(fake, 6);
    fake.with(|state| state.done(leave(2, false)));
    settle(&mut fake.repair(clock), clock).await;
}

fn held_by(fake: &Fake, name: u8) -> Vec<u8> {
    let disks = fake.disks.lock().unwrap();
    let held = disks[&id(name)].iter();
    held.map(|(chunk, _, _)| chunk.sha256.0[0]).collect()
}

fn releases(fake: &Fake) -> usize {
    fake.with(|state| view(state)).releases.len()
}

#[tokio::test]
async fn the_old_disk_is_emptied_after_the_cut_over_and_not_before() {
    let clock = SimClock::new();
    let fake = stored(16);
    let session = fake.with(State::begin);
    drain(&fake, &clock).await;
    release(&fake, &clock).await;
    assert_eq!(held_by(&fake, 2).len(), 16);
    fake.with(|state| state.done(end(session)));
    settle(&mut fake.repair(&clock), &clock).await;
    assert_eq!(fake.answer(&clock).releasing_slots, 4);
    release(&fake, &clock).await;
    assert_eq!((held_by(&fake, 2).len(), releases(&fake)), (0, 0));
    assert_eq!(fake.whole(1..=16), 16);
}

/// The planner ends a release at once if another slot has to move to its disk.
#[tokio::test]
async fn a_disk_is_emptied_although_its_releases_have_ended_between_two_steps() {
    let clock = SimClock::new();
    let fake = stored(16);
    let mut task = new_task(&fake, &clock);
    run(&mut task, &clock).await;
    drain(&fake, &clock).await;
    let ended = fake.with(|state| view(state)).releases;
    assert_eq!((held_by(&fake, 2).len(), ended.len()), (16, 4));
    let end = Command::EndReleases(EndReleases { releases: ended });
    fake.with(|state| state.done(end));
    run(&mut task, &clock).await;
    assert_eq!((held_by(&fake, 2).len(), releases(&fake)), (0, 0));
    assert_eq!(fake.whole(1..=16), 16);
}

#[tokio::test]
async fn what_moves_of_an_older_level_left_behind_is_released() {
    let clock = SimClock::new();
    let fake = stored_at(wide().raised_to(LEVEL_OF_RECEIPTS), 16);
    drain(&fake, &clock).await;
    assert_eq!(held_by(&fake, 2).len(), 16);
    raise_level(&fake);
    release(&fake, &clock).await;
    assert_eq!((held_by(&fake, 2).len(), releases(&fake)), (0, 0));
    assert_eq!(fake.whole(1..=16), 16);
}

#[tokio::test]
async fn the_shards_of_a_suspect_chunk_are_spared_until_it_is_verified() {
    let clock = SimClock::new();
    let fake = stored(8);
    drain(&fake, &clock).await;
    fake.suspect(5);
    release(&fake, &clock).await;
    assert_eq!((held_by(&fake, 2), releases(&fake)), (vec![5], 1));
    settle(&mut fake.repair(&clock), &clock).await;
    release(&fake, &clock).await;
    assert_eq!((held_by(&fake, 2).len(), releases(&fake)), (0, 0));
}

#[tokio::test]
async fn the_only_copy_of_a_shard_is_fetched_and_not_deleted() {
    let clock = SimClock::new();
    let fake = stored(8);
    drain(&fake, &clock).await;
    for (disk, held) in fake.disks.lock().unwrap().iter_mut() {
        held.retain(|(chunk, _, _)| *chunk != chunk_id(3) || [id(1), id(2)].contains(disk));
    }
    release(&fake, &clock).await;
    assert_eq!(held_by(&fake, 2), [3]);
    assert_eq!(fake.with(|state| chunk(state, 3)).missing[0].found, disk(2));
    fake.suspect(3);
    settle(&mut fake.repair(&clock), &clock).await;
    assert_eq!(fake.whole(1..=8), 8);
}

#[tokio::test]
async fn nothing_is_released_while_the_new_disk_is_away_or_deletion_is_frozen() {
    let clock = SimClock::new();
    let fake = stored(8);
    drain(&fake, &clock).await;
    fake.down.lock().unwrap().insert(id(6));
    release(&fake, &clock).await;
    assert_eq!((held_by(&fake, 2).len(), releases(&fake)), (8, 4));
    fake.down.lock().unwrap().clear();
    edit_members(&fake, |cluster| cluster.frozen_since = 1);
    release(&fake, &clock).await;
    assert_eq!(held_by(&fake, 2).len(), 8);
}

#[tokio::test]
async fn a_slot_returns_to_a_disk_only_after_its_release_has_ended() {
    let clock = SimClock::new();
    let fake = stored(8);
    drain(&fake, &clock).await;
    edit_members(&fake, |cluster| cluster.leaving.clear());
    let back = fake.with(|state| state.run(cairn_state_testing::moves::begin_move(state, 0, 1, 2)));
    assert_eq!(back.refusal(), Refusal::InUse);
    fake.lose(6);
    settle(&mut fake.repair(&clock), &clock).await;
    release(&fake, &clock).await;
    assert_eq!(fake.whole(1..=8), 8);
}
