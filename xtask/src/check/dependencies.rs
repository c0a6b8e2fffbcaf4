//! Limits which packages of the product may depend directly on certain external crates.
//!
//! The rule reads `cargo metadata`, so it also runs where cargo-deny is not installed. `deny.toml` has the
//! rules about licences, sources and indirect dependencies.

use super::floors::{APART, TESTS};
use super::metadata::{Dependency, Kind, Package};
use super::violation::Violation;

const RULE: &str = "dependencies";

/// (external crate, packages whose product code may depend on it). The object service and the crates below it do not
/// depend on HTTP.
///
/// `aws-sigv4` and `reed-solomon-erasure` check the product's own implementations in tests. `cairn admin` and
/// `cairn bench` sign their requests with `aws-sigv4`. Random numbers come from `cairn_world::Entropy`.
const ONLY: [(&str, &[&str]); 16] = [
    ("quinn", &["cairn-rpc"]),
    ("tonic", &["cairn-grpc"]),
    ("axum", &["cairn-admin", "cairn-gateway", "cairn-requests"]),
    (
        "http",
        &[
            "cairn",
            "cairn-admin",
            "cairn-gateway",
            "cairn-grpc",
            "cairn-jobs",
            "cairn-remote",
            "cairn-replication",
            "cairn-requests",
            "cairn-s3",
        ],
    ),
    ("hyper", &["cairn-gateway", "cairn-remote"]),
    (
        "rustls",
        &[
            "cairn",
            "cairn-rpc",
            "cairn-gateway",
            "cairn-remote",
            "cairn-tls",
        ],
    ),
    ("rustls-webpki", &["cairn-rpc", "cairn-remote"]),
    ("sled", &["cairn-store"]),
    ("lsm-tree", &["cairn-store"]),
    ("openraft", &["cairn-metadata"]),
    ("aws-sigv4", &["cairn"]),
    ("aws-lc-rs", &["cairn-keys", "cairn-tls"]),
    ("ring", &["cairn-tls"]),
    ("reed-solomon-erasure", &[]),
    ("getrandom", &["cairn-world"]),
    ("rand", &[]),
];

/// Async runtime crates. The levels 0 to 2 do not use them, except for the packages in [`RUNTIME_ALLOWED_BELOW`].
const RUNTIME: [&str; 3] = ["tokio", "hyper-util", "tower"];
const RUNTIME_ALLOWED_BELOW: [&str; 2] = ["cairn-rpc", "cairn-world"];
const LAST_PURE_FLOOR: u64 = 2;

/// Whether a package is part of the product. Tests and tools are not.
fn is_product(package: &Package) -> bool {
    package.name != TESTS && package.floor.is_none_or(|floor| floor < APART)
}

/// Returns every direct dependency that breaks a rule.
pub(crate) fn violations(packages: &[Package]) -> Vec<Violation> {
    let product = packages.iter().filter(|package| is_product(package));
    product
        .flat_map(|package| {
            let shipped = package
                .dependencies
                .iter()
                .filter(|d| d.kind != Kind::Development);
            shipped.filter_map(|dependency| breach(package, dependency))
        })
        .collect()
}

fn breach(package: &Package, dependency: &Dependency) -> Option<Violation> {
    let name = dependency.name.as_str();
    let owners = ONLY
        .iter()
        .find(|(outside, _)| *outside == name)
        .map(|(_, owners)| *owners);
    let mend = if let Some(owners) = owners {
        if owners.contains(&package.name.as_str()) {
            return None;
        }
        match owners {
            [] => "only tests may use it".to_owned(),
            _ => format!("only {} may use it directly", owners.join(" and ")),
        }
    } else {
        let pure = package.floor.is_some_and(|floor| floor <= LAST_PURE_FLOOR);
        let allowed = RUNTIME_ALLOWED_BELOW.contains(&package.name.as_str());
        if !pure || allowed || !RUNTIME.contains(&name) {
            return None;
        }
        "levels 0 to 2 use no async runtime; pass time and bytes as arguments".to_owned()
    };
    Some(Violation {
        path: package.manifest.clone(),
        line: 0,
        rule: RULE,
        found: format!("{} depends on {name}", package.name),
        mend,
    })
}

#[cfg(test)]
mod tests {
    use super::super::metadata::sample;
    use super::*;

    fn found(name: &str, floor: u64, outside: &str, kind: Kind) -> usize {
        violations(&[sample(name, floor, &[(outside, kind)])]).len()
    }

    #[test]
    fn each_owned_crate_is_refused_elsewhere_and_allowed_at_home() {
        for (outside, owners) in ONLY {
            assert_eq!(
                found("cairn-model", 0, outside, Kind::Normal),
                1,
                "{outside}"
            );
            for owner in owners {
                assert_eq!(
                    found(owner, 3, outside, Kind::Normal),
                    0,
                    "{outside} in {owner}"
                );
            }
        }
    }

    #[test]
    fn pure_floors_have_no_runtime() {
        assert_eq!(found("cairn-erasure", 1, "tokio", Kind::Normal), 1);
        assert_eq!(found("cairn-model", 0, "tokio", Kind::Build), 1);
        assert_eq!(found("cairn-s3", 2, "tokio", Kind::Normal), 1);
        assert_eq!(found("cairn-world", 1, "tokio", Kind::Normal), 0);
        assert_eq!(found("cairn-rpc", 2, "tokio", Kind::Normal), 0);
    }

    #[test]
    fn tests_and_dev_dependencies_are_free() {
        assert_eq!(found(TESTS, 8, "quinn", Kind::Normal), 0);
        assert_eq!(found("cairn-xtask", APART, "quinn", Kind::Normal), 0);
        assert_eq!(found("cairn-erasure", 1, "tokio", Kind::Development), 0);
    }
}
