use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_fakes::HandClock;
use cairn_model::limits::GIB;
use cairn_telemetry::RequestId;
use tokio::time::sleep;

use super::*;
use crate::origin::Cause;

const SECOND: Duration = Duration::from_secs(1);

fn window_of(workers: usize, memory: &JobMemory) -> Window {
    Window::sized(workers, memory.clone(), Arc::new(HandClock::new()))
}

fn ample() -> JobMemory {
    JobMemory::new(64 * GIB)
}

/// Counts the tasks that run at the same time.
#[derive(Default)]
struct Concurrency {
    now: AtomicUsize,
    most: AtomicUsize,
}

impl Concurrency {
    async fn work_for(self: Arc<Self>, time: Duration) {
        let now = self.now.fetch_add(1, Ordering::SeqCst) + 1;
        self.most.fetch_max(now, Ordering::SeqCst);
        sleep(time).await;
        self.now.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Runs 200 equal tasks in each window. Returns how many ran at the same time.
async fn most_at_once(windows: &[Window], load: Load) -> usize {
    let concurrency = Arc::new(Concurrency::default());
    let task = |_: &u8| Task::new(load, Arc::clone(&concurrency).work_for(SECOND));
    let runs = windows
        .iter()
        .map(|window| window.run(&[0; 200], Admission::All, task, |_| false));
    for results in futures_util::future::join_all(runs).await {
        assert_eq!(results.len(), 200);
    }
    concurrency.most.load(Ordering::SeqCst)
}

#[tokio::test(start_paused = true)]
async fn a_window_follows_the_cores_and_the_memory() {
    let (stream, chunk) = (Load::of_stream(GIB), Load::of_chunk(8 * MIB));
    assert_eq!(most_at_once(&[window_of(2, &ample())], stream).await, 17);
    assert_eq!(most_at_once(&[window_of(2, &ample())], chunk).await, 5);
    assert_eq!(most_at_once(&[window_of(16, &ample())], chunk).await, 33);
    // A quarter of this memory holds three streams, and each job runs one more.
    let small = JobMemory::new(60 * MIB);
    let jobs = [window_of(16, &small), window_of(16, &small)];
    assert_eq!(most_at_once(&jobs, stream).await, 5);
}

/// Runs items that take these numbers of seconds. Items of 3 seconds fail.
async fn finished(seconds: &[u32], admission: Admission) -> Vec<u32> {
    let task = |seconds: &u32| {
        let seconds = *seconds;
        Task::new(Load::of_chunk(8 * MIB), async move {
            sleep(SECOND * seconds).await;
            seconds
        })
    };
    let window = window_of(2, &ample());
    let results = window.run(seconds, admission, task, |result| *result == 3);
    let results = results.await;
    assert!(seconds.starts_with(&results), "{results:?}");
    results
}

#[tokio::test(start_paused = true)]
async fn the_results_are_those_of_the_leading_items() {
    let mut seconds = [2; 100];
    assert_eq!(finished(&seconds, Admission::All).await.len(), 100);
    assert_eq!(finished(&seconds, Admission::OneBatch).await.len(), 5);
    // The time is over, but the window keeps moving while the first item runs.
    seconds[0] = 9;
    let late = Admission::Until(Duration::ZERO);
    assert_eq!(finished(&seconds, late).await.len(), 1 + 5 * 4);
    seconds[0] = 3;
    assert_eq!(finished(&seconds, Admission::All).await.len(), 1 + 2 * 4);
}

#[tokio::test(start_paused = true)]
async fn a_closed_window_starts_no_late_items() {
    let window = window_of(2, &ample());
    window.close();
    let task = |_: &u8| Task::new(Load::of_stream(0), sleep(SECOND));
    let late = Admission::Until(Duration::ZERO);
    assert_eq!(window.run(&[0; 9], late, task, |_| false).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn nested_sets_finish_in_a_full_window() {
    let window = window_of(2, &JobMemory::new(MIB));
    let load = Load::of_stream(GIB);
    let outer = |_: &u8| {
        let window = window.clone();
        Task::new(load, async move {
            let inner = |_: &u8| Task::new(load, sleep(SECOND));
            let parts = window.run(&[0; 3], Admission::All, inner, |_| false);
            parts.await.len()
        })
    };
    let results = window.run(&[0; 4], Admission::All, outer, |_| false);
    assert_eq!(results.await, [3; 4]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_use_several_threads_and_keep_their_cause() {
    let both = Arc::new(Barrier::new(2));
    let task = |byte: &u8| {
        let (both, position) = (Arc::clone(&both), [*byte; 12]);
        Task::new(Load::of_chunk(8 * MIB), async move {
            both.wait();
            origin::note_position(&position);
        })
    };
    let window = window_of(2, &ample());
    let cause = Cause::new(RequestId::new([7; 16]));
    let run = window.run(&[1, 2], Admission::All, task, |_| false);
    origin::follow(&cause, run).await;
    assert_eq!(cause.position().unwrap().to_bytes(), [2; 12]);
}

#[tokio::test(start_paused = true)]
async fn tasks_keep_the_lease_which_settles_only_after_they_are_cancelled() {
    let rig = crate::rig::Rig::new(1, 0, 1).await;
    let lease = Lease::new(rig.sessions.enter().await.unwrap());
    let with_lease = Arc::new(AtomicUsize::new(0));
    let task = |_: &u8| {
        let with_lease = Arc::clone(&with_lease);
        Task::new(Load::of_stream(0), async move {
            with_lease.fetch_add(Lease::current().iter().count(), Ordering::SeqCst);
            sleep(60 * SECOND).await;
        })
    };
    let window = window_of(2, &ample());
    let step = lease.follow(window.run(&[0; 3], Admission::All, task, |_| false));
    assert!(tokio::time::timeout(SECOND, step).await.is_err());
    assert_eq!(with_lease.load(Ordering::SeqCst), 3);
    assert!(lease.settled().now_or_never().is_none());
    tokio::time::timeout(SECOND, lease.settled()).await.unwrap();
    assert_eq!(Arc::strong_count(&with_lease), 1);
}
