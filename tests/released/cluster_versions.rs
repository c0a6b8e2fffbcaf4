//! What `cairn admin cluster` must show while the processes of a cluster run two builds.

use std::path::Path;

use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, GATEWAYS, NODES};

use crate::Build;

/// Which build each process runs.
pub(crate) struct MixedBuilds {
    nodes: [Build; NODES],
    pub(crate) gateways: [Build; GATEWAYS],
    released: String,
    new: String,
}

impl MixedBuilds {
    /// All processes run the program `released`.
    pub(crate) fn of_release(released: &Path) -> Self {
        Self {
            nodes: [Build::Released; NODES],
            gateways: [Build::Released; GATEWAYS],
            released: binary::version(released),
            new: binary::version(binary::cairn()),
        }
    }

    /// The build of a node.
    pub(crate) fn node(&mut self, index: usize) -> &mut Build {
        self.nodes.get_mut(index).expect("the node exists")
    }

    /// Checks what the first gateway shows, which must run this build.
    pub(crate) fn must_be_shown(&self, cluster: &Cluster) {
        let shown = |build: Build| match build {
            Build::Released => self.released.as_str(),
            Build::New => self.new.as_str(),
        };
        cluster.must_show_versions(&self.nodes.map(shown), &self.gateways.map(shown));
    }
}
