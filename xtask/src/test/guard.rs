//! Compares the instructions, system calls and allocations of some requests with the stored counts.
//!
//! The guard measures the release build. In the build of the tests the gateway is not optimised and checks its assertions,
//! so a change to the real request path would be lost in its counts. [`callgrind`] explains why the counts repeat on other
//! machines. They say nothing about contention, cache misses or the time in the kernel.

use std::path::PathBuf;

use super::Bench;
use super::peers::built::Built;
use super::peers::callgrind::{self, Counts};
use super::tally::Tally;
use crate::console;
use crate::repository::Repository;
use crate::subprocess::{cargo, run_shown};

const USAGE: &str = "usage: cargo xtask guard PROGRAM ... [--only LOAD,...] [--generator PROGRAM]";
const STORED: &str = "docs/performance-guard.tsv";
const HEADER: &str = "load\tcounter\tper request";
const GROWTH_PERCENT_MAX: f64 = 10.0;

/// One count of one load.
#[derive(Clone, Debug, PartialEq)]
struct Row {
    load: String,
    counter: String,
    count: f64,
}

/// The rows of the counts that repeat exactly enough for the limit.
fn guarded_rows(all: &[(&str, Counts)]) -> Vec<Row> {
    let of_load = |(load, counts): &(&str, Counts)| {
        let counters = [
            ("instructions", counts.instructions),
            ("system calls", counts.system_calls),
            ("allocations", counts.allocations),
        ];
        counters.map(|(counter, count)| Row {
            load: (*load).to_owned(),
            counter: counter.to_owned(),
            count,
        })
    };
    all.iter().flat_map(of_load).collect()
}

/// Returns why this machine cannot repeat the stored counts.
fn obstacle() -> Option<String> {
    let processor = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let has_avx2 = processor.split_whitespace().any(|flag| flag == "avx2");
    let other_processor =
        (!has_avx2).then(|| "the stored counts are those of x86-64 with AVX2".to_owned());
    callgrind::obstacle().or(other_processor)
}

/// Measures, and counts one test for each row.
pub(super) fn run(bench: &Bench<'_>) -> Tally {
    if let Some(why) = obstacle() {
        console::say(&format!("skipped: guard: {why}"));
        return Tally::of_skip();
    }
    let stored = bench
        .repository
        .file(STORED)
        .and_then(|file| parse(&file.text));
    let verdicts = stored
        .ok_or_else(|| format!("cannot read {STORED}"))
        .and_then(|stored| {
            let measured = measure(release_build(bench.repository)?)?;
            Ok(judge(&stored, &measured))
        });
    let verdicts = verdicts.unwrap_or_else(|why| vec![Err(why)]);
    for verdict in &verdicts {
        match verdict {
            Ok(line) => console::say(&format!("ok      {line}")),
            Err(line) => console::say(&format!("FAILED  {line}")),
        }
    }
    verdicts
        .iter()
        .map(|verdict| Tally::of_test(verdict.is_ok()))
        .sum()
}

/// Stores the counts of a release build, which is built unless `program` names it.
pub(crate) fn accept(repository: &Repository, program: Option<&str>) -> Result<(), String> {
    if let Some(why) = obstacle() {
        return Err(why);
    }
    let program = match program {
        Some(program) => {
            std::fs::canonicalize(program).map_err(|why| format!("{program}: {why}"))?
        }
        None => release_build(repository)?,
    };
    let table = render(&measure(program)?);
    console::say(table.trim_end());
    std::fs::write(repository.root().join(STORED), table).map_err(|why| format!("{STORED}: {why}"))
}

/// Prints the counts of built programs side by side, each also relative to the first.
pub(crate) fn compare(words: &[&str]) -> Result<(), String> {
    let built = Built::parse(words, USAGE)?;
    if let Some(why) = callgrind::obstacle() {
        console::say(&format!("skipped: {why}"));
        return Ok(());
    }
    let mut columns = Vec::new();
    for program in &built.programs {
        console::say(&format!("counting {}", program.display()));
        let mut rows = Vec::new();
        for (load, counts) in callgrind::count(&built, program)? {
            rows.extend(guarded_rows(&[(load, counts)]));
            let unguarded = [("waits", counts.waits), ("inside apply", counts.apply)];
            rows.extend(unguarded.map(|(counter, count)| Row {
                load: load.to_owned(),
                counter: counter.to_owned(),
                count,
            }));
        }
        columns.push(rows);
    }
    let line = |(index, first): (usize, &Row)| {
        let cell = |row: &Row| match (row.count > 0.0, first.count > 0.0) {
            (true, true) => format!("{:.1} ({:.2})", row.count, row.count / first.count),
            (true, false) => format!("{:.1}", row.count),
            (false, _) => "-".to_owned(),
        };
        let cells = columns.iter().filter_map(|rows| rows.get(index)).map(cell);
        (
            format!("{}: {}", first.load, first.counter),
            cells.collect(),
        )
    };
    let lines: Vec<(String, Vec<String>)> = columns
        .first()
        .into_iter()
        .flatten()
        .enumerate()
        .map(line)
        .collect();
    console::say(&format!("\n{}", built.table(&lines)));
    Ok(())
}

fn release_build(repository: &Repository) -> Result<PathBuf, String> {
    let mut build = cargo();
    build.args(["build", "--locked", "--release", "--package", "cairn"]);
    if !run_shown(&mut build, repository.root()).success {
        return Err("the build failed".to_owned());
    }
    Ok(super::target_folder(repository)?.join("release/cairn"))
}

fn measure(program: PathBuf) -> Result<Vec<Row>, String> {
    let counts = callgrind::count(&Built::of(program.clone()), &program)?;
    if counts.iter().any(|(_, counts)| counts.allocations == 0.0) {
        return Err(format!(
            "{} has no symbols of its allocator, so its allocations cannot be counted",
            program.display()
        ));
    }
    Ok(guarded_rows(&counts))
}

fn parse(text: &str) -> Option<Vec<Row>> {
    let row = |line: &str| {
        let mut fields = line.split('\t');
        Some(Row {
            load: fields.next()?.to_owned(),
            counter: fields.next()?.to_owned(),
            count: fields.next()?.parse().ok()?,
        })
    };
    text.strip_prefix(HEADER)?.trim().lines().map(row).collect()
}

fn render(rows: &[Row]) -> String {
    let line = |row: &Row| format!("{}\t{}\t{:.2}\n", row.load, row.counter, row.count);
    format!("{HEADER}\n{}", rows.iter().map(line).collect::<String>())
}

/// Returns a line for each row that is stored or measured.
fn judge(stored: &[Row], measured: &[Row]) -> Vec<Result<String, String>> {
    const ACCEPT: &str = "`cargo xtask guard --accept`";
    let count_in = |rows: &[Row], wanted: &Row| {
        let mut rows = rows.iter();
        rows.find(|row| row.load == wanted.load && row.counter == wanted.counter)
            .map(|row| row.count)
    };
    let verdict = |row: &Row| {
        let title = format!("{}: {}", row.load, row.counter);
        let Some((accepted, count)) = count_in(stored, row).zip(count_in(measured, row)) else {
            return Err(format!(
                "{title}: not both measured and stored; run {ACCEPT}"
            ));
        };
        let line = format!("{title}: {count:.1}, accepted {accepted:.1}");
        if count * 100.0 > accepted * (100.0 + GROWTH_PERCENT_MAX) {
            return Err(format!("{line}; find the cause, or run {ACCEPT}"));
        }
        Ok(line)
    };
    let unmeasured = stored
        .iter()
        .filter(|row| count_in(measured, row).is_none());
    measured.iter().chain(unmeasured).map(verdict).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(load: &str, instructions: f64, system_calls: f64) -> Vec<Row> {
        guarded_rows(&[(
            load,
            Counts {
                instructions,
                system_calls,
                waits: instructions,
                allocations: 50.0,
                apply: 0.0,
            },
        )])
    }

    #[test]
    fn stored_counts_are_read_back() {
        let some = rows("get", 1_000.0, 2.25);
        assert_eq!(parse(&render(&some)), Some(some));
        assert_eq!(parse(""), None);
        assert_eq!(parse(&format!("{HEADER}\nget\tinstructions\tx\n")), None);
        let stored = Repository::of_this_build().file(STORED).unwrap();
        assert!(!parse(&stored.text).unwrap().is_empty());
    }

    #[test]
    fn growth_by_more_than_a_tenth_and_unknown_loads_fail() {
        let stored = rows("get", 1_000.0, 2.0);
        let passed = |measured: Vec<Row>| {
            Vec::from_iter(judge(&stored, &measured).iter().map(Result::is_ok))
        };
        assert_eq!(passed(rows("get", 1_100.0, 1.0)), [true; 3]);
        assert_eq!(passed(rows("get", 1_101.0, 2.0)), [false, true, true]);
        assert_eq!(passed(rows("get", 500.0, 3.0)), [true, false, true]);
        assert_eq!(passed(rows("put", 1_000.0, 2.0)), [false; 6]);
    }
}
