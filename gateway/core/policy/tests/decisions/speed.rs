//! Usual decisions allocate nothing.

use std::borrow::Cow;
use std::fmt::Write;
use std::sync::Arc;

use cairn_policy::{
    Account, Caller, Context, Identity, Key, Member, Place, Plain, Policies, Policy, Request,
    Resource, evaluate,
};

struct Usual;

impl Context for Usual {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let value = match key {
            Key::Plain(Plain::UserName) => "ann",
            Key::Plain(Plain::SecureTransport) => "true",
            Key::Plain(Plain::SourceIp) => "203.0.113.7",
            Key::Plain(Plain::CurrentTime) => "2030-01-01T00:00:00Z",
            _ => return None,
        };
        (index == 0).then_some(Cow::Borrowed(value))
    }
}

/// Two policies with 20 statements, of which the last one allows the request.
fn policies() -> (Arc<Policy>, Policy) {
    let mut statements = String::new();
    for team in 0..9 {
        write!(
            statements,
            r#"{{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject"],
                "Resource":"arn:aws:s3:::photos/team{team}/*"}},"#
        )
        .unwrap();
    }
    let own = r#"{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::photos/home/${aws:username}/*",
        "Condition":{"IpAddress":{"aws:SourceIp":"203.0.113.0/24"},"DateLessThan":{"aws:CurrentTime":"2031-01-01"}}}"#;
    let identity = format!(r#"{{"Version":"2012-10-17","Statement":[{statements}{own}]}}"#);
    let deny = r#"{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::photos/*",
        "Condition":{"Bool":{"aws:SecureTransport":"false"}}}"#;
    let denies = [deny; 10].join(",");
    let bucket = format!(r#"{{"Version":"2012-10-17","Statement":[{denies}]}}"#);
    (
        Arc::new(Policy::parse(&identity, Place::Identity).unwrap()),
        Policy::parse(&bucket, Place::Bucket("photos")).unwrap(),
    )
}

/// Whether a request for this object is allowed.
fn decide(times: usize, key: &str) -> bool {
    let (identity, bucket) = policies();
    let identity = [identity];
    let account = Account::parse("111122223333").unwrap();
    let policies = Policies {
        identity: &identity,
        resource: Some(&bucket),
        ..Policies::default()
    };
    let request = Request {
        caller: Caller::Member(Member {
            account,
            canonical_id: "ann",
            identity: Identity::User("arn:aws:iam::111122223333:user/ann"),
        }),
        action: "s3:GetObject",
        resource: Resource::Object("photos", key),
        owner: account,
        context: &Usual,
    };
    let mut allowed = 0;
    let used = allocation_counter::measure(|| {
        for _ in 0..times {
            let decision = evaluate(&policies, std::hint::black_box(&request));
            allowed += usize::from(decision.is_allowed());
        }
    });
    assert_eq!(used.count_total, 0, "{used:?}");
    assert!(allowed == 0 || allowed == times);
    allowed > 0
}

#[test]
fn usual_decisions_do_not_allocate() {
    assert!(decide(10, "home/ann/a.jpg"));
    assert!(!decide(10, "home/bob/a.jpg"));
}
