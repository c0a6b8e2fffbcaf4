//! Records what each site writes, and compares the other sites with that history after every entry that can merge rows.
//!
//! The keys of a writer begin with its place, so all sites can write to the same buckets without conflicts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_fakes::keyspace::round::InboxKey;
use cairn_fakes::keyspace::site::ProgressKey;
use cairn_fakes::{FakeMetadata, History, current_objects, key_states};
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_wire::metadata::{GetDigest, GetSites};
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

/// The keys `WRITER/set-NUMBER-of-SIZE/*` only change together, and get the same bytes.
fn check_commits(metadata: &FakeMetadata, bucket: &str) -> Result<(), String> {
    let mut sets: BTreeMap<(String, String), usize> = BTreeMap::new();
    for (key, row) in current_objects(metadata.view().as_ref(), bucket, "") {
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
        let view = self.sites[writer].view();
        let read = |prefix: &str| key_states(view.as_ref(), bucket, prefix);
        let history = &mut written.history;
        history.record_prefixes(request.to_owned(), prefixes, read);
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
        let read = |site: usize| {
            let view = self.sites[site].view();
            BUCKETS.map(|bucket| key_states(view.as_ref(), bucket, ""))
        };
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
                let copy = key_states(metadata.view().as_ref(), bucket, &format!("{writer}/"));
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
