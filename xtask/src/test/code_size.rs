//! Fails if the machine code of `cairn` has grown by more than a tenth since its size was stored.
//!
//! The time of a build follows the amount of machine code. One async or generic function can add megabytes, because it is
//! compiled again in every crate that uses it. The short run measures the program that it has built anyway, and a part of the
//! long run measures the release build. A size is comparable only under the same settings and on the same architecture.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::tally::Tally;
use super::{Bench, PROFILE};
use crate::console;
use crate::subprocess::{cargo, run_shown};

/// The accepted sizes, in the repository.
const STORED: &str = "xtask/code-size.tsv";
/// The last measured sizes, in the target folder.
const MEASURED: &str = "code-size.tsv";
const HEADER: &str = "architecture\tprofile\tbytes of .text";
const GROWTH_PERCENT_MAX: u64 = 10;

/// Sizes by `ARCHITECTURE<TAB>PROFILE`.
type Sizes = BTreeMap<String, u64>;

/// Checks the program that the tests run.
pub(super) fn of_tested_build(bench: &Bench<'_>) -> Tally {
    check(bench, PROFILE)
}

/// Builds and checks the optimised program.
pub(super) fn of_release_build(bench: &Bench<'_>) -> Tally {
    let mut build = cargo();
    build.args(["build", "--locked", "--release", "--package", "cairn"]);
    if !run_shown(&mut build, bench.repository.root()).success {
        return Tally::of_exit(false);
    }
    check(bench, "release")
}

/// Stores the sizes that the last runs have measured.
pub(super) fn accept(root: &Path, target: &Path) -> Result<(), String> {
    let measured = read(&target.join(MEASURED));
    if measured.is_empty() {
        return Err(
            "no size is measured; run `cargo xtask test` or `cargo xtask test --long code-size`"
                .to_owned(),
        );
    }
    update(&root.join(STORED), measured)?;
    // A later call must not store these sizes again, because they may be outdated by then.
    std::fs::remove_file(target.join(MEASURED)).map_err(|why| format!("{MEASURED}: {why}"))
}

fn check(bench: &Bench<'_>, profile: &str) -> Tally {
    let variables = std::env::vars_os();
    let variables =
        variables.map(|(name, value)| format!("{}={}", name.display(), value.display()));
    if !is_comparable(variables) {
        console::say(
            "skipped: the size of the machine code is comparable only without RUSTFLAGS and CARGO_PROFILE_*",
        );
        return Tally::of_skip();
    }
    let program = bench.target.join(profile).join("cairn");
    let key = format!("{ARCH}\t{profile}");
    let measured = text_size(&program).map_err(|why| format!("{}: {why}", program.display()));
    let judged = measured.and_then(|size| {
        update(&bench.target.join(MEASURED), [(key.clone(), size)].into())?;
        let stored = read(&bench.repository.root().join(STORED));
        Ok(judge(size, stored.get(&key).copied()))
    });
    let (tally, message) = judged.unwrap_or_else(|why| (Tally::of_exit(false), why));
    console::say(&message);
    tally
}

/// Returns whether none of the `NAME=VALUE` changes machine code.
fn is_comparable(mut variables: impl Iterator<Item = String>) -> bool {
    !variables.any(|variable| match variable.split_once('=') {
        None | Some((_, "")) => false,
        Some((name, _)) => name.starts_with("CARGO_PROFILE_") || name.ends_with("RUSTFLAGS"),
    })
}

fn judge(size: u64, stored: Option<u64>) -> (Tally, String) {
    const ACCEPT: &str = "`cargo xtask code-size --accept`";
    let Some(stored) = stored else {
        let message = format!(
            "skipped: {size} bytes of machine code, but {STORED} has no size for {ARCH}; {ACCEPT} stores it"
        );
        return (Tally::of_skip(), message);
    };
    let sizes = format!("{size} bytes of machine code, {stored} are accepted");
    if size * 100 > stored * (100 + GROWTH_PERCENT_MAX) {
        let message = format!(
            "FAILED: {sizes}; find the copies with `nm -S -C --size-sort`, or run {ACCEPT}"
        );
        return (Tally::of_test(false), message);
    }
    (Tally::of_test(true), sizes)
}

fn read(file: &Path) -> Sizes {
    let table = std::fs::read_to_string(file).unwrap_or_default();
    let row = |line: &str| {
        let (key, size) = line.rsplit_once('\t')?;
        Some((key.to_owned(), size.parse().ok()?))
    };
    table.lines().filter_map(row).collect()
}

fn update(file: &Path, newer: Sizes) -> Result<(), String> {
    let mut sizes = read(file);
    sizes.extend(newer);
    let rows = sizes.iter().map(|(key, size)| format!("{key}\t{size}\n"));
    let table = format!("{HEADER}\n{}", rows.collect::<String>());
    std::fs::write(file, table).map_err(|why| format!("{}: {why}", file.display()))
}

/// Reads the size of the section `.text` of a 64-bit little-endian ELF file. The offsets are those of `elf(5)`.
fn text_size(program: &Path) -> io::Result<u64> {
    const MAGIC: [u8; 6] = *b"\x7fELF\x02\x01";
    const TEXT: [u8; 6] = *b".text\0";
    let file = File::open(program)?;
    let bytes_at = |offset: u64| {
        let mut bytes = [0; 8];
        file.read_exact_at(&mut bytes, offset).map(|()| bytes)
    };
    let number_at = |offset: u64, bits: u32| {
        bytes_at(offset).map(|bytes| u64::from_le_bytes(bytes) & (u64::MAX >> (64 - bits)))
    };
    if !bytes_at(0)?.starts_with(&MAGIC) {
        return Err(io::Error::other("not a 64-bit little-endian ELF file"));
    }
    let (e_shoff, e_shentsize) = (number_at(40, 64)?, number_at(58, 16)?);
    let (e_shnum, e_shstrndx) = (number_at(60, 16)?, number_at(62, 16)?);
    let header = |index: u64| e_shoff + index * e_shentsize;
    let names = number_at(header(e_shstrndx) + 24, 64)?;
    for section in (0..e_shnum).map(header) {
        if bytes_at(names + number_at(section, 32)?)?.starts_with(&TEXT) {
            return number_at(section + 32, 64);
        }
    }
    Err(io::Error::other("no section .text"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::Repository;

    #[test]
    fn growth_by_more_than_a_tenth_fails() {
        assert_eq!(judge(1_100, Some(1_000)).0, Tally::of_test(true));
        assert_eq!(judge(1_101, Some(1_000)).0, Tally::of_test(false));
        assert_eq!(judge(1_000, None).0, Tally::of_skip());
    }

    #[test]
    fn only_the_settings_of_ci_are_comparable() {
        let script = Repository::of_this_build().file(".ci/run").unwrap().text;
        let exports = script
            .lines()
            .filter_map(|line| line.strip_prefix("export "));
        let of_ci: Vec<&str> = exports.flat_map(str::split_whitespace).collect();
        let comparable =
            |variables: &[&str]| is_comparable(variables.iter().map(|text| (*text).to_owned()));
        assert!(comparable(&of_ci));
        assert!(!comparable(&["RUSTFLAGS=-Copt-level=s"]));
        assert!(!comparable(&["CARGO_PROFILE_RELEASE_LTO=fat"]));
    }

    #[test]
    fn reads_the_size_of_the_machine_code_of_a_program() {
        let program = std::env::current_exe().unwrap();
        let whole = program.metadata().unwrap().len();
        assert!((500_000..whole).contains(&text_size(&program).unwrap()));
        assert!(text_size(Path::new(env!("CARGO_MANIFEST_PATH"))).is_err());
    }
}
