//! Runs the commands that depend on the versions of a bucket, on random histories.

use std::collections::BTreeSet;
use std::sync::Mutex;

use cairn_model::{RowVersion, TimedVersion};
use cairn_objects::Timestamp;
use cairn_world::lock;
use cairn_world::sim::SeededRng;
use serde::Deserialize;

use super::fake_store::{BUCKET, answer, etag, parse, refusal};
use super::{RecordedOutput, SEEDS};
use crate::{
    BucketRemoval, FolderOptions, HeaderList, LineFault, NameFilter, ObjectName, RemoteStore,
    Result, StoreAnswer, StoreLine, StoreOptions, StoreRequest, TransferRun, WantedAttributes,
};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
const PAGE_VERSIONS: usize = 3;
/// The time that downloads ask for. Versions are written at the times 1 to 9.
const THEN: u64 = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
struct Version {
    key: &'static str,
    time: u64,
    is_marker: bool,
    is_locked: bool,
}

impl Version {
    fn content(&self) -> String {
        format!("{}{}", self.key, self.time)
    }
}

fn id(time: u64) -> String {
    hex::encode(RowVersion::from(TimedVersion::last_of(time)).to_bytes())
}

fn date(time: u64) -> String {
    Timestamp::from_millis(time).to_iso8601()
}

#[derive(Default)]
struct History {
    /// By key, and from the newest to the oldest.
    versions: Vec<Version>,
    expired: Vec<Version>,
    is_old_release: bool,
    shows_locks: bool,
    denies_removal: bool,
    is_removed: bool,
}

impl History {
    fn random(rng: &mut SeededRng) -> Self {
        let mut history = Self::default();
        for key in KEYS {
            for time in (1..10).rev() {
                if rng.chance(1, 4) {
                    let is_marker = rng.chance(1, 4);
                    history.versions.push(Version {
                        key,
                        time,
                        is_marker,
                        is_locked: !is_marker && rng.chance(1, 8),
                    });
                }
            }
        }
        history
    }

    fn newest(&self, key: &str, time: u64) -> Option<&Version> {
        let mut versions = self.versions.iter();
        versions.find(|one| one.key == key && one.time <= time)
    }

    fn object(&self, key: &str, time: u64) -> Option<&Version> {
        self.newest(key, time).filter(|one| !one.is_marker)
    }

    fn fields(&self, one: &Version) -> String {
        format!(
            "<Key>{}</Key><VersionId>{}</VersionId><IsLatest>{}</IsLatest><Size>2</Size><ETag>{}</ETag><LastModified>{}</LastModified>",
            one.key,
            id(one.time),
            self.newest(one.key, u64::MAX) == Some(one),
            etag(one.content().as_bytes()),
            date(one.time),
        )
    }

    fn list_versions(&self, query: &HeaderList) -> StoreAnswer {
        let get = |name: &str| query.get(name).map_or("", String::as_str);
        let (key, version) = (get("key-marker"), get("version-id-marker"));
        let mut rest = self.versions.iter().filter(|one| {
            one.key.starts_with(get("prefix"))
                && (one.key > key || (one.key == key && id(one.time).as_str() < version))
        });
        let length = get("max-keys").parse().unwrap_or(PAGE_VERSIONS);
        let mut page: Vec<_> = rest.by_ref().take(length).collect();
        let mut document = format!("<IsTruncated>{}</IsTruncated>", rest.next().is_some());
        if let Some(last) = page.last() {
            document += &format!(
                "<NextKeyMarker>{}</NextKeyMarker><NextVersionIdMarker>{}</NextVersionIdMarker>",
                last.key,
                id(last.time)
            );
        }
        page.sort_by_key(|one| one.is_marker);
        for one in page {
            let tag = if one.is_marker {
                "DeleteMarker"
            } else {
                "Version"
            };
            document += &format!("<{tag}>{}</{tag}>", self.fields(one));
        }
        answer(
            200,
            format!("<ListVersionsResult>{document}</ListVersionsResult>"),
        )
    }

    fn list_past(&self) -> StoreAnswer {
        let mut document = String::from("<ListBucketResult><IsTruncated>false</IsTruncated>");
        for one in KEYS.iter().filter_map(|key| self.object(key, THEN)) {
            document += &format!("<Contents>{}</Contents>", self.fields(one));
        }
        answer(200, document + "</ListBucketResult>")
    }

    /// Returns the refusal of a listing that must be complete.
    fn doubt(&self) -> Option<StoreAnswer> {
        if self.is_old_release {
            return Some(refusal(501, "NotImplemented"));
        }
        let has_gap = self.expired.iter().any(|one| one.time <= THEN);
        has_gap.then(|| refusal(410, "IncompleteHistory"))
    }

    fn delete(&mut self, key: &str, version: &str) -> bool {
        let is_named = |one: &Version| one.key == key && id(one.time) == version;
        self.versions.retain(|one| !is_named(one) || one.is_locked);
        !self.versions.iter().any(is_named)
    }

    fn delete_together(&mut self, body: &[u8]) -> StoreAnswer {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Named {
            key: String,
            version_id: String,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Delete {
            object: Vec<Named>,
        }
        let order: Delete = quick_xml::de::from_reader(body).unwrap();
        let mut document = String::from("<DeleteResult>");
        for Named { key, version_id } in order.object {
            if !self.delete(&key, &version_id) {
                document += &format!("<Error><Key>{key}</Key></Error>");
            }
        }
        answer(200, document + "</DeleteResult>")
    }

    fn head(&self, key: &str, version: &str) -> StoreAnswer {
        let mut found = answer(200, "");
        let is_held = |one: &Version| one.key == key && id(one.time) == version && one.is_locked;
        if self.shows_locks && self.versions.iter().any(is_held) {
            let name = "x-amz-object-lock-legal-hold";
            found.headers.insert(name.into(), "ON".into());
        }
        found
    }
}

impl StoreLine for Mutex<History> {
    fn exchange(&self, request: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        let (path, query) = parse(request.path);
        let key = path.rsplit('/').next().unwrap();
        let mut history = lock(self);
        let is_past = request.headers.contains_key("x-cairn-as-of");
        Ok(match (request.method, query.get("versionId")) {
            ("GET", _) if query.contains_key("list-type") => {
                let is_strict = request
                    .headers
                    .get("x-cairn-allow-incomplete")
                    .is_some_and(|value| value == "false");
                history
                    .doubt()
                    .filter(|_| is_strict)
                    .unwrap_or_else(|| history.list_past())
            }
            _ if is_past => refusal(400, "InvalidRequest"),
            ("GET", _) if query.contains_key("versions") => history.list_versions(&query),
            ("POST", _) if query.contains_key("delete") => history.delete_together(request.body),
            ("HEAD", Some(version)) => history.head(key, version),
            ("DELETE", Some(version)) if history.delete(key, version) => answer(204, ""),
            ("DELETE", None) if !history.denies_removal => {
                history.is_removed = history.versions.is_empty();
                if history.is_removed {
                    answer(204, "")
                } else {
                    refusal(409, "BucketNotEmpty")
                }
            }
            _ => refusal(403, "AccessDenied"),
        })
    }
}

/// Returns whether the command has succeeded, and the number of its deletions.
fn run(
    line: &Mutex<History>,
    is_dry: bool,
    command: impl Fn(&TransferRun<'_>) -> Result<()>,
) -> (bool, u64) {
    // The output of the other tests takes each name only once.
    struct Silent;
    impl crate::TransferOutput for Silent {
        fn change(&self, _: &str, _: &str) {}
        fn note(&self, _: &str) {}
        fn failure(&self, _: &crate::TransferError) {}
        fn status(&self, _: &str) {}
    }
    let store = RemoteStore::new(line, &Silent, StoreOptions::default());
    let run = TransferRun::new(&store, WantedAttributes::default(), is_dry);
    let has_ended = command(&run).is_ok();
    (has_ended && run.failures() == 0, run.totals().deleted)
}

#[test]
fn a_bucket_that_cannot_be_removed_serves_no_earlier_version() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..SEEDS {
        let rng = &mut SeededRng::new(seed);
        let mut history = History::random(rng);
        (history.shows_locks, history.denies_removal) = (rng.chance(1, 3), rng.chance(1, 8));
        let before = history.versions.clone();
        let served = KEYS.map(|key| history.object(key, u64::MAX).cloned());
        let has_lock = before.iter().any(|one| one.is_locked);
        let line = Mutex::new(history);
        let remove = |run: &TransferRun<'_>| run.remove_bucket(BUCKET, BucketRemoval::WithVersions);
        let (is_promised, planned) = run(&line, true, remove);
        assert_eq!(lock(&line).versions, before, "seed {seed}");
        let (is_done, deleted) = run(&line, false, remove);
        let after = lock(&line);
        assert_eq!(is_done, !has_lock && !after.denies_removal, "seed {seed}");
        assert_eq!(is_done, after.is_removed, "seed {seed}");
        assert_eq!(is_promised, !(has_lock && after.shows_locks), "seed {seed}");
        assert!(deleted <= planned, "seed {seed}");
        if !is_promised || after.denies_removal {
            assert_eq!(after.versions, before, "seed {seed}");
        }
        for (key, served) in KEYS.iter().zip(&served) {
            let now = after.object(key, u64::MAX);
            assert!(now.is_none() || now == served.as_ref(), "seed {seed}");
        }
        outcomes.insert((is_done, deleted > 0));
    }
    assert!(outcomes.len() >= 3, "{outcomes:?}");
}

#[test]
fn the_alias_of_a_snapshot_is_refused() {
    let alias = |key: &str| ObjectName {
        bucket: format!("{BUCKET}--monday-s3alias"),
        key: key.to_owned(),
    };
    let (line, output) = (Mutex::new(History::default()), RecordedOutput::default());
    let store = RemoteStore::new(&line, &output, StoreOptions::default());
    let run = TransferRun::new(&store, WantedAttributes::default(), false);
    for outcome in [
        run.remove_bucket(&alias("").bucket, BucketRemoval::Empty),
        run.remove_folder(&alias(""), &NameFilter::default()),
        run.remove_object(&alias("a")),
    ] {
        let why = outcome.unwrap_err().why;
        assert!(why.contains("cairn snapshot delete bucket monday"), "{why}");
    }
    assert!(!lock(&line).is_removed);
}

#[test]
fn a_download_of_the_past_deletes_later_files_but_no_last_copy() {
    let (mut all_kept, mut all_deleted) = (0, 0);
    for seed in 0..SEEDS {
        let rng = &mut SeededRng::new(seed);
        let mut history = History::random(rng);
        // A source without files deletes nothing.
        history.versions.retain(|one| one.key != "d");
        history.versions.push(Version {
            key: "d",
            time: 1,
            is_marker: false,
            is_locked: false,
        });
        let existed = KEYS.map(|key| history.object(key, THEN).cloned());
        (history.expired, history.versions) = (history.versions.iter().cloned())
            .partition(|one| one.key != "d" && !one.is_marker && rng.chance(1, 3));
        history.is_old_release = rng.chance(1, 3);
        let is_complete = history.doubt().is_none();
        let folder = tempfile::tempdir().unwrap();
        // For each file that the listing lacks: whether it is a last copy, and whether the bucket has it.
        let mut surplus = vec![("own", false, false)];
        std::fs::write(folder.path().join("own"), "own").unwrap();
        for (key, existed) in KEYS.into_iter().zip(existed) {
            let (listed, current) = (history.object(key, THEN), history.object(key, u64::MAX));
            if let Some(version) = listed.or(existed.as_ref()).or(current) {
                std::fs::write(folder.path().join(key), version.content()).unwrap();
                if listed.is_none() {
                    surplus.push((key, existed.is_some(), existed.is_none()));
                }
            }
        }
        let (line, output) = (Mutex::new(history), RecordedOutput::default());
        let options = StoreOptions {
            as_of: Some(date(THEN)),
            allows_incomplete: true,
            ..StoreOptions::default()
        };
        let store = RemoteStore::new(&line, &output, options);
        let run = TransferRun::new(&store, WantedAttributes::default(), false);
        let whole = ObjectName {
            bucket: BUCKET.to_owned(),
            key: String::new(),
        };
        let options = FolderOptions {
            deletes: true,
            ..FolderOptions::default()
        };
        run.download_folder(&whole, folder.path(), &options)
            .unwrap();
        assert_eq!(run.failures(), 0, "seed {seed}");
        for (name, is_last_copy, is_stored) in surplus {
            let path = folder.path().join(name);
            let is_kept = path.exists();
            assert!(is_kept || !is_last_copy, "seed {seed}: {name}");
            assert!(
                !(is_kept && (is_stored || is_complete)),
                "seed {seed}: {name}"
            );
            let start = format!("kept: {}:", path.display());
            let is_named = lock(&output.notes)
                .iter()
                .any(|note| note.starts_with(&start));
            assert_eq!(is_named, is_kept, "seed {seed}: {name}");
            all_kept += u32::from(is_last_copy);
            all_deleted += u32::from(!is_kept);
        }
    }
    assert!(
        all_kept > 10 && all_deleted > 10,
        "{all_kept}, {all_deleted}"
    );
}
