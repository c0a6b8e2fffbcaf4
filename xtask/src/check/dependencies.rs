//! Limits which packages of the product may depend directly on certain external crates.
//!
//! The rule reads `cargo metadata`, so it also runs where cargo-deny is not installed. `deny.toml` has the
//! rules about licences, sources and indirect dependencies.

use super::groups::Group;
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
            "cairn-archive",
            "cairn-gateway",
            "cairn-grpc",
            "cairn-import",
            "cairn-jobs",
            "cairn-minio",
            "cairn-remote",
            "cairn-replication",
            "cairn-requests",
            "cairn-s3",
        ],
    ),
    ("hyper", &["cairn", "cairn-gateway", "cairn-remote"]),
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

/// Async runtime crates. The shared crates do not use them, except for those in [`SHARED_WITH_RUNTIME`].
const RUNTIME: [&str; 3] = ["tokio", "hyper-util", "tower"];
const SHARED_WITH_RUNTIME: [&str; 2] = ["cairn-rpc", "cairn-world"];
/// The crates of other groups that use no async runtime either.
const WITHOUT_RUNTIME: [&str; 5] = [
    "cairn-keyspace",
    "cairn-objects",
    "cairn-policy",
    "cairn-s3",
    "cairn-transfer",
];

fn is_product(package: &Package) -> bool {
    Group::of(package).is_none_or(Group::is_product)
}

fn may_use_runtime(package: &Package) -> bool {
    let name = package.name.as_str();
    if Group::of(package) == Some(Group::Shared) {
        return SHARED_WITH_RUNTIME.contains(&name);
    }
    !WITHOUT_RUNTIME.contains(&name)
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
        if !RUNTIME.contains(&name) || may_use_runtime(package) {
            return None;
        }
        "this crate uses no async runtime; pass time and bytes as arguments".to_owned()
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

    fn found(folder: &str, outside: &str, kind: Kind) -> usize {
        violations(&[sample(folder, &[(outside, kind)])]).len()
    }

    #[test]
    fn each_owned_crate_is_refused_elsewhere_and_allowed_at_home() {
        for (outside, owners) in ONLY {
            assert_eq!(found("shared/model", outside, Kind::Normal), 1, "{outside}");
            for owner in owners {
                let package = Package {
                    name: (*owner).to_owned(),
                    ..sample("node", &[(outside, Kind::Normal)])
                };
                assert_eq!(violations(&[package]), [], "{outside} in {owner}");
            }
        }
    }

    #[test]
    fn pure_crates_have_no_runtime() {
        assert_eq!(found("shared/erasure", "tokio", Kind::Normal), 1);
        assert_eq!(found("shared/model", "tokio", Kind::Build), 1);
        assert_eq!(found("gateway/core/s3", "tokio", Kind::Normal), 1);
        assert_eq!(found("gateway/core/data", "tokio", Kind::Normal), 0);
        assert_eq!(found("shared/world", "tokio", Kind::Normal), 0);
        assert_eq!(found("shared/rpc", "tokio", Kind::Normal), 0);
    }

    #[test]
    fn tests_and_dev_dependencies_are_free() {
        assert_eq!(found("tests", "quinn", Kind::Normal), 0);
        assert_eq!(found("xtask", "quinn", Kind::Normal), 0);
        assert_eq!(found("shared/erasure", "tokio", Kind::Development), 0);
    }
}
