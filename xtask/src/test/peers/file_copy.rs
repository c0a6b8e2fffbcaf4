//! Measures one `cp` of a real S3 client with its default settings. The time includes the start of the client, as it does
//! for a user.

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
use crate::test::{Bench, clients};

const ORIGINAL: &str = "original";
const DOWNLOADED: &str = "downloaded";

/// A command-line client of S3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CopyTool {
    Aws,
    Mc,
}

impl CopyTool {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Aws => "aws",
            Self::Mc => "mc",
        }
    }

    pub(super) fn install(self, bench: &Bench<'_>) -> Result<(), String> {
        match self {
            Self::Aws => clients::install_aws(bench),
            Self::Mc => clients::install_server(bench, "minio"),
        }
    }

    fn bucket(self) -> &'static str {
        match self {
            Self::Aws => "s3://file-copy",
            Self::Mc => "store/file-copy",
        }
    }

    /// Prepares the client for one of the subcommands `mb`, `cp` and `rm`.
    fn command(self, tools: &Path, server: &Running, folder: &ScratchFolder) -> Command {
        let (program, trust) = match self {
            Self::Aws => ("venv/bin/aws", "AWS_CA_BUNDLE"),
            Self::Mc => ("minio/bin/mc", "SSL_CERT_FILE"),
        };
        let mut command = folder.isolate(server.client(&tools.join(program)));
        command.envs(server.certificate.iter().map(|file| (trust, file)));
        let endpoint = server.endpoints.split(',').next().unwrap_or_default();
        match self {
            Self::Aws => {
                command.env("AWS_ACCESS_KEY_ID", &server.access_key);
                command.env("AWS_SECRET_ACCESS_KEY", &server.secret_key);
                command.env("AWS_DEFAULT_REGION", "us-east-1");
                command.env("AWS_EC2_METADATA_DISABLED", "true");
                command.args(["--endpoint-url", endpoint, "s3"]);
            }
            Self::Mc => {
                let keys = format!("://{}:{}@", server.access_key, server.secret_key);
                command.env("MC_HOST_store", endpoint.replace("://", &keys));
                command.env("MC_UPDATE", "off").arg("--quiet");
            }
        }
        command
    }
}

/// Copies a file of new random bytes, which no store can deduplicate or compress. The copy counts as one request.
pub(super) fn measure(
    tool: CopyTool,
    tools: &Path,
    server: &Running,
    load: &Load,
) -> Result<Measured, String> {
    let mebibytes = load.size.trim_end_matches(" MiB").parse::<u64>();
    let size = mebibytes.map_err(|why| format!("{}: {why}", load.size))? << 20;
    let folder = ScratchFolder::new()?;
    let original = folder.path().join(ORIGINAL);
    write_random(&original, size).map_err(|why| format!("{}: {why}", original.display()))?;
    let object = format!("{}/file", tool.bucket());
    let s3 = |words: &[&str]| output_of(tool.command(tools, server, &folder).args(words));
    let copy = |from, to| match tool {
        CopyTool::Aws => s3(&["cp", "--only-show-errors", from, to]),
        CopyTool::Mc => s3(&["cp", from, to]),
    };
    // An earlier turn may have created the bucket. If it is missing, the copy says so.
    let _ = s3(&["mb", tool.bucket()]);
    let is_download = load.work == "get";
    if is_download {
        copy(ORIGINAL, object.as_str())?;
    }
    output_of(&mut Command::new("sync"))?;
    let before = processor_time(&server.pids)?;
    let stopwatch = Stopwatch::start();
    if is_download {
        copy(object.as_str(), DOWNLOADED)?;
    } else {
        copy(ORIGINAL, object.as_str())?;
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
    s3(&["rm", object.as_str()])?;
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

fn write_random(path: &Path, size: u64) -> std::io::Result<u64> {
    let mut random = File::open("/dev/urandom")?.take(size);
    std::io::copy(&mut random, &mut File::create(path)?)
}
