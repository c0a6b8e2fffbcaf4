use std::task::Waker;
use std::time::Duration;

use cairn_digest::{Md5, Sha256};

use super::backlog::{
    AWAITED_NANOS_PER_BYTE, BEHIND, CpuUse, DigestBacklog, DigestId, FULL_BATCH, LOAD_INTERVAL,
    PATIENCE, SLICE,
};
use super::queue::{ALONE_AFTER, UploadOverlap};
use super::*;

const LONG: u64 = 1 << 20;
const NOW: Duration = Duration::from_secs(7);
const DUE: Option<Duration> = Some(Duration::ZERO);

fn hashing(threads: usize) -> Arc<Hashing> {
    Arc::new(Hashing::start(threads, &Registry::new()))
}

/// Hashes a body with signed ranges, whose pieces are stored with a few more bytes.
async fn hash(hashing: Arc<Hashing>, number: usize) {
    let wanted = Hashes {
        md5: Some(Md5::new()),
        sha256: (number % 2 == 1).then(Sha256::new),
    };
    let mut hashes = hashing.begin(LONG, &wanted);
    let mut chunk = hashing.digest(LONG);
    let body = Bytes::from(format!("the body {number}").repeat(30_000 + number * 777));
    let range_len = 9_000 + number % 4 * 70_001;
    for start in (0..body.len()).step_by(range_len) {
        hashes.add_range(start as u64..body.len().min(start + range_len) as u64);
    }
    let (mut chunk_bytes, mut ranges) = (Vec::new(), Vec::new());
    let urgency = [Urgency::Relaxed, Urgency::Awaited, Urgency::Immediate][number % 3];
    for piece in body.chunks(20_000 + number * 10_000) {
        let stored = Bytes::from([piece, b"a tag"].concat());
        chunk_bytes.extend_from_slice(&stored);
        let (piece, chunk) = (body.slice_ref(piece), Some((&mut chunk, &stored)));
        hashing
            .push_stored(Some(&mut hashes), None, &piece, chunk, urgency)
            .await;
        while hashes.is_range_ready() {
            ranges.extend(hashes.next_range().await);
        }
    }
    // Some uploads end early.
    if number % 5 == 4 {
        return;
    }
    while let Some(range) = hashes.next_range().await {
        ranges.push(range);
    }
    assert!(body.chunks(range_len).map(Sha256::of).eq(ranges));
    let Hashes { md5, sha256 } = hashes.finish().await;
    assert_eq!(md5.unwrap().finish(), Md5::of(&body));
    assert_eq!(
        sha256.map(Sha256::finish),
        wanted.sha256.map(|_| Sha256::of(&body))
    );
    assert_eq!(
        chunk.finish().await.unwrap().finish(),
        Sha256::of(&chunk_bytes)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "full check: slow"]
async fn each_body_chunk_and_range_gets_its_own_digest() {
    for threads in [0, 1, 2, 5] {
        let hashing = hashing(threads);
        let tasks: Vec<_> = (0..20)
            .map(|number| tokio::spawn(hash(Arc::clone(&hashing), number)))
            .collect();
        for task in tasks {
            task.await.unwrap();
        }
    }
}

#[tokio::test]
async fn threads_finish_the_open_digests_and_then_end() {
    let hashing = hashing(2);
    let queue = Arc::downgrade(hashing.queue.as_ref().unwrap());
    assert!(matches!(
        hashing.digest::<md5::Rounds>(SHORT),
        BodyDigest::Own(_)
    ));
    let mut digest = hashing.digest(LONG);
    hashing
        .push_stored(
            None,
            Some(&mut digest),
            &Bytes::from("late"),
            None,
            Urgency::Relaxed,
        )
        .await;
    drop(hashing);
    assert_eq!(digest.finish().await.unwrap().finish(), Sha256::of("late"));
    while queue.strong_count() > 0 {
        tokio::task::yield_now().await;
    }
}

type Md5Backlog = DigestBacklog<md5::Rounds>;

fn add(backlog: &mut Md5Backlog, len: usize, urgency: Urgency) -> DigestId {
    let id = backlog.open();
    backlog.push(id, Bytes::from(vec![7; len]), urgency, NOW);
    id
}

#[test]
fn pieces_wait_for_a_full_batch_or_their_deadline() {
    let mut backlog = Md5Backlog::new();
    assert_eq!(backlog.delay(NOW, CpuUse::Idle), None);
    for _ in 1..FULL_BATCH {
        add(&mut backlog, 1, Urgency::Relaxed);
        assert_eq!(backlog.delay(NOW, CpuUse::Idle), Some(PATIENCE));
        assert_eq!(backlog.delay(NOW + PATIENCE, CpuUse::Busy), DUE);
    }
    add(&mut backlog, 1, Urgency::Relaxed);
    assert_eq!(backlog.delay(NOW, CpuUse::Busy), DUE);
}

#[test]
fn an_upload_waits_only_briefly_and_while_the_cpus_are_busy() {
    let mut backlog = Md5Backlog::new();
    let id = add(&mut backlog, 1 << 20, Urgency::Relaxed);
    assert!(backlog.poll_pieces(id, 1, Waker::noop(), NOW).is_ready());
    assert!(backlog.poll_pieces(id, 0, Waker::noop(), NOW).is_pending());
    assert_eq!(backlog.delay(NOW, CpuUse::Idle), DUE);
    assert_eq!(backlog.delay(NOW, CpuUse::Busy), Some(LOAD_INTERVAL));
    assert_eq!(
        backlog.delay(
            NOW + Duration::from_nanos(AWAITED_NANOS_PER_BYTE << 20),
            CpuUse::Busy
        ),
        DUE
    );
    backlog.push(id, Bytes::from("needs its memory"), Urgency::Immediate, NOW);
    assert_eq!(backlog.delay(NOW, CpuUse::Busy), DUE);
}

#[test]
fn idle_cpus_keep_up_with_a_fast_upload() {
    let mut backlog = Md5Backlog::new();
    let id = backlog.open();
    for _ in 0..BEHIND {
        assert_ne!(backlog.delay(NOW, CpuUse::Idle), DUE);
        backlog.push(id, Bytes::from("piece"), Urgency::Relaxed, NOW);
    }
    assert_eq!(backlog.delay(NOW, CpuUse::Idle), DUE);
}

#[test]
fn idle_cpus_share_the_digests_and_busy_cpus_fill_the_lanes() {
    for (cpus, expected) in [(CpuUse::Idle, [5, 5, 5, 5]), (CpuUse::Busy, [16, 4, 0, 0])] {
        let mut backlog = Md5Backlog::new();
        for _ in 0..20 {
            add(&mut backlog, 1, Urgency::Awaited);
        }
        assert_eq!([(); 4].map(|()| backlog.take(4, cpus).len()), expected);
    }
}

#[test]
fn a_short_piece_ends_before_long_pieces_and_a_closed_digest_is_skipped() {
    let (mut backlog, mut woken) = (Md5Backlog::new(), Vec::new());
    let long = [(); TOGETHER].map(|()| add(&mut backlog, 3 * SLICE, Urgency::Relaxed));
    let short = add(&mut backlog, 1, Urgency::Relaxed);
    assert!(
        backlog
            .poll_pieces(short, 0, Waker::noop(), NOW)
            .is_pending()
    );
    for closed in &long[..2] {
        let batch = backlog.take(1, CpuUse::Busy);
        backlog.close(*closed);
        backlog.restore(&batch, &mut woken);
    }
    assert_eq!(woken.len(), 1);
    assert!(backlog.result(short).is_some() && backlog.result(long[2]).is_none());
    assert_eq!(backlog.take(1, CpuUse::Busy).len(), TOGETHER - 2);
}

#[test]
fn consecutive_uploads_and_pairs_are_alone() {
    let mut overlap = UploadOverlap::default();
    for (body, uploads) in [(0, 9), (0, 9), (1, 9), (2, 9), (1, 2), (2, 2)] {
        overlap.note(body, uploads, NOW);
        assert!(overlap.is_alone(NOW));
    }
    overlap.note(1, 3, NOW);
    assert!(!overlap.is_alone(NOW));
    overlap.note(1, 3, NOW + ALONE_AFTER);
    assert!(overlap.is_alone(NOW + ALONE_AFTER));
}
