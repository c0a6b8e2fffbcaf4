//! Compressed chunks: the data of feature level 17.
//!
//! `level-17/compressed.tar.gz` has the directory that [`a_new_store_compresses_a_bucket`] leaves. With an absolute path in
//! `CAIRN_ARCHIVE`, the test packs it into this file.

use cairn_tests::log_files;
use cairn_tests::server::Server;
use cairn_tests::tools::must_run;

use crate::bucket_snapshots::site;
use crate::growth::archive_if_asked;
use crate::release;

fn must_be_there(server: &Server<'_>) {
    log_files::must_be_compressed(&server.client);
    let shown = must_run(&mut server.admin(&["bucket", "compression"]));
    assert!(shown.contains("\nlogs\ton\t3."), "{shown}");
}

#[test]
fn a_new_store_compresses_a_bucket() {
    let site = site();
    let server = site.start();
    log_files::write(&server.client);
    let shown = must_run(&mut server.admin(&["bucket", "compression", "logs", "on"]));
    assert!(shown.starts_with("logs\ton"), "{shown}");
    log_files::compress(&server.client);
    must_be_there(&server);
    server.stop();
    archive_if_asked(&site, &["data"]);
}

#[test]
fn the_stored_rows_and_the_stored_entries_each_have_the_compressed_chunks() {
    for is_replayed in [false, true] {
        let site = site();
        release::unpack("../level-17/compressed.tar.gz", site.home());
        if is_replayed {
            std::fs::remove_dir_all(site.directories[0].join("metadata/gen-1")).unwrap();
        }
        must_be_there(&site.start());
    }
}
