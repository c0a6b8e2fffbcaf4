//! Decides when the leader proposes to end leases. This module does no I/O. The state machine ends the leases
//! by its own time.

use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{ExpireLeases, LeaseWork};

/// The command to propose at `now_ms` of the wall clock, if any.
#[must_use]
pub fn plan(work: &LeaseWork, now_ms: u64) -> Option<Command> {
    let due = work.next_end_ms != 0 && work.next_end_ms <= now_ms.max(work.time_ms);
    (due && !work.clock_suspended).then_some(Command::ExpireLeases(ExpireLeases {}))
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
        assert_eq!(plan(&suspended, NOW + 1), None);
    }
}
