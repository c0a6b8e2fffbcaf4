//! Listings as of a point in time are compared with a plain list of all versions.

use std::collections::BTreeMap;

use cairn_wire::metadata::Versioning;

use super::*;
use crate::query::past;
use crate::testing::delete;
use crate::testing::versions::{delete_version, put_versioning};

/// A version or a delete marker.
#[derive(Clone, Debug)]
struct Written {
    time_ms: u64,
    key: String,
    version: Bytes,
    is_marker: bool,
}

/// A bucket, and all versions in it in the order in which they were written.
struct History {
    state: State,
    written: Vec<Written>,
}

/// What a listing shows: a key with the time of its version, or a common prefix.
type Item = (String, Option<u64>);

impl History {
    fn begin() -> Self {
        Self {
            state: State::with_versioning(Versioning::Enabled),
            written: Vec::new(),
        }
    }

    fn write(&mut self, key: &str, is_marker: bool) {
        let version = if is_marker {
            self.state.done(delete(key)).deleted.remove(0).version
        } else {
            self.state.done(put_inline(key, b"x")).version
        };
        self.written.push(Written {
            time_ms: self.state.now_ms,
            key: key.to_owned(),
            version,
            is_marker,
        });
    }

    fn forget(&mut self, index: usize) {
        let Written { key, version, .. } = self.written.remove(index);
        self.state.done(delete_version(&key, &version, false));
    }

    /// The expected listing.
    fn at(&self, time_ms: u64, prefix: &str, delimiter: &str) -> Vec<Item> {
        let mut times = BTreeMap::new();
        for one in self.written.iter().filter(|one| one.time_ms <= time_ms) {
            if one.is_marker {
                times.remove(&one.key)
            } else {
                times.insert(one.key.clone(), one.time_ms)
            };
        }
        let keys = times.keys().cloned().collect();
        let items = model(&keys, prefix, delimiter).into_iter();
        let is_group =
            |item: &str| !delimiter.is_empty() && item[prefix.len()..].contains(delimiter);
        items
            .map(|item| {
                if is_group(&item) {
                    (item, None)
                } else {
                    (item.clone(), times.get(&item).copied())
                }
            })
            .collect()
    }

    /// The listing, put together from pages that end after `most` rows. The pages follow each other
    /// as those of a gateway do.
    fn listed(&self, time_ms: u64, query: &ListObjects, most: u32) -> Vec<Item> {
        let (mut query, mut all) = (query.clone(), Vec::new());
        loop {
            let page = past::page(&Rows(&self.state), &query, time_ms, most).unwrap();
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
            let objects = page.listed().unwrap().into_iter();
            let mut items: Vec<Item> = objects
                .map(|object| (object.key.to_owned(), Some(object.modified_ms)))
                .collect();
            items.extend(page.common_prefixes.iter().map(|group| (text(group), None)));
            items.sort();
            assert!(items.len() <= query.limit as usize);
            let last = items.last().map(|(item, _)| item.clone());
            assert_eq!(text(&page.next_after), last.unwrap_or_default());
            if !page.truncated {
                assert!(page.next_from.is_empty());
                all.extend(items);
                return all;
            }
            if items.is_empty() {
                assert!(page.next_from > query.from, "it goes on");
            } else {
                query.after = page.next_after;
            }
            query.from = if items.is_empty() {
                page.next_from
            } else {
                Bytes::new()
            };
            all.extend(items);
        }
    }
}

fn asked(prefix: &str, delimiter: &str, limit: u32) -> ListObjects {
    ListObjects {
        bucket: 1,
        prefix: Bytes::copy_from_slice(prefix.as_bytes()),
        delimiter: Bytes::copy_from_slice(delimiter.as_bytes()),
        limit,
        ..ListObjects::default()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(192))]

    #[test]
    fn a_past_listing_is_what_existed(
        steps in vec(("[ab/\u{0}]{1,3}", 0_u8..8, 0_u64..3, any::<prop::sample::Index>()), 0..40),
        prefix in "[ab/]{0,2}", delimiter in prop_oneof![Just(""), Just("/"), Just("ab")],
        limit in 1_u32..5, most in prop_oneof![Just(0), Just(60), Just(u32::MAX)],
    ) {
        let mut history = History::begin();
        let start = history.state.now_ms;
        for (key, action, later, index) in &steps {
            history.state.now_ms += later;
            match action {
                0 if !history.written.is_empty() => {
                    history.forget(index.index(history.written.len()));
                }
                1..=3 => history.write(key, true),
                _ => history.write(key, false),
            }
        }
        let query = asked(&prefix, delimiter, limit);
        for time_ms in (start..=history.state.now_ms).step_by(3) {
            let expected = history.at(time_ms, &prefix, delimiter);
            prop_assert_eq!(history.listed(time_ms, &query, most), expected, "{}", time_ms - start);
        }
    }
}

/// Each key has many more versions than are looked at one by one, and the keys take turns.
#[test]
fn long_histories_are_not_read_row_by_row() {
    let mut history = History::begin();
    let start = history.state.now_ms;
    for step in 0..4_500_u64 {
        history.state.now_ms += 1;
        let key = format!("{}/{}", step % 3, step % 10);
        history.write(&key, step % 11 == 0);
    }
    for time_ms in (start..=history.state.now_ms).step_by(331) {
        for delimiter in ["", "/"] {
            let query = asked("", delimiter, 1_000);
            let expected = history.at(time_ms, "", delimiter);
            // If more rows were read, the page would be truncated.
            let page = past::page(&Rows(&history.state), &query, time_ms, 2_000).unwrap();
            assert!(!page.truncated, "{}", time_ms - start);
            assert_eq!(history.listed(time_ms, &query, u32::MAX), expected);
        }
    }
}

#[test]
fn a_time_that_the_bucket_does_not_know_is_answered_with_the_first_one_that_it_knows() {
    let mut state = State::with_versioning(Versioning::None);
    state.done(put_inline("old", b"x"));
    let at = |state: &State, time_ms| {
        let query = ListObjects {
            as_of_ms: Some(time_ms),
            ..asked("", "", 10)
        };
        let page = list(state, query);
        (page.earliest_ms, listed_keys(&page))
    };
    let (now, old) = (state.now_ms, vec![Bytes::from("old")]);
    assert_eq!(at(&state, now - 1), (now, vec![]));
    assert_eq!(at(&state, now), (0, old.clone()), "the present");
    state.now_ms += 10;
    state.done(put_versioning(Versioning::Enabled));
    let since = state.now_ms;
    state.now_ms += 10;
    state.done(delete("old"));
    state.done(put_inline("new", b"x"));
    assert_eq!(at(&state, 0), (since, vec![]));
    assert_eq!(at(&state, since - 1), (since, vec![]));
    assert_eq!(at(&state, since), (0, old));
    assert_eq!(at(&state, u64::MAX), (0, vec![Bytes::from("new")]));
    state.done(put_versioning(Versioning::Suspended));
    assert_eq!(at(&state, since), (state.now_ms, vec![]));
}
