//! A model of a target's life: daily backups in simulated time, with seeded faults. The promises are checked after each step.
//!
//! `CAIRN_SEED=N` repeats one life, and `CAIRN_SEEDS=N` runs the first N lives. A failed test prints its steps.

mod archiver;
mod mount;
mod oracle;
mod server;

use std::time::Duration;

use cairn_boxed::boxed;
use cairn_world::sim::SeededRng;

use self::mount::{Mount, Trouble};
use self::oracle::{Oracle, Rot};
use self::server::{Command, Outcome, Server};
use super::*;

const TARGET: &str = "/b";
const OBJECTS: u64 = 14;
const KEEP: usize = 2;
const KEEP_DAILY: usize = 3;
const KEEP_WEEKLY: usize = 2;
const KEEP_MONTHLY: usize = 2;
const VERIFY_TURNS: u32 = 4;
const LOCK_DAYS: u64 = 8;
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Rot,
    Full,
    Vanished,
    RefusedDeletions,
    Kill,
    Prune,
    Salvage,
    Rollback,
    SecondCopy,
    Locks,
}

struct Life {
    rng: SeededRng,
    clock: SimClock,
    /// Day 0 is 1 January 2027.
    day: u64,
    rig: Rig,
    server: Server,
    /// The store at the end of each day.
    past: Vec<Server>,
    oracle: Oracle,
    /// The file operations of the last undisturbed job.
    operations: u64,
}

impl Life {
    async fn begin(seed: u64, access: Access) -> Self {
        let clock = SimClock::new();
        clock.advance(365 * DAY);
        let connection = Connection {
            clock: Arc::new(clock.clone()),
            entropy: Arc::new(SimEntropy::new(seed)),
            ..connection(Target::Directory(TARGET.into()))
        };
        let mut life = Self {
            rng: SeededRng::new(seed),
            clock,
            day: 0,
            rig: Rig::on(Arc::default(), connection).await,
            server: Server::default(),
            past: Vec::new(),
            oracle: Oracle::default(),
            operations: 0,
        };
        life.server.access = access;
        life.server.objects.extend(0..OBJECTS);
        assert_eq!(
            life.step(Command::SetSchedule, Trouble::None).await.error,
            None
        );
        life.recover().await;
        life
    }

    /// Replaces two objects. Deleted content sometimes returns, so that backups reuse what prunes are about to delete.
    fn change_objects(&mut self) {
        let objects = &mut self.server.objects;
        for _ in 0..2 {
            let old = *objects
                .iter()
                .nth(self.rng.below(OBJECTS) as usize)
                .unwrap();
            while !objects.insert(self.day + self.rng.below(3 * OBJECTS)) {}
            objects.remove(&old);
        }
    }

    fn next_day(&mut self) {
        self.past.push(self.server.clone());
        self.day += 1;
        self.clock.advance(DAY);
        self.rig.memory.state().now_ms = self.rig.connection.clock.wall();
        self.change_objects();
    }

    async fn step(&mut self, command: Command, trouble: Trouble) -> Outcome {
        println!("day {}: {command:?}, trouble: {trouble:?}", self.day);
        let before = self.rig.copy().await;
        let outcome = self.server.clone().run(&self.rig, command, trouble).await;
        self.server = outcome.server.clone();
        self.oracle
            .check_step(&before, &self.rig, self.day, &[&outcome])
            .await;
        outcome
    }

    async fn daily_backup(&mut self, trouble: Trouble) -> Outcome {
        self.next_day();
        self.step(Command::RunSchedule, trouble).await
    }

    /// Without a fault, the schedule must take a good backup and prune. Each rotten file may cost one more day.
    async fn recover(&mut self) {
        let retries = self.oracle.rot.len();
        let mut outcome = self.daily_backup(Trouble::None).await;
        for _ in 0..retries {
            if outcome.error.is_some() {
                outcome = self.daily_backup(Trouble::None).await;
            }
        }
        assert_eq!(outcome.error, None, "the backups do not recover");
        self.oracle.check_success(&self.rig, &outcome).await;
        self.operations = outcome.operations;
        if self.abandoned() > 2 {
            let outcome = self.step(Command::PruneAbandoned, Trouble::None).await;
            // They stay if the prune finds that the newer backups are damaged.
            let has_damage = self.oracle.good.last() != self.oracle.listed.last();
            assert!(outcome.error.is_some() || has_damage || self.abandoned() == 0);
        }
    }

    fn abandoned(&self) -> usize {
        self.oracle.listed.difference(&self.server.lineage).count()
    }

    /// Returns whether the event has had an effect.
    async fn undergo(&mut self, event: Event) -> bool {
        println!("{event:?}");
        let at = self.rng.below(self.operations);
        match event {
            Event::Rot => self.rot().await,
            Event::Full => self.fill_up().await,
            Event::Vanished => {
                self.daily_backup(Trouble::OfflineFrom(at)).await;
                self.daily_backup(Trouble::Unmounted).await.error.is_some()
            }
            Event::RefusedDeletions => self.refuse_deletions(SMALL.index_runs + 1).await,
            Event::Locks => self.lock_backups().await,
            Event::Kill => self.daily_backup(Trouble::KilledAt(at)).await.operations > at,
            Event::Prune => self
                .step(Command::Prune, Trouble::None)
                .await
                .error
                .is_none(),
            Event::Salvage => {
                self.server.generation += 1;
                true
            }
            Event::Rollback => self.roll_back().await,
            Event::SecondCopy => self.run_second_copy().await,
        }
    }

    async fn refuse_deletions(&mut self, days: usize) -> bool {
        let (memory, mut retained) = (Arc::clone(&self.rig.memory), 0);
        memory.state().denies_removal = true;
        memory.state().denies_replacement = self.rng.chance(1, 2);
        for _ in 0..days {
            let has_rot = !self.oracle.rot.is_empty();
            let outcome = self.daily_backup(Trouble::None).await;
            assert_eq!(outcome.log.finished.len(), 1, "a backup needs to delete");
            assert!(outcome.error.is_none() || has_rot, "a refusal is a failure");
            retained = outcome.status.retained_backups;
        }
        memory.state().denies_removal = false;
        memory.state().denies_replacement = false;
        retained > 0
    }

    /// The schedule locks its backups for some days. Then the target moves to a place without locks.
    async fn lock_backups(&mut self) -> bool {
        self.rig.memory.state().has_object_lock = true;
        self.step(Command::SetLockingSchedule, Trouble::None).await;
        let mut locked = Vec::new();
        for _ in 0..LOCK_DAYS / 2 {
            let trouble = Trouble::KilledAt(self.rng.below(4 * self.operations));
            locked.extend(self.daily_backup(trouble).await.log.locked);
        }
        self.oracle.check_locks(&self.rig, &locked).await;
        self.step(Command::SetSchedule, Trouble::None).await;
        // A rollback must not bring the locking schedule back.
        self.past.clear();
        let mut state = self.rig.memory.state();
        (state.has_object_lock, state.locks, state.covered) = Default::default();
        !locked.is_empty()
    }

    /// Damages a file or both of its copies. The operator may then verify a backup.
    async fn rot(&mut self) -> bool {
        let folder = self
            .rng
            .pick(&["packs/", "packs/", "packs/", "index/", "rows/", ""])
            .unwrap();
        let mut name = self.rng.pick(&self.rig.names(folder)).unwrap().clone();
        if name.starts_with("rows/") && self.rng.chance(1, 2) {
            name.pop();
        }
        for name in self.rig.names(&name) {
            let intact = self.rig.memory.state().files[&name].clone();
            if intact.0.is_empty() || self.oracle.rot.contains_key(&name) {
                continue;
            }
            let (at, harm) = (
                self.rng.below(intact.0.len() as u64) as usize,
                self.rng.below(5),
            );
            println!("  harm {harm} to {name} at {at}");
            match harm {
                0 => self.rig.delete(&name),
                1 => self.rig.edit(&name, |bytes| bytes.truncate(at)),
                _ => self.rig.edit(&name, |bytes| bytes[at] ^= 1),
            }
            let rotten = self.rig.memory.state().files.get(&name).cloned();
            self.oracle.rot.insert(
                name,
                Rot {
                    intact,
                    rotten,
                    is_reported: false,
                },
            );
        }
        self.rng.chance(2, 3) && !self.verify().await
    }

    /// Returns whether a random backup is restorable.
    async fn verify(&mut self) -> bool {
        let id = *self
            .rng
            .pick(&Vec::from_iter(self.oracle.listed.clone()))
            .unwrap();
        let restored = self
            .oracle
            .restore(&self.rig.copy().await.archive, id)
            .await;
        println!(
            "day {}: verify {id}, which restores with {restored:?}",
            self.day
        );
        if let Ok(backup) = self.rig.archive.backup(Some(&id.to_string())).await {
            let verified = backup.verify(&|_| {}).await.unwrap();
            assert_eq!(verified.is_restorable(), restored.is_ok());
            verified
                .files
                .iter()
                .for_each(|(path, _)| self.oracle.note_reported(path));
        }
        self.oracle.check_good_backups(&self.rig).await;
        assert_eq!(
            self.oracle.good.contains(&id),
            restored.is_ok(),
            "the list contradicts verify"
        );
        restored.is_ok()
    }

    /// A mistaken upload fills the target, and is deleted. The target gets no more space until the backups work again.
    async fn fill_up(&mut self) -> bool {
        let capacity = self.rig.bytes("") + 20_000 + self.rng.below(10_000);
        self.rig.memory.state().capacity = Some(capacity);
        let mistake = 1_000_000..1_000_150;
        self.server.objects.extend(mistake.clone());
        let outcome = self.daily_backup(Trouble::None).await;
        self.server.objects.retain(|seed| !mistake.contains(seed));
        self.recover().await;
        self.rig.memory.state().capacity = None;
        outcome.log.finished.is_empty()
    }

    /// The store returns to an older state, by a restore or by the snapshot of a virtual machine.
    async fn roll_back(&mut self) -> bool {
        let days = self.rng.below(self.past.len().min(5) as u64) as usize;
        self.server = self.past.iter().nth_back(days).unwrap().clone();
        self.server.generation += self.rng.below(2) as u32;
        self.take_over().await
    }

    /// Returns whether a takeover was needed. Without it, a store that does not know the newest backup must not add one.
    async fn take_over(&mut self) -> bool {
        let listed = self.oracle.listed.clone();
        if self.server.lineage.contains(listed.last().unwrap()) {
            return false;
        }
        let refused = self.daily_backup(Trouble::None).await;
        assert!(
            refused.error.is_some() && self.oracle.listed == listed,
            "an implicit takeover"
        );
        let outcome = self.step(Command::TakeOver, Trouble::None).await;
        assert!(!outcome.log.finished.is_empty(), "the takeover fails");
        true
    }

    /// A clone with other objects runs at the same time. Returns whether both copies have begun a backup.
    async fn run_second_copy(&mut self) -> bool {
        // This leaves work for a prune.
        self.refuse_deletions(1).await;
        self.next_day();
        let (mut clone, before) = (self.server.clone(), self.rig.copy().await);
        // The clone needs the data that this prune deletes.
        clone
            .objects
            .clone_from(&self.past[self.past.len().saturating_sub(KEEP_DAILY + 1)].objects);
        let commands = [Command::RunSchedule, Command::TakeOver, Command::Prune];
        let [first, second] = [self.server.clone(), clone].map(|server| {
            let command = *self.rng.pick(&commands).unwrap();
            println!("day {}: {command:?} on one of two copies", self.day);
            server.run(&self.rig, command, Trouble::Stalls(self.rng.next_u64()))
        });
        let (first, second) = tokio::join!(first, second);
        self.oracle
            .check_step(&before, &self.rig, self.day, &[&first, &second])
            .await;
        self.server = first.server;
        // A takeover holds even if its backup has failed.
        let newest = self.oracle.listed.last().unwrap().number;
        let is_after_newest = first.log.begun.iter().any(|id| id.number > newest);
        if first.command != Command::TakeOver || !is_after_newest {
            self.take_over().await;
        }
        !first.log.begun.is_empty() && !second.log.begun.is_empty()
    }
}

async fn live(days: u64, events: &[Event]) {
    live_through(Access::Direct, days, events).await;
}

/// Runs each life for at least `days`, and until each of the events has had an effect.
async fn live_through(access: Access, days: u64, events: &[Event]) {
    let variable = |name| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse::<u64>().unwrap())
    };
    let all = 1..=variable("CAIRN_SEEDS").unwrap_or(1);
    for seed in variable("CAIRN_SEED").map_or(all, |seed| seed..=seed) {
        println!("CAIRN_SEED={seed}");
        let (mut life, mut missing) = (Life::begin(seed, access).await, events.to_vec());
        while life.day < days || !missing.is_empty() {
            assert!(life.day < days + 100, "never happened: {missing:?}");
            let event = *life
                .rng
                .pick(if life.day < days { events } else { &missing })
                .unwrap();
            if Box::pin(life.undergo(event)).await {
                missing.retain(|other| *other != event);
            }
            // The next fault may meet what this one has left.
            if !matches!(event, Event::Rot | Event::Kill) || life.rng.chance(2, 3) {
                life.recover().await;
            }
        }
        life.recover().await;
    }
}

#[tokio::test]
async fn rot_is_recorded_and_healed() {
    live(10, &[Event::Rot]).await;
}

#[tokio::test]
async fn backups_continue_after_a_full_or_vanished_target() {
    live(10, &[Event::Full, Event::Vanished]).await;
}

#[tokio::test]
async fn backups_continue_after_a_bucket_has_reached_its_cap() {
    live_through(Access::Provider, 3, &[Event::Full]).await;
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn backups_are_locked_and_pruned_in_a_bucket_that_pages_like_ceph() {
    live_through(Access::Provider, 3, &[Event::Locks]).await;
}

#[tokio::test]
async fn backups_need_no_deletions() {
    live(10, &[Event::RefusedDeletions, Event::Locks]).await;
}

#[tokio::test]
async fn a_kill_harms_no_backup() {
    live(10, &[Event::Kill, Event::Prune]).await;
}

#[tokio::test]
async fn backups_continue_after_a_restore() {
    live(10, &[Event::Salvage, Event::Rollback]).await;
}

#[tokio::test]
async fn two_copies_of_a_store_spoil_no_backup() {
    live(10, &[Event::SecondCopy]).await;
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn a_target_lasts_for_a_year() {
    use Event::*;
    let frequent = [Rot, Kill].repeat(4);
    let rare = vec![
        Full,
        Vanished,
        RefusedDeletions,
        Prune,
        Salvage,
        Rollback,
        SecondCopy,
        Locks,
    ];
    live(365, &[frequent, rare].concat()).await;
}
