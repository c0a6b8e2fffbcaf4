//! Runs a real three-server cluster through the faults that a seed picks, and checks the same rules after every step.
//! `docs/internals/chaos.md` describes the rules, and `options.rs` the options.
//!
//! ```text
//!   seeds ── sandbox ── run ─┬─ rig      three servers with loop devices, HAProxy, Prometheus
//!   (host)   (namespaces)    ├─ load     clients with an SDK's retries, and probes of /health/writes
//!                            └─ pure:    plan (the steps of a seed), ledger, rules, status
//! ```
//!
//! The exit code is 0 if no rule was broken, 1 if a rule was broken, and 2 if the run itself has failed.

mod crowd;
mod ledger;
mod load;
mod options;
mod outcome;
mod plan;
mod rig;
mod rules;
mod run;
mod sandbox;
mod seeds;
mod status;

use std::io::Write as _;
use std::process::ExitCode;

use options::Options;
use sandbox::Assignment;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let ended = match arguments.as_slice() {
        [role, assignment] if role == sandbox::KEEPER => sandbox::keep(assignment),
        [role, assignment] if role == sandbox::WORKER => {
            Assignment::decode(assignment).and_then(|assignment| run::work(&assignment))
        }
        words => Options::parse(words).and_then(|options| seeds::run(&options)),
    };
    ended.unwrap_or_else(|why| {
        say(&why);
        ExitCode::from(2)
    })
}

/// Prints text in one piece, because several seeds share the output.
fn say(text: &str) {
    let _ = std::io::stdout().write_all(format!("{text}\n").as_bytes());
}
