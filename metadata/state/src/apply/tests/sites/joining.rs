//! Stores that join with data, and sites that leave.

use cairn_wire::metadata::change_encryption_key::Change as KeyChange;
use cairn_wire::metadata::{
    AccountRecord, BeginSite, BroughtData, BucketSnapshotState, FormerMembership, KeyState,
    RemoveUser, SharedRecord, SharedRow, SumVersions,
};

use super::accounts::{add_version, change_key, kms_key, owner, put_record, put_user};
use super::bucket_snapshots::{freeze, list, shown};
use super::local_buckets::complete_sharing;
use super::site::assert_equal_rows;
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
            again: None,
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

/// Lets the second site, which has left, join again as the member 3.
fn join_again([east, west]: &mut [Site; 2], again: FormerMembership) -> Refusal {
    east.state.done(sites(Change::Remove(2)));
    east.state.done(sites(Change::Add(member(3))));
    let progress = east.progress();
    let again = FormerMembership {
        known: progress.vector,
        foreign_numbers: progress.positions,
        ..again
    };
    west.run(sites(Change::Begin(Box::new(BeginSite {
        member: Some(member(3)),
        sponsor: Some(member(1)),
        sum_key: vec![7; 16].into(),
        data: Some(BroughtData {
            sponsor_ms: east.state.now_ms,
            given_up: Vec::new(),
            again: Some(Box::new(again)),
        }),
        ..BeginSite::default()
    }))))
    .refusal()
}

#[test]
fn a_store_that_joins_again_gets_deletions_and_brings_its_new_versions() {
    let mut all = joined::<2>();
    let deleted = all[0].put(PHOTOS, "deleted", &[1]).version;
    put_record(&mut all[0], r#"{"name":"a"}"#);
    converge(&mut all);
    leave(&mut all[1], 5);
    let [east, west] = &mut all;
    assert_eq!(east.delete(&deleted), Refusal::None);
    east.put(PHOTOS, "east", &[2]);
    put_record(east, r#"{"name":"b"}"#);
    let records = east.state.rows_of::<RecordKey>();
    west.put(PHOTOS, "west", &[3]);
    create(west, OWN, true);
    west.put(OWN, "a", &[4]);
    let again = FormerMembership {
        own_buckets: vec![OWN.to_owned()],
        united_buckets: 1,
        ..FormerMembership::default()
    };
    assert_eq!(join_again(&mut all, again), Refusal::None);
    complete_join(&mut all);
    assert_eq!(assert_equal_rows(&all).versions.len(), 4);
    assert_eq!(all[1].state.rows_of::<RecordKey>(), records);
}

#[test]
fn a_store_that_joins_again_deletes_the_users_that_the_others_have_deleted() {
    let mut all = joined::<2>();
    put_record(&mut all[0], r#"{"name":"a"}"#);
    converge(&mut all);
    leave(&mut all[1], 5);
    let row = Some(Row::Record(SharedRecord {
        account: "alice".to_owned(),
        record: Some(AccountRecord {
            kind: 1,
            name: "anna".to_owned(),
            document: Bytes::new(),
        }),
        ..SharedRecord::default()
    }));
    let again = FormerMembership {
        united_buckets: 1,
        deleted: vec![SharedRow { row }],
        ..FormerMembership::default()
    };
    assert_eq!(join_again(&mut all, again), Refusal::None);
    assert!(all[1].state.rows_of::<RecordKey>().is_empty());
}

#[test]
fn a_bucket_that_the_check_has_not_seen_is_not_united() {
    let mut all = joined::<2>();
    leave(&mut all[1], 5);
    let refusal = join_again(&mut all, FormerMembership::default());
    assert_eq!(refusal, Refusal::BucketNotEmpty);
}
