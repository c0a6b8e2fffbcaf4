//! Combines two policies into one that allows only what both allow, and denies what either denies.
//!
//! Statements are compared as text, apart from their lists of actions and resources. The result can therefore allow less
//! than both policies have in common, but never more.

use serde_json::{Map, Value};

type Statement = Map<String, Value>;

const LISTS: [&str; 2] = ["Action", "Resource"];

/// Returns the combined policy, or `None` if no statement is left. It is the later text if that needs no change.
pub(crate) fn stricter(earlier: &str, later: &str) -> Option<String> {
    if earlier == later && !later.is_empty() {
        return Some(later.to_owned());
    }
    let earlier_document = parse(earlier);
    let mut document = parse(later);
    let others = statements(&earlier_document);
    let own = statements(&document);
    let mut kept = Vec::new();
    for statement in &own {
        if !allows(statement) || others.iter().any(|other| includes(other, statement)) {
            kept.push(statement.clone());
            continue;
        }
        for common in others.iter().filter_map(|other| common(other, statement)) {
            add(&mut kept, common);
        }
    }
    for denial in others.into_iter().filter(|other| !allows(other)) {
        add(&mut kept, denial);
    }
    if kept.is_empty() {
        return None;
    }
    if kept == own {
        return Some(later.to_owned());
    }
    // A denial with a variable needs the version of its own policy.
    let version = |document: &Statement| Some(document.get("Version")?.as_str()?.to_owned());
    if let Some(version) = version(&document).max(version(&earlier_document)) {
        document.insert("Version".to_owned(), version.into());
    }
    document.insert("Statement".to_owned(), kept.into());
    Some(Value::from(document).to_string())
}

/// Returns whether the second policy is known to allow all that the first one allows, and to deny nothing else.
pub(crate) fn only_widens(before: &str, after: &str) -> bool {
    let (before, after) = (parse(before), parse(after));
    let (old, new) = (per_principal(&before), per_principal(&after));
    let is_within =
        |one: &Statement, all: &[Statement]| all.iter().any(|wider| includes(wider, one));
    // The version decides whether variables are replaced.
    let has_same_version = old.is_empty() || before.get("Version") == after.get("Version");
    has_same_version
        && !new.is_empty()
        && old.iter().all(|one| !allows(one) || is_within(one, &new))
        && new.iter().all(|one| allows(one) || is_within(one, &old))
}

/// Returns whether a text can be read as a policy.
pub(crate) fn has_statements(text: &str) -> bool {
    !statements(&parse(text)).is_empty()
}

fn parse(text: &str) -> Map<String, Value> {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default()
}

/// Returns the items of a field that has a list or a single item.
pub(crate) fn items(field: Option<&Value>) -> &[Value] {
    match field {
        Some(Value::Array(items)) => items,
        Some(item) => std::slice::from_ref(item),
        None => &[],
    }
}

fn statements(document: &Map<String, Value>) -> Vec<Statement> {
    let listed = items(document.get("Statement")).iter();
    listed.filter_map(Value::as_object).cloned().collect()
}

/// Returns the statements of a policy, divided so that each has at most one principal.
fn per_principal(document: &Map<String, Value>) -> Vec<Statement> {
    let mut all = Vec::new();
    for statement in statements(document) {
        let Some(Value::Object(kinds)) = statement.get("Principal") else {
            all.push(statement);
            continue;
        };
        for (kind, principals) in kinds {
            for principal in items(Some(principals)) {
                let only = Map::from_iter([(kind.clone(), principal.clone())]);
                let mut one = statement.clone();
                one.insert("Principal".to_owned(), only.into());
                all.push(one);
            }
        }
    }
    all
}

fn allows(statement: &Statement) -> bool {
    let effect = statement.get("Effect").and_then(Value::as_str);
    !effect.is_some_and(|effect| effect.trim().eq_ignore_ascii_case("Deny"))
}

/// Adds a statement unless it says nothing new. It loses its ID, which must be unique.
fn add(kept: &mut Vec<Statement>, mut statement: Statement) {
    statement.remove("Sid");
    if !kept.iter().any(|known| includes(known, &statement)) {
        kept.push(statement);
    }
}

/// Returns whether two statements differ only in their actions and resources.
fn are_alike(one: &Statement, other: &Statement) -> bool {
    one.keys().chain(other.keys()).all(|key| {
        if LISTS.contains(&key.as_str()) {
            one.contains_key(key) && other.contains_key(key)
        } else {
            key == "Sid" || one.get(key) == other.get(key)
        }
    })
}

/// Returns whether some pattern of a list matches all that `item` matches.
fn is_covered(item: &Value, patterns: &[Value]) -> bool {
    patterns.iter().any(|pattern| {
        let prefix = pattern.as_str().and_then(|text| text.strip_suffix('*'));
        let texts = prefix.zip(item.as_str());
        pattern == item || texts.is_some_and(|(prefix, item)| item.starts_with(prefix))
    })
}

fn includes(wider: &Statement, statement: &Statement) -> bool {
    let has_all = |list: &&str| {
        let mut listed = items(statement.get(*list)).iter();
        listed.all(|item| is_covered(item, items(wider.get(*list))))
    };
    are_alike(wider, statement) && LISTS.iter().all(has_all)
}

fn common(one: &Statement, other: &Statement) -> Option<Statement> {
    if !are_alike(one, other) {
        return None;
    }
    let mut statement = one.clone();
    for list in LISTS.into_iter().filter(|list| one.contains_key(*list)) {
        let ones = items(one.get(list));
        let others = items(other.get(list));
        let mut kept = Vec::new();
        for item in ones.iter().chain(others) {
            if is_covered(item, ones) && is_covered(item, others) && !kept.contains(item) {
                kept.push(item.clone());
            }
        }
        if kept.is_empty() {
            return None;
        }
        statement.insert(list.to_owned(), kept.into());
    }
    Some(statement)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn policy(statements: &Value) -> String {
        json!({ "Statement": statements }).to_string()
    }

    #[test]
    fn only_the_actions_and_resources_of_both_stay_allowed() {
        let one = json!({"Effect": "Allow", "Action": "s3:Get*", "Resource": ["a/*", "b/*"]});
        let other = json!({"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": "a/x*"});
        let both = json!([{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["a/x*"]}]);
        assert_eq!(
            stricter(&policy(&one), &policy(&other)),
            Some(policy(&both))
        );
    }

    #[test]
    fn a_permission_with_another_condition_or_principal_is_dropped() {
        let open = json!({"Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*"});
        for field in ["Principal", "Condition"] {
            let mut narrow = open.clone();
            narrow[field] = json!({"some": "one"});
            assert_eq!(stricter(&policy(&narrow), &policy(&open)), None);
        }
    }

    #[test]
    fn the_denials_of_both_stay_and_a_second_merge_changes_nothing() {
        let deny = |action| policy(&json!({"Sid": "same", "Effect": "Deny", "Action": action}));
        let both = stricter(&deny("a"), &deny("b")).unwrap();
        assert_eq!(both.matches("Deny").count(), 2);
        assert_eq!(both.matches("same").count(), 1);
        assert_eq!(stricter(&deny("a"), &both), Some(both));
    }

    #[test]
    fn a_policy_that_is_strict_enough_keeps_its_text() {
        let later = "\u{feff}{ \"Statement\": {\"Effect\": \"Allow\", \"Action\": \"a\"} }\r\n";
        let wide = policy(&json!({"Effect": "Allow", "Action": "*"}));
        assert_eq!(stricter(&wide, later).as_deref(), Some(later));
    }
}
