//! State machines that exchange deltas. The rules themselves are tested in `cairn_sites`.

mod access;
mod accounts;
mod bookkeeping;
mod bucket_snapshots;
mod forks;
mod histories;
mod history_gaps;
mod joining;
mod local_buckets;
mod losers;
mod null_versions;
mod replication;
mod returning;
mod revocations;
mod site;
mod uniting;

use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_OF_SITES};
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    BucketDefaults, BucketSetting, ChangeEvent, CreateBucket, DeleteBucket, PutBucketSetting,
    PutLockConfiguration, PutObjectTags, PutQuota, Quota, Retention, RetentionMode, SharedVersion,
    Tag, Versioning,
};

use self::site::{
    PHOTOS, Site, assert_equal, begin_site, converge, joined, joined_at, member, sites,
};
use super::*;
use crate::keyspace::chunk::ChunkKey;
use crate::keyspace::site::{ProgressKey, RestrictionsKey};
use crate::testing::versions::put_versioning;

fn set(site: &mut Site, bucket: &str, kind: u32, document: &str) -> Reply {
    let document = Bytes::copy_from_slice(document.as_bytes());
    site.run(Command::PutBucketSetting(PutBucketSetting {
        bucket: site.id(bucket),
        setting: Some(BucketSetting { kind, document }),
        ..PutBucketSetting::default()
    }))
}

fn tag(site: &mut Site, version: &Bytes, value: &str) -> Reply {
    let (bucket, key) = site.place_of(version);
    let (name, value) = ("colour".to_owned(), value.to_owned());
    site.run(Command::PutObjectTags(PutObjectTags {
        bucket,
        key,
        version: version.clone(),
        tags: vec![Tag { key: name, value }],
        origin: None,
    }))
}

fn create(site: &mut Site, name: &str, object_lock: bool) -> Reply {
    site.run(Command::CreateBucket(CreateBucket {
        name: name.to_owned(),
        owner: "alice".to_owned(),
        object_lock,
        ..CreateBucket::default()
    }))
}

fn set_defaults(site: &mut Site, without_versioning: bool, local: bool) -> Reply {
    site.run(sites(Change::Defaults(BucketDefaults {
        without_versioning,
        local,
    })))
}

fn delete_bucket(site: &mut Site, name: &str) -> Reply {
    site.run(Command::DeleteBucket(DeleteBucket {
        name: name.to_owned(),
        ..DeleteBucket::default()
    }))
}

fn enable_lock(site: &mut Site, bucket: &str) -> Reply {
    site.run(Command::PutLockConfiguration(PutLockConfiguration {
        bucket: site.id(bucket),
        ..PutLockConfiguration::default()
    }))
}

fn until(mode: RetentionMode, until_ms: u64) -> Option<Retention> {
    let mode = mode.into();
    Some(Retention { mode, until_ms })
}

/// Returns two sites that have one version in a bucket with object lock, and this version.
fn with_version() -> ([Site; 2], Bytes) {
    let mut all = joined();
    enable_lock(&mut all[0], PHOTOS);
    let version = all[0].put(PHOTOS, "a", &[1, 2]).version;
    converge(&mut all);
    (all, version)
}

#[test]
fn a_cluster_below_the_level_of_sites_cannot_become_one() {
    let mut state = State::with_bucket().raised_to(9);
    assert_eq!(state.run(begin_site(1, 0)).detail, "unknown command");
    assert!(state.row(&ProgressKey).is_none());
}

#[test]
fn the_first_site_of_an_older_level_needs_versioning_and_a_joining_one_no_buckets() {
    let mut site = Site::at_level(State::with_bucket(), 1, LEVEL_OF_SITES);
    for (sponsor, refusal) in [(0, Refusal::BucketState), (2, Refusal::BucketNotEmpty)] {
        let reply = site.run(begin_site(1, sponsor));
        assert!(
            reply.refusal() == refusal && reply.detail.ends_with(PHOTOS),
            "{reply:?}"
        );
    }
    let [mut site] = joined();
    create(&mut site, "new", false);
    assert_eq!(
        site.contents().buckets["new"].0.versioning(),
        Versioning::Enabled
    );
    assert_eq!(
        site.run(put_versioning(Versioning::Suspended)).refusal(),
        Refusal::BucketState
    );
}

#[test]
fn a_joining_site_gets_what_is_older_than_the_sites_and_writes_only_afterwards() {
    let [mut first] = joined();
    first.put(PHOTOS, "old", &[1]);
    let mut second = Site::empty(2);
    first.state.done(sites(Change::Add(member(2))));
    second.state.done(begin_site(2, 1));
    assert_eq!(
        create(&mut second, "new", false).refusal(),
        Refusal::NoSuchUser
    );
    // The first page has both members and the account.
    second.merge(second.ask(&first, 3).delta.unwrap());
    assert_eq!(
        create(&mut second, "new", false).refusal(),
        Refusal::AwaitsSites
    );
    second.pull(&first);
    assert_eq!(assert_equal(&[first, second.clone()]).versions.len(), 2);
    assert_eq!(create(&mut second, "new", false).refusal(), Refusal::None);
}

#[test]
fn the_highest_version_is_current_at_every_site_in_whatever_order_it_arrives() {
    let mut all = joined::<3>();
    all[0].state.now_ms += 30;
    let newest = all[0].put(PHOTOS, "a", &[1]).version;
    all[1].state.now_ms += 20;
    all[1].mark(PHOTOS, "a");
    all[2].state.now_ms += 10;
    all[2].put(PHOTOS, "a", &[]);
    converge(&mut all);
    let contents = assert_equal(&all);
    assert!(contents.versions.len() == 4 && contents.versions[&newest].2);

    // The delete marker is the highest version now.
    all[2].delete(&newest);
    converge(&mut all);
    let current = assert_equal(&all)
        .versions
        .into_values()
        .filter(|(_, _, is_current, _)| *is_current);
    assert_eq!(
        current.map(|(_, key, ..)| key).collect::<Vec<_>>(),
        [b"old"]
    );
}

#[test]
fn a_write_sorts_after_a_received_version_from_a_clock_that_is_ahead() {
    let [mut slow, mut fast] = joined();
    fast.state.now_ms += 100_000;
    let received = fast.put(PHOTOS, "a", &[]).version;
    let delta = slow.ask(&fast, 100).delta.unwrap();
    let early = slow.merge(delta.clone());
    assert!(
        early.refusal() == Refusal::TooSoon && early.detail.contains("60 seconds"),
        "{early:?}"
    );
    slow.state.now_ms += 50_000;
    assert_eq!(slow.merge(delta).refusal(), Refusal::None);
    assert!(slow.put(PHOTOS, "a", &[]).version > received);
}

#[test]
fn a_repeated_delta_changes_nothing_and_nothing_is_sent_back() {
    let [mut here, mut there] = joined();
    there.put(PHOTOS, "a", &[1]);
    let delta = here.ask(&there, 100).delta.unwrap();
    here.merge(delta.clone());
    let merged = here.progress();
    here.merge(delta);
    assert_eq!(here.progress(), merged);
    assert_eq!(there.ask(&here, 100).delta.unwrap().rows, []);
    let last = here.state.changes(&Bytes::new()).pop().unwrap();
    assert_eq!((last.event(), last.sender), (ChangeEvent::ObjectPut, 2));
    assert_equal(&[here, there]);
}

#[test]
fn a_delta_can_be_merged_in_several_entries_of_which_the_last_moves_the_vector() {
    let [mut here, mut there] = joined();
    create(&mut there, "new", false);
    for kind in [1, 2] {
        set(&mut there, "new", kind, "document");
    }
    let whole = here.ask(&there, 100).delta.unwrap();
    let (mut first, mut last) = (whole.clone(), whole.clone());
    first.extent = None;
    for (delta, kind) in [(&mut first, 2), (&mut last, 1)] {
        let Some(Row::Bucket(bucket)) = &mut delta.rows[0].row else {
            panic!("{whole:?}");
        };
        bucket.settings.retain(|setting| setting.kind != kind);
    }
    here.merge(first);
    assert_eq!(here.contents().buckets["new"].1.len(), 1);
    assert_eq!(here.ask(&there, 100).delta.unwrap().rows, whole.rows);
    here.merge(last);
    assert_eq!(here.ask(&there, 100).delta.unwrap().rows, []);
    assert_equal(&[here, there]);
}

#[test]
fn a_write_of_a_client_does_not_change_the_row_of_the_progress() {
    let [mut site, _] = joined();
    let (stored, shown) = (site.state.row(&ProgressKey), site.progress());
    site.put(PHOTOS, "a", &[]);
    assert_eq!(site.state.row(&ProgressKey), stored);
    assert_ne!(site.progress().vector, shown.vector);
}

#[test]
fn a_deletion_releases_the_chunks_at_every_site() {
    let (mut all, version) = with_version();
    all[1].delete(&version);
    all[1].purge();
    assert_ne!(all[1].tombstones(), 0);
    converge(&mut all);
    assert!(!assert_equal(&all).versions.contains_key(&version));
    for site in &all {
        assert!(
            site.state
                .rows_of::<ChunkKey>()
                .iter()
                .all(|(_, chunk)| chunk.refs == 0)
        );
    }
}

#[test]
fn a_legal_hold_brings_a_deleted_version_back_with_its_content_and_its_newest_tags() {
    let (mut all, version) = with_version();
    all[1].lock(&version, None, Some(true));
    tag(&mut all[0], &version, "red");
    all[0].delete(&version);
    converge(&mut all);
    let (.., row) = &assert_equal(&all).versions[&version];
    assert_eq!(row.attributes.as_ref().unwrap().tags[0].value, "red");
    assert_eq!(all[0].delete(&version), Refusal::ObjectLocked);
}

#[test]
fn a_retention_in_compliance_mode_holds_against_a_newer_change_of_another_site() {
    let (mut all, version) = with_version();
    let now_ms = all[0].state.now_ms;
    all[0].lock(
        &version,
        until(RetentionMode::Compliance, now_ms + 9_000),
        None,
    );
    all[1].state.now_ms += 1_000;
    all[1].lock(
        &version,
        until(RetentionMode::Governance, now_ms + 2_000),
        None,
    );
    converge(&mut all);
    assert_equal(&all);
    let site = &mut all[1];
    site.state.now_ms = now_ms + 8_000;
    assert_eq!(site.delete(&version), Refusal::ObjectLocked);
    assert_eq!(
        site.lock(&version, Some(Retention::default()), None),
        Refusal::ObjectLocked
    );
    site.state.now_ms = now_ms + 9_000;
    assert_eq!(site.delete(&version), Refusal::None);
}

#[test]
fn a_bucket_that_gets_a_version_while_another_site_deletes_it_stays_with_its_protections() {
    let mut all = joined::<2>();
    create(&mut all[0], "both", true);
    set(&mut all[0], "both", 1, "cors");
    converge(&mut all);
    assert_eq!(delete_bucket(&mut all[0], "both").refusal(), Refusal::None);
    all[1].put("both", "a", &[1]);
    converge(&mut all);
    let (bucket, settings) = &assert_equal(&all).buckets["both"];
    assert!(bucket.object_lock && settings[0].1.document == "cors");
}

#[test]
fn replication_rules_and_quotas_stay_at_their_site() {
    let [mut here, mut there] = joined();
    there.run(Command::PutQuota(PutQuota {
        bucket: there.id(PHOTOS),
        quota: Some(Quota {
            bytes: 1,
            versions: 1,
        }),
        ..PutQuota::default()
    }));
    set(&mut here, PHOTOS, 15, "rules");
    here.put(PHOTOS, "a", &[1]);
    there.pull(&here);
    let contents = there.contents();
    assert!(contents.versions.len() == 2 && contents.buckets[PHOTOS].1.is_empty());
    assert_eq!(
        there.put(PHOTOS, "b", &[]).refusal(),
        Refusal::QuotaExceeded
    );
}

#[test]
fn deletions_arrive_although_the_change_log_has_lost_them() {
    let (mut all, version) = with_version();
    all[0].delete(&version);
    (0..100).for_each(|number| drop(all[0].put(PHOTOS, &format!("{}", number % 30), &[])));
    all[0].trim();
    converge(&mut all);
    assert_eq!(assert_equal(&all).versions.len(), 101);
}

#[test]
fn a_restored_site_gets_its_own_versions_back_before_it_writes() {
    let mut all = joined::<2>();
    let backup = all[1].clone();
    let lost = all[1].put(PHOTOS, "a", &[1]).version;
    converge(&mut all);
    all[1] = backup;
    all[1].restore(7);
    assert_eq!(all[1].put(PHOTOS, "b", &[]).refusal(), Refusal::AwaitsSites);
    converge(&mut all);
    assert!(assert_equal(&all).versions.contains_key(&lost));
    assert_eq!(all[1].put(PHOTOS, "b", &[]).refusal(), Refusal::None);
}

#[test]
fn a_site_from_a_backup_that_lacks_a_purged_deletion_is_refused() {
    let (mut all, version) = with_version();
    let mut restored = all[1].clone();
    all[0].delete(&version);
    converge(&mut all);
    restored.restore(7);
    assert!(
        restored
            .ask(&all[0], 100)
            .refusal
            .contains("restored from a backup")
    );
    let delta = all[0].ask(&restored, 100).delta.unwrap();
    assert_eq!(all[0].merge(delta).refusal(), Refusal::RowChanged);
}

#[test]
fn what_a_removed_site_has_sent_reaches_the_others_and_nothing_more() {
    let [mut first, second, mut removed] = joined();
    let sent = removed.put(PHOTOS, "a", &[]).version;
    first.pull(&removed);
    first.state.done(sites(Change::Remove(3)));
    let mut all = [first, second];
    converge(&mut all);
    removed.delete(&sent);
    for site in &mut all {
        let delta = site.ask(&removed, 100).delta.unwrap();
        assert!(site.merge(delta).detail.contains("removed"));
        assert_eq!(
            site.run(sites(Change::Add(member(3)))).refusal(),
            Refusal::RowChanged
        );
    }
    assert!(assert_equal(&all).versions.contains_key(&sent));
}

#[test]
fn a_malformed_row_refuses_the_whole_delta() {
    type Damage = fn(&mut SharedVersion);
    let [mut here, mut there] = joined();
    there.put(PHOTOS, "a", &[]);
    there.put(PHOTOS, "b", &[]);
    let before = (here.progress(), here.contents());
    let damages: [Damage; 5] = [
        |row| row.key.clear(),
        |row| row.version = vec![0xff; 12].into(),
        |row| row.length += 1,
        |row| row.bucket_owner.clear(),
        |row| row.stamps.get_or_insert_default().protections = vec![0x80; 13].into(),
    ];
    for damage in damages {
        let mut delta = here.ask(&there, 100).delta.unwrap();
        let Some(Row::Version(row)) = &mut delta.rows[1].row else {
            panic!("{delta:?}");
        };
        damage(row);
        assert_eq!(here.merge(delta).refusal(), Refusal::Malformed);
        assert_eq!((here.progress(), here.contents()), before);
    }
}

#[test]
fn only_a_change_that_knew_a_lock_can_weaken_it() {
    for first in [0, 1] {
        let (mut all, version) = with_version();
        let lock = |site: &Site| {
            site.contents().versions[&version]
                .3
                .attributes
                .clone()?
                .lock
        };
        let long = until(RetentionMode::Governance, u64::MAX);
        let short = until(RetentionMode::Governance, u64::MAX / 2);
        all[0].lock(&version, long, Some(true));
        all[1].state.now_ms += 100;
        all[1].lock(&version, short, Some(false));
        all.swap(0, first);
        converge(&mut all);
        assert_equal(&all);
        assert!(lock(&all[0]).is_some_and(|lock| lock.retention == long && lock.legal_hold));
        all[1].lock(&version, short, Some(false));
        converge(&mut all);
        assert!(lock(&all[0]).is_some_and(|lock| lock.retention == short && !lock.legal_hold));
    }
}
