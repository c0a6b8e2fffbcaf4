//! Plants known bugs, one in each job, to show that the checks of the simulation find them.

use std::path::Path;
use std::process::Command;

use super::harvest::Outcome;
use super::options::Options;
use crate::console;
use crate::subprocess::{Finished, run_quiet};
use crate::test::{Job, JobResult, Length, Tally, TestId};

/// The long run divides the bugs among this many parts.
const PARTS: usize = 6;
/// The programs of the jobs are this text and the number of their part.
const SUITE: &str = "suite/hunt-";
/// Bugs whose situations are too rare in a storm. The model of `tests/explorer` finds them in every short run, except
/// those of the exchange, which the histories of `cairn-exchange` find.
const RARE: [&str; 8] = [
    "bypass-ignores-holds",
    "clock-counter-overflows",
    "clock-falls",
    "exchange-relays-half-round",
    "exchange-seals-early",
    "past-border-off-by-one",
    "retention-ends-in-clock-jump",
    "shared-annotations-changed",
];
/// Runs the command in its arguments with one seed after the other, and succeeds as soon as a run fails.
const SCRIPT: &str = r#"for seed in $SEEDS; do "$@" --seed "$seed" || exit 0; done; exit 1"#;

/// Returns the jobs of the long run.
pub(super) fn jobs_of_tests(program: &Path) -> Result<Vec<Job>, String> {
    let mut jobs = jobs(program, &Options::of_hunt_in_tests())?;
    jobs.retain(|job| !RARE.contains(&job.id.name.as_str()));
    Ok(jobs)
}

/// Returns a job for each bug that `options` select. A job passes if one of its seeds finds the bug.
pub(super) fn jobs(program: &Path, options: &Options) -> Result<Vec<Job>, String> {
    let listed = run_quiet(Command::new(program).arg("--list-bugs"), Path::new("."));
    if !listed.success {
        return Err(format!("the simulation lists no bugs: {}", listed.output));
    }
    let seeds = options.first..options.first + options.seeds;
    let seeds = Vec::from_iter(seeds.map(|seed| seed.to_string())).join(" ");
    // Neighbours in the list cost about the same, so they go to different parts.
    let job = |(index, bug): (usize, &str)| {
        let mut command = Command::new("sh");
        command.env("SEEDS", &seeds);
        command.args(["-c", SCRIPT, "hunt"]).arg(program);
        command.args(options.of_any_seed()).args(["--plant", bug]);
        Job {
            id: TestId::new(&format!("{SUITE}{}", index % PARTS + 1), bug),
            length: Length::Long,
            command,
            judge: |finished| Tally::of_test(finished.success),
        }
    };
    let is_wanted = |bug: &str| options.only.as_deref().is_none_or(|only| only == bug);
    let bugs = listed.output.lines().enumerate();
    Ok(bugs.filter(|(_, bug)| is_wanted(bug)).map(job).collect())
}

/// Prints a table of the hunts among `results`, if there are any.
pub(super) fn print(results: &[JobResult]) {
    let hunts = results
        .iter()
        .filter(|job| job.id.program.starts_with(SUITE));
    let rows: Vec<String> = hunts.map(|job| row(&job.id.name, &job.finished)).collect();
    if !rows.is_empty() {
        console::say("| bug | seeds | first violation |\n|---|---|---|");
        console::say(&rows.join("\n"));
    }
}

fn row(bug: &str, hunt: &Finished) -> String {
    let has_passed = |line: &str| !Outcome::read(0, true, line).is_failure();
    let lines: Vec<&str> = hunt.output.lines().collect();
    let runs = lines.split(|line| has_passed(line));
    let (count, last) = runs.enumerate().last().unwrap_or_default();
    if !hunt.success {
        return format!("| {bug} | not found in {count} | |");
    }
    let outcome = Outcome::read(0, false, &last.join("\n"));
    format!("| {bug} | {} | {:.110} |", count + 1, outcome.first())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hunt_ends_with_the_first_seed_that_fails() {
        // The seed is the last argument.
        let simulation = r#"if [ "$2" = 3 ]; then echo '{"violations":["lost"]}'; exit 1; fi
            echo '{"violations":[]}'"#;
        let hunted = |seeds: &str| {
            let mut hunt = Command::new("sh");
            hunt.env("SEEDS", seeds).args(["-c", SCRIPT, "hunt"]);
            hunt.args(["sh", "-c", simulation, "simulation"]);
            row("bug", &run_quiet(&mut hunt, Path::new(".")))
        };
        assert_eq!(hunted("1 2 3 4"), "| bug | 3 | lost |");
        assert_eq!(hunted("1 2"), "| bug | not found in 2 | |");
    }
}
