//! Two MinIOs are filled alike, and one moves to Cairn. Both stores must then give the same responses.

use std::path::Path;

use cairn_tests::server::{Site, free_port};
use cairn_tests::tools::{self, Tool, must_run};
use cairn_tests::{binary, skip};

/// Runs the comparison. `begun_by` is a release that begins the move.
fn compare(way: &str, begun_by: Option<&Path>) {
    let [Some(python), Some(minio), Some(mc)] =
        [Tool::Python, Tool::Minio, Tool::Mc].map(Tool::find)
    else {
        return skip::missing_tool("minio");
    };
    let site = Site::new(0);
    let ports = [(); 6].map(|()| free_port().to_string()).join(",");
    let seed = std::env::var("CAIRN_SEED").unwrap_or_else(|_| "1".to_owned());
    let mut command = tools::command(&python, site.home());
    command.args([
        "-B",
        concat!(env!("CARGO_MANIFEST_DIR"), "/process/minio_twins/main.py"),
    ]);
    command.args(["--way", way, "--seed", &seed, "--ports", &ports]);
    command
        .arg("--cairn")
        .arg(binary::cairn())
        .arg("--dir")
        .arg(site.home());
    command.arg("--minio").arg(minio).arg("--mc").arg(mc);
    if let Some(release) = begun_by {
        command.arg("--begun-by").arg(release);
    }
    must_run(&mut command);
}

#[test]
fn a_live_import_keeps_the_behaviour() {
    compare("live", None);
}

#[test]
#[ignore = "long: from_minio::clients_see_the_same_store covers the takeover"]
fn a_takeover_keeps_the_behaviour() {
    compare("takeover", None);
}

#[test]
fn two_passes_keep_the_behaviour() {
    compare("two-passes", None);
}

#[test]
#[ignore = "long: released::takeover finishes a stored job"]
fn the_moves_that_the_last_release_has_begun_are_finished() {
    let Some(release) = binary::released() else {
        return;
    };
    for way in ["takeover", "live"] {
        compare(way, Some(&release));
    }
}
