//! An idle store leaves its disk alone, and idle time does not count as a jump of the clock. No clock here is
//! synchronised, so nothing is accepted without an operator.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_compat_suite::call::Call;
use cairn_world::Clock as _;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::clock::{HandWall, START};
use crate::machine::{Machine, Node};
use crate::s3::{Answer, send_after};

const HOUR_MS: u64 = 3_600_000;
const HOUR: Duration = Duration::from_millis(HOUR_MS);
/// Time in which the last session ends and the store is synced.
const SETTLING: Duration = Duration::from_secs(300);

const RULES: &str = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>\
    <Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>";

struct Store {
    machine: Machine,
    node: Node,
    clock: Arc<HandWall>,
}

impl Store {
    async fn start(machine: Machine, ahead_ms: u64) -> Self {
        let clock = HandWall::new(ahead_ms);
        let node = machine.start_at(clock.clone()).await.unwrap();
        Self {
            machine,
            node,
            clock,
        }
    }

    async fn with_bucket() -> Self {
        let store = Self::start(Machine::new(1), 0).await;
        store.must(Call::new("PUT", "/bucket")).await;
        store
    }

    async fn must(&self, call: Call) -> Answer {
        let answer = send_after(&self.node, call, (self.clock.wall() - START) / 1_000).await;
        assert!(answer.is_success(), "{}", answer.text());
        answer
    }

    async fn put(&self) {
        self.must(Call::new("PUT", "/bucket/key").body(vec![7; 70_000]))
            .await;
    }

    async fn is_suspended(&self) -> bool {
        let shown = self.must(Call::new("GET", "/v1/clock")).await.text();
        !shown.contains(r#""suspended":false"#)
    }

    /// Moves the wall clock in steps that are no jumps, while only the planner runs. This is much cheaper than letting
    /// every timer fire.
    async fn idle_for(&self, hours: u64) {
        let (_, mut planner) = self.node.planner();
        for _ in 0..2 * hours {
            self.clock.ahead_ms.fetch_add(HOUR_MS / 2, Ordering::SeqCst);
            while planner.round().await.unwrap() {}
        }
    }

    /// Cuts the power, and starts the store again when the clock is `later_ms` further.
    async fn restarted(self, later_ms: u64) -> Self {
        let ahead_ms = self.clock.wall() - START + later_ms;
        Self::start(self.machine.after_power_cut(2), ahead_ms).await
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_store_writes_nothing_for_six_hours() {
    let store = Store::with_bucket().await;
    let Node {
        gateway,
        metadata,
        storage,
    } = &store.node;
    let (_stop, stopping) = watch::channel(false);
    let background = async {
        tokio::join!(
            store.node.planner().1.run(stopping),
            gateway.keep(),
            cairn_storage_node::upkeep::keep(storage, metadata.as_ref(), store.clock.as_ref()),
        )
    };
    let test = async {
        // Lifecycle rules and jobs need the feature level to rise first.
        sleep(SETTLING).await;
        let rules = Call::new("PUT", "/bucket").query("lifecycle", "");
        store.must(rules.body(RULES)).await;
        store.put().await;
        // The lifecycle job looks at new rules within an hour.
        sleep(HOUR + SETTLING).await;
        let jobs = store.must(Call::new("GET", "/v1/jobs")).await.text();
        assert!(jobs.contains("lifecycle"), "the jobs must run: {jobs}");
        sleep(SETTLING).await;

        let writes = || (store.machine.disk.operations(), store.machine.unpersisted());
        let before = writes();
        for hour in 1..=6 {
            sleep(HOUR).await;
            assert_eq!(writes(), before, "in hour {hour}");
        }

        store.put().await;
        assert_ne!(writes(), before);
        assert!(!store.is_suspended().await);
        let listed = store.must(Call::new("GET", "/bucket")).await.text();
        assert!(listed.contains("<LastModified>2026-01-01T07:1"), "{listed}");
    };
    tokio::select! {
        _ = background => panic!("the background work has ended"),
        () = test => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_at_any_point_of_an_idle_time_is_no_jump() {
    for hours in [2, 6, 7, 12, 50] {
        let store = Store::with_bucket().await;
        store.idle_for(hours).await;
        let store = store.restarted(HOUR_MS / 2).await;
        assert!(!store.is_suspended().await, "after {hours} hours");
        store.put().await;
        assert!(!store.is_suspended().await, "after {hours} hours");
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_later_than_any_idle_time_is_a_jump() {
    let store = Store::with_bucket().await.restarted(8 * HOUR_MS).await;
    store.put().await;
    assert!(store.is_suspended().await);
}

#[tokio::test(start_paused = true)]
async fn a_jump_of_two_hours_is_noticed_in_an_idle_time() {
    let store = Store::with_bucket().await;
    store.idle_for(3).await;
    store
        .clock
        .ahead_ms
        .fetch_add(2 * HOUR_MS, Ordering::SeqCst);
    store.put().await;
    assert!(store.is_suspended().await);
}
