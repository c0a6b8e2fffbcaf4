//! Two MinIOs are filled alike, and one moves to Cairn. Both stores must then give the same responses.

mod sources;

use std::path::Path;
use std::process::Command;

use cairn_tests::server::{Site, free_port};
use cairn_tests::tools::{self, Tool, must_run};
use cairn_tests::{binary, skip};

/// Prepares a script of the folder `minio_twins`, and gives it the path of each of the `programs` as an option. Returns
/// `None` if the test is skipped.
fn script(name: &str, site: &Site, programs: &[(&str, Tool)]) -> Option<Command> {
    let find = |name: &str, tool: Tool| {
        tool.find().or_else(|| {
            skip::missing_tool(name);
            None
        })
    };
    find("faketime", Tool::Faketime)?;
    let ports = [(); 6].map(|()| free_port().to_string()).join(",");
    let seed = std::env::var("CAIRN_SEED").unwrap_or_else(|_| "1".to_owned());
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/process/minio_twins");
    let mut command = tools::command(&find("boto3", Tool::Python)?, site.home());
    command.arg("-B").arg(Path::new(folder).join(name));
    command.args(["--seed", &seed, "--ports", &ports]);
    command.arg("--cairn").arg(binary::cairn());
    command.arg("--dir").arg(site.home());
    for &(name, tool) in [("minio", Tool::Minio), ("mc", Tool::Mc)]
        .iter()
        .chain(programs)
    {
        command.arg(format!("--{name}")).arg(find(name, tool)?);
    }
    Some(command)
}

fn compare(options: &[&str]) {
    let site = Site::new(0);
    if let Some(mut command) = script("main.py", &site, &[]) {
        must_run(command.args(options));
    }
}

fn inject_temporary_errors(options: &[&str]) {
    let site = Site::new(0);
    if let Some(mut command) = script("temporary_errors.py", &site, &[]) {
        must_run(command.args(options));
    }
}

#[test]
fn temporary_errors_change_no_result() {
    inject_temporary_errors(&["--callers", "imports", "replication", "backups", "commands"]);
}

#[test]
#[ignore = "long: temporary_errors_change_no_result gives each kind of request one error"]
fn no_temporary_error_of_any_request_changes_a_result() {
    inject_temporary_errors(&["--all-errors"]);
}

fn start_again(options: &[&str]) {
    let site = Site::new(0);
    if let Some(mut command) = script("second_start.py", &site, &[]) {
        must_run(command.args(options));
    }
}

#[test]
fn an_init_container_runs_again_during_a_takeover() {
    start_again(&["--way=takeover"]);
}

#[test]
#[ignore = "long: an_init_container_runs_again_during_a_takeover has one seed and one way"]
fn other_init_containers_run_again_after_a_move() {
    for seed in 2..=7 {
        for way in ["--way=takeover", "--way=import"] {
            start_again(&[way, &format!("--seed={seed}")]);
        }
    }
}

#[test]
fn a_live_import_keeps_the_behaviour() {
    compare(&["--way=live", "--clock=ahead"]);
}

#[test]
#[ignore = "long: from_minio::clients_see_the_same_store covers the takeover"]
fn a_takeover_keeps_the_behaviour() {
    compare(&["--way=takeover", "--clock=ahead"]);
}

#[test]
#[ignore = "long: import_minio::a_move_from_minio_loses_nothing has several passes, and the live import compares the behaviour"]
fn two_passes_keep_the_behaviour() {
    compare(&["--way=two-passes", "--clock=behind"]);
}

#[test]
#[ignore = "long: released::takeover finishes a stored job"]
fn the_moves_that_the_last_release_has_begun_are_finished() {
    let Some(release) = binary::released() else {
        return;
    };
    let begun_by = format!("--begun-by={}", release.display());
    for way in ["--way=takeover", "--way=live"] {
        compare(&[way, &begun_by]);
    }
}
