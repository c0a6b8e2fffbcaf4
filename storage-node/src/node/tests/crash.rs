//! Simulates a power failure at every disk operation of a mixed workload.
//!
//! After each crash, all acknowledged shards must be readable, shards with an acknowledged delete
//! must be gone, and no read may return wrong bytes (the rig panics if one does). The store must
//! continue to work after that, also after a second crash and with a lost index.

use std::collections::BTreeMap;

use super::rig::*;
use cairn_rpc::ShardError;
use cairn_store::MemoryStore;
use cairn_world::sim::{SeededRng, SimDisk};

/// What a client knows about a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    /// The write was acknowledged.
    Stored,
    /// The write failed or was not answered.
    Unsure,
    /// The delete was acknowledged.
    Deleted,
    /// The shard was stored, and its delete failed or was not answered.
    Leaving,
}

type World = BTreeMap<Name, Known>;

/// Picks a length. The lengths are on both sides of the limit for small records (32 units) and of a
/// run.
fn draw(rng: &mut SeededRng, counter: u64) -> Name {
    let chunk_len = *rng
        .pick(&[0, 50, 8_192, 60_000, 200_000, 400_000, 640_000])
        .unwrap();
    Name::new(counter, chunk_len)
}

fn put_two_at_once(rig: &Rig, world: &mut World, names: [Name; 2]) -> Result<(), ShardError> {
    for name in names {
        world.insert(name, Known::Unsure);
    }
    let [one, two] = names;
    let mut uploads = [
        (one, one.cells(), rig.begin(one)?),
        (two, two.cells(), rig.begin(two)?),
    ];
    let longest = one.cells().len().max(two.cells().len());
    for at in 0..longest {
        for (_name, cells, upload) in &mut uploads {
            let cell = cells.get(at..(at + 1).min(cells.len())).unwrap_or_default();
            now(upload.write(cell))?;
        }
    }
    for (name, _cells, upload) in uploads {
        now(upload.finish(name.trailer()))?;
        world.insert(name, Known::Stored);
    }
    Ok(())
}

fn delete(rig: &Rig, world: &mut World, name: Name) -> Result<(), ShardError> {
    let before = world.insert(name, Known::Leaving);
    if before != Some(Known::Stored) {
        world.insert(name, Known::Unsure);
    }
    rig.delete(name)?;
    world.insert(name, Known::Deleted);
    Ok(())
}

fn write_again(rig: &Rig, world: &mut World, name: Name) -> Result<(), ShardError> {
    let before = world.get(&name).copied();
    if before != Some(Known::Stored) {
        world.insert(name, Known::Unsure);
    }
    rig.put(name)?;
    world.insert(name, Known::Stored);
    Ok(())
}

/// Runs the workload. It ends early if the power fails.
fn work(rig: &Rig, world: &mut World, rng: &mut SeededRng, rounds: u64) -> Result<(), ShardError> {
    for _ in 0..rounds {
        let counter = world.len() as u64;
        let pair = [draw(rng, counter), draw(rng, counter + 1)];
        put_two_at_once(rig, world, pair)?;
        // One upload is abandoned half way.
        let lost = draw(rng, 1_000 + counter);
        let mut upload = rig.begin(lost)?;
        let cells = lost.cells();
        now(upload.write(&cells[..cells.len() / 2]))?;
        drop(upload);
        let names: Vec<Name> = world.keys().copied().collect();
        for _ in 0..2 {
            let name = *rng.pick(&names).unwrap();
            if rng.chance(2, 3) {
                delete(rig, world, name)?;
            } else {
                write_again(rig, world, name)?;
            }
        }
        for _ in 0..rng.below(4) {
            rig.node.maintenance_step(rig.disk)?;
        }
        if rng.chance(1, 3) {
            now(rig.node.erase_now(std::time::Duration::ZERO));
        }
    }
    Ok(())
}

fn check(rig: &Rig, world: &mut World, what: &str) {
    for (name, known) in world.iter_mut() {
        let found = rig.get(*name);
        let fine = match known {
            Known::Stored => found == Found::Exact,
            Known::Deleted => found == Found::Missing,
            Known::Leaving => found != Found::Corrupt,
            Known::Unsure => true,
        };
        assert!(
            fine,
            "{what}: {name:?} known {known:?} found {found:?}, damage {:?}",
            rig.node.take_damage(rig.disk)
        );
        // After recovery the state must not change any more.
        *known = match found {
            Found::Exact => Known::Stored,
            Found::Missing => Known::Deleted,
            Found::Corrupt => Known::Unsure,
        };
    }
}

fn inventory(rig: &Rig) -> Vec<cairn_rpc::ShardFound> {
    rig.node.inventory(rig.disk, None, usize::MAX).unwrap()
}

/// Runs the workload on a new disk until the power fails at `operation`. Returns false if the
/// workload ended first.
fn run(seed: u64, operation: u64, rounds: u64, segment_len: u64) -> bool {
    let sim = SimDisk::new(seed);
    sim.set_capacity(64 << 20);
    sim.crash_at(operation);
    let store = MemoryStore::new();
    let mut rng = SeededRng::new(seed);
    let mut world = World::new();
    let rig = match Rig::open_long(
        sim.clone(),
        store.clone(),
        Box::new(store.clone()),
        segment_len,
    ) {
        Ok(rig) => {
            let worked = work(&rig, &mut world, &mut rng, rounds);
            if sim.operations() < operation {
                worked.unwrap();
                return false;
            }
            Some(rig)
        }
        Err(_) => None,
    };
    let what = format!("seed {seed} operation {operation}");
    let mut crash_rng = SeededRng::new(seed ^ (operation << 16));
    let kept = crash_rng.below(store.unpersisted() + 1);
    drop(rig);
    let (sim, store) = (
        sim.after_crash(crash_rng.next_u64()),
        store.crash_keeping(kept),
    );
    let rig = Rig::open(sim, store).unwrap();
    check(&rig, &mut world, &what);

    // A recovery without the index must have the same result.
    let before = inventory(&rig);
    let copy = Rig::open(
        rig.sim.after_crash(crash_rng.next_u64()),
        MemoryStore::new(),
    )
    .unwrap();
    assert_eq!(inventory(&copy), before, "{what}: rebuilt index differs");
    drop(copy);

    // The store continues to work and survives a second crash.
    work(&rig, &mut world, &mut rng, 1).unwrap();
    let kept = crash_rng.below(rig.store.unpersisted() + 1);
    let rig = rig.crash(crash_rng.next_u64(), kept);
    check(&rig, &mut world, &format!("{what}, second crash"));
    rig.maintenance();
    let rig = rig.restart();
    check(&rig, &mut world, &format!("{what}, clean restart"));
    true
}

/// Covers every operation of a short workload, with several seeds.
#[test]
#[ignore = "full check: slow"]
fn a_crash_at_every_operation_loses_and_resurrects_nothing() {
    let usual = if std::env::var_os("CAIRN_LONG").is_some() {
        8
    } else {
        3
    };
    let seeds = std::env::var("CAIRN_SEEDS").map_or(usual, |text| text.parse().unwrap());
    for seed in 0..seeds {
        let mut operation = 1;
        while run(seed, operation, 8, SEGMENT) {
            operation += 1;
        }
        assert!(operation > 60, "the workload is too short: {operation}");
        println!("seed {seed}: {operation} operations");
    }
}

/// Segments of this length are preallocated in several steps.
#[test]
#[ignore = "full check: slow"]
fn a_crash_while_segments_grow_loses_and_resurrects_nothing() {
    let mut operation = 1;
    while run(1, operation, 8, 16 * SEGMENT) {
        operation += 1;
    }
    assert!(operation > 60, "the workload is too short: {operation}");
}
