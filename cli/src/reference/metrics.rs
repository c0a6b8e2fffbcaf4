//! Generates `docs/reference/metrics.md` from the catalog of metrics.

use cairn_telemetry::catalog::{Description, SECTIONS};

use super::markdown::{code_list, table};

const INTRODUCTION: &str = "\
# Metrics

Every server and gateway exports these metrics in the Prometheus text format at `/metrics` on its S3 port.
[Monitoring](../deployment/monitor.md) explains how to scrape them and set up the alerts and the dashboard.

Metrics with a `bucket` or `account` label are shown only to local clients and to scrapers that send the token from
`CAIRN_METRICS_TOKEN`. Other clients also get IDs or numbers instead of paths and addresses. The [glossary](glossary.md) explains the words in metric names.
";

pub(super) fn page() -> String {
    let row = |metric: &Description| {
        [
            format!("`{}`", metric.name),
            metric.kind.to_lowercase(),
            code_list(metric.labels),
            metric.help.to_owned(),
        ]
    };
    let mut page = INTRODUCTION.to_owned();
    for section in SECTIONS {
        page += &format!("\n## {}\n\n{}\n", section.title, section.introduction);
        let rows = section.metrics.iter().map(row);
        page += &table(["Metric", "Type", "Labels", "Description"], rows);
    }
    page
}
