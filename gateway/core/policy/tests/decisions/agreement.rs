//! The crate and the naive evaluator decide alike, and more denial never means more access.

use serde_json::{Value, json};

use crate::random::{Kind, Random, statement, world};
use crate::world::World;

/// Compares the evaluators for random requests and returns how many were allowed.
fn compare(seed: u64, cases: usize) -> usize {
    let mut random = Random(seed);
    (0..cases)
        .filter(|_| world(&mut random).is_allowed())
        .count()
}

#[test]
#[ignore = "full check: slow"]
fn both_evaluators_decide_alike() {
    const CASES: usize = 20_000;
    let allowed = compare(1, CASES);
    assert!((CASES / 10..CASES * 9 / 10).contains(&allowed), "{allowed}");
}

#[test]
#[ignore = "takes minutes"]
fn both_evaluators_decide_a_million_times_alike() {
    let allowed = compare(2, 1_000_000);
    assert!((100_000..900_000).contains(&allowed), "{allowed}");
}

/// All policies of a request that exist, each with its kind.
fn documents(world: &mut World) -> Vec<(Kind, &mut Value)> {
    let own = world
        .identity
        .iter_mut()
        .chain(world.session.iter_mut().flatten());
    let own = own.map(|policy| (Kind::Identity, policy));
    own.chain(world.bucket.iter_mut().map(|policy| (Kind::Bucket, policy)))
        .collect()
}

fn statements(policy: &mut Value) -> &mut Vec<Value> {
    policy["Statement"].as_array_mut().unwrap()
}

/// Changes one random policy of random requests. The change must never turn a denial into access.
fn never_grants(seed: u64, change: impl Fn(&mut Random, Kind, &mut Value)) {
    let mut random = Random(seed);
    let mut revoked = 0;
    for _ in 0..5_000 {
        let mut before = world(&mut random);
        // Without its public statement a bucket policy is no longer restricted.
        before.restrict_public_buckets = false;
        let mut after = before.clone();
        let mut documents = documents(&mut after);
        if documents.is_empty() {
            continue;
        }
        let index = random.below(documents.len());
        let (kind, policy) = &mut documents[index];
        change(&mut random, *kind, policy);
        match (before.is_allowed(), after.is_allowed()) {
            (false, true) => panic!("{before:#?}\n{after:#?}"),
            (true, false) => revoked += 1,
            _ => {}
        }
    }
    assert!(revoked > 50, "{revoked}");
}

#[test]
#[ignore = "full check: slow"]
fn adding_a_deny_never_grants_access() {
    never_grants(3, |random, kind, policy| {
        let deny = statement(random, kind, "Deny");
        let statements = statements(policy);
        statements.insert(random.below(statements.len() + 1), deny);
    });
}

#[test]
#[ignore = "full check: slow"]
fn removing_an_allow_never_grants_access() {
    never_grants(4, |_, kind, policy| {
        let statements = statements(policy);
        let allow = statements
            .iter()
            .position(|statement| statement["Effect"] == "Allow");
        if let Some(index) = allow {
            statements.remove(index);
        }
        if statements.is_empty() {
            // A policy needs a statement, and this one never applies.
            let mut none = json!({"Effect": "Deny", "Action": "cairn:Nothing", "Resource": "*"});
            if kind == Kind::Bucket {
                none["Principal"] = json!("*");
            }
            statements.push(none);
        }
    });
}
