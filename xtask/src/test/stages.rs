//! Records the wall time, the CPU time and the counts of each stage of a run.

use cairn_harness::patience::Stopwatch;

use super::runner::Cost;
use super::tally::Tally;
use super::{Bench, times};
use crate::console;
use crate::cpu_time;

/// The stages that have ended.
#[derive(Default)]
pub(super) struct Stages {
    lines: Vec<String>,
    cost: Cost,
    tally: Tally,
}

impl Stages {
    /// Begins a run, and with it the table of its test times.
    pub(super) fn begin(bench: &Bench<'_>) -> Self {
        times::begin(&bench.target);
        Self::default()
    }

    /// Runs a stage.
    pub(super) fn run(&mut self, name: &str, stage: impl FnOnce() -> Tally) {
        console::heading(name);
        let (watch, cpu_before) = (Stopwatch::start(), cpu_time::of_this_program());
        let tally = stage();
        let cost = Cost {
            wall: watch.elapsed(),
            cpu: cpu_time::of_this_program().saturating_sub(cpu_before),
        };
        self.lines.push(format!("{name:<40}{cost}   {tally}"));
        self.cost = self.cost + cost;
        self.tally = self.tally + tally;
    }

    /// Shows a share of the last stage in a line of its own.
    pub(super) fn add_detail(&mut self, name: &str, cost: Cost) {
        self.lines.push(format!("  {name:<38}{cost}"));
    }

    /// Prints the stages, and the total in the last line.
    pub(super) fn finish(self) -> Tally {
        console::heading("stages");
        self.lines.iter().for_each(|line| console::say(line));
        console::say(&format!("{:<40}{}", "all", self.cost));
        console::say(&self.tally.to_string());
        self.tally
    }
}
