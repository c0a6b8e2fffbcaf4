//! The options that make a server one machine of a cluster, and those for its fast disks.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use cairn_dirs::fast_dirs::{FastDirChoice, FastDirSettings};
use cairn_membership::settings::{PeerSettings, TokenRequest};
use cairn_model::{limits, typed};
use cairn_node::settings::MachineSettings;
use cairn_rpc::quic::TcpPort;
use clap::Parser;

use super::setting::{self, Setting};
use super::{JoinArgs, parse};

/// Options with which a server takes part in a cluster.
#[derive(Debug, Parser)]
pub(crate) struct MachineArgs {
    /// UDP address at which other machines reach this server. Without --peers or a join token, this permanently makes
    /// the store the first node of a cluster
    #[arg(long, value_name = "HOST:PORT", env = "CAIRN_ADVERTISE", value_parser = Setting(advertised))]
    advertise: Option<String>,
    /// Advertised addresses of all machines of the cluster, including this one. Machines with the same list and secret
    /// form a cluster in any order of start, by default with an erasure-coding scheme that survives the loss of a machine
    #[arg(long = "peers", value_name = "HOST:PORT,...", env = "CAIRN_PEERS", requires = "cluster_secret_file", value_parser = Setting(peer_list))]
    peer_list: Option<BTreeSet<String>>,
    /// File containing the secret that all machines of --peers share: at least 32 bytes of random text. Anyone with this
    /// secret can join the cluster and read all data
    #[arg(long, value_name = "FILE", env = "CAIRN_CLUSTER_SECRET_FILE", requires = "peer_list", value_parser = setting::path())]
    cluster_secret_file: Option<PathBuf>,
    /// UDP listen address for cluster traffic. Defaults to the port of --advertise. Ignored by a standalone server
    #[arg(long, value_name = "ADDRESS", env = "CAIRN_NODE_LISTEN", value_parser = Setting(typed::listen_address))]
    node_listen: Option<SocketAddr>,
    /// TCP port for object data between cluster members: a port number, `any` for any free port, or `off`
    #[arg(long, value_name = "PORT", default_value = "any", env = "CAIRN_TCP_PORT", value_parser = Setting(parse::tcp_port))]
    tcp_port: TcpPort,
    /// Zone of this machine, such as a rack, a room or a data centre. Read once, when the server becomes a cluster
    /// member
    #[arg(long, env = "CAIRN_ZONE", value_parser = Setting(zone))]
    zone: Option<String>,
    #[command(flatten)]
    join: JoinArgs,
    /// Write a one-time join token to a file when this server creates the cluster, for example server=FILE. Can be
    /// repeated
    #[arg(long, value_name = "ROLES=FILE", conflicts_with_all = ["token", "token_file"], value_parser = parse::issue)]
    issue: Vec<TokenRequest>,
}

impl MachineArgs {
    pub(super) fn settings(self) -> MachineSettings {
        let peers = self.peer_list.zip(self.cluster_secret_file);
        MachineSettings {
            peers: peers.map(|(addresses, secret_file)| PeerSettings {
                addresses,
                secret_file,
            }),
            join: self.join.settings(),
            advertised: self.advertise,
            listen: self.node_listen,
            tcp_port: self.tcp_port,
            zone: self.zone.unwrap_or_default(),
            issue: self.issue,
        }
    }
}

pub(super) fn advertised(text: &str) -> Result<String, String> {
    let text = typed::trim(text);
    let is_name = |host: &str| {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
        !host.is_empty() && host.chars().all(is_plain) && host.parse::<IpAddr>().is_err()
    };
    let is_callable = match (text.parse::<SocketAddr>(), text.rsplit_once(':')) {
        (Ok(address), _) => !address.ip().is_unspecified() && address.port() != 0,
        (_, Some((host, port))) => is_name(host) && port.parse().is_ok_and(|port: u16| port != 0),
        _ => false,
    };
    if !is_callable || text.len() > limits::ADDRESS_LEN_MAX {
        return Err("write the name or the address of the machine with a port, such as m1:9100, 10.0.0.1:9100 or [fd00::1]:9100".to_owned());
    }
    Ok(text.to_owned())
}

fn peer_list(text: &str) -> Result<BTreeSet<String>, String> {
    let mut peers = BTreeSet::new();
    for word in text.split(',').flat_map(str::split_whitespace) {
        let address = advertised(word).map_err(|why| format!("{word:?}: {why}"))?;
        if !peers.insert(address) {
            return Err(format!("{word} is named twice"));
        }
    }
    if !(1..=limits::PEERS_MAX).contains(&peers.len()) {
        return Err(format!("name 1 to {} machines", limits::PEERS_MAX));
    }
    Ok(peers)
}

fn zone(text: &str) -> Result<String, String> {
    if text.len() > limits::ZONE_LEN_MAX {
        return Err(format!(
            "the name of a zone has at most {} bytes",
            limits::ZONE_LEN_MAX
        ));
    }
    Ok(text.to_owned())
}

/// Options for directories on fast disks.
#[derive(Debug, Parser)]
pub(crate) struct FastDirArgs {
    /// Directory on an SSD for the metadata, which is moved there at startup. With one SSD, copies of the log stay in the
    /// data directories. Name two or three SSDs, as absolute paths with commas or by repeating the option, to keep the log only
    /// on them. The setting persists across restarts; `off` moves the metadata back
    #[arg(long, value_name = "DIR", env = "CAIRN_METADATA_DIR", value_parser = setting::path())]
    metadata_dir: Vec<PathBuf>,
    /// Number of copies of the metadata log with --metadata-dir, from 1 to 3. Data directories hold the copies for which
    /// there is no SSD. 1 takes effect only while the cluster has at least three voters. Defaults to 3 with one SSD, and
    /// otherwise to the number of SSDs. The setting persists across restarts
    #[arg(long, value_name = "N", env = "CAIRN_METADATA_COPIES", value_parser = Setting(clap::value_parser!(u8).range(1..=3)))]
    metadata_copies: Option<u8>,
    /// Directory on an SSD for mirrors of the indexes of all data directories, which serve the lookups. Can be the same as
    /// --metadata-dir. The setting persists across restarts; `off` removes the mirrors
    #[arg(long, value_name = "DIR", env = "CAIRN_INDEX_DIR", value_parser = setting::path())]
    index_dir: Option<PathBuf>,
}

impl FastDirArgs {
    pub(super) fn settings(self) -> FastDirSettings {
        let is_off = |dir: &PathBuf| dir.as_os_str().eq_ignore_ascii_case("off");
        let dirs: Vec<PathBuf> = self
            .metadata_dir
            .into_iter()
            .flat_map(listed_dirs)
            .collect();
        FastDirSettings {
            metadata: match dirs.as_slice() {
                [] => FastDirChoice::AsBefore,
                [dir] if is_off(dir) => FastDirChoice::Off,
                _ => FastDirChoice::At(dirs),
            },
            metadata_copies: self.metadata_copies.map(usize::from),
            index: match self.index_dir {
                None => FastDirChoice::AsBefore,
                Some(dir) if is_off(&dir) => FastDirChoice::Off,
                Some(dir) => FastDirChoice::At(dir),
            },
        }
    }
}

/// Splits a value at each comma that an absolute path follows. Other commas belong to the name of a directory.
fn listed_dirs(value: PathBuf) -> Vec<PathBuf> {
    let Some(text) = value.to_str() else {
        return vec![value];
    };
    let mut parts = text.split(",/");
    let first = parts.next().map(PathBuf::from);
    let further = parts.map(|part| PathBuf::from(format!("/{part}")));
    first.into_iter().chain(further).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_only_absolute_directories() {
        assert_eq!(
            listed_dirs("/a,/b/c".into()),
            ["/a", "/b/c"].map(PathBuf::from)
        );
        assert_eq!(listed_dirs("/a,b".into()), [PathBuf::from("/a,b")]);
    }

    #[test]
    fn a_list_of_peers_has_no_order_and_names_each_machine_once() {
        assert_eq!(
            peer_list("b:1, a:1,\r\n").unwrap(),
            peer_list("a:1 b:1").unwrap()
        );
        let too_many: Vec<String> = (0..=limits::PEERS_MAX).map(|n| format!("m{n}:1")).collect();
        for bad in [",", "a:1,a:1", "a:1,b", &too_many.join(",")] {
            assert!(peer_list(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_an_address_that_others_can_call_is_advertised() {
        for good in [
            "m1:9100",
            "pod-0.cairn:1",
            "10.0.0.1:9100",
            "[fd00::1]:9100",
        ] {
            assert_eq!(advertised(good).as_deref(), Ok(good));
        }
        for bad in [
            "",
            "m1",
            ":9100",
            "m1:0",
            "m1:70000",
            "0.0.0.0:9100",
            "[::]:9100",
            "fd00::1",
            "http://m1:9100",
        ] {
            assert!(advertised(bad).is_err(), "{bad}");
        }
    }
}
