//! Users of an LDAP directory sign in, and get the policies of their DN and their groups.

mod owners;

use std::time::Duration;

use cairn_identity::ldap::AccountStatus;
use cairn_requests::Client;
use http::Request;
use serde_json::{Value, json};

use super::*;
use crate::fakes::ldap::{Condition, FakeLdap, group_dn, user_entry};

const TEAM: &str = "CN=Team, OU=groups, DC=org";

fn local() -> Client {
    Client {
        address: Some([127, 0, 0, 1].into()),
        ..Client::default()
    }
}

async fn sign_in_from(site: &Site, client: Client, name: &str, password: &str) -> Got {
    let login = [("LDAPUsername", name), ("LDAPPassword", password)];
    post(site, client, &login).await
}

async fn post(site: &Site, client: Client, login: Parameters<'_>) -> Got {
    let target = format!("/?{}", form("AssumeRoleWithLDAPIdentity", login));
    let request = Request::post(target).header("host", "s3.test");
    let request = request.extension(client).body(Bytes::new()).unwrap();
    site.send(request, Bytes::new()).await
}

async fn sign_in(site: &Site, name: &str) -> Got {
    sign_in_from(site, local(), name, &format!("{name}-secret")).await
}

/// Sends a sealed document of MinIO's admin API. Returns the status and the opened response.
async fn mc(
    site: &Site,
    signer: &Signer,
    method: Method,
    operation: &str,
    asked: &Value,
) -> (u16, Value) {
    let (secret, random) = (
        signer.secret_key.as_bytes(),
        [7; cairn_keys::DOCUMENT_RANDOM_LEN],
    );
    let body = match asked {
        Value::Null => Vec::new(),
        _ => cairn_keys::seal_document(secret, &random, asked.to_string().as_bytes()).unwrap(),
    };
    let request = signer.sign(&method, &format!("/minio/admin/v3/{operation}"), &[], &body);
    let got = site.send(request, body.into()).await;
    let document = match got.status.as_u16() {
        200 => cairn_keys::open_document(secret, &got.body)
            .unwrap()
            .to_vec(),
        _ => got.body.to_vec(),
    };
    (
        got.status.as_u16(),
        serde_json::from_slice(&document).unwrap(),
    )
}

async fn associate(site: &Site, change: &str, policy: &str, kind: &str, name: &str) {
    let asked = json!({ "policies": [policy], kind: name });
    let operation = format!("idp/ldap/policy/{change}");
    let (status, said) = mc(site, &site.signer("root"), Method::POST, &operation, &asked).await;
    assert_eq!(status, 200, "{said}");
}

async fn create_policy(site: &Site, name: &str, statements: Value) {
    let document = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    let policy = [("PolicyName", name), ("PolicyDocument", document.as_str())];
    iam(site, "root", "CreatePolicy", &policy).await;
}

/// Returns a store in which the group `team` may use the bucket `photos`.
async fn with_team() -> (Site, FakeLdap) {
    let site = Site::new(1, 0);
    let ldap = FakeLdap::connect_to(&site);
    s3(&site, &site.signer("root"), Method::PUT, "/photos").await;
    associate(&site, "attach", "readwrite", "group", TEAM).await;
    (site, ldap)
}

/// Returns whether credentials can write an object, once the caches have expired.
async fn writes(site: &Site, signer: &Signer, key: &str) -> bool {
    site.clock.advance(Duration::from_secs(2));
    let got = s3(site, signer, Method::PUT, &format!("/photos/{key}")).await;
    assert!(!got.status.is_server_error(), "{}", got.text());
    got.status == 200
}

#[tokio::test]
async fn a_session_has_the_present_policies_of_its_user_and_groups() {
    let (site, ldap) = with_team().await;
    let anna = signer_of(&site, &sign_in(&site, "anna").await);
    assert!(writes(&site, &anna, "a").await);
    assert_eq!(sign_in(&site, "carl").await.status, 403, "he has no policy");

    let deny = json!({ "Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/${ldap:username}" });
    create_policy(&site, "not-own", deny).await;
    let shouting = sign_in_from(&site, local(), " ANNA", "anna-secret").await;
    let shouting = signer_of(&site, &shouting);
    associate(&site, "attach", "not-own", "user", "anna").await;
    assert!(!writes(&site, &shouting, "anna").await && writes(&site, &anna, "a").await);
    let arn = iam(&site, "root", "ListPolicies", &[("Scope", "Local")]).await;
    let arn = arn.element("Arn");
    let root = site.signer("root");
    let deleted = ask(&site, "iam", &root, "DeletePolicy", &[("PolicyArn", &arn)]).await;
    assert_eq!(deleted.element("Code"), "DeleteConflict");

    ldap.edit(|entries| entries.condition = Condition::RefusesConnections);
    assert!(writes(&site, &anna, "a").await);
    associate(&site, "detach", "readwrite", "group", TEAM).await;
    assert!(!writes(&site, &anna, "a").await);
}

#[tokio::test]
async fn a_session_policy_limits_a_session_and_is_read_as_in_minio() {
    let (site, _ldap) = with_team().await;
    let statement = json!({ "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::photos/*" });
    let policy = json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string();
    let login = [
        ("LDAPUsername", "anna"),
        ("LDAPPassword", "anna-secret"),
        ("Policy", &policy),
    ];
    let anna = signer_of(&site, &post(&site, local(), &login).await);
    assert_eq!(s3(&site, &anna, Method::GET, "/photos").await.status, 200);
    assert!(!writes(&site, &anna, "a").await);
}

#[tokio::test]
async fn only_the_password_of_exactly_one_active_user_is_accepted() {
    let (site, ldap) = with_team().await;
    let long = "a".repeat(2_000);
    for (name, password) in [
        ("anna", ""),
        ("anna", "\0"),
        ("anna", &long),
        ("*", "anna-secret"),
        ("", "x"),
    ] {
        let got = sign_in_from(&site, local(), name, password).await;
        assert_eq!(got.refusal(), (400, "ValidationError".to_owned()), "{name}");
    }
    ldap.edit(|entries| {
        entries.users[0].status = AccountStatus::Disabled;
        entries.users[2].name = "bert".to_owned();
    });
    let unknown = sign_in(&site, "nobody").await;
    assert_eq!(unknown.status, 403);
    for name in ["anna", "bert"] {
        let got = sign_in(&site, name).await;
        assert_eq!(got.element("Message"), unknown.element("Message"), "{name}");
    }
    assert_eq!(ldap.edit(|entries| entries.binds), 0);
}

#[tokio::test]
async fn a_password_from_another_machine_needs_tls() {
    let (site, ldap) = with_team().await;
    let mut client = Client {
        address: Some([192, 0, 2, 1].into()),
        ..Client::default()
    };
    let refused = sign_in_from(&site, client, "anna", "anna-secret").await;
    assert!(
        refused.text().contains("--trusted-proxies"),
        "{}",
        refused.text()
    );
    assert_eq!(ldap.edit(|entries| entries.binds), 0);
    client.is_secure = true;
    assert_eq!(
        sign_in_from(&site, client, "anna", "anna-secret")
            .await
            .status,
        200
    );
}

#[tokio::test]
async fn failed_attempts_are_limited_for_all_spellings_of_a_name() {
    let (site, ldap) = with_team().await;
    for blanks in 0..10 {
        let name = format!("anna{}", " ".repeat(blanks));
        assert_eq!(
            sign_in_from(&site, local(), &name, "guess").await.status,
            403
        );
    }
    assert_eq!(ldap.edit(|entries| entries.binds), 5);
    assert!(sign_in(&site, "anna").await.text().contains("Too many"));
    assert_eq!(sign_in(&site, "bert").await.status, 200);
    site.clock.advance(Duration::from_secs(60));
    assert_eq!(sign_in(&site, "anna").await.status, 200);
}

#[tokio::test]
async fn an_unreachable_directory_is_a_clear_error_and_no_failed_attempt() {
    let (site, ldap) = with_team().await;
    for condition in [Condition::RefusesConnections, Condition::NeverResponds] {
        ldap.edit(|entries| entries.condition = condition);
        for _ in 0..6 {
            let waiting = async {
                loop {
                    tokio::task::yield_now().await;
                    site.clock.advance(Duration::from_millis(100));
                }
            };
            let got = tokio::select! {
                got = sign_in(&site, "anna") => got,
                () = waiting => unreachable!(),
            };
            assert_eq!(got.refusal(), (400, "IDPCommunicationError".to_owned()));
            assert!(got.text().contains("cannot be reached"), "{}", got.text());
        }
    }
    ldap.edit(|entries| entries.condition = Condition::Working);
    assert_eq!(sign_in(&site, "anna").await.status, 200);
}

#[tokio::test]
async fn a_revocation_finds_a_user_by_any_name_that_the_directory_accepts() {
    for (typed, condition) in [
        (" anna", Condition::Working),
        ("Anna", Condition::RefusesConnections),
    ] {
        let (site, ldap) = with_team().await;
        let anna = signer_of(&site, &sign_in(&site, "anna").await);
        ldap.edit(|entries| entries.condition = condition);
        let revocation = json!({ "subject": typed }).to_string();
        let got = site.call_as("root", Method::POST, "/v1/revocations", &[], revocation);
        assert_eq!(got.await.status, 200);
        assert!(!writes(&site, &anna, "a").await, "{typed}");
    }
}

#[tokio::test]
async fn a_directory_that_is_offline_is_a_fault_even_if_nobody_uses_it() {
    let (site, ldap) = with_team().await;
    let board = std::sync::Arc::<cairn_world::HealthBoard>::default();
    site.gateway
        .inner
        .report_health(cairn_model::NodeId(1), board.clone());
    let identities = &site.gateway.inner.service.identities;
    ldap.edit(|entries| entries.condition = Condition::RefusesConnections);
    identities.check_ldap_owners().await.unwrap_err();
    let problem = board.faults().remove(0).problem;
    assert!(problem.contains("cannot be reached"), "{problem}");
    ldap.edit(|entries| entries.condition = Condition::Working);
    identities.check_ldap_owners().await.unwrap();
    assert_eq!(board.faults(), []);
}

#[tokio::test]
async fn a_deny_by_group_holds_in_any_letter_case_and_for_hundreds_of_groups() {
    let (site, ldap) = with_team().await;
    let interns =
        json!({ "ForAnyValue:StringEquals": { "ldap:groups": "cn=Interns,ou=groups,dc=org" } });
    let statements = json!([
        { "Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/secret", "Condition": interns },
        { "Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/${ldap:username}" },
    ]);
    create_policy(&site, "no-interns", statements).await;
    associate(&site, "attach", "no-interns", "group", TEAM).await;
    let join = |name: &str| {
        ldap.edit(|entries| {
            entries
                .groups
                .insert(group_dn(name), ["bert".to_owned()].into())
        })
    };
    join("interns");
    let anna = signer_of(&site, &sign_in(&site, "anna").await);
    let bert = signer_of(&site, &sign_in(&site, "bert").await);
    assert!(writes(&site, &anna, "secret").await && !writes(&site, &bert, "secret").await);
    for number in 0..500 {
        join(&format!("group-{number}"));
    }
    let bert = signer_of(&site, &sign_in(&site, "bert").await);
    assert!(writes(&site, &bert, "open").await && !writes(&site, &bert, "secret").await);
    assert!(bert.session_token.len() < 3_000);
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn a_mapping_gives_no_operator_actions_without_the_right_to_grant_them() {
    let (site, _ldap) = with_team().await;
    let deny = json!({ "Effect": "Deny", "Action": "*", "Resource": "*" });
    create_policy(&site, "nothing", deny).await;
    associate(&site, "attach", "IAMFullAccess", "user", "bert").await;
    associate(&site, "attach", "CairnAdministrator", "user", "anna").await;
    let bert = signer_of(&site, &sign_in(&site, "bert").await);
    let alice = site.signer("alice");
    for (caller, change, asked, expected) in [
        (
            &bert,
            "attach",
            json!({ "policies": ["CairnAdministrator"], "user": "bert" }),
            403,
        ),
        (
            &bert,
            "detach",
            json!({ "policies": ["CairnAdministrator"], "user": "anna" }),
            403,
        ),
        (
            &bert,
            "attach",
            json!({ "policies": ["nothing"], "group": TEAM }),
            403,
        ),
        (
            &bert,
            "attach",
            json!({ "policies": ["readwrite"], "user": "carl" }),
            200,
        ),
        (
            &bert,
            "attach",
            json!({ "policies": ["readwrite"], "user": "nobody" }),
            404,
        ),
        (
            &alice,
            "attach",
            json!({ "policies": ["readonly"], "user": "carl" }),
            403,
        ),
    ] {
        let operation = format!("idp/ldap/policy/{change}");
        let (status, said) = mc(&site, caller, Method::POST, &operation, &asked).await;
        assert_eq!(status, expected, "{asked}: {said}");
    }
}

#[tokio::test]
async fn the_audit_log_names_the_entry_of_a_sign_in_and_nothing_that_was_typed() {
    use crate::audit::tests::{Lines, parse, written};
    let log = crate::fakes::Log::down_to(tracing::Level::TRACE);
    let _guard = tracing::subscriber::set_default(log.clone());
    let (site, _ldap) = with_team().await;
    let file = Lines::default();
    site.gateway.audit_to(file.clone());
    for (name, password) in [
        ("anna", "anna-secret"),
        ("bert", "a-guess"),
        ("bert-secret", "x"),
    ] {
        sign_in_from(&site, local(), name, password).await;
    }
    let text = written(&site, &file).await;
    let told = |line: &Value| serde_json::json!([line["event"], line["provider"], line["subject"]]);
    let expected = serde_json::json!([
        ["change", "ldap", "uid=anna,ou=people,dc=org"],
        ["refusal", "ldap", "uid=bert,ou=people,dc=org"],
        ["refusal", null, null],
    ]);
    assert_eq!(parse(&text).iter().map(told).collect::<Value>(), expected);
    let all = text + &log.lines().concat();
    assert!(
        !all.contains("-secret") && !all.contains("a-guess"),
        "{all}"
    );
}
