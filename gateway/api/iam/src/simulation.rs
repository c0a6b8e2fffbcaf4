//! Simulations: what policies would allow.

use cairn_identity::iam::documents::{GroupDocument, RoleDocument, UserDocument};
use cairn_identity::iam::{
    Directory, IamError, NamedPolicy, Simulated, Simulation, Statement, Target, Who,
};
use cairn_policy::{Key, normalise_key, normalise_policy};
use serde_json::{Value, json};

use super::show;
use super::task::{Ask, Task};
use crate::{Parameters, QueryError};

/// Parameters that change the result and that a simulation does not know.
const UNSUPPORTED: [&str; 5] = [
    "CallerArn",
    "PermissionsBoundaryPolicyInputList.member.1",
    "ResourceHandlingOption",
    "ResourceOwner",
    "ResourcePolicy",
];
/// The types of values of condition keys. An operator reads a value in its own way, whatever the type is.
const TYPES: [&str; 12] = [
    "string",
    "stringList",
    "numeric",
    "numericList",
    "boolean",
    "booleanList",
    "ip",
    "ipList",
    "binary",
    "binaryList",
    "date",
    "dateList",
];

/// Where the policies of a principal are.
type Find = fn(&Directory, &str, &str) -> Result<Vec<NamedPolicy>, IamError>;

/// Simulates requests with the policies of a user, a group or a role, and with further ones.
pub(super) fn of_principal(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let arn = ask.need("PolicySourceArn")?;
    let (target, name, find) = principal(&arn).ok_or_else(|| {
        let wrong = "PolicySourceArn must be the ARN of a user, a group or a role.";
        QueryError::validation(wrong)
    })?;
    simulate(ask, target, move |all| find(all, &name, &arn))
}

/// Simulates requests with the policies in the request.
pub(super) fn of_documents(ask: &Ask<'_>) -> Result<Task, QueryError> {
    ask.need("PolicyInputList.member.1")?;
    simulate(ask, Target::Account, |_| Ok(Vec::new()))
}

fn principal(arn: &str) -> Option<(Target, String, Find)> {
    let (kind, path) = arn.splitn(6, ':').nth(5)?.split_once('/')?;
    let name = path.rsplit('/').next()?.to_owned();
    let (target, find): (Target, Find) = match kind {
        "user" => {
            let who = Who::Named(name.clone());
            (Target::User(who), Directory::policies_of::<UserDocument>)
        }
        "group" => {
            let target = Target::Group(name.clone());
            (target, Directory::policies_of::<GroupDocument>)
        }
        "role" => {
            let target = Target::Role(name.clone());
            (target, Directory::policies_of::<RoleDocument>)
        }
        _ => return None,
    };
    Some((target, name, find))
}

fn simulate(
    ask: &Ask<'_>,
    target: Target,
    find: impl Fn(&Directory) -> Result<Vec<NamedPolicy>, IamError> + Send + Sync + 'static,
) -> Result<Task, QueryError> {
    let mut unsupported = UNSUPPORTED.iter();
    if let Some(name) = unsupported.find(|name| ask.parameters.get(name).is_some()) {
        return Err(QueryError::not_implemented(name));
    }
    ask.need("ActionNames.member.1")?;
    let named = ask.parameters.list("ResourceArns");
    let has_resources = !named.is_empty();
    let simulation = Simulation {
        actions: ask.parameters.list("ActionNames"),
        resources: if has_resources {
            named
        } else {
            vec!["*".to_owned()]
        },
        context: context(ask.parameters)?,
    };
    let inputs = ask.parameters.list("PolicyInputList").into_iter().zip(1..);
    let inputs: Vec<NamedPolicy> = inputs
        .map(|(document, number)| NamedPolicy {
            name: format!("PolicyInputList.{number}"),
            document: normalise_policy(&document),
        })
        .collect();
    let page = ask.page()?;
    Ok(Task::new(target, move |all| {
        let mut policies = find(all)?;
        policies.extend(inputs.iter().cloned());
        // A page is cut by name, and the results have none.
        let results = simulation.run(all, &policies)?.into_iter().zip(0..);
        let results = results.map(|(result, number)| (format!("{number:010}"), result));
        let found = page.cut(results.collect(), |(name, _): &(String, Simulated)| name);
        Ok(show::page("EvaluationResults", found, |(_, result)| {
            describe(&result, has_resources)
        }))
    }))
}

/// Reads the values of condition keys.
fn context(parameters: &Parameters) -> Result<Vec<(Key, Vec<String>)>, QueryError> {
    let mut entries = Vec::new();
    for number in 1.. {
        let entry = format!("ContextEntries.member.{number}");
        let Some(name) = parameters.get(&format!("{entry}.ContextKeyName")) else {
            break;
        };
        let normal = normalise_key(name);
        let key = Key::parse(normal.as_deref().unwrap_or(name)).map_err(|reason| {
            QueryError::validation(format!("ContextEntries: the key {name} {reason}."))
        })?;
        let kind = parameters.need(&format!("{entry}.ContextKeyType"))?;
        if !TYPES.contains(&kind) {
            let message = format!("ContextEntries: the key {name} has the unknown type {kind}.");
            return Err(QueryError::validation(message));
        }
        let values = parameters.list(&format!("{entry}.ContextKeyValues"));
        entries.push((key, values));
    }
    Ok(entries)
}

fn describe(result: &Simulated, has_resources: bool) -> Value {
    let statements: Value = result.statements.iter().map(statement).collect();
    let mut shown = json!({
        "EvalActionName": result.action,
        "EvalResourceName": result.resource,
        "EvalDecision": result.decision,
        "EvalDecisionDetails": {},
        "MatchedStatements": statements,
        "MissingContextValues": result.missing,
        // There are no organizations whose policies could deny anything.
        "OrganizationsDecisionDetail": { "AllowedByOrganizations": true },
    });
    if has_resources {
        let of_resource = json!([{
            "EvalResourceName": result.resource,
            "EvalResourceDecision": result.decision,
            "MatchedStatements": statements,
            "MissingContextValues": result.missing,
        }]);
        show::set(&mut shown, "ResourceSpecificResults", of_resource);
    }
    shown
}

fn statement(statement: &Statement) -> Value {
    let [begin, end] = statement
        .range
        .map(|at| json!({ "Line": at.line, "Column": at.column }));
    json!({
        "SourcePolicyId": statement.policy,
        "SourcePolicyType": "IAM Policy",
        "StartPosition": begin,
        "EndPosition": end,
    })
}
