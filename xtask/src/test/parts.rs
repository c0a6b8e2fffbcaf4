//! The parts of `cargo xtask test --long`. Each is sized for at most 40 minutes on two cores, beside the build of the short
//! run.
//!
//! A test is long if it has `#[ignore = "long: REASON"]`; the suites have long jobs as well. A long test belongs to the part
//! with the longest pattern that its ID contains. A run fails if a long test belongs to no part.

use super::runner::TestId;
use super::tally::Tally;
use super::{
    Bench, Length, architectures, chaos, code_size, deployment, guard, nat, public_suite, rehearsal,
};

/// What a part needs beyond the programs of the short run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// NATS, RabbitMQ and Redis, and a build with Kafka.
    Brokers,
    /// The S3 clients that the short run leaves out, and the Rust SDKs.
    AllClients,
    Terraform,
    Moto,
    Garage,
    /// DuckDB, Polars, Zarr and the other programs that read tables and arrays.
    Engines,
    /// Garage and SeaweedFS of conda-forge, as sources of imports, and its rclone.
    Sources,
    /// Docker, Kubernetes and a container with systemd.
    Platforms,
    /// Buildah, and a minimal Debian.
    Packaging,
    /// HAProxy, and the tools for ext4.
    Chaos,
    /// The program of the release with this version, instead of the newest release.
    Release(&'static str),
}

impl Need {
    /// All that `cargo xtask clients --long` installs.
    pub(super) const INSTALLED: &[Self] = &[
        Self::Brokers,
        Self::AllClients,
        Self::Terraform,
        Self::Moto,
        Self::Garage,
        Self::Engines,
        Self::Sources,
        Self::Chaos,
    ];
}

/// Work outside the schedule of the tests. It builds what it needs.
type Stage = fn(&Bench<'_>) -> Tally;

/// A part of the long run. All its tests get `CAIRN_LONG`.
pub(super) struct Part {
    pub(super) name: &'static str,
    /// Patterns of the long tests that belong to this part.
    long: &'static [&'static str],
    /// Patterns of other tests that this part runs again: with more rounds, or from another release.
    repeated: &'static [&'static str],
    pub(super) needs: &'static [Need],
    pub(super) stage: Option<Stage>,
}

const fn part(name: &'static str, long: &'static [&'static str]) -> Part {
    Part {
        name,
        long,
        repeated: &[],
        needs: &[],
        stage: None,
    }
}

/// What `--long --only` selects from.
pub(super) const EVERY_TEST: Part = Part {
    repeated: &[""],
    ..part("only", &[])
};

pub(super) const PARTS: &[Part] = &[
    Part {
        repeated: &["cairn-tests/process::effects::"],
        ..part("servers", &["cairn-tests/process::"])
    },
    part(
        "growth",
        &[
            "cairn-tests/process::growth::",
            "cairn-tests/process::more_disks::",
            "cairn-tests/process::restore_after_moves::",
        ],
    ),
    part(
        "sites",
        &[
            "cairn-tests/cluster::two_sites::",
            "cairn-tests/process::replication::",
            "cairn-tests/process::sites::",
        ],
    ),
    part(
        "damage-1",
        &["cairn-tests/process::damage_sweep::one_directory"],
    ),
    part(
        "damage-2",
        &["cairn-tests/process::damage_sweep::two_directories"],
    ),
    part(
        "damage-4",
        &["cairn-tests/process::damage_sweep::four_directories"],
    ),
    part("clusters", &["cairn-tests/cluster::"]),
    Part {
        repeated: &[
            "cairn-tests/process::constant_memory::",
            "cairn-tests/process::journal_damage::",
            "cairn-tests/process::kill_nine::",
            "cairn-tests/process::replication::kills::",
        ],
        ..part("server-kills", &[])
    },
    Part {
        repeated: &["cairn-tests/cluster::voters::"],
        ..part(
            "cluster-kills",
            &["cairn-tests/cluster::kill_nine_cluster::"],
        )
    },
    Part {
        needs: &[Need::Chaos],
        stage: Some(chaos::run),
        ..part("chaos", &[])
    },
    Part {
        needs: &[Need::Platforms],
        stage: Some(deployment::run),
        ..part("deployment", &[])
    },
    Part {
        needs: &[Need::Packaging],
        stage: Some(rehearsal::run),
        ..part("release", &[])
    },
    Part {
        stage: Some(nat::run),
        ..part("nat", &[])
    },
    part("upgrade", &["cairn-tests/released::"]),
    Part {
        repeated: &["cairn-tests/process::minio_twins::the_moves_that_the_last_release"],
        needs: &[Need::Release("0.4.0")],
        ..part(
            "below-floor",
            &[
                "cairn-tests/released::floor::members_below",
                "cairn-tests/released::sites::floor::",
            ],
        )
    },
    Part {
        needs: &[Need::Brokers],
        ..part("brokers", &["cairn-tests/process::notifications::"])
    },
    Part {
        needs: &[Need::AllClients, Need::Terraform],
        ..part(
            "clients",
            &[
                "cairn-tests/clients::",
                "suite/compat::all-clients",
                "suite/rust-sdks::",
            ],
        )
    },
    Part {
        needs: &[Need::AllClients, Need::Moto],
        ..part("moto", &["suite/compat::moto"])
    },
    Part {
        needs: &[Need::AllClients, Need::Garage],
        ..part("garage", &["suite/compat::garage"])
    },
    Part {
        needs: &[Need::Sources],
        ..part("moves", &["cairn-tests/process::minio_twins::sources::"])
    },
    Part {
        repeated: &["suite/libraries::"],
        needs: &[Need::Engines],
        ..part("libraries", &[])
    },
    Part {
        stage: Some(public_suite::run),
        ..part("public-suite", &[])
    },
    Part {
        stage: Some(architectures::run),
        ..part("architectures", &[architectures::SCENARIOS])
    },
    Part {
        stage: Some(guard::run),
        ..part("guard", &[])
    },
    Part {
        stage: Some(code_size::of_release_build),
        ..part("code-size", &[])
    },
    Part {
        repeated: &[
            "cairn-exchange/lib::tests::order::a_survivor",
            "cairn-explorer/model::sound::",
            "cairn-mirror/lib::tests::nothing_old_is_read",
            "cairn-state/lib::apply::tests::sites::histories::",
            "cairn-storage-node/lib::node::tests::crash::",
            "cairn-tests/sim::crash::",
            "cairn-tests/sim::idle::an_idle_store",
            "cairn-tests/sim::workload::",
            "::check_tests::",
        ],
        ..part(
            "models",
            &[
                "cairn-exchange/",
                "cairn-storage-node/lib::node::tests::index_mirror::",
                "cairn-explorer/",
                "cairn-policy/",
                "cairn-sites/",
                "cairn-tests/sim::",
            ],
        )
    },
    Part {
        repeated: &["cairn-metadata/raft_cluster::faults::"],
        ..part("raft", &["cairn-metadata/raft_cluster::rollbacks::"])
    },
    Part {
        repeated: &["suite/simulation::"],
        ..part("simulation", &["suite/simulation::"])
    },
    part("hunt-1", &["suite/hunt-1::"]),
    part("hunt-2", &["suite/hunt-2::"]),
    part("hunt-3", &["suite/hunt-3::"]),
    part("hunt-4", &["suite/hunt-4::"]),
    part("hunt-5", &["suite/hunt-5::"]),
    part("hunt-6", &["suite/hunt-6::"]),
];

/// Returns the parts with these names, or all parts if there is no name.
pub(super) fn named(names: &[&str]) -> Result<Vec<&'static Part>, String> {
    if names.is_empty() {
        return Ok(PARTS.iter().collect());
    }
    let find = |name: &&str| {
        PARTS.iter().find(|part| part.name == *name).ok_or_else(|| {
            let known: Vec<&str> = PARTS.iter().map(|part| part.name).collect();
            format!("there is no part {name}; the parts are {}", known.join(" "))
        })
    };
    names.iter().map(find).collect()
}

/// The part that a long test belongs to.
pub(super) fn of_long_test(id: &TestId) -> Option<&'static Part> {
    let id = id.to_string();
    let longest_match = |part: &'static Part| {
        let matching = part.long.iter().filter(|pattern| id.contains(*pattern));
        Some((part, matching.map(|pattern| pattern.len()).max()?))
    };
    let matches = PARTS.iter().filter_map(longest_match);
    matches
        .max_by_key(|(_, length)| *length)
        .map(|(part, _)| part)
}

/// The patterns that match none of all `tests`, for example because a test was renamed.
pub(super) fn unused_patterns<'t>(tests: impl Iterator<Item = &'t TestId>) -> Vec<&'static str> {
    let ids: Vec<String> = tests.map(TestId::to_string).collect();
    let patterns = PARTS.iter().flat_map(Part::patterns);
    let unused = patterns.filter(|pattern| !ids.iter().any(|id| id.contains(pattern)));
    unused.collect()
}

impl Part {
    pub(super) fn patterns(&self) -> impl Iterator<Item = &'static str> {
        self.long.iter().chain(self.repeated).copied()
    }

    pub(super) fn runs(&self, id: &TestId, length: Length) -> bool {
        let owner = of_long_test(id).filter(|_| length == Length::Long);
        let id = id.to_string();
        let is_repeated = self.repeated.iter().any(|pattern| id.contains(pattern));
        is_repeated || owner.is_some_and(|owner| owner.name == self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts_of(program: &str, name: &str, length: Length) -> Vec<&'static str> {
        let id = TestId::new(program, name);
        let running = PARTS.iter().filter(|part| part.runs(&id, length));
        running.map(|part| part.name).collect()
    }

    #[test]
    fn a_long_test_belongs_to_the_part_with_the_longest_pattern() {
        let process = "cairn-tests/process";
        assert_eq!(parts_of(process, "growth::a", Length::Long), ["growth"]);
        assert_eq!(parts_of(process, "tls::a", Length::Long), ["servers"]);
        assert!(parts_of(process, "growth::a", Length::Short).is_empty());
        assert!(of_long_test(&TestId::new("cairn-wire/lib", "a")).is_none());
    }

    #[test]
    fn a_part_repeats_short_tests_and_those_of_other_parts() {
        let process = "cairn-tests/process";
        let short = parts_of(process, "kill_nine::a", Length::Short);
        assert_eq!(short, ["server-kills"]);
        let long = parts_of(process, "kill_nine::a", Length::Long);
        assert_eq!(long, ["servers", "server-kills"]);
    }

    #[test]
    fn an_unknown_name_lists_the_parts() {
        assert_eq!(named(&[]).unwrap().len(), PARTS.len());
        assert_eq!(named(&["raft", "guard"]).unwrap()[1].name, "guard");
        let refusal = named(&["raft", "rafts"]).err().unwrap();
        assert!(PARTS.iter().all(|part| refusal.contains(part.name)));
    }

    #[test]
    fn a_pattern_without_a_test_is_reported() {
        let unused = unused_patterns([TestId::new("cairn-tests/cluster", "a")].iter());
        assert!(unused.contains(&"cairn-tests/cluster::voters::"));
        assert!(!unused.contains(&"cairn-tests/cluster::"));
    }
}
