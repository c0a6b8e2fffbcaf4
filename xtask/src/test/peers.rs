//! `cargo xtask bench-peers`: puts the same load on Cairn and on other servers, in alternation, and prints a table.
//!
//! ```text
//!   Cairn ──┐
//!   MinIO ──┼─ for each round, load and server: cairn bench, aws or mc ─► middle of the rounds ─► tables
//!   Garage ─┘
//! ```
//!
//! All servers run on this machine at the same time, and one at a time has load. What a server has not written yet is
//! synced before the next one has its turn. `docs/deployment/benchmarks.md` describes the options and the conditions.
//!
//! [`counts`], [`growth`], [`soak`] and [`callgrind`] measure Cairn alone, with the same deployments.

pub(super) mod built;
pub(super) mod callgrind;
mod counts;
mod deployment;
mod file_copy;
mod growth;
mod hard_disks;
mod layout;
mod loads;
mod options;
mod processes;
mod reports;
mod running;
mod servers;
mod soak;
mod table;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(crate) use counts::run as bench_counts;
pub(crate) use growth::run as bench_growth;
pub(crate) use hard_disks::keeper::{COMMAND as DISK_KEEPER, run as keep_disks};
pub(crate) use options::Options;
pub(crate) use soak::run as bench_soak;

use super::{Bench, Build};
use crate::console;
use crate::measured::Measured;
use crate::subprocess::{cargo, run_quiet, run_shown};
use layout::Layout;
use loads::{Load, LoadKind};
use running::{Running, measure};
use servers::{LAUNCHER, Server};
use table::Row;

const RAW_REQUESTS: &str = include_str!("peers/raw_requests.py");

/// The default seconds of a turn on hard disks, and of its warm-up. Requests wait for seconds there.
const HARD_DISK_SECONDS: usize = 20;
const HARD_DISK_WARM_UP: usize = 5;
/// How often the page cache of hard disks is dropped. The mixed load needs longer to read each of its objects once, and
/// data that was read ahead is used sooner.
const EVICTION_INTERVAL: Duration = Duration::from_secs(2);

/// Prints the tables of each layout. Returns whether all are complete.
pub(super) fn run(bench: &Bench<'_>, options: &Options) -> bool {
    let ran = install(bench, options).and_then(|programs| {
        let generator = options.generator.as_ref().or(programs.first());
        let generator = existing(generator.ok_or("no program makes the load")?)?;
        let comparison_in = |layout| Comparison {
            bench,
            options,
            layout,
            programs: &programs,
            generator: &generator,
        };
        let mut complete = true;
        for &layout in &options.layouts {
            if let Some(why) = layout.obstacle() {
                console::say(&format!("skipped: {}: {why}", layout.name()));
                continue;
            }
            let rows = comparison_in(layout).measure()?;
            let servers = options.all_servers().into_iter();
            let titles: Vec<String> = servers.map(|server| server.title(options)).collect();
            let coding = options
                .coding_of(layout)
                .map(|coding| format!(", coding {coding}"));
            console::say(&format!(
                "\n{}{}\n",
                layout.name(),
                coding.unwrap_or_default()
            ));
            console::say(&table::render(&titles, &rows));
            complete &= rows.iter().all(Row::is_complete);
        }
        for report in &options.reports {
            let table = report.measure(&comparison_in(report.layout()));
            complete &= table.is_ok();
            let text = table.unwrap_or_else(|why| why);
            console::say(&format!("\n{}\n\n{text}", report.name()));
        }
        Ok(complete)
    });
    ran.unwrap_or_else(|why| {
        console::say(&why);
        false
    })
}

/// The comparison of all servers in one layout.
struct Comparison<'a> {
    bench: &'a Bench<'a>,
    options: &'a Options,
    layout: Layout,
    /// The builds of Cairn that are measured.
    programs: &'a [PathBuf],
    /// The Cairn whose `bench` makes the load.
    generator: &'a Path,
}

impl Comparison<'_> {
    fn measure(&self) -> Result<Vec<Row>, String> {
        let options = self.options;
        let servers = options.all_servers();
        let running = self.start(&servers)?;
        let loads = options.loads_of(self.layout);
        let mut rows: Vec<Row> = loads
            .iter()
            .map(|load| Row::new(load, servers.len()))
            .collect();
        for round in 0..options.rounds {
            console::say(&format!("round {} of {}", round + 1, options.rounds));
            for (load, row) in loads.iter().zip(&mut rows) {
                // The servers take turns at being the first.
                for turn in 0..servers.len() {
                    let at = (turn + round) % servers.len();
                    let Some((server, running)) = servers.get(at).zip(running.get(at)) else {
                        continue;
                    };
                    match self.take_turn(*server, running, load) {
                        Ok(measured) => row.add(at, &measured),
                        Err(why) => {
                            let title = server.title(options);
                            console::say(&format!("{title}, {}: {why}", load.name()));
                            row.add_failed_turn(at);
                        }
                    }
                }
            }
        }
        Ok(rows)
    }

    /// Starts all servers at once, because most of a start is waiting.
    fn start(&self, servers: &[Server]) -> Result<Vec<Running>, String> {
        let start = |server: Server| {
            let name = server.title(self.options);
            console::say(&format!("starting {name}"));
            let running = server.start(self).map_err(|why| format!("{name}: {why}"))?;
            console::say(&format!(
                "{name} is ready, with the process ids {}",
                running.pids
            ));
            Ok(running)
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> = servers
                .iter()
                .map(|&server| scope.spawn(move || start(server)))
                .collect();
            let panicked = |_| Err("the start of a server panicked".to_owned());
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap_or_else(panicked))
                .collect()
        })
    }

    /// Runs one load on one server. Hard disks get the objects for reads before they become slow.
    fn take_turn(
        &self,
        server: Server,
        running: &Running,
        load: &Load,
    ) -> Result<Measured, String> {
        let Options {
            seconds, warm_up, ..
        } = *self.options;
        let is_uncached = load.kind == LoadKind::Uncached || running.hard_disks().is_some();
        let preparation = if is_uncached {
            load.preparation()
        } else {
            load.cache_filling()
        };
        if let Some(preparation) = preparation {
            self.generate(running, &preparation)?;
        }
        let Some(disks) = running.hard_disks() else {
            run_quiet(&mut Command::new("sync"), self.bench.repository.root());
            if let Some(store) = running.deployment.as_ref().filter(|_| is_uncached) {
                deployment::evict_files(store.folder());
            }
            return self.under_load(server, running, load, seconds, warm_up.unwrap_or(1));
        };
        let seconds = seconds.or(Some(HARD_DISK_SECONDS));
        let turn = || {
            self.under_load(
                server,
                running,
                load,
                seconds,
                warm_up.unwrap_or(HARD_DISK_WARM_UP),
            )
        };
        let (measured, usage) = disks.measure(Some(EVICTION_INTERVAL), turn)?;
        let title = server.title(self.options);
        console::say(&format!("{title}, {}: {usage}", load.name()));
        Ok(measured)
    }

    fn under_load(
        &self,
        server: Server,
        running: &Running,
        load: &Load,
        seconds: Option<usize>,
        warm_up: usize,
    ) -> Result<Measured, String> {
        let generate = || self.generate(running, &load.arguments(seconds, warm_up));
        match load.kind {
            LoadKind::Timed | LoadKind::Warp => generate(),
            // All requests lie within the measured time, so the rate includes the time in which a client has finished.
            LoadKind::Uncached => generate().map(|measured| Measured {
                mean: measured.clients as f64 * 1e6 / measured.per_second,
                ..measured
            }),
            LoadKind::Scripted => {
                let mut python = running.client(Path::new("python3"));
                python.args([
                    "-c",
                    RAW_REQUESTS,
                    load.work,
                    &load.bytes()?.to_string(),
                    load.clients,
                ]);
                let times = [seconds.unwrap_or(loads::TURN_SECONDS), warm_up];
                measure(python.args(times.map(|seconds| seconds.to_string())))
            }
            LoadKind::Copy(tool) => {
                let client = tool.client(&self.bench.clients(), self.program_of(server));
                file_copy::measure(&client, running, load)
            }
        }
    }

    /// Returns the program of a server that is a Cairn.
    fn program_of(&self, server: Server) -> Option<&Path> {
        match server {
            Server::Cairn(index) => self.programs.get(index).map(PathBuf::as_path),
            Server::MinIo | Server::Garage | Server::SeaweedFs => None,
        }
    }

    /// Runs `cairn bench`.
    fn generate(&self, server: &Running, arguments: &[String]) -> Result<Measured, String> {
        let mut command = server.client(self.generator);
        let measured = measure(command.args(["bench", "--json"]).args(arguments))?;
        if measured.per_second > 0.0 {
            Ok(measured)
        } else {
            Err("no request succeeded in the measured time".to_owned())
        }
    }
}

/// Installs or builds all programs. Returns the builds of Cairn that are measured.
fn install(bench: &Bench<'_>, options: &Options) -> Result<Vec<PathBuf>, String> {
    for server in &options.servers {
        server.install(bench)?;
    }
    for &layout in &options.layouts {
        for load in options.loads_of(layout) {
            if let LoadKind::Copy(tool) = load.kind {
                tool.install(bench)?;
            }
        }
    }
    let needs_build = options.cairn.is_empty() || !bench.binaries().join(LAUNCHER).exists();
    if needs_build && options.servers.contains(&Server::SeaweedFs) && !Build::binaries(bench) {
        return Err(format!("the build of {LAUNCHER} failed"));
    }
    if !options.cairn.is_empty() {
        return options.cairn.iter().map(|path| existing(path)).collect();
    }
    let mut build = cargo();
    build.args(["build", "--locked", "--release", "-p", "cairn"]);
    if !run_shown(&mut build, bench.repository.root()).success {
        return Err("the build failed".to_owned());
    }
    Ok(vec![bench.target.join("release/cairn")])
}

/// The absolute path of a program, which runs in another folder.
fn existing(program: &Path) -> Result<PathBuf, String> {
    program
        .canonicalize()
        .map_err(|why| format!("{}: {why}", program.display()))
}
