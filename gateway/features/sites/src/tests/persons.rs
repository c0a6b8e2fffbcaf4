//! What joins and merges mean for the persons of an identity provider.

use cairn_api::sites::{Joining, NewSite};
use cairn_identity::person::{ClaimMapping, Person};

use crate::fixture::{NetworkState, TestSite, TwoSites, pass};

const ISSUER: &str = "https://id.example.com";

fn mapping(prefix: &str) -> ClaimMapping {
    ClaimMapping {
        issuer: ISSUER.to_owned(),
        clients: vec!["app".to_owned()],
        claim: "groups".to_owned(),
        prefix: prefix.to_owned(),
        policies: Vec::new(),
    }
}

async fn map(site: &TestSite, prefix: &str) {
    let (root, mapping) = (site.gateway.root().await, mapping(prefix));
    let identities = &site.gateway.service.identities;
    identities.map_claims(&root, &mapping).await.unwrap();
}

fn configure(site: &TestSite) {
    let identities = &site.gateway.service.identities;
    identities.configure_provider(mapping("").provider(None).unwrap());
}

async fn joining(east: &TestSite) -> Joining {
    Joining {
        token: east.exchange.token_of_root(NewSite::default()).await,
        name: "west".to_owned(),
        addresses: vec!["west.example:1".to_owned()],
        ..Joining::default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_join_needs_equal_mappings_whenever_they_were_set() {
    let TwoSites { east, west, .. } = TwoSites::apart().await;
    map(&east, "s3-").await;
    map(&west, "").await;
    let allowing = Joining {
        allow_access: true,
        ..joining(&east).await
    };
    let refused = west.exchange.join(allowing).await.unwrap_err();
    assert!(refused.message().contains("differently"), "{refused:?}");
    pass(2).await;
    map(&west, "s3-").await;
    west.exchange.join(joining(&east).await).await.unwrap();
    pass(20).await;
    for site in [&east, &west] {
        let identities = &site.gateway.service.identities;
        let all = identities.root_directory().await.unwrap();
        let provider = identities.mapped_provider(&all, ISSUER).unwrap();
        assert_eq!(provider.claim_rule().unwrap().prefix, "s3-");
    }
}

#[tokio::test(start_paused = true)]
async fn a_mapping_at_one_store_is_new_access_also_in_variables() {
    for (at_east, at_west, has_data, cases) in [
        ("stored", "", true, 1),
        ("", "stored", true, 1),
        ("variables", "", true, 1),
        ("", "variables", false, 1),
        ("variables", "variables", true, 0),
        ("stored", "variables", false, 0),
        ("stored", "", false, 0),
    ] {
        let TwoSites { east, west, .. } = TwoSites::apart().await;
        for (site, how) in [(&east, at_east), (&west, at_west)] {
            match how {
                "stored" => map(site, "").await,
                "variables" => configure(site),
                _ => {}
            }
        }
        if has_data {
            west.gateway.create_bucket("other").await;
        }
        let joining = joining(&east).await;
        let check = west.exchange.check_join(&joining).await.unwrap();
        assert_eq!(check.new_access.len(), cases, "{at_east} {at_west}");
        assert_eq!(west.exchange.join(joining).await.is_err(), cases > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_join_keeps_the_revocations_of_both_stores() {
    let TwoSites { east, west, .. } = TwoSites::apart().await;
    for (site, subject) in [(&east, "anna"), (&west, "bert")] {
        let root = site.gateway.root().await;
        let identities = &site.gateway.service.identities;
        identities.revoke_subject(&root, subject).await.unwrap();
    }
    west.exchange.join(joining(&east).await).await.unwrap();
    pass(20).await;
    for site in [&east, &west] {
        let identities = &site.gateway.service.identities;
        let all = identities.root_directory().await.unwrap();
        for (subject, is_admitted) in [("anna", false), ("bert", false), ("carl", true)] {
            let person = Person {
                source: cairn_identity::person::DIRECTORY.to_owned(),
                subject: subject.to_owned(),
                policies: vec!["minio:readonly".to_owned()],
                ..Person::default()
            };
            let policies = identities.policies_of_person(&all, &person);
            assert_eq!(policies.is_some(), is_admitted, "{subject}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_mappings_are_reported_until_one_is_set_again() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    map(&east, "").await;
    pass(5).await;
    network.set(NetworkState::Cut);
    map(&east, "a-").await;
    map(&west, "b-").await;
    network.set(NetworkState::Up);
    pass(15).await;
    assert_eq!(west.report().await.restrictions[0].name, ISSUER);
    map(&east, "a-").await;
    pass(5).await;
    assert!(west.report().await.restrictions.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_provider_is_not_mapped_while_a_site_is_cut_off() {
    let sites = TwoSites::joined().await;
    sites.network.set(NetworkState::Cut);
    let root = sites.east.gateway.root().await;
    let identities = &sites.east.gateway.service.identities;
    let refused = identities.map_claims(&root, &mapping("")).await;
    assert!(format!("{refused:?}").contains("the site west"));
}
