use std::borrow::Cow;
use std::sync::Arc;

use serde_json::{Value, json};

use super::*;
use crate::{
    Account, Caller, Context, Identity, Member, Place, Policies, Policy, Request, Resource,
    evaluate,
};

const PROVIDER: &str = "arn:aws:iam::111122223333:oidc-provider/id.test/t";
const ACTION: &str = "sts:AssumeRoleWithWebIdentity";

/// The token of a subject of the provider.
struct Subject(&'static str);

impl Context for Subject {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        (index == 0 && key.to_string() == "id.test/t:sub").then_some(self.0.into())
    }
}

fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn statement(effect: &str, provider: &str, condition: &Value) -> Value {
    json!({ "Effect": effect, "Principal": { "Federated": provider }, "Action": ACTION, "Condition": condition })
}

/// Returns whether a trust policy admits anna, and whether it admits bob.
fn admitted(trust: &str) -> [bool; 2] {
    let trust = Policy::parse(trust, Place::Trust).unwrap();
    let policies = Policies {
        resource: Some(&trust),
        ..Policies::default()
    };
    ["anna", "bob"].map(|name| {
        let request = Request {
            caller: Caller::WebIdentity(PROVIDER),
            action: ACTION,
            resource: Resource::Bucket("unused"),
            owner: Account::default(),
            context: &Subject(name),
        };
        evaluate(&policies, &request).is_allowed()
    })
}

#[test]
fn a_new_policy_works_with_each_spelling_and_an_old_policy_never_allows_more() {
    for (operator, value) in [
        ("StringEquals", "anna"),
        ("StringNotEquals", "anna"),
        ("StringEqualsIfExists", "anna"),
        ("StringNotLikeIfExists", "a*"),
        ("ForAllValues:StringEquals", "anna"),
        ("ForAnyValue:StringNotEquals", "anna"),
        ("Null", "true"),
        ("Null", "false"),
    ] {
        for effect in ["Allow", "Deny"] {
            let trust = |key: &str| {
                let condition = json!({ operator: { key: value } });
                let mut statements = vec![statement(effect, PROVIDER, &condition)];
                if effect == "Deny" {
                    statements.push(statement("Allow", PROVIDER, &json!({})));
                }
                document(&statements)
            };
            let meant = admitted(&trust("id.test/t:sub"));
            // Release 0.5.0 found no value for the other spellings, as for the key of another provider.
            let before = admitted(&trust("other.test:sub"));
            for key in ["id.test/t/:sub", "https://id.test/t:sub"] {
                let text = trust(key);
                assert_eq!(admitted(&normalise_policy(&text)), meant, "{text}");
                let both = [meant[0] && before[0], meant[1] && before[1]];
                assert_eq!(admitted(&text), both, "{text}");
            }
        }
    }
}

#[test]
fn a_principal_with_a_slash_denies_at_once_and_allows_only_in_a_new_policy() {
    let (with_slash, always) = (format!("{PROVIDER}/"), json!({}));
    let allow = document(&[statement("Allow", &with_slash, &always)]);
    assert_eq!(admitted(&allow), [false, false]);
    assert_eq!(admitted(&normalise_policy(&allow)), [true, true]);
    let both_spellings =
        json!({ "StringEquals": { "id.test/t/:sub": "anna", "id.test/t:sub": "anna" } });
    let deny = document(&[
        statement("Allow", PROVIDER, &always),
        statement("Deny", &with_slash, &both_spellings),
    ]);
    assert_eq!(admitted(&deny), [false, true]);
}

#[test]
fn a_variable_with_a_slash_denies_at_once_and_allows_only_in_a_new_policy() {
    let may_read = |text: &str| {
        let identity = [Arc::new(Policy::parse(text, Place::Identity).unwrap())];
        let policies = Policies {
            identity: &identity,
            ..Policies::default()
        };
        let request = Request {
            caller: Caller::Member(Member {
                account: Account::default(),
                canonical_id: "",
                identity: Identity::User(""),
            }),
            action: "s3:GetObject",
            resource: Resource::Object("home", "anna/notes"),
            owner: Account::default(),
            context: &Subject("anna"),
        };
        evaluate(&policies, &request).is_allowed()
    };
    let on = |effect: &str, resource: &str| json!({ "Effect": effect, "Action": "s3:*", "Resource": resource });
    let own = "arn:aws:s3:::home/${id.test/t/:sub}/*";
    let allow = document(&[on("Allow", own)]);
    assert!(!may_read(&allow) && may_read(&normalise_policy(&allow)));
    assert!(!may_read(&document(&[on("Allow", "*"), on("Deny", own)])));
}

#[test]
fn only_issuers_are_rewritten() {
    for (written, stored) in [
        (r#"{ "a.test\/:sub" : "\"" }"#, r#"{ "a.test:sub" : "\"" }"#),
        (r#"{"dex:5556/:sub":1}"#, r#"{"dex:5556:sub":1}"#),
        (
            r#"["é/${ a.test/:sub, 'x/' }/${a.test/:aud}/"]"#,
            r#"["é/${ a.test:sub, 'x/' }/${a.test:aud}/"]"#,
        ),
        (
            r#""arn:aws:iam::*:oidc-provider/a.test/""#,
            r#""arn:aws:iam::*:oidc-provider/a.test""#,
        ),
    ] {
        assert_eq!(normalise_policy(written), stored);
    }
    for kept in [
        r#"{"s3:prefix": "a.test/:sub", "a.test:iss": "https:\/\/a.test\/"}"#,
        r#"{"s3:ExistingObjectTag/a.test/:sub": 1, "jwt/:sub": 1, "aws/:username": 1}"#,
        r#"["arn:aws:s3:::b/x:oidc-provider/a/", "arn:aws:iam::*:oidc-provider/", "${"]"#,
        r#"{"unfinished"#,
    ] {
        assert_eq!(normalise_policy(kept), kept);
    }
}

#[test]
fn a_new_policy_is_refused_for_a_key_without_a_normal_form() {
    let condition = json!({ "StringEquals": { "dex/:sub": "anna" } });
    let trust = normalise_policy(&document(&[statement("Deny", PROVIDER, &condition)]));
    assert!(Policy::parse(&trust, Place::Trust).is_ok());
    let fault = Policy::parse_new(&trust, Place::Trust).unwrap_err();
    assert!(fault.message().contains("never has a value"), "{fault}");
}
