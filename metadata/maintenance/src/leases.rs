//! Decides when the leader proposes to end leases. This module does no I/O. The state machine ends the leases
//! by its own time.
//!
//! State-machine time is the highest time stamp of all applied entries, so it stands still while nothing is
//! committed. After a quiet night the next entry would look like a jump of the clock, and no lease would end
//! until an operator accepts the jump. So an idle leader proposes an entry from time to time, only to carry the
//! time forward.

use cairn_model::limits;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{ExpireLeases, LeaseWork};

/// How far the leader lets state-machine time fall behind its clock.
const BEHIND_MAX_MS: u64 = 15 * 60 * 1_000;

const _: () = assert!(4 * BEHIND_MAX_MS <= limits::CLOCK_JUMP_MAX_MS);

/// The command to propose at `now_ms` of the wall clock, if any.
#[must_use]
pub fn plan(work: &LeaseWork, now_ms: u64) -> Option<Command> {
    let due = work.next_end_ms != 0 && work.next_end_ms <= now_ms.max(work.time_ms);
    let behind = work.time_ms != 0 && now_ms.saturating_sub(work.time_ms) >= BEHIND_MAX_MS;
    // While the clock is suspended, the command is refused but still carries the time.
    (behind || (due && !work.clock_suspended)).then_some(Command::ExpireLeases(ExpireLeases {}))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_795_000_000_000;

    fn work(next_end_ms: u64) -> LeaseWork {
        LeaseWork {
            next_end_ms,
            time_ms: NOW,
            clock_suspended: false,
        }
    }

    #[test]
    fn a_lease_is_ended_when_its_time_is_up_and_not_before() {
        assert_eq!(plan(&work(NOW + 1), NOW), None);
        assert!(plan(&work(NOW), NOW).is_some());
        assert!(plan(&work(NOW + 1), NOW + 1).is_some());
        assert!(
            plan(&work(NOW), NOW - 5_000).is_some(),
            "state-machine time counts if it is ahead"
        );
        assert_eq!(plan(&work(0), NOW), None, "there is none");
    }

    #[test]
    fn nothing_is_ended_while_a_jump_of_the_clock_is_not_accepted() {
        let suspended = LeaseWork {
            clock_suspended: true,
            ..work(NOW)
        };
        assert_eq!(plan(&suspended, NOW + BEHIND_MAX_MS - 1), None);
        let carries_time = plan(&suspended, NOW + BEHIND_MAX_MS);
        assert!(carries_time.is_some());
    }

    #[test]
    fn an_idle_leader_carries_the_time_forward() {
        for next_end_ms in [0, NOW + limits::LEASE_MS] {
            let idle = work(next_end_ms);
            assert_eq!(plan(&idle, NOW + BEHIND_MAX_MS - 1), None);
            assert!(plan(&idle, NOW + BEHIND_MAX_MS).is_some());
        }
        assert_eq!(
            plan(&LeaseWork::default(), NOW),
            None,
            "before the first entry there is no time to carry forward"
        );
    }
}
