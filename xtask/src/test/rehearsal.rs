//! The part `release`: compiles an unoptimised program for the glibc of releases, and lets
//! `tests/deployment/rehearsal.py` pack, install and run it.

use std::process::Command;

use super::tally::{self, Tally};
use super::{Bench, clients};
use crate::architecture::{Architecture, RELEASE_GLIBC};
use crate::console;
use crate::subprocess::{cargo, run_quiet, run_shown};

const TARGET: &str = "x86_64-unknown-linux-gnu";

pub(super) fn run(bench: &Bench<'_>) -> Tally {
    if let Err(why) = check_machine(bench) {
        console::say(&format!("skipped: release: {why}"));
        return Tally::of_skip();
    }
    rehearse(bench).unwrap_or_else(|why| {
        console::say(&format!("release: {why}"));
        Tally::of_exit(false)
    })
}

fn check_machine(bench: &Bench<'_>) -> Result<(), String> {
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "--net", "--pid", "--fork", "true"]);
    if !cfg!(target_arch = "x86_64") || !run_quiet(&mut unshare, bench.repository.root()).success {
        return Err("the rehearsal needs x86-64, root and namespaces".to_owned());
    }
    let mut architectures = Architecture::ALL.into_iter();
    architectures.try_for_each(|architecture| architecture.toolchain().check_tools())
}

fn rehearse(bench: &Bench<'_>) -> Result<Tally, String> {
    let root = bench.repository.root();
    let tools = clients::install_for_rehearsal(bench)?;
    let others = std::env::var_os("PATH").unwrap_or_default();
    let folders = tools.into_iter().chain(std::env::split_paths(&others));
    let path = std::env::join_paths(folders).map_err(|why| why.to_string())?;

    let mut build = cargo();
    build.args(["zigbuild", "--locked", "--package", "cairn"]);
    build.arg(format!("--target={TARGET}.2.{RELEASE_GLIBC}"));
    if !run_shown(build.env("PATH", &path), root).success {
        return Err("the program cannot be compiled".to_owned());
    }

    let mut pytest = Command::new(bench.clients().join("libraries/bin/python"));
    pytest.args(["-m", "pytest", "tests/deployment/rehearsal.py"]);
    pytest.env("PATH", &path);
    pytest.env("CAIRN_BIN", bench.target.join(TARGET).join("debug/cairn"));
    pytest.env("CAIRN_CLIENTS", bench.clients());
    Ok(tally::of_last_line(&run_shown(&mut pytest, root)))
}
