//! What a site says about itself: after a return, as a survivor, and when it is cut off.

use std::sync::Arc;

use cairn_api::sites::{Bandwidth, Joining, LeaveRequest, NewSite, State};
use cairn_telemetry::Registry;
use tokio::task::JoinSet;

use crate::Exchange;
use crate::fixture::{FakeNetwork, NetworkState, TestSite, TwoSites, long_body, pass};

/// The gateway of a site after a restart.
struct Restarted {
    exchange: Arc<Exchange>,
    _tasks: JoinSet<()>,
}

impl Restarted {
    /// Without a network, it is started without `--sites`.
    async fn of(site: &TestSite, network: Option<&Arc<FakeNetwork>>) -> Self {
        site.exchange.stop().await;
        let service = Arc::clone(&site.exchange.service);
        let exchange = Arc::new(Exchange::new(service, "gateway".to_owned()));
        if let Some(network) = network {
            exchange.connect(network.clone());
        }
        let (mut tasks, running) = (JoinSet::new(), Arc::clone(&exchange));
        tasks.spawn(async move { running.keep(&Registry::default()).await });
        Self {
            exchange,
            _tasks: tasks,
        }
    }
}

async fn is_ready(exchange: &Exchange) -> bool {
    exchange.standing().await.unwrap().unready.is_none()
}

/// Returns a body that needs a minute on a slow line.
fn slow_body(byte: u8) -> Vec<u8> {
    vec![byte; 1_000_000]
}

async fn slow_down(site: &TestSite) {
    let bandwidth = Bandwidth {
        limit: Some("16KiB".to_owned()),
        schedule: Vec::new(),
    };
    site.exchange.limit(&bandwidth).await.unwrap();
    pass(6).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn a_returning_site_waits_for_the_survivor_but_the_survivor_not_for_it() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    slow_down(&east).await;
    slow_down(&west).await;
    network.set(NetworkState::Cut);
    east.put("unsent", slow_body(1)).await;
    east.exchange.stop().await;
    west.put("outage", slow_body(2)).await;
    pass(60).await;
    network.set(NetworkState::Up);
    let returned = Restarted::of(&east, Some(&network)).await;
    for _ in 0..200 {
        let is_open = is_ready(&returned.exchange).await;
        assert!(!is_open || east.get("outage").await.is_some());
        assert_eq!(returned.exchange.require_open(true).await, Ok(()));
        assert!(is_ready(&west.exchange).await);
        pass(1).await;
    }
    assert!(is_ready(&returned.exchange).await);
}

#[tokio::test(start_paused = true)]
async fn a_returning_site_becomes_ready_when_its_peer_dies() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    slow_down(&east).await;
    west.put("outage", slow_body(1)).await;
    let returned = Restarted::of(&east, Some(&network)).await;
    pass(20).await;
    assert!(!is_ready(&returned.exchange).await);
    network.set(NetworkState::Cut);
    pass(25).await;
    assert!(is_ready(&returned.exchange).await);
}

#[tokio::test(start_paused = true)]
async fn sites_that_restart_together_do_not_wait_for_each_other() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    for (site, byte) in [(&east, 1), (&west, 2)] {
        slow_down(site).await;
        site.put(&byte.to_string(), slow_body(byte)).await;
    }
    let first = Restarted::of(&east, Some(&network)).await;
    let second = Restarted::of(&west, Some(&network)).await;
    pass(15).await;
    assert!(is_ready(&first.exchange).await && is_ready(&second.exchange).await);
}

#[tokio::test(start_paused = true)]
async fn a_survivor_names_what_it_lacks_also_after_its_own_restart() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    slow_down(&west).await;
    east.put("long", slow_body(1)).await;
    pass(10).await;
    network.set(NetworkState::Cut);
    let survivor = Restarted::of(&west, Some(&network)).await;
    pass(15).await;
    let report = survivor.exchange.report().await.unwrap();
    assert_eq!(report.unready, None);
    let missing = report.peers[0].missing.clone().unwrap();
    assert_eq!(missing.bytes, 1_000_000);
    let [bucket] = missing.buckets.as_slice() else {
        panic!("{missing:?}");
    };
    assert_eq!(bucket.name, "bucket");
    assert!(bucket.complete_until.is_some() && bucket.complete_until < missing.complete_until);
}

#[tokio::test(start_paused = true)]
async fn a_site_without_its_option_says_that_it_is_cut_off() {
    let TwoSites { west, .. } = TwoSites::joined().await;
    assert_eq!(west.report().await.cut_off, None);
    let alone = Restarted::of(&west, None).await;
    pass(70).await;
    let standing = alone.exchange.standing().await.unwrap();
    assert!(standing.cut_off.unwrap().contains("--sites") && standing.unready.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_store_that_its_peer_still_calls_says_so_and_can_join_again() {
    let sites = TwoSites::joined().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    let deleted = east.put("deleted", "text").await;
    pass(5).await;
    network.set(NetworkState::Cut);
    // The fake network delivers the farewell even then, so the store leaves without one.
    let leave = cairn_wire::metadata::change_sites::Change::Leave(9);
    west.exchange.change_sites(leave).await.unwrap();
    network.set(NetworkState::Up);
    east.delete("deleted", deleted).await;
    west.put("alone", long_body()).await;
    pass(30).await;
    assert!(
        west.report()
            .await
            .cut_off
            .unwrap()
            .contains("keeps calling")
    );
    let joining = Joining {
        token: east.exchange.token_of_root(NewSite::default()).await,
        name: "west".to_owned(),
        addresses: vec!["west.example:1".to_owned()],
        ..Joining::default()
    };
    let refusal = west.exchange.join(joining).await.unwrap_err();
    assert!(
        refusal.message().contains("`cairn site remove west`"),
        "{refusal:?}"
    );
    east.exchange.remove("west").await.unwrap();
    sites.join().await;
    while let Some(command) = west.metadata.next_site_command() {
        west.metadata.run(command);
    }
    pass(10).await;
    let report = west.report().await;
    assert_eq!((report.state, report.cut_off), (State::Ready, None));
    assert_eq!(east.get("alone").await, Some(long_body()));
    assert_eq!(west.get("deleted").await, None);
}

#[tokio::test(start_paused = true)]
async fn a_joining_site_that_cannot_remove_its_sponsor_names_the_way_out() {
    let sites = TwoSites::apart().await;
    sites.east.put("long", slow_body(1)).await;
    slow_down(&sites.west).await;
    sites.join().await;
    sites.network.set(NetworkState::Cut);
    let refusal = sites.west.exchange.remove("east").await.unwrap_err();
    assert!(refusal.message().contains("`cairn site leave --force`"));
    let by_force = LeaveRequest { force: true };
    sites.west.exchange.leave(by_force).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_check_of_a_return_lists_the_deletions_that_it_would_apply() {
    let TwoSites { east, west, .. } = TwoSites::joined().await;
    let deleted = east.put("deleted", "text").await;
    east.put("kept", "text").await;
    pass(5).await;
    east.exchange.remove("west").await.unwrap();
    pass(5).await;
    east.delete("deleted", deleted).await;
    let joining = Joining {
        token: east.exchange.token_of_root(NewSite::default()).await,
        name: "west".to_owned(),
        addresses: vec!["west.example:1".to_owned()],
        ..Joining::default()
    };
    let check = west.exchange.check_join(&joining).await.unwrap();
    assert_eq!(check.dropped, ["a version of bucket/deleted"]);
}

#[tokio::test(start_paused = true)]
async fn an_owed_version_is_lost_with_its_site_and_owed_again_after_the_return() {
    let sites = TwoSites::joined().await;
    let TwoSites { east, west, .. } = &sites;
    drop(super::rounds::put_unreadable(west, "bad").await);
    let owed = async || east.peer().await.missing.unwrap().owed_versions;
    pass(30).await;
    assert_eq!(owed().await, 1);
    east.exchange.remove("west").await.unwrap();
    assert_eq!(east.report().await.lost[0].buckets[0].owed[0].key, "bad");
    pass(15).await;
    sites.join().await;
    assert!(east.report().await.lost.is_empty());
    assert_eq!(owed().await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_peer_is_silent_from_the_first_failed_call() {
    let sites = TwoSites::joined().await;
    let TwoSites { west, network, .. } = &sites;
    assert!(!west.peer().await.is_silent);
    network.set(NetworkState::Cut);
    pass(7).await;
    assert!(west.peer().await.is_silent);
}
