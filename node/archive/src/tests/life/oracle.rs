//! The promises, judged by what the model has done and by real restores.

use super::*;
use crate::files::Files as _;

/// The most chunks that one pack or index file has.
const CHUNKS_PER_FILE: usize = 12;

/// A file that the model has damaged.
pub(super) struct Rot {
    pub(super) intact: (Bytes, u64),
    /// `None` if the file is gone.
    pub(super) rotten: Option<(Bytes, u64)>,
    pub(super) is_reported: bool,
}

#[derive(Default)]
pub(super) struct Oracle {
    /// The content of each backup that was begun, and its day.
    pub(super) taken: BTreeMap<BackupId, (Arc<Store>, u64)>,
    pub(super) rot: BTreeMap<String, Rot>,
    /// The backups after the last step.
    pub(super) listed: BTreeSet<BackupId>,
    pub(super) good: BTreeSet<BackupId>,
    /// How many scheduled verifications have missed that a backup is damaged.
    missed: BTreeMap<BackupId, u32>,
}

fn numbers<'a>(ids: impl IntoIterator<Item = &'a BackupId>) -> Vec<u32> {
    ids.into_iter().map(|id| id.number).collect()
}

fn month(day: u64) -> u64 {
    let starts = [
        31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365, 396, 425, 456,
    ];
    starts.partition_point(|start| *start <= day) as u64
}

/// If two copies of the store finish backups with the same number, both backups count as abandoned.
fn own_backups(listed: &BTreeSet<BackupId>, lineage: &BTreeSet<BackupId>) -> BTreeSet<BackupId> {
    let mut own = listed & lineage;
    own.retain(|id| listed.iter().filter(|one| one.number == id.number).count() == 1);
    own
}

impl Oracle {
    pub(super) fn note_reported(&mut self, path: &str) {
        for (name, rot) in &mut self.rot {
            rot.is_reported |= path.ends_with(name.as_str());
        }
    }

    /// Returns what keeps a backup from being restored. Wrong bytes always end the test.
    pub(super) async fn restore(&self, archive: &Archive, id: BackupId) -> Result<(), String> {
        let read = async {
            let backup = archive.backup(Some(&id.to_string())).await?;
            let (mut stream, mut rows) = (backup.rows(), Vec::new());
            while let Some(piece) = stream.next().await? {
                rows.extend(piece);
            }
            let (store, _) = &self.taken[&id];
            assert_eq!(rows, store.all_rows());
            Ok(store
                .chunk_losses(backup.chunks().await?, BTreeSet::new())
                .await)
        };
        let losses = read
            .await
            .map_err(|error: ArchiveError| error.to_string())?;
        losses.first().map_or(Ok(()), |loss| Err(loss.to_string()))
    }

    /// Restores all good backups from a copy of the target, in which the rot that nothing has reported is undone.
    pub(super) async fn check_good_backups(&mut self, rig: &Rig) {
        self.rot
            .retain(|name, rot| rig.memory.state().files.get(name) == rot.rotten.as_ref());
        let list = rig.archive.list().await.unwrap();
        self.listed = list.iter().map(|one| one.id).collect();
        self.good = list
            .iter()
            .filter(|one| one.condition == Condition::Good)
            .map(|one| one.id)
            .collect();
        let copy = rig.copy().await;
        for (name, rot) in self.rot.iter().filter(|(_, rot)| !rot.is_reported) {
            copy.memory
                .state()
                .files
                .insert(name.clone(), rot.intact.clone());
        }
        for id in &self.good {
            let restored = self.restore(&copy.archive, *id).await;
            assert_eq!(restored, Ok(()), "{id} is listed as good");
        }
    }

    /// Checks the target after commands that have run at the same time.
    pub(super) async fn check_step(
        &mut self,
        before: &Rig,
        after: &Rig,
        day: u64,
        outcomes: &[&Outcome],
    ) {
        let mut lineage = BTreeSet::<BackupId>::new();
        for outcome in outcomes {
            let (log, store) = (
                &outcome.log,
                Arc::new(Store::of(outcome.server.objects.clone())),
            );
            println!(
                "  began {:?}, error {:?}",
                numbers(&log.begun),
                outcome.error
            );
            if let ([_], Some(info)) = (outcomes, log.finished.first()) {
                let sent = info.counts.sent_chunks;
                assert!(sent <= self.lacking(&store), "{sent} chunks were sent");
            }
            for id in &log.begun {
                self.taken.insert(*id, (store.clone(), day));
            }
            for path in &log.damaged_files {
                self.note_reported(path);
            }
            lineage.extend(&outcome.server.lineage);
        }
        let (listed, good) = (self.listed.clone(), self.good.clone());
        let had_rot = !self.rot.is_empty();
        self.check_good_backups(after).await;
        println!(
            "  good: {:?} of {:?}",
            numbers(&self.good),
            numbers(&self.listed)
        );
        let spoilt = &(&good & &self.listed) - &self.good;
        assert!(had_rot || spoilt.is_empty(), "damage without rot");
        let removed = &listed - &self.listed;
        if outcomes[0].command != Command::PruneAbandoned {
            assert!(removed.is_subset(&lineage), "another history was pruned");
        }
        let own = own_backups(&(&listed | &self.listed), &lineage);
        let candidates = &(&self.good | &(&good & &removed)) & &own;
        // A prune may have counted a new backup before the other copy finished one with the same number.
        let with_new = &candidates | &(&self.listed - &listed);
        let with_new = if outcomes.len() > 1 {
            &with_new
        } else {
            &candidates
        };
        for id in &(&self.retained(&candidates) & &self.retained(with_new)) & &removed {
            let restored = self.restore(&before.archive, id).await;
            assert!(restored.is_err(), "{id} was pruned too early");
        }
    }

    /// Checks the target after a scheduled run without an error.
    pub(super) async fn check_success(&mut self, rig: &Rig, outcome: &Outcome) {
        let id = outcome.log.finished.last().expect("a backup was due").id;
        let (status, damaged) = (&outcome.status, &self.listed - &self.good);
        assert!(self.good.contains(&id), "the new backup is damaged");
        assert_eq!(status.last_backup.as_ref().unwrap().id, id.to_string());
        assert_eq!(status.damaged_backups, damaged.len() as u64);
        let own = own_backups(&self.listed, &outcome.server.lineage);
        let good = &own & &self.good;
        let mut surplus = &good - &self.retained(&good);
        // The oldest backup stays until each rule has all its periods.
        let months: BTreeSet<u64> = good.iter().map(|id| month(self.taken[id].1)).collect();
        surplus.retain(|id| months.len() >= KEEP_MONTHLY || Some(id) != own.first());
        assert!(surplus.is_empty(), "{:?} stay too long", numbers(&surplus));
        self.check_space(rig);
        if !self.rot.is_empty() {
            self.check_rot_is_found(&rig.copy().await).await;
        }
    }

    /// The schedule finds all rot by itself. A rollback repeats some of its turns.
    async fn check_rot_is_found(&mut self, rig: &Rig) {
        let earlier = std::mem::take(&mut self.missed);
        for id in &self.good {
            if let Err(why) = self.restore(&rig.archive, *id).await {
                let count = earlier.get(id).unwrap_or(&0) + 1;
                assert!(count < 2 * VERIFY_TURNS, "{id} stays good, but {why}");
                self.missed.insert(*id, count);
            }
        }
        if self.missed.is_empty() {
            self.rot.retain(|_, rot| rot.rotten.is_some());
        }
    }

    /// An intruder deletes all files. Those with a lock stay behind delete markers.
    pub(super) async fn check_locks(&self, rig: &Rig, locked: &[BackupId]) {
        let (intact, robbed) = (rig.copy().await, rig.copy().await);
        for name in rig.names("") {
            if robbed.memory.remove(&name).await.is_err() {
                robbed.memory.state().cover(&name, None);
            }
        }
        for id in locked {
            assert!(self.listed.contains(id), "{id} was pruned under its lock");
            if self.restore(&intact.archive, *id).await.is_ok() {
                let restored = self.restore(&robbed.open().await.unwrap(), *id).await;
                assert_eq!(restored, Ok(()), "{id} needs a file without a lock");
            }
        }
    }

    /// Selects the backups that the retention keeps. Day 0 is a Friday.
    fn retained(&self, good: &BTreeSet<BackupId>) -> BTreeSet<BackupId> {
        let newest_of = |count, period: fn(u64) -> u64| {
            let periods = good.iter().map(|id| (period(self.taken[id].1), *id));
            BTreeMap::from_iter(periods).into_values().rev().take(count)
        };
        let last = good.iter().rev().take(KEEP).copied();
        last.chain(newest_of(KEEP_DAILY, |day| day))
            .chain(newest_of(KEEP_WEEKLY, |day| (day + 4) / 7))
            .chain(newest_of(KEEP_MONTHLY, month))
            .collect()
    }

    /// The most chunks that an incremental backup sends.
    fn lacking(&self, store: &Store) -> u64 {
        let is_saved = |chunk| {
            self.listed
                .iter()
                .any(|id| self.taken[id].0.chunks.contains_key(chunk))
        };
        let new = store.chunks.keys().filter(|chunk| !is_saved(*chunk));
        let rotten = self
            .rot
            .keys()
            .filter(|name| name.starts_with("packs/") || name.starts_with("index/"));
        let files = rotten.count().max((self.good != self.listed).into());
        (new.count() + CHUNKS_PER_FILE * files) as u64
    }

    /// After a prune, the size depends only on the remaining backups. A third of a pack may be unused, and each run
    /// of the index may name every chunk.
    fn check_space(&self, rig: &Rig) {
        let stores = || self.listed.iter().map(|id| &self.taken[id].0);
        let chunks: BTreeMap<_, _> = stores().flat_map(|store| &store.chunks).collect();
        let data: usize = chunks.values().map(|chunk| chunk.bytes.len() + 100).sum();
        let rows: usize = stores().map(|store| store.rows.len()).sum();
        let rotten = self.rot.len() * SMALL.pack_len;
        let mut other_files = rig.names("").len();
        for (folder, limit) in [
            ("packs/", data * 3 / 2),
            ("index/", chunks.len() * 110 * (SMALL.index_runs + 1)),
            ("rows/", rows * 150),
        ] {
            let used = rig.bytes(folder) as usize;
            assert!(
                used <= limit + rotten,
                "{folder} has {used} bytes, and needs {limit}"
            );
            other_files -= rig.names(folder).len();
        }
        assert!(
            other_files <= 3 * self.listed.len() + self.rot.len() + 4,
            "files pile up: {:?}",
            rig.names("")
        );
    }
}
