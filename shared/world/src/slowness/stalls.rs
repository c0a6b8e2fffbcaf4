//! The seconds of the last minutes in which a disk has stalled.
//!
//! Time is counted instead of operations, because a stall delays only a few operations and the quick ones between two
//! stalls outnumber them.

use std::collections::VecDeque;

/// One stall counts for at most this many seconds. A hard disk that wakes up is not slow, and a longer stall is a hang.
const STALL_COUNTED_MAX: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Second {
    Fine,
    StallBegins,
    StallContinues,
}

/// The recent seconds of a disk, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stalls(VecDeque<Second>);

impl Stalls {
    /// The number of seconds that are kept.
    pub const KEPT: usize = 300;

    /// Adds a second at whose end the oldest operation had waited for `age` ticks.
    pub fn add_second(&mut self, age: u32) {
        // Every operation can meet one tick. Only the next tick shows that a stall had begun.
        if age == 2
            && let Some(last) = self.0.front_mut()
        {
            *last = Second::StallBegins;
        }
        self.0.truncate(Self::KEPT - 1);
        self.0.push_front(match age {
            2..=STALL_COUNTED_MAX => Second::StallContinues,
            _ => Second::Fine,
        });
    }

    /// The stalled seconds among the `last` ones.
    #[must_use]
    pub fn seconds_in(&self, last: usize) -> usize {
        let seconds = self.0.iter().take(last);
        seconds.filter(|second| **second != Second::Fine).count()
    }

    /// The stalls that have begun in the `last` seconds.
    #[must_use]
    pub fn count_in(&self, last: usize) -> usize {
        let seconds = self.0.iter().take(last);
        seconds
            .filter(|second| **second == Second::StallBegins)
            .count()
    }

    /// How many of the last seconds it takes to find this many `stalled` ones.
    #[must_use]
    pub fn span_of(&self, stalled: usize) -> Option<usize> {
        let mut found = (1..)
            .zip(&self.0)
            .filter(|(_, second)| **second != Second::Fine);
        found.nth(stalled.checked_sub(1)?).map(|(span, _)| span)
    }
}
