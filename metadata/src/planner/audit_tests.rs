//! The metadata audit of a cluster with one voter, on a clock that jumps to the next timer.

use std::future::Future;
use std::ops::Bound;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cairn_maintenance::leader_task::{LeaderTask, Runner};
use cairn_maintenance::metadata_audit::{EVERY, FIRST, MetadataAudit, PAUSE, STEP_ROWS};
use cairn_rpc::MetadataService as _;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::bucket::{BucketNameKey, BucketNameRow};
use cairn_state::keyspace::session::{SessionKey, SessionRow};
use cairn_state_testing::{begin, create_bucket, init, user};
use cairn_store::{Batch, MemoryStore, OrderedStore, StoreError};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetStatus, MarkStatus, PutUser, Query};
use cairn_world::Clock;
use cairn_world::sim::{SimDisk, SimEntropy};
use tokio::sync::watch;

use crate::raft::network::NoPeers;
use crate::raft::{Member, RaftHost, RaftSettings, StoreFactory};
use crate::{Machine, Metadata};

/// A clock that follows the paused clock of tokio.
#[derive(Debug)]
pub(crate) struct PausedClock(tokio::time::Instant);

impl Clock for PausedClock {
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall(&self) -> u64 {
        1_000_000 + u64::try_from(self.monotonic().as_millis()).unwrap()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// Opens the same store for every generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct OneStore(pub(crate) MemoryStore);

impl StoreFactory for OneStore {
    fn open(&self, _name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        Ok(Arc::new(self.0.clone()))
    }

    fn remove(&self, _name: &str) -> Result<(), StoreError> {
        Ok(())
    }
}

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// A cluster with one voter.
pub(crate) struct World {
    pub(crate) metadata: Arc<Metadata>,
    store: MemoryStore,
    pub(crate) clock: Arc<PausedClock>,
}

pub(crate) async fn world(inline: bool) -> World {
    let store = OneStore::default();
    world_on(inline, store.0.clone(), Arc::new(store)).await
}

/// A cluster whose voter reaches `store` through `stores`.
pub(crate) async fn world_on(
    inline: bool,
    store: MemoryStore,
    stores: Arc<dyn StoreFactory>,
) -> World {
    let now = tokio::time::sleep(Duration::ZERO).deadline();
    let clock = Arc::new(PausedClock(now));
    let mut settings = RaftSettings::new([9; 16], 1).inline();
    settings.journal.segment_len = 512 << 10;
    settings.inline = inline;
    let entropy = Arc::new(SimEntropy::new(7));
    let disk = Arc::new(SimDisk::new(7));
    let machine = Box::new(Machine);
    let host = RaftHost::open(
        settings,
        disk,
        clock.clone(),
        entropy,
        stores,
        machine,
        Arc::new(NoPeers),
    );
    let host = host.await.unwrap();
    let member = Member {
        id: 1,
        address: String::new(),
    };
    host.initialize(vec![member]).await.unwrap();
    assert!(host.wait_ready(MINUTE).await);
    let metadata = Arc::new(Metadata::new(host, clock.clone()));
    let user = PutUser {
        user: Some(user("alice", "alice-key")),
        ..Default::default()
    };
    let commands = [
        init(),
        Command::PutUser(user),
        create_bucket("photos", "alice"),
    ];
    for command in commands {
        metadata.propose(0, 0, command).await.unwrap();
    }
    World {
        metadata,
        store,
        clock,
    }
}

impl World {
    /// Adds the name of a bucket that does not exist, without a Raft entry.
    pub(crate) fn damage(&self) {
        let mut batch = Batch::default();
        let row = BucketNameKey::encode_row(&BucketNameRow { id: 77 });
        batch.put(BucketNameKey("nowhere".into()).encode(), row);
        self.store.commit(&batch).unwrap();
    }

    /// All rows but those of the Raft host.
    fn rows(&self) -> Vec<(bytes::Bytes, bytes::Bytes)> {
        let view = self.store.view();
        let rows = view.scan(Bound::Included(&[1]), Bound::Unbounded);
        rows.map(|row| row.unwrap()).collect()
    }

    fn audit(&self) -> Runner<MetadataAudit> {
        let audit = MetadataAudit::new(self.metadata.clone());
        Runner::new(self.metadata.clone(), audit)
    }

    /// Runs the loop for a while, then stops it. All but the last two minutes pass at once, because the
    /// timers of the Raft host would otherwise take most of a minute of processor time.
    async fn run(&self, time: Duration) {
        let (stop, stopping) = watch::channel(false);
        let running = tokio::spawn(self.audit().run(stopping));
        self.clock.sleep(SECOND).await;
        tokio::time::advance(time - 2 * MINUTE).await;
        self.clock.sleep(2 * MINUTE - SECOND).await;
        stop.send_replace(true);
        running.await.unwrap();
    }

    async fn reported(&self) -> Option<MarkStatus> {
        let asked = Some(Asked::GetStatus(GetStatus {}));
        let answer = self.metadata.query(Query { query: asked }).await.unwrap();
        match answer.answer {
            Some(Kind::Status(status)) => status.mark,
            other => panic!("{other:?}"),
        }
    }
}

/// Does the next step of a task if it is due. Returns whether another step should follow soon.
pub(super) async fn is_busy<T: LeaderTask>(runner: &mut Runner<T>) -> bool {
    runner.tick().await < T::POLL
}

#[tokio::test(start_paused = true)]
async fn a_voter_audits_an_hour_after_its_start_and_reports_it() {
    let world = world(true).await;
    world.run(FIRST - MINUTE).await;
    assert_eq!(world.reported().await, None, "not yet");
    let began = world.clock.wall();
    world.run(FIRST + MINUTE).await;
    let reported = world.reported().await.unwrap();
    assert_eq!(Some(reported), world.metadata.audit_status());
    assert_eq!(reported.discrepancies, 0);
    let report = cairn_state::audit::audit(world.store.view().as_ref()).unwrap();
    assert_eq!(reported.rows, report.rows_seen());
    assert!(reported.rows > 8, "{reported:?}");
    let hour = u64::try_from(FIRST.as_millis()).unwrap();
    assert!((began + hour..began + hour + 60_000).contains(&reported.finished_ms));
}

#[tokio::test(start_paused = true)]
async fn a_discrepancy_is_reported_and_nothing_is_changed() {
    let world = world(true).await;
    world.damage();
    let before = world.rows();
    let applied = world.metadata.host().metrics().applied;
    world.run(FIRST + MINUTE).await;
    let reported = world.reported().await.unwrap();
    assert_eq!(reported.discrepancies, 1);
    assert_eq!(world.rows(), before);
    assert_eq!(world.metadata.host().metrics().applied, applied);
}

#[tokio::test(start_paused = true)]
async fn the_next_audit_follows_a_day_later() {
    let world = world(true).await;
    let mut audit = world.audit();
    audit.tick().await;
    tokio::time::advance(FIRST).await;
    audit.tick().await;
    let first = world.metadata.audit_status().unwrap();
    assert_eq!(first.discrepancies, 0);
    world.damage();
    tokio::time::advance(EVERY - MINUTE).await;
    audit.tick().await;
    assert_eq!(world.metadata.audit_status(), Some(first), "not yet");
    tokio::time::advance(MINUTE).await;
    audit.tick().await;
    let second = world.metadata.audit_status().unwrap();
    assert_eq!((second.rows, second.discrepancies), (first.rows + 1, 1));
}

/// There are more rows than a step reads: sessions, with one row each.
#[tokio::test(start_paused = true)]
async fn a_long_audit_reads_one_point_in_time_step_by_step_across_elections() {
    let world = world(true).await;
    let mut batch = Batch::default();
    for session in 1_000..1_000 + 2 * STEP_ROWS as u64 {
        let key = SessionKey(session);
        let row = SessionRow::default();
        let row = SessionKey::encode_row(&row);
        batch.put(key.encode(), row);
    }
    world.store.commit(&batch).unwrap();
    let rows = cairn_state::audit::audit(world.store.view().as_ref()).unwrap();
    let mut audit = world.audit();
    assert!(!is_busy(&mut audit).await, "an hour first");
    tokio::time::advance(FIRST).await;
    let begun = world.clock.monotonic();
    assert!(is_busy(&mut audit).await, "begun");
    world.damage();
    world.metadata.propose(0, 0, begin()).await.unwrap();
    world.metadata.host().shutdown().await.unwrap();
    assert!(!world.metadata.host().is_leader());
    let mut steps = 1;
    loop {
        world.clock.sleep(PAUSE).await;
        assert_eq!(
            world.metadata.check_progress().await[0].done,
            steps * STEP_ROWS as u64
        );
        steps += 1;
        if !is_busy(&mut audit).await {
            break;
        }
    }
    assert_eq!(steps, 3);
    assert_eq!(world.metadata.check_progress().await, []);
    let reported = world.metadata.audit_status().unwrap();
    assert_eq!(
        (reported.rows, reported.discrepancies),
        (rows.rows_seen(), 0)
    );
    let took = world.clock.monotonic() - begun;
    assert_eq!(u128::from(reported.took_ms), took.as_millis());
    assert!(!is_busy(&mut audit).await, "done for a day");
}

/// With blocking threads the result is the same.
#[tokio::test(start_paused = true)]
async fn an_audit_can_run_on_blocking_threads() {
    let world = world(false).await;
    world.damage();
    let mut audit = world.audit();
    audit.tick().await;
    tokio::time::advance(FIRST).await;
    assert!(!is_busy(&mut audit).await, "one step is enough");
    assert_eq!(world.metadata.audit_status().unwrap().discrepancies, 1);
}

#[tokio::test(start_paused = true)]
async fn a_voter_that_does_not_lead_audits_too() {
    let world = world(true).await;
    let mut audit = world.audit();
    audit.tick().await;
    world.metadata.host().shutdown().await.unwrap();
    assert!(!world.metadata.host().is_leader());
    tokio::time::advance(FIRST).await;
    audit.tick().await;
    assert!(world.metadata.audit_status().is_some());
}
