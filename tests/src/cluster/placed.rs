//! A cluster whose processes are on the hosts of a virtual network.

use std::path::Path;

use cairn_compat_suite::Client;

use super::{Cluster, Gateway, Member, NODES, Node, VOTERS, home, with_credentials};
use crate::binary;
use crate::network::Network;
use crate::server::{ACCESS_KEY, SECRET_KEY};

/// Port of the first process. The others have the following ones, because several can be on one host.
const PORT: u16 = 9_100;

impl Cluster {
    /// Describes a cluster with a node on each of the hosts `nodes` and a gateway on each of the hosts `gateways`. Its
    /// processes are not started.
    ///
    /// # Panics
    /// The temporary directory cannot be created.
    #[must_use]
    pub fn on(network: &Network, nodes: [u8; NODES], gateways: &[u8]) -> Self {
        let home = home();
        let place = |name, host, port| Place {
            network,
            home: home.path(),
            name,
            host,
            port,
        };
        let names: Vec<String> = (1..=gateways.len())
            .map(|number| format!("gateway{number}"))
            .collect();
        let mut ports = PORT..;
        let mut port = || ports.next().unwrap_or(PORT);
        let nodes = nodes.iter().enumerate().map(|(index, host)| {
            let name = format!("node{}", index + 1);
            place(name, *host, port()).node(index, &names)
        });
        let nodes = nodes.collect();
        let gateways = gateways.iter().zip(&names).map(|(host, name)| {
            let place = place(name.clone(), *host, port());
            place.gateway()
        });
        let gateways = gateways.collect();
        Self::of_parts(home, nodes, gateways)
    }
}

/// Where a process runs.
struct Place<'a> {
    network: &'a Network,
    home: &'a Path,
    name: String,
    host: u8,
    port: u16,
}

impl Place<'_> {
    fn token(&self, name: &str) -> String {
        let file = self.home.join(format!("{name}.token"));
        file.display().to_string()
    }

    /// The command line of the process, up to its own options.
    fn argv(&self, command: &str) -> Vec<String> {
        let listen = format!("{}:{}", self.network.address(self.host), self.port);
        let directory = self.home.join(&self.name).display().to_string();
        let program = binary::cairn().display().to_string();
        [&program, command, &directory, "--listen", &listen]
            .map(str::to_owned)
            .to_vec()
    }

    fn member(&self, argv: Vec<String>, wrapper: Vec<String>) -> Member {
        let log = self.home.join(format!("{}.log", self.name));
        Member::not_running(&self.name, argv, wrapper, log)
    }

    fn node(&self, index: usize, gateways: &[String]) -> Node {
        let mut argv = self.argv("storage-node");
        let mut wrapper = self.network.wrapper(self.host);
        if index == 0 {
            argv.extend(["--init", "--coding", "4+2", "--domain", "node"].map(str::to_owned));
            for other in 1..NODES {
                let roles = if other < VOTERS {
                    "storage+metadata"
                } else {
                    "storage"
                };
                let file = self.token(&format!("node{}", other + 1));
                argv.extend(["--issue".to_owned(), format!("{roles}={file}")]);
            }
            for gateway in gateways {
                let file = self.token(gateway);
                argv.extend(["--issue".to_owned(), format!("gateway={file}")]);
            }
            // The first node creates the root user.
            wrapper.extend(with_credentials());
        } else {
            argv.extend(["--token-file".to_owned(), self.token(&self.name)]);
        }
        let voter = index < VOTERS;
        if voter {
            argv.push("--metadata".to_owned());
        }
        Node {
            process: self.member(argv, wrapper),
            directory: self.home.join(&self.name),
            voter,
        }
    }

    fn gateway(&self) -> Gateway {
        let mut argv = self.argv("gateway");
        argv.extend(["--token-file".to_owned(), self.token(&self.name)]);
        let url = format!("http://{}:{}", self.network.address(self.host), self.port);
        Gateway {
            process: self.member(argv, self.network.wrapper(self.host)),
            client: Client::new(&url, ACCESS_KEY, SECRET_KEY).expect("the endpoint is valid"),
        }
    }
}
