//! An idle store leaves its disk alone, and idle time does not count as a jump of the clock. No clock here is
//! synchronised, so nothing is accepted without an operator.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_compat_suite::Signing;
use cairn_compat_suite::call::Call;
use cairn_gateway::NotificationTarget;
use cairn_storage_node::upkeep;
use cairn_tests::skip::long_run;
use cairn_world::{Clock as _, IdleClock};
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
const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const REPLICATION: &str = "<ReplicationConfiguration><Role></Role><Rule><Status>Enabled</Status><Prefix></Prefix>\
    <Destination><Bucket>arn:aws:s3:::replicas</Bucket></Destination></Rule></ReplicationConfiguration>";
const LOGGING: &str = "<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket>\
    <TargetPrefix>access/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>";
const LOG_POLICY: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:PutObject",
    "Principal":{"Service":"logging.s3.amazonaws.com"},"Resource":"arn:aws:s3:::logs/*"}}"#;

struct Store {
    machine: Machine,
    node: Node,
    clock: Arc<HandWall>,
    /// The clock of the process, which is based on `clock`.
    process_clock: IdleClock,
}

impl Store {
    async fn start(machine: Machine, ahead_ms: u64) -> Self {
        let clock = HandWall::new(ahead_ms);
        let process_clock = IdleClock::new(clock.clone());
        let node = machine.start_at(Arc::new(process_clock.clone())).await;
        Self {
            machine,
            node: node.unwrap(),
            process_clock,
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

    async fn get(&self, path: &str) -> String {
        self.must(Call::new("GET", path)).await.text()
    }

    /// Creates `bucket` with lifecycle rules, replication, receipts and daily snapshots.
    async fn enable_features(&self) {
        // These features need the feature level to rise first.
        sleep(SETTLING).await;
        for bucket in ["/bucket", "/replicas", "/logs"] {
            self.must(Call::new("PUT", bucket)).await;
            let versioning = Call::new("PUT", bucket).query("versioning", "");
            self.must(versioning.body(VERSIONING)).await;
        }
        for (setting, document) in [("lifecycle", RULES), ("replication", REPLICATION)] {
            let put = Call::new("PUT", "/bucket").query(setting, "");
            self.must(put.body(document)).await;
        }
        for (route, document) in [
            ("receipts", r#"{"to":"logs","keep_days":30}"#),
            ("snapshot-schedule", r#"{"every":"1d","keep":2}"#),
        ] {
            let put = Call::new("PUT", &format!("/v1/buckets/bucket/{route}"));
            self.must(put.body(document)).await;
        }
    }

    /// Runs a test beside all background work of the node.
    async fn with_background(&self, test: impl Future<Output = ()>) {
        let Node {
            gateway,
            metadata,
            storage,
        } = &self.node;
        let (_stop, stopping) = watch::channel(false);
        let report = async {
            loop {
                metadata.note_status(storage.id(), upkeep::status(storage));
                storage.until_report_is_due(&self.process_clock).await;
            }
        };
        let background = async {
            tokio::join!(
                self.node.planner().1.run(stopping),
                gateway.keep(),
                upkeep::keep(storage, metadata.as_ref(), &self.process_clock),
                report,
            )
        };
        tokio::select! {
            _ = Box::pin(background) => panic!("the background work has ended"),
            () = Box::pin(test) => {}
        }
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

/// About 40 loops have one round each, six loops that watch for faults tick together, and routine maintenance wakes all
/// loops every six minutes. One loop that polls every second would exceed the limit.
#[tokio::test(start_paused = true)]
async fn an_idle_minute_has_few_timers_although_monitors_ask() {
    const TIMERS_MAX: u64 = 200;
    const MINUTES: u64 = 12;
    let store = Store::start(Machine::new(1), 0).await;
    let test = async {
        store.must(Call::new("PUT", "/bucket")).await;
        for _ in 0..2 {
            store.put().await;
            store.must(Call::new("DELETE", "/bucket/key")).await;
            sleep(SETTLING).await;
            let before = store.clock.timers.load(Ordering::SeqCst);
            for _ in 0..12 * MINUTES {
                let check = Call::new("GET", "/health/ready").signing(Signing::None);
                store.must(check).await;
                sleep(Duration::from_secs(5)).await;
            }
            let timers = (store.clock.timers.load(Ordering::SeqCst) - before) / MINUTES;
            assert!(timers <= TIMERS_MAX, "{timers} timers in a minute");
        }
    };
    store.with_background(test).await;
}

/// The long run waits for all six hours after which the leader writes the time.
#[tokio::test(start_paused = true)]
async fn an_idle_store_writes_nothing() {
    let hours = if long_run() { 6 } else { 1 };
    let written_at = format!("<LastModified>2026-01-01T0{}:1", 1 + hours);
    // No bucket sends events to the target, so nothing connects to it.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let target = format!("hook=http://{}", listener.local_addr().unwrap());
    let mut machine = Machine::new(1);
    machine.notification_targets = vec![NotificationTarget::parse(&target).unwrap()];
    let store = Store::start(machine, 0).await;
    let test = async {
        store.enable_features().await;
        store.put().await;
        // The lifecycle job looks at new rules within an hour.
        sleep(HOUR + SETTLING).await;
        let jobs = store.must(Call::new("GET", "/v1/jobs")).await.text();
        assert!(jobs.contains("lifecycle"), "the jobs must run: {jobs}");
        assert!(store.get("/replicas").await.contains("<Key>key</Key>"));
        assert!(store.get("/logs").await.contains("/checkpoint</Key>"));
        sleep(SETTLING).await;

        let writes = || (store.machine.disk.operations(), store.machine.unpersisted());
        let before = writes();
        for hour in 1..=hours {
            sleep(HOUR).await;
            assert_eq!(writes(), before, "in hour {hour}");
        }

        store.put().await;
        assert_ne!(writes(), before);
        assert!(!store.is_suspended().await);
        let listed = store.must(Call::new("GET", "/bucket")).await.text();
        assert!(listed.contains(&written_at), "{listed}");
        sleep(SETTLING).await;
        for bucket in ["/replicas", "/logs"] {
            let listed = store.get(bucket).await;
            assert!(listed.contains(&written_at), "{listed}");
        }
    };
    store.with_background(test).await;
}

#[tokio::test(start_paused = true)]
async fn objects_that_the_store_writes_leave_no_trace_of_a_wrong_clock() {
    let store = Store::start(Machine::new(1), 0).await;
    let test = async {
        store.enable_features().await;
        let policy = Call::new("PUT", "/logs").query("policy", "");
        store.must(policy.body(LOG_POLICY)).await;
        let logging = Call::new("PUT", "/bucket").query("logging", "");
        store.must(logging.body(LOGGING)).await;
        sleep(SETTLING).await;

        // The replica, the receipt and the access log of this object are still to be written.
        store.put().await;
        store
            .clock
            .ahead_ms
            .store(20 * 24 * HOUR_MS, Ordering::SeqCst);
        sleep(SETTLING).await;
        let jobs = store.get("/v1/jobs").await;
        assert!(jobs.contains("writes no objects now"), "{jobs}");
        store.clock.ahead_ms.store(0, Ordering::SeqCst);
        assert!(!store.is_suspended().await);

        sleep(SETTLING).await;
        let jobs = store.get("/v1/jobs").await;
        assert!(!jobs.contains("writes no objects now"), "{jobs}");
        assert!(store.get("/replicas").await.contains("<Key>key</Key>"));
        let logs = store.get("/logs").await;
        assert!(logs.contains("<Key>access/2026-01-01-00-1"), "{logs}");
        assert!(!logs.contains("2026-01-21"), "{logs}");
    };
    store.with_background(test).await;
}

#[tokio::test(start_paused = true)]
async fn a_rest_that_began_with_a_wrong_clock_ends() {
    let store = Store::start(Machine::new(1), 0).await;
    let test = async {
        sleep(SETTLING).await;
        store.must(Call::new("PUT", "/bucket")).await;
        let enable = Call::new("PUT", "/v1/buckets/bucket/compression");
        store.must(enable.body(r#"{"enabled":true}"#)).await;
        sleep(SETTLING).await;
        store.put().await;
        sleep(SETTLING).await;
        // The change looks old enough now, so the job works and then rests by the wrong clock.
        store
            .clock
            .ahead_ms
            .store(20 * 24 * HOUR_MS, Ordering::SeqCst);
        sleep(SETTLING).await;
        store.clock.ahead_ms.store(0, Ordering::SeqCst);
        let job = store.get("/v1/jobs/compression").await;
        assert!(job.contains(r#""rests_until":"2026-01-21"#), "{job}");

        store.put().await;
        sleep(HOUR + SETTLING).await;
        let job = store.get("/v1/jobs/compression").await;
        assert!(job.contains(r#""changed":"2026-01-01T01:2"#), "{job}");
        assert!(job.contains(r#""rests_until":null"#), "{job}");
    };
    store.with_background(test).await;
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
