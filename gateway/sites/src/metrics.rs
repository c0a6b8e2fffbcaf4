//! The metrics of sites. Every gateway with a port for other sites shows the numbers of its whole site.

use std::collections::BTreeSet;

use cairn_telemetry::Registry;

use crate::{Exchange, PeerReport, Report, State, tuning};

/// The name and the help text of a metric, and how to read its value. Without a value there is no series.
type Series<T> = (&'static str, &'static str, fn(&T) -> Option<i64>);

const OF_SITE: [Series<Report>; 4] = [
    (
        "cairn_site_catching_up",
        "1 while this site accepts no writes, because it is joining or was restored.",
        |site| Some(matches!(site.state, State::Joining | State::CatchingUp).into()),
    ),
    (
        "cairn_site_tombstones",
        "Deletions that this site remembers for the others.",
        |site| site.tombstones.try_into().ok(),
    ),
    (
        "cairn_site_undecided_conflicts",
        "Open conflicts in buckets whose owners decide them.",
        |site| site.undecided_conflicts.try_into().ok(),
    ),
    (
        "cairn_site_shadowed_buckets",
        "Buckets of other sites whose name a bucket of another owner has here.",
        |site| site.shadowed_buckets.len().try_into().ok(),
    ),
];

const OF_PEERS: [Series<PeerReport>; 6] = [
    (
        "cairn_site_pending_changes",
        "Changes of this site that the other one lacks. There is no series while this is not known.",
        |peer| peer.pending_changes?.try_into().ok(),
    ),
    (
        "cairn_site_pending_bytes",
        "Bytes of this site that the other one lacks.",
        |peer| peer.pending_bytes?.try_into().ok(),
    ),
    (
        "cairn_site_lag_seconds",
        "Age of the oldest change of this site that the other one lacks, or 0.",
        |peer| peer.lag_seconds?.try_into().ok(),
    ),
    (
        "cairn_site_clock_offset_milliseconds",
        "How far the clock of the other site is ahead.",
        |peer| peer.clock_offset_ms,
    ),
    (
        "cairn_site_waiting_bytes",
        "Length of the versions that are being transferred from the other site.",
        |peer| peer.waiting_bytes.try_into().ok(),
    ),
    (
        "cairn_site_failing",
        "1 while changes of the other site do not arrive.",
        |peer| Some(peer.problem.is_some().into()),
    ),
];

const RECEIVED: (&str, &str) = (
    "cairn_site_received_bytes_total",
    "Bytes of deltas and chunks that have arrived from the other site.",
);

fn show(registry: &Registry, report: &Report) {
    for (name, help, value) in OF_SITE {
        registry
            .gauge(name, help, &[])
            .set(value(report).unwrap_or_default());
    }
    for (name, help, value) in OF_PEERS {
        let mut shown = BTreeSet::new();
        for (peer, value) in report
            .peers
            .iter()
            .filter_map(|peer| Some((peer, value(peer)?)))
        {
            registry
                .gauge(name, help, &[("site", &peer.site.name)])
                .set(value);
            shown.insert(vec![peer.site.name.clone()]);
        }
        registry.retain(name, &shown);
    }
    for peer in &report.peers {
        let counter = registry.counter(RECEIVED.0, RECEIVED.1, &[("site", &peer.site.name)]);
        counter.add(peer.received_bytes.saturating_sub(counter.get()));
    }
    registry.retain(
        RECEIVED.0,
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
pub(crate) async fn keep(exchange: &Exchange, registry: &Registry) {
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
