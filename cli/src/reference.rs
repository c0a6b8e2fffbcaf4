//! Tests that keep the manual in step with the program.
//!
//! Three pages of `docs/reference` are generated from the code, and a test fails if one is stale. To rewrite them, run
//! `CAIRN_ACCEPT=1 cargo test -p cairn reference`. Another test checks the example commands on all pages.

mod commands;
mod environment;
mod examples;
mod markdown;
mod metrics;

use std::path::{Path, PathBuf};

use cairn_model::format_version::FEATURE_LEVEL;
use clap::{Command, CommandFactory as _};

use crate::args::Args;

const ACCEPT: &str = "CAIRN_ACCEPT=1 cargo test -p cairn reference";

/// The command line as clap parses it: with global options and full names in every subcommand.
fn program() -> Command {
    let mut program = Args::command();
    program.build();
    program
}

/// A command and all commands below it, in the order of the help.
fn with_subcommands(command: &Command) -> Vec<&Command> {
    let subcommands = command.get_subcommands();
    let listed = subcommands.filter(|one| one.get_name() != "help" && !one.is_hide_set());
    std::iter::once(command)
        .chain(listed.flat_map(with_subcommands))
        .collect()
}

/// For example `cairn admin user add`.
fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

/// Resolves a path relative to this crate. `cargo xtask test --changed` recognises such paths as inputs of its tests.
fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(relative)
}

/// The files with an extension at or below a path.
fn files(place: &Path, extension: &str) -> Vec<PathBuf> {
    if place.is_file() {
        let is_wanted = place.extension().is_some_and(|found| found == extension);
        return Vec::from_iter(is_wanted.then(|| place.to_owned()));
    }
    let entries = std::fs::read_dir(place);
    let entries = entries.unwrap_or_else(|error| panic!("{}: {error}", place.display()));
    entries
        .flat_map(|entry| files(&entry.unwrap().path(), extension))
        .collect()
}

fn assert_current(page: &str, text: &str) {
    let text = format!("{text}\n<!-- Generated from the code by `{ACCEPT}`. Do not edit. -->\n");
    assert_stored(page, &text);
}

fn assert_stored(page: &str, text: &str) {
    if std::env::var_os("CAIRN_ACCEPT").is_some_and(|value| value == "1") {
        std::fs::write(path(page), text).unwrap();
    }
    let stored = std::fs::read_to_string(path(page)).unwrap_or_default();
    assert!(stored == text, "{page} is stale; run `{ACCEPT}`");
}

#[test]
fn the_page_of_commands_is_current() {
    assert_current("../docs/reference/commands.md", &commands::page(&program()));
}

#[test]
fn the_page_of_variables_is_current() {
    let page = environment::page(&program());
    assert_current("../docs/reference/environment.md", &page);
}

#[test]
fn the_page_of_metrics_is_current() {
    assert_current("../docs/reference/metrics.md", &metrics::page());
}

#[test]
fn the_table_of_feature_levels_is_current() {
    const PAGE: &str = "../docs/runbooks/upgrade.md";
    const HEAD: &str = "| Release | Feature level |\n|---|---|\n";
    let releases = std::fs::read_to_string(path("../tests/released/releases.tsv")).unwrap();
    let mut rows = Vec::new();
    for line in releases.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split('\t').collect();
        rows.push(format!("| {} | {} |", fields[0], fields[2]));
    }
    rows.push(format!(
        "| {} | {FEATURE_LEVEL} |",
        env!("CARGO_PKG_VERSION")
    ));
    rows.dedup();
    let page = std::fs::read_to_string(path(PAGE)).unwrap();
    let (before, rest) = page.split_once(HEAD).unwrap();
    let (_, after) = rest.split_once("\n\n").unwrap();
    assert_stored(
        PAGE,
        &format!("{before}{HEAD}{}\n\n{after}", rows.join("\n")),
    );
}

#[test]
fn examples_use_commands_and_options_that_exist() {
    let program = program();
    let places = ["../README.md", "../docker/README.md", "../docs"];
    let mut mistakes = Vec::new();
    for page in places.iter().flat_map(|place| files(&path(place), "md")) {
        let text = std::fs::read_to_string(&page).unwrap();
        let found = examples::mistakes(&program, &text).into_iter();
        mistakes.extend(found.map(|mistake| format!("{}:{mistake}", page.display())));
    }
    assert!(mistakes.is_empty(), "\n{}", mistakes.join("\n"));
}
