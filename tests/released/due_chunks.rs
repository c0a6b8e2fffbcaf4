//! Chunks that wait for the first coding of their class: the data of feature level 21.
//!
//! `level-21/due-chunks.tar.gz` has the directories that [`a_new_store_is_stopped_with_chunks_that_are_due`] leaves. With an
//! absolute path in `CAIRN_ARCHIVE`, the test packs them into this file.

use cairn_compat_suite::Call;
use cairn_tests::s3;
use cairn_tests::server::{Server, Site};

use crate::growth::{admin, archive_if_asked, number, wait_for};
use crate::pools::run;
use crate::versions::send;
use crate::{clock, release};

const NAMES: [&str; 3] = ["a", "b", "c"];
const OBJECTS: u8 = 12;
const LENGTH: usize = 600_000;
const WAITING: &str = "/old_codings/0/chunks";

fn use_directories(site: &mut Site, names: &[&str]) {
    site.directories = names.iter().map(|name| site.home().join(name)).collect();
}

fn must_be_there(server: &Server<'_>) {
    for byte in 1..=OBJECTS {
        let get = Call::new("GET", &format!("cold/{byte}"));
        assert!(send(&server.client, &get, 200).body == vec![byte; LENGTH]);
    }
}

#[test]
#[ignore = "long: creates the fixture"]
fn a_new_store_is_stopped_with_chunks_that_are_due() {
    let mut site = Site::new(0);
    use_directories(&mut site, &NAMES);
    site.add_arguments(&["--coding", "1+0"]);
    let server = site.start();
    s3::make_bucket(&server.client, "cold");
    for byte in 1..=OBJECTS {
        let put = s3::put(&format!("cold/{byte}"), vec![byte; LENGTH]);
        send(
            &server.client,
            &put.header("x-amz-storage-class", "GLACIER"),
            200,
        );
    }
    run(&server, "repair --rate 100kB");
    run(&server, "coding set 2+1 --class GLACIER");
    wait_for(&server, "repair", "chunks are due", |state| {
        state.pointer(WAITING).is_some()
    });
    server.stop();
    archive_if_asked(&site, &NAMES);
}

#[test]
fn stored_chunks_that_are_due_get_their_coding() {
    let mut site = Site::new(0);
    release::unpack("../level-21/due-chunks.tar.gz", site.home());
    use_directories(&mut site, &NAMES);
    let server = site.start();
    assert!(number(&admin(&server, &["repair"]), WAITING) > 0);
    must_be_there(&server);
    clock::accept(&server.client);
    run(&server, "repair --rate unlimited");
    wait_for(&server, "repair", "no chunk is due", |state| {
        state.pointer(WAITING).is_none()
    });
    server.stop();

    use_directories(&mut site, &["b", "c"]);
    must_be_there(&site.start());
}
