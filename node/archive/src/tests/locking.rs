//! Buckets with Object Lock.

use std::time::Duration;

use cairn_world::Clock as _;

use super::*;
use crate::files::{Files as _, provider};

const DAY: Duration = Duration::from_secs(86_400);

struct Vault {
    rig: Rig,
    clock: Arc<SimClock>,
}

impl Vault {
    async fn new() -> Self {
        let (memory, clock) = (Arc::<Memory>::default(), Arc::new(SimClock::new()));
        memory.state().has_object_lock = true;
        let mut connection = connection(Target::Directory("/b".into()));
        connection.clock = clock.clone();
        let rig = Rig::on(memory, connection).await;
        Self { rig, clock }
    }

    fn wait(&self, days: u32) {
        self.clock.advance(days * DAY);
        self.rig.memory.state().now_ms = self.clock.wall();
    }

    async fn back_up(&self, store: &Store) -> BackupId {
        let archive = &self.rig.archive;
        let id = store.back_up(archive).await.unwrap().id;
        let until_ms = archive.lock(id, 8 * DAY, &|| {}).await.unwrap();
        let period = Duration::from_millis(until_ms - self.clock.wall());
        assert!((8 * DAY..=10 * DAY).contains(&period));
        id
    }
}

/// Deletes all unlocked files, and covers the others.
async fn vandalize(rig: &Rig, version: Option<Bytes>) {
    for name in rig.names("") {
        if rig.memory.remove(&name).await.is_err() {
            rig.memory.state().cover(&name, version.clone());
        }
    }
}

async fn conditions(rig: &Rig) -> Vec<Condition> {
    let listed = rig.open().await.unwrap().list().await.unwrap();
    listed.iter().map(|backup| backup.condition).collect()
}

#[tokio::test]
async fn a_locked_backup_survives_prunes_delete_markers_and_forged_files() {
    let (vault, store) = (Vault::new().await, Store::of(1..30));
    let id = vault.back_up(&store).await;
    vault.wait(7);
    Store::of([]).back_up(&vault.rig.archive).await.unwrap();
    let keep = Retention::last(1);
    for mode in [PruneMode::DryRun, PruneMode::Delete] {
        let pruned = vault.rig.archive.prune(&keep, mode).await.unwrap();
        assert_eq!((pruned.retained, pruned.freed_bytes), (vec![id], 0));
    }
    let other_key = sealed::Keys::new(&MasterKey::from_bytes(&[8; 32]).unwrap());
    let forged = other_key.seal("", b"", &SimEntropy::new(1)).unwrap();
    for version in [None, Some(vec![0; 2_000].into()), Some(forged.clone())] {
        let rig = vault.rig.copy().await;
        vandalize(&rig, version).await;
        assert_eq!(conditions(&rig).await, [Condition::Good]);
        rig.memory
            .state()
            .cover("damage/9-0000000000000000.1", Some(forged.clone()));
        assert_eq!(conditions(&rig).await, [Condition::Unverified]);
        assert_eq!(rig.archive.damaged_backups().await.unwrap(), [id].into());
        assert!(rig.verify().await.is_intact());
        store.assert_is_in(&rig.archive, id).await;
    }
    vault.wait(4);
    assert_eq!(vault.rig.prune(1).await.unwrap().removed, [id]);
    assert_eq!(vault.rig.bytes("packs"), 0);
}

#[tokio::test]
async fn a_file_whose_versions_fill_pages_hides_no_other_file() {
    let (vault, store) = (Vault::new().await, Store::of(1..9));
    let old = vault.back_up(&Store::of(20..22)).await;
    let id = vault.back_up(&store).await;
    for count in [provider::PAGE_LEN - 1, 2 * provider::PAGE_LEN + 1] {
        let rig = vault.rig.copy_through(Access::Provider).await;
        let flooded = ["backups/", "packs/", "rows/"].map(|folder| rig.names(folder).remove(0));
        for name in &flooded {
            for _ in 0..count {
                rig.memory.state().cover(name, Some("garbage".into()));
            }
            rig.memory.state().cover(name, None);
        }
        assert_eq!(conditions(&rig).await, [Condition::Good; 2]);
        store.assert_is_in(&rig.archive, id).await;
        // A prune deletes the versions after which its listings continue.
        rig.memory.state().locks.clear();
        let pruned = rig.prune(1).await.unwrap();
        assert_eq!(
            (pruned.removed, pruned.kept_as_versions),
            (vec![old], false)
        );
        store.assert_is_in(&rig.archive, id).await;
    }
}

#[tokio::test]
async fn reused_and_rewritten_files_are_locked_once_per_step() {
    let (vault, store) = (Vault::new().await, Store::of((1..60).step_by(2)));
    let rig = &vault.rig;
    vault.back_up(&Store::of(1..60)).await;
    vault.wait(11);
    let first = vault.back_up(&store).await;
    assert!(rig.prune(1).await.unwrap().repacked_bytes > 0);
    let copy = rig.copy().await;
    vandalize(&copy, None).await;
    store.assert_is_in(&copy.archive, first).await;
    vault.back_up(&store).await;
    assert!(
        rig.names("packs")
            .iter()
            .all(|name| rig.memory.state().is_locked(name))
    );
    rig.memory.state().lock_requests = 0;
    vault.back_up(&store).await;
    assert_eq!(
        rig.memory.state().lock_requests,
        3,
        "the description and the manifest"
    );
    vault.wait(7);
    vault.back_up(&store).await;
    vault.wait(7);
    let before = rig.bytes("packs");
    vandalize(rig, None).await;
    assert!(rig.verify().await.is_intact());
    let state = rig.memory.state();
    let packs = state
        .covered
        .iter()
        .filter(|(name, _)| name.starts_with("packs"));
    assert!(packs.map(|(_, old)| old[0].len() as u64).sum::<u64>() < before);
}

#[tokio::test]
async fn a_backup_that_was_pruned_with_delete_markers_is_not_good_without_its_data() {
    let (rig, old) = (Vault::new().await.rig, Store::of(1..9));
    old.back_up(&rig.archive).await.unwrap();
    let mut pruned = rig.names("");
    pruned.retain(|name| name != names::DESCRIPTION);
    for name in &pruned {
        rig.memory.state().cover(name, None);
    }
    pruned.retain(|name| name.starts_with("packs") || name.starts_with("rows"));
    for name in &pruned {
        let copy = rig.copy().await;
        let stem = names::stem(name).unwrap_or(name);
        copy.memory
            .state()
            .covered
            .retain(|name, _| !name.starts_with(stem));
        assert_eq!(conditions(&copy).await, [Condition::Damaged], "{name}");
        Store::of(20..22).back_up(&copy.archive).await.unwrap();
        copy.prune(1).await.unwrap();
        assert_eq!(conditions(&copy).await, [Condition::Good]);
    }
    let id = old.back_up(&rig.archive).await.unwrap().id;
    rig.memory.state().covered.clear();
    old.assert_is_in(&rig.archive, id).await;
}

#[tokio::test]
async fn other_targets_cannot_lock() {
    let refused = Rig::new().await.archive.check_lockable().await;
    assert_eq!(kind(refused), Some(ErrorKind::Invalid));
}

#[tokio::test]
async fn a_dry_run_does_not_count_the_space_of_locked_packs() {
    let vault = Vault::new().await;
    vault.back_up(&Store::of(1..30)).await;
    vault.wait(11);
    vault.back_up(&Store::of((1..30).step_by(3))).await;
    let (archive, keep) = (&vault.rig.archive, Retention::last(1));
    let locked = archive.prune(&keep, PruneMode::DryRun).await.unwrap();
    vault.wait(11);
    let unlocked = archive.prune(&keep, PruneMode::DryRun).await.unwrap();
    assert_eq!(locked.removed, unlocked.removed);
    assert!(locked.freed_bytes < unlocked.freed_bytes);
}
