//! Shared buckets without versioning.

use cairn_wire::metadata::{Conflict, ListConflicts, PutVersioning};

use super::*;

const PLAIN: &str = "plain";

pub(super) fn set_versioning(site: &mut Site, bucket: &str, versioning: Versioning) -> Reply {
    site.run(Command::PutVersioning(PutVersioning {
        bucket: site.id(bucket),
        versioning: versioning.into(),
        origin: None,
    }))
}

/// Returns sites whose bucket without versioning has the key `a`.
fn with_object<const N: usize>() -> [Site; N] {
    let mut all = joined();
    set_defaults(&mut all[0], true, false);
    create(&mut all[0], PLAIN, false);
    all[0].put(PLAIN, "a", &[1]);
    converge(&mut all);
    all
}

/// The versions of the bucket, the oldest first.
fn versions(site: &Site) -> Vec<Bytes> {
    let mut all = site.contents().versions;
    all.retain(|_, (bucket, ..)| bucket == PLAIN);
    all.into_keys().collect()
}

fn conflicts(site: &Site) -> Vec<Conflict> {
    let query = ListConflicts {
        bucket: site.id(PLAIN),
        after: Bytes::new(),
    };
    match site.state.answer(Asked::ListConflicts(query)) {
        Kind::Conflicts(answer) => answer.conflicts,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_overwritten_key_has_one_version_after_every_delta_and_leaves_no_tombstone() {
    let [mut east, mut west] = with_object();
    east.put(PLAIN, "a", &[2]);
    let last = east.put(PLAIN, "a", &[3]).version;
    // The first change names a version that is gone.
    west.merge(west.ask(&east, 1).delta.unwrap());
    assert_eq!(versions(&west), [last]);
    assert_equal(&[east, west]);
}

#[test]
fn a_late_version_stays_away_after_its_key_was_overwritten_and_deleted() {
    let [mut east, mut west] = with_object();
    east.put(PLAIN, "a", &[2]);
    let late = west.ask(&east, 100).delta.unwrap();
    east.put(PLAIN, "a", &[3]);
    east.mark(PLAIN, "a");
    west.pull(&east);
    assert_eq!(west.merge(late).refusal(), Refusal::None);
    assert!(versions(&west).is_empty());
}

#[test]
fn losers_are_listed_at_all_sites_and_go_with_the_deletion_of_their_key() {
    let mut all = with_object::<3>();
    for site in &mut all {
        site.put(PLAIN, "a", &[2]);
    }
    converge(&mut all);
    assert_equal(&all);
    for site in &all {
        let losers = conflicts(site)
            .into_iter()
            .rev()
            .map(|one| one.older.unwrap().version);
        assert_eq!(losers.collect::<Vec<_>>(), versions(site)[..2]);
    }
    all[1].mark(PLAIN, "a");
    assert_eq!(delete_bucket(&mut all[1], PLAIN).refusal(), Refusal::None);
    converge(&mut all);
    assert!(!assert_equal(&all).buckets.contains_key(PLAIN));
}

#[test]
fn deleting_the_null_version_by_its_id_keeps_the_loser() {
    let mut all = with_object::<2>();
    for site in &mut all {
        site.put(PLAIN, "a", &[2]);
    }
    converge(&mut all);
    let both = versions(&all[0]);
    all[0].delete(&both[1]);
    converge(&mut all);
    assert_equal(&all);
    assert_eq!(versions(&all[1]), both[..1]);
}

#[test]
fn a_write_survives_a_later_deletion_that_did_not_know_it() {
    let mut all = with_object::<2>();
    let written = all[0].put(PLAIN, "a", &[2]).version;
    all[1].state.now_ms += 100;
    all[1].put(PLAIN, "a", &[3]);
    let [east, west] = &mut all;
    east.pull(west);
    west.mark(PLAIN, "a");
    converge(&mut all);
    let (_, _, is_current, row) = &assert_equal(&all).versions[&written];
    assert!(*is_current && !row.versioned && conflicts(&all[0]).is_empty());
}

#[test]
fn a_lock_wins_over_an_overwrite_and_versioning_over_its_suspension() {
    let mut all = with_object::<2>();
    let held = versions(&all[0]).remove(0);
    set_versioning(&mut all[0], PLAIN, Versioning::Enabled);
    enable_lock(&mut all[0], PLAIN);
    assert_eq!(all[0].lock(&held, None, Some(true)), Refusal::None);
    all[1].state.now_ms += 100;
    set_versioning(&mut all[1], PLAIN, Versioning::Suspended);
    all[1].put(PLAIN, "a", &[2]);
    converge(&mut all);
    assert_eq!(
        assert_equal(&all).buckets[PLAIN].0.versioning(),
        Versioning::Enabled
    );
    assert_eq!(all[1].delete(&held), Refusal::ObjectLocked);
}

#[test]
fn united_buckets_have_versioning_if_one_of_them_had() {
    for plain in 0..2 {
        let mut all = joined::<2>();
        set_defaults(&mut all[plain], true, false);
        for site in &mut all {
            create(site, PLAIN, false);
            site.put(PLAIN, "a", &[]);
        }
        converge(&mut all);
        assert_eq!(
            assert_equal(&all).buckets[PLAIN].0.versioning(),
            Versioning::Enabled
        );
        assert_eq!(versions(&all[0]).len(), 2);
    }
}

#[test]
fn new_buckets_need_versioning_until_all_sites_are_upgraded() {
    let mut all = joined_at([FEATURE_LEVEL, LEVEL_OF_SITES]);
    let reply = set_defaults(&mut all[0], true, false);
    assert!(reply.refusal() == Refusal::OlderSite && reply.detail == "site-2");
    all[1].upgrade();
    converge(&mut all);
    assert_eq!(
        set_defaults(&mut all[0], true, false).refusal(),
        Refusal::None
    );
}
