//! Moves without a job, over a bucket in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use percent_encoding::percent_decode_str;

use super::*;
use crate::{LineFault, StoreLine, StoreOptions, StoreRequest, TransferOutput};

/// The content of each object is its first key.
struct Bucket(Mutex<BTreeMap<String, String>>);

impl Bucket {
    fn with(keys: impl IntoIterator<Item = &'static str>) -> Self {
        let objects = keys.into_iter().map(|key| (key.to_owned(), key.to_owned()));
        Self(Mutex::new(objects.collect()))
    }

    fn objects(&self) -> BTreeMap<String, String> {
        self.0.lock().unwrap().clone()
    }
}

fn answer(status: u16, body: String) -> StoreAnswer {
    StoreAnswer {
        status,
        headers: HeaderList::new(),
        body: body.into_bytes(),
    }
}

fn refusal(status: u16, code: &str) -> StoreAnswer {
    answer(status, format!("<Error><Code>{code}</Code></Error>"))
}

fn listing(objects: &BTreeMap<String, String>, query: &str) -> StoreAnswer {
    let (_, prefix) = query.split_once("prefix=").unwrap_or_default();
    let prefix = percent_decode_str(prefix).decode_utf8().unwrap();
    let entry =
        |key| format!("<Contents><Key>{key}</Key><Size>1</Size><ETag/><LastModified/></Contents>");
    let found = objects.keys().filter(|key| key.starts_with(&*prefix));
    let entries: Vec<String> = found.map(entry).collect();
    let (count, entries) = (entries.len(), entries.concat());
    let body = format!("<IsTruncated>false</IsTruncated><KeyCount>{count}</KeyCount>{entries}");
    answer(200, format!("<ListBucketResult>{body}</ListBucketResult>"))
}

impl StoreLine for Bucket {
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        let mut objects = self.0.lock().unwrap();
        let (path, query) = request.path.split_once('?').unwrap_or((request.path, ""));
        let Some(key) = path.strip_prefix("/b/") else {
            return Ok(refusal(403, "AccessDenied"));
        };
        let exists = objects.contains_key(key);
        if request.method == "GET" {
            return Ok(listing(&objects, query));
        }
        if request.method == "HEAD" {
            return Ok(answer(if exists { 200 } else { 404 }, String::new()));
        }
        let source = request.headers["x-amz-rename-source"].trim_start_matches("/b/");
        if !objects.contains_key(source) {
            return Ok(refusal(404, NO_SOURCE));
        }
        if source == key {
            return Ok(refusal(400, "InvalidRequest"));
        }
        if exists && request.headers.contains_key("if-none-match") {
            return Ok(refusal(412, NAME_TAKEN));
        }
        let content = objects.remove(source).unwrap();
        objects.insert(key.to_owned(), content);
        Ok(StoreAnswer {
            headers: HeaderList::from([("x-cairn-replaced".to_owned(), exists.to_string())]),
            ..answer(200, String::new())
        })
    }
}

#[derive(Default)]
struct Notes(Mutex<Vec<String>>);

impl TransferOutput for Notes {
    fn change(&self, _action: &str, _subject: &str) {}

    fn note(&self, text: &str) {
        self.0.lock().unwrap().push(text.to_owned());
    }

    fn failure(&self, _error: &TransferError) {}

    fn status(&self, _text: &str) {}
}

fn order<'a>(store: &'a RemoteStore<'a>, from: &str, to: &str, overwrites: bool) -> MoveOrder<'a> {
    let name = |key: &str| ObjectName {
        bucket: "b".to_owned(),
        key: key.to_owned(),
    };
    MoveOrder {
        store,
        from: name(from),
        to: name(to),
        overwrites,
    }
}

const KEYS: [&str; 6] = ["x", "p/x", "p/y", "p/p/x", "p/old/x", "q/x"];

/// Returns a bucket for each subset of the keys.
fn buckets() -> impl Iterator<Item = Bucket> {
    (0..1_u32 << KEYS.len()).map(|subset| {
        let keys = KEYS.into_iter().enumerate();
        Bucket::with(keys.filter_map(|(bit, key)| (subset & (1 << bit) != 0).then_some(key)))
    })
}

/// Checks that the planned moves, and only they, have led from `before` to `after`. Returns the number of lost objects.
fn check_plan(plan: &[MovedObject], before: &BTreeMap<String, String>, after: &Bucket) -> u64 {
    let mut expected = before.clone();
    for one in plan {
        let content = expected.remove(&one.from.key).unwrap();
        let replaced = expected.insert(one.to.key.clone(), content);
        assert_eq!(one.replaced, Some(replaced.is_some()), "{one:?}");
    }
    assert_eq!(after.objects(), expected, "{before:?}");
    (before.len() - expected.len()) as u64
}

#[test]
fn the_dry_run_of_a_folder_names_what_the_move_does() {
    let mut seen = BTreeSet::new();
    for (from, to) in [("p", "q"), ("p/", "p/old"), ("p", ""), ("", "p/")] {
        for (bucket, overwrites) in buckets()
            .map(|one| (one, true))
            .chain(buckets().map(|one| (one, false)))
        {
            let (notes, before) = (Notes::default(), bucket.objects());
            let store = RemoteStore::new(&bucket, &notes, StoreOptions::default());
            let mut plan = Vec::new();
            let planned =
                order(&store, from, to, overwrites).plan_folder(&mut |one| plan.push(one.clone()));
            assert_eq!(bucket.objects(), before);
            let started = order(&store, from, to, overwrites).start_folder();
            let moved = started.and_then(StartedMove::finish);
            let lost = check_plan(&plan, &before, &bucket);
            let mut replacing = plan.iter().filter(|one| one.replaced == Some(true));
            assert!(
                replacing.all(|one| !one.to.key.starts_with(from)),
                "{from} to {to}: {before:?}"
            );
            let counts = |one: MovedFolder| {
                (
                    one.objects,
                    one.replaced,
                    one.failures,
                    one.problems.is_empty(),
                )
            };
            let (planned, moved) = (planned.ok().map(counts), moved.ok().map(counts));
            assert_eq!(planned, moved, "{from} to {to}: {before:?}");
            if let Some((_, replaced, failures, is_complete)) = moved {
                assert_eq!(replaced, Some(lost));
                seen.extend((lost > 0).then_some("replaced"));
                seen.extend((failures > 0).then_some("failed"));
                seen.extend((failures == 0 && !is_complete).then_some("stayed"));
            }
        }
    }
    assert_eq!(seen, BTreeSet::from(["failed", "replaced", "stayed"]));
}

#[test]
fn the_dry_run_of_an_object_names_what_the_rename_does() {
    for (to, overwrites) in [("q/", true), ("q/", false), ("p/", true), ("x", true)] {
        for bucket in buckets() {
            let (notes, before) = (Notes::default(), bucket.objects());
            let store = RemoteStore::new(&bucket, &notes, StoreOptions::default());
            let order = order(&store, "p/x", to, overwrites);
            let plan = Vec::from_iter(order.plan_object().ok());
            assert_eq!(bucket.objects(), before);
            let moved = Vec::from_iter(order.rename_object().ok());
            check_plan(&plan, &before, &bucket);
            check_plan(&moved, &before, &bucket);
        }
    }
}

#[test]
fn a_new_name_that_is_also_a_folder_needs_no_clobber() {
    for (to, overwrites, key) in [
        ("q", true, None),
        ("q", false, Some("q")),
        ("q/", true, Some("q/x")),
        ("r", true, Some("r")),
    ] {
        let (bucket, notes) = (Bucket::with(["x", "q/y", "r2"]), Notes::default());
        let store = RemoteStore::new(&bucket, &notes, StoreOptions::default());
        match order(&store, "x", to, overwrites).rename_object() {
            Ok(moved) => assert_eq!(Some(moved.to.key.as_str()), key),
            Err(error) => assert!(key.is_none() && error.to_string().contains("write s3://b/q/")),
        }
    }
}
