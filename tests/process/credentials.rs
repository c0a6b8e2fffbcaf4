//! The first start without credentials generates them, and stores them in a file that only the owner can read. The
//! manual's tests show that a terminal gets them.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Client;
use cairn_tests::binary;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, without_settings};
use cairn_tests::tools::must_run;

#[test]
fn generated_credentials_stay_and_reach_no_log() {
    let mut site = Site::new(1);
    site.credentials_given = false;
    let server = site.start();
    let file = site
        .directories
        .first()
        .expect("the directory exists")
        .join("root-credentials");
    let kept = std::fs::read_to_string(&file).expect("the credentials file is readable");
    let mode = file
        .metadata()
        .expect("the file is accessible")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600, "other users can read the credentials");
    let (access, secret) = kept
        .trim_end()
        .split_once('\n')
        .expect("the file has two lines");
    site.wait_for_output(file.to_str().unwrap());
    site.wait_for_output("cairn profile --dir");
    let mut profile = Command::new(binary::cairn());
    without_settings(&mut profile);
    assert!(must_run(profile.args(["profile", "--dir"]).args(&site.directories)).contains(secret));
    let client = Client::new(&server.endpoint, access, secret).expect("the endpoint is valid");
    make_bucket(&client, "first");
    must_put(&client, "first/k", b"x");
    server.stop();

    let server = site.start();
    let client = Client::new(&server.endpoint, access, secret).expect("the endpoint is valid");
    must_put(&client, "first/k", b"y");
    server.stop();
    assert!(
        !site.printed().contains(secret),
        "the log has the secret key"
    );
}

#[test]
fn a_refused_bootstrap_file_does_not_hide_them() {
    let mut site = Site::new(1);
    site.credentials_given = false;
    let file = site.home().join("bootstrap.toml");
    // This file is refused only when it is applied.
    let text = "[defaults]\nblock_public_access = true\n[[bucket]]\nname = \"media\"\nanonymous = \"read\"\n";
    std::fs::write(&file, text).expect("the bootstrap file can be written");
    let file = file.to_string_lossy().into_owned();
    site.arguments = vec!["--bootstrap".to_owned(), file];
    site.refuses("declared as public, but block_public_access is set");
    let directory = site.directories.first().expect("the directory exists");
    let place = directory.join("root-credentials").display().to_string();
    let printed = site.printed();
    assert!(printed.contains(&place), "{printed}");
    assert!(Path::new(&place).exists());
}

/// The given keys may belong to another user. The server must then keep its old credentials.
#[test]
fn refused_credentials_do_not_replace_the_working_ones() {
    let mut site = Site::new(1);
    site.credentials_given = false;
    let server = site.start();
    let directory = site
        .directories
        .first()
        .expect("the directory exists")
        .clone();
    let mut add = Command::new(binary::cairn());
    add.arg("admin").arg("--dir").arg(&directory);
    add.args(["--endpoint", &server.endpoint]);
    add.args(["user", "add", "alice", "--access-key", ACCESS_KEY]);
    add.args(["--secret-key", "alices-own-secret"]);
    must_run(&mut add);
    server.stop();
    site.credentials_given = true;
    site.refuses("belongs to the user alice");
    site.credentials_given = false;
    let server = site.start();
    let mut list = Command::new(binary::cairn());
    list.arg("admin").arg("--dir").arg(&directory);
    list.args(["--endpoint", &server.endpoint, "user", "list"]);
    assert!(must_run(&mut list).contains(ACCESS_KEY));
    server.stop();
}

/// Tests values with line breaks and spaces at their ends, as created by `echo KEY | base64` for a Kubernetes
/// secret or by a file from Windows.
#[test]
fn white_space_around_environment_variables_is_ignored() {
    let mut site = Site::new(1);
    let key = site.home().join("access-key");
    std::fs::write(&key, format!("\u{feff}{ACCESS_KEY} \r\n")).expect("the file is accessible");
    site.credentials_given = false;
    site.wrapper = vec![
        "env".to_owned(),
        format!("CAIRN_ROOT_ACCESS_KEY_FILE={}\r", key.display()),
        format!("CAIRN_ROOT_SECRET_KEY={SECRET_KEY}\n"),
        "CAIRN_KEEP_FREE=0\r".to_owned(),
        "CAIRN_LOG= warn\n".to_owned(),
    ];
    let server = site.start();
    make_bucket(&server.client, "signed");
    let mut list = server.admin(&["user", "list"]);
    list.env("CAIRN_ROOT_SECRET_KEY", format!(" {SECRET_KEY}\r\n"));
    must_run(&mut list);
    server.stop();
    let printed = site.printed();
    assert_eq!(printed.matches("clients sign without it").count(), 1);
    assert!(!printed.contains("INFO"), "{printed}");
}

#[test]
fn secrets_given_by_environment_are_never_printed() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "quiet");
    must_put(&server.client, "quiet/k", b"x");
    let stranger = server
        .client
        .with_credentials("nobody", "some-other-secret");
    let _ = stranger.send(&cairn_compat_suite::Call::new("GET", "quiet/k"));
    server.stop();
    assert!(
        !site.printed().contains(SECRET_KEY),
        "the log contains the secret key"
    );
}
