mod load;
mod patience;
mod slow;

use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_fakes::DiskFault;
use cairn_wire::metadata::entry::Command;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use crc_fast::checksum;
use tokio::sync::Semaphore;

use super::*;
use crate::nodes::Nodes;
use crate::rig::{Ending, Rig, Script, pattern};
use crate::stored_form::tests::{Inverting, stored};

const MIB: usize = 1 << 20;

fn chunks(written: &Written) -> &[wire::ExtentWrite] {
    match &written.stored {
        Stored::Chunks(extents) => extents,
        other => panic!("{other:?}"),
    }
}

fn published(rig: &Rig) -> bool {
    rig.metadata.log().iter().any(|command| {
        matches!(
            command,
            Command::PutObject(_) | Command::StagePage(_) | Command::PutPart(_)
        )
    })
}

#[tokio::test]
async fn small_bodies_lie_inline_and_touch_no_disk() {
    let rig = Rig::new(2, 1, 3).await;
    for length in [0, 1, 4096] {
        let written = rig.write(Script::new(pattern(length))).await.unwrap();
        assert_eq!(written.stored, Stored::Inline(pattern(length).into()));
        assert_eq!(written.crc64nvme, checksum(Crc64Nvme, &pattern(length)));
    }
    assert_eq!(rig.disks.uploads(), (0, 0));
}

#[tokio::test]
async fn the_digest_of_a_small_body_is_its_sha256_whoever_computes_it() {
    let rig = Rig::new(2, 1, 3).await;
    for (length, makes_sha256) in [(0, false), (100, false), (4096, false), (4096, true)] {
        let body = Script {
            makes_sha256,
            ..Script::new(pattern(length))
        };
        let digest = rig.write(body).await.unwrap().digest;
        assert_eq!(digest[..32], cairn_digest::Sha256::of(pattern(length))[..]);
    }
}

#[tokio::test]
async fn short_chunks_are_copies_and_longer_ones_are_coded() {
    let rig = Rig::new(2, 1, 3).await;
    let copies = rig.write(Script::new(pattern(4097))).await.unwrap();
    let coding = chunks(&copies)[0].coding.unwrap();
    assert_eq!((coding.data, coding.parity), (1, 1));
    let coded = rig.write(Script::new(pattern(64 << 10))).await.unwrap();
    let coding = chunks(&coded)[0].coding.unwrap();
    assert_eq!((coding.data, coding.parity), (2, 1));
    assert_eq!(rig.disks.sealed().len(), 2 + 3);
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn a_long_body_is_cut_and_its_digests_are_those_of_its_bytes() {
    let rig = Rig::new(2, 1, 3).await;
    let body = pattern(33 * MIB + 5);
    for makes_sha256 in [false, true] {
        let script = Script {
            makes_sha256,
            ..Script::new(body.clone())
        };
        let written = rig.write(script).await.unwrap();
        assert_eq!(written.length, body.len() as u64);
        assert_eq!(written.crc64nvme, checksum(Crc64Nvme, &body));
        let extents = chunks(&written);
        let lengths: Vec<u32> = extents.iter().map(|extent| extent.length).collect();
        assert_eq!(lengths, [16 << 20, 16 << 20, (1 << 20) + 5]);
        for (extent, bytes) in extents.iter().zip(body.chunks(16 * MIB)) {
            let sha256: [u8; 32] =
                sha2::Digest::finalize(<sha2::Sha256 as sha2::Digest>::new_with_prefix(bytes))
                    .into();
            assert_eq!(extent.sha256, sha256.as_slice());
            assert_eq!(extent.crc64nvme, checksum(Crc64Nvme, bytes));
            assert!(extent.missing.is_empty());
        }
    }
}

#[tokio::test]
async fn the_rest_of_an_open_ended_body_is_a_chunk_of_its_own() {
    let rig = Rig::new(2, 1, 3).await;
    for (length, rest, lengths) in [
        (50_000, 20_000, &[30_000, 20_000][..]),
        (MIB, 0, &[1 << 20]),
        (16 * MIB + 7, 7, &[16 << 20, 7]),
        (17 * MIB, 5, &[16 << 20, (1 << 20) - 5, 5]),
    ] {
        let body = pattern(length);
        let script = Script {
            rest: Some(rest),
            ..Script::new(body.clone())
        };
        let written = rig.write(script).await.unwrap();
        assert_eq!(written.length, length as u64);
        assert_eq!(written.crc64nvme, checksum(Crc64Nvme, &body));
        let extents = chunks(&written).iter();
        assert_eq!(
            extents.map(|extent| extent.length).collect::<Vec<_>>(),
            lengths
        );
    }
}

/// The chunks of an encrypted body are named and checked by their stored bytes, its CRC is that of the body.
#[tokio::test]
#[ignore = "full check: slow"]
async fn an_encrypted_body_is_stored_in_segments() {
    let rig = Rig::new(2, 1, 3).await;
    let form = StoredForm::Encrypted(Arc::new(Inverting));
    for (length, rest) in [
        (0, None),
        (4_080, None),
        (4_081, None),
        (100_000, None),
        (50_000, Some(20_000)),
        (100_000, Some(20_000)),
        (85_521, Some(20_001)),
        (MIB, Some(0)),
        (33 * MIB + 5, None),
        (33 * MIB + 5, Some(3)),
    ] {
        let body = pattern(length);
        let expected = stored(&form, &body);
        let script = Script {
            makes_sha256: true,
            rest,
            ..Script::new(body.clone())
        };
        let written = rig.write_as(form.clone(), script).await.unwrap();
        assert_eq!(written.length, length as u64);
        assert_eq!(written.crc64nvme, checksum(Crc64Nvme, &body));
        if length <= 4_080 {
            assert_eq!(written.stored, Stored::Inline(expected.into()));
            continue;
        }
        let mut left = &expected[..];
        for extent in chunks(&written) {
            let (chunk, later) = left.split_at(extent.length as usize);
            left = later;
            assert!(left.is_empty() || chunk.len().is_multiple_of(limits::CELL_LEN as usize));
            assert_eq!(extent.sha256, cairn_digest::Sha256::of(chunk).as_slice());
            assert_eq!(extent.crc64nvme, checksum(Crc64Nvme, chunk));
        }
        assert!(left.is_empty());
    }
}

#[tokio::test]
async fn one_chunk_takes_the_sha256_the_body_made() {
    let rig = Rig::new(1, 0, 1).await;
    for length in [5_000, 64 << 10, 3 * MIB] {
        let computed = rig.write(Script::new(pattern(length))).await.unwrap();
        let known = Script {
            makes_sha256: true,
            ..Script::new(pattern(length))
        };
        let known = rig.write(known).await.unwrap();
        assert_eq!(chunks(&computed)[0].sha256, chunks(&known)[0].sha256);
    }
}

#[tokio::test]
async fn a_body_that_is_wrong_or_short_commits_nothing_and_leaves_nothing() {
    for length in [100, 5_000, 300_000, 20 * MIB] {
        let rig = Rig::new(2, 1, 3).await;
        let short = Ending::ShortAt(length as u64 - 1);
        for ending in [Ending::BadDigest, short] {
            let script = Script {
                ending,
                ..Script::new(pattern(length))
            };
            let refused = rig.put("key", script).await.unwrap_err();
            assert!(matches!(refused, WriteError::Body(_)), "{refused}");
        }
        assert!(!published(&rig));
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        let (prepared, dropped) = rig.disks.uploads();
        let whole = if length > 16 * MIB { 2 * 3 } else { 0 };
        assert_eq!(prepared - dropped, whole, "only whole chunks were sealed");
    }
}

#[tokio::test]
async fn an_ack_needs_receipts_and_lists_the_missing_shards() {
    for (fault, at) in [
        (DiskFault::FailsWrite, 0),
        (DiskFault::FailsFinish, 1),
        (DiskFault::WrongReceipt, 2),
    ] {
        let rig = Rig::new(2, 2, 4).await;
        rig.disks.fault(at, fault);
        let written = rig.write(Script::new(pattern(MIB))).await.unwrap();
        let missing = &chunks(&written)[0].missing;
        assert_eq!(missing.len(), 1, "{fault:?}");
        assert_eq!(missing[0].disk, [at + 1; 16].as_slice());
        let other = (at + 1) % 4;
        rig.disks.fault(other, fault);
        let refused = rig
            .put("key", Script::new(pattern(MIB + 1)))
            .await
            .unwrap_err();
        assert!(
            matches!(refused, WriteError::NotEnoughDisks { .. }),
            "{fault:?} {refused}"
        );
        assert!(!published(&rig));
    }
}

#[tokio::test]
async fn nothing_is_acknowledged_before_enough_receipts_are_in() {
    let mut rig = Rig::new(2, 2, 4).await;
    rig.disks.seals = Arc::new(Semaphore::new(2));
    let rig = rebuilt(rig, 4);
    let writing = tokio::spawn({
        let rig = Arc::clone(&rig);
        async move { rig.put("key", Script::new(pattern(MIB))).await }
    });
    for _ in 0..500 {
        tokio::task::yield_now().await;
    }
    assert_eq!(rig.disks.sealed().len(), 2);
    assert!(
        !published(&rig) && !writing.is_finished(),
        "two of four shards are durable, and three are needed"
    );
    rig.disks.seals.add_permits(1);
    for _ in 0..500 {
        tokio::task::yield_now().await;
    }
    assert!(
        !writing.is_finished(),
        "the write waits a little for the last shard"
    );
    rig.clock.advance(tuning::SHARD_FINISH_GRACE);
    writing.await.unwrap().unwrap();
    assert_eq!(rig.metadata.chunks()[0].missing.len(), 1);
}

/// Rebuilds the data path, because its services still hold the semaphores from before the test replaced them.
fn rebuilt(rig: Rig, disks: u8) -> Arc<Rig> {
    let path = DataPath {
        nodes: Nodes::new(rig.disks.routes(disks), rig.clock.clone()),
        ..Arc::into_inner(rig.path).unwrap()
    };
    Arc::new(Rig {
        path: Arc::new(path),
        ..rig
    })
}

#[tokio::test]
async fn a_partition_that_is_fully_up_is_drawn_where_there_is_one() {
    let rig = Rig::new(2, 1, 6).await;
    rig.disks.fault(0, DiskFault::Full);
    for length in 0..20 {
        let written = rig
            .write(Script::new(pattern(70_000 + length)))
            .await
            .unwrap();
        assert!(
            chunks(&written)[0].missing.is_empty(),
            "no shard is missing while other disks are up"
        );
    }
}

#[tokio::test]
async fn a_write_finds_the_partitions_with_room_among_many_full_disks() {
    let rig = Rig::new(1, 0, 16).await;
    (1..16).for_each(|disk| rig.disks.fault(disk, DiskFault::Full));
    for length in 0..20 {
        let written = rig.write(Script::new(pattern(70_000 + length))).await;
        assert!(chunks(&written.unwrap())[0].missing.is_empty());
    }
}

#[tokio::test]
async fn full_disks_refuse_writes_and_take_them_again() {
    let rig = Rig::new(1, 0, 1).await;
    rig.disks.fault(0, DiskFault::Full);
    let refused = rig.write(Script::new(pattern(MIB))).await.unwrap_err();
    assert!(matches!(refused, WriteError::Full), "{refused}");
    rig.disks.heal();
    rig.write(Script::new(pattern(MIB))).await.unwrap();
}

#[tokio::test]
async fn a_hanging_disk_delays_one_write_and_misses_its_shards() {
    let rig = Rig::new(2, 2, 4).await;
    rig.disks.fault(3, DiskFault::Hangs);
    let passing = rig.let_time_pass();
    let written = rig.write(Script::new(pattern(MIB))).await.unwrap();
    assert_eq!(chunks(&written)[0].missing.len(), 1);
    let before = crate::rig::now(&rig);
    rig.write(Script::new(pattern(MIB))).await.unwrap();
    assert!(
        crate::rig::now(&rig) - before < Duration::from_secs(2),
        "the hanging disk is avoided"
    );
    passing.abort();
}

#[tokio::test]
async fn a_node_that_is_back_is_written_to_at_once_and_a_disk_that_failed_is_not() {
    for (fault, expected) in [
        (DiskFault::Away, 0),
        (DiskFault::FailsWrite, 1),
        (DiskFault::FailsFinish, 1),
    ] {
        let rig = Rig::new(2, 2, 4).await;
        rig.disks.fault(3, fault);
        let missing = async |length| {
            let written = rig.write(Script::new(pattern(length))).await.unwrap();
            chunks(&written)[0].missing.len()
        };
        assert_eq!(missing(MIB).await, 1, "{fault:?}");
        rig.disks.heal();
        assert_eq!(missing(MIB + 1).await, 1, "{fault:?} is remembered");
        rig.clock.advance(Duration::from_millis(10));
        rig.disks.came_back(3, crate::rig::now(&rig));
        assert_eq!(missing(MIB + 2).await, expected, "{fault:?}");
    }
}

#[tokio::test]
async fn a_stale_epoch_is_followed_by_a_new_view() {
    let rig = Rig::new(1, 0, 1).await;
    rig.path.views.get().await.unwrap();
    rig.disks.fault(0, DiskFault::Stale(1));
    let written = rig.write(Script::new(pattern(MIB))).await.unwrap();
    assert_eq!(chunks(&written)[0].epoch, 1);
    assert!(
        rig.disks
            .sealed()
            .values()
            .all(|shard| shard.header.epoch == 1)
    );
}

#[test]
fn the_steps_of_a_chunk_begin_short() {
    let kib = |stripe: u64, begun: u64| -> Vec<u64> {
        let lens = step_lens(stripe << 10, begun << 10);
        lens.map(|len| len >> 10).collect()
    };
    let best = [0, 256, 512, 1_024, 8_192].map(|begun| kib(64, begun)[0]);
    assert_eq!(best, [256, 256, 512, 1_024, 1_024]);
    assert_eq!(kib(64, 768), [768, 384, 256]);
    assert_eq!(kib(256, 0), [1_024, 512, 256]);
}

/// Starts an upload and returns it with the number of bytes that it has read when it has to wait.
async fn fill_up(rig: &Arc<Rig>, body: &Bytes) -> (JoinHandle<Result<Written, WriteError>>, u64) {
    let script = Script::new(body.clone());
    let position = Arc::clone(&script.position);
    let rig = Arc::clone(rig);
    let writing = tokio::spawn(async move { rig.write(script).await });
    for _ in 0..2_000 {
        tokio::task::yield_now().await;
    }
    (writing, position.load(Ordering::SeqCst))
}

#[tokio::test]
async fn steps_get_shorter_as_the_memory_fills_while_disks_are_behind() {
    let mut rig = Rig::new(4, 2, 6).await;
    rig.disks.writes = Arc::new(Semaphore::new(0));
    let rig = rebuilt(load::with_memory(rig, 64 << 20), 6);
    let body = Bytes::from(pattern(3 * MIB));
    let (mut all, mut stripes) = (Vec::new(), Vec::new());
    for _ in 0..6 {
        let (writing, held) = fill_up(&rig, &body).await;
        stripes.push(held / (4 * (64 << 10)));
        all.push(writing);
    }
    assert_eq!(stripes, [8, 6, 2, 1, 1, 1]);
    rig.disks.writes.add_permits(100_000);
    for writing in all {
        assert_eq!(writing.await.unwrap().unwrap().length, 3 << 20);
    }
}

#[tokio::test]
async fn long_manifests_are_staged_before_the_commit() {
    let rig = Rig::new(1, 0, 1).await;
    let extent = chunks(&rig.write(Script::new(pattern(5_000))).await.unwrap())[0].clone();
    let session = rig.sessions.enter().await.unwrap();
    let many = limits::PAGE_EXTENTS_MAX + 3;
    let written = Written {
        stored: Stored::Chunks(vec![extent.clone(); many]),
        length: 5_000 * many as u64,
        crc64nvme: 0,
        body: Bytes::new(),
        digest: Bytes::new(),
    };
    let stamp = session.stamp(1);
    let content = manifest::content(&session, stamp, rig.bucket.id, written)
        .await
        .unwrap();
    let Some(wire::content::Place::Pages(pages)) = content.place else {
        panic!("not paged");
    };
    assert_eq!((pages.pages, pages.length), (2, 5_000 * many as u64));
    let few = Written {
        stored: Stored::Chunks(vec![extent; 16]),
        length: 80_000,
        crc64nvme: 0,
        body: Bytes::new(),
        digest: Bytes::new(),
    };
    let content = manifest::content(&session, stamp, rig.bucket.id, few)
        .await
        .unwrap();
    assert!(matches!(
        content.place,
        Some(wire::content::Place::Extents(_))
    ));
}

#[tokio::test]
async fn a_refused_session_ends_the_upload_with_nothing_published() {
    let rig = Rig::new(1, 0, 1).await;
    rig.metadata
        .fault(cairn_fakes::Fault::Refuse(wire::Refusal::SessionEnded));
    let refused = rig
        .put("key", Script::new(pattern(5_000)))
        .await
        .unwrap_err();
    assert!(matches!(
        refused,
        WriteError::Commit(CommitError::RetryUpload)
    ));
    assert!(!published(&rig));
}
