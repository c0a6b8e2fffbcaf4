//! Merges that could grant access, and the restrictions that do not wait for their round.

use cairn_sites::settings::{LIFECYCLE, POLICY, PUBLIC_ACCESS_BLOCK};
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{
    Acl, Attributes, ChangeRounds, Grant, PutObjectAcl, ReceiveDelta, RestrictionKind, SiteDelta,
};

use super::null_versions::set_versioning;
use super::site::assert_equal_rows;
use super::*;
use crate::keyspace::round::{InboxKey, QueueKey};

const DATA: &str = "data";

/// Lets these accounts read a version.
pub(super) fn grant(site: &mut Site, version: &Bytes, readers: &[&str]) {
    let (bucket, key) = site.place_of(version);
    let grant = |account: &&str| Grant {
        account: (*account).to_owned(),
        group: 0,
        permission: 2,
    };
    let grants = readers.iter().map(grant).collect();
    site.run(Command::PutObjectAcl(PutObjectAcl {
        bucket,
        key,
        version: version.clone(),
        acl: (!readers.is_empty()).then_some(Acl { grants }),
        ..PutObjectAcl::default()
    }));
}

fn attributes(site: &Site, version: &Bytes) -> Attributes {
    let (.., row) = site.contents().versions.remove(version).unwrap();
    row.attributes.unwrap_or_default()
}

fn readers(site: &Site, version: &Bytes) -> Vec<String> {
    let grants = attributes(site, version).acl.unwrap_or_default().grants;
    grants.into_iter().map(|grant| grant.account).collect()
}

fn set_tags(site: &mut Site, version: &Bytes, keys: &[&str]) {
    let (bucket, key) = site.place_of(version);
    let tag = |key: &&str| Tag {
        key: (*key).to_owned(),
        value: "yes".to_owned(),
    };
    site.run(Command::PutObjectTags(PutObjectTags {
        bucket,
        key,
        version: version.clone(),
        tags: keys.iter().map(tag).collect(),
        origin: None,
    }));
}

/// Gives the bucket a policy with one statement for each reader.
fn allow(site: &mut Site, readers: &[&str]) {
    let statement = |reader: &&str| format!(r#"{{"Effect":"Allow","Principal":"{reader}"}}"#);
    let statements: Vec<_> = readers.iter().map(statement).collect();
    let policy = format!(r#"{{"Statement":[{}]}}"#, statements.join(","));
    set(site, DATA, POLICY, &format!(r#"{{"Policy":{policy:?}}}"#));
}

fn document(site: &Site, kind: u32) -> String {
    let (_, settings) = site.contents().buckets.remove(DATA).unwrap();
    let found = settings.iter().find(|one| u32::from(one.0) == kind);
    found.map_or_else(String::new, |(_, row)| {
        String::from_utf8_lossy(&row.document).into_owned()
    })
}

fn allowed(site: &Site) -> Vec<&'static str> {
    let policy = document(site, POLICY);
    let mut all = vec!["ann", "bob", "eve"];
    all.retain(|reader| policy.contains(reader));
    all
}

fn reported(all: &[Site]) -> Vec<RestrictionKind> {
    let rows = all
        .iter()
        .filter_map(|site| site.state.row(&RestrictionsKey));
    rows.flat_map(|row| row.restrictions)
        .map(|one| one.kind())
        .collect()
}

/// Returns sites at which ann and bob may read a bucket and its only version, and this version.
fn with_readers() -> ([Site; 3], Bytes) {
    let mut all = joined();
    create(&mut all[0], DATA, true);
    allow(&mut all[0], &["ann", "bob"]);
    let version = all[0].put(DATA, "a", &[]).version;
    grant(&mut all[0], &version, &["ann", "bob"]);
    converge(&mut all);
    (all, version)
}

/// Applies what may not wait of all changes of a sender.
fn restrict(receiver: &mut Site, sender: &Site) {
    let delta = receiver.ask(sender, 100).delta;
    assert_eq!(receive_urgent(receiver, delta).refusal(), Refusal::None);
}

pub(super) fn receive_urgent(receiver: &mut Site, delta: Option<SiteDelta>) -> Reply {
    let step = Step::Receive(Box::new(ReceiveDelta {
        delta,
        only_urgent: true,
        ..ReceiveDelta::default()
    }));
    receiver.run(Command::ChangeRounds(ChangeRounds { step: Some(step) }))
}

#[test]
fn a_revoked_grant_of_a_version_stays_revoked_until_a_change_knows_that() {
    for first in [0, 1] {
        let (mut all, version) = with_readers();
        grant(&mut all[0], &version, &["ann"]);
        all[1].state.now_ms += 100;
        grant(&mut all[1], &version, &["ann", "bob", "eve"]);
        all.swap(0, first);
        converge(&mut all);
        assert_equal(&all);
        assert_eq!(readers(&all[2], &version), ["ann"]);
        assert!(reported(&all).contains(&RestrictionKind::ObjectAcl));
        grant(&mut all[1], &version, &["eve"]);
        converge(&mut all);
        assert_eq!(readers(&all[0], &version), ["eve"]);
    }
}

#[test]
fn a_removed_tag_does_not_come_back_with_a_concurrent_change() {
    let (mut all, version) = with_readers();
    set_tags(&mut all[0], &version, &["public", "kept"]);
    converge(&mut all);
    set_tags(&mut all[0], &version, &["kept", "secret"]);
    all[1].state.now_ms += 100;
    set_tags(&mut all[1], &version, &["public", "kept", "red"]);
    converge(&mut all);
    assert_equal(&all);
    let tags = attributes(&all[2], &version).tags;
    let keys: Vec<_> = tags.iter().map(|tag| tag.key.as_str()).collect();
    assert_eq!(keys, ["kept", "red", "secret"]);
}

#[test]
fn a_version_that_a_lock_brings_back_is_private() {
    for first in [0, 1] {
        let (mut all, version) = with_readers();
        all[0].delete(&version);
        all[1].lock(&version, None, Some(true));
        all.swap(0, first);
        converge(&mut all);
        assert_equal(&all);
        assert!(readers(&all[2], &version).is_empty());
    }
}

#[test]
fn a_deleted_bucket_is_private_as_soon_as_it_is_back() {
    let (mut all, version) = with_readers();
    let [east, west, _] = &mut all;
    east.delete(&version);
    assert_eq!(delete_bucket(east, DATA).refusal(), Refusal::None);
    west.state.now_ms += 100;
    allow(west, &["ann", "eve"]);
    west.put(DATA, "unsent", &[]);
    east.pull(west);
    assert!(allowed(east).is_empty());
    converge(&mut all);
    assert_equal(&all);
    assert!(allowed(&all[1]).is_empty());
    assert!(document(&all[1], PUBLIC_ACCESS_BLOCK).contains(r#""IgnorePublicAcls":"true""#));
    assert!(reported(&all).contains(&RestrictionKind::Returned));
}

#[test]
fn a_change_revokes_at_once_and_grants_with_its_round() {
    let (mut all, version) = with_readers();
    let [east, west, third] = &mut all;
    allow(east, &["ann", "eve"]);
    grant(east, &version, &["ann", "eve"]);
    let wanted = east.contents();
    restrict(west, east);
    let once = west.progress();
    restrict(west, east);
    assert_eq!(west.progress(), once);
    third.pull(west);
    east.pull(west);
    for site in [&*west, &*third] {
        assert_eq!(allowed(site), ["ann"]);
        assert_eq!(readers(site, &version), ["ann"]);
    }
    converge(&mut all);
    assert_eq!(assert_equal(&all), wanted);
    assert_eq!(reported(&all), []);
}

#[test]
fn the_survivors_of_a_lost_sender_agree_on_its_revocations() {
    let ([mut east, mut west, mut third], version) = with_readers();
    allow(&mut east, &["ann", "bob", "eve"]);
    grant(&mut east, &version, &["ann", "bob", "eve"]);
    third.pull(&east);
    allow(&mut east, &["ann", "eve", "joe"]);
    grant(&mut east, &version, &["ann", "eve", "joe"]);
    restrict(&mut west, &east);
    restrict(&mut third, &east);
    assert_eq!(allowed(&third), ["ann", "eve"]);
    west.state.done(sites(Change::Remove(1)));
    let mut all = [west, third];
    converge(&mut all);
    assert_equal_rows(&all);
    assert_eq!(allowed(&all[1]), ["ann"]);
    assert_eq!(readers(&all[1], &version), ["ann"]);
}

#[test]
fn a_revocation_at_once_does_not_hide_a_conflict_in_another_setting() {
    let (mut all, _) = with_readers();
    let [east, west, _] = &mut all;
    allow(west, &["ann"]);
    east.state.now_ms += 100;
    allow(east, &["ann", "bob", "eve"]);
    set(
        east,
        DATA,
        PUBLIC_ACCESS_BLOCK,
        r#"{"BlockPublicAcls":"true"}"#,
    );
    restrict(west, east);
    assert!(document(west, PUBLIC_ACCESS_BLOCK).contains("true"));
    west.pull(east);
    converge(&mut all);
    assert_equal(&all);
    assert_eq!(allowed(&all[0]), ["ann"]);
}

#[test]
fn a_bucket_that_was_replaced_is_private_until_its_round_and_then_has_the_new_settings() {
    let (mut all, version) = with_readers();
    let [east, west, _] = &mut all;
    east.delete(&version);
    delete_bucket(east, DATA);
    create(east, DATA, false);
    allow(east, &["eve"]);
    restrict(west, east);
    assert!(allowed(west).is_empty() && west.contents().versions.contains_key(&version));
    east.pull(west);
    converge(&mut all);
    assert_equal(&all);
    assert_eq!((allowed(&all[1]), reported(&all)), (vec!["eve"], vec![]));
}

#[test]
fn protections_arrive_at_once_and_their_releases_wait() {
    let mut all = joined();
    let rule = |status| format!(r#"{{"Rule":[{{"Status":"{status}"}}]}}"#);
    set_defaults(&mut all[0], true, false);
    create(&mut all[0], DATA, false);
    set(&mut all[0], DATA, LIFECYCLE, &rule("Enabled"));
    let version = all[0].put(DATA, "a", &[]).version;
    converge(&mut all);
    let [east, west] = &mut all;
    set(east, DATA, LIFECYCLE, &rule("Disabled"));
    set_versioning(east, DATA, Versioning::Enabled);
    enable_lock(east, DATA);
    let retention = until(RetentionMode::Governance, u64::MAX);
    east.lock(&version, retention, Some(true));
    restrict(west, east);
    let locked = east.contents();
    assert_eq!(west.contents(), locked);
    set(east, DATA, LIFECYCLE, &rule("Enabled"));
    east.lock(&version, Some(Retention::default()), Some(false));
    restrict(west, east);
    assert_eq!(west.contents(), locked);
    converge(&mut all);
    assert_equal(&all);
    assert_eq!(attributes(&all[1], &version).lock, None);
}

#[test]
fn a_round_does_not_grant_what_a_later_row_has_revoked_already() {
    let ([mut east, mut west, _], _) = with_readers();
    let step = |site: &mut Site, step| {
        let reply = site.run(Command::ChangeRounds(ChangeRounds { step: Some(step) }));
        assert_eq!(reply.refusal(), Refusal::None, "{reply:?}");
    };
    let receive = |site: &mut Site, delta| {
        let inbox = site.state.row(&InboxKey(1)).unwrap_or_default();
        let command = ReceiveDelta {
            delta: Some(delta),
            revision: inbox.revision,
            ..ReceiveDelta::default()
        };
        step(site, Step::Receive(Box::new(command)));
    };
    allow(&mut east, &["ann", "bob", "eve"]);
    let version = east.put(DATA, "new", &[]).version;
    grant(&mut east, &version, &["eve"]);
    let whole = west.ask(&east, 100).delta.unwrap();
    // Rows without the end of the log must wait.
    let (mut first, mut last) = (whole.clone(), whole);
    first.extent = None;
    last.rows.clear();
    receive(&mut west, first);
    receive(&mut west, last);
    let (_, queue) = west.state.rows_of::<QueueKey>().remove(0);
    let name = queue.name.unwrap();
    step(&mut west, Step::Seal(name.clone()));

    allow(&mut east, &["ann", "bob"]);
    grant(&mut east, &version, &[]);
    east.lock(&version, None, Some(true));
    let later = west.ask(&east, 100).delta.unwrap();
    receive(&mut west, later);
    step(&mut west, Step::Advance(name));
    assert_eq!(allowed(&west), ["ann", "bob"]);
    assert!(readers(&west, &version).is_empty());
    assert_eq!(west.delete(&version), Refusal::ObjectLocked);
}

#[test]
fn tags_arrive_at_once_only_if_the_policy_of_the_bucket_tests_them() {
    let ([mut east, mut west, _], version) = with_readers();
    set_tags(&mut east, &version, &["secret"]);
    restrict(&mut west, &east);
    assert_eq!(attributes(&west, &version).tags, []);
    let policy = r#"{"Statement":{"Effect":"Deny","Condition":{"Null":{"s3:ExistingObjectTag/secret":"false"}}}}"#;
    set(
        &mut east,
        DATA,
        POLICY,
        &format!(r#"{{"Policy":{policy:?}}}"#),
    );
    west.pull(&east);
    set_tags(&mut east, &version, &["secret", "red"]);
    restrict(&mut west, &east);
    assert_eq!(attributes(&west, &version).tags.len(), 2);
}
