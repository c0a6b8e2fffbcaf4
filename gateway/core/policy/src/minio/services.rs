//! Reduces the statements of a policy to what they say about S3.
//!
//! | element | what is about other services only |
//! |---|---|
//! | `Action`, `Resource` | is left out, and the statement too if it becomes empty |
//! | `NotAction`, `NotResource` | is left out. If the list becomes empty, the statement is about all of S3 |
//!
//! A pattern for several services becomes one for S3, so that `*` is about no users, roles and keys.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// The beginning of the resources of S3.
pub(super) const ARN: &str = "arn:aws:s3:::";
/// The beginning of the actions of S3.
const ACTION: &str = "s3:";
/// Actions on buckets that MinIO does not have. Statements that allow everything but some actions must not allow them.
const ONLY_HERE: &str = "cairn:*";

/// Returns the part of a statement that is about S3, if there is one. What is left out is added to `left`.
pub(super) fn of_s3(statement: &Value, left: &mut Vec<String>) -> Option<Value> {
    // An unknown element stays, so that the parser refuses the statement. It may be a misspelt condition.
    let mut kept = statement.as_object().cloned().unwrap_or_default();
    kept.retain(|name, value| !(value.is_null() || name == "Principal" && is_everybody(value)));
    for (name, beginning, all) in [
        ("Action", ACTION, "s3:*".to_owned()),
        ("Resource", ARN, format!("{ARN}*")),
    ] {
        reduce(&mut kept, name, beginning, left)?;
        let negated = format!("Not{name}");
        if reduce(&mut kept, &negated, beginning, left).is_none() {
            kept.remove(&negated);
            kept.insert(name.to_owned(), json!(all));
        }
    }
    let allows = kept.get("Effect") != Some(&json!("Deny"));
    if let Some(Value::Array(exceptions)) = kept.get_mut("NotAction").filter(|_| allows) {
        exceptions.push(json!(ONLY_HERE));
    }
    Some(Value::Object(kept))
}

fn is_everybody(principal: &Value) -> bool {
    [json!("*"), json!({ "AWS": "*" }), json!({ "AWS": ["*"] })].contains(principal)
}

/// Leaves out what is not about S3. Returns `None` if nothing remains of an element.
fn reduce(
    statement: &mut Map<String, Value>,
    name: &str,
    beginning: &str,
    left: &mut Vec<String>,
) -> Option<()> {
    let Some(element) = statement.get_mut(name) else {
        return Some(());
    };
    let Some(texts) = super::elements::texts(element) else {
        // A text is missing where it must be. The server names this fault.
        return Some(());
    };
    let mut kept = BTreeSet::new();
    for text in texts {
        let rests = behind(&text, beginning);
        let rests = rests.filter(|rest| beginning == ARN || !rest.contains(':'));
        let found: Vec<String> = rests.map(|rest| format!("{beginning}{rest}")).collect();
        if found.is_empty() {
            left.push(text);
        }
        kept.extend(found);
    }
    if kept.is_empty() {
        return None;
    }
    *element = json!(kept);
    Some(())
}

/// Returns what follows in a pattern behind all texts that begin with `beginning`. Letters match in any case in
/// actions, as they do in Cairn.
fn behind<'p>(pattern: &'p str, beginning: &str) -> impl Iterator<Item = &'p str> + use<'p> {
    let rests = rests(pattern, beginning, beginning == ACTION);
    rests.into_iter().filter(|rest| !rest.is_empty())
}

/// Returns whether a text has a pattern.
pub(super) fn is_like(pattern: &str, text: &str) -> bool {
    let rests = rests(pattern, text, false);
    rests.iter().any(|rest| rest.chars().all(|c| c == '*'))
}

/// Returns what is left of a pattern after each way to read `beginning` with it.
fn rests<'p>(pattern: &'p str, beginning: &str, any_case: bool) -> BTreeSet<&'p str> {
    let mut rests = BTreeSet::from([pattern]);
    for letter in beginning.chars() {
        let mut next = BTreeSet::new();
        for rest in rests {
            // An asterisk stands for this letter and more, or for nothing. Of several in a row only the last one is kept, so
            // that the number of rests does not grow with the pattern.
            let behind = rest.trim_start_matches('*');
            if let Some(last) = (rest.len() - behind.len()).checked_sub(1) {
                next.insert(rest.split_at(last).1);
            }
            let mut letters = behind.chars();
            let is_same = letters.next().is_some_and(|first| {
                first == '?' || first == letter || any_case && first.eq_ignore_ascii_case(&letter)
            });
            if is_same {
                next.insert(letters.as_str());
            }
        }
        rests = next;
    }
    rests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_reduced_to_what_it_says_about_s3() {
        for (pattern, expected) in [
            ("s3:GetObject", vec!["GetObject"]),
            ("S3:Get*", vec!["Get*"]),
            ("*", vec!["*"]),
            ("s3*", vec!["*"]),
            ("s*Object", vec!["*Object"]),
            ("??:Get?", vec!["Get?"]),
            ("s3:", vec![]),
            ("lambda:*", vec![]),
            ("s3tables:*", vec![]),
            ("", vec![]),
        ] {
            let found: Vec<&str> = behind(pattern, ACTION).collect();
            assert_eq!(found, expected, "{pattern}");
        }
        let of_arn = |pattern| behind(pattern, ARN).collect::<Vec<&str>>();
        assert_eq!(of_arn("arn:aws:s3:::a/b:c*"), ["a/b:c*"]);
        assert_eq!(of_arn("arn:aws:*"), ["*"]);
        assert!(of_arn("arn:aws:lambda:eu:1:function:a").is_empty());
    }

    #[test]
    fn asterisks_in_a_row_count_as_one() {
        let row = "*".repeat(40);
        let pattern = format!("s{row}3{row}Object");
        assert_eq!(behind(&pattern, ACTION).count(), 2);
        assert!(behind(&row, ARN).eq(["*"]));
        assert!(is_like(&pattern, "s3:GetObject") && !is_like(&pattern, "s3:GetObjects"));
    }

    #[test]
    fn a_text_has_a_pattern_with_wildcards() {
        for (pattern, expected) in [
            ("s3:GetObject", true),
            ("s3:*", true),
            ("*", true),
            ("s3:*Object", true),
            ("s3:G*t*ject", true),
            ("s3:Get", false),
            ("s3:Get*Version", false),
            ("s3:G*x*ject", false),
            ("", false),
            ("s3:?etObject*", true),
            ("s3:GetObject?", false),
        ] {
            assert_eq!(is_like(pattern, "s3:GetObject"), expected, "{pattern}");
        }
    }

    #[test]
    fn only_the_part_about_s3_remains() {
        let both = |name: &str, of_s3: &str, other: &str| json!({ name: [of_s3, other] });
        let one = |name: &str, value: &str| json!({ name: [value] });
        let (get, invoke) = ("s3:GetObject", "lambda:InvokeFunction");
        let (photos, queue) = ("arn:aws:s3:::photos/*", "arn:aws:sqs:eu:1:jobs");
        for (statement, expected) in [
            (both("Action", get, invoke), Some(one("Action", get))),
            (
                both("Resource", photos, queue),
                Some(one("Resource", photos)),
            ),
            (
                both("NotResource", photos, queue),
                Some(one("NotResource", photos)),
            ),
            (one("Action", invoke), None),
            (one("Resource", queue), None),
            // Everything but other services is all of S3.
            (one("NotAction", invoke), Some(json!({ "Action": "s3:*" }))),
            (
                one("NotResource", queue),
                Some(json!({ "Resource": "arn:aws:s3:::*" })),
            ),
            (
                json!({ "Action": "*", "Resource": "*" }),
                Some(json!({ "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"] })),
            ),
        ] {
            let reduced = of_s3(&statement, &mut Vec::new());
            assert_eq!(reduced, expected, "{statement}");
        }
    }

    #[test]
    fn an_exception_allows_no_actions_that_minio_does_not_have() {
        let converted = |effect: &str| {
            let statement = json!({ "Effect": effect, "NotAction": ["s3:Delete*", "sqs:*"] });
            of_s3(&statement, &mut Vec::new()).unwrap()["NotAction"].clone()
        };
        assert_eq!(converted("Allow"), json!(["s3:Delete*", "cairn:*"]));
        assert_eq!(converted("Deny"), json!(["s3:Delete*"]));
    }
}
