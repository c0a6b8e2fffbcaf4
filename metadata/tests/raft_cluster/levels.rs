//! The feature level of a cluster whose members and gateways run two builds.

use super::cluster::{Cluster, member, pause, run};
use cairn_metadata::raft::{Applied, ApplyError, Committed, MembershipError, StateMachine};
use cairn_metadata::{Machine, Metadata, Planner, planner};
use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_FLOOR};
use cairn_model::{DiskId, NodeId};
use cairn_rpc::quic::OlderGateways;
use cairn_rpc::{DiskRoute, MetadataError, MetadataService};
use cairn_state_testing::{end, user};
use cairn_store::View;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    BeginSession, Coding, GetCluster, InitCluster, PutUser, Query, Refusal, Reply, StorageClass,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An older build, which knows one level less.
struct Older(Machine);

impl StateMachine for Older {
    fn apply(&mut self, view: &dyn View, entries: &[Committed]) -> Result<Applied, ApplyError> {
        self.0.apply(view, entries)
    }

    fn level(&self) -> u32 {
        FEATURE_LEVEL - 1
    }

    fn reset(&mut self, view: &dyn View) -> Result<(), ApplyError> {
        self.0.reset(view)
    }
}

fn init() -> Command {
    let class = StorageClass {
        name: "STANDARD".into(),
        coding: Some(Coding {
            data: 2,
            parity: 1,
            cell: 65_536,
            layout: 1,
        }),
        domain: "node".into(),
    };
    Command::InitCluster(InitCluster {
        cluster: vec![9; 16].into(),
        generation: 1,
        classes: vec![class],
        partition_bits: 2,
        ..InitCluster::default()
    })
}

/// Adds a user, so that gateways may be in service.
fn alice() -> Command {
    let user = Some(user("alice", "alice-key"));
    Command::PutUser(PutUser {
        user,
        ..Default::default()
    })
}

impl Cluster {
    async fn metadata(&self) -> Arc<Metadata> {
        let leader = self.led().await;
        let clock = Arc::new(self.clocks[&leader].clone());
        Arc::new(Metadata::new(self.hosts[&leader].clone(), clock))
    }

    /// Makes the leader raise the level as far as possible. Returns the new level.
    async fn raised(&self) -> u32 {
        pause(500).await;
        raise(&self.metadata().await).await
    }

    async fn restart(&mut self, id: u64, with: Box<dyn StateMachine>) {
        self.exchange.disconnect(id);
        let host = self.hosts.remove(&id).unwrap();
        host.shutdown().await.unwrap();
        self.start_with(id, with).await;
    }
}

async fn raise(metadata: &Arc<Metadata>) -> u32 {
    let disks = BTreeMap::<DiskId, DiskRoute>::new();
    let mut planner = Planner::new(Arc::clone(metadata), Arc::new(disks));
    planner.raise_level().await.unwrap();
    let query = Some(Asked::GetCluster(GetCluster {}));
    match metadata.query(Query { query }).await.unwrap().answer {
        Some(Kind::Cluster(cluster)) => cluster.feature_level,
        other => panic!("{other:?}"),
    }
}

/// Begins a session of a gateway that reports this level.
async fn begin(metadata: &Metadata, level: u32) -> Reply {
    let gateway = "g1".to_owned();
    let command = Command::BeginSession(BeginSession { gateway, level });
    metadata.propose(0, 0, command).await.unwrap()
}

#[test]
fn the_level_waits_for_the_gateways_of_all_open_sessions() {
    run(async {
        let mut cluster = Cluster::new(73);
        cluster.add_machine(1);
        cluster.start_with(1, Box::new(Machine)).await;
        cluster.initialize(1).await;
        let metadata = cluster.metadata().await;
        metadata.propose(0, 0, init()).await.unwrap();
        let old = begin(&metadata, 0).await.number;
        let new = begin(&metadata, FEATURE_LEVEL).await.number;
        let before = LEVEL_FLOOR;
        assert_eq!(
            raise(&metadata).await,
            before,
            "the old gateway has a session"
        );
        metadata.propose(0, 0, end(old)).await.unwrap();
        // Another leader knows nothing of the sessions until their gateways report again.
        let next = cluster.metadata().await;
        assert_eq!(raise(&next).await, before);
        next.keep_alive(&[new], FEATURE_LEVEL).await.unwrap();
        assert_eq!(raise(&next).await, FEATURE_LEVEL);
        let refused = begin(&next, 0).await;
        assert_eq!(refused.refusal(), Refusal::PreconditionFailed);
        assert_eq!(begin(&next, FEATURE_LEVEL).await.number, new + 1);
    });
}

#[test]
#[ignore = "full check: slow"]
fn the_level_waits_for_an_older_gateway_that_has_no_session() {
    run(async {
        let mut cluster = Cluster::new(74);
        for id in 1..=3 {
            cluster.add_machine(id);
            let machine = cluster.machines.get_mut(&id).unwrap();
            machine.settings.delays_level = true;
            cluster.start_with(id, Box::new(Machine)).await;
        }
        cluster.initialize(3).await;
        // This gateway cannot reach the leader, so it calls another member.
        let called = cluster.followers()[0];
        let clock = Arc::new(cluster.clocks[&called].clone());
        let replica = Metadata::new(cluster.hosts[&called].clone(), clock);
        let before = LEVEL_FLOOR;
        replica.note_gateway(NodeId(9), before);
        drop(replica);
        pause(500).await;
        let metadata = cluster.metadata().await;
        for command in [init(), alice()] {
            metadata.propose(0, 0, command).await.unwrap();
        }
        assert_eq!(raise(&metadata).await, before);
        metadata.check_gateway(before).await.unwrap();
        drop(metadata);
        // The member forgets the gateway, which may still be in service.
        cluster.restart(called, Box::new(Machine)).await;
        pause(10_000).await;
        assert_eq!(cluster.raised().await, before);
        pause(30_000).await;
        assert_eq!(cluster.raised().await, FEATURE_LEVEL);
        let metadata = cluster.metadata().await;
        metadata.check_gateway(FEATURE_LEVEL).await.unwrap();
        let refused = metadata.check_gateway(before).await;
        let refused = refused.unwrap_err().to_string();
        let levels = format!("feature level {FEATURE_LEVEL} and this gateway knows {before}");
        assert!(refused.contains(&levels), "{refused}");
    });
}

/// The former leader was the only one that an older gateway has called.
#[test]
fn a_new_leader_raises_the_level_only_after_all_gateways_can_have_called_it() {
    run(async {
        let mut cluster = Cluster::new(75);
        for id in 1..=3 {
            cluster.add_machine(id);
            let machine = cluster.machines.get_mut(&id).unwrap();
            machine.settings.delays_level = true;
            cluster.start_with(id, Box::new(Machine)).await;
        }
        cluster.initialize(3).await;
        let metadata = cluster.metadata().await;
        for command in [init(), alice()] {
            metadata.propose(0, 0, command).await.unwrap();
        }
        let before = LEVEL_FLOOR;
        metadata.note_gateway(NodeId(9), before);
        assert_eq!(raise(&metadata).await, before);
        drop(metadata);
        let gone = cluster.led().await;
        cluster.exchange.disconnect(gone);
        let host = cluster.hosts.remove(&gone).unwrap();
        host.shutdown().await.unwrap();
        drop(host);
        pause(5_000).await;
        let leader = cluster.hosts[&cluster.led().await].clone();
        leader.remove(gone).await.unwrap();
        assert_eq!(cluster.raised().await, before);
        pause(25_000).await;
        assert_eq!(cluster.raised().await, before);
        pause(10_000).await;
        assert_eq!(cluster.raised().await, FEATURE_LEVEL);
    });
}

/// After an upgrade with all processes stopped, the sessions of the old gateways are still open.
#[test]
fn an_older_cluster_rises_to_the_floor_at_once_and_without_a_dead_voter() {
    run(async {
        let mut cluster = Cluster::new(76);
        for id in 1..=3 {
            cluster.add_machine(id);
            let machine = cluster.machines.get_mut(&id).unwrap();
            machine.settings.delays_level = true;
            cluster.start_with(id, Box::new(Machine)).await;
        }
        cluster.initialize(3).await;
        let metadata = cluster.metadata().await;
        for command in [init(), alice()] {
            metadata.propose(0, 0, command).await.unwrap();
        }
        let abandoned = begin(&metadata, 0).await.number;
        cluster.exchange.disconnect(cluster.followers()[0]);
        pause(6_000).await;
        planner::reach_floor(&metadata).await.unwrap();
        metadata.propose(0, 0, end(abandoned)).await.unwrap();
        pause(60_000).await;
        assert_eq!(cluster.raised().await, LEVEL_FLOOR);
    });
}

#[test]
fn the_level_rises_once_the_last_member_knows_it() {
    run(async {
        let mut cluster = Cluster::new(71);
        for id in 1..=3 {
            cluster.add_machine(id);
            cluster.start_with(id, Box::new(Older(Machine))).await;
        }
        cluster.initialize(3).await;
        assert_eq!(cluster.raised().await, 0, "there is no cluster yet");
        let begun: Result<_, MetadataError> = cluster.metadata().await.propose(0, 0, init()).await;
        begun.unwrap();
        assert_eq!(cluster.raised().await, FEATURE_LEVEL - 1);
        for id in 1..=3 {
            assert_eq!(cluster.raised().await, FEATURE_LEVEL - 1, "before {id}");
            cluster.restart(id, Box::new(Machine)).await;
        }
        // A member that is away may come back with an older build.
        let away = cluster.followers()[0];
        cluster.exchange.disconnect(away);
        pause(6_000).await;
        assert_eq!(cluster.raised().await, FEATURE_LEVEL - 1);
        let back = cluster.hosts[&away].clone();
        cluster.exchange.connect(away, back);
        pause(3_000).await;
        assert_eq!(cluster.raised().await, FEATURE_LEVEL);
    });
}

/// As a voter a silent learner would delay commits, even if it had the whole log when it last
/// answered.
#[test]
fn a_silent_learner_is_not_promoted() {
    run(async {
        let mut cluster = Cluster::new(72);
        cluster.found(1).await;
        cluster.add_machine(2);
        cluster.start(2).await;
        let leader = cluster.hosts[&1].clone();
        leader.add_learner(member(2)).await.unwrap();
        cluster.propose_all(0..5).await;
        // The learner answers heartbeats, also while nothing is proposed.
        pause(20_000).await;
        cluster.exchange.disconnect(2);
        pause(6_000).await;
        let refused = leader.promote(2).await;
        assert!(
            matches!(refused, Err(MembershipError::Behind { id: 2, .. })),
            "{refused:?}"
        );
        let back = cluster.hosts[&2].clone();
        cluster.exchange.connect(2, back);
        pause(3_000).await;
        leader.promote(2).await.unwrap();
    });
}
