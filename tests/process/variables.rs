//! Variables as compose files and env files make them: empty, misspelt, or with a comment.

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::must_put;
use cairn_tests::server::{Server, Site, free_port};
use cairn_tests::tools::must_run;

use crate::replication::bucket::must;

#[test]
fn an_empty_variable_counts_as_not_set() {
    let mut site = Site::new(1);
    site.set_variables(&[
        "CAIRN_CONSOLE_URL=",
        "CAIRN_CONSOLE_OIDC=\"\"",
        "CAIRN_ETAG= \r",
        "CAIRN_AUDIT_LOG=",
        "CAIRN_VAULT_NAMESPACE=",
        "CAIRN_WEBSITE_DOMAIN=",
        // A server does not read this one.
        "CAIRN_JOIN_TOKEN=",
    ]);
    let server = site.start();
    must_run(server.admin(&["user", "list"]).env("CAIRN_DIR", ""));
}

#[test]
fn a_refusal_names_the_variable() {
    let mut site = Site::new(1);
    for name in [
        "TLS_CERT",
        "TLS_KEY",
        "MASTER_KEY",
        "MASTER_KEY_FILE",
        "METRICS_TOKEN",
        "ROOT_SECRET_KEY",
    ] {
        site.set_variables(&[&format!("CAIRN_{name}=")]);
        site.refuses(&format!("CAIRN_{name}: the variable is set and empty"));
    }
    site.set_variables(&["CAIRN_ETAG=sha1"]);
    site.refuses("CAIRN_ETAG: ");
    site.set_variables(&["CAIRN_TLS_CERT=chain.pem"]);
    site.refuses("CAIRN_TLS_CERT is set");
}

#[test]
fn a_comment_does_not_become_a_part_of_a_new_key() {
    const SECRET: &str = "correct-horse # of root";
    let mut site = Site::new(1);
    site.credentials_given = false;
    let key = "CAIRN_ROOT_ACCESS_KEY=admin";
    let commented = format!("CAIRN_ROOT_SECRET_KEY={SECRET}");
    site.set_variables(&[key, &commented]);
    site.refuses("CAIRN_ROOT_SECRET_KEY: the key seems to end with a comment");
    let file = site.home().join("secret");
    std::fs::write(&file, "# of root\ncorrect-horse\n").unwrap();
    site.set_variables(&[
        key,
        &format!("CAIRN_ROOT_SECRET_KEY_FILE={}", file.display()),
    ]);
    site.refuses("a key has several lines");
    site.set_variables(&[key, &format!("CAIRN_ROOT_SECRET_KEY='{SECRET}'")]);
    site.start().stop();
    // A store that has such a key keeps it.
    site.set_variables(&[key, &commented, "CAIRN_BUCKETS=photos # old, new"]);
    let server = site.start();
    must_put(
        &server.client.with_credentials("admin", SECRET),
        "photos/a",
        b"a",
    );
}

#[test]
fn an_ignored_protective_variable_stops_only_a_first_start() {
    let mut site = Site::new(1);
    site.set_variables(&["CAIRN_MINIO_VARIABLES=on", "MINIO_KMS_SECRET_KEY=key:AAAA"]);
    site.refuses("MINIO_KMS_SECRET_KEY: the variable has no effect");
    site.set_variables(&["CAIRN_ENCRYPTION=true"]);
    site.refuses("Rename the variable to CAIRN_ENCRYPT");
    site.set_variables(&["CAIRN_PORT=tcp://10.0.0.7:9000", "CAIRN_VERSION=1"]);
    site.start().stop();
    site.set_variables(&["CAIRN_ENCRYPTION=true"]);
    let server = site.start();
    wait_for_status(&server, "Ignored variable: CAIRN_ENCRYPTION");
}

#[test]
fn a_replacement_of_minio_gets_its_origins_and_lists_later_restrictions() {
    let mut site = Site::new(1);
    site.credentials_given = false;
    let minio = [
        "CAIRN_MINIO_VARIABLES=on",
        "MINIO_ROOT_USER=admin",
        "MINIO_ROOT_PASSWORD=correct-horse",
    ];
    site.set_variables(&minio);
    let admin = |site: &Site, words: [&str; 2]| {
        let mut command = std::process::Command::new(cairn_tests::binary::cairn());
        command.args(["admin", "--dir"]).arg(&site.directories[0]);
        must_run(command.args(words))
    };
    let server = site.start();
    assert_eq!(admin(&site, ["cors", "show"]).trim(), "*");
    server.stop();
    let console = format!("127.0.0.1:{}", free_port());
    let restrictions = [
        "MINIO_API_ROOT_ACCESS=off",
        "MINIO_API_CORS_ALLOW_ORIGIN=https://app.example",
        "MINIO_BROWSER=off",
        &format!("MINIO_CONSOLE_ADDRESS={console}"),
    ];
    site.set_variables(&[&minio[..], &restrictions].concat());
    let server = site.start();
    let listed = admin(&site, ["omission", "list"]);
    for name in ["MINIO_API_ROOT_ACCESS", "MINIO_API_CORS_ALLOW_ORIGIN"] {
        assert!(listed.contains(name), "{listed}");
    }
    assert!(!site.printed().contains(&console));
    let status = eventually("the status names the variable", HANG_LIMIT, || {
        let mut command = std::process::Command::new(cairn_tests::binary::cairn());
        command.args(["status", "--json", "--dir"]);
        let output = command.arg(&site.directories[0]).output().unwrap();
        let status = String::from_utf8_lossy(&output.stdout).into_owned();
        let is_named = status.contains("Ignored variable: MINIO_API_ROOT_ACCESS");
        is_named.then(|| status.clone()).ok_or(status)
    });
    assert!(!status.contains("Import incomplete"), "{status}");
    server.stop();
    site.set_variables(&minio);
    let _server = site.start();
    assert!(!admin(&site, ["omission", "list"]).contains("MINIO_"));
}

#[test]
fn the_store_keeps_encrypting_until_that_is_switched_off() {
    let encrypts = |server: &Server<'_>, key: &str| {
        let written = must(&server.client, &Call::new("PUT", key).body("text"));
        written.header("x-amz-server-side-encryption").is_some()
    };
    let mut site = Site::new(1);
    site.arguments = vec!["--buckets=docs".to_owned()];
    site.set_variables(&["CAIRN_MINIO_VARIABLES=on", "MINIO_KMS_AUTO_ENCRYPTION=on"]);
    let server = site.start();
    wait_for_status(&server, "encrypted by default");
    server.stop();
    site.set_variables(&[
        "CAIRN_MINIO_VARIABLES=on",
        "MINIO_KMS_AUTO_ENCRYPTION=off",
        "CAIRN_ENCRYPT=",
    ]);
    let server = site.start();
    assert!(encrypts(&server, "docs/kept"));
    server.stop();
    site.clear_output();
    site.set_variables(&["CAIRN_ENCRYPT=false"]);
    let server = site.start();
    site.wait_for_output("default encryption was changed");
    assert!(!encrypts(&server, "docs/off"));
}

fn wait_for_status(server: &Server<'_>, text: &str) {
    eventually(text, HANG_LIMIT, || {
        let status = server
            .status_command(&[])
            .output()
            .expect("the directory is readable");
        let status = String::from_utf8_lossy(&status.stdout).into_owned();
        status.contains(text).then_some(()).ok_or(status)
    });
}
