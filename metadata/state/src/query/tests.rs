//! Listings are compared with a plain model, and the other answers with what was stored.

mod due;
mod history_model;
mod past;
mod versions;

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    BeginSession, CreateUpload, EndSession, FindObject, GetChanges, GetObject, GetSessions,
    ListObjects, ListUploads, ListVersions,
};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::testing::{State, create_bucket, put_inline};

fn list(state: &State, query: ListObjects) -> ListAnswer {
    match answer(
        state,
        Query {
            query: Some(Asked::ListObjects(query)),
        },
    )
    .unwrap()
    .answer
    {
        Some(Kind::List(page)) => page,
        other => panic!("{other:?}"),
    }
}

fn listed_keys(page: &ListAnswer) -> Vec<Bytes> {
    let listed = page.listed().unwrap().into_iter();
    listed.map(|object| object.key.to_owned().into()).collect()
}

/// The expected listing of a plain set of keys.
fn model(keys: &BTreeSet<String>, prefix: &str, delimiter: &str) -> Vec<String> {
    let mut items = Vec::new();
    for key in keys.iter().filter(|key| key.starts_with(prefix)) {
        let rest = &key[prefix.len()..];
        let item = match rest.find(delimiter).filter(|_| !delimiter.is_empty()) {
            Some(at) => key[..prefix.len() + at + delimiter.len()].to_owned(),
            None => key.clone(),
        };
        if items.last() != Some(&item) {
            items.push(item);
        }
    }
    items
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn pages_add_up_to_the_model(
        keys in proptest::collection::btree_set("[ab/\u{0}é]{1,5}", 0..20),
        prefix in "[ab/]{0,2}", delimiter in prop_oneof![Just(""), Just("/"), Just("ab"), Just("\u{0}")],
        limit in 1_u32..5,
    ) {
        let mut state = State::with_bucket();
        state.done(create_bucket("other", "alice"));
        for key in &keys {
            state.done(put_inline(key, b"x"));
        }
        let mut after = Bytes::new();
        let mut seen = Vec::new();
        loop {
            let page = list(&state, ListObjects {
                bucket: 1,
                prefix: prefix.clone().into(),
                delimiter: delimiter.into(),
                after: after.clone(),
                limit,
                ..ListObjects::default()
            });
            let mut items = listed_keys(&page);
            items.extend(page.common_prefixes);
            items.sort();
            prop_assert!(items.len() <= limit as usize);
            prop_assert_eq!(page.next_after.clone(), items.last().cloned().unwrap_or_default());
            seen.extend(items.iter().map(|item| String::from_utf8(item.to_vec()).unwrap()));
            if !page.truncated {
                break;
            }
            after = page.next_after;
        }
        prop_assert_eq!(seen, model(&keys, &prefix, delimiter));
    }

    #[test]
    fn a_start_anywhere_gives_what_comes_after(
        keys in proptest::collection::btree_set("[ab/]{1,4}", 0..20), after in "[ab/]{1,4}",
    ) {
        let mut state = State::with_bucket();
        for key in &keys {
            state.done(put_inline(key, b"x"));
        }
        let page = list(&state, ListObjects { bucket: 1, after: after.clone().into(), limit: 1_000, ..ListObjects::default() });
        let got = listed_keys(&page);
        let expected: Vec<String> = keys.iter().filter(|key| **key > after).cloned().collect();
        prop_assert_eq!(got, expected);
    }

    #[test]
    fn queries_never_panic(bucket: u64, a in vec(any::<u8>(), 0..40), b in vec(any::<u8>(), 0..20), limit: u32) {
        let state = State::with_bucket();
        let (a, b) = (Bytes::from(a), Bytes::from(b));
        let asked = [
            Asked::GetObject(GetObject { bucket, key: a.clone() }),
            Asked::FindObject(FindObject { bucket: "bucket".to_owned(), key: a.clone(), chunks: limit, bare: limit % 2 == 0 }),
            Asked::ListObjects(ListObjects {
                bucket, prefix: a.clone(), delimiter: b.clone(), after: a.clone(), limit, ..ListObjects::default()
            }),
            Asked::ListObjects(ListObjects {
                bucket: 1, prefix: b.clone(), delimiter: a.clone(), after: b.clone(), limit, as_of_ms: Some(u64::from(limit)),
                from: a.clone(), commit_times: limit % 2 == 0, snapshot: None,
            }),
            Asked::ListVersions(ListVersions {
                with_chunks: true,
                bucket, prefix: b.clone(), delimiter: a.clone(), after_key: a.clone(), after_version: Some(b.clone()), limit,
            }),
            Asked::GetChanges(GetChanges { after: b.clone(), bucket, limit, since_ms: 0 }),
            Asked::ListUploads(ListUploads {
                bucket, prefix: b.clone(), delimiter: a.clone(), after_key: a.clone(), after_upload: b, limit,
            }),
            Asked::GetPages(cairn_wire::metadata::GetPages { manifest: a, from: u32::MAX, count: limit }),
        ];
        for query in asked {
            let _any = answer(&state, Query { query: Some(query) });
        }
    }
}

#[test]
fn an_object_is_found_with_its_bucket_and_a_few_chunks() {
    let mut state = State::with_bucket();
    state.done(put_inline("inline", b"x"));
    let session = state.begin();
    let put = state.put(session, "chunks", &[7, 8, 7]);
    assert_eq!(state.run_as(session, 1, put).refusal, 0);
    let find = |bucket: &str, key: &str, chunks: u32| {
        let query = Asked::FindObject(FindObject {
            bucket: bucket.to_owned(),
            key: Bytes::copy_from_slice(key.as_bytes()),
            chunks,
            bare: false,
        });
        let found = answer(&state, Query { query: Some(query) }).unwrap();
        let Some(Kind::Found(found)) = found.answer else {
            panic!("{found:?}");
        };
        let rows = found.chunks.iter().map(|chunk| chunk.sha256[0]).collect();
        let rows: Vec<u8> = rows;
        (found.bucket.is_some(), found.object.is_some(), rows)
    };
    assert_eq!(find("no-such", "inline", 9), (false, false, vec![]));
    assert_eq!(find("photos", "no-such", 9), (true, false, vec![]));
    assert_eq!(find("photos", "inline", 9), (true, true, vec![]));
    assert_eq!(find("photos", "chunks", 0), (true, true, vec![]));
    assert_eq!(
        find("photos", "chunks", 2),
        (true, true, vec![]),
        "too many"
    );
    assert_eq!(find("photos", "chunks", 3), (true, true, vec![7, 8, 7]));
}

#[test]
fn a_bare_object_comes_without_its_bytes() {
    let mut state = State::with_bucket();
    state.done(put_inline("small", b"bytes"));
    state.done(put_inline("empty", b""));
    let inline = |bytes| {
        Some(cairn_wire::metadata::object::Place::Inline(
            Bytes::from_static(bytes),
        ))
    };
    for (key, bare, place) in [
        ("small", false, inline(b"bytes")),
        ("small", true, None),
        ("empty", false, inline(b"")),
        ("empty", true, inline(b"")),
    ] {
        let query = Asked::FindObject(FindObject {
            bucket: "photos".to_owned(),
            key: key.into(),
            chunks: 1,
            bare,
        });
        let found = answer(&state, Query { query: Some(query) }).unwrap();
        let Some(Kind::Found(found)) = found.answer else {
            panic!("{found:?}");
        };
        assert_eq!(found.object.unwrap().place, place, "{key}, {bare}");
    }
}

/// Some groups have more keys than a listing skips one by one. They come before, between and after
/// other keys.
#[test]
fn long_groups_are_skipped_and_short_ones_passed_over() {
    let mut state = State::with_bucket();
    let mut keys = BTreeSet::new();
    for group in ["a/", "b/", "d/", "e/"] {
        let members = if group < "c" { 40 } else { 3 };
        keys.extend((0..members).map(|n| format!("{group}{n:02}")));
    }
    keys.extend(["aa", "b", "c", "f"].map(str::to_owned));
    for key in &keys {
        state.done(put_inline(key, b"x"));
    }
    let mut seen = Vec::new();
    for limit in [1, 2, 3, 1_000] {
        let (mut after, mut all) = (Bytes::new(), Vec::new());
        loop {
            let query = ListObjects {
                bucket: 1,
                delimiter: "/".into(),
                after,
                limit,
                ..ListObjects::default()
            };
            let page = list(&state, query);
            let mut items = listed_keys(&page);
            items.extend(page.common_prefixes);
            items.sort();
            all.extend(items);
            after = page.next_after;
            if !page.truncated {
                break;
            }
        }
        seen.push(all);
    }
    let expected = model(&keys, "", "/");
    assert_eq!(expected, ["a/", "aa", "b", "b/", "c", "d/", "e/", "f"]);
    for all in seen {
        assert_eq!(all, expected);
    }
}

#[test]
fn a_listing_of_nothing_is_empty_and_a_limit_of_zero_too() {
    let mut state = State::with_bucket();
    let all = ListObjects {
        bucket: 1,
        limit: 10,
        ..ListObjects::default()
    };
    assert_eq!(list(&state, all.clone()), Default::default());
    state.done(put_inline("a", b"x"));
    assert_eq!(
        list(
            &state,
            ListObjects {
                limit: 0,
                ..all.clone()
            }
        ),
        Default::default()
    );
    assert_eq!(
        list(&state, ListObjects { bucket: 2, ..all }),
        Default::default()
    );
}

/// A gateway continues after a common prefix and a byte that no key contains.
#[test]
fn uploads_behind_a_group_come_after_all_its_keys() {
    let mut state = State::with_bucket();
    let session = state.begin();
    for key in ["a/\u{10ffff}b", "z"] {
        let create = CreateUpload {
            bucket: 1,
            key: key.into(),
            upload: state.stamp(session),
            ..CreateUpload::default()
        };
        state.done_in(session, Command::CreateUpload(create));
    }
    let query = ListUploads {
        bucket: 1,
        delimiter: "/".into(),
        after_key: Bytes::from_static(b"a/\xff"),
        limit: 1,
        ..ListUploads::default()
    };
    let query = Some(Asked::ListUploads(query));
    let Some(Kind::Uploads(page)) = answer(&state, Query { query }).unwrap().answer else {
        panic!("another answer");
    };
    assert_eq!(
        (&page.uploads[0].key[..], page.truncated),
        (&b"z"[..], false)
    );
}

#[test]
fn a_gateway_counts_while_it_has_an_open_session() {
    let mut state = State::with_bucket();
    let mut begin = |gateway: &str| {
        let begin = BeginSession {
            gateway: gateway.to_owned(),
            level: FEATURE_LEVEL,
        };
        state.done(Command::BeginSession(begin)).number
    };
    let sessions = [begin("one"), begin("two"), begin("two")];
    let gateways = |state: &State| {
        let query = Some(Asked::GetSessions(GetSessions {}));
        match answer(state, Query { query }).unwrap().answer {
            Some(Kind::Sessions(sessions)) => sessions.gateways,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(gateways(&state), 2);
    for (target, left) in sessions.into_iter().zip([1, 1, 0]) {
        let expired = false;
        state.done(Command::EndSession(EndSession { target, expired }));
        assert_eq!(gateways(&state), left);
    }
}

#[test]
fn an_unknown_query_is_refused() {
    let state = State::with_bucket();
    assert!(matches!(
        answer(&state, Query { query: None }),
        Err(QueryError::Malformed(_))
    ));
}
