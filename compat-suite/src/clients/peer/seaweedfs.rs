//! Runs SeaweedFS in one process: master, volume server, filer and S3 gateway.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_harness::scratch::ScratchFolder;
use serde_json::json;

use super::{KEYS, Launch, free_ports};

/// Options for the ports, the one of the S3 gateway first.
const PORTS: [&str; 8] = [
    "s3.port",
    "s3.port.grpc",
    "master.port",
    "master.port.grpc",
    "volume.port",
    "volume.port.grpc",
    "filer.port",
    "filer.port.grpc",
];
/// The sockets that the server creates in `/tmp` beside its ports, and leaves behind when it is killed.
const SOCKETS: [&str; 6] = [
    "s3",
    "s3-grpc",
    "master-grpc",
    "volume-grpc",
    "filer",
    "filer-grpc",
];

pub(super) fn launch(tools: &Path) -> Result<Launch, String> {
    let ports: [u16; PORTS.len()] = free_ports()?;
    let [api, ..] = ports;
    let folder = ScratchFolder::new()?;
    let identities = json!({ "identities": [{
        "name": "root",
        "credentials": [{ "accessKey": KEYS.0, "secretKey": KEYS.1 }],
        "actions": ["Admin", "Read", "Write", "List", "Tagging"],
    }] });
    let identities = folder.write("s3.json", &identities.to_string())?;
    let mut command = folder.isolate(Command::new(tools.join("seaweedfs/bin/weed")));
    command.args(["-logtostderr=true", "server", "-s3"]);
    command.args(["-ip=127.0.0.1", "-ip.bind=127.0.0.1"]);
    command.args(
        PORTS
            .iter()
            .zip(ports)
            .map(|(name, port)| format!("-{name}={port}")),
    );
    // The Iceberg catalogue would listen on a fixed port.
    command.args(["-s3.port.iceberg=0", "-master.telemetry=false"]);
    // Each bucket gets 7 volumes, which grow with their content. Without a number, the server creates only as many as
    // would fit if all of them were full, and none on a disk with less than 30 GB.
    command.arg("-volume.max=100");
    command.arg(format!("-dir={}", folder.path().display()));
    command.arg(format!("-s3.config={}", identities.display()));
    Ok(Launch {
        sockets: sockets(&ports),
        ..Launch::new(command, api, folder)
    })
}

fn sockets(ports: &[u16]) -> Vec<PathBuf> {
    let of_port =
        |port: &u16| SOCKETS.map(|name| format!("/tmp/seaweedfs-{name}-{port}.sock").into());
    ports.iter().flat_map(of_port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_listens_on_loopback_only_and_reports_nothing() {
        let launch = launch(Path::new("/tools")).unwrap();
        let line: Vec<_> = (launch.command.get_args())
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        for option in ["-ip.bind=127.0.0.1", "-master.telemetry=false"] {
            assert!(line.iter().any(|word| word == option), "{line:?}");
        }
        for name in PORTS {
            let option = format!("-{name}=");
            assert!(line.iter().any(|word| word.starts_with(&option)), "{name}");
        }
        let socket = format!("/tmp/seaweedfs-s3-{}.sock", launch.port);
        assert!(launch.sockets.contains(&PathBuf::from(socket)));
    }
}
