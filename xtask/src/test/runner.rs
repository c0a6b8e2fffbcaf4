//! Runs tests, each in a process of its own, and measures them. A failed test is never repeated.
//!
//! ```text
//! jobs ─► schedule ─► process groups ─► judge of the job ─► results, in the order of their end
//!             ▲
//!             └─ stored times, and the spare time of the processors
//! ```

mod process_group;
mod schedule;

use std::fmt;
use std::io;
use std::num::NonZero;
use std::ops::Add;
use std::process::Command;
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use cairn_harness::patience::Stopwatch;
use rustix::process::Pid;

use super::Length;
use super::tally::Tally;
use super::times::Times;
use crate::console;
use crate::cpu_time::{self, MachineTimes};
use crate::subprocess::Finished;
use process_group::{ProcessGroup, Watchdog};
use schedule::{Class, SAMPLE_PERIOD, Schedule};

/// The time between two lines that show the progress.
const PROGRESS_PERIOD: Duration = Duration::from_secs(30);

/// Names a test, as in `cairn-tests/process::start::a_test`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TestId {
    /// `PACKAGE/TARGET`, `PACKAGE/lib`, or `suite/NAME` for a suite that cargo does not list.
    pub(crate) program: String,
    pub(crate) name: String,
}

impl TestId {
    pub(crate) fn new(program: &str, name: &str) -> Self {
        Self {
            program: program.to_owned(),
            name: name.to_owned(),
        }
    }

    pub(crate) fn begins_with_any(&self, beginnings: &[&str]) -> bool {
        let id = self.to_string();
        beginnings.iter().any(|beginning| id.starts_with(beginning))
    }
}

impl fmt::Display for TestId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}::{}", self.program, self.name)
    }
}

/// What a test or a stage takes. [`cpu_time`] says which processes count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    pub(crate) wall: Duration,
    pub(crate) cpu: Duration,
}

impl Add for Cost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            wall: self.wall + other.wall,
            cpu: self.cpu + other.cpu,
        }
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (wall, cpu) = (self.wall.as_secs_f64(), self.cpu.as_secs_f64());
        write!(out, "{wall:>7.1} s wall {cpu:>7.1} s CPU")
    }
}

/// One test, or a suite that runs as one process.
pub(crate) struct Job {
    pub(crate) id: TestId,
    /// The run that the job belongs to.
    pub(crate) length: Length,
    pub(crate) command: Command,
    /// Counts the tests from the exit code and the output.
    pub(crate) judge: fn(&Finished) -> Tally,
}

impl Job {
    /// Stands in for a suite that cannot run on this machine, and reports the reason as a test would.
    pub(super) fn skipped(id: TestId, length: Length, reason: &str) -> Self {
        let mut command = Command::new("echo");
        command.arg(format!("skipped: {id}\t{reason}"));
        Self {
            id,
            length,
            command,
            judge: |_| Tally::of_skip(),
        }
    }
}

/// The result of a job.
pub(crate) struct JobResult {
    pub(crate) id: TestId,
    pub(crate) cost: Cost,
    pub(crate) tally: Tally,
    pub(crate) finished: Finished,
}

/// Runs all jobs, and prints the output of each failed job when it ends.
pub(super) fn run(jobs: Vec<Job>, expected: &Times, length: Length) -> io::Result<Vec<JobResult>> {
    run_within(jobs, expected, &|class| schedule::time_limit(class, length))
}

fn run_within(
    jobs: Vec<Job>,
    expected: &Times,
    time_limit: &dyn Fn(Class) -> Duration,
) -> io::Result<Vec<JobResult>> {
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    let total = jobs.len();
    let classified = jobs.into_iter().map(|job| {
        let (class, cost) = (Class::of(&job.id), expected.of(&job.id));
        (job, class, cost)
    });
    let mut schedule = Schedule::new(processors, classified.collect());
    let (exits, exited) = mpsc::channel();
    let mut run = Run {
        running: Vec::new(),
        results: Vec::new(),
        watchdog: Watchdog::start()?,
        exits,
    };
    let (mut sampled, mut shown) = (Stopwatch::start(), Stopwatch::start());
    let mut sample = MachineTimes::read(processors);
    loop {
        while let Some((job, class)) = schedule.next(&run.classes()) {
            run.start(job, class);
        }
        if run.running.is_empty() {
            return Ok(run.results);
        }
        if let Ok((group, cost)) = exited.recv_timeout(SAMPLE_PERIOD) {
            run.finish(group, cost)?;
        }
        if sampled.elapsed() >= SAMPLE_PERIOD {
            let earlier = std::mem::replace(&mut sample, MachineTimes::read(processors));
            if let (Some(earlier), Some(now)) = (earlier, sample) {
                schedule.observe(now.spare_percent_since(earlier));
            }
            run.kill_hung(time_limit);
            sampled = Stopwatch::start();
        }
        if shown.elapsed() >= PROGRESS_PERIOD {
            console::say(&run.progress(total));
            shown = Stopwatch::start();
        }
    }
}

struct RunningJob {
    id: TestId,
    judge: fn(&Finished) -> Tally,
    class: Class,
    group: ProcessGroup,
    watch: Stopwatch,
    is_hung: bool,
}

struct Run {
    /// The oldest job is first.
    running: Vec<RunningJob>,
    results: Vec<JobResult>,
    watchdog: Watchdog,
    /// Gets the ID and the cost of each group whose leader has exited.
    exits: Sender<(Pid, Cost)>,
}

impl Run {
    fn classes(&self) -> Vec<Class> {
        self.running.iter().map(|job| job.class).collect()
    }

    fn start(
        &mut self,
        Job {
            id, command, judge, ..
        }: Job,
        class: Class,
    ) {
        let watch = Stopwatch::start();
        let program = command.get_program().to_string_lossy().into_owned();
        let group = match ProcessGroup::start(command, class.niceness()) {
            Ok(group) => group,
            Err(why) => {
                let result = JobResult {
                    id,
                    cost: Cost::default(),
                    tally: Tally::of_exit(false),
                    finished: Finished::default(),
                };
                return self.record(result, &format!("cannot run {program}: {why}"));
            }
        };
        let (leader, exits) = (group.id(), self.exits.clone());
        std::thread::spawn(move || {
            let cpu = cpu_time::at_exit(leader);
            let wall = watch.elapsed();
            let _ = exits.send((leader, Cost { wall, cpu }));
        });
        self.running.push(RunningJob {
            id,
            judge,
            class,
            group,
            watch,
            is_hung: false,
        });
        self.update_watchdog();
    }

    fn finish(&mut self, leader: Pid, cost: Cost) -> io::Result<()> {
        let mut ended = self.running.extract_if(.., |job| job.group.id() == leader);
        let Some(job) = ended.next() else {
            return Ok(());
        };
        drop(ended);
        self.update_watchdog();
        let (status, output) = job.group.finish()?;
        let finished = Finished {
            success: status.success(),
            output,
        };
        let (tally, ending) = if job.is_hung {
            (Tally::of_exit(false), "killed at its time limit".to_owned())
        } else {
            ((job.judge)(&finished), status.to_string())
        };
        let result = JobResult {
            id: job.id,
            cost,
            tally,
            finished,
        };
        self.record(result, &ending);
        Ok(())
    }

    fn record(&mut self, result: JobResult, ending: &str) {
        if result.tally.failed > 0 {
            let (id, seconds) = (&result.id, result.cost.wall.as_secs_f64());
            console::say(&format!(
                "\n--- FAILED {id} after {seconds:.1} s ({ending})"
            ));
            console::say(result.finished.output.trim());
            console::say(&format!("--- end of {id}\n"));
        }
        self.results.push(result);
    }

    fn update_watchdog(&mut self) {
        let groups = self.running.iter().map(|job| job.group.id());
        self.watchdog.watch(groups);
    }

    fn kill_hung(&mut self, time_limit: &dyn Fn(Class) -> Duration) {
        for job in &mut self.running {
            if job.watch.elapsed() > time_limit(job.class) {
                job.is_hung = true;
                job.group.kill();
            }
        }
    }

    fn progress(&self, total: usize) -> String {
        let (ended, running) = (self.results.len(), self.running.len());
        let oldest = self.running.first().map(|job| {
            let seconds = job.watch.elapsed().as_secs();
            format!(", the oldest for {seconds} s: {}", job.id)
        });
        let oldest = oldest.unwrap_or_default();
        format!("{ended} of {total} have ended, {running} run{oldest}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(name: &str, text: &str) -> Job {
        let mut command = Command::new("sh");
        command.args(["-c", text]);
        Job {
            id: TestId::new("scripts/sh", name),
            length: Length::Short,
            command,
            judge: |finished| Tally::of_test(finished.success),
        }
    }

    fn results(jobs: Vec<Job>, time_limit: Duration) -> Vec<JobResult> {
        let mut results = run_within(jobs, &Times::default(), &|_| time_limit).unwrap();
        results.sort_by(|one, other| one.id.cmp(&other.id));
        results
    }

    #[test]
    fn every_job_has_a_result_with_its_output() {
        let jobs = vec![
            script("a", "echo one; echo two >&2"),
            script("b", "exit 3"),
            Job {
                command: Command::new("/no/such/program"),
                ..script("c", "")
            },
        ];
        let results = results(jobs, Duration::MAX);
        let tallies: Vec<Tally> = results.iter().map(|result| result.tally).collect();
        assert_eq!(tallies, [true, false, false].map(Tally::of_test));
        assert_eq!(results[0].finished.output, "one\ntwo\n");
    }

    #[test]
    #[ignore = "full check: slow"]
    fn the_cpu_time_of_a_child_counts() {
        // The kernel ends the child after one second of CPU time.
        let job = script("a", "(ulimit -t 1; while :; do :; done); true");
        let cost = results(vec![job], Duration::MAX)[0].cost;
        assert!(cost.cpu > Duration::from_millis(500), "{cost}");
        assert!(cost.wall > Duration::from_millis(500), "{cost}");
    }

    #[test]
    fn a_hung_job_fails() {
        let results = results(vec![script("a", "sleep 600")], Duration::ZERO);
        assert_eq!(results[0].tally, Tally::of_test(false));
    }

    #[test]
    fn no_child_outlives_its_job() {
        let results = results(vec![script("a", "sleep 6000 & echo $!")], Duration::MAX);
        let stat = format!("/proc/{}/stat", results[0].finished.output.trim());
        let watch = Stopwatch::start();
        while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
            assert!(watch.elapsed() < Duration::from_mins(5), "it still runs");
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
