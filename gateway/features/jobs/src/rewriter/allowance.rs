//! Divides the limit of `cairn admin repair --rate` among the jobs that rewrite chunks. This module does no I/O.

use cairn_wire::metadata::RepairAnswer;

/// The jobs with [`Priority::Leftover`]. They can run on different gateways, and the leader does not measure them, so
/// each gets a fixed part.
const LEFTOVER_JOBS: u64 = 2;

/// The place of a job in the order in which the limit is given out. Repair and balancing come before both.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Priority {
    /// The change of a coding. The leader counts its bytes, and computes its rate and its room.
    CodingChange,
    /// Transitions and compression. They have no end, so a deadline says nothing about their rate.
    Leftover,
}

/// What a job may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Allowance {
    /// The bytes of shards per second, or 0 for no limit.
    pub(super) limit: u64,
    /// The bytes of shards until the job has to ask again. It has to wait if this is 0.
    pub(super) room: u64,
}

impl Allowance {
    pub(super) fn new(priority: Priority, repair: &RepairAnswer) -> Self {
        match priority {
            Priority::CodingChange => {
                let state = repair.recoding.as_ref();
                Self {
                    limit: state.map_or(0, |state| state.limit),
                    room: state.map_or(0, |state| state.room),
                }
            }
            Priority::Leftover => {
                let rate = repair.settings.unwrap_or_default().rate;
                let left = rate.saturating_sub(repair.rate);
                Self {
                    limit: left / LEFTOVER_JOBS,
                    // A small remainder is only the error of the measurement.
                    room: if left < rate / 4 { 0 } else { u64::MAX },
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{RecodingState, RepairSettings};

    use super::*;

    fn leftover(rate: u64, measured: u64) -> Allowance {
        let repair = RepairAnswer {
            settings: Some(RepairSettings {
                rate,
                ..RepairSettings::default()
            }),
            rate: measured,
            ..RepairAnswer::default()
        };
        Allowance::new(Priority::Leftover, &repair)
    }

    #[test]
    fn transitions_and_compression_share_what_repair_leaves() {
        let open = |limit| Allowance {
            limit,
            room: u64::MAX,
        };
        assert_eq!(leftover(0, 5_000), open(0));
        assert_eq!(leftover(1_000, 0), open(500));
        assert_eq!(leftover(1_000, 600), open(200));
        assert_eq!(leftover(1_000, 800).room, 0);
        assert_eq!(leftover(1_000, 1_000).room, 0);
    }

    #[test]
    fn a_coding_change_writes_only_what_the_leader_grants() {
        let mut repair = RepairAnswer::default();
        assert_eq!(Allowance::new(Priority::CodingChange, &repair).room, 0);
        repair.recoding = Some(RecodingState {
            limit: 7,
            room: 9,
            ..RecodingState::default()
        });
        let granted = Allowance::new(Priority::CodingChange, &repair);
        assert_eq!(granted, Allowance { limit: 7, room: 9 });
    }
}
