//! Reads the lines that `cairn bench --json` prints.

use serde_json::Value;

/// One measurement. Times are in microseconds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Measured {
    pub(crate) work: String,
    /// Object size in bytes.
    pub(crate) size: u64,
    pub(crate) clients: u64,
    /// Requests that failed. The other figures do not count them.
    pub(crate) failed: u64,
    /// Requests that the server refused because of its load. The other figures do not count them either.
    pub(crate) slow_down: u64,
    pub(crate) per_second: f64,
    /// Mean duration of a request.
    pub(crate) mean: f64,
    /// The 99th percentile of the durations.
    pub(crate) p99: Option<f64>,
    /// CPU time of the server per request.
    pub(crate) server: f64,
}

impl Measured {
    /// Returns `None` if the line is not a measurement, or has no CPU time of a server.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let report: Value = serde_json::from_str(line).ok()?;
        let number = |name: &str| report.get(name)?.as_f64();
        Some(Self {
            work: report.get("work")?.as_str()?.to_owned(),
            size: report.get("size")?.as_u64()?,
            clients: report.get("clients")?.as_u64()?,
            failed: report.get("failed")?.as_u64()?,
            slow_down: report.get("slow_down").and_then(Value::as_u64).unwrap_or(0),
            per_second: number("per_second")?,
            // Older programs, which can be measured too, print no mean.
            mean: number("mean").or_else(|| number("p50"))?,
            p99: number("p99"),
            server: number("server_micros_per_request")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_the_bench_is_read_and_another_is_not() {
        let line = r#"{"work":"head","size":4096,"clients":8,"failed":5,"slow_down":7,"per_second":10.0,"mean":2.0,"p50":1.0,"server_micros_per_request":30.0,"load_micros_per_request":12.0}"#;
        let measured = Measured::parse(line).unwrap();
        assert_eq!(
            (measured.work.as_str(), measured.size, measured.clients),
            ("head", 4_096, 8)
        );
        assert_eq!((measured.server, measured.mean), (30.0, 2.0));
        assert_eq!((measured.failed, measured.slow_down), (5, 7));
        for bad in [
            "",
            "work",
            "{}",
            r#"{"work":"head","size":1,"load_micros_per_request":12.0}"#,
        ] {
            assert_eq!(Measured::parse(bad), None, "{bad}");
        }
    }
}
