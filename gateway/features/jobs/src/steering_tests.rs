//! A paused or cancelled job stops within a fraction of a second, in simulated time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_api::jobs::NewJob;
use cairn_boxed::boxed;
use cairn_data::window::{Load, Task};
use cairn_objects::S3Error;
use cairn_service::Service;
use cairn_service_testing::TestGateway;
use cairn_telemetry::Registry;
use tokio::time::sleep;

use crate::{Jobs, Kind, Prepared, Steer, Step, Submission, Tally, Work};

const ITEM_TIME: Duration = Duration::from_millis(10);

/// The ways in which the kinds of jobs spend the time of a step.
#[derive(Clone, Copy, Debug)]
enum Pacing {
    OneByOne,
    InWindow,
    RateLimited,
}

/// A job that never runs out of items.
#[derive(Debug)]
struct EndlessJob {
    pacing: Pacing,
    changed: Arc<AtomicU64>,
}

#[boxed]
impl Kind for EndlessJob {
    fn name(&self) -> &'static str {
        "endless"
    }

    async fn prepare(
        &self,
        _service: &Service,
        _submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        Prepared::of(Bytes::new(), &())
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let task = |_: &u8| {
            let changed = Arc::clone(&self.changed);
            Task::new(Load::of_stream(0), async move {
                sleep(ITEM_TIME).await;
                changed.fetch_add(1, Ordering::Relaxed);
            })
        };
        let items = match self.pacing {
            Pacing::InWindow => vec![0; 100_000],
            Pacing::OneByOne | Pacing::RateLimited => vec![0],
        };
        let mut tally = Tally::default();
        loop {
            let done = work.window.run(&items, work.admission(), task, |()| false);
            tally.objects += done.await.len() as u64;
            let goes_on = match self.pacing {
                Pacing::RateLimited => work.goes_on_after(Duration::from_secs(30)).await,
                Pacing::OneByOne | Pacing::InWindow => work.goes_on().await,
            };
            if !goes_on {
                return Step::onward(&0, tally);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_stops_at_once_and_its_count_is_final_or_says_that_it_is_not() {
    for pacing in [Pacing::OneByOne, Pacing::InWindow, Pacing::RateLimited] {
        for steer in [Steer::Pause, Steer::Cancel] {
            let gateway = TestGateway::new();
            let mut tasks = gateway.let_time_run();
            let changed = Arc::new(AtomicU64::new(0));
            let kind: Arc<dyn Kind> = Arc::new(EndlessJob {
                pacing,
                changed: Arc::clone(&changed),
            });
            let service = Arc::clone(&gateway.service);
            let jobs = Arc::new(Jobs::new(service, vec![kind], &Registry::default()));
            let runner = Arc::clone(&jobs);
            tasks.spawn(async move { runner.keep().await });
            let root = gateway.root().await;
            let job = NewJob {
                kind: "endless".to_owned(),
                ..NewJob::default()
            };
            let name = jobs.submit(&root, job).await.unwrap().name;
            sleep(Duration::from_millis(300)).await;

            let stopping = jobs.steer(&root, &name, steer).await.unwrap();
            assert_eq!(stopping.undercounted, steer == Steer::Cancel);
            sleep(Duration::from_millis(400)).await;
            let stopped = jobs.describe(&root, &name).await.unwrap();
            sleep(Duration::from_secs(5)).await;
            let changed = changed.load(Ordering::Relaxed);
            assert!(changed > 0);
            assert_eq!(
                (stopped.objects, stopped.undercounted, stopped.gateway),
                (changed, false, None),
                "{pacing:?} {steer:?}"
            );
        }
    }
}
