//! Records what each site writes, and compares the other sites with that history after every entry that can merge rows.
//!
//! The keys of a writer begin with its place, so all sites can write to the same buckets without conflicts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_fakes::keyspace::annotation::AnnotationKey;
use cairn_fakes::keyspace::object::{ObjectKey, ObjectRow};
use cairn_fakes::keyspace::round::InboxKey;
use cairn_fakes::keyspace::site::ProgressKey;
use cairn_fakes::keyspace::version::VersionKey;
use cairn_fakes::{FakeMetadata, History, KeyStates};
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_wire::metadata::{GetBucket, GetDigest, GetSites};
use cairn_world::lock;

pub(super) const PLAIN: &str = "plain";
pub(super) const VERSIONED: &str = "versioned";
pub(super) const BUCKETS: [&str; 2] = [PLAIN, VERSIONED];

#[derive(Debug)]
pub(super) struct Observer {
    sites: Vec<Arc<FakeMetadata>>,
    state: Mutex<Observations>,
}

#[derive(Debug, Default)]
struct Observations {
    /// By writer and bucket.
    written: BTreeMap<(usize, &'static str), Written>,
    /// The digest of a bucket at a site when it was last compared.
    digests: BTreeMap<(usize, &'static str), Bytes>,
    /// A scan of all rows has the order of the keys, so a merge can then pause within a commit.
    has_trimmed_logs: bool,
    half_merged: u64,
    violation: Option<String>,
}

#[derive(Debug, Default)]
struct Written {
    history: History,
    /// The wall time of each change.
    times_ms: Vec<u64>,
    /// The moment that each other site has.
    reached: BTreeMap<usize, usize>,
}

fn bucket_id(metadata: &FakeMetadata, bucket: &str) -> Option<u64> {
    let query = GetBucket {
        name: bucket.to_owned(),
        known_settings: None,
    };
    match metadata.answer(Query::GetBucket(query)) {
        Answer::Buckets(mut found) => Some(found.buckets.pop()?.id),
        other => panic!("{other:?}"),
    }
}

/// Returns the current objects whose keys begin with `prefix`.
pub(super) fn objects(
    metadata: &FakeMetadata,
    bucket: &str,
    prefix: &str,
) -> Vec<(String, ObjectRow)> {
    let Some(id) = bucket_id(metadata, bucket) else {
        return Vec::new();
    };
    let rows = metadata.rows_with::<ObjectKey>(&ObjectKey::keys_with(id, prefix.as_bytes()));
    rows.into_iter()
        .map(|(key, row)| (String::from_utf8(key.key).unwrap(), row))
        .collect()
}

/// Like [`objects`], with older versions and delete markers.
pub(super) fn versions(
    metadata: &FakeMetadata,
    bucket: &str,
    prefix: &str,
) -> Vec<(String, ObjectRow)> {
    let mut all = objects(metadata, bucket, prefix);
    if let Some(id) = bucket_id(metadata, bucket) {
        let rows = metadata.rows_with::<VersionKey>(&VersionKey::keys_with(id, prefix.as_bytes()));
        let rows = rows.into_iter();
        all.extend(rows.map(|(key, row)| (String::from_utf8(key.key).unwrap(), row)));
    }
    all
}

fn key_states(metadata: &FakeMetadata, bucket: &str, prefix: &str) -> KeyStates {
    let mut states = KeyStates::new();
    for (key, row) in versions(metadata, bucket, prefix) {
        let state = states.entry(key).or_default();
        let attributes = row.attributes.unwrap_or_default();
        *state += &format!("[{} {:.8}", hex::encode(&row.version), attributes.etag);
        for tag in attributes.tags {
            *state += &format!(" tag={}", tag.value);
        }
        if let Some(annotations) = row.annotations {
            let manifest = annotations.manifest.as_ref().try_into().unwrap();
            let prefix = AnnotationKey::names_with(manifest, "");
            for (key, annotation) in metadata.rows_with::<AnnotationKey>(&prefix) {
                if !annotation.etag.is_empty() {
                    *state += &format!(" {}={:.8}", key.name, annotation.etag);
                }
            }
        }
        state.push(']');
    }
    states
}

/// The keys `WRITER/set-NUMBER-of-SIZE/*` only change together, and get the same bytes.
fn check_commits(metadata: &FakeMetadata, bucket: &str) -> Result<(), String> {
    let mut sets: BTreeMap<(String, String), usize> = BTreeMap::new();
    for (key, row) in objects(metadata, bucket, "") {
        if let Some((set, _)) = key.rsplit_once('/').filter(|_| key.contains("/set-")) {
            let etag = row.attributes.unwrap_or_default().etag;
            *sets.entry((set.to_owned(), etag)).or_default() += 1;
        }
    }
    for ((set, _), count) in sets {
        if !set.ends_with(&format!("-of-{count}")) {
            return Err(format!("a commit has changed only {count} keys of {set}"));
        }
    }
    Ok(())
}

impl Observer {
    pub(super) fn new(sites: Vec<Arc<FakeMetadata>>) -> Self {
        Self {
            sites,
            state: Mutex::default(),
        }
    }

    /// Records a change of the keys that begin with one of the `prefixes`.
    pub(super) fn record(
        &self,
        writer: usize,
        bucket: &'static str,
        request: &str,
        prefixes: &[String],
        now_ms: u64,
    ) {
        let mut state = lock(&self.state);
        let written = state.written.entry((writer, bucket)).or_default();
        let mut keys = BTreeMap::new();
        for prefix in prefixes {
            let before = written.history.latest().range(prefix.clone()..);
            let before = before.take_while(|(key, _)| key.starts_with(prefix.as_str()));
            keys.extend(before.map(|(key, _)| (key.clone(), None)));
            let now = key_states(&self.sites[writer], bucket, prefix).into_iter();
            keys.extend(now.map(|(key, state)| (key, Some(state))));
        }
        written.history.record(request.to_owned(), keys);
        written.times_ms.push(now_ms);
    }

    pub(super) fn note_trimmed_log(&self) {
        lock(&self.state).has_trimmed_logs = true;
    }

    /// Returns the first violation.
    pub(super) fn verdict(&self) -> Result<(), String> {
        lock(&self.state).violation.clone().map_or(Ok(()), Err)
    }

    /// Returns how often a bucket was seen in the middle of a merge.
    pub(super) fn half_merged(&self) -> u64 {
        lock(&self.state).half_merged
    }

    /// Returns the number of a writer's changes that a site had when it was last checked.
    pub(super) fn reached(&self, site: usize, writer: usize, bucket: &'static str) -> usize {
        let state = lock(&self.state);
        let written = state.written.get(&(writer, bucket));
        *written.and_then(|one| one.reached.get(&site)).unwrap_or(&0)
    }

    /// Returns whether two sites have the same versions.
    pub(super) fn are_equal(&self, one: usize, other: usize) -> bool {
        let read = |site: usize| BUCKETS.map(|bucket| key_states(&self.sites[site], bucket, ""));
        read(one) == read(other)
    }

    fn member(&self, site: usize) -> u32 {
        let progress = self.sites[site].row(&ProgressKey);
        progress.map_or(0, |progress| progress.member)
    }

    /// Returns whether a writer shows that a site lacks none of its changes.
    pub(super) fn is_confirmed(&self, writer: usize, site: usize) -> bool {
        let Answer::Sites(sites) = self.sites[writer].answer(Query::GetSites(GetSites {})) else {
            panic!("there is no list of sites");
        };
        let member = self.member(site);
        let mut backlogs = sites.backlogs.iter();
        backlogs.any(|backlog| backlog.member == member && backlog.changes == 0)
    }

    /// Checks that a site has the changes of each other site up to one moment.
    pub(super) fn check(&self, site: usize) {
        self.check_with(site, &[]);
    }

    /// Like [`Observer::check`], and the site must have all changes of the writers that show no backlog for it.
    pub(super) fn check_confirmed(&self, site: usize) {
        let writers = 0..self.sites.len();
        let complete: Vec<usize> = writers
            .filter(|writer| self.is_confirmed(*writer, site))
            .collect();
        self.check_with(site, &complete);
    }

    fn check_with(&self, site: usize, complete: &[usize]) {
        let state = &mut *lock(&self.state);
        for bucket in BUCKETS {
            if state.violation.is_none()
                && let Err(violation) = self.check_bucket(state, site, bucket, complete)
            {
                state.violation = Some(format!("site {site}, bucket {bucket}: {violation}"));
            }
        }
    }

    fn check_bucket(
        &self,
        state: &mut Observations,
        site: usize,
        bucket: &'static str,
        complete: &[usize],
    ) -> Result<(), String> {
        let metadata = &self.sites[site];
        let merging = metadata.row(&ProgressKey).unwrap_or_default().merging;
        if merging.iter().any(|round| round.bucket == bucket) {
            state.half_merged += 1;
            if state.has_trimmed_logs {
                return Ok(());
            }
            return check_commits(metadata, bucket);
        }
        let query = GetDigest {
            bucket: bucket.to_owned(),
            owner: "root".to_owned(),
        };
        let Answer::Digest(digest) = metadata.answer(Query::GetDigest(query)) else {
            panic!("there is no digest");
        };
        let before = state
            .digests
            .insert((site, bucket), digest.versions.clone());
        let has_changed = before != Some(digest.versions);
        for (&(writer, name), written) in &mut state.written {
            if name != bucket || writer == site {
                continue;
            }
            let claimed = if complete.contains(&writer) {
                written.history.end()
            } else {
                let inbox = metadata.row(&InboxKey(self.member(writer)));
                let complete_ms = inbox.map_or(0, |inbox| inbox.complete_ms);
                written.times_ms.partition_point(|ms| *ms < complete_ms)
            };
            let reached = written.reached.entry(site).or_default();
            if has_changed || claimed > *reached {
                let copy = key_states(metadata, bucket, &format!("{writer}/"));
                let had = *reached;
                let found = written.history.moment_of(&copy, claimed.max(had));
                *reached = found.map_err(|why| {
                    format!(
                        "the keys of site {writer} (had {had}, is said to have {claimed}): {why}"
                    )
                })?;
            }
        }
        Ok(())
    }
}
