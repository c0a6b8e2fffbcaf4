//! Which program each process of the cluster runs, for operators.
//!
//! Every process, also a gateway, sends heartbeats to all voters. So each replica knows all programs without storing or
//! replicating anything, and a new leader knows as much as the old one.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use cairn_model::{NodeId, limits};
use cairn_wire::metadata::{BuildName, NodeBuild};
use cairn_world::lock;

use cairn_maintenance::pace::millis;

#[derive(Debug)]
struct LastHeartbeat {
    at: Duration,
    build: Option<BuildName>,
}

/// The program of this process, and what the last heartbeat of each other process said about its own.
#[derive(Debug, Default)]
pub(crate) struct RunningBuilds {
    own: Option<NodeBuild>,
    others: Mutex<BTreeMap<u64, LastHeartbeat>>,
}

impl RunningBuilds {
    /// Creates the list of the process `node`, which runs `build`.
    pub(crate) fn new(node: NodeId, build: BuildName) -> Self {
        let own = NodeBuild {
            node: node.0,
            silent_ms: 0,
            build: Some(build),
        };
        Self {
            own: Some(own),
            others: Mutex::default(),
        }
    }

    /// Notes a heartbeat. One without a name replaces the name too, because the process has gone back to an old release.
    pub(crate) fn note(&self, node: NodeId, build: Option<BuildName>, now: Duration) {
        let mut others = lock(&self.others);
        others.insert(node.0, LastHeartbeat { at: now, build });
        // Only removed nodes can make the list this long, and they are silent.
        if others.len() > limits::NODES_MAX {
            let most_silent = others.iter().min_by_key(|(_, last)| last.at);
            if let Some(node) = most_silent.map(|(node, _)| *node) {
                others.remove(&node);
            }
        }
    }

    /// Whether the last heartbeat of a process named another version than that of this process, or none.
    pub(crate) fn runs_other_release(&self, node: NodeId) -> bool {
        let Some(own) = self.own.as_ref().and_then(|own| own.build.as_ref()) else {
            return false;
        };
        let others = lock(&self.others);
        let last = others.get(&node.0);
        last.is_some_and(|last| {
            last.build
                .as_ref()
                .is_none_or(|build| build.version != own.version)
        })
    }

    /// All known programs at `now` of the monotonic clock.
    pub(crate) fn list(&self, now: Duration) -> Vec<NodeBuild> {
        let others = lock(&self.others);
        let others = others.iter().map(|(node, last)| NodeBuild {
            node: *node,
            silent_ms: millis(now.saturating_sub(last.at)),
            build: last.build.clone(),
        });
        self.own.iter().cloned().chain(others).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn named(version: &str) -> BuildName {
        BuildName {
            version: version.to_owned(),
            commit: "1a2b3c4d".to_owned(),
        }
    }

    #[test]
    fn the_last_heartbeat_counts_and_the_own_process_is_never_silent() {
        let builds = RunningBuilds::new(NodeId(1), named("0.2.0"));
        builds.note(NodeId(2), Some(named("0.2.0")), SECOND);
        builds.note(NodeId(2), Some(named("0.3.0")), 2 * SECOND);
        let listed = builds.list(5 * SECOND);
        let entry = |node, silent_ms, version| NodeBuild {
            node,
            silent_ms,
            build: Some(named(version)),
        };
        assert_eq!(listed, [entry(1, 0, "0.2.0"), entry(2, 3_000, "0.3.0")]);
    }

    #[test]
    fn a_process_that_goes_back_to_a_release_without_a_name_loses_its_name() {
        let builds = RunningBuilds::default();
        builds.note(NodeId(2), Some(named("0.2.0")), SECOND);
        builds.note(NodeId(2), None, 2 * SECOND);
        assert_eq!(builds.list(2 * SECOND)[0].build, None);
    }

    #[test]
    fn a_full_list_drops_the_process_that_has_been_silent_longest() {
        let builds = RunningBuilds::default();
        builds.note(NodeId(u64::MAX), None, SECOND);
        for node in 0..limits::NODES_MAX as u64 {
            builds.note(NodeId(node), None, 2 * SECOND);
        }
        let listed = builds.list(2 * SECOND);
        assert_eq!(listed.len(), limits::NODES_MAX);
        assert!(listed.iter().all(|entry| entry.silent_ms == 0));
    }

    #[test]
    fn only_another_version_is_another_release() {
        let name = |version: &str, commit: &str| BuildName {
            version: version.to_owned(),
            commit: commit.to_owned(),
        };
        let builds = RunningBuilds::new(NodeId(1), name("0.3.0", "a"));
        builds.note(NodeId(2), Some(name("0.3.0", "b")), Duration::ZERO);
        builds.note(NodeId(3), Some(name("0.2.0", "c")), Duration::ZERO);
        builds.note(NodeId(4), None, Duration::ZERO);
        let others = [1, 2, 3, 4].map(|node| builds.runs_other_release(NodeId(node)));
        assert_eq!(others, [false, false, true, true]);
    }
}
