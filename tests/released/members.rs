//! Members that are lost, superseded or returning: the cluster data of feature level 21.
//!
//! `level-21/cluster-members.tar.gz` has the directories that [`a_new_cluster_loses_a_machine_and_is_restored`] leaves.
//! With an absolute path in `CAIRN_ARCHIVE`, the test packs them into this file. The cluster was founded with 3+3 on three
//! machines with two directories each. The members know each other by their ports, so each test has a network of its
//! own.
//!
//! | directories | content |
//! |---|---|
//! | `a1`, `a2`, `b1`, `b2` | Two machines after the third was declared lost. `b` was killed with a degraded session. |
//! | `superseded` | The identity of `b` after it has heard of the restore of `a` |
//! | `returning1`, `returning2` | `b` after `cairn restore --rejoin` |

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::object::InlineKey;
use cairn_state::query;
use cairn_store::{LsmSettings, LsmStore, OrderedStore as _};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;
use cairn_tests::{binary, rerun, s3};

use crate::growth::archive_if_asked;
use crate::versions::send;
use crate::{clock, release};

const A: [&str; 2] = ["a1", "a2"];
const B: [&str; 2] = ["b1", "b2"];
const RETURNING: [&str; 2] = ["returning1", "returning2"];
const SUPERSEDED: &str = "superseded";
const KEYS: [&str; 2] = ["kept/whole", "kept/degraded"];

fn content(key: &str) -> Vec<u8> {
    key.repeat(10_000).into_bytes()
}

fn must_be_there(server: &Server<'_>) {
    for key in KEYS {
        assert!(send(&server.client, &Call::new("GET", key), 200).body == content(key));
    }
}

fn machine(home: &Path, names: [&str; 2], port: u16) -> Site {
    let mut site = Site::new(0);
    site.directories = names.map(|name| home.join(name)).into();
    site.add_arguments(&["--advertise", &format!("127.0.0.1:{port}")]);
    site
}

fn restore(site: &Site, words: &[&str]) {
    let mut command = Command::new(binary::cairn());
    command.arg("restore").args(words);
    must_run(command.args(site.directories.first()));
}

fn copy(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    must_run(command.args(["-aT", "--sparse=always"]).arg(from).arg(to));
}

fn keep(site: &Site, home: &Path, names: [&str; 2]) {
    for (directory, name) in site.directories.iter().zip(names) {
        copy(directory, &home.join(name));
    }
}

/// Reads the rows of the stopped machine `a`, which no start has changed.
fn must_have_rows(home: &Path) {
    let settings = LsmSettings {
        apart: Some(InlineKey::PREFIX),
        ..LsmSettings::default()
    };
    let store = LsmStore::open(home.join("a1/metadata/gen-1"), settings).expect("the store opens");
    let view = store.view();
    assert_eq!(query::degraded_sessions(view.as_ref()).ok(), Some(1));
    let cluster = query::cluster(view.as_ref()).expect("the rows are readable");
    let lost = cluster.nodes.iter().filter(|node| node.roles == 0);
    assert_eq!((lost.count(), cluster.leaving.len()), (1, 2));
    let per_node = cluster.pool_set().rule(0).map(|rule| rule.most_shards());
    assert_eq!(per_node, Some(2));
}

#[test]
#[ignore = "long: creates the fixture"]
fn a_new_cluster_loses_a_machine_and_is_restored() {
    rerun::in_own_network(|| {
        let (running, kept) = (Site::new(0), Site::new(0));
        let mut a = machine(running.home(), A, 9101);
        let mut b = machine(running.home(), B, 9102);
        let mut c = machine(running.home(), ["c1", "c2"], 9103);
        a.add_arguments(&["--coding", "3+3", "--failure-domain", "node"]);
        for site in [&mut b, &mut c] {
            let token = site.home().join("token").display().to_string();
            site.add_arguments(&["--token-file", &token]);
            a.add_arguments(&["--issue", &format!("server={token}")]);
        }
        let [one, two, three] = [&a, &b, &c].map(Site::launch);
        for server in [&one, &two, &three] {
            server.wait_for_members(3, 6);
        }
        s3::make_bucket(&three.client, "kept");
        s3::must_put(&three.client, KEYS[0], &content(KEYS[0]));
        three.stop();
        one.declare_lost(&c.node_id());
        one.wait_for_status("two voters", |status| status.contains("are 2 voters"));
        s3::must_put(&two.client, KEYS[1], &content(KEYS[1]));
        must_be_there(&one);
        two.kill_nine();
        one.stop();
        keep(&a, kept.home(), A);
        keep(&b, kept.home(), B);
        must_have_rows(running.home());

        restore(&a, &[]);
        let _one = a.launch();
        b.refuses("cairn restore --rejoin");
        let superseded = kept.home().join(SUPERSEDED);
        std::fs::create_dir(&superseded).unwrap();
        copy(
            &b.directories[0].join("cluster"),
            &superseded.join("cluster"),
        );
        restore(&b, &["--rejoin"]);
        keep(&b, kept.home(), RETURNING);
        let names = [A.as_slice(), &B, &RETURNING, &[SUPERSEDED]].concat();
        archive_if_asked(&kept, &names);
    });
}

fn unpacked() -> Site {
    let site = Site::new(0);
    release::unpack("../level-21/cluster-members.tar.gz", site.home());
    site
}

#[test]
fn the_stored_cluster_has_its_first_table_its_lost_node_and_its_degraded_session() {
    rerun::in_own_network(|| {
        let stored = unpacked();
        let home = stored.home();
        must_have_rows(home);
        // The machine has to apply the entries of its log again.
        std::fs::remove_dir_all(home.join("a1/metadata/gen-1")).unwrap();
        let (a, b) = (machine(home, A, 9101), machine(home, B, 9102));
        let (one, _two) = (a.launch(), b.launch());
        one.wait_for_status("the lost disks are named", |status| {
            status.contains("coding 3+3") && status.contains("lost and not rebuilt yet: 2 disks")
        });
        must_be_there(&one);
    });
}

#[test]
fn the_stored_former_voter_is_refused_while_superseded_and_votes_when_returning() {
    rerun::in_own_network(|| {
        let stored = unpacked();
        let home = stored.home();
        copy(&home.join("superseded/cluster"), &home.join("b1/cluster"));
        machine(home, B, 9102).refuses("the cluster was restored on another voter");

        let (a, b) = (machine(home, A, 9101), machine(home, RETURNING, 9102));
        restore(&a, &[]);
        let one = a.launch();
        one.wait_for_members(1, 2);
        clock::accept(&one.client);
        let two = b.launch();
        two.wait_for_members(2, 4);
        must_be_there(&two);
    });
}
