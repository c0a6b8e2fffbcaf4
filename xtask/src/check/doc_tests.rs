//! Checks that the examples in documentation comments are run.
//!
//! rustdoc takes seconds to find that a crate has no examples, so most crates have `doctest = false`.

use super::violation::Violation;
use crate::repository::SourceFile;

/// Returns a violation for each source file with an example that its crate does not run.
pub(super) fn violations(files: &[SourceFile]) -> Vec<Violation> {
    let is_turned_off = |source: &SourceFile| {
        source.path.split_once("/src/").is_some_and(|(folder, _)| {
            let manifest = format!("{folder}/Cargo.toml");
            files
                .iter()
                .any(|file| file.path == manifest && file.text.contains("doctest = false"))
        })
    };
    files
        .iter()
        .filter(|file| file.path.ends_with(".rs") && has_example(&file.text) && is_turned_off(file))
        .map(|file| Violation {
            path: file.path.clone(),
            line: 0,
            rule: "doc tests",
            found: "an example is never run".to_owned(),
            mend: "remove `doctest = false` from the manifest of its crate".to_owned(),
        })
        .collect()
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
    fn an_example_needs_a_crate_that_runs_it() {
        for (manifest, expected) in [("[lib]\ndoctest = false\n", 1), ("", 0)] {
            let files = [
                SourceFile::new("a/Cargo.toml", manifest),
                SourceFile::new("a/src/lib.rs", "/// ```\n"),
            ];
            assert_eq!(violations(&files).len(), expected);
        }
    }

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
