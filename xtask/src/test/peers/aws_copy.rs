//! Measures one `aws s3 cp` with its default settings. The time includes the start of aws-cli, as it does for a user.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::Command;

use cairn_harness::patience::Stopwatch;
use cairn_harness::scratch::{ScratchFolder, output_of};

use super::loads::Load;
use super::processes::processor_time;
use super::running::Running;
use crate::measured::Measured;

const BUCKET: &str = "s3://aws-copy";
const OBJECT: &str = "s3://aws-copy/file";
const ORIGINAL: &str = "original";
const DOWNLOADED: &str = "downloaded";

/// Copies a file of new random bytes, which no store can deduplicate. The copy counts as one request.
pub(super) fn measure(aws: &Path, server: &Running, load: &Load) -> Result<Measured, String> {
    let mebibytes = load.size.trim_end_matches(" MiB").parse::<u64>();
    let size = mebibytes.map_err(|why| format!("{}: {why}", load.size))? << 20;
    let folder = ScratchFolder::new()?;
    let original = folder.path().join(ORIGINAL);
    write_random(&original, size).map_err(|why| format!("{}: {why}", original.display()))?;
    let s3 = |words: &[&str]| output_of(command(aws, server, &folder).args(words));
    let copy = |from, to| s3(&["cp", "--only-show-errors", from, to]);
    // An earlier turn may have created the bucket. If it is missing, the copy says so.
    let _ = s3(&["mb", BUCKET]);
    let is_download = load.work == "cp-down";
    if is_download {
        copy(ORIGINAL, OBJECT)?;
    }
    output_of(&mut Command::new("sync"))?;
    let before = processor_time(&server.pids)?;
    let stopwatch = Stopwatch::start();
    if is_download {
        copy(OBJECT, DOWNLOADED)?;
    } else {
        copy(ORIGINAL, OBJECT)?;
    }
    let seconds = stopwatch.elapsed().as_secs_f64();
    let after = processor_time(&server.pids)?;
    if is_download {
        output_of(
            folder
                .isolate(Command::new("cmp"))
                .args([ORIGINAL, DOWNLOADED]),
        )?;
    }
    s3(&["rm", OBJECT])?;
    Ok(Measured {
        work: load.work.to_owned(),
        size,
        clients: 1,
        failed: 0,
        slow_down: 0,
        per_second: 1.0 / seconds,
        mean: seconds * 1e6,
        p99: None,
        server: after - before,
    })
}

fn command(aws: &Path, server: &Running, folder: &ScratchFolder) -> Command {
    let mut command = folder.isolate(server.client(aws));
    command.env("AWS_ACCESS_KEY_ID", &server.access_key);
    command.env("AWS_SECRET_ACCESS_KEY", &server.secret_key);
    command.env("AWS_DEFAULT_REGION", "us-east-1");
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    command.envs(
        server
            .certificate
            .iter()
            .map(|file| ("AWS_CA_BUNDLE", file)),
    );
    let endpoint = server.endpoints.split(',').next().unwrap_or_default();
    command.args(["--endpoint-url", endpoint, "s3"]);
    command
}

fn write_random(path: &Path, size: u64) -> std::io::Result<u64> {
    let mut random = File::open("/dev/urandom")?.take(size);
    std::io::copy(&mut random, &mut File::create(path)?)
}
