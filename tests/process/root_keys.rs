//! Replacing the root keys ends the old access, or names what remains.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_tests::binary;
use cairn_tests::server::{Server, Site, without_settings};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::json;

use crate::bucket_users::iam;

type Keys = (&'static str, &'static str);

const LEAKED: Keys = ("admin", "leaked-secret");
const CURRENT: Keys = ("other-admin", "current-secret");
const MINIO: Keys = ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD");
const CAIRN: Keys = ("CAIRN_ROOT_ACCESS_KEY", "CAIRN_ROOT_SECRET_KEY");

fn is_accepted(client: &Client, (access_key, secret_key): (&str, &str)) -> bool {
    let client = client.with_credentials(access_key, secret_key);
    let response = client.send(&Call::new("GET", "/"));
    response.expect("the server answers").status == 200
}

fn start(site: &mut Site, names: Keys, keys: Keys) -> Server<'_> {
    site.credentials_given = false;
    let variables =
        [(names.0, keys.0), (names.1, keys.1)].map(|(name, key)| format!("{name}={key}"));
    site.set_variables(&variables.each_ref().map(String::as_str));
    site.start()
}

fn run(words: &[&str], paths: &[&Path]) {
    let mut command = Command::new(binary::cairn());
    without_settings(&mut command);
    must_run(command.args(words).args(paths));
}

/// Returns whether a server that has `given` in MinIO's variables accepts the leaked and the current keys.
fn accepted(site: &mut Site, given: Keys) -> [bool; 2] {
    let server = start(site, MINIO, given);
    let accepted = [LEAKED, CURRENT].map(|keys| is_accepted(&server.client, keys));
    server.stop();
    accepted
}

#[test]
fn a_restored_store_follows_the_variables_of_minio_if_the_original_did() {
    // Whether the variables name the root user of the backup makes no difference.
    for (names, given, expected) in [
        (MINIO, CURRENT, [false, true]),
        (CAIRN, (LEAKED.0, CURRENT.1), [true, false]),
    ] {
        let mut site = Site::new(1);
        let dir = site.directories[0].clone();
        let [backup, restored] = ["backup", "restored"].map(|name| site.home().join(name));
        let server = start(&mut site, names, LEAKED);
        let copy = dir.with_file_name("key");
        std::fs::copy(dir.join("master-key"), &copy).unwrap();
        let copy = format!("--key-copy={}", copy.display());
        run(&["backup", "create", &copy, "--dir"], &[&dir, &backup]);
        server.stop();
        let key = format!("--master-key-file={}/master-key", dir.display());
        run(&["backup", "restore", &key], &[&backup, &restored]);
        site.arguments = vec![key];
        site.directories = vec![restored];
        assert_eq!(accepted(&mut site, given), expected);
    }
}

#[test]
fn metadata_that_is_restored_without_the_files_beside_it_follows_them_too() {
    let mut site = Site::new(1);
    let (dir, backup) = (site.directories[0].clone(), site.home().join("backup"));
    let server = start(&mut site, MINIO, LEAKED);
    let store = dir.display().to_string();
    run(&["admin", "--dir", &store, "backup"], &[&backup]);
    server.stop();
    for name in ["cairn-root-keys", "cairn-follows-minio"] {
        std::fs::remove_file(dir.join(name)).unwrap();
    }
    run(&["restore", "--backup"], &[&backup, &dir]);
    assert_eq!(accepted(&mut site, CURRENT), [false, true]);
}

#[test]
fn restored_metadata_does_not_undo_a_change_of_the_keys() {
    let mut site = Site::new(1);
    let (dir, backup) = (site.directories[0].clone(), site.home().join("backup"));
    let server = start(&mut site, MINIO, LEAKED);
    let store = dir.display().to_string();
    run(&["admin", "--dir", &store, "backup"], &[&backup]);
    server.stop();
    start(&mut site, CAIRN, CURRENT).stop();
    assert!(site.printed().contains("key list --account root"));
    run(&["restore", "--backup"], &[&backup, &dir]);
    assert_eq!(accepted(&mut site, LEAKED), [false, true]);
}

#[test]
fn a_restart_with_old_variables_or_an_old_file_revives_no_root_keys() {
    let mut site = Site::new(1);
    start(&mut site, MINIO, LEAKED).stop();
    let file = site.directories[0].join("root-credentials");
    let old_file = format!("{}\n{}\n", LEAKED.0, LEAKED.1);
    assert_eq!(accepted(&mut site, CURRENT), [false, true]);
    for names in [MINIO, CAIRN] {
        std::fs::write(&file, &old_file).unwrap();
        let server = start(&mut site, names, LEAKED);
        assert!(!is_accepted(&server.client, LEAKED) && is_accepted(&server.client, CURRENT));
        server.stop();
    }
    assert_eq!(site.printed().matches("stay revoked").count(), 4);
}

#[test]
fn a_restart_with_the_same_bootstrap_file_undoes_no_revocation() {
    const REOPENED: Keys = ("reopened", "reopened-secret");
    const DECLARED: Keys = ("admin", "newly-declared");
    let mut site = Site::new(1);
    let file = site.home().join("bootstrap.toml");
    site.arguments = vec![format!("--bootstrap={}", file.display())];
    let restart = |(access_key, secret_key): Keys, valid: Option<Keys>| {
        let user =
            format!("id = 'alice'\naccess_key = '{access_key}'\nsecret_key = '{secret_key}'");
        let others = "[[bucket]]\nname = 'hers'\nowner = 'alice'\n[[kms_key]]\nid = 'key'";
        std::fs::write(&file, format!("[[user]]\n{user}\n{others}")).unwrap();
        let server = site.start();
        for keys in [LEAKED, CURRENT, REOPENED, DECLARED] {
            assert_eq!(
                is_accepted(&server.client, keys),
                Some(keys) == valid,
                "{keys:?}"
            );
        }
        server
    };
    let admin = |server: &Server<'_>, command: &str| {
        must_run_and_say(&mut server.admin(&command.split(' ').collect::<Vec<_>>()))
    };
    let add = |option: &str, (access_key, secret_key): Keys| {
        format!("user add alice {option} --access-key {access_key} --secret-key {secret_key}")
    };
    let server = restart(LEAKED, Some(LEAKED));
    admin(&server, &add("--replace-keys", CURRENT));
    admin(&server, "key disable key");
    server.stop();

    let server = restart(LEAKED, Some(CURRENT));
    assert!(site.printed().contains("stay revoked"));
    assert!(admin(&server, "key show key").contains("disabled"));
    assert!(admin(&server, "user remove alice").contains("buckets remain: hers"));
    server.stop();

    let server = restart(LEAKED, None);
    assert!(site.printed().contains("stays removed"));
    assert!(admin(&server, &add("--reopen", REOPENED)).contains("buckets: hers"));
    server.stop();

    for declared in [LEAKED, CURRENT] {
        restart(declared, Some(REOPENED)).stop();
    }
    restart(DECLARED, Some(DECLARED)).stop();
    restart(LEAKED, Some(DECLARED)).stop();

    let renamed = std::fs::read_to_string(&file)
        .unwrap()
        .replace("alice", "bob");
    std::fs::write(&file, renamed).unwrap();
    assert!(!is_accepted(&site.start().client, LEAKED));
}

#[test]
fn service_accounts_are_listed_with_their_owner_and_removed_by_their_key() {
    let site = Site::new(1);
    let server = site.start();
    let admin = |command: &str| server.admin(&command.split(' ').collect::<Vec<_>>());
    must_run(&mut admin("user add anna --account root"));
    must_run(&mut admin("policy attach readwrite --user anna"));
    // The name of a service account is not its access key if its user chose the key.
    let limit =
        json!({ "Statement": { "Effect": "Allow", "Action": "s3:List*", "Resource": "*" } });
    for (owner, name, key) in [
        ("", "one", "of-root"),
        ("", "two", "hidden"),
        ("anna", "three", "of-anna"),
    ] {
        let new = json!({
            "UserName": owner, "ServiceAccountName": name, "AccessKeyId": key, "SecretAccessKey": "their-secret",
            "PolicyDocument": limit.to_string(),
        });
        iam(&server, "CreateServiceAccount", &new);
        assert!(is_accepted(&server.client, (key, "their-secret")));
    }
    iam(
        &server,
        "UpdateUser",
        &json!({ "UserName": "two", "NewPath": "/" }),
    );
    let listed = must_run(&mut admin("key list --account root"));
    let rows: Vec<Vec<&str>> = listed
        .lines()
        .map(|row| row.split('\t').collect())
        .collect();
    let keys: Vec<_> = rows.iter().map(|row| (row[0], row.len())).collect();
    assert_eq!(keys, [("of-root", 4), ("hidden", 4)]);
    assert_eq!(
        must_run(&mut admin("key list --user anna")).lines().count(),
        1
    );
    assert!(must_run_and_say(&mut admin("key list --user anna")).contains("of-anna"));
    assert!(must_run_and_say(&mut admin("key list")).contains("--account root"));
    let shown = must_run(&mut admin("user show of-anna"));
    for part in ["user/anna.", "policy readwrite of user anna", "s3:List*"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }

    let own = must_run(&mut admin("key list --user anna"));
    let removal = format!("key remove {} --user anna", own.split('\t').next().unwrap());
    assert!(
        must_run_and_say(&mut admin(&removal)).contains("of-anna of the same user stays valid")
    );
    assert!(is_accepted(&server.client, ("of-anna", "their-secret")));

    must_fail(&mut admin("key remove of-root --user anna"));
    for (command, key) in [
        ("key remove of-root --account root", "of-root"),
        ("user remove hidden --account root", "hidden"),
        ("key remove of-anna --account root", "of-anna"),
    ] {
        must_run(&mut admin(command));
        assert!(!is_accepted(&server.client, (key, "their-secret")));
    }
    assert_eq!(
        must_run(&mut admin("user list --account root"))
            .lines()
            .count(),
        1
    );
    server.stop();
}
