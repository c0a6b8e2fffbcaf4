//! A new server serves S3 and the chunk API.

use cairn_compat_suite::checksums::sha256_hex;
use cairn_compat_suite::{Call, Signing, runner};
use cairn_tests::content::Piece;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::s3;
use cairn_tests::tools::{must_fail, must_run};

use crate::new_site;

#[test]
fn the_main_s3_operations_behave_as_aws_documents() {
    let site = new_site(1);
    let server = site.start();
    let client = server.client.with_patience(HANG_LIMIT);
    for operation in [
        "CreateBucket",
        "PutObject",
        "GetObject",
        "HeadObject",
        "CopyObject",
        "ListObjectsV2",
        "CompleteMultipartUpload",
        "DeleteObject",
        "DeleteBucket",
    ] {
        let mut report = Vec::new();
        let score = runner::run(&client, &format!("{operation}/"), &mut report).unwrap();
        let report = String::from_utf8_lossy(&report);
        assert!(
            score.ran > 0 && score.passed == score.ran,
            "{operation}: {report}"
        );
    }
    server.stop();
}

#[test]
fn a_chunk_is_stored_only_under_its_hash_and_survives_a_kill() {
    let site = new_site(3);
    let chunk = Piece {
        seed: 1,
        length: 300_001,
    }
    .bytes();
    let path = format!("cas/chunks/{}", sha256_hex(&chunk));
    let get = Call::new("GET", &path);

    let server = site.start();
    let status = |call: &Call| s3::send_when_available(&server.client, call).status;
    assert_eq!(status(&s3::put(&path, b"other bytes".to_vec())), 400);
    assert_eq!(status(&get), 404);
    assert_eq!(status(&s3::put(&path, chunk.clone())), 201);
    assert_eq!(status(&get.clone().signing(Signing::None)), 401);
    server.kill_nine();

    let server = site.start();
    let response = s3::send_when_available(&server.client, &get);
    assert_eq!(response.status, 200);
    assert!(response.body == chunk, "the chunk has other bytes");
}

#[test]
fn only_a_debug_server_says_that_it_is_slow() {
    let mut site = new_site(1);
    site.program = Some(env!("CARGO_BIN_EXE_cairn").into());
    site.start().stop();
    let warnings = site.printed().matches("cargo build --release").count();
    assert_eq!(warnings, usize::from(cfg!(debug_assertions)));
}

#[test]
fn target_leases_end_after_a_confirmation_and_account_leases_stay() {
    let site = new_site(1);
    let server = site.start();
    s3::make_bucket(&server.client, "media");
    let put = |chunk: Vec<u8>| s3::put(&format!("cas/chunks/{}", sha256_hex(&chunk)), chunk);
    let for_target = put(vec![1; 5_000]).header("x-cairn-target", "media/film");
    for call in [for_target, put(vec![2; 7_000])] {
        assert_eq!(s3::send_when_available(&server.client, &call).status, 201);
    }
    let list = || must_run(&mut server.admin(&["lease", "list"]));
    let end = |account| server.admin(&["lease", "end", "--account", account]);
    assert!(must_fail(&mut end("root")).contains("--yes"));
    assert!(must_fail(end("nobody").arg("--yes")).contains("no account"));
    assert_eq!(list().trim(), "root\t12000 bytes");
    let said = must_run(end("root").arg("--yes"));
    assert!(said.contains("Ended 1 target lease of"), "{said}");
    assert!(said.contains("Still leased: 7000 bytes"), "{said}");
    assert_eq!(list().trim(), "root\t7000 bytes");
    server.stop();
}
