//! This build opens a store that the last release has written.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::contents::Contents;
use cairn_tests::s3;
use cairn_tests::server::Server;
use cairn_tests::tools::must_run;

use crate::new_site;

#[test]
fn all_objects_are_readable_and_the_store_takes_writes() {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let table = std::fs::read_to_string(releases.join("releases.tsv")).unwrap();
    let commit = table.lines().last().unwrap().split('\t').nth(1).unwrap();
    let folder = releases.join(commit);
    let mut contents =
        Contents::parse(&std::fs::read_to_string(folder.join("stored.json")).unwrap());

    let mut site = new_site(0);
    let archive = folder.join("three-directories.tar.gz");
    must_run(
        Command::new("tar")
            .arg("-xzf")
            .arg(archive)
            .current_dir(site.home()),
    );
    site.directories = ["a", "b", "c"].map(|name| site.home().join(name)).into();
    site.credentials_given = false;
    let root = |server: &Server<'_>| {
        server
            .client
            .with_credentials("released", "released-secret-key")
    };

    let server = site.start();
    contents.must_be_there(&root(&server));
    // A store that was off for a month refuses writes until the operator accepts the clock.
    let accept = Call::new("POST", "v1/clock/accept");
    assert_eq!(s3::send_when_available(&root(&server), &accept).status, 200);
    contents.go_on(&root(&server));
    server.kill_nine();
    contents.must_be_there(&root(&site.start()));
}
