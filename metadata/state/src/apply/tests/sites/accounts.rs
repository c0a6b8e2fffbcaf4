//! Accounts, access keys and KMS keys at several sites.

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::metadata::change_encryption_key::Change as KeyChange;
use cairn_wire::metadata::{
    AccountRecord, ChangeAccount, ChangeEncryptionKey, EncryptionKey, KeyState, KeyVersion,
    RemoveUser,
};

use super::*;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::encryption_key::EncryptionKeyKey;
use crate::keyspace::site::HistoryKey;
use crate::keyspace::user::{AccountKey, RecordKey};

pub(super) fn put_user(site: &mut Site, id: &str, access_key: &str) {
    site.state.now_ms += 10;
    let user = Some(User {
        root: id == "root",
        ..secrets::sealed(id, access_key)
    });
    site.state
        .done(Command::PutUser(PutUser { user, origin: None }));
}

/// The account that an access key signs for.
pub(super) fn owner(site: &Site, access_key: &str) -> Option<String> {
    secrets::found(&site.state, access_key, true).map(|user| user.id)
}

pub(super) fn put_record(site: &mut Site, document: &str) -> Refusal {
    let revision = site
        .state
        .row(&AccountKey("alice".to_owned()))
        .unwrap()
        .revision;
    let records = vec![AccountRecord {
        kind: 1,
        name: "anna".to_owned(),
        document: document.to_owned().into(),
    }];
    site.run(Command::ChangeAccount(ChangeAccount {
        account: "alice".to_owned(),
        revision,
        records,
        ..ChangeAccount::default()
    }))
    .refusal()
}

pub(super) fn change_key(site: &mut Site, change: KeyChange) -> Refusal {
    site.run(Command::ChangeEncryptionKey(ChangeEncryptionKey {
        id: "key".to_owned(),
        change: Some(change),
        origin: None,
    }))
    .refusal()
}

pub(super) fn add_version(site: &mut Site, sealed: &'static str) {
    let version = KeyVersion {
        number: 1,
        sealed: sealed.into(),
        ..KeyVersion::default()
    };
    assert_eq!(change_key(site, KeyChange::Add(version)), Refusal::None);
}

pub(super) fn kms_key(site: &Site) -> EncryptionKey {
    EncryptionKey {
        position: Bytes::new(),
        ..site.state.row(&EncryptionKeyKey("key".to_owned())).unwrap()
    }
}

#[test]
fn an_account_that_two_sites_create_with_different_keys_is_closed_until_it_is_added_again() {
    let mut all = joined::<2>();
    put_user(&mut all[0], "bob", "older-key");
    all[1].state.now_ms += 10;
    put_user(&mut all[1], "bob", "newer-key");
    converge(&mut all);
    assert!(all.iter().all(|site| owner(site, "newer-key").is_none()));
    assert!(all[0].state.row(&RestrictionsKey).is_some());
    put_user(&mut all[1], "bob", "newer-key");
    converge(&mut all);
    assert_equal(&all);
    let [here, there] = all.each_ref().map(|site| {
        secrets::found(&site.state, "newer-key", true)
            .unwrap()
            .number
    });
    assert!(here == there && all.iter().all(|site| owner(site, "older-key").is_none()));
}

#[test]
fn an_access_key_that_two_sites_give_to_different_accounts_belongs_to_the_later_one() {
    let mut all = joined::<2>();
    put_user(&mut all[0], "bob", "same-key");
    all[1].state.now_ms += 10;
    put_user(&mut all[1], "carol", "same-key");
    converge(&mut all);
    put_user(&mut all[0], "bob", "bobs-key");
    converge(&mut all);
    for site in &all {
        assert_eq!(
            ["same-key", "bobs-key"].map(|key| owner(site, key).unwrap()),
            ["carol", "bob"]
        );
    }
}

#[test]
fn the_root_user_of_each_site_keeps_its_own_access_key() {
    let mut all = joined::<2>();
    put_user(&mut all[0], "root", "first-root");
    put_user(&mut all[1], "root", "admin-key");
    put_user(&mut all[0], "bob", "admin-key");
    converge(&mut all);
    assert_eq!(
        all.each_ref().map(|site| owner(site, "admin-key").unwrap()),
        ["bob", "root"]
    );
    assert_eq!(owner(&all[1], "first-root"), None);
    put_user(&mut all[1], "root", "second-root");
    assert_eq!(owner(&all[1], "admin-key").unwrap(), "bob");
}

#[test]
fn a_deleted_record_stays_deleted_also_after_a_comparison() {
    let mut all = joined::<3>();
    put_record(&mut all[0], "{}");
    converge(&mut all);
    put_record(&mut all[1], "");
    all.iter_mut().for_each(Site::trim);
    converge(&mut all);
    assert_equal(&all);
    assert!(
        all.iter()
            .all(|site| site.state.rows_of::<RecordKey>().is_empty())
    );
    assert_eq!(all[0].state.rows_of::<HistoryKey>(), []);
}

fn record(site: &Site) -> Bytes {
    site.state.rows_of::<RecordKey>().remove(0).1.document
}

/// Returns sites of which the first has revoked a group, and the second has then renamed the user.
fn with_conflict(levels: [u32; 2]) -> [Site; 2] {
    let mut all = joined_at(levels);
    put_record(&mut all[0], r#"{"groups":["admins"],"name":"old"}"#);
    converge(&mut all);
    put_record(&mut all[0], r#"{"name":"old"}"#);
    all[1].state.now_ms += 10;
    put_record(&mut all[1], r#"{"groups":["admins"],"name":"new"}"#);
    assert_ne!(all[0].sum_of_accounts(), all[1].sum_of_accounts());
    all
}

#[test]
fn a_revocation_stays_also_if_the_conflict_is_older_than_the_upgrade() {
    for levels in [
        [FEATURE_LEVEL; 2],
        [FEATURE_LEVEL, LEVEL_OF_SITES],
        [LEVEL_OF_SITES; 2],
    ] {
        let mut all = with_conflict(levels);
        all[0].upgrade();
        converge(&mut all);
        assert_equal(&all);
        assert_eq!(record(&all[1]), r#"{"name":"new"}"#);
    }
}

#[test]
fn an_older_level_keeps_the_later_record_and_stores_no_history() {
    let mut all = with_conflict([LEVEL_OF_SITES, FEATURE_LEVEL]);
    converge(&mut all);
    assert_equal(&all);
    assert_eq!(record(&all[0]), r#"{"groups":["admins"],"name":"new"}"#);
    assert_eq!(all[0].state.rows_of::<HistoryKey>(), []);
}

#[test]
fn two_records_that_are_too_long_together_do_not_stop_the_exchange() {
    let mut all = with_conflict([FEATURE_LEVEL; 2]);
    for (site, name) in all.iter_mut().zip(["a", "b"]) {
        let text = " ".repeat(limits::RECORD_LEN_MAX * 2 / 3);
        put_record(
            site,
            &format!(r#"{{"policies":{{"inline":{{"{name}":"{text}"}}}}}}"#),
        );
    }
    converge(&mut all);
    assert_equal(&all);
    assert!(all[0].state.row(&RestrictionsKey).is_some());
}

#[test]
fn versions_of_a_kms_key_with_the_same_number_are_both_kept() {
    let mut all = joined::<2>();
    add_version(&mut all[0], "one");
    add_version(&mut all[1], "other");
    converge(&mut all);
    assert!(kms_key(&all[0]) == kms_key(&all[1]) && kms_key(&all[0]).versions.len() == 2);
}

#[test]
fn a_kms_key_is_deleted_only_when_all_sites_know_and_comes_back_if_one_has_enabled_it() {
    let mut all = joined::<2>();
    add_version(&mut all[0], "one");
    change_key(&mut all[0], KeyChange::DeleteAfterMs(0));
    assert_eq!(
        change_key(&mut all[0], KeyChange::Delete(true)),
        Refusal::TooSoon
    );
    converge(&mut all);
    change_key(&mut all[1], KeyChange::Set(KeyState::Enabled.into()));
    all[0].state.now_ms += 1_000;
    assert_eq!(
        change_key(&mut all[0], KeyChange::Delete(true)),
        Refusal::None
    );
    converge(&mut all);
    let key = kms_key(&all[0]);
    assert!(key == kms_key(&all[1]) && key.state() == KeyState::Enabled && key.versions.len() == 1);
}

#[test]
fn an_account_and_its_buckets_get_a_new_number_only_before_the_store_is_a_site() {
    let renumber = |id: &str| sites(Change::Renumber(id.to_owned()));
    let mut store = Site::of(State::with_bucket(), 1);
    assert_eq!(store.run(renumber("nobody")).refusal(), Refusal::NoSuchUser);
    assert_eq!(store.run(renumber("alice")).refusal(), Refusal::None);
    let account = store.state.row(&AccountKey("alice".to_owned())).unwrap();
    assert_eq!(account.number, cairn_sites::account_number("alice"));
    let bucket = store.state.row(&BucketKey(store.id(PHOTOS))).unwrap();
    assert_eq!(bucket.owner_number, account.number);

    let [mut site, _] = joined::<2>();
    assert_eq!(site.run(renumber("alice")).refusal(), Refusal::UserConflict);
}

fn put_with_contact(site: &mut Site, email: &str) {
    site.state.now_ms += 10;
    let user = Some(User {
        display_name: "Alice".to_owned(),
        email: email.to_owned(),
        ..secrets::sealed("alice", "alice-key")
    });
    site.state
        .done(Command::PutUser(PutUser { user, origin: None }));
}

#[test]
fn a_closed_account_loses_its_contact_at_all_sites_until_it_is_reopened() {
    const EMAIL: &str = "alice@example.com";
    let contacts = |all: &[Site; 2]| {
        all.each_ref().map(|site| {
            let row = site.state.row(&AccountKey("alice".to_owned())).unwrap();
            row.display_name + &row.email
        })
    };
    for level in [LEVEL_OF_SAFE_DEFAULTS - 1, LEVEL_OF_SAFE_DEFAULTS] {
        let mut all = joined_at([level; 2]);
        put_with_contact(&mut all[0], EMAIL);
        converge(&mut all);
        let open = contacts(&all);
        all[0].state.done(Command::RemoveUser(RemoveUser {
            access_key: "alice-key".to_owned(),
            origin: None,
        }));
        converge(&mut all);
        if level < LEVEL_OF_SAFE_DEFAULTS {
            assert_eq!(contacts(&all), open);
            all[1].state = std::mem::take(&mut all[1].state).raised();
            expired_records::expire_after(&mut all[1].state, 0);
            converge(&mut all);
        }
        assert_eq!(contacts(&all), ["", ""]);
        put_with_contact(&mut all[0], EMAIL);
        converge(&mut all);
        assert_eq!(contacts(&all), open);
    }
}
