//! Random histories of three state machines.

use std::collections::BTreeSet;

use cairn_wire::metadata::SiteDelta;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::bucket_snapshots::{FirstSights, delete_oldest, freeze};
use super::null_versions::set_versioning;
use super::returning::bring_back;
use super::site::{assert_equal_rows, assert_expected};
use super::*;

#[derive(Clone, Copy, Debug)]
enum Event {
    Put,
    Mark,
    Delete,
    Tag,
    Hold,
    Retain,
    Set,
    Record,
    Upgrade,
    Create,
    DeleteBucket,
    Ask,
    Deliver,
    Pull,
    Purge,
    Trim,
    Wait,
    /// The third site is backed up, or restored from its last backup.
    Backup,
    Restore,
}

/// An event, the site where it happens, and a number that decides its details.
fn event() -> impl Strategy<Value = (Event, usize, usize)> {
    use Event::*;
    let events = vec![
        Put,
        Put,
        Mark,
        Delete,
        Delete,
        Delete,
        Tag,
        Hold,
        Retain,
        Set,
        Set,
        Record,
        Record,
        Upgrade,
        Create,
        DeleteBucket,
        DeleteBucket,
        Ask,
        Ask,
        Deliver,
        Deliver,
        Pull,
        Pull,
        Pull,
        Purge,
        Purge,
        Trim,
        Wait,
        Backup,
        Restore,
    ];
    (proptest::sample::select(events), 0..3_usize, 0..720_usize)
}

struct History {
    all: [Site; 3],
    /// The deltas on their way, with their receivers. Each can arrive any number of times.
    flight: Vec<(usize, SiteDelta)>,
    written: BTreeSet<Bytes>,
    deleted: BTreeSet<Bytes>,
    /// The versions that have got a lock, and those for which a retention in compliance mode never ends.
    locked: BTreeSet<Bytes>,
    kept: BTreeSet<Bytes>,
    backup: Site,
    /// The last site number that was used.
    number: u32,
    /// The versions that the third site has changed since its backup, and those whose changes a restore may have lost.
    unsaved: BTreeSet<Bytes>,
    doubtful: BTreeSet<Bytes>,
    /// Whether all sites have had the highest feature level from the beginning.
    are_all_new: bool,
}

impl History {
    fn new(are_old: [bool; 3]) -> Self {
        let mut all = joined_at(are_old.map(|is_old| {
            if is_old {
                LEVEL_OF_SITES
            } else {
                FEATURE_LEVEL
            }
        }));
        enable_lock(&mut all[0], PHOTOS);
        converge(&mut all);
        Self {
            written: all[0].contents().versions.into_keys().collect(),
            backup: all[2].clone(),
            number: 3,
            unsaved: BTreeSet::new(),
            doubtful: BTreeSet::new(),
            are_all_new: !are_old.contains(&true),
            all,
            flight: Vec::new(),
            deleted: BTreeSet::new(),
            locked: BTreeSet::new(),
            kept: BTreeSet::new(),
        }
    }

    fn happen(&mut self, event: Event, at: usize, pick: usize) {
        let before = self.all[at].contents().versions;
        self.carry_out(event, at, pick);
        let after = self.all[at].contents().versions;
        let is_call = matches!(
            event,
            Event::Put | Event::Mark | Event::Delete | Event::Hold | Event::Retain
        );
        if is_call {
            self.deleted
                .extend(before.keys().filter(|id| !after.contains_key(*id)).cloned());
        }
        // A loser that keeps its id outlasts a concurrent overwrite, as a locked version does.
        let kept = after.iter().filter(|(_, one)| losers::keeps_id(&one.3));
        self.locked.extend(kept.map(|(id, _)| id.clone()));
        if is_call && at == 2 {
            let all = before.keys().chain(after.keys());
            let changed = all
                .filter(|id| before.get(*id).map(|one| &one.3) != after.get(*id).map(|one| &one.3));
            self.unsaved.extend(changed.cloned());
        }
        audit::check(&self.all[at].state);
        self.all[at].check_sums();
    }

    fn restore(&mut self) {
        self.number += 1;
        self.backup.state.now_ms = self.all[2].state.now_ms;
        self.all[2] = self.backup.clone();
        self.all[2].restore(self.number);
        self.doubtful.append(&mut self.unsaved);
    }

    fn carry_out(&mut self, event: Event, at: usize, pick: usize) {
        let [site, other] = self
            .all
            .get_disjoint_mut([at, (at + 1 + pick % 2) % 3])
            .unwrap();
        let (bucket, key) = ([PHOTOS, "videos"][pick % 2], ["a", "old"][pick / 2 % 2]);
        match event {
            Event::Put if pick.is_multiple_of(5) => {
                self.written.extend(Some(losers::write(site, bucket, key)))
            }
            Event::Put => self
                .written
                .extend(Some(site.put(bucket, key, &[1, 2][..pick % 3]).version)),
            Event::Mark => self
                .written
                .extend(site.mark(bucket, key).deleted.pop().map(|one| one.version)),
            Event::Record if pick.is_multiple_of(5) => drop(accounts::put_record(site, "")),
            Event::Record => drop(accounts::put_record(
                site,
                &format!(r#"{{"groups":["{}"],"name":"{key}"}}"#, pick % 3),
            )),
            Event::Upgrade => site.upgrade(),
            Event::Set if pick % 5 < 2 => drop(uniting::publish(site, bucket, key)),
            Event::Set => drop(set(site, bucket, 1 + pick as u32 % 3, &pick.to_string())),
            Event::Create => drop(create(site, bucket, !pick.is_multiple_of(3))),
            Event::DeleteBucket => drop(delete_bucket(site, bucket)),
            // The rest of the delta arrives later, or never.
            Event::Ask if pick.is_multiple_of(7) && self.are_all_new => {
                if let Some(delta) = site.ask(other, 100).delta {
                    assert_expected(&access::receive_urgent(site, Some(delta)));
                }
            }
            Event::Ask => self.flight.extend(
                site.ask(other, 1 + pick as u32 % 5)
                    .delta
                    .map(|delta| (at, delta)),
            ),
            Event::Pull => site.pull(other),
            Event::Purge => site.purge(),
            Event::Trim => site.trim(),
            Event::Wait => site.state.now_ms += pick as u64,
            Event::Backup => {
                self.backup = self.all[2].clone();
                self.unsaved.clear();
            }
            Event::Restore if pick.is_multiple_of(3) => self.restore(),
            Event::Restore => {}
            Event::Deliver => {
                let recent = self.flight.iter().rev().nth(pick % 4);
                if let Some((to, delta)) = recent.or(self.flight.first()) {
                    assert_expected(&self.all[*to].merge(delta.clone()));
                }
            }
            Event::Delete | Event::Tag | Event::Hold | Event::Retain => {
                self.change_version(event, at, pick)
            }
        }
    }

    fn change_version(&mut self, event: Event, at: usize, pick: usize) {
        let site = &mut self.all[at];
        let versions: Vec<Bytes> = site.contents().versions.into_keys().collect();
        let Some(version) = versions.get(pick / 6 % versions.len().max(1)) else {
            return;
        };
        let (soon, is_on) = (site.state.now_ms + 100, pick.is_multiple_of(3));
        let (refusal, record) = match (event, pick % 6) {
            (Event::Delete, _) => (site.delete(version), &mut self.deleted),
            (Event::Hold, _) if is_on => (site.lock(version, None, Some(true)), &mut self.locked),
            (Event::Hold, _) => {
                site.lock(version, None, Some(false));
                return;
            }
            (Event::Retain, 0) => (
                site.lock(version, until(RetentionMode::Compliance, u64::MAX), None),
                &mut self.kept,
            ),
            (Event::Retain, 1) => (
                site.lock(version, until(RetentionMode::Compliance, soon), None),
                &mut self.locked,
            ),
            (Event::Retain, _) => (
                site.lock(version, until(RetentionMode::Governance, soon), None),
                &mut self.locked,
            ),
            (_, 0 | 1) => {
                return access::grant(site, version, &["a", "b", "c"][pick % 4 / 2..][..2]);
            }
            _ => return drop(tag(site, version, &pick.to_string())),
        };
        if refusal == Refusal::None {
            record.insert(version.clone());
        }
    }

    fn check(mut self) {
        converge(&mut self.all);
        for (to, delta) in self.flight {
            assert_expected(&self.all[to].merge(delta));
        }
        converge(&mut self.all);
        // A site whose backup lacks a purged deletion is refused for good, so an operator removes it.
        let is_refused = self.all[2]
            .progress()
            .peers
            .iter()
            .any(|peer| peer.is_awaited);
        let remaining = &mut self.all[..3 - usize::from(is_refused)];
        if is_refused {
            remaining[0].state.done(sites(Change::Remove(3)));
            converge(remaining);
        }
        let has_removal = is_refused || remaining[2].progress().member != 3;
        let versions = if has_removal {
            assert_equal_rows(remaining)
        } else {
            assert_equal(remaining)
        }
        .versions;
        if self.are_all_new {
            let listed = |site: &Site| [PHOTOS, "videos"].map(|name| losers::conflicts(site, name));
            assert!(
                remaining
                    .iter()
                    .all(|site| listed(site) == listed(&remaining[0]))
            );
        }
        // The last exchanges can spare a loser too. Operators must then find the loser among the conflicts.
        for (id, (bucket, _, _, row, ..)) in &versions {
            let is_listed = || {
                losers::conflicts(&remaining[0], bucket)
                    .iter()
                    .any(|(older, _)| older == id)
            };
            if losers::keeps_id(row) && is_listed() {
                self.locked.insert(id.clone());
            }
        }
        // A refused write has no version.
        self.written.remove(&Bytes::new());
        for version in self.written.difference(&self.doubtful) {
            let exists = versions.contains_key(version);
            match (self.kept.contains(version), self.deleted.contains(version)) {
                (true, _) => assert_eq!(self.all[0].delete(version), Refusal::ObjectLocked),
                (false, true) => assert!(
                    !exists || self.locked.contains(version),
                    "a deleted version is back"
                ),
                (false, false) => assert!(exists, "an acknowledged version is lost"),
            }
        }
    }
}

#[test]
fn the_last_exchange_of_a_history_can_spare_a_loser() {
    let mut history = History::new([false; 3]);
    for site in &mut history.all {
        set_defaults(site, true, false);
    }
    create(&mut history.all[0], "videos", false);
    losers::decide_manually(&mut history.all[0], "videos");
    converge(&mut history.all);
    // The third site sees a conflict, whose loser the first site overwrites without knowing.
    for (event, at, pick) in [
        (Event::Put, 1, 1),
        (Event::Put, 2, 545),
        (Event::Put, 0, 221),
        (Event::Tag, 0, 0),
        (Event::Pull, 2, 254),
        (Event::Put, 0, 133),
    ] {
        history.happen(event, at, pick);
    }
    history.check();
}

/// The number of histories in each test.
fn cases() -> u32 {
    if std::env::var_os("CAIRN_LONG").is_some() {
        256
    } else {
        64
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(cases()) })]

    #[test]
    #[ignore = "full check: slow"]
    fn state_machines_end_with_equal_and_consistent_rows(events in vec(event(), 1..120), are_old: [bool; 3]) {
        let mut history = History::new(are_old);
        for (event, at, pick) in events {
            history.happen(event, at, pick);
        }
        history.check();
    }

    #[test]
    #[ignore = "full check: slow"]
    fn without_versioning_exactly_the_versions_stay_that_no_client_has_replaced(events in vec(event(), 1..60), is_manual: bool) {
        let mut history = History::new([false; 3]);
        for site in &mut history.all {
            set_defaults(site, true, false);
        }
        create(&mut history.all[0], "videos", false);
        if is_manual {
            losers::decide_manually(&mut history.all[0], "videos");
        }
        converge(&mut history.all);
        history.backup = history.all[2].clone();
        for (event, at, pick) in events {
            let site = &mut history.all[at];
            // Odd numbers choose the bucket without versioning.
            match event {
                Event::Upgrade if pick < 100 => drop(set_versioning(site, "videos", Versioning::Enabled)),
                Event::Upgrade if pick < 300 => drop(set_versioning(site, "videos", Versioning::Suspended)),
                Event::Create => drop(create(site, "videos", false)),
                Event::Put | Event::Record | Event::Set | Event::Retain => history.happen(Event::Put, at, pick | 1),
                Event::Mark | Event::Hold => history.happen(Event::Mark, at, pick | 1),
                _ => history.happen(event, at, pick),
            }
        }
        history.check();
    }

    #[test]
    #[ignore = "full check: slow"]
    fn a_site_that_returns_loses_nothing_and_brings_nothing_back(phases in vec(vec(event(), 0..30), 3), is_plain: bool) {
        let mut history = History::new([false; 3]);
        set_defaults(&mut history.all[0], is_plain, false);
        create(&mut history.all[0], "videos", false);
        converge(&mut history.all);
        for (phase, events) in phases.into_iter().enumerate() {
            let [sponsor, _, away] = &mut history.all;
            match phase {
                1 => drop(sponsor.state.done(sites(Change::Remove(3)))),
                2 => bring_back(away, sponsor),
                _ => {}
            }
            for (event, at, pick) in events {
                match event {
                    Event::Restore | Event::Backup => converge(&mut history.all),
                    Event::Upgrade => history.happen(Event::Put, at, pick),
                    _ => history.happen(event, at, pick),
                }
            }
        }
        history.check();
    }

    #[test]
    #[ignore = "full check: slow"]
    fn a_snapshot_never_changes_unless_it_is_marked(events in vec(event(), 1..80)) {
        let mut history = History::new([false; 3]);
        let mut sights = FirstSights::default();
        for (event, at, pick) in events {
            let bucket = [PHOTOS, "videos"][pick % 2];
            match event {
                Event::Set | Event::Record => drop(freeze(&mut history.all[at], bucket, &pick.to_string())),
                Event::Upgrade => delete_oldest(&mut history.all[at], bucket),
                // A restore can lose the only record of a change.
                Event::Restore => {}
                _ => history.carry_out(event, at, pick),
            }
            sights.check(&history.all[at]);
        }
        converge(&mut history.all);
        history.all.iter().for_each(|site| sights.check(site));
        history.check();
    }
}
