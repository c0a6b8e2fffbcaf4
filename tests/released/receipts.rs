//! Logs of receipts with a change that waits, and a witness: the data of feature level 11.
//!
//! `level-11/one-directory.tar.gz` is the directory that [`a_new_store_gets_logs`] leaves. With an absolute path in
//! `CAIRN_ARCHIVE`, the test packs it into this file. The file `cairn-directories`, with the path of the temporary folder,
//! was emptied afterwards.

use std::path::Path;

use cairn_compat_suite::{Call, Client};
use cairn_receipts::{ReceiptLogs, WitnessReport};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tlog::witness::origin_hash;
use cairn_tlog::{Checkpoint, Policy, Receipt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::replication::{new_directory, one_directory};
use crate::versions::{as_released, pack, send};
use crate::{clock, release};

pub(crate) const LOG: &str = "v1/buckets/proven/receipts";

pub(crate) fn admin<T: DeserializeOwned>(
    client: &Client,
    method: &str,
    path: &str,
    document: &Value,
) -> T {
    let body = if document.is_null() {
        String::new()
    } else {
        document.to_string()
    };
    let answer = send(client, &Call::new(method, path).body(body), 200);
    serde_json::from_slice(&answer.body).expect("the answer has its form")
}

pub(crate) fn receipt(client: &Client, name: &str, value: &str) -> Receipt {
    let call = Call::new("GET", "v1/receipts")
        .query("bucket", "proven")
        .query(name, value);
    eventually("there is a receipt", HANG_LIMIT, || {
        let text = client
            .send(&call.clone().query("wait", "10"))
            .expect("the server answers")
            .text();
        Receipt::parse(&text).map_err(|_| text)
    })
}

/// The object `logs/policy` has the keys that the store had when it was made.
fn must_go_on(client: &Client) {
    let policy = Policy::parse(&send(client, &Call::new("GET", "logs/policy"), 200).text())
        .expect("a policy");
    admin::<Value>(client, "POST", "v1/jobs/receipts/resume", &Value::Null);
    let waiting = receipt(client, "key", "waits");
    policy
        .signers(waiting.checkpoint())
        .expect("the log has its key");
    let path = format!(
        "v1/witness/{}/checkpoint",
        origin_hash(&waiting.checkpoint().head().origin)
    );
    let witnessed = Checkpoint::parse(&send(client, &Call::new("GET", &path), 200).text())
        .expect("a checkpoint");
    policy.verify(&witnessed).expect("the witness has signed");
    let extension = receipt(client, "extends", &witnessed.head().size.to_string());
    extension
        .check_extends(witnessed.head())
        .expect("the log has its first entries");
    let witness: WitnessReport = admin(client, "GET", "v1/witness", &Value::Null);
    assert_eq!(
        witness.key,
        policy.witnesses().first().map(|one| one.key.to_string())
    );
}

#[test]
fn a_new_store_gets_logs() {
    let site = new_directory();
    let server = site.start();
    let client = &as_released(&server);
    ["proven", "logs"]
        .into_iter()
        .for_each(|bucket| make_bucket(client, bucket));
    let ReceiptLogs { log, .. } = admin(
        client,
        "PUT",
        LOG,
        &json!({"to": "logs", "every_seconds": 1}),
    );
    let witness: WitnessReport = admin(client, "PUT", "v1/witness", &json!({"name": "self"}));
    admin::<Value>(
        client,
        "POST",
        "v1/witness/logs",
        &json!({"key": log.key, "trusted": true}),
    );
    let policy = format!(
        "log {}\nwitness self {}\nquorum self\n",
        log.key,
        witness.key.unwrap()
    );
    must_put(client, "logs/policy", policy.as_bytes());
    must_put(client, "proven/first", b"first");
    let submission = format!("old 0\n\n{}", receipt(client, "key", "first").checkpoint());
    send(
        client,
        &Call::new("POST", "v1/witness/add-checkpoint").body(submission),
        200,
    );
    admin::<Value>(client, "POST", "v1/jobs/receipts/pause", &Value::Null);
    server.stop();
    let server = site.start();
    send(
        &as_released(&server),
        &put("proven/waits", b"waits".to_vec()),
        200,
    );
    server.stop();
    if let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") {
        pack(site.home(), Path::new(&archive));
    }
    must_go_on(&as_released(&site.start()));
}

#[test]
fn stored_logs_go_on_with_their_keys() {
    let site = one_directory();
    release::unpack("../level-11/one-directory.tar.gz", site.home());
    let server = site.start();
    clock::accept(&as_released(&server));
    must_go_on(&as_released(&server));
}
