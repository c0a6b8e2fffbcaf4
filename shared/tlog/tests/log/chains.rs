//! What an audit of the logs of a bucket finds.

use cairn_tlog::chain::FindingKind::{self, Lost, NewerFiles, Removed};
use cairn_tlog::chain::{ChainAudit, SignedCopy};
use cairn_tlog::{Checkpoint, Policy, Purpose, Signer, encode_hash, tree};
use serde_json::{Value, json};

use crate::memory::{Memory, ORIGIN, change, now, position};

const TODAY: &str = "2030-01-01T00:00:00.000Z";

fn saying(log: &Memory, statement: Value) -> Memory {
    log.with([statement.to_string().into_bytes()])
}

/// Returns a first log, whose changes have the numbers of their entries.
fn first_log(changes: u64) -> Memory {
    saying(&Memory::default(), json!({"event": "LogBegun"})).grown(changes, "a")
}

/// Returns a log that names the head of the first one, and has the changes after a number.
fn next_log(named: &Memory, source: &str, after: u64) -> Memory {
    let root = encode_hash(&tree::root(&named.leaves));
    let previous = json!({"origin": ORIGIN, "size": named.size(), "root": root, "source": source});
    let begun = json!({"event": "LogBegun", "after": position(after), "previous": previous});
    saying(&Memory::default(), begun)
}

fn without(log: &Memory, indexes: &[u64]) -> Memory {
    let mut log = log.clone();
    log.erase(|index| indexes.contains(&index));
    log
}

/// Returns the files of a log with an older checkpoint.
fn turned_back(log: &Memory, size: usize) -> Memory {
    let mut log = log.clone();
    log.leaves.truncate(size);
    log
}

fn key(generation: usize) -> Signer {
    let origin = format!("cairn/east/photos/{generation}-1");
    Signer::new(&origin, Purpose::Log, &[1; 32]).unwrap()
}

fn signed(generation: usize, log: &Memory) -> SignedCopy<Memory> {
    SignedCopy {
        paths: log
            .files
            .keys()
            .filter(|path| path.starts_with("tile/"))
            .cloned()
            .collect(),
        files: log.clone(),
        checkpoint: Checkpoint::sign(&key(generation), log.size(), tree::root(&log.leaves)),
    }
}

fn kinds(audit: &ChainAudit) -> Vec<FindingKind> {
    audit.findings.iter().map(|finding| finding.kind).collect()
}

/// Audits logs of successive generations.
fn findings(logs: &[&Memory]) -> Vec<FindingKind> {
    let copies: Vec<_> = logs
        .iter()
        .enumerate()
        .map(|(generation, log)| signed(generation, log))
        .collect();
    kinds(&now(ChainAudit::of(&copies, TODAY)).unwrap())
}

#[test]
fn a_blanked_entry_and_a_missing_bundle_are_found() {
    let mut log = first_log(300);
    assert_eq!(findings(&[&log]), []);
    assert_eq!(findings(&[&without(&log, &[300])]), [Removed]);
    log.files.remove("tile/entries/000");
    assert_eq!(findings(&[&log]), [Removed]);
}

#[test]
fn an_erasure_accounts_for_as_many_changes_before_it_as_it_names() {
    let erased = json!({"event": "EntriesErased", "entries": 2});
    let log = saying(&first_log(4), erased).with([change(5, "a")]);
    assert_eq!(findings(&[&without(&log, &[1, 3])]), []);
    for indexes in [&[1, 2, 3][..], &[6], &[0], &[1, 5]] {
        assert_eq!(
            findings(&[&without(&log, indexes)]),
            [Removed],
            "{indexes:?}"
        );
    }
}

#[test]
fn an_expiry_accounts_only_for_the_entries_before_its_border() {
    let expired = json!({"event": "EntriesExpired", "expired": {"0-1": 3, "0-2": 9}});
    let log = saying(&first_log(4), expired);
    assert_eq!(findings(&[&without(&log, &[1, 2])]), []);
    assert_eq!(findings(&[&without(&log, &[1, 2, 3])]), [Removed]);
}

#[test]
fn a_closed_log_may_be_empty_after_the_time_that_it_has_signed() {
    let emptied = |expires| {
        let closed = json!({"event": "LogClosed", "expires": expires});
        without(&saying(&first_log(2), closed), &[1, 2])
    };
    assert_eq!(findings(&[&emptied(TODAY)]), []);
    assert_eq!(findings(&[&emptied("2030-01-02T00:00:00.000Z")]), [Removed]);
}

#[test]
fn a_later_log_accounts_for_removals_from_an_earlier_one_but_only_once() {
    let first = without(&first_log(3), &[1, 3]);
    let next = next_log(&first, "store", 3).with([change(4, "a")]);
    let next = saying(
        &next,
        json!({"event": "EntriesExpired", "expired": {"0-1": 2}}),
    );
    let next = saying(&next, json!({"event": "EntriesErased", "entries": 1}));
    assert_eq!(findings(&[&first, &next]), []);
    assert_eq!(findings(&[&first, &without(&next, &[1])]), [Removed]);
}

#[test]
fn a_checkpoint_that_is_older_than_its_files_is_found_at_every_border_of_tiles() {
    for (size, more) in [(2, 1), (2, 600), (255, 1), (256, 1), (256, 256)] {
        let log = first_log(size - 1).grown(more, "a");
        assert_eq!(findings(&[&turned_back(&log, size as usize)]), [NewerFiles]);
    }
}

#[test]
fn changes_that_a_restore_has_lost_are_found_in_whichever_copy_shows_them() {
    let backup = first_log(2);
    let longer = backup.grown(2, "a");
    let synced_twice = turned_back(&longer, 3);
    let told = next_log(&longer, "witness", 2).with([change(8, "b"), change(9, "b")]);
    let untold = next_log(&backup, "backup", 2);
    assert_eq!(findings(&[&backup, &untold]), []);
    assert_eq!(findings(&[&backup, &told]), [Lost]);
    for old in [&longer, &synced_twice] {
        assert_eq!(findings(&[old, &told]), [Lost]);
        assert_eq!(findings(&[old, &untold]), [Lost]);
    }
    let alone = now(ChainAudit::of(&[signed(1, &told)], TODAY)).unwrap();
    assert_eq!(kinds(&alone), [Lost]);
}

#[test]
fn changes_that_the_next_log_has_again_are_not_lost() {
    let backup = first_log(2);
    let longer = backup.grown(2, "a");
    let next = next_log(&longer, "witness", 2).with([change(3, "a"), change(4, "a")]);
    for old in [&backup, &longer, &turned_back(&longer, 3)] {
        assert_eq!(findings(&[old, &next]), []);
    }
}

#[test]
fn a_log_that_the_backup_did_not_know_is_lost() {
    let first = first_log(2);
    assert_eq!(findings(&[&first, &first]), [Lost]);
    let next = saying(
        &next_log(&first, "backup", 2),
        json!({"event": "LogClosed"}),
    );
    assert_eq!(findings(&[&first, &next, &next]), [Lost]);
}

#[test]
fn an_earlier_log_must_be_the_one_that_the_next_names() {
    let next = next_log(&first_log(2), "store", 2);
    assert_eq!(findings(&[&first_log(1), &next]), [Removed]);
    let other = first_log(1).grown(1, "b");
    let refused = now(ChainAudit::of(
        &[signed(0, &other), signed(1, &next)],
        TODAY,
    ));
    assert!(refused.unwrap_err().0.contains("another history"));
}

#[test]
fn the_logs_of_a_bucket_include_those_that_a_log_or_the_policy_names() {
    let middle = next_log(&first_log(2), "store", 2);
    let mut audit = now(ChainAudit::of(&[signed(1, &middle)], TODAY)).unwrap();
    assert_eq!(kinds(&audit), []);
    audit.require_all_logs(&Policy::default().with_logs([key(2).verifier().clone()]));
    assert_eq!(kinds(&audit), [Removed, Removed]);
}

#[test]
fn every_file_beside_the_checkpoint_must_fit_it() {
    let log = Memory::of(2).grown(5, "a");
    assert_eq!(findings(&[&log]), []);
    let forged = Memory::default().grown(2, "b");
    for name in [
        "entries/000.p/2",
        "0/000.p/2",
        "entries/009",
        "1/000.p/2",
        "entries/0",
        "99/000",
        "notes",
    ] {
        let path = format!("tile/{name}");
        let bytes = forged.files.get(&path).cloned().unwrap_or_default();
        let mut copy = log.clone();
        copy.files.insert(path, bytes);
        assert_eq!(findings(&[&copy]), [NewerFiles], "{name}");
    }
}
