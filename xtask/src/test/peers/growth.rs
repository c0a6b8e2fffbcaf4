//! `cargo xtask bench-growth`: fills a store with random keys, and compares it with a small store of the same program.
//!
//! ```text
//!   first half of the objects ─> second half, whose writes are counted ─> rest ─> loads in alternating turns
//! ```
//!
//! The loads read and overwrite the first half, so they meet the oldest rows.

mod files;

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::built::Built;
use super::deployment::{Deployment, cairn};
use super::layout::Layout;
use super::processes;
use super::running::{Running, measure};
use super::table::{middle, number};
use crate::console;
use files::{FileHistory, FileSizes};

const USAGE: &str =
    "usage: cargo xtask bench-growth PROGRAM ... [--objects N] [--seconds N] [--generator PROGRAM]";
const LARGE_OBJECTS: u32 = 5_000_000;
const SMALL_OBJECTS: u32 = 100_000;
const MEMORY: &str = "1GiB";
const OBJECTS: &str = "--size 256 --random-keys";
/// The loads that write come last, because the merges that they cause would count as the cost of reads.
const LOADS: [&str; 5] = ["get", "head", "list", "overwrite", "delete"];
/// The objects that a turn of `delete` creates and deletes.
const DELETED: u32 = 10_000;
const ROUNDS: usize = 5;
/// A store is at rest if it writes less than this during [`REST`], which is longer than the pause between two flushes.
const WRITTEN_AT_REST: f64 = 1e6;
const REST: Duration = Duration::from_secs(12);
/// A store at rest replaces its two checkpoints and shortens its log within this time.
const SETTLING: Duration = Duration::from_secs(100);

/// A figure with its title.
type Figure = (String, f64);

/// A running store with its objects.
struct FilledStore {
    running: Running,
    directory: PathBuf,
    half: u32,
}

/// Prints a table with a column for each program.
pub(crate) fn run(words: &[&str]) -> Result<(), String> {
    let built = Built::parse(words, USAGE)?;
    let objects = built.objects.unwrap_or(LARGE_OBJECTS);
    let (mut stores, mut columns) = (Vec::new(), Vec::new());
    for program in &built.programs {
        console::say(&format!("filling the stores of {}", program.display()));
        let small = FilledStore::start(program, SMALL_OBJECTS)?;
        small.fill(&built.generator)?;
        let large = FilledStore::start(program, objects)?;
        columns.push(large.fill(&built.generator)?);
        stores.push([small, large]);
    }
    std::thread::sleep(SETTLING);
    for ([_, large], column) in stores.iter().zip(&mut columns) {
        column.extend(large.stored());
    }
    for load in LOADS {
        console::say(&format!("measuring {load}"));
        let mut turns = vec![Vec::new(); stores.len()];
        for _ in 0..ROUNDS {
            for ([small, large], turns) in stores.iter().zip(&mut turns) {
                turns.push((small.cpu_time(&built, load)?, large.cpu_time(&built, load)?));
            }
        }
        for (turns, column) in turns.iter().zip(&mut columns) {
            let large = middle(turns.iter().map(|(_, large)| *large));
            let ratio = middle(turns.iter().map(|(small, large)| large / small));
            column.push((format!("{load}: CPU µs"), large));
            column.push((format!("{load}: against the small store"), ratio));
        }
    }
    for ([_, large], column) in stores.iter().zip(&mut columns) {
        let peak = processes::peak_memory(&large.running.pids)?;
        column.push(("peak memory, MiB".to_owned(), peak / 1_048_576.0));
    }
    console::say(&built.table(&rows(&columns)));
    Ok(())
}

fn rows(columns: &[Vec<Figure>]) -> Vec<(String, Vec<String>)> {
    let titles = columns.first().into_iter().flatten().enumerate();
    let row = |(at, (title, _)): (usize, &Figure)| {
        let figures = columns.iter().filter_map(|column| column.get(at));
        let cells = figures.map(|(_, value)| number(*value));
        (title.clone(), cells.collect())
    };
    titles.map(row).collect()
}

impl FilledStore {
    fn start(program: &Path, objects: u32) -> Result<Self, String> {
        let mut deployment = Deployment::new(Layout::OneDirectory, false)?;
        cairn::start(&mut deployment, program, None, Some(MEMORY))?;
        Ok(Self {
            directory: deployment.folder().to_owned(),
            running: Running::deployed(deployment),
            half: objects.div_ceil(2),
        })
    }

    /// Returns the CPU time per request in microseconds.
    fn bench(&self, generator: &Path, arguments: &str) -> Result<f64, String> {
        let arguments = format!("{arguments} {OBJECTS}");
        let measured = measure(&mut self.running.bench(generator, &arguments))?;
        match measured.failed + measured.slow_down {
            0 => Ok(measured.server),
            missing => Err(format!("{missing} requests of `{arguments}` have failed")),
        }
    }

    fn cpu_time(&self, built: &Built, load: &str) -> Result<f64, String> {
        let objects = if load == "delete" { DELETED } else { self.half };
        let seconds = built.seconds.unwrap_or(2);
        let arguments = format!("{load} --objects {objects} --seconds {seconds} --warm-up 0");
        self.bench(&built.generator, &arguments)
    }

    /// Creates the objects. Returns what each object of the second half has cost, and the space per object at the end.
    fn fill(&self, generator: &Path) -> Result<Vec<Figure>, String> {
        let half = self.half;
        self.bench(
            generator,
            &format!("head --objects {half} --requests 1 --clients 64"),
        )?;
        let [all_before, journal_before] = self.written_by_threads()?;
        let (cpu_time, created) = FileHistory::during(&self.directory, || {
            let cpu_time = self.bench(generator, &format!("put --requests {half} --clients 64"))?;
            self.wait_for_rest().map(|()| cpu_time)
        });
        let [all, journal] = self.written_by_threads()?;
        let (all, journal) = (all - all_before, journal - journal_before);
        let written = [
            ("all", all),
            ("journal", journal),
            ("store", all - journal - created.checkpoints),
            ("checkpoints", created.checkpoints),
            ("of the store: change log", created.change_log),
        ];
        let half = f64::from(half);
        let stored = FileSizes::of(&self.directory).all() / half / 2.0;
        let mut figures = vec![("put: CPU µs".to_owned(), cpu_time?)];
        figures.extend(written.map(|(cause, bytes)| (format!("written: {cause}"), bytes / half)));
        figures.push(("stored right after the last write".to_owned(), stored));
        Ok(figures)
    }

    /// Returns the space per object.
    fn stored(&self) -> [Figure; 5] {
        let files = FileSizes::of(&self.directory);
        let stored = [
            ("all", files.all()),
            ("journal", files.journal),
            ("store", files.change_log + files.rest),
            ("checkpoints", files.checkpoints),
            ("of the store: change log", files.change_log),
        ];
        let objects = f64::from(self.half) * 2.0;
        stored.map(|(part, bytes)| (format!("stored: {part}"), bytes / objects))
    }

    /// The bytes that all threads and the journal have written. Merges cannot be counted, because their threads end with them.
    fn written_by_threads(&self) -> Result<[f64; 2], String> {
        let pids = &self.running.pids;
        Ok([
            processes::written(pids)?,
            processes::written_by(pids, "cairn-journal")?,
        ])
    }

    fn wait_for_rest(&self) -> Result<(), String> {
        loop {
            let before = processes::written(&self.running.pids)?;
            std::thread::sleep(REST);
            if processes::written(&self.running.pids)? - before < WRITTEN_AT_REST {
                return Ok(());
            }
        }
    }
}
