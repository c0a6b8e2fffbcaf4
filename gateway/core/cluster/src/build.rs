//! Says which program a process runs, from the heartbeats that one metadata replica has received.

use cairn_api::cluster::Build;
use cairn_api::states::BuildState;
use cairn_model::limits;
use cairn_wire::metadata as wire;

/// A silent process may come back with any program, so its last program is not shown.
pub(super) fn of(node: u64, status: &wire::StatusAnswer) -> Build {
    let is_recent = |last: &&wire::NodeBuild| last.silent_ms <= limits::NODE_SILENT_MS;
    let last = status.builds.iter().find(|last| last.node == node);
    let (state, name) = match last.filter(is_recent).map(|last| &last.build) {
        None => (BuildState::Away, None),
        Some(None) => (BuildState::Unknown, None),
        Some(Some(name)) => (BuildState::Reported, Some(name)),
    };
    let commit = name.map(|name| name.commit.clone());
    Build {
        state,
        version: name.map(|name| name.version.clone()),
        commit: commit.filter(|commit| !commit.is_empty()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: u64 = 7;

    fn status(silent_ms: u64, commit: Option<&str>) -> wire::StatusAnswer {
        let build = commit.map(|commit| wire::BuildName {
            version: "0.2.0".to_owned(),
            commit: commit.to_owned(),
        });
        wire::StatusAnswer {
            builds: vec![wire::NodeBuild {
                node: NODE,
                silent_ms,
                build,
            }],
            ..Default::default()
        }
    }

    #[test]
    fn a_process_that_is_heard_is_shown_with_what_it_says() {
        let reported = |commit: Option<&str>| Build {
            state: BuildState::Reported,
            version: Some("0.2.0".to_owned()),
            commit: commit.map(str::to_owned),
        };
        let shown = |commit| of(NODE, &status(400, commit));
        assert_eq!(shown(Some("1a2b3c4d")), reported(Some("1a2b3c4d")));
        assert_eq!(shown(Some("")), reported(None));
        assert_eq!(shown(None).state, BuildState::Unknown);
    }

    #[test]
    fn a_process_that_is_not_heard_has_no_version() {
        let away = Build {
            state: BuildState::Away,
            version: None,
            commit: None,
        };
        let long_ago = status(60_000, Some("1a2b3c4d"));
        assert_eq!(of(NODE, &long_ago), away);
        let of_another = status(0, Some("1a2b3c4d"));
        assert_eq!(of(NODE + 1, &of_another), away);
    }
}
