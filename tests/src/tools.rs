//! Finds client programs and prepares their commands.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::binary;
use crate::server::{ACCESS_KEY, SECRET_KEY, Server};

/// A client program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tool {
    /// The newest aws-cli 1, which sends checksums by default.
    AwsNewest,
    /// Python with boto3.
    Python,
    /// curl with `--aws-sigv4`.
    Curl,
    /// s3cmd of Debian.
    S3cmd,
    /// s3fs of Debian.
    S3fs,
    /// rclone of Debian.
    Rclone,
    /// rclone of conda-forge, which lists versions to purge a bucket with suspended versioning.
    RcloneNewest,
    /// jq of conda-forge.
    Jq,
    /// restic of Debian.
    Restic,
    /// strace.
    Strace,
    /// The command of libfaketime.
    Faketime,
    /// Terraform of conda-forge.
    Terraform,
    /// The server of MinIO.
    Minio,
    /// The command-line client of MinIO.
    Mc,
    /// Python with the library of MinIO.
    MinioPython,
}

impl Tool {
    fn path(self) -> PathBuf {
        let from_pip = |name: &str| clients().join("venv/bin").join(name);
        match self {
            Self::AwsNewest => from_pip("aws"),
            Self::Python => from_pip("python"),
            Self::Curl => PathBuf::from("/usr/bin/curl"),
            Self::S3cmd => PathBuf::from("/usr/bin/s3cmd"),
            Self::S3fs => PathBuf::from("/usr/bin/s3fs"),
            Self::Rclone => PathBuf::from("/usr/bin/rclone"),
            Self::RcloneNewest => clients().join("rclone/bin/rclone"),
            Self::Jq => clients().join("rclone/bin/jq"),
            Self::Restic => PathBuf::from("/usr/bin/restic"),
            Self::Strace => PathBuf::from("/usr/bin/strace"),
            Self::Faketime => PathBuf::from("/usr/bin/faketime"),
            Self::Terraform => clients().join("terraform/bin/terraform"),
            Self::Minio => clients().join("minio/bin/minio"),
            Self::Mc => clients().join("minio/bin/mc"),
            Self::MinioPython => clients().join("minio-py/bin/python"),
        }
    }

    /// The path of the program, or `None` if it is not installed.
    #[must_use]
    pub fn find(self) -> Option<PathBuf> {
        Some(self.path()).filter(|path| path.exists())
    }
}

/// The folder in which `cargo xtask test` installs clients.
#[must_use]
pub fn clients() -> PathBuf {
    std::env::var_os("CAIRN_CLIENTS").map_or_else(
        || {
            binary::folder()
                .parent()
                .map(|target| target.join("clients"))
                .unwrap_or_default()
        },
        PathBuf::from,
    )
}

/// Creates a command with the credentials of the test servers and without configuration files of the user.
#[must_use]
pub fn command(program: &Path, home: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
        .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
    command
        .env("AWS_DEFAULT_REGION", "us-east-1")
        .env("AWS_EC2_METADATA_DISABLED", "true");
    command
        .env("AWS_CONFIG_FILE", home.join("no-aws-config"))
        .env("HOME", home);
    command
        .env("AWS_MAX_ATTEMPTS", "1")
        .env("AWS_PAGER", "")
        .env_remove("AWS_PROFILE");
    for proxy in ["http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"] {
        command.env_remove(proxy);
    }
    command.current_dir(home);
    command
}

/// Creates the command `aws --endpoint-url … ARGUMENTS`.
///
/// # Panics
/// aws-cli is not installed.
#[must_use]
pub fn aws(tool: Tool, server: &Server<'_>, home: &Path, arguments: &[&str]) -> Command {
    let mut command = command(&tool.find().expect("aws-cli is installed"), home);
    command
        .args(["--endpoint-url", &server.endpoint])
        .args(arguments);
    command
}

/// Runs a command and returns its standard output.
///
/// # Panics
/// The command fails. The message contains its output.
pub fn must_run(command: &mut Command) -> String {
    String::from_utf8_lossy(&succeeded(command).stdout).into_owned()
}

/// Runs a command and returns its complete output, warnings included.
///
/// # Panics
/// The command fails. The message contains its output.
pub fn must_run_and_say(command: &mut Command) -> String {
    both(&succeeded(command))
}

fn succeeded(command: &mut Command) -> Output {
    let output = run(command);
    assert!(
        output.status.success(),
        "{command:?}: {}\n{}",
        output.status,
        both(&output)
    );
    output
}

/// Runs a command that must fail and returns its complete output.
///
/// # Panics
/// The exit code is 0.
pub fn must_fail(command: &mut Command) -> String {
    let output = run(command);
    assert!(
        !output.status.success(),
        "{command:?} should have failed:\n{}",
        both(&output)
    );
    both(&output)
}

fn run(command: &mut Command) -> Output {
    command
        .output()
        .unwrap_or_else(|why| panic!("{command:?}: {why}"))
}

fn both(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    format!("{}{}", text(&output.stdout), text(&output.stderr))
}
