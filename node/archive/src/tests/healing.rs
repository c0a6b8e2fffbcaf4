//! Records of damage, and the backups that heal it.

use super::*;
use crate::Condition::{Damaged, Good, Unverified};
use crate::files::Files as _;

#[tokio::test]
async fn damage_counts_for_each_backup_that_needs_it_until_it_is_sent_again() {
    for is_immutable in [false, true] {
        let (rig, store) = (Rig::new().await, Store::of(0..14));
        rig.memory.state().denies_removal = is_immutable;
        rig.memory.state().denies_replacement = is_immutable;
        for store in [&store, &Store::of(20..24), &store] {
            store.back_up(&rig.archive).await.unwrap();
        }
        rig.rot("packs/", "/1-");
        assert_eq!(rig.verify().await.unrecorded, None);
        assert_eq!(rig.conditions().await, [Damaged, Good, Damaged]);
        store.back_up(&rig.archive).await.unwrap();
        assert_eq!(rig.conditions().await, [Good; 4]);
        assert_eq!(
            store
                .back_up(&rig.archive)
                .await
                .unwrap()
                .counts
                .sent_chunks,
            0
        );
        rig.prune(9).await.unwrap();
        assert_eq!(rig.names("damage/").is_empty(), !is_immutable);
        assert!(rig.verify().await.is_intact());
    }
}

#[tokio::test]
async fn an_old_backup_keeps_the_intact_chunks_of_a_damaged_pack() {
    let (rig, old) = (Rig::new().await, Store::of(1..4));
    old.back_up(&rig.archive).await.unwrap();
    rig.rot("packs/", "");
    rig.verify().await;
    Store::of(5..8).back_up(&rig.archive).await.unwrap();
    rig.prune(2).await.unwrap();
    assert_eq!(rig.conditions().await, [Damaged, Good]);
    let backup = rig.archive.backup(Some("1")).await.unwrap();
    assert_eq!(old.losses(&backup).await.len(), 1);
    // The file is put back from a copy.
    rig.rot("packs/", "/1-");
    rig.verify().await;
    assert_eq!(rig.conditions().await, [Good, Good]);
}

#[tokio::test]
async fn a_backup_that_was_running_during_the_verification_is_judged_too() {
    for is_killed in [false, true] {
        let (rig, store) = (Rig::new().await, Store::of(0..8));
        store.back_up(&rig.archive).await.unwrap();
        let running = store.send(&rig.archive, PLAN).await.unwrap();
        rig.rot("packs/", "");
        rig.verify().await;
        if is_killed {
            rig.crash_after(2);
        }
        running.finish().await.unwrap();
        assert_eq!(rig.conditions().await, [Damaged, Damaged]);
    }
}

#[tokio::test]
async fn a_backup_records_the_packs_that_it_misses() {
    let rig = Rig::new().await;
    Store::of(0..8).back_up(&rig.archive).await.unwrap();
    rig.delete("packs/");
    let running = Store::of(4..8).send(&rig.archive, PLAN).await.unwrap();
    assert_eq!(rig.conditions().await, [Damaged]);
    running.finish().await.unwrap();
    assert_eq!(rig.conditions().await, [Damaged, Good]);
}

#[tokio::test]
async fn rows_that_cannot_be_replaced_are_stored_under_other_names() {
    let (rig, store) = (Rig::new().await, Store::of(0..14));
    store.back_up(&rig.archive).await.unwrap();
    rig.memory.state().denies_replacement = true;
    rig.rot("rows/", "");
    rig.rot("cairn-target", "");
    let id = store.back_up(&rig.archive).await.unwrap().id;
    store.assert_is_in(&rig.archive, id).await;
    assert_eq!(
        store.back_up(&rig.archive).await.unwrap().counts.sent_bytes,
        0
    );
    assert_eq!(rig.conditions().await, [Damaged, Good, Good]);
}

#[tokio::test]
async fn a_verification_says_that_it_could_not_record_and_an_outage_is_no_damage() {
    let rig = Rig::new().await;
    Store::of(0..8).back_up(&rig.archive).await.unwrap();
    let backup = rig.archive.backup(None).await.unwrap();
    let unplug = |_| rig.memory.state().is_offline = true;
    assert_eq!(
        kind(backup.verify(&unplug).await),
        Some(ErrorKind::Unavailable)
    );
    rig.memory.state().is_offline = false;
    assert!(rig.names("damage/").is_empty());
    rig.memory.state().capacity = Some(0);
    assert_eq!(rig.verify().await.unrecorded, None);
    rig.rot("packs/", "");
    let verified = rig.verify().await;
    assert!(verified.lost_chunks > 0 && verified.unrecorded.is_some());
}

#[tokio::test]
async fn consecutive_shares_read_everything_once() {
    let rig = Rig::new().await;
    for store in [Store::of(0..20), Store::of(20..40)] {
        store.back_up(&rig.archive).await.unwrap();
    }
    let read = async |percent: u8, turns: std::ops::Range<u64>| {
        let mut bytes = 0;
        for turn in turns {
            let verified = rig
                .archive
                .verify_share(Share { percent, turn }, &|_| {})
                .await;
            bytes += verified.unwrap().bytes;
        }
        bytes
    };
    assert_eq!(read(25, 98..102).await, read(100, 0..1).await);
    rig.rot("packs/", "/1-");
    read(30, 7..11).await;
    assert_eq!(rig.conditions().await, [Damaged, Good]);
}

#[tokio::test]
async fn a_lost_or_forged_record_costs_one_read_of_all_data() {
    for is_immutable in [false, true] {
        let (rig, store) = (Rig::new().await, Store::of(0..8));
        rig.memory.state().denies_removal = is_immutable;
        store.back_up(&rig.archive).await.unwrap();
        rig.rot("packs/", "");
        rig.verify().await;
        rig.rot("damage/", "");
        assert_eq!(rig.conditions().await, [Unverified]);
        let id = store.back_up(&rig.archive).await.unwrap().id;
        store.assert_is_in(&rig.archive, id).await;
        let forged = "damage/4294967295-ffffffffffffffff.1";
        rig.memory.write(forged, "garbage".into()).await.unwrap();
        rig.verify().await;
        assert_eq!(rig.conditions().await, [Unverified; 2]);
        assert_eq!(rig.prune(2).await.unwrap().removed, []);
        assert_eq!(rig.conditions().await, [Good; 2]);
        assert_eq!(rig.names("damage/").is_empty(), !is_immutable);
        rig.rot("packs/", "/2-");
        rig.verify().await;
        assert_eq!(rig.conditions().await, [Damaged; 2]);
    }
}

#[tokio::test]
async fn whoever_meets_lost_metadata_records_it() {
    let original = Rig::new().await;
    let id = Store::of(0..8).back_up(&original.archive).await.unwrap().id;
    for folder in ["rows/", "backups/"] {
        let (read, continued) = (original.copy().await, original.copy().await);
        read.rot(folder, "");
        if let Ok(backup) = read.archive.backup(None).await {
            RowPieces::load(&backup).await.unwrap();
        }
        continued.rot(folder, "");
        Store::of(8..9).back_up(&continued.archive).await.unwrap();
        for rig in [read, continued] {
            assert_eq!(rig.archive.damaged_backups().await.unwrap(), [id].into());
        }
    }
}
