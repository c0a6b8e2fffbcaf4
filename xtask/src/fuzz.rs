//! `cargo xtask fuzz [--seconds N] [SUBJECT ...]`: fuzzes the subjects of `tests/fuzz`, one after the other.
//!
//! ```text
//!   target/fuzz/seeds/SUBJECT      the seeds and the dictionary, written anew by each run
//!   target/fuzz/corpus/SUBJECT     the inputs that have reached new code; the next run continues with them
//!   target/fuzz/findings           the input of each finding
//!   target/fuzz/SUBJECT.log        the output of libFuzzer
//! ```

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::console;
use crate::repository::Repository;
use crate::subprocess::{cargo, on_path, run_quiet, run_shown};

const FOLDER: &str = "target/fuzz";
const SECONDS: u64 = 180;
/// The program has lower limits on time and memory. These end an input that never returns.
const LIMITS: [&str; 3] = ["-timeout=20", "-rss_limit_mb=1024", "-max_len=24000"];
/// Keeps glibc from returning each long buffer to the kernel, which makes the journal five times as slow.
const ALLOCATOR: [(&str, &str); 2] = [
    ("MALLOC_MMAP_THRESHOLD_", "33554432"),
    ("MALLOC_TRIM_THRESHOLD_", "134217728"),
];
/// The subjects that read real files are much quicker on this file system in memory.
const SHARED_MEMORY: &str = "/dev/shm";

#[derive(Debug, PartialEq, Eq)]
struct Options<'a> {
    seconds: u64,
    /// Empty for all subjects.
    subjects: &'a [&'a str],
}

impl<'a> Options<'a> {
    fn parse(words: &'a [&'a str]) -> Result<Self, String> {
        let (seconds, subjects) = match words {
            ["--seconds", seconds, subjects @ ..] => (seconds.parse().ok(), subjects),
            subjects => (Some(SECONDS), subjects),
        };
        // For libFuzzer, 0 means no limit.
        let seconds = seconds.filter(|seconds| *seconds > 0);
        let seconds = seconds.ok_or("--seconds takes a number above 0")?;
        Ok(Self { seconds, subjects })
    }
}

/// Fails if a subject has a finding.
pub(crate) fn run(repository: &Repository, words: &[&str]) -> Result<(), String> {
    let options = Options::parse(words)?;
    let program = build(repository)?;
    let folder = repository.root().join(FOLDER);
    let all = write_seeds(&program, &folder)?;
    let is_known = |name: &&&str| all.iter().any(|known| known == *name);
    if let Some(unknown) = options.subjects.iter().find(|name| !is_known(name)) {
        return Err(format!("{unknown} is none of {}", all.join(", ")));
    }
    let mut failed = Vec::new();
    for subject in all.iter().map(String::as_str) {
        if options.subjects.is_empty() || options.subjects.contains(&subject) {
            let outcome = fuzz(&program, &folder, subject, options.seconds);
            let outcome = outcome.map_err(|error| format!("{FOLDER}: {error}"))?;
            failed.extend((outcome == Outcome::Finding).then_some(subject));
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    Err(format!(
        "findings in {}. Repeat one with `CAIRN_FUZZ=SUBJECT {} INPUT`",
        failed.join(", "),
        program.display()
    ))
}

/// Builds the program with light optimisation, debug assertions and overflow checks. Sanitizers need a nightly compiler.
fn build(repository: &Repository) -> Result<PathBuf, String> {
    if on_path("cargo-fuzz").is_none() {
        return Err("cargo-fuzz is not installed; run `cargo install cargo-fuzz --locked`".into());
    }
    let target = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let folder = format!("{FOLDER}/build");
    let mut command = cargo();
    command.args(["fuzz", "build", "--fuzz-dir", "tests/fuzz"]);
    command.args(["--target", &target, "--target-dir", &folder]);
    command.args(["--sanitizer", "none", "--dev", "--debug-assertions"]);
    // With `cfg(fuzzing)`, some dependencies behave differently than in the product.
    command.args(["--no-cfg-fuzzing", "--codegen-units", "16"]);
    command.args(["--features", "libfuzzer", "fuzzer"]);
    command.env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    command.env("CARGO_INCREMENTAL", "1");
    if !run_shown(&mut command, repository.root()).success {
        return Err("the fuzzer cannot be built".into());
    }
    Ok((repository.root()).join(format!("{folder}/{target}/debug/fuzzer")))
}

/// Returns the names of all subjects.
fn write_seeds(program: &Path, folder: &Path) -> Result<Vec<String>, String> {
    let seeds = folder.join("seeds");
    drop(std::fs::remove_dir_all(&seeds));
    let written = run_quiet(
        Command::new(program).env("CAIRN_FUZZ_SEEDS", &seeds),
        folder,
    );
    let entries = std::fs::read_dir(&seeds).ok().filter(|_| written.success);
    let names = entries.ok_or(written.output)?.flatten();
    let names = names.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = names.collect();
    names.sort();
    Ok(names)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Clean,
    Finding,
}

/// Runs a subject until its time is over or it has a finding, and prints the result.
fn fuzz(program: &Path, folder: &Path, subject: &str, seconds: u64) -> std::io::Result<Outcome> {
    let corpus = folder.join("corpus").join(subject);
    let memory = Some(PathBuf::from(SHARED_MEMORY)).filter(|path| path.is_dir());
    let temporary = memory.unwrap_or_else(std::env::temp_dir);
    let temporary = temporary.join(format!("cairn-fuzz-{}", std::process::id()));
    for path in [&corpus, &folder.join("findings"), &temporary] {
        std::fs::create_dir_all(path)?;
    }
    let mut command = Command::new(program);
    command.env("CAIRN_FUZZ", subject).env("TMPDIR", &temporary);
    command.env("CAIRN_FUZZ_VALID", (seconds / 2).to_string());
    // By default five mutations are stacked, which few inputs survive.
    command.args(["-mutate_depth=2", "-print_final_stats=1"]);
    command.args(LIMITS).envs(ALLOCATOR);
    command.arg(format!("-max_total_time={seconds}"));
    command.arg(format!("-dict=seeds/{subject}/dictionary"));
    command.arg(format!("-artifact_prefix=findings/{subject}-"));
    command.arg(corpus).arg(format!("seeds/{subject}/inputs"));
    let finished = run_quiet(&mut command, folder);
    std::fs::remove_dir_all(temporary)?;
    std::fs::write(folder.join(format!("{subject}.log")), &finished.output)?;
    let summary = summary(&finished.output);
    if finished.success {
        console::say(&format!("{subject:<10} {summary}, no finding"));
        return Ok(Outcome::Clean);
    }
    let input = last_word_after(&finished.output, "Test unit written to ");
    console::say(&format!(
        "{subject:<10} {summary}, FINDING: {FOLDER}/{input}, see {FOLDER}/{subject}.log"
    ));
    Ok(Outcome::Finding)
}

fn summary(output: &str) -> String {
    format!(
        "{:>9} executions, {:>6} edges, {:>5} % accepted",
        last_word_after(output, "stat::number_of_executed_units:"),
        last_word_after(output, " cov: "),
        last_word_after(output, "accepted: "),
    )
}

fn last_word_after<'a>(output: &'a str, label: &str) -> &'a str {
    let rest = output.rsplit_once(label).map(|(_, rest)| rest);
    let word = rest.and_then(|rest| rest.split_whitespace().next());
    word.unwrap_or("?")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_has_a_limit_on_its_time() {
        let seconds = |words| Options::parse(words).map(|options| options.seconds);
        assert_eq!(seconds(&["xml"]), Ok(SECONDS));
        assert_eq!(seconds(&["--seconds", "5", "xml"]), Ok(5));
        assert!(seconds(&["--seconds", "0"]).is_err());
        assert!(seconds(&["--seconds", "xml"]).is_err());
    }

    #[test]
    fn the_summary_has_the_last_counts() {
        let output = "accepted: 50.0\naccepted: 12.5\n#2\tINITED cov: 7 ft: 9\n#900\tDONE   cov: 31 ft: 40\n\
                      stat::number_of_executed_units: 900\n";
        let expected = "      900 executions,     31 edges,  12.5 % accepted";
        assert_eq!(summary(output), expected);
    }
}
