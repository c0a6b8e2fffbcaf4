//! A site below the floor gets and gives nothing, and goes on where it stopped once it is upgraded.

use cairn_api::sites::{Joining, NewSite, State};
use cairn_fakes::keyspace::cluster::ClusterKey;
use cairn_fakes::keyspace::user::UserKey;
use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_FLOOR};
use cairn_wire::metadata::RemoveUser;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;

use crate::fixture::{FakeNetwork, NetworkState, TestSite, TwoSites, long_body, pass};

/// Makes a site look like the release with a feature level.
async fn run_level(site: &TestSite, network: &FakeNetwork, level: u32) {
    let key = site.exchange.key().await.unwrap().public();
    site.metadata
        .change_row(&ClusterKey, |row| row.level = level);
    let mut released = lock(&network.released);
    if level <= LEVEL_FLOOR {
        released.insert(key);
    } else {
        released.remove(&key);
    }
}

async fn assert_refused(site: &TestSite, name: &str) {
    let problem = site.peer().await.problem.unwrap();
    let start = format!("the site {name} is below feature level {LEVEL_FLOOR}");
    for part in [&start, "not even revocations", "Stop all its processes"] {
        assert!(problem.contains(part), "{problem}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_below_the_floor_exchanges_nothing_until_it_is_upgraded() {
    for upgraded in [LEVEL_FLOOR, FEATURE_LEVEL] {
        let TwoSites {
            east,
            west,
            network,
        } = &TwoSites::joined().await;
        let eve = UserKey("eve".to_owned());
        east.metadata.add_user("eve", "eve", "evesecret", false);
        pass(5).await;
        run_level(west, network, LEVEL_FLOOR - 1).await;
        pass(15).await;
        east.put("east", long_body()).await;
        west.put("west", long_body()).await;
        east.metadata.run(Command::RemoveUser(RemoveUser {
            access_key: "eve".to_owned(),
            origin: None,
        }));
        pass(60).await;
        assert_refused(east, "west").await;
        assert_refused(west, "west").await;
        assert_eq!(
            (east.get("west").await, west.get("east").await),
            (None, None)
        );
        assert!(west.metadata.row(&eve).is_some());
        assert_eq!(east.report().await.unready, None);
        assert!(!east.peer().await.is_silent);
        let removal = east.exchange.check_removal("west").await;
        assert!(removal.unwrap_err().message().contains("upgrade it"));
        let access = east.access().await;
        let compared = east.exchange.compare(access.bucket(), "west", None).await;
        assert!(compared.unwrap_err().message().contains("upgrade it"));

        run_level(west, network, upgraded).await;
        pass(30).await;
        assert_eq!(east.get("west").await, Some(long_body()));
        assert_eq!(west.get("east").await, Some(long_body()));
        assert_eq!(west.metadata.row(&eve), None);
        for site in [east, west] {
            let peer = site.peer().await;
            assert_eq!((peer.problem, peer.pending_changes), (None, Some(0)));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn upgraded_sites_do_not_refuse_each_other_for_the_levels_that_they_remember() {
    let TwoSites {
        east,
        west,
        network,
    } = &TwoSites::joined().await;
    // Each of them hears the old level of the other one while it is still answered.
    for site in [east, west] {
        site.metadata
            .change_row(&ClusterKey, |row| row.level = LEVEL_FLOOR - 1);
    }
    pass(15).await;
    assert_refused(east, "west").await;
    assert_refused(west, "east").await;
    network.set(NetworkState::Cut);
    for (site, name) in [(east, "east"), (west, "west")] {
        run_level(site, network, FEATURE_LEVEL).await;
        site.put(name, long_body()).await;
    }
    network.set(NetworkState::Up);
    pass(30).await;
    assert_eq!(east.get("west").await, Some(long_body()));
    assert_eq!(west.get("east").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn a_join_of_an_older_sponsor_changes_nothing_here_and_can_be_repeated() {
    let sites = TwoSites::apart().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    east.put("key", "text").await;
    run_level(east, network, LEVEL_FLOOR - 1).await;
    let joining = Joining {
        token: east.exchange.token_of_root(NewSite::default()).await,
        name: "west".to_owned(),
        addresses: vec!["west.example:1".to_owned()],
        ..Joining::default()
    };
    let refused = west.exchange.join(joining).await.unwrap_err();
    assert!(refused.message().contains("the site east is below"));
    assert_eq!(west.report().await.state, State::Alone);
    run_level(east, network, LEVEL_FLOOR).await;
    sites.join().await;
    assert_eq!(west.get("key").await.unwrap(), "text");
}

#[tokio::test(start_paused = true)]
async fn an_older_store_that_joins_merges_nothing_until_it_is_upgraded() {
    let sites = TwoSites::apart().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    east.put("key", "text").await;
    run_level(west, network, LEVEL_FLOOR - 1).await;
    sites.join().await;
    assert_eq!(west.report().await.state, State::Joining);
    let problem = west.peer().await.problem.unwrap();
    assert!(problem.contains("must be upgraded"), "{problem}");
    run_level(west, network, LEVEL_FLOOR).await;
    pass(20).await;
    assert_eq!(west.get("key").await.unwrap(), "text");
}
