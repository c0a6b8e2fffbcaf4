//! The processes, directories and addresses of one store. The modules below have the command lines of each kind.
//!
//! This needs no other program of the workspace, so a Cairn that is already built is measured without compiling.

pub(super) mod cairn;
pub(super) mod garage;
pub(super) mod minio;
pub(super) mod network;

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_harness::scratch::{ScratchFolder, for_each_file, output_of};
use cairn_harness::{ServerProcess, ports};
use rustix::fs::{Advice, fadvise};

use super::hard_disks::HardDisks;
use super::layout::Layout;
use network::{PRIVATE_HOST, PrivateNetwork};

/// The keys of all stores, in the form that Garage demands. They need not be secret, because no other machine reaches
/// the stores.
pub(super) const ACCESS_KEY: &str = "GKca1ca1ca1ca1ca1ca1ca1ca1";
pub(super) const SECRET_KEY: &str =
    "ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1ca1c";

/// The folder with `public.crt` and `private.key`, for the option `--certs-dir` of Cairn and of MinIO.
const CERTIFICATES: &str = "certs";

/// The addresses and directories of one process.
#[derive(Clone, Debug)]
pub(super) struct StoreMachine {
    name: String,
    /// `host:port` of S3.
    s3_address: String,
    /// `host:port` for the other machines.
    node_address: String,
    pub(super) url: String,
    directories: Vec<String>,
}

/// A store. Its processes are killed and its data is deleted when the value is dropped.
#[derive(Debug)]
pub(super) struct Deployment {
    pub(super) machines: Vec<StoreMachine>,
    /// The first machines, which serve S3.
    endpoints: usize,
    tls: bool,
    processes: Vec<ServerProcess>,
    network: Option<PrivateNetwork>,
    /// They are dropped before the folder, which has their images.
    pub(super) hard_disks: Option<HardDisks>,
    folder: ScratchFolder,
}

impl Deployment {
    /// Prepares a store that has no processes yet.
    pub(super) fn new(layout: Layout, tls: bool) -> Result<Self, String> {
        let folder = ScratchFolder::new()?;
        let is_cluster = layout.machines() > 1;
        let network = is_cluster.then(PrivateNetwork::new).transpose()?;
        let host = if is_cluster {
            PRIVATE_HOST
        } else {
            "127.0.0.1"
        };
        let scheme = if tls { "https" } else { "http" };
        let root = folder.path().display();
        let machines = (1..=layout.machines()).map(|number| {
            let s3_port = ports::reserve()?;
            let node_port = ports::reserve()?;
            let name = format!("machine{number}");
            let disks = 1..=layout.directories_per_machine();
            Ok(StoreMachine {
                s3_address: format!("{host}:{s3_port}"),
                node_address: format!("{host}:{node_port}"),
                url: format!("{scheme}://{host}:{s3_port}"),
                directories: disks
                    .map(|disk| format!("{root}/{name}/disk{disk}"))
                    .collect(),
                name,
            })
        });
        let machines: Vec<StoreMachine> = machines.collect::<Result<_, String>>()?;
        let hard_disks = match (layout, machines.first()) {
            (Layout::HardDisks, Some(machine)) => Some(HardDisks::new(&machine.directories)?),
            _ => None,
        };
        let deployment = Self {
            endpoints: machines.len(),
            machines,
            hard_disks,
            tls,
            processes: Vec::new(),
            network,
            folder,
        };
        if tls {
            deployment.create_certificate(host)?;
        }
        Ok(deployment)
    }

    fn create_certificate(&self, host: &str) -> Result<(), String> {
        let folder = self.folder.path().join(CERTIFICATES);
        std::fs::create_dir(&folder).map_err(|why| format!("{}: {why}", folder.display()))?;
        let mut openssl = self.command("openssl");
        openssl.args(["req", "-x509", "-nodes", "-subj", "/CN=bench"]);
        openssl.args(["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]);
        openssl.args(["-addext", &format!("subjectAltName=IP:{host}")]);
        openssl.args(["-keyout", "private.key", "-out", "public.crt"]);
        output_of(openssl.current_dir(folder)).map(drop)
    }

    pub(super) fn certificate(&self) -> Option<PathBuf> {
        self.tls
            .then(|| self.folder.path().join(CERTIFICATES).join("public.crt"))
    }

    /// The URLs at which the store serves S3.
    pub(super) fn urls(&self) -> impl Iterator<Item = &str> {
        let serving = self.machines.iter().take(self.endpoints);
        serving.map(|machine| machine.url.as_str())
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(super) fn network_file(&self) -> Option<String> {
        self.network.as_ref().map(PrivateNetwork::file)
    }

    /// The ids of all processes, separated by commas.
    pub(super) fn pids(&self) -> String {
        let pids: Vec<String> = self
            .processes
            .iter()
            .map(|process| process.pid().to_string())
            .collect();
        pids.join(",")
    }

    /// Prepares a program that runs in the folder of the store, with its network or its disks.
    fn command(&self, program: impl AsRef<Path>) -> Command {
        let command = match &self.hard_disks {
            Some(disks) => disks.command(self.folder.path(), program.as_ref()),
            None => network::command_in(self.network_file().as_deref(), program.as_ref()),
        };
        self.folder.isolate(command)
    }

    /// Starts the process of a machine.
    fn spawn(&mut self, command: &mut Command) -> Result<(), String> {
        let log = self
            .folder
            .path()
            .join(format!("process{}.log", self.processes.len()));
        self.processes.push(ServerProcess::start(command, &log)?);
        Ok(())
    }

    /// Repeats an attempt until it succeeds, a process of the store ends, or the time is over.
    fn wait_for<T>(&mut self, attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
        ServerProcess::wait_for_all(&mut self.processes, attempt)
    }

    /// Waits until every endpoint answers a GET of `path` with success.
    fn wait_for_health(&mut self, path: &str) -> Result<(), String> {
        let mut curl = self.command("curl");
        curl.args(["--silent", "--show-error", "--max-time", "30"]);
        curl.args(["--fail", "--fail-early"]);
        curl.envs(self.certificate().map(|file| ("CURL_CA_BUNDLE", file)));
        curl.args(self.urls().map(|url| format!("{url}{path}")));
        self.wait_for(|| output_of(&mut curl)).map(drop)
    }
}

/// The disk space that the files below a folder occupy, including preallocated space.
pub(super) fn occupied_bytes(folder: &Path) -> u64 {
    let mut blocks = 0;
    for_each_file(folder, &mut |path| {
        blocks += path.metadata().map_or(0, |file| file.blocks());
    });
    blocks * 512
}

/// Drops the files below a folder from the page cache. Pages that have not been written to the disk yet stay.
pub(super) fn evict_files(folder: &Path) {
    for_each_file(folder, &mut |path| {
        if let Ok(file) = std::fs::File::open(path) {
            let _ = fadvise(&file, 0, None, Advice::DontNeed);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_leaves_neither_a_process_nor_a_folder() {
        let mut store = Deployment::new(Layout::SixDirectories, false).unwrap();
        store.spawn(store.command("sleep").arg("600")).unwrap();
        let traces = [
            Path::new("/proc").join(store.pids()),
            store.folder.path().to_owned(),
        ];
        assert!(traces.iter().all(|path| path.exists()));
        drop(store);
        assert!(!traces.iter().any(|path| path.exists()));
    }

    #[test]
    fn a_failed_start_shows_what_the_process_printed() {
        let mut store = Deployment::new(Layout::OneDirectory, false).unwrap();
        store.spawn(store.command("echo").arg("no disks")).unwrap();
        let why = store.wait_for::<()>(|| Err(String::new())).unwrap_err();
        assert!(
            why.starts_with("a process ended") && why.contains("no disks"),
            "{why}"
        );
    }
}
