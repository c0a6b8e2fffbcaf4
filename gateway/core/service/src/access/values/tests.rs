use cairn_model::object_lock::RetentionMode;
use cairn_objects::ObjectLock;
use cairn_objects::settings::Tag;
use cairn_policy::{RequestedGrant, Unknown};

use super::*;
use crate::access::{Directives, ListParameters, Listed};
use crate::fixture::key;

const NOW_MS: u64 = 1_893_456_005_000;

/// Returns all values that an intent gives a key.
fn values(intent: Intent<'_>, name: &str) -> Vec<String> {
    let values = Values {
        intent: &intent,
        entry: Entry::S3,
        region: "us-east-1",
        owner: (Account::parse("000000000002").unwrap(), "alice"),
        now: Timestamp::from_millis(NOW_MS),
        caller: &Unknown,
        asked_for_tags: &AtomicBool::new(false),
    };
    let key = Key::parse(name).unwrap();
    let all = (0..).map_while(|index| values.value(&key, index));
    all.map(Cow::into_owned).collect()
}

fn tag(key: &str, value: &str) -> Tag {
    Tag {
        key: key.to_owned(),
        value: value.to_owned(),
    }
}

#[test]
fn a_listing_has_the_parameters_that_were_sent() {
    let sent = |has_prefix, max_keys| ListParameters::Sent {
        has_prefix,
        has_delimiter: false,
        max_keys,
    };
    let list = |sent: ListParameters, prefix| {
        Intent::List(sent.listing(Listed::Objects, prefix, None, 1_000))
    };
    let named = list(sent(true, Some(7)), "a/");
    assert_eq!(values(named, "s3:prefix"), ["a/"]);
    assert_eq!(values(named, "s3:max-keys"), ["7"]);
    assert_eq!(values(list(sent(true, None), ""), "s3:prefix"), [""]);
    assert_eq!(values(list(ListParameters::All, ""), "s3:prefix"), [""]);
    for name in ["s3:prefix", "s3:delimiter", "s3:max-keys"] {
        assert!(
            values(list(sent(false, None), ""), name).is_empty(),
            "{name}"
        );
    }
}

#[test]
fn tags_and_locks_come_from_the_intent_that_sets_them() {
    let (key, tags) = (key("key"), [tag("a", "b"), tag("team", "blue")]);
    let retention = Retention {
        mode: RetentionMode::Governance,
        until: Timestamp::from_basic("20300111T000000Z").unwrap(),
    };
    let write = Intent::Write(Writing {
        tags: NewTags::Asked(&tags),
        lock: ObjectLock {
            retention: Some(retention),
            legal_hold: true,
        },
        ..Writing::new(&key)
    });
    let read = Intent::read(&key, Version::Newest, Facet::Content, Existing::Unknown);
    for (name, expected) in [
        ("s3:RequestObjectTag/team", &["blue"][..]),
        ("s3:RequestObjectTagKeys", &["a", "team"]),
        ("s3:object-lock-mode", &["GOVERNANCE"]),
        (
            "s3:object-lock-retain-until-date",
            &["2030-01-11T00:00:00.000Z"],
        ),
        ("s3:object-lock-remaining-retention-days", &["10"]),
        ("s3:object-lock-legal-hold", &["ON"]),
    ] {
        assert_eq!(values(write, name), expected, "{name}");
        for other in [read, Intent::Write(Writing::new(&key))] {
            assert!(values(other, name).is_empty(), "{name} {other:?}");
        }
    }
    let release = Intent::Change {
        key: &key,
        version: Version::Newest,
        change: Change::LegalHold { is_on: false },
        object: Existing::Unknown,
    };
    assert_eq!(values(release, "s3:object-lock-legal-hold"), ["OFF"]);
}

#[test]
fn only_the_last_step_of_a_write_creates_an_object() {
    let key = key("key");
    for (stage, creates) in [
        (Stage::Whole, "true"),
        (Stage::Beginning, "false"),
        (Stage::Part, "false"),
        (Stage::Completion, "true"),
        (Stage::Chunks, "false"),
    ] {
        let write = Intent::Write(Writing {
            stage,
            ..Writing::new(&key)
        });
        assert_eq!(values(write, "s3:ObjectCreationOperation"), [creates]);
    }
}

#[test]
fn a_source_and_a_list_are_named_as_in_headers() {
    let (key, acl) = (key("key"), RequestedAcl::Canned(CannedAcl::Private));
    let write = Intent::Write(Writing {
        source: Some(("photos", "a b")),
        acl: NewAcl::Asked(&acl),
        ..Writing::new(&key)
    });
    let source = values(write, "s3:x-amz-copy-source");
    assert_eq!(source, ["photos/a b", "/photos/a b"]);
    assert_eq!(values(write, "s3:x-amz-acl"), ["private"]);
}

#[test]
fn a_write_has_the_values_of_the_headers_that_it_names() {
    let (key, etags) = (key("key"), EtagMatch::OneOf(vec!["a".into(), "b".into()]));
    let write = Intent::Write(Writing {
        if_match: Some(&etags),
        directives: Directives {
            replaces_metadata: Some(true),
            copies_annotations: Some(false),
        },
        encryption: Encrypted::Customer,
        storage_class: Some("GLACIER"),
        redirect: Some("/new"),
        ..Writing::new(&key)
    });
    for (name, expected) in [
        ("s3:if-match", &["a, b", r#""a", "b""#][..]),
        ("s3:x-amz-metadata-directive", &["REPLACE"]),
        ("s3:x-amz-object-annotation-directive", &["EXCLUDE"]),
        (
            "s3:x-amz-server-side-encryption-customer-algorithm",
            &["AES256"],
        ),
        ("s3:x-amz-storage-class", &["GLACIER"]),
        ("s3:x-amz-website-redirect-location", &["/new"]),
    ] {
        assert_eq!(values(write, name), expected, "{name}");
        assert!(
            values(Intent::Write(Writing::new(&key)), name).is_empty(),
            "{name}"
        );
    }
}

#[test]
fn deletions_and_annotations_have_their_own_preconditions() {
    let (key, any) = (key("key"), EtagMatch::Any);
    let delete = Intent::Delete {
        key: &key,
        version_id: Some("null"),
        if_match: Some(&any),
    };
    let annotate = Intent::Change {
        key: &key,
        version: Version::Newest,
        change: Change::DeleteAnnotation(Some(&any)),
        object: Existing::Unknown,
    };
    assert_eq!(values(delete, "s3:VersionId"), ["null"]);
    assert_eq!(values(delete, "s3:if-match"), ["*"]);
    assert_eq!(values(annotate, "s3:x-amz-object-if-match"), ["*"]);
    assert!(values(delete, "s3:x-amz-object-if-match").is_empty());
    assert!(values(annotate, "s3:if-match").is_empty());
}

#[test]
fn a_kms_key_has_each_of_its_names() {
    let key = key("key");
    let names = |encryption| {
        let write = Intent::Write(Writing {
            encryption,
            ..Writing::new(&key)
        });
        values(write, "s3:x-amz-server-side-encryption-aws-kms-key-id")
    };
    let all = names(Encrypted::Kms(Some("photos")));
    for name in [
        "photos",
        "alias/photos",
        "arn:aws:kms:us-east-1:000000000002:key/photos",
        "arn:aws:kms:photos",
    ] {
        assert!(all.iter().any(|one| one == name), "{name} {all:?}");
    }
    assert!(all.iter().all(|name| name.ends_with("photos")), "{all:?}");
    assert!(names(Encrypted::Kms(None)).is_empty() && names(Encrypted::S3).is_empty());
}

#[test]
fn no_grantee_can_hide_beside_one_that_a_policy_allows() {
    let key = key("key");
    let write = |acl| {
        Intent::Write(Writing {
            acl,
            ..Writing::new(&key)
        })
    };
    let grant = |id: &str, permission| RequestedGrant {
        grantee: RequestedGrantee::Named(Grantee::Account(id.to_owned())),
        permission,
    };
    let grants = vec![
        grant("bob", Permission::Read),
        grant("eve", Permission::Read),
        grant("bob", Permission::WriteAcp),
    ];
    let headers = RequestedAcl::Explicit {
        owner: None,
        grants,
    };
    let asked = write(NewAcl::Asked(&headers));
    let readers = values(asked, "s3:x-amz-grant-read");
    assert_eq!(readers[..2], ["id=bob,id=eve", r#"id="bob",id="eve""#]);
    assert!(readers.iter().all(|value| value.contains("eve")));
    assert_eq!(values(asked, "s3:x-amz-grant-write-acp")[0], "id=bob");
    for other in ["full-control", "read-acp", "write"] {
        assert!(values(asked, &format!("s3:x-amz-grant-{other}")).is_empty());
    }
    // The completion of an upload has the list of its row.
    let public = CannedAcl::PublicRead.for_object("alice", "alice").unwrap();
    let list = crate::acls::to_row(&public).unwrap();
    let kept = write(NewAcl::Kept {
        owner: "alice",
        list: &list,
    });
    assert_eq!(values(kept, "s3:x-amz-acl"), ["public-read"]);
    assert!(values(kept, "s3:x-amz-grant-read")[0].ends_with("/AllUsers"));
    assert!(values(kept, "s3:x-amz-grant-full-control").is_empty());
}
