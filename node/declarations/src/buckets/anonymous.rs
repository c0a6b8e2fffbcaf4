//! Writes a level of anonymous access into a bucket policy.

use cairn_policy::minio::{PolicyDocument, with_anonymous_condition, without_anonymous_condition};
use cairn_policy::{
    AnonymousAccess, AnonymousGrant, AnonymousLevel, GrantSource, Place, Policy, PublicAccessBlock,
};
use serde_json::{Map, Value, json};

/// How the Sids of the generated statements begin, including the single statement of release 0.4.0.
pub(super) const SID_PREFIX: &str = "DeclaredAnonymous";
const EMPTY_POLICY: &str = r#"{"Version": "2012-10-17"}"#;

/// What happens to a statement that gives anonymous clients more than the level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WiderStatements {
    /// The statement stays, because the policy was declared together with the level.
    Keep,
    /// The policy is not changed.
    Refuse,
    /// The statement is removed.
    Remove,
}

/// Why a policy cannot get a level.
#[derive(Debug, thiserror::Error)]
pub enum LevelError {
    /// The policy is invalid.
    #[error("{0}")]
    InvalidPolicy(String),
    /// A statement allows more than the level.
    #[error("anonymous clients would keep more access, because {0}")]
    WiderStatement(AnonymousGrant),
}

/// A policy with a level.
#[derive(Debug)]
pub struct LevelledPolicy {
    /// The document, or `None` if no statement is left.
    pub text: Option<String>,
    /// The statements that were removed or cut because they exceed the level.
    pub removed: Vec<Value>,
}

/// Replaces the level in the policy of a bucket.
///
/// # Errors
/// See [`LevelError`].
pub fn with_level(
    policy: Option<&str>,
    bucket: &str,
    level: AnonymousLevel,
    wider: WiderStatements,
) -> Result<LevelledPolicy, LevelError> {
    let parsed = policy.map(|text| Policy::parse(text, Place::Bucket(bucket)));
    let parsed = parsed
        .transpose()
        .map_err(|why| LevelError::InvalidPolicy(why.message().to_owned()))?;
    let access = AnonymousAccess::of(bucket, parsed.as_ref(), None, PublicAccessBlock::default());
    let json = policy
        .unwrap_or(EMPTY_POLICY)
        .trim_start_matches('\u{feff}');
    let mut document: Map<String, Value> =
        serde_json::from_str(json).map_err(|why| LevelError::InvalidPolicy(why.to_string()))?;
    let before = list(document.get("Statement"));
    let (mut statements, mut removed) = (Vec::new(), Vec::new());
    for (number, statement) in (1..).zip(&before) {
        let is_unnamed_level = wider != WiderStatements::Keep
            && is_like_mc(&without_anonymous_condition(statement), bucket);
        if sid(statement).starts_with(SID_PREFIX) || is_unnamed_level {
            continue;
        }
        let wider_grant = access.grants.iter().find(|grant| {
            matches!(grant.source, GrantSource::Statement(own, _) if own == number)
                && grant.exceeds(level)
        });
        match (wider_grant, wider) {
            (None, _) | (Some(_), WiderStatements::Keep) => statements.push(statement.clone()),
            (Some(_), WiderStatements::Remove) => removed.push(statement.clone()),
            (Some(grant), WiderStatements::Refuse) => {
                return Err(LevelError::WiderStatement(grant.clone()));
            }
        }
    }
    // A grant for everybody would give users what the policy of a bucket from MinIO denies only to anonymous clients.
    let is_anonymous_only = PolicyDocument::parse(json).is_some_and(|own| own.is_anonymous_only());
    statements.extend(statements_of(level, bucket).map(|statement| {
        if is_anonymous_only {
            with_anonymous_condition(&statement)
        } else {
            statement
        }
    }));
    let text = if statements.is_empty() {
        None
    } else if statements == before {
        policy.map(str::to_owned)
    } else {
        document.insert("Statement".to_owned(), statements.into());
        Some(Value::Object(document).to_string())
    };
    Ok(LevelledPolicy { text, removed })
}

/// Returns the positions of the statements that give anonymous clients more than `level`, starting at 1.
fn wider_statements(policy: &str, bucket: &str, level: AnonymousLevel) -> Vec<usize> {
    let parsed = Policy::parse(policy, Place::Bucket(bucket)).ok();
    let access = AnonymousAccess::of(bucket, parsed.as_ref(), None, PublicAccessBlock::default());
    let wider = access.grants.iter().filter(|grant| grant.exceeds(level));
    wider
        .filter_map(|grant| match grant.source {
            GrantSource::Statement(number, _) => Some(number),
            GrantSource::BucketAcl | GrantSource::ObjectAcls => None,
        })
        .collect()
}

/// Removes the actions beyond `level` from the statements for anonymous clients, and adds none. If the `declared` policy
/// exceeds the level itself, only the generated statements change. Returns `None` if no statement changes.
pub(super) fn narrowed(
    policy: &str,
    declared: Option<&str>,
    bucket: &str,
    level: AnonymousLevel,
) -> Option<LevelledPolicy> {
    let wider = wider_statements(policy, bucket, level);
    let declares_more =
        declared.is_some_and(|own| !wider_statements(own, bucket, level).is_empty());
    let mut document: Map<String, Value> =
        serde_json::from_str(policy.trim_start_matches('\u{feff}')).ok()?;
    let (mut statements, mut removed) = (Vec::new(), Vec::new());
    for (number, mut statement) in (1..).zip(list(document.get("Statement"))) {
        if wider.contains(&number) && (!declares_more || sid(&statement).starts_with(SID_PREFIX)) {
            removed.push(statement.clone());
            statements.extend(of_named_principals(&statement).filter(|named| {
                let alone = json!({ "Version": "2012-10-17", "Statement": [named] });
                wider_statements(&alone.to_string(), bucket, level).is_empty()
            }));
            let mut actions = list(statement.get("Action"));
            actions.retain(|action| action.as_str().is_some_and(|action| level.allows(action)));
            if actions.is_empty() {
                continue;
            }
            *statement.get_mut("Action")? = actions.into();
        }
        statements.push(statement);
    }
    let text = (!statements.is_empty()).then(|| {
        document.insert("Statement".to_owned(), statements.into());
        Value::Object(document).to_string()
    });
    (!removed.is_empty()).then_some(LevelledPolicy { text, removed })
}

/// Returns a copy of a statement for the principals that it names besides `*`, if there are any.
fn of_named_principals(statement: &Value) -> Option<Value> {
    let mut named = statement.as_object()?.clone();
    // The Sid stays with the original, because it must be unique.
    named.remove("Sid");
    let kinds = named.get_mut("Principal")?.as_object_mut()?;
    kinds.retain(|_, names| {
        let mut others = list(Some(names));
        others.retain(|name| name != "*");
        let has_others = !others.is_empty();
        *names = others.into();
        has_others
    });
    (!kinds.is_empty()).then_some(named.into())
}

/// mc removes only one resource from a statement, so the bucket and its objects each get their own statement.
fn statements_of(level: AnonymousLevel, bucket: &str) -> impl Iterator<Item = Value> {
    let [of_bucket, of_objects] = resources(bucket);
    let parts = [
        ("BucketAccess", level.bucket_actions(), of_bucket),
        ("ObjectAccess", level.object_actions(), of_objects),
    ];
    let parts = parts
        .into_iter()
        .filter(|(_, actions, _)| !actions.is_empty());
    parts.map(|(name, actions, resource)| {
        json!({
            "Sid": format!("{SID_PREFIX}{name}"), "Effect": "Allow", "Principal": { "AWS": ["*"] },
            "Action": actions, "Resource": [resource],
        })
    })
}

/// Whether a statement has the form in which mc and the console open a whole bucket: no Sid, no condition, and only the
/// actions of the levels.
fn is_like_mc(statement: &Value, bucket: &str) -> bool {
    let has_only = |element: Option<&Value>, is_expected: &dyn Fn(&str) -> bool| {
        let values = list(element);
        !values.is_empty()
            && values
                .iter()
                .all(|value| value.as_str().is_some_and(is_expected))
    };
    let principal = statement.get("Principal");
    let principal = match principal.and_then(Value::as_object) {
        Some(kinds) if kinds.len() == 1 => kinds.get("AWS"),
        Some(_) | None => principal,
    };
    let resources = resources(bucket);
    sid(statement).is_empty()
        && statement.get("Condition").is_none()
        && has_only(statement.get("Effect"), &|effect| effect == "Allow")
        && has_only(principal, &|name| name == "*")
        && has_only(statement.get("Action"), &|action| {
            AnonymousLevel::Public.allows(action)
        })
        && has_only(statement.get("Resource"), &|arn| {
            resources.iter().any(|own| own == arn)
        })
}

fn resources(bucket: &str) -> [String; 2] {
    ["", "/*"].map(|keys| format!("arn:aws:s3:::{bucket}{keys}"))
}

fn sid(statement: &Value) -> &str {
    statement
        .get("Sid")
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Reads an element of a policy, in which a single value stands for a list.
#[must_use]
pub fn list(element: Option<&Value>) -> Vec<Value> {
    match element {
        Some(Value::Array(values)) => values.clone(),
        single => Vec::from_iter(single.cloned()),
    }
}
