//! Members that went back in time, or whose files are damaged, rebuild their metadata from the others.

use super::cluster::{Cluster, member, pause, run};
use super::network::Weather;
use super::world::{Counter, Machine, check, count, payload};
use bytes::Bytes;
use cairn_metadata::Metadata;
use cairn_metadata::raft::{OpenError, RaftHost, become_only_voter, look_at_all_logs, take_back};
use cairn_rpc::MetadataService as _;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetStatus, Query};
use cairn_world::Disk;
use cairn_world::sim::SimEntropy;
use std::sync::Arc;
use std::time::Duration;

const SEGMENT: &str = "journal/segment-000001";
/// The time in which every member has called every voter, and has stored its counter.
const EXCHANGE_MS: u64 = 2_500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CopyOf {
    Stopped,
    Running,
}

/// A cluster at the feature level of the counters, and what it has acknowledged.
struct Scene {
    cluster: Cluster,
    acknowledged: Vec<(u64, u64)>,
    proposed: u64,
}

impl Scene {
    async fn new(seed: u64, voters: u64) -> Self {
        let mut scene = Self {
            cluster: Cluster::new(seed),
            acknowledged: Vec::new(),
            proposed: 0,
        };
        for id in 1..=voters {
            scene.add(id).await;
        }
        scene.cluster.initialize(voters).await;
        scene.write().await;
        pause(EXCHANGE_MS).await;
        scene
    }

    async fn add(&mut self, id: u64) {
        self.cluster.add_machine(id);
        let machine = self.cluster.machines.get_mut(&id).unwrap();
        machine.settings.counts_runs = |_| true;
        self.cluster.start(id).await;
    }

    fn host(&self, id: u64) -> &RaftHost {
        self.cluster.hosts[&id].latest()
    }

    async fn wait(&mut self, millis: u64) {
        pause(millis).await;
        for host in self.cluster.hosts.values_mut() {
            *host = host.latest().clone();
        }
    }

    async fn write(&mut self) {
        let numbers = self.proposed..self.proposed + 5;
        self.proposed = numbers.end;
        let acknowledged = self.cluster.propose_all(numbers).await;
        self.acknowledged.extend(acknowledged);
    }

    async fn stop(&mut self, id: u64) {
        self.cluster.exchange.disconnect(id);
        let host = self.cluster.hosts.remove(&id).unwrap();
        host.shutdown().await.unwrap();
    }

    async fn copy(&mut self, id: u64, of: CopyOf) -> Machine {
        if of == CopyOf::Running {
            return self.cluster.machines[&id].crashed(id, 1);
        }
        self.stop(id).await;
        let copy = self.cluster.machines[&id].crashed(id, u64::MAX);
        self.cluster.start(id).await;
        copy
    }

    /// Switches a machine off, and gives it the files of a copy.
    async fn put_back(&mut self, id: u64, copy: &Machine) {
        self.cluster.crash(id, 1, 0).await;
        self.cluster.machines.insert(id, copy.crashed(1, u64::MAX));
    }

    fn isolate(&self, id: u64) {
        let others = self.cluster.machines.keys().filter(|other| **other != id);
        let others: Vec<u64> = others.copied().collect();
        self.cluster.exchange.split(&[id], &others);
    }

    fn has_set_aside(&self, id: u64) -> bool {
        let files = self.cluster.machines[&id].disk.list("set-aside/journal");
        files.is_ok_and(|files| !files.is_empty())
    }

    /// Does the planner's work until `id` has rejoined, and all members vote and have all acknowledged proposals.
    async fn until_rejoined(&mut self, id: u64, what: &str) {
        for _ in 0..400 {
            self.wait(50).await;
            let Some(leader) = self.cluster.leader() else {
                continue;
            };
            let leader = self.host(leader);
            let members = leader.members();
            if members.voters.contains(&member(id)) {
                let is_known = leader.rejoining_members().is_empty();
                if self.has_set_aside(id) && !self.host(id).is_rejoining() && is_known {
                    return self.cluster.settle(&self.acknowledged, what).await;
                }
            } else if !members.learners.contains(&member(id)) {
                let _ = leader.add_learner(member(id)).await;
            } else if leader.promote(id).await.is_ok() {
                assert!(!self.host(id).is_rejoining(), "{what}: promoted too early");
            }
        }
        panic!("{what}: no rejoin: {:#?}", self.cluster.metrics());
    }

    async fn nothing_is_acknowledged(&mut self, what: &str) {
        for _ in 0..8 {
            self.wait(400).await;
            for host in self.cluster.hosts.values() {
                assert!(host.read().await.is_err(), "{what}: a read");
                assert_eq!(host.metrics().failure, None, "{what}");
            }
        }
    }

    /// Checks that the vote of `id` counts.
    async fn survives_without_another(&mut self, id: u64, what: &str) {
        let other = id % 3 + 1;
        self.cluster.crash(other, 2, 0).await;
        let before = self.acknowledged.len();
        self.write().await;
        assert!(self.acknowledged.len() > before, "{what}");
        self.cluster.start(other).await;
        self.cluster.settle(&self.acknowledged, what).await;
    }
}

#[test]
#[ignore = "full check: slow"]
fn a_member_that_is_put_back_twice_votes_again_each_time() {
    for seed in 0..8 {
        run(async {
            let mut scene = Scene::new(seed, 3).await;
            let of = [CopyOf::Stopped, CopyOf::Running][seed as usize / 4];
            let id = match seed % 4 {
                0 | 1 => scene.cluster.led().await,
                _ => scene.cluster.followers()[0],
            };
            let copy = scene.copy(id, of).await;
            for round in 0..2 {
                let what = format!("seed {seed}, round {round}");
                scene.write().await;
                scene.cluster.settle(&scene.acknowledged, &what).await;
                scene.wait(400).await;
                scene.put_back(id, &copy).await;
                if (seed + round) % 2 == 1 {
                    // The leader changes, and the member needs a snapshot.
                    let leader = id % 3 + 1;
                    scene.write().await;
                    scene.stop(leader).await;
                    scene.cluster.start(leader).await;
                    scene.write().await;
                    scene.cluster.forget_the_past().await;
                }
                scene.cluster.start(id).await;
                scene.until_rejoined(id, &what).await;
                scene.survives_without_another(id, &what).await;
                let aside = (1..=3).filter(|id| scene.has_set_aside(*id));
                assert_eq!(aside.collect::<Vec<_>>(), [id], "{what}");
            }
        });
    }
}

#[test]
#[ignore = "full check: slow"]
fn a_stale_and_a_lagging_voter_lose_no_write() {
    for seed in 0..4 {
        run(async {
            let mut scene = Scene::new(10 + seed, 3).await;
            let of = [CopyOf::Stopped, CopyOf::Running][seed as usize / 2];
            let stale = match seed % 2 {
                0 => scene.cluster.led().await,
                _ => scene.cluster.followers()[0],
            };
            let (holder, lagging) = (stale % 3 + 1, (stale + 1) % 3 + 1);
            let copy = scene.copy(stale, of).await;
            if of == CopyOf::Running {
                scene.write().await;
            }
            // The lagging voter sees one start or write after the copy, and remembers it across a power failure.
            scene.wait(EXCHANGE_MS).await;
            scene.cluster.crash(lagging, seed, 0).await;
            scene.write().await;
            scene.cluster.crash(holder, seed, 0).await;
            scene.put_back(stale, &copy).await;
            for _ in 0..40 {
                scene.cluster.start(stale).await;
                scene.wait(70).await;
                scene.stop(stale).await;
            }
            let what = format!("seed {seed}");
            scene.cluster.start(stale).await;
            scene.cluster.start(lagging).await;
            scene.nothing_is_acknowledged(&what).await;
            let known = scene.host(lagging).rejoining_members();
            assert_eq!(Vec::from_iter(known), [stale], "{what}");
            scene.cluster.start(holder).await;
            scene.until_rejoined(stale, &what).await;
        });
    }
}

#[test]
fn no_status_counts_the_vote_of_a_member_that_waits_for_a_snapshot() {
    run(async {
        let mut scene = Scene::new(20, 3).await;
        for _ in 0..4 {
            scene.write().await;
        }
        scene.cluster.forget_the_past().await;
        scene.cluster.exchange.limit_pieces(0);
        let id = scene.cluster.followers()[0];
        let service = |(id, host): (&u64, &RaftHost)| {
            let clock = Arc::new(scene.cluster.clock.clone());
            (*id, Metadata::new(host.clone(), clock))
        };
        let services: Vec<_> = scene.cluster.hosts.iter().map(service).collect();
        scene.host(id).rejoin("a test".to_owned());
        let query = Query {
            query: Some(Asked::GetStatus(GetStatus::default())),
        };
        for _ in 0..7 {
            scene.wait(1_000).await;
            for (asked, service) in &services {
                let answer = service.query(query.clone()).await;
                let Ok(Some(Answer::Status(status))) = answer.map(|found| found.answer) else {
                    assert_eq!(*asked, id);
                    continue;
                };
                assert_ne!(*asked, id, "it has no rows to answer with");
                assert_eq!((status.rejoining, status.learners), (vec![id], vec![id]));
                assert_eq!(status.voters.len(), 2);
            }
        }
        scene.cluster.exchange.limit_pieces(u64::MAX);
        scene.until_rejoined(id, "with the snapshot").await;
        for (_, service) in &services {
            assert!(service.query(query.clone()).await.is_ok());
        }
    });
}

/// Puts a member back again and again, and cuts its power at every `step`th operation of the rejoin.
fn crash_during_rejoin(step: usize) {
    run(async {
        let mut scene = Scene::new(21, 3).await;
        let id = scene.cluster.followers()[0];
        let copy = scene.copy(id, CopyOf::Running).await;
        for operation in (1..).step_by(step) {
            let what = format!("operation {operation}");
            scene.write().await;
            scene.cluster.settle(&scene.acknowledged, &what).await;
            scene.wait(100).await;
            scene.put_back(id, &copy).await;
            scene.cluster.start(id).await;
            let disk = scene.cluster.machines[&id].disk.clone();
            disk.crash_at(disk.operations() + operation);
            let is_done = |scene: &Scene| scene.has_set_aside(id) && !scene.host(id).is_rejoining();
            while disk.list("").is_ok() && !is_done(&scene) {
                scene.wait(20).await;
            }
            if disk.list("").is_ok() {
                assert!(operation > 30, "{what}");
                return;
            }
            scene.cluster.crash(id, operation, 0).await;
            scene.cluster.start(id).await;
            scene.until_rejoined(id, &what).await;
        }
    });
}

#[test]
fn a_rejoin_continues_after_some_crashes() {
    crash_during_rejoin(7);
}

#[test]
#[ignore = "long: a_rejoin_continues_after_some_crashes has a sample"]
fn a_rejoin_continues_after_a_crash_at_each_step() {
    crash_during_rejoin(1);
}

#[test]
fn a_rejoin_continues_after_a_crash_of_the_leader() {
    run(async {
        let mut scene = Scene::new(22, 3).await;
        scene.cluster.exchange.weather(Weather {
            lost: 20,
            repeated: 200,
            delay: Duration::from_millis(20),
        });
        for round in 0..10 {
            scene.cluster.led().await;
            let id = scene.cluster.followers()[0];
            scene.host(id).rejoin("a test".to_owned());
            scene.wait(100 + 40 * round).await;
            let leader = scene.cluster.led().await;
            scene.cluster.crash(leader, round, 0).await;
            scene.cluster.start(leader).await;
            scene.write().await;
            scene.until_rejoined(id, &format!("round {round}")).await;
        }
    });
}

#[test]
fn without_a_majority_a_restore_continues_from_the_files_that_were_set_aside() {
    run(async {
        let mut scene = Scene::new(30, 3).await;
        let copies = [
            scene.copy(1, CopyOf::Running).await,
            scene.copy(2, CopyOf::Running).await,
        ];
        let before = scene.acknowledged.clone();
        scene.write().await;
        scene.wait(EXCHANGE_MS).await;
        for (id, copy) in (1..).zip(&copies) {
            scene.put_back(id, copy).await;
        }
        for id in [1, 2] {
            scene.cluster.start(id).await;
        }
        scene.nothing_is_acknowledged("two of three").await;
        assert!(scene.has_set_aside(1) && scene.has_set_aside(2));
        let kept = scene.host(3).stale_view();
        check(kept.as_ref(), &scene.acknowledged, "the third voter");

        // A further start must not displace the old files.
        scene.copy(1, CopyOf::Stopped).await;
        scene.stop(1).await;
        let machine = scene.cluster.machines[&1].clone();
        let (settings, entropy) = (&machine.settings, SimEntropy::new(1));
        let disk: Arc<dyn Disk> = Arc::new(machine.disk.clone());
        let end = look_at_all_logs(settings, disk.clone(), &entropy).unwrap();
        assert!(end.index > before.len() as u64);
        assert!(take_back(settings, &disk, &machine.stores).unwrap());
        become_only_voter(settings, disk, &entropy, &member(1), payload(999)).unwrap();
        scene.cluster.start(1).await;
        scene.wait(EXCHANGE_MS).await;
        let view = scene.host(1).read().await.unwrap();
        check(view.as_ref(), &before, "restored");
        assert_eq!(count(view.as_ref()), before.len() as u64 + 1);
    });
}

#[test]
fn of_two_voters_the_stale_one_never_helps_to_elect() {
    run(async {
        let mut scene = Scene::new(31, 2).await;
        let copy = scene.copy(1, CopyOf::Stopped).await;
        scene.write().await;
        scene.wait(400).await;
        scene.stop(2).await;
        scene.put_back(1, &copy).await;
        scene.cluster.start(1).await;
        scene.cluster.start(2).await;
        scene.nothing_is_acknowledged("one of two").await;
        assert!(scene.host(1).is_rejoining() && !scene.host(2).is_rejoining());
    });
}

#[test]
fn a_copy_from_when_a_removal_had_left_one_voter_rejoins() {
    run(async {
        let mut scene = Scene::new(33, 3).await;
        let left = scene.cluster.leader().unwrap();
        let removed: Vec<u64> = (1..=3).filter(|id| *id != left).collect();
        for id in &removed {
            scene.host(left).remove(*id).await.unwrap();
        }
        scene.copy(left, CopyOf::Stopped).await;
        scene.wait(EXCHANGE_MS).await;
        for id in removed {
            let counter = scene.host(id).counter_of(left).unwrap();
            assert!(!scene.host(left).is_outdated_by(id, &counter));
            scene.stop(id).await;
            scene.cluster.machines.remove(&id);
        }
        // This start begins a run that no member hears of before the copy.
        scene.copy(left, CopyOf::Stopped).await;
        scene.wait(EXCHANGE_MS).await;
        let copy = scene.copy(left, CopyOf::Running).await;
        assert!(!scene.host(left).is_rejoining());
        for id in [4, 5] {
            scene.add(id).await;
            scene.host(left).add_learner(member(id)).await.unwrap();
            scene.wait(500).await;
            scene.host(left).promote(id).await.unwrap();
        }
        scene.write().await;
        scene.wait(EXCHANGE_MS).await;
        scene.put_back(left, &copy).await;
        scene.isolate(left);
        scene.cluster.start(left).await;
        scene.wait(EXCHANGE_MS).await;
        assert!(scene.host(left).is_leader());
        scene.cluster.exchange.mend();
        scene.until_rejoined(left, "the only voter").await;
    });
}

#[test]
fn a_learner_and_a_founder_that_went_back_rejoin() {
    run(async {
        let mut scene = Scene::new(32, 1).await;
        for number in 0..100u8 {
            let long = Bytes::from(vec![number; 15_000]);
            scene.host(1).propose(long).await.unwrap();
        }
        assert!(
            !scene.cluster.machines[&1]
                .disk
                .list("")
                .unwrap()
                .contains(&"standing".to_owned())
        );
        for id in [2, 3] {
            scene.add(id).await;
            scene.host(1).add_learner(member(id)).await.unwrap();
        }
        scene.wait(500).await;
        scene.host(1).promote(2).await.unwrap();
        let copy = scene.copy(3, CopyOf::Running).await;
        scene.write().await;
        scene.wait(100).await;
        scene.put_back(3, &copy).await;
        scene.cluster.start(3).await;
        scene.until_rejoined(3, "a learner").await;

        // The founder is cut off when it has only the part of the log in which it votes alone.
        scene.cluster.exchange.weather(Weather {
            delay: Duration::from_millis(20),
            ..Weather::default()
        });
        scene.host(1).rejoin("a test".to_owned());
        while scene.host(1).members().voters != [member(1)] {
            scene.wait(1).await;
        }
        scene.isolate(1);
        for _ in 0..2 {
            scene.wait(1_000).await;
            assert_eq!(scene.host(1).members().voters, [member(1)]);
            assert!(!scene.host(1).is_leader());
            scene.copy(1, CopyOf::Stopped).await;
        }
        scene.cluster.exchange.mend();
        scene.until_rejoined(1, "the founder").await;
    });
}

#[test]
#[ignore = "full check: slow"]
fn crashes_partitions_and_a_copy_of_the_whole_cluster_raise_no_alarm() {
    for seed in 40..43 {
        run(async {
            let mut scene = Scene::new(seed, 3).await;
            let mut copies = Vec::new();
            for id in 1..=3 {
                scene.stop(id).await;
                copies.push((id, scene.cluster.machines[&id].crashed(id, u64::MAX)));
            }
            for id in 1..=3 {
                scene.cluster.start(id).await;
            }
            let before = scene.acknowledged.clone();
            let exchange = scene.cluster.exchange.clone();
            exchange.weather(Weather {
                lost: 50,
                repeated: 200,
                delay: Duration::from_millis(20),
            });
            for round in 0..20 {
                if exchange.below(2) == 0 {
                    scene.isolate(1 + exchange.below(3));
                }
                scene.write().await;
                scene.wait(exchange.below(300)).await;
                let id = 1 + exchange.below(3);
                scene.cluster.crash(id, round, round % 3).await;
                scene.cluster.start(id).await;
                exchange.mend();
            }
            exchange.weather(Weather::default());
            scene.cluster.settle(&scene.acknowledged, "faults").await;
            assert!(!(1..=3).any(|id| scene.has_set_aside(id)), "seed {seed}");

            for (id, copy) in &copies {
                scene.put_back(*id, copy).await;
            }
            for id in 1..=3 {
                scene.cluster.start(id).await;
            }
            scene.acknowledged = before;
            scene.write().await;
            scene.wait(2 * EXCHANGE_MS).await;
            for id in 1..=3 {
                assert!(!scene.has_set_aside(id), "seed {seed}");
                scene.host(id).sync().await.unwrap();
            }
            let disks = scene.cluster.machines.values();
            let writes = || disks.clone().map(|one| one.disk.operations()).sum::<u64>();
            let idle = writes();
            pause(EXCHANGE_MS).await;
            assert_eq!(writes(), idle, "an idle cluster writes");
        });
    }
}

/// Zeroes the block of a stopped member's journal that has this proposal.
fn destroy_entry(machine: &Machine, number: u64) {
    let bytes = machine.disk.peek(SEGMENT, 0, 64 << 10).unwrap();
    let wanted = payload(number);
    let at = bytes.windows(wanted.len()).position(|part| part == wanted);
    let block = at.unwrap() as u64 / 4_096 * 4_096;
    machine.disk.poke(SEGMENT, block, &[0; 4_096]).unwrap();
}

#[test]
fn a_damaged_voter_heals_what_is_harmless_and_otherwise_rejoins() {
    for is_harmless in [true, false] {
        run(async {
            let mut scene = Scene::new(51, 3).await;
            let id = scene.cluster.followers()[0];
            scene.stop(id).await;
            let machine = scene.cluster.machines.get_mut(&id).unwrap();
            destroy_entry(machine, 2);
            if !is_harmless {
                machine.stores = Default::default();
            }
            scene.write().await;
            scene.cluster.start(id).await;
            assert_eq!(scene.host(id).is_rejoining(), !is_harmless);
            if !is_harmless {
                scene.until_rejoined(id, "damaged").await;
            }
            scene.survives_without_another(id, "after damage").await;
            assert_eq!(scene.has_set_aside(id), !is_harmless);
        });
    }
}

#[test]
fn below_the_feature_level_nothing_is_counted_and_a_damaged_voter_does_not_start() {
    run(async {
        let mut cluster = Cluster::new(52);
        cluster.found(3).await;
        cluster.propose_all(0..5).await;
        pause(EXCHANGE_MS).await;
        cluster.exchange.disconnect(2);
        cluster.hosts.remove(&2).unwrap().shutdown().await.unwrap();
        let machine = cluster.machines.get_mut(&2).unwrap();
        destroy_entry(machine, 2);
        machine.stores = Default::default();
        let opened = cluster.open(2, Box::<Counter>::default()).await;
        assert!(matches!(opened, Err(OpenError::Damaged(_))));
        for machine in cluster.machines.values() {
            let files = machine.disk.list("").unwrap();
            assert!(!files.contains(&"standing".to_owned()), "{files:?}");
        }
    });
}
