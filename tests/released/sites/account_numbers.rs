//! Releases below feature level 19 give the first account of every bootstrap file the same number.
//!
//! `e6f3ea21/account-east.tar.gz` and `account-west.tar.gz` are stores of release 0.1.0. Each has such an account, whose ID and
//! access key are the name of the store, with a bucket of that name and the object `key`.

use cairn_compat_suite::xml;
use cairn_tests::sites::iam;

use super::*;

const SECRET: &str = "a-secret-key";
const SMALL_NUMBER: &str = "000000000002";

fn old_store(name: &str) -> Site {
    let site = one_directory();
    release::unpack(&format!("../e6f3ea21/account-{name}.tar.gz"), site.home());
    site
}

/// Creates a role that may use all buckets of its account, and returns the request that assumes it.
fn create_role(owner: &Client) -> Call {
    let trust = json!({"Statement": {"Effect": "Allow", "Principal": {"AWS": SMALL_NUMBER}, "Action": "sts:AssumeRole"}});
    for command in [
        &format!("CreateRole RoleName=all AssumeRolePolicyDocument={trust}"),
        "AttachRolePolicy RoleName=all PolicyArn=arn:aws:iam::aws:policy/AmazonS3FullAccess",
        "CreateUser UserName=admin",
        "AttachUserPolicy UserName=admin PolicyArn=arn:aws:iam::aws:policy/AdministratorAccess",
    ] {
        send(owner, &iam::call(command), 200);
    }
    let created = send(owner, &iam::call("CreateAccessKey UserName=admin"), 200);
    let created = xml::parse(&created.text()).expect("the response is XML");
    let field = |name| {
        created
            .texts(&format!("CreateAccessKeyResult/AccessKey/{name}"))
            .concat()
    };
    let user = owner.with_credentials(&field("AccessKeyId"), &field("SecretAccessKey"));
    let assume =
        format!("AssumeRole RoleArn=arn:aws:iam::{SMALL_NUMBER}:role/all RoleSessionName=test");
    iam::sts_call(&assume, user.credentials())
}

/// Returns a request of a session whose policy denies it by the number of its account.
fn denied_read(site: &Client, assume: Call) -> Call {
    let condition = json!({"StringEquals": {"aws:PrincipalAccount": SMALL_NUMBER}});
    let policy = json!({"Statement": [
        {"Effect": "Allow", "Action": "*", "Resource": "*"},
        {"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition},
    ]});
    let issued = send(site, &assume.query("Policy", &policy.to_string()), 200);
    iam::with_session(Call::new("GET", "west/key"), &issued.text()).expect("it has credentials")
}

#[test]
#[ignore = "long: waits for a join with new numbers; join_check::tests, apply::tests::sites::accounts and sts::tests::roles check the rules"]
fn accounts_that_had_one_number_stay_apart_and_so_do_their_sessions() {
    let mut sites = NAMES.map(old_store);
    let [first, second] = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    let [east, west] = &clients;
    let owner = west.with_credentials("west", SECRET);
    assert!(get(&owner, "v1/caller").contains(SMALL_NUMBER));
    clients.iter().for_each(clock::accept);
    let assume = create_role(&owner);
    let session = send(west, &assume, 200).text();
    let denied = denied_read(west, assume);
    send(west, &denied, 403);
    let token = admin(
        east,
        "POST",
        "v1/site/token",
        &json!({"name": "east", "addresses": [first]}),
    );
    let mut joining = json!({"token": token["token"], "name": "west", "addresses": [second]});
    for (option, reason) in [("renumber", "--renumber"), ("allow_access", "replace it")] {
        let refusal = send(
            west,
            &Call::new("POST", "v1/site/join").body(joining.to_string()),
            409,
        )
        .text();
        assert!(refusal.contains(reason), "{refusal}");
        joining[option] = true.into();
    }
    admin(west, "POST", "v1/site/join", &joining);
    settle(&clients);
    send(west, &denied, 400);
    for bucket in NAMES {
        let read = Call::new("GET", &format!("{bucket}/key"));
        let status = |account| if account == bucket { 200 } else { 403 };
        for client in &clients {
            for account in NAMES {
                send(
                    &client.with_credentials(account, SECRET),
                    &read,
                    status(account),
                );
            }
        }
        send(
            west,
            &iam::with_session(read, &session).unwrap(),
            status("west"),
        );
    }
    servers.into_iter().for_each(Server::stop);
}
