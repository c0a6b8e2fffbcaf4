//! `cargo xtask check`: runs formatter, linters and the project's own rules. It changes no source file.
//!
//! Every own rule is a pure function from file texts or `cargo metadata` to violations. This module
//! reads the input, prints the violations and returns whether there were any.
//!
//! ```text
//! fmt ─ clippy ─ deny          external tools, judged by their exit code
//! groups ─ dependencies        from cargo metadata: which crate may depend on which
//! layers                       no cycles among the modules of the large crates
//! names ─ sizes ─ sources      paths of the tree, lengths of files, and words reserved for some files
//! comments                     public items have one
//! outside                      references to files beside the repository
//! shared_build ─ doc_tests     `cargo test` compiles no library again, and runs every example
//! fields                       the numbers in the .proto files
//! manifests ─ documents        Cargo.toml, cargo settings, pages and references to them
//! ```

mod comments;
mod dependencies;
mod doc_tests;
mod documents;
pub(crate) mod fields;
mod groups;
mod layers;
mod manifests;
pub(crate) mod metadata;
mod names;
mod outside;
mod shared_build;
mod sizes;
mod sources;
mod violation;

use std::process::Command;

use cairn_harness::patience::Stopwatch;

use crate::repository::{Repository, SourceFile};
use crate::subprocess::{self, cargo};
use crate::{cargo_metadata, console, test};
use violation::Violation;

/// Result of one step.
enum Finding {
    /// One message for each violation; empty if there is none.
    Breaches(Vec<String>),
    /// Why the step cannot run on this machine.
    Skipped(&'static str),
}

/// Name and function of a step.
type Step = (&'static str, fn(&Repository) -> Finding);

const STEPS: [Step; 5] = [
    ("fmt", fmt),
    ("rules over cargo metadata", rules_over_metadata),
    ("rules over the tree", rules_over_tree),
    ("shared build", shared_build),
    ("cargo deny", deny),
];
/// The step that compiles the workspace.
const LINTS: [Step; 1] = [("clippy", clippy)];

/// Runs every step and returns whether all passed.
pub(crate) fn run(repository: &Repository) -> bool {
    failures(repository, STEPS.iter().chain(&LINTS)) == 0
}

/// Runs the steps that compile nothing and returns how many of them failed. The caller lints in its own build.
pub(crate) fn run_without_lints(repository: &Repository) -> u64 {
    failures(repository, STEPS.iter())
}

fn failures<'s>(repository: &Repository, steps: impl Iterator<Item = &'s Step>) -> u64 {
    let mut failed = 0;
    for (name, step) in steps {
        let watch = Stopwatch::start();
        let (verdict, broken) = match step(repository) {
            Finding::Skipped(reason) => (format!("skipped: {reason}"), false),
            Finding::Breaches(found) => {
                found.iter().for_each(|message| console::say(message));
                let verdict = if found.is_empty() { "ok" } else { "FAILED" };
                (verdict.to_owned(), !found.is_empty())
            }
        };
        let seconds = watch.elapsed().as_secs_f64();
        console::say(&format!("check: {name}: {verdict} ({seconds:.1} s)"));
        failed += u64::from(broken);
    }
    failed
}

fn fmt(repository: &Repository) -> Finding {
    let mut command = cargo();
    command.args(["fmt", "--all", "--check"]);
    by_exit_code(repository, &mut command, "run `cargo fmt --all`")
}

fn clippy(repository: &Repository) -> Finding {
    let mut command = cargo();
    command.args([
        "clippy",
        "--quiet",
        "--workspace",
        "--all-targets",
        "--all-features",
        "--locked",
    ]);
    command.args(["--", "-D", "warnings"]);
    by_exit_code(
        repository,
        &mut command,
        "correct what clippy reports above",
    )
}

fn deny(repository: &Repository) -> Finding {
    let Some(program) = test::cargo_deny(repository) else {
        if test::is_ci() {
            let missing = "cargo-deny is not installed, but CI=true requires it";
            return Finding::Breaches(vec![missing.to_owned()]);
        }
        return Finding::Skipped("cargo-deny is not installed; `cargo xtask clients` installs it");
    };
    let mut command = Command::new(program);
    // Without the level, every crate that the lock file has in two versions is printed with all that use it.
    command.args(["--locked", "--log-level", "error"]);
    command.args(["check", "bans", "licenses", "sources"]);
    by_exit_code(repository, &mut command, "see deny.toml for the rules")
}

fn by_exit_code(repository: &Repository, command: &mut Command, mend: &str) -> Finding {
    let clean = subprocess::run_shown(command, repository.root()).success;
    Finding::Breaches(if clean {
        Vec::new()
    } else {
        vec![mend.to_owned()]
    })
}

fn rules_over_metadata(repository: &Repository) -> Finding {
    let read = cargo_metadata::read(repository);
    let packages = match read.and_then(|value| metadata::packages(&value, repository.root())) {
        Ok(packages) => packages,
        Err(why) => return Finding::Breaches(vec![why]),
    };
    let mut found = groups::violations(&packages);
    found.extend(dependencies::violations(&packages));
    breaches(&found)
}

fn shared_build(repository: &Repository) -> Finding {
    Finding::Breaches(shared_build::differences(repository).unwrap_or_else(|why| vec![why]))
}

fn rules_over_tree(repository: &Repository) -> Finding {
    let paths = repository.paths();
    let mut found = names::violations(&paths);
    let scanned = documents::SCANNED.iter();
    let files: Vec<SourceFile> = scanned
        .flat_map(|(extension, _)| repository.files(&paths, extension))
        .collect();
    for file in &files {
        if file.path.ends_with(".rs") {
            found.extend(sizes::violation(file));
            found.extend(sources::violations(file));
            found.extend(comments::violations(file));
        }
        found.extend(manifests::violations(file));
    }
    for file in paths.iter().filter_map(|path| repository.file(path)) {
        found.extend(outside::violations(&file, &paths));
    }
    found.extend(fields::violations(repository));
    found.extend(layers::violations(&files));
    found.extend(doc_tests::violations(&files));
    found.extend(documents::violations(&files, &paths));
    breaches(&found)
}

fn breaches(found: &[Violation]) -> Finding {
    Finding::Breaches(found.iter().map(ToString::to_string).collect())
}
