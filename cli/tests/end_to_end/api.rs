//! A new server serves S3 and the chunk API.

use cairn_compat_suite::checksums::sha256_hex;
use cairn_compat_suite::{Call, Signing, runner};
use cairn_tests::content::Piece;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::s3;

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
