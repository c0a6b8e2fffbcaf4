//! How long a hard disk needs for its accesses. It has one head, and neither a cache nor a queue that it could reorder.

use std::time::Duration;

const SEEK: Duration = Duration::from_millis(8);
/// The time of a byte at 200 MB/s.
const BYTE: Duration = Duration::from_nanos(5);
/// Shorter waits are added to the next wait, because each sleep costs CPU time.
const WAIT_MIN: Duration = Duration::from_micros(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Read,
    Write,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    /// Whether accesses take time.
    pub(super) is_slow: bool,
    pub(super) read_seeks: u64,
    pub(super) write_seeks: u64,
    /// The offset at which the last access ended.
    position: u64,
    /// The time that all accesses should have taken, and the time that they took.
    due: Duration,
    taken: Duration,
}

impl Model {
    /// Moves the head, and returns how long the access must wait.
    pub(super) fn access(&mut self, direction: Direction, offset: u64, len: u32) -> Duration {
        let seeks = u32::from(offset != self.position);
        self.position = offset + u64::from(len);
        match direction {
            Direction::Read => self.read_seeks += u64::from(seeks),
            Direction::Write => self.write_seeks += u64::from(seeks),
        }
        if !self.is_slow {
            return Duration::ZERO;
        }
        self.due += SEEK * seeks + BYTE * len;
        let wait = self.due.saturating_sub(self.taken);
        if wait < WAIT_MIN {
            Duration::ZERO
        } else {
            wait
        }
    }

    /// Notes how long the last access took. A busy machine wakes threads late, and the next access makes up for that.
    pub(super) fn note_duration(&mut self, duration: Duration) {
        if self.is_slow {
            self.taken = (self.taken + duration).min(self.due + SEEK);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time of accesses at these offsets, on a machine that ends each sleep late.
    fn time_of(offsets: impl Iterator<Item = u64>, len: u32, delay: Duration) -> (u128, u64) {
        let mut model = Model {
            is_slow: true,
            ..Model::default()
        };
        let mut total = Duration::ZERO;
        for offset in offsets {
            let wait = model.access(Direction::Read, offset, len);
            let duration = if wait.is_zero() { wait } else { wait + delay };
            model.note_duration(duration);
            total += duration;
        }
        (total.as_millis(), model.read_seeks)
    }

    #[test]
    fn a_disk_seeks_in_8_ms_and_transfers_200_mb_a_second_also_on_a_busy_machine() {
        for delay in [0, 3].map(Duration::from_millis) {
            let (scattered, seeks) = time_of((1..=1_000).map(|number| number << 20), 4_000, delay);
            assert!(
                (8_020..8_025).contains(&scattered) && seeks == 1_000,
                "{scattered}"
            );
            let (sequential, seeks) =
                time_of((0..50_000).map(|number| number * 4_000), 4_000, delay);
            assert!(
                (999..1_005).contains(&sequential) && seeks == 0,
                "{sequential}"
            );
        }
    }

    #[test]
    fn a_stall_of_the_machine_makes_up_for_one_seek_only() {
        let mut model = Model::default();
        assert_eq!(model.access(Direction::Write, 1, 0), Duration::ZERO);
        model.is_slow = true;
        model.note_duration(Duration::from_secs(9));
        let waits = [2, 3].map(|offset| model.access(Direction::Write, offset, 0));
        assert_eq!((waits, model.write_seeks), ([Duration::ZERO, SEEK], 3));
    }
}
