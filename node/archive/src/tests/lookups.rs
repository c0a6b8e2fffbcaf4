//! Single rows and chunks are read without the rest of their backup.

use std::ops::Bound;

use cairn_store::View as _;

use super::*;
use crate::{ChunkFinder, RowPieces, RowView};

async fn view(rig: &Rig) -> RowView {
    let backup = rig.archive.backup(None).await.unwrap();
    RowPieces::load(&backup).await.unwrap().view()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_view_has_the_rows_of_every_range() {
    let (rig, store) = (Rig::new().await, Store::of(0..80));
    store.back_up(&rig.archive).await.unwrap();
    let (view, rows) = (view(&rig).await, store.all_rows());
    for some in rows.windows(20) {
        let ((first, value), (last, _)) = (&some[0], &some[19]);
        assert_eq!(view.get(first).unwrap().as_ref(), Some(value));
        assert_eq!(view.get(&[first, &b"x"[..]].concat()).unwrap(), None);
        let forward = view.scan(Bound::Excluded(first), Bound::Included(last));
        assert!(forward.flatten().eq(some[1..].iter().cloned()));
        let backward = view.scan_back(Bound::Included(first), Bound::Excluded(last));
        assert!(backward.flatten().eq(some[..19].iter().rev().cloned()));
    }
    assert_eq!(view.errors(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_lost_piece_or_list_costs_only_its_rows_and_is_never_silent() {
    let (intact, store) = (Rig::new().await, Store::of(0..80));
    store.back_up(&intact.archive).await.unwrap();
    for stem in intact
        .names("rows/")
        .iter()
        .filter_map(|name| name.strip_suffix(".1"))
    {
        let rig = intact.copy().await;
        rig.delete(stem);
        let backup = rig.archive.backup(None).await.unwrap();
        let pieces = RowPieces::load(&backup).await.unwrap();
        let left: BTreeMap<_, _> = pieces
            .view()
            .scan(Bound::Unbounded, Bound::Unbounded)
            .flatten()
            .collect();
        assert!((1..store.rows.len()).contains(&left.len()));
        for key in store.rows.keys() {
            let view = pieces.view();
            assert_eq!(view.get(key).unwrap().as_ref(), left.get(key));
            assert_eq!(view.errors().is_empty(), left.contains_key(key));
        }
    }
}

#[tokio::test]
async fn a_wrong_length_never_returns_a_part_of_a_compressed_chunk() {
    let frame = cairn_model::limits::COMPRESSION_FRAME_LEN;
    let (rig, mut store) = (Rig::new().await, Store::default());
    store.add_compressed(&vec![7; 2 * frame as usize]);
    store.back_up(&rig.archive).await.unwrap();
    let (finder, chunk) = (rig.archive.finder(), *store.chunks.keys().next().unwrap());
    assert!(finder.read(chunk, 2 * frame).await.unwrap().is_ok());
    for length in [0, 1, frame, 3 * frame] {
        let read = finder.read(chunk, length).await.unwrap();
        assert!(matches!(read, Err(Loss::Damaged { .. })), "{length}");
    }
}

#[tokio::test]
async fn a_reader_follows_a_prune_or_says_that_its_backup_is_gone() {
    let (rig, old, new) = (Rig::new().await, Store::of(1..40), Store::of([1, 11, 21]));
    let mut finders = Vec::new();
    for store in [&old, &new] {
        store.back_up(&rig.archive).await.unwrap();
        let finder = ChunkFinder::of_backup(&rig.archive.backup(None).await.unwrap());
        read_all(&finder, &new).await.unwrap();
        finders.push(finder);
    }
    rig.prune(1).await.unwrap();
    let removed = read_all(&finders[0], &Store::of(2..5)).await;
    assert_eq!(kind(removed), Some(ErrorKind::Changed));
    read_all(&finders[1], &new).await.unwrap();
    rig.delete("index/");
    let without_index = ChunkFinder::of_backup(&rig.archive.backup(None).await.unwrap());
    read_all(&without_index, &new).await.unwrap();
}

async fn read_all(finder: &ChunkFinder, store: &Store) -> Result<(), ArchiveError> {
    for (chunk, stored) in &store.chunks {
        let read = finder.read(*chunk, stored.bytes.len() as u64).await?;
        assert_eq!(read.as_ref(), Ok(&stored.bytes));
    }
    Ok(())
}

#[tokio::test]
async fn a_time_selects_the_newest_backup_up_to_it() {
    let (rig, store) = (Rig::new().await, Store::of(0..2));
    for time_ms in [2_500, 5_000] {
        let writer = store
            .send(&rig.archive, BackupPlan { time_ms, ..PLAN })
            .await;
        writer.unwrap().finish().await.unwrap();
    }
    for (second, number) in [(1, None), (2, Some(1)), (4, Some(1)), (9, Some(2))] {
        let time = format!("1970-01-01T00:00:0{second}Z");
        let backup = rig.archive.backup(Some(&time)).await.ok();
        assert_eq!(backup.map(|one| one.info().id.number), number);
    }
}
