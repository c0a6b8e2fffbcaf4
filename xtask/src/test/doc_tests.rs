//! Runs the examples in documentation comments, if there are any.

use super::Bench;
use super::tally::{self, Tally};
use crate::console;
use crate::subprocess::run_filtered;

pub(super) fn run(bench: &Bench<'_>) -> Tally {
    let repository = bench.repository;
    let sources = repository.files(&repository.paths(), "rs");
    if !sources.iter().any(|file| has_example(&file.text)) {
        console::say("there are no documentation examples");
        return Tally::default();
    }
    // A build of fewer crates would select other features and compile the dependencies again.
    let mut command = bench.command(&["test", "--doc"]);
    // Most crates have no example, and would fill the output with empty results.
    let is_shown = |line: &str| !is_about_no_test(line);
    let finished = run_filtered(&mut command, repository.root(), &is_shown);
    Tally::of_run(tally::libtest(&finished.output), finished.success)
}

fn is_about_no_test(line: &str) -> bool {
    let starts = ["Doc-tests ", "running 0 tests", "test result: ok. 0 passed"];
    let line = line.trim();
    line.is_empty() || starts.iter().any(|start| line.starts_with(start))
}

/// Returns whether a documentation comment has a code block that rustdoc runs.
fn has_example(text: &str) -> bool {
    let mut inside = false;
    for line in text.lines().map(str::trim_start) {
        let doc = line
            .strip_prefix("///")
            .or_else(|| line.strip_prefix("//!"));
        let Some(fence) = doc.and_then(|doc| doc.trim_start().strip_prefix("```")) else {
            inside &= doc.is_some();
            continue;
        };
        if !inside && runs(fence.trim()) {
            return true;
        }
        inside = !inside;
    }
    false
}

/// Returns whether rustdoc treats a code block with this info string as Rust.
fn runs(info: &str) -> bool {
    let rust = ["rust", "no_run", "should_panic", "compile_fail"];
    info.is_empty() || info.split(',').any(|word| rust.contains(&word.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_examples_from_drawings() {
        assert!(has_example("/// ```\n/// f();\n/// ```\n"));
        assert!(has_example("//! ```text\n//! x\n//! ```\n//! ```rust\n"));
        assert!(!has_example(
            "//! ```text\n//! a -> b\n//! ```\nfn f() {}\n"
        ));
        assert!(!has_example("// ```\n"));
        assert!(!has_example("/// ```ignore\n/// ```\n"));
    }
}
