//! What keeps two stores from being united, and what does not.

use cairn_wire::metadata::AccountRecord;
use serde_json::{Value, json};

use super::*;

impl StoreContents {
    fn bucket(mut self, name: &str, owner: &str, principal: Option<&str>) -> Self {
        let statement = json!({ "Effect": "Allow", "Principal": { "AWS": principal }, "Action": "s3:*", "Resource": format!("arn:aws:s3:::{name}/*") });
        let policy = principal.map(|_| {
            json!({ "Policy": json!({ "Statement": statement }).to_string() }).to_string()
        });
        let mut bucket = StoreBucket {
            name: name.to_owned(),
            owner: owner.to_owned(),
            policy: policy.unwrap_or_default().into(),
            ..StoreBucket::default()
        };
        name_grantees(&mut bucket, "BucketOwnerEnforced");
        self.buckets.insert(name.to_owned(), bucket);
        self
    }

    fn account(mut self, id: &str, access_key: &str) -> Self {
        let row = SharedAccount {
            id: id.to_owned(),
            access_key: access_key.to_owned(),
            number: 2,
            ..SharedAccount::default()
        };
        self.accounts.insert(id.to_owned(), row);
        self
    }

    fn user(mut self, name: &str, policies: &Value) -> Self {
        let document = json!({ "id": format!("id-{name}"), "name": name, "policies": policies })
            .to_string()
            .into();
        let record = Some(AccountRecord {
            kind: 1,
            document,
            ..AccountRecord::default()
        });
        self.records.push(SharedRecord {
            account: ROOT.to_owned(),
            record,
            ..SharedRecord::default()
        });
        self
    }
}

fn store() -> StoreContents {
    StoreContents::default()
}

fn inline(action: &str, resource: &str) -> Value {
    let statement = json!({ "Effect": "Allow", "Action": action, "Resource": resource });
    json!({ "inline": { "own": json!({ "Statement": statement }).to_string() } })
}

#[test]
fn equal_names_refuse_a_join_whatever_it_accepts() {
    let with_user = |name| {
        store()
            .bucket("photos", ROOT, None)
            .account("shop", "key")
            .user(name, &json!({}))
    };
    let joining = Joining {
        allow_access: true,
        ..Joining::default()
    };
    let check = judged(
        of_stores(with_user("Backup"), &with_user("backup")),
        &joining,
    );
    assert_eq!(check.collisions.len(), 3);
    assert!(check.refusal.unwrap().contains("photos"));
}

#[test]
fn only_a_closed_account_without_buckets_is_given_up() {
    let there = store()
        .account("open", "a")
        .account("closed", "b")
        .account("owner", "c");
    let here = store()
        .account("open", "d")
        .account("closed", "")
        .account("owner", "")
        .bucket("photos", "owner", None);
    let check = of_stores(here, &there);
    assert_eq!(check.given_up, ["closed"]);
    assert_eq!(check.collisions.len(), 2);
    assert!(check.new_access[0].contains("of the same name"));
}

#[test]
fn kms_keys_with_one_id_collide_if_a_state_would_spread() {
    for (state, collisions) in [
        (KeyState::Enabled, 0),
        (KeyState::Deleted, 0),
        (KeyState::Disabled, 1),
        (KeyState::Deleting, 1),
    ] {
        let [here, there] = [state, KeyState::Enabled].map(|state| StoreContents {
            kms_keys: [("key".to_owned(), state)].into(),
            ..store()
        });
        assert_eq!(of_stores(here, &there).collisions.len(), collisions);
    }
}

#[test]
fn access_to_the_other_store_is_found_in_both_directions() {
    let everything = json!({ "attached": ["arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"] });
    let narrow = inline("s3:*", "arn:aws:s3:::backups/*");
    for (policies, owner, principal, cases) in [
        (&everything, ROOT, None, 1),
        (&everything, "shop", None, 0),
        (&everything, "shop", Some("000000000001"), 1),
        (&narrow, ROOT, None, 0),
        (&narrow, ROOT, Some("*"), 0),
        (
            &narrow,
            "shop",
            Some("arn:aws:iam::000000000001:user/team/backup"),
            1,
        ),
        (
            &narrow,
            "shop",
            Some("arn:aws:iam::000000000001:user/other"),
            0,
        ),
        (&inline("iam:Put*", "*"), "shop", None, 1),
    ] {
        let users = store().user("backup", policies);
        let buckets = store().bucket("photos", owner, principal);
        for check in [
            of_stores(users.clone(), &buckets),
            of_stores(buckets.clone(), &users),
        ] {
            assert_eq!(
                check.new_access.len(),
                cases,
                "{policies} {owner} {principal:?}"
            );
            assert_eq!(
                judged(check, &Joining::default()).refusal.is_some(),
                cases > 0
            );
        }
    }
}

#[test]
fn access_through_a_denial_an_administrator_or_a_replication_rule_is_found() {
    let there = store()
        .bucket("replicas", "shop", None)
        .user("backup", &json!({}));
    let statement = |effect| json!({ "Effect": effect, "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::photos/*" });
    let policy = json!({ "Statement": [statement("Allow"), statement("Deny")] }).to_string();
    let mut here = store()
        .bucket("photos", ROOT, None)
        .bucket("originals", ROOT, None)
        .account("audit", "key");
    let photos = here.buckets.get_mut("photos").unwrap();
    photos.policy = json!({ "Policy": policy }).to_string().into();
    name_grantees(photos, "BucketOwnerEnforced");
    here.buckets.get_mut("originals").unwrap().grantees = vec!["arn:aws:s3:::replicas".to_owned()];
    here.accounts.get_mut("audit").unwrap().extra = vec![cairn_wire::metadata::Header {
        name: "admin".into(),
        value: "true".into(),
    }];
    assert_eq!(of_stores(here, &there).new_access.len(), 3);
}

#[test]
fn an_account_gets_a_new_number_only_on_request_and_when_no_policy_has_the_old_one() {
    let there = store()
        .account("shop", "a")
        .bucket("orders", "shop", Some("000000000002"));
    let here = store().account("lab", "b");
    let refusal = |here: &StoreContents, renumber| {
        let joining = Joining {
            renumber,
            ..Joining::default()
        };
        judged(of_stores(here.clone(), &there), &joining).refusal
    };
    assert!(refusal(&here, false).unwrap().contains("--renumber"));
    assert_eq!(refusal(&here, true), None);
    for here in [
        here.clone().bucket("results", "lab", Some("000000000002")),
        here.user(
            "backup",
            &inline("iam:GetRole", "arn:aws:iam::000000000002:role/*"),
        ),
    ] {
        assert!(refusal(&here, true).unwrap().contains("replace it"));
    }
}

#[test]
fn a_bucket_whose_objects_can_have_grants_may_give_access() {
    use cairn_objects::settings::OwnershipControls;

    let stored = |controls: OwnershipControls| serde_json::to_vec(&controls).unwrap();
    for (ownership, default, cases) in [
        (Vec::new(), "BucketOwnerEnforced", 0),
        (Vec::new(), "ObjectWriter", 1),
        (
            stored(OwnershipControls::of("BucketOwnerEnforced")),
            "ObjectWriter",
            0,
        ),
        (
            stored(OwnershipControls::deleted()),
            "BucketOwnerEnforced",
            1,
        ),
    ] {
        let mut here = store().bucket("photos", ROOT, None);
        let bucket = here.buckets.get_mut("photos").unwrap();
        bucket.ownership = ownership.into();
        name_grantees(bucket, default);
        let check = of_stores(here, &store().account("shop", "key"));
        assert_eq!(check.new_access.len(), cases);
    }
}

#[test]
fn a_former_member_has_names_in_common_and_loses_only_what_the_others_have_revoked() {
    let stamp = |time_ms| {
        let stamp = cairn_sites::Stamp {
            time_ms,
            site: 1,
            ..Default::default()
        };
        Bytes::from(cairn_sites::Vector::from_iter([stamp]).to_bytes())
    };
    let common = || store().bucket("photos", ROOT, None).account("shop", "key");
    let check = |here, there: &StoreContents| of_former_member(here, there, &stamp(10)).unwrap();
    let (same, former) = check(common(), &common());
    assert_eq!(same.merged_buckets, ["photos"]);
    assert_eq!(judged(same, &Joining::default()).refusal, None);
    assert!(former.own_buckets.is_empty() && former.united_buckets == 1);

    let mut here = common();
    for (key, time_ms) in [("revoked", 5), ("new", 15)] {
        let row = SharedAccessKey {
            access_key: key.to_owned(),
            account: "shop".to_owned(),
            stamp: stamp(time_ms),
            ..SharedAccessKey::default()
        };
        here.access_keys.insert(key.to_owned(), row);
    }
    let (apart, former) = check(here, &common().bucket("photos", ROOT, Some("*")));
    assert_eq!(apart.dropped, ["the access key revoked"]);
    assert_eq!(former.deleted.len(), 1);
    assert!(apart.collisions.is_empty());
    assert_eq!(apart.new_access.len(), 2, "{:?}", apart.new_access);

    let (taken, former) = check(common().bucket("photos", "shop", None), &common());
    assert!(taken.collisions[0].contains("photos") && former.united_buckets == 0);
}

const ISSUER: &str = "https://id.example.com";

impl StoreContents {
    fn record(mut self, kind: u32, document: &Value) -> Self {
        let record = AccountRecord {
            kind,
            name: document["id"].as_str().unwrap_or_default().to_owned(),
            document: document.to_string().into(),
        };
        let row = Row::Record(SharedRecord {
            account: ROOT.to_owned(),
            record: Some(record),
            ..SharedRecord::default()
        });
        let page = StoreNames {
            rows: vec![cairn_wire::metadata::SharedRow { row: Some(row) }],
            ..StoreNames::default()
        };
        assert!(self.add(page).is_ok());
        self
    }

    fn provider(mut self, prefix: Option<&str>) -> Self {
        let rules = Vec::from_iter(prefix.map(|prefix| json!({ "id": prefix, "prefix": prefix })));
        let provider = json!({ "address": "id.example.com", "maps_claims": prefix.is_some(), "claim_rules": rules });
        if prefix.is_some() {
            let mapped = mapped_provider(&serde_json::from_value(provider.clone()).unwrap());
            self.mapped_providers.insert(mapped.issuer.clone(), mapped);
        }
        self.record(5, &provider)
    }

    fn broad_policy(self, name: &str) -> Self {
        let document = &inline("s3:*", "*")["inline"]["own"];
        let versions = json!([{ "number": 1, "document": document }]);
        let policy =
            json!({ "id": name, "name": name, "default_version": 1, "versions": versions });
        self.record(4, &policy)
    }
}

#[test]
fn a_mapping_that_a_join_would_change_or_end_is_a_collision() {
    for (here, there, collisions, cases) in [
        (Some("a-"), Some("a-"), 0, 0),
        (Some("a-"), Some("b-"), 1, 2),
        (None, Some("a-"), 1, 1),
        (Some("a-"), None, 0, 1),
    ] {
        let (here, there) = (store().provider(here), store().provider(there));
        let check = of_stores(here.clone(), &there);
        let found = (check.collisions.len(), check.new_access.len());
        assert_eq!(found, (collisions, cases), "{check:?}");
        let (again, _) = of_former_member(here, &there, &Bytes::new()).unwrap();
        assert_eq!(again.new_access.len(), cases, "{again:?}");
    }
}

#[test]
fn a_common_mapping_opens_a_store_to_the_policies_that_claims_can_name_at_the_other() {
    let mapped = || store().provider(Some("s3-"));
    let here = mapped()
        .broad_policy("s3-dev")
        .broad_policy("s3-common")
        .broad_policy("unnamed");
    let there = mapped()
        .broad_policy("s3-common")
        .bucket("photos", ROOT, None);
    let found = of_stores(here, &there).new_access;
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].contains(ISSUER) && found[0].contains("s3-dev"));
}

#[test]
fn keys_that_act_for_somebody_else_are_found() {
    let read = json!({ "attached": ["arn:aws:iam::aws:policy/IAMReadOnlyAccess"] });
    let there = store()
        .bucket("photos", ROOT, None)
        .user("bob", &json!({}))
        .record(
            2,
            &json!({ "id": "LDAP1", "name": "user:uid=anna", "policies": read }),
        );
    let limit = json!({ "inline": { "limit:policy": inline("s3:*", "*")["inline"]["own"] } });
    for (mut key, cases) in [
        (json!({ "person": { "policies": ["minio:readwrite"] } }), 1),
        (
            json!({ "person": { "policies": ["minio:diagnostics"] } }),
            0,
        ),
        (json!({ "person": { "groups": ["LDAP1"] } }), 1),
        (json!({ "person": { "groups": ["LDAP2"] } }), 0),
        (json!({ "path": "/access-keys/bob/" }), 1),
        (json!({ "path": "/access-keys/carl/" }), 0),
        (
            json!({ "parent": { "id": "owner:root" }, "policies": limit }),
            1,
        ),
        (
            json!({ "parent": { "id": "owner:other" }, "policies": limit }),
            0,
        ),
    ] {
        key["name"] = "key".into();
        let found = of_stores(store().record(1, &key), &there).new_access;
        assert_eq!(found.len(), cases, "{key} {found:?}");
    }
}

#[test]
fn an_ldap_entry_collides_only_if_its_policies_differ() {
    let with = |attached: &[&str]| {
        let policies = json!({ "attached": attached });
        let mapping = json!({ "id": "LDAP1", "name": "group:cn=dev", "policies": policies });
        store().record(2, &mapping)
    };
    let collisions = |here, there| of_stores(here, &there).collisions.len();
    assert_eq!(collisions(with(&[]), with(&[])), 0);
    assert_eq!(collisions(with(&["a", "b"]), with(&["b", "a"])), 0);
    assert_eq!(collisions(with(&[]), with(&["a"])), 1);
}

#[test]
fn a_former_member_does_not_bring_back_an_earlier_sign_in_unnoticed() {
    let key = |time_ms: u64| {
        let key = json!({ "id": "key", "name": "key", "person": { "confirmed_ms": time_ms } });
        store().record(1, &key)
    };
    for (own_ms, cases) in [(1, 1), (2, 0), (3, 0)] {
        let (check, _) = of_former_member(key(own_ms), &key(2), &Bytes::new()).unwrap();
        assert_eq!(check.new_access.len(), cases);
    }
}

#[test]
fn a_former_member_does_not_drop_a_denial_unnoticed() {
    let with = |groups: &[&str], attached: &[&str]| {
        let policy = |id: &str, effect: &str| {
            let statement = json!({ "Effect": effect, "Action": "s3:*", "Resource": "*" });
            let document = json!({ "Statement": [statement] }).to_string();
            json!({ "id": id, "default_version": 1, "versions": [{ "number": 1, "document": document }] })
        };
        let user = json!({ "id": "U", "groups": groups, "policies": { "attached": attached } });
        store()
            .record(4, &policy("ALLOW", "Allow"))
            .record(4, &policy("DENY", "Deny"))
            .record(
                2,
                &json!({ "id": "G", "policies": { "attached": ["DENY"] } }),
            )
            .record(1, &user)
    };
    for (here, there, cases) in [
        (with(&[], &["DENY"]), with(&[], &[]), 1),
        (with(&[], &[]), with(&["G"], &[]), 1),
        (with(&["G"], &["ALLOW"]), with(&["G"], &[]), 0),
    ] {
        let (check, _) = of_former_member(here, &there, &Bytes::new()).unwrap();
        assert_eq!(check.new_access.len(), cases, "{check:?}");
    }
}
