//! Checks that each of the project's own crates depends only on crates of a lower level.
//!
//! Each crate declares its level in `Cargo.toml`: 0 to 13 for the product and its tests, 14 for tools. A tool
//! depends on no crate of the product, and no crate depends on a tool. [`MAY_USE`] lists the one exception.

use std::collections::BTreeMap;

use super::metadata::{Kind, Package};
use super::violation::Violation;

const RULE: &str = "floors";
/// The level of tools. They must not depend on the product's crates.
pub(super) const APART: u64 = 14;
/// The crate whose dev-dependencies may be of any level except that of tools.
pub(super) const TESTS: &str = "cairn-tests";
/// Allowed dependencies on tools. The tests send requests with the HTTP client of the compat-suite.
const MAY_USE: [(&str, &str); 1] = [(TESTS, "cairn-compat-suite")];

/// Returns every dependency that does not point to a lower level, and every crate without a level.
pub(crate) fn violations(packages: &[Package]) -> Vec<Violation> {
    let floors: BTreeMap<&str, u64> = packages
        .iter()
        .filter_map(|p| Some((p.name.as_str(), p.floor?)))
        .collect();
    let mut found = Vec::new();
    for package in packages {
        let Some(floor) = package.floor.filter(|floor| *floor <= APART) else {
            found.push(breach(
                package,
                format!("has no floor between 0 and {APART}"),
                "add [package.metadata.cairn] floor = N",
            ));
            continue;
        };
        for dependency in &package.dependencies {
            let Some(below) = floors.get(dependency.name.as_str()) else {
                continue;
            };
            let pair = (package.name.as_str(), dependency.name.as_str());
            let free = package.name == TESTS && dependency.kind == Kind::Development;
            if MAY_USE.contains(&pair) || (free && *below != APART) {
                continue;
            }
            if *below == APART || floor == APART || *below >= floor {
                let what = format!(
                    "{} (floor {floor}) depends on {} (floor {below})",
                    pair.0, pair.1
                );
                found.push(breach(
                    package,
                    what,
                    "dependencies point strictly downwards: see ARCHITECTURE.md",
                ));
            }
        }
    }
    found
}

fn breach(package: &Package, found: String, mend: &str) -> Violation {
    Violation {
        path: package.manifest.clone(),
        line: 0,
        rule: RULE,
        found,
        mend: mend.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::metadata::sample;
    use super::*;

    fn workspace() -> Vec<Package> {
        vec![
            sample("cairn-model", 0, &[("serde", Kind::Normal)]),
            sample("cairn-wire", 1, &[("cairn-model", Kind::Normal)]),
            sample("cairn-gateway", 3, &[("cairn-wire", Kind::Normal)]),
            sample("cairn-metadata", 3, &[("cairn-wire", Kind::Normal)]),
            sample("cairn-compat-suite", APART, &[]),
            sample(
                TESTS,
                4,
                &[
                    ("cairn-gateway", Kind::Development),
                    ("cairn-compat-suite", Kind::Normal),
                ],
            ),
        ]
    }

    fn with_arrow(name: &str, floor: u64, to: &str, kind: Kind) -> Vec<Violation> {
        let mut packages = workspace();
        packages.retain(|package| package.name != name);
        packages.push(sample(name, floor, &[(to, kind)]));
        violations(&packages)
    }

    #[test]
    fn arrows_down_are_fine() {
        assert_eq!(violations(&workspace()), []);
    }

    #[test]
    fn refuses_up_sideways_and_apart() {
        let normal = Kind::Normal;
        assert_eq!(
            with_arrow("cairn-model", 0, "cairn-wire", normal).len(),
            1,
            "up"
        );
        assert_eq!(
            with_arrow("cairn-gateway", 3, "cairn-metadata", normal).len(),
            1,
            "sideways"
        );
        assert_eq!(
            with_arrow("cairn-compat-suite", APART, "cairn-model", normal).len(),
            1,
            "apart"
        );
        assert_eq!(
            with_arrow("cairn", 4, "cairn-compat-suite", normal).len(),
            1,
            "to apart"
        );
    }

    #[test]
    fn dev_and_build_arrows_obey_too() {
        for kind in [Kind::Development, Kind::Build] {
            assert_eq!(with_arrow("cairn-model", 0, "cairn-wire", kind).len(), 1);
        }
    }

    #[test]
    fn refuses_a_crate_without_a_floor() {
        let mut packages = workspace();
        packages[0].floor = None;
        let found = violations(&packages);
        assert_eq!(found.len(), 1);
        assert!(found[0].found.contains("no floor"));
    }
}
