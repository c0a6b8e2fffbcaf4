//! Snapshots of buckets, in one cluster and at several sites.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{
    ApplyLifecycle, BucketSnapshotId, BucketSnapshotState, CountUsage, CreateBucketSnapshot,
    DeleteBucketSnapshot, DueCondition, FindDue, FindVersion, GetBucketSnapshots, JobState,
    LifecycleItem, ListObjects, ListedBucketSnapshot, SteerJob, StepJob, SubmitJob, VersionState,
};

use super::*;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::bucket_snapshot::BucketSnapshotTombstoneKey;
use crate::keyspace::job::JobKey;

const KEYS: [&str; 2] = ["a", "old"];

/// The versions that a snapshot shows, by their keys.
type Shown = BTreeMap<&'static str, Bytes>;

pub(super) fn freeze(site: &mut Site, bucket: &str, name: &str) -> Reply {
    site.run(Command::CreateBucketSnapshot(CreateBucketSnapshot {
        bucket: site.id(bucket),
        name: name.to_owned(),
        ..CreateBucketSnapshot::default()
    }))
}

pub(super) fn delete_oldest(site: &mut Site, bucket: &str) {
    let snapshot = list(site, bucket).first().map(id);
    site.run(Command::DeleteBucketSnapshot(DeleteBucketSnapshot {
        bucket: site.id(bucket),
        snapshot,
        ..DeleteBucketSnapshot::default()
    }));
}

fn id(one: &ListedBucketSnapshot) -> BucketSnapshotId {
    BucketSnapshotId {
        name: one.name.clone(),
        stamp: one.stamp.clone(),
    }
}

pub(super) fn list(site: &Site, bucket: &str) -> Vec<ListedBucketSnapshot> {
    match site
        .state
        .answer(Asked::GetBucketSnapshots(GetBucketSnapshots {
            bucket: bucket.to_owned(),
            name: String::new(),
        })) {
        Kind::BucketSnapshots(answer) => answer.snapshots,
        other => panic!("{other:?}"),
    }
}

fn states(site: &Site) -> Vec<BucketSnapshotState> {
    list(site, PHOTOS)
        .iter()
        .map(ListedBucketSnapshot::state)
        .collect()
}

/// Reads each key, and checks that the listing agrees.
pub(super) fn shown(site: &Site, bucket: &str, snapshot: &ListedBucketSnapshot) -> Shown {
    let mut shown = Shown::new();
    let mut lengths = Vec::new();
    for key in KEYS {
        let query = FindVersion {
            bucket: bucket.to_owned(),
            key: key.into(),
            which: Some(Which::Snapshot(Box::new(id(snapshot)))),
            ..FindVersion::default()
        };
        if let Kind::Found(found) = site.state.answer(Asked::FindVersion(query))
            && let Some(object) = found.object
        {
            lengths.push((key, object.length));
            shown.insert(key, object.version);
        }
    }
    let query = ListObjects {
        bucket: site.id(bucket),
        limit: 10,
        snapshot: Some(Box::new(id(snapshot))),
        ..ListObjects::default()
    };
    let Kind::List(page) = site.state.answer(Asked::ListObjects(query)) else {
        panic!("no listing")
    };
    assert!(
        page.listed()
            .unwrap()
            .iter()
            .map(|one| (one.key, one.length))
            .eq(lengths)
    );
    shown
}

fn oldest_shows(site: &Site) -> Shown {
    shown(site, PHOTOS, &list(site, PHOTOS)[0])
}

/// What each snapshot of a random history has shown first.
#[derive(Default)]
pub(super) struct FirstSights(BTreeMap<Bytes, Shown>);

impl FirstSights {
    /// Checks that complete snapshots show the same as ever, and also unconfirmed ones at the site that has made them.
    pub(super) fn check(&mut self, site: &Site) {
        for bucket in [PHOTOS, "videos"] {
            for one in list(site, bucket) {
                if one.state() == BucketSnapshotState::Complete
                    || one.is_own && one.state() == BucketSnapshotState::Unconfirmed
                {
                    let now = shown(site, bucket, &one);
                    assert_eq!(*self.0.entry(one.stamp).or_insert_with(|| now.clone()), now);
                }
            }
        }
    }
}

/// Returns a cluster that is no site. Its bucket has versioning and the null version `old`.
fn alone() -> Site {
    let mut state = State::with_bucket();
    state.done(put_inline("old", b"before"));
    let mut site = Site::of(state, 1);
    site.state
        .done(Command::CountUsage(CountUsage { bucket: 1 }));
    assert_eq!(
        freeze(&mut site, PHOTOS, "early").refusal(),
        Refusal::BucketState
    );
    site.state.done(put_versioning(Versioning::Enabled));
    site
}

#[test]
fn a_snapshot_holds_exactly_what_it_shows_until_it_is_deleted() {
    let mut site = alone();
    let replaced = site.put(PHOTOS, "a", &[1]).version;
    let held = site.put(PHOTOS, "a", &[2, 3]).version;
    freeze(&mut site, PHOTOS, "monday");
    let first = oldest_shows(&site);
    assert_eq!(first["a"], held);
    // A listing seeks after this many versions.
    let later: Vec<Bytes> = (0..70)
        .map(|_| site.put(PHOTOS, "a", &[]).version)
        .collect();
    site.mark(PHOTOS, "old");
    assert_eq!(site.delete(&replaced), Refusal::None);
    assert_eq!(site.delete(&later[0]), Refusal::None);
    for version in first.values() {
        assert_eq!(site.delete(version), Refusal::HeldBySnapshot);
    }
    assert_eq!(
        site.run(put_versioning(Versioning::Suspended)).refusal(),
        Refusal::HasSnapshots
    );
    assert_eq!(delete_bucket(&mut site, PHOTOS).detail, "monday");
    assert_eq!(oldest_shows(&site), first);
    audit::check(&site.state);

    delete_oldest(&mut site, PHOTOS);
    assert_eq!(site.delete(&held), Refusal::None);
    assert!(
        site.state
            .rows_of::<ChunkKey>()
            .iter()
            .all(|(_, row)| row.refs == 0)
    );
}

#[test]
fn a_delete_marker_is_held_only_while_it_hides_a_version() {
    let mut site = alone();
    let hidden = site.put(PHOTOS, "a", &[]).version;
    let marker = site.mark(PHOTOS, "a").deleted.remove(0).version;
    freeze(&mut site, PHOTOS, "monday");
    assert_eq!(site.delete(&marker), Refusal::HeldBySnapshot);
    assert_eq!(site.delete(&hidden), Refusal::None);
    assert_eq!(site.delete(&marker), Refusal::None);
}

#[test]
fn lifecycle_rules_skip_held_versions() {
    let mut site = alone();
    let held = site.put(PHOTOS, "a", &[]).version;
    freeze(&mut site, PHOTOS, "monday");
    let free = site.put(PHOTOS, "a", &[]).version;
    site.put(PHOTOS, "a", &[]);
    let state = VersionState::Noncurrent.into();
    let conditions = vec![DueCondition {
        state,
        since_ms: u64::MAX,
        ..DueCondition::default()
    }];
    let query = FindDue {
        bucket: 1,
        older: true,
        rows: 100,
        conditions,
        ..FindDue::default()
    };
    let Kind::Due(due) = site.state.answer(Asked::FindDue(query)) else {
        panic!("no page")
    };
    assert!(due.versions.iter().map(|one| &one.version).eq([&free]));

    let reply = site.run(Command::ApplyLifecycle(ApplyLifecycle {
        bucket: 1,
        settings: site.state.row(&BucketKey(1)).unwrap().settings,
        items: vec![LifecycleItem {
            key: "a".into(),
            version: held,
            state,
            ..LifecycleItem::default()
        }],
        origin: None,
    }));
    assert_eq!(reply.deleted[0].held_by, "monday");
}

#[test]
fn a_late_version_of_another_site_is_not_in_the_snapshot() {
    let mut all = joined::<2>();
    let known = all[0].put(PHOTOS, "a", &[1]).version;
    all[1].state.now_ms += 100;
    let late = all[1].put(PHOTOS, "a", &[]).version;
    all[0].state.now_ms += 200;
    assert!(known < late && late < freeze(&mut all[0], PHOTOS, "monday").version);
    assert_eq!(states(&all[0]), [BucketSnapshotState::Unconfirmed]);
    converge(&mut all);
    for site in &mut all {
        assert_eq!(oldest_shows(site)["a"], known);
        assert_eq!(states(site), [BucketSnapshotState::Complete]);
        assert_eq!(site.delete(&known), Refusal::HeldBySnapshot);
    }
}

#[test]
fn a_deletion_at_a_site_that_has_not_heard_of_the_snapshot_makes_it_incomplete() {
    let (mut all, version) = with_version();
    freeze(&mut all[0], PHOTOS, "monday");
    assert_eq!(all[1].delete(&version), Refusal::None);
    converge(&mut all);
    assert!(!assert_equal(&all).versions.contains_key(&version));
    assert!(
        all.iter()
            .all(|site| states(site) == [BucketSnapshotState::Incomplete])
    );
    delete_oldest(&mut all[1], PHOTOS);
    converge(&mut all);
    for site in &all {
        assert!(
            states(site).is_empty()
                && site
                    .state
                    .rows_of::<BucketSnapshotTombstoneKey>()
                    .is_empty()
        );
    }
}

/// Returns two sites, and the version that their scheduled snapshot holds. The second site has the `jobs` that read the
/// snapshot, which the first site has deleted.
fn deleted_while_read_by(jobs: &[&str], levels: [u32; 2]) -> ([Site; 2], Bytes) {
    let mut all = joined_at(levels);
    let held = all[0].put(PHOTOS, "a", &[1]).version;
    let creation = CreateBucketSnapshot {
        bucket: all[0].id(PHOTOS),
        name: "auto".to_owned(),
        scheduled: true,
        origin: None,
    };
    all[0].run(Command::CreateBucketSnapshot(creation));
    all[0].put(PHOTOS, "a", &[2]);
    converge(&mut all);
    for name in jobs {
        all[1].state.done(Command::SubmitJob(SubmitJob {
            name: (*name).to_owned(),
            kind: "copy".to_owned(),
            snapshots: vec![format!("{PHOTOS}--auto-s3alias")],
            ..SubmitJob::default()
        }));
    }
    delete_oldest(&mut all[0], PHOTOS);
    converge(&mut all);
    assert!(list(&all[0], PHOTOS).is_empty());
    (all, held)
}

fn steer(site: &mut Site, job: &str, state: JobState) {
    site.state.done(Command::SteerJob(SteerJob {
        name: job.to_owned(),
        state: state.into(),
        page: None,
    }));
}

#[test]
fn a_snapshot_that_another_site_prunes_stays_until_the_last_job_that_reads_it_has_ended() {
    let (all, _) = deleted_while_read_by(&[], [FEATURE_LEVEL; 2]);
    assert!(list(&all[1], PHOTOS).is_empty());

    let (mut all, held) = deleted_while_read_by(&["restore", "fork"], [FEATURE_LEVEL; 2]);
    steer(&mut all[1], "fork", JobState::Paused);
    steer(&mut all[1], "restore", JobState::Cancelled);
    assert_eq!(oldest_shows(&all[1])["a"], held);
    assert_eq!(all[1].delete(&held), Refusal::HeldBySnapshot);
    audit::check(&all[1].state);

    steer(&mut all[1], "fork", JobState::Active);
    let last_step = all[1].run(Command::StepJob(StepJob {
        name: "fork".to_owned(),
        ended: JobState::Done.into(),
        ..StepJob::default()
    }));
    assert_eq!(last_step.refusal(), Refusal::None);
    converge(&mut all);
    for site in &all {
        assert!(list(site, PHOTOS).is_empty());
        audit::check(&site.state);
    }
    assert_eq!(all[1].delete(&held), Refusal::None);
}

#[test]
fn a_job_never_reads_a_pruned_snapshot_that_has_lost_a_version() {
    let (mut all, held) = deleted_while_read_by(&["fork"], [FEATURE_LEVEL; 2]);
    assert_eq!(list(&all[1], PHOTOS).len(), 1);
    assert_eq!(all[0].delete(&held), Refusal::None);
    converge(&mut all);
    assert!(list(&all[1], PHOTOS).is_empty());
    steer(&mut all[1], "fork", JobState::Cancelled);
    assert!(!assert_equal(&all).versions.contains_key(&held));
}

#[test]
fn only_the_site_of_the_job_needs_the_level_that_keeps_a_pruned_snapshot() {
    let older = LEVEL_OF_SAFE_DEFAULTS - 1;
    let (all, _) = deleted_while_read_by(&["fork"], [FEATURE_LEVEL, older]);
    let job = all[1].state.row(&JobKey("fork".to_owned())).unwrap();
    assert!(job.snapshots.is_empty() && list(&all[1], PHOTOS).is_empty());

    let (mut all, held) = deleted_while_read_by(&["fork"], [older, FEATURE_LEVEL]);
    assert_eq!(oldest_shows(&all[1])["a"], held);
    assert_eq!(all[0].ask(&all[1], 100).delta.unwrap().rows, []);
    steer(&mut all[1], "fork", JobState::Cancelled);
    converge(&mut all);
    for site in &all {
        assert!(list(site, PHOTOS).is_empty());
        audit::check(&site.state);
    }
}

#[test]
fn a_snapshot_is_arriving_until_all_of_its_versions_are_merged() {
    let [mut east, mut west] = joined();
    east.put(PHOTOS, "a", &[1]);
    freeze(&mut east, PHOTOS, "monday");
    let mut ahead = west.ask(&east, 10).delta.unwrap();
    ahead
        .rows
        .retain(|one| matches!(one.row, Some(Row::BucketSnapshot(_))));
    ahead.extent = None;
    west.merge(ahead);
    assert_eq!(states(&west), [BucketSnapshotState::Arriving]);
    west.pull(&east);
    assert_eq!(states(&west), [BucketSnapshotState::Unconfirmed]);
    assert_eq!(oldest_shows(&west), oldest_shows(&east));
}

#[test]
fn a_name_that_two_sites_give_at_once_keeps_its_meaning_at_each() {
    let mut all = joined::<2>();
    for site in &mut all {
        freeze(site, PHOTOS, "monday");
    }
    converge(&mut all);
    for site in &all {
        let both = list(site, PHOTOS);
        assert_eq!(both.len(), 2);
        assert!(
            both.iter()
                .all(|one| one.is_own != (one.state() == BucketSnapshotState::Shadowed))
        );
    }
}

#[test]
fn a_joining_site_gets_the_snapshots_from_before_there_were_sites() {
    let mut first = alone();
    freeze(&mut first, PHOTOS, "monday");
    first.mark(PHOTOS, "old");
    first.state.done(secrets::seal(&["alice-key"], true));
    first.state.done(begin_site(1, 0));
    first.state.done(sites(Change::Add(member(2))));
    let mut second = Site::empty(2);
    second.state.done(begin_site(2, 1));
    second.pull(&first);
    assert_eq!(states(&second), [BucketSnapshotState::Complete]);
    assert!(oldest_shows(&second).contains_key("old"));
}

#[test]
fn no_snapshot_is_made_while_another_site_could_not_merge_it() {
    let mut all = joined_at([FEATURE_LEVEL, 15]);
    assert_eq!(freeze(&mut all[0], PHOTOS, "monday").detail, "site-2");
    all[1].upgrade();
    converge(&mut all);
    for site in &mut all {
        assert_eq!(freeze(site, PHOTOS, "monday").refusal(), Refusal::None);
    }
}
