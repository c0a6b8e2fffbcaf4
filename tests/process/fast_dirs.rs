//! `--metadata-dir` and `--index-dir`.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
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
    assert!(others.all(|dir| contents(dir) == [false, true]), "{when}");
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

fn has_log(dir: &Path) -> bool {
    dir.join("metadata/journal/identity").exists()
}

fn choose_for_metadata(site: &mut Site, dirs: &[&Path]) {
    site.arguments.clear();
    for dir in dirs {
        site.add_arguments(&["--metadata-dir", &dir.to_string_lossy()]);
    }
}

/// Runs the server, which must have all objects and keep the log in exactly these directories, adds an object, and kills it.
fn run_with_logs(site: &Site, objects: &mut Objects, logs: &[&Path], when: &str) {
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, when);
    objects.write(&server.client, &[100]);
    assert!(logs.iter().all(|dir| has_log(dir)), "{when}");
    let mut others = site.directories.iter();
    assert!(
        others.all(|dir| logs.contains(&dir.as_path()) || !has_log(dir)),
        "{when}"
    );
    server.kill_nine();
}

#[test]
fn two_ssds_take_the_log_from_the_data_directories_and_either_can_be_lost() {
    let mut site = Site::new(4);
    let [one, two, away] = ["one", "two", "away"].map(|name| site.home().join(name));
    let data = site.directories.clone();
    let mut objects = Objects::new(&site.start().client, "kept");
    choose_for_metadata(&mut site, &[&one, &two]);
    run_with_logs(&site, &mut objects, &[&one, &two], "after the move");
    site.wait_for_output("any 1 of 4 directories or of a --metadata-dir");

    site.arguments.clear();
    std::fs::rename(&one, &away).unwrap();
    run_with_logs(&site, &mut objects, &[&two, &data[0]], "without one SSD");
    std::fs::rename(&away, &one).unwrap();
    run_with_logs(&site, &mut objects, &[&one, &two], "with both again");

    choose_for_metadata(&mut site, &[Path::new("off")]);
    let logs = [data[0].as_path(), &data[1], &data[2]];
    run_with_logs(&site, &mut objects, &logs, "moved back");
}

/// The `status` of `/health`.
fn health(server: &Server<'_>) -> serde_json::Value {
    let call = Call::new("GET", "health").signing(Signing::None);
    let response = server.client.send(&call).expect("the server answers");
    let summary: serde_json::Value = serde_json::from_str(&response.text()).expect("it is JSON");
    summary.get("status").expect("it has a status").clone()
}

fn warning_about(dir: &Path) -> String {
    let dir = dir.display();
    format!("metadata disk {dir}: this --metadata-dir has no copy")
}

#[test]
fn the_first_status_after_a_start_names_an_ssd_that_is_not_mounted() {
    let mut site = Site::new(1);
    let [one, two, away] = ["one", "two", "away"].map(|name| site.home().join(name));
    choose_for_metadata(&mut site, &[&one, &two]);
    let server = site.start();
    assert_eq!(health(&server), "ok");
    server.kill_nine();

    std::fs::rename(&one, &away).unwrap();
    std::fs::create_dir(&one).unwrap();
    let server = site.start();
    assert_eq!(health(&server), "degraded");
    let status = must_run(&mut server.admin(&["cluster"]));
    assert!(status.contains(&warning_about(&one)), "{status}");
    assert!(!status.contains(&warning_about(&two)), "{status}");
}

#[test]
fn the_first_status_after_a_failover_between_ssds_does_not_overstate_the_protection() {
    let mut site = Site::new(4);
    let [one, two, away] = ["one", "two", "away"].map(|name| site.home().join(name));
    choose_for_metadata(&mut site, &[&one, &two]);
    let server = site.start();
    // By then, the data directories have been without a copy for longer than a faulty directory may be.
    std::thread::sleep(std::time::Duration::from_secs(6));
    std::fs::rename(&one, &away).unwrap();
    site.wait_for_output("this voter continues with the metadata");

    let status = server.wait_for_status("the metadata is open", |said| said.contains("survives"));
    let with_two_copies = "any 1 of 4 directories or of a --metadata-dir";
    assert!(status.contains(with_two_copies), "{status}");
    let blames_data_directory =
        |line: &str| line.contains("this directory has no copy") && line.contains("not mounted");
    assert!(!status.lines().any(blames_data_directory), "{status}");
    let has_replacement = site.directories.iter().any(|dir| has_log(dir));
    assert!(
        has_replacement || status.contains("Now it survives no loss"),
        "{status}"
    );
    assert_ne!(health(&server), "ok");
    server.wait_for_status("the SSD is named", |said| {
        said.contains(&warning_about(&one))
    });
}

#[test]
fn offline_commands_find_the_only_copies_and_a_backup_replaces_them() {
    let mut site = Site::new(1);
    let [one, two, folder] = ["one", "two", "folder"].map(|name| site.home().join(name));
    let data = site.directories[0].clone();
    choose_for_metadata(&mut site, &[&one, &two]);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[100, 70_000]);
    let backup = site.home().join("backup").display().to_string();
    must_run(&mut server.admin(&["backup", &backup]));
    let offline = |words: &[&str]| {
        let mut command = Command::new(binary::cairn());
        command.args(words).arg(&data);
        command
    };
    must_fail(&mut offline(&["restore", "--backup", &backup]));
    server.stop();

    must_run(offline(&["export"]).arg("--to").arg(&folder));
    assert!(folder.join("kept").is_dir());
    must_run(&mut offline(&["restore"]));
    run_with_logs(&site, &mut objects, &[&one, &two], "after a restore");
    must_run(&mut site.start().admin(&["backup", &format!("{backup}-2")]));

    for ssd in [&one, &two] {
        std::fs::remove_dir_all(ssd).unwrap();
    }
    site.refuses("which may have the only copies");
    must_run(&mut offline(&[
        "restore",
        "--backup",
        &format!("{backup}-2"),
    ]));
    run_with_logs(&site, &mut objects, &[&data], "from the backup");
}

#[test]
#[ignore = "long: three servers, and half a minute of waiting; cairn-node::data_dirs::copy_rule and cairn-mirror::tests::recovery have the rules"]
fn a_voter_keeps_the_log_on_one_ssd_only_while_two_other_voters_can_rebuild_it() {
    let mut first = Site::new(2);
    let (ssd, data) = (first.home().join("ssd"), first.directories.clone());
    choose_for_metadata(&mut first, &[&ssd]);
    first.add_arguments(&["--metadata-copies", "1", "--failure-domain", "node"]);
    first.advertise();
    let wait_for_data_copies = |count: usize| {
        eventually("the copies in the data directories", HANG_LIMIT, || {
            let found = data.iter().filter(|dir| has_log(dir)).count();
            if found == count && has_log(&ssd) {
                Ok(())
            } else {
                Err(format!("{found} instead of {count}: {}", first.printed()))
            }
        });
    };
    let one = first.launch();
    wait_for_data_copies(2);
    let [second, third] = [1, 1].map(|directories| {
        let mut site = Site::new(directories);
        site.join(&first);
        site
    });
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 4);
    three.wait_for_writes();
    let mut objects = Objects::new(&three.client, "kept");
    wait_for_data_copies(0);
    objects.write(&three.client, &[100]);

    one.kill_nine();
    std::fs::remove_dir_all(ssd.join("metadata")).unwrap();
    let one = first.launch();
    first.wait_for_output("this member has rebuilt its metadata");
    three.wait_for_members(3, 4);
    wait_for_data_copies(0);

    for server in [one, two, three] {
        server.kill_nine();
    }
    must_run(Command::new(binary::cairn()).arg("restore").arg(&data[0]));
    let one = first.launch();
    wait_for_data_copies(2);
    objects.must_be_there(&one.client, HANG_LIMIT, "on the only voter");
}
