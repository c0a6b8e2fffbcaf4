//! The promise of order: each bucket has the changes of another site up to one moment, and none after it.
//!
//! Sites write at random, through faults, until one of them is lost. The promise is checked after every entry, because the
//! loss could come after any of them. `CAIRN_SITES_SEED=N` repeats one history and prints its events, and
//! `CAIRN_SITES_SEEDS=N` runs the first N histories.

mod lines;
mod observer;
mod site;
mod world;
mod writer;

use std::process::Command;
use std::time::Duration;

use cairn_model::limits::SITE_BATCH_LEN;
use cairn_model::planted::{Bug, plant};
use cairn_world::lock;

use self::observer::{BUCKETS, PLAIN, VERSIONED};
use self::world::World;

const SEED: &str = "CAIRN_SITES_SEED";
const SEEDS: &str = "CAIRN_SITES_SEEDS";
/// The bug that a process of these tests plants.
const PLANT: &str = "CAIRN_PLANTED_IN_ROUNDS";

const HISTORIES: &str = "tests::order::a_survivor_has_each_bucket_as_it_once_was";
const BUSY_KEY: &str = "tests::order::a_busy_key_arrives_as_often_as_the_line_can_carry_it";
const LONG_BACKLOG: &str = "tests::order::a_backlog_of_several_batches_is_merged_as_a_whole";

fn number_in(variable: &str) -> Option<u64> {
    Some(std::env::var(variable).ok()?.parse().expect("a number"))
}

fn plant_requested_bug() {
    if let Ok(name) = std::env::var(PLANT) {
        plant(name.parse().expect("a bug"));
    }
}

/// Lets clients write, mostly at the site that is then lost.
async fn live_and_lose(world: &mut World, seed: u64) -> Result<(), String> {
    world.join().await?;
    let count = world.sites.len();
    let lost = world.any_place();
    // This site gets the changes only from the third one.
    let distant = (seed % 4 == 1).then_some((lost + 1) % count);
    let may_trim = world.random.chance(1, 4);
    lock(&world.lines).per_kib = Duration::from_millis(*world.random.pick(&[1, 10, 40]).unwrap());
    if world.random.chance(1, 3) {
        world.limit_bandwidth((lost + 1) % count, "64KiB").await;
    }
    let steps = 10 + world.random.below(50);
    let burst = (seed % 3 == 1).then(|| world.random.below(steps));
    let rest = world.random.chance(1, 3).then(|| world.random.below(steps));
    world.note(&format!("lost: {lost}, distant: {distant:?}"));
    for step in 0..steps {
        if rest == Some(step) {
            world.heal(0..count);
            world.catch_up().await?;
        } else if world.random.chance(1, 6) {
            world.change_faults(may_trim);
        }
        lock(&world.lines)
            .cut
            .extend(distant.map(|place| (place, lost)));
        let other = world.any_place();
        let is_elsewhere = world.random.chance(1, 4) && burst != Some(step);
        let place = if is_elsewhere { other } else { lost };
        let bucket = *world.random.pick(&BUCKETS).unwrap();
        if burst == Some(step) {
            world.heal(0..count);
            lock(&world.lines)
                .cut
                .extend(distant.map(|place| (place, lost)));
            world.writer(place, bucket).burst().await;
            let pause_ms = world.random.below(6_000);
            world.pass(Duration::from_millis(pause_ms)).await?;
        } else if world.sites[place].accepts_writes() {
            world.writer(place, bucket).act().await;
        }
        let pause = *world.random.pick(&[0, 0, 0, 100, 300, 1_000]).unwrap();
        world.pass(Duration::from_millis(pause)).await?;
    }
    world.lose(lost).await?;
    world.check_survivors().await
}

/// Runs one history, and returns how often a bucket was in the middle of a merge.
fn run_history(seed: u64, is_shown: bool) -> Result<u64, String> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let mut world = World::new(seed, if seed.is_multiple_of(2) { 2 } else { 3 });
        let outcome = live_and_lose(&mut world, seed).await;
        if is_shown {
            println!("{}", world.events.join("\n"));
        }
        outcome.map(|()| world.observer.half_merged())
    })
}

#[test]
#[ignore = "full check: slow"]
fn a_survivor_has_each_bucket_as_it_once_was() {
    plant_requested_bug();
    let is_long = std::env::var_os("CAIRN_LONG").is_some();
    let count = number_in(SEEDS).unwrap_or(if is_long { 500 } else { 20 });
    let only = number_in(SEED);
    let mut half_merged = 0;
    for seed in only.map_or(0..count, |seed| seed..seed + 1) {
        println!("history {seed}");
        match run_history(seed, only.is_some()) {
            Ok(seen) => half_merged += seen,
            Err(violation) => panic!("{SEED}={seed}: {violation}"),
        }
    }
    assert!(
        half_merged > 0 || only.is_some(),
        "no round was longer than an entry"
    );
}

#[tokio::test(start_paused = true)]
async fn a_busy_key_arrives_as_often_as_the_line_can_carry_it() {
    plant_requested_bug();
    let mut world = World::new(0, 2);
    world.join().await.unwrap();
    // Each version lives for a second, and needs more than three seconds to travel.
    world.limit_bandwidth(1, "64KiB").await;
    let mut arrived = Vec::new();
    for _ in 0..40 {
        world.writer(0, PLAIN).overwrite_busy_key(200_000).await;
        world.pass(Duration::from_secs(1)).await.unwrap();
        arrived.push(world.observer.reached(1, 0, PLAIN));
    }
    arrived.dedup();
    assert!(arrived.len() > 6, "only these have arrived: {arrived:?}");
    world.catch_up().await.unwrap();
    world.check_survivors().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_several_batches_is_merged_as_a_whole() {
    plant_requested_bug();
    let mut world = World::new(0, 2);
    world.join().await.unwrap();
    world.writer(0, PLAIN).put("0/first".to_owned(), 10).await;
    world.catch_up().await.unwrap();
    lock(&world.lines).cut.insert((1, 0));
    // These objects travel in their rows, and fill more than one batch.
    let mut writer = world.writer(0, PLAIN);
    writer.put("0/around".to_owned(), 10).await;
    for number in 0..SITE_BATCH_LEN / 3_000 {
        writer.put(format!("0/small-{number}"), 4_000).await;
    }
    writer.put("0/around".to_owned(), 20).await;
    // The second batch is slow, which leaves time to merge the first one.
    lock(&world.lines).per_kib = Duration::from_millis(40);
    lock(&world.lines).cut.clear();
    world.pass(Duration::from_secs(80)).await.unwrap();
    world.catch_up().await.unwrap();
    world.check_survivors().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_backlog_of_one_bucket_does_not_hold_up_another() {
    let mut world = World::new(0, 2);
    world.join().await.unwrap();
    world.limit_bandwidth(1, "64KiB").await;
    for number in 0..60 {
        let mut writer = world.writer(0, PLAIN);
        writer.put(format!("0/long-{number:02}"), 60_000).await;
    }
    world.pass(Duration::from_secs(3)).await.unwrap();
    world.writer(0, VERSIONED).overwrite_busy_key(20_000).await;
    world.pass(Duration::from_secs(10)).await.unwrap();
    assert_eq!(world.observer.reached(1, 0, VERSIONED), 1);
    assert!(world.observer.reached(1, 0, PLAIN) < 60);
    world.catch_up().await.unwrap();
}

/// A process can plant only one bug, so each bug has a process of its own.
#[test]
#[ignore = "long: plants each bug to test the histories themselves; the histories check the promise"]
fn every_planted_bug_of_rounds_is_found() {
    let bugs = [
        (Bug::ExchangeOrderIgnored, HISTORIES),
        (Bug::ExchangeDeletionPassesCopy, HISTORIES),
        (Bug::ExchangeSealsEarly, LONG_BACKLOG),
        (Bug::ExchangeRelaysHalfRound, HISTORIES),
        (Bug::ExchangeWaitsForDeleted, HISTORIES),
        (Bug::ExchangePositionFirst, HISTORIES),
        (Bug::ExchangeHoldIgnored, BUSY_KEY),
    ];
    let run = |test: &str| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["--include-ignored", "--exact", test])
            .env(SEEDS, "100");
        command
    };
    for test in [HISTORIES, LONG_BACKLOG, BUSY_KEY] {
        let control = run(test).output().unwrap();
        assert!(control.status.success(), "{test} fails without a bug");
    }
    let mut missed = Vec::new();
    for (bug, test) in bugs {
        let output = run(test).env(PLANT, bug.name()).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let mut failure = text.lines().skip_while(|line| !line.contains("panicked"));
        match failure.nth(1).filter(|_| !output.status.success()) {
            Some(violation) => println!("{bug}: {violation:.200}"),
            None => missed.push(bug),
        }
    }
    assert_eq!(missed, []);
}
