//! Sites without an address, and sites that are reached on their S3 port.

use cairn_api::sites::{Report, State};
use cairn_compat_suite::Call;
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};

use super::pair::{Place, assert_closed, join, noise, report, token, wait_until};
use crate::replication::bucket::{self, BUCKET, must, object, send};

fn without_udp_port() -> Site {
    let mut site = Site::new(1);
    site.arguments = vec!["--sites".to_owned()];
    site
}

fn create_bucket(server: &Server<'_>) {
    must(&server.client, &Call::new("PUT", BUCKET));
    bucket::enable_versioning(&server.client);
}

/// Writes at each site, and waits until all of them have everything and know that the others do.
fn exchange(servers: &[&Server<'_>], prefix: &str) {
    let body = |number: usize| noise(number as u64, 700_000);
    for (number, server) in servers.iter().enumerate() {
        wait_until("the site is ready", || {
            report(&server.client).state == State::Ready
        });
        must(
            &server.client,
            &object("PUT", &format!("{prefix}{number}")).body(body(number)),
        );
    }
    for server in servers {
        wait_until("all peers have confirmed", || {
            let peers = report(&server.client).peers;
            peers.len() + 1 == servers.len()
                && peers.iter().all(|peer| peer.pending_changes == Some(0))
        });
    }
    for server in servers {
        for number in 0..servers.len() {
            let read = send(&server.client, &object("GET", &format!("{prefix}{number}")));
            assert!(read.body == body(number), "{}", read.status);
        }
        must_run(&mut server.site(&["compare"]));
    }
}

#[test]
fn two_sites_without_an_address_confirm_each_other_through_the_udp_port_of_a_third() {
    let place = Place::new();
    let sites = [without_udp_port(), without_udp_port()];
    let hub = place.site.start();
    let [home, shop] = sites.each_ref().map(Site::start);
    create_bucket(&hub);
    must_run(&mut home.site(&["join", &token(&hub, &place), "--name", "home"]));
    let words = [
        "join",
        &token(&hub, &place),
        "--name",
        "shop",
        "--wait",
        "--json",
    ];
    let joined: Report = serde_json::from_str(&must_run(&mut shop.site(&words))).unwrap();
    assert_eq!(joined.state, State::Ready);
    exchange(&[&hub, &home, &shop], "key");
    wait_until("the relay is listed", || {
        must_run(&mut home.site(&["list"])).contains("connected; through east")
    });
    assert!(must_fail(&mut hub.site(&["address", "east", "none"])).contains("must keep one"));
}

#[test]
fn a_site_without_an_address_invites_one_with_only_an_s3_port_and_tells_it_of_its_removal() {
    let sites = [without_udp_port(), without_udp_port()];
    let [mut home, hub] = sites.each_ref().map(Site::start);
    create_bucket(&home);
    assert!(must_fail(&mut home.site(&["token", "--name", "home"])).contains("--call"));
    assert!(report(&home.client).site.is_none());
    let token = must_run(&mut home.site(&["token", "--name", "home", "--call", &hub.endpoint]));
    assert!(
        must_fail(&mut hub.site(&["join", &token, "--name", "hub"])).contains("needs --address")
    );
    must_run(&mut join(&hub, &token, "hub", &hub.endpoint));
    home.kill_nine_now();
    let home = sites[0].start();
    exchange(&[&home, &hub], "key");
    must_run(&mut home.site(&["remove", "hub", "--force"]));
    assert_closed(&hub, &object("PUT", "key"), "removed");
}

#[test]
fn a_site_gets_an_address_and_gives_it_up_without_a_command_at_its_peer() {
    let [east, west] = Place::two();
    let hub = east.site.start();
    let home = west.site.start();
    create_bucket(&hub);
    must_run(&mut home.site(&["join", &token(&hub, &east), "--name", "home"]));
    exchange(&[&hub, &home], "key");
    let known = || report(&hub.client).peers.remove(0).site.addresses;
    // Nothing answers at this address, because the server lacks --sites.
    must_run(&mut home.site(&["address", "home", &home.endpoint]));
    wait_until("the address is known", || !known().is_empty());
    must_run(&mut home.site(&["address", "home", "none"]));
    wait_until("the address is gone", || known().is_empty());
}

#[test]
fn the_s3_port_answers_no_site_unless_the_operator_allows_it() {
    let places = Place::two();
    let [hub, home] = places.each_ref().map(|place| place.site.start());
    let token = must_run(&mut hub.site(&["token", "--name", "hub", "--address", &hub.endpoint]));
    let said = must_fail(&mut home.site(&["join", &token, "--name", "home"]));
    assert!(said.contains("must run with --sites"), "{said}");
}
