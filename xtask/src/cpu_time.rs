//! Reads CPU times from `/proc`.
//!
//! The kernel adds the CPU time of a process to that of its parent when the parent reaps the process. So the figures here
//! include all descendants except orphans and processes that still run. The resolution is 10 ms.

use std::process::Child;
use std::time::Duration;

use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);
/// The most runnable threads for each processor with which any time counts as spare.
const RUNNABLE_MAX: usize = 4;

/// The CPU time of this program and its reaped descendants so far.
pub(crate) fn of_this_program() -> Duration {
    of_process("self")
}

/// Waits until a child has exited, and returns its CPU time. The child is not reaped, so its ID and the ID of its process
/// group stay reserved until [`Child::wait`].
pub(crate) fn at_exit(child: Pid) -> Duration {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    let _ = retry_on_intr(|| waitid(WaitId::Pid(child), options));
    of_process(&child.as_raw_nonzero().to_string())
}

/// Reaps a child. Returns whether it succeeded, and its CPU time.
pub(crate) fn wait(mut child: Child) -> (bool, Duration) {
    let cpu = at_exit(Pid::from_child(&child));
    (child.wait().is_ok_and(|status| status.success()), cpu)
}

fn of_process(id: &str) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    parse_process(&stat)
}

/// Sums `utime`, `stime`, `cutime` and `cstime`. The name of the program comes before them, and may contain any character.
fn parse_process(stat: &str) -> Duration {
    let (_, fields) = stat.rsplit_once(')').unwrap_or_default();
    let times = fields.split_whitespace().skip(11).take(4);
    let ticks: u32 = times.filter_map(|ticks| ticks.parse::<u32>().ok()).sum();
    TICK * ticks
}

/// How the processors of the machine have spent their time since it started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct MachineTimes {
    /// Ticks in which a processor was idle, waited for a disk, or ran a process of low priority.
    spare: u64,
    total: u64,
    /// Whether so many threads are runnable that each of them gets little CPU time.
    is_crowded: bool,
}

impl MachineTimes {
    /// Returns `None` if the machine has more processors than this program may use, as in many containers. The idle time
    /// of the machine then says nothing about this program's share.
    pub(crate) fn read(usable_processors: usize) -> Option<Self> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        Self::parse(&stat, usable_processors)
    }

    fn parse(stat: &str, usable_processors: usize) -> Option<Self> {
        let mut lines = stat.lines().filter(|line| line.starts_with("cpu"));
        let sums = lines.next()?.split_whitespace().skip(1).take(8);
        let ticks: Vec<u64> = sums.filter_map(|ticks| ticks.parse().ok()).collect();
        let [_user, nice, _system, idle, iowait, ..] = ticks.as_slice() else {
            return None;
        };
        let runnable = stat
            .lines()
            .find_map(|line| line.strip_prefix("procs_running "));
        let runnable: usize = runnable.and_then(|count| count.parse().ok()).unwrap_or(0);
        (lines.count() <= usable_processors).then(|| Self {
            spare: nice + idle + iowait,
            total: ticks.iter().sum(),
            is_crowded: runnable > RUNNABLE_MAX * usable_processors,
        })
    }

    /// The share of the time since `earlier` that processes of normal priority have left unused, in percent.
    ///
    /// Niceness counts only within a session or a control group. A program of low priority in another terminal keeps its share,
    /// so nothing is spare while the run queue is long.
    pub(crate) fn spare_percent_since(self, earlier: Self) -> u64 {
        if self.is_crowded {
            return 0;
        }
        let spare = self.spare.saturating_sub(earlier.spare);
        let total = self.total.saturating_sub(earlier.total);
        (100 * spare).checked_div(total).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_counts_with_its_children() {
        let stat = "7 (a) b) Z 1 7 7 0 -1 4194304 90 0 0 0 100 20 3 4 20 0 1 0 5000";
        assert_eq!(parse_process(stat), Duration::from_millis(1_270));
    }

    #[test]
    fn idle_time_and_low_priority_are_spare() {
        let stat = |sums: &str| format!("cpu  {sums}\ncpu0 1\ncpu1 1\nintr 5\n");
        let earlier = MachineTimes::parse(&stat("10 10 10 10 10 0 0 0 0 0"), 2).unwrap();
        let later = stat("90 40 40 50 20 0 5 5 0 0");
        let times = MachineTimes::parse(&later, 2).unwrap();
        assert_eq!(times.spare_percent_since(earlier), 40);
        assert_eq!(times.spare_percent_since(times), 0);
        assert_eq!(MachineTimes::parse(&later, 1), None);
        for (runnable, spare) in [(2 * RUNNABLE_MAX, 40), (2 * RUNNABLE_MAX + 1, 0)] {
            let times = MachineTimes::parse(&format!("{later}procs_running {runnable}\n"), 2);
            assert_eq!(times.unwrap().spare_percent_since(earlier), spare);
        }
    }
}
