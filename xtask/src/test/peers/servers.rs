//! The servers that are compared, and what starts each of them.

use std::process::Command;

use super::Comparison;
use super::deployment::{Deployment, cairn, garage, minio};
use super::layout::Layout;
use super::running::Running;
use crate::test::{Bench, clients};

/// A server that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Server {
    Cairn,
    SeaweedFs,
    MinIo,
    Garage,
}

/// The servers that can be named on the command line.
const NAMED: [Server; 3] = [Server::SeaweedFs, Server::MinIo, Server::Garage];

impl Server {
    pub(super) fn named(name: &str) -> Option<Self> {
        NAMED.into_iter().find(|server| server.name() == name)
    }

    /// The name on the command line.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Cairn => "cairn",
            Self::SeaweedFs => "seaweedfs",
            Self::MinIo => "minio",
            Self::Garage => "garage",
        }
    }

    /// The name in the table. In a comparison with TLS, it says whether this server has it.
    pub(super) fn title(self, tls: bool) -> String {
        let title = match self {
            Self::Cairn => "Cairn",
            Self::SeaweedFs => "SeaweedFS",
            Self::MinIo => "MinIO",
            Self::Garage => "Garage",
        };
        if !tls {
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
        matches!(self, Self::Cairn | Self::MinIo)
    }

    pub(super) fn supports(self, layout: Layout) -> bool {
        match self {
            Self::Cairn | Self::MinIo | Self::Garage => true,
            Self::SeaweedFs => layout == Layout::OneDirectory,
        }
    }

    /// Installs the server unless it is installed or built.
    pub(super) fn install(self, bench: &Bench<'_>) -> Result<(), String> {
        match self {
            Self::Cairn => Ok(()),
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
        if let Some(launcher) = self.launcher(bench) {
            return Running::launch(launcher);
        }
        let mut deployment = Deployment::new(layout, options.tls && self.takes_certificate())?;
        let coding = options.coding_of(layout);
        match self {
            Self::Garage => garage::start(&mut deployment, &bench.clients())?,
            Self::MinIo => minio::start(&mut deployment, &bench.clients(), coding)?,
            _ => cairn::start(&mut deployment, comparison.cairn, coding, None)?,
        }
        Ok(Running::deployed(deployment))
    }

    /// A program of the workspace that starts the server and runs the command that follows. Servers without one are
    /// started as a [`Deployment`].
    pub(super) fn launcher(self, bench: &Bench<'_>) -> Option<Command> {
        match self {
            Self::Cairn | Self::MinIo | Self::Garage => None,
            Self::SeaweedFs => {
                let mut command = Command::new(bench.binaries().join("cairn-compat-suite"));
                command.args(["with-peer", self.name(), "--tools"]);
                command.arg(bench.clients()).arg("--");
                Some(command)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_with_tls_names_the_servers_without_it() {
        let titles = [Server::MinIo, Server::Garage].map(|server| server.title(true));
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
