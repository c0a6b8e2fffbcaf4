//! Compares walks with the listings of S3, for stores with both orders.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use cairn_s3::Timestamp;

use super::*;

/// Names whose order depends on that of the slash.
const NAMES: [&str; 9] = ["a", "a b", "a-", "a-b", "a.txt", "a0", "b", "b.tar", "é"];

#[derive(Clone, Copy, Debug)]
enum Order {
    OfS3,
    ByFolder,
}

impl Order {
    fn compare(self, one: &str, other: &str) -> Ordering {
        match self {
            Self::OfS3 => one.cmp(other),
            Self::ByFolder => by_folder(one).cmp(by_folder(other)),
        }
    }

    /// Returns whether a listing that begins behind `after` has the key.
    fn is_behind(self, key: &str, after: &str) -> bool {
        let is_skipped = match self {
            Self::OfS3 => false,
            Self::ByFolder => !after.is_empty() && key.starts_with(&format!("{after}/")),
        };
        !is_skipped && self.compare(key, after) == Ordering::Greater
    }
}

fn object(key: &str) -> StoredVersion {
    StoredVersion {
        key: key.to_owned(),
        version_id: None,
        modified: Timestamp::from_millis(1),
        etag: String::new(),
        length: 1,
        is_delete_marker: false,
        may_be_archived: false,
    }
}

/// Answers as a store with these keys does.
fn answer(keys: &[String], order: Order, walk: &Walk<'_>, range: &Range) -> Page {
    let Read::Keys { prefix, after } = &range.read else {
        panic!("{range:?}");
    };
    let asked = Listing {
        prefix,
        delimiter: walk.list.delimiter.filter(|delimiter| *delimiter == "/"),
        ..walk.list
    };
    let mut wanted: Vec<&str> = keys.iter().map(String::as_str).collect();
    wanted.retain(|key| key.starts_with(prefix.as_str()) && order.is_behind(key, after));
    wanted.sort_by(|one, other| order.compare(one, other));
    let mut page = Page::default();
    for key in wanted {
        let group = group_of(&asked, key);
        let is_known = |group: &str| page.common_prefixes.iter().any(|known| known == group);
        if group.is_some_and(is_known) {
            continue;
        }
        let count = page.versions.len() + page.common_prefixes.len();
        if count == usize::try_from(walk.keys_at_once).unwrap() {
            page.is_truncated = true;
            break;
        }
        match group {
            Some(group) => page.common_prefixes.push(group.to_owned()),
            None => page.versions.push(object(key)),
        }
    }
    page
}

/// Lists all pages. Returns their entries, and the number of requests.
fn listed(keys: &[String], order: Order, list: Listing<'_>) -> (Vec<String>, usize) {
    let (mut all, mut requests) = (Vec::<String>::new(), 0);
    loop {
        let after = all.last().cloned().unwrap_or_default();
        let after = after.as_str();
        let mut walk = Walk::new(Listing { after, ..list }, false);
        // Short pages show the most.
        walk.keys_at_once = list.limit;
        loop {
            let ranges = walk.due();
            if ranges.is_empty() {
                break;
            }
            for range in &ranges {
                requests += 1;
                let page = answer(keys, order, &walk, range);
                walk.add(range, page).unwrap();
            }
        }
        let page = walk.finish();
        let keys = page.versions.into_iter().map(|version| version.key);
        let entries: BTreeSet<String> = keys.chain(page.common_prefixes).collect();
        assert!(entries.len() <= usize::try_from(list.limit).unwrap());
        assert!(!page.is_truncated || !entries.is_empty() || !all.is_empty());
        all.extend(entries);
        if !page.is_truncated {
            return (all, requests);
        }
    }
}

fn keys() -> Vec<String> {
    let mut keys = Vec::new();
    for (number, outer) in NAMES.iter().enumerate() {
        // Some folders have the name of an object.
        if number % 2 == 0 {
            keys.push((*outer).to_owned());
        }
        for inner in NAMES.iter().skip(number % 4) {
            keys.push(format!("{outer}/{inner}"));
            keys.push(format!("{outer}/{inner}/x"));
        }
    }
    keys
}

#[test]
fn pages_have_the_order_of_s3_whatever_the_store_does() {
    let keys = keys();
    for prefix in ["", "a", "a/", "a-", "a/a.txt", "c"] {
        for delimiter in [None, Some("/"), Some("-")] {
            let list = |limit| Listing {
                prefix,
                delimiter,
                after: "",
                limit,
            };
            let own = keys.iter().filter(|key| key.starts_with(prefix));
            let entry = |key: &String| group_of(&list(1), key).unwrap_or(key).to_owned();
            let expected: BTreeSet<String> = own.map(entry).collect();
            let expected: Vec<String> = expected.into_iter().collect();
            for order in [Order::OfS3, Order::ByFolder] {
                for limit in [1, 2, 3, 7, 40, 1_000] {
                    let (found, _) = listed(&keys, order, list(limit));
                    assert_eq!(found, expected, "{order:?} {limit} {prefix} {delimiter:?}");
                }
            }
        }
    }
}

#[test]
fn a_page_needs_few_requests() {
    let list = Listing {
        prefix: "",
        delimiter: None,
        after: "",
        limit: 1_000,
    };
    // Many small folders, and many objects beside a folder that sorts behind all of them.
    let small = (0..5_000).map(|number| format!("users/{number:04}/a.jpg"));
    let beside = (0..5_000).map(|number| format!("users-{number:04}.jpg"));
    let keys: Vec<String> = small.chain(beside).collect();
    let (found, requests) = listed(&keys, Order::ByFolder, list);
    assert_eq!(found.len(), keys.len());
    assert!(found.is_sorted());
    assert!(requests <= 100, "{requests}");
}

/// Begins a page of one key. Returns the ranges to read first, too.
fn begun(after: &str, has_versions: bool) -> (Walk<'_>, Vec<Range>) {
    let list = Listing {
        prefix: "",
        delimiter: None,
        after,
        limit: 1,
    };
    let mut walk = Walk::new(list, has_versions);
    let first = walk.due();
    (walk, first)
}

#[test]
fn an_object_with_versions_can_follow_after_longer_names() {
    let (mut walk, first) = begun("0", true);
    let page = Page {
        versions: vec![object("a-b/c")],
        is_truncated: true,
        ..Page::default()
    };
    walk.add(&first[0], page).unwrap();
    let wanted = |range: &Range| range.read == Read::Object("a".to_owned());
    assert!(walk.due().iter().any(wanted));
}

#[test]
fn a_store_that_does_not_get_on_is_refused() {
    let (mut walk, first) = begun("", false);
    let page = Page {
        is_truncated: true,
        ..Page::default()
    };
    assert!(walk.add(&first[0], page).is_err());
}
