//! Makes one sector of a file unreadable. strace cannot select reads by their offset, and a faulty block device needs root,
//! so a preloaded library returns the errors.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use cairn_tests::tools::must_run;
use tempfile::TempDir;

use super::cases::fill_sector;
use super::image::SECTOR;

/// Fills an unreadable sector, so a read that bypassed the library would not get the data either.
const MARK: u8 = 0xbd;
const FILE: &str = "unreadable_sector.so";

pub(super) struct Library(TempDir);

impl Library {
    pub(super) fn build() -> Self {
        let folder = tempfile::tempdir().expect("the temporary directory is created");
        let source = folder.path().join("unreadable_sector.c");
        fs::write(&source, include_str!("unreadable_sector.c")).expect("the file is writable");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-Wall", "-Wextra", "-U_FORTIFY_SOURCE"]);
        compiler.args([format!("-DMARK={MARK}"), format!("-DSECTOR={SECTOR}")]);
        must_run(compiler.arg(source).arg("-o").arg(folder.path().join(FILE)));
        Self(folder)
    }

    /// Returns the variables, each as `NAME=VALUE`, with which a process cannot read the sector until it is overwritten.
    pub(super) fn spoil(&self, path: &Path, offset: usize) -> io::Result<Vec<String>> {
        fill_sector(path, offset, MARK)?;
        let file = fs::metadata(path)?;
        Ok(vec![
            format!("LD_PRELOAD={}", self.0.path().join(FILE).display()),
            format!("UNREADABLE_SECTOR={} {} {offset}", file.dev(), file.ino()),
        ])
    }
}

#[test]
fn only_the_spoilt_sector_is_unreadable_and_a_write_heals_it() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("file");
    fs::write(&path, [b'a'; 3 * SECTOR]).unwrap();
    let library = Library::build();
    let variables = library.spoil(&path, SECTOR).unwrap();
    let is_readable = |sector: usize| {
        let mut dd = Command::new("env");
        dd.args(&variables).args(["dd", "bs=4096", "count=1"]);
        dd.args([format!("if={}", path.display()), format!("skip={sector}")]);
        dd.output().unwrap().status.success()
    };
    assert_eq!([0, 1, 2].map(is_readable), [true, false, true]);

    let mut doctor = Command::new("env");
    doctor.args(&variables).arg(cairn_tests::binary::cairn());
    doctor.args(["doctor", "--listen", "127.0.0.1:0", "--master-key-file"]);
    let said = cairn_tests::tools::must_fail(doctor.arg(&path).arg(home.path().join("data")));
    assert!(said.contains("Input/output error"), "{said}");

    fill_sector(&path, SECTOR, b'b').unwrap();
    assert!(is_readable(1));
}
