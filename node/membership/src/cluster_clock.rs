//! The clock of a member's gateway: the system clock, or the time of the voters while the system clock is wrong.
//!
//! A member with a wrong clock would refuse correct signatures, and accept expired credentials and links. With the time
//! of the voters it serves like the others, and only reports the fault. Raft keeps using the system clock, because the
//! voters' time is the median of these clocks.

use std::sync::Arc;
use std::time::Duration;

use cairn_placement::amounts::duration;
use cairn_world::voter_clocks::{ClockOffset, TimeBasis};
use cairn_world::{Clock, Fault, FaultKind, FaultSource, HealthBoard, Sleep, WallMillis};

use super::members::Members;

/// The system clock, corrected by what the voters say in their answers to heartbeats.
#[derive(Debug)]
pub struct ClusterClock {
    pub(super) system: Arc<dyn Clock>,
    pub(super) health: Arc<HealthBoard>,
    pub(super) members: Arc<Members>,
}

impl Clock for ClusterClock {
    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }

    fn wall(&self) -> WallMillis {
        self.health.clocks.corrected(self.system.as_ref())
    }

    fn is_synchronised(&self) -> bool {
        self.system.is_synchronised()
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        self.system.sleep(duration)
    }

    fn tick(&self, interval: Duration) -> Sleep {
        self.system.tick(interval)
    }

    fn next_round(&self, interval: Duration) -> Sleep {
        self.system.next_round(interval)
    }

    fn note_activity(&self) {
        self.system.note_activity();
    }

    fn is_idle(&self) -> bool {
        self.system.is_idle()
    }
}

impl FaultSource for ClusterClock {
    fn faults(&self) -> Vec<Fault> {
        let offset = self.health.clocks.offset(self.system.as_ref());
        let Some(offset) = offset.filter(ClockOffset::is_too_large) else {
            return Vec::new();
        };
        let mut addresses = self.members.all_addresses().into_iter();
        let voter = addresses.find(|(node, _)| *node == offset.voter);
        let voter = voter.map_or_else(|| "a voter".to_owned(), |(_, address)| address);
        vec![fault(offset, &voter)]
    }
}

/// `voter` is the address of the voter that has named the time.
fn fault(offset: ClockOffset, voter: &str) -> Fault {
    let amount = duration(offset.ahead_ms.unsigned_abs().saturating_add(500) / 1_000);
    let direction = if offset.ahead_ms > 0 {
        "ahead of"
    } else {
        "behind"
    };
    let (problem, remedy) = match offset.basis {
        TimeBasis::Agreed => (
            format!(
                "it is {amount} {direction} the time of the voters, which this process uses instead"
            ),
            "Set the clock of that machine, for example with `timedatectl set-ntp true`",
        ),
        TimeBasis::OwnClock => (
            format!(
                "it is {amount} {direction} the clock of {voter}, and no majority tells which is right, so requests can be refused"
            ),
            "Check both machines with `timedatectl`, and set the wrong clock",
        ),
    };
    Fault {
        kind: FaultKind::Clock,
        part: "system clock".to_owned(),
        problem,
        remedy: remedy.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::NodeId;
    use cairn_wire::metadata::{MembersAnswer, Node};
    use cairn_world::sim::SimClock;
    use cairn_world::voter_clocks::ClockSample;

    use super::*;

    /// The error of the served time, and the problem, of a member whose system clock is `ahead_ms` ahead of a voter.
    fn seen(ahead_ms: i64, basis: TimeBasis) -> (u64, Option<String>) {
        let right = SimClock::new();
        let voter = Node {
            node: 1,
            address: "m1:9100".to_owned(),
            roles: cairn_wire::metadata::Role::Metadata as u32,
            ..Node::default()
        };
        let members = MembersAnswer {
            nodes: vec![voter],
            ..MembersAnswer::default()
        };
        let clock = ClusterClock {
            system: Arc::new(right.sibling(ahead_ms)),
            health: Arc::default(),
            members: Arc::new(Members::new(NodeId(2), members)),
        };
        let (wall, at) = (right.wall(), right.monotonic());
        let sample = ClockSample { wall, at, basis };
        clock.health.clocks.note(NodeId(1), sample);
        let problem = clock.faults().pop().map(|fault| fault.problem);
        (clock.wall().abs_diff(wall), problem)
    }

    #[test]
    fn a_wrong_clock_is_named_with_its_offset_and_is_not_used() {
        assert_eq!(seen(4_000, TimeBasis::Agreed), (4_000, None));
        for (ahead_ms, said) in [(1_199_970, "20m ahead of"), (-7_200_000, "2h behind")] {
            let (error, problem) = seen(ahead_ms, TimeBasis::Agreed);
            assert_eq!(error, 0);
            assert!(problem.unwrap().contains(said));
        }
    }

    #[test]
    fn without_a_majority_both_machines_are_named() {
        let (error, problem) = seen(60_000, TimeBasis::OwnClock);
        assert_eq!(error, 60_000);
        assert!(problem.unwrap().contains("ahead of the clock of m1:9100"));
    }
}
