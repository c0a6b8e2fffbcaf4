//! The keys and sessions of a user follow the directory, but only when the directory can be believed.

use cairn_world::TaskBoard;

use super::*;

/// Returns a personal key that a user has created.
async fn key_of(site: &Site, name: &str) -> Signer {
    let session = signer_of(site, &sign_in(site, name).await);
    let asked = json!({ "targetUser": session.access_key });
    let operation = "idp/ldap/add-service-account";
    let (status, said) = mc(site, &session, Method::PUT, operation, &asked).await;
    assert_eq!(status, 200, "{said}");
    let text = |field: &str| said["credentials"][field].as_str().unwrap().to_owned();
    Signer {
        access_key: text("accessKey"),
        secret_key: text("secretKey"),
        ..site.signer("root")
    }
}

async fn check(site: &Site) -> Result<(), String> {
    site.clock.advance(Duration::from_secs(1));
    site.gateway
        .inner
        .service
        .identities
        .check_ldap_owners()
        .await
}

#[tokio::test]
async fn the_key_and_the_session_of_a_removed_user_stop_within_ten_minutes() {
    let (site, ldap) = with_team().await;
    let (anna, bert) = (key_of(&site, "anna").await, key_of(&site, "bert").await);
    let session = signer_of(&site, &sign_in(&site, "anna").await);
    let tasks = TaskBoard::new(site.clock.clone());
    let scenario = async {
        for second in 0..610 {
            if second == 10 {
                ldap.edit(|entries| entries.users.remove(0));
            }
            site.clock.advance(Duration::from_secs(1));
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = site.gateway.inner.service.identities.keep_ldap_owners(&tasks) => unreachable!(),
        () = scenario => {}
    }
    assert!(!writes(&site, &anna, "a").await && !writes(&site, &session, "a").await);
    assert!(writes(&site, &bert, "a").await);

    ldap.edit(|entries| entries.users.push(user_entry("anna")));
    check(&site).await.unwrap();
    assert!(writes(&site, &anna, "a").await, "nothing was deleted");
}

#[tokio::test]
async fn keys_follow_groups_and_disabled_accounts() {
    let (site, ldap) = with_team().await;
    let (anna, bert) = (key_of(&site, "anna").await, key_of(&site, "bert").await);
    let commands = site.metadata.log().len();
    check(&site).await.unwrap();
    assert_eq!(
        site.metadata.log().len(),
        commands,
        "an idle store writes nothing"
    );
    ldap.edit(|entries| {
        entries.users[0].status = AccountStatus::Disabled;
        entries
            .groups
            .insert(group_dn("team"), ["anna".to_owned()].into());
    });
    check(&site).await.unwrap();
    assert!(!writes(&site, &anna, "a").await && !writes(&site, &bert, "a").await);
}

#[tokio::test]
async fn a_directory_that_cannot_be_believed_removes_nobody() {
    let (site, ldap) = with_team().await;
    let anna = key_of(&site, "anna").await;
    for (condition, hint) in [
        (Condition::RefusesConnections, "cannot be reached"),
        (Condition::HidesAll, "--ldap-bind-dn"),
        (Condition::HidesGroups, "--ldap-group-base"),
        (Condition::OtherBases, "--ldap-user-base"),
    ] {
        let restarted = site.another_gateway();
        ldap.serve(&restarted);
        ldap.edit(|entries| entries.condition = condition);
        assert_ne!(sign_in(&restarted, "anna").await.status, 200);
        let failure = check(&restarted).await.unwrap_err();
        assert!(failure.contains(hint), "{failure}");
        assert!(writes(&site, &anna, "a").await, "{condition:?}");
    }
}

#[tokio::test]
async fn everybody_cannot_vanish_at_once_but_the_last_user_can() {
    let (site, ldap) = with_team().await;
    let (anna, bert) = (key_of(&site, "anna").await, key_of(&site, "bert").await);
    ldap.edit(|entries| entries.condition = Condition::HidesAll);
    check(&site).await.unwrap_err();
    assert!(writes(&site, &anna, "a").await && writes(&site, &bert, "a").await);
    ldap.edit(|entries| entries.condition = Condition::Working);
    for left in [1, 0] {
        ldap.edit(|entries| entries.users.truncate(left));
        check(&site).await.unwrap();
        assert!(!writes(&site, &bert, "a").await);
        assert_eq!(writes(&site, &anna, "a").await, left == 1);
    }
}

#[tokio::test]
async fn a_user_creates_and_lists_only_own_keys() {
    let (site, _ldap) = with_team().await;
    let key = key_of(&site, "anna").await;
    let bert = signer_of(&site, &sign_in(&site, "bert").await);
    for (caller, target) in [(&bert, "anna"), (&key, "")] {
        let (operation, asked) = (
            "idp/ldap/add-service-account",
            json!({ "targetUser": target }),
        );
        let (status, said) = mc(&site, caller, Method::PUT, operation, &asked).await;
        assert_eq!(status, 403, "{said}");
    }
    let operation = "idp/ldap/list-access-keys-bulk?all=true&listType=all";
    for (caller, sees) in [(&bert, false), (&site.signer("root"), true)] {
        let (status, said) = mc(&site, caller, Method::GET, operation, &Value::Null).await;
        assert_eq!(
            (status, said.to_string().contains(&key.access_key)),
            (200, sees),
            "{said}"
        );
    }
}

#[tokio::test]
async fn a_hidden_account_status_fails_the_check_and_changes_no_key() {
    let (site, ldap) = with_team().await;
    let (anna, bert) = (key_of(&site, "anna").await, key_of(&site, "bert").await);
    ldap.edit(|entries| entries.users[0].status = AccountStatus::Disabled);
    check(&site).await.unwrap();
    for user in 0..2 {
        ldap.edit(|entries| entries.users[user].status = AccountStatus::Unknown);
    }
    assert!(
        check(&site)
            .await
            .unwrap_err()
            .contains("userAccountControl")
    );
    assert!(!writes(&site, &anna, "a").await && writes(&site, &bert, "a").await);
}
