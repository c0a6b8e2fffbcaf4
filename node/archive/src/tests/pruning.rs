//! Pruning, also with crashes, damage and other runs.

use super::*;

/// Three backups. The last two leave packs that are unused, sparse and full.
async fn three_backups() -> (Rig, Vec<(BackupId, Store)>) {
    let (rig, mut backups) = (Rig::new().await, Vec::new());
    let sparse = || (0..24).step_by(3);
    for store in [
        Store::of(0..30),
        Store::of(sparse().chain(30..38)),
        Store::of(sparse().chain(34..42)),
    ] {
        backups.push((store.back_up(&rig.archive).await.unwrap().id, store));
    }
    (rig, backups)
}

async fn assert_listed_are_whole(rig: &Rig, backups: &[(BackupId, Store)]) -> usize {
    let ids = rig.archive.backup_ids().await.unwrap();
    for (id, store) in backups.iter().filter(|(id, _)| ids.contains(id)) {
        store.assert_is_in(&rig.archive, *id).await;
    }
    ids.len()
}

#[tokio::test]
async fn a_prune_frees_what_its_dry_run_announces() {
    let (rig, backups) = three_backups().await;
    let (before, changes) = (rig.bytes(""), rig.memory.state().changes);
    let planned = rig
        .archive
        .prune(&Retention::last(1), PruneMode::DryRun)
        .await
        .unwrap();
    assert_eq!(rig.memory.state().changes, changes);
    let pruned = rig.prune(1).await.unwrap();
    assert_eq!(
        (&pruned.kept, &pruned.removed),
        (&planned.kept, &planned.removed)
    );
    assert_eq!(pruned.removed, [backups[0].0, backups[1].0]);
    assert_eq!(pruned.freed_bytes, before - rig.bytes(""));
    assert!((pruned.freed_bytes / 2..=pruned.freed_bytes).contains(&planned.freed_bytes));
    assert_eq!(assert_listed_are_whole(&rig, &backups).await, 1);
    assert!(rig.verify().await.is_intact());

    let fresh = Rig::new().await;
    backups[2].1.back_up(&fresh.archive).await.unwrap();
    assert!(2 * rig.bytes("packs/") <= 3 * fresh.bytes("packs/"));
    assert_eq!(rig.names("rows/").len(), fresh.names("rows/").len());
    let changes = rig.memory.state().changes;
    rig.prune(1).await.unwrap();
    assert_eq!(rig.memory.state().changes, changes);
}

#[tokio::test]
async fn a_crash_at_any_change_of_a_prune_harms_no_backup() {
    let (original, backups) = three_backups().await;
    let finished = original.copy().await;
    assert!(finished.prune(2).await.unwrap().repacked_bytes > 0);
    for changes in 0.. {
        let rig = original.copy().await;
        rig.crash_after(changes);
        let outcome = rig.prune(2).await;
        if !rig.restart() {
            assert!(outcome.is_ok() && changes > 20);
            break;
        }
        assert!(assert_listed_are_whole(&rig, &backups).await >= 2);
        // A backup in between must not count on what the next prune deletes.
        let (other, (_, store)) = (rig.copy().await, &backups[0]);
        let id = store.back_up(&other.archive).await.unwrap().id;
        other.prune(1).await.unwrap();
        store.assert_is_in(&other.archive, id).await;

        rig.prune(2).await.unwrap();
        assert_eq!(assert_listed_are_whole(&rig, &backups).await, 2);
        assert!(rig.verify().await.is_intact(), "{changes}");
        assert!(
            4 * rig.bytes("packs/") <= 5 * finished.bytes("packs/"),
            "{changes}"
        );
    }
}

#[tokio::test]
async fn a_prune_in_doubt_deletes_nothing() {
    let (original, _) = three_backups().await;
    let damage = |rig: &Rig, start: &str| {
        for name in rig.names(start) {
            rig.edit(&name, |bytes| bytes.truncate(bytes.len() - 1));
        }
    };
    for case in ["backups/3-", "rows/"] {
        let rig = original.copy().await;
        damage(&rig, case);
        for _ in 0..2 {
            assert_eq!(kind(rig.prune(2).await), Some(ErrorKind::Damaged), "{case}");
        }
        rig.delete("damage/");
        rig.delete("unfinished/");
        assert_eq!(rig.names(""), original.names(""), "{case}");
    }
    // Nothing but their tables would tell that these packs are needed.
    let rig = original.copy().await;
    rig.delete("index/");
    damage(&rig, "packs/");
    assert_eq!(rig.prune(1).await.unwrap().removed, []);
    assert_eq!(rig.names("packs/"), original.names("packs/"));
    let rig = original.copy().await;
    rig.delete("backups/");
    rig.prune(1).await.unwrap();
    assert_eq!(rig.names("packs/"), original.names("packs/"));
}

#[tokio::test]
async fn no_intact_backup_gives_way_to_a_damaged_one() {
    let (original, backups) = three_backups().await;
    for (run, keep) in [("/2-", 2), ("/3-", 1)] {
        for name in original
            .names("packs/")
            .iter()
            .filter(|name| name.contains(run))
        {
            let rig = original.copy().await;
            rig.edit(name, |bytes| bytes[0] ^= 1);
            rig.prune(keep).await.unwrap();
            assert!(
                rig.conditions().await.contains(&Condition::Damaged),
                "{name}"
            );
            let (id, store) = &backups[2 - keep as usize];
            store.assert_is_in(&rig.archive, *id).await;
        }
    }
}

#[tokio::test]
async fn a_later_backup_that_reuses_a_damaged_pack_does_not_hide_it() {
    let (rig, store) = (Rig::new().await, Store::of(8..9));
    Store::of(0..8).back_up(&rig.archive).await.unwrap();
    store.back_up(&rig.archive).await.unwrap();
    let packs = rig.names("packs/");
    let pack = packs.iter().find(|name| name.contains("/2-")).unwrap();
    rig.edit(pack, |bytes| bytes[0] ^= 1);
    store.back_up(&rig.archive).await.unwrap();
    assert_eq!(rig.prune(1).await.unwrap().removed, []);
}

#[tokio::test]
async fn a_sparse_pack_with_an_unreadable_chunk_stays() {
    let (rig, _) = three_backups().await;
    for name in rig
        .names("packs/")
        .iter()
        .filter(|name| name.contains("/1-"))
    {
        rig.edit(name, |bytes| bytes[0] ^= 1);
    }
    let lost = rig.copy().await.verify().await.lost_chunks;
    assert!(!rig.prune(1).await.unwrap().damaged_files.is_empty());
    let verified = rig.verify().await;
    assert_eq!(verified.lost_chunks, lost);
    assert!(
        verified
            .files
            .iter()
            .all(|(_, fault)| *fault == Fault::Damaged)
    );
}

#[tokio::test]
async fn of_two_copies_of_a_chunk_the_intact_one_stays() {
    let (rig, store) = (Rig::new().await, Store::of(0..12));
    store.back_up(&rig.archive).await.unwrap();
    let first = rig.memory.state().files.clone();
    let packs = rig.names("packs/");
    rig.delete("index/");
    rig.delete("packs/");
    let id = store.back_up(&rig.archive).await.unwrap().id;
    rig.memory.state().files.extend(first);
    for name in rig
        .names("packs/")
        .iter()
        .filter(|name| !packs.contains(name))
    {
        rig.edit(name, |bytes| bytes[0] ^= 1);
    }
    store.assert_is_in(&rig.archive, id).await;
    rig.prune(1).await.unwrap();
    store.assert_is_in(&rig.archive, id).await;
}

#[tokio::test]
async fn a_prune_stops_a_running_backup_and_frees_what_it_has_sent() {
    let (rig, backups) = three_backups().await;
    let store = Store::of((0..30).chain(100..130));
    let running = store.send(&rig.archive, PLAN).await.unwrap();
    store
        .send(&rig.archive, PLAN)
        .await
        .unwrap()
        .suspend()
        .await
        .unwrap();
    let old: BTreeSet<String> = three_backups().await.0.names("rows/").into_iter().collect();
    let mut sent = rig.names("rows/");
    sent.retain(|name| !old.contains(name));
    rig.prune(1).await.unwrap();
    assert_eq!(kind(running.finish().await), Some(ErrorKind::Changed));
    assert_eq!(assert_listed_are_whole(&rig, &backups).await, 1);
    assert!(!sent.is_empty() && sent.iter().all(|name| rig.names(name).is_empty()));
    let resumed = store.back_up(&rig.archive).await.unwrap();
    assert!(resumed.counts.sent_chunks >= 30);
    store.assert_is_in(&rig.archive, resumed.id).await;
    assert!(rig.names("unfinished/").is_empty());
}

#[tokio::test]
async fn a_prune_frees_space_on_a_full_disk() {
    let (original, backups) = three_backups().await;
    drop(original.archive.begin(PLAN).await.unwrap());
    let before = original.bytes("");
    original.memory.state().capacity = Some(0);
    for access in [Access::Direct, Access::Provider] {
        let rig = original.copy_through(access).await;
        assert_eq!(kind(rig.archive.begin(PLAN).await), Some(ErrorKind::Full));
        let pruned = rig.prune(1).await.unwrap();
        assert!(pruned.unreclaimed_bytes > 0 && pruned.freed_bytes > 3_000);
        assert_eq!(pruned.freed_bytes, before - rig.bytes(""));
        assert_eq!(assert_listed_are_whole(&rig, &backups).await, 1);
    }
}

#[tokio::test]
async fn the_last_good_backup_stays_in_a_bucket_that_refuses_the_record_of_damage() {
    let (original, backups) = three_backups().await;
    let rig = original.copy_through(Access::Provider).await;
    rig.rot("packs/", "/3-");
    rig.memory.state().capacity = Some(0);
    let (id, store) = &backups[1];
    for _ in 0..2 {
        assert_eq!(rig.prune(1).await.unwrap().kept, [*id, backups[2].0]);
        store.assert_is_in(&rig.archive, *id).await;
    }
}

#[tokio::test]
async fn a_prune_copies_as_much_as_fits_and_leaves_no_copies_behind() {
    let (original, mut backups) = (Rig::new().await, Vec::new());
    for store in [Store::of(0..120), Store::of((0..120).step_by(2))] {
        backups.push((store.back_up(&original.archive).await.unwrap().id, store));
    }
    original.memory.state().capacity = Some(0);
    original.prune(1).await.unwrap();
    let before = original.bytes("");
    let (mut has_waited, mut has_used_rounds) = (false, false);
    let direct = (0..20_000)
        .step_by(1_000)
        .map(|free| (free, Access::Direct));
    for (free, access) in direct.chain([(3_000, Access::Provider), (16_000, Access::Provider)]) {
        let rig = original.copy_through(access).await;
        rig.memory.state().capacity = Some(before + free);
        let pruned = rig.prune(1).await.unwrap();
        let rig = rig.copy().await;
        assert_eq!(pruned.freed_bytes, before - rig.bytes(""), "{free}");
        assert_eq!(assert_listed_are_whole(&rig, &backups).await, 1);
        assert!(rig.verify().await.is_intact(), "{free}");
        has_waited |= pruned.unreclaimed_bytes > 0;
        has_used_rounds |= pruned.unreclaimed_bytes == 0 && pruned.repacked_bytes > free;
    }
    assert!(has_waited && has_used_rounds);
}

#[tokio::test]
async fn a_reader_follows_a_prune() {
    let (rig, backups) = three_backups().await;
    let backup = rig.archive.backup(None).await.unwrap();
    let (unread, mut begun) = (
        backup.chunks().await.unwrap(),
        backup.chunks().await.unwrap(),
    );
    let first = begun.next().await.unwrap().unwrap().chunk;
    let removed = rig.archive.backup(Some("1")).await.unwrap();
    rig.prune(1).await.unwrap();
    let store = &backups[2].1;
    assert_eq!(store.chunk_losses(unread, BTreeSet::new()).await, []);
    assert_eq!(store.chunk_losses(begun, [first].into()).await, []);
    assert!(removed.verify(&|_| {}).await.is_err());
}

#[tokio::test]
async fn a_pack_that_a_listing_omits_is_not_taken_for_unused() {
    let (rig, store) = (Rig::new().await, Store::of(0..8));
    let id = store.back_up(&rig.archive).await.unwrap().id;
    rig.memory.state().hides_packs = true;
    assert_eq!(kind(rig.prune(1).await), Some(ErrorKind::Changed));
    rig.memory.state().hides_packs = false;
    store.assert_is_in(&rig.archive, id).await;
}

#[tokio::test]
async fn a_target_that_the_first_backup_has_filled_is_freed() {
    let rig = Rig::new().await;
    rig.memory.state().capacity = Some(30_000);
    assert_eq!(
        kind(Store::of(0..80).back_up(&rig.archive).await),
        Some(ErrorKind::Full)
    );
    assert!(rig.bytes("packs/") > 0);
    rig.memory.state().capacity = Some(0);
    rig.prune(1).await.unwrap();
    assert_eq!(rig.names(""), ["cairn-target"]);
}

#[tokio::test]
async fn refused_deletions_harm_no_backup_and_add_no_data() {
    let (rig, mut backups) = three_backups().await;
    rig.memory.state().denies_removal = true;
    let store = Store::of(0..3);
    let overtaken = store.send(&rig.archive, PLAN).await.unwrap();
    backups.push((store.back_up(&rig.archive).await.unwrap().id, store));
    assert_eq!(rig.prune(9).await.unwrap().refusal, None);
    assert_eq!(kind(overtaken.finish().await), Some(ErrorKind::Changed));
    let failed = Store::of(50..60).send(&rig.archive, PLAN).await.unwrap();
    failed.suspend().await.unwrap();
    let before = rig.bytes("");
    let pruned = rig.prune(1).await.unwrap();
    assert!(pruned.refusal.is_some() && pruned.removed.is_empty());
    assert_eq!((pruned.retained.len(), rig.bytes("")), (3, before));
    assert_eq!(assert_listed_are_whole(&rig, &backups).await, 4);
}

#[tokio::test]
async fn a_backup_between_two_others_is_removed() {
    let (rig, backups) = three_backups().await;
    let mut retention = Retention::last(1);
    retention.spared.push(1..=1);
    let pruned = rig.archive.prune(&retention, PruneMode::Delete).await;
    assert_eq!(pruned.unwrap().removed, [backups[1].0]);
    assert_eq!(assert_listed_are_whole(&rig, &backups).await, 2);
}

#[tokio::test]
async fn a_lost_manifest_stops_only_the_prune_that_finds_it() {
    let (rig, mut backups) = three_backups().await;
    rig.rot("backups/", "/2-");
    assert_eq!(kind(rig.prune(2).await), Some(ErrorKind::Damaged));
    assert!(rig.prune(2).await.unwrap().freed_bytes > 0);
    backups.remove(1);
    assert_eq!(assert_listed_are_whole(&rig, &backups).await, 3);
}

#[tokio::test]
async fn two_prunes_at_once_harm_no_backup() {
    let (original, backups) = three_backups().await;
    for delay in (0..120).step_by(5) {
        let rig = original.copy().await;
        let late = async {
            for _ in 0..delay {
                tokio::task::yield_now().await;
            }
            rig.prune(1).await
        };
        drop(tokio::join!(rig.prune(1), late));
        assert!(assert_listed_are_whole(&rig, &backups).await >= 1);
    }
}

#[tokio::test]
async fn a_stopped_backup_does_not_revive_a_half_deleted_manifest() {
    let (rig, backups) = three_backups().await;
    let run = rig.archive.begin(PLAN).await.unwrap().id();
    let context = Context::new(&rig.connection, rig.memory.clone(), SMALL);
    markers::stop(&context, run).await.unwrap();
    let [first, _] = names::copies(&backups[0].0.manifest());
    rig.delete(&first);
    let restored = manifest::restore_copies(&context, run).await;
    assert_eq!(kind(restored), Some(ErrorKind::Changed));
    assert!(rig.names(&first).is_empty());
}

#[tokio::test]
async fn a_copy_of_a_copy_sorts_as_newer() {
    let rig = Rig::new().await;
    for step in [1, 3, 9] {
        let store = Store::of((0..60).step_by(step));
        store.back_up(&rig.archive).await.unwrap();
    }
    for (keep, run) in [(2, "/4-"), (1, "/5-")] {
        rig.prune(keep).await.unwrap();
        assert!(rig.names("packs/").iter().any(|name| name.contains(run)));
    }
}
