//! The seeds of `cargo xtask test`. The long run has one seed twice, to check that it is deterministic.

use std::path::Path;
use std::process::Command;

use super::harvest::{Harvest, Outcome};
use super::options::Options;
use crate::console;
use crate::subprocess::Finished;
use crate::test::{Job, JobResult, Length, Tally, TestId};

const SUITE: &str = "suite/simulation";
/// Ends the name of the repeated run.
const AGAIN: &str = " again";

/// Returns a job for each run. A run is named by its arguments.
pub(super) fn jobs(program: &Path) -> Vec<Job> {
    let job = |options: &Options, suffix: &str, length| {
        let arguments = options.of_run(options.first);
        let mut command = Command::new(program);
        command.args(&arguments);
        let id = TestId::new(SUITE, &(arguments.join(" ") + suffix));
        let judge = |finished: &Finished| Tally::of_test(finished.success);
        Job {
            id,
            length,
            command,
            judge,
        }
    };
    let repeated =
        ["", AGAIN].map(|suffix| job(&Options::of_repeated_test(), suffix, Length::Long));
    let short = [Options::of_short_test(), Options::of_short_layout()];
    let short = short.map(|options| job(&options, "", Length::Short));
    let long = Options::of_long_tests().into_iter();
    let long = long.map(|options| job(&options, "", Length::Long));
    repeated.into_iter().chain(short).chain(long).collect()
}

/// Prints the sums of the runs. Counts a test for each repeated run, which passes if its trace is that of the first.
pub(super) fn compare(results: &[JobResult]) -> Tally {
    let runs = || results.iter().filter(|run| run.id.program == SUITE);
    let (mut harvest, mut tally) = (Harvest::default(), Tally::default());
    for run in runs() {
        let name = run.id.name.strip_suffix(AGAIN);
        let Some(first) = runs().find(|first| Some(first.id.name.as_str()) == name) else {
            harvest.add(outcome(run));
            continue;
        };
        let [one, other] = [first, run].map(|run| outcome(run).trace());
        console::say(&format!(
            "traces of two runs of one seed: {one} and {other}"
        ));
        tally = tally + Tally::of_test(one == other && !one.is_empty());
    }
    if harvest.runs() > 0 {
        harvest.lines().iter().for_each(|line| console::say(line));
    }
    tally
}

fn outcome(run: &JobResult) -> Outcome {
    let seed = run
        .id
        .name
        .split(' ')
        .nth(1)
        .and_then(|seed| seed.parse().ok());
    let Finished { success, output } = &run.finished;
    Outcome::read(seed.unwrap_or_default(), *success, output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_run_must_have_the_same_trace() {
        let compared = |traces: [&str; 2]| {
            let jobs = jobs(Path::new("simulation"));
            let result = |(job, trace): (Job, &str)| JobResult {
                id: job.id,
                cost: Default::default(),
                tally: Tally::of_test(true),
                finished: Finished {
                    success: true,
                    output: format!(r#"{{"violations":[],"trace":"{trace}"}}"#),
                },
            };
            compare(&jobs.into_iter().zip(traces).map(result).collect::<Vec<_>>())
        };
        assert_eq!(compared(["ab", "ab"]), Tally::of_test(true));
        assert_eq!(compared(["ab", "cd"]), Tally::of_test(false));
    }
}
