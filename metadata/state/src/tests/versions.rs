//! Rows of versions, usage and changes. Each kind is broken on purpose.

use cairn_model::RowVersion;
use cairn_wire::metadata::{TrimChanges, Usage, Versioning};

use super::*;
use crate::keyspace::change::{ChangeKey, TrimmedKey, TrimmedRow};
use crate::keyspace::object::InlineKey;
use crate::keyspace::usage::{AccountUsageKey, BucketUsageKey, UsageRow};
use crate::keyspace::version::{NullVersionKey, NullVersionRow, VersionKey};
use crate::testing::versions::put_versioning;

const KINDS: [u8; 8] = [
    VersionKey::PREFIX,
    NullVersionKey::PREFIX,
    BucketUsageKey::PREFIX,
    AccountUsageKey::PREFIX,
    ChangeKey::PREFIX,
    TrimmedKey::PREFIX,
    ObjectKey::PREFIX,
    InlineKey::PREFIX,
];

/// `old` has a null version below a newer one, `same` has only a null version, and `gone` ends with a delete marker.
fn versioned() -> State {
    let mut state = State::with_versioning(Versioning::None);
    state.done(put_inline("old", b"null"));
    state.done(put_inline("same", b"null"));
    state.done(put_versioning(Versioning::Enabled));
    let session = state.begin();
    let put = state.put(session, "old", &[1]);
    state.done_in(session, put);
    state.done(put_inline("gone", b"bytes"));
    state.done(delete("gone"));
    let before = state.changes(&Bytes::new())[2].position.clone();
    state.done(Command::TrimChanges(TrimChanges { before }));
    state
}

fn null_key(key: &str) -> NullVersionKey {
    NullVersionKey {
        bucket: 1,
        key: key.into(),
    }
}

/// The first older version of a key.
fn older(state: &State, key: &str) -> (VersionKey, <VersionKey as KeyKind>::Row) {
    let mut rows = state.rows_of::<VersionKey>().into_iter();
    rows.find(|(at, _)| at.key == key.as_bytes()).unwrap()
}

fn null_version(key: &str) -> Discrepancy {
    Discrepancy::NullVersion {
        bucket: 1,
        key: Bytes::copy_from_slice(key.as_bytes()),
    }
}

fn order(key: &str) -> Discrepancy {
    Discrepancy::VersionOrder {
        bucket: 1,
        key: Bytes::copy_from_slice(key.as_bytes()),
    }
}

#[test]
fn versions_usage_and_changes_agree() {
    let state = versioned();
    assert_eq!(found(&state), []);
    let kinds = audit(&state).unwrap().rows;
    assert!(KINDS.iter().all(|kind| kinds.contains_key(kind)));
}

#[test]
fn none_of_these_rows_vanishes_unseen() {
    let state = versioned();
    let keys = state.rows.keys().filter(|key| KINDS.contains(&key[0]));
    for key in keys {
        let mut state = state.clone();
        state.rows.remove(key);
        assert!(!found(&state).is_empty(), "{}", key.escape_ascii());
    }
}

#[test]
fn none_of_these_rows_is_unreadable_unseen() {
    let state = versioned();
    let keys = state.rows.keys().filter(|key| KINDS.contains(&key[0]));
    for key in keys {
        let mut state = state.clone();
        state.rows.insert(key.clone(), Bytes::from_static(&[9]));
        let key = Bytes::copy_from_slice(key);
        let found = found(&state);
        let unreadable = Discrepancy::Unreadable { key: key.clone() };
        assert!(found.contains(&unreadable), "{key:?}: {found:?}");
    }
}

#[test]
fn a_wrong_usage_counter() {
    let state = versioned();
    let differs = |counter: &str, counted, recorded| Discrepancy::Usage {
        counter: counter.into(),
        counted,
        recorded,
    };
    let more = |row: UsageRow| {
        let usage = row.usage.unwrap();
        let usage = Some(Usage {
            versions: usage.versions + 1,
            ..usage
        });
        UsageRow { usage, ..row }
    };
    let mut wrong = state.clone();
    let row = state.row(&AccountUsageKey(1)).unwrap();
    store(&mut wrong, &AccountUsageKey(1), &more(row));
    let of_account = "versions in the buckets of domain 1";
    assert_eq!(found(&wrong), [differs(of_account, 4, 5)]);
    let mut wrong = state.clone();
    let row = state.row(&BucketUsageKey(1)).unwrap();
    store(&mut wrong, &BucketUsageKey(1), &more(row));
    let mut told = found(&wrong);
    told.sort_by_key(ToString::to_string);
    let expected = [
        differs("versions in bucket 1", 4, 5),
        differs(of_account, 5, 4),
    ];
    assert_eq!(told, expected);
}

/// The counters of an older bucket include only the keys that are counted.
#[test]
fn a_bucket_that_is_half_counted() {
    let mut state = State::with_versioning(Versioning::None);
    for key in ["a", "b", "c"] {
        state.done(put_inline(key, b"1"));
    }
    let usage = |number| Usage {
        objects: number,
        versions: number,
        bytes: number,
        ..Usage::default()
    };
    let row = |number, counted: &'static str| UsageRow {
        usage: Some(usage(number)),
        counting: true,
        counted: counted.into(),
        ..UsageRow::default()
    };
    let account = UsageRow {
        usage: Some(usage(2)),
        ..UsageRow::default()
    };
    store(&mut state, &AccountUsageKey(1), &account);
    store(&mut state, &BucketUsageKey(1), &row(2, "b"));
    assert_eq!(found(&state), []);
    store(&mut state, &BucketUsageKey(1), &row(2, "a"));
    assert_eq!(found(&state).len(), 3, "objects, versions and bytes");
}

#[test]
fn a_null_version_that_is_not_named_correctly() {
    let state = versioned();
    let mut unnamed = state.clone();
    remove(&mut unnamed, &null_key("old"));
    assert_eq!(found(&unnamed), [null_version("old")]);

    let mut another = state.clone();
    let version = state.row(&null_key("old")).unwrap().version;
    let mut version = version.to_vec();
    version[11] += 1;
    let row = NullVersionRow {
        version: version.into(),
    };
    store(&mut another, &null_key("old"), &row);
    let both = [null_version("old"), null_version("old")];
    assert_eq!(found(&another), both, "the version and its name");

    let mut newest = state.clone();
    let key = ObjectKey {
        bucket: 1,
        key: "same".into(),
    };
    let version = state.row(&key).unwrap().version;
    store(&mut newest, &null_key("same"), &NullVersionRow { version });
    assert_eq!(found(&newest), [null_version("same")], "it is the newest");
}

#[test]
fn versions_that_are_not_in_order() {
    let state = versioned();
    let (marker, row) = older(&state, "gone");
    assert!(row.delete_marker);
    let mut without_newest = state.clone();
    remove(&mut without_newest, &marker);
    let told = found(&without_newest);
    assert!(told.contains(&order("gone")), "{told:?}");

    let mut too_new = state.clone();
    let version = RowVersion {
        sequence: marker.version.sequence + 9,
        ..marker.version
    };
    let key = b"old".to_vec();
    let mut later = row.clone();
    later.version = Bytes::copy_from_slice(&version.to_bytes());
    let at = VersionKey {
        bucket: 1,
        key,
        version,
    };
    store(&mut too_new, &at, &later);
    let told = found(&too_new);
    assert!(told.contains(&order("old")), "{told:?}");

    let mut elsewhere = state;
    let version = RowVersion {
        ordinal: marker.version.ordinal + 1,
        ..marker.version
    };
    remove(&mut elsewhere, &marker);
    store(&mut elsewhere, &VersionKey { version, ..marker }, &row);
    assert_eq!(found(&elsewhere), [order("gone")], "another version");
}

#[test]
fn a_change_log_with_another_number_of_changes() {
    let state = versioned();
    let (change, row) = state.rows_of::<ChangeKey>().remove(1);
    let rows = state.rows_of::<ChangeKey>().len() as u64;
    let differs = |counted, recorded| Discrepancy::Changes { counted, recorded };
    let mut fewer = state.clone();
    remove(&mut fewer, &change);
    assert_eq!(found(&fewer), [differs(rows - 1, rows)]);
    let mut more = state.clone();
    let version = RowVersion {
        ordinal: change.0.ordinal + 1,
        ..change.0
    };
    store(&mut more, &ChangeKey(version), &row);
    assert_eq!(found(&more), [differs(rows + 1, rows)]);
    let mut miscounted = state.clone();
    let trimmed = state.row(&TrimmedKey).unwrap();
    let row = TrimmedRow {
        count: trimmed.count + 1,
        ..trimmed
    };
    store(&mut miscounted, &TrimmedKey, &row);
    assert_eq!(found(&miscounted), [differs(rows, rows - 1)]);
}
