//! Removals at other sites make the past of this site incomplete.

use cairn_wire::metadata::FindVersion;
use cairn_wire::metadata::find_version::Which;

use super::*;

fn is_incomplete(site: &Site, key: &'static str, time_ms: u64) -> bool {
    let query = FindVersion {
        bucket: PHOTOS.to_owned(),
        key: key.into(),
        which: Some(Which::AsOfMs(time_ms)),
        ..FindVersion::default()
    };
    match site.state.answer(Asked::FindVersion(query)) {
        Kind::Found(found) => found.incomplete.is_some(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_removal_at_another_site_leaves_a_gap_whether_or_not_the_version_had_arrived() {
    let mut all = joined::<2>();
    all[0].state.now_ms += 1_000;
    let arrived = all[0].put(PHOTOS, "arrived", &[]);
    converge(&mut all);
    let unseen = all[0].put(PHOTOS, "unseen", &[]);
    all[0].state.now_ms += 1_000;
    for reply in [&arrived, &unseen] {
        assert_eq!(all[0].delete(&reply.version), Refusal::None);
    }
    converge(&mut all);
    for site in &all {
        let time_ms = unseen.modified_ms;
        assert!(is_incomplete(site, "arrived", time_ms) && is_incomplete(site, "unseen", time_ms));
        assert!(!is_incomplete(site, "other", time_ms));
    }
}

#[test]
fn a_site_does_not_know_the_removals_from_before_it_joined() {
    let [mut east] = joined();
    let time_ms = east.put(PHOTOS, "a", &[]).modified_ms;
    east.state.now_ms += 1_000;
    let mut west = Site::empty(2);
    east.state.done(sites(Change::Add(member(2))));
    west.state.done(begin_site(2, 1));
    let mut all = [east, west];
    converge(&mut all);
    assert!(!is_incomplete(&all[0], "a", time_ms));
    assert!(is_incomplete(&all[1], "a", time_ms));
    assert!(!is_incomplete(&all[1], "a", time_ms + 2_000));
}
