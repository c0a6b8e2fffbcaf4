//! Servers coded 2+1 on small file systems that are filled, grown and broken. New disks add their room, and unequal disks
//! fill in proportion.

mod disks;
mod objects;

use std::io::Write as _;
use std::time::Duration;

use cairn_tests::patience::{HANG_LIMIT, TestDeadline, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;
use cairn_tests::{s3, skip};
use serde_json::Value;

use disks::{MIB, SmallDisks};
use objects::Stock;

/// Time limit for moving all data. Earlier sessions must end first.
const MOVED: Duration = HANG_LIMIT.saturating_mul(2);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The share of the usable room that clients must be able to fill.
const TARGET_PERCENT: u64 = 90;
/// The usual files of the journal.
const JOURNAL_LEN: u64 = 4 * 16 * MIB;

/// Mounts disks of these sizes, and returns a site on the first `used` of them. `None` if the test is skipped.
fn site_on(mebibytes: &[u32], used: usize) -> Option<(Site, SmallDisks)> {
    let disks = SmallDisks::mount(mebibytes);
    let disks = disks.inspect_err(|why| skip::machine(why)).ok()?;
    let mut site = Site::new(0);
    site.directories = disks.paths().into_iter().take(used).collect();
    site.arguments = vec!["--coding".to_owned(), "2+1".to_owned()];
    Some((site, disks))
}

fn members(server: &Server<'_>) -> Vec<Value> {
    let told = must_run(&mut server.admin(&["cluster", "--json"]));
    let cluster: Value = serde_json::from_str(&told).expect("the answer is JSON");
    let disks = cluster.get("disks").and_then(Value::as_array);
    disks.expect("the answer lists the disks").clone()
}

fn is_moving(server: &Server<'_>) -> bool {
    !must_run(&mut server.admin(&["cluster"])).contains("(0 slots moving)")
}

/// Whether there are `count` disks, each has a fair number of partitions, and none moves.
fn settled(server: &Server<'_>, count: usize) -> Result<(), String> {
    std::thread::sleep(LOOK_EVERY);
    let members = members(server);
    let held = members
        .iter()
        .filter_map(|disk| disk["partitions"].as_u64());
    let held: Vec<u64> = held.collect();
    if held.len() != count || held.iter().any(|held| *held < 300) || is_moving(server) {
        return Err(format!("partitions: {held:?}"));
    }
    Ok(())
}

/// Writes until the objects have `TARGET_PERCENT` of `room` more than `before`, and then until the store is full. Freed
/// space takes a moment to come back.
fn fill_to_target(
    server: &Server<'_>,
    stock: &mut Stock,
    before: u64,
    room: u64,
    patience: Duration,
) {
    let mut percent = || {
        stock.fill(&server.client);
        (stock.shard_bytes() - before) * 100 / room
    };
    eventually("the room can be filled", patience, || {
        std::thread::sleep(LOOK_EVERY);
        match percent() {
            TARGET_PERCENT.. => Ok(()),
            less => Err(format!("{less} % of {} MiB", room / MIB)),
        }
    });
    let reached = percent();
    let _shown = writeln!(
        std::io::stderr(),
        "filled {reached} % of {} MiB",
        room / MIB
    );
}

/// The journal of a new store is short. If it grew later, it would take room that was counted for objects.
fn grow_journal(server: &Server<'_>, disks: &SmallDisks, deadline: &TestDeadline) {
    s3::make_bucket(&server.client, "changes");
    while disks.journal_bytes(0) < JOURNAL_LEN {
        assert!(!deadline.left().is_zero(), "the journal does not grow");
        s3::must_put(&server.client, "changes/key", b"");
    }
}

fn a_full_store_grows(mebibytes: [u32; 5], object_len: usize, deadline: &TestDeadline) {
    let Some((mut site, disks)) = site_on(&mebibytes, 3) else {
        return;
    };
    let server = site.start();
    grow_journal(&server, &disks, deadline);
    let mut stock = Stock::new(&server.client, object_len);
    stock.fill(&server.client);
    let before = stock.shard_bytes();
    server.stop();

    site.directories = disks.paths();
    // A full store is not ready before slots have begun to move.
    let server = site.launch();
    stock.await_reads(&server.client);
    let mut looks = 0;
    eventually("the new disks get their share", deadline.left(), || {
        stock.compare_one(&server.client, looks);
        if looks < 3 {
            stock.delete(&server.client, looks);
        }
        looks += 1;
        settled(&server, 5)
    });
    let new_room = disks.usable().iter().skip(3).sum();
    fill_to_target(&server, &mut stock, before, new_room, deadline.left());
    stock.compare_all(&server.client);
    server.stop();
}

/// Beside the journal, the three old disks together have as much room as a new one. So nearly every chunk has one shard on
/// them, and the result does not depend on the partitions that a few hundred objects happen to get. Room that an old disk
/// does not give back is lost three times.
#[test]
#[ignore = "long: waits minutes for moves; `more_disks` and the storage node's node::tests::{release, usable} check the rule"]
fn a_full_store_can_fill_the_room_of_new_disks() {
    // The first files of the journal take 4 MiB beside its usual files.
    let mebibytes = [244, 244, 244, 240, 240];
    a_full_store_grows(mebibytes, 512 << 10, &TestDeadline::start());
}

/// The last room of two disks stays unused once the third is full. With only a few hundred objects, chance alone would
/// leave a tenth of the room unused in every other run.
#[test]
#[ignore = "long: writes and moves 2 GiB"]
fn a_full_store_of_larger_disks_can_fill_the_room_of_new_disks() {
    a_full_store_grows([600; 5], 1 << 20, &TestDeadline::after(2 * MOVED));
}

#[test]
#[ignore = "long: writes 2.5 GiB"]
fn unequal_disks_can_be_filled() {
    let Some((site, disks)) = site_on(&[1_000, 1_000, 400, 400, 400, 400], 6) else {
        return;
    };
    let server = site.start();
    let mut stock = Stock::new(&server.client, 4 << 20);
    // No disk can hold more than a third of the shards, and the two large ones are the same.
    let usable = disks.usable();
    let small: u64 = usable.iter().skip(2).sum();
    let allowed = usable.iter().sum::<u64>().min(3 * small);
    fill_to_target(&server, &mut stock, 0, allowed, MOVED);
    stock.compare_all(&server.client);
    server.stop();
}

#[test]
#[ignore = "long: writes and moves 2 GiB"]
fn a_store_that_is_killed_and_loses_a_disk_while_it_grows_keeps_every_object() {
    let Some((mut site, disks)) = site_on(&[600; 5], 3) else {
        return;
    };
    let server = site.start();
    let mut stock = Stock::new(&server.client, 4 << 20);
    stock.fill(&server.client);
    let second = members(&server).get(1).map(|disk| disk["id"].clone());
    let second = second.expect("there is a second disk");
    server.stop();

    site.directories = disks.paths();
    for copied in [50 * MIB, 150 * MIB] {
        let mut server = site.launch();
        stock.await_reads(&server.client);
        let client = server.client.with_patience(MOVED);
        stock.under_load(&client, |ending| {
            eventually("shards arrive on a new disk", MOVED, || {
                let has = disks.shard_bytes(4);
                (has >= copied).then_some(()).ok_or(format!("{has} bytes"))
            });
            assert!(is_moving(&server), "the moves have ended too early");
            ending();
            server.kill_nine_now();
        });
    }

    disks.wipe(1);
    let server = site.launch();
    stock.await_reads(&server.client);
    let second = second.as_str().expect("an id is text");
    stock.under_load(&server.client, |_| {
        must_run(&mut server.admin(&["disk", "lost", second]));
        eventually("the lost shards are rebuilt", MOVED, || settled(&server, 4));
    });
    stock.compare_all(&server.client);
    server.stop();

    // Every chunk has all its shards again, so another disk can fail.
    disks.wipe(3);
    let server = site.launch();
    stock.await_reads(&server.client);
    stock.compare_all(&server.client);
    server.stop();
}
