//! The names of deleted buckets, users and access keys leave the disks with the change log.

use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::binary;
use cairn_tests::random::{Random, seed};
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::tools::must_run;

use super::markers::{self, Marker};

fn run(server: &Server<'_>, line: &str) {
    let words: Vec<&str> = line.split(' ').collect();
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    must_run(command.args(words).args(["--endpoint", &server.endpoint]));
}

#[test]
fn a_purge_leaves_no_name_of_a_deleted_bucket_user_or_key() {
    let site = Site::new(1);
    let server = site.start();
    let mut random = Random::new(seed(6));
    let kinds = ["bucket", "object", "snapshot", "user", "key", "group"];
    let names = kinds.map(|kind| {
        let mut marker = Marker::new(&mut random, format!("the name of the {kind}"));
        marker.text.make_ascii_lowercase();
        marker
    });
    let [bucket, object, snapshot, user, key, group] = names.each_ref().map(|name| &name.text);
    // The alias of a snapshot has both names, and at most 63 characters.
    let snapshot = &snapshot[..12];
    make_bucket(&server.client, bucket);
    run(
        &server,
        &format!(
            "admin user add {user} --account root --bucket {bucket} --access-key {key} --secret-key a-secret-of-the-user"
        ),
    );
    run(&server, &format!("admin group add {group} --account root"));
    run(
        &server,
        &format!("admin limit set root --access-key {key} --requests 100"),
    );
    run(&server, &format!("admin bucket quota {bucket} --bytes 1GB"));
    run(&server, &format!("versioning enable s3://{bucket}"));
    must_put(&server.client, &format!("{bucket}/{object}"), &[1; 9_000]);
    // The store records the last use of a key.
    let client = server.client.with_credentials(key, "a-secret-of-the-user");
    let written = client.send(&put(&format!("{bucket}/{object}"), vec![2; 100]));
    assert_eq!(written.unwrap().status, 200);
    let upload = Call::new("POST", &format!("{bucket}/{object}")).query("uploads", "");
    assert_eq!(server.client.send(&upload).unwrap().status, 200);
    run(&server, &format!("snapshot create {bucket} {snapshot}"));
    server.stop();
    markers::must_find(&site.directories, &names);

    let server = site.start();
    run(&server, &format!("snapshot delete {bucket} {snapshot}"));
    // Like a policy, a limit is a setting that outlasts the key that it names.
    run(
        &server,
        &format!("admin limit clear root --access-key {key}"),
    );
    run(&server, &format!("admin user remove {user} --account root"));
    run(
        &server,
        &format!("admin group remove {group} --account root"),
    );
    run(&server, &format!("rb s3://{bucket} --force --all-versions"));
    run(&server, "admin change-log keep --time 1s");
    std::thread::sleep(Duration::from_secs(2));
    // The change log is trimmed at a start, and otherwise once a minute.
    server.stop();
    let server = site.start();
    must_run(&mut server.admin(&["purge"]));
    markers::must_not_find(&site.directories, &names);
}
