//! Named administrators exist only among sites that protect their records.

use cairn_fakes::keyspace::site::ProgressKey;
use cairn_identity::iam::documents::GroupDocument;
use cairn_identity::iam::{Account, IamError, Request, Target};
use cairn_wire::sites::{Inspect, Join};

use crate::fixture::{NetworkState, TestSite, TwoSites, pass};
use crate::{NewSite, membership, token};

async fn add_administrators(site: &TestSite) -> Result<(), IamError> {
    let request = Request {
        action: "iam:CreateGroup",
        tagging: None,
        target: Target::Account,
        policy_arn: None,
        tags: Vec::new(),
        new_path: None,
        new_name: None,
    };
    let group = GroupDocument {
        id: "AGPA1".to_owned(),
        name: "ops".to_owned(),
        path: "/".to_owned(),
        ..GroupDocument::default()
    };
    let root = site.gateway.root().await;
    let identities = &site.gateway.service.identities;
    let added = identities.administer(&root, Account::Own, &request, |all| {
        all.create_group(&group)?;
        all.attach::<GroupDocument>("ops", "arn:aws:iam::aws:policy/CairnAdministrator")
    });
    added.await
}

#[tokio::test(start_paused = true)]
async fn administrators_wait_until_every_site_has_reported_its_level() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    network.set(NetworkState::Cut);
    pass(2).await;
    east.metadata
        .change_row(&ProgressKey, |progress| progress.peers[0].level = 19);
    let refused = add_administrators(&east).await.unwrap_err();
    assert!(
        format!("{refused:?}").contains("the site west"),
        "{refused:?}"
    );
    network.set(NetworkState::Up);
    // Only the row was changed here, so the level arrives with the next change.
    west.put("key", "text").await;
    pass(20).await;
    add_administrators(&east).await.unwrap();
    pass(20).await;
    let identities = &west.gateway.service.identities;
    assert!(identities.has_administrators().await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn an_older_release_cannot_join_sites_with_administrators() {
    let TwoSites { east, west, .. } = TwoSites::apart().await;
    let token = east.exchange.token(NewSite::default()).await.unwrap();
    let key = west.exchange.key().await.unwrap().public();
    let member = membership::member(key, "west", &["west.example:1".to_owned()]).unwrap();
    let inspect = async |guards_administrators| {
        let join = Join {
            secret: token::parse(&token).unwrap().secret,
            member: Some(member.clone()),
            guards_administrators,
            ..Join::default()
        };
        let inspect = Inspect {
            join: Some(Box::new(join)),
            ..Inspect::default()
        };
        east.exchange.inspect(key, inspect).await
    };
    assert!(inspect(false).await.unwrap().guards_administrators);
    add_administrators(&east).await.unwrap();
    let refused = inspect(false).await.unwrap_err();
    assert!(
        format!("{refused:?}").contains("named administrators"),
        "{refused:?}"
    );
    assert!(inspect(true).await.is_ok());
}
