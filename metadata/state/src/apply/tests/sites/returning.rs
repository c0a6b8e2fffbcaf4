//! Sites that return after the others have forgotten deletions.

use cairn_sites::settings::POLICY;
use cairn_wire::metadata::{GetDelta, ListHeldRows, ReturnSite, SiteDelta, SiteHead, SiteReturn};

use super::accounts::{owner, put_record, put_user};
use super::bucket_snapshots::{delete_oldest, freeze, list};
use super::local_buckets::{complete_sharing, share, with_local_bucket};
use super::site::assert_equal_rows;
use super::*;
use crate::keyspace::site::MemberKey;
use crate::keyspace::user::RecordKey;

const RETURNED: u32 = 9;

/// Does what the gateways do before a returning site pulls.
pub(super) fn bring_back(site: &mut Site, sponsor: &mut Site) {
    sponsor.state.done(sites(Change::Add(member(RETURNED))));
    let progress = sponsor.progress();
    let members = sponsor.state.rows_of::<MemberKey>().into_iter();
    site.state.done(sites(Change::Rejoin(Box::new(ReturnSite {
        member: RETURNED,
        sponsor: Some(SiteHead {
            member: progress.member,
            vector: progress.vector,
            horizon: progress.horizon,
            ..SiteHead::default()
        }),
        members: members.map(|(_, row)| row).collect(),
    }))));
    while let Some(reached) = site.progress().returning.filter(|one| !one.is_checked) {
        let Kind::HeldRows(page) = site.state.answer(Asked::ListHeldRows(ListHeldRows {
            after: reached.after,
        })) else {
            unreachable!()
        };
        for held in page.rows.chunks(limits::SITE_ROWS_PER_ENTRY) {
            let query = GetDelta {
                member: RETURNED,
                is_joining: true,
                held: held.to_vec(),
                ..GetDelta::default()
            };
            let Kind::Delta(answer) = sponsor.state.answer(Asked::GetDelta(query)) else {
                unreachable!()
            };
            assert_eq!(site.merge(answer.delta.unwrap()).detail, "");
        }
        let reached = SiteReturn {
            sponsor: reached.sponsor,
            is_checked: page.next.is_empty(),
            after: page.next,
        };
        site.state.done(sites(Change::Checked(reached)));
    }
}

/// Removes the second site. The first one then forgets all deletions that it may.
fn remove(all: &mut [Site; 2]) {
    all[0].state.done(sites(Change::Remove(2)));
    let version = all[0].put(PHOTOS, "any", &[]).version;
    all[0].delete(&version);
    all[0].purge();
}

fn reunite(all: &mut [Site; 2]) {
    let [east, west] = all;
    bring_back(west, east);
    west.pull(east);
    complete_sharing(west);
    converge(all);
}

#[test]
fn revoked_keys_stay_revoked_and_a_new_record_gets_nothing_of_its_deleted_namesake() {
    let mut all = joined();
    put_user(&mut all[1], "bob", "old-key");
    put_record(&mut all[1], r#"{"groups":["old"]}"#);
    converge(&mut all);
    put_user(&mut all[0], "bob", "new-key");
    put_record(&mut all[0], "");
    put_record(&mut all[1], r#"{"groups":["old","later"]}"#);
    remove(&mut all);
    put_record(&mut all[0], r#"{"groups":["new"]}"#);
    reunite(&mut all);
    assert_equal(&all);
    assert_eq!(owner(&all[1], "old-key"), None);
    assert_eq!(
        all[1].state.rows_of::<RecordKey>()[0].1.document,
        r#"{"groups":["new"]}"#
    );
}

#[test]
fn what_was_merged_without_a_position_and_then_deleted_does_not_come_back() {
    let mut all = joined();
    let [east, west] = &mut all;
    let version = west.put(PHOTOS, "a", &[]).version;
    put_record(west, r#"{"name":"a"}"#);
    create(west, "new", false);
    let delta = east.ask(west, 9).delta.unwrap();
    east.merge(SiteDelta {
        extent: None,
        ..delta
    });
    east.delete(&version);
    put_record(east, "");
    delete_bucket(east, "new");
    remove(&mut all);
    reunite(&mut all);
    let contents = assert_equal_rows(&all);
    assert!(!contents.versions.contains_key(&version) && !contents.buckets.contains_key("new"));
    assert!(all[1].state.rows_of::<RecordKey>().is_empty());
}

#[test]
fn a_forgotten_bucket_comes_back_private_and_only_with_unsent_versions() {
    let mut all = joined();
    create(&mut all[0], "public", false);
    uniting::publish(&mut all[0], "public", "*");
    let sent = all[0].put("public", "sent", &[1]).version;
    freeze(&mut all[0], "public", "monday");
    converge(&mut all);
    let unsent = all[1].put("public", "unsent", &[2]).version;
    delete_oldest(&mut all[0], "public");
    all[0].delete(&sent);
    assert_eq!(
        delete_bucket(&mut all[0], "public").refusal(),
        Refusal::None
    );
    remove(&mut all);
    reunite(&mut all);
    let contents = assert_equal(&all);
    assert!(contents.versions.contains_key(&unsent) && !contents.versions.contains_key(&sent));
    let mut settings = contents.buckets["public"].1.iter();
    assert!(settings.all(|(kind, row)| u32::from(*kind) != POLICY || row.document.is_empty()));
    assert!(list(&all[1], "public").is_empty());
}

#[test]
fn the_unshared_part_of_a_bucket_is_not_taken_for_deleted() {
    let [mut away, mut sponsor] = with_local_bucket(300);
    share(&mut away);
    sponsor.pull(&away);
    sponsor.state.done(sites(Change::Remove(1)));
    let version = sponsor.put(PHOTOS, "any", &[]).version;
    sponsor.delete(&version);
    sponsor.purge();
    let mut all = [sponsor, away];
    reunite(&mut all);
    assert_eq!(assert_equal(&all).versions.len(), 301);
}

#[test]
fn a_site_that_has_removed_the_others_returns_without_removing_them() {
    let mut all = joined();
    all[1].state.done(sites(Change::Remove(1)));
    let version = all[1].put(PHOTOS, "alone", &[]).version;
    remove(&mut all);
    reunite(&mut all);
    assert!(assert_equal(&all).versions.contains_key(&version));
    assert!(!all[0].state.row(&MemberKey(1)).unwrap().removed);
}

#[test]
fn a_delta_from_before_the_removal_does_not_end_a_return() {
    let [mut east, mut west] = joined();
    let late = west.ask(&east, 9).delta.unwrap();
    east.state.done(sites(Change::Remove(2)));
    bring_back(&mut west, &mut east);
    west.merge(late);
    assert!(west.progress().is_joining);
}
