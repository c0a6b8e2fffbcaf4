//! The servers that are compared, and what starts each of them.

use std::process::Command;

use super::deployment::{Deployment, cairn, garage, minio};
use super::layout::Layout;
use super::running::Running;
use super::{Comparison, Options};
use crate::test::{Bench, clients};

/// A server that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Server {
    /// The measured program with this index.
    Cairn(usize),
    SeaweedFs,
    MinIo,
    Garage,
}

/// The program of the workspace that starts SeaweedFS, and runs the command that follows.
pub(super) const LAUNCHER: &str = "cairn-compat-suite";

/// The servers that can be named on the command line.
const NAMED: [Server; 3] = [Server::SeaweedFs, Server::MinIo, Server::Garage];

impl Server {
    pub(super) fn named(name: &str) -> Option<Self> {
        NAMED.into_iter().find(|server| server.name() == name)
    }

    /// The name on the command line.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Cairn(_) => "cairn",
            Self::SeaweedFs => "seaweedfs",
            Self::MinIo => "minio",
            Self::Garage => "garage",
        }
    }

    /// The name in the table. In a comparison with TLS, it says whether this server has it.
    pub(super) fn title(self, options: &Options) -> String {
        let title = match self {
            Self::Cairn(index) => {
                let program = options.cairn.get(index).filter(|_| options.cairn.len() > 1);
                program.and_then(|path| path.to_str()).unwrap_or("Cairn")
            }
            Self::SeaweedFs => "SeaweedFS",
            Self::MinIo => "MinIO",
            Self::Garage => "Garage",
        };
        if !options.tls {
            return title.to_owned();
        }
        let scheme = if self.takes_certificate() {
            "HTTPS"
        } else {
            "HTTP"
        };
        format!("{title} ({scheme})")
    }

    fn takes_certificate(self) -> bool {
        matches!(self, Self::Cairn(_) | Self::MinIo)
    }

    pub(super) fn supports(self, layout: Layout) -> bool {
        match self {
            Self::Cairn(_) | Self::MinIo | Self::Garage => true,
            Self::SeaweedFs => layout == Layout::OneDirectory,
        }
    }

    /// Installs the server unless it is installed or built.
    pub(super) fn install(self, bench: &Bench<'_>) -> Result<(), String> {
        match self {
            Self::Cairn(_) => Ok(()),
            Self::Garage => clients::install_server(bench, garage::FOLDER),
            peer => clients::install_server(bench, peer.name()),
        }
    }

    /// Starts the server on empty directories, and waits until it is ready.
    pub(super) fn start(self, comparison: &Comparison<'_>) -> Result<Running, String> {
        let Comparison {
            bench,
            options,
            layout,
            ..
        } = *comparison;
        let mut deployment = Deployment::new(layout, options.tls && self.takes_certificate())?;
        let coding = options.coding_of(layout);
        match self {
            Self::Garage => garage::start(&mut deployment, &bench.clients())?,
            Self::MinIo => minio::start(&mut deployment, &bench.clients(), coding)?,
            Self::Cairn(index) => {
                let program = comparison.programs.get(index).ok_or("no such program")?;
                match coding.filter(|_| layout == Layout::SixNodes) {
                    Some(coding) => cairn::start_nodes(&mut deployment, program, coding)?,
                    None => cairn::start(&mut deployment, program, coding, None)?,
                }
            }
            Self::SeaweedFs => {
                let mut launcher = Command::new(bench.binaries().join(LAUNCHER));
                launcher.args(["with-peer", self.name(), "--tools"]);
                launcher.arg(bench.clients()).arg("--");
                return Running::launch(launcher);
            }
        }
        Ok(Running::deployed(deployment))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_with_tls_names_the_servers_without_it() {
        let options = Options::parse(&["--tls"]).unwrap();
        let titles = [Server::MinIo, Server::Garage].map(|server| server.title(&options));
        assert_eq!(titles, ["MinIO (HTTPS)", "Garage (HTTP)"]);
    }

    #[test]
    fn peers_are_found_by_name() {
        for server in NAMED {
            assert_eq!(Server::named(server.name()), Some(server));
        }
        assert_eq!(Server::named("cairn"), None);
    }
}
