use std::borrow::Cow;

use cairn_policy::{Account, Context, Key, Plain, Policies, Request, Resource, evaluate};
use cairn_sites::parts::{self, USER};
use cairn_sites::{PartedRow, SiteVectors, Vector};
use cairn_world::real::{OsEntropy, RealClock};
use serde_json::{Value, json};

use super::*;
use crate::iam::creator::Creator;
use crate::{Identity, User, own_policies};

const ANNA: &str = "arn:aws:iam::000000000007:user/anna";
const KEY: &str = "arn:aws:iam::000000000007:user/access-keys/anna/app";

fn stamp() -> Stamp {
    Stamp::draw(&RealClock::new(), &OsEntropy)
}

fn at(seconds: u64) -> Option<Timestamp> {
    Some(Timestamp::from_millis(seconds * 1_000))
}

fn named(name: &str) -> Who {
    Who::Named(name.to_owned())
}

fn statement(effect: &str, keys: &str) -> Value {
    json!({ "Effect": effect, "Action": "s3:*", "Resource": format!("arn:aws:s3:::b/{keys}") })
}

fn policy(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn allow(keys: &str) -> String {
    policy(&[statement("Allow", keys)])
}

/// Returns a statement of the bucket policy with a further element.
fn for_all(effect: &str, keys: &str, (name, value): (&str, Value)) -> Value {
    let mut statement = statement(effect, keys);
    if name == "Condition" {
        statement["Principal"] = json!("*");
    }
    statement[name] = value;
    statement
}

fn for_arn(effect: &str, keys: &str, arn: &str) -> Value {
    for_all(effect, keys, ("Principal", json!({ "AWS": arn })))
}

/// Returns an account in which anna may use the objects `a*`.
fn with_anna() -> Directory {
    let mut all = Directory::of(Account::new(7).unwrap());
    let anna = UserDocument {
        id: "ANNA".into(),
        name: "anna".into(),
        path: "/".into(),
        ..UserDocument::default()
    };
    all.create_user(&anna, &[]).unwrap();
    all.import_key(&named("anna"), "anna", "anna-secret", &stamp())
        .unwrap();
    grant(&mut all, "first", &allow("a*"));
    all
}

fn grant(all: &mut Directory, name: &str, policy: &str) {
    all.put_inline::<UserDocument>("anna", name, policy)
        .unwrap();
}

fn new_account(name: &str, policy: Option<String>) -> NewServiceAccount {
    NewServiceAccount {
        owner_id: "ANNA".into(),
        owner_name: "anna".into(),
        policy,
        expires: None,
        tags: Vec::new(),
        access_key: name.into(),
        secret_key: SecretKey::new("some-secret"),
    }
}

fn create(all: &mut Directory, policy: Option<String>) {
    all.create_service_account(&new_account("app", policy), &stamp())
        .unwrap();
}

/// Adds the service account `app` as older releases made it. `import-iam` stored no parent.
fn copy(all: &mut Directory, has_parent: bool) {
    let anna = Arc::clone(all.find::<UserDocument>("anna").unwrap());
    let parent = ParentUser {
        id: anna.id.clone(),
        copied: anna.permissions().cloned().collect(),
    };
    let copy = UserDocument {
        id: "APP".into(),
        name: "app".into(),
        path: "/access-keys/anna/".into(),
        policies: anna.policies.clone(),
        parent: has_parent.then_some(parent),
        ..UserDocument::default()
    };
    all.add(copy).unwrap();
}

fn user(all: &Directory, name: &str) -> Option<User> {
    let record = all.find::<UserDocument>(name).unwrap();
    let limited = all.identity(&record.id).unwrap()?;
    Some(User {
        number: 7,
        expires: limited.expiries.get(name),
        identity: Identity::Limited(Arc::new(limited)),
        ..User::anonymous()
    })
}

#[derive(Debug)]
struct Names<'a>(&'a Limited);

impl Context for Names<'_> {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(Plain::PrincipalArn) if index == 0 => Some(self.0.arn.as_str().into()),
            Key::Plain(Plain::UserName) if index == 0 => Some(self.0.name.as_deref()?.into()),
            _ => None,
        }
    }
}

fn may(user: &User, bucket: Option<&Policy>, action: &str, resource: Resource<'_>) -> bool {
    let policies = Policies {
        resource: bucket,
        ..own_policies(user)
    };
    let request = Request {
        caller: user.caller(),
        action,
        resource,
        owner: user.account(),
        context: &Names(user.limited().unwrap()),
    };
    evaluate(&policies, &request).is_allowed()
}

/// Returns which of some objects `app` may read under a bucket policy.
fn readable(all: &Directory, bucket: &[Value]) -> String {
    let user = user(all, "app").unwrap();
    let bucket = (!bucket.is_empty()).then(|| Policy::parse(&policy(bucket), Place::Bucket("b")));
    let bucket = bucket.transpose().unwrap();
    let reads = |key: &&str| {
        may(
            &user,
            bucket.as_ref(),
            "s3:GetObject",
            Resource::Object("b", key),
        )
    };
    let keys = ["a1", "a2", "b1", "home/anna", "home/app"].into_iter();
    keys.filter(reads).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_service_account_has_what_its_user_has_now() {
    let mut all = with_anna();
    create(&mut all, None);
    assert_eq!(readable(&all, &[]), "a1 a2");
    grant(&mut all, "home", &allow("home/${aws:username}"));
    grant(&mut all, "denial", &policy(&[statement("Deny", "a2")]));
    assert_eq!(readable(&all, &[]), "a1 home/anna");
    all.delete_inline::<UserDocument>("anna", "first").unwrap();
    assert_eq!(readable(&all, &[]), "home/anna");
    // A policy of the record itself only takes away.
    let own = policy(&[statement("Allow", "b1"), statement("Deny", "home/*")]);
    all.put_inline::<UserDocument>("app", "own", &own).unwrap();
    assert_eq!(readable(&all, &[]), "");
    all.set_key_status(&named("anna"), "anna", true).unwrap();
    assert!(user(&all, "app").is_none());
}

#[test]
fn a_bucket_policy_can_name_the_user_or_the_service_account() {
    let condition = |effect: &str, keys: &str, operator: &str, key: &str, value: &str| {
        for_all(
            effect,
            keys,
            ("Condition", json!({ operator: { key: value } })),
        )
    };
    let account = "arn:aws:iam::000000000007:root";
    let all_but = |arn: &str| {
        for_all(
            "Deny",
            "*",
            ("NotPrincipal", json!({ "AWS": [arn, account] })),
        )
    };
    let (arn, name) = ("aws:PrincipalArn", "aws:username");
    let pattern = "arn:aws:iam::*:user/acc*";
    // The results for the present form and for a copy.
    for (bucket, present, copied) in [
        (for_arn("Deny", "a1", ANNA), "a2", "a2"),
        (for_arn("Deny", "a1", KEY), "a2", "a2"),
        (for_arn("Allow", "b1", KEY), "a1 a2 b1", "a1 a2 b1"),
        (for_arn("Allow", "b1", ANNA), "a1 a2 b1", "a1 a2"),
        (
            condition("Deny", "a1", "StringEquals", name, "anna"),
            "a2",
            "a2",
        ),
        (
            condition("Deny", "a1", "StringEquals", name, "app"),
            "a2",
            "a2",
        ),
        (
            condition("Allow", "b1", "ArnEquals", arn, KEY),
            "a1 a2 b1",
            "a1 a2 b1",
        ),
        (
            condition("Allow", "b1", "ArnLike", arn, pattern),
            "a1 a2",
            "a1 a2",
        ),
        (
            condition("Deny", "*", "ArnNotEquals", arn, KEY),
            "a1 a2",
            "a1 a2",
        ),
        (
            condition("Deny", "*", "ArnNotEquals", arn, ANNA),
            "a1 a2",
            "",
        ),
        (all_but(KEY), "a1 a2", "a1 a2"),
        (all_but(ANNA), "a1 a2", ""),
        (
            for_arn("Allow", "home/${aws:username}", "*"),
            "a1 a2 home/anna",
            "a1 a2",
        ),
    ] {
        let bucket = [bucket];
        let mut all = with_anna();
        create(&mut all, None);
        assert_eq!(readable(&all, &bucket), present, "{}", bucket[0]);
        for has_parent in [true, false] {
            let mut all = with_anna();
            copy(&mut all, has_parent);
            assert_eq!(readable(&all, &bucket), copied, "copy: {}", bucket[0]);
        }
    }
}

#[test]
fn an_own_policy_also_limits_what_a_bucket_allows() {
    let mut all = with_anna();
    create(&mut all, Some(allow("?1")));
    assert_eq!(readable(&all, &[]), "a1");
    for arn in [ANNA, KEY, "*"] {
        assert_eq!(readable(&all, &[for_arn("Allow", "*", arn)]), "a1 b1");
    }
}

#[test]
fn a_copy_gains_nothing_until_its_policy_is_set() {
    for has_parent in [true, false] {
        let mut all = with_anna();
        copy(&mut all, has_parent);
        grant(&mut all, "later", &allow("b1"));
        assert_eq!(readable(&all, &[]), "a1 a2");
        all.rename::<UserDocument>("anna", Some("Anna"), None)
            .unwrap();
        assert_eq!(readable(&all, &[]), "a1 a2");
        all.delete_inline::<UserDocument>("anna", "first").unwrap();
        assert_eq!(readable(&all, &[]), "");
        all.set_own_policy("app", None).unwrap();
        assert_eq!(readable(&all, &[]), "b1");
    }
}

#[test]
fn a_service_account_of_root_cannot_administer() {
    let everything = NO_LIMIT.replace(r#""*","#, r#"["*","cairn.admin:*"],"#);
    for own in [None, Some(everything)] {
        let mut all = with_anna();
        let new = NewServiceAccount {
            owner_id: ROOT_ID.into(),
            owner_name: String::new(),
            ..new_account("app", own)
        };
        all.create_service_account(&new, &stamp()).unwrap();
        assert_eq!(readable(&all, &[]), "a1 a2 b1 home/anna home/app");
        let user = user(&all, "app").unwrap();
        for action in ["iam:CreateUser", "cairn.admin:ReadCluster"] {
            assert!(!may(&user, None, action, Resource::Other("*")), "{action}");
        }
    }
}

#[test]
fn older_releases_find_no_user_for_a_service_account() {
    let mut all = with_anna();
    create(&mut all, Some(allow("*")));
    let record = all.find::<UserDocument>("app").unwrap();
    let parent = &record.parent.as_ref().unwrap().id;
    assert!(!UserDocument::all(&all).contains_key(parent));
    assert_eq!(record.policies.named().count(), 0);
    for name in record.policies.inline.clone().keys() {
        let deleted = all.delete_inline::<UserDocument>("app", name);
        assert!(deleted.is_err(), "{name}");
    }
}

#[test]
fn no_key_outlives_or_outranks_its_creator() {
    let mut all = with_anna();
    create(&mut all, None);
    let limited = new_account("limited", Some(allow("a1")));
    all.create_service_account(&limited, &stamp()).unwrap();
    all.set_key_expiry(&named("anna"), "anna", at(100)).unwrap();
    let acting = |name: &str| {
        let mut changed = all.clone();
        changed.creator = Creator::of(&user(&all, name).unwrap(), "account");
        changed
    };

    let mut anna = acting("anna");
    let (key, _) = anna.create_key(&named("anna"), &stamp()).unwrap();
    assert_eq!(
        anna.user(&named("anna")).unwrap().expiry_of(&key.id),
        at(100)
    );
    for (name, asked, given) in [
        ("same", None, at(100)),
        ("earlier", at(50), at(50)),
        ("later", at(101), None),
    ] {
        let new = NewServiceAccount {
            expires: asked,
            ..new_account(name, None)
        };
        let created = anna.create_service_account(&new, &stamp()).ok();
        assert_eq!(created.map(|one| one.expiry_of(name)), given.map(Some));
    }
    for later in [None, at(101)] {
        assert!(anna.set_key_expiry(&named("anna"), "anna", later).is_err());
        assert!(anna.set_key_expiry(&named("same"), "same", later).is_err());
    }
    assert!(anna.set_own_policy("limited", None).is_err());
    let replaced = anna.replace_secret(&named("app"), "app", "other-secret", &stamp());
    assert!(replaced.is_err());
    anna.replace_secret(&named("earlier"), "earlier", "other-secret", &stamp())
        .unwrap();
    assert_eq!(user(&anna, "earlier").unwrap().expires, at(50));

    for name in ["app", "limited"] {
        let mut acting = acting(name);
        assert!(acting.create_key(&named("anna"), &stamp()).is_err());
        assert!(acting.set_own_policy("limited", None).is_err());
        let sibling = new_account("sibling", None);
        assert!(acting.create_service_account(&sibling, &stamp()).is_err());
    }
}

/// Changes the record of `app` at two sites, and merges the results in both directions.
fn merged(all: &Directory, change: impl Fn(&mut Directory, usize)) -> [Directory; 2] {
    let record = |all: &Directory| {
        let stored = serde_json::to_vec(all.find::<UserDocument>("app").unwrap().as_ref());
        Some(parts::split(USER, &stored.unwrap()))
    };
    let stamp = |site: u32, time_ms: u64| cairn_sites::Stamp {
        site,
        time_ms,
        ..Default::default()
    };
    let changed = |side: usize, at: cairn_sites::Stamp| {
        let mut row = PartedRow::whole(stamp(1, 1), record(all));
        let mut changed = all.clone();
        change(&mut changed, side);
        row.write(at, record(&changed));
        row
    };
    [[0, 1], [1, 0]].map(|[earlier, later]| {
        let (own, sender) = (&Vector::default(), &Vector::default());
        let vectors = SiteVectors { own, sender };
        let later = changed(later, stamp(2, 3));
        let merged = changed(earlier, stamp(1, 2)).merge(&later, vectors, || stamp(1, 4));
        let document = parts::join(&merged.row.values.unwrap());
        let mut result = all.clone();
        *result.edit::<UserDocument>("app").unwrap() = serde_json::from_slice(&document).unwrap();
        result
    })
}

#[test]
fn between_sites_the_earlier_expiry_and_the_narrower_policy_win() {
    let mut all = with_anna();
    create(&mut all, Some(allow("a*")));
    all.set_key_expiry(&named("app"), "app", at(100)).unwrap();
    for (times, expected) in [([at(300), at(200)], at(200)), ([None, at(50)], at(50))] {
        let change = |all: &mut Directory, side: usize| {
            all.set_key_expiry(&named("app"), "app", times[side])
                .unwrap();
        };
        for all in merged(&all, change) {
            assert_eq!(user(&all, "app").unwrap().expires, expected);
        }
    }
    for (keys, expected) in [([None, Some("a1")], "a1"), ([Some("a1"), Some("a2")], "")] {
        let change = |all: &mut Directory, side: usize| {
            all.set_own_policy("app", keys[side].map(allow).as_deref())
                .unwrap();
        };
        for all in merged(&all, change) {
            assert_eq!(readable(&all, &[]), expected);
        }
    }
}

#[test]
fn deleting_the_last_key_of_a_user_neither_starts_nor_stops_its_service_accounts() {
    let (mut all, anna) = (with_anna(), named("anna"));
    create(&mut all, None);
    all.set_key_status(&anna, "anna", true).unwrap();
    all.delete_key(&anna, "anna").unwrap();
    assert!(user(&all, "app").is_none());
    all.import_key(&anna, "new", "new-secret", &stamp())
        .unwrap();
    assert!(user(&all, "app").is_some());
    all.delete_key(&anna, "new").unwrap();
    assert!(user(&all, "app").is_some());
}
