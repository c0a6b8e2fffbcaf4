//! Records of feature level 23 as they are stored. Personal keys expire, so no archived data directory can show that they work.

use cairn_wire::metadata::AccountRecord;
use serde_json::{Value, json};

use super::documents::UserDocument;
use super::{Directory, DnMapping, Kept as _};
use crate::ldap::{Dn, EntryKind};

const DN: &str = "uid=anna,dc=example";
const PERSON_ID: &str = "AIDPQGIKSLP4ARSSEVELF6QGERXMHRZB4MOY";
const MAPPING_ID: &str = "LDAPVFXEVL6RU47FLJL7FZLM6FXMRW";
const REVOCATION: &str = "5FSJUZCSC3HXEWFYQLAGXACAB54EZKFH:200";

fn load(all: &mut Directory, kind: u32, document: &Value) {
    let record = AccountRecord {
        kind,
        name: document["id"].as_str().unwrap().to_owned(),
        document: document.to_string().into(),
    };
    all.load(&record).unwrap();
}

#[test]
fn a_stored_personal_key_finds_its_mapping_and_its_revocation() {
    let person = json!({
        "source": "ldap", "subject": DN, "name": "anna", "policies": [], "groups": [MAPPING_ID],
        "claims": [{ "name": "username", "value": "anna" }], "rule": "", "confirmed_ms": 100,
    });
    let key = json!({
        "id": "AIDA1", "name": "KEY", "keys": [{ "id": "KEY" }], "parent": { "id": format!("owner:{PERSON_ID}") },
        "person": person,
    });
    let policy = "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess";
    let mapping = json!({ "id": MAPPING_ID, "name": format!("user:{DN}"), "policies": { "attached": [policy] } });
    let mut all = Directory::default();
    load(&mut all, 1, &key);
    load(&mut all, 2, &mapping);

    let stored = all.personal_keys().remove(0).person;
    assert_eq!(json!(stored), person);
    assert_eq!(stored.id(), PERSON_ID);
    assert_eq!(UserDocument::all(&all)["AIDA1"].owner_id(), Some(PERSON_ID));
    assert_eq!(
        DnMapping::id_of(EntryKind::User, &Dn::parse(DN).unwrap()),
        MAPPING_ID
    );
    assert_eq!(all.mapped_policies(&stored).attached, [policy]);

    assert!(!all.is_revoked(&stored));
    load(
        &mut all,
        1,
        &json!({ "id": "root", "revoked_subjects": [REVOCATION] }),
    );
    assert!(all.is_revoked(&stored));
}
