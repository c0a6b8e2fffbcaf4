//! Buckets that stay at their site, and their sharing.

use cairn_wire::metadata::{SumVersions, site_delta};
use prost::Message as _;

use super::*;

const HOME: &str = "home";

/// Returns two sites. The first one has a local bucket with objects whose keys begin with `secret`.
pub(super) fn with_local_bucket(objects: usize) -> [Site; 2] {
    let mut all = joined();
    set_defaults(&mut all[0], true, true);
    create(&mut all[0], HOME, false);
    set(&mut all[0], HOME, 1, "secret");
    set_defaults(&mut all[0], true, false);
    for number in 0..objects {
        all[0].put(HOME, &format!("secret-{number}"), &[]);
    }
    all
}

pub(super) fn share(site: &mut Site) -> Refusal {
    site.run(sites(Change::Share(site.id(HOME)))).refusal()
}

pub(super) fn complete_sharing(site: &mut Site) {
    while site.state.done(Command::SumVersions(SumVersions {})).number == 1 {}
}

#[test]
fn neither_the_log_nor_a_comparison_sends_more_than_the_name_of_a_local_bucket() {
    for compares in [false, true] {
        let [mut east, mut west] = with_local_bucket(40);
        east.mark(HOME, "secret-0");
        create(&mut east, "later", false);
        let later = east.put("later", "a", &[]).version;
        if compares {
            east.trim();
        }
        let mut extent = None;
        while extent != Some(site_delta::Extent::Whole(true)) {
            let delta = west.ask(&east, 1).delta.unwrap();
            assert!(!String::from_utf8_lossy(&delta.encode_to_vec()).contains("secret-"));
            extent = delta.extent.clone();
            assert_eq!(west.merge(delta).refusal(), Refusal::None);
        }
        assert!(west.contents().versions.contains_key(&later));
        let reply = create(&mut west, HOME, false);
        assert!(reply.refusal() == Refusal::LocalElsewhere && reply.detail == "site-1");
        east.check_sums();
    }
}

#[test]
fn a_bucket_that_is_shared_later_arrives_with_its_settings_and_all_versions() {
    for compares in [false, true] {
        let mut all = with_local_bucket(300);
        let deleted = all[0].put(PHOTOS, "a", &[]).version;
        all[0].delete(&deleted);
        converge(&mut all);
        assert_eq!(share(&mut all[0]), Refusal::None);
        all[0].mark(HOME, "secret-99");
        converge(&mut all);
        complete_sharing(&mut all[0]);
        set(&mut all[1], HOME, 2, "other");
        if compares {
            all[0].trim();
        }
        converge(&mut all);
        let contents = assert_equal(&all);
        assert_eq!(contents.versions.len(), 300);
        assert_eq!(contents.buckets[HOME].1.len(), 2);
    }
}

#[test]
fn a_local_bucket_is_not_united_with_a_shared_one_of_its_name() {
    let mut all = with_local_bucket(1);
    create(&mut all[1], HOME, false);
    all[1].put(HOME, "a", &[]);
    converge(&mut all);
    audit::check(&all[0].state);
    assert_eq!(all[1].contents().versions.len(), 2);
    assert_eq!(share(&mut all[0]), Refusal::BucketExists);
    all[0].mark(HOME, "secret-0");
    assert_eq!(delete_bucket(&mut all[0], HOME).refusal(), Refusal::None);
    converge(&mut all);
    assert_eq!(assert_equal(&all).versions.len(), 2);
}

#[test]
fn a_site_that_is_restored_from_before_the_sharing_keeps_both_buckets_intact() {
    let [mut east, mut west] = with_local_bucket(1);
    let mut restored = east.clone();
    share(&mut east);
    west.pull(&east);
    restored.restore(3);
    let mut all = [restored, west];
    converge(&mut all);
    audit::check(&all[0].state);
    all[0].mark(HOME, "secret-0");
    assert_eq!(delete_bucket(&mut all[0], HOME).refusal(), Refusal::None);
    converge(&mut all);
    assert_eq!(assert_equal(&all).versions.len(), 2);
}

#[test]
fn a_restored_site_reserves_the_names_of_exactly_the_local_buckets_that_it_has() {
    let [mut east, mut west] = with_local_bucket(0);
    let mut restored = east.clone();
    delete_bucket(&mut east, HOME);
    set_defaults(&mut east, true, true);
    create(&mut east, "later", false);
    west.pull(&east);
    restored.restore(3);
    let mut all = [restored, west];
    converge(&mut all);
    assert_eq!(
        create(&mut all[1], HOME, false).refusal(),
        Refusal::LocalElsewhere
    );
    assert_eq!(create(&mut all[1], "later", false).refusal(), Refusal::None);
}
