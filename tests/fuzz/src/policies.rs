//! Policies of all kinds, their evaluation, and the conversion of MinIO's policies.
//!
//! The pieces of the input are the policy, the key of an object, and the value of every condition key.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_policy::{
    Account, AnonymousAccess, Caller, Context, Extent, Identity, Key, Member, Place, Policies,
    Policy, PublicAccessBlock, Request, Resource, evaluate, minio, statement_ranges,
};
use serde_json::Value;

use crate::Verdict;
use crate::input::{joined, pieces};

const BUCKET: &str = "photos";
const PLACES: [Place<'_>; 4] = [
    Place::Identity,
    Place::Bucket(BUCKET),
    Place::Session,
    Place::Trust,
];
const ACTIONS: [&str; 3] = ["s3:GetObject", "s3:ListBucket", "sts:AssumeRole"];

const STATEMENTS: [&str; 6] = [
    r#"{"Sid":"a","Effect":"Allow","Action":["s3:Get*","s3:List?ucket"],"Resource":["arn:aws:s3:::photos","arn:aws:s3:::photos/home/${aws:username, 'ann'}/*${*}"]}"#,
    r#"{"Effect":"Deny","NotAction":"iam:*","NotResource":"arn:aws:s3:::photos/*a*b?"},{"Effect":"Allow","Action":"admin:*"}"#,
    r#"{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}"#,
    r#"{"Effect":"Deny","NotPrincipal":{"AWS":["arn:aws:iam::111122223333:user/ann","111122223333"],"Service":"logging.s3.amazonaws.com"},"Action":"s3:*","Resource":"arn:aws:s3:::photos/*"}"#,
    r#"{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:root"},"Action":"sts:AssumeRole"}"#,
    r#"{"Effect":"Allow","Principal":{"Federated":"arn:aws:iam::111122223333:oidc-provider/example.com"},"Action":"sts:AssumeRoleWithWebIdentity","Condition":{"StringEquals":{"example.com:sub":"ann"}}}"#,
];
/// Conditions, each with a value that it is about.
const CONDITIONS: [(&str, &str); 8] = [
    (
        r#""IpAddress":{"aws:SourceIp":["203.0.113.0/24","2001:db8::/32"]}"#,
        "203.0.113.7",
    ),
    (
        r#""DateLessThan":{"aws:CurrentTime":["2031-01-01","2031-01-01T00:00:00.5+01:00"]}"#,
        "2030-01-01T00:00:00Z",
    ),
    (r#""NumericLessThanEquals":{"s3:max-keys":10.5}"#, "7"),
    (r#""BoolIfExists":{"aws:SecureTransport":true}"#, "true"),
    (r#""Null":{"s3:ExistingObjectTag/a":"false"}"#, "b"),
    (
        r#""ForAnyValue:StringLike":{"aws:TagKeys":"a*${aws:userid}?"}"#,
        "ab",
    ),
    (
        r#""ForAllValues:StringNotEqualsIgnoreCase":{"s3:prefix":["a","B"]}"#,
        "b",
    ),
    (
        r#""ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:user/a*"}"#,
        "arn:aws:iam::111122223333:user/ann",
    ),
];

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let seed = |statements: &str, value: &str| {
        let policy = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#);
        joined(&[policy.into(), "home/ann/a*".into(), value.into()])
    };
    let mut seeds: Vec<_> = STATEMENTS.map(|statement| seed(statement, "ann")).into();
    for (condition, value) in CONDITIONS {
        for principal in ["", r#""Principal":"*","#] {
            let statement = format!(
                r#"{{"Effect":"Allow",{principal}"Action":"s3:*","Resource":"arn:aws:s3:::photos/*","Condition":{{{condition}}}}}"#
            );
            seeds.push(seed(&statement, value));
        }
    }
    let canned = minio::canned_names().filter_map(minio::canned);
    seeds.extend(canned.map(|policy| policy.to_string().into_bytes()));
    seeds
}

/// Gives every condition key the same value, or none.
struct Uniform<'a>(Option<&'a str>);

impl Context for Uniform<'_> {
    fn value(&self, _: &Key, index: usize) -> Option<Cow<'_, str>> {
        self.0.filter(|_| index == 0).map(Cow::Borrowed)
    }
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let mut texts = pieces(input).map_while(|piece| str::from_utf8(piece).ok());
    let text = texts.next().unwrap_or_default();
    let key = texts.next().filter(|key| key.len() <= 1_024).unwrap_or("a");
    let context = Uniform(texts.next());
    let json = serde_json::from_str::<Value>(text).ok();
    let mut is_accepted = json.as_ref().is_some_and(converts);
    for place in PLACES {
        let Ok(policy) = Policy::parse(text, place).map(Arc::new) else {
            let new = Policy::parse_new(text, place);
            assert!(new.is_err(), "a new policy cannot be read when stored");
            continue;
        };
        is_accepted = true;
        let decided = decisions(&policy, place, key, &context);
        if let Some(json) = &json {
            let count = json.get("Statement").and_then(Value::as_array);
            assert_eq!(statement_ranges(text).len(), count.map_or(1, Vec::len));
            // The order of the elements, blanks and escapes mean nothing.
            let again = Policy::parse(&json.to_string(), place).expect("the same policy");
            assert_eq!(again.is_public(), policy.is_public());
            assert_eq!(decisions(&Arc::new(again), place, key, &context), decided);
        }
    }
    Verdict::accepted_if(is_accepted)
}

/// The result of a conversion is a valid policy.
fn converts(policy: &Value) -> bool {
    let converted = minio::convert(policy);
    let (Some(policy), None) = (converted.policy, converted.fault) else {
        return false;
    };
    let parsed = Policy::parse_new(&policy.to_string(), Place::Identity);
    assert!(parsed.is_ok(), "{policy}: {parsed:?}");
    true
}

/// Decides on some requests, and compares the decisions with what the policy says about itself.
fn decisions(
    policy: &Arc<Policy>,
    place: Place<'_>,
    key: &str,
    context: &Uniform<'_>,
) -> Vec<bool> {
    let account = Account::parse("111122223333").expect("an account");
    let user = Caller::Member(Member {
        account,
        canonical_id: "ann",
        identity: Identity::User("arn:aws:iam::111122223333:user/ann"),
    });
    let mut policies = Policies::default();
    let callers: &[Caller<'_>] = match place {
        Place::Identity | Place::Session => {
            policies.identity = std::slice::from_ref(policy);
            &[user]
        }
        Place::Bucket(_) | Place::Trust => {
            policies.resource = Some(policy);
            &[user, Caller::Anonymous]
        }
    };
    if let Place::Bucket(bucket) = place {
        let access = AnonymousAccess::of(bucket, Some(policy), None, PublicAccessBlock::default());
        let action = "s3:GetObject";
        if policy.opens(action, Resource::Object(bucket, "a")) && !policy.can_deny(action) {
            assert_ne!(access.extent(action), Extent::Nothing);
        }
    }
    let resources = [
        Resource::Object(BUCKET, key),
        Resource::Bucket(BUCKET),
        Resource::Other("arn:aws:iam::111122223333:role/a"),
    ];
    let mut decisions = Vec::new();
    for &caller in callers {
        for (action, resource) in ACTIONS.into_iter().zip(resources) {
            let request = Request {
                caller,
                action,
                resource,
                owner: account,
                context,
            };
            let is_allowed = evaluate(&policies, &request).is_allowed();
            let matched = policy.matched(&request);
            assert!(matched.denying.is_empty() || (policy.can_deny(action) && !is_allowed));
            assert!(matched.allowing.is_empty() || policy.can_allow(action));
            assert!(!is_allowed || !matched.allowing.is_empty());
            decisions.push(is_allowed);
        }
    }
    decisions
}
