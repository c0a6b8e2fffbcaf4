//! Buckets whose settings conflict.

use cairn_sites::settings::POLICY;

use super::*;

const DATA: &str = "data";
const CORS: u32 = 1;

pub(super) fn publish(site: &mut Site, bucket: &str, reader: &str) -> Reply {
    let policy = format!(r#"{{"Statement":{{"Effect":"Allow","Principal":"{reader}"}}}}"#);
    set(site, bucket, POLICY, &format!(r#"{{"Policy":{policy:?}}}"#))
}

fn has(site: &Site, kind: u32) -> bool {
    let (_, settings) = &site.contents().buckets[DATA];
    let mut settings = settings.iter();
    settings.any(|(known, row)| u32::from(*known) == kind && !row.document.is_empty())
}

fn is_locked(site: &Site) -> bool {
    site.contents().buckets[DATA].0.object_lock
}

fn with_locked_bucket(levels: [u32; 2]) -> [Site; 2] {
    let mut all = joined_at(levels);
    create(&mut all[0], DATA, true);
    set(&mut all[0], DATA, CORS, "{}");
    converge(&mut all);
    all
}

fn replace_by_public_bucket(site: &mut Site) {
    assert_eq!(delete_bucket(site, DATA).refusal(), Refusal::None);
    create(site, DATA, false);
    publish(site, DATA, "*");
}

#[test]
fn versions_of_a_deleted_bucket_keep_its_protection_in_a_new_one() {
    for (first, other_level) in [
        (0, FEATURE_LEVEL),
        (1, FEATURE_LEVEL),
        (0, LEVEL_OF_SITES),
        (1, LEVEL_OF_SITES),
    ] {
        let mut levels = [other_level; 2];
        levels[first] = FEATURE_LEVEL;
        let mut all = with_locked_bucket(levels);
        all[1].put(DATA, "private", &[]);
        replace_by_public_bucket(&mut all[0]);
        all.swap(0, first);
        let [receiver, sender] = &mut all;
        receiver.pull(sender);
        assert!(!has(receiver, POLICY) && receiver.state.row(&RestrictionsKey).is_some());
        converge(&mut all);
        assert_equal(&all);
        assert!(!has(&all[1], POLICY) && has(&all[1], CORS) && is_locked(&all[1]));

        publish(&mut all[1], DATA, "*");
        all.iter_mut()
            .for_each(|site| drop(site.put(DATA, "public", &[])));
        converge(&mut all);
        assert!(has(&all[0], POLICY));
    }
}

#[test]
fn a_new_bucket_that_arrives_before_the_deletions_of_the_old_versions_keeps_its_settings() {
    let mut all = with_locked_bucket([FEATURE_LEVEL; 2]);
    let version = all[1].put(DATA, "old", &[]).version;
    converge(&mut all);
    set(&mut all[0], DATA, CORS, "[]");
    all[0].delete(&version);
    replace_by_public_bucket(&mut all[0]);
    all[0].put(DATA, "new", &[]);
    converge(&mut all);
    assert_equal(&all);
    assert!(has(&all[1], POLICY) && !has(&all[1], CORS) && !is_locked(&all[1]));
}

#[test]
fn a_bucket_that_two_sites_create_is_public_only_if_both_are() {
    for are_both_public in [false, true] {
        let mut all = joined::<2>();
        create(&mut all[0], DATA, true);
        create(&mut all[1], DATA, false);
        publish(&mut all[1], DATA, "*");
        if are_both_public {
            publish(&mut all[0], DATA, "*");
        }
        converge(&mut all);
        assert_equal(&all);
        assert!(has(&all[0], POLICY) == are_both_public && is_locked(&all[0]));
    }
}

#[test]
fn a_change_that_knew_a_setting_replaces_it_although_the_vector_is_behind() {
    let [mut east, mut west] = with_locked_bucket([FEATURE_LEVEL; 2]);
    publish(&mut east, DATA, "auditors");
    let mut delta = west.ask(&east, 5).delta.unwrap();
    delta.extent = None;
    west.merge(delta);
    publish(&mut west, DATA, "*");
    east.pull(&west);
    assert!(has(&east, POLICY));
}
