//! Selects the tests of `cargo xtask test --changed` from the files that differ from a commit.
//!
//! ```text
//! changed file ─┬─ in a crate ─────────────► the tests of this crate and of all crates above it
//!               ├─ a scenario in `tests` ──► this scenario
//!               ├─ read by a Rust file ────► as if that file had changed
//!               └─ settings of the build ──► every test
//! ```
//!
//! Nearly every change reaches the program `cairn`, and the scenarios with real servers are most of a full run. So a
//! scenario runs only if its own files differ. The exception is the quick check of what the releases offered.

use std::collections::BTreeSet;
use std::process::Command;

use super::selection::Selection;
use crate::check::metadata::Package;
use crate::repository::{Repository, SourceFile};
use crate::subprocess::run_quiet;

/// Files and folders that affect every test.
const BUILD_SETTINGS: [&str; 4] = ["Cargo.toml", "Cargo.lock", "rust-toolchain.toml", ".cargo"];
/// The package whose test programs are the scenarios.
const SCENARIOS: &str = "cairn-tests";
/// The package of the program.
const PROGRAM: &str = "cairn";
/// The tests of the commands, routes and metrics that the releases offered.
const PROMISES: &str = "cairn-tests/released::offered::";
const SIMULATION: &str = "suite/simulation::";
const COMPAT_SUITE: &str = "suite/compat::";
const LIBRARIES: &str = "suite/libraries::";
const CHART: &str = "suite/chart::";
const DOC_TESTS: &str = "suite/doc-tests::";

/// Selects by what differs between `commit` and the working tree, untracked files included.
pub(super) fn since(
    repository: &Repository,
    packages: &[Package],
    commit: &str,
) -> Result<Selection, String> {
    let changed = changed_paths(repository, commit)?;
    let sources = repository.files(&repository.paths(), "rs");
    Ok(of_paths(&changed, packages, &sources))
}

fn of_paths(changed: &[String], packages: &[Package], sources: &[SourceFile]) -> Selection {
    let is_changed = |place: &str| changed.iter().any(|path| is_within(path, place));
    if BUILD_SETTINGS.into_iter().any(is_changed) {
        return Selection::All;
    }
    let readers = sources
        .iter()
        .filter(|file| places_read(file).iter().any(|place| is_changed(place)))
        .map(|file| &file.path);
    let mut patterns = BTreeSet::new();
    if is_changed("compat-suite") {
        patterns.insert(COMPAT_SUITE.to_owned());
    }
    if is_changed("kubernetes/chart") {
        patterns.insert(CHART.to_owned());
    }
    let of_libraries = ["clients", "cli/src/cp", "cli/src/cp.rs", "cli/transfer"];
    if of_libraries.into_iter().any(is_changed) {
        patterns.insert(LIBRARIES.to_owned());
    }
    let mut crates = BTreeSet::new();
    for path in changed.iter().chain(readers) {
        match owner(path, packages) {
            Some(SCENARIOS) => patterns.extend(scenarios(path)),
            owner => crates.extend(owner),
        }
    }
    for name in with_dependents(crates, packages) {
        if name == PROGRAM {
            patterns.extend([PROMISES, DOC_TESTS].map(str::to_owned));
        }
        if name != SCENARIOS {
            patterns.insert(format!("{name}/"));
        }
    }
    Selection::Matching(patterns)
}

/// The patterns of the tests that a file of the folder `tests` belongs to.
fn scenarios(path: &str) -> Vec<String> {
    let parts: Vec<&str> = path.split('/').collect();
    match parts.as_slice() {
        [_, "sim_cluster", ..] => vec![SIMULATION.to_owned()],
        [_, "deployment", ..] => vec![CHART.to_owned()],
        // The benchmark has no tests.
        [_, "bench_repair", ..] => Vec::new(),
        [_, "src", ..] | [_, _] => vec![SIMULATION.to_owned(), format!("{SCENARIOS}/")],
        // The files of the other programs share code and data with each other.
        [_, "process", module, ..] if *module != "main.rs" => {
            let module = module.trim_end_matches(".rs");
            vec![format!("{SCENARIOS}/process::{module}")]
        }
        [_, program, ..] => vec![format!("{SCENARIOS}/{program}::")],
        _ => Vec::new(),
    }
}

fn changed_paths(repository: &Repository, commit: &str) -> Result<Vec<String>, String> {
    let git = |arguments: &[&str]| {
        let finished = run_quiet(Command::new("git").args(arguments), repository.root());
        if finished.success {
            Ok(finished.output)
        } else {
            Err(format!(
                "cannot compare with the commit {commit}: {}",
                finished.output.trim()
            ))
        }
    };
    // Without `--no-renames`, git would name only the new place of a moved file.
    let tracked = git(&[
        "diff",
        "--name-only",
        "--no-renames",
        "-z",
        "--end-of-options",
        commit,
        "--",
    ])?;
    let untracked = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    let paths = tracked.split('\0').chain(untracked.split('\0'));
    Ok(paths
        .filter(|path| !path.is_empty())
        .map(str::to_owned)
        .collect())
}

/// Returns whether `path` is the file `place`, or lies in the folder `place`.
fn is_within(path: &str, place: &str) -> bool {
    path.strip_prefix(place)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The innermost package whose folder contains `path`.
fn owner<'p>(path: &str, packages: &'p [Package]) -> Option<&'p str> {
    packages
        .iter()
        .filter(|package| is_within(path, package.manifest.trim_end_matches("/Cargo.toml")))
        .max_by_key(|package| package.manifest.len())
        .map(|package| package.name.as_str())
}

fn with_dependents<'p>(mut names: BTreeSet<&'p str>, packages: &'p [Package]) -> BTreeSet<&'p str> {
    loop {
        let dependent = packages.iter().find(|package| {
            let mut dependencies = package.dependencies.iter();
            !names.contains(package.name.as_str())
                && dependencies.any(|dependency| names.contains(dependency.name.as_str()))
        });
        match dependent {
            Some(package) => names.insert(&package.name),
            None => return names,
        };
    }
}

/// The files and folders that a source file names with a relative path, as in `include_str!("../../docker/Dockerfile")`.
/// Such a path starts at the file or at its package, so every folder above the file is tried.
fn places_read(file: &SourceFile) -> Vec<String> {
    let mut places = Vec::new();
    for literal in file.text.split('"') {
        let relative = literal.trim_start_matches('/');
        let below = relative.trim_start_matches("../");
        if below == relative || below.is_empty() || below.contains(char::is_whitespace) {
            continue;
        }
        let below = below.trim_end_matches('/');
        places.push(below.to_owned());
        for (end, _) in file.path.match_indices('/') {
            places.push(format!("{}/{below}", &file.path[..end]));
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::metadata::{Kind, sample};

    fn package(name: &str, folder: &str, dependencies: &[&str]) -> Package {
        let dependencies: Vec<_> = dependencies
            .iter()
            .map(|name| (*name, Kind::Normal))
            .collect();
        Package {
            name: name.to_owned(),
            ..sample(folder, &dependencies)
        }
    }

    fn selected(paths: &[&str]) -> Selection {
        let packages = [
            package("cairn", "cli", &["cairn-gateway"]),
            package("cairn-gateway", "gateway", &["cairn-data"]),
            package("cairn-data", "gateway/core/data", &[]),
            package("cairn-tests", "tests", &["cairn-gateway"]),
            package("cairn-xtask", "xtask", &[]),
        ];
        let sources = [
            SourceFile::new(
                "cli/src/containers.rs",
                r#"include_str!("../../docker/Dockerfile")"#,
            ),
            SourceFile::new(
                "tests/process/monitoring.rs",
                r#"concat!(env!("CARGO_MANIFEST_DIR"), "/../monitoring")"#,
            ),
        ];
        let paths: Vec<String> = paths.iter().map(|path| (*path).to_owned()).collect();
        of_paths(&paths, &packages, &sources)
    }

    fn filters(paths: &[&str]) -> Vec<String> {
        match selected(paths) {
            Selection::Matching(patterns) => patterns.into_iter().collect(),
            Selection::All => panic!("{paths:?} select every test"),
        }
    }

    #[test]
    fn a_crate_selects_itself_and_the_crates_above_it() {
        assert_eq!(
            filters(&["gateway/src/lib.rs"]),
            ["cairn-gateway/", PROMISES, "cairn/", DOC_TESTS]
        );
        assert_eq!(filters(&["gateway/core/data/src/lib.rs"]).len(), 5);
        assert_eq!(filters(&["xtask/src/main.rs"]), ["cairn-xtask/"]);
    }

    #[test]
    fn a_scenario_selects_only_itself() {
        let sites = "cairn-tests/process::sites";
        assert_eq!(filters(&["tests/process/sites.rs"]), [sites]);
        assert_eq!(filters(&["tests/process/sites/pair.rs"]), [sites]);
        assert_eq!(
            filters(&["tests/cluster/load.rs"]),
            ["cairn-tests/cluster::"]
        );
        assert_eq!(filters(&["tests/sim_cluster/run.rs"]), [SIMULATION]);
    }

    #[test]
    fn the_library_of_the_scenarios_selects_all_of_them() {
        assert_eq!(
            filters(&["tests/src/server.rs"]),
            ["cairn-tests/", SIMULATION]
        );
    }

    #[test]
    fn a_file_selects_the_tests_that_read_it() {
        assert!(filters(&["docker/Dockerfile"]).contains(&"cairn/".to_owned()));
        assert_eq!(
            filters(&["monitoring/alerts.yaml"]),
            ["cairn-tests/process::monitoring"]
        );
    }

    #[test]
    fn a_page_selects_no_test() {
        assert!(filters(&["docs/reference/limits.md", "docker/README.md"]).is_empty());
        assert!(filters(&[]).is_empty());
    }

    #[test]
    fn clients_select_their_own_suites() {
        assert_eq!(filters(&["clients/go/copy.go"]), [LIBRARIES]);
        assert_eq!(
            filters(&["compat-suite/clients/run_curl.py"]),
            [COMPAT_SUITE]
        );
    }

    #[test]
    fn the_settings_of_the_build_select_everything() {
        assert_eq!(selected(&["Cargo.lock"]), Selection::All);
        assert_ne!(selected(&["cli/Cargo.toml"]), Selection::All);
    }
}
