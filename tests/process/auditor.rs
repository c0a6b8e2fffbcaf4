//! The questions of an auditor about all accounts, each answered by one command.

use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_tests::binary;
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::{Value, json};

const SECRET: &str = "a-secret-for-all";

/// Creates a command that runs as root.
fn cairn(server: &Server<'_>, words: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    command
        .args(words.split(' '))
        .args(["--endpoint", &server.endpoint]);
    command
}

fn cairn_as(server: &Server<'_>, access_key: &str, words: &str) -> Command {
    let mut command = cairn(server, words);
    command
        .env("CAIRN_ROOT_ACCESS_KEY", access_key)
        .env("CAIRN_ROOT_SECRET_KEY", SECRET);
    command
        .env("AWS_ACCESS_KEY_ID", access_key)
        .env("AWS_SECRET_ACCESS_KEY", SECRET);
    command
}

fn json_lines(text: &str) -> Vec<Value> {
    text.lines()
        .map(|line| serde_json::from_str(line).expect("a line is JSON"))
        .collect()
}

/// Runs a report, and returns some fields of each line.
fn report(command: &mut Command, fields: &[&str]) -> Vec<String> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let row = |line: &Value| {
        fields
            .iter()
            .map(|field| text(&line[field]))
            .collect::<Vec<_>>()
            .join(" ")
    };
    json_lines(&must_run(command.arg("--json")))
        .iter()
        .map(row)
        .collect()
}

fn send(client: &Client, call: &Call) -> Value {
    let response = client.send(call).expect("the server answers");
    assert!(
        response.status < 300,
        "{}",
        String::from_utf8_lossy(&response.body)
    );
    serde_json::from_slice(&response.body).unwrap_or_default()
}

fn iam(server: &Server<'_>, account: &str, operation: &str, parameters: &Value) -> Value {
    let call = Call::new("POST", &format!("v1/accounts/{account}/{operation}"));
    send(&server.client, &call.body(parameters.to_string()))
}

/// Adds an account, or with `--account` a user. Its name is also its access key.
fn add(server: &Server<'_>, name: &str, options: &str) -> Client {
    must_run(&mut cairn(
        server,
        &format!("admin user add {name} --access-key {name} --secret-key {SECRET}{options}"),
    ));
    server.client.with_credentials(name, SECRET)
}

fn add_operator(server: &Server<'_>, name: &str, actions: &[&str]) {
    add(server, name, " --account root");
    let policy = json!({ "Statement": { "Effect": "Allow", "Action": actions, "Resource": "*" } });
    let inline =
        json!({ "UserName": name, "PolicyName": "own", "PolicyDocument": policy.to_string() });
    iam(server, "root", "PutUserPolicy", &inline);
}

fn add_service_account(server: &Server<'_>, owner: &str, access_key: &str) {
    let parameters =
        json!({ "UserName": owner, "AccessKeyId": access_key, "SecretAccessKey": SECRET });
    iam(server, "acme", "CreateServiceAccount", &parameters);
}

fn set_policy(client: &Client, bucket: &str, mut statements: Vec<Value>) {
    for statement in &mut statements {
        statement["Resource"] = json!([
            format!("arn:aws:s3:::{bucket}"),
            format!("arn:aws:s3:::{bucket}/*")
        ]);
    }
    let policy = json!({ "Version": "2012-10-17", "Statement": statements });
    send(
        client,
        &Call::new("PUT", bucket)
            .query("policy", "")
            .body(policy.to_string()),
    );
}

#[test]
fn the_use_of_a_key_just_before_a_stop_is_recorded() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&add(&server, "acme", ""), "used");
    server.stop();
    let server = site.start();
    let mut list = cairn(&server, "admin key list --all-accounts");
    let keys = report(&mut list, &["access_key", "last_used"]);
    assert!(keys.iter().any(|key| key.starts_with("acme 2")), "{keys:?}");
}

#[test]
fn all_keys_are_listed_with_their_state_and_last_use() {
    let site = Site::new(1);
    let server = site.start();
    add_operator(&server, "auditor", &["cairn.admin:ReadAccounts"]);
    let acme = add(&server, "acme", "");
    for user in ["anna", "bert"] {
        add(&server, user, " --account acme");
    }
    // These need a second page.
    for number in 0..100 {
        add_service_account(&server, "anna", &format!("app-{number:03}"));
    }
    add_service_account(&server, "bert", "tool");
    must_run(&mut cairn(
        &server,
        "admin key deactivate bert --user bert --account acme",
    ));
    must_run(&mut cairn(&server, "admin key add --account acme"));
    make_bucket(&acme, "used");

    let list = "admin key list --all-accounts";
    let keys = report(
        &mut cairn_as(&server, "auditor", list),
        &[
            "access_key",
            "account",
            "kind",
            "status",
            "last_used",
            "owner",
        ],
    );
    assert_eq!(keys.len(), 107, "{keys:#?}");
    for (start, end) in [
        ("acme acme root active 2", ":root"),
        ("anna acme user active null", ":user/anna"),
        ("app-099 acme service-account active null", ":user/anna"),
        ("bert acme user inactive null", ":user/bert"),
        ("tool acme service-account suspended null", ":user/bert"),
        ("auditor root user active 2", ":user/auditor"),
    ] {
        assert!(
            keys.iter()
                .any(|key| key.starts_with(start) && key.ends_with(end)),
            "{start}: {keys:#?}"
        );
    }
    assert!(!must_run(&mut cairn(&server, list)).contains(SECRET));
    assert!(must_fail(&mut cairn_as(&server, "acme", list)).contains("cairn.admin:ReadAccounts"));

    let denial = json!({ "Statement": { "Effect": "Deny", "Action": "iam:ListAccessKeys", "Resource": "*" } });
    let inline = json!({ "UserName": "limited", "PolicyName": "denial", "PolicyDocument": denial.to_string() });
    add_operator(&server, "limited", &["cairn.admin:ReadAccounts"]);
    iam(&server, "root", "PutUserPolicy", &inline);
    let said = must_fail(&mut cairn_as(&server, "limited", list));
    assert!(
        said.contains("the keys of these accounts could not be read"),
        "{said}"
    );
}

#[test]
fn public_buckets_and_policies_that_name_a_user_are_found_in_all_accounts() {
    let site = Site::new(1);
    let server = site.start();
    add_operator(&server, "auditor", &["cairn.admin:Read*"]);
    add_operator(&server, "billing", &["cairn.admin:ReadUsage"]);
    let (acme, other) = (add(&server, "acme", ""), add(&server, "other", ""));
    add(&server, "anna", " --account acme");
    add_service_account(&server, "anna", "tool");
    let anna = iam(&server, "acme", "GetUser", &json!({ "UserName": "anna" }))["User"].take();
    let arn = anna["Arn"].as_str().expect("a user has an ARN");
    for bucket in ["by-policy", "private", "shared"] {
        make_bucket(&other, bucket);
    }
    let with_acl = Call::new("PUT", "by-acl").header("x-amz-object-ownership", "ObjectWriter");
    send(&acme, &with_acl.header("x-amz-acl", "public-read"));
    let allow = |principal: Value| json!({ "Effect": "Allow", "Action": "s3:GetObject", "Principal": principal });
    set_policy(&other, "by-policy", vec![allow(json!("*"))]);
    let deny = json!({ "Effect": "Deny", "Action": "s3:PutObject", "Principal": "*",
        "Condition": { "StringEquals": { "aws:userid": anna["UserId"] } } });
    set_policy(&other, "shared", vec![allow(json!({ "AWS": arn })), deny]);

    let public = "anonymous show --all-accounts";
    let found = report(
        &mut cairn_as(&server, "auditor", public),
        &["bucket", "account", "get", "list"],
    );
    assert_eq!(
        found,
        ["by-acl acme sometimes yes", "by-policy other yes no"]
    );

    let naming = |user: &str| format!("admin user show {user} --account acme --bucket-policies");
    let statements = |user| {
        report(
            &mut cairn_as(&server, "auditor", &naming(user)),
            &["bucket", "statement", "named_by"],
        )
    };
    for user in ["anna", "tool"] {
        assert_eq!(
            statements(user),
            ["shared 1 principal", "shared 2 condition"],
            "{user}"
        );
    }
    assert_eq!(
        statements(arn),
        ["shared 1 principal", "shared 2 possible-condition"]
    );
    assert!(must_run(&mut cairn(&server, &naming("anna"))).contains("s3:PutObject"));
    assert!(must_fail(&mut cairn(&server, &naming("arn:nonsense"))).contains("the ARN must be"));
    for words in [public, &naming(arn)] {
        assert!(
            must_fail(&mut cairn_as(&server, "billing", words))
                .contains("cairn.admin:ReadAccounts")
        );
    }
}

#[test]
fn unencrypted_objects_are_found_completely_or_the_search_fails() {
    let site = Site::new(1);
    let server = site.start();
    add_operator(&server, "auditor", &["cairn.admin:ReadObjectNames"]);
    add_operator(&server, "reader", &["cairn.admin:ReadUsage"]);
    let acme = add(&server, "acme", "");
    make_bucket(&server.client, "own");
    must_put(&server.client, "own/plain", b"text");
    for bucket in ["closed", "docs"] {
        make_bucket(&acme, bucket);
    }
    must_run(&mut cairn(&server, "versioning enable s3://docs"));
    for path in ["closed/plain", "docs/deleted", "docs/replaced"] {
        must_put(&acme, path, b"text");
    }
    send(&acme, &Call::new("DELETE", "docs/deleted"));
    for (path, length) in [("docs/replaced", 200_000), ("docs/empty", 0)] {
        send(
            &acme,
            &put(path, vec![7; length]).header("x-amz-server-side-encryption", "AES256"),
        );
    }
    set_policy(
        &acme,
        "closed",
        vec![json!({ "Effect": "Deny", "Action": "s3:ListBucket*", "Principal": "*" })],
    );

    let all = "find --unencrypted --all-accounts";
    let found = |words: &str| report(&mut cairn_as(&server, "auditor", words), &["bucket", "key"]);
    assert_eq!(found(all), ["closed plain", "own plain"]);
    assert_eq!(
        found(&format!("{all} --versions")),
        ["closed plain", "docs deleted", "docs replaced", "own plain"]
    );
    for user in ["acme", "reader"] {
        assert!(
            must_fail(&mut cairn_as(&server, user, all)).contains("cairn.admin:ReadObjectNames")
        );
    }
    must_fail(&mut cairn_as(&server, "auditor", "cat s3://closed/plain"));
    assert!(
        must_fail(&mut cairn(&server, &format!("{all} s3://docs"))).contains("cannot be combined")
    );

    let said = must_fail(&mut cairn_as(
        &server,
        "acme",
        "find --unencrypted --versions --sort size",
    ));
    assert!(
        said.contains("s3://docs/replaced") && said.contains("not searched completely: closed"),
        "{said}"
    );
    must_run(&mut cairn_as(&server, "acme", "find"));
}

#[test]
fn an_open_upload_without_encryption_fails_the_search_for_unencrypted_objects() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "docs");
    let begin = |path: &str| Call::new("POST", path).query("uploads", "");
    let encrypted = begin("docs/a/safe").header("x-amz-server-side-encryption", "AES256");
    send(&server.client, &encrypted);
    let all = "find --unencrypted --versions --all-accounts";
    must_run(&mut cairn(&server, all));

    send(&server.client, &begin("docs/b/clear"));
    for words in [all, "find --unencrypted s3://docs/b/"] {
        let said = must_fail(&mut cairn(&server, words));
        assert!(said.contains("docs has open multipart uploads"), "{said}");
    }
    must_run(&mut cairn(&server, "find --unencrypted s3://docs/a/"));
    must_run(&mut cairn(&server, "find --all-accounts"));
    let listed = must_run(&mut cairn(
        &server,
        "admin bucket abort-uploads docs --dry-run",
    ));
    assert!(listed.contains("b/clear"), "{listed}");
    must_run(&mut cairn(&server, "admin bucket abort-uploads docs"));
    must_run(&mut cairn(&server, all));
}

#[test]
fn the_audit_log_names_objects_and_chunks_that_were_read() {
    let mut site = Site::new(1);
    let file = site.home().join("audit.log");
    site.arguments = vec!["--audit-reads".to_owned()];
    site.refuses("there is no audit log");
    site.arguments
        .extend(["--audit-log".to_owned(), file.display().to_string()]);
    let server = site.start();
    make_bucket(&server.client, "docs");
    must_put(&server.client, "docs/file", &vec![7; 200_000]);
    let listed = send(&server.client, &Call::new("GET", "cas/objects/docs/file"));
    let hash = listed["chunks"][0]["sha256"]
        .as_str()
        .expect("the object has a chunk");
    send(
        &server.client,
        &Call::new("GET", &format!("cas/chunks/{hash}")),
    );
    must_run(&mut cairn(&server, "find --all-accounts"));
    server.stop();
    let mut lines = json_lines(&std::fs::read_to_string(&file).expect("the file is accessible"));
    lines.retain(|line| line["event"] == "read");
    let read: Vec<_> = lines
        .iter()
        .map(|line| json!([line["bucket"], line["key"], line["targets"]]))
        .collect();
    let expected = json!([
        ["docs", "file", null],
        [null, null, [{ "kind": "chunk", "name": hash }]],
        [null, null, [{ "kind": "bucket", "name": "docs" }]],
    ]);
    assert_eq!(json!(read), expected);
}
