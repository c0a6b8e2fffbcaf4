//! Runs the examples in documentation comments.
//!
//! Few crates have examples, but rustdoc takes seconds to find that out for each of the others. Cargo cannot be asked for
//! fewer crates, because it would select other features and compile the dependencies again. So a script stands in for
//! rustdoc, and skips the crates without examples.

use std::collections::BTreeSet;

use super::runner::{Job, TestId};
use super::{Bench, Length, changed, tally};

const RUSTDOC: &str = "xtask/rustdoc-if-examples.sh";

pub(super) fn job(bench: &Bench<'_>) -> Job {
    let repository = bench.repository;
    let sources = repository.files(&repository.paths(), "rs");
    let packages: BTreeSet<&str> = sources
        .iter()
        .filter(|file| has_example(&file.text))
        .filter_map(|file| changed::owner(&file.path, &bench.packages))
        .collect();
    let mut command = bench.cargo(&["test", "--doc", "--no-fail-fast"]);
    command.env("RUSTDOC", repository.root().join(RUSTDOC));
    command.env("PACKAGES_WITH_EXAMPLES", Vec::from_iter(packages).join(" "));
    Job {
        id: TestId::new("suite/doc-tests", "examples"),
        length: Length::Short,
        command,
        judge: tally::of_libtest,
    }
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
