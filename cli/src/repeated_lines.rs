//! Leaves lines out of the log that repeat, so that a peer that cannot be reached or a disk that is full does not fill
//! it.
//!
//! ```text
//!   line ─┬─ new ──────────────────────────────> printed
//!         ├─ printed a moment ago ─────────────> left out, for a second at first and in the end for an hour
//!         └─ one of too many from this statement ─> left out
//! ```
//!
//! Two lines are the same if one statement has logged them with the same values. When something changes, the line has
//! other values and is printed at once. The next line of the statement says how many were left out. Lines for debugging
//! are always printed.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::{self, Debug, Write as _};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Mutex;
use std::time::Duration;

use cairn_world::Clock as _;
use cairn_world::lock;
use cairn_world::real::RealClock;
use tracing::field::{Field, Visit};
use tracing::{Event, Level};

/// The first pause between two equal lines. A person who tries something twice sees both lines.
const PAUSE: Duration = Duration::from_secs(1);
/// How much longer each further pause is.
const PAUSE_GROWTH: u32 = 4;
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// A line that was not logged for so long is new again.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);
/// The number of different lines of a statement that are remembered. While that many are known, further ones are left
/// out.
const LINES_MAX: usize = 100;

/// What was logged in the last minute.
#[derive(Debug, Default)]
pub(crate) struct RepeatedLines {
    clock: RealClock,
    /// The statements by the name that `tracing` gives them, which contains file and line.
    statements: Mutex<BTreeMap<&'static str, Statement>>,
}

/// A statement that logs.
#[derive(Debug, Default)]
struct Statement {
    /// Its lines by the hash of their values.
    lines: BTreeMap<u64, Line>,
    /// How many lines were left out since the last one that was printed.
    left_out: u64,
}

#[derive(Debug)]
struct Line {
    logged: Duration,
    printed: Duration,
    pause: Duration,
}

impl RepeatedLines {
    /// Decides about a line. Returns how many were left out before it, or `None` if it is left out too.
    pub(crate) fn admit(&self, event: &Event<'_>) -> Option<u64> {
        if *event.metadata().level() > Level::INFO {
            return Some(0);
        }
        let mut values = Values(DefaultHasher::new());
        event.record(&mut values);
        let now = self.clock.monotonic();
        let mut statements = lock(&self.statements);
        let statement = statements.entry(event.metadata().name()).or_default();
        statement.admit(values.0.finish(), now)
    }
}

impl Statement {
    fn admit(&mut self, values: u64, now: Duration) -> Option<u64> {
        let is_recent = |line: &Line| now.saturating_sub(line.logged) < FORGOTTEN_AFTER;
        self.lines.retain(|_, line| is_recent(line));
        let is_full = self.lines.len() >= LINES_MAX;
        let is_printed = match self.lines.entry(values) {
            Entry::Vacant(_) if is_full => false,
            Entry::Vacant(place) => {
                place.insert(Line {
                    logged: now,
                    printed: now,
                    pause: PAUSE,
                });
                true
            }
            Entry::Occupied(mut known) => known.get_mut().repeat(now),
        };
        if is_printed {
            return Some(std::mem::take(&mut self.left_out));
        }
        self.left_out = self.left_out.saturating_add(1);
        None
    }
}

impl Line {
    /// Notes that the line was logged again. Returns whether it is printed.
    fn repeat(&mut self, now: Duration) -> bool {
        self.logged = now;
        let is_due = now.saturating_sub(self.printed) >= self.pause;
        if is_due {
            self.printed = now;
            self.pause = self.pause.saturating_mul(PAUSE_GROWTH).min(PAUSE_MAX);
        }
        is_due
    }
}

/// Hashes the values of a line.
struct Values(DefaultHasher);

impl Visit for Values {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing into a hasher cannot fail.
        let _ = write!(self, "{field}={value:?};");
    }
}

impl fmt::Write for Values {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.write(text.as_bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_repeats_is_printed_less_and_less_often() {
        let mut statement = Statement::default();
        let mut printed = Vec::new();
        for tick in 0..4 * 7_200 {
            let now = Duration::from_millis(250 * tick);
            if let Some(left_out) = statement.admit(1, now) {
                printed.push((now.as_secs(), left_out));
            }
        }
        assert_eq!(printed[..4], [(0, 0), (1, 3), (5, 15), (21, 63)]);
        assert_eq!(printed.len(), 8, "in two hours: {printed:?}");
    }

    #[test]
    fn a_line_is_printed_at_once_if_it_differs_or_was_not_logged_for_a_while() {
        let mut statement = Statement::default();
        let at = Duration::from_secs;
        assert_eq!(statement.admit(1, at(0)), Some(0));
        assert_eq!(statement.admit(1, at(0)), None);
        assert_eq!(statement.admit(2, at(0)), Some(1));
        assert_eq!(statement.admit(1, at(1)), Some(0));
        assert_eq!(statement.admit(1, at(2)), None);
        assert_eq!(statement.admit(1, at(62)), Some(1));
        assert_eq!(statement.admit(1, at(63)), Some(0), "the pause began anew");
    }

    #[test]
    fn a_statement_prints_a_limited_number_of_different_lines() {
        let mut statement = Statement::default();
        let mut admitted = |from: u64, now| {
            let lines = (from..from + 1_000).map(|line| statement.admit(line, now));
            lines.flatten().collect::<Vec<u64>>()
        };
        assert_eq!(admitted(0, Duration::ZERO), [0; LINES_MAX]);
        assert!(admitted(1_000, Duration::from_secs(59)).is_empty());
        let later = admitted(2_000, Duration::from_secs(60));
        assert_eq!((later.len(), later[0]), (LINES_MAX, 1_900));
    }
}
