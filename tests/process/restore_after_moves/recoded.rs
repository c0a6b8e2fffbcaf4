//! A server coded 1+0 gets three more directories and other codings, and deletes the shards that the backup names.

use cairn_compat_suite::{Call, Client};
use cairn_tests::objects::Objects;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::server::{Server, Site};
use cairn_tests::{log_files, s3};
use serde_json::Value;

use super::server::{backup_of, restore_backup};
use super::{admin, admin_until, await_thaw, fill, json};
use crate::export::Exported;

const DIRECTORIES: usize = 4;

fn number(shown: &str, pointer: &str) -> Option<u64> {
    json(shown).pointer(pointer).and_then(Value::as_u64)
}

/// Fills a store of one directory, and backs it up. The site has four directories afterwards.
fn backed_up(site: &mut Site) -> Objects {
    let later = site.directories.split_off(1);
    let server = site.start();
    let objects = fill(&server.client);
    admin(&server.client, &["backup", &backup_of(site)]);
    server.stop();
    site.directories.extend(later);
    site.add_arguments(&["--coding", "1+0"]);
    objects
}

fn await_recoding(client: &Client) {
    admin_until(client, &["repair", "--json"], |shown| {
        json(shown).pointer("/old_codings/0").is_none()
    });
}

/// Changes the coding, and stops the server when the old pool is dropped, which follows the deletion of its shards.
fn recode(site: &Site, server: Server<'_>, coding: &str) {
    let plan = admin(
        &server.client,
        &["coding", "set", coding, "--wait", "--json"],
    );
    assert_eq!(json(&plan).pointer("/coding/coding"), Some(&coding.into()));
    let repair = json(&admin(&server.client, &["repair", "--json"]));
    assert_eq!(repair.pointer("/old_codings/0"), None);
    // The deletion would wait a minute for the open session.
    server.stop();
    let server = site.launch();
    admin_until(&server.client, &["coding", "list"], |shown| {
        shown.matches('+').count() == 1
    });
    server.stop();
}

fn must_have_coding(client: &Client, coding: &str) {
    let shown = admin(client, &["cluster"]);
    assert!(shown.contains(&format!("coding {coding} ")), "{shown}");
}

#[test]
#[ignore = "long: recodes a store; compressed_chunks_are_recoded_adopted_after_a_restore_and_repaired has the same steps"]
fn a_backup_from_before_a_recoding_restores_every_object() {
    let mut site = Site::new(DIRECTORIES);
    let mut objects = backed_up(&mut site);
    recode(&site, site.launch(), "2+2");

    restore_backup(&site);
    let server = site.launch();
    await_thaw(&server.client);
    assert_eq!(objects.still_readable(&server.client), 60);
    must_have_coding(&server.client, "2+2");
    let state = admin(&server.client, &["repair", "--json"]);
    assert_eq!(number(&state, "/degraded_chunks"), Some(0), "{state}");
    assert_eq!(number(&state, "/protection/0/spare"), Some(2), "{state}");
    objects.write(&server.client, &[300_000]);
    objects.must_be_there(&server.client, HANG_LIMIT, "after the restore");
    server.stop();
}

#[test]
fn compressed_chunks_are_recoded_adopted_after_a_restore_and_repaired() {
    let mut site = Site::new(DIRECTORIES);
    let later = site.directories.split_off(1);
    let server = site.start();
    log_files::write(&server.client);
    admin(&server.client, &["backup", &backup_of(&site)]);
    log_files::compress(&server.client);
    server.stop();
    site.directories.extend(later);
    site.add_arguments(&["--coding", "1+0"]);
    recode(&site, site.launch(), "2+2");
    let server = site.launch();
    log_files::must_be_compressed(&server.client);
    server.stop();

    site.directories.pop();
    let current = Exported::of(&site.directories, &[]).sums;
    let with_backup = [&site.directories[..], &[backup_of(&site).into()]].concat();
    assert!(!current.is_empty() && Exported::of(&with_backup, &[]).sums == current);
    site.directories.push(site.home().join("replacement"));
    restore_backup(&site);
    let server = site.launch();
    await_thaw(&server.client);
    log_files::must_be_compressed(&server.client);
    admin_until(&server.client, &["repair", "--json"], |shown| {
        number(shown, "/protection/0/spare") == Some(2)
    });
    server.stop();
}

#[test]
#[ignore = "long: recodes a store and starts it five times"]
fn recoded_chunks_are_adopted_when_their_directories_are_named_after_the_freeze() {
    let mut site = Site::new(DIRECTORIES);
    let objects = backed_up(&mut site);
    recode(&site, site.launch(), "2+2");

    let mut later = site.directories.split_off(1);
    restore_backup(&site);
    let server = site.launch();
    await_thaw(&server.client);
    assert_eq!(objects.still_readable(&server.client), 0);
    site.wait_for_output("it needs 4 disks");
    server.stop();

    later.pop();
    later.push(site.home().join("replacement"));
    site.directories.extend(later);
    let server = site.launch();
    objects.must_be_there(
        &server.client,
        HANG_LIMIT,
        "with three of the four directories",
    );
    must_have_coding(&server.client, "2+2");
    admin_until(&server.client, &["repair", "--json"], |shown| {
        number(shown, "/protection/0/spare") == Some(2)
    });
    server.stop();
}

#[test]
#[ignore = "long: recodes a store three times"]
fn a_backup_from_the_middle_of_a_change_outlives_the_next_change() {
    let mut site = Site::new(DIRECTORIES);
    let objects = backed_up(&mut site);
    let server = site.launch();
    admin(&server.client, &["repair", "--rate", "2MB"]);
    admin(&server.client, &["coding", "set", "2+2"]);
    admin_until(&server.client, &["repair", "--json"], |shown| {
        number(shown, "/old_codings/0/chunks") < Some(50)
    });
    std::fs::remove_file(backup_of(&site)).unwrap();
    admin(&server.client, &["backup", &backup_of(&site)]);
    admin(&server.client, &["repair", "--rate", "unlimited"]);
    recode(&site, server, "2+2");
    recode(&site, site.launch(), "3+1");

    restore_backup(&site);
    let server = site.launch();
    await_thaw(&server.client);
    assert_eq!(objects.still_readable(&server.client), 60);
    must_have_coding(&server.client, "2+2");
    await_recoding(&server.client);
    objects.must_be_there(
        &server.client,
        HANG_LIMIT,
        "with the better coding of the backup",
    );
    server.stop();
}

#[test]
#[ignore = "long: recodes a store twice"]
fn encrypted_objects_come_back_from_a_backup_that_is_two_changes_old() {
    let mut site = Site::new(DIRECTORIES);
    site.arguments.extend(["--coding".into(), "1+0".into()]);
    let server = site.start();
    s3::make_bucket(&server.client, "kept");
    let bytes = vec![7; 20_000_001];
    let put =
        s3::put("kept/secret", bytes.clone()).header("x-amz-server-side-encryption", "AES256");
    assert_eq!(s3::send_when_available(&server.client, &put).status, 200);
    admin(&server.client, &["backup", &backup_of(&site)]);
    server.stop();
    site.arguments
        .retain(|word| word != "--coding" && word != "1+0");
    recode(&site, site.launch(), "2+2");
    recode(&site, site.launch(), "3+1");

    restore_backup(&site);
    let server = site.launch();
    await_thaw(&server.client);
    assert!(
        server
            .client
            .send(&Call::new("GET", "kept/secret"))
            .unwrap()
            .body
            == bytes
    );
    must_have_coding(&server.client, "3+1");
    server.stop();
}
