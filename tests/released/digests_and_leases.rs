//! What feature level 13 stores besides safe merges: digests with kinds and salts, and leases with a target.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Client, xml};
use cairn_receipts::ReceiptLogs;
use cairn_tests::binary;
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::sites::SitePair;
use cairn_tests::tools::must_run;
use cairn_tlog::Entry;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::receipts::{LOG, admin, receipt};

const CONTENT: &[u8] = &[b'p'; 5_000];
const LEASED: &[u8] = &[b'l'; 6_000];
const ENCRYPTION: &str = "x-amz-server-side-encryption";

fn member(client: &Client, call: Call, path: &str) -> String {
    let answer = xml::parse(&SitePair::must(client, call).text()).expect("the answer is XML");
    answer.texts(path).concat()
}

fn for_target(call: Call) -> Call {
    call.header("x-cairn-target", "proven/leased")
}

/// Writes at the east. The log is at the west, so its kinds have travelled between the sites.
pub(crate) fn store(pair: &SitePair) {
    let east = &pair.east;
    make_bucket(east, "proven");
    make_bucket(east, "logs");
    pair.settle();
    admin::<Value>(
        &pair.west,
        "PUT",
        LOG,
        &json!({"to": "logs", "every_seconds": 1}),
    );
    must_put(east, "proven/plain", CONTENT);
    SitePair::must(
        east,
        put("proven/secret", CONTENT.to_vec()).header(ENCRYPTION, "AES256"),
    );
    let begin = Call::new("POST", "proven/parts").query("uploads", "");
    let upload = member(east, begin.header(ENCRYPTION, "AES256"), "UploadId");
    let part = put("proven/parts", CONTENT.to_vec()).query("uploadId", &upload);
    SitePair::must(east, part.query("partNumber", "1"));
    let chunk = format!("cas/chunks/{}", hex::encode(Sha256::digest(LEASED)));
    SitePair::must(east, for_target(put(&chunk, LEASED.to_vec())));
    pair.settle();
    receipt(&pair.west, "key", "secret");
}

/// Checks the stored receipts, and those that come from the stored rows of an object and of a part.
pub(crate) fn check_receipts(pair: &SitePair, home: &Path) {
    let east = &pair.east;
    let upload = member(
        east,
        Call::new("GET", "proven").query("uploads", ""),
        "Upload/UploadId",
    );
    let of_upload = |method| Call::new(method, "proven/parts").query("uploadId", &upload);
    let etag = member(east, of_upload("GET"), "Part/ETag");
    let part = format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
    SitePair::must(
        east,
        of_upload("POST").body(format!(
            "<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
        )),
    );
    SitePair::must(
        east,
        Call::new("PUT", "proven/copy").header("x-amz-copy-source", "proven/secret"),
    );
    pair.settle();
    let report: ReceiptLogs = admin(&pair.west, "GET", LOG, &Value::Null);
    std::fs::write(home.join("file"), CONTENT).expect("the file is written");
    for (key, kind) in [
        ("plain", "bytes"),
        ("secret", "salted"),
        ("parts", "list:1x5000s"),
        ("copy", "salted"),
    ] {
        let receipt = receipt(&pair.west, "key", key);
        let entry = Entry::parse(receipt.entry().expect("it has its entry")).expect("an entry");
        assert_eq!(entry.digest_kind, kind);
        std::fs::write(home.join("receipt"), receipt.to_string()).expect("the file is written");
        let head = Call::new("HEAD", &format!("proven/{key}"));
        let head = SitePair::must(&pair.west, head.header("x-cairn-salt-mode", "ENABLED"));
        let salt = head.header("x-cairn-digest-salt");
        let mut verify = Command::new(binary::cairn());
        verify.args(["verify", "receipt", "file", "--key", &report.log.key]);
        verify.args(salt.map(|salt| format!("--salt={salt}")));
        must_run(verify.current_dir(home));
    }
}

/// Checks that the lease ends with its target, and is counted until then.
pub(crate) fn check_lease(client: &Client) {
    let leased = || {
        SitePair::field(
            client,
            Call::new("GET", "v1/accounts/root/usage"),
            "/leased_bytes",
        )
    };
    // The stored lease may have reached its time. This renews it or makes it again, and it must count once.
    let chunk = format!("cas/chunks/{}", hex::encode(Sha256::digest(LEASED)));
    SitePair::must(client, for_target(put(&chunk, LEASED.to_vec())));
    assert_eq!(leased(), LEASED.len());
    SitePair::must(client, for_target(Call::new("DELETE", "cas/leases")));
    assert_eq!(leased(), 0);
}
