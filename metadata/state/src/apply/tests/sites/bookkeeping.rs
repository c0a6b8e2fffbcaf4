//! What a site keeps beside the shared rows: sums, conflicts, leases and duties.

use cairn_wire::metadata::{
    Claim, CountUsage, DueCondition, FindDue, GetSites, ListConflicts, MergeDelta, PutLeases,
    SumVersions,
};
use prost::Message as _;

use super::*;
use crate::keyspace::lease::LeaseKey;
use crate::query::site_work;

/// The older versions of the conflicts in the bucket, and whether they are open.
fn conflicts(site: &Site) -> Vec<(Bytes, bool)> {
    let query = ListConflicts {
        bucket: site.id(PHOTOS),
        after: Bytes::new(),
    };
    let Kind::Conflicts(page) = site.state.answer(Asked::ListConflicts(query)) else {
        unreachable!()
    };
    page.conflicts
        .into_iter()
        .map(|one| (one.older.unwrap().version, one.is_open))
        .collect()
}

/// Writes a version with its own ETag, later than all before.
fn write(all: &mut [Site], at: usize) -> Bytes {
    all.iter_mut().for_each(|site| site.state.now_ms += 100);
    let Command::PutObject(mut put) = put_inline("a", b"text") else {
        unreachable!()
    };
    put.bucket = all[at].id(PHOTOS);
    put.attributes.get_or_insert_default().etag = all[at].state.now_ms.to_string();
    all[at].run(Command::PutObject(put)).version
}

#[test]
fn only_the_last_version_of_the_losing_site_is_a_conflict_until_the_key_is_written_again() {
    let mut all = joined::<3>();
    let [_, _, lost, _] = [1, 0, 0, 1].map(|at| write(&mut all, at));
    converge(&mut all);
    assert!(
        all.iter()
            .all(|site| conflicts(site) == [(lost.clone(), true)]),
        "{:?}",
        all.each_ref().map(conflicts)
    );
    write(&mut all, 2);
    converge(&mut all);
    assert!(
        all.iter()
            .all(|site| conflicts(site) == [(lost.clone(), false)])
    );
    all[1].delete(&lost);
    converge(&mut all);
    assert!(all.iter().all(|site| conflicts(site).is_empty()));
}

#[test]
fn a_version_after_a_delete_marker_that_was_removed_is_no_conflict() {
    let mut all = joined::<2>();
    write(&mut all, 0);
    converge(&mut all);
    let marker = all[1].mark(PHOTOS, "a").deleted.remove(0).version;
    write(&mut all, 1);
    all[1].delete(&marker);
    converge(&mut all);
    assert!(all.iter().all(|site| conflicts(site).is_empty()));
}

#[test]
fn the_sum_gets_older_versions_in_steps_while_they_change() {
    let mut site = Site::of(State::with_bucket(), 1);
    site.state
        .done(Command::CountUsage(CountUsage { bucket: 1 }));
    site.state.done(put_versioning(Versioning::Enabled));
    let keys = (0..=limits::COUNT_OBJECTS_PER_ENTRY + 1).map(|number| format!("{number:05}"));
    let versions: Vec<Bytes> = keys
        .map(|key| site.put(PHOTOS, &key, &[]).version)
        .collect();
    site.state.done(begin_site(1, 0));
    for version in [versions.first(), versions.last()].into_iter().flatten() {
        tag(&mut site, version, "red");
        site.delete(version);
    }
    assert_eq!(
        site_work(&site.state),
        Ok(Some(Command::SumVersions(SumVersions {})))
    );
    assert_eq!(
        site.state.done(Command::SumVersions(SumVersions {})).number,
        0
    );
    site.check_sums();
    // The tombstones stay for as long as their changes.
    assert_eq!(site_work(&site.state), Ok(None));
    (0..=versions.len() / limits::TRIM_CHANGES_PER_ENTRY).for_each(|_| site.trim());
    assert!(matches!(
        site_work(&site.state),
        Ok(Some(Command::PurgeTombstones(_)))
    ));
}

#[test]
fn deltas_are_shorter_than_their_limit() {
    let [mut sender, mut receiver] = joined();
    for number in 0..100 {
        sender.put(PHOTOS, &format!("{number:01000}"), &[]);
    }
    let mut lengths = Vec::new();
    while let Some(delta) = receiver
        .ask(&sender, 1_000)
        .delta
        .filter(|delta| !delta.rows.is_empty())
    {
        lengths.push(delta.encoded_len());
        receiver.merge(delta);
    }
    assert!(
        lengths.len() > 4
            && lengths
                .iter()
                .all(|length| *length < limits::SITE_DELTA_LEN),
        "{lengths:?}"
    );
}

#[test]
fn rows_of_a_later_feature_level_wait_for_the_upgrade() {
    let [sender, mut receiver] = joined();
    let mut delta = receiver.ask(&sender, 10).delta.unwrap();
    delta.head.as_mut().unwrap().level = FEATURE_LEVEL + 1;
    assert!(receiver.merge(delta).detail.contains("must be upgraded"));
}

#[test]
fn a_received_version_ends_the_lease_of_its_chunk_unless_a_client_has_one_too() {
    for (leases, left) in [(&[true][..], 0), (&[true, false], 1), (&[false, true], 1)] {
        let [mut sender, mut receiver] = joined();
        sender.put(PHOTOS, "a", &[1]);
        for for_site in leases {
            let Place::Extents(list) = receiver.upload(&[1]) else {
                unreachable!()
            };
            receiver.run(Command::PutLeases(PutLeases {
                domain: 1,
                chunks: list.extents,
                for_site: *for_site,
                ..PutLeases::default()
            }));
        }
        let mut delta = receiver.ask(&sender, 10).delta.unwrap();
        let (Some(Row::Version(version)), Place::Extents(mut list)) =
            (&mut delta.rows[0].row, receiver.upload(&[1]))
        else {
            unreachable!()
        };
        list.extents[0].set_claim(Claim::Site);
        version.content.as_mut().unwrap().place = Some(Place::Extents(list));
        assert_eq!(
            receiver
                .run(Command::MergeDelta(MergeDelta { delta: Some(delta) }))
                .refusal(),
            Refusal::None
        );
        assert_eq!(receiver.state.rows_of::<LeaseKey>().len(), left);
        audit::check(&receiver.state);
    }
}

#[test]
fn lifecycle_rules_act_at_the_site_of_a_version_and_at_the_first_one_after_its_removal() {
    let due = |site: &Site| {
        let conditions = vec![DueCondition {
            since_ms: u64::MAX,
            ..DueCondition::default()
        }];
        let query = FindDue {
            bucket: site.id(PHOTOS),
            conditions,
            rows: 100,
            ..FindDue::default()
        };
        let Kind::Due(due) = site.state.answer(Asked::FindDue(query)) else {
            unreachable!()
        };
        due.versions
            .into_iter()
            .map(|version| version.key)
            .collect::<Vec<_>>()
    };
    let mut all = joined::<3>();
    all[1].put(PHOTOS, "b", &[]);
    all[2].put(PHOTOS, "c", &[]);
    converge(&mut all);
    assert_eq!(all.each_ref().map(due), [["old"], ["b"], ["c"]]);
    all[1].state.done(sites(Change::Remove(3)));
    converge(&mut all[..2]);
    assert_eq!(
        (due(&all[0]), due(&all[1])),
        (vec!["c".into(), "old".into()], vec!["b".into()])
    );
}

#[test]
fn the_backlog_of_a_peer_counts_only_own_changes_and_is_unknown_behind_the_log() {
    let backlogs = |site: &Site| {
        let Kind::Sites(sites) = site.state.answer(Asked::GetSites(GetSites {})) else {
            unreachable!()
        };
        sites
            .backlogs
            .iter()
            .map(|one| (one.changes, one.written, one.oldest_ms))
            .collect::<Vec<_>>()
    };
    let [mut here, mut there] = joined();
    there.put(PHOTOS, "theirs", &[]);
    here.pull(&there);
    assert_eq!(backlogs(&here), [(0, 0, 0)]);
    here.state.now_ms += 5_000;
    let oldest_ms = here.put(PHOTOS, "own", &[]).modified_ms;
    here.state.now_ms += 5_000;
    here.mark(PHOTOS, "own");
    assert_eq!(backlogs(&here), [(2, 3, oldest_ms)]);
    here.trim();
    assert_eq!(backlogs(&here), []);
}
