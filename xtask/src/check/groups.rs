//! Checks the dependencies between the groups of crates that `ARCHITECTURE.md` draws. The folder of a crate gives its group.
//!
//! ```text
//! program ─┬─ API ─ features ─ core ─┬─ shared
//!          ├─ metadata ──────────────┤
//!          └─ storage node ──────────┘
//! ```
//!
//! A crate may use its own group and all that are to the right of it on its line. So the gateway reaches the storage only
//! through calls, and so do the two halves of the storage among each other. The rule also holds for tests and build scripts.

use super::metadata::{Dependency, Kind, Package};
use super::violation::Violation;

const RULE: &str = "groups";

/// The fakes run the real state machine of the metadata, for the tests of the gateway.
const FAKES: &str = "cairn-fakes";
/// The tests send requests with the HTTP client of this tool.
const CLIENT_OF_TESTS: &str = "cairn-compat-suite";
/// The tools start their servers with the harness of the tests.
const HARNESS: &str = "cairn-harness";

/// The group of a crate. The storage consists of the metadata and the storage node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    Program,
    Api,
    Features,
    Core,
    Metadata,
    StorageNode,
    Shared,
    Tests,
    /// Programs that treat the product as a black box.
    Tools,
}

/// How the paths of the manifests begin in each group.
const FOLDERS: [(&str, Group); 12] = [
    ("cli/", Group::Program),
    ("node/", Group::Program),
    ("gateway/Cargo.toml", Group::Api),
    ("gateway/api/", Group::Api),
    ("gateway/features/", Group::Features),
    ("gateway/core/", Group::Core),
    ("metadata/", Group::Metadata),
    ("storage-node/", Group::StorageNode),
    ("shared/", Group::Shared),
    ("tests/", Group::Tests),
    ("compat-suite/", Group::Tools),
    ("xtask/", Group::Tools),
];

impl Group {
    pub(super) fn of(package: &Package) -> Option<Self> {
        let mut folders = FOLDERS.iter();
        let found = folders.find(|(folder, _)| package.manifest.starts_with(folder));
        found.map(|(_, group)| *group)
    }

    pub(super) fn is_product(self) -> bool {
        !matches!(self, Self::Tests | Self::Tools)
    }

    fn may_use(self, other: Self) -> bool {
        match self {
            Self::Program => other.is_product(),
            Self::Api => other == self || Self::Features.may_use(other),
            Self::Features => other == self || Self::Core.may_use(other),
            Self::Core | Self::Metadata | Self::StorageNode | Self::Shared => {
                other == self || other == Self::Shared
            }
            Self::Tests => other != Self::Tools,
            Self::Tools => false,
        }
    }
}

/// Returns every dependency that is not allowed, and every crate outside the folders of the groups.
pub(crate) fn violations(packages: &[Package]) -> Vec<Violation> {
    let mut found = Vec::new();
    for package in packages {
        let violation = |found: String, mend: &str| Violation {
            path: package.manifest.clone(),
            line: 0,
            rule: RULE,
            found,
            mend: mend.to_owned(),
        };
        let name = &package.name;
        let Some(group) = Group::of(package) else {
            let what = format!("{name} belongs to no group");
            found.push(violation(
                what,
                "move it into a folder that ARCHITECTURE.md names",
            ));
            continue;
        };
        for dependency in &package.dependencies {
            let used = packages.iter().find(|other| other.name == dependency.name);
            if let Some(other) = used.and_then(Group::of)
                && let Err(mend) = judge(package, group, dependency, other)
            {
                let what = format!(
                    "{name} ({group:?}) depends on {} ({other:?})",
                    dependency.name
                );
                found.push(violation(what, mend));
            }
        }
    }
    found
}

/// Whether a crate in a folder of the product exists only for tests.
fn is_test_helper(name: &str) -> bool {
    name == FAKES || name.ends_with("-testing")
}

fn judge(
    package: &Package,
    group: Group,
    dependency: &Dependency,
    other: Group,
) -> Result<(), &'static str> {
    let is_shipped = group.is_product()
        && dependency.kind != Kind::Development
        && !is_test_helper(&package.name);
    if is_shipped && is_test_helper(&dependency.name) {
        return Err("make the helpers of tests a dev-dependency");
    }
    let is_exception = (package.name == FAKES && other == Group::Metadata)
        || (group == Group::Tests && dependency.name == CLIENT_OF_TESTS)
        || (group == Group::Tools && dependency.name == HARNESS)
        // Cargo builds the program only for the end-to-end tests in its own package.
        || (package.name == "cairn" && !is_shipped);
    if is_exception || group.may_use(other) {
        return Ok(());
    }
    Err("see ARCHITECTURE.md for the groups that it may use")
}

#[cfg(test)]
mod tests {
    use super::super::metadata::sample;
    use super::*;

    /// One crate of each group and of each exception.
    const CRATES: [&str; 11] = [
        "node",
        "gateway",
        "gateway/features/jobs",
        "gateway/core/data",
        "gateway/core/fakes",
        "metadata/state",
        "storage-node",
        "shared/wire",
        "tests/explorer",
        "compat-suite",
        "xtask",
    ];

    /// The other crates on which the crate in `folder` may depend.
    fn usable(folder: &str, kind: Kind) -> String {
        let is_allowed = |other: &Package| {
            violations(&[sample(folder, &[(&other.name, kind)]), other.clone()]).is_empty()
        };
        let others = CRATES.iter().filter(|other| **other != folder);
        let allowed = others.map(|other| sample(other, &[])).filter(is_allowed);
        Vec::from_iter(allowed.map(|other| other.name.replace("cairn-", ""))).join(" ")
    }

    #[test]
    fn each_group_uses_only_the_groups_below_it() {
        for (folder, expected) in [
            ("cli", "node gateway jobs data state storage-node wire"),
            ("gateway/api/admin", "gateway jobs data wire"),
            ("gateway/features/sites", "jobs data wire"),
            ("gateway/core/service", "data wire"),
            ("gateway/core/fakes", "data state wire"),
            ("metadata", "state wire"),
            ("storage-node", "wire"),
            ("shared/rpc", "wire"),
            (
                "tests",
                "node gateway jobs data fakes state storage-node wire explorer compat-suite",
            ),
            ("xtask", ""),
        ] {
            assert_eq!(usable(folder, Kind::Normal), expected, "{folder}");
        }
    }

    #[test]
    fn the_tests_of_a_crate_may_use_the_fakes_in_addition() {
        assert_eq!(
            usable("gateway/core/service", Kind::Development),
            "data fakes wire"
        );
        assert_eq!(usable("shared/rpc", Kind::Development), "wire");
    }

    #[test]
    fn no_helper_of_tests_gets_into_the_program() {
        for folder in ["metadata/state-testing", "gateway/core/fakes", "tests"] {
            let helper = sample(folder, &[]);
            let found =
                |kind| violations(&[sample("node", &[(&helper.name, kind)]), helper.clone()]);
            assert_eq!(found(Kind::Normal).len(), 1, "{folder}");
        }
    }

    #[test]
    fn a_crate_outside_the_groups_is_refused() {
        assert_eq!(violations(&[sample("gateway/jobs", &[])]).len(), 1);
    }
}
