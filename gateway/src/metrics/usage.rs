//! Metrics of what buckets and accounts contain.
//!
//! A store can have millions of buckets, so only the largest ones have series.

use std::collections::BTreeSet;

use cairn_service::usage::{Holders, Usage};
use cairn_telemetry::Registry;

/// The name and the help text of a gauge, and how to read its value. Without a value there is no series.
type Series = (&'static str, &'static str, fn(&Usage) -> Option<u64>);

const OF_BUCKETS: [Series; 4] = [
    (
        "cairn_bucket_bytes",
        "Length of all versions in the bucket. Only the largest buckets are shown.",
        |usage| Some(usage.bytes),
    ),
    ("cairn_bucket_objects", "Objects in the bucket.", |usage| {
        Some(usage.objects)
    }),
    (
        "cairn_bucket_versions",
        "Versions in the bucket, without delete markers.",
        |usage| Some(usage.versions),
    ),
    (
        "cairn_bucket_quota_bytes",
        "Quota of the bucket, if it has one.",
        |usage| usage.quota.bytes,
    ),
];

const OF_ACCOUNTS: [Series; 5] = [
    (
        "cairn_account_leased_bytes",
        "Length of the uploaded chunks of the account that belong to no object.",
        |usage| Some(usage.leased_bytes),
    ),
    (
        "cairn_account_bytes",
        "Length of all versions in the buckets of the account. Only the largest accounts are shown.",
        |usage| Some(usage.bytes),
    ),
    (
        "cairn_account_objects",
        "Objects in the buckets of the account.",
        |usage| Some(usage.objects),
    ),
    (
        "cairn_account_versions",
        "Versions in the buckets of the account, without delete markers.",
        |usage| Some(usage.versions),
    ),
    (
        "cairn_account_quota_bytes",
        "Quota of the account, if it has one.",
        |usage| usage.quota.bytes,
    ),
];

/// Replaces the series of the buckets or accounts.
pub(super) fn show(registry: &Registry, holders: Holders, usages: &[Usage]) {
    let (label, series) = match holders {
        Holders::Buckets => ("bucket", OF_BUCKETS.as_slice()),
        Holders::Accounts => ("account", OF_ACCOUNTS.as_slice()),
    };
    for &(name, help, value) in series {
        let mut shown = BTreeSet::new();
        for usage in usages {
            let Some(value) = value(usage) else {
                continue;
            };
            let gauge = registry.gauge(name, help, &[(label, &usage.name)]);
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
            shown.insert(vec![usage.name.clone()]);
        }
        registry.retain(name, &shown);
    }
}

#[cfg(test)]
mod tests {
    use cairn_service::usage::Quota;
    use cairn_telemetry::prometheus;

    use super::*;

    fn usage(name: &str, quota: Option<u64>) -> Usage {
        Usage {
            name: name.to_owned(),
            bytes: 7,
            quota: Quota {
                bytes: quota,
                versions: None,
            },
            ..Usage::default()
        }
    }

    #[test]
    fn the_series_are_those_of_the_last_look() {
        let registry = Registry::new();
        let both = [usage("a", Some(9)), usage("b", None)];
        show(&registry, Holders::Buckets, &both);
        show(&registry, Holders::Accounts, &both);
        let text = prometheus::render(&registry);
        for line in [
            "cairn_bucket_bytes{bucket=\"a\"} 7",
            "cairn_bucket_bytes{bucket=\"b\"} 7",
            "cairn_bucket_quota_bytes{bucket=\"a\"} 9",
            "cairn_account_bytes{account=\"b\"} 7",
        ] {
            assert!(text.lines().any(|shown| shown == line), "{line}: {text}");
        }
        assert!(!text.contains("cairn_bucket_quota_bytes{bucket=\"b\"}"));
        show(&registry, Holders::Buckets, &both[1..]);
        let text = prometheus::render(&registry);
        assert!(!text.contains("{bucket=\"a\"}"), "{text}");
        assert!(text.contains("{account=\"a\"}"), "{text}");
    }
}
