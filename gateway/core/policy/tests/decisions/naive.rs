//! A second evaluator, which shares no code with the first one.
//!
//! It reads the JSON documents again for every request, compares text character by character and
//! tries every way to match a wildcard. It knows only valid documents.

use serde_json::{Map, Value};

use crate::comparison::{characters, compare, glob, tokens};
use crate::world::{BUCKET, HOME, List, Who, World, canonical_id};

pub(crate) fn is_allowed(world: &World) -> bool {
    let own_policies = world.identity.iter().chain(world.session.iter().flatten());
    if own_policies
        .clone()
        .any(|policy| has(world, policy, "Deny", &|_| true))
    {
        return false;
    }
    let is_owner_root = matches!(world.who, Who::Root(account) if account == HOME);
    let repairs_policy = is_owner_root && world.action.ends_with("BucketPolicy");
    let denies = |policy| {
        has(world, policy, "Deny", &|statement| {
            is_denied(world, statement)
        })
    };
    if world.bucket.as_ref().is_some_and(denies) {
        // A policy that the root user overrides does not allow anything either.
        let without_policy = World {
            bucket: None,
            ..world.clone()
        };
        return repairs_policy && is_allowed(&without_policy);
    }

    let is_root = matches!(world.who, Who::Root(_) | Who::Federated(_, None, _));
    let allows = |policy| has(world, policy, "Allow", &|_| true);
    let by_identity = is_root || world.identity.iter().any(allows);
    let by_session = world
        .session
        .as_ref()
        .is_none_or(|session| session.iter().any(allows));

    // The names by which the resource allows the request: of the caller, its origin, its account.
    let [own, origin, account] = names(&world.who);
    let named = |names: &[String]| {
        resource_names(world)
            .iter()
            .any(|name| name == "*" || names.contains(name))
    };
    let is_home = match owner_of_object(world) {
        Some(owner) => world.who.account() == Some(owner),
        None => world.who.account() == Some(HOME),
    };
    match world.who.account() {
        None => named(&own),
        Some(_) if is_home => {
            named(&own) || (named(&origin) && by_session) || (by_identity && by_session)
        }
        Some(_) => named(&[own, origin, account].concat()) && by_identity && by_session,
    }
}

/// The names of the caller itself, of the role or user behind it, and of its account.
fn names(who: &Who) -> [Vec<String>; 3] {
    let of_account = |account: &str| {
        let canonical = format!("canonical {}", canonical_id(account));
        vec![
            account.to_owned(),
            format!("arn:aws:iam::{account}:root"),
            canonical,
        ]
    };
    match who {
        Who::Anonymous => [vec![], vec![], vec![]],
        Who::Service(name) => [vec![format!("service {name}")], vec![], vec![]],
        Who::Root(account) => [of_account(account), vec![], vec![]],
        Who::User(account, user) => {
            let own = format!("arn:aws:iam::{account}:user/{user}");
            [vec![own], vec![], of_account(account)]
        }
        Who::Role(account, role, session) => {
            let own = format!("arn:aws:sts::{account}:assumed-role/{role}/{session}");
            let role = format!("arn:aws:iam::{account}:role/{role}");
            [vec![own], vec![role], of_account(account)]
        }
        Who::Federated(account, user, session) => {
            let own = format!("arn:aws:sts::{account}:federated-user/{session}");
            let user = user.map(|user| format!("arn:aws:iam::{account}:user/{user}"));
            [vec![own], user.into_iter().collect(), of_account(account)]
        }
    }
}

/// Everyone whom the bucket policy and the access control lists allow this request.
fn resource_names(world: &World) -> Vec<String> {
    let mut names = Vec::new();
    if let Some(policy) = &world.bucket {
        let is_outside = match world.who {
            Who::Service(_) => false,
            _ => world.who.account() != Some(HOME),
        };
        let is_blocked = world.restrict_public_buckets && is_outside && is_public(policy);
        if !is_blocked && owner_of_object(world).is_none() {
            for statement in statements(policy) {
                if statement["Effect"] == "Allow" && applies(world, policy, statement) {
                    names.extend(principals(&statement["Principal"]));
                }
            }
        }
    }
    let Some((bucket, object)) = &world.lists else {
        return names;
    };
    let (list, permission) = match world.action {
        "s3:ListBucket" => (Some(bucket), "READ"),
        "s3:PutObject" => (Some(bucket), "WRITE"),
        "s3:GetBucketAcl" => (Some(bucket), "READ_ACP"),
        "s3:GetObject" => (object.as_ref(), "READ"),
        "s3:GetObjectAcl" => (object.as_ref(), "READ_ACP"),
        "s3:DeleteObject" | "s3:AbortMultipartUpload" => {
            let owner = object.as_ref().map(|object| object.owner);
            (
                (owner.is_some() && owner == world.who.account()).then_some(bucket),
                "WRITE",
            )
        }
        _ => (None, ""),
    };
    for (grantee, granted) in list.iter().flat_map(|list| &list.grants) {
        let is_group = grantee.ends_with("Users");
        let is_ignored = is_group && world.ignore_public_acls;
        let is_signed = world.who.account().is_some();
        if is_ignored || ![permission, "FULL_CONTROL"].contains(granted) {
            continue;
        }
        match *grantee {
            "AllUsers" => names.push("*".to_owned()),
            "AuthenticatedUsers" if is_signed => names.push("*".to_owned()),
            "AuthenticatedUsers" => {}
            account => names.push(format!("canonical {}", canonical_id(account))),
        }
    }
    names
}

/// The account that owns the object, if it is another one than that of the bucket and the request
/// is one that the access control list of the object decides.
fn owner_of_object(world: &World) -> Option<&'static str> {
    let (bucket, object): (&List, &List) = match &world.lists {
        Some((bucket, Some(object))) => (bucket, object),
        _ => return None,
    };
    let is_decided = ["s3:GetObject", "s3:GetObjectAcl"].contains(&world.action);
    (is_decided && object.owner != bucket.owner).then_some(object.owner)
}

/// Whether a `Deny` of a bucket policy is meant for the caller.
fn is_denied(world: &World, statement: &Value) -> bool {
    let [own, origin, account] = names(&world.who);
    if statement.get("Principal").is_some() {
        let denied = principals(&statement["Principal"]);
        let names = [own, origin, account].concat();
        return denied
            .iter()
            .any(|name| name == "*" || names.contains(name));
    }
    // Each of these must be exempt.
    let exempt = principals(&statement["NotPrincipal"]);
    let is_exempt = |names: &Vec<String>| names.iter().any(|name| exempt.contains(name));
    let belongs_to = [origin, account];
    let mut others = belongs_to.iter().filter(|names| !names.is_empty());
    !(is_exempt(&own) && others.all(is_exempt))
}

fn principals(element: &Value) -> Vec<String> {
    let Some(kinds) = element.as_object() else {
        return vec!["*".to_owned()];
    };
    let mut names = Vec::new();
    for (kind, listed) in kinds {
        for name in texts(listed) {
            names.push(match kind.as_str() {
                "CanonicalUser" => format!("canonical {name}"),
                "Service" => format!("service {name}"),
                "Federated" => format!("provider {name}"),
                _ => name,
            });
        }
    }
    names
}

fn is_public(policy: &Value) -> bool {
    statements(policy).into_iter().any(|statement| {
        let is_everyone = |name: &String| name == "*" || name.starts_with("provider ");
        let is_open = principals(&statement["Principal"]).iter().any(is_everyone);
        let is_limited = conditions(statement).iter().any(|(operator, key, values)| {
            let has_variable = |text: &String| text.contains("${") && has_variables(policy);
            let is_fixed = |text: &String| !text.contains(['*', '?']) && !has_variable(text);
            match (
                operator.trim_start_matches("ForAnyValue:"),
                key.to_lowercase().as_str(),
            ) {
                ("StringEquals" | "StringEqualsIgnoreCase", "aws:principalarn" | "aws:userid") => {
                    !values.iter().any(has_variable)
                }
                ("StringLike" | "ArnEquals" | "ArnLike", "aws:principalarn" | "aws:userid") => {
                    values.iter().all(is_fixed)
                }
                ("IpAddress", "aws:sourceip") => !values.iter().any(|text| text.ends_with("/0")),
                _ => false,
            }
        });
        statement["Effect"] == "Allow" && is_open && !is_limited
    })
}

fn has_variables(policy: &Value) -> bool {
    policy["Version"] == "2012-10-17"
}

/// Whether a policy has a statement with this effect that applies to the request.
fn has(world: &World, policy: &Value, effect: &str, is_meant: &dyn Fn(&Value) -> bool) -> bool {
    statements(policy).into_iter().any(|statement| {
        statement["Effect"] == effect && is_meant(statement) && applies(world, policy, statement)
    })
}

fn statements(policy: &Value) -> Vec<&Value> {
    match &policy["Statement"] {
        Value::Array(list) => list.iter().collect(),
        one => vec![one],
    }
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Array(list) => list.iter().flat_map(texts).collect(),
        Value::String(text) => vec![text.clone()],
        Value::Null => vec![],
        other => vec![other.to_string()],
    }
}

/// Whether action, resource and conditions of a statement fit the request.
fn applies(world: &World, policy: &Value, statement: &Value) -> bool {
    let is_deny = statement["Effect"] == "Deny";
    let has_action = |name: &str| {
        let patterns = texts(&statement[name]);
        patterns.iter().any(|pattern| {
            let pattern = tokens(&pattern.to_lowercase(), true, None).unwrap();
            glob(&pattern, &characters(&world.action.to_lowercase()))
        })
    };
    let is_action = match statement.get("NotAction") {
        Some(_) => !has_action("NotAction"),
        None if is_deny && world.action.starts_with("cairn:") => {
            let mut patterns = texts(&statement["Action"]).into_iter();
            has_action("Action") || patterns.any(|pattern| pattern.eq_ignore_ascii_case("s3:*"))
        }
        None => has_action("Action"),
    };
    let resource = match world.key {
        Some(key) => format!("arn:aws:s3:::{BUCKET}/{key}"),
        None => format!("arn:aws:s3:::{BUCKET}"),
    };
    let variables = has_variables(policy).then_some(world);
    let compare = |pattern: &String| {
        Some(glob(
            &tokens(pattern, true, variables)?,
            &characters(&resource),
        ))
    };
    let is_resource = match statement.get("NotResource") {
        Some(patterns) => without(&texts(patterns), is_deny, compare),
        None => texts(&statement["Resource"])
            .iter()
            .any(|pattern| compare(pattern) == Some(true)),
    };
    let conditions = conditions(statement);
    let mut conditions = conditions.iter();
    is_action
        && is_resource
        && conditions
            .all(|(operator, key, values)| is_met(world, operator, key, values, is_deny, variables))
}

/// Whether no value fits. If a variable has no value, only a `Deny` may say so.
fn without(values: &[String], is_deny: bool, fits: impl Fn(&String) -> Option<bool>) -> bool {
    let results: Vec<Option<bool>> = values.iter().map(fits).collect();
    !results.contains(&Some(true)) && (is_deny || !results.contains(&None))
}

fn conditions(statement: &Value) -> Vec<(String, String, Vec<String>)> {
    let none = Map::new();
    let operators = statement["Condition"].as_object().unwrap_or(&none);
    let mut conditions = Vec::new();
    for (operator, keys) in operators {
        for (key, values) in keys.as_object().unwrap() {
            conditions.push((operator.clone(), key.clone(), texts(values)));
        }
    }
    conditions
}

fn is_met(
    world: &World,
    operator: &str,
    key: &str,
    values: &[String],
    is_deny: bool,
    variables: Option<&World>,
) -> bool {
    let found = world
        .context
        .get(&key.to_lowercase())
        .cloned()
        .unwrap_or_default();
    if operator == "Null" {
        return values.contains(&found.is_empty().to_string());
    }
    let (quantifier, operator) = operator.split_once(':').unwrap_or(("", operator));
    let (operator, if_exists) = match operator.strip_suffix("IfExists") {
        Some(operator) => (operator, true),
        None => (operator, false),
    };
    let found: Vec<&str> = match quantifier {
        "" => found,
        _ => found
            .into_iter()
            .filter(|value| !value.is_empty())
            .collect(),
    };
    if found.is_empty() && if_exists {
        return true;
    }
    let is_negated = operator.contains("Not");
    let operator = operator.replace("Not", "");
    let fits = |found: &str| {
        let compare = |value: &String| compare(&operator, found, value, variables);
        if is_negated {
            without(values, is_deny, compare)
        } else {
            values.iter().any(|value| compare(value) == Some(true))
        }
    };
    match quantifier {
        "ForAllValues" => found.into_iter().all(fits),
        "ForAnyValue" => found.into_iter().any(fits),
        _ if is_negated => found.into_iter().all(fits),
        _ => found.into_iter().any(fits),
    }
}
