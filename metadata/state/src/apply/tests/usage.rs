//! Usage counters and quotas. The metadata audit compares the counters with the rows after each step.

use cairn_wire::metadata::{
    CountUsage, DeleteBucket, GetUsage, ListUsage, NamedUsage, PutQuota, Quota, Usage, UsageAnswer,
    Versioning,
};

use super::*;
use crate::keyspace::usage::{AccountUsageKey, BucketUsageKey};
use crate::testing::versions::{delete_version, put_versioning};

fn asked(state: &State, query: GetUsage) -> UsageAnswer {
    match state.answer(Asked::GetUsage(query)) {
        Kind::Usage(answer) => answer,
        other => panic!("{other:?}"),
    }
}

fn of_bucket(state: &State, bucket: u64) -> UsageAnswer {
    asked(
        state,
        GetUsage {
            bucket,
            ..GetUsage::default()
        },
    )
}

fn of_alice(state: &State) -> UsageAnswer {
    asked(
        state,
        GetUsage {
            account: "alice".into(),
            ..GetUsage::default()
        },
    )
}

fn quota(bucket: u64, account: &str, quota: Quota) -> Command {
    Command::PutQuota(PutQuota {
        bucket,
        account: account.into(),
        quota: Some(quota),
        ..Default::default()
    })
}

fn bytes(bytes: u64) -> Quota {
    Quota { bytes, versions: 0 }
}

#[test]
fn an_account_has_the_sum_of_its_buckets() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let second = state.done(create_bucket("second", "alice")).number;
    state.done(put_inline("a", b"123"));
    let put = state.done(put_inline("a", b"12345"));
    state.done(delete("a"));
    let Command::PutObject(other) = put_inline("b", b"1") else {
        unreachable!()
    };
    state.done(Command::PutObject(PutObject {
        bucket: second,
        ..other
    }));
    audit::check(&state);
    let first = Usage {
        objects: 0,
        versions: 2,
        delete_markers: 1,
        bytes: 8,
    };
    let one = Usage {
        objects: 1,
        versions: 1,
        delete_markers: 0,
        bytes: 1,
    };
    let sum = Usage {
        objects: 1,
        versions: 3,
        delete_markers: 1,
        bytes: 9,
    };
    assert_eq!(of_bucket(&state, 1).usage, Some(first));
    assert_eq!(of_bucket(&state, second).usage, Some(one));
    assert_eq!(of_alice(&state).usage, Some(sum));
    assert_eq!(of_bucket(&state, 99).usage, None);
    state.done(delete_version("a", &put.version, false));
    audit::check(&state);
    assert_eq!(of_bucket(&state, 1).usage.unwrap().bytes, 3);
}

#[test]
fn a_refusal_has_no_numbers_while_an_older_gateway_would_show_them_to_everyone() {
    let mut state = State::with_versioning_at(27, Versioning::None);
    state.done(quota(1, "", bytes(3)));
    assert_eq!(state.run(put_inline("b", b"1234")).detail, "bucket");
}

#[test]
fn a_quota_is_checked_in_the_entry_that_would_exceed_it() {
    let mut state = State::with_versioning(Versioning::None);
    state.done(quota(1, "", bytes(8)));
    state.done(put_inline("a", b"12345"));
    let refused = state.run(put_inline("b", b"1234"));
    assert_eq!(
        (refused.refusal(), refused.detail.as_str()),
        (Refusal::QuotaExceeded, "bucket bytes 1 8 5 4")
    );
    audit::check(&state);
    state.done(put_inline("a", b"12345678"));
    state.done(quota(1, "", bytes(2)));
    state.done(put_inline("a", b"1234567"));
    let refused = state.run(put_inline("a", b"12345678"));
    assert_eq!(refused.refusal(), Refusal::QuotaExceeded, "it grows again");
    state.done(delete("a"));
    state.done(quota(1, "", Quota::default()));
    state.done(put_inline("a", b"12345"));
    let one = Quota {
        bytes: 0,
        versions: 1,
    };
    state.done(quota(0, "alice", one));
    let refused = state.run(put_inline("b", b""));
    assert_eq!(
        (refused.refusal(), refused.detail.as_str()),
        (Refusal::QuotaExceeded, "account versions 1 1 1 1")
    );
    assert_eq!(of_alice(&state).quota, Some(one));
    assert_eq!(of_bucket(&state, 1).quota, None);
    audit::check(&state);
}

#[test]
fn a_quota_belongs_to_one_bucket_or_one_account() {
    let mut state = State::with_versioning(Versioning::None);
    for (bucket, account, refusal) in [
        (0, "", Refusal::Malformed),
        (1, "alice", Refusal::Malformed),
        (9, "", Refusal::NoSuchBucket),
        (0, "nobody", Refusal::NoSuchUser),
    ] {
        let refused = state.run(quota(bucket, account, bytes(1)));
        assert_eq!(refused.refusal(), refusal);
    }
}

/// Objects are written, overwritten and deleted before and behind the key up to which the bucket is
/// counted.
#[test]
fn older_buckets_are_counted_while_they_are_in_use() {
    let mut state = State::with_bucket();
    let key = |number: usize| format!("{number:05}");
    let last = 2 * limits::COUNT_OBJECTS_PER_ENTRY;
    for number in 0..=last {
        state.done(put_inline(&key(number), b"12"));
    }
    let mut state = state.raised();
    let count = || Command::CountUsage(CountUsage { bucket: 1 });
    let refused = state.run(put_versioning(Versioning::Enabled));
    assert_eq!(refused.refusal(), Refusal::TooSoon);
    assert!(of_bucket(&state, 1).counting);
    state.done(delete(&key(0)));
    audit::check(&state);
    assert_eq!(state.done(count()).number, 1);
    audit::check(&state);
    assert_eq!(
        state.run(quota(1, "", bytes(1))).refusal(),
        Refusal::TooSoon
    );
    state.done(put_inline(&key(1), b"1"));
    state.done(delete(&key(2)));
    state.done(put_inline(&key(last), b"123"));
    state.done(delete(&key(last - 1)));
    state.done(put_inline("x", b"1234"));
    audit::check(&state);
    while state.done(count()).number == 1 {
        audit::check(&state);
    }
    audit::check(&state);
    let answer = of_bucket(&state, 1);
    let objects = u64::try_from(last).unwrap() - 1;
    assert!(!answer.counting);
    assert_eq!(answer.usage.unwrap().objects, objects);
    assert_eq!(answer.usage.unwrap().bytes, 2 * (objects - 3) + 1 + 3 + 4);
    assert_eq!(of_alice(&state).usage, answer.usage);
    let rows = state.rows.clone();
    assert_eq!(state.done(count()).number, 0);
    assert_eq!(state.rows, rows, "it is counted once");
    state.done(put_versioning(Versioning::Enabled));
}

#[test]
fn the_counters_of_a_bucket_end_with_it() {
    let mut state = State::with_versioning(Versioning::None);
    state.done(put_inline("a", b"1"));
    state.done(delete("a"));
    state.done(Command::DeleteBucket(DeleteBucket {
        name: "photos".into(),
        bucket: 1,
        origin: None,
    }));
    assert!(state.rows_of::<BucketUsageKey>().is_empty());
    let account = state.rows_of::<AccountUsageKey>().remove(0).1;
    assert_eq!(account.usage, Some(Usage::default()));
    audit::check(&state);
}

#[test]
fn all_buckets_and_accounts_are_listed_page_by_page() {
    let mut state = State::with_versioning(Versioning::None);
    state.done(create_bucket("second", "alice"));
    state.done(put_inline("a", b"123"));
    let list = |accounts: bool, after: &str| {
        let query = ListUsage {
            accounts,
            after: after.to_owned(),
            limit: 1,
        };
        let Kind::UsagePage(page) = state.answer(Asked::ListUsage(query)) else {
            panic!("another answer");
        };
        let of = |one: &NamedUsage| {
            let usage = one.usage.unwrap_or_default().usage.unwrap_or_default();
            (one.name.clone(), one.account.clone(), usage.bytes)
        };
        let usages: Vec<_> = page.usages.iter().map(of).collect();
        (usages, page.truncated)
    };
    let row = |name: &str, bytes| vec![(name.to_owned(), "alice".to_owned(), bytes)];
    assert_eq!(list(false, ""), (row("photos", 3), true));
    assert_eq!(list(false, "photos"), (row("second", 0), false));
    assert_eq!(list(false, "second"), (vec![], false));
    assert_eq!(list(true, ""), (row("alice", 3), false));
}
