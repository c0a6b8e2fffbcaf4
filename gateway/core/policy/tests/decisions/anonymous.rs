//! The report about anonymous clients agrees with the decisions on their requests.

use cairn_policy::{AnonymousAccess, AnonymousLevel, Extent, Place, Policy, PublicAccessBlock};
use serde_json::{Value, json};

use crate::random::{Random, world};
use crate::world::{BUCKET, Who};

#[test]
fn the_report_never_contradicts_a_decision() {
    let mut random = Random(1);
    let mut seen = [0; 3];
    for _ in 0..1_000 {
        let mut world = world(&mut random);
        world.who = Who::Anonymous;
        world.identity.clear();
        world.session = None;
        world
            .context
            .retain(|key, _| !key.starts_with("aws:user") && !key.starts_with("aws:principal"));
        let extent = world.decide(|policies, _| {
            let acl = policies.acls.map(|acls| acls.bucket);
            let access =
                AnonymousAccess::of(BUCKET, policies.resource, acl, policies.public_access);
            let has_object_acls = acl.is_some() && !policies.public_access.ignore_public_acls;
            match access.extent(world.action) {
                // The report has one action for all permissions in the ACL of an object.
                Extent::Nothing if has_object_acls && world.action.contains("ObjectAcl") => {
                    Extent::Partial
                }
                extent => extent,
            }
        });
        // A bucket policy gives no access to an object of another account.
        let is_foreign =
            matches!(&world.lists, Some((bucket, Some(object))) if bucket.owner != object.owner);
        match extent {
            Extent::Nothing => assert!(!world.is_allowed(), "{world:#?}"),
            Extent::Complete => assert!(world.is_allowed() || is_foreign, "{world:#?}"),
            Extent::Partial => {}
        }
        seen[extent as usize] += 1;
    }
    assert!(seen.iter().all(|count| *count > 10), "{seen:?}");
}

#[test]
fn a_level_is_named_only_if_it_is_exact() {
    let get = |resource: &str, condition: Value| {
        json!({"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
               "Resource": format!("arn:aws:s3:::photos{resource}"), "Condition": condition})
    };
    let address = json!({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}});
    let account = json!({"StringEquals": {"aws:PrincipalAccount": "111122223333"}});
    for (statement, level) in [
        (get("/*", json!({})), Some(AnonymousLevel::Read)),
        (get("", json!({})), Some(AnonymousLevel::None)),
        (get("/*", account), Some(AnonymousLevel::None)),
        (get("/*", address), None),
        (get("/public/*", json!({})), None),
    ] {
        let text = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
        let policy = Policy::parse(&text, Place::Bucket(BUCKET)).unwrap();
        let access = AnonymousAccess::of(BUCKET, Some(&policy), None, PublicAccessBlock::default());
        assert_eq!(access.level(), level, "{text}");
    }
}
