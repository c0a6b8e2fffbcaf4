//! Simulates a complete cluster in one process: three voters, six storage nodes, two gateways, clients and
//! faults. The seed determines every event.
//!
//! ```text
//!   main ─ options ─ seeded (random numbers of libraries)
//!    └─ run   start ─> [ storm: workload with faults ─> heal ─> checks ] x rounds ─> quiet period ─> checks
//!        ├─ cluster ─┬─ machine, ssd   disks, stores and clock: all that survives a crash
//!        │           ├─ node, gateway   the services of the product, connected as in `cairn`
//!        │           ├─ process   running, suspended or dead
//!        │           ├─ peers     calls between processes, for the clients of `cairn-node`
//!        │           └─ network   delays, loses, repeats and blocks calls
//!        ├─ faults    selects and injects faults
//!        ├─ own_replica  reads at a server whose replica lags or hangs, at the start of runs with storms
//!        ├─ latency   round trips of small requests over slow links, at the start of one seed
//!        ├─ round_trip  slots that leave their disks and return, at the start of some runs
//!        ├─ lost_segments  the check after a crash under two leaders, at the start of some runs
//!        ├─ promises  loses what the status says that the data survives, at the start of some runs
//!        ├─ codings   changes of the coding in storms, and the life of three machines with several disks
//!        ├─ truth     what the disks really hold, against which releases and the state of protection are checked
//!        ├─ clients   HTTP without sockets
//!        ├─ beside    what runs beside the S3 clients
//!        │   ├─ commits   renames and atomic changes
//!        │   ├─ versions  requests about versions, and a reader of the change log
//!        │   └─ jobs      batch jobs and a lifecycle rule, also in situations that are rare in storms
//!        ├─ replication  copies a bucket during faults of its own, at the end of some runs
//!        ├─ sites     several clusters and the lines between them, instead of one
//!        ├─ receipts  four clusters that are witnesses of each other, instead of one
//!        └─ observe   reads the stored state for the checks
//! ```
//!
//! All code above QUIC is that of the product. Each seed needs a new process, because `seeded` replaces the
//! random numbers of the operating system. The last line of the output is the result in JSON.

mod beside;
mod clients;
mod clock;
mod cluster;
mod codings;
mod commits;
mod console;
mod faults;
mod focus;
mod gateway;
mod jobs;
mod late;
mod latency;
mod lingering;
mod look;
mod lost_segments;
mod machine;
mod network;
mod node;
mod observe;
mod options;
mod outlived;
mod own_replica;
mod peers;
mod points;
mod process;
mod promises;
mod receipts;
mod replication;
mod restore;
mod round_trip;
mod ruin;
mod run;
mod seeded;
mod sent_objects;
mod sites;
mod ssd;
mod trace;
mod truth;
mod versions;

use std::process::ExitCode;

use cairn_model::planted::{Area, Bug};
use options::Options;

fn main() -> ExitCode {
    if options::asks_for_bugs(std::env::args().skip(1)) {
        let bugs = Bug::ALL.iter().filter(|bug| match bug.area() {
            Area::Cluster | Area::Exchange | Area::Receipts => true,
            Area::SiteRules => sites::BUGS.iter().any(|(found, _)| found == *bug),
            Area::Access => false,
        });
        bugs.for_each(|bug| console::say(bug.name()));
        return ExitCode::SUCCESS;
    }
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(error) => {
            console::say(error);
            console::say(options::USAGE);
            return ExitCode::from(2);
        }
    };
    if let Some(filter) = options.log.clone() {
        // The log filter uses hash maps. If this thread created them, its later maps would have other keys
        // than without a log, and the run would have another order of events.
        let shown = std::thread::spawn(move || {
            tracing_subscriber::fmt()
                .with_env_filter(filter)
                .without_time()
                .with_ansi(false)
                .init();
        });
        shown.join().unwrap();
    }
    seeded::begin(options.seed);
    if let Some(bug) = options.plant
        && !options.control
    {
        cairn_model::planted::plant(bug);
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    let report = runtime.block_on(run::run(&options));
    runtime.shutdown_background();
    if report.violations.is_empty() {
        console::say(report.json());
        ExitCode::SUCCESS
    } else {
        console::say(format_args!("repeat with: {}", options.command()));
        console::say(report.json());
        ExitCode::FAILURE
    }
}
