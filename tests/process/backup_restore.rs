//! `cairn backup restore` and `cairn backup release`.

mod full_store;
mod in_place;

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cairn_api::status::ProblemKind;
use cairn_compat_suite::Call;
use cairn_tests::backups::{SavedStore, backup};
use cairn_tests::binary;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::sites::SitePair;
use cairn_tests::tools::{must_fail, must_run};
use cairn_world::sim::seeded_bytes;
use serde_json::json;

use crate::advice::Operator;
use crate::sites::pair::{Pair, Place};

/// Longer than the pauses of the loops that would call other servers.
const QUIET_FOR: Duration = Duration::from_secs(2);

const VERSIONED: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const LOCKED: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";

/// A webhook and a replication target in one, which counts its connections.
pub(crate) struct OtherServer {
    pub(crate) url: String,
    connections: Arc<AtomicUsize>,
}

impl OtherServer {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let connections = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&connections);
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                counted.fetch_add(1, Ordering::SeqCst);
                // A caller that has gone away counts all the same.
                let mut head = [0; 8_192];
                let _ = socket.read(&mut head);
                let body = if String::from_utf8_lossy(&head).contains("?object-lock") {
                    LOCKED
                } else {
                    VERSIONED
                };
                let length = body.len();
                let _ = write!(
                    socket,
                    "HTTP/1.1 200 OK\r\nConnection: close\r\nx-amz-version-id: 1\r\nContent-Length: {length}\r\n\r\n{body}"
                );
                let _ = socket.shutdown(std::net::Shutdown::Write);
                let _ = std::io::copy(&mut socket, &mut std::io::sink());
            }
        });
        Self { url, connections }
    }

    fn take_count(&self) -> usize {
        self.connections.swap(0, Ordering::SeqCst)
    }

    fn must_be_called(&self, what: &str) {
        eventually(what, HANG_LIMIT, || match self.take_count() {
            0 => Err("no connection".to_owned()),
            _ => Ok(()),
        });
    }
}

fn must_be_healthy(server: &Server<'_>, disks: usize, losses: u64) {
    let cluster = SitePair::field(&server.client, Call::new("GET", "v1/cluster"), "");
    let at = |pointer: &str| cluster.pointer(pointer).cloned().unwrap_or_default();
    assert_eq!(
        at("/disks").as_array().map(Vec::len),
        Some(disks),
        "{cluster}"
    );
    assert_eq!(
        (at("/nodes"), at("/frozen_since")),
        (json!([]), json!(null)),
        "{cluster}"
    );
    assert_eq!(at("/survival/losses_now"), json!(losses), "{cluster}");
    assert_eq!(at("/clock_notice"), json!(null), "{cluster}");
}

#[test]
fn everything_is_restored_on_other_disks_and_stays_quiet_until_the_release() {
    let [hook, far] = [OtherServer::start(), OtherServer::start()];
    let notify = format!("--notify=hook={}", hook.url);
    let options = [
        &notify,
        "--notify-private-addresses",
        "--replication-private-addresses",
    ];
    let mut original = Site::new(1);
    original.add_arguments(&options);
    let server = original.start();
    let upload = full_store::fill(&server, &far.url);
    let saved = SavedStore::take(&original, &server);
    let expected = full_store::describe(&server.client, &upload);
    server.stop();

    let mut site = saved.new_site(3);
    site.add_arguments(&options);
    let said = must_run(&mut saved.restore(&site));
    assert!(
        said.contains(&format!("--master-key-file {}", saved.key.display())),
        "{said}"
    );
    assert!(must_fail(&mut saved.restore(&site)).contains("never overwrites a store"));
    hook.take_count();
    far.take_count();
    site.start().kill_nine();
    let server = site.start();
    must_be_healthy(&server, 3, 1);
    let restored = full_store::describe(&server.client, &upload);
    assert_eq!(restored.len(), expected.len());
    for (question, answer) in &expected {
        assert_eq!(restored.get(question), Some(answer), "{question}");
    }
    full_store::go_on(&server.client, &upload);

    site.wait_for_output("is not released");
    let mut status = Command::new(binary::cairn());
    status
        .args(["admin", "cluster", "--dir"])
        .arg(&site.directories[2]);
    assert!(must_run(&mut status).contains("not released"));
    // The advice is only a preview, so the problem stays.
    let operator = Operator::of(&server);
    let shown = operator.follows(&operator.sees(ProblemKind::RestoreUnreleased));
    operator.sees(ProblemKind::RestoreUnreleased);
    assert!(
        shown.contains(&far.url) && shown.contains("hook"),
        "{shown}"
    );
    let refused = must_fail(backup(&server, "create").arg(site.home().join("new")));
    assert!(refused.contains("cairn backup release"), "{refused}");
    std::thread::sleep(QUIET_FOR);
    assert_eq!((hook.take_count(), far.take_count()), (0, 0));
    let lifecycle = SitePair::field(&server.client, Call::new("GET", "v1/jobs/lifecycle"), "");
    assert!(
        lifecycle.to_string().contains("cairn backup release"),
        "{lifecycle}"
    );
    assert!(!site.printed().contains("ERROR"), "{}", site.printed());

    let refused = must_fail(&mut backup(&server, "release"));
    assert!(refused.contains("cairn backup release --yes"), "{refused}");
    must_run(backup(&server, "release").arg("--yes"));
    hook.must_be_called("the event is delivered");
    far.must_be_called("the new version is replicated");
    assert!(!must_run(&mut status).contains("not released"));
    must_run(backup(&server, "create").arg(&saved.target));
    server.stop();
}

fn largest_file(dir: &Path) -> Option<(u64, PathBuf)> {
    let entries = dir.read_dir().into_iter().flatten().flatten();
    let found = entries.filter_map(|entry| match entry.metadata().ok()? {
        folder if folder.is_dir() => largest_file(&entry.path()),
        file => Some((file.len(), entry.path())),
    });
    found.max()
}

#[test]
fn damage_costs_one_object_which_an_upload_heals() {
    let original = Site::new(1);
    let server = original.start();
    s3::make_bucket(&server.client, "kept");
    let objects = [1, 2, 3].map(|seed| (format!("kept/{seed}"), seeded_bytes(seed, 200_000)));
    for (path, content) in &objects {
        must_put(&server.client, path, content);
    }
    let saved = SavedStore::take(&original, &server);
    server.stop();
    let (length, pack) = largest_file(&saved.target).unwrap();
    let pack = std::fs::File::options().write(true).open(pack).unwrap();
    pack.write_all_at(&[0; 512], length / 2).unwrap();

    let site = saved.new_site(2);
    let wrong = SavedStore {
        key: site.home().join("wrong"),
        ..saved.clone()
    };
    std::fs::write(&wrong.key, "07".repeat(32)).unwrap();
    assert!(must_fail(&mut wrong.restore(&site)).contains("master key"));
    assert_eq!(site.directories[0].read_dir().unwrap().count(), 0);
    let said = must_fail(&mut saved.restore(&site));
    assert!(
        said.contains("1 chunk with") && said.contains(" lost`"),
        "{said}"
    );
    let server = site.start();
    let get = |path: &str| server.client.send(&Call::new("GET", path)).unwrap();
    let lost: Vec<_> = objects
        .iter()
        .filter(|(path, content)| get(path).body != *content)
        .collect();
    let [(path, content)] = lost[..] else {
        panic!("{} objects are lost", lost.len());
    };
    assert_eq!(get(path).status, 422);
    let listed = must_fail(&mut server.admin(&["lost"]));
    assert!(listed.replace('\t', "/").contains(path), "{listed}");
    must_put(&server.client, path, content);
    assert!(get(path).body == *content);
    must_run(&mut server.admin(&["lost"]));
    must_be_healthy(&server, 2, 1);
    server.stop();
}

#[test]
#[ignore = "long: five servers; the rows of a cluster are covered by cairn-node's restore::complete::rows"]
fn a_cluster_is_restored_as_one_server_which_grows_again() {
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--failure-domain", "node"]);
    let founder = first.launch();
    let others = [(); 2].map(|()| {
        let mut site = Site::new(1);
        site.join(&first);
        site
    });
    let joined = others.each_ref().map(Site::launch);
    founder.wait_for_members(3, 3);
    founder.wait_for_writes();
    let mut objects = Objects::new(&founder.client, "kept");
    objects.write(&founder.client, &[100, 5_000, 300_001, 3_000_000]);
    must_run(&mut founder.admin(&["coding", "set", "2+1"]));
    let saved = SavedStore::take(&first, &founder);
    drop((founder, joined));

    let mut site = saved.new_site(4);
    must_run(&mut saved.restore(&site));
    let server = site.start();
    must_be_healthy(&server, 4, 2);
    objects.must_be_there(&server.client, HANG_LIMIT, "restored");
    server.stop();
    site.advertise();
    let server = site.start();
    let mut second = saved.new_site(1);
    second.join(&site);
    second.add_arguments(&["--coding", "2+2", "--failure-domain", "disk"]);
    let second = second.start();
    server.wait_for_members(2, 5);
    objects.write(&second.client, &[200_000]);
    objects.must_be_there(&second.client, HANG_LIMIT, "grown");
    assert!(must_run(&mut second.admin(&["cluster"])).contains("not released"));
    must_run(backup(&second, "release").arg("--yes"));
    SitePair::wait_for(
        &server.client,
        "v1/cluster",
        "/restore_unreleased",
        &json!(false),
    );
}

#[test]
#[ignore = "long: three servers and their timeouts; the quiet state is covered by the first test of this file"]
fn a_restored_site_catches_up_only_after_its_release() {
    let places = Place::two();
    let pair = Pair::start(&places);
    pair.join();
    let Pair { east, west, .. } = pair;
    s3::make_bucket(&east.client, "shared");
    let [before, after] = [1, 2].map(|seed| seeded_bytes(seed, 100_000));
    must_put(&east.client, "shared/before", &before);
    let saved = SavedStore::take(&places[0].site, &east);
    must_put(&east.client, "shared/after", &after);
    let must_get = |server: &Server<'_>, path: &str, content: &[u8]| {
        eventually(path, HANG_LIMIT, || {
            match server.client.send(&Call::new("GET", path)) {
                Ok(got) if got.body == content => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    };
    must_get(&west, "shared/after", &after);
    east.kill_nine();

    let mut site = saved.new_site(2);
    site.arguments.extend(places[0].site.arguments.clone());
    assert!(must_run(&mut saved.restore(&site)).contains("is a site"));
    let east = site.start();
    must_get(&east, "shared/before", &before);
    std::thread::sleep(4 * QUIET_FOR);
    let status = |call: Call| east.client.send(&call).unwrap().status;
    assert_eq!(status(Call::new("GET", "shared/after")), 404);
    assert_eq!(status(s3::put("shared/early", Vec::new())), 503);
    assert!(must_run(backup(&east, "release").arg("--yes")).contains("west"));
    must_get(&east, "shared/after", &after);
    must_put(&east.client, "shared/new", &before);
    must_get(&west, "shared/new", &before);
}
