//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use crate::plan::Kind;

const USAGE: &str = "usage: cargo xtask chaos [--seed FIRST] [--seeds COUNT] [--minutes COUNT] [--jobs COUNT] \
    [--only KIND,...] [--steps COUNT] [--keep-going] [--plan] [--cairn PROGRAM] [--alerts FILE] [--logs DIR]";

/// The number of steps of a seed without `--only`.
const STEPS: usize = 4;
/// The most steps of a seed. The disks are in memory, and every step adds garbage to them.
const STEPS_MAX: usize = 35;
/// The most clusters at a time. Each has twelve loop devices and needs about 2 GB of memory.
const JOBS_MAX: usize = 16;

/// What the user has asked for.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    /// The first seed. By default it comes from the clock.
    pub(crate) seed: Option<u64>,
    /// The least number of seeds.
    pub(crate) seeds: u64,
    /// Further seeds begin until this time has passed.
    pub(crate) duration: Duration,
    /// The number of seeds that run at the same time.
    pub(crate) jobs: usize,
    /// The kinds of the steps, in this order. If it is empty, the seed picks them.
    pub(crate) only: Vec<Kind>,
    pub(crate) steps: usize,
    /// Whether the run goes on after a violation, with a new cluster.
    pub(crate) keep_going: bool,
    /// Whether the steps are only printed.
    pub(crate) plan: bool,
    pub(crate) cairn: Option<PathBuf>,
    /// The alert rules, if they are not those of this repository.
    pub(crate) alerts: Option<PathBuf>,
    /// The folder below which the logs are kept.
    pub(crate) logs: Option<PathBuf>,
}

impl Options {
    pub(crate) fn parse(words: &[String]) -> Result<Self, String> {
        let mut options = Self {
            seeds: 1,
            jobs: 1,
            ..Self::default()
        };
        let mut steps = None;
        let mut words = words.iter();
        while let Some(flag) = words.next() {
            let mut value = || words.next().ok_or(format!("{flag} needs a value"));
            match flag.as_str() {
                "--seed" => options.seed = Some(number(flag, value()?, 0, u64::MAX)?),
                "--seeds" => options.seeds = number(flag, value()?, 1, 1_000_000)?,
                "--minutes" => {
                    options.duration = Duration::from_mins(number(flag, value()?, 0, 1_000_000)?);
                }
                "--jobs" => options.jobs = number(flag, value()?, 1, JOBS_MAX)?,
                "--steps" => steps = Some(number(flag, value()?, 1, STEPS_MAX)?),
                "--only" => {
                    let kinds = value()?.split(',').map(Kind::named);
                    options.only = kinds.collect::<Result<_, _>>()?;
                }
                "--keep-going" => options.keep_going = true,
                "--plan" => options.plan = true,
                "--cairn" => options.cairn = Some(value()?.into()),
                "--alerts" => options.alerts = Some(value()?.into()),
                "--logs" => options.logs = Some(value()?.into()),
                _ => return Err(format!("{USAGE}\nThe kinds are {}", Kind::list())),
            }
        }
        options.steps = steps.unwrap_or(match options.only.len() {
            0 => STEPS,
            kinds => kinds.min(STEPS_MAX),
        });
        Ok(options)
    }
}

fn number<N>(flag: &str, text: &str, least: N, most: N) -> Result<N, String>
where
    N: std::str::FromStr + PartialOrd + std::fmt::Display,
{
    match text.parse() {
        Ok(number) if least <= number && number <= most => Ok(number),
        _ => Err(format!("{flag} needs a number from {least} to {most}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Options::parse(&words)
    }

    #[test]
    fn each_named_kind_is_one_step() {
        let options = parse("--seed 7 --only kill,full-disk --minutes 2").unwrap();
        assert_eq!(options.only, [Kind::Kill, Kind::FullDisk]);
        assert_eq!((options.seed, options.steps), (Some(7), 2));
        assert_eq!(options.duration, Duration::from_mins(2));
        assert_eq!(parse("").unwrap().steps, STEPS);
    }

    #[test]
    fn bad_words_are_refused() {
        for line in ["--seed", "--seed x", "--jobs 0", "--steps 99", "kill"] {
            assert!(parse(line).is_err(), "{line}");
        }
        assert!(parse("--only kil").unwrap_err().contains("hung-disk"));
    }
}
