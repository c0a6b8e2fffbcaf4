//! No write gets a wrong date, whatever the clock shows at a start.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_compat_suite::call::Call;

use crate::clock::HandWall;
use crate::machine::{Machine, Node};
use crate::s3::{Answer, send, send_after};

const DAY_MS: u64 = 86_400_000;

struct Restarted {
    node: Node,
    clock: Arc<HandWall>,
}

impl Restarted {
    /// Creates a store on 1 January 2026, and starts it again with a later date.
    async fn after(days: u64) -> Self {
        let machine = Machine::new(1);
        let first = machine.start().await.unwrap();
        assert!(send(&first, Call::new("PUT", "/bucket")).await.is_success());
        let clock = HandWall::new(days * DAY_MS);
        let machine = machine.after_power_cut(2);
        let node = machine.start_at(clock.clone()).await.unwrap();
        Self { node, clock }
    }

    /// Lets the planner finish its work, and sends a request.
    async fn send(&self, method: &str, path: &str) -> Answer {
        let (_, mut planner) = self.node.planner();
        while planner.round().await.unwrap() {}
        let ahead_ms = self.clock.ahead_ms.load(Ordering::SeqCst);
        send_after(&self.node, Call::new(method, path), ahead_ms / 1_000).await
    }

    async fn must_show(&self, path: &str, expected: &str) {
        let text = self.send("GET", path).await.text();
        assert!(text.contains(expected), "{text}");
    }

    async fn must_date(&self, date: &str) {
        let put = self.send("PUT", "/bucket/key").await;
        assert!(put.is_success(), "{}", put.text());
        self.must_show("/bucket", &format!("<LastModified>{date}T"))
            .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_far_behind_the_clock_takes_writes_only_after_the_remedy() {
    let store = Restarted::after(730).await;
    for method in ["PUT", "DELETE"] {
        let refused = store.send(method, "/bucket/key").await;
        assert_eq!(refused.status, 503);
        assert!(refused.text().contains("cairn admin clock accept"));
    }
    store.must_show("/v1/cluster", "730 days ahead").await;
    assert!(store.send("POST", "/v1/clock/accept").await.is_success());
    store.must_date("2028-01-01").await;
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_was_ahead_dates_no_later_object() {
    let store = Restarted::after(200).await;
    assert_eq!(store.send("PUT", "/bucket/key").await.status, 503);
    store.clock.ahead_ms.store(0, Ordering::SeqCst);
    store.must_date("2026-01-01").await;
    store.must_show("/v1/clock", r#""suspended":false"#).await;
}

#[tokio::test(start_paused = true)]
async fn a_store_goes_on_after_a_night_when_its_clock_is_synchronised() {
    let store = Restarted::after(1).await;
    store.must_date("2026-01-02").await;
    store.must_show("/v1/cluster", "Lifecycle rules").await;
    store.clock.is_synchronised.store(true, Ordering::SeqCst);
    store.must_show("/v1/clock", r#""suspended":false"#).await;
}
