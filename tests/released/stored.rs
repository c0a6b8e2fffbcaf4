//! Opens the data directories of the released build, reads everything and writes new data.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::cluster;
use cairn_tests::contents::Contents;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::secrets::files_with;
use cairn_tests::server::{Server, Site, without_settings};
use cairn_tests::{binary, rerun};

use crate::{clock, floor, release, versions};

/// What the log says after that.
const REPLACED: &str = "contains secret keys in clear text any more";

#[test]
fn a_directory_of_a_server_that_was_killed() {
    opens("one-directory-killed.tar.gz", &["one"]);
}

#[test]
fn a_directory_with_encrypted_secret_keys() {
    let mut site = Site::new(0);
    release::unpack_level_5(site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    assert!(files_with(site.home(), &[release::SECRET_KEY]).is_empty());
    let server = site.start();
    let mut contents = Contents::of_release();
    contents.must_be_there(&as_released(&server.client));
    clock::accept(&as_released(&server.client));
    contents.complete_uploads(&as_released(&server.client));
    contents.go_on(&as_released(&server.client));
    must_decide_as_stored(&server.client);
    server.stop();
    assert_eq!(site.printed().matches(REPLACED).count(), 0);
}

/// Reads without credentials. The policy of one bucket and the list of one object allow it.
fn must_decide_as_stored(client: &Client) {
    for (path, expected) in [
        ("second.bucket-1/copy/one", 200),
        ("released/checksum/CRC32", 200),
        ("released/checksum/CRC32C", 403),
    ] {
        let call = Call::new("GET", path).signing(Signing::None);
        let got = client.send(&call).expect("the server answers");
        assert_eq!(got.status, expected, "{path}: {}", got.text());
    }
}

#[test]
fn three_directories_of_a_server() {
    opens("three-directories.tar.gz", &["a", "b", "c"]);
}

/// The old release could not open the store after the rise.
#[test]
fn a_start_that_is_refused_does_not_raise_the_level() {
    let mut site = Site::new(0);
    release::unpack("one-directory-killed.tar.gz", site.home());
    site.directories = vec![site.home().join("one")];
    site.credentials_given = false;
    let mut refused = Command::new(binary::cairn());
    refused.args(["server", "--listen", "127.0.0.1:0"]);
    refused.args(&site.directories);
    without_settings(&mut refused);
    refused.env("CAIRN_ROOT_ACCESS_KEY", release::ACCESS_KEY);
    let refusal = refused.output().expect("the program starts").stderr;
    let refusal = String::from_utf8_lossy(&refusal);
    assert!(refusal.contains("together or not at all"), "{refusal}");
    site.start().stop();
    assert!(site.printed().contains("upgraded from feature level 3"));
}

/// The users keep their secret keys in clear text until the master key is in every directory with the metadata.
#[test]
fn a_server_works_while_it_cannot_store_its_master_key() {
    let mut site = Site::new(0);
    release::unpack("three-directories.tar.gz", site.home());
    let home = site.home().to_owned();
    site.directories = ["a", "b", "c"].map(|name| home.join(name)).into();
    site.credentials_given = false;
    // The key is first written to a file of this name.
    let obstacle = home.join("b/master-key.new");
    std::fs::create_dir(&obstacle).expect("the directory is writable");
    let server = site.start();
    site.wait_for_output("encryption of secret keys failed");
    server.stop();
    let server = site.start();
    site.wait_for_output("the store has no master key yet");
    Contents::of_release().must_be_there(&as_released(&server.client));
    std::fs::remove_dir(&obstacle).expect("the directory is writable");
    for directory in &site.directories {
        must_become_clean(directory);
    }
    Contents::of_release().must_be_there(&as_released(&server.client));
    server.stop();
}

fn opens(archive: &str, directories: &[&str]) {
    let mut site = Site::new(0);
    release::unpack(archive, site.home());
    let home = site.home().to_owned();
    site.directories = directories.iter().map(|name| home.join(name)).collect();
    // The first directory contains the credentials.
    site.credentials_given = false;
    let client = |server: &Server<'_>| as_released(&server.client);

    let before = files_with(site.home(), &[release::SECRET_KEY]);
    assert!(!before.is_empty(), "the search finds nothing");
    let server = site.start();
    let mut contents = Contents::of_release();
    contents.must_be_there(&client(&server));
    clock::accept(&client(&server));
    contents.complete_uploads(&client(&server));
    contents.go_on(&client(&server));
    server.stop();
    let server = site.start();
    contents.must_be_there(&client(&server));
    for directory in &site.directories {
        must_become_clean(directory);
    }
    // The server records this after the last file. If it is killed before, the next start replaces all files again.
    site.wait_for_output(REPLACED);
    // The files are replaced once, and the new ones are complete.
    server.kill_nine();
    let server = site.start();
    contents.must_be_there(&client(&server));
    versions::must_be_possible(&client(&server));
    server.stop();
    assert_eq!(site.printed().matches(REPLACED).count(), 1);
    site.directories.iter().for_each(|directory| {
        assert!(files_with(directory, &[release::SECRET_KEY]).is_empty());
    });
}

/// Waits until no file below `directory` contains the secret key of the released build.
fn must_become_clean(directory: &Path) {
    eventually("no file contains the secret key", HANG_LIMIT, || {
        let found = files_with(directory, &[release::SECRET_KEY]);
        found
            .is_empty()
            .then_some(())
            .ok_or_else(|| format!("{found:?}"))
    });
}

/// The nodes know each other by their ports, which lie in the range that Linux gives to any connection.
#[test]
fn a_cluster_of_six_nodes() {
    rerun::in_own_network(open_cluster);
}

fn open_cluster() {
    let home = cluster::home();
    release::unpack("cluster.tar.gz", home.path());
    let mut cluster = floor::stopped_cluster(home);
    for gateway in &mut cluster.gateways {
        gateway.client = as_released(&gateway.client);
    }
    let clients = cluster.clients();
    floor::start_without_a_voter(&mut cluster);

    let mut contents = Contents::of_release();
    contents.must_be_there(&clients[0]);
    clock::accept(&clients[0]);
    (0..clients.len()).for_each(|gateway| cluster.wait_ready(gateway));
    contents.complete_uploads(&clients[1]);
    contents.go_on(&clients[0]);
    floor::kill_all(&mut cluster);
    cluster.processes().for_each(|process| process.start());
    (0..clients.len()).for_each(|gateway| cluster.wait_ready(gateway));
    contents.must_be_there(&clients[1]);
    for node in &cluster.nodes {
        must_become_clean(&node.directory);
    }
    contents.must_be_there(&clients[0]);
}

fn as_released(client: &Client) -> Client {
    client.with_credentials(release::ACCESS_KEY, release::SECRET_KEY)
}
