//! Says which program a process runs, from the heartbeats that one metadata replica has received.

use cairn_wire::metadata as wire;

use crate::tuning;

/// What is known about the program of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BuildInfo {
    /// The process has named its program.
    Reported {
        /// The version, such as `0.2.0`.
        version: String,
        /// The commit, if the program knows it.
        commit: Option<String>,
    },
    /// The process is not heard. It may come back with any program, so its last one is not shown.
    Away,
    /// The process is heard, but its heartbeats name no program.
    Unknown,
}

impl BuildInfo {
    pub(super) fn of(node: u64, status: &wire::StatusAnswer) -> Self {
        let is_recent =
            |last: &&wire::NodeBuild| u128::from(last.silent_ms) <= tuning::NODE_SILENT.as_millis();
        let last = status.builds.iter().find(|last| last.node == node);
        match last.filter(is_recent).map(|last| &last.build) {
            None => Self::Away,
            Some(None) => Self::Unknown,
            Some(Some(build)) => Self::Reported {
                version: build.version.clone(),
                commit: (!build.commit.is_empty()).then(|| build.commit.clone()),
            },
        }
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
        let reported = |commit: Option<&str>| BuildInfo::Reported {
            version: "0.2.0".to_owned(),
            commit: commit.map(str::to_owned),
        };
        let shown = |commit| BuildInfo::of(NODE, &status(400, commit));
        assert_eq!(shown(Some("1a2b3c4d")), reported(Some("1a2b3c4d")));
        assert_eq!(shown(Some("")), reported(None));
        assert_eq!(shown(None), BuildInfo::Unknown);
    }

    #[test]
    fn a_process_that_is_not_heard_has_no_version() {
        let long_ago = status(60_000, Some("1a2b3c4d"));
        assert_eq!(BuildInfo::of(NODE, &long_ago), BuildInfo::Away);
        let of_another = status(0, Some("1a2b3c4d"));
        assert_eq!(BuildInfo::of(NODE + 1, &of_another), BuildInfo::Away);
    }
}
