//! Two sites with histories of records, former and united buckets, restrictions, and conflicts that wait behind a cut line:
//! the data of feature level 13, and the upgrade to it.
//!
//! `level-13/east.tar.gz` and `west.tar.gz` are the directories that [`new_sites_merge_without_granting_access`] leaves. With
//! an absolute path of a folder in `CAIRN_ARCHIVE`, the test packs them into it.
//!
//! `e6f3ea21/conflicts-east.tar.gz` and `conflicts-west.tar.gz` are sites of release 0.1.0, which knew no rounds. They have
//! merged the cases of [`MENDED`]. Those of [`WAITING`], and the object `photos/last` of `west`, wait behind a cut line.

use std::path::Path;
use std::sync::Arc;

use cairn_compat_suite::Call;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::sites::{DisputeSet, SiteLine, SitePair};
use serde_json::json;

use crate::replication::{new_directory, one_directory};
use crate::versions::{as_released, pack};
use crate::{clock, digests_and_leases, release};

/// The stored cases. Only the histories tell that `group-left` has one removal and one addition.
const STORED: [&str; 6] = [
    "group-left",
    "inline-narrowed",
    "keys-revoked",
    "created-twice",
    "recreated-public",
    "locked-once",
];
/// The cases that release 0.1.0 merges wrongly, and that an upgrade mends.
const MENDED: [&str; 3] = ["two-keys", "namesakes", "group-deleted"];
/// The cases that end well only if an upgraded site merges them first.
const WAITING: [&str; 5] = [
    "detached",
    "keys-revoked",
    "created-twice",
    "recreated-public",
    "unpublished",
];

/// The line to each site.
struct Lines {
    east: Arc<SiteLine>,
    west: Arc<SiteLine>,
}

impl Lines {
    fn start() -> Self {
        Self {
            east: SiteLine::start(),
            west: SiteLine::start(),
        }
    }

    fn attach(&self, east: &mut Site, west: &mut Site) {
        east.arguments = vec![format!("--site-listen={}", self.east.site)];
        west.arguments = vec![format!("--site-listen={}", self.west.site)];
    }

    fn join(&self, pair: &SitePair) {
        pair.join(
            &[self.east.address.to_string()],
            &[self.west.address.to_string()],
        );
    }

    fn set_cut(&self, is_cut: bool) {
        self.east.set_cut(is_cut);
        self.west.set_cut(is_cut);
    }

    fn cut_and_diverge(&self, pair: &SitePair, disputes: &DisputeSet) {
        pair.prepare(disputes);
        self.set_cut(true);
        pair.diverge(disputes);
    }

    fn mend(&self, pair: &SitePair) {
        self.set_cut(false);
        pair.settle();
    }
}

fn pair_of(east: &Server<'_>, west: &Server<'_>) -> SitePair {
    SitePair {
        east: as_released(east),
        west: as_released(west),
    }
}

/// The site that merges a conflict first reports it, for a week.
fn must_report(pair: &SitePair, prefix: &str) {
    let report = |client| {
        SitePair::field(&client, Call::new("GET", "v1/sites"), "/restrictions").to_string()
    };
    let reported = pair.both().map(report).concat();
    for case in ["inline-narrowed", "created-twice"] {
        assert!(reported.contains(&format!("{prefix}-{case}")), "{reported}");
    }
}

#[test]
fn new_sites_merge_without_granting_access() {
    let mut east_site = new_directory();
    let mut west_site = new_directory();
    let lines = Lines::start();
    lines.attach(&mut east_site, &mut west_site);
    let east = east_site.start();
    let west = west_site.start();
    let pair = pair_of(&east, &west);
    lines.join(&pair);
    let merged = DisputeSet::of("merged", &STORED);
    lines.cut_and_diverge(&pair, &merged);
    lines.mend(&pair);
    pair.check(&merged);
    must_report(&pair, "merged");
    digests_and_leases::store(&pair);
    lines.cut_and_diverge(&pair, &DisputeSet::of("waiting", &STORED));
    east.stop();
    west.stop();
    if let Some(folder) = std::env::var_os("CAIRN_ARCHIVE") {
        for (site, name) in [(east_site, "east.tar.gz"), (west_site, "west.tar.gz")] {
            // This file has the path of the temporary folder.
            std::fs::write(site.home().join("one/cairn-directories"), "").unwrap();
            pack(site.home(), &Path::new(&folder).join(name));
        }
    }
}

/// Unpacks a site, and replaces its addresses before it calls any. The stored ports may belong to other processes now.
fn stored(archive: &str, lines: &Lines) -> Site {
    let site = one_directory();
    release::unpack(&format!("../{archive}.tar.gz"), site.home());
    let server = site.start();
    for (name, line) in [("east", &lines.east), ("west", &lines.west)] {
        let addresses = json!({"addresses": [line.address]}).to_string();
        let call = Call::new("PUT", &format!("v1/sites/{name}")).body(addresses);
        SitePair::must(&as_released(&server), call);
    }
    server.stop();
    site
}

#[test]
fn stored_sites_merge_the_conflicts_that_have_waited() {
    let lines = Lines::start();
    let mut east_site = stored("level-13/east", &lines);
    let mut west_site = stored("level-13/west", &lines);
    // A merge with the old time of the store would be too old to be reported.
    lines.set_cut(true);
    lines.attach(&mut east_site, &mut west_site);
    let east = east_site.start();
    let west = west_site.start();
    let pair = pair_of(&east, &west);
    pair.both().iter().for_each(clock::accept);
    lines.mend(&pair);
    pair.check(&DisputeSet::of("merged", &STORED));
    pair.check(&DisputeSet::of("waiting", &STORED));
    must_report(&pair, "waiting");
    pair.assert_equal();
    digests_and_leases::check_receipts(&pair, west_site.home());
    digests_and_leases::check_lease(&pair.east);
    east.stop();
    west.stop();
}

#[test]
#[ignore = "long: waits for lines that were cut; stored_sites_merge_the_conflicts_that_have_waited checks the rules"]
fn stored_sites_of_the_first_release_mend_their_merges() {
    let lines = Lines::start();
    let mut east_site = stored("e6f3ea21/conflicts-east", &lines);
    let mut west_site = stored("e6f3ea21/conflicts-west", &lines);
    lines.set_cut(true);
    lines.attach(&mut east_site, &mut west_site);
    let east = east_site.start();
    let west = west_site.start();
    let pair = pair_of(&east, &west);
    pair.both().iter().for_each(clock::accept);
    lines.mend(&pair);
    let merged = DisputeSet::of("merged", &MENDED);
    pair.check(&merged);
    pair.check(&DisputeSet::of("waiting", &WAITING));
    SitePair::must(&pair.east, Call::new("HEAD", "photos/last"));
    pair.assert_equal();
    pair.revoke_keys(&merged);
    east.stop();
    west.stop();
}

fn upgraded(site: &mut Site) -> Server<'_> {
    site.program = None;
    let server = site.start();
    SitePair::wait_for(
        &as_released(&server),
        "v1/cluster",
        "/feature_level",
        &json!(FEATURE_LEVEL),
    );
    server
}

#[test]
#[ignore = "long: waits for two feature levels, and for lines that were cut"]
fn released_sites_with_conflicts_are_upgraded_one_after_the_other() {
    let Some(released) = binary::released() else {
        return;
    };
    let mut east_site = new_directory();
    let mut west_site = new_directory();
    east_site.program = Some(released.clone());
    west_site.program = Some(released);
    let lines = Lines::start();
    lines.attach(&mut east_site, &mut west_site);
    let east = east_site.start();
    let west = west_site.start();
    let pair = pair_of(&east, &west);
    lines.join(&pair);
    make_bucket(&pair.east, "photos");
    let merged = DisputeSet::of("merged", &MENDED);
    lines.cut_and_diverge(&pair, &merged);
    lines.mend(&pair);
    let waiting = DisputeSet::of("waiting", &WAITING);
    lines.cut_and_diverge(&pair, &waiting);
    must_put(&pair.west, "photos/last", b"last");

    east.stop();
    let east = upgraded(&mut east_site);
    let pair = pair_of(&east, &west);
    // What the release merges first cannot be undone, so the upgraded site pulls first.
    lines.west.set_cut(false);
    eventually(
        "the changes of the release arrive",
        HANG_LIMIT,
        || match pair.east.send(&Call::new("HEAD", "photos/last")) {
            Ok(response) if response.status == 200 => Ok(()),
            other => Err(format!("{other:?}")),
        },
    );
    must_put(&pair.east, "photos/east", &[b'e'; 9_000]);
    must_put(&pair.west, "photos/west", &[b'w'; 9_000]);
    lines.mend(&pair);
    pair.check(&waiting);
    pair.assert_equal();
    let mixed = DisputeSet::of("mixed", &WAITING);
    lines.cut_and_diverge(&pair, &mixed);

    west.stop();
    let west = upgraded(&mut west_site);
    let pair = pair_of(&east, &west);
    lines.mend(&pair);
    for disputes in [&merged, &waiting, &mixed] {
        pair.check(disputes);
    }
    pair.assert_equal();
    pair.revoke_keys(&merged);
    east.stop();
    west.stop();
}
