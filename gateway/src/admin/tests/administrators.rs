//! Named administrators: what operator actions allow, and that nothing else leads to them.

use bytes::Bytes;
use cairn_api::route::Access;
use cairn_api::routes;
use cairn_identity::OperatorAction;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Signer, Site};

pub(super) const FULL: &str = "arn:aws:iam::aws:policy/CairnAdministrator";
const READ_ONLY: &str = "arn:aws:iam::aws:policy/CairnReadOnlyAdministrator";
const EVERYTHING: &str = "arn:aws:iam::aws:policy/AdministratorAccess";
const IN_ROOT: &str = "arn:aws:iam::000000000001";
const MC: (&str, &str) = ("user-agent", "madmin-go/3.0.70");

pub(super) fn policy(effect: &str, actions: &[&str]) -> String {
    json!({ "Statement": { "Effect": effect, "Action": actions, "Resource": "*" } }).to_string()
}

fn trusting(principal: &Value) -> String {
    let statement = json!({ "Effect": "Allow", "Action": "sts:*", "Principal": principal });
    json!({ "Statement": statement }).to_string()
}

fn document(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

async fn post(site: &Site, name: &str, target: &str, body: &Value) -> Got {
    site.call_as(name, Method::POST, target, &[], body.to_string())
        .await
}

pub(super) async fn get(site: &Site, name: &str, target: &str) -> Got {
    site.call_as(name, Method::GET, target, &[], "").await
}

async fn iam(site: &Site, name: &str, operation: &str, parameters: Value) -> Got {
    post(site, name, &format!("/v1/iam/{operation}"), &parameters).await
}

/// Carries out an operation of IAM as the root user of the cluster.
pub(super) async fn set_up(site: &Site, account: &str, operation: &str, parameters: Value) {
    let target = format!("/v1/accounts/{account}/{operation}");
    document(&post(site, "root", &target, &parameters).await);
}

/// Creates a user that [`Site::call_as`] can sign for.
pub(super) async fn add_user(site: &Site, account: &str, name: &str, policies: &[&str]) {
    set_up(site, account, "CreateUser", json!({ "UserName": name })).await;
    let (key, secret) = (format!("{name}key"), format!("{name}secret"));
    let key = json!({ "UserName": name, "AccessKeyId": key, "SecretAccessKey": secret });
    set_up(site, account, "CreateAccessKey", key).await;
    for arn in policies {
        let attached = json!({ "UserName": name, "PolicyArn": arn });
        set_up(site, account, "AttachUserPolicy", attached).await;
    }
}

pub(super) async fn put_policy(site: &Site, user: &str, name: &str, text: String) {
    let inline = json!({ "UserName": user, "PolicyName": name, "PolicyDocument": text });
    set_up(site, "root", "PutUserPolicy", inline).await;
}

pub(super) async fn sts(site: &Site, name: &str, form: &str) -> Got {
    let body = Bytes::from(format!("Version=2011-06-15&{form}"));
    let request = site.signer(name).sign_for("sts", &Method::POST, "/", &body);
    site.send(request, body).await
}

/// Returns the operator actions of the temporary credentials in a response of STS.
async fn actions_of_session(site: &Site, issued: &Got) -> Value {
    assert_eq!(issued.status, 200, "{}", issued.text());
    let signer = Signer {
        access_key: issued.element("AccessKeyId"),
        secret_key: issued.element("SecretAccessKey"),
        session_token: issued.element("SessionToken"),
        ..site.signer("root")
    };
    actions_of(site, &signer).await
}

async fn actions_of(site: &Site, signer: &Signer) -> Value {
    let request = signer.sign(&Method::GET, "/v1/caller", &[], b"");
    document(&site.send(request, Bytes::new()).await)["operator_actions"].take()
}

#[tokio::test]
async fn each_route_refuses_a_caller_that_has_everything_but_its_action() {
    let site = Site::new(1, 0);
    add_user(&site, "root", "wide", &[EVERYTHING]).await;
    add_user(&site, "alice", "tenant", &[EVERYTHING, FULL]).await;
    add_user(&site, "root", "nearly", &[EVERYTHING, FULL]).await;
    for route in routes::all() {
        let Access::Operator(action) = route.admission.access else {
            continue;
        };
        put_policy(&site, "nearly", "but", policy("Deny", &[action.name()])).await;
        let method: Method = route.method.name().parse().unwrap();
        let target = route.path.replace("{change}", "pause");
        let target = target.replace(['{', '}', '*'], "");
        for name in ["wide", "tenant", "alice", "nearly"] {
            let got = site.call_as(name, method.clone(), &target, &[], "").await;
            let at = format!("{name}: {method} {target}: {}", got.text());
            assert_eq!(got.status, 403, "{at}");
            assert!(got.text().contains(action.name()), "{at}");
        }
    }
}

#[test]
fn no_route_changes_anything_with_an_action_that_reads() {
    for route in routes::all() {
        let reads = |action: OperatorAction| action.name().contains(":Read");
        // IAM decides on each of its operations.
        if route.admission.access.action().is_some_and(reads)
            && !route.path.ends_with("{operation}")
        {
            assert_eq!(route.method.name(), "GET", "{}", route.path);
        }
    }
}

#[tokio::test]
async fn a_read_only_administrator_sees_the_cluster_but_no_data() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/a", "text").await;
    site.call_as("root", Method::PUT, "/own", &[], "").await;
    let job = json!({ "kind": "delete", "name": "clean", "specification": { "objects": { "bucket": "bucket", "prefix": "a" } } });
    assert_eq!(post(&site, "alice", "/v1/jobs", &job).await.status, 201);
    add_user(&site, "root", "viewer", &[READ_ONLY]).await;
    for target in [
        "/v1/cluster",
        "/v1/users",
        "/v1/keys",
        "/v1/buckets",
        "/v1/buckets/bucket/usage",
        "/v1/buckets/bucket/replication",
        "/v1/jobs/clean",
        "/v1/jobs?system=true",
        "/v1/restore/release",
    ] {
        let got = get(&site, "viewer", target).await;
        assert_eq!(got.status, 200, "{target}: {}", got.text());
    }
    for operation in ["info", "groups", "get-bucket-quota?bucket=bucket"] {
        let target = format!("/minio/admin/v3/{operation}");
        document(
            &site
                .call_as("viewer", Method::GET, &target, &[MC], "")
                .await,
        );
    }
    document(&post(&site, "viewer", "/v1/accounts/alice/ListUsers", &json!({})).await);
    for (name, sees_digest) in [("root", true), ("viewer", false)] {
        let changes = get(&site, name, "/v1/changes").await.text();
        assert!(changes.contains(r#""key":"a""#), "{changes}");
        assert_eq!(changes.contains(r#""digest":""#), sees_digest, "{changes}");
    }
    for target in ["/bucket/a", "/bucket", "/own", "/v1/backup"] {
        assert_eq!(get(&site, "viewer", target).await.status, 403, "{target}");
    }
    for target in [
        "/v1/accounts/alice/CreateAccessKey",
        "/v1/iam/CreateAccessKey",
        "/v1/jobs/clean/cancel",
        "/v1/buckets/bucket/replication/retry",
    ] {
        let got = post(&site, "viewer", target, &json!({})).await;
        assert_eq!(got.status, 403, "{target}: {}", got.text());
    }
    let caller = document(&get(&site, "viewer", "/v1/caller").await);
    assert_eq!(caller["operator"], false);
    assert_eq!(caller["operator_actions"][0], "cairn.admin:ReadCluster");
}

#[tokio::test]
async fn a_full_administrator_replaces_the_root_key_within_its_denials() {
    let site = Site::new(1, 0).with_bucket().await;
    site.call(Method::PUT, "/bucket/a", "text").await;
    add_user(&site, "root", "anna", &[FULL]).await;
    assert_eq!(get(&site, "anna", "/bucket/a").await.status, 403);
    let quota = "/minio/admin/v3/set-bucket-quota?bucket=bucket";
    let set = site.call_as("anna", Method::PUT, quota, &[MC], r#"{"quota":500}"#);
    assert_eq!(set.await.status, 200);
    let ben = json!({ "UserName": "ben", "PolicyArn": READ_ONLY });
    for operation in ["CreateUser", "AttachUserPolicy"] {
        document(&iam(&site, "anna", operation, ben.clone()).await);
    }
    put_policy(&site, "anna", "p", policy("Deny", &["iam:CreateAccessKey"])).await;
    let key = post(&site, "anna", "/v1/accounts/root/CreateAccessKey", &ben).await;
    assert!(key.text().contains("explicit deny"), "{}", key.text());

    let condition = json!({ "StringNotEquals": { "aws:UserAgent": "office" } });
    let deny = json!({ "Effect": "Deny", "Action": "*", "Resource": "*", "Condition": condition });
    put_policy(&site, "anna", "p", json!({ "Statement": deny }).to_string()).await;
    for (agent, status) in [("office", 200), ("home", 403)] {
        let headers = [("user-agent", agent)];
        let got = site.call_as("anna", Method::GET, "/v1/cluster", &headers, "");
        assert_eq!(got.await.status, status, "{agent}");
    }
}

#[tokio::test]
async fn the_control_of_accounts_does_not_include_root_or_other_administrators() {
    let site = Site::new(1, 0);
    add_user(&site, "root", "anna", &[]).await;
    let actions = ["cairn.admin:ReadAccounts", "cairn.admin:ControlAccounts"];
    put_policy(&site, "anna", "p", policy("Allow", &actions)).await;
    let account = |id| json!({ "id": id, "access_key": "newkey", "secret_key": "newsecret" });
    document(&post(&site, "anna", "/v1/users", &account("carol")).await);
    let full = json!({ "UserName": "anna", "PolicyArn": FULL });
    for (target, body) in [
        ("/v1/users", account("root")),
        ("/v1/accounts/root/CreateAccessKey", json!({})),
        ("/v1/accounts/root/AttachUserPolicy", full),
    ] {
        let got = post(&site, "anna", target, &body).await;
        assert_eq!(got.status, 403, "{target}: {}", got.text());
        assert!(got.text().contains("ControlAdministrators"), "{target}");
    }
}

/// Creates administrators of each kind, and the user `wide` with `Action: *`.
async fn with_administrators() -> Site {
    let site = Site::new(1, 0);
    add_user(&site, "root", "wide", &[EVERYTHING]).await;
    add_user(&site, "root", "anna", &[]).await;
    let limit = format!("{IN_ROOT}:policy/limit");
    let provider = json!({ "Federated": format!("{IN_ROOT}:oidc-provider/id.example") });
    let denial = policy("Deny", &["cairn.admin:Control*"]);
    for (operations, parameters) in [
        (
            "CreatePolicy",
            json!({ "PolicyName": "limit", "PolicyDocument": denial }),
        ),
        (
            "CreateGroup AttachGroupPolicy AddUserToGroup",
            json!({ "GroupName": "ops", "PolicyArn": FULL, "UserName": "anna" }),
        ),
        (
            "CreateGroup AttachGroupPolicy AddUserToGroup",
            json!({ "GroupName": "staff", "PolicyArn": limit, "UserName": "anna" }),
        ),
        (
            "CreateRole AttachRolePolicy",
            json!({ "RoleName": "oncall", "PolicyArn": FULL, "AssumeRolePolicyDocument": trusting(&provider) }),
        ),
    ] {
        for operation in operations.split(' ') {
            set_up(&site, "root", operation, parameters.clone()).await;
        }
    }
    site
}

#[tokio::test]
async fn no_permission_of_iam_leads_to_an_operator_action() {
    let site = with_administrators().await;
    let limit = format!("{IN_ROOT}:policy/limit");
    let granting = policy("Allow", &["cairn.admin:ReadCluster"]);
    let escaped = granting.replace("n.a", "n\\u002ea");
    let harmless = policy("Allow", &["s3:GetObject"]);
    let anybody = trusting(&json!({ "AWS": "*" }));
    let attempts = json!([
        ["PutUserPolicy", { "UserName": "wide", "PolicyName": "p", "PolicyDocument": granting }],
        ["PutUserPolicy", { "UserName": "wide", "PolicyName": "p", "PolicyDocument": escaped }],
        ["CreatePolicy", { "PolicyName": "p", "PolicyDocument": granting }],
        ["AttachUserPolicy", { "UserName": "wide", "PolicyArn": READ_ONLY }],
        ["AddUserToGroup", { "UserName": "wide", "GroupName": "ops" }],
        ["CreateAccessKey", { "UserName": "anna" }],
        ["DeleteAccessKey", { "UserName": "anna", "AccessKeyId": "annakey" }],
        ["UpdateUser", { "UserName": "anna", "NewUserName": "other" }],
        ["TagUser", { "UserName": "anna", "Tags": [{ "Key": "a", "Value": "b" }] }],
        ["RemoveUserFromGroup", { "UserName": "anna", "GroupName": "staff" }],
        ["DetachGroupPolicy", { "GroupName": "staff", "PolicyArn": limit }],
        ["CreatePolicyVersion", { "PolicyArn": limit, "PolicyDocument": harmless, "SetAsDefault": true }],
        ["UpdateAssumeRolePolicy", { "RoleName": "oncall", "PolicyDocument": anybody }],
        ["CreateOpenIDConnectProvider", { "Url": "https://id.example", "ClientIDList": ["c"] }],
    ]);
    for attempt in attempts.as_array().unwrap() {
        let operation = attempt[0].as_str().unwrap();
        let got = iam(&site, "wide", operation, attempt[1].clone()).await;
        assert_eq!(got.status, 403, "{attempt}: {}", got.text());
        assert!(got.text().contains("ControlAdministrators"), "{attempt}");
    }
    let caller = document(&get(&site, "wide", "/v1/caller").await);
    assert_eq!(caller["operator_actions"], json!([]));
}

#[tokio::test]
async fn other_users_and_own_keys_need_no_operator_action() {
    let site = with_administrators().await;
    let limit = format!("{IN_ROOT}:policy/limit");
    let ben = json!({ "UserName": "ben", "GroupName": "staff", "PolicyArn": limit });
    for operation in [
        "CreateUser",
        "CreateAccessKey",
        "AddUserToGroup",
        "AttachUserPolicy",
    ] {
        document(&iam(&site, "wide", operation, ben.clone()).await);
    }
    let other = json!({ "Url": "https://other.example", "ClientIDList": ["c"] });
    document(&iam(&site, "wide", "CreateOpenIDConnectProvider", other).await);
    put_policy(&site, "anna", "p", policy("Allow", &["iam:*"])).await;
    document(&iam(&site, "anna", "CreateAccessKey", json!({})).await);
    let left = json!({ "UserName": "anna", "GroupName": "staff" });
    let got = iam(&site, "anna", "RemoveUserFromGroup", left).await;
    assert_eq!(got.status, 403, "{}", got.text());
}

#[tokio::test]
async fn a_service_account_has_the_actions_of_its_user_that_its_policy_spells() {
    let site = with_administrators().await;
    let read = "cairn.admin:ReadCluster";
    let own = |action| json!({ "UserName": "anna", "PolicyDocument": policy("Allow", &[action]) });
    for (parameters, expected) in [
        (own(read), json!([read])),
        (own("*"), json!([])),
        (
            json!({ "PolicyDocument": policy("Allow", &[read]) }),
            json!([]),
        ),
    ] {
        let created = "/v1/accounts/root/CreateServiceAccount";
        let key = document(&post(&site, "root", created, &parameters).await)["AccessKey"].take();
        let text = |field: &str| key[field].as_str().unwrap().to_owned();
        let signer = Signer {
            access_key: text("AccessKeyId"),
            secret_key: text("SecretAccessKey"),
            ..site.signer("root")
        };
        assert_eq!(actions_of(&site, &signer).await, expected, "{parameters}");
    }
    for path in ["/access-keys/anna/", "/access-keys/anna//"] {
        let user = json!({ "UserName": "copy", "Path": path });
        assert_ne!(iam(&site, "wide", "CreateUser", user).await.status, 200);
    }
}

#[tokio::test]
async fn only_sessions_of_roles_have_operator_actions() {
    let site = with_administrators().await;
    let trust = trusting(&json!({ "AWS": "*" }));
    let trust = json!({ "RoleName": "oncall", "PolicyDocument": trust });
    set_up(&site, "root", "UpdateAssumeRolePolicy", trust).await;
    let assume = format!("Action=AssumeRole&RoleSessionName=night&RoleArn={IN_ROOT}:role/oncall");
    let refused = sts(&site, "wide", &assume).await.text();
    assert!(refused.contains("cairn.admin:AssumeRole"), "{refused}");
    let all = actions_of_session(&site, &sts(&site, "anna", &assume).await).await;
    assert_eq!(all.as_array().unwrap().len(), OperatorAction::ALL.len());
    let read = "cairn.admin:ReadCluster";
    for (action, expected) in [("*", json!([])), (read, json!([read]))] {
        let limited = format!("{assume}&Policy={}", policy("Allow", &[action]));
        let issued = sts(&site, "anna", &limited).await;
        assert_eq!(actions_of_session(&site, &issued).await, expected);
    }
    let federated = format!(
        "Action=GetFederationToken&Name=guest&Policy={}",
        policy("Allow", &[read])
    );
    for (name, form) in [
        ("root", "Action=GetSessionToken"),
        ("anna", "Action=GetSessionToken"),
        ("root", federated.as_str()),
        ("root", "Action=AssumeRole"),
        ("anna", "Action=AssumeRole"),
    ] {
        let issued = sts(&site, name, form).await;
        assert_eq!(
            actions_of_session(&site, &issued).await,
            json!([]),
            "{form}"
        );
    }
}

#[tokio::test]
async fn a_policy_for_minios_administration_is_refused_with_the_replacement() {
    let site = Site::new(1, 0);
    let target = "/minio/admin/v3/add-canned-policy?name=admins";
    let text = policy("Allow", &["admin:*"]);
    let got = site.call_as("root", Method::PUT, target, &[MC], text).await;
    assert_eq!(got.status, 400);
    assert!(got.text().contains("CairnAdministrator"), "{}", got.text());
}
