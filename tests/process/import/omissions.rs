//! What an import leaves behind fails the command until it is repaired or accepted.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::backups::with_key_copy;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{list_all, make_bucket, must_put};
use cairn_tests::server::{Site, give_credentials};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::Value;

use super::folder_store::FolderStore;
use super::{import_from, must, submitted};

fn site() -> Site {
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    site
}

#[test]
fn the_buckets_of_other_accounts_are_named_until_they_are_imported_or_accepted() {
    let (old, site) = (Site::new(1), site());
    let (source, server) = (old.start(), site.start());
    let [old_owner, new_owner] = [&source, &server].map(|store| {
        let keys: Value = serde_json::from_str(&must_run(
            &mut store.admin(&["user", "add", "alice", "--json"]),
        ))
        .unwrap();
        let [access_key, secret_key] =
            ["access_key", "secret_key"].map(|name| keys[name].as_str().unwrap());
        let client = store.client.with_credentials(access_key, secret_key);
        eventually("the key works", HANG_LIMIT, || {
            match client.send(&Call::new("GET", "")).unwrap().status {
                200 => Ok(()),
                status => Err(status.to_string()),
            }
        });
        client
    });
    make_bucket(&source.client, "own");
    for bucket in ["ledgers", "scratch"] {
        make_bucket(&old_owner, bucket);
    }
    must_put(&old_owner, "ledgers/a", b"a");
    let admin = |line: &str| {
        let mut command = server.admin(&Vec::from_iter(line.split(' ')));
        let keys = source.client.credentials();
        command.env("CAIRN_SOURCE_ACCESS_KEY", &keys.access_key);
        command.env("CAIRN_SOURCE_SECRET_KEY", &keys.secret_key);
        command
    };
    let all = format!("import --from {} --all", source.endpoint);
    let page = must_fail(&mut admin(&all));
    assert!(page.contains("unknown\tuser\t*"), "{page}");
    let entry = |bucket: &str| {
        let line = page
            .lines()
            .find(|line| line.contains(&format!("open\tbucket\t{bucket}")));
        line.expect(&page)
    };
    make_bucket(&new_owner, "ledgers");
    let remedy = entry("ledgers").split('`').nth(1).unwrap();
    must_run(&mut admin(remedy.trim_start_matches("cairn admin ")));
    assert_eq!(must(&new_owner, &Call::new("GET", "ledgers/a")).body, b"a");
    assert!(!must_run(&mut admin("omission list")).contains("ledgers"));
    let (id, _) = entry("scratch").split_once('\t').unwrap();
    must_run(&mut admin(&format!("omission accept {id}")));
    let page = must_run(&mut admin(&all));
    assert!(page.contains("compared\t2 of 2 buckets"), "{page}");
}

#[test]
fn a_conflict_fails_the_import_until_it_is_accepted() {
    let (old, site) = (Site::new(1), site());
    let (source, server) = (old.start(), site.start());
    for (client, content) in [(&server.client, b"new"), (&source.client, b"old")] {
        make_bucket(client, "photos");
        must_put(client, "photos/a", content);
    }
    let import = || super::import(&server, &source, &[]);
    let said = must_fail(&mut import());
    assert!(said.contains("open\tconflicts\tphotos"), "{said}");
    must_run(&mut server.admin(&["omission", "accept", "--all"]));
    must_run(&mut import());
}

#[test]
fn a_repeated_command_gives_its_keys_to_a_paused_import() {
    let store = FolderStore::start([("key".to_owned(), vec![b"text".to_vec()])].into(), "");
    let site = site();
    let server = site.start();
    let import = || import_from(&server, &store.url, &server, &["--no-wait"]);
    let job = submitted(&must_run(&mut import()));
    must_run(&mut server.admin(&["job", "pause", &job]));
    let said = must_run_and_say(&mut import());
    assert!(
        said.contains(&job) && !said.contains("earlier keys"),
        "{said}"
    );
}

#[test]
fn a_repeated_import_undoes_no_deletion() {
    let (old, site) = (Site::new(1), site());
    let (source, server) = (old.start(), site.start());
    make_bucket(&source.client, "photos");
    for key in ["deleted", "kept", "renamed"] {
        must_put(&source.client, &format!("photos/{key}"), b"old");
    }
    let import = |options: &[&str]| super::import(&server, &source, options);
    let keys = || {
        let listed = list_all(&server.client, "photos", 1_000).expect("a listing");
        Vec::from_iter(listed.into_iter().map(|one| one.key))
    };
    must_run(&mut import(&[]));
    must(&server.client, &Call::new("DELETE", "photos/deleted"));
    let rename = Call::new("PUT", "photos/moved").query("renameObject", "");
    must(
        &server.client,
        &rename.header("x-amz-rename-source", "photos/renamed"),
    );
    must_put(&source.client, "photos/new", b"new");

    let said = must_fail(&mut import(&[]));
    assert!(said.contains("open\tconflicts\tphotos"), "{said}");
    assert_eq!(keys(), ["kept", "moved", "new"]);
    must_run(&mut server.admin(&["omission", "accept", "--all"]));
    must_run(&mut import(&[]));
    let said = must_fail(&mut import(&["--live"]));
    assert!(said.contains("--restore-deleted"), "{said}");
    assert_eq!(keys(), ["kept", "moved", "new"]);

    must_run(&mut import(&["--restore-deleted", "--prefix", "deleted"]));
    assert_eq!(keys(), ["deleted", "kept", "moved", "new"]);
}

#[test]
fn an_import_keeps_an_object_that_was_rolled_back_from_a_backup() {
    let (old, site) = (Site::new(1), site());
    let (source, server) = (old.start(), site.start());
    let import = |options: &[&str]| super::import(&server, &source, options);
    let backup = |words: &[&str]| {
        let mut command = Command::new(binary::cairn());
        command
            .arg("backup")
            .args(words)
            .arg(site.home().join("backup"));
        give_credentials(command.arg("--dir").arg(&site.directories[0]));
        command
    };
    make_bucket(&source.client, "photos");
    for content in ["good", "damaged"] {
        must_put(&source.client, "photos/a", content.as_bytes());
        must_run(&mut import(&[]));
        if content == "good" {
            must_run(with_key_copy(
                &mut backup(&["create"]),
                &site.directories[0],
            ));
        }
    }
    must_run(backup(&["recover", "--overwrite"]).arg("s3://photos/a"));
    let said = must_fail(&mut import(&[]));
    assert!(said.contains("open\tconflicts\tphotos"), "{said}");
    let read = server.client.send(&Call::new("GET", "photos/a"));
    assert_eq!(read.expect("a response").text(), "good");

    for store in [&source, &server] {
        must(&store.client, &Call::new("DELETE", "photos/a"));
    }
    must_put(&source.client, "photos/b", b"new");
    must_run(backup(&["recover"]).arg("s3://photos/a"));
    must_run(&mut import(&["--delete", "--yes"]));
    must(&server.client, &Call::new("HEAD", "photos/a"));
}
