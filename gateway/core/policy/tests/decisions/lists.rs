//! Access control lists.

use serde_json::json;

use crate::world::{AWAY, HOME, List, Who, World};

const AWAY_ROOT: Who = Who::Root(AWAY);

fn list(owner: &'static str, grants: &[(&'static str, &'static str)]) -> List {
    List {
        owner,
        grants: [&[(owner, "FULL_CONTROL")], grants].concat(),
    }
}

fn with_lists(who: Who, action: &'static str, bucket: List, object: List) -> World {
    let mut world = World::new(who, action);
    world.lists = Some((bucket, Some(object)));
    world
}

#[test]
fn grants_allow_the_actions_of_their_permission() {
    let private = || list(HOME, &[]);
    let public = || list(HOME, &[("AllUsers", "READ")]);
    assert!(with_lists(Who::Anonymous, "s3:GetObject", private(), public()).is_allowed());
    assert!(!with_lists(Who::Anonymous, "s3:GetObject", public(), private()).is_allowed());
    assert!(!with_lists(Who::Anonymous, "s3:GetObjectAcl", private(), public()).is_allowed());
    let listing = |bucket| with_lists(Who::Anonymous, "s3:ListBucket", bucket, private()).key(None);
    assert!(listing(public()).is_allowed());
    assert!(!listing(private()).is_allowed());

    let mut ignored = with_lists(Who::Anonymous, "s3:GetObject", private(), public());
    ignored.ignore_public_acls = true;
    assert!(!ignored.is_allowed());

    let signed = || list(HOME, &[("AuthenticatedUsers", "READ")]);
    assert!(with_lists(AWAY_ROOT, "s3:GetObject", private(), signed()).is_allowed());
    assert!(!with_lists(Who::Anonymous, "s3:GetObject", private(), signed()).is_allowed());
}

#[test]
fn a_grant_to_an_account_leaves_the_decision_to_its_policies() {
    let object = || list(HOME, &[(AWAY, "READ")]);
    let world = with_lists(
        Who::User(AWAY, "ann"),
        "s3:GetObject",
        list(HOME, &[]),
        object(),
    );
    assert!(!world.is_allowed());
    let own = json!({"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}});
    assert!(world.identity(own).is_allowed());
    assert!(with_lists(AWAY_ROOT, "s3:GetObject", list(HOME, &[]), object()).is_allowed());
}

/// With access control lists, an uploaded object belongs to the account that uploaded it.
#[test]
fn the_owner_of_an_object_decides_who_reads_it() {
    let bucket = || list(HOME, &[(AWAY, "WRITE")]);
    let object = || list(AWAY, &[]);
    assert!(with_lists(AWAY_ROOT, "s3:GetObject", bucket(), object()).is_allowed());
    assert!(!with_lists(Who::Root(HOME), "s3:GetObject", bucket(), object()).is_allowed());
    assert!(with_lists(Who::Root(HOME), "s3:DeleteObject", bucket(), object()).is_allowed());
    let shared = list(AWAY, &[(HOME, "READ")]);
    assert!(with_lists(Who::Root(HOME), "s3:GetObject", bucket(), shared).is_allowed());

    // The policy of the bucket can deny access to the object, but cannot give it.
    let policy = |effect: &str| {
        json!({"Statement": {
            "Effect": effect, "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/*",
        }})
    };
    let read = |who| with_lists(who, "s3:GetObject", bucket(), object());
    assert!(!read(Who::Anonymous).bucket(policy("Allow")).is_allowed());
    assert!(!read(AWAY_ROOT).bucket(policy("Deny")).is_allowed());
}

#[test]
fn writers_delete_only_their_own_objects() {
    let bucket = || list(HOME, &[("AuthenticatedUsers", "WRITE")]);
    let delete = |object| with_lists(AWAY_ROOT, "s3:DeleteObject", bucket(), object);
    assert!(with_lists(AWAY_ROOT, "s3:PutObject", bucket(), list(HOME, &[])).is_allowed());
    assert!(!delete(list(HOME, &[])).is_allowed());
    assert!(delete(list(AWAY, &[])).is_allowed());
}
