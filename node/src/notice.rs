//! What a process reports to its operator while it starts.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use cairn_declarations::bootstrap::Bootstrap;
use cairn_dirs::credentials::{Credentials, Origin};
use cairn_model::{Coding, DiskId, DomainLevel, NodeId};
use cairn_placement::Survival;

use crate::certificate::Certificate;

/// Receives every notice in the order of events.
pub type Notify = fn(&Notice<'_>);

/// Whether there is a web console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleState<'a> {
    /// The operator wants none.
    Off,
    /// It listens on this address.
    On(SocketAddr),
    /// The default address cannot be used, for this reason.
    Missing(SocketAddr, &'a str),
}

/// One event of a start that the operator needs to know about.
#[derive(Clone, Copy, Debug)]
pub enum Notice<'a> {
    /// A server accepts requests.
    ServerReady {
        /// The first data directory.
        dir: &'a Path,
        /// The address of the S3 port.
        address: SocketAddr,
        /// Domains below which buckets have host names of their own.
        domains: &'a [String],
        /// Domains below which buckets have websites.
        websites: &'a [String],
        /// The certificate of the S3 port; `None` for plain HTTP.
        certificate: Option<&'a Certificate>,
        /// The web console.
        console: ConsoleState<'a>,
        /// The credentials of the root user; `None` if the cluster keeps them.
        root: Option<&'a Credentials>,
        /// Where these credentials come from.
        origin: Origin,
    },
    /// A gateway accepts requests.
    GatewayReady {
        /// The address of the S3 port.
        address: SocketAddr,
        /// Whether the port serves HTTPS.
        is_tls: bool,
        /// The web console.
        console: ConsoleState<'a>,
    },
    /// A storage node, or a server that is a member, serves the cluster.
    StorageNodeReady {
        /// The id of the node.
        node: NodeId,
        /// The UDP address that it listens on.
        address: SocketAddr,
        /// The address under which the other members call it.
        advertised: &'a str,
    },
    /// A server or a founder has created an empty store in these directories.
    StoreCreated(&'a [PathBuf]),
    /// This node has founded a cluster.
    ClusterFounded {
        /// The erasure code of the cluster.
        coding: Coding,
        /// The failure domain over which the shards of a chunk are spread.
        domain: DomainLevel,
    },
    /// Root credentials were generated. They are not shown again.
    RootGenerated {
        /// The data directory in which the credentials are saved.
        dir: &'a Path,
        /// The credentials.
        root: &'a Credentials,
    },
    /// What a server survives.
    Survival(&'a Survival),
    /// A server uses a new disk.
    DiskAdded(DiskId),
    /// The bootstrap file has settings that are stored but have no effect yet.
    WithoutEffect(&'a [String]),
}

/// Names the settings of an applied bootstrap file that have no effect yet.
pub(crate) fn without_effect(bootstrap: &Bootstrap, notify: Notify) {
    let idle = bootstrap.without_effect();
    if !idle.is_empty() {
        notify(&Notice::WithoutEffect(&idle));
    }
}
