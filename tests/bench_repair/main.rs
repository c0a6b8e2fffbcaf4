//! Measures how fast a lost disk is rebuilt, what that costs the clients, and how hard disks serve ranges.
//! `cargo xtask bench-repair [CASE ...]` runs it.
//!
//! ```text
//!   cases ─┬─ clients ─> gateway ─┐
//!          └─ cluster    planner ─┴─ routes ─> storage nodes ─> disk
//! ```
//!
//! The time is simulated, and only the disks need any. So the results do not depend on the machine or its load.
//! `docs/deployment/benchmarks.md` says what the model leaves out.

mod cases;
mod clients;
mod clock;
mod cluster;
mod disk;
mod routes;

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut names: Vec<String> = std::env::args().skip(1).collect();
    if let Some(unknown) = names
        .iter()
        .find(|name| !cases::NAMES.contains(&name.as_str()))
    {
        let known = cases::NAMES.join(", ");
        say(format!(
            "There is no case {unknown}. The cases are {known}."
        ));
        return ExitCode::from(2);
    }
    if names.is_empty() {
        names = cases::NAMES.map(str::to_owned).into();
    }
    let mut result = ExitCode::SUCCESS;
    for name in names {
        // The tasks of a case end with its runtime.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        if runtime.block_on(cases::run(&name)) {
            say(format!("{name}: target met\n"));
        } else {
            say(format!("{name}: target MISSED\n"));
            result = ExitCode::FAILURE;
        }
    }
    result
}

/// Prints one line.
fn say(line: impl std::fmt::Display) {
    println!("{line}");
}
