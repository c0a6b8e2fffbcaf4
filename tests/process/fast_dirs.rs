//! `--metadata-dir` and `--index-dir`.

use std::path::Path;
use std::process::Command;

use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};

fn choose(site: &mut Site, dir: &Path) {
    let dir = dir.to_string_lossy();
    site.arguments.clear();
    site.add_arguments(&["--metadata-dir", &dir, "--index-dir", &dir]);
}

/// Whether a directory has the rows of the metadata, and whether it has indexes.
fn contents(dir: &Path) -> [bool; 2] {
    let entries = |name| {
        std::fs::read_dir(dir.join(name))
            .into_iter()
            .flatten()
            .flatten()
    };
    let has_rows =
        entries("metadata").any(|entry| entry.file_name().to_string_lossy().starts_with("gen-"));
    [has_rows, entries("index").count() > 0]
}

/// Runs the server, which must have all objects and use `place`, adds objects, and kills it.
fn run_in(site: &Site, objects: &mut Objects, place: &Path, when: &str) {
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, when);
    objects.write(&server.client, &[100, 70_000]);
    assert_eq!(contents(place), [true; 2], "{when}");
    let mut others = site.directories.iter().take(1).filter(|dir| *dir != place);
    assert!(others.all(|dir| contents(dir) == [false; 2]), "{when}");
    server.kill_nine();
}

#[test]
fn metadata_and_indexes_move_and_nothing_depends_on_the_fast_disk() {
    let mut site = Site::new(3);
    let [ssd, away, next] = ["ssd", "away", "next"].map(|name| site.home().join(name));
    let first = site.directories[0].clone();
    let mut objects = Objects::new(&site.start().client, "kept");
    run_in(&site, &mut objects, &first, "before");
    choose(&mut site, &ssd);
    run_in(&site, &mut objects, &ssd, "after the move");
    site.arguments.clear();
    run_in(&site, &mut objects, &ssd, "without the options");

    std::fs::rename(&ssd, &away).unwrap();
    std::fs::create_dir(&ssd).unwrap();
    choose(&mut site, &ssd);
    run_in(&site, &mut objects, &first, "not mounted");
    // This fails if the server has written to the mount point.
    std::fs::rename(&away, &ssd).unwrap();
    run_in(&site, &mut objects, &ssd, "mounted again");

    choose(&mut site, &next);
    run_in(&site, &mut objects, &next, "on another disk");
    choose(&mut site, Path::new("off"));
    run_in(&site, &mut objects, &first, "moved back");
    for dir in [&ssd, &next] {
        assert_eq!(contents(dir), [false; 2]);
        assert!(!dir.join("master-key").exists());
    }
}

#[test]
fn a_restore_outranks_the_fast_disk_and_empty_data_directories_are_refused() {
    let mut site = Site::new(1);
    let ssd = site.home().join("ssd");
    choose(&mut site, &ssd);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[70_000]);
    let backup = site.home().join("backup").display().to_string();
    must_run(&mut server.admin(&["backup", &backup]));
    must_run(&mut server.admin(&["user", "add", "later"]));
    server.stop();
    let mut misplaced = Command::new(binary::cairn());
    let refused = must_fail(misplaced.args(["restore", "--backup", &backup]).arg(&ssd));
    assert!(refused.contains("name a data directory"), "{refused}");
    must_run(
        Command::new(binary::cairn())
            .args(["restore", "--backup", &backup])
            .args(&site.directories),
    );
    run_in(&site, &mut objects, &ssd, "after the restore");
    assert!(!must_run(&mut site.start().admin(&["user", "list"])).contains("later"));

    site.lose_disk(0);
    site.refuses("the data directories are empty");
    site.arguments.clear();
    site.start().stop();
    choose(&mut site, &ssd);
    site.refuses("it belongs to another store");
}

#[test]
fn the_fast_disk_does_not_replace_a_data_directory_that_was_put_back() {
    let mut site = Site::new(1);
    let [ssd, copy] = ["ssd", "copy"].map(|name| site.home().join(name));
    let data = site.directories[0].clone();
    let mut objects = Objects::new(&site.start().client, "kept");
    must_run(Command::new("cp").arg("-a").arg(&data).arg(&copy));
    choose(&mut site, &ssd);
    site.start().stop();
    site.lose_disk(0);
    std::fs::rename(&copy, &data).unwrap();
    site.arguments.clear();
    run_in(&site, &mut objects, &data, "put back");

    choose(&mut site, &ssd);
    site.refuses("put back from a copy");
    std::fs::remove_dir_all(&ssd).unwrap();
    run_in(&site, &mut objects, &ssd, "with an empty fast disk");
}

#[test]
fn the_fast_disk_is_used_without_a_note_if_the_data_directory_has_the_same_metadata() {
    let mut site = Site::new(1);
    let ssd = site.home().join("ssd");
    choose(&mut site, &ssd);
    let mut objects = Objects::new(&site.start().client, "kept");
    let note = site.directories[0].join("cairn-fast-dirs");
    std::fs::remove_file(&note).unwrap();
    run_in(&site, &mut objects, &ssd, "without the note");
    assert!(note.exists());
}
