//! The test programs that cargo has built, and their tests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::Length;
use super::runner::{Job, TestId};
use super::tally::{self, Tally};
use crate::check::metadata::Package;
use crate::sim;
use crate::subprocess::{Finished, forget_this_package, run_quiet};

/// The simulation and the repair benchmark, which have a `main` of their own.
const WITHOUT_HARNESS: [&str; 2] = [sim::PROGRAM, "cairn-tests/bench_repair"];
/// How the reason of `#[ignore]` begins if the test belongs to the short run. All other ignored tests are long.
const FULL_CHECK: &str = "full check:";

/// A program that cargo has compiled from a target with `--test`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TestProgram {
    /// `PACKAGE/TARGET`, or `PACKAGE/lib` for the unit tests of a library.
    pub(crate) name: String,
    pub(crate) executable: PathBuf,
    package: String,
    manifest: PathBuf,
    /// The length of the tests that are not ignored. `cargo test` leaves out a target with `test = false`.
    length: Length,
}

/// Finds the programs in the output of cargo with `--message-format json`, in the order of their names.
pub(super) fn built(messages: &str, root: &Path, packages: &[Package]) -> Vec<TestProgram> {
    let program = |line: &str| {
        let message: Value = serde_json::from_str(line).ok()?;
        let text = |pointer: &str| message.pointer(pointer)?.as_str();
        let flag = |pointer: &str| message.pointer(pointer) == Some(&Value::Bool(true));
        let executable = text("/executable").filter(|_| flag("/profile/test"))?;
        let manifest = PathBuf::from(text("/manifest_path")?);
        let mut packages = packages.iter();
        let package = packages.find(|package| root.join(&package.manifest) == manifest)?;
        let target = match text("/target/kind/0")? {
            "lib" => "lib",
            _ => text("/target/name")?,
        };
        Some(TestProgram {
            name: format!("{}/{target}", package.name),
            executable: executable.into(),
            package: package.name.clone(),
            manifest,
            length: if flag("/target/test") {
                Length::Basic
            } else {
                Length::Short
            },
        })
    };
    let mut programs: Vec<TestProgram> = messages.lines().filter_map(program).collect();
    programs.sort_by(|one, other| one.name.cmp(&other.name));
    programs
}

impl TestProgram {
    fn folder(&self) -> &Path {
        self.manifest.parent().unwrap_or(&self.manifest)
    }

    /// Prepares the program with the working directory and the variables that `cargo test` would give it.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.executable);
        forget_this_package(&mut command);
        command.current_dir(self.folder());
        command.env("CARGO_MANIFEST_DIR", self.folder());
        command.env("CARGO_MANIFEST_PATH", &self.manifest);
        command.env("CARGO_PKG_NAME", &self.package);
        // All packages have the version of the workspace.
        command.env("CARGO_PKG_VERSION", env!("CARGO_PKG_VERSION"));
        command
    }

    pub(super) fn has_tests(&self) -> bool {
        !WITHOUT_HARNESS.contains(&self.name.as_str())
    }

    /// Returns a job for each test.
    pub(super) fn jobs(&self) -> Result<Vec<Job>, String> {
        let all = self.output(self.command().arg("--list"))?;
        let ignored = self.output(self.command().args(["--list", "--ignored"]))?;
        let ignored = test_names(&ignored);
        // A list has no reasons. A run of only the ignored tests prints them, and runs nothing.
        let reasons = if ignored.is_empty() {
            String::new()
        } else {
            self.output(self.command().arg("--exact").args(&ignored))?
        };
        let length = |name: &str| {
            if !ignored.contains(name) {
                self.length
            } else if reasons.contains(&format!("test {name} ... ignored, {FULL_CHECK}")) {
                Length::Short
            } else {
                Length::Long
            }
        };
        Ok(test_names(&all)
            .into_iter()
            .map(|name| self.job(name, length(name)))
            .collect())
    }

    fn output(&self, command: &mut Command) -> Result<String, String> {
        let Finished { success, output } = run_quiet(command, self.folder());
        if !success {
            return Err(format!("{} cannot list its tests: {output}", self.name));
        }
        Ok(output)
    }

    fn job(&self, name: &str, length: Length) -> Job {
        let mut command = self.command();
        command.args(["--exact", name, "--include-ignored", "--quiet"]);
        // Captured output would be lost if the test is killed.
        command.arg("--no-capture");
        Job {
            id: TestId::new(&self.name, name),
            length,
            command,
            judge,
        }
    }
}

fn test_names(list: &str) -> BTreeSet<&str> {
    list.lines()
        .filter_map(|line| line.strip_suffix(": test"))
        .collect()
}

fn judge(finished: &Finished) -> Tally {
    // A test that calls `exit(0)` has not passed.
    let has_run = tally::libtest(&finished.output).is_some_and(|tally| tally.passed > 0);
    let has_passed = finished.success && has_run;
    if has_passed && skip_reason(&finished.output).is_some() {
        return Tally::of_skip();
    }
    Tally::of_test(has_passed)
}

/// The reason why a test cannot run on this machine, as `cairn_tests::skip` prints it: `skipped: NAME<TAB>REASON`.
pub(super) fn skip_reason(output: &str) -> Option<&str> {
    output.lines().find_map(|line| {
        let (_test, reason) = line.strip_prefix("skipped: ")?.split_once('\t')?;
        Some(reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::metadata::sample;

    #[test]
    fn finds_the_test_programs_among_the_messages_of_cargo() {
        let message = |kind: &str, name: &str, is_test: bool, has_tests: bool| {
            let message = serde_json::json!({
                "manifest_path": "/r/a/Cargo.toml",
                "target": {"kind": [kind], "name": name, "test": has_tests},
                "profile": {"test": is_test},
                "executable": format!("/t/{name}"),
            });
            format!("{message}\n")
        };
        let messages = [
            message("test", "simulation", true, false),
            "   Compiling a\n".to_owned(),
            message("bin", "tool", false, true),
            message("lib", "a", true, true),
        ];
        let programs = built(&messages.concat(), Path::new("/r"), &[sample("a", &[])]);
        let found: Vec<_> = programs.iter().map(|p| (&*p.name, p.length)).collect();
        assert_eq!(
            found,
            [
                ("cairn-a/lib", Length::Basic),
                ("cairn-a/simulation", Length::Short)
            ]
        );
        assert_eq!(programs[0].folder(), Path::new("/r/a"));
    }

    #[test]
    fn lists_and_runs_a_test_of_this_program() {
        let program = TestProgram {
            name: "cairn-xtask/xtask".to_owned(),
            executable: std::env::current_exe().unwrap(),
            package: "cairn-xtask".to_owned(),
            manifest: env!("CARGO_MANIFEST_PATH").into(),
            length: Length::Basic,
        };
        let verdict = |name: &str| {
            let mut job = program.job(name, Length::Short);
            (job.judge)(&run_quiet(&mut job.command, program.folder()))
        };
        let name = "test::programs::tests::a_test_that_skips_itself_has_not_passed";
        let tests = program.jobs().unwrap();
        let length = |name: &str| {
            tests
                .iter()
                .find(|test| test.id.name == name)
                .unwrap()
                .length
        };
        assert_eq!(length(name), Length::Basic);
        assert_eq!(
            length("test::runner::tests::the_cpu_time_of_a_child_counts"),
            Length::Short
        );
        assert_eq!(verdict(name), Tally::of_test(true));
        assert_eq!(verdict("no_such_test"), Tally::of_test(false));
    }

    #[test]
    fn a_test_that_skips_itself_has_not_passed() {
        let finished = Finished {
            success: true,
            output: "skipped: a::b\tno root\n.\ntest result: ok. 1 passed; 0 failed\n".to_owned(),
        };
        assert_eq!(judge(&finished), Tally::of_skip());
        assert_eq!(skip_reason(&finished.output), Some("no root"));
    }
}
