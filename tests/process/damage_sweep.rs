//! No single accident ends a store: every kind of file is damaged in every way, and afterwards all objects are equal or the
//! lost ones are named.
//!
//! ```text
//!   template   writes a store, and records what was acknowledged
//!   image      holds the files of the stopped store, finds their kinds, and puts them back for each case
//!   cases      lists the damage for those kinds, and applies it; `unreadable` makes reads fail with EIO
//!   older      adds the cases in which files, folders and directories go back to an older copy
//!   trial      does what an operator would do: doctor, start, the command that a refusal names, reads and a write
//!   verdict    what each damage may cost, and the wordings that the sweep relies on              (pure)
//!   report     the table of all failed cases
//! ```
//!
//! A store records the paths of its directories, so all cases of a template run at the same paths, one after the other. The
//! templates run side by side.

mod cases;
mod image;
mod older;
mod report;
mod template;
mod trial;
mod unreadable;
mod verdict;

use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_tests::random::{self, Random};
use sha2::{Digest as _, Sha256};

use self::cases::Case;
use self::report::Row;
use self::template::{Age, Ending, Template, Variant};
use self::trial::Patience;
use self::unreadable::Library;

/// Limits a long sweep to the cases whose names contain one of its comma-separated texts.
const FILTER: &str = "CAIRN_SWEEP";
const SAMPLE_PER_LAYOUT: usize = 4;
/// A store writes its first tables after five seconds. Until then these cases erase all its metadata, and only a backup helps.
const ERASE_ALL_METADATA: [&str; 2] = [
    "1-dir young-killed disk0/metadata/journal/segment-N:largest remove",
    "1-dir young-killed disk0/metadata/journal/segment-N:largest truncate-to-zero",
];

#[test]
fn a_sample_of_the_damage_is_survived() {
    let seed = random::seed(1);
    let mut random = Random::new(seed);
    let variants = [1, 2, 4].map(|directories| *random.pick(&variants(directories)));
    sweep(&variants, &Selection::Sample { seed });
}

#[test]
#[ignore = "long: all cases, of which a_sample_of_the_damage_is_survived runs a few"]
fn one_directory() {
    sweep(&variants(1), &Selection::from_environment());
}

#[test]
#[ignore = "long: all cases, of which a_sample_of_the_damage_is_survived runs a few"]
fn two_directories() {
    sweep(&variants(2), &Selection::from_environment());
}

#[test]
#[ignore = "long: all cases, of which a_sample_of_the_damage_is_survived runs a few"]
fn four_directories() {
    sweep(&variants(4), &Selection::from_environment());
}

fn variants(directories: usize) -> Vec<Variant> {
    let endings = |age| {
        [Ending::Stopped, Ending::Killed].map(|ending| Variant {
            directories,
            age,
            ending,
        })
    };
    [Age::Young, Age::Aged].map(endings).concat()
}

enum Selection {
    All,
    Matching(String),
    Sample { seed: u64 },
}

impl Selection {
    fn from_environment() -> Self {
        std::env::var(FILTER).map_or(Self::All, Self::Matching)
    }

    fn select(&self, variant: Variant, mut cases: Vec<Case>) -> Vec<Case> {
        match self {
            Self::All => {}
            Self::Matching(texts) => cases.retain(|case| {
                let name = case.name(variant);
                texts.split(',').any(|text| name.contains(text))
            }),
            Self::Sample { seed } => {
                // With a rank for each name, a file that exists only in some runs does not shift the whole sample.
                let rank = |case: &Case| Sha256::digest(format!("{seed} {}", case.name(variant)));
                cases.sort_by_cached_key(|case| rank(case).to_vec());
                cases.truncate(SAMPLE_PER_LAYOUT);
            }
        }
        cases
    }
}

fn sweep(variants: &[Variant], selection: &Selection) {
    let library = Library::build();
    let patience = match selection {
        Selection::All | Selection::Sample { .. } => Patience::long(),
        Selection::Matching(_) => Patience::short(),
    };
    let existing_cases = AtomicUsize::new(0);
    let run = |variant: Variant| -> Vec<Row> {
        let mut template = Template::build(variant);
        let complaints = trial::complaints_without_damage(&template);
        let mut cases = cases::all(&template);
        cases.retain(|case| !ERASE_ALL_METADATA.contains(&case.name(variant).as_str()));
        existing_cases.fetch_add(cases.len(), Ordering::Relaxed);
        let cases = selection.select(variant, cases);
        let row = |case| trial::run(&mut template, case, complaints, &library, &patience);
        cases.iter().map(row).collect()
    };
    let rows: Vec<Row> = std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for variant in variants {
            threads.push(scope.spawn(|| run(*variant)));
        }
        let rows = threads.into_iter().map(|thread| thread.join());
        rows.flat_map(|rows| rows.expect("the sweep itself works"))
            .collect()
    });
    report::conclude(&rows, existing_cases.into_inner());
}
