//! A model of history: every read of the past equals what the present was at that time, or fails.

use std::collections::BTreeMap;

use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::metadata::commit_operation::Operation;
use cairn_wire::metadata::find_version::Which;
use cairn_wire::metadata::{
    ApplyLifecycle, BeginSession, BumpGeneration, Commit, CommitOperation, CreateBucketSnapshot,
    DeleteBucket, DeleteItem, DeleteVersion, DeleteVersions, ExpireLeases, FindVersion,
    IncompletePeriod, LifecycleItem, ListedVersion, SeedHistory, TrimChanges, VersionState,
    Versioning,
};

use super::*;
use crate::history_gaps::GAPS_PER_SLOT;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::change::ChangeKey;
use crate::keyspace::history_gap::HistoryGapsKey;
use crate::testing::versions::{delete_version, put_versioning};
use crate::testing::{audit, delete};

const FOLDERS: [&str; 5] = ["", "tmp/", "data/", "data/logs/", "data/tables/"];
/// No history removes a version from this folder.
const UNTOUCHED: &str = "data/tables/";
const SEEDS: u64 = 24;

/// The ETag of each object. Every write has its own ETag.
type Objects = BTreeMap<String, String>;

/// Why a read of the past has no answer.
#[derive(Debug, PartialEq)]
enum Refused {
    BeforeVersioning,
    Incomplete { from_ms: u64, until_ms: u64 },
}

fn refusal(earliest_ms: u64, period: Option<Box<IncompletePeriod>>) -> Result<(), Refused> {
    match period.map(|period| (period.from_ms, period.until_ms)) {
        _ if earliest_ms != 0 => Err(Refused::BeforeVersioning),
        Some((from_ms, until_ms)) => Err(Refused::Incomplete { from_ms, until_ms }),
        None => Ok(()),
    }
}

fn get(state: &State, key: &str, time_ms: u64) -> Result<Objects, Refused> {
    let Kind::Found(found) = state.answer(Asked::FindVersion(FindVersion {
        bucket: "photos".into(),
        key: key.to_owned().into(),
        which: Some(Which::AsOfMs(time_ms)),
        ..FindVersion::default()
    })) else {
        unreachable!()
    };
    refusal(found.earliest_ms, found.incomplete)?;
    let objects = found.object.into_iter().filter(|one| !one.delete_marker);
    Ok(objects
        .map(|one| (key.to_owned(), one.attributes.unwrap().etag))
        .collect())
}

fn listing(state: &State, prefix: &str, as_of_ms: Option<u64>) -> Result<Objects, Refused> {
    let query = ListObjects {
        bucket: 1,
        prefix: prefix.to_owned().into(),
        limit: 1_000,
        as_of_ms,
        ..ListObjects::default()
    };
    let page = list(state, query);
    refusal(page.earliest_ms, page.incomplete.clone())?;
    let objects = page.listed().unwrap().into_iter();
    Ok(objects
        .map(|one| (one.key.to_owned(), one.etag.to_owned()))
        .collect())
}

#[derive(Clone, Copy, PartialEq)]
enum Removals {
    Never,
    Often,
}

struct Run {
    state: State,
    seed: u64,
    random: u64,
    removals: Removals,
    /// The objects at the end of each millisecond with an entry.
    model: BTreeMap<u64, Objects>,
    last_removal_ms: u64,
}

impl Run {
    fn new(seed: u64, level: u32, removals: Removals) -> Self {
        Self {
            state: State::with_versioning_at(level, Versioning::Enabled),
            seed,
            random: seed,
            removals,
            model: BTreeMap::from([(0, Objects::new())]),
            last_removal_ms: 0,
        }
    }

    fn below(&mut self, end: usize) -> usize {
        self.random = (self.random.wrapping_mul(0x5851_f42d_4c95_7f2d)).wrapping_add(1);
        usize::try_from(self.random >> 33).unwrap() % end
    }

    fn key(&mut self) -> String {
        // Some runs have long histories of a few keys, and others make gaps merge.
        let names = if self.seed.is_multiple_of(2) { 2 } else { 12 };
        format!(
            "{}{}",
            FOLDERS[self.below(FOLDERS.len())],
            self.below(names)
        )
    }

    fn put(&mut self) -> cairn_wire::metadata::PutObject {
        let Command::PutObject(mut put) = put_inline(&self.key(), b"x") else {
            unreachable!()
        };
        put.attributes.get_or_insert_default().etag = self.random.to_string();
        put
    }

    fn removable(&mut self) -> Vec<ListedVersion> {
        let mut versions = self.state.versions();
        versions.retain(|one| !one.key.starts_with(UNTOUCHED.as_bytes()));
        let start = self.below(versions.len() + 1);
        let mut versions = versions.split_off(start);
        versions.truncate(1 + self.below(4));
        if self.below(2) == 0 {
            versions.reverse();
        }
        self.last_removal_ms = self.state.now_ms;
        versions
    }

    fn command(&mut self) -> Command {
        let settings = self.state.row(&BucketKey(1)).unwrap().settings;
        match (self.below(100), self.removals) {
            (0..15, _) => delete(&self.key()),
            (15..30, _) => {
                let put = Operation::Put(Box::new(self.put()));
                let other = Operation::Delete(DeleteItem {
                    key: self.key().into(),
                    conditions: None,
                });
                let operations = [put, other].map(Some);
                Command::Commit(Commit {
                    bucket: 1,
                    operations: operations
                        .map(|operation| CommitOperation { operation })
                        .into(),
                    settings,
                    ..Commit::default()
                })
            }
            (30..32, _) if self.seed.is_multiple_of(3) => {
                Command::CreateBucketSnapshot(CreateBucketSnapshot {
                    bucket: 1,
                    name: format!("s{}", self.random),
                    ..CreateBucketSnapshot::default()
                })
            }
            (32..44, Removals::Often) => {
                let items = self.removable().into_iter().map(|one| DeleteVersion {
                    key: one.key,
                    version: one.version,
                    conditions: None,
                });
                Command::DeleteVersions(DeleteVersions {
                    bucket: 1,
                    items: items.collect(),
                    ..DeleteVersions::default()
                })
            }
            (44..58, Removals::Often) => Command::ApplyLifecycle(ApplyLifecycle {
                bucket: 1,
                settings,
                items: self.removable().into_iter().map(expiry).collect(),
                origin: None,
            }),
            (58, Removals::Often) if self.seed.is_multiple_of(4) => {
                // Null versions replace each other until versioning is enabled again.
                self.state.run(put_versioning(Versioning::Suspended));
                for _ in 0..6 {
                    let put = Command::PutObject(self.put());
                    self.apply(put);
                }
                put_versioning(Versioning::Enabled)
            }
            _ => Command::PutObject(self.put()),
        }
    }

    fn apply(&mut self, command: Command) {
        let time_ms = self.state.run(command).modified_ms;
        let present = listing(&self.state, "", None).unwrap();
        self.model.insert(time_ms, present);
        self.state.now_ms += [0, 1, 7][self.below(3)];
    }

    fn write(&mut self, commands: usize) {
        for _ in 0..commands {
            let command = self.command();
            self.apply(command);
        }
    }

    fn trim(&mut self) {
        let changes = self.state.rows_of::<ChangeKey>();
        let before = changes[self.below(changes.len())].0.0.to_bytes();
        let before = Bytes::copy_from_slice(&before);
        self.apply(Command::TrimChanges(TrimChanges { before }));
    }

    /// Reads a time as the metadata service does, after an entry that is later. Returns the number of refusals.
    fn read(&mut self, time_ms: u64) -> usize {
        if crate::query::time_ms(&self.state).unwrap() <= time_ms {
            self.state.now_ms = self.state.now_ms.max(time_ms + 1);
            self.apply(Command::ExpireLeases(ExpireLeases {}));
        }
        let key = self.key();
        let prefix = ["", "da", "data/", "data/t", "tmp/", UNTOUCHED][self.below(6)];
        let then = self.model.range(..=time_ms).next_back().unwrap().1;
        let answers = [
            (key.as_str(), get(&self.state, &key, time_ms), true),
            (prefix, listing(&self.state, prefix, Some(time_ms)), false),
        ];
        let mut refusals = 0;
        for (name, answer, is_key) in answers {
            let context = format!("seed {}, {name:?} at {time_ms}", self.seed);
            let mut expected = then.clone();
            expected.retain(|one, _| one == name || !is_key && one.starts_with(name));
            match answer {
                // The model never changes its past, so a repeated read cannot differ either.
                Ok(objects) => assert_eq!(objects, expected, "{context}"),
                Err(Refused::BeforeVersioning) => assert!(self.removals == Removals::Often),
                Err(Refused::Incomplete { from_ms, until_ms }) => {
                    assert!((from_ms..until_ms).contains(&time_ms), "{context}");
                    assert!(until_ms <= self.last_removal_ms, "{context}");
                    assert!(from_ms == 0 || !name.starts_with(UNTOUCHED), "{context}");
                    refusals += 1;
                }
            }
        }
        refusals
    }

    /// Mixes writes with reads of the present and of earlier times. Returns the number of refusals.
    fn write_and_read(&mut self, rounds: usize) -> usize {
        let mut refusals = 0;
        for _ in 0..rounds {
            self.write(4);
            refusals += self.read(self.state.now_ms);
            for _ in 0..6 {
                let span = usize::try_from(self.state.now_ms - START_MS).unwrap();
                let time_ms = START_MS + self.below(span) as u64;
                refusals += self.read(time_ms);
            }
        }
        audit::check(&self.state);
        refusals
    }
}

const START_MS: u64 = 1_000_000;

fn expiry(version: ListedVersion) -> LifecycleItem {
    let state = match (version.latest, version.delete_marker) {
        (true, true) => VersionState::LoneMarker,
        (true, false) => VersionState::Current,
        (false, _) => VersionState::Noncurrent,
    };
    LifecycleItem {
        key: version.key,
        version: version.version,
        state: state.into(),
        ..LifecycleItem::default()
    }
}

#[test]
#[ignore = "full check: slow"]
fn every_read_equals_the_model_or_fails_also_without_a_change_log() {
    let mut refusals = 0;
    for seed in 0..SEEDS {
        let mut run = Run::new(seed, FEATURE_LEVEL, Removals::Often);
        for _ in 0..3 {
            refusals += run.write_and_read(25);
            run.trim();
        }
    }
    assert!(refusals > 1_000, "{refusals}");
}

#[test]
fn a_history_without_removals_never_fails() {
    for seed in 0..SEEDS / 4 {
        let mut run = Run::new(seed, FEATURE_LEVEL, Removals::Never);
        run.write(10);
        run.trim();
        assert_eq!(run.write_and_read(30), 0);
    }
}

#[test]
fn an_upgrade_takes_the_earlier_removals_from_the_change_log() {
    for seed in 0..SEEDS {
        let mut run = Run::new(seed, LEVEL_OF_SAFE_DEFAULTS - 1, Removals::Often);
        run.write(100);
        if seed % 4 == 1 {
            run.trim();
            run.last_removal_ms = run.state.now_ms;
        }
        assert!(run.state.rows_of::<HistoryGapsKey>().is_empty());
        run.state = run.state.raised();
        run.write_and_read(15);
    }
}

/// Applies a command at a time.
fn at(state: &mut State, time_ms: u64, command: Command) -> Bytes {
    state.now_ms = START_MS + time_ms;
    let mut reply = state.done(command);
    reply.deleted.pop().map_or(reply.version, |one| one.version)
}

fn gap(state: &State, key: &str, time_ms: u64) -> Option<(u64, u64)> {
    match get(state, key, START_MS + time_ms).err()? {
        Refused::Incomplete { from_ms, until_ms } => {
            Some((from_ms.saturating_sub(START_MS), until_ms - START_MS))
        }
        Refused::BeforeVersioning => unreachable!(),
    }
}

#[test]
fn the_period_that_a_restored_store_has_lost_is_incomplete() {
    let mut state = State::with_versioning(Versioning::Enabled);
    at(&mut state, 10, put_inline("t/a", b"1"));
    at(&mut state, 20, Command::ExpireLeases(ExpireLeases {}));
    let restore = BumpGeneration {
        site: 2,
        ..BumpGeneration::default()
    };
    at(&mut state, 20, Command::BumpGeneration(restore));
    let session = BeginSession {
        gateway: "restored".into(),
        level: LEVEL_OF_SAFE_DEFAULTS,
    };
    for time_ms in [500, 900] {
        at(&mut state, time_ms, Command::BeginSession(session.clone()));
    }
    for key in ["t/a", "written-after-the-backup"] {
        let gaps = [20, 21, 499, 500].map(|time_ms| gap(&state, key, time_ms));
        assert_eq!(gaps, [None, Some((21, 500)), Some((21, 500)), None]);
    }
}

#[test]
fn a_removal_spoils_only_its_key_and_the_period_of_its_version() {
    let mut state = State::with_versioning(Versioning::Enabled);
    let first = at(&mut state, 10, put_inline("t/a", b"1"));
    let marker = at(&mut state, 20, delete("t/a"));
    at(&mut state, 90, delete_version("t/a", &first, false));
    at(&mut state, 99, delete_version("t/a", &marker, false));
    let gaps = [9, 10, 19, 20, 95].map(|time_ms| gap(&state, "t/a", time_ms));
    assert_eq!(gaps, [None, Some((10, 20)), Some((10, 20)), None, None]);
    assert_eq!(gap(&state, "t/b", 15), None);
    state.done(Command::DeleteBucket(DeleteBucket {
        name: "photos".into(),
        ..DeleteBucket::default()
    }));
    assert!(state.rows_of::<HistoryGapsKey>().is_empty());
}

#[test]
fn many_removals_leave_a_bounded_record_without_names() {
    let mut state = State::with_versioning(Versioning::Enabled);
    for number in 0..500 {
        let key = format!("data/secret/secret-{number}/secret");
        let version = at(&mut state, 2 * number, put_inline(&key, b"1"));
        at(
            &mut state,
            2 * number + 1,
            delete_version(&key, &version, false),
        );
    }
    let [(_, row)] = &state.rows_of::<HistoryGapsKey>()[..] else {
        panic!("one folder has one slot");
    };
    assert!(row.gaps.len() <= GAPS_PER_SLOT);
    let stored = HistoryGapsKey::encode_row(row);
    assert!(!stored.windows(6).any(|bytes| bytes == b"secret"));
    assert!(gap(&state, "data/secret/secret-250/secret", 500).is_some());
    assert!(listing(&state, "data/tables/", Some(START_MS + 500)).is_ok());
}

#[test]
fn a_long_change_log_is_read_in_steps_and_the_past_fails_until_then() {
    let mut state = State::with_versioning_at(LEVEL_OF_SAFE_DEFAULTS - 1, Versioning::Enabled);
    for time_ms in 0..1_100 {
        at(&mut state, time_ms, put_inline("a", b"1"));
    }
    let version = at(&mut state, 2_000, put_inline("b", b"1"));
    at(&mut state, 3_000, delete_version("b", &version, false));
    state.now_ms += 1_000;
    let mut state = state.raised();
    assert_eq!(gap(&state, "a", 500), Some((0, 4_000)));
    while is_seeding_history(&state).unwrap() {
        state.done(Command::SeedHistory(SeedHistory {}));
    }
    assert_eq!(gap(&state, "a", 500), None);
    assert_eq!(gap(&state, "b", 2_500), Some((2_000, 3_000)));
}
