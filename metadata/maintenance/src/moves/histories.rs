//! Properties of the planner over random histories in which maintenance, replacement, loss and growth overlap.

use std::time::Duration;

use cairn_model::format_version::FEATURE_LEVEL;
use cairn_wire::metadata::{Disk, DiskRoom, Node, NodeMaintenance, Remedy};
use cairn_world::sim::SeededRng;

use super::tests::{bytes, cluster, id, lose};
use super::*;
use crate::absence::AbsenceFacts;
use crate::disk_health::DiskHealth;

/// Machines with three disks each, and the scheme 5+4. The disks of the node `n` are `3n` to `3n + 2`.
struct History {
    cluster: ClusterAnswer,
    /// The node that each machine runs now.
    machines: Vec<u8>,
    online: BTreeSet<u8>,
    rng: SeededRng,
}

impl History {
    fn new(seed: u64) -> Self {
        let mut cluster = ClusterAnswer {
            feature_level: FEATURE_LEVEL,
            ..cluster(3, 0)
        };
        let coding = cluster.classes[0].coding.as_mut().unwrap();
        (coding.data, coding.parity) = (5, 4);
        cluster.pools = cluster.pool_set().all().to_vec();
        cluster.pools[0].rule.as_mut().unwrap().shards_per_domain = 3;
        for row in &mut cluster.partitions {
            (row.current, row.next) = ((0..9).map(bytes).collect(), vec![Bytes::new(); 9]);
        }
        let mut history = Self {
            cluster,
            machines: Vec::new(),
            online: BTreeSet::new(),
            rng: SeededRng::new(seed),
        };
        (0..3).for_each(|machine| history.start_empty(machine));
        history
    }

    fn start_empty(&mut self, machine: usize) {
        let node = u8::try_from(self.cluster.nodes.len()).unwrap();
        self.cluster.nodes.push(Node {
            node: node.into(),
            address: format!("m{machine}"),
            ..Node::default()
        });
        for disk in (3 * node..3 * node + 3).map(bytes) {
            self.cluster.rooms.push(DiskRoom {
                disk: disk.clone(),
                usable: limits::GIB,
            });
            self.cluster.disks.push(Disk {
                disk,
                node: node.into(),
                zone: String::new(),
            });
        }
        match self.machines.get_mut(machine) {
            Some(old) => drop(self.online.remove(&std::mem::replace(old, node))),
            None => self.machines.push(node),
        }
        self.online.insert(node);
    }

    fn event(&mut self) {
        let machine = usize::try_from(self.rng.below(self.machines.len() as u64)).unwrap();
        let node = self.machines[machine];
        match self.rng.below(6) {
            0 => {
                self.cluster.maintenance.push(NodeMaintenance {
                    node: node.into(),
                    until_ms: u64::MAX,
                });
                self.online.remove(&node);
            }
            1 => self.online.extend(&self.machines),
            2 => self.start_empty(self.machines.len()),
            3 => {
                (3 * node..3 * node + 3).for_each(|disk| lose(&mut self.cluster, disk, true));
                self.start_empty(machine);
            }
            _ => self.start_empty(machine),
        }
    }

    fn works(&self, disk: &Bytes) -> bool {
        self.online.contains(&(disk[0] / 3))
    }

    fn seats(&self) -> Seats {
        let disks = self.online.iter().flat_map(|node| 3 * node..3 * node + 3);
        Seats::read(&self.cluster, disks.map(id).collect()).unwrap()
    }

    fn mark_absent(&mut self) {
        let seats = self.seats();
        let health = |disk: &DiskId| {
            if seats.reachable.contains(disk) {
                DiskHealth::Ready { free: None }
            } else {
                DiskHealth::Silent(Duration::from_secs(600))
            }
        };
        let facts = AbsenceFacts {
            cluster: &self.cluster,
            seats: &seats,
            health: &seats
                .staying
                .iter()
                .map(|disk| (*disk, health(disk)))
                .collect(),
            lacking: 0,
            now_ms: 0,
        };
        let ended = facts.end_maintenance_of_replaced();
        let due = facts
            .away_disks()
            .into_iter()
            .filter(|away| away.remedy() == Remedy::Waiting && away.begins_in_ms == 0);
        self.cluster.absent.extend(due.map(|away| away.disk));
        self.cluster
            .maintenance
            .retain(|one| ended.iter().all(|end| end.node != one.node));
    }

    /// Does a step of the leader, and ends some of the moves that can copy.
    fn step(&mut self) {
        if self.rng.below(2) == 0 {
            self.mark_absent();
        }
        let seats = self.seats();
        let mut commands = abandon(&under_way(&self.cluster, &seats), &seats);
        if commands.is_empty() {
            commands = plan(&self.cluster, &seats, StoreFill::default()).commands;
        }
        commands
            .into_iter()
            .for_each(|command| self.apply(&seats, command));
        self.cluster.moves.clear();
        for (partition, row) in (0..).zip(&mut self.cluster.partitions) {
            for (slot, (current, next)) in (0..).zip(row.current.iter_mut().zip(&mut row.next)) {
                match next.first() {
                    Some(disk)
                        if seats.reachable.contains(&id(*disk)) && self.rng.below(2) == 0 =>
                    {
                        *current = std::mem::take(next)
                    }
                    Some(_) => self.cluster.moves.push(MoveUnderWay {
                        partition,
                        slot,
                        ..MoveUnderWay::default()
                    }),
                    None => {}
                }
            }
        }
    }

    fn apply(&mut self, seats: &Seats, command: Command) {
        match command {
            Command::BeginMove(step) => {
                let (partition, slot) = (step.partition as usize, step.slot as usize);
                let mut disks = self.cluster.partitions[partition].current.clone();
                if self.works(&step.from) {
                    disks[slot] = step.to.clone();
                    assert!(
                        disks.iter().all(|disk| self.works(disk)),
                        "a degraded partition is balanced"
                    );
                    assert!(
                        disks
                            .iter()
                            .filter(|disk| disk[0] / 3 == step.to[0] / 3)
                            .count()
                            <= 3
                    );
                }
                self.cluster.partitions[partition].next[slot] = step.to;
            }
            Command::AbandonMove(step) => {
                let (row, slot) = (
                    &mut self.cluster.partitions[step.partition as usize],
                    step.slot as usize,
                );
                if seats.lost.contains(&id(row.current[slot][0])) {
                    row.next[slot].clear();
                } else {
                    std::mem::swap(&mut row.current[slot], &mut row.next[slot]);
                }
            }
            other => panic!("{other:?}"),
        }
    }

    fn is_rebuilt(&self) -> bool {
        let seats = self.seats();
        seats.named_disks().is_subset(&seats.reachable)
    }
}

#[test]
fn no_degraded_partition_is_balanced_and_every_rebuild_ends() {
    for seed in 0..40 {
        let mut history = History::new(seed);
        for _ in 0..6 {
            history.event();
            (0..history.rng.below(4)).for_each(|_| history.step());
        }
        history.online.extend(&history.machines);
        let has_ended = (0..100).any(|_| {
            history.step();
            history.is_rebuilt()
        });
        assert!(has_ended, "seed {seed}");
    }
}
