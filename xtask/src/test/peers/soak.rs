//! `cargo xtask bench-soak`: runs a mixed load with overwrites and deletions on three servers, and fails unless their
//! memory, open files, disk space and latency level off.
//!
//! The load keeps to a bounded set of keys, so whatever keeps growing is a leak or a backlog.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use super::built::Built;
use super::deployment::{Deployment, cairn, occupied_bytes};
use super::layout::Layout;
use super::processes;
use super::running::Running;
use super::table::{middle, number};
use crate::console;
use crate::measured::Measured;

const USAGE: &str = "usage: cargo xtask bench-soak PROGRAM ... [--seconds N] [--generator PROGRAM]";
const LAYOUT: Layout = Layout::ThreeMachines;
const LOAD: &str = "churn --size 4KiB --max-size 16MiB --objects 200 --clients 32";
/// The memory of each server. Its caches must be full early in the run.
const MEMORY: &str = "2GiB";
const INTERVALS: u32 = 60;
/// A shorter interval has too few requests for a 99th percentile.
const INTERVAL_SECONDS_MIN: u32 = 5;
const MIB: f64 = 1_048_576.0;

/// The state of all servers at the end of an interval.
#[derive(Clone, Copy, Debug)]
struct Sample {
    memory_mib: f64,
    open_files: f64,
    disk_mib: f64,
    p99_millis: f64,
}

/// A figure that must level off.
struct Gauge {
    title: &'static str,
    of: fn(&Sample) -> f64,
    growth_percent_max: f64,
}

/// Disk space swings with garbage collection, and latency with everything else on the machine.
const GAUGES: [Gauge; 4] = [
    Gauge {
        title: "memory MiB",
        of: |sample| sample.memory_mib,
        growth_percent_max: 10.0,
    },
    Gauge {
        title: "open files",
        of: |sample| sample.open_files,
        growth_percent_max: 10.0,
    },
    Gauge {
        title: "disk MiB",
        of: |sample| sample.disk_mib,
        growth_percent_max: 20.0,
    },
    Gauge {
        title: "p99 ms",
        of: |sample| sample.p99_millis,
        growth_percent_max: 50.0,
    },
];

impl Gauge {
    /// Compares the medians of the second and of the last third of a run. The first third is the warm-up.
    fn judge(&self, samples: &[Sample]) -> Result<String, String> {
        let title = self.title;
        let third = samples.len() / 3;
        if third < 2 {
            return Err(format!("{title}: {} samples are too few", samples.len()));
        }
        let from_end =
            |skipped| middle(samples.iter().rev().skip(skipped).take(third).map(self.of));
        let (earlier, later) = (from_end(third), from_end(0));
        let medians = format!(
            "{title}: {} in the second third, {} in the last",
            number(earlier),
            number(later)
        );
        if later * 100.0 <= earlier * (100.0 + self.growth_percent_max) {
            Ok(medians)
        } else {
            Err(format!(
                "{medians}, which is over {} % more",
                self.growth_percent_max
            ))
        }
    }
}

/// Prints a line for each interval, and then the verdicts.
pub(crate) fn run(words: &[&str]) -> Result<(), String> {
    let built = Built::parse(words, USAGE)?;
    if let Some(why) = LAYOUT.obstacle() {
        console::say(&format!("skipped: {why}"));
        return Ok(());
    }
    built
        .programs
        .iter()
        .try_for_each(|program| soak(&built, program))
}

fn soak(built: &Built, program: &Path) -> Result<(), String> {
    let mut deployment = Deployment::new(LAYOUT, false)?;
    cairn::start(&mut deployment, program, LAYOUT.coding(), Some(MEMORY))?;
    let folder = deployment.folder().to_owned();
    let store = Running::deployed(deployment);
    let seconds = built.seconds.unwrap_or(3_600);
    let interval = (seconds / INTERVALS).max(INTERVAL_SECONDS_MIN);
    let mut bench = store.bench(
        &built.generator,
        &format!("{LOAD} --seconds {seconds} --interval {interval}"),
    );
    let generator = bench.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let mut generator = generator.map_err(|why| format!("{}: {why}", built.generator.display()))?;
    let samples = follow(&mut generator, &store, &folder, interval);
    if samples.is_err() {
        let _ = generator.kill();
    }
    let has_succeeded = generator.wait().is_ok_and(|status| status.success());
    let samples = samples?;
    let mut faults = Vec::new();
    for gauge in &GAUGES {
        match gauge.judge(&samples) {
            Ok(verdict) => console::say(&format!("ok: {verdict}")),
            Err(fault) => faults.push(format!("FAILED: {fault}")),
        }
    }
    if !has_succeeded {
        faults.push("FAILED: the load has reported an error".to_owned());
    }
    if faults.is_empty() {
        Ok(())
    } else {
        Err(faults.join("\n"))
    }
}

/// Takes a sample whenever the generator reports an interval.
fn follow(
    generator: &mut Child,
    store: &Running,
    folder: &Path,
    interval: u32,
) -> Result<Vec<Sample>, String> {
    let print = |cells: Vec<String>| {
        console::say(&String::from_iter(
            cells.iter().map(|cell| format!("{cell:>12}")),
        ))
    };
    let titles = ["second", "requests/s", "SlowDown", "failed"].into_iter();
    print(
        titles
            .chain(GAUGES.map(|gauge| gauge.title))
            .map(str::to_owned)
            .collect(),
    );
    let reports = BufReader::new(
        generator
            .stdout
            .take()
            .ok_or("the generator has no output")?,
    );
    let mut samples = Vec::new();
    for (count, line) in (1_u32..).zip(reports.lines().map_while(Result::ok)) {
        let measured =
            Measured::parse(&line).ok_or_else(|| format!("the generator printed {line}"))?;
        let sample = Sample {
            memory_mib: processes::memory(&store.pids)? / MIB,
            open_files: processes::open_files(&store.pids)?,
            disk_mib: occupied_bytes(folder) as f64 / MIB,
            p99_millis: measured.p99.unwrap_or_default() / 1e3,
        };
        let mut cells = vec![
            (count * interval).to_string(),
            number(measured.per_second),
            measured.slow_down.to_string(),
            measured.failed.to_string(),
        ];
        cells.extend(GAUGES.map(|gauge| number((gauge.of)(&sample))));
        print(cells);
        // A store that hangs, or whose disks are full, would level off too.
        if measured.failed as f64 * 10.0 >= measured.per_second * f64::from(interval) {
            return Err("FAILED: too few requests have succeeded in this interval".to_owned());
        }
        samples.push(sample);
    }
    Ok(samples)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of gauges that do not level off if all follow this curve for so many intervals.
    fn faults(intervals: u32, curve: fn(u32) -> u32) -> usize {
        let sample = |value| Sample {
            memory_mib: value,
            open_files: value,
            disk_mib: value,
            p99_millis: value,
        };
        let samples: Vec<Sample> = (0..intervals)
            .map(curve)
            .map(f64::from)
            .map(sample)
            .collect();
        GAUGES
            .iter()
            .filter(|gauge| gauge.judge(&samples).is_err())
            .count()
    }

    #[test]
    fn a_warm_up_a_sawtooth_and_a_spike_level_off() {
        assert_eq!(faults(60, |minute| 100 * minute.min(25)), 0);
        assert_eq!(faults(60, |minute| 1_000 + 100 * (minute % 5)), 0);
        assert_eq!(
            faults(60, |minute| if minute == 59 { 9_000 } else { 100 }),
            0
        );
    }

    #[test]
    fn steady_growth_and_a_short_run_do_not() {
        assert_eq!(faults(60, |minute| 10 * minute), 4);
        assert_eq!(faults(60, |minute| 1_000 + 10 * minute), 2);
        assert_eq!(faults(5, |_| 100), 4);
    }
}
