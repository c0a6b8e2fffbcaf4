//! The rules of the exchange between two sites.

mod administrators;
mod floor;
mod new_keys;
mod order;
mod persons;
mod rounds;
mod sessions;
mod status;

use cairn_api::sites::{Bandwidth, LeaveRequest, RepairRequest, State};
use cairn_fakes::DiskFault;
use cairn_fakes::keyspace::site::ProgressKey;
use cairn_wire::sites::Relay;
use cairn_wire::sites::request::Call;
use serde_json::json;

use crate::error::ExchangeFault;
use crate::fixture::{NetworkState, TestSite, TwoSites, long_body, pass};
use crate::members::address_of;

#[tokio::test(start_paused = true)]
async fn a_site_joins_only_when_it_has_all_chunks() {
    let sites = TwoSites::apart().await;
    sites.east.put("long", long_body()).await;
    sites.network.set(NetworkState::WithoutChunks);
    sites.join().await;
    assert_eq!(sites.west.report().await.state, State::Joining);
    assert_eq!(sites.east.peer().await.lag_seconds, None);
    sites.network.set(NetworkState::Up);
    pass(20).await;
    assert_eq!(sites.west.report().await.state, State::Ready);
    assert_eq!(sites.west.get("long").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn changes_of_an_outage_are_counted_and_arrive_in_both_directions() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    let version = east.put("deleted", "text").await;
    pass(5).await;
    network.set(NetworkState::Cut);
    west.delete("deleted", version).await;
    east.put("new", "text").await;
    pass(10).await;
    let peer = east.peer().await;
    assert_eq!(peer.pending_changes, Some(1));
    assert!(peer.lag_seconds >= Some(9) && peer.problem.unwrap().contains("cut"));
    network.set(NetworkState::Up);
    pass(15).await;
    assert_eq!(east.get("deleted").await, None);
    assert_eq!(west.get("new").await.unwrap(), "text");
    assert_eq!(east.peer().await.lag_seconds, Some(0));
}

#[tokio::test(start_paused = true)]
async fn no_version_passes_one_that_waits_whatever_the_option_says() {
    for is_ordered in [false, true] {
        let TwoSites {
            east,
            west,
            network,
        } = TwoSites::joined().await;
        east.set_options(json!({ "ordered": is_ordered })).await;
        network.set(NetworkState::WithoutChunks);
        east.put("data", long_body()).await;
        east.put("index", "text").await;
        pass(10).await;
        assert_eq!(west.get("index").await, None);
        assert!(west.peer().await.problem.unwrap().contains("bucket/data"));
        assert!(east.peer().await.pending_changes >= Some(2));
        network.set(NetworkState::Up);
        pass(20).await;
        assert!(west.get("data").await.is_some() && west.get("index").await.is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_preferred_site_wins_a_conflict_with_a_later_version() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    east.set_options(json!({ "preferred_site": "east" })).await;
    network.set(NetworkState::Cut);
    east.put("key", "east").await;
    pass(2).await;
    west.put("key", "west").await;
    network.set(NetworkState::Up);
    pass(15).await;
    assert_eq!(west.get("key").await.unwrap(), "east");
    let access = west.access().await;
    let page = west
        .exchange
        .conflicts(access.bucket(), None)
        .await
        .unwrap();
    assert_eq!(page.conflicts[0].older.site.as_deref(), Some("east"));
}

#[tokio::test(start_paused = true)]
async fn chunks_keep_the_bandwidth_and_a_comparison_names_what_is_on_its_way() {
    let TwoSites { east, west, .. } = TwoSites::joined().await;
    let bandwidth = Bandwidth {
        limit: Some("16KiB".to_owned()),
        schedule: Vec::new(),
    };
    west.exchange.limit(&bandwidth).await.unwrap();
    pass(1).await;
    east.put("long", long_body()).await;
    pass(10).await;
    let access = east.access().await;
    let found = east
        .exchange
        .compare(access.bucket(), "west", None)
        .await
        .unwrap();
    assert!(!found.in_step && !found.differences[0].there);
    pass(10).await;
    assert_eq!(west.get("long").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn the_exchange_goes_on_after_the_metadata_was_away() {
    let TwoSites { east, west, .. } = TwoSites::joined().await;
    west.metadata.set_down(true);
    east.put("long", long_body()).await;
    pass(20).await;
    west.metadata.set_down(false);
    pass(20).await;
    assert_eq!(west.get("long").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn the_deletion_of_a_version_on_its_way_does_not_stop_its_bucket() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    network.set(NetworkState::WithoutChunks);
    let first = east.put("first", long_body()).await;
    let second = east.put("second", long_body()).await;
    east.put("index", "text").await;
    pass(5).await;
    east.delete("second", second).await;
    pass(5).await;
    assert_eq!(west.get("index").await, None, "it still follows the first");
    east.delete("first", first).await;
    pass(20).await;
    assert_eq!(west.get("index").await.unwrap(), "text");
    assert_eq!(west.peer().await.problem, None);
    assert_eq!(east.peer().await.pending_changes, Some(0));
}

#[tokio::test(start_paused = true)]
async fn a_version_that_its_site_has_lost_does_not_stop_its_bucket() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    network.set(NetworkState::WithoutChunks);
    let copy = east.snapshot();
    east.put("lost", long_body()).await;
    pass(3).await;
    east.metadata.copy_rows_from(&copy);
    east.put("index", "text").await;
    pass(70).await;
    assert_eq!(west.get("index").await.unwrap(), "text");
}

#[tokio::test(start_paused = true)]
async fn the_lag_grows_while_changes_wait_that_a_wrong_clock_has_dated() {
    let TwoSites { east, west, .. } = TwoSites::joined().await;
    east.metadata.advance(std::time::Duration::from_secs(600));
    east.put("early", "text").await;
    assert_eq!(east.peer().await.lag_seconds, Some(1));
    pass(30).await;
    assert!(east.peer().await.lag_seconds >= Some(24));
    assert!(west.peer().await.problem.unwrap().contains("ahead"));
}

#[tokio::test(start_paused = true)]
async fn a_site_that_was_put_back_gets_its_own_changes_although_it_has_written_since() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    let version = east.put("deleted", "text").await;
    pass(5).await;
    let copy = east.snapshot();
    east.put("later", long_body()).await;
    east.delete("deleted", version).await;
    pass(5).await;
    network.set(NetworkState::Cut);
    pass(2).await;
    east.metadata.copy_rows_from(&copy);
    east.put("alone", "text").await;
    network.set(NetworkState::Up);
    pass(10).await;
    assert_eq!(east.get("later").await, Some(long_body()));
    assert_eq!(east.get("deleted").await, None);
    assert_eq!(west.get("alone").await.unwrap(), "text");
}

#[tokio::test(start_paused = true)]
async fn a_joining_site_refuses_reads_until_it_has_everything() {
    let sites = TwoSites::apart().await;
    sites.east.put("long", long_body()).await;
    sites.network.set(NetworkState::WithoutChunks);
    sites.join().await;
    let refused = sites.west.exchange.require_open(false).await.unwrap_err();
    assert!(refused.message().contains("joining"));
    sites.network.set(NetworkState::Up);
    pass(20).await;
    assert_eq!(sites.west.exchange.require_open(true).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_removed_site_refuses_writes_until_it_has_removed_the_others_too() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    east.exchange.remove("west").await.unwrap();
    pass(10).await;
    network.set(NetworkState::Cut);
    pass(15).await;
    assert!(west.exchange.require_open(true).await.is_err());
    assert_eq!(west.exchange.require_open(false).await, Ok(()));
    assert_eq!(west.report().await.state, State::Removed);
    west.exchange.remove("east").await.unwrap();
    assert_eq!(west.exchange.require_open(true).await, Ok(()));
}

/// Returns sites of which `west` has lost a version, a deletion and an account, although its vector covers them.
async fn different_sites() -> TwoSites {
    let sites = TwoSites::joined().await;
    let TwoSites { east, west, .. } = &sites;
    let version = east.put("deleted", "text").await;
    pass(3).await;
    let copy = west.snapshot();
    east.put("lost", long_body()).await;
    east.delete("deleted", version).await;
    east.metadata
        .add_user("alice", "alice", "alicesecret", false);
    pass(3).await;
    copy.put_row(&ProgressKey, &west.metadata.row(&ProgressKey).unwrap());
    west.metadata.copy_rows_from(&copy);
    pass(3).await;
    assert!(west.get("lost").await.is_none() && west.get("deleted").await.is_some());
    sites
}

async fn knows_alice(site: &TestSite) -> bool {
    let user = site.exchange.service.identities.read_user("alice").await;
    user.unwrap().is_some()
}

#[tokio::test(start_paused = true)]
async fn a_difference_is_found_and_repaired_without_an_operator() {
    let TwoSites { east, west, .. } = different_sites().await;
    pass(120).await;
    for site in [&east, &west] {
        assert_eq!(site.get("lost").await, Some(long_body()));
        assert_eq!(site.get("deleted").await, None);
        assert!(knows_alice(site).await);
        let peer = site.peer().await;
        assert!(peer.different_buckets == 0 && !peer.repairing);
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_operator_brings_back_versions_whose_deletion_may_be_forgotten() {
    let TwoSites { east, west, .. } = different_sites().await;
    west.metadata
        .change_row(&ProgressKey, |row| row.horizon = row.vector.clone());
    pass(120).await;
    assert_eq!(west.get("deleted").await, None);
    assert_eq!(east.peer().await.different_buckets, 1);
    for bucket in ["other", "bucket"] {
        assert_eq!(west.get("lost").await, None);
        let request = RepairRequest {
            buckets: vec![bucket.to_owned()],
        };
        east.exchange.repair("west", request).await.unwrap();
        assert!(east.peer().await.repairing);
        assert!(
            east.exchange
                .repair("west", RepairRequest::default())
                .await
                .is_err()
        );
        pass(50).await;
    }
    assert_eq!(west.get("lost").await, Some(long_body()));
    assert_eq!(east.peer().await.different_buckets, 0);
    assert!(!knows_alice(&west).await);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_joins_with_data_serves_its_own_buckets_but_no_incomplete_one() {
    let sites = TwoSites::apart().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    east.put("long", long_body()).await;
    west.gateway.create_bucket("own").await;
    network.set(NetworkState::WithoutChunks);
    sites.join().await;
    assert_eq!(west.report().await.state, State::Uniting);
    assert_eq!(west.exchange.require_open(true).await, Ok(()));
    west.gateway.put("own", "key", "text").await;
    let root = west.gateway.root().await;
    let bucket = cairn_objects::BucketName::parse("bucket").unwrap();
    let request = cairn_service::access::BucketRequest::new(&root, &bucket);
    let refusal = west
        .gateway
        .service
        .open_bucket(&request)
        .await
        .unwrap_err();
    assert!(refusal.message().contains("joining"));
    network.set(NetworkState::Up);
    pass(20).await;
    assert_eq!(west.get("long").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn a_removed_site_returns_with_what_it_never_sent() {
    let sites = TwoSites::joined().await;
    let TwoSites { east, west, .. } = &sites;
    for name in ["first", "second"] {
        east.exchange.remove("west").await.unwrap();
        west.put(name, long_body()).await;
        pass(15).await;
        assert_eq!(west.report().await.state, State::Removed);
        sites.join().await;
        assert_eq!(west.report().await.state, State::Ready);
        assert_eq!(east.get(name).await, Some(long_body()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_leaves_without_the_last_changes_only_by_force() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    network.set(NetworkState::WithoutChunks);
    east.put("long", long_body()).await;
    assert!(west.exchange.leave(LeaveRequest::default()).await.is_err());
    assert_eq!(east.report().await.peers.len(), 1);
    network.set(NetworkState::Cut);
    assert!(
        west.exchange
            .leave(LeaveRequest { force: true })
            .await
            .unwrap()
            .needs_removal
    );
    assert_eq!(west.report().await.state, State::Alone);
}

#[tokio::test(start_paused = true)]
async fn a_full_site_does_not_fetch_all_waiting_chunks_again_and_again() {
    let TwoSites { east, west, .. } = TwoSites::joined().await;
    west.gateway.disks.fault(0, DiskFault::Full);
    for number in 0..20_u8 {
        east.put(&number.to_string(), vec![number; 200_000]).await;
    }
    pass(100).await;
    let peer = west.peer().await;
    assert!(peer.received_bytes < 40 * 200_000, "{peer:?}");
    assert!(peer.problem.unwrap().contains("no free space"));
    west.gateway.disks.heal();
    pass(90).await;
    assert_eq!(east.peer().await.pending_changes, Some(0));
}

#[tokio::test(start_paused = true)]
async fn the_removal_of_a_relay_is_not_passed_on_as_that_of_the_site_behind_it() {
    let TwoSites { east, west, .. } = TwoSites::joined().await;
    east.exchange.remove("west").await.unwrap();
    let own = &east.exchange.require_members().await.unwrap().own;
    let to = address_of(&own.public_key, &own.addresses);
    let answer = west
        .exchange
        .call(&to, Call::Relayed(Relay::default()))
        .await;
    assert!(matches!(answer, Err(ExchangeFault::Unreachable(_))));
}

#[tokio::test(start_paused = true)]
async fn the_loops_of_a_site_report_their_errors() {
    let TwoSites { west, .. } = TwoSites::joined().await;
    west.metadata.set_down(true);
    pass(60).await;
    west.metadata.set_down(false);
    pass(30).await;
    let tasks = west.exchange.service.tasks.list();
    for name in ["site-offers", "site-name-collisions", "site-metrics"] {
        let (_, task) = tasks.iter().find(|(listed, _)| listed == name).expect(name);
        assert!(
            task.last_error.is_some() && !task.is_failing,
            "{name}: {task:?}"
        );
    }
}
