//! The kinds of callers. Each kind gets the grants of a rule in the way that is usual for it.

use std::sync::Arc;

use std::collections::BTreeMap;

use axum::body::Body;
use cairn_identity::ldap::ClientTransport;
use cairn_requests::Client;
use http::{Method, Request};
use serde_json::{Value, json};

use super::chunks::GRPC_AGENT;
use super::rules::Rule;
use super::store::{Store, policy, value};
use crate::fakes::ldap::{FakeLdap, group_dn, user_entry};
use crate::fakes::{Got, Provider, Signer};

/// The user, whose name is also that of its home folder.
pub(super) const USER: (&str, &str) = ("UserName", "open");
const EVERYTHING: &str =
    r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;

macro_rules! callers {
    ($($caller:ident $name:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Caller {
            $($caller,)*
        }

        impl Caller {
            pub(super) const ALL: &[Self] = &[$(Self::$caller,)*];

            pub(super) fn name(self) -> &'static str {
                match self {
                    $(Self::$caller => $name,)*
                }
            }
        }
    };
}

callers! {
    Anonymous "anonymous caller";
    User "user";
    OtherAccount "other account";
    RoleSession "session of a role";
    SessionPolicy "session with a session policy";
    WebIdentity "session of a role with claims";
    ServiceAccount "service account";
    LimitedServiceAccount "service account with a policy";
    SessionWithoutRole "session without a role";
    ProviderPerson "person of an OpenID provider";
    ProviderKey "personal key from an OpenID provider";
    LdapPerson "person of the LDAP directory";
    LdapKey "personal key from the LDAP directory";
    Administrator "read-only administrator";
}

/// What a caller has before the rule is set.
#[derive(Debug, Default)]
pub(super) struct Credentials {
    pub(super) signer: Option<Signer>,
    /// The bearer token for gRPC, if the caller gets one.
    pub(super) token: String,
    /// The cookies of the console, without TLS and with it.
    cookies: [String; 2],
    /// The grants of a caller that has no policy in the account.
    pub(super) in_bucket_policy: Vec<Value>,
}

impl Credentials {
    pub(super) fn cookie(&self, is_secure: bool) -> String {
        self.cookies[usize::from(is_secure)].clone()
    }
}

/// Returns the grants of a rule, and what Cairn's own entry points need besides.
pub(super) fn own_policy(rule: &Rule) -> String {
    let own = [
        "s3:CreateJob",
        "s3:DescribeJob",
        "s3:ListenBucketNotification",
        "cairn:ReadChanges",
        "cairn:CreateSnapshot",
        "cairn:DeleteSnapshot",
        "kms:Decrypt",
        "kms:GenerateDataKey",
    ];
    let more = [
        json!({ "Effect": "Allow", "Action": own, "Resource": "*" }),
        json!({ "Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::fork-*" }),
        // Only gRPC needs all chunks. Requests below `/cas` name their objects.
        json!({
            "Effect": "Allow", "Action": "cairn:UseChunks", "Resource": "*",
            "Condition": { "StringEquals": { "aws:UserAgent": GRPC_AGENT } },
        }),
    ];
    policy(&[rule.grants.as_slice(), &more].concat())
}

pub(super) async fn create(store: &Store, caller: Caller) -> Credentials {
    let own = own_policy(&store.rule);
    let mut credentials = Credentials::default();
    let mut grant_to = |principal: Value| {
        credentials.in_bucket_policy.clone_from(&store.rule.grants);
        credentials
            .in_bucket_policy
            .iter_mut()
            .for_each(|statement| statement["Principal"] = principal.clone());
    };
    let signer = match caller {
        Caller::Anonymous => {
            grant_to(json!("*"));
            return credentials;
        }
        Caller::OtherAccount => {
            grant_to(json!({ "AWS": "arn:aws:iam::000000000003:root" }));
            store.site.signer("bob")
        }
        Caller::User => user(store, &own).await,
        Caller::RoleSession => role_session(store, &own, &[]).await,
        Caller::SessionPolicy => role_session(store, EVERYTHING, &[("Policy", &own)]).await,
        Caller::WebIdentity => web_identity(store, &own).await,
        Caller::ServiceAccount => service_account(store, &own, &[]).await,
        Caller::LimitedServiceAccount => {
            service_account(store, EVERYTHING, &[("PolicyDocument", &own)]).await
        }
        Caller::SessionWithoutRole => {
            let user = user(store, &own).await;
            signer(
                store,
                &store.call("sts", Some(&user), "AssumeRole", &[]).await,
            )
        }
        Caller::ProviderPerson => provider_person(store, &own).await,
        Caller::ProviderKey => personal_key(store, &provider_person(store, &own).await).await,
        Caller::LdapPerson => ldap_person(store, &own).await,
        Caller::LdapKey => personal_key(store, &ldap_person(store, &own).await).await,
        Caller::Administrator => {
            let user = user(store, &own).await;
            let built_in = (
                "PolicyArn",
                "arn:aws:iam::aws:policy/CairnReadOnlyAdministrator",
            );
            store.iam("AttachUserPolicy", &[USER, built_in]).await;
            user
        }
    };
    credentials.token = token(store, &signer).await;
    credentials.cookies = [
        sign_in(store, &signer, false).await,
        sign_in(store, &signer, true).await,
    ];
    credentials.signer = Some(signer);
    credentials
}

fn signer(store: &Store, got: &Got) -> Signer {
    Signer {
        access_key: got.element("AccessKeyId"),
        secret_key: got.element("SecretAccessKey"),
        session_token: got.element("SessionToken"),
        ..store.site.signer("root")
    }
}

pub(super) async fn put_user_policy(store: &Store, policy: &str) {
    store
        .iam(
            "PutUserPolicy",
            &[USER, ("PolicyName", "rule"), ("PolicyDocument", policy)],
        )
        .await;
}

async fn user(store: &Store, policy: &str) -> Signer {
    store.iam("CreateUser", &[USER]).await;
    put_user_policy(store, policy).await;
    signer(store, &store.iam("CreateAccessKey", &[USER]).await)
}

async fn service_account(store: &Store, of_user: &str, more: &[(&str, &str)]) -> Signer {
    user(store, of_user).await;
    let asked: BTreeMap<_, _> = more.iter().copied().chain([USER]).collect();
    let path = "/v1/accounts/root/CreateServiceAccount";
    let created = value(
        &store
            .own(Method::POST, path, &[], &json!(asked).to_string())
            .await,
    );
    let field = |name: &str| created["AccessKey"][name].as_str().unwrap().to_owned();
    Signer {
        access_key: field("AccessKeyId"),
        secret_key: field("SecretAccessKey"),
        ..store.site.signer("root")
    }
}

/// Returns the ARN of the new role.
async fn role(store: &Store, principal: Value, action: &str, own: &str) -> String {
    let name = ("RoleName", "role");
    let trust = policy(&[json!({ "Effect": "Allow", "Principal": principal, "Action": action })]);
    let created = store
        .iam("CreateRole", &[name, ("AssumeRolePolicyDocument", &trust)])
        .await;
    store
        .iam(
            "PutRolePolicy",
            &[name, ("PolicyName", "rule"), ("PolicyDocument", own)],
        )
        .await;
    created.element("Arn")
}

async fn role_session(store: &Store, own: &str, more: &[(&str, &str)]) -> Signer {
    let user = user(store, EVERYTHING).await;
    let arn = role(
        store,
        json!({ "AWS": "arn:aws:iam::000000000001:root" }),
        "sts:AssumeRole",
        own,
    )
    .await;
    let parameters = [
        &[("RoleArn", arn.as_str()), ("RoleSessionName", "session")],
        more,
    ]
    .concat();
    signer(
        store,
        &store
            .call("sts", Some(&user), "AssumeRole", &parameters)
            .await,
    )
}

/// Registers a provider. Returns it with its ARN, and a token whose subject is the name of the folder.
async fn provider(store: &Store) -> (Provider, String, String) {
    let provider = Provider::start().await;
    let parameters = [
        ("Url", provider.url.as_str()),
        ("ClientIDList.member.1", "app"),
    ];
    let arn = store
        .iam("CreateOpenIDConnectProvider", &parameters)
        .await
        .element("OpenIDConnectProviderArn");
    let end = store.site.signer("root").now_ms / 1_000 + 3_600;
    let token = provider.token(
        &json!({ "iss": provider.url, "sub": "open", "aud": "app", "exp": end, "policy": "rule" }),
    );
    (provider, arn, token)
}

/// The policy of the role names the folder by a claim.
async fn web_identity(store: &Store, own: &str) -> Signer {
    const ACTION: &str = "AssumeRoleWithWebIdentity";
    let (provider, federated, token) = provider(store).await;
    let own = own.replace(
        "open/",
        &format!("${{{}:sub}}/", provider.url.trim_start_matches("http://")),
    );
    let arn = role(
        store,
        json!({ "Federated": federated }),
        &format!("sts:{ACTION}"),
        &own,
    )
    .await;
    let parameters = [
        ("RoleArn", arn.as_str()),
        ("RoleSessionName", "session"),
        ("WebIdentityToken", &token),
    ];
    signer(store, &store.call("sts", None, ACTION, &parameters).await)
}

/// A claim names the policy, which names the folder by another claim.
async fn provider_person(store: &Store, own: &str) -> Signer {
    let (provider, _, token) = provider(store).await;
    let own = own.replace("open/", "${jwt:sub}/");
    store
        .iam(
            "CreatePolicy",
            &[("PolicyName", "rule"), ("PolicyDocument", &own)],
        )
        .await;
    let mapping =
        json!({ "issuer": provider.url, "claim": "policy", "prefix": "", "client_ids": ["app"] });
    store
        .own(Method::PUT, "/v1/claim-mappings", &[], &mapping.to_string())
        .await;
    let parameters = [("WebIdentityToken", token.as_str())];
    signer(
        store,
        &store
            .call("sts", None, "AssumeRoleWithWebIdentity", &parameters)
            .await,
    )
}

/// A group of the directory has the policy, which names the folder by the login name.
async fn ldap_person(store: &Store, own: &str) -> Signer {
    let (ldap, name) = (FakeLdap::default(), USER.1);
    ldap.edit(|entries| {
        entries.users.push(user_entry(name));
        entries
            .groups
            .insert(group_dn("team"), [name.to_owned()].into());
    });
    let identities = &store.site.gateway.inner.service.identities;
    identities.connect_ldap(Arc::new(ldap), ClientTransport::Any);
    let own = own.replace("open/", "${ldap:username}/");
    let new = [("PolicyName", "rule"), ("PolicyDocument", &own)];
    store.iam("CreatePolicy", &new).await;
    let asked = json!({ "policies": ["rule"], "group": group_dn("team").as_str() }).to_string();
    let root = store.site.signer("root");
    let random = [7; cairn_keys::DOCUMENT_RANDOM_LEN];
    let sealed = cairn_keys::seal_document(root.secret_key.as_bytes(), &random, asked.as_bytes());
    let target = "/minio/admin/v3/idp/ldap/policy/attach";
    let attaching = store
        .site
        .call_as("root", Method::POST, target, &[], sealed.unwrap());
    assert_eq!(attaching.await.status, 200);
    let login = [("LDAPUsername", name), ("LDAPPassword", "open-secret")];
    signer(
        store,
        &store
            .call("sts", None, "AssumeRoleWithLDAPIdentity", &login)
            .await,
    )
}

async fn personal_key(store: &Store, session: &Signer) -> Signer {
    let request = session.sign(&Method::POST, "/v1/personal-keys", &[], b"{}");
    let got = store.site.send(request, "{}".into()).await;
    assert!(got.status.is_success(), "{}", got.text());
    let field = |name: &str| value(&got)[name].as_str().unwrap().to_owned();
    Signer {
        access_key: field("access_key"),
        secret_key: field("secret_key"),
        ..store.site.signer("root")
    }
}

async fn token(store: &Store, signer: &Signer) -> String {
    let document = r#"{"scopes":["chunks","changes","jobs","catalog"]}"#;
    let request = signer.sign(
        &Method::POST,
        "/cas/token",
        &[("user-agent", GRPC_AGENT)],
        document.as_bytes(),
    );
    let got = store.site.send(request, document.into()).await;
    value(&got)["token"].as_str().unwrap_or_default().to_owned()
}

async fn sign_in(store: &Store, signer: &Signer, is_secure: bool) -> String {
    let keys = json!({ "access_key": signer.access_key, "secret_key": signer.secret_key, "session_token": signer.session_token });
    let request = Request::post("/session").extension(Client {
        is_secure,
        ..Client::default()
    });
    let response = store
        .visit_console(request.body(Body::from(keys.to_string())).unwrap())
        .await;
    assert_eq!(response.status(), 200, "the sign-in to the console");
    let lines = response.headers().get_all("set-cookie").iter();
    let pairs = lines.filter_map(|line| line.to_str().ok()?.split(';').next());
    pairs
        .filter(|pair| !pair.ends_with('='))
        .collect::<Vec<_>>()
        .join("; ")
}
