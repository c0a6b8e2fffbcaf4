//! Runs `tests/nat-and-nginx.sh`, which unites a site behind NAT with a cluster behind nginx.

use std::process::Command;

use super::tally::Tally;
use super::{Bench, Build, clients};
use crate::console;
use crate::subprocess::run_shown;

/// Runs the part of the long run.
pub(super) fn run(bench: &Bench<'_>) -> Tally {
    if !rustix::process::geteuid().is_root() {
        console::say("skipped: nat: network namespaces need root");
        return Tally::of_skip();
    }
    run_script(bench).unwrap_or_else(|why| {
        console::say(&format!("nat: {why}"));
        Tally::of_exit(false)
    })
}

fn run_script(bench: &Bench<'_>) -> Result<Tally, String> {
    let mut folders = clients::install_for_nat(bench)?;
    if !Build::binaries(bench) {
        return Err("the program cannot be compiled".to_owned());
    }
    folders.extend(
        std::env::var_os("PATH")
            .iter()
            .flat_map(std::env::split_paths),
    );
    let path = std::env::join_paths(folders).map_err(|why| why.to_string())?;
    let mut script = Command::new("bash");
    script
        .arg("tests/nat-and-nginx.sh")
        .env("PATH", path)
        .env("CAIRN", bench.cairn());
    Ok(Tally::of_test(
        run_shown(&mut script, bench.repository.root()).success,
    ))
}
