//! Starts other S3 servers for comparison. `cargo xtask` installs them.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_harness::ServerProcess;
use cairn_harness::scratch::{ScratchFolder, output_of};

mod garage;
mod seaweedfs;

/// Names of the servers that run the same cases as Cairn.
pub const NAMES: [&str; 2] = ["moto", "garage"];
/// Names of all supported servers. The last two are compared in speed, or are sources of imports.
pub const ALL: [&str; 4] = ["moto", "garage", "garage-release", "seaweedfs"];

/// Access key and secret key of the server. They need not be secret, because the server listens on the loopback
/// interface only and is stopped after the run.
pub const KEYS: (&str, &str) = ("cairntestaccess", "cairn-test-secret-0123456789");

/// A running server. It is killed when the value is dropped.
#[derive(Debug)]
pub struct Peer {
    process: ServerProcess,
    /// `http://127.0.0.1:port`.
    pub endpoint: String,
    /// Access key and secret key: [`KEYS`], unless the server refuses their form.
    pub keys: (&'static str, &'static str),
    /// The data folder. It is deleted after the process has ended.
    _folder: ScratchFolder,
    /// Further files to delete.
    sockets: Vec<PathBuf>,
}

/// A server that can be started.
#[derive(Debug)]
struct Launch {
    command: Command,
    /// The loopback port of the S3 API.
    port: u16,
    folder: ScratchFolder,
    /// Files that the server leaves outside of its folder.
    sockets: Vec<PathBuf>,
    keys: (&'static str, &'static str),
    /// Commands that prepare the running server. Each is repeated until it succeeds.
    set_up: Vec<Command>,
}

impl Launch {
    fn new(command: Command, port: u16, folder: ScratchFolder) -> Self {
        Self {
            command,
            port,
            folder,
            sockets: Vec::new(),
            keys: KEYS,
            set_up: Vec::new(),
        }
    }
}

impl Peer {
    /// Starts one of [`ALL`] from `tools/<name>` on a free loopback port.
    ///
    /// # Errors
    /// The name is unknown, the server is not installed, or it does not answer within five minutes.
    pub fn named(name: &str, tools: &Path) -> Result<Self, String> {
        Self::started(match name {
            "moto" => moto(tools)?,
            "garage" => garage::launch(tools)?,
            "garage-release" => garage::launch_release(tools)?,
            "seaweedfs" => seaweedfs::launch(tools)?,
            _ => {
                return Err(format!(
                    "unknown server {name}; the supported ones are {ALL:?}"
                ));
            }
        })
    }

    /// Process id of the server.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    fn started(launch: Launch) -> Result<Self, String> {
        let Launch {
            mut command,
            port,
            folder,
            sockets,
            keys,
            set_up,
        } = launch;
        let process = ServerProcess::start(&mut command, &folder.path().join("server.log"))?;
        let mut peer = Self {
            process,
            endpoint: format!("http://127.0.0.1:{port}"),
            keys,
            _folder: folder,
            sockets,
        };
        let connect = || TcpStream::connect(("127.0.0.1", port)).map_err(|why| why.to_string());
        peer.process.wait_for(connect)?;
        for mut step in set_up {
            peer.process.wait_for(|| output_of(&mut step))?;
        }
        Ok(peer)
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        for socket in &self.sockets {
            let _ = std::fs::remove_file(socket);
        }
    }
}

fn moto(tools: &Path) -> Result<Launch, String> {
    let [port] = free_ports()?;
    let mut command = Command::new(tools.join("moto/bin/moto_server"));
    command.args(["-H", "127.0.0.1", "-p", &port.to_string()]);
    Ok(Launch::new(command, port, ScratchFolder::new()?))
}

/// Reserves different loopback ports.
fn free_ports<const N: usize>() -> Result<[u16; N], String> {
    let mut ports = [0; N];
    for port in &mut ports {
        *port = cairn_harness::ports::reserve()?;
    }
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_that_is_not_there_or_ends_is_said() {
        for (name, said) in [
            ("moto", "moto_server"),
            ("garage", "garage/bin/garage"),
            ("seaweedfs", "seaweedfs/bin/weed"),
            ("x", "unknown server x"),
        ] {
            let missing = Peer::named(name, Path::new("/nonexistent")).unwrap_err();
            assert!(missing.contains(said), "{missing}");
        }
        let [port] = free_ports().unwrap();
        let folder = ScratchFolder::new().unwrap();
        let ended = Peer::started(Launch::new(Command::new("false"), port, folder));
        assert!(ended.unwrap_err().contains("ended with"));
    }

    #[test]
    #[ignore = "full check: needs Python"]
    fn one_that_answers_is_there_until_it_is_dropped() {
        let [port, other] = free_ports().unwrap();
        assert_ne!(port, other);
        let code = "import socket, time\n\
                    s = socket.create_server(('127.0.0.1', int(__import__('sys').argv[1])))\n\
                    time.sleep(60)";
        let mut command = Command::new("python3");
        command.args(["-c", code, &port.to_string()]);
        let folder = ScratchFolder::new().unwrap();
        let peer = Peer::started(Launch::new(command, port, folder)).unwrap();
        assert_eq!(peer.endpoint, format!("http://127.0.0.1:{port}"));
        drop(peer);
        assert!(TcpStream::connect(("127.0.0.1", port)).is_err());
    }

    /// Replaces Garage in the test. It checks its arguments and listens on the port of its settings.
    const STAND_IN: &str = "#!/usr/bin/env python3
import os, pathlib, socket, sys, time, tomllib
assert sys.argv[3:] == ['server', '--single-node', '--default-access-key'], sys.argv
assert os.environ['GARAGE_DEFAULT_ACCESS_KEY'] and os.environ['GARAGE_DEFAULT_SECRET_KEY']
settings = tomllib.loads(pathlib.Path(sys.argv[2]).read_text())
host, port = settings['s3_api']['api_bind_addr'].split(':')
pathlib.Path(settings['data_dir']).mkdir()
server = socket.create_server((host, int(port)))
time.sleep(60)
";

    #[test]
    #[ignore = "full check: needs Python"]
    fn garage_keeps_what_it_has_in_a_folder_that_goes_with_it() {
        use std::os::unix::fs::PermissionsExt as _;
        let tools = std::env::temp_dir().join(format!("peer-tools-{}", std::process::id()));
        let program = tools.join("garage/bin/garage");
        std::fs::create_dir_all(tools.join("garage/bin")).unwrap();
        std::fs::write(&program, STAND_IN).unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let peer = Peer::named("garage", &tools).unwrap();
        let folder = peer._folder.path().to_owned();
        assert!(folder.join("data").is_dir());
        drop(peer);
        assert!(!folder.exists());
        std::fs::remove_dir_all(tools).unwrap();
    }
}
