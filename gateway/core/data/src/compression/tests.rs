use cairn_fakes::DiskFault;

use super::*;
use crate::rig::{Rig, Script};

const LENGTH: u64 = 1_300_000;

fn text(length: u64) -> Vec<u8> {
    let lines = (0..).flat_map(|number: u32| format!("line {number}\n").into_bytes());
    lines.take(length as usize).collect()
}

fn only_row(rig: &Rig) -> ChunkRow {
    let [row] = rig.metadata.chunks().try_into().unwrap();
    ChunkRow::read(&row).unwrap()
}

async fn with_object(bytes: Vec<u8>) -> Rig {
    let rig = Rig::new(4, 2, 6).await;
    rig.put("a", Script::new(bytes)).await.unwrap();
    rig
}

async fn try_row(rig: &Rig, row: &ChunkRow) -> Result<Option<u64>, RecodeError> {
    compress(&rig.path, &rig.sessions.enter().await.unwrap(), row, "").await
}

/// Compresses the only chunk, and deletes its plain shards.
async fn replace(rig: &Rig) {
    let old = rig.disks.sealed();
    assert!(try_row(rig, &only_row(rig)).await.unwrap().is_some());
    rig.disks
        .edit(|shards| shards.retain(|place, _| !old.contains_key(place)));
}

#[tokio::test]
async fn ranges_are_right_with_two_disks_down() {
    let plain = text(LENGTH);
    let rig = with_object(plain.clone()).await;
    replace(&rig).await;
    rig.disks.fault(0, DiskFault::Away);
    rig.disks.fault(3, DiskFault::Away);
    for range in [
        0..LENGTH,
        0..1,
        262_143..262_145,
        70_001..900_000,
        LENGTH - 1..LENGTH,
    ] {
        let (read, end) = rig.read("a", range.clone()).await;
        assert_eq!(end, Ok(()));
        assert!(
            read == plain[range.start as usize..range.end as usize],
            "{range:?}"
        );
    }
}

#[tokio::test]
async fn a_read_goes_on_when_its_chunk_is_compressed_in_the_middle() {
    let rig = with_object(text(LENGTH)).await;
    let mut reader = rig.reader("a", 0..LENGTH).await;
    reader.in_cells();
    let mut read = reader.next().await.unwrap().unwrap().concat();
    replace(&rig).await;
    while let Some(pieces) = reader.next().await.unwrap() {
        read.extend(pieces.concat());
    }
    assert!(read == text(LENGTH));
    assert!(!only_row(&rig).suspect);
}

#[tokio::test]
async fn the_stored_form_is_that_of_the_incarnation_that_exists() {
    let rig = with_object(text(LENGTH)).await;
    let (row, session) = (only_row(&rig), rig.sessions.enter().await.unwrap());
    let read = async || crate::stored_chunk::read(&rig.path, &session, row.clone()).await;
    let plain = read().await.unwrap();
    assert!(plain.bytes == text(LENGTH) && plain.frame_ends.is_empty());
    replace(&rig).await;
    rig.disks.fault(1, DiskFault::Away);
    let frames = read().await.unwrap();
    assert_eq!(frames.frame_ends, only_row(&rig).frame_ends);
    assert_eq!(
        frames.bytes.len() as u64,
        only_row(&rig).frames().stored_len()
    );
}

#[tokio::test]
async fn a_chunk_that_becomes_small_keeps_its_coding() {
    let rig = with_object(vec![0; 100_000]).await;
    replace(&rig).await;
    assert_eq!(only_row(&rig).coding.data(), 4);
    assert!(rig.read("a", 0..100_000).await.0 == [0; 100_000]);
}

#[tokio::test]
async fn an_upload_of_the_same_bytes_shares_the_compressed_chunk() {
    let rig = with_object(text(LENGTH)).await;
    replace(&rig).await;
    rig.put("b", Script::new(text(LENGTH))).await.unwrap();
    assert!(only_row(&rig).is_compressed());
    assert!(rig.read("b", 0..LENGTH).await.0 == text(LENGTH));
}

#[tokio::test]
async fn of_random_bytes_only_samples_are_read() {
    let hash = |number: u32| {
        let mut sum = cairn_digest::Sha256::new();
        sum.update(number.to_be_bytes());
        sum.finish()
    };
    let rig = with_object((0..32_768).flat_map(hash).collect()).await;
    assert_eq!(try_row(&rig, &only_row(&rig)).await.unwrap(), None);
    assert_eq!(
        (0..6).map(|disk| rig.disks.reads_of(disk)).sum::<usize>(),
        3
    );
}

#[tokio::test]
async fn a_whole_chunk_is_not_replaced_while_a_disk_is_down() {
    let rig = with_object(text(100_000)).await;
    let row = only_row(&rig);
    rig.disks.fault(5, DiskFault::Away);
    let refused = try_row(&rig, &row).await;
    assert!(
        matches!(
            refused,
            Err(RecodeError::Write(WriteError::NotEnoughDisks { .. }))
        ),
        "{refused:?}"
    );
    assert_eq!(only_row(&rig), row);
}

#[tokio::test]
async fn only_the_incarnation_that_was_read_is_replaced() {
    let rig = with_object(text(100_000)).await;
    let old = only_row(&rig);
    try_row(&rig, &old).await.unwrap();
    let first = only_row(&rig);
    assert!(matches!(
        try_row(&rig, &old).await,
        Err(RecodeError::Changed)
    ));
    assert_eq!(only_row(&rig), first);
}

#[tokio::test]
async fn frames_with_other_bytes_are_not_verified() {
    let rig = with_object(text(100_000)).await;
    let chunk = PlainChunk {
        path: &rig.path,
        session: &rig.sessions.enter().await.unwrap(),
        row: &only_row(&rig),
    };
    assert!(
        chunk
            .verify(&chunk.encode(0..100_000).await.unwrap())
            .await
            .is_ok()
    );
    assert!(
        chunk
            .verify(&chunk.encode(1..100_000).await.unwrap())
            .await
            .is_err()
    );
}
