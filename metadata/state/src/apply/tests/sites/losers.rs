//! The versions that have lost a conflict.

use cairn_wire::metadata::{
    ConflictPolicy, DeleteVersion, DeleteVersions, DueCondition, FindDue, ListConflicts,
    PutSiteOptions, SiteOptions, VersionState,
};

use super::*;
use crate::keyspace::object::{ObjectKey, ObjectRow};

const PLAIN: &str = "plain";

pub(super) fn keeps_id(row: &ObjectRow) -> bool {
    let defeat = row.stamps.as_ref().and_then(|one| one.defeat.as_deref());
    defeat.is_some_and(|defeat| defeat.keeps_id)
}

pub(super) fn decide_manually(site: &mut Site, bucket: &str) {
    site.run(Command::PutSiteOptions(PutSiteOptions {
        bucket: site.id(bucket),
        options: Some(SiteOptions {
            conflicts: ConflictPolicy::Manual.into(),
            ..SiteOptions::default()
        }),
        origin: None,
    }));
}

/// The older and the newer version of each conflict.
pub(super) fn conflicts(site: &Site, bucket: &str) -> Vec<(Bytes, Bytes)> {
    if !site.contents().buckets.contains_key(bucket) {
        return Vec::new();
    }
    let query = ListConflicts {
        bucket: site.id(bucket),
        after: Bytes::new(),
    };
    let Kind::Conflicts(page) = site.state.answer(Asked::ListConflicts(query)) else {
        unreachable!()
    };
    let all = page.conflicts.into_iter();
    all.map(|one| (one.older.unwrap().version, one.newer))
        .collect()
}

/// Writes a version with an ETag of its own.
pub(super) fn write(site: &mut Site, bucket: &str, key: &str) -> Bytes {
    let Command::PutObject(mut put) = put_inline(key, b"text") else {
        unreachable!()
    };
    put.bucket = site.id(bucket);
    put.attributes.get_or_insert_default().etag = format!("{:x}", site.progress().positions);
    site.run(Command::PutObject(put)).version
}

/// Lets the first two sites write one key concurrently. Returns the loser and the winner.
fn conflict(all: &mut [Site], bucket: &str) -> (Bytes, Bytes) {
    all[0].state.now_ms += 100;
    all[1].state.now_ms += 200;
    let both = (
        write(&mut all[0], bucket, "a"),
        write(&mut all[1], bucket, "a"),
    );
    converge(all);
    both
}

fn without_versioning<const N: usize>() -> [Site; N] {
    let mut all = joined();
    set_defaults(&mut all[0], true, false);
    create(&mut all[0], PLAIN, false);
    converge(&mut all);
    all
}

fn versions(all: &[Site]) -> Vec<Bytes> {
    let mut versions = assert_equal(all).versions;
    versions.retain(|_, (bucket, ..)| bucket == PLAIN);
    versions.into_keys().collect()
}

fn current(site: &Site) -> Option<Bytes> {
    let (bucket, key) = (site.id(PLAIN), b"a".to_vec());
    Some(site.state.row(&ObjectKey { bucket, key })?.version)
}

fn delete_null(site: &mut Site) {
    site.run(Command::DeleteVersions(DeleteVersions {
        bucket: site.id(PLAIN),
        items: vec![DeleteVersion {
            key: "a".into(),
            ..DeleteVersion::default()
        }],
        ..DeleteVersions::default()
    }));
}

#[test]
fn under_the_manual_policy_a_loser_outlasts_writes_and_deletions_at_every_site() {
    for first in 0..3 {
        let mut all = without_versioning::<3>();
        decide_manually(&mut all[0], PLAIN);
        converge(&mut all);
        let (loser, winner) = conflict(&mut all, PLAIN);
        for at in [first, 0, 0, 1, 2] {
            let last = write(&mut all[at], PLAIN, "a");
            converge(&mut all);
            assert_eq!(versions(&all), [loser.clone(), last]);
        }
        all[first].mark(PLAIN, "a");
        converge(&mut all);
        assert!(versions(&all).contains(&loser));
        for site in &all {
            assert_eq!(current(site), None);
            assert_eq!(conflicts(site, PLAIN), [(loser.clone(), winner.clone())]);
        }
        all[1].delete(&loser);
        converge(&mut all);
        assert!(versions(&all).is_empty());
    }
}

#[test]
fn under_the_manual_policy_a_loser_outlasts_a_write_of_a_site_that_missed_the_conflict() {
    let mut all = without_versioning::<2>();
    decide_manually(&mut all[0], PLAIN);
    converge(&mut all);
    let [east, west] = &mut all;
    let loser = write(east, PLAIN, "a");
    west.state.now_ms += 100;
    write(west, PLAIN, "a");
    west.pull(east);
    write(east, PLAIN, "a");
    converge(&mut all);
    assert!(versions(&all).contains(&loser));
}

#[test]
fn a_loser_keeps_its_id_when_the_version_null_is_deleted_and_goes_with_the_next_write() {
    let mut all = without_versioning::<2>();
    let (loser, _) = conflict(&mut all, PLAIN);
    for at in [0, 0, 1] {
        delete_null(&mut all[at]);
        converge(&mut all);
        assert_eq!(current(&all[1]), Some(loser.clone()));
    }
    let next = write(&mut all[1], PLAIN, "a");
    converge(&mut all);
    assert_eq!(versions(&all), [next]);
}

#[test]
fn a_site_lists_a_conflict_whose_winner_it_never_had() {
    let mut all = joined::<3>();
    let [east, west, _] = &mut all;
    let loser = write(east, PHOTOS, "a");
    west.state.now_ms += 100;
    let winner = write(west, PHOTOS, "a");
    west.pull(east);
    write(west, PHOTOS, "a");
    west.delete(&winner);
    converge(&mut all);
    for site in &all {
        assert_eq!(conflicts(site, PHOTOS), [(loser.clone(), winner.clone())]);
    }
}

#[test]
fn lifecycle_rules_spare_the_losers_of_all_conflicts_only_under_the_manual_policy() {
    let mut all = joined::<2>();
    let losers = [0; 2].map(|_| conflict(&mut all, PHOTOS).0);
    write(&mut all[0], PHOTOS, "a");
    let due = |site: &Site| {
        let query = FindDue {
            bucket: site.id(PHOTOS),
            older: true,
            conditions: vec![DueCondition {
                state: VersionState::Noncurrent.into(),
                since_ms: u64::MAX,
                ..DueCondition::default()
            }],
            rows: 100,
            ..FindDue::default()
        };
        let Kind::Due(due) = site.state.answer(Asked::FindDue(query)) else {
            unreachable!()
        };
        let versions = due.versions.iter();
        versions.filter(|one| losers.contains(&one.version)).count()
    };
    assert_eq!(due(&all[0]), 2);
    decide_manually(&mut all[0], PHOTOS);
    assert_eq!(due(&all[0]), 0);
}
