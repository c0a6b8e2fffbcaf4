//! Added disks and machines never make new objects less safe. The node's `growth::tests` have the rules.

use std::path::PathBuf;

use cairn_tests::objects::Objects;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;

fn are_empty(dirs: &[PathBuf]) -> bool {
    let mut listed = dirs.iter().map(std::fs::read_dir);
    listed.all(|entries| entries.is_ok_and(|entries| entries.count() == 0))
}

fn codings(server: &Server<'_>) -> String {
    must_run(&mut server.admin(&["coding", "list"]))
}

#[test]
fn added_directories_need_a_scheme_which_the_first_write_gets() {
    let mut site = Site::new(4);
    let added = site.directories.split_off(1);
    // After a kill, only the log has the scheme.
    site.start().kill_nine();
    site.directories.extend(added);
    site.refuses("--coding 2+2`");
    assert!(are_empty(&site.directories[1..]));

    site.add_arguments(&["--coding", "2+2"]);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[70_000; 8]);
    server.kill_nine();
    site.lose_disk(0);
    objects.must_be_there(&site.start().client, HANG_LIMIT, "without a disk");
    assert!(!site.printed().contains("ignoring --coding"));
}

#[test]
fn a_store_without_parity_keeps_its_scheme_until_it_grows_again() {
    let mut site = Site::new(3);
    let mut later = site.directories.split_off(1);
    site.start().stop();
    site.directories.extend(later.pop());
    site.add_arguments(&["--coding", "1+0"]);
    site.start().stop();

    site.arguments.clear();
    site.add_arguments(&["--coding", "1+1"]);
    assert!(!codings(&site.start()).contains("1+1"));
    site.arguments.clear();
    site.directories.extend(later);
    site.refuses("--coding 2+1`");
}

#[test]
fn a_machine_joins_a_store_without_parity_only_with_a_scheme() {
    let (mut first, mut second) = (Site::new(1), Site::new(1));
    first.advertise();
    let one = first.start();
    second.join(&first);
    second.refuses("--coding 1+1`");
    assert!(are_empty(&second.directories));

    second.add_arguments(&["--coding", "1+1"]);
    let _two = second.launch();
    second.wait_for_output("new objects get this scheme");
    let listed = codings(&one);
    assert!(
        listed.starts_with("STANDARD\t1+1\tshards in one node"),
        "{listed}"
    );
}
