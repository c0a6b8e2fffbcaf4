//! A site rotates its master key, and so gets a new site key.

use cairn_api::sites::State;
use cairn_rpc::quic::NodeKey;
use cairn_rpc::sites::SiteNetwork as _;
use cairn_wire::metadata::GetDigest;
use cairn_wire::sites::Probe;
use cairn_wire::sites::request::Call;

use crate::fixture::{NetworkState, TestSite, TwoSites, long_body, pass};
use crate::members::address_of;
use crate::messages::{PeerAnswer, encoded};

async fn assert_flows(sites: &TwoSites, name: &str) {
    for (from, to) in [(&sites.east, &sites.west), (&sites.west, &sites.east)] {
        let name = format!("{name}-{}", from.peer().await.site.name);
        from.put(&name, long_body()).await;
        pass(20).await;
        assert_eq!(to.get(&name).await, Some(long_body()), "{name}");
        assert_eq!(to.peer().await.problem, None);
    }
}

async fn accepts(sites: &TwoSites, site: &TestSite, key: &NodeKey) -> bool {
    let own = site.exchange.require_members().await.unwrap().own.clone();
    let to = address_of(&own.public_key, &own.addresses);
    let request = encoded(Call::Digest(GetDigest::default()));
    PeerAnswer::read(sites.network.call(key, &to, request).await.unwrap()).is_ok()
}

async fn rotate(site: &TestSite, byte: u8) -> Vec<String> {
    site.metadata.rotate_master_key(byte);
    pass(2).await;
    site.exchange.confirm_key().await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_peer_confirms_the_new_key_and_rejects_the_old_key() {
    let sites = TwoSites::joined().await;
    let TwoSites { east, west, .. } = &sites;
    let old = east.exchange.key().await.unwrap();
    assert!(accepts(&sites, west, &old).await);
    assert_eq!(rotate(east, 1).await, [""; 0]);
    assert!(!accepts(&sites, west, &old).await);
    assert_flows(&sites, "after").await;
}

#[tokio::test(start_paused = true)]
async fn sites_that_rotate_while_they_are_apart_find_each_other_again() {
    let sites = TwoSites::joined().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    let old = [
        east.exchange.key().await.unwrap(),
        west.exchange.key().await.unwrap(),
    ];
    network.set(NetworkState::Cut);
    assert_eq!(rotate(east, 1).await, ["west"]);
    assert_eq!(rotate(east, 2).await, ["west"]);
    // As after a kill, the command does not reach the announcement.
    west.metadata.rotate_master_key(3);
    pass(10).await;
    network.set(NetworkState::Up);
    assert_flows(&sites, "after").await;
    for site in [east, west] {
        assert_eq!(site.exchange.confirm_key().await, Ok(Some(Vec::new())));
        for key in &old {
            assert!(!accepts(&sites, site, key).await);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_change_of_addresses_does_not_bring_the_old_key_back() {
    let sites = TwoSites::joined().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    network.set(NetworkState::Cut);
    rotate(east, 1).await;
    let moved = cairn_api::sites::NewSite {
        addresses: vec!["east.example:1".to_owned(), "east.example:2".to_owned()],
        ..Default::default()
    };
    west.exchange.relocate("east", moved).await.unwrap();
    network.set(NetworkState::Up);
    assert_flows(&sites, "after").await;
    let key = east.exchange.key().await.unwrap().public();
    for site in [east, west] {
        let members = site.exchange.require_members().await.unwrap();
        let row = members.named("east").unwrap();
        assert_eq!((&row.public_key[..], row.addresses.len()), (&key.0[..], 2));
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_intact_announcement_by_the_known_key_is_accepted() {
    let sites = TwoSites::joined().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    network.set(NetworkState::Cut);
    let mut probes = Vec::new();
    for byte in [1, 2] {
        rotate(east, byte).await;
        probes.push(east.exchange.trade_keys(Probe::default()).await.unwrap());
    }
    let known_after = async |probe: &Probe| {
        west.exchange.trade_keys(probe.clone()).await.unwrap();
        let members = west.exchange.require_members().await.unwrap();
        members.named("east").unwrap().key_number
    };
    let mut damaged = probes[1].clone();
    damaged.succession.as_mut().unwrap().public_key = vec![7; 32].into();
    assert_eq!(known_after(&damaged).await, 0);
    assert_eq!(known_after(&probes[1]).await, 2);
    assert_eq!(known_after(&probes[0]).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_removed_site_that_has_rotated_learns_of_its_removal_and_returns() {
    for is_informed in [true, false] {
        let sites = TwoSites::joined().await;
        let TwoSites {
            east,
            west,
            network,
        } = &sites;
        network.set(NetworkState::Cut);
        east.exchange.remove("west").await.unwrap();
        if !is_informed {
            west.exchange.remove("east").await.unwrap();
        }
        rotate(west, 1).await;
        network.set(NetworkState::Up);
        pass(20).await;
        assert_eq!(west.report().await.state == State::Removed, is_informed);
        sites.join().await;
        assert_flows(&sites, "after").await;
    }
}
