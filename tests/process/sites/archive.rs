//! Two sites that share a replication rule to a third store.

use cairn_compat_suite::{Call, Client};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;

use super::pair::{Pair, Place, report, wait_until};
use crate::replication::bucket::{self, BUCKET, current, delete, must, put, send, status};
use crate::replication::pair::{add_target, caught_up, wait_for};
use crate::replication::relay::Relay;

struct Archive<'s> {
    server: Server<'s>,
    relay: Relay,
}

impl<'s> Archive<'s> {
    fn start(site: &'s Site) -> Self {
        let archive = Self {
            server: site.start(),
            relay: Relay::start(),
        };
        let locked = Call::new("PUT", BUCKET).header("x-amz-bucket-object-lock-enabled", "true");
        must(archive.client(), &locked);
        archive.relay.lead_to(Some(archive.client().authority()));
        archive
    }

    fn client(&self) -> &Client {
        &self.server.client
    }

    fn add_to(&self, site: &Server<'_>, options: &[&str]) {
        let url = format!("http://{}", self.relay.address);
        must_run(add_target(site, &url, self.client()).args(options));
    }

    fn share_rule(&self, pair: &Pair<'_>) {
        self.add_to(&pair.east, &["--shared"]);
        self.add_to(&pair.west, &["--shared"]);
        must(pair.here(), &bucket::rule(""));
        pair.settle();
    }

    #[track_caller]
    fn assert_has_each_version_once(&self, pair: &Pair<'_>) {
        pair.settle();
        caught_up(pair.here());
        caught_up(pair.there());
        bucket::assert_equal(pair.here(), self.client());
    }
}

fn places() -> [Place; 2] {
    Place::two().map(|mut place| {
        place
            .site
            .arguments
            .push("--replication-private-addresses".to_owned());
        place
    })
}

/// Kills the site that sends, while it has versions that the archive lacks.
fn lose_the_sender(is_removed: bool) {
    let places = places();
    let mut pair = Pair::joined(&places);
    let site = Site::new(1);
    let mut archive = Archive::start(&site);
    archive.share_rule(&pair);
    put(pair.here(), "east", "1");
    put(pair.there(), "west", "1");
    archive.assert_has_each_version_once(&pair);

    archive.relay.lead_to(None);
    archive.server.kill_nine_now();
    put(pair.here(), "east", "2");
    put(pair.there(), "west", "2");
    pair.settle();
    let peer_of = |client| report(client).peers.remove(0).site;
    let (lost, name, left) = if peer_of(pair.there()).id < peer_of(pair.here()).id {
        (&mut pair.east, "east", &pair.west)
    } else {
        (&mut pair.west, "west", &pair.east)
    };
    lost.kill_nine_now();
    archive.server = site.start();
    archive.relay.lead_to(Some(archive.client().authority()));
    if is_removed {
        must_run(&mut left.site(&["remove", name, "--force"]));
    }
    delete(&left.client, "east");
    put(&left.client, "west", "3");
    caught_up(&left.client);
    assert_eq!(bucket::assert_equal(&left.client, archive.client()), 6);
    assert_eq!(status(&left.client, "west"), "COMPLETED");
}

/// Lifecycle rules delete what is not pending.
#[test]
fn a_version_that_arrives_together_with_its_rule_is_pending() {
    let places = places();
    let pair = Pair::joined(&places);
    let site = Site::new(1);
    let archive = Archive::start(&site);
    archive.add_to(&pair.east, &["--shared"]);
    pair.set_cut(true);
    must(pair.here(), &bucket::rule(""));
    put(pair.here(), "key", "text");
    pair.set_cut(false);
    pair.settle();
    assert_eq!(status(pair.there(), "key"), "PENDING");
}

#[test]
fn a_removed_site_sends_nothing_to_the_archive_when_it_starts_again() {
    let places = places();
    let mut pair = Pair::joined(&places);
    let site = Site::new(1);
    let mut archive = Archive::start(&site);
    archive.share_rule(&pair);
    archive.relay.lead_to(None);
    archive.server.kill_nine_now();
    pair.set_cut(true);
    put(pair.there(), "key", "stale");
    pair.west.kill_nine_now();
    must_run(&mut pair.east.site(&["remove", "west", "--force"]));
    pair.set_cut(false);
    archive.server = site.start();
    archive.relay.lead_to(Some(archive.client().authority()));
    // A removed site is not ready, or only until it learns of its removal.
    pair.west = places[1].site.launch();
    wait_until("the site responds", || {
        let numbers = Call::new("GET", "v1/buckets/photos/replication");
        pair.there()
            .send(&numbers)
            .is_ok_and(|got| got.status == 200)
    });
    wait_for(pair.there(), "the rules rest", |numbers| {
        numbers
            .problem
            .as_ref()
            .is_some_and(|why| why.contains("was removed"))
    });
    assert_eq!(current(archive.client(), "key"), None);
}

#[test]
fn the_rules_of_a_local_bucket_stay_at_its_site_when_it_is_shared() {
    let places = places();
    let pair = Pair::start(&places);
    pair.join();
    must_run(&mut pair.east.site(&["defaults", "--local", "on"]));
    must(pair.here(), &Call::new("PUT", BUCKET));
    let site = Site::new(1);
    Archive::start(&site).share_rule(&pair);
    must_run(&mut pair.east.site(&["share", BUCKET]));
    pair.assert_equal();
    let rules = Call::new("GET", BUCKET).query("replication", "");
    must(pair.here(), &rules);
    assert_eq!(send(pair.there(), &rules).status, 404);
}

#[test]
fn a_shared_rule_goes_on_without_a_removed_site() {
    lose_the_sender(true);
}

#[test]
#[ignore = "long: a site counts as away after 30 seconds"]
fn a_shared_rule_goes_on_while_a_site_is_away() {
    lose_the_sender(false);
}

#[test]
#[ignore = "long: a site counts as away after 30 seconds"]
fn what_both_sites_have_sent_during_a_cut_is_not_sent_again() {
    let places = places();
    let pair = Pair::joined(&places);
    let site = Site::new(1);
    let archive = Archive::start(&site);
    archive.share_rule(&pair);
    pair.set_cut(true);
    for (client, key) in [(pair.here(), "east"), (pair.there(), "west")] {
        put(client, key, "same");
        put(client, key, "same");
        delete(client, key);
        put(client, "both", key);
        caught_up(client);
    }
    assert_eq!(bucket::versions(archive.client()).len(), 8);
    pair.set_cut(false);
    archive.assert_has_each_version_once(&pair);
}

#[test]
fn a_rule_stays_at_its_site_until_it_is_stored_for_a_shared_target() {
    let places = places();
    let pair = Pair::joined(&places);
    let site = Site::new(1);
    let archive = Archive::start(&site);
    let rules = Call::new("GET", BUCKET).query("replication", "");
    archive.add_to(&pair.east, &[]);
    must(pair.here(), &bucket::rule(""));
    archive.add_to(&pair.east, &["--shared"]);
    put(pair.there(), "a", "1");
    wait_until("the version arrives", || {
        current(archive.client(), "a").is_some()
    });
    pair.settle();
    assert_eq!(send(pair.there(), &rules).status, 404);

    must(pair.here(), &bucket::rule(""));
    pair.settle();
    wait_for(pair.there(), "west asks for the target", |rule| {
        rule.problem
            .as_ref()
            .is_some_and(|why| why.contains("no shared target far"))
    });
    archive.add_to(&pair.west, &["--shared"]);
    assert!(must_run(&mut pair.west.admin(&["target", "list"])).contains("\t1\tshared"));
    delete(pair.there(), "a");
    archive.assert_has_each_version_once(&pair);

    bucket::remove_setting(pair.there(), "replication");
    pair.settle();
    assert_eq!(send(pair.here(), &rules).status, 404);
}
