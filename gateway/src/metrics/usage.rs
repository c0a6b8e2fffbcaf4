//! Metrics of what buckets and accounts contain.
//!
//! A store can have millions of buckets, so only the largest ones have series.

use cairn_api::usage::Usage;
use cairn_model::quota::QuotaHolder;
use cairn_telemetry::{Gauge, Metric, Registry, catalog};

use super::replace;

/// A gauge, and how to read its value. Without a value there is no series.
type Series = (Metric<Gauge, 1>, fn(&Usage) -> Option<u64>);

const OF_BUCKETS: [Series; 5] = [
    (catalog::BUCKET_BYTES, |usage| Some(usage.bytes)),
    (catalog::BUCKET_OBJECTS, |usage| Some(usage.objects)),
    (catalog::BUCKET_VERSIONS, |usage| Some(usage.versions)),
    (catalog::BUCKET_OPEN_UPLOAD_BYTES, |usage| {
        usage.open_upload_bytes
    }),
    (catalog::BUCKET_QUOTA_BYTES, |usage| usage.quota.bytes),
];

const OF_ACCOUNTS: [Series; 6] = [
    (catalog::ACCOUNT_LEASED_BYTES, |usage| {
        Some(usage.leased_bytes)
    }),
    (catalog::ACCOUNT_BYTES, |usage| Some(usage.bytes)),
    (catalog::ACCOUNT_OBJECTS, |usage| Some(usage.objects)),
    (catalog::ACCOUNT_VERSIONS, |usage| Some(usage.versions)),
    (catalog::ACCOUNT_OPEN_UPLOAD_BYTES, |usage| {
        usage.open_upload_bytes
    }),
    (catalog::ACCOUNT_QUOTA_BYTES, |usage| usage.quota.bytes),
];

/// Replaces the series of the buckets or accounts.
pub(super) fn show(registry: &Registry, holders: QuotaHolder, usages: &[Usage]) {
    let series = match holders {
        QuotaHolder::Bucket => OF_BUCKETS.as_slice(),
        QuotaHolder::Account => OF_ACCOUNTS.as_slice(),
    };
    for (metric, value) in series {
        let of = |usage: &Usage| Some(([usage.name.clone()], value(usage)?));
        replace(registry, metric, usages.iter().filter_map(of));
    }
}

#[cfg(test)]
mod tests {
    use cairn_api::usage::Quota;
    use cairn_telemetry::prometheus;

    use super::*;

    fn usage(name: &str, quota: Option<u64>) -> Usage {
        Usage {
            name: name.to_owned(),
            bytes: 7,
            open_upload_bytes: Some(3),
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
        show(&registry, QuotaHolder::Bucket, &both);
        show(&registry, QuotaHolder::Account, &both);
        let text = prometheus::render(&registry);
        for line in [
            "cairn_bucket_bytes{bucket=\"a\"} 7",
            "cairn_bucket_bytes{bucket=\"b\"} 7",
            "cairn_bucket_quota_bytes{bucket=\"a\"} 9",
            "cairn_bucket_open_upload_bytes{bucket=\"a\"} 3",
            "cairn_account_bytes{account=\"b\"} 7",
        ] {
            assert!(text.lines().any(|shown| shown == line), "{line}: {text}");
        }
        assert!(!text.contains("cairn_bucket_quota_bytes{bucket=\"b\"}"));
        show(&registry, QuotaHolder::Bucket, &both[1..]);
        let text = prometheus::render(&registry);
        assert!(!text.contains("{bucket=\"a\"}"), "{text}");
        assert!(text.contains("{account=\"a\"}"), "{text}");
    }
}
