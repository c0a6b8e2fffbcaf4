//! A client that a load balancer sends to another site.

use cairn_compat_suite::sigv4::Credentials;
use cairn_compat_suite::{Call, Client, Response};
use cairn_tests::sites::iam;
use cairn_tests::tools::must_run;

use super::pair::{Pair, Place, join, token, wait_until};
use crate::replication::bucket::{self, must, object, put, send};

fn element(response: &Response, name: &str) -> String {
    let text = response.text();
    let (_, rest) = text.split_once(&format!("<{name}>")).expect(&text);
    rest.split('<').next().unwrap_or_default().to_owned()
}

fn keys_in(response: &Response) -> Credentials {
    Credentials {
        access_key: element(response, "AccessKeyId"),
        secret_key: element(response, "SecretAccessKey"),
    }
}

/// Asks for temporary credentials, and returns a request that reads an object with them.
fn temporary(site: &Client, keys: &Credentials, command: &str) -> Call {
    let issued = must(site, &iam::sts_call(command, keys));
    iam::with_session(object("GET", "a"), &issued.text()).expect("the response has credentials")
}

/// Creates a user and a role that may do everything. Returns the keys, and the commands for each kind of session.
fn reader(site: &Client) -> (Credentials, [String; 3]) {
    put(site, "a", "text");
    let run = |command: &str| must(site, &iam::call(command));
    let policy =
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}"#;
    let user = element(&run("CreateUser UserName=reader"), "Arn");
    let trust = serde_json::json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Principal": {"AWS": user}, "Action": "sts:AssumeRole"},
    ]});
    let role = element(
        &run(&format!(
            "CreateRole RoleName=reading AssumeRolePolicyDocument={trust}"
        )),
        "Arn",
    );
    run(&format!(
        "PutRolePolicy RoleName=reading PolicyName=read PolicyDocument={policy}"
    ));
    run("AttachUserPolicy UserName=reader PolicyArn=arn:aws:iam::aws:policy/AdministratorAccess");
    let commands = [
        "GetSessionToken".to_owned(),
        format!("GetFederationToken Name=guest Policy={policy}"),
        format!("AssumeRole RoleArn={role} RoleSessionName=test"),
    ];
    (keys_in(&run("CreateAccessKey UserName=reader")), commands)
}

fn must_work(site: &Client, read: &Call) {
    wait_until("the credentials work", || send(site, read).status == 200);
}

fn must_end(site: &Client, read: &Call) {
    wait_until("the credentials are refused", || {
        send(site, read).text().contains("InvalidToken")
    });
}

#[test]
fn temporary_credentials_outlast_their_site_but_not_a_revocation() {
    let places = Place::two();
    let mut pair = Pair::joined(&places);
    let (keys, commands) = reader(pair.here());
    pair.settle();
    pair.set_cut(true);
    let reads = commands.map(|command| temporary(pair.here(), &keys, &command));
    let of_root = temporary(pair.here(), pair.here().credentials(), "GetSessionToken");
    must(pair.here(), &of_root);
    pair.east.kill_nine_now();
    pair.kill_and_start_west();
    for read in &reads {
        assert_eq!(must(pair.there(), read).text(), "text");
    }
    assert_eq!(
        element(&send(pair.there(), &of_root), "Code"),
        "InvalidToken"
    );

    for command in [
        &format!(
            "DeleteAccessKey UserName=reader AccessKeyId={}",
            keys.access_key
        ),
        "DeleteRolePolicy RoleName=reading PolicyName=read",
        "DeleteRole RoleName=reading",
    ] {
        must(pair.there(), &iam::call(command));
    }
    for read in &reads {
        must_end(pair.there(), read);
    }
}

#[test]
fn the_session_of_a_role_has_the_chunks_of_its_own_account_at_another_site() {
    const CHUNK: &str =
        "cas/chunks/ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    const SECRET: &str = "a-secret-key";
    let places = Place::two();
    let pair = Pair::start(&places);
    pair.join();
    // Each site gives its next domain to another account.
    pair.set_cut(true);
    for (site, name) in [(&pair.east, "alice"), (&pair.west, "bob")] {
        must_run(&mut site.admin(&[
            "user",
            "add",
            name,
            "--access-key",
            name,
            "--secret-key",
            SECRET,
        ]));
    }
    pair.set_cut(false);
    let alice = pair.here().with_credentials("alice", SECRET);
    bucket::create(&alice);
    let (keys, [.., assume]) = reader(&alice);
    let mut read = temporary(&alice, &keys, &assume);
    must_work(pair.there(), &read);
    read.path = format!("/{CHUNK}");
    for (name, status) in [("bob", 404), ("alice", 200)] {
        let owner = pair.there().with_credentials(name, SECRET);
        must(&owner, &Call::new("PUT", CHUNK).body("abc"));
        assert_eq!(send(pair.there(), &read).status, status);
    }
}

#[test]
fn a_removal_replaces_the_keys_of_all_sites() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let (keys, [.., assume]) = reader(pair.here());
    let place = Place::new();
    let north = place.site.start();
    must_run(&mut join(
        &north,
        &token(&pair.east, &places[0]),
        "north",
        &place.address(),
    ));
    let old = temporary(pair.here(), &keys, &assume);
    must_work(&north.client, &old);
    let of_north = temporary(&north.client, &keys, &assume);
    must_work(pair.here(), &of_north);
    must_work(pair.there(), &old);

    must_run(&mut pair.east.site(&["remove", "north", "--force"]));
    let new = temporary(pair.here(), &keys, &assume);
    for site in [pair.here(), pair.there()] {
        must_end(site, &old);
        must_end(site, &of_north);
        must_work(site, &new);
    }
    must_work(pair.here(), &temporary(pair.there(), &keys, &assume));
    assert_eq!(element(&send(&north.client, &new), "Code"), "InvalidToken");
}

#[test]
fn an_upload_that_is_continued_at_another_site_is_told_its_own() {
    let places = Place::two();
    let pair = Pair::joined(&places);
    let begin = object("POST", "long").query("uploads", "");
    let id = element(&must(pair.here(), &begin), "UploadId");
    assert_ne!(element(&must(pair.there(), &begin), "UploadId"), id);
    let call = |method| object(method, "long").query("uploadId", &id);
    let part = call("PUT").query("partNumber", "1").body("part");
    let etag = must(pair.here(), &part).header("etag").unwrap().to_owned();
    let complete = call("POST").body(format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    ));
    put(pair.there(), "a", "text");
    let copy = call("PUT")
        .query("partNumber", "2")
        .header("x-amz-copy-source", "photos/a");
    for request in [&part, &copy, &call("GET"), &complete, &call("DELETE")] {
        let refusal = send(pair.there(), request);
        assert_eq!(element(&refusal, "Code"), "NoSuchUpload");
        assert!(element(&refusal, "Message").contains("the site east"));
    }
    must(pair.here(), &complete);
    assert!(!element(&send(pair.here(), &part), "Message").contains("site"));
    pair.assert_equal();
    must_run(&mut pair.west.site(&["remove", "east"]));
    assert!(
        send(pair.there(), &part)
            .text()
            .contains("east, which was removed")
    );
}
