//! Plants known bugs, one in each job, to show that the checks of the simulation find them.
//!
//! A bug is found if a run reports a violation or panics, and the same seed and workload pass without the bug.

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
/// Runs the command in its arguments with one seed after the other. The first seed that fails is repeated without the bug.
const SCRIPT: &str = r#"for seed in $SEEDS; do
  echo "== seed $seed"
  "$@" --seed "$seed" && continue
  echo "== control"
  exec "$@" --seed "$seed" --control
done"#;

/// The result of the hunt for one bug.
#[derive(Debug, PartialEq, Eq)]
enum HuntVerdict {
    Found {
        seed: String,
        evidence: String,
    },
    /// All seeds have passed.
    Missed,
    /// A run has failed without a violation or a panic, for example with a usage error.
    NoEvidence {
        seed: String,
    },
    /// The seed also fails without the bug.
    ControlFailed {
        seed: String,
    },
}

impl HuntVerdict {
    /// Reads the output of [`SCRIPT`].
    fn of(hunt: &Finished) -> Self {
        let last_seed = hunt.output.rsplit("== seed ").next().unwrap_or_default();
        let Some((planted, control)) = last_seed.split_once("== control\n") else {
            return Self::Missed;
        };
        let seed = planted.lines().next().unwrap_or_default().to_owned();
        let outcome = Outcome::read(0, false, planted);
        let Some(evidence) = outcome.reported_violation().or(panic_message(planted)) else {
            return Self::NoEvidence { seed };
        };
        if Outcome::read(0, hunt.success, control).is_failure() {
            return Self::ControlFailed { seed };
        }
        Self::Found {
            seed,
            evidence: evidence.to_owned(),
        }
    }
}

/// The first line of the message of the first panic.
fn panic_message(output: &str) -> Option<&str> {
    output
        .lines()
        .skip_while(|line| !line.contains(" panicked at "))
        .nth(1)
}

fn judge(hunt: &Finished) -> Tally {
    Tally::of_test(matches!(HuntVerdict::of(hunt), HuntVerdict::Found { .. }))
}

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
            judge,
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
        console::say("| bug | seed | first violation |\n|---|---|---|");
        console::say(&rows.join("\n"));
    }
}

fn row(bug: &str, hunt: &Finished) -> String {
    match HuntVerdict::of(hunt) {
        HuntVerdict::Found { seed, evidence } => format!("| {bug} | {seed} | {evidence:.110} |"),
        HuntVerdict::Missed => format!("| {bug} | | NOT FOUND |"),
        HuntVerdict::NoEvidence { seed } => {
            format!("| {bug} | {seed} | FAILED without a violation or a panic |")
        }
        HuntVerdict::ControlFailed { seed } => {
            format!("| {bug} | {seed} | FAILED without the bug, too |")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASS: &str = r#"echo '{"violations":[]}'"#;
    const VIOLATION: &str = r#"echo '{"violations":["lost"]}'; exit 1"#;
    const PANIC: &str = r"printf 'thread main panicked at a.rs:1:1:\nlost\n'; exit 101";

    /// Hunts with a simulation whose third seed runs one of these scripts, and whose other seeds pass.
    fn hunt(with_bug: &str, control: &str) -> Finished {
        let simulation =
            format!(r#"case "$2$3" in 3) {with_bug};; 3--control) {control};; *) {PASS};; esac"#);
        let mut hunt = Command::new("sh");
        hunt.env("SEEDS", "1 2 3 4").args(["-c", SCRIPT, "hunt"]);
        hunt.args(["sh", "-c", &simulation, "simulation"]);
        run_quiet(&mut hunt, Path::new("."))
    }

    #[test]
    fn a_hunt_ends_with_the_first_seed_that_fails() {
        for with_bug in [VIOLATION, PANIC] {
            let hunt = hunt(with_bug, PASS);
            assert_eq!(row("bug", &hunt), "| bug | 3 | lost |");
            assert_eq!(judge(&hunt), Tally::of_test(true));
        }
    }

    #[test]
    fn a_find_needs_evidence_and_a_control_that_passes() {
        let seed = || "3".to_owned();
        for (with_bug, control, expected) in [
            (PASS, PASS, HuntVerdict::Missed),
            (
                "echo usage; exit 2",
                PASS,
                HuntVerdict::NoEvidence { seed: seed() },
            ),
            ("kill -9 $$", PASS, HuntVerdict::NoEvidence { seed: seed() }),
            (
                VIOLATION,
                VIOLATION,
                HuntVerdict::ControlFailed { seed: seed() },
            ),
            (
                VIOLATION,
                PANIC,
                HuntVerdict::ControlFailed { seed: seed() },
            ),
            (
                VIOLATION,
                "true",
                HuntVerdict::ControlFailed { seed: seed() },
            ),
        ] {
            let hunt = hunt(with_bug, control);
            assert_eq!(HuntVerdict::of(&hunt), expected, "{with_bug}, {control}");
            assert_eq!(judge(&hunt), Tally::of_test(false));
        }
    }
}
