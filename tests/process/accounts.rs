//! Manages the users, groups and policies of an account with `cairn admin` while a server is running.

use std::process::Command;

use cairn_compat_suite::Call;
use cairn_compat_suite::sigv4::Credentials;
use cairn_tests::backups::with_key_copy;
use cairn_tests::binary;
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Site;
use cairn_tests::sites::iam;
use cairn_tests::tools::{must_fail, must_run};

use crate::replication::bucket::must;

fn element(text: &str, name: &str) -> String {
    let (_, rest) = text.split_once(&format!("<{name}>")).unwrap_or_default();
    rest.split('<').next().unwrap_or_default().to_owned()
}

#[test]
fn a_user_of_an_account_may_do_what_its_group_may() {
    let site = Site::new(1);
    let server = site.start();
    let admin = |command: &str| {
        let arguments: Vec<&str> = command.split(' ').collect();
        must_run(&mut server.admin(&arguments))
    };
    let client = |generated: &str| {
        let value = |name: &str| {
            let line = generated.lines().find_map(|line| line.strip_prefix(name));
            line.unwrap_or_else(|| panic!("there is no {name} in {generated}"))
                .trim()
        };
        server
            .client
            .with_credentials(value("access key"), value("secret key"))
    };
    make_bucket(&client(&admin("user add acme")), "acmes");
    let anna = client(&admin("user add anna --account acme"));
    let status = || {
        anna.send(&Call::new("GET", "acmes"))
            .expect("the server answers")
            .status
    };
    assert_eq!(status(), 403);
    admin("group add readers --account acme");
    admin("group join readers anna --account acme");
    admin("policy attach AmazonS3ReadOnlyAccess --group readers --account acme");
    assert_eq!(status(), 200);
    assert!(admin("user list --account acme").contains(":user/anna\t"));
    assert!(!admin("user list").contains("anna"));
    must_fail(&mut server.admin(&["group", "remove", "readers", "--account", "acme"]));
    admin("user remove anna --account acme");
    assert_eq!(status(), 403);
    assert_eq!(admin("user list --account acme"), "");
    server.stop();
}

#[test]
fn an_administrator_uses_the_command_line_with_temporary_credentials() {
    let site = Site::new(1);
    let server = site.start();
    let run = |command: &str| must(&server.client, &iam::call(command)).text();
    let policies = "PolicyArn=arn:aws:iam::aws:policy";
    let user = element(&run("CreateUser UserName=anna"), "Arn");
    run(&format!(
        "AttachUserPolicy UserName=anna {policies}/CairnAdministrator"
    ));
    let trust = serde_json::json!({ "Statement": {
        "Effect": "Allow", "Principal": { "AWS": user }, "Action": "sts:AssumeRole",
    } });
    let role = run(&format!(
        "CreateRole RoleName=viewer AssumeRolePolicyDocument={trust}"
    ));
    run(&format!(
        "AttachRolePolicy RoleName=viewer {policies}/CairnReadOnlyAdministrator"
    ));
    let key = run("CreateAccessKey UserName=anna");
    let keys = Credentials {
        access_key: element(&key, "AccessKeyId"),
        secret_key: element(&key, "SecretAccessKey"),
    };
    let assume = format!(
        "AssumeRole RoleSessionName=test RoleArn={}",
        element(&role, "Arn")
    );
    let session = must(&server.client, &iam::sts_call(&assume, &keys)).text();
    let admin = |words: &[&str]| {
        let mut command = server.admin(words);
        command
            .env_remove("CAIRN_ROOT_ACCESS_KEY")
            .env_remove("CAIRN_ROOT_SECRET_KEY")
            .env("AWS_ACCESS_KEY_ID", element(&session, "AccessKeyId"))
            .env(
                "AWS_SECRET_ACCESS_KEY",
                element(&session, "SecretAccessKey"),
            )
            .env("AWS_SESSION_TOKEN", element(&session, "SessionToken"));
        command
    };
    assert!(must_run(&mut admin(&["user", "list", "--account", "root"])).contains(":user/anna"));
    let refused = must_fail(&mut admin(&["user", "add", "acme"]));
    assert!(refused.contains("cairn.admin:ControlAccounts"), "{refused}");
    server.stop();
}

#[test]
fn the_commands_of_accounts_print_json() {
    let site = Site::new(1);
    let server = site.start();
    // A command, a pointer into its only document, and the value there.
    for (command, pointer, expected) in [
        (
            "user add alice --access-key alicekey --secret-key alicesecret",
            "/secret_key",
            "alicesecret",
        ),
        ("user add bob --account alice", "/user", "bob"),
        ("user list --account alice", "/Users/0/UserName", "bob"),
        (
            "key list --account alice --user bob",
            "/AccessKeyMetadata/0/Status",
            "Active",
        ),
        ("group add staff --account alice", "/action", "added"),
        ("user quota alice --bytes 1KiB", "/quota/bytes", "1024"),
        ("user usage alice", "/name", "alice"),
        ("limit set alice --requests 7", "/requests_per_second", "7"),
        ("limit show alice", "/limits/0/requests_per_second", "7"),
        ("kms-key create photos", "/status", "enabled"),
        ("kms-key disable photos", "/status", "disabled"),
        ("target list", "/targets", "[]"),
        ("replication", "/rules", "[]"),
        ("receipts list", "/logs", "[]"),
        ("witness show", "/key", "null"),
        ("user remove alice", "/name", "alice"),
    ] {
        let words: Vec<&str> = command.split(' ').collect();
        let output = must_run(server.admin(&words).arg("--json"));
        let document: serde_json::Value = serde_json::from_str(&output).expect(command);
        let found = document.pointer(pointer).expect(&output).to_string();
        assert_eq!(found.trim_matches('"'), expected, "{command}");
    }
    server.stop();
}

#[test]
fn control_of_backups_suffices_to_change_a_schedule() {
    let site = Site::new(1);
    let server = site.start();
    let run = |command: &str| must(&server.client, &iam::call(command)).text();
    let policy = serde_json::json!({ "Version": "2012-10-17", "Statement": {
        "Effect": "Allow", "Action": "cairn.admin:ControlBackups", "Resource": "*",
    } });
    run("CreateUser UserName=backup");
    run(&format!(
        "PutUserPolicy UserName=backup PolicyName=backups PolicyDocument={policy}"
    ));
    let key = run("CreateAccessKey UserName=backup");
    let mut command = Command::new(binary::cairn());
    command
        .args([
            "backup",
            "schedule",
            "--every",
            "1d",
            "--endpoint",
            &server.endpoint,
        ])
        .arg(site.home().join("backups"))
        .env("CAIRN_ROOT_ACCESS_KEY", element(&key, "AccessKeyId"))
        .env("CAIRN_ROOT_SECRET_KEY", element(&key, "SecretAccessKey"));
    assert!(must_run(with_key_copy(&mut command, &site.directories[0])).contains("backups"));
    server.stop();
}
