use serde_json::{Value, json};

use super::*;
use crate::vector::stamp;

const EAST: u32 = 1;
const WEST: u32 = 2;

fn values(document: &Value) -> Option<PartValues> {
    (!document.is_null()).then(|| parts::split(1, &parts::bytes(document)))
}

fn changed(row: &PartedRow, at: Stamp, document: &Value) -> PartedRow {
    let mut row = row.clone();
    row.write(at, values(document));
    row
}

/// Merges two rows at both sites, which know nothing of each other, and returns the document that both get.
fn merged(east: &PartedRow, west: &PartedRow) -> Value {
    let vectors = SiteVectors {
        own: &Vector::default(),
        sender: &Vector::default(),
    };
    let here = east.merge(west, vectors, || stamp(EAST, 100)).row;
    let there = west.merge(east, vectors, || stamp(WEST, 100)).row;
    assert_eq!(here.values, there.values);
    let again = here.merge(&there, vectors, || panic!("the merges never end"));
    let document = again.row.values.as_ref().map(parts::join);
    parts::json(&document.unwrap_or_default())
}

/// Returns what becomes of a document that east and then west change, whether it had a history or not.
fn after(before: &Value, east: &Value, west: &Value) -> Value {
    let bases = [
        changed(&PartedRow::default(), stamp(EAST, 1), before),
        PartedRow::whole(stamp(EAST, 1), values(before)),
    ];
    let results = bases.map(|base| {
        merged(
            &changed(&base, stamp(EAST, 2), east),
            &changed(&base, stamp(WEST, 3), west),
        )
    });
    assert_eq!(results[0], results[1]);
    results[0].clone()
}

fn allowing(actions: &[&str]) -> String {
    json!({"Statement": [{"Effect": "Allow", "Action": actions}]}).to_string()
}

fn inline(actions: &[&str]) -> Value {
    json!({"policies": {"attached": [], "inline": {"p": allowing(actions)}}})
}

#[test]
fn changes_of_different_parts_all_stay() {
    let tags = json!([{"key": "Team", "value": "sales"}]);
    let result = after(
        &json!({"name": "old", "groups": ["a"]}),
        &json!({"name": "new", "groups": ["b"]}),
        &json!({"name": "old", "groups": ["a", "c"], "tags": tags}),
    );
    assert_eq!(
        result,
        json!({"name": "new", "groups": ["b", "c"], "tags": tags})
    );
}

#[test]
fn a_deletion_wins_over_a_later_change_that_did_not_know_it() {
    assert_eq!(
        after(&inline(&["a"]), &Value::Null, &inline(&["b"])),
        Value::Null
    );
    assert_eq!(
        after(&inline(&["a"]), &json!({}), &inline(&["b"])),
        json!({})
    );
}

#[test]
fn a_policy_that_two_sites_change_allows_what_both_allow() {
    let result = after(
        &inline(&["a", "b"]),
        &inline(&["a"]),
        &inline(&["a", "b", "c"]),
    );
    assert_eq!(result, inline(&["a"]));
}

#[test]
fn the_version_that_applies_is_not_replaced_by_a_draft_with_its_number() {
    let version = |number: u32, action| json!({"number": number, "document": allowing(&[action])});
    let narrowed = json!({"default_version": 2, "versions": [version(1, "*"), version(2, "a")]});
    let result = after(
        &json!({"default_version": 1, "versions": [version(1, "*")]}),
        &narrowed,
        &json!({"default_version": 1, "versions": [version(1, "*"), version(2, "b")]}),
    );
    assert_eq!(result, narrowed);
}

#[test]
fn a_new_row_gets_no_parts_of_a_deleted_one_with_its_name() {
    let base = changed(&PartedRow::default(), stamp(EAST, 1), &json!({}));
    let deleted = changed(&base, stamp(EAST, 2), &Value::Null);
    let east = changed(&deleted, stamp(EAST, 3), &json!({"groups": ["new"]}));
    let west = changed(&base, stamp(WEST, 4), &json!({"groups": ["old"]}));
    assert_eq!(merged(&east, &west), json!({"groups": ["new"]}));
}

#[test]
fn conflicting_rows_without_histories_keep_only_the_grants_of_both() {
    let east = PartedRow::whole(stamp(EAST, 2), values(&json!({"groups": ["a"]})));
    let later = json!({"groups": ["a", "b"], "tags": [{"key": "k"}]});
    let west = PartedRow::whole(stamp(WEST, 3), values(&later));
    assert_eq!(
        merged(&east, &west),
        json!({"groups": ["a"], "tags": [{"key": "k"}]})
    );
    let vectors = SiteVectors {
        own: &Vector::default(),
        sender: &Vector::from_iter([east.stamp]),
    };
    assert_eq!(east.merge(&west, vectors, || unreachable!()).row, west);
}

#[test]
fn a_site_that_got_a_row_before_its_upgrade_merges_later_changes_by_parts() {
    let first = changed(
        &PartedRow::default(),
        stamp(EAST, 1),
        &json!({"groups": ["a"]}),
    );
    let base = changed(&first, stamp(EAST, 2), &json!({"groups": ["a", "b"]}));
    let stripped = PartedRow::whole(base.stamp, base.values.clone());
    let east = changed(&base, stamp(EAST, 3), &json!({"groups": ["a", "c"]}));
    let west = changed(
        &stripped,
        stamp(WEST, 4),
        &json!({"groups": ["a", "b", "d"]}),
    );
    assert_eq!(merged(&east, &west), json!({"groups": ["a", "c", "d"]}));
}

#[test]
fn only_a_site_that_knew_a_revocation_can_drop_it() {
    let revoking = |at, subjects: &[&str]| {
        PartedRow::whole(at, values(&json!({ "revoked_subjects": subjects })))
    };
    let east = revoking(stamp(EAST, 1), &["anna:1"]);
    let west = revoking(stamp(WEST, 2), &["bert:2"]);
    let at_east = |sender: Vector| {
        let own = Vector::default();
        let vectors = SiteVectors {
            own: &own,
            sender: &sender,
        };
        let mut row = east.merge(&west, vectors, || stamp(EAST, 3)).row;
        row.keep_revoked_subjects(&east, &west, vectors, || stamp(EAST, 4));
        row
    };
    let both = revoking(stamp(EAST, 4), &["anna:1", "bert:2"]);
    assert_eq!(at_east(Vector::default()), both);
    assert_eq!(at_east(Vector::from_iter([east.stamp])), west);
}
