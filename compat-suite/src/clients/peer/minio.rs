//! Runs MinIO with one directory, and JuiceFS, whose S3 gateway is an older version of MinIO in front of a
//! file system.

use std::path::Path;
use std::process::{Command, Stdio};

use cairn_harness::scratch::ScratchFolder;

use super::{KEYS, Launch, free_ports};

pub(super) fn launch(tools: &Path) -> Result<Launch, String> {
    let [api] = free_ports()?;
    let folder = ScratchFolder::new()?;
    let mut command = folder.isolate(Command::new(tools.join("minio/bin/minio")));
    settings(&mut command);
    command.args(["server", "--quiet", "--address"]);
    command.arg(format!("127.0.0.1:{api}"));
    command.arg(folder.path().join("data"));
    Ok(Launch::new(command, api, folder))
}

/// JuiceFS keeps its metadata in SQLite and its blocks in files.
pub(super) fn launch_juicefs(tools: &Path) -> Result<Launch, String> {
    let [api] = free_ports()?;
    let folder = ScratchFolder::new()?;
    let program = tools.join("juicefs/bin/juicefs");
    let within = |name: &str| folder.path().join(name).display().to_string();
    let database = format!("sqlite3://{}", within("metadata.db"));
    let mut format = folder.isolate(Command::new(&program));
    format.args(["format", "--storage", "file", "--trash-days", "0"]);
    // The bucket is a prefix of file names, so it ends in a slash.
    format.args(["--bucket", &within("data/"), &database, "bench"]);
    formatted(&mut format)?;
    let mut command = folder.isolate(Command::new(&program));
    settings(&mut command);
    // The agent would listen on a fixed port.
    command.args(["--no-agent", "gateway", "--no-usage-report", "--no-banner"]);
    command.args(["--multi-buckets", "--metrics", "127.0.0.1:0"]);
    command.args([
        "--log",
        &within("gateway.log"),
        "--cache-dir",
        &within("cache"),
    ]);
    command.args([database, format!("127.0.0.1:{api}")]);
    Ok(Launch::new(command, api, folder))
}

/// Sets the credentials, and switches off the search for updates and the console.
fn settings(command: &mut Command) {
    command
        .env("MINIO_ROOT_USER", KEYS.0)
        .env("MINIO_ROOT_PASSWORD", KEYS.1)
        .env("MINIO_UPDATE", "off")
        .env("MINIO_CALLHOME_ENABLE", "off")
        .env("MINIO_BROWSER", "off");
}

fn formatted(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|why| format!("{program}: {why}"))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minio_listens_on_loopback_and_looks_for_no_updates() {
        let launch = launch(Path::new("/tools")).unwrap();
        let address = format!("127.0.0.1:{}", launch.port);
        assert!(launch.command.get_args().any(|word| *word == *address));
        let update = launch
            .command
            .get_envs()
            .find(|(name, _)| *name == "MINIO_UPDATE");
        assert_eq!(update.and_then(|(_, value)| value), Some("off".as_ref()));
    }
}
