//! Makes servers the machines of a cluster. Each machine is a [`Site`].

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::binary;
use crate::network::Network;
use crate::patience::{HANG_LIMIT, eventually};
use crate::server::{Server, Site, free_port};

impl Site {
    /// Adds arguments for the next starts.
    pub fn add_arguments(&mut self, words: &[&str]) {
        self.arguments
            .extend(words.iter().map(|word| (*word).to_owned()));
    }

    /// Runs the next servers on a host of a network, with an S3 address that stays the same.
    pub fn place_on(&mut self, network: &Network, host: u8) {
        self.wrapper = network.wrapper(host);
        self.listen = Some(format!("{}:9000", network.address(host)));
    }

    /// Adds `--advertise` with the host of the S3 port, so that the next start makes the server a first node.
    pub fn advertise(&mut self) {
        let listen = self
            .listen
            .as_deref()
            .and_then(|listen| listen.rsplit_once(':'));
        let host = listen.map_or("127.0.0.1", |(host, _)| host);
        let port = free_port();
        self.add_arguments(&["--advertise", &format!("{host}:{port}")]);
    }

    /// Adds `--advertise` and a token of the running `member`, so that the next start joins its cluster.
    pub fn join(&mut self, member: &Self) {
        let token = self.home().join("token");
        member.write_token(&token);
        self.advertise();
        self.add_arguments(&["--token-file", &token.to_string_lossy()]);
    }

    /// Writes a token for any roles, with the last directory of this running member.
    ///
    /// # Panics
    /// The cluster does not answer.
    pub fn write_token(&self, file: &Path) {
        let mut command = Command::new("env");
        command
            .args(&self.wrapper)
            .arg(binary::cairn())
            .arg("token");
        command
            .args(self.directories.last())
            .arg("--output")
            .arg(file);
        eventually("a token is made", HANG_LIMIT, || output(&mut command));
    }

    /// The ID of this member.
    ///
    /// # Panics
    /// Its first directory has no identity.
    #[must_use]
    pub fn node_id(&self) -> String {
        let first = self.directories.first().expect("the directory exists");
        let identity = std::fs::read_to_string(first.join("cluster/node.toml"));
        let identity = identity.expect("the identity is readable");
        let id = identity
            .lines()
            .find_map(|line| line.strip_prefix("node = "));
        id.expect("it has an ID").trim_matches('"').to_owned()
    }

    /// Confirms that the next start may continue on this directory alone.
    ///
    /// # Panics
    /// There is no such directory.
    pub fn confirm_start_on(&self, number: usize) {
        let directory = self.directories.get(number).expect("the directory exists");
        std::fs::write(directory.join("cairn-start-alone"), "").expect("the directory is writable");
    }

    /// Empties a directory of the stopped server, like a disk that has died.
    ///
    /// # Panics
    /// There is no such directory.
    pub fn lose_disk(&self, number: usize) {
        let directory = self.directories.get(number).expect("the directory exists");
        std::fs::remove_dir_all(directory).expect("the directory can be deleted");
        std::fs::create_dir(directory).expect("the mount point can be created");
    }
}

impl Server<'_> {
    /// Waits until the cluster has this many voters and ready disks. Returns `cairn admin cluster --json`.
    ///
    /// # Panics
    /// It has other numbers.
    pub fn wait_for_members(&self, voters: usize, disks: usize) -> Value {
        eventually("the members are there", HANG_LIMIT, || {
            std::thread::sleep(Duration::from_millis(300));
            let told = output(&mut self.admin(&["cluster", "--json"]))?;
            let cluster: Value = serde_json::from_slice(&told).map_err(|why| why.to_string())?;
            let count = |list: &str, field: &str| {
                let all = cluster
                    .get(list)
                    .and_then(Value::as_array)
                    .into_iter()
                    .flatten();
                all.filter(|one| one.get(field) == Some(&Value::Bool(true)))
                    .count()
            };
            if count("nodes", "votes") == voters && count("disks", "ready") == disks {
                Ok(cluster)
            } else {
                Err(cluster.to_string())
            }
        })
    }

    /// Waits until the output of `cairn admin cluster` meets a condition, and returns it. A busy machine can fail the
    /// command, or add a warning for a moment.
    ///
    /// # Panics
    /// The output never meets the condition.
    pub fn wait_for_status(&self, what: &str, is_met: impl Fn(&str) -> bool) -> String {
        eventually(what, HANG_LIMIT, || {
            let told = output(&mut self.admin(&["cluster"]))?;
            let status = String::from_utf8_lossy(&told).into_owned();
            if is_met(&status) {
                Ok(status)
            } else {
                Err(status)
            }
        })
    }

    /// Declares a stopped member lost, as soon as it has been silent for long enough.
    pub fn declare_lost(&self, node: &str) {
        eventually("the node is declared lost", HANG_LIMIT, || {
            output(&mut self.admin(&["node", "lost", node]))
        });
    }

    /// Waits until the server accepts writes.
    pub fn wait_for_writes(&self) {
        eventually("writes are accepted", HANG_LIMIT, || {
            match self.health("writes") {
                Some(200) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }
}

fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    let output = command.output().map_err(|why| why.to_string())?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}
