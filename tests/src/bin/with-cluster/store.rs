//! Starts the processes of Cairn and MinIO.

use std::path::Path;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::binary;
use cairn_tests::cluster::{self, Cluster, Member, NODES, with_credentials};
use cairn_tests::network::Network;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY};
use tempfile::TempDir;

use crate::layout::Layout;

/// Port of the first process.
const PORT: u16 = 9_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Cairn,
    MinIo,
}

impl Kind {
    pub(crate) fn named(name: &str) -> Option<Self> {
        match name {
            "cairn" => Some(Self::Cairn),
            "minio" => Some(Self::MinIo),
            _ => None,
        }
    }
}

/// A running store. Its processes are killed when the value is dropped.
#[derive(Debug)]
pub(crate) enum Store {
    Cluster(Cluster),
    Processes {
        processes: Vec<Member>,
        /// `host:port` of the first process.
        authority: String,
        /// The temporary folder with the data, which is deleted after the processes have ended.
        _home: TempDir,
    },
}

impl Store {
    pub(crate) fn cairn(network: &Network, layout: Layout) -> Self {
        if layout != Layout::OneProcess {
            let mut cluster = Cluster::on(network, layout.nodes(), &[0]);
            for process in cluster.processes() {
                process.start();
            }
            cluster.wait_whole();
            return Self::Cluster(cluster);
        }
        let home = cluster::home();
        let authority = format!("{}:{PORT}", network.address(0));
        let mut argv = vec![binary::cairn().display().to_string(), "server".to_owned()];
        argv.extend((0..NODES).map(|index| directory(&home, index)));
        argv.extend(
            [
                "--coding",
                "4+2",
                "--console",
                "off",
                "--listen",
                &authority,
            ]
            .map(str::to_owned),
        );
        let wrapper = [network.wrapper(0), with_credentials()].concat();
        let log = home.path().join("cairn.log");
        let process = Member::not_running("cairn", argv, wrapper, log);
        Self::started(vec![process], authority, home, "health/writes")
    }

    pub(crate) fn minio(network: &Network, layout: Layout, tools: &Path) -> Self {
        let home = cluster::home();
        let hosts = layout.nodes();
        let authority = |index: usize| {
            let host = hosts.get(index).copied().unwrap_or(0);
            format!(
                "{}:{}",
                network.address(host),
                PORT + u16::try_from(index).unwrap_or(0)
            )
        };
        let (processes, volumes): (usize, Vec<String>) = match layout {
            Layout::OneProcess => (1, (0..NODES).map(|index| directory(&home, index)).collect()),
            _ => {
                let volume =
                    |index| format!("http://{}{}", authority(index), directory(&home, index));
                (NODES, (0..NODES).map(volume).collect())
            }
        };
        let processes = hosts
            .iter()
            .enumerate()
            .take(processes)
            .map(|(index, host)| {
                let program = tools.join("minio/bin/minio").display().to_string();
                let mut argv = [
                    &program,
                    "server",
                    "--quiet",
                    "--address",
                    &authority(index),
                ]
                .map(str::to_owned)
                .to_vec();
                argv.extend(volumes.clone());
                let wrapper = [network.wrapper(*host), minio_settings(home.path())].concat();
                let name = format!("minio{}", index + 1);
                let log = home.path().join(format!("{name}.log"));
                Member::not_running(&name, argv, wrapper, log)
            });
        let processes = processes.collect();
        Self::started(processes, authority(0), home, "minio/health/cluster")
    }

    /// Starts the processes and waits until `path` responds with 200.
    fn started(mut processes: Vec<Member>, authority: String, home: TempDir, path: &str) -> Self {
        for process in &mut processes {
            process.start();
        }
        let client = Client::new(&format!("http://{authority}"), ACCESS_KEY, SECRET_KEY)
            .expect("the endpoint is valid");
        let call = Call::new("GET", path).signing(Signing::None);
        eventually("the store is ready", HANG_LIMIT, || {
            for process in &mut processes {
                assert!(
                    process.is_running(),
                    "{} has ended: {}",
                    process.name,
                    process.printed()
                );
            }
            match client.send(&call) {
                Ok(response) if response.status == 200 => Ok(()),
                Ok(response) => Err(format!("{} {}", response.status, response.text())),
                Err(why) => Err(why.to_string()),
            }
        });
        Self::Processes {
            processes,
            authority,
            _home: home,
        }
    }

    pub(crate) fn endpoint(&self) -> String {
        match self {
            Self::Cluster(cluster) => format!("http://{}", cluster.client(0).authority()),
            Self::Processes { authority, .. } => format!("http://{authority}"),
        }
    }

    /// The ids of all processes, separated by commas.
    pub(crate) fn pids(&mut self) -> String {
        let pids: Vec<Option<u32>> = match self {
            Self::Cluster(cluster) => cluster.processes().map(|process| process.pid()).collect(),
            Self::Processes { processes, .. } => processes.iter().map(Member::pid).collect(),
        };
        let pids: Vec<String> = pids.iter().flatten().map(u32::to_string).collect();
        pids.join(",")
    }
}

fn directory(home: &TempDir, index: usize) -> String {
    home.path()
        .join(format!("disk{index}"))
        .display()
        .to_string()
}

/// A command that sets the credentials of MinIO and two parity shards, and switches off its search for updates and its
/// console. MinIO refuses directories on the root file system unless that is larger than a limit.
fn minio_settings(home: &Path) -> Vec<String> {
    let home = home.display();
    vec![
        "env".to_owned(),
        format!("HOME={home}"),
        format!("MINIO_ROOT_USER={ACCESS_KEY}"),
        format!("MINIO_ROOT_PASSWORD={SECRET_KEY}"),
        "MINIO_STORAGE_CLASS_STANDARD=EC:2".to_owned(),
        "MINIO_ROOTDISK_THRESHOLD_SIZE=1".to_owned(),
        "MINIO_UPDATE=off".to_owned(),
        "MINIO_CALLHOME_ENABLE=off".to_owned(),
        "MINIO_BROWSER=off".to_owned(),
    ]
}
