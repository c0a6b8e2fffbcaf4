//! Stores that join with data, and sites that leave.

use cairn_wire::metadata::change_encryption_key::Change as KeyChange;
use cairn_wire::metadata::{
    BeginSite, BroughtData, BucketSnapshotState, KeyState, RemoveUser, SumVersions,
};

use super::accounts::{add_version, change_key, kms_key, owner, put_record, put_user};
use super::bucket_snapshots::{freeze, list, shown};
use super::local_buckets::complete_sharing;
use super::*;
use crate::keyspace::user::RecordKey;

const OWN: &str = "own";

/// Returns a site, and a store with an account and a bucket of its own.
fn two_stores() -> [Site; 2] {
    let [east] = joined();
    let mut west = Site::empty(2);
    put_user(&mut west, "bob", "bobs-key");
    west.state.done(Command::CreateBucket(CreateBucket {
        name: OWN.to_owned(),
        owner: "bob".to_owned(),
        object_lock: true,
        ..CreateBucket::default()
    }));
    [east, west]
}

fn begin_join([east, west]: &mut [Site; 2], given_up: &[&str]) {
    east.state.done(sites(Change::Add(member(2))));
    west.state.done(sites(Change::Begin(Box::new(BeginSite {
        member: Some(member(2)),
        sponsor: Some(member(1)),
        sum_key: vec![7; 16].into(),
        data: Some(BroughtData {
            sponsor_ms: east.state.now_ms,
            given_up: given_up.iter().map(|id| (*id).to_owned()).collect(),
        }),
        ..BeginSite::default()
    }))));
}

fn complete_join(all: &mut [Site; 2]) {
    converge(all);
    complete_sharing(&mut all[1]);
    converge(all);
    assert!(!all[1].progress().brings_data);
}

fn leave(site: &mut Site, number: u32) {
    site.state.done(sites(Change::Leave(number)));
    complete_sharing(site);
    assert_eq!(site.tombstones(), 0);
    audit::check(&site.state);
}

#[test]
fn a_joining_store_accepts_writes_only_for_its_own_buckets() {
    let mut all = two_stores();
    begin_join(&mut all, &[]);
    let [east, west] = &mut all;
    while west.id(PHOTOS) == u64::MAX {
        west.merge(west.ask(east, 1).delta.unwrap());
    }
    assert_eq!(west.put(PHOTOS, "a", &[]).refusal(), Refusal::AwaitsSites);
    create(west, "meanwhile", false);
    for bucket in [OWN, "meanwhile"] {
        assert_eq!(west.put(bucket, "a", &[1]).refusal(), Refusal::None);
    }
    complete_join(&mut all);
    assert_eq!(assert_equal(&all).versions.len(), 3);
    assert_eq!(owner(&all[0], "bobs-key").unwrap(), "bob");
}

#[test]
fn a_snapshot_of_a_joining_store_arrives_after_all_of_its_versions() {
    let mut all = two_stores();
    for number in 0..200 {
        all[1].put(OWN, &number.to_string(), &[]);
    }
    begin_join(&mut all, &[]);
    freeze(&mut all[1], OWN, "monday");
    let [east, west] = &mut all;
    west.pull(east);
    west.state.done(Command::SumVersions(SumVersions {}));
    east.pull(west);
    assert!(list(east, OWN).is_empty());
    complete_join(&mut all);
    assert_equal(&all);
    assert_eq!(list(&all[0], OWN)[0].state(), BucketSnapshotState::Complete);
}

#[test]
fn a_kms_key_that_one_store_has_destroyed_does_not_destroy_its_namesake() {
    for destroying in [0, 1] {
        let mut all = two_stores();
        all.iter_mut()
            .for_each(|site| add_version(site, "material"));
        all[destroying].state.now_ms += 5_000;
        for change in [KeyChange::DeleteAfterMs(0), KeyChange::Delete(true)] {
            assert_eq!(change_key(&mut all[destroying], change), Refusal::None);
        }
        begin_join(&mut all, &[]);
        complete_join(&mut all);
        for key in all.iter().map(kms_key) {
            assert!(key.state() == KeyState::Enabled && key.versions.len() == 1);
        }
    }
}

#[test]
fn nothing_of_an_account_that_is_given_up_passes_to_its_namesake() {
    let mut all = two_stores();
    put_user(&mut all[0], "alice", "alice-key");
    put_user(&mut all[1], "alice", "other-key");
    put_record(&mut all[1], r#"{"name":"a"}"#);
    all[1].state.done(Command::RemoveUser(RemoveUser {
        access_key: "other-key".to_owned(),
        origin: None,
    }));
    begin_join(&mut all, &["alice"]);
    complete_join(&mut all);
    assert_equal(&all);
    assert_eq!(owner(&all[1], "alice-key").unwrap(), "alice");
    assert!(all[0].state.rows_of::<RecordKey>().is_empty());
}

#[test]
fn a_store_that_has_left_keeps_its_losers_until_their_keys_are_written() {
    let mut all = joined::<2>();
    set_defaults(&mut all[0], true, false);
    create(&mut all[0], OWN, false);
    converge(&mut all);
    for site in &mut all {
        site.put(OWN, "a", &[1]);
        site.put(OWN, "b", &[2]);
    }
    converge(&mut all);
    let [mut east, _] = all;
    for _ in 0..=limits::COUNT_OBJECTS_PER_ENTRY {
        east.put(OWN, "c", &[]);
        east.mark(OWN, "c");
    }
    let versions = east.contents().versions;
    leave(&mut east, 5);
    assert_eq!(east.contents().versions, versions);
    east.put(OWN, "a", &[]);
    east.mark(OWN, "a");
    east.mark(OWN, "b");
    assert_eq!(delete_bucket(&mut east, OWN).refusal(), Refusal::None);
    assert_eq!(east.tombstones(), 0);
    audit::check(&east.state);
}

#[test]
fn a_store_that_has_left_shares_the_versions_of_its_former_sites_and_shows_them_in_snapshots() {
    let mut all = joined::<2>();
    all[1].put(PHOTOS, "a", &[1]);
    converge(&mut all);
    leave(&mut all[0], 5);
    all[0].state.done(begin_site(1, 0));
    all[1] = Site::empty(6);
    begin_join(&mut all, &[]);
    complete_join(&mut all);
    assert_eq!(assert_equal(&all).versions.len(), 2);
    freeze(&mut all[1], PHOTOS, "monday");
    assert_eq!(shown(&all[1], PHOTOS, &list(&all[1], PHOTOS)[0]).len(), 2);
}
