//! The report of a measurement.

use std::time::Duration;

use serde::Serialize;

use super::load::Tally;
use super::processes::Usage;

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Measured<'a> {
    pub(super) work: &'static str,
    pub(super) size: u64,
    pub(super) max_size: Option<u64>,
    pub(super) range_size: Option<u64>,
    pub(super) clients: u16,
    pub(super) objects: u64,
    pub(super) took: Duration,
    pub(super) tally: &'a Tally,
    /// The cost of the server, if its processes are known.
    pub(super) server: Option<Usage>,
    /// The processor time of the load.
    pub(super) load: Duration,
}

/// The figures of one measurement. Times are microseconds, except `seconds`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct Report {
    work: &'static str,
    size: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    range_size: Option<u64>,
    clients: u16,
    objects: u64,
    seconds: f64,
    /// Requests that succeeded. The rates, latencies and costs count only these.
    requests: u64,
    failed: u64,
    /// Requests that the store refused because of its load.
    slow_down: u64,
    per_second: f64,
    /// Throughput of object data in 10^6 bytes per second.
    megabytes_per_second: f64,
    mean: f64,
    p50: f64,
    p90: f64,
    p99: f64,
    p999: f64,
    longest: f64,
    /// Processor time of the server for each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    server_micros_per_request: Option<f64>,
    /// Processor time of the server for each byte, in nanoseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    server_nanos_per_byte: Option<f64>,
    /// Highest memory use of the server's processes in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    server_peak_mebibytes: Option<f64>,
    load_micros_per_request: f64,
}

impl Report {
    pub(super) fn of(measured: &Measured<'_>) -> Self {
        let Measured { tally, took, .. } = measured;
        let seconds = took.as_secs_f64();
        let requests = tally.latencies.count();
        let micros = |time: Duration| time.as_secs_f64() * 1e6;
        let quantile = |thousandths| micros(tally.latencies.quantile(thousandths));
        let per = |total: f64, count: u64| {
            if count == 0 {
                0.0
            } else {
                total / float(count)
            }
        };
        let rate = |count: u64| {
            if count == 0 {
                0.0
            } else {
                float(count) / seconds
            }
        };
        let nanos = |usage: Usage| per(micros(usage.cpu) * 1e3, tally.bytes);
        Self {
            work: measured.work,
            size: measured.size,
            max_size: measured.max_size,
            range_size: measured.range_size,
            clients: measured.clients,
            objects: measured.objects,
            seconds,
            requests,
            failed: tally.failed,
            slow_down: tally.slow_down,
            per_second: rate(requests),
            megabytes_per_second: rate(tally.bytes) / 1e6,
            mean: per(micros(tally.latencies.total()), requests),
            p50: quantile(500),
            p90: quantile(900),
            p99: quantile(990),
            p999: quantile(999),
            longest: micros(tally.latencies.longest()),
            server_micros_per_request: measured
                .server
                .map(|usage| per(micros(usage.cpu), requests)),
            server_nanos_per_byte: measured.server.map(nanos),
            server_peak_mebibytes: measured.server.map(|usage| float(usage.peak) / 1_048_576.0),
            load_micros_per_request: per(micros(measured.load), requests),
        }
    }

    /// The header of the table.
    pub(super) fn header() -> String {
        format!(
            "{:<10}{:>9}{:>9}{:>10}{:>10}{:>10}{:>10}{:>10}{:>10}{:>12}{:>10}{:>10}{:>8}{:>10}",
            "work",
            "size",
            "clients",
            "req/s",
            "MB/s",
            "p50 us",
            "p99 us",
            "p99.9 us",
            "max us",
            "cpu us/req",
            "cpu ns/B",
            "peak MiB",
            "failed",
            "slowdown"
        )
    }

    /// One line of the table.
    pub(super) fn line(&self) -> String {
        let shown = |number: Option<f64>, digits: usize| {
            number.map_or_else(|| "-".to_owned(), |number| format!("{number:.digits$}"))
        };
        format!(
            "{:<10}{:>9}{:>9}{:>10.0}{:>10.1}{:>10.0}{:>10.0}{:>10.0}{:>10.0}{:>12}{:>10}{:>10}{:>8}{:>10}",
            self.work,
            format!("{}{}", self.size, self.max_size.map_or("", |_| "+")),
            self.clients,
            self.per_second,
            self.megabytes_per_second,
            self.p50,
            self.p99,
            self.p999,
            self.longest,
            shown(self.server_micros_per_request, 1),
            shown(self.server_nanos_per_byte, 2),
            shown(self.server_peak_mebibytes, 0),
            self.failed,
            self.slow_down,
        )
    }
}

#[expect(clippy::cast_precision_loss, reason = "counts that people read")]
fn float(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::latency::Latencies;

    #[test]
    fn figures_are_what_was_counted() {
        let mut latencies = Latencies::new();
        for _ in 0..100 {
            latencies.note(Duration::from_micros(200));
        }
        let tally = Tally {
            latencies,
            bytes: 400_000,
            slow_down: 7,
            failed: 3,
            first: None,
            last: Duration::ZERO,
        };
        let measured = Measured {
            work: "put",
            size: 4_000,
            max_size: None,
            range_size: None,
            clients: 16,
            objects: 9,
            took: Duration::from_secs(2),
            tally: &tally,
            server: Some(Usage {
                cpu: Duration::from_millis(10),
                peak: 3 << 20,
            }),
            load: Duration::from_millis(1),
        };
        let report = Report::of(&measured);
        assert!((report.per_second - 50.0).abs() < 1e-9);
        assert!((report.mean - 200.0).abs() < 1e-9);
        assert!((report.megabytes_per_second - 0.2).abs() < 1e-9);
        assert_eq!(report.server_micros_per_request, Some(100.0));
        assert_eq!(report.server_nanos_per_byte, Some(25.0));
        assert_eq!(report.server_peak_mebibytes, Some(3.0));
        assert_eq!(
            (report.requests, report.failed, report.slow_down),
            (100, 3, 7)
        );
        assert_eq!(
            Report::header()
                .split("  ")
                .filter(|name| !name.is_empty())
                .count(),
            14
        );
        assert_eq!(report.line().split_whitespace().count(), 14);
        let unknown = Report::of(&Measured {
            server: None,
            ..measured
        });
        assert!(unknown.line().contains(" - "));
        assert!(!serde_json::to_string(&unknown).unwrap().contains("server"));
    }
}
