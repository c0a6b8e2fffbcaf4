//! Markers that can be found in files, even in compressed data.
//!
//! A marker is random text, so LZ4 stores it as literal bytes. A chance match, or a prefix that a key shares with its
//! neighbour, can hide a few of those bytes, so any third of a marker counts. Zstandard encodes literals only if that saves
//! space, so the marker of a content is surrounded by random bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::Random;

const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
const PART_LEN: usize = 12;
/// A content repeats its marker after this many bytes, so each unit of a segment has it.
const PERIOD: usize = 2_000;

#[derive(Clone, Debug)]
pub(super) struct Marker {
    pub(super) text: String,
    /// What it marks, for the message of a failure.
    what: String,
    seed: u64,
}

impl Marker {
    pub(super) fn new(random: &mut Random, what: String) -> Self {
        let letters = (0..3 * PART_LEN).map(|_| char::from(*random.pick(LETTERS)));
        Self {
            text: letters.collect(),
            what,
            seed: random.next_u64(),
        }
    }

    /// Bytes that compress well, because they repeat.
    pub(super) fn content(&self, len: usize) -> Vec<u8> {
        let noise = Piece {
            seed: self.seed,
            length: PERIOD - self.text.len(),
        };
        let block = [self.text.as_bytes(), &noise.bytes()].concat();
        let mut bytes = block.repeat(len.div_ceil(PERIOD));
        bytes.truncate(len);
        bytes
    }

    fn parts(&self) -> impl Iterator<Item = &str> {
        (0..3).map(|part| &self.text[part * PART_LEN..][..PART_LEN])
    }
}

/// Returns the files that have each marker.
fn search(directories: &[PathBuf], markers: &[Marker]) -> Vec<BTreeSet<String>> {
    let mut grep = Command::new("grep");
    // With -z a zero byte ends a line, so that no line is as long as a file. Files come and go, which -s ignores.
    grep.env("LC_ALL", "C");
    grep.args(["-r", "-a", "-z", "-o", "-s", "-H", "-F"]);
    let mut numbers = BTreeMap::new();
    for (number, marker) in markers.iter().enumerate() {
        for part in marker.parts() {
            grep.args(["-e", part]);
            numbers.insert(part, number);
        }
    }
    let output = grep.arg("--").args(directories).output();
    let output = String::from_utf8(output.expect("grep runs").stdout).expect("paths are text");
    let mut files = vec![BTreeSet::new(); markers.len()];
    for (file, part) in output.split('\0').filter_map(|line| line.rsplit_once(':')) {
        files[numbers[part]].insert(file.to_owned());
    }
    files
}

pub(super) fn must_find(directories: &[PathBuf], markers: &[Marker]) {
    let found = markers.iter().zip(search(directories, markers));
    let missing = found.filter(|(_, files)| files.is_empty());
    let missing: Vec<_> = missing.map(|(marker, _)| &marker.what).collect();
    assert!(missing.is_empty(), "the search cannot see {missing:#?}");
}

pub(super) fn must_not_find(directories: &[PathBuf], markers: &[Marker]) {
    let found = markers.iter().zip(search(directories, markers));
    let left = found.filter(|(_, files)| !files.is_empty());
    let left = left.map(|(marker, files)| format!("{} is in {files:?}\n", marker.what));
    let left: String = left.collect();
    assert!(left.is_empty(), "deleted data is left:\n{left}");
}

pub(super) fn wait_for(directories: &[PathBuf], marker: &Marker) {
    eventually(&marker.what, HANG_LIMIT, || {
        let files = search(directories, std::slice::from_ref(marker));
        let is_found = files.iter().any(|files| !files.is_empty());
        is_found.then_some(()).ok_or("no file has it".to_owned())
    });
}
