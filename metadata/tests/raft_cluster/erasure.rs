//! Deleted data leaves the files of every voter by its deadline, or after a request for a purge.

use super::cluster::{Cluster, pause, run};
use super::secrets::{SECRET, files_with_secret};
use cairn_metadata::{Machine, Metadata, Planner};
use cairn_model::DiskId;
use cairn_model::limits::PURGE_DOCUMENT;
use cairn_rpc::{DiskRoute, MetadataService};
use cairn_state_testing::{begin, create_bucket, delete, end, init, put_inline, user};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{PutReader, PutUser, Refusal, Reply};
use cairn_world::sim::{Fault, FaultOn};
use cairn_world::{FaultKind, HealthBoard, PurgeState, lock};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

struct Voter {
    metadata: Arc<Metadata>,
    health: Arc<HealthBoard>,
    running: watch::Sender<bool>,
}

struct Store {
    cluster: Cluster,
    voters: BTreeMap<u64, Voter>,
}

impl Store {
    /// A store with an inline object that contains the secret.
    async fn new(seed: u64, voters: u64) -> Self {
        let mut store = Self {
            cluster: Cluster::new(seed),
            voters: BTreeMap::new(),
        };
        for id in 1..=voters {
            store.cluster.add_machine(id);
            // Short files would be overwritten by the entries of an idle store.
            let journal = &mut store
                .cluster
                .machines
                .get_mut(&id)
                .unwrap()
                .settings
                .journal;
            (journal.segment_len, journal.first_segment_len) = (2 << 20, 2 << 20);
            store.start(id).await;
        }
        store.cluster.initialize(voters).await;
        let alice = PutUser {
            user: Some(user("alice", "alice-key")),
            ..PutUser::default()
        };
        store.propose(0, init()).await;
        store.propose(0, Command::PutUser(alice)).await;
        store.propose(0, create_bucket("bucket", "alice")).await;
        pause(2_000).await;
        store.write(put_inline("letter", SECRET.as_bytes())).await;
        assert_eq!(store.holders().len() as u64, voters);
        store
    }

    async fn start(&mut self, id: u64) {
        self.cluster.start_with(id, Box::new(Machine)).await;
        let clock = Arc::new(self.cluster.clocks[&id].clone());
        let health = Arc::<HealthBoard>::default();
        let metadata = Metadata::new(self.cluster.hosts[&id].clone(), clock);
        let metadata = Arc::new(metadata.with_health(Arc::clone(&health)));
        let disks = Arc::new(BTreeMap::<DiskId, DiskRoute>::new());
        let (running, stop) = watch::channel(false);
        tokio::spawn(Planner::new(Arc::clone(&metadata), disks).run(stop));
        let voter = Voter {
            metadata,
            health,
            running,
        };
        self.voters.insert(id, voter);
    }

    async fn crash(&mut self, id: u64) {
        self.voters.remove(&id).unwrap().running.send_replace(true);
        self.cluster.crash(id, id, 0).await;
    }

    async fn propose(&self, session: u64, command: Command) -> Reply {
        let leader = &self.voters[&self.cluster.led().await].metadata;
        let operation = u64::from(session != 0);
        let reply = leader.propose(session, operation, command).await.unwrap();
        assert_eq!(reply.refusal(), Refusal::None, "{}", reply.detail);
        reply
    }

    async fn write(&self, command: Command) {
        let session = self.propose(0, begin()).await.number;
        self.propose(session, command).await;
        self.propose(0, end(session)).await;
        pause(500).await;
    }

    async fn pass_days(&self, days: u64) {
        // A leader must watch the time pass. Otherwise it takes the first step for a jump of its clock.
        pause(4_000).await;
        for _ in 0..days * 4 {
            self.cluster.clock.advance(Duration::from_hours(6));
            pause(2_000).await;
        }
    }

    /// The voters with the secret in a file.
    fn holders(&self) -> Vec<u64> {
        let machines = self.cluster.machines.iter();
        let holders = machines.filter(|(_, one)| !files_with_secret(&one.disk).is_empty());
        holders.map(|(id, _)| *id).collect()
    }

    /// The voters that have begun an erasure since their start.
    fn erasers(&self) -> usize {
        use cairn_maintenance::replica::Replica as _;
        let tasks = self
            .voters
            .values()
            .flat_map(|one| one.metadata.tasks().list());
        tasks.filter(|(name, _)| name == "metadata-erasure").count()
    }

    fn is_purged(&self, id: u64) -> bool {
        let report = lock(&self.voters[&id].health.purge).clone();
        report.is_some_and(|report| report.state == PurgeState::Done && !report.has_set_aside)
    }
}

#[test]
fn a_restart_does_not_move_the_deadline() {
    run(async {
        let mut store = Store::new(91, 1).await;
        store.write(delete("letter")).await;
        store.pass_days(4).await;
        assert_eq!((store.erasers(), store.holders()), (0, vec![1]));
        store.crash(1).await;
        store.start(1).await;
        store.pass_days(2).await;
        assert_eq!((store.erasers(), store.holders()), (1, vec![]));
    });
}

#[test]
#[ignore = "full check: slow"]
fn only_a_deletion_and_the_expiry_of_its_change_cause_an_erasure() {
    run(async {
        let mut store = Store::new(97, 1).await;
        store.pass_days(14).await;
        assert_eq!(store.erasers(), 0, "nothing was deleted");
        store.write(delete("letter")).await;
        for (week, erasers) in [(1, 1), (2, 1), (3, 0)] {
            store.crash(1).await;
            store.start(1).await;
            store.pass_days(7).await;
            assert_eq!(store.erasers(), erasers, "in week {week}");
        }
    });
}

#[test]
#[ignore = "full check: slow"]
fn every_voter_erases_within_seven_days() {
    run(async {
        let store = Store::new(93, 3).await;
        store.write(put_inline("letter", b"harmless")).await;
        store.pass_days(6).await;
        assert_eq!((store.erasers(), store.holders()), (3, vec![]));
    });
}

#[test]
#[ignore = "full check: slow"]
fn a_follower_reports_a_failed_erasure_until_it_succeeds() {
    run(async {
        let store = Store::new(99, 3).await;
        let follower = store.cluster.followers()[0];
        store.write(delete("letter")).await;
        store.pass_days(4).await;
        let disk = &store.cluster.machines[&follower].disk;
        let faults = || store.voters[&follower].health.faults();
        disk.inject(Fault::new(FaultOn::Open).named("snapshot").lasting());
        store.pass_days(2).await;
        assert_eq!(store.holders(), [follower]);
        assert_eq!(faults()[0].kind, FaultKind::MetadataErasure);
        disk.clear_faults();
        store.pass_days(1).await;
        assert_eq!((faults(), store.holders()), (vec![], vec![]));
    });
}

#[test]
fn a_purge_reaches_a_voter_that_was_offline() {
    run(async {
        let mut store = Store::new(95, 3).await;
        let offline = store.cluster.followers()[0];
        store.crash(offline).await;
        store.write(delete("letter")).await;
        let request = PutReader {
            name: PURGE_DOCUMENT.to_owned(),
            document: "1".into(),
            ..PutReader::default()
        };
        store.write(Command::PutReader(request)).await;
        pause(10_000).await;
        assert_eq!(store.holders(), [offline]);
        assert!(store.voters.keys().all(|id| store.is_purged(*id)));

        store.start(offline).await;
        pause(15_000).await;
        assert!(store.is_purged(offline));
        assert_eq!(store.holders(), [0; 0]);
    });
}
