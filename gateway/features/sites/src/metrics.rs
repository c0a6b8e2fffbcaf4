//! The metrics of sites. Every gateway with a port for other sites shows the numbers of its whole site.

use std::collections::BTreeSet;

use cairn_telemetry::Registry;

use crate::{Exchange, PeerReport, Report, State, tuning};

/// A metric, and how to read its value. Without a value there is no series.
struct Series<T> {
    name: &'static str,
    help: &'static str,
    value: fn(&T) -> Option<i64>,
}

const OF_SITE: [Series<Report>; 5] = [
    Series {
        name: "cairn_site_restrictions",
        help: "Buckets, policies, names and accounts that merges have restricted in the last week.",
        value: |site| site.restrictions.len().try_into().ok(),
    },
    Series {
        name: "cairn_site_catching_up",
        help: "1 while this site accepts no writes, because it is joining or was restored.",
        value: |site| Some(matches!(site.state, State::Joining | State::CatchingUp).into()),
    },
    Series {
        name: "cairn_site_tombstones",
        help: "Deletions that this site remembers for the others.",
        value: |site| site.tombstones.try_into().ok(),
    },
    Series {
        name: "cairn_site_undecided_conflicts",
        help: "Open conflicts in buckets whose owners decide them.",
        value: |site| site.undecided_conflicts.try_into().ok(),
    },
    Series {
        name: "cairn_site_shadowed_buckets",
        help: "Buckets of other sites whose name a bucket of another owner has here.",
        value: |site| site.shadowed_buckets.len().try_into().ok(),
    },
];

const OF_PEERS: [Series<PeerReport>; 8] = [
    Series {
        name: "cairn_site_accounts_differ",
        help: "1 if accounts, users, policies or access keys differ from those of the other site.",
        value: |peer| Some(peer.accounts_differ.into()),
    },
    Series {
        name: "cairn_site_different_buckets",
        help: "Buckets that differ from those of the other site, apart from changes on their way.",
        value: |peer| peer.different_buckets.try_into().ok(),
    },
    Series {
        name: "cairn_site_pending_changes",
        help: "Changes of this site that the other one lacks. There is no series while this is not known.",
        value: |peer| peer.pending_changes?.try_into().ok(),
    },
    Series {
        name: "cairn_site_pending_bytes",
        help: "Bytes of this site that the other one lacks.",
        value: |peer| peer.pending_bytes?.try_into().ok(),
    },
    Series {
        name: "cairn_site_lag_seconds",
        help: "Age of the oldest change of this site that the other one lacks, or 0.",
        value: |peer| peer.lag_seconds?.try_into().ok(),
    },
    Series {
        name: "cairn_site_clock_offset_milliseconds",
        help: "How far the clock of the other site is ahead.",
        value: |peer| peer.clock_offset_ms,
    },
    Series {
        name: "cairn_site_waiting_bytes",
        help: "Length of the versions that are being transferred from the other site.",
        value: |peer| peer.waiting_bytes.try_into().ok(),
    },
    Series {
        name: "cairn_site_failing",
        help: "1 while changes of the other site do not arrive.",
        value: |peer| Some(peer.problem.is_some().into()),
    },
];

const RECEIVED: &str = "cairn_site_received_bytes_total";
const RECEIVED_HELP: &str = "Bytes of deltas and chunks that have arrived from the other site.";

fn show(registry: &Registry, report: &Report) {
    for Series { name, help, value } in OF_SITE {
        registry
            .gauge(name, help, &[])
            .set(value(report).unwrap_or_default());
    }
    for Series { name, help, value } in OF_PEERS {
        let mut shown = BTreeSet::new();
        for peer in &report.peers {
            let Some(value) = value(peer) else { continue };
            registry
                .gauge(name, help, &[("site", &peer.site.name)])
                .set(value);
            shown.insert(vec![peer.site.name.clone()]);
        }
        registry.retain(name, &shown);
    }
    for peer in &report.peers {
        let counter = registry.counter(RECEIVED, RECEIVED_HELP, &[("site", &peer.site.name)]);
        counter.add(peer.received_bytes.saturating_sub(counter.get()));
    }
    registry.retain(
        RECEIVED,
        &report
            .peers
            .iter()
            .map(|peer| vec![peer.site.name.clone()])
            .collect(),
    );
}

fn show_lifecycle_delay(registry: &Registry, seconds: Option<u64>) {
    let name = "cairn_site_lifecycle_delay_seconds";
    let help = "How long lifecycle rules have been waiting for the changes of other sites.";
    match seconds {
        Some(seconds) => registry.gauge(name, help, &[]).set(seconds.cast_signed()),
        None => registry.retain(name, &BTreeSet::new()),
    }
}

/// Updates the metrics regularly.
pub(crate) async fn run(exchange: &Exchange, registry: &Registry) {
    loop {
        match exchange.report().await {
            Ok(report) => show(registry, &report),
            Err(error) => tracing::debug!(?error, "the numbers of sites cannot be read now"),
        }
        if let Ok(delay) = exchange.service.lifecycle_delay().await {
            show_lifecycle_delay(registry, delay);
        }
        exchange.service.clock.sleep(tuning::METRICS_EVERY).await;
    }
}
