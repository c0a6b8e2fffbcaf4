//! Command line options of the simulation.

use std::path::PathBuf;
use std::time::Duration;

use cairn_model::planted::{Area, Bug};

use crate::focus::Focus;

pub(crate) const USAGE: &str =
    "usage: sim_cluster --seed N [--rounds N] [--minutes N] [--plant BUG [--control]] \
[--sites N] [--loss] [--receipts] [--moves] [--codings] [--layouts] [--calm] [--restore] [--brief] [--trace FILE] [--log FILTER]
       sim_cluster --list-bugs";

/// Options of a run.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) seed: u64,
    /// Number of storms. The cluster recovers and is checked after each. Without any, only replication is tested,
    /// only the round trip of slots, only the life of three machines, or only the directed events of sites.
    pub(crate) rounds: u64,
    /// Duration of a storm.
    pub(crate) storm: Duration,
    pub(crate) plant: Option<Bug>,
    /// Runs the workload that `plant` selects, but without the bug.
    pub(crate) control: bool,
    /// Number of clusters that are sites of each other, or 0 for a cluster on its own.
    pub(crate) sites: u64,
    /// Runs only the loss of a site.
    pub(crate) loss: bool,
    /// Runs four clusters with logs of receipts, which are witnesses of each other.
    pub(crate) receipts: bool,
    /// Concentrates on moves, releases and automatic repair, as a run with one of their bugs does.
    pub(crate) moves: bool,
    /// Runs three machines with several disks and changes their coding, as a run with a bug of pools does.
    pub(crate) codings: bool,
    /// Only checks the promises of the status, in a layout that the seed chooses.
    pub(crate) layouts: bool,
    /// Runs without faults. Errors are then in the simulation itself or in the normal operation of the
    /// product.
    pub(crate) calm: bool,
    /// Restores the cluster from a backup after each storm. Without it, the seed decides.
    pub(crate) restore: bool,
    /// Ends after the checks of the first storm, without a restore. With `layouts`, tries only a few cases.
    pub(crate) brief: bool,
    /// File for all notes of the trace.
    pub(crate) trace: Option<PathBuf>,
    /// Filter for the log output.
    pub(crate) log: Option<String>,
}

/// Whether the command line asks only for the names of the planted bugs.
pub(crate) fn asks_for_bugs(mut words: impl Iterator<Item = String>) -> bool {
    words.next().as_deref() == Some("--list-bugs") && words.next().is_none()
}

impl Options {
    /// Parses the command line.
    pub(crate) fn parse(words: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Self {
            seed: 0,
            rounds: 2,
            storm: Duration::from_secs(120),
            plant: None,
            control: false,
            sites: 0,
            loss: false,
            receipts: false,
            moves: false,
            codings: false,
            layouts: false,
            calm: false,
            restore: false,
            brief: false,
            trace: None,
            log: None,
        };
        let mut words = words;
        let mut seed = None;
        while let Some(word) = words.next() {
            if let Some(flag) = options.flag(&word) {
                *flag = true;
                continue;
            }
            let value = words
                .next()
                .ok_or_else(|| format!("{word} needs a value"))?;
            let number = || {
                value
                    .parse::<u64>()
                    .map_err(|_| format!("{word} needs a number instead of {value}"))
            };
            match word.as_str() {
                "--seed" => seed = Some(number()?),
                "--rounds" => options.rounds = number()?,
                "--sites" => options.sites = number()?.clamp(2, 8),
                "--minutes" => options.storm = Duration::from_secs(60 * number()?),
                "--plant" => {
                    options.plant = Some(value.parse().map_err(|_| format!("unknown bug {value}"))?)
                }
                "--trace" => options.trace = Some(value.into()),
                "--log" => options.log = Some(value),
                _ => return Err(format!("unknown option {word}")),
            }
        }
        options.seed = seed.ok_or("--seed is missing")?;
        match options.plant.map(Bug::area) {
            Some(Area::SiteRules | Area::Exchange) if options.sites == 0 => options.sites = 3,
            Some(Area::Receipts) => options.receipts = true,
            _ => {}
        }
        options.check()?;
        Ok(options)
    }

    /// Refuses options that do not go together.
    fn check(&self) -> Result<(), String> {
        if self.control && self.plant.is_none() {
            return Err("--control needs --plant".to_owned());
        }
        if self.loss && self.sites == 0 {
            return Err("--loss needs --sites".to_owned());
        }
        if self.receipts && self.sites != 0 {
            return Err("--receipts always runs four clusters, so it excludes --sites".to_owned());
        }
        if self.moves && (self.receipts || self.sites != 0 || self.plant.is_some()) {
            return Err("--moves excludes --sites, --receipts and --plant".to_owned());
        }
        let has_subject = self.receipts || self.sites != 0 || self.plant.is_some();
        if self.codings && (has_subject || self.moves || self.restore) {
            return Err(
                "--codings excludes --sites, --receipts, --plant, --moves and --restore".to_owned(),
            );
        }
        if self.layouts && (has_subject || self.moves || self.codings) {
            return Err("--layouts excludes the other subjects of a run".to_owned());
        }
        Ok(())
    }

    /// Returns the option without a value that has this name.
    fn flag(&mut self, name: &str) -> Option<&mut bool> {
        match name {
            "--moves" => Some(&mut self.moves),
            "--codings" => Some(&mut self.codings),
            "--layouts" => Some(&mut self.layouts),
            "--control" => Some(&mut self.control),
            "--calm" => Some(&mut self.calm),
            "--restore" => Some(&mut self.restore),
            "--brief" => Some(&mut self.brief),
            "--receipts" => Some(&mut self.receipts),
            "--loss" => Some(&mut self.loss),
            _ => None,
        }
    }

    /// What the run concentrates on, if anything.
    pub(crate) fn focus(&self) -> Option<Focus> {
        self.plant
            .map(Focus::of)
            .or(self.moves.then_some(Focus::MOVES))
            .or(self.codings.then_some(Focus::CODINGS))
            .or(self.layouts.then_some(Focus::LAYOUTS))
    }

    /// The command that repeats this run.
    pub(crate) fn command(&self) -> String {
        let minutes = self.storm.as_secs() / 60;
        let mut command = format!(
            "cargo xtask sim --seed {} --rounds {} --minutes {minutes}",
            self.seed, self.rounds
        );
        if let Some(bug) = self.plant {
            command += &format!(" --plant {}", bug.name());
        }
        if self.control {
            command += " --control";
        }
        if self.sites != 0 {
            command += &format!(" --sites {}", self.sites);
        }
        if self.loss {
            command += " --loss";
        }
        if self.receipts {
            command += " --receipts";
        }
        if self.moves {
            command += " --moves";
        }
        if self.codings {
            command += " --codings";
        }
        if self.layouts {
            command += " --layouts";
        }
        if self.calm {
            command += " --calm";
        }
        if self.brief {
            command += " --brief";
        }
        if self.restore {
            command += " --restore";
        }
        command
    }
}
