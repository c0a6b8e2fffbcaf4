//! Stores, snapshots and journals that lose data between two starts.

use super::world::{Machine, boot, check, propose_all, until};
use cairn_metadata::Metadata;
use cairn_metadata::raft::{OpenError, RaftHost, Remedy};
use cairn_rpc::MetadataService;
use cairn_store::{Batch, MemoryStore, OrderedStore};
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetUser, Query};
use cairn_world::Disk;
use cairn_world::real::RealClock;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Proposes entries and crashes before the store was synced.
fn run(machine: &Machine, numbers: std::ops::Range<u64>) -> Vec<(u64, u64)> {
    boot(async {
        let host = machine.start().await.unwrap();
        let (acknowledged, error) = propose_all(&host, numbers).await;
        assert_eq!(error, None);
        acknowledged
    })
}

/// Builds two snapshots with entries after each. The log is purged up to the older one.
fn run_with_snapshots(machine: &Machine) -> Vec<(u64, u64)> {
    boot(async {
        let host = machine.start().await.unwrap();
        let mut acknowledged = Vec::new();
        for round in 0..3u64 {
            let (mut more, error) = propose_all(&host, round * 30..round * 30 + 30).await;
            assert_eq!(error, None);
            acknowledged.append(&mut more);
            if round < 2 {
                host.snapshot().await.unwrap();
            }
        }
        until(|| host.metrics().purged.is_some()).await;
        host.shutdown().await.unwrap();
        acknowledged
    })
}

fn expect_refusal(error: &OpenError, cause: &str, remedy: Remedy) {
    let OpenError::Damaged(damage) = error else {
        panic!("{error}")
    };
    assert!(damage.cause.contains(cause), "{error}");
    assert_eq!(damage.remedy, remedy);
}

fn expect_rebuilt(machine: &Machine, acknowledged: &[(u64, u64)], generation: &str) {
    boot(async {
        let host = machine.start().await.unwrap();
        check(host.read().await.unwrap().as_ref(), acknowledged, "rebuilt");
        let (more, error) = propose_all(&host, 900_000..900_005).await;
        assert_eq!((more.len(), error), (5, None));
        host.shutdown().await.unwrap();
    });
    assert_eq!(machine.stores.names(), [generation]);
}

#[test]
fn entries_that_a_crash_removed_from_the_store_are_applied_again() {
    for kept in [0, 1, 5, 1_000] {
        let machine = Machine::new(kept);
        let acknowledged = run(&machine, 0..20);
        let next = machine.crashed(3, kept);
        expect_rebuilt(&next, &acknowledged, "gen-1");
    }
}

#[test]
fn a_batch_dropped_in_the_middle_discards_the_store() {
    for index in [2, 10, 19] {
        let machine = Machine::new(21);
        let acknowledged = run(&machine, 0..20);
        machine.stores.without_marker(index);
        expect_rebuilt(&machine, &acknowledged, "gen-2");
    }
}

#[test]
fn a_lost_applied_row_discards_the_store() {
    let machine = Machine::new(22);
    let acknowledged = run(&machine, 0..20);
    let mut batch = Batch::default();
    batch.delete([0, b'a']);
    machine.stores.only().commit(&batch).unwrap();
    expect_rebuilt(&machine, &acknowledged, "gen-2");
}

#[test]
fn an_unreadable_host_row_discards_the_store() {
    let machine = Machine::new(23);
    let acknowledged = run(&machine, 0..20);
    let mut batch = Batch::default();
    batch.put([0, b'a'], &b"nonsense"[..]);
    machine.stores.only().commit(&batch).unwrap();
    expect_rebuilt(&machine, &acknowledged, "gen-2");
}

/// Checks that the next start rebuilds the store after `read` has read a damaged row.
fn expect_mended(seed: u64, read: impl AsyncFnOnce(&RaftHost)) {
    expect_mended_on(Machine::new(seed), read);
}

fn expect_mended_on(mut machine: Machine, read: impl AsyncFnOnce(&RaftHost)) {
    let mut acknowledged = run_with_snapshots(&machine);
    boot(async {
        let host = machine.start().await.unwrap();
        host.propose("rot".into()).await.unwrap();
        host.shutdown().await.unwrap();
    });
    machine.stores.rotten = Some("gen-1");
    acknowledged.extend(run(&machine, 2_000..2_005));
    boot(async { read(&machine.start().await.unwrap()).await });
    expect_rebuilt(&machine, &acknowledged, "gen-2");
}

#[test]
fn a_damaged_row_stops_the_voter_only_once() {
    expect_mended(29, async |host| {
        host.propose("rot again".into()).await.unwrap_err();
    });
}

/// Otherwise the voter would stop after every start.
#[test]
fn a_row_that_is_not_found_by_its_key_stops_the_voter_only_once() {
    let mut machine = Machine::new(32);
    machine.stores.only_by_key = true;
    expect_mended_on(machine, async |host| {
        host.propose("rot again".into()).await.unwrap_err();
    });
}

/// A merge may find the damage before any entry reads the row.
#[test]
fn a_store_that_failed_to_sync_is_checked() {
    let machine = Machine::new(33);
    let fails = machine.stores.fail_syncs.clone();
    expect_mended_on(machine, async |host| {
        fails.store(true, Ordering::Relaxed);
        host.snapshot().await.unwrap_err();
        fails.store(false, Ordering::Relaxed);
    });
}

/// Otherwise no snapshot could be built any more, and the log would grow without bound.
#[test]
fn a_damaged_row_that_a_snapshot_reads_is_repaired_by_the_next_start() {
    expect_mended(30, async |host| {
        host.snapshot().await.unwrap_err();
        host.read().await.expect("it goes on");
    });
}

#[test]
fn a_damaged_row_that_a_client_reads_is_repaired_by_the_next_start() {
    expect_mended(31, async |host| {
        let metadata = Metadata::new(host.clone(), Arc::new(RealClock::new()));
        let access_key = "rot".to_owned();
        let query = Query {
            query: Some(Asked::GetUser(GetUser {
                access_key,
                sealed: true,
            })),
        };
        let error = metadata.query(query).await.unwrap_err();
        assert!(error.to_string().contains("checksum"), "{error}");
        host.read().await.expect("it goes on");
    });
}

#[test]
fn an_empty_store_behind_a_purged_log_is_rebuilt_from_the_newest_snapshot() {
    let machine = Machine::new(24);
    let acknowledged = run_with_snapshots(&machine);
    machine.stores.put("gen-1", MemoryStore::new());
    expect_rebuilt(&machine, &acknowledged, "gen-2");
}

#[test]
fn a_store_below_the_purged_log_is_not_used() {
    let machine = Machine::new(25);
    // An old copy of the store, from before the log was purged.
    let early = run(&machine, 1_000..1_005);
    let old = machine.stores.only().crash_keeping(u64::MAX);
    let mut acknowledged = run_with_snapshots(&machine);
    acknowledged.extend(early);
    machine.stores.put("gen-1", old);
    expect_rebuilt(&machine, &acknowledged, "gen-2");
}

fn snapshots(machine: &Machine) -> Vec<String> {
    let names = machine.disk.list("snapshots").unwrap();
    names
        .into_iter()
        .map(|name| format!("snapshots/{name}"))
        .collect()
}

#[test]
fn if_the_newest_snapshot_is_damaged_the_older_one_is_used() {
    for (at, bit) in [(3, 0), (60, 1), (200, 2), (600, 5)] {
        let machine = Machine::new(26);
        let acknowledged = run_with_snapshots(&machine);
        let files = snapshots(&machine);
        assert_eq!(files.len(), 2);
        machine.disk.flip(&files[1], at, bit).unwrap();
        machine.stores.put("gen-1", MemoryStore::new());
        boot(async {
            let host = machine.start().await.unwrap();
            check(
                host.read().await.unwrap().as_ref(),
                &acknowledged,
                "from the older",
            );
        });
    }
}

#[test]
fn without_a_good_snapshot_a_lost_store_cannot_be_rebuilt() {
    let machine = Machine::new(27);
    run_with_snapshots(&machine);
    for file in snapshots(&machine) {
        machine.disk.flip(&file, 300, 0).unwrap();
    }
    machine.stores.put("gen-1", MemoryStore::new());
    let error = boot(async { machine.start().await.unwrap_err() });
    expect_refusal(&error, "cannot be rebuilt", Remedy::Backup);
    // The next attempt fails in the same way.
    let error = boot(async { machine.start().await.unwrap_err() });
    expect_refusal(&error, "cannot be rebuilt", Remedy::Backup);
}

#[test]
fn a_damaged_snapshot_does_no_harm_while_the_store_is_good() {
    let machine = Machine::new(28);
    let acknowledged = run_with_snapshots(&machine);
    for file in snapshots(&machine) {
        machine.disk.flip(&file, 300, 0).unwrap();
    }
    expect_rebuilt(&machine, &acknowledged, "gen-1");
}

/// The store has entries that the journal has lost, so the journal is damaged.
#[test]
fn a_journal_older_than_the_store_is_refused() {
    let machine = Machine::new(29);
    run(&machine, 0..5);
    let old_disk = machine.disk.after_kill();
    run(&machine, 5..10);
    let mixed = Machine {
        disk: old_disk,
        ..machine.clone()
    };
    let error = boot(async { mixed.start().await.unwrap_err() });
    expect_refusal(&error, "do not fit", Remedy::Salvage);
}

#[test]
fn a_journal_of_another_history_is_refused() {
    let machine = Machine::new(30);
    run(&machine, 0..5);
    let other_disk = machine.disk.after_kill();
    let stores = machine.stores.crash_keeping(u64::MAX);
    // From here on there are two histories with different terms.
    run(&machine, 5..8);
    let other = Machine {
        disk: other_disk,
        stores,
        ..machine.clone()
    };
    run(&other, 100..101);
    run(&other, 101..110);
    let mixed = Machine {
        disk: other.disk.clone(),
        ..machine
    };
    let error = boot(async { mixed.start().await.unwrap_err() });
    expect_refusal(&error, "do not fit", Remedy::Salvage);
}

#[test]
fn the_error_of_a_damaged_journal_names_the_place() {
    let machine = Machine::new(31);
    run(&machine, 0..5);
    boot(async {
        let host = machine.start().await.unwrap();
        host.shutdown().await.unwrap();
    });
    machine
        .disk
        .flip("journal/segment-000001", 4_096 + 100, 0)
        .unwrap();
    machine.stores.put("gen-1", MemoryStore::new());
    let error = boot(async { machine.start().await.unwrap_err() });
    expect_refusal(&error, "segment-000001 bytes 4096..", Remedy::Backup);
}

#[test]
fn a_lost_generation_file_is_written_again() {
    let machine = Machine::new(32);
    let acknowledged = run_with_snapshots(&machine);
    machine.disk.poke("generation", 0, &[0; 8_192]).unwrap();
    boot(async {
        let host = machine.start().await.unwrap();
        check(
            host.read().await.unwrap().as_ref(),
            &acknowledged,
            "pointer lost",
        );
    });
    let (_, machine) = ((), Machine::new(33));
    let acknowledged = run(&machine, 0..10);
    machine.disk.flip("generation", 4_096 + 20, 0).unwrap();
    boot(async {
        let host = machine.start().await.unwrap();
        check(
            host.read().await.unwrap().as_ref(),
            &acknowledged,
            "one slot lost",
        );
    });
}
