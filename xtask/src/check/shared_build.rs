//! Checks that `cargo run` and `cargo test --workspace` give every library of the program the same features.
//!
//! One feature that only the tests enable makes cargo compile that library again, with all crates above it.

use std::collections::BTreeSet;

use crate::repository::Repository;
use crate::subprocess::{cargo, run_quiet};

/// Returns a message for each library whose features differ.
pub(super) fn differences(repository: &Repository) -> Result<Vec<String>, String> {
    let tree = |selection: &str| {
        let mut command = cargo();
        command.args([
            "tree",
            "--quiet",
            "--locked",
            "--prefix=none",
            "--format={p} [{f}]",
            selection,
        ]);
        let finished = run_quiet(&mut command, repository.root());
        if finished.success {
            Ok(finished.output)
        } else {
            Err(finished.output)
        }
    };
    Ok(compare(&tree("--edges=no-dev")?, &tree("--workspace")?))
}

fn compare(of_program: &str, of_tests: &str) -> Vec<String> {
    libraries(of_program)
        .difference(&libraries(of_tests))
        .map(|library| format!("the tests add features to {library}; do without them, or enable them in cli/Cargo.toml"))
        .collect()
}

fn libraries(tree: &str) -> BTreeSet<&str> {
    tree.lines()
        .map(|line| line.trim_end_matches(" (*)"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_may_add_libraries_but_no_features() {
        let program = "a v1 [std]\nb v1 []\na v1 [std] (*)\n";
        assert!(compare(program, "a v1 [std]\nb v1 []\nc v1 []\n").is_empty());
        let found = compare(program, "a v1 [std,testing]\nb v1 []\n");
        assert!(matches!(found.as_slice(), [only] if only.contains("a v1 [std]")));
    }
}
