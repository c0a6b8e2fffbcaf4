//! Persons, whose claims name their policies, and their personal keys.

use std::time::Duration;

use cairn_identity::person::{ClaimMapping, substitute_policy_name};
use serde_json::{Value, json};

use super::identities::exchange;
use super::*;
use crate::fakes::{Provider, settings};

const DAY: Duration = Duration::from_secs(86_400);
const POLICIES: &str = "arn:aws:iam::000000000001:policy";

/// A store with the buckets `red`, `blue` and `home`, each with a policy of the same name after `s3-`.
struct Office {
    site: Site,
    provider: Provider,
}

fn statement(effect: &str, action: &str, resource: &str) -> Value {
    json!({ "Effect": effect, "Action": action, "Resource": resource })
}

fn document(statements: &[Value]) -> Value {
    json!({ "Version": "2012-10-17", "Statement": statements })
}

fn answer(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

impl Office {
    async fn unmapped() -> Self {
        let office = Self {
            site: Site::new(1, 0),
            provider: Provider::start().await,
        };
        for (bucket, keys) in [
            ("red", "*"),
            ("blue", "*"),
            ("home", "${jwt:preferred_username}/*"),
        ] {
            let path = format!("/{bucket}");
            let created = office
                .site
                .call_as("root", Method::PUT, &path, &[], "")
                .await;
            assert_eq!(created.status, 200);
            let allowed = statement("Allow", "s3:*", &format!("arn:aws:s3:::{bucket}/{keys}"));
            office.add_policy(&format!("s3-{bucket}"), &[allowed]).await;
        }
        let provider = json!({ "Url": office.provider.url, "ClientIDList": ["app"] });
        office
            .as_root(
                Method::POST,
                "/v1/iam/CreateOpenIDConnectProvider",
                &provider,
            )
            .await;
        office
    }

    async fn open() -> Self {
        let office = Self::unmapped().await;
        office.map("s3-").await;
        office
    }

    async fn map(&self, prefix: &str) {
        let mapping = json!({ "issuer": self.provider.url, "claim": "groups", "prefix": prefix });
        self.as_root(Method::PUT, "/v1/claim-mappings", &mapping)
            .await;
    }

    async fn add_policy(&self, name: &str, statements: &[Value]) {
        let text = document(statements).to_string();
        iam(
            &self.site,
            "root",
            "CreatePolicy",
            &[("PolicyName", name), ("PolicyDocument", &text)],
        )
        .await;
    }

    async fn as_root(&self, method: Method, target: &str, body: &Value) -> Value {
        answer(
            &self
                .call(&self.site.signer("root"), method, target, body)
                .await,
        )
    }

    /// Sends a signed request after all caches have expired.
    async fn call(&self, signer: &Signer, method: Method, target: &str, body: &Value) -> Got {
        self.site.clock.advance(Duration::from_secs(2));
        let signer = Signer {
            now_ms: self.site.signer("root").now_ms,
            ..signer.clone()
        };
        let body = Bytes::from(if body.is_null() {
            String::new()
        } else {
            body.to_string()
        });
        self.site
            .send(signer.sign(&method, target, &[], &body), body)
            .await
    }

    fn token(&self, subject: &str, name: &str, groups: &Value) -> String {
        let now = self.site.signer("root").now_ms / 1_000;
        self.provider.token(&json!({
            "iss": self.provider.url, "aud": "app", "iat": now, "exp": now + 3_000,
            "sub": subject, "preferred_username": name, "groups": groups,
        }))
    }

    async fn exchange(&self, token: &str, policy: &str) -> Got {
        let body = Bytes::from(form(
            "AssumeRoleWithWebIdentity",
            &[("WebIdentityToken", token), ("Policy", policy)],
        ));
        let request = http::Request::post("/").header("host", "s3.test");
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        self.site
            .send(request.body(Bytes::new()).unwrap(), body)
            .await
    }

    async fn sign_in(&self, name: &str, groups: &[&str]) -> Signer {
        let token = self.token(&format!("id-{name}"), name, &json!(groups));
        signer_of(&self.site, &self.exchange(&token, "").await)
    }

    /// Returns which of the paths a caller can write.
    async fn writes<const N: usize>(&self, signer: &Signer, paths: [&str; N]) -> [bool; N] {
        let mut written = [false; N];
        for (path, is_written) in paths.into_iter().zip(&mut written) {
            let got = self
                .call(signer, Method::PUT, &format!("/{path}/k"), &Value::Null)
                .await;
            assert!(!got.status.is_server_error(), "{}", got.text());
            *is_written = got.status == 200;
        }
        written
    }

    async fn ask_for_key(&self, session: &Signer, asked: &Value) -> Got {
        self.call(session, Method::POST, "/v1/personal-keys", asked)
            .await
    }

    async fn key(&self, session: &Signer, asked: &Value) -> Signer {
        let key = answer(&self.ask_for_key(session, asked).await);
        Signer {
            access_key: key["access_key"].as_str().unwrap().to_owned(),
            secret_key: key["secret_key"].as_str().unwrap().to_owned(),
            ..self.site.signer("root")
        }
    }
}

#[tokio::test]
async fn a_role_and_a_bucket_policy_see_the_subject() {
    let office = Office::unmapped().await;
    let address = office.provider.url.trim_start_matches("http://");
    let trust = document(&[json!({
        "Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
        "Principal": { "Federated": format!("arn:aws:iam::000000000001:oidc-provider/{address}") },
    })]);
    let role = [
        ("RoleName", "staff"),
        ("AssumeRolePolicyDocument", &trust.to_string()),
    ];
    let arn = iam(&office.site, "root", "CreateRole", &role)
        .await
        .element("Arn");
    let own = document(&[
        statement(
            "Allow",
            "s3:*",
            &format!("arn:aws:s3:::home/${{{address}:sub}}/*"),
        ),
        statement("Allow", "s3:*", "arn:aws:s3:::blue/${jwt:sub}/*"),
        statement("Allow", "s3:*", "arn:aws:s3:::red/*"),
    ]);
    let own = [
        role[0],
        ("PolicyName", "p"),
        ("PolicyDocument", &own.to_string()),
    ];
    iam(&office.site, "root", "PutRolePolicy", &own).await;
    for (claim, status) in [("department", 400), ("sub", 204)] {
        let mut denial = statement("Deny", "s3:*", "arn:aws:s3:::red/*");
        denial["Principal"] = json!("*");
        denial["Condition"] = json!({ "StringEquals": { format!("{address}:{claim}"): "one" } });
        let (root, policy) = (office.site.signer("root"), document(&[denial]));
        let got = office
            .call(&root, Method::PUT, "/red?policy", &policy)
            .await;
        assert_eq!(got.status, status, "{}", got.text());
    }
    for (subject, expected) in [
        ("one", [true, false, false, false]),
        ("two", [false, true, true, false]),
    ] {
        let token = office.token(subject, subject, &json!(["s3-blue"]));
        let session = signer_of(&office.site, &exchange(&office.site, &arn, &token).await);
        let paths = ["home/one", "home/two", "red", "blue/one"];
        assert_eq!(office.writes(&session, paths).await, expected, "{subject}");
        assert_eq!(office.ask_for_key(&session, &json!({})).await.status, 403);
    }
}

#[tokio::test]
async fn a_claim_names_policies_once_it_is_mapped() {
    let office = Office::unmapped().await;
    let mut groups: Vec<String> = (0..500).map(|number| format!("team-{number}")).collect();
    groups.extend(["s3-red", "s3-home", "consoleAdmin"].map(str::to_owned));
    let token = office.token("1", "one", &json!(groups));
    assert_eq!(
        office.exchange(&token, "").await.element("Code"),
        "InvalidIdentityToken"
    );
    office.map("s3-").await;
    let one = signer_of(&office.site, &office.exchange(&token, "").await);
    assert!(one.session_token.len() < 600, "only matches are kept");
    let paths = ["red", "blue", "home/one", "home/two"];
    assert_eq!(office.writes(&one, paths).await, [true, false, true, false]);
    let token = office.token("2", "*", &json!("s3-blue, s3-home"));
    let got = exchange(&office.site, "arn:minio:iam:::role/any", &token).await;
    let two = signer_of(&office.site, &got);
    assert_eq!(
        office.writes(&two, paths).await,
        [false, true, false, false]
    );
    for groups in [json!(["consoleAdmin", "s3-*", "S3-RED"]), Value::Null] {
        let token = office.token("3", "three", &groups);
        assert_eq!(
            office.exchange(&token, "").await.refusal(),
            (403, "AccessDenied".to_owned())
        );
    }
    let missing_role = exchange(&office.site, "arn:aws:iam::000000000001:role/none", &token).await;
    assert_eq!(missing_role.status, 403);
}

#[tokio::test]
async fn a_person_lists_only_the_buckets_of_its_policies() {
    let office = Office::unmapped().await;
    office.map("").await;
    for name in ["blue", "red"] {
        let allowed = statement("Allow", "s3:ListBucket", &format!("arn:aws:s3:::{name}"));
        office.add_policy(name, &[allowed]).await;
    }
    office
        .add_policy("blind", &[statement("Deny", "s3:ListAllMyBuckets", "*")])
        .await;
    let list = async |groups: &[&str], target: &str| {
        let session = office.sign_in("one", groups).await;
        office
            .call(&session, Method::GET, target, &Value::Null)
            .await
    };
    let red = list(&["red"], "/?max-buckets=1").await;
    assert_eq!(red.element("Name"), "red");
    assert!(!red.text().contains("ContinuationToken"), "{}", red.text());
    let first = list(&["red", "blue"], "/?max-buckets=1").await;
    assert_eq!(first.element("Name"), "blue");
    let token = first.element("ContinuationToken");
    let target = format!(
        "/?continuation-token={}",
        utf8_percent_encode(&token, NON_ALPHANUMERIC)
    );
    assert_eq!(list(&["red", "blue"], &target).await.element("Name"), "red");
    assert_eq!(list(&["red", "blind"], "/").await.status, 403);
}

#[tokio::test]
async fn a_provider_in_the_settings_counts_only_at_its_gateway() {
    let plain = Office::unmapped().await;
    let mapping = ClaimMapping {
        issuer: plain.provider.url.clone(),
        clients: vec!["app".to_owned()],
        claim: "groups".to_owned(),
        ..ClaimMapping::default()
    };
    let mut configured = settings();
    configured.identity_provider = Some(mapping.provider(None).unwrap());
    let office = Office {
        site: plain.site.gateway_with(configured),
        provider: plain.provider,
    };
    let session = office.sign_in("one", &["readwrite"]).await;
    assert_eq!(office.writes(&session, ["red"]).await, [true]);
    assert_eq!(
        code(&plain.site, &session, Method::PUT, "/red/k").await.1,
        "InvalidToken"
    );
}

#[tokio::test]
async fn a_deleted_policy_or_a_changed_mapping_ends_sessions_and_suspends_keys() {
    let office = Office::open().await;
    let denial = [statement("Deny", "s3:*", "arn:aws:s3:::blue/*")];
    office.add_policy("s3-guest", &denial).await;
    let groups = ["s3-red", "s3-guest"];
    let session = office.sign_in("one", &groups).await;
    let key = office.key(&session, &json!({})).await;
    let arn = format!("{POLICIES}/s3-guest");
    iam(&office.site, "root", "DeletePolicy", &[("PolicyArn", &arn)]).await;
    office.add_policy("s3-guest", &denial).await;
    let both = async |session: &Signer| {
        [
            office.writes(session, ["red"]).await,
            office.writes(&key, ["red"]).await,
        ]
    };
    assert_eq!(both(&session).await, [[false]; 2]);
    let listed = office
        .as_root(Method::GET, "/v1/personal-keys", &Value::Null)
        .await;
    assert_eq!(listed["keys"][0]["status"], "suspended");
    let session = office.sign_in("one", &groups).await;
    assert_eq!(both(&session).await, [[true]; 2]);
    office.map("s3-r").await;
    assert_eq!(both(&session).await, [[false]; 2]);
    let session = office.sign_in("one", &groups).await;
    assert_eq!(both(&session).await, [[true]; 2]);
    let issuer = utf8_percent_encode(&office.provider.url, NON_ALPHANUMERIC);
    let target = format!("/v1/claim-mappings?issuer={issuer}");
    office.map("s3-r").await;
    assert_eq!(both(&session).await, [[true]; 2], "nothing has changed");
    office.as_root(Method::DELETE, &target, &Value::Null).await;
    assert_eq!(both(&session).await, [[false]; 2]);
    office.map("s3-r").await;
    assert_eq!(both(&session).await, [[false]; 2], "nothing is revived");
    let session = office.sign_in("one", &groups).await;
    assert_eq!(both(&session).await, [[true]; 2]);
}

#[tokio::test]
async fn a_comma_in_the_name_of_a_group_names_no_further_group() {
    let office = Office::open().await;
    let session = office.sign_in("one", &["s3-red", "x,s3-blue"]).await;
    assert_eq!(
        office.writes(&session, ["red", "blue"]).await,
        [true, false]
    );
}

#[tokio::test]
async fn a_revocation_ends_the_sessions_keys_and_tokens_of_one_person() {
    let office = Office::open().await;
    let token = office.token("id-one", "one", &json!(["s3-red"]));
    let session = signer_of(&office.site, &office.exchange(&token, "").await);
    let key = office.key(&session, &json!({})).await;
    let other = office.sign_in("two", &["s3-red"]).await;
    let (path, subject) = ("/v1/revocations", json!({ "subject": "id-one" }));
    let refused = office.call(&other, Method::POST, path, &subject).await;
    assert_eq!(refused.status, 403);
    office.as_root(Method::POST, path, &subject).await;
    assert_eq!(office.writes(&session, ["red"]).await, [false]);
    assert_eq!(office.writes(&key, ["red"]).await, [false]);
    assert_ne!(office.ask_for_key(&session, &json!({})).await.status, 200);
    assert_eq!(office.exchange(&token, "").await.status, 403);
    let ahead = office.token("id-one", "one", &json!(["s3-red"]));
    office.site.clock.advance(Duration::from_mins(1));
    assert_eq!(office.exchange(&ahead, "").await.status, 403);
    assert_eq!(office.writes(&other, ["red"]).await, [true]);
    let again = office.sign_in("one", &["s3-red"]).await;
    assert_eq!(office.writes(&again, ["red"]).await, [true]);
    assert_eq!(office.writes(&session, ["red"]).await, [false]);
}

#[tokio::test]
async fn a_key_follows_the_latest_sign_in_of_its_subject() {
    let office = Office::open().await;
    let first = office.token("id-one", "one", &json!(["s3-red", "s3-home"]));
    let session = signer_of(&office.site, &office.exchange(&first, "").await);
    let key = office.key(&session, &json!({})).await;
    let paths = ["red", "blue", "home/one"];
    assert_eq!(office.writes(&key, paths).await, [true, false, true]);
    let namesake = office.token("id-other", "one", &json!(["s3-blue"]));
    let namesake = signer_of(&office.site, &office.exchange(&namesake, "").await);
    assert_eq!(office.writes(&key, paths).await, [true, false, true]);
    let listed = office.call(&namesake, Method::GET, "/v1/personal-keys", &Value::Null);
    assert_eq!(answer(&listed.await)["keys"], json!([]));
    let target = format!("/v1/personal-keys/{}", key.access_key);
    for (method, target) in [
        (Method::DELETE, target.as_str()),
        (Method::GET, "/v1/personal-keys?all=true"),
    ] {
        assert_eq!(
            office
                .call(&namesake, method, target, &Value::Null)
                .await
                .status,
            403
        );
    }
    office.sign_in("one", &["s3-blue"]).await;
    assert_eq!(office.exchange(&first, "").await.status, 200);
    assert_eq!(
        office.writes(&key, paths).await,
        [false, true, false],
        "an older token restores nothing"
    );
    assert_eq!(office.ask_for_key(&session, &json!({})).await.status, 403);
    let without = office.token("id-one", "one", &json!([]));
    assert_eq!(office.exchange(&without, "").await.status, 403);
    assert_eq!(office.writes(&key, paths).await, [false; 3]);
    office.sign_in("one", &["s3-blue"]).await;
    office.as_root(Method::DELETE, &target, &Value::Null).await;
    assert_eq!(office.writes(&key, paths).await, [false; 3]);
}

#[tokio::test]
async fn no_key_has_more_than_its_person_and_its_session() {
    let office = Office::open().await;
    let session = office.sign_in("one", &["s3-red", "s3-home"]).await;
    let own = document(&[
        statement("Allow", "s3:*", "arn:aws:s3:::red/*"),
        statement("Allow", "s3:*", "arn:aws:s3:::blue/*"),
    ]);
    let paths = ["red", "blue", "home/one"];
    let key = office.key(&session, &json!({ "policy": own })).await;
    assert_eq!(office.writes(&key, paths).await, [true, false, false]);
    let token = office.token("id-one", "one", &json!(["s3-red", "s3-home"]));
    let limited = signer_of(
        &office.site,
        &office.exchange(&token, &own.to_string()).await,
    );
    assert_eq!(office.writes(&limited, paths).await, [true, false, false]);
    let address = office.provider.url.trim_start_matches("http://");
    let mut granted = statement("Allow", "s3:*", "arn:aws:s3:::home/shared/*");
    granted["Principal"] =
        json!({ "AWS": format!("arn:aws:sts::000000000001:federated-user/oidc/{address}/id-one") });
    let root = office.site.signer("root");
    let stored = office
        .call(&root, Method::PUT, "/home?policy", &document(&[granted]))
        .await;
    assert_eq!(stored.status, 204, "{}", stored.text());
    for (caller, is_allowed) in [(&session, true), (&limited, false), (&key, false)] {
        assert_eq!(office.writes(caller, ["home/shared"]).await, [is_allowed]);
    }
    let mut plain = office.key(&session, &json!({})).await;
    plain.now_ms = office.site.signer("root").now_ms;
    let of_key = signer_of(
        &office.site,
        &sts(&office.site, &plain, "GetSessionToken", &[]).await,
    );
    for caller in [&limited, &key, &plain, &of_key] {
        assert_eq!(office.ask_for_key(caller, &json!({})).await.status, 403);
    }
    for (name, resource) in [("s3-all", "*"), ("s3-users", "arn:aws:iam::*:user/*")] {
        office
            .add_policy(name, &[statement("Deny", "iam:CreateAccessKey", resource)])
            .await;
        let denied = office.sign_in("two", &["s3-red", name]).await;
        assert_eq!(office.ask_for_key(&denied, &json!({})).await.status, 403);
    }
}

#[tokio::test]
async fn an_administrator_of_users_cannot_take_over_a_key_or_a_provider() {
    let office = Office::open().await;
    let session = office.sign_in("one", &["s3-red"]).await;
    let key = office.key(&session, &json!({})).await;
    let mut admin = user(&office.site, "root", "admin").await;
    let all = [
        ("UserName", "admin"),
        ("PolicyArn", "arn:aws:iam::aws:policy/AdministratorAccess"),
    ];
    iam(&office.site, "root", "AttachUserPolicy", &all).await;
    let mapping = json!({ "issuer": office.provider.url, "claim": "name", "prefix": "" });
    let mapped = office
        .call(&admin, Method::PUT, "/v1/claim-mappings", &mapping)
        .await;
    assert_eq!(mapped.status, 403);
    admin.now_ms = office.site.signer("root").now_ms;
    let record = ("UserName", key.access_key.as_str());
    let deleted = ask(
        &office.site,
        "iam",
        &admin,
        "DeleteAccessKey",
        &[record, ("AccessKeyId", record.1)],
    )
    .await;
    assert_eq!(deleted.status, 200, "{}", deleted.text());
    let created = ask(&office.site, "iam", &admin, "CreateAccessKey", &[record]).await;
    assert!(created.status.is_client_error(), "{}", created.text());
    let tomorrow = cairn_s3::Timestamp::from_millis(admin.now_ms + 86_400_000).to_iso8601();
    let limited = [record, ("Expiration", tomorrow.as_str())];
    let created = ask(&office.site, "iam", &admin, "CreateAccessKey", &limited).await;
    assert_eq!(created.status, 403, "{}", created.text());
}

#[tokio::test]
async fn a_claim_can_make_a_person_an_administrator() {
    let office = Office::open().await;
    let reads = statement("Allow", "cairn.admin:Read*", "*");
    office.add_policy("s3-ops", &[reads]).await;
    let denies = statement("Deny", "*", "*");
    office.add_policy("s3-away", &[denies]).await;
    office
        .add_policy("s3-all", &[statement("Allow", "*", "*")])
        .await;
    let status = async |signer: &Signer| {
        let got = office.call(signer, Method::GET, "/v1/cluster", &Value::Null);
        got.await.status
    };
    let session = office.sign_in("one", &["s3-ops"]).await;
    assert_eq!(status(&session).await, 200);
    assert_eq!(status(&office.key(&session, &json!({})).await).await, 200);
    assert_eq!(
        status(&office.sign_in("two", &["s3-ops", "s3-away"]).await).await,
        403
    );
    let wide = office.sign_in("three", &["s3-all"]).await;
    assert_eq!(status(&wide).await, 403);
    for (policy, expected) in [("s3-ops", 403), ("s3-away", 403), ("s3-red", 200)] {
        let deleted = json!({ "PolicyArn": format!("{POLICIES}/{policy}") });
        let got = office.call(&wide, Method::POST, "/v1/iam/DeletePolicy", &deleted);
        assert_eq!(got.await.status, expected, "{policy}");
    }
}

#[tokio::test]
async fn keys_end_after_90_days_and_make_room() {
    let office = Office::open().await;
    let session = office.sign_in("one", &["s3-red"]).await;
    assert_eq!(
        office
            .ask_for_key(&session, &json!({ "days": 91 }))
            .await
            .status,
        400
    );
    let key = office.key(&session, &json!({})).await;
    for _ in 1..20 {
        office.key(&session, &json!({ "days": 1 })).await;
    }
    assert_eq!(office.ask_for_key(&session, &json!({})).await.status, 409);
    let later = json!({
        "UserName": key.access_key, "AccessKeyId": key.access_key, "Status": "Active", "Expiration": "2999-01-01T00:00:00Z",
    });
    let root = office.site.signer("root");
    assert_eq!(
        office
            .call(&root, Method::POST, "/v1/iam/UpdateAccessKey", &later)
            .await
            .status,
        400
    );
    office.site.clock.advance(DAY * 89);
    office.sign_in("one", &["s3-red"]).await;
    assert_eq!(office.writes(&key, ["red"]).await, [true]);
    office.site.clock.advance(DAY);
    assert_eq!(office.writes(&key, ["red"]).await, [false]);
    let session = office.sign_in("two", &["s3-red"]).await;
    office.key(&session, &json!({})).await;
    let listed = office
        .as_root(Method::GET, "/v1/personal-keys", &Value::Null)
        .await;
    assert_eq!(listed["keys"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn the_configured_document_names_the_issuer_and_omitted_groups_are_refused() {
    let Office { site, provider } = Office::unmapped().await;
    let internal = format!("{}/internal", provider.url);
    let mapping = ClaimMapping {
        issuer: internal.clone(),
        clients: vec!["app".to_owned()],
        claim: "groups".to_owned(),
        ..ClaimMapping::default()
    };
    let mut configured = settings();
    configured.identity_provider = Some(mapping.provider(None).unwrap());
    configured.discovery_url = Some(format!("{internal}/.well-known/openid-configuration"));
    let site = site.gateway_with(configured);
    for (issuer, claim, value, expected) in [
        (
            &provider.url,
            "groups",
            json!(["readwrite"]),
            "SessionToken",
        ),
        (&internal, "groups", json!(["readwrite"]), "another issuer"),
        (
            &provider.url,
            "_claim_names",
            json!({ "groups": "src1" }),
            "too many groups",
        ),
    ] {
        let claims =
            json!({ "iss": issuer, "aud": "app", "sub": "1", "exp": u32::MAX, claim: value });
        let said = exchange(&site, "", &provider.token(&claims)).await.text();
        assert!(said.contains(expected), "{said}");
    }
}

#[tokio::test]
async fn a_claim_gets_the_substitute_until_its_policy_exists() {
    let office = Office::open().await;
    let groups = ["s3-red", "s3-limit"];
    office
        .add_policy(
            &substitute_policy_name("s3-limit"),
            &[statement("Deny", "*", "*")],
        )
        .await;
    assert_eq!(
        office
            .writes(&office.sign_in("one", &groups).await, ["red"])
            .await,
        [false]
    );
    office
        .add_policy("s3-limit", &[statement("Deny", "s3:DeleteObject", "*")])
        .await;
    assert_eq!(
        office
            .writes(&office.sign_in("one", &groups).await, ["red"])
            .await,
        [true]
    );
}
