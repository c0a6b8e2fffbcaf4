//! The project's checks and its test driver.
//!
//! ```text
//! cargo xtask check                      format, clippy and the project's own rules; writes no source file
//! cargo xtask audit [DATABASE]           looks for known vulnerabilities in the dependencies
//! cargo xtask chaos ...                  runs real clusters through faults, see docs/internals/chaos.md
//! cargo xtask clients [--long]           installs the S3 clients that the tests run
//! cargo xtask clients --accept [--long]  runs them; writes compat-suite/results and the pages made from it
//! cargo xtask code-size --accept         stores the size of the machine code that the last run has measured
//! cargo xtask fields --accept            adds the new fields of the .proto files to their list
//! cargo xtask fuzz ...                   fuzzes the parsers with coverage guidance, see `fuzz`
//! cargo xtask guard PROGRAM ...          counts the instructions, system calls and allocations of some requests
//! cargo xtask guard --accept [PROGRAM]   stores these counts of a release build as the new limits
//! cargo xtask bench-counts PROGRAM ...   counts disk accesses and bytes between servers under load
//! cargo xtask bench-soak PROGRAM         checks that three servers level off during an hour of load
//! cargo xtask bench-growth PROGRAM ...   compares a store of millions of objects with a small store
//! cargo xtask bench-peers ...            compares the speed of Cairn and of other servers, see `test::peers`
//! cargo xtask bench-repair [CASE ...]    measures repair and the latency of clients on modelled hard disks
//! cargo xtask package [--binary FILE]    builds a tarball, a Debian package and a wheel
//! cargo xtask release [PROGRAM ...]      builds them for x86-64 and ARM64, the Helm chart and the checksums
//! cargo xtask sim ...                    runs seeds of the simulated cluster, see `sim`
//! cargo xtask test                       checks, then the short run; last line `N passed, N failed, N skipped`
//! cargo xtask test --long [PART ...]     the parts of the long run, see `test::parts`
//! cargo xtask test --changed [COMMIT]    checks, then the tests of what differs from the commit, or from HEAD
//! cargo xtask test --only PATTERN ...    the tests whose IDs contain a pattern, such as `cairn-tests/process::start::`
//! cargo xtask times --accept             stores the times of the last run, by which the longest tests start first
//!
//!   main ─┬─ check ── rules: pure functions from texts or `cargo metadata` to violations
//!         └─ test ─── build, then one schedule for all tests, each in a process of its own
//! ```

mod architecture;
mod audit;
mod cargo_metadata;
mod check;
mod console;
mod cpu_time;
mod fuzz;
mod measured;
mod package;
mod repository;
mod sim;
mod subprocess;
mod test;

use std::process::ExitCode;

use repository::Repository;

const USAGE: &str = "usage: cargo xtask check | audit [DATABASE] | chaos ... | clients [--accept] [--long] | code-size --accept | fields --accept | fuzz [--seconds N] [SUBJECT ...] | guard PROGRAM ... | guard --accept [PROGRAM] | bench-counts PROGRAM ... | bench-soak PROGRAM | bench-growth PROGRAM ... | bench-peers ... | bench-repair [CASE ...] | package [--binary FILE] | release [--tag NAME] [PROGRAM ...] | sim ... | test [--long [PART ...]] [--only PATTERN ...] | test --changed [COMMIT] | times --accept";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let repository = Repository::of_this_build();
    let green = match words.as_slice() {
        ["check"] => check::run(&repository),
        ["audit"] => audit::run(&repository, None),
        ["audit", database] => audit::run(&repository, Some(database)),
        ["chaos", words @ ..] => test::run_chaos(&repository, words),
        ["clients"] => test::install_clients(&repository, test::Length::Short),
        ["clients", "--long"] => test::install_clients(&repository, test::Length::Long),
        ["clients", "--accept"] => test::accept_clients(&repository, test::Length::Short),
        ["clients", "--accept", "--long"] => test::accept_clients(&repository, test::Length::Long),
        ["bench-peers", words @ ..] => bench_peers(&repository, words),
        ["bench-repair", cases @ ..] => bench_repair(&repository, cases),
        ["code-size", "--accept"] => test::accept_code_size(&repository),
        ["fields", "--accept"] => succeeded(check::fields::accept(&repository)),
        ["fuzz", words @ ..] => succeeded(fuzz::run(&repository, words)),
        ["guard", "--accept"] => succeeded(test::accept_guard(&repository, None)),
        ["guard", "--accept", program] => succeeded(test::accept_guard(&repository, Some(program))),
        ["guard", words @ ..] => succeeded(test::compare_guard(words)),
        ["bench-counts", words @ ..] => succeeded(test::bench_counts(words)),
        ["bench-growth", words @ ..] => succeeded(test::bench_growth(words)),
        ["bench-soak", words @ ..] => succeeded(test::bench_soak(words)),
        [test::DISK_KEEPER, directories @ ..] => test::keep_disks(directories),
        ["package"] => package::run(&repository, None),
        ["package", "--binary", file] => package::run(&repository, Some(file)),
        ["release", words @ ..] => package::release(&repository, words),
        ["sim", words @ ..] => sim::run(&repository, words),
        ["test"] => test::run_short(&repository, &[]),
        ["test", "--only", only @ ..] if !only.is_empty() => test::run_short(&repository, only),
        ["test", "--long", words @ ..] if words.last() != Some(&"--only") => {
            let mut lists = words.splitn(2, |word| *word == "--only");
            let parts = lists.next().unwrap_or_default();
            test::run_long(&repository, parts, lists.next().unwrap_or_default())
        }
        ["test", "--changed"] => test::run_changed(&repository, "HEAD"),
        ["test", "--changed", commit] => test::run_changed(&repository, commit),
        ["times", "--accept"] => test::accept_times(&repository),
        _ => {
            console::say(USAGE);
            return ExitCode::from(2);
        }
    };
    if green {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Prints the error, if there is one.
fn succeeded<T>(outcome: Result<T, String>) -> bool {
    outcome.inspect_err(|why| console::say(why)).is_ok()
}

fn bench_peers(repository: &Repository, words: &[&str]) -> bool {
    match test::PeerOptions::parse(words) {
        Ok(options) => test::bench_peers(repository, &options),
        Err(why) => {
            console::say(&why);
            false
        }
    }
}

/// Builds the benchmark with the same libraries as the tests, and runs it.
fn bench_repair(repository: &Repository, cases: &[&str]) -> bool {
    let mut command = subprocess::linting_cargo();
    command.arg("test").args(test::WORKSPACE);
    command.args(["--test", "bench_repair", "--"]).args(cases);
    subprocess::run_shown(&mut command, repository.root()).success
}
