//! Searches the disks for deleted data. Marked contents and names of every size are written through every API, and some are
//! deleted, overwritten, aborted or expired, with restarts in between. After `cairn admin purge` no file may hold them.

mod markers;
mod names;
mod objects;

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::Client;
use cairn_tests::binary;
use cairn_tests::cluster::Cluster;
use cairn_tests::random::seed;
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::tools::must_run;

use objects::{Api, Fate, Objects, PACKED};

/// Inline objects, records of one unit and of several, and records that are punched at once.
const SIZES: [usize; 5] = [100, 4_096, 5_000, 50_000, 1_200_000];
/// The last size has several chunks.
const ALL_SIZES: [usize; 9] = [
    40, 1_000, 4_096, 4_097, 50_000, 131_072, 500_000, 3_000_000, 70_000_000,
];

/// How the processes end at a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Stop,
    /// A purge then has to wait 90 seconds, until the session of the killed gateway has expired.
    Kill,
}

/// A server or a cluster.
trait Store {
    fn client(&self) -> Client;
    fn directories(&self) -> Vec<PathBuf>;
    /// Ends the processes that have disks, and starts them again.
    fn restart(&mut self, end: End);

    fn admin(&self, words: &[&str]) -> String {
        let endpoint = format!("http://{}", self.client().authority());
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        must_run(command.args(["admin", "--endpoint", &endpoint]).args(words))
    }
}

struct Single<'a>(&'a Site, Option<Server<'a>>);

impl Store for Single<'_> {
    fn client(&self) -> Client {
        self.1.as_ref().expect("the server runs").client.clone()
    }

    fn directories(&self) -> Vec<PathBuf> {
        self.0.directories.clone()
    }

    fn restart(&mut self, end: End) {
        let server = self.1.take().expect("the server runs");
        match end {
            End::Stop => server.stop(),
            End::Kill => server.kill_nine(),
        }
        self.1 = Some(self.0.start());
    }
}

impl Store for Cluster {
    fn client(&self) -> Client {
        Self::client(self, 0)
    }

    fn directories(&self) -> Vec<PathBuf> {
        let nodes = self.nodes.iter();
        nodes.map(|node| node.directory.clone()).collect()
    }

    fn restart(&mut self, end: End) {
        for node in &mut self.nodes {
            match end {
                End::Stop => node.process.stop(),
                End::Kill => node.process.kill_nine(),
            }
            node.process.start();
        }
        self.wait_whole();
    }
}

fn sweep(store: &mut dyn Store, sizes: &[usize], end: End, seed: u64) {
    println!("CAIRN_SEED={seed}");
    let directories = store.directories();
    let mut objects = Objects::new(store.client(), seed);
    for api in Api::ALL {
        for size in sizes.iter().filter(|size| api.takes(**size)) {
            for fate in Fate::ALL.into_iter().filter(|fate| api.can_meet(*fate)) {
                objects.write(api, *size, fate);
            }
        }
    }
    if end == End::Stop {
        // This truncates the preallocated segments, which take seconds to search.
        store.restart(end);
        objects.client = store.client();
    }
    // The search is worth nothing if it cannot see the markers.
    markers::must_find(
        &directories,
        &[objects.contents(), objects.names()].concat(),
    );
    store.admin(&["bucket", "compression", PACKED, "on", "--wait"]);

    objects.remove_half();
    objects.begin_expiry();
    let aborted = objects.begin_upload();
    markers::wait_for(&directories, &aborted.marker);
    drop(aborted);
    // A stop would wait for an open upload.
    let open = (end == End::Kill).then(|| objects.begin_upload());
    if let Some(upload) = &open {
        markers::wait_for(&directories, &upload.marker);
    }
    store.restart(end);
    drop(open);
    objects.client = store.client();
    objects.remove_rest();
    objects.wait_for_expiry();
    store.restart(end);

    store.admin(&["purge"]);
    markers::must_not_find(&directories, &objects.gone_contents);
    store.admin(&["change-log", "keep", "--time", "1s"]);
    std::thread::sleep(std::time::Duration::from_secs(2));
    if end == End::Stop {
        // The change log is trimmed at a start, and otherwise once a minute.
        store.restart(end);
    }
    store.admin(&["purge"]);
    objects.client = store.client();
    markers::must_not_find(&directories, &objects.gone_names);
    markers::must_find(&directories, &objects.contents());
    objects.verify();

    store.restart(End::Kill);
    objects.client = store.client();
    objects.verify();
}

/// Returns the argument that makes lifecycle rules run twice a second.
fn short_days(home: &Path) -> Vec<String> {
    let file = home.join("days.toml");
    std::fs::write(&file, "[defaults]\nlifecycle_day = \"5s\"\n").expect("the file is written");
    vec![format!("--bootstrap={}", file.display())]
}

fn sweep_server(directories: usize, sizes: &[usize], end: End, seed: u64) {
    let mut site = Site::new(directories);
    site.arguments = short_days(site.home());
    sweep(&mut Single(&site, Some(site.start())), sizes, end, seed);
}

#[test]
fn a_purge_leaves_no_deleted_data_in_one_directory() {
    sweep_server(1, &SIZES, End::Stop, seed(1));
}

#[test]
#[ignore = "long: waits for the sessions of killed servers"]
fn a_purge_after_kills_leaves_no_deleted_data_in_one_directory() {
    sweep_server(1, &ALL_SIZES, End::Kill, seed(2));
}

#[test]
#[ignore = "long: searches six directories; a_purge_leaves_no_deleted_data_in_one_directory checks the rule"]
fn a_purge_leaves_no_deleted_data_in_six_directories() {
    sweep_server(6, &SIZES[1..], End::Stop, seed(3));
}

#[test]
#[ignore = "long: waits for the sessions of killed servers"]
fn a_purge_after_kills_leaves_no_deleted_data_in_six_directories() {
    sweep_server(6, &ALL_SIZES, End::Kill, seed(4));
}

#[test]
#[ignore = "long: waits for the sessions of two gateways"]
fn a_purge_after_kills_leaves_no_deleted_data_in_a_cluster() {
    let home = cairn_tests::cluster::home();
    let mut cluster = Cluster::with_arguments(&short_days(home.path()));
    sweep(&mut cluster, &SIZES, End::Kill, seed(5));
}
