//! Service accounts, keys that expire, named administrators, a claim mapping and a counted upload: the data of feature level 23.
//!
//! `def471f2/service-accounts.tar.gz` is a directory of release 0.2.0, which gave each service account a copy of its user's
//! policies. The user `anna` could read `copied` and `denied` when the [service accounts](COPIES) were created. Afterwards she got
//! `later`, her home and `IAMFullAccess`, and a bucket policy denied her `denied`, allowed her `granted`, and allowed `named` to
//! the service account `plain`.
//!
//! `level-23/organisations.tar.gz` has the directory that [`service_accounts_of_a_release_gain_nothing_by_the_upgrade`] leaves.
//! With an absolute path in `CAIRN_ARCHIVE`, the test packs it into this file.

use cairn_compat_suite::{Call, Client};
use cairn_tests::sites::{SitePair, iam};
use serde_json::{Value, json};

use crate::growth::archive_if_asked;
use crate::replication::one_directory;
use crate::versions::{as_released, send};
use crate::{clock, release};

const OBJECTS: [&str; 6] = ["copied", "denied", "granted", "home/anna", "later", "named"];
/// The service accounts of the release, each with what it may do after the upgrade.
const COPIES: [(&str, &str); 5] = [
    ("plain", "copied named"),
    ("limited", ""),
    ("imported", "copied"),
    ("ending", "copied"),
    ("ofroot", "copied denied granted home/anna later named"),
];
/// Nothing contacts this provider.
const ISSUER: &str = "https://id.example.com";
const FAR: &str = "2200-01-01T00:00:00.000Z";

fn statement(effect: &str, objects: &[&str]) -> Value {
    let arn = |object: &&str| format!("arn:aws:s3:::files/{object}");
    let resources: Vec<String> = objects.iter().map(arn).collect();
    json!({ "Effect": effect, "Action": ["s3:GetObject"], "Resource": resources })
}

fn policy(statements: &[Value]) -> Value {
    json!({ "Version": "2012-10-17", "Statement": statements })
}

fn reading(objects: &[&str]) -> String {
    policy(&[statement("Allow", objects)]).to_string()
}

/// Carries out an operation of IAM in the account `root`.
fn manage(root: &Client, operation: &str, parameters: &Value) {
    let call = Call::new("POST", &format!("v1/accounts/root/{operation}"));
    send(root, &call.body(parameters.to_string()), 200);
}

/// Returns parameters with an access key, whose secret key follows from it.
fn with_key(key: &str, mut parameters: Value) -> Value {
    if let Some(members) = parameters.as_object_mut() {
        members.insert("AccessKeyId".to_owned(), key.into());
        members.insert("SecretAccessKey".to_owned(), format!("{key}-secret").into());
    }
    parameters
}

fn as_key(root: &Client, key: &str) -> Client {
    root.with_credentials(key, &format!("{key}-secret"))
}

fn add_user(root: &Client, name: &str, path: &str, objects: &[&str]) {
    manage(
        root,
        "CreateUser",
        &json!({ "UserName": name, "Path": path }),
    );
    manage(
        root,
        "CreateAccessKey",
        &with_key(name, json!({ "UserName": name })),
    );
    put_policy(root, name, "first", objects);
}

fn put_policy(root: &Client, user: &str, name: &str, objects: &[&str]) {
    let policy =
        json!({ "UserName": user, "PolicyName": name, "PolicyDocument": reading(objects) });
    manage(root, "PutUserPolicy", &policy);
}

/// Creates a service account as `mc` does.
fn add_service_account(root: &Client, key: &str, mut document: Value) {
    if let Some(members) = document.as_object_mut() {
        members.insert("accessKey".to_owned(), key.into());
        members.insert("secretKey".to_owned(), format!("{key}-secret").into());
    }
    let (secret, random) = (release::SECRET_KEY, [7; cairn_keys::DOCUMENT_RANDOM_LEN]);
    let sealed =
        cairn_keys::seal_document(secret.as_bytes(), &random, document.to_string().as_bytes());
    let call = Call::new("PUT", "minio/admin/v3/add-service-account");
    send(root, &call.body(sealed.expect("it is encrypted")), 200);
}

/// Returns the objects that an access key can read, and the administration that it can use.
fn rights(root: &Client, key: &str) -> Vec<&'static str> {
    let reads = OBJECTS.map(|object| (object, Call::new("GET", &format!("files/{object}"))));
    let others = [
        ("iam", iam::call("ListUsers")),
        ("cluster", Call::new("GET", "v1/cluster")),
    ];
    let client = as_key(root, key);
    let is_allowed = |call: &Call| match client.send(call).expect("the server answers").status {
        200 => true,
        403 => false,
        other => panic!("{key}: {} has the status {other}", call.path),
    };
    let all = reads.into_iter().chain(others);
    all.filter(|(_, call)| is_allowed(call))
        .map(|(name, _)| name)
        .collect()
}

fn write_new_records(root: &Client) {
    let own = policy(&[statement("Allow", &["denied", "later"])]);
    add_service_account(
        root,
        "new",
        json!({ "targetUser": "anna", "expiration": FAR }),
    );
    add_service_account(
        root,
        "newlimited",
        json!({ "targetUser": "anna", "policy": own }),
    );
    manage(
        root,
        "CreateAccessKey",
        &with_key("expired", json!({ "UserName": "anna" })),
    );
    let past = json!({ "UserName": "anna", "AccessKeyId": "expired", "Expiration": "2020-01-01T00:00:00Z" });
    manage(root, "UpdateAccessKey", &past);
    add_user(root, "auditor", "/", &["named"]);
    let policy = "arn:aws:iam::aws:policy/CairnReadOnlyAdministrator";
    manage(
        root,
        "AttachUserPolicy",
        &json!({ "UserName": "auditor", "PolicyArn": policy }),
    );
    let mapping =
        json!({ "issuer": ISSUER, "claim": "groups", "prefix": "s3-", "client_ids": ["app"] });
    let put = Call::new("PUT", "v1/claim-mappings");
    send(root, &put.body(mapping.to_string()), 200);
    send(
        root,
        &Call::new("POST", "files/open").query("uploads", ""),
        200,
    );
}

fn must_be_there(root: &Client) {
    let mappings = "v1/claim-mappings";
    SitePair::wait_for(root, mappings, "/mappings/0/issuer", &json!(ISSUER));
    SitePair::wait_for(root, mappings, "/mappings/0/prefix", &json!("s3-"));
    SitePair::wait_for(root, "v1/buckets/files/usage", "/open_uploads", &json!(1));
    let of_anna = "copied granted home/anna later iam";
    for (key, expected) in COPIES.into_iter().chain([
        ("anna", of_anna),
        ("new", of_anna),
        ("newlimited", "later"),
        ("expired", ""),
        ("auditor", "named iam cluster"),
    ]) {
        assert_eq!(rights(root, key).join(" "), expected, "{key}");
    }
    for key in ["ending", "new"] {
        let caller = send(&as_key(root, key), &Call::new("GET", "v1/caller"), 200);
        assert!(caller.text().contains(FAR), "{key}: {}", caller.text());
    }
}

#[test]
#[ignore = "long: makes the archive; stored_service_accounts_keep_their_permissions checks the rule"]
fn service_accounts_of_a_release_gain_nothing_by_the_upgrade() {
    let site = one_directory();
    release::unpack("../def471f2/service-accounts.tar.gz", site.home());
    let server = site.start();
    let root = as_released(&server);
    for (key, expected) in COPIES {
        assert_eq!(rights(&root, key).join(" "), expected, "{key}");
    }
    clock::accept(&root);
    write_new_records(&root);
    must_be_there(&root);
    server.stop();
    archive_if_asked(&site, &["one"]);
}

#[test]
fn stored_service_accounts_keep_their_permissions() {
    let site = one_directory();
    release::unpack("../level-23/organisations.tar.gz", site.home());
    let server = site.start();
    let root = as_released(&server);
    clock::accept(&root);
    must_be_there(&root);
    server.stop();
}
