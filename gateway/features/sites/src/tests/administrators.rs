//! A promotion takes effect only once all sites protect its records.

use std::time::Duration;

use cairn_identity::iam::documents::{GroupDocument, UserDocument};
use cairn_identity::iam::{Account, Directory, IamError, Kept as _, Request, Target};

use crate::fixture::{NetworkState, TestSite, TwoSites, long_body, pass};

const ADMINISTRATOR: &str = "arn:aws:iam::aws:policy/CairnAdministrator";

async fn change(
    site: &TestSite,
    operation: impl Fn(&mut Directory) -> Result<(), IamError> + Send + Sync,
) -> Result<(), IamError> {
    let request = Request {
        action: "iam:CreateGroup",
        tagging: None,
        target: Target::Account,
        policy_arn: None,
        tags: Vec::new(),
        new_path: None,
        new_name: None,
    };
    let root = site.gateway.root().await;
    let identities = &site.gateway.service.identities;
    let changed = identities.administer(&root, Account::Own, &request, operation);
    changed.await
}

async fn add_administrators(site: &TestSite) -> Result<(), IamError> {
    let group = GroupDocument {
        id: "AGPA1".to_owned(),
        name: "ops".to_owned(),
        path: "/".to_owned(),
        ..GroupDocument::default()
    };
    let added = change(site, |all| {
        all.create_group(&group)?;
        all.attach::<GroupDocument>("ops", ADMINISTRATOR)
    });
    added.await
}

async fn promote(site: &TestSite) -> Result<(), IamError> {
    change(site, |all| {
        all.attach::<UserDocument>("anna", ADMINISTRATOR)
    })
    .await
}

async fn sites_with_anna() -> TwoSites {
    let sites = TwoSites::joined().await;
    let anna = UserDocument {
        id: "AIDA1".to_owned(),
        name: "anna".to_owned(),
        path: "/".to_owned(),
        ..UserDocument::default()
    };
    let added = change(&sites.east, |all| all.create_user(&anna, &[]));
    added.await.unwrap();
    pass(10).await;
    sites
}

#[tokio::test(start_paused = true)]
async fn a_promotion_needs_both_directions_of_the_link_and_a_demotion_needs_none() {
    for (state, seconds, reason) in [
        (NetworkState::Cut, 0, "latest changes of the site west"),
        (NetworkState::EastUnreachable, 15, "west does not receive"),
    ] {
        let sites = sites_with_anna().await;
        sites.network.set(state);
        pass(seconds).await;
        let Err(IamError::Other(refused)) = promote(&sites.east).await else {
            panic!("anna was promoted");
        };
        let message = refused.message();
        assert!(message.contains(reason), "{message}");
        assert!(message.contains("`cairn site remove west`"), "{message}");
        let identities = &sites.east.gateway.service.identities;
        assert!(!identities.has_administrators().await.unwrap());

        sites.network.set(NetworkState::Up);
        promote(&sites.east).await.unwrap();
        sites.network.set(state);
        let demoted = change(&sites.east, |all| {
            all.detach::<UserDocument>("anna", ADMINISTRATOR)
        });
        demoted.await.unwrap();
        assert!(
            !identities.has_administrators().await.unwrap(),
            "a mark is left"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_promotion_waits_for_queued_changes_of_users_but_not_for_objects() {
    for has_queued_user in [false, true] {
        let TwoSites {
            east,
            west,
            network,
        } = sites_with_anna().await;
        let version = west.put("secret", "text").await;
        pass(5).await;
        network.set(NetworkState::WithoutChunks);
        west.put("long", long_body()).await;
        west.delete("secret", version).await;
        if has_queued_user {
            let policy = "arn:aws:iam::aws:policy/AmazonS3FullAccess";
            let granted = change(&west, |all| all.attach::<UserDocument>("anna", policy));
            granted.await.unwrap();
        }
        let outcome = promote(&east).await;
        assert_eq!(outcome.is_err(), has_queued_user, "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_behind_does_not_hold_up_a_promotion() {
    let sites = sites_with_anna().await;
    sites.east.gateway.clock.advance(Duration::from_secs(40));
    pass(15).await;
    promote(&sites.east).await.unwrap();
}

/// Returns the IDs of the records that have a mark at a site.
async fn marked(site: &TestSite) -> Vec<String> {
    let all = site
        .gateway
        .service
        .identities
        .root_directory()
        .await
        .unwrap();
    let root = UserDocument::all(&all).get("root");
    let marks = root.into_iter().flat_map(|root| &root.promotions);
    marks.map(|mark| mark.grant.record.clone()).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn a_record_is_protected_at_the_other_site_whenever_the_link_breaks() {
    let mut promotions = 0;
    for second in 0..14 {
        let sites = sites_with_anna().await;
        let promotion = async {
            let outcome = promote(&sites.east).await;
            sites.network.set(NetworkState::Cut);
            outcome
        };
        let cut = async {
            pass(second).await;
            sites.network.set(NetworkState::Cut);
        };
        let (outcome, ()) = tokio::join!(promotion, cut);
        pass(90).await;
        // A change at the other site must not take the mark for abandoned.
        let attached = change(&sites.west, |all| {
            all.attach::<UserDocument>("anna", READER)
        });
        attached.await.unwrap();
        let west = &sites.west.gateway.service.identities;
        if outcome.is_ok() {
            promotions += 1;
            assert!(west.has_administrators().await.unwrap(), "{second}");
        } else {
            sites.network.set(NetworkState::Up);
            pass(20).await;
            assert!(!west.has_administrators().await.unwrap(), "{second}");
        }
    }
    assert!((1..14).contains(&promotions), "{promotions}");
}

const READER: &str = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess";

#[tokio::test(start_paused = true)]
async fn marks_go_once_their_grant_has_arrived_or_their_request_has_ended() {
    let sites = sites_with_anna().await;
    tokio::select! {
        outcome = promote(&sites.east) => panic!("{outcome:?}"),
        () = pass(1) => {}
    }
    pass(70).await;
    assert_eq!(marked(&sites.west).await, ["AIDA1"]);
    let attached = change(&sites.east, |all| {
        all.attach::<UserDocument>("anna", READER)
    });
    attached.await.unwrap();
    pass(5).await;
    assert!(marked(&sites.west).await.is_empty());

    promote(&sites.east).await.unwrap();
    add_administrators(&sites.east).await.unwrap();
    pass(10).await;
    let first = marked(&sites.east).await;
    change(&sites.east, |all| all.add_to_group("anna", "ops"))
        .await
        .unwrap();
    pass(5).await;
    assert_eq!(
        marked(&sites.west).await,
        first,
        "the new mark has replaced the first one"
    );
}
