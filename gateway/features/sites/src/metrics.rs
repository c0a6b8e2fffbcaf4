//! The metrics of sites. Every gateway of a site shows the numbers of its whole site.

use std::collections::BTreeSet;

use cairn_api::sites::{MissingChanges, PeerReport, Report, State};
use cairn_objects::{S3Error, Timestamp};
use cairn_service::Service;
use cairn_telemetry::{Gauge, Metric, Registry, catalog};
use cairn_wire::metadata as wire;
use cairn_world::StepOutcome;

use crate::{Exchange, tuning};

/// A metric, and how to read its value. Without a value there is no series.
struct Series<T, const LABELS: usize> {
    metric: Metric<Gauge, LABELS>,
    value: fn(&T) -> Option<i64>,
}

const OF_SITE: [Series<Report, 0>; 7] = [
    Series {
        metric: catalog::SITE_RETURNING,
        value: |site| Some(site.unready.is_some().into()),
    },
    Series {
        metric: catalog::SITE_CUT_OFF,
        value: |site| Some(site.cut_off.is_some().into()),
    },
    Series {
        metric: catalog::SITE_RESTRICTIONS,
        value: |site| site.restrictions.len().try_into().ok(),
    },
    Series {
        metric: catalog::SITE_CATCHING_UP,
        value: |site| Some(matches!(site.state, State::Joining | State::CatchingUp).into()),
    },
    Series {
        metric: catalog::SITE_TOMBSTONES,
        value: |site| site.tombstones.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_UNDECIDED_CONFLICTS,
        value: |site| site.undecided_conflicts.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_SHADOWED_BUCKETS,
        value: |site| site.shadowed_buckets.len().try_into().ok(),
    },
];

const OF_PEERS: [Series<PeerReport, 1>; 11] = [
    Series {
        metric: catalog::SITE_OWED_VERSIONS,
        value: |peer| peer.missing.as_ref()?.owed_versions.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_HELD_BYTES,
        value: |peer| peer.held_bytes.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_ACCOUNTS_DIFFER,
        value: |peer| Some(peer.accounts_differ.into()),
    },
    Series {
        metric: catalog::SITE_DIFFERENT_BUCKETS,
        value: |peer| peer.different_buckets.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_UNREADABLE_CHUNKS,
        value: |peer| peer.unreadable_chunks?.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_PENDING_CHANGES,
        value: |peer| peer.pending_changes?.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_PENDING_BYTES,
        value: |peer| peer.pending_bytes?.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_LAG_SECONDS,
        value: |peer| peer.lag_seconds?.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_CLOCK_OFFSET_MILLISECONDS,
        value: |peer| peer.clock_offset_ms,
    },
    Series {
        metric: catalog::SITE_WAITING_BYTES,
        value: |peer| peer.waiting_bytes.try_into().ok(),
    },
    Series {
        metric: catalog::SITE_FAILING,
        value: |peer| Some(peer.problem.is_some().into()),
    },
];

fn show(registry: &Registry, report: &Report) {
    for Series { metric, value } in OF_SITE {
        metric
            .series(registry, [])
            .set(value(report).unwrap_or_default());
    }
    for Series { metric, value } in OF_PEERS {
        let mut shown = BTreeSet::new();
        for peer in &report.peers {
            let Some(value) = value(peer) else { continue };
            metric.series(registry, [&peer.site.name]).set(value);
            shown.insert(vec![peer.site.name.clone()]);
        }
        metric.retain(registry, &shown);
    }
    for peer in &report.peers {
        let counter = catalog::SITE_RECEIVED_BYTES_TOTAL.series(registry, [&peer.site.name]);
        counter.add(peer.received_bytes.saturating_sub(counter.get()));
        let healed = catalog::SITE_HEALED_CHUNKS_TOTAL.series(registry, [&peer.site.name]);
        healed.add(peer.healed_chunks.saturating_sub(healed.get()));
    }
    let peers = report.peers.iter();
    let names: BTreeSet<_> = peers.map(|peer| vec![peer.site.name.clone()]).collect();
    catalog::SITE_RECEIVED_BYTES_TOTAL.retain(registry, &names);
    catalog::SITE_HEALED_CHUNKS_TOTAL.retain(registry, &names);
}

fn show_incompleteness(registry: &Registry, report: &Report, now_ms: u64) {
    let (metric, mut shown) = (catalog::SITE_INCOMPLETE_SECONDS, BTreeSet::new());
    for peer in &report.peers {
        let until = peer
            .missing
            .as_ref()
            .and_then(MissingChanges::all_complete_until);
        let Some(until) = until.and_then(Timestamp::from_iso8601) else {
            continue;
        };
        let seconds = now_ms.saturating_sub(until.millis()) / 1_000;
        metric
            .series(registry, [&peer.site.name])
            .set(seconds.cast_signed());
        shown.insert(vec![peer.site.name.clone()]);
    }
    metric.retain(registry, &shown);
}

fn show_lifecycle_delay(registry: &Registry, seconds: Option<u64>) {
    let metric = catalog::SITE_LIFECYCLE_DELAY_SECONDS;
    match seconds {
        Some(seconds) => metric.series(registry, []).set(seconds.cast_signed()),
        None => metric.retain(registry, &BTreeSet::new()),
    }
}

/// Updates the metrics regularly.
pub(crate) async fn run(exchange: &Exchange, registry: &Registry) {
    let status = exchange.service.tasks.task("site-metrics");
    loop {
        let report = exchange.report().await;
        match &report {
            Ok(report) => {
                show(registry, report);
                show_incompleteness(registry, report, exchange.service.clock.wall());
            }
            Err(error) => tracing::debug!(?error, "the numbers of sites cannot be read now"),
        }
        let delay = lifecycle_delay(&exchange.service).await;
        if let Ok(delay) = delay {
            show_lifecycle_delay(registry, delay);
        }
        match &report {
            Ok(_) => status.end_with(&delay),
            Err(error) => status.end(StepOutcome::Failed(error.message().to_owned())),
        }
        exchange.service.clock.sleep(tuning::METRICS_EVERY).await;
    }
}

/// Returns by how many seconds the lifecycle rules of the slowest bucket wait for other sites, or `None` if a
/// site has never been heard completely.
async fn lifecycle_delay(service: &Service) -> Result<Option<u64>, S3Error> {
    let no_buckets = wire::ListConfigured {
        kind: 0,
        after: u64::MAX,
    };
    let answer = service.path.metadata.configured(no_buckets).await?;
    let heard = service.heard_buckets(&answer).await?.all;
    let until_ms = heard.until.millis();
    Ok((until_ms > 0).then(|| (heard.now.millis() - until_ms) / 1_000))
}
