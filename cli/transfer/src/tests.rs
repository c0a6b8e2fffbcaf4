//! Runs the commands that delete or replace many objects on random folders and buckets, with random refusals.

mod fake_store;
mod history;
mod responses;
mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;

use cairn_world::lock;
use cairn_world::sim::SeededRng;

use self::fake_store::{BUCKET, FakeBucket, FakeStore};
use crate::{
    FolderOptions, MoveOrder, MovedObject, NameFilter, NameRule, ObjectName, RemoteStore, Result,
    StoreOptions, TransferChange, TransferError, TransferOutput, TransferRun, TransferTotals,
    WantedAttributes,
};

const SEEDS: u64 = 200;
/// Some of these names are the folders of others.
const NAMES: [&str; 10] = [
    "a", "a/b", "a/c/d", "a/e.tmp", "b", "b/f", "c.tmp", "d e+%", "g/h", "g/i",
];
const CONTENTS: [&[u8]; 4] = [b"", b"one", b"two", b"three"];

/// The contents of files by their paths, and of objects by their URLs.
type Contents = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Created,
    Replaced,
    Deleted,
}

#[derive(Default)]
struct RecordedOutput {
    changes: Mutex<BTreeSet<(String, Effect)>>,
    notes: Mutex<Vec<String>>,
}

impl TransferOutput for RecordedOutput {
    fn change(&self, action: &str, subject: &str) {
        self.note(&format!("{action}: {subject}"));
    }

    fn detailed_change(&self, change: &TransferChange<'_>) {
        let effect = match change.action {
            "delete" => Effect::Deleted,
            _ if change.replaced => Effect::Replaced,
            _ => Effect::Created,
        };
        assert!(lock(&self.changes).insert((change.name.clone(), effect)));
    }

    fn note(&self, text: &str) {
        lock(&self.notes).push(text.to_owned());
    }

    fn failure(&self, error: &TransferError) {
        self.note(&error.to_string());
    }

    fn status(&self, _: &str) {}
}

#[derive(Debug)]
struct Outcome {
    has_failed: bool,
    /// Whether the dry run has named exactly this outcome.
    was_foreseen: bool,
    changes: BTreeSet<(String, Effect)>,
    totals: TransferTotals,
    notes: Vec<String>,
}

struct Scene {
    folder: tempfile::TempDir,
    store: FakeStore,
    /// Empty, or a folder without its slash.
    prefix: ObjectName,
    options: FolderOptions,
}

fn url(key: &str) -> String {
    format!("s3://{BUCKET}/{key}")
}

fn read_folder(folder: &Path, contents: &mut Contents) {
    for entry in folder.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read_folder(&path, contents);
        } else {
            contents.insert(path.display().to_string(), std::fs::read(&path).unwrap());
        }
    }
}

fn random_files(rng: &mut SeededRng) -> Contents {
    let density = *rng.pick(&[0, 3, 5, 8]).unwrap();
    let mut files = Contents::new();
    for name in NAMES {
        let is_below_file = crate::walk::folders_of(name).any(|folder| files.contains_key(folder));
        if rng.chance(density, 10) && !is_below_file {
            files.insert(name.to_owned(), rng.pick(&CONTENTS).unwrap().to_vec());
        }
    }
    files
}

fn random_bucket(rng: &mut SeededRng, folder: &str) -> FakeBucket {
    let mut bucket = FakeBucket::default();
    let mut names = random_files(rng);
    if rng.chance(1, 4) {
        names.insert("m/".to_owned(), Vec::new());
    }
    for (name, content) in names {
        bucket.objects.insert(format!("{folder}{name}"), content);
    }
    if !folder.is_empty() {
        bucket
            .objects
            .insert("p2".to_owned(), b"beside the folder".to_vec());
    }
    let rate = *rng.pick(&[0, 1, 2]).unwrap();
    for key in NAMES.map(|name| format!("{folder}{name}")) {
        if rng.chance(rate, 10)
            && bucket
                .objects
                .get(&key)
                .is_some_and(|content| !content.is_empty())
        {
            bucket.unreadable.insert(key.clone());
        }
        if rng.chance(rate, 20) {
            bucket.denied.insert(key.clone());
        }
        if rng.chance(rate, 15) {
            bucket.locked.insert(key.clone());
        }
        if rng.chance(rate, 40) {
            bucket.unlistable = Some(key);
        }
    }
    bucket.quota = rng.chance(rate, 8).then(|| rng.below(40) as usize);
    bucket
}

impl Scene {
    fn new(seed: u64) -> Self {
        let rng = &mut SeededRng::new(seed);
        let folder = tempfile::tempdir().unwrap();
        for (name, content) in random_files(rng) {
            let path = folder.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        let key = rng.pick(&["", "p"]).unwrap().to_string();
        let prefix = ObjectName {
            bucket: BUCKET.to_owned(),
            key,
        };
        let exclusion = rng
            .chance(1, 3)
            .then(|| NameRule::new("*.tmp", false).unwrap());
        let mut bucket = random_bucket(rng, &prefix.as_folder().key);
        bucket.foresees = !seed.is_multiple_of(3);
        Self {
            folder,
            store: FakeStore(Mutex::new(bucket)),
            prefix,
            options: FolderOptions {
                filter: NameFilter(exclusion.into_iter().collect()),
                deletes: true,
                deletions_max: rng.chance(1, 3).then(|| rng.below(4)),
                ..FolderOptions::default()
            },
        }
    }

    fn bucket(&self) -> FakeBucket {
        lock(&self.store.0).clone()
    }

    fn contents(&self) -> Contents {
        let objects = self.bucket().objects.into_iter();
        let mut contents = objects.map(|(key, content)| (url(&key), content)).collect();
        read_folder(self.folder.path(), &mut contents);
        contents
    }

    fn local(&self) -> String {
        format!("{}/", self.folder.path().display())
    }

    fn remote(&self) -> String {
        self.prefix.as_folder().to_string()
    }

    /// Returns the included files of one side by their relative names.
    fn side(&self, start: &str) -> Contents {
        let contents = self.contents().into_iter();
        contents
            .filter_map(|(name, content)| Some((name.strip_prefix(start)?.to_owned(), content)))
            .filter(|(name, _)| self.options.filter.includes(name) && !name.ends_with('/'))
            .collect()
    }

    fn run(&self, is_dry: bool, command: impl Fn(&TransferRun<'_>) -> Result<()>) -> Outcome {
        let output = RecordedOutput::default();
        let store = RemoteStore::new(&self.store, &output, StoreOptions::default());
        let run = TransferRun::new(&store, WantedAttributes::default(), is_dry);
        let ended = command(&run).inspect_err(|error| output.failure(error));
        Outcome {
            has_failed: ended.is_err() || run.failures() > 0,
            was_foreseen: false,
            changes: lock(&output.changes).clone(),
            totals: run.totals(),
            notes: lock(&output.notes).clone(),
        }
    }

    /// Makes a dry run and a real one, and checks what holds for every command. Changes must lie below `destination`.
    fn check(
        &self,
        seed: u64,
        destination: &str,
        command: impl Fn(&TransferRun<'_>) -> Result<()>,
    ) -> Outcome {
        let (before, lost) = (self.contents(), self.bucket().unreadable);
        let planned = self.run(true, &command);
        assert_eq!(self.contents(), before, "seed {seed}: the dry run");
        let mut done = self.run(false, &command);
        let (after, bucket) = (self.contents(), self.bucket());
        let healed: BTreeSet<_> = lost
            .difference(&bucket.unreadable)
            .map(|key| url(key))
            .collect();
        let names = before.keys().chain(after.keys());
        let effects = names.filter_map(|name| match (before.get(name), after.get(name)) {
            (_, None) => Some((name.clone(), Effect::Deleted)),
            (Some(old), Some(new)) if old != new => Some((name.clone(), Effect::Replaced)),
            (Some(_), Some(_)) if !healed.contains(name) => None,
            (_, Some(_)) => Some((name.clone(), Effect::Created)),
        });
        let context = format!("seed {seed}: {planned:?}, {done:?}");
        assert_eq!(done.changes, effects.collect(), "{context}");
        let count = |effect| {
            done.changes
                .iter()
                .filter(|change| change.1 == effect)
                .count() as u64
        };
        assert_eq!(done.totals.deleted, count(Effect::Deleted), "{context}");
        assert_eq!(done.totals.replaced, count(Effect::Replaced), "{context}");
        for (name, _) in &done.changes {
            let relative = name.strip_prefix(destination);
            assert!(
                relative.is_some_and(|name| self.options.filter.includes(name)),
                "{context}"
            );
        }
        // In a bucket with versions, a second deletion would add a second delete marker.
        assert_eq!(
            BTreeSet::from_iter(&bucket.deleted).len(),
            bucket.deleted.len(),
            "{context}"
        );
        // A dry run cannot foresee every refusal.
        assert!(done.changes.is_subset(&planned.changes), "{context}");
        assert!(
            done.has_failed || (!planned.has_failed && done.changes == planned.changes),
            "{context}"
        );
        done.was_foreseen =
            (planned.has_failed, &planned.changes) == (done.has_failed, &done.changes);
        done
    }

    /// Checks what holds for a sync in either direction.
    fn check_sync(&self, seed: u64, done: &Outcome) {
        let most = self.options.deletions_max.unwrap_or(u64::MAX);
        assert!(done.totals.deleted <= most, "seed {seed}: {done:?}");
        let kept = self.bucket().kept.len() as u64;
        if !done.has_failed {
            assert_eq!(
                self.side(&self.local()),
                self.side(&self.remote()),
                "seed {seed}"
            );
        } else if kept == 0 {
            assert_eq!(done.totals.deleted, 0, "seed {seed}: {done:?}");
        } else {
            // Deletions begin only if nothing else has failed.
            assert_eq!(done.totals.failures, kept, "seed {seed}: {done:?}");
        }
    }
}

/// Checks that the seeds have led to runs that fail, and to runs that delete.
fn check_variety(outcomes: &[Outcome]) {
    let failed = outcomes.iter().filter(|done| done.has_failed);
    let deleting = outcomes
        .iter()
        .filter(|done| !done.has_failed && done.totals.deleted > 0);
    assert!(failed.count() > 10 && deleting.count() > 10);
}

#[test]
fn an_upload_does_what_its_dry_run_names_and_deletes_nothing_after_a_failure() {
    let check = |seed| {
        let scene = Scene::new(seed);
        let has_lost = !scene.bucket().unreadable.is_empty();
        let is_empty = scene.side(&scene.local()).is_empty();
        let done = scene.check(seed, &scene.remote(), |run| {
            run.upload_folder(scene.folder.path(), &scene.prefix, &scene.options)
        });
        scene.check_sync(seed, &done);
        let bucket = scene.bucket();
        let is_certain = bucket.foresees && bucket.quota.is_none() && !has_lost;
        assert!(done.was_foreseen || !is_certain, "seed {seed}: {done:?}");
        let may_empty = scene.options.deletions_max.is_some();
        assert!(
            done.totals.deleted == 0 || !is_empty || may_empty,
            "seed {seed}: {done:?}"
        );
        done
    };
    check_variety(&(0..SEEDS).map(check).collect::<Vec<_>>());
}

#[test]
fn a_download_does_what_its_dry_run_names_and_deletes_nothing_after_a_failure() {
    let check = |seed| {
        let scene = Scene::new(seed);
        let mut names = scene.contents().into_keys();
        let has_files = names.any(|name| name.starts_with(&scene.remote()) && !name.ends_with('/'));
        let done = scene.check(seed, &scene.local(), |run| {
            run.download_folder(&scene.prefix, scene.folder.path(), &scene.options)
        });
        scene.check_sync(seed, &done);
        assert!(
            has_files || done.changes.is_empty(),
            "seed {seed}: {done:?}"
        );
        done
    };
    check_variety(&(0..SEEDS).map(check).collect::<Vec<_>>());
}

#[test]
fn a_removal_does_what_its_dry_run_names_and_stays_in_its_folder() {
    let check = |seed| {
        let scene = Scene::new(seed);
        let done = scene.check(seed, &scene.remote(), |run| {
            run.remove_folder(&scene.prefix, &scene.options.filter)
        });
        assert!(done.was_foreseen || !scene.bucket().foresees, "seed {seed}");
        assert!(
            done.has_failed || scene.side(&scene.remote()).is_empty(),
            "seed {seed}"
        );
        assert_eq!(
            done.totals.failures,
            scene.bucket().kept.len() as u64,
            "seed {seed}"
        );
        done
    };
    check_variety(&(0..SEEDS).map(check).collect::<Vec<_>>());
}

#[test]
fn a_dry_run_foresees_a_full_quota_and_a_missing_key() {
    let scene = Scene {
        folder: tempfile::tempdir().unwrap(),
        store: FakeStore(Mutex::new(FakeBucket {
            objects: Contents::from([("old".to_owned(), b"old".to_vec())]),
            sealed: BTreeSet::from(["old".to_owned()]),
            foresees: true,
            quota: Some(9),
            leased: 4,
            ..FakeBucket::default()
        })),
        prefix: ObjectName {
            bucket: BUCKET.to_owned(),
            key: String::new(),
        },
        options: FolderOptions {
            deletes: true,
            ..FolderOptions::default()
        },
    };
    let (folder, prefix, options) = (scene.folder.path(), &scene.prefix, &scene.options);
    for (content, fits) in [("12", true), ("123", false)] {
        std::fs::write(folder.join("new"), content).unwrap();
        let planned = scene.run(true, |run| run.upload_folder(folder, prefix, options));
        assert_eq!(
            (planned.has_failed, planned.totals.deleted),
            (!fits, u64::from(fits))
        );
    }
    let planned = scene.run(true, |run| run.download_folder(prefix, folder, options));
    assert!(
        planned.has_failed && planned.changes.is_empty(),
        "{planned:?}"
    );
}

/// The fake store denies jobs, so these moves rename each object from here.
#[test]
fn a_move_does_what_its_dry_run_names_and_loses_only_what_that_replaces() {
    let (mut complete, mut failed, mut replaced) = (0, 0, 0);
    for seed in 0..SEEDS {
        let rng = &mut SeededRng::new(seed);
        let mut bucket = random_bucket(rng, "");
        for key in ["a/b", "a/c/b", "a/c/d", "a/e.tmp", "g/b", "g/c/d"] {
            if rng.chance(2, 3) {
                bucket.objects.insert(key.to_owned(), Vec::new());
            }
        }
        // Each content tells where it was.
        for (key, content) in &mut bucket.objects {
            *content = key.clone().into_bytes();
        }
        let before = bucket.objects.clone();
        let (line, output) = (FakeStore(Mutex::new(bucket)), RecordedOutput::default());
        let store = RemoteStore::new(&line, &output, StoreOptions::default());
        let named = |key: &str| ObjectName {
            bucket: BUCKET.to_owned(),
            key: key.to_owned(),
        };
        let (to, overwrites) = (*rng.pick(&["", "g", "a/c"]).unwrap(), rng.chance(2, 3));
        let order = || MoveOrder {
            store: &store,
            from: named("a"),
            to: named(to),
            overwrites,
        };
        let mut planned: Vec<MovedObject> = Vec::new();
        let plan = order().plan_folder(&mut |object| planned.push(object.clone()));
        assert_eq!(lock(&line.0).objects, before, "seed {seed}: the dry run");
        let done = order().start_folder().and_then(|started| started.finish());
        let after = lock(&line.0).objects.clone();
        let is_complete = done.as_ref().is_ok_and(|done| done.problems.is_empty());
        let mut expected = before.clone();
        for MovedObject { from, to, replaced } in &planned {
            assert_eq!(*replaced, Some(before.contains_key(&to.key)), "seed {seed}");
            if is_complete || !after.contains_key(&from.key) {
                let content = expected.remove(&from.key).unwrap();
                expected.insert(to.key.clone(), content);
            }
        }
        assert_eq!(after, expected, "seed {seed}: {planned:?}, {done:?}");
        let lost = (before.len() - after.len()) as u64;
        assert!(overwrites || lost == 0, "seed {seed}");
        if is_complete {
            assert_eq!(
                [plan.unwrap().replaced, done.unwrap().replaced],
                [Some(lost); 2],
                "seed {seed}"
            );
            complete += 1;
        } else if after != before {
            failed += 1;
        }
        replaced += lost;
    }
    assert!(
        complete > 10 && failed > 10 && replaced > 10,
        "{complete}, {failed}, {replaced}"
    );
}
