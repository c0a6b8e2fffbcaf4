//! Measures how long a site needs to catch up over a line with a round trip of 80 ms, with two programs in turn.
//! `cargo xtask bench-sites BASELINE PROGRAM` runs it.
//!
//! ```text
//!   join ── stop west ── write at east ── start west ── [ until both have the same digest ]
//! ```
//!
//! It fails if the median time of `PROGRAM` is more than 1.2 times that of `BASELINE` in any case.

#![expect(
    clippy::unwrap_used,
    reason = "this is a benchmark, and an unexpected error must end it"
)]

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::{HANG_LIMIT, Stopwatch};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::sites::{SiteLine, SitePair};
use cairn_world::sim::seeded_bytes;
use serde_json::Value;

const USAGE: &str = "usage: cargo xtask bench-sites BASELINE PROGRAM [--turns N] [--percent N] [1KiB] [16KiB] [1GB]";
const ROUND_TRIP: Duration = Duration::from_millis(80);
const RATIO_MAX: f64 = 1.2;
const BUCKET: &str = "backlog";
const WRITERS: u64 = 4;
const LOOK_EVERY: Duration = Duration::from_millis(50);

#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    objects: u64,
    length: usize,
}

/// Objects of up to 4 KiB travel with their rows, and longer ones as chunks.
const CASES: [Case; 3] = [
    Case {
        name: "1KiB",
        objects: 10_000,
        length: 1 << 10,
    },
    Case {
        name: "16KiB",
        objects: 10_000,
        length: 16 << 10,
    },
    Case {
        name: "1GB",
        objects: 20,
        length: 50_000_000,
    },
];

struct Options {
    baseline: PathBuf,
    program: PathBuf,
    turns: u64,
    /// The share of each case's objects that is written.
    percent: u64,
    cases: Vec<Case>,
}

impl Options {
    fn parse(mut words: impl Iterator<Item = String>) -> Option<Self> {
        let mut options = Self {
            baseline: std::fs::canonicalize(words.next()?).ok()?,
            program: std::fs::canonicalize(words.next()?).ok()?,
            turns: 3,
            percent: 100,
            cases: Vec::new(),
        };
        while let Some(word) = words.next() {
            match word.as_str() {
                "--turns" => options.turns = words.next()?.parse::<u64>().ok()?.clamp(1, 100),
                "--percent" => options.percent = words.next()?.parse::<u64>().ok()?.min(1_000),
                name => options
                    .cases
                    .push(CASES.into_iter().find(|case| case.name == name)?),
            }
        }
        if options.cases.is_empty() {
            options.cases = CASES.into();
        }
        Some(options)
    }
}

/// The costs of catching up, in seconds and in megabytes.
#[derive(Clone, Copy)]
struct Costs {
    time: f64,
    sender_cpu: f64,
    receiver_cpu: f64,
    sent: f64,
}

fn cpu_seconds(server: &Server<'_>) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", server.pid())).unwrap();
    // `utime` and `stime` are the 12th and 13th fields after the name of the program.
    let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
    let ticks = fields
        .skip(11)
        .take(2)
        .map(|one| one.parse::<f64>().unwrap());
    ticks.sum::<f64>() / 100.0
}

fn digest(client: &Client) -> Value {
    let call = Call::new("GET", &format!("v1/buckets/{BUCKET}/digest"));
    SitePair::field(client, call, "")
}

fn write_backlog(client: &Client, case: Case) {
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            scope.spawn(move || {
                for number in (0..case.objects).filter(|number| number % WRITERS == writer) {
                    let bytes = seeded_bytes(number, case.length);
                    must_put(client, &format!("{BUCKET}/{number}"), &bytes);
                }
            });
        }
    });
}

fn catch_up(program: &Path, case: Case) -> Costs {
    let lines = [(); 2].map(|()| SiteLine::with_round_trip(ROUND_TRIP));
    let [east_site, west_site] = lines.each_ref().map(|line| {
        let mut site = Site::new(1);
        site.program = Some(program.to_owned());
        site.arguments = vec![format!("--site-listen={}", line.site)];
        site
    });
    let [east_line, west_line] = &lines;
    let (east, west) = (east_site.start(), west_site.start());
    let pair = SitePair {
        east: east.client.clone(),
        west: west.client.clone(),
    };
    pair.join(
        &[east_line.address.to_string()],
        &[west_line.address.to_string()],
    );
    make_bucket(&east.client, BUCKET);
    pair.settle();
    west.stop();
    write_backlog(&east.client, case);
    let (expected, cpu_before, sent_before) =
        (digest(&east.client), cpu_seconds(&east), east_line.sent());

    // A returning site is ready only when it has caught up, so the time begins with its first response.
    let west = west_site.launch();
    let starting = Stopwatch::start();
    while west.health("live") != Some(200) {
        assert!(starting.elapsed() < HANG_LIMIT, "the site does not start");
        std::thread::sleep(LOOK_EVERY / 5);
    }
    let watch = Stopwatch::start();
    while digest(&west.client) != expected {
        assert!(
            watch.elapsed() < 4 * HANG_LIMIT,
            "the site does not catch up"
        );
        std::thread::sleep(LOOK_EVERY);
    }
    Costs {
        time: watch.elapsed().as_secs_f64(),
        sender_cpu: cpu_seconds(&east) - cpu_before,
        receiver_cpu: cpu_seconds(&west),
        sent: (east_line.sent() - sent_before) as f64 / 1e6,
    }
}

/// Prints the turn with the median time, and returns that time.
fn report(case: Case, program: &str, mut turns: Vec<Costs>) -> f64 {
    turns.sort_by(|one, other| one.time.total_cmp(&other.time));
    let median = *turns.get(turns.len() / 2).unwrap();
    let times: Vec<String> = turns.iter().map(|one| format!("{:.1}", one.time)).collect();
    say(format!(
        "| {} x {} bytes | {program} | {:.1} s | {} | {:.1} s | {:.1} s | {:.1} MB |",
        case.objects,
        case.length,
        median.time,
        times.join(", "),
        median.sender_cpu,
        median.receiver_cpu,
        median.sent,
    ));
    median.time
}

fn main() -> ExitCode {
    let Some(options) = Options::parse(std::env::args().skip(1)) else {
        say(USAGE);
        return ExitCode::from(2);
    };
    say("| Backlog | Program | Time | All turns | Sender's CPU | Receiver's CPU | Sent |");
    say("|---|---|---|---|---|---|---|");
    let mut ratios = Vec::new();
    for mut case in options.cases {
        case.objects = (case.objects * options.percent / 100).max(1);
        let (mut baseline, mut program) = (Vec::new(), Vec::new());
        for _ in 0..options.turns {
            baseline.push(catch_up(&options.baseline, case));
            program.push(catch_up(&options.program, case));
        }
        let baseline = report(case, "baseline", baseline);
        ratios.push((case.name, report(case, "program", program) / baseline));
    }
    let mut result = ExitCode::SUCCESS;
    for (name, ratio) in ratios {
        let mut verdict = "met";
        if ratio > RATIO_MAX {
            (verdict, result) = ("MISSED", ExitCode::FAILURE);
        }
        say(format!(
            "{name}: {ratio:.2} times the baseline, target {verdict}"
        ));
    }
    result
}

/// Prints one line.
#[expect(clippy::print_stdout, reason = "the program prints its results")]
fn say(line: impl std::fmt::Display) {
    println!("{line}");
}
