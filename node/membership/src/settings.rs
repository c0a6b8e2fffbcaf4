//! How a process finds its cluster, and the tokens that it writes for other processes.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cairn_rpc::quic::Roles;

/// How a process finds its cluster.
#[derive(Clone, Debug, Default)]
pub struct JoinSettings {
    /// The join token of a process that is not a member yet.
    pub token: Option<TokenSource>,
    /// Addresses (host:port) of members, in case those in the token or in the data directory are out of date.
    pub peers: Vec<String>,
}

/// The source of a join token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenSource {
    /// The text of the token.
    Text(String),
    /// A file. If it does not exist yet, the process waits for it.
    File(PathBuf),
}

/// The machines that form a cluster by themselves.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    /// The advertised addresses of all machines, including this one.
    pub addresses: BTreeSet<String>,
    /// The file with the cluster secret.
    pub secret_file: PathBuf,
}

/// A join token that is to be written to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRequest {
    /// The roles that the new member may have.
    pub roles: Roles,
    /// The file that receives the token.
    pub file: PathBuf,
}
