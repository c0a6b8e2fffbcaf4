//! `cargo xtask bench-peers` and `bench-floor`: puts the same load on Cairn and on other servers, in alternation,
//! and prints a table.
//!
//! ```text
//!   with-server ─ Cairn ──────┐
//!   with-peer ─── SeaweedFS ──┼─ for each round, load and server: cairn bench ─► middle of the rounds ─► table
//!   with-peer ─── JuiceFS ────┘
//! ```
//!
//! All servers run on this machine at the same time, each with one directory, and one at a time has load. Cairn and
//! MinIO answer a write after it was synced to the disk, the others before. What they have not written yet is synced
//! before the next server has its turn. Requests that a server refuses are counted, and the table shows their number.
//!
//! With `--cluster`, Cairn and MinIO have six directories and two parity shards, and their processes are in a virtual
//! network, see `with-cluster`.
//!
//! The floor is `gateway/examples/floor.rs`: hyper and the digests without a store. No S3 server on this machine can
//! need less CPU time.

mod loads;
mod options;
mod servers;
mod table;

use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) use options::Options;

use super::Bench;
use crate::console;
use crate::measured::Measured;
use crate::subprocess::{cargo, run_quiet, run_shown};
use loads::{CLUSTER_LOADS, LOADS, Load};
use servers::{Running, Server};
use table::Row;

/// Prints a table, or one for each layout. Returns whether all are complete.
pub(super) fn run(bench: &Bench<'_>, options: &Options) -> bool {
    let ran = install(bench, options).and_then(|cairn| {
        let layouts = options.layouts.iter().copied().map(Some);
        let layouts: Vec<Option<&str>> = if options.layouts.is_empty() {
            vec![None]
        } else {
            layouts.collect()
        };
        let mut complete = true;
        for layout in layouts {
            let rows = measure(bench, options, &cairn, layout)?;
            if let Some(layout) = layout {
                console::say(&format!("\n{layout}\n"));
            }
            console::say(&table::render(&options.all_servers(), &rows));
            complete &= rows.iter().all(Row::is_complete);
        }
        Ok(complete)
    });
    ran.unwrap_or_else(|why| {
        console::say(&why);
        false
    })
}

/// Installs or builds all servers. Returns the Cairn that is measured.
fn install(bench: &Bench<'_>, options: &Options) -> Result<PathBuf, String> {
    for server in &options.servers {
        server.install(bench)?;
    }
    program(bench, options)
}

fn measure(
    bench: &Bench<'_>,
    options: &Options,
    cairn: &Path,
    layout: Option<&str>,
) -> Result<Vec<Row>, String> {
    let servers = options.all_servers();
    let started = servers.iter().map(|server| {
        console::say(&format!("starting {}", server.title()));
        Running::start(server.command(bench, cairn, layout))
    });
    let running: Vec<Running> = started.collect::<Result<_, _>>()?;
    let loads: &'static [Load] = match layout {
        Some(_) => &CLUSTER_LOADS,
        None => &LOADS,
    };
    let row = |load| Row::new(load, servers.len());
    let mut rows: Vec<Row> = loads.iter().map(row).collect();
    for round in 0..options.rounds {
        console::say(&format!("round {} of {}", round + 1, options.rounds));
        for (load, row) in loads.iter().zip(&mut rows) {
            // The servers take turns at being the first.
            for turn in 0..servers.len() {
                let at = (turn + round) % servers.len();
                let Some((server, running)) = servers.get(at).zip(running.get(at)) else {
                    continue;
                };
                match under_load(bench.repository.root(), cairn, running, load) {
                    Ok(measured) => row.add(at, &measured),
                    Err(why) => console::say(&format!("{}: {why}", server.title())),
                }
            }
        }
    }
    Ok(rows)
}

/// Builds the programs that start the servers, and returns the Cairn that is measured.
fn program(bench: &Bench<'_>, options: &Options) -> Result<PathBuf, String> {
    let built = |what: &[&str]| {
        let mut build = cargo();
        build.args(["build", "--locked"]).args(what);
        if run_shown(&mut build, bench.repository.root()).success {
            Ok(())
        } else {
            Err("the build failed".to_owned())
        }
    };
    // The tests build the same, with the same features of all crates.
    built(&["--workspace", "--bins"])?;
    if options.servers.contains(&Server::Floor) {
        built(&["--release", "-p", "cairn-gateway", "--example", "floor"])?;
    }
    if let Some(cairn) = &options.cairn {
        let told = |why: std::io::Error| format!("{}: {why}", cairn.display());
        return cairn.canonicalize().map_err(told);
    }
    built(&["--release", "-p", "cairn"])?;
    Ok(bench.target.join("release/cairn"))
}

/// Runs one load on one server. Returns the output of the load if no request succeeded.
fn under_load(
    folder: &Path,
    cairn: &Path,
    server: &Running,
    load: &Load,
) -> Result<Measured, String> {
    run_quiet(&mut Command::new("sync"), folder);
    let mut command = server.client(cairn);
    command.arg("bench").args(load.arguments()).arg("--json");
    let finished = run_quiet(&mut command, folder);
    let measured = finished.output.lines().find_map(Measured::parse);
    measured
        .filter(|measured| measured.per_second > 0.0)
        .ok_or(finished.output)
}
