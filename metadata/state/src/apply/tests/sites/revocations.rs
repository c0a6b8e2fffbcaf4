//! What a deletion or a reactivation at one site may not undo at another: denials, KMS keys in use, and revoked sessions.

use cairn_model::format_version::LEVEL_OF_UNITED_STORES;
use cairn_model::segments;
use cairn_wire::metadata::change_encryption_key::Change as KeyChange;
use cairn_wire::metadata::{
    AccountRecord, Attributes, ChangeAccount, Encryption, EncryptionMode, KeyState, KeyStatus,
    OwedKind, OwedVersion, RestrictionKind,
};

use super::accounts::{add_version, change_key, kms_key};
use super::returning::bring_back;
use super::*;
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::round::OwedKey;
use crate::keyspace::site::{SharedBucketKey, TombstoneKey};
use crate::keyspace::user::{AccountKey, RecordKey, UserKey};

const USER: (u8, &str) = (1, "intern");
const GROUP: (u8, &str) = (2, "guests");
const POLICY: (u8, &str) = (4, "payroll");
const ATTACHED: &str = r#"{"name":"holder","policies":{"attached":["payroll"]}}"#;
const MEMBER: &str = r#"{"groups":["guests"]}"#;

fn change_account(site: &mut Site, change: ChangeAccount) {
    site.state.now_ms += 10;
    let account = "alice".to_owned();
    let revision = site
        .state
        .row(&AccountKey(account.clone()))
        .unwrap()
        .revision;
    site.state.done(Command::ChangeAccount(ChangeAccount {
        account,
        revision,
        ..change
    }));
}

/// Writes a record. An empty document deletes it.
fn store(site: &mut Site, (kind, name): (u8, &str), document: &str) {
    let records = vec![AccountRecord {
        kind: kind.into(),
        name: name.to_owned(),
        document: document.to_owned().into(),
    }];
    let change = ChangeAccount {
        records,
        ..ChangeAccount::default()
    };
    change_account(site, change);
}

fn stored(site: &Site, (kind, name): (u8, &str)) -> Option<String> {
    let row = site.state.row(&RecordKey {
        account: "alice".to_owned(),
        kind,
        name: name.to_owned(),
    })?;
    Some(String::from_utf8(row.document.to_vec()).unwrap())
}

/// A managed policy that allows one action and denies another.
fn denying(action: &str) -> String {
    let statements = format!(
        r#"{{\"Effect\":\"Allow\",\"Action\":\"a\"}},{{\"Effect\":\"Deny\",\"Action\":\"{action}\"}}"#
    );
    format!(
        r#"{{"name":"payroll","default_version":1,"versions":[{{"number":1,"document":"{{\"Statement\":[{statements}]}}"}}]}}"#
    )
}

fn reports(site: &Site, kind: RestrictionKind) -> bool {
    let row = site.state.row(&RestrictionsKey).unwrap_or_default();
    row.restrictions.iter().any(|one| one.kind() == kind)
}

#[track_caller]
fn assert_only_denies(site: &Site, record: (u8, &str), action: &str) {
    let document = stored(site, record).unwrap();
    assert!(
        document.contains(action) && !document.contains("Allow"),
        "{document}"
    );
    assert!(reports(site, RestrictionKind::DenialsKept));
}

fn with_policy() -> [Site; 2] {
    let mut all = joined::<2>();
    store(&mut all[0], POLICY, &denying("s3:GetObject"));
    converge(&mut all);
    all
}

#[test]
fn a_deleted_policy_keeps_its_denials_wherever_it_meets_a_new_attachment() {
    for holder in [USER, GROUP, (3, "role")] {
        for first in [[0, 1], [1, 0]] {
            let mut all = with_policy();
            store(&mut all[0], POLICY, "");
            store(&mut all[1], holder, ATTACHED);
            let [receiver, sender] = all.get_disjoint_mut(first).unwrap();
            receiver.pull(sender);
            assert_only_denies(receiver, POLICY, "s3:GetObject");
            converge(&mut all);
            assert_equal(&all);
            assert_only_denies(&all[first[1]], POLICY, "s3:GetObject");
            store(&mut all[0], holder, "{}");
            store(&mut all[0], POLICY, "");
            converge(&mut all);
            assert!(all.iter().all(|site| stored(site, POLICY).is_none()));
        }
    }
}

#[test]
fn a_denial_that_was_added_after_the_deletion_stays_too() {
    let mut all = with_policy();
    store(&mut all[0], POLICY, "");
    store(&mut all[1], USER, ATTACHED);
    let [east, west] = &mut all;
    east.pull(west);
    store(west, POLICY, &denying("s3:PutObject"));
    converge(&mut all);
    assert_equal(&all);
    assert_only_denies(&all[0], POLICY, "s3:PutObject");
}

#[test]
fn a_deleted_group_keeps_the_denials_of_its_policies_for_a_new_member() {
    let mut all = with_policy();
    store(&mut all[0], GROUP, ATTACHED);
    converge(&mut all);
    store(&mut all[0], POLICY, "");
    store(&mut all[0], GROUP, "{}");
    store(&mut all[0], GROUP, "");
    store(&mut all[1], USER, MEMBER);
    converge(&mut all);
    assert_equal(&all);
    assert_only_denies(&all[0], GROUP, "s3:GetObject");
    assert_eq!(stored(&all[0], POLICY), None);
}

#[test]
fn a_policy_that_was_detached_first_stays_deleted_whichever_row_arrives_first() {
    let mut all = with_policy();
    store(&mut all[1], USER, ATTACHED);
    converge(&mut all);
    store(&mut all[0], POLICY, &denying("s3:PutObject"));
    store(&mut all[0], USER, "{}");
    store(&mut all[0], POLICY, "");
    converge(&mut all);
    for site in &all {
        assert!(stored(site, POLICY).is_none() && !reports(site, RestrictionKind::DenialsKept));
    }
}

#[test]
fn a_returning_site_keeps_the_denials_of_a_forgotten_policy() {
    let mut all = with_policy();
    let [east, west] = &mut all;
    store(west, USER, ATTACHED);
    east.state.done(sites(Change::Remove(2)));
    store(east, POLICY, "");
    east.purge();
    bring_back(west, east);
    converge(&mut all);
    assert_only_denies(&all[1], POLICY, "s3:GetObject");
    assert_eq!(stored(&all[0], POLICY), stored(&all[1], POLICY));
}

#[test]
fn a_site_of_an_older_release_follows_the_remnant_of_a_policy() {
    let mut all = joined_at([LEVEL_OF_UNITED_STORES, FEATURE_LEVEL]);
    store(&mut all[0], POLICY, &denying("s3:GetObject"));
    converge(&mut all);
    store(&mut all[0], POLICY, "");
    store(&mut all[1], USER, ATTACHED);
    let [east, west] = &mut all;
    west.pull(east);
    converge(&mut all);
    assert_only_denies(&all[1], POLICY, "s3:GetObject");
    assert_eq!(stored(&all[0], POLICY), stored(&all[1], POLICY));
}

#[test]
fn a_user_arrives_with_the_group_and_the_policy_that_restrict_it() {
    let [mut east, mut west] = joined::<2>();
    store(&mut east, USER, "{}");
    store(&mut east, POLICY, &denying("s3:GetObject"));
    store(&mut east, GROUP, ATTACHED);
    store(&mut east, USER, MEMBER);
    let first = west.ask(&east, 1).delta.unwrap();
    west.merge(first);
    for record in [USER, GROUP, POLICY] {
        assert_eq!(stored(&west, record), stored(&east, record));
    }
}

fn set_status(site: &mut Site, status: KeyStatus) {
    let keys = vec![User {
        user: "intern".to_owned(),
        status: status.into(),
        ..secrets::sealed("alice", "intern-key")
    }];
    let change = ChangeAccount {
        keys,
        ..ChangeAccount::default()
    };
    change_account(site, change);
}

#[test]
fn a_site_that_has_missed_a_deactivation_learns_of_the_reactivation() {
    let activated = |site: &Site| {
        let row = site.state.row(&UserKey("intern-key".to_owned()));
        row.unwrap().activated_ms
    };
    let mut all = joined::<2>();
    set_status(&mut all[0], KeyStatus::Active);
    converge(&mut all);
    assert_eq!(activated(&all[1]), 0);
    set_status(&mut all[0], KeyStatus::Inactive);
    set_status(&mut all[0], KeyStatus::Active);
    all[1].state.now_ms += 100;
    set_status(&mut all[1], KeyStatus::Active);
    converge(&mut all);
    assert!(activated(&all[0]) > 0 && activated(&all[0]) == activated(&all[1]));
}

fn put_encrypted(site: &mut Site) {
    site.state.now_ms += 10;
    let encryption = Encryption {
        mode: EncryptionMode::Kms.into(),
        key: "key".to_owned(),
        sealed_key: Bytes::from_static(b"sealed"),
        ..Encryption::default()
    };
    let stored = usize::try_from(segments::stored_len(9)).unwrap();
    let reply = site.run(Command::PutObject(PutObject {
        bucket: site.id(PHOTOS),
        key: Bytes::from_static(b"secret"),
        attributes: Some(Attributes {
            encryption: Some(encryption),
            ..Attributes::default()
        }),
        content: Some(Content {
            place: Some(Place::Inline(vec![0xee; stored].into())),
            body: Bytes::from_static(b"the id of a body"),
            body_length: 9,
        }),
        ..PutObject::default()
    }));
    assert_eq!(reply.refusal(), Refusal::None);
}

fn with_kms_key() -> [Site; 2] {
    let mut all = joined::<2>();
    add_version(&mut all[0], "material");
    converge(&mut all);
    all
}

#[track_caller]
fn assert_key_is_kept(all: &[Site]) {
    for site in all {
        let key = kms_key(site);
        assert_eq!((key.state(), key.versions.len()), (KeyState::Disabled, 1));
        assert!(reports(site, RestrictionKind::KeyKept));
    }
}

#[test]
fn a_use_that_the_deleting_site_did_not_know_cancels_the_deletion_of_a_key() {
    for first in [[0, 1], [1, 0]] {
        let mut all = with_kms_key();
        put_encrypted(&mut all[1]);
        all[0].state.now_ms += 1_000;
        change_key(&mut all[0], KeyChange::DeleteAfterMs(0));
        let [receiver, sender] = all.get_disjoint_mut(first).unwrap();
        receiver.pull(sender);
        assert_eq!(kms_key(receiver).state(), KeyState::Disabled);
        converge(&mut all);
        assert_key_is_kept(&all);
    }
}

#[test]
fn a_returning_site_saves_a_key_that_the_others_have_destroyed() {
    let mut all = with_kms_key();
    let [east, west] = &mut all;
    put_encrypted(west);
    east.state.done(sites(Change::Remove(2)));
    for change in [KeyChange::DeleteAfterMs(0), KeyChange::Delete(true)] {
        assert_eq!(change_key(east, change), Refusal::None);
    }
    bring_back(west, east);
    converge(&mut all);
    assert_key_is_kept(&all);
}

#[test]
fn the_waiting_period_of_a_key_begins_when_all_sites_have_confirmed() {
    let mut all = with_kms_key();
    put_encrypted(&mut all[1]);
    converge(&mut all);
    put_encrypted(&mut all[0]);
    change_key(&mut all[0], KeyChange::DeleteAfterMs(1_000));
    all[0].state.now_ms += 5_000;
    converge(&mut all);
    let delete = |site: &mut Site| change_key(site, KeyChange::Delete(true));
    for site in &mut all {
        assert_eq!(
            [delete(site), delete(site)],
            [Refusal::None, Refusal::TooSoon]
        );
        assert_eq!(kms_key(site).state(), KeyState::Deleting);
        site.state.now_ms += 1_100;
        assert_eq!(delete(site), Refusal::None);
        assert_eq!(kms_key(site).state(), KeyState::Deleted);
    }
}

#[test]
fn a_key_stays_while_a_version_that_needs_it_is_owed() {
    for (needed, expected) in [("key", Refusal::TooSoon), ("other", Refusal::None)] {
        let mut all = with_kms_key();
        change_key(&mut all[0], KeyChange::DeleteAfterMs(0));
        converge(&mut all);
        let encryption = Some(Encryption {
            mode: EncryptionMode::Kms.into(),
            key: needed.to_owned(),
            ..Encryption::default()
        });
        let version = Some(SharedVersion {
            attributes: Some(Attributes {
                encryption,
                ..Attributes::default()
            }),
            ..SharedVersion::default()
        });
        let owed = OwedVersion {
            version,
            ..OwedVersion::default()
        };
        let name = TombstoneKey {
            bucket: SharedBucketKey {
                name: PHOTOS.to_owned(),
                owner: "alice".to_owned(),
            },
            key: b"secret".to_vec(),
            version: cairn_model::RowVersion::of_entry(0, 1),
        };
        let kind = OwedKind::Unreadable;
        let state = &mut all[0].state;
        let mut counters = state.row(&CountersKey).unwrap();
        counters.owed = 1;
        state.rows.extend([
            (OwedKey { kind, name }.encode(), OwedKey::encode_row(&owed)),
            (CountersKey.encode(), CountersKey::encode_row(&counters)),
        ]);
        assert_eq!(change_key(&mut all[0], KeyChange::Delete(true)), expected);
    }
}
