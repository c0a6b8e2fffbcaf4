//! Measures one `cp` of a real S3 client with its default settings. The time includes the start of the client, as it does
//! for a user.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_harness::patience::Stopwatch;
use cairn_harness::scratch::{ScratchFolder, output_of};

use super::loads::Load;
use super::processes::processor_time;
use super::running::Running;
use crate::measured::Measured;
use crate::test::{Bench, clients};

pub(super) const ORIGINAL: &str = "original";
pub(super) const DOWNLOADED: &str = "downloaded";

/// A command-line client of S3.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CopyTool {
    Aws,
    Mc,
    /// `cairn cp` of the measured program. The other servers get `mc` instead.
    Cairn,
}

/// An installed client.
#[derive(Debug)]
pub(super) struct CopyClient {
    pub(super) tool: CopyTool,
    pub(super) program: PathBuf,
}

impl CopyTool {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Aws => "aws",
            Self::Mc => "mc",
            Self::Cairn => "cairn",
        }
    }

    pub(super) fn install(self, bench: &Bench<'_>) -> Result<(), String> {
        match self {
            Self::Aws => clients::install_aws(bench),
            Self::Mc | Self::Cairn => clients::install_server(bench, "minio"),
        }
    }

    pub(super) fn bucket(self) -> &'static str {
        match self {
            Self::Aws | Self::Cairn => "s3://file-copy",
            Self::Mc => "store/file-copy",
        }
    }

    /// Finds the client in the folder `tools`. `cairn` is the program of the server, if that is a Cairn.
    pub(super) fn client(self, tools: &Path, cairn: Option<&Path>) -> CopyClient {
        let (tool, program) = match (self, cairn) {
            (Self::Aws, _) => (self, tools.join("venv/bin/aws")),
            (Self::Cairn, Some(cairn)) => (self, cairn.to_owned()),
            (Self::Mc | Self::Cairn, _) => (Self::Mc, tools.join("minio/bin/mc")),
        };
        CopyClient { tool, program }
    }

    /// Completes a command that starts the client, so that one of the subcommands `mb`, `cp`, `cat` and `rm` can follow.
    pub(super) fn connect(self, mut command: Command, server: &Running) -> Command {
        let trust = match self {
            Self::Aws => "AWS_CA_BUNDLE",
            Self::Mc => "SSL_CERT_FILE",
            Self::Cairn => "CAIRN_CACERT",
        };
        command.envs(server.certificate.iter().map(|file| (trust, file)));
        let endpoint = server.first_endpoint();
        match self {
            Self::Cairn => {
                command.env("CAIRN_ENDPOINT", endpoint);
            }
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

impl CopyClient {
    pub(super) fn run(
        &self,
        server: &Running,
        folder: &ScratchFolder,
        words: &[&str],
    ) -> Result<String, String> {
        let command = server.isolated_client(&self.program, folder);
        output_of(self.tool.connect(command, server).args(words))
    }
}

/// Copies a file of new random bytes, which no store can deduplicate or compress. The copy counts as one request.
pub(super) fn measure(
    client: &CopyClient,
    server: &Running,
    load: &Load,
) -> Result<Measured, String> {
    let (tool, size) = (client.tool, load.bytes()?);
    let folder = ScratchFolder::new()?;
    write_original(&folder, size)?;
    let object = format!("{}/file", tool.bucket());
    let s3 = |words: &[&str]| client.run(server, &folder, words);
    let copy = |from, to| match tool {
        CopyTool::Aws => s3(&["cp", "--only-show-errors", from, to]),
        CopyTool::Mc | CopyTool::Cairn => s3(&["cp", from, to]),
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

/// Fills the file [`ORIGINAL`] with new random bytes.
pub(super) fn write_original(folder: &ScratchFolder, size: u64) -> Result<(), String> {
    let path = folder.path().join(ORIGINAL);
    let write = || {
        let mut random = File::open("/dev/urandom")?.take(size);
        std::io::copy(&mut random, &mut File::create(&path)?)
    };
    write()
        .map(drop)
        .map_err(|why| format!("{}: {why}", path.display()))
}
