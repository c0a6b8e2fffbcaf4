//! Permissions to assume a role.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_policy::{
    Account, Caller, Context, Identity, Key, Member, Place, Policies, Policy, Request, Resource,
    evaluate,
};
use serde_json::{Value, json};

const PROVIDER: &str = "arn:aws:iam::111122223333:oidc-provider/login.example.com/team";

/// The token of an identity provider.
struct Token;

impl Context for Token {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let value = match key {
            Key::Claim(issuer, claim) if **issuer == *"login.example.com/team" => match &**claim {
                "aud" => "cairn",
                "sub" => "ann",
                _ => return None,
            },
            _ => return None,
        };
        (index == 0).then_some(Cow::Borrowed(value))
    }
}

fn user<'a>(account: &'a str, arn: &'a str) -> Caller<'a> {
    Caller::Member(Member {
        account: Account::parse(account).unwrap(),
        canonical_id: account,
        identity: Identity::User(arn),
    })
}

/// Whether a caller may assume a role that trusts `principal`, with or without a policy that lets
/// the caller assume every role.
fn assumes(caller: Caller<'_>, principal: &Value, condition: &Value, has_policy: bool) -> bool {
    decides(caller, principal, condition, has_policy, false)
}

fn decides(
    caller: Caller<'_>,
    principal: &Value,
    condition: &Value,
    has_policy: bool,
    needs_consent: bool,
) -> bool {
    let action = match caller {
        Caller::WebIdentity(_) => "sts:AssumeRoleWithWebIdentity",
        _ => "sts:AssumeRole",
    };
    let trust = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": principal, "Action": action, "Condition": condition,
    }]});
    let trust = Policy::parse(&trust.to_string(), Place::Trust).unwrap();
    let own = r#"{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Resource":"arn:aws:iam::*:role/*"}}"#;
    let own = [Arc::new(Policy::parse(own, Place::Identity).unwrap())];
    let policies = Policies {
        identity: if has_policy { &own } else { &[] },
        resource: Some(&trust),
        needs_consent,
        ..Policies::default()
    };
    let request = Request {
        caller,
        action,
        resource: Resource::Other("arn:aws:iam::111122223333:role/backup"),
        owner: Account::parse("111122223333").unwrap(),
        context: &Token,
    };
    evaluate(&policies, &request).is_allowed()
}

#[test]
fn the_role_must_trust_the_caller() {
    let account = json!({"AWS": "111122223333"});
    let ann = json!({"AWS": "arn:aws:iam::111122223333:user/ann"});
    let other = json!({"AWS": "arn:aws:iam::111122223333:user/bob"});
    for (principal, alone, with_policy) in [
        (&account, false, true),
        (&ann, true, true),
        (&other, false, false),
    ] {
        let caller = user("111122223333", "arn:aws:iam::111122223333:user/ann");
        assert_eq!(
            assumes(caller, principal, &json!({}), false),
            alone,
            "{principal}"
        );
        assert_eq!(
            assumes(caller, principal, &json!({}), true),
            with_policy,
            "{principal}"
        );
    }
    let away = json!({"AWS": "444455556666"});
    let caller = user("444455556666", "arn:aws:iam::444455556666:user/ann");
    assert!(!assumes(caller, &away, &json!({}), false));
    assert!(assumes(caller, &away, &json!({}), true));
    // A role that names the user itself needs nothing from the other account.
    let named = json!({"AWS": "arn:aws:iam::444455556666:user/ann"});
    assert!(assumes(caller, &named, &json!({}), false));
    let other = json!({"AWS": "arn:aws:iam::444455556666:user/bob"});
    assert!(!assumes(caller, &other, &json!({}), true));
}

#[test]
fn another_account_must_consent_if_the_cluster_asks_for_it() {
    let decides = |account: &str, is_named: bool, has_policy| {
        let arn = format!("arn:aws:iam::{account}:user/ann");
        let principal = if is_named { &arn } else { account };
        let trusted = json!({ "AWS": principal });
        decides(user(account, &arn), &trusted, &json!({}), has_policy, true)
    };
    for is_named in [true, false] {
        assert!(!decides("444455556666", is_named, false));
        assert!(decides("444455556666", is_named, true));
    }
    assert!(decides("111122223333", true, false), "the same account");
    assert!(decides("RGW00000000000000042", true, false), "Ceph's rule");
    assert!(!decides("RGW00000000000000042", false, false));
}

#[test]
fn a_token_must_come_from_a_trusted_provider_and_have_the_claims() {
    let provider = json!({"Federated": PROVIDER});
    let claims = |aud: &str| json!({"StringEquals": {"login.example.com/team:aud": aud, "login.example.com/team:sub": "ann"}});
    let token = Caller::WebIdentity(PROVIDER);
    assert!(assumes(token, &provider, &claims("cairn"), false));
    assert!(!assumes(token, &provider, &claims("other"), false));
    assert!(!assumes(
        Caller::WebIdentity("other"),
        &provider,
        &claims("cairn"),
        false
    ));
    assert!(!assumes(
        Caller::Anonymous,
        &provider,
        &claims("cairn"),
        false
    ));
}
