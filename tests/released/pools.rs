//! Pools, kinds of disks and a recoding that is half done: the data of feature level 14.
//!
//! `level-14/four-directories.tar.gz` has the directories that [`a_new_store_is_stopped_in_the_middle_of_a_recoding`] leaves.
//! With an absolute path in `CAIRN_ARCHIVE`, the test packs them into this file. `STANDARD` is on its way from 1+0 to 2+2.
//! `GLACIER` has 1+1 on the hard disks `c` and `d`, and shares one chunk with `STANDARD`.

use cairn_compat_suite::Call;
use cairn_tests::s3;
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::Value;

use crate::growth::{admin, archive_if_asked, must_be_there, number, wait_for, write};
use crate::versions::send;
use crate::{clock, release};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
/// The objects of the class `GLACIER`, with the byte that they consist of. An object of `STANDARD` equals the first.
const COLD: [(&str, u8); 2] = [("grown/shared", 7), ("grown/cold", 200)];
const LENGTH: usize = 600_000;

fn use_directories(site: &mut Site, names: &[&str]) {
    site.directories = names.iter().map(|name| site.home().join(name)).collect();
}

/// Runs `cairn admin` with the words of a line.
pub(crate) fn run(server: &Server<'_>, line: &str) -> String {
    must_run(&mut server.admin(&line.split(' ').collect::<Vec<_>>()))
}

/// A text in the answer of a command.
pub(crate) fn text<'a>(document: &'a Value, pointer: &str) -> &'a str {
    document
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

#[test]
fn a_new_store_is_stopped_in_the_middle_of_a_recoding() {
    let mut site = Site::new(0);
    use_directories(&mut site, &NAMES);
    site.add_arguments(&["--coding", "1+0"]);
    let server = site.start();
    write(&server);
    site.wait_for_output("`cairn admin coding set 2+2`");
    let cluster = admin(&server, &["cluster"]);
    for (disk, kind) in ["ssd", "ssd", "hdd", "hdd"].into_iter().enumerate() {
        let id = text(&cluster, &format!("/disks/{disk}/id"));
        run(&server, &format!("disk kind {id} {kind}"));
    }
    let refusal = must_fail(&mut server.admin(&["coding", "set", "2+1", "--disk-kind", "hdd"]));
    assert!(
        refusal.contains("needs 3 disks of the kind hdd"),
        "{refusal}"
    );
    run(&server, "coding set 1+1 --class GLACIER --disk-kind hdd");
    let refusal =
        must_fail(&mut server.admin(&["disk", "kind", text(&cluster, "/disks/3/id"), "ssd"]));
    assert!(refusal.contains("GLACIER would have too few"), "{refusal}");
    for (path, byte) in COLD {
        let put = s3::put(path, vec![byte; LENGTH]).header("x-amz-storage-class", "GLACIER");
        send(&server.client, &put, 200);
    }
    let plan = run(&server, "coding set 2+2 --dry-run");
    assert!(
        plan.contains("survives the loss of any 2 of 4 directories"),
        "{plan}"
    );
    assert!(!run(&server, "coding list").contains("2+2"));
    run(&server, "repair --rate 400kB");
    run(&server, "coding set 2+2");
    wait_for(&server, "repair", "a chunk is recoded", |state| {
        number(state, "/old_codings/0/chunks") < 39
    });
    server.stop();
    archive_if_asked(&site, &NAMES);
}

#[test]
fn a_stored_recoding_goes_on() {
    let mut site = Site::new(0);
    release::unpack("../level-14/four-directories.tar.gz", site.home());
    use_directories(&mut site, &NAMES);
    let server = site.start();
    site.wait_for_output("still has the old coding 1+0");
    assert_eq!(
        number(&admin(&server, &["cluster"]), "/survival/losses_now"),
        0
    );
    must_be_there(&server);
    clock::accept(&server.client);
    run(&server, "repair --rate unlimited");
    wait_for(
        &server,
        "repair",
        "all data of STANDARD survives two losses",
        |state| {
            number(state, "/protection/0/spare") == 1 && number(state, "/protection/0/chunks") == 1
        },
    );
    server.stop();

    use_directories(&mut site, &["c", "d"]);
    site.confirm_start_on(0);
    let server = site.start();
    must_be_there(&server);
    for (path, byte) in COLD {
        assert!(send(&server.client, &Call::new("GET", path), 200).body == vec![byte; LENGTH]);
    }
}
