//! Directories of the metadata that fail or come back while the server runs.

use std::path::Path;

use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::skip;
use cairn_tests::small_disk::SmallDisk;
use cairn_tests::tools::must_run;

/// These objects are stored in the metadata.
const LENGTHS: [usize; 2] = [100, 3_000];

/// Waits until the status has these words, or until it lacks them.
fn wait_for_status(server: &Server<'_>, words: &str, is_expected: bool) {
    eventually(words, HANG_LIMIT, || {
        let output = server.admin(&["cluster"]).output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let is_right = output.status.success() && said.contains(words) == is_expected;
        if is_right { Ok(()) } else { Err(said) }
    });
}

fn rename(from: &Path, to: &Path) {
    std::fs::rename(from, to).expect("the directory can be moved");
}

#[test]
fn a_missing_fast_disk_is_named_and_used_again_when_it_is_back() {
    let mut site = Site::new(1);
    let (fast, aside) = (site.home().join("fast"), site.home().join("aside"));
    let named = fast.display().to_string();
    site.add_arguments(&["--metadata-dir", &named, "--index-dir", &named]);
    site.start().stop();
    rename(&fast, &aside);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    wait_for_status(&server, "this --metadata-dir has no copy", true);
    let status = must_run(&mut server.admin(&["cluster"]));
    assert!(status.contains("this --index-dir has no"), "{status}");

    rename(&aside, &fast);
    site.wait_for_output("this voter continues with the metadata");
    wait_for_status(&server, "--metadata-dir", false);
    wait_for_status(&server, "--index-dir", false);
    objects.write(&server.client, &LENGTHS);
    server.kill_nine();
    let copy = site.directories[0].join("metadata");
    std::fs::remove_dir_all(copy).unwrap();
    objects.must_be_there(&site.start().client, HANG_LIMIT, "on the fast disk");
}

#[test]
fn a_copy_that_is_deleted_under_a_running_server_is_made_again() {
    let site = Site::new(2);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    // Whichever copy the server reads at first, it loses both that copy and one that it does not read.
    for dir in [0, 0, 1].map(|number| &site.directories[number]) {
        site.clear_output();
        let deleted = site.home().join("deleted");
        rename(&dir.join("metadata"), &deleted);
        std::fs::remove_dir_all(deleted).unwrap();
        site.wait_for_output("has a complete copy of the metadata again");
        objects.write(&server.client, &LENGTHS);
    }
    server.kill_nine();
    std::fs::remove_dir_all(site.directories[0].join("metadata")).unwrap();
    objects.must_be_there(&site.start().client, HANG_LIMIT, "in the new copy");
}

#[test]
fn one_of_two_disks_starts_only_with_a_confirmation_or_a_replacement() {
    let site = Site::new(2);
    let (first, second) = (&site.directories[0], &site.directories[1]);
    let away = site.home().join("away");
    site.start().stop();
    rename(second, &away);
    site.refuses("cairn-start-alone`");
    site.confirm_start_on(0);
    site.start().kill_nine();
    assert!(!first.join("cairn-start-alone").exists());
    site.start().stop();

    // The second disk cannot know that the first disk has run alone.
    rename(&away, second);
    rename(first, &away);
    site.refuses("cairn-start-alone`");
    std::fs::create_dir_all(first).unwrap();
    std::fs::write(first.join("cairn-new-disk"), "").unwrap();
    site.launch().wait_for_status("it serves", |_| true);
}

#[test]
fn only_one_half_of_four_disks_starts_without_a_confirmation() {
    let site = Site::new(4);
    site.start().stop();
    let (first_half, second_half) = site.directories.split_at(2);
    let without = |half: &[std::path::PathBuf], start: &dyn Fn()| {
        for dir in half {
            rename(dir, &dir.with_extension("away"));
        }
        start();
        for dir in half {
            rename(&dir.with_extension("away"), dir);
        }
    };
    without(second_half, &|| {
        site.launch().wait_for_status("it serves", |_| true);
    });
    without(first_half, &|| {
        site.refuses("cairn-start-alone`");
    });
    site.start().stop();
}

#[test]
fn a_disk_that_has_survived_the_other_in_a_running_server_needs_no_confirmation() {
    let site = Site::new(2);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    rename(&site.directories[0], &site.home().join("away"));
    site.wait_for_output("this voter continues with the metadata");
    objects.write(&server.client, &LENGTHS);
    server.kill_nine();
    objects.must_be_there(&site.start().client, HANG_LIMIT, "on the second disk");
}

#[test]
fn a_start_goes_on_with_another_copy_if_the_first_has_no_room_for_the_tables() {
    let home = tempfile::tempdir().unwrap();
    let disk = match SmallDisk::mount(&home.path().join("disk"), 512) {
        Ok(disk) => disk,
        Err(why) => return skip::machine(&why),
    };
    let mut site = Site::new(1);
    site.directories.insert(0, disk.path().join("data"));
    std::fs::create_dir(&site.directories[0]).unwrap();
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    server.stop();
    std::fs::remove_dir_all(site.directories[0].join("metadata/gen-1")).unwrap();
    let mut filler = std::fs::File::create(disk.path().join("filler")).unwrap();
    std::io::copy(&mut std::io::repeat(0), &mut filler).unwrap_err();
    let server = site.start();
    site.wait_for_output("going on with the copy of the metadata in another directory");
    objects.must_be_there(&server.client, HANG_LIMIT, "beside the full disk");
}

#[test]
fn the_last_copy_stays_open_and_is_named_while_its_folder_is_away() {
    let site = Site::new(1);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &LENGTHS);
    let journal = site.directories[0].join("metadata/journal");
    let aside = site.home().join("aside");
    rename(&journal, &aside);
    wait_for_status(&server, "Do not stop the server", true);
    objects.write(&server.client, &LENGTHS);
    rename(&aside, &journal);
    wait_for_status(&server, "Do not stop the server", false);
    server.kill_nine();
    objects.must_be_there(&site.start().client, HANG_LIMIT, "after the return");
}

#[test]
#[ignore = "long: three servers; cairn-mirror::tests::recovery and raft_cluster::rollbacks have the rules"]
fn a_member_without_metadata_rebuilds_it_from_the_others() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let one = first.launch();
    let [second, third] = [2, 1].map(|directories| {
        let mut site = Site::new(directories);
        site.join(&first);
        site
    });
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 4);
    two.wait_for_writes();
    let mut objects = Objects::new(&two.client, "kept");
    objects.write(&two.client, &LENGTHS);
    two.kill_nine();
    for dir in &second.directories {
        std::fs::remove_dir_all(dir.join("metadata")).unwrap();
    }
    let two = second.launch();
    second.wait_for_output("this member has rebuilt its metadata");
    three.wait_for_members(3, 4);
    eventually("the second copy", HANG_LIMIT, || {
        let has_log = |dir: &std::path::PathBuf| dir.join("metadata/journal/identity").exists();
        let is_done = second.directories.iter().all(has_log);
        if is_done {
            Ok(())
        } else {
            Err(second.printed())
        }
    });
    one.kill_nine();
    two.wait_for_writes();
    objects.write(&two.client, &LENGTHS);
    objects.must_be_there(&two.client, HANG_LIMIT, "after the rebuild");
}

#[test]
#[ignore = "long: three servers, and half a minute of waiting; cairn-mirror::tests::recovery and raft_cluster::rollbacks have the rules"]
fn a_running_member_that_loses_its_last_copy_rebuilds_it_from_the_others() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let one = first.launch();
    let [second, third] = [1, 1].map(|directories| {
        let mut site = Site::new(directories);
        site.join(&first);
        site
    });
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 3);
    three.wait_for_writes();
    let mut objects = Objects::new(&three.client, "kept");
    objects.write(&three.client, &LENGTHS);
    let folder = second.directories[0].join("metadata");
    rename(&folder, &second.home().join("lost"));
    objects.write(&three.client, &LENGTHS);
    second.wait_for_output("this voter stops using its metadata");
    second.wait_for_output("this member has rebuilt its metadata");
    three.wait_for_members(3, 3);
    one.kill_nine();
    two.wait_for_writes();
    objects.write(&two.client, &LENGTHS);
    objects.must_be_there(&two.client, HANG_LIMIT, "after the rebuild");
}
