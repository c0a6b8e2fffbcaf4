//! Partial network failures, and leaders that are unreachable for a moment.

use super::cluster::{Cluster, pause, run};
use super::world::payload;
use cairn_metadata::raft::{ProposeError, RaftSettings};

/// ```text
///   old leader --- bridge --- two others       the fifth voter is alone
/// ```
/// Three voters reach each other. The bridge also gets the heartbeats of the old leader, and votes for no other one
/// while it does.
#[test]
fn a_leader_that_reaches_one_of_four_voters_is_replaced() {
    run(async {
        let mut cluster = Cluster::new(71);
        cluster.found(5).await;
        let mut acknowledged = cluster.propose_all(0..5).await;
        cluster.settle(&acknowledged, "before").await;
        let old = cluster.led().await;
        let followers = cluster.followers();
        let (bridge, alone, others) = (followers[0], followers[1], &followers[2..]);
        cluster
            .exchange
            .split(&[old], &[alone, others[0], others[1]]);
        cluster
            .exchange
            .split(&[alone], &[bridge, others[0], others[1]]);
        let mut next = old;
        for _ in 0..1_000 {
            pause(20).await;
            next = cluster.leader().unwrap_or(old);
            if next != old {
                break;
            }
        }
        assert_ne!(next, old, "three voters that reach each other elect nobody");
        let reply = cluster.hosts[&next].propose(payload(5)).await.unwrap();
        acknowledged.push((5, u64::from_be_bytes(reply.as_ref().try_into().unwrap())));
        cluster.exchange.mend();
        cluster.settle(&acknowledged, "mended").await;
    });
}

#[test]
fn with_the_default_timers_a_lost_leader_is_replaced_within_five_seconds() {
    for seed in 80..84 {
        run(async {
            let mut cluster = Cluster::new(seed);
            let defaults = RaftSettings::new([9; 16], 1);
            for id in 1..=3 {
                cluster.add_machine(id);
                let settings = &mut cluster.machines.get_mut(&id).unwrap().settings;
                settings.heartbeat = defaults.heartbeat;
                settings.election = defaults.election;
                settings.call_timeout = defaults.call_timeout;
                cluster.start(id).await;
            }
            cluster.initialize(3).await;
            let acknowledged = cluster.propose_all(0..3).await;
            cluster.settle(&acknowledged, "before").await;
            let old = cluster.led().await;
            cluster.exchange.split(&[old], &cluster.followers());
            pause(5_000).await;
            let next = cluster.leader().filter(|next| *next != old);
            let next = next.unwrap_or_else(|| panic!("seed {seed}: {:#?}", cluster.metrics()));
            cluster.hosts[&next].propose(payload(3)).await.unwrap();
        });
    }
}

#[test]
fn a_proposal_waits_while_the_leader_gets_no_answers_for_a_moment() {
    run(async {
        let mut cluster = Cluster::new(72);
        cluster.found(3).await;
        cluster.propose_all(0..3).await;
        let leader = cluster.led().await;
        // The followers get the heartbeats and begin no election. Their answers are lost until the leader's lease has
        // expired.
        for follower in cluster.followers() {
            cluster.exchange.cut_way(follower, leader);
        }
        pause(250).await;
        let host = cluster.hosts[&leader].clone();
        let proposed = tokio::spawn(async move { host.propose(payload(3)).await });
        pause(20).await;
        assert!(!proposed.is_finished(), "{:?}", proposed.await);
        cluster.exchange.mend();
        match proposed.await.unwrap() {
            Ok(_) => {}
            Err(ProposeError::NotLeader { leader: Some(next) }) => assert_ne!(next.id, leader),
            Err(error) => panic!("{error}"),
        }
    });
}

/// A client must not take such a leader for a follower and look for another leader.
#[test]
fn a_leader_without_a_majority_reports_it() {
    run(async {
        let mut cluster = Cluster::new(73);
        cluster.found(3).await;
        cluster.propose_all(0..3).await;
        let leader = cluster.led().await;
        cluster.exchange.split(&[leader], &cluster.followers());
        pause(250).await;
        let error = cluster.hosts[&leader].propose(payload(3)).await;
        let error = error.unwrap_err().to_string();
        assert_eq!(error, "no majority of voters answers");
    });
}
