//! `cargo xtask bench-counts`: counts what built programs do under load, on modelled hard disks and between servers.
//!
//! Each case gets a new store. `docs/deployment/benchmarks.md` describes the cases.

mod segment_calls;
mod traffic;

use std::path::Path;
use std::time::Duration;

use super::built::Built;
use super::deployment::{Deployment, cairn};
use super::hard_disks::HardDisks;
use super::layout::Layout;
use super::running::{Running, measure};
use super::table::number;
use crate::console;
use crate::measured::Measured;
use crate::subprocess::on_path;
use segment_calls::Calls;
use traffic::Traffic;

const USAGE: &str = "usage: cargo xtask bench-counts PROGRAM ... [--only clients,ranges,large,udp,follower] \
    [--seconds N] [--generator PROGRAM]";

/// The limits that follow from the memory must not decide the counts.
const MEMORY: &str = "64GiB";
const CLIENTS: [u16; 5] = [8, 16, 64, 128, 256];
/// Six disks cannot deliver a range of each of the 200 objects in this time, so no read finds its data in the page cache.
const EVICTION_INTERVAL: Duration = Duration::from_millis(100);

/// Figures with their titles.
type Rows = Vec<(String, String)>;

#[derive(Clone, Copy)]
struct Case {
    layout: Layout,
    /// A program that the case needs.
    tool: Option<&'static str>,
    measure: fn(&Subject<'_>) -> Result<Rows, String>,
}

const CASES: [(&str, Case); 5] = [
    (
        "clients",
        Case {
            layout: Layout::HardDisks,
            tool: None,
            measure: rates_by_clients,
        },
    ),
    (
        "ranges",
        Case {
            layout: Layout::HardDisks,
            tool: Some("strace"),
            measure: cold_ranges,
        },
    ),
    (
        "large",
        Case {
            layout: Layout::HardDisks,
            tool: Some("strace"),
            measure: large_objects,
        },
    ),
    (
        "udp",
        Case {
            layout: Layout::ThreeMachines,
            tool: Some("tc"),
            measure: share_of_udp,
        },
    ),
    (
        "follower",
        Case {
            layout: Layout::ThreeMachines,
            tool: Some("tc"),
            measure: reads_at_follower,
        },
    ),
];

/// Prints a table with a column for each program.
pub(crate) fn run(words: &[&str]) -> Result<(), String> {
    let built = Built::parse(words, USAGE)?;
    let mut table: Vec<(String, Vec<String>)> = Vec::new();
    for (name, case) in built.select(&CASES)? {
        let missing = case.tool.filter(|tool| on_path(tool).is_none());
        let missing = missing.map(|tool| format!("{tool} is missing"));
        if let Some(why) = missing.or_else(|| case.layout.obstacle()) {
            console::say(&format!("skipped: {name}: {why}"));
            continue;
        }
        for program in &built.programs {
            console::say(&format!("{name}: {}", program.display()));
            let mut deployment = Deployment::new(case.layout, false)?;
            cairn::start(&mut deployment, program, case.layout.coding(), Some(MEMORY))?;
            let store = Running::deployed(deployment);
            let subject = Subject {
                built: &built,
                program,
                store,
            };
            for (title, figure) in (case.measure)(&subject)? {
                console::say(&format!("  {title}: {figure}"));
                match table.iter_mut().find(|(known, _)| *known == title) {
                    Some((_, figures)) => figures.push(figure),
                    None => table.push((title, vec![figure])),
                }
            }
        }
    }
    console::say(&format!("\n{}", built.table(&table)));
    Ok(())
}

/// A running store of one program.
struct Subject<'a> {
    built: &'a Built,
    program: &'a Path,
    store: Running,
}

impl Subject<'_> {
    /// Runs `cairn bench` with these arguments.
    fn bench(&self, arguments: &str) -> Result<Measured, String> {
        measure(&mut self.store.bench(&self.built.generator, arguments))
    }

    /// The same for a load whose counts mean nothing unless every request succeeds.
    fn bench_all(&self, arguments: &str) -> Result<(), String> {
        match self.bench(arguments)? {
            Measured {
                failed: 0,
                slow_down: 0,
                ..
            } => Ok(()),
            measured => Err(format!("{arguments}:{}", refusals(&measured))),
        }
    }

    fn disks(&self) -> Result<&HardDisks, String> {
        self.store
            .hard_disks()
            .ok_or_else(|| "the store has no modelled disks".to_owned())
    }

    /// Counts the reads or the writes of a load of `objects` requests, with an empty page cache.
    fn accesses(&self, calls: Calls, objects: u32, arguments: &str) -> Result<String, String> {
        let traced = || segment_calls::count(&self.store.pids, calls, || self.bench_all(arguments));
        let (count, usage) = self.disks()?.measure(None, traced)?;
        console::say(&format!("  in {:.1} s, {usage}", usage.seconds));
        let (requests, seeks) = match calls {
            Calls::Reads => (usage.reads, usage.read_seeks),
            Calls::Writes => (usage.writes, usage.write_seeks),
        };
        let each = |total: f64| number(total / f64::from(objects));
        Ok(format!(
            "{} calls, {} device requests, {} seeks",
            each(count as f64),
            each(requests),
            each(seeks)
        ))
    }

    /// Returns the option that sends all requests to one server which does not lead the metadata.
    fn at_follower(&self) -> Result<String, String> {
        let deployment = self
            .store
            .deployment
            .as_ref()
            .ok_or("the store has no machines")?;
        Ok(format!(
            "--endpoint {}",
            cairn::follower(deployment, self.program)?
        ))
    }
}

/// Names the requests that did not succeed, if there are any.
fn refusals(measured: &Measured) -> String {
    match (measured.slow_down, measured.failed) {
        (0, 0) => String::new(),
        (slow_down, failed) => format!(" ({slow_down} SlowDown, {failed} failed)"),
    }
}

fn rates_by_clients(subject: &Subject<'_>) -> Result<Rows, String> {
    const RANGES: &str = "range --size 2MiB --range-size 4KiB --objects 200";
    subject.bench_all(&format!("{RANGES} --requests 1"))?;
    let seconds = subject.built.seconds.unwrap_or(6);
    let mut all = Vec::new();
    for clients in CLIENTS {
        let arguments = format!("{RANGES} --clients {clients} --warm-up 3 --seconds {seconds}");
        let load = || subject.bench(&arguments);
        let (measured, usage) = subject.disks()?.measure(Some(EVICTION_INTERVAL), load)?;
        console::say(&format!("  with {clients} clients, {usage}"));
        all.push(measured);
    }
    let peak = all
        .iter()
        .map(|measured| measured.per_second)
        .fold(0.0, f64::max);
    let row = |measured: &Measured| {
        let (rate, share) = (
            number(measured.per_second),
            100.0 * measured.per_second / peak,
        );
        (
            format!("4 KiB ranges, {} clients", measured.clients),
            format!("{rate}/s, {share:.0} % of the peak{}", refusals(measured)),
        )
    };
    Ok(all.iter().map(row).collect())
}

/// Each size has its own objects, and each object is read once, so no cache of the server knows it.
fn cold_ranges(subject: &Subject<'_>) -> Result<Rows, String> {
    const OBJECTS: u32 = 24;
    let row = |size: &str| {
        let objects = format!(
            "--bucket ranges-{} --size 8MiB --objects {OBJECTS}",
            size.to_lowercase()
        );
        subject.bench_all(&format!("head {objects} --clients 2 --requests 1"))?;
        let ranges =
            format!("range {objects} --range-size {size} --clients 1 --requests {OBJECTS}");
        Ok((
            format!("Reads for a cold range of {size}"),
            subject.accesses(Calls::Reads, OBJECTS, &ranges)?,
        ))
    };
    ["4KiB", "64KiB", "1MiB"].into_iter().map(row).collect()
}

fn large_objects(subject: &Subject<'_>) -> Result<Rows, String> {
    const OBJECTS: u32 = 64;
    subject.bench_all("put --requests 1")?;
    let objects = format!("--size 16MiB --objects {OBJECTS} --clients 32");
    // The HEAD makes the generator write the objects that the GETs then read.
    let writes = subject.accesses(
        Calls::Writes,
        OBJECTS,
        &format!("head {objects} --requests 1"),
    )?;
    let reads = subject.accesses(
        Calls::Reads,
        OBJECTS,
        &format!("get {objects} --requests {OBJECTS}"),
    )?;
    Ok(vec![
        ("Writes for a PUT of 16MiB, 32 clients".to_owned(), writes),
        ("Reads for a GET of 16MiB, 32 clients".to_owned(), reads),
    ])
}

fn share_of_udp(subject: &Subject<'_>) -> Result<Rows, String> {
    let uploads = format!("put --size 4MiB --clients 64 {}", subject.at_follower()?);
    // The first uploads open the connections between the servers.
    subject.bench(&format!("{uploads} --requests 64"))?;
    // Refused uploads do not distort the share.
    let load = || {
        subject
            .bench(&format!("{uploads} --requests 192"))
            .map(drop)
    };
    let Traffic { udp, tcp } = traffic::between_servers(&subject.store, load)?;
    let title = "Bytes between servers that take UDP, 64 uploads";
    Ok(vec![(
        title.to_owned(),
        format!("{:.1} %", 100.0 * udp / (udp + tcp)),
    )])
}

fn reads_at_follower(subject: &Subject<'_>) -> Result<Rows, String> {
    const REQUESTS: u32 = 20_000;
    let reads = "get --size 4KiB --objects 200 --clients 48";
    subject.bench_all(&format!("{reads} --requests 200"))?;
    let arguments = format!("{reads} --requests {REQUESTS} {}", subject.at_follower()?);
    let Traffic { udp, tcp } =
        traffic::between_servers(&subject.store, || subject.bench_all(&arguments))?;
    let title = "Bytes between servers for a GET of 4KiB at a follower, 48 clients";
    Ok(vec![(
        title.to_owned(),
        number((udp + tcp) / f64::from(REQUESTS)),
    )])
}
