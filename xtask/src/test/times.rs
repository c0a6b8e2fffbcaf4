//! The tables of test times: the table that each run writes, and the stored table by which the longest tests start first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use super::runner::{Cost, JobResult, TestId};
use crate::console;

/// The times of the last run, in the target folder.
const MEASURED: &str = "test-times.tsv";
/// The times of the longest tests, in the repository. They only order the tests, so they need not be current.
const STORED: &str = "xtask/test-times.tsv";
const HEADER: &str = "program\ttest\twall\tCPU";
/// Tests that are shorter than this are not stored, and start in the order of their names.
const STORED_MIN: Duration = Duration::from_secs(10);
/// The number of tests and of programs that a run lists.
const LISTED: usize = 20;

/// The costs of tests.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Times(BTreeMap<TestId, Cost>);

impl Times {
    pub(super) fn stored(root: &Path) -> Self {
        Self::parse(&std::fs::read_to_string(root.join(STORED)).unwrap_or_default())
    }

    /// The cost of a test, or zero if it is unknown.
    pub(super) fn of(&self, id: &TestId) -> Cost {
        self.0.get(id).copied().unwrap_or_default()
    }

    fn parse(table: &str) -> Self {
        let row = |line: &str| {
            let mut fields = line.split('\t');
            let id = TestId::new(fields.next()?, fields.next()?);
            let mut seconds = || Duration::try_from_secs_f64(fields.next()?.parse().ok()?).ok();
            let (wall, cpu) = (seconds()?, seconds()?);
            Some((id, Cost { wall, cpu }))
        };
        Self(table.lines().filter_map(row).collect())
    }

    /// Takes the newer costs, keeps those of other tests, and drops short tests.
    fn updated(mut self, newer: Self) -> Self {
        self.0.extend(newer.0);
        self.0.retain(|_, cost| cost.wall >= STORED_MIN);
        self
    }

    fn render(&self) -> String {
        let rows = self.0.iter().map(|(id, cost)| {
            let (wall, cpu) = (cost.wall.as_secs(), cost.cpu.as_secs());
            format!("{}\t{}\t{wall}\t{cpu}\n", id.program, id.name)
        });
        format!("{HEADER}\n{}", rows.collect::<String>())
    }
}

/// Stores the times of the last run in the repository.
pub(super) fn accept(root: &Path, target: &Path) -> Result<(), String> {
    let measured = target.join(MEASURED);
    let table = std::fs::read_to_string(&measured);
    let table = table.map_err(|why| format!("{}: {why}", measured.display()))?;
    let times = Times::stored(root).updated(Times::parse(&table));
    std::fs::write(root.join(STORED), times.render()).map_err(|why| format!("{STORED}: {why}"))
}

/// Begins the table of a run.
pub(super) fn begin(target: &Path) {
    let _ = std::fs::write(target.join(MEASURED), format!("{HEADER}\tresult\n"));
}

/// Adds results to the table of the run, and prints the costliest tests and programs.
pub(super) fn report(target: &Path, results: &[JobResult]) {
    let tests = results.iter().map(|test| (test.id.to_string(), test.cost));
    print_costliest("tests", tests.collect());
    let mut programs: BTreeMap<String, Cost> = BTreeMap::new();
    for test in results {
        let sum = programs.entry(test.id.program.clone()).or_default();
        *sum = *sum + test.cost;
    }
    print_costliest("programs", programs.into_iter().collect());
    let file = target.join(MEASURED);
    let opened = File::options().create(true).append(true).open(&file);
    match opened.and_then(|mut file| file.write_all(table(results).as_bytes())) {
        Ok(()) => console::say(&format!("{} has the times of all tests", file.display())),
        Err(why) => console::say(&format!("{}: {why}", file.display())),
    }
}

fn print_costliest(what: &str, mut costs: Vec<(String, Cost)>) {
    costs.sort_by_key(|(_, cost)| Reverse(cost.cpu));
    console::say(&format!("the {what} with the most CPU time:"));
    for (name, cost) in costs.iter().take(LISTED) {
        console::say(&format!("{cost}   {name}"));
    }
}

fn table(results: &[JobResult]) -> String {
    let row = |JobResult {
                   id, cost, tally, ..
               }: &JobResult| {
        let (wall, cpu) = (cost.wall.as_secs_f64(), cost.cpu.as_secs_f64());
        let (program, name, result) = (&id.program, &id.name, tally.word());
        format!("{program}\t{name}\t{wall:.3}\t{cpu:.2}\t{result}\n")
    };
    let mut rows: Vec<String> = results.iter().map(row).collect();
    rows.sort();
    rows.concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::subprocess::Finished;
    use crate::test::tally::Tally;

    #[test]
    fn a_run_updates_the_stored_times_of_its_own_tests() {
        let result = |name: &str, seconds: u64| JobResult {
            id: TestId::new("a/lib", name),
            cost: Cost {
                wall: Duration::from_secs(seconds),
                cpu: Duration::from_millis(2_500),
            },
            tally: Tally::of_test(true),
            finished: Finished::default(),
        };
        let measured = table(&[result("new", 30), result("faster", 1)]);
        assert!(measured.ends_with("a/lib\tnew\t30.000\t2.50\tpassed\n"));
        let stored = Times::parse("a/lib\tfaster\t60\t5\na/lib\tother\t20\t7\n");
        assert_eq!(
            stored.updated(Times::parse(&measured)).render(),
            format!("{HEADER}\na/lib\tnew\t30\t2\na/lib\tother\t20\t7\n")
        );
    }
}
