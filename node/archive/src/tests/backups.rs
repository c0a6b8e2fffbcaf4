//! Writing, resuming and reading.

use std::time::Duration;

use cairn_world::Clock as _;

use super::*;

#[tokio::test]
async fn a_target_follows_a_rotation_of_the_master_key() {
    let (rig, old, new) = (Rig::new().await, Store::of(0..50), Store::of(0..60));
    let first = old.back_up(&rig.archive).await.unwrap();
    let old_key = rig.connection.master_key.clone();
    let new_key = MasterKey::from_bytes(&[8; 32]).unwrap();
    let with_key = |master_key| Connection {
        master_key,
        ..rig.connection.clone()
    };
    let (prepared, memory) = (old_key.with(&new_key), || rig.memory.clone());
    let rotated = Rig::on(memory(), with_key(prepared.rotated().unwrap())).await;
    let second = new.back_up(&rotated.archive).await.unwrap();
    assert_eq!(second.counts.sent_chunks, 10);
    assert_eq!(kind(rig.open().await), Some(ErrorKind::WrongKey));
    // A store that was restored to its old key writes with the new key too.
    let restored = Rig::on(memory(), with_key(prepared)).await;
    let third = Store::of(0..70).back_up(&restored.archive).await.unwrap();
    assert_eq!(kind(rig.open().await), Some(ErrorKind::WrongKey));
    // The description has the earlier key.
    let only_new = Rig::on(memory(), with_key(new_key)).await;
    old.assert_is_in(&only_new.archive, first.id).await;
    new.assert_is_in(&only_new.archive, second.id).await;
    only_new.prune(1).await.unwrap();
    assert!(only_new.verify().await.is_intact());
    rig.delete("cairn-target");
    assert_eq!(kind(rig.open().await), Some(ErrorKind::WrongKey));
    let archive = rotated.open().await.unwrap();
    Store::of(0..70).assert_is_in(&archive, third.id).await;
}

#[tokio::test]
async fn a_later_backup_sends_only_what_is_new() {
    let (rig, old, new) = (Rig::new().await, Store::of(0..200), Store::of(0..202));
    let first = old.back_up(&rig.archive).await.unwrap();
    assert_eq!((first.counts.chunks, first.counts.objects), (200, 200));
    let pieces = rig.names("rows/").len();
    let second = new.back_up(&rig.archive).await.unwrap();
    assert_eq!(
        (second.counts.sent_chunks, second.predecessor),
        (2, Some(first.id))
    );
    assert!(rig.names("rows/").len() < pieces + pieces / 2);
    let third = new.back_up(&rig.archive).await.unwrap();
    assert_eq!((third.id.number, third.counts.sent_bytes), (3, 0));
    old.assert_is_in(&rig.archive, first.id).await;
    new.assert_is_in(&rig.archive, third.id).await;
    let listed = rig.archive.list().await.unwrap().into_iter();
    let listed: Vec<BackupInfo> = listed.map(|one| one.info.unwrap()).collect();
    assert_eq!(listed, [first, second.clone(), third]);
    assert_eq!(rig.archive.backup(Some("2")).await.unwrap().info(), &second);
    assert_eq!(
        kind(rig.archive.backup(Some("4")).await),
        Some(ErrorKind::NoBackup)
    );
    assert!(rig.verify().await.is_intact());
    assert!(rig.names("unfinished/").is_empty());
}

#[tokio::test]
async fn a_backup_resumes_after_a_crash_at_any_change() {
    let store = Store::of(0..40);
    let mut least_sent = u64::MAX;
    for changes in 0.. {
        let rig = Rig::new().await;
        rig.crash_after(changes);
        let outcome = store.back_up(&rig.archive).await;
        if !rig.restart() {
            break;
        }
        let ids = rig.archive.backup_ids().await.unwrap();
        assert!(outcome.is_err() || ids.len() == 1);
        for id in &ids {
            store.assert_is_in(&rig.archive, *id).await;
        }
        let has_packs = rig.names("packs/").len() > 5;
        let resumed = store.back_up(&rig.archive).await.unwrap();
        assert!(!has_packs || resumed.counts.sent_chunks < 40, "{changes}");
        least_sent = least_sent.min(resumed.counts.sent_chunks);
        store.assert_is_in(&rig.archive, resumed.id).await;
        assert_eq!(rig.names("backups/").len(), 2 * (ids.len() + 1));
    }
    assert_eq!(least_sent, 0);
}

#[tokio::test]
async fn the_index_of_a_target_that_is_never_pruned_stays_small() {
    for denies_removal in [false, true] {
        let rig = Rig::new().await;
        rig.memory.state().denies_removal = denies_removal;
        let mut last = None;
        for day in 1..=16 {
            let info = Store::of(0..3 * day).back_up(&rig.archive).await.unwrap();
            assert_eq!(info.counts.sent_chunks, 3);
            last = Some(info.id);
        }
        let mut names = rig.names("index/");
        names.retain(|name| name != "index/probe");
        let runs: BTreeSet<_> = names.iter().map(|name| name.split('-').next()).collect();
        assert!(
            if denies_removal {
                runs.len() == 16
            } else {
                runs.len() <= 5
            },
            "{runs:?}"
        );
        Store::of(0..48)
            .assert_is_in(&rig.archive, last.unwrap())
            .await;
        assert!(rig.verify().await.is_intact());
    }
}

#[tokio::test]
async fn a_gap_is_reported_until_a_later_backup_fills_it() {
    let (rig, mut store) = (Rig::new().await, Store::of(0..20));
    store.unreadable = store.chunks.keys().copied().take(2).collect();
    assert_eq!(store.back_up(&rig.archive).await.unwrap().counts.gaps, 2);
    let backup = rig.archive.backup(None).await.unwrap();
    assert_eq!(store.losses(&backup).await, [Loss::Gap, Loss::Gap]);
    let verified = rig.verify().await;
    assert_eq!(
        (verified.gaps, verified.lost_chunks, verified.is_intact()),
        (2, 0, false)
    );
    store.unreadable.clear();
    assert_eq!(
        store
            .back_up(&rig.archive)
            .await
            .unwrap()
            .counts
            .sent_chunks,
        2
    );
    assert_eq!(store.losses(&backup).await, []);
}

#[tokio::test]
async fn no_manifest_follows_a_mistake_of_the_caller() {
    let (rig, store) = (Rig::new().await, Store::of(1..4));
    let (rows, invalid) = (store.all_rows(), Some(ErrorKind::Invalid));
    let mut writer = rig.archive.begin(PLAN).await.unwrap();
    writer.push_rows(&rows).await.unwrap();
    assert_eq!(kind(writer.push_rows(&rows).await), invalid);
    assert_eq!(kind(writer.end_rows().await), invalid);
    for puts_a_short_chunk in [false, true] {
        let mut writer = rig.archive.begin(PLAN).await.unwrap();
        writer.push_rows(&rows).await.unwrap();
        writer.end_rows().await.unwrap();
        let chunk = writer.next_batch().await.unwrap().unwrap()[0].chunk;
        if puts_a_short_chunk {
            let mut stored = store.chunks[&chunk].clone();
            stored.bytes.truncate(1);
            assert_eq!(kind(writer.put_chunk(chunk, stored).await), invalid);
        }
        assert_eq!(kind(writer.finish().await), invalid);
    }
    assert!(rig.names("backups/").is_empty());
}

#[tokio::test]
async fn a_target_belongs_to_one_store_and_one_key() {
    let (mut rig, store) = (Rig::new().await, Store::of(0..3));
    store.back_up(&rig.archive).await.unwrap();
    let history = History {
        generation: 4,
        ..HISTORY
    };
    let restored = store
        .send(&rig.archive, BackupPlan { history, ..PLAN })
        .await;
    let info = restored.unwrap().finish().await.unwrap();
    assert_eq!((info.history, info.counts.sent_chunks), (history, 0));
    let history = History {
        cluster: [0xee; 16],
        ..HISTORY
    };
    let refused = rig.archive.begin(BackupPlan { history, ..PLAN }).await;
    assert_eq!(kind(refused), Some(ErrorKind::OtherHistory));
    rig.connection.master_key = MasterKey::from_bytes(&[8; 32]).unwrap();
    assert_eq!(kind(rig.open().await), Some(ErrorKind::WrongKey));
    rig.delete("cairn-target");
    assert_eq!(kind(rig.open().await), Some(ErrorKind::WrongKey));
}

#[tokio::test]
async fn a_target_that_has_disappeared_is_not_begun_again() {
    let (rig, store) = (Rig::new().await, Store::of(0..3));
    let writer = store.send(&rig.archive, PLAN).await.unwrap();
    rig.delete("");
    assert_eq!(kind(writer.finish().await), Some(ErrorKind::Changed));
    assert_eq!(
        kind(rig.archive.begin(PLAN).await),
        Some(ErrorKind::Changed)
    );
    assert!(rig.names("backups/").is_empty() && rig.names("cairn-target").is_empty());
}

#[tokio::test]
async fn a_slow_backup_keeps_its_rate_and_its_progress() {
    let (clock, store) = (SimClock::new(), Store::of(0..30));
    let mut connection = connection(Target::Directory("/b".into()));
    connection.clock = Arc::new(clock.clone());
    let rig = Rig::on(Arc::default(), connection).await;
    let plan = BackupPlan {
        rate: Some(100),
        ..PLAN
    };
    let time = async {
        loop {
            tokio::task::yield_now().await;
            let next = clock.next_deadline().unwrap_or_default();
            clock.advance(next.saturating_sub(clock.monotonic()));
        }
    };
    let writer = tokio::select! {
        writer = store.send(&rig.archive, plan) => writer.unwrap(),
        () = time => unreachable!(),
    };
    assert!(clock.monotonic() >= Duration::from_millis(writer.counts().sent_bytes * 9));
    drop(writer);
    assert!(
        store
            .back_up(&rig.archive)
            .await
            .unwrap()
            .counts
            .sent_chunks
            < 10
    );
}

#[tokio::test]
async fn a_stream_skips_nothing_after_an_outage() {
    let (rig, store) = (Rig::new().await, Store::of(0..30));
    store.back_up(&rig.archive).await.unwrap();
    let backup = rig.archive.backup(None).await.unwrap();
    let (mut rows, mut chunks) = (backup.rows(), backup.chunks().await.unwrap());
    for is_offline in [true, false] {
        rig.memory.state().is_offline = is_offline;
        assert_eq!(kind(rows.next().await), Some(ErrorKind::Unavailable));
        assert_eq!(kind(chunks.next().await), Some(ErrorKind::Unavailable));
    }
}

#[tokio::test]
async fn the_files_reveal_neither_content_nor_hashes() {
    let (rig, store) = (Rig::new().await, Store::of(1..5));
    store.back_up(&rig.archive).await.unwrap();
    for (name, (file, _)) in &rig.memory.state().files {
        for (chunk, stored) in &store.chunks {
            assert!(!name.contains(&hex::encode(&chunk.sha256.0[..4])));
            let is_secret = |run: &[u8]| run == &chunk.sha256.0[..8] || run == &stored.bytes[..8];
            assert!(!file.windows(8).any(is_secret), "{name}");
        }
    }
}

/// The file has the name and the hexadecimal content of each file of a target. It must never change.
async fn target_of_version_1() -> Rig {
    let memory = Memory::default();
    for line in include_str!("version-1.tsv").lines() {
        let (name, content) = line.split_once('\t').unwrap();
        let file = (hex::decode(content).unwrap().into(), 0);
        memory.state().files.insert(name.to_owned(), file);
    }
    Rig::on(Arc::new(memory), connection(Target::Directory("/b".into()))).await
}

#[tokio::test]
async fn a_restored_store_sends_no_chunk_of_version_1_again() {
    let (rig, mut plan) = (target_of_version_1().await, PLAN);
    plan.history.generation += 1;
    let (backup, mut store) = (rig.archive.backup(None).await.unwrap(), Store::of(901..902));
    let mut chunks = backup.chunks().await.unwrap();
    while let Some(ReadChunk { chunk, row, stored }) = chunks.next().await.unwrap() {
        if let Ok(stored) = stored {
            let key = ChunkKey(chunk).encode().into();
            store.rows.insert(key, ChunkKey::encode_row(&row));
            store.chunks.insert(chunk, stored);
        }
    }
    let writer = store.send(&rig.archive, plan).await.unwrap();
    let info = writer.finish().await.unwrap();
    assert_eq!((info.counts.chunks, info.counts.sent_chunks), (3, 1));
    rig.prune(1).await.unwrap();
    store.assert_is_in(&rig.archive, info.id).await;
}

#[tokio::test]
async fn a_target_of_version_1_stays_readable() {
    let rig = target_of_version_1().await;
    let backup = rig.archive.backup(None).await.unwrap();
    assert_eq!(
        (backup.info().history, backup.info().time_ms),
        (HISTORY, 1_000)
    );
    for unindexed_chunks in [0, 2] {
        let expected = Verified {
            chunks: 2,
            bytes: 1_460,
            gaps: 1,
            unindexed_chunks,
            ..Verified::default()
        };
        assert_eq!(rig.verify().await, expected);
        rig.delete("index/");
    }
}
