//! What an auditor learns from `cairn verify`.

use cairn_compat_suite::xml;
use cairn_receipts::LogState;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

use super::store::*;

#[test]
fn an_audit_of_a_bucket_needs_all_logs_all_entries_and_the_newest_checkpoint() {
    let site = Site::new(1);
    let server = site.start();
    let home = site.home();
    let client = &server.client;
    create(client);
    let first_key = enable(&server);
    save(home, "first", receipt(client, &put(client, "a")));
    admin(&server, &["disable", BUCKET]);
    let closed = wait_for(client, "the log is closed", |report| {
        report.state == LogState::Closed
    });
    let key = enable(&server);
    let early = receipt(client, &put(client, "b"));
    receipt(client, &put(client, "c"));
    let log = copy(client, &home.join("copy"));

    refuses(
        home,
        &format!("verify copy/photos --key {key}"),
        "no given key",
    );
    let line = format!("verify copy/photos --key {key} --key {first_key}");
    let said = cairn(home, &format!("{line} --extends first"));
    for part in ["state\tclosed", "state\topen", "\t3\tstore", "extends\t2"] {
        says(&said, part);
    }
    save(&log, "checkpoint", early.split_once("\n\n").unwrap().1);
    refuses(home, &line, "is older than its file");
    let line = format!("{line} --allow-newer-files");
    says(&cairn(home, &line), "allowed\tthe checkpoint");
    std::fs::remove_dir_all(home.join("copy").join(closed.log.prefix)).unwrap();
    refuses(home, &line, "no copy of the log");
    std::fs::remove_dir_all(log.join("tile/entries")).unwrap();
    refuses(home, &line, "lacks entries");
    says(
        &cairn(home, &format!("{line} --allow-removed")),
        "removed\t2",
    );
}

#[test]
fn a_file_fits_the_receipt_of_a_copied_range_and_that_of_its_deletion_says_so() {
    let site = Site::new(1);
    let server = site.start();
    let home = site.home();
    let client = &server.client;
    create(client);
    let key = enable(&server);
    let bytes: Vec<u8> = (0..=250).cycle().take(300_000).collect();
    save(home, "file", &bytes[1_000..]);
    must(client, &object("PUT", "source").body(bytes));
    let member = |call, name| {
        let answer = xml::parse(&must(client, &call).text()).unwrap();
        answer.texts(name).concat()
    };
    let upload = member(object("POST", "copy").query("uploads", ""), "UploadId");
    let part = object("PUT", "copy")
        .query("uploadId", &upload)
        .query("partNumber", "1")
        .header("x-amz-copy-source", "photos/source")
        .header("x-amz-copy-source-range", "bytes=1000-299999");
    let etag = member(part, "ETag");
    let parts = format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
    let parts = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    must(
        client,
        &object("POST", "copy")
            .query("uploadId", &upload)
            .body(parts),
    );

    let line = format!("verify receipt file --key {key}");
    let copied = must_run(&mut server.receipt(&["get", BUCKET, "copy"]));
    save(home, "receipt", &copied);
    says(&cairn(home, &line), "file has this content");
    let version = &entry(&copied)["version"];
    let deletion = object("DELETE", "copy").query("versionId", version.as_str().unwrap());
    save(home, "receipt", receipt(client, &change(client, &deletion)));
    let said = cairn(home, &line);
    says(&said, "that this change has deleted");
    assert!(!said.contains("has this content"));
}
