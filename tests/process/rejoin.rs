//! A machine of a cluster that is put back to a copy, or whose metadata is damaged.

use std::path::Path;
use std::process::Command;

use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};

/// These objects are stored in the metadata, so the test does not wait for the repair of shards.
const LENGTHS: [usize; 3] = [1, 100, 3_000];

fn copy(from: &Path, to: &Path) {
    if to.exists() {
        std::fs::remove_dir_all(to).expect("the directory can be deleted");
    }
    let mut command = Command::new("cp");
    must_run(command.args(["-a", "--sparse=always"]).arg(from).arg(to));
}

fn offline(site: &Site, words: &[&str]) -> Command {
    let mut command = Command::new(binary::cairn());
    command.args(words).args(site.directories.first());
    command
}

#[test]
#[ignore = "long: three servers; cairn-metadata/raft_cluster::rollbacks has the rules"]
fn a_machine_that_is_put_back_or_damaged_votes_again() {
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
    three.wait_for_writes();
    let mut early = Objects::new(&three.client, "early");
    early.write(&three.client, &LENGTHS);
    early.must_be_there(&two.client, HANG_LIMIT, "before the copy");

    two.stop();
    let saved = |number: usize| second.home().join(format!("saved-{number}"));
    let directories = || second.directories.iter().enumerate();
    directories().for_each(|(number, dir)| copy(dir, &saved(number)));
    let put_back = || directories().for_each(|(number, dir)| copy(&saved(number), dir));
    let two = second.start();
    two.wait_for_writes();
    let mut objects = Objects::new(&two.client, "later");
    objects.write(&two.client, &LENGTHS);
    two.stop();
    put_back();
    let two = second.launch();
    second.wait_for_output("the metadata went back in time");
    second.wait_for_output("this member has rebuilt its metadata");
    three.wait_for_members(3, 4);
    one.kill_nine();
    two.wait_for_writes();
    objects.write(&two.client, &LENGTHS);
    objects.must_be_there(&two.client, HANG_LIMIT, "after the rollback");

    // Without the first machine, the third one has no majority to rebuild the second.
    two.stop();
    for dir in &second.directories {
        std::fs::remove_file(dir.join("metadata/journal/identity")).unwrap();
    }
    let examined = must_run(&mut offline(&second, &["doctor"]));
    assert!(examined.contains("The start will rebuild"), "{examined}");
    second.clear_output();
    let two = second.launch();
    eventually("the status names the command", HANG_LIMIT, || {
        let said = must_fail(&mut three.admin(&["cluster"]));
        let names_it = said.contains("cairn restore");
        if names_it { Ok(()) } else { Err(said) }
    });
    let one = first.start();
    second.wait_for_output("this member has rebuilt its metadata");
    three.wait_for_members(3, 4);
    objects.must_be_there(&two.client, HANG_LIMIT, "after the damage");

    // The other machines are lost before the second one has rejoined once more.
    one.kill_nine();
    two.stop();
    put_back();
    second.clear_output();
    let two = second.launch();
    second.wait_for_output("the metadata went back in time");
    three.kill_nine();
    two.stop();
    let restored = must_run(&mut offline(&second, &["restore"]));
    assert!(restored.contains("may be missing"), "{restored}");
    let two = second.launch();
    early.must_be_there(&two.client, HANG_LIMIT, "after the restore");
}

#[test]
#[ignore = "long: three servers"]
fn a_first_machine_that_is_put_back_to_before_the_joins_votes_again() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let one = first.launch();
    let [second, third] = [1, 1].map(|directories| {
        let mut site = Site::new(directories);
        site.join(&first);
        site
    });
    one.stop();
    let saved = first.home().join("saved");
    copy(&first.directories[0], &saved);
    let one = first.launch();
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 3);
    three.wait_for_writes();
    let mut objects = Objects::new(&three.client, "later");
    objects.write(&three.client, &LENGTHS);

    one.stop();
    copy(&saved, &first.directories[0]);
    let one = first.launch();
    first.wait_for_output("the metadata went back in time");
    first.wait_for_output("this member has rebuilt its metadata");
    one.wait_for_members(3, 3);
    two.kill_nine();
    one.wait_for_writes();
    objects.write(&one.client, &LENGTHS);
    objects.must_be_there(&one.client, HANG_LIMIT, "after the rollback");
}

#[test]
#[ignore = "long: three servers"]
fn a_machine_that_is_put_back_to_just_after_a_restore_votes_again() {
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
    must_run(&mut one.admin(&["node", "ok-to-stop", "--wait"]));
    one.stop();
    two.kill_nine();
    three.kill_nine();
    must_run(&mut offline(&first, &["restore"]));
    let saved = first.home().join("saved");
    copy(&first.directories[0], &saved);

    // The former voters know the first machine from the abandoned history, which proves no rollback.
    let one = first.launch();
    for site in [&second, &third] {
        site.launch().wait_exit();
        must_run(&mut offline(site, &["restore", "--rejoin"]));
    }
    let (two, three) = (second.launch(), third.launch());
    three.wait_for_members(3, 3);
    three.wait_for_writes();
    let mut objects = Objects::new(&three.client, "later");
    objects.write(&three.client, &LENGTHS);

    one.stop();
    copy(&saved, &first.directories[0]);
    first.clear_output();
    let one = first.launch();
    first.wait_for_output("the metadata went back in time");
    first.wait_for_output("this member has rebuilt its metadata");
    one.wait_for_members(3, 3);
    two.kill_nine();
    one.wait_for_writes();
    objects.write(&one.client, &LENGTHS);
    objects.must_be_there(&one.client, HANG_LIMIT, "after the rollback");
}
