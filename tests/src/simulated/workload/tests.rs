use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use cairn_boxed::boxed;
use cairn_compat_suite::Call;

use super::*;
use crate::simulated::transport::Received;

#[test]
fn the_seed_determines_the_workload() {
    let draw = |seed| {
        let mut rng = SeededRng::new(seed);
        Workload::draw(&mut rng, &Options::default()).to_string()
    };
    assert_eq!(draw(1), draw(1));
    let drawn: BTreeSet<String> = (0..20).map(draw).collect();
    assert_eq!(drawn.len(), 20);
}

#[test]
fn every_workload_has_clients_names_and_calls_within_its_options() {
    for seed in 0..200 {
        let mut rng = SeededRng::new(seed);
        let workload = Workload::draw(&mut rng, &Options::default());
        assert!((6..=12).contains(&workload.clients));
        assert!((2..=4).contains(&workload.names.len()));
        let names: BTreeSet<_> = workload.names.iter().collect();
        assert_eq!(names.len(), workload.names.len());
        assert!(workload.weights[&Kind::Put] > 0 && workload.weights[&Kind::Get] > 0);
        assert_eq!(workload.large, 0);
    }
}

/// A connection on which every request has the same result, or none.
struct Dead(Option<Received>);

#[boxed]
impl Transport for Dead {
    fn gateways(&self) -> usize {
        2
    }

    fn now_secs(&self) -> u64 {
        1_767_225_600
    }

    async fn send(&self, _: usize, _: Call) -> Received {
        match &self.0 {
            Some(received) => received.clone(),
            None => std::future::pending().await,
        }
    }

    async fn send_slowly(&self, gateway: usize, call: Call, _: usize, _: Duration) -> Received {
        self.send(gateway, call).await
    }
}

/// Runs this many steps of all clients. Each of their requests has the result `received`, or none.
async fn run_steps(received: Option<Received>, steps: u64, brisk: u64) -> Arc<History> {
    let mut rng = SeededRng::new(1);
    let options = Options {
        everything: true,
        brisk,
        ..Options::default()
    };
    let workload = Workload::draw(&mut rng, &options);
    let history = Arc::new(History::new());
    let run = Run::new(workload, Arc::new(Dead(received)), Arc::clone(&history));
    let asked = Arc::new(AtomicU64::new(0));
    let until = move || asked.fetch_add(1, Ordering::SeqCst) >= steps;
    run.clients(&mut rng, until).await;
    history
}

fn sums(history: &History) -> (u64, u64, u64) {
    let counts = history.counts().into_values();
    counts.fold((0, 0, 0), |sums, count| {
        let (acknowledged, refused) = (sums.0 + count.acknowledged, sums.1 + count.refused);
        (acknowledged, refused, sums.2 + count.unknown)
    })
}

#[tokio::test(start_paused = true)]
async fn requests_to_stopped_gateways_have_no_effect() {
    let history = run_steps(Some(Received::Refused), 400, 1_000).await;
    assert_eq!(history.registers(), []);
    assert_eq!(history.violations(), Vec::<String>::new());
    let (acknowledged, refused, unknown) = sums(&history);
    assert!(refused >= 300, "{refused}");
    assert_eq!((acknowledged, unknown), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn requests_without_a_response_may_have_had_an_effect() {
    for received in [Some(Received::Lost), None] {
        let history = run_steps(received, 400, 1_000).await;
        assert_eq!(history.violations(), Vec::<String>::new());
        assert!(!history.registers().is_empty());
        let (acknowledged, refused, unknown) = sums(&history);
        assert!(unknown >= 300, "{unknown}");
        assert_eq!((acknowledged, refused), (0, 0));
    }
}
