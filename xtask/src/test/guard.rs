//! Compares the CPU cost of some requests with the stored limits.
//!
//! ```text
//!   with-server ─ cairn bench --json ─► CPU time of server / of load generator, per operation ─┐
//!                                       docs/performance-guard.tsv ───────────────────────────┴─► test
//! ```
//!
//! The load generator is part of the same build and runs on the same machine. The ratio of the two CPU times
//! is therefore comparable between machines, even busy ones. This test finds requests that became 1.6 times
//! as expensive. It is not a benchmark: see `cairn bench` and `docs/reference/performance.md`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::tally::Tally;
use super::{Bench, Build};
use crate::console;
use crate::measured::Measured;
use crate::subprocess::run_shown;

/// The stored limits: operation, object size in bytes, ratio.
const STORED: &str = "docs/performance-guard.tsv";
/// A measured ratio may be at most this many times the stored one.
const MARGIN: f64 = 1.6;
const HEADER: &str = "work\tsize\tserver's processor time / the load's";

/// The measured loads, as arguments of `cairn bench`.
const LOADS: [&[&str]; 2] = [
    &[
        "head",
        "get",
        "list",
        "put",
        "--size",
        "4KiB",
        "--clients",
        "8",
        "--objects",
        "1000",
    ],
    &[
        "put",
        "get",
        "--size",
        "1MiB",
        "--clients",
        "8",
        "--objects",
        "16",
    ],
];
const TIMES: [&str; 4] = ["--seconds", "4", "--warm-up", "1"];

/// Ratios by operation and object size.
type Ratios = BTreeMap<(String, u64), f64>;

/// Measures and counts one test for each operation and size.
pub(super) fn run(bench: &Bench<'_>) -> Tally {
    let Some(measured) = measure(bench) else {
        return Tally::of_exit(false);
    };
    let text = std::fs::read_to_string(stored(bench)).unwrap_or_default();
    let Some(accepted) = parse(&text) else {
        console::say(&format!("cannot read {STORED}"));
        return Tally::of_exit(false);
    };
    let mut tally = Tally::default();
    for (path, verdict) in judge(&accepted, &measured) {
        console::say(&verdict.to_line(&path));
        let good = u64::from(verdict.is_good());
        let counted = Tally {
            passed: good,
            failed: 1 - good,
            skipped: 0,
        };
        tally = tally + counted;
    }
    tally
}

/// Stores the current measurement as the new limits.
pub(super) fn accept(bench: &Bench<'_>) -> bool {
    let measured = measure(bench);
    measured.is_some_and(|ratios| std::fs::write(stored(bench), render(&ratios)).is_ok())
}

fn stored(bench: &Bench<'_>) -> PathBuf {
    bench.repository.root().join(Path::new(STORED))
}

fn measure(bench: &Bench<'_>) -> Option<Ratios> {
    if !Build::binaries(bench) {
        return None;
    }
    let cairn = bench.binaries().join("cairn");
    let mut ratios = Ratios::new();
    for load in LOADS {
        let mut command = Command::new(bench.binaries().join("with-server"));
        command.env("CAIRN_BIN", &cairn).arg("--").arg(&cairn);
        command.arg("bench").args(load).args(TIMES).arg("--json");
        let finished = run_shown(&mut command, bench.repository.root());
        if !finished.success {
            return None;
        }
        ratios.extend(finished.output.lines().filter_map(ratio));
    }
    Some(ratios)
}

/// The ratio of one line of `cairn bench --json`.
fn ratio(line: &str) -> Option<((String, u64), f64)> {
    let measured = Measured::parse(line)?;
    let ratio = measured.server / measured.load.filter(|load| *load > 0.0)?;
    Some(((measured.work, measured.size), ratio))
}

fn parse(text: &str) -> Option<Ratios> {
    let mut lines = text.lines();
    if lines.next() != Some(HEADER) {
        return None;
    }
    let row = |line: &str| {
        let mut fields = line.split('\t');
        let path = (fields.next()?.to_owned(), fields.next()?.parse().ok()?);
        Some((path, fields.next()?.parse().ok()?))
    };
    lines.map(row).collect()
}

fn render(ratios: &Ratios) -> String {
    let rows = ratios
        .iter()
        .map(|((work, size), ratio)| format!("{work}\t{size}\t{ratio:.2}\n"));
    std::iter::once(format!("{HEADER}\n")).chain(rows).collect()
}

#[derive(Debug, PartialEq)]
enum Verdict {
    Good {
        accepted: f64,
        measured: f64,
    },
    Dearer {
        accepted: f64,
        measured: f64,
    },
    /// The operation was measured but not stored, or the reverse.
    Unknown,
}

impl Verdict {
    fn is_good(&self) -> bool {
        matches!(self, Self::Good { .. })
    }

    fn to_line(&self, (work, size): &(String, u64)) -> String {
        match self {
            Self::Good { accepted, measured } => {
                format!("ok      {work} of {size} bytes: {measured:.2}, accepted {accepted:.2}")
            }
            Self::Dearer { accepted, measured } => format!(
                "DEARER  {work} of {size} bytes: {measured:.2}, accepted {accepted:.2}; find the cause with `cairn bench` and \
                 perf, or accept it with `cargo xtask guard --accept`"
            ),
            Self::Unknown => format!(
                "UNKNOWN {work} of {size} bytes: it is not both measured and stored; run `cargo xtask guard --accept`"
            ),
        }
    }
}

fn judge(accepted: &Ratios, measured: &Ratios) -> Vec<((String, u64), Verdict)> {
    let mut paths: Vec<_> = accepted.keys().chain(measured.keys()).cloned().collect();
    paths.sort();
    paths.dedup();
    let of = |path: (String, u64)| {
        let verdict = match (accepted.get(&path), measured.get(&path)) {
            (Some(&accepted), Some(&measured)) if measured <= accepted * MARGIN => {
                Verdict::Good { accepted, measured }
            }
            (Some(&accepted), Some(&measured)) => Verdict::Dearer { accepted, measured },
            _ => Verdict::Unknown,
        };
        (path, verdict)
    };
    paths.into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ratios(rows: &[(&str, f64)]) -> Ratios {
        rows.iter()
            .map(|(work, ratio)| (((*work).to_owned(), 4_096), *ratio))
            .collect()
    }

    #[test]
    fn a_ratio_is_the_servers_to_the_loads() {
        let line = |load: f64| {
            format!(
                r#"{{"work":"head","size":4096,"clients":8,"failed":0,"per_second":1.0,"p50":1.0,"p99":1.0,"server_micros_per_request":30.0,"load_micros_per_request":{load:?}}}"#
            )
        };
        assert_eq!(ratio(&line(12.0)), Some((("head".to_owned(), 4_096), 2.5)));
        assert_eq!(ratio(&line(0.0)), None);
        assert_eq!(ratio("else"), None);
    }

    #[test]
    fn stored_ratios_are_read_back() {
        let some = ratios(&[("get", 2.25), ("put", 7.5)]);
        assert_eq!(parse(&render(&some)), Some(some));
        assert_eq!(parse(""), None);
        assert_eq!(parse(&format!("{HEADER}\nget\tx\t1\n")), None);
    }

    #[test]
    fn costs_above_the_margin_are_reported() {
        let accepted = ratios(&[("get", 2.0), ("head", 2.0), ("list", 2.0)]);
        let measured = ratios(&[("get", 3.1), ("head", 3.3), ("put", 1.0)]);
        let verdicts: Vec<_> = judge(&accepted, &measured)
            .into_iter()
            .map(|(path, verdict)| (path.0, verdict))
            .collect();
        assert_eq!(
            verdicts,
            [
                (
                    "get".to_owned(),
                    Verdict::Good {
                        accepted: 2.0,
                        measured: 3.1
                    }
                ),
                (
                    "head".to_owned(),
                    Verdict::Dearer {
                        accepted: 2.0,
                        measured: 3.3
                    }
                ),
                ("list".to_owned(), Verdict::Unknown),
                ("put".to_owned(), Verdict::Unknown),
            ]
        );
        let good = verdicts
            .iter()
            .filter(|(_, verdict)| verdict.is_good())
            .count();
        assert_eq!(good, 1);
    }
}
