//! The IAM API without HTTP: users, groups, roles and policies of an account.
//!
//! ```text
//!   form or JSON ── Parameters ── Task: the target and an operation on the Directory ── administer ── Value ── XML or JSON
//! ```
//!
//! Each operation only parses its parameters and describes its result. The result is a JSON value, which
//! the query protocol writes as XML. STS has the same protocol.

mod absent;
mod error;
mod groups;
mod keys;
mod parameters;
mod policies;
mod providers;
mod render;
mod roles;
mod show;
mod simulation;
mod task;
mod users;

use cairn_boxed::boxed;
use cairn_identity::iam::Account;
use cairn_identity::iam::documents::{GroupDocument, RoleDocument, UserDocument};
use cairn_identity::{Identities, Origin, User};
use cairn_objects::{Code, S3Error, Timestamp};
use serde_json::{Value, json};

pub use error::QueryError;
pub use parameters::Parameters;
pub use render::document;

use task::{Ask, Task};

/// An operation.
struct Operation {
    name: &'static str,
    /// The IAM action that it needs.
    action: &'static str,
    /// Parses the parameters.
    parse: fn(&Ask<'_>) -> Result<Task, QueryError>,
}

macro_rules! operations {
    ($($name:ident $parse:expr;)*) => {
        /// All operations.
        const OPERATIONS: &[Operation] = &[$(Operation {
            name: stringify!($name),
            action: concat!("iam:", stringify!($name)),
            parse: $parse,
        },)*];
    };
}

operations! {
    AddClientIDToOpenIDConnectProvider providers::add_client;
    AddUserToGroup groups::add_user;
    AttachGroupPolicy policies::attach::<GroupDocument>;
    AttachRolePolicy policies::attach::<RoleDocument>;
    AttachUserPolicy policies::attach::<UserDocument>;
    CreateAccessKey keys::create;
    CreateGroup groups::create;
    CreateOpenIDConnectProvider providers::create;
    CreatePolicy policies::managed::create;
    CreatePolicyVersion policies::managed::create_version;
    CreateRole roles::create;
    CreateUser users::create;
    DeleteAccessKey keys::delete;
    DeleteGroup groups::delete;
    DeleteGroupPolicy policies::delete::<GroupDocument>;
    DeleteOpenIDConnectProvider providers::delete;
    DeletePolicy policies::managed::delete;
    DeletePolicyVersion policies::managed::delete_version;
    DeleteRole roles::delete;
    DeleteRolePolicy policies::delete::<RoleDocument>;
    DeleteUser users::delete;
    DeleteUserPolicy policies::delete::<UserDocument>;
    DetachGroupPolicy policies::detach::<GroupDocument>;
    DetachRolePolicy policies::detach::<RoleDocument>;
    DetachUserPolicy policies::detach::<UserDocument>;
    GetAccessKeyLastUsed keys::last_used;
    GetAccountSummary users::summary;
    GetGroup groups::get;
    GetGroupPolicy policies::get::<GroupDocument>;
    GetOpenIDConnectProvider providers::get;
    GetPolicy policies::managed::get;
    GetPolicyVersion policies::managed::get_version;
    GetRole roles::get;
    GetRolePolicy policies::get::<RoleDocument>;
    GetUser users::get;
    GetUserPolicy policies::get::<UserDocument>;
    ListAccessKeys keys::list;
    ListAttachedGroupPolicies policies::list_attached::<GroupDocument>;
    ListAttachedRolePolicies policies::list_attached::<RoleDocument>;
    ListAttachedUserPolicies policies::list_attached::<UserDocument>;
    ListEntitiesForPolicy policies::managed::list_entities;
    ListGroupPolicies policies::list::<GroupDocument>;
    ListGroups groups::list;
    ListGroupsForUser groups::list_of_user;
    ListOpenIDConnectProviderTags providers::list_tags;
    ListOpenIDConnectProviders providers::list;
    ListPolicies policies::managed::list;
    ListPolicyTags policies::managed::list_tags;
    ListPolicyVersions policies::managed::list_versions;
    ListRolePolicies policies::list::<RoleDocument>;
    ListRoleTags users::list_tags::<RoleDocument>;
    ListRoles roles::list;
    ListUserPolicies policies::list::<UserDocument>;
    ListUserTags users::list_tags::<UserDocument>;
    ListUsers users::list;
    PutGroupPolicy policies::put::<GroupDocument>;
    PutRolePolicy policies::put::<RoleDocument>;
    PutUserPolicy policies::put::<UserDocument>;
    RemoveClientIDFromOpenIDConnectProvider providers::remove_client;
    RemoveUserFromGroup groups::remove_user;
    SetDefaultPolicyVersion policies::managed::set_default;
    SimulateCustomPolicy simulation::of_documents;
    SimulatePrincipalPolicy simulation::of_principal;
    TagOpenIDConnectProvider providers::tag;
    TagPolicy policies::managed::tag;
    TagRole users::tag::<RoleDocument>;
    TagUser users::tag::<UserDocument>;
    UntagOpenIDConnectProvider providers::untag;
    UntagPolicy policies::managed::untag;
    UntagRole users::untag::<RoleDocument>;
    UntagUser users::untag::<UserDocument>;
    UpdateAccessKey keys::update;
    UpdateAssumeRolePolicy roles::set_trust;
    UpdateGroup groups::update;
    UpdateOpenIDConnectProviderThumbprint providers::set_thumbprints;
    UpdateRole roles::update;
    UpdateRoleDescription roles::update_description;
    UpdateUser users::update;
}

/// Returns the name of an operation, or `None` if there is no such operation.
#[must_use]
pub fn known(name: &str) -> Option<&'static str> {
    find(name).map(|operation| operation.name)
}

fn find(name: &str) -> Option<&'static Operation> {
    let own = OPERATIONS.iter().chain(keys::OPERATIONS);
    let mut operations = own.chain(absent::OPERATIONS);
    operations.find(|operation| operation.name == name)
}

/// Returns whether an operation changes nothing.
#[must_use]
pub fn is_read(name: &str) -> bool {
    ["Get", "List", "Simulate"]
        .iter()
        .any(|start| name.starts_with(start))
}

/// Carries out an operation on an account of a gateway in this region. Also returns its name.
///
/// # Errors
/// Those of the operation.
#[boxed]
pub async fn run(
    identities: &Identities,
    region: &str,
    origin: &Origin,
    account: Account<'_>,
    name: &str,
    parameters: &Parameters,
) -> (&'static str, Result<Value, QueryError>) {
    let Some(operation) = find(name) else {
        let refused = match name {
            "" => QueryError::validation("The parameter Action is required."),
            name => QueryError::not_implemented(name),
        };
        return ("refused", Err(refused));
    };
    let done = carry_out(identities, region, origin, account, operation, parameters);
    (operation.name, Box::pin(done).await)
}

async fn carry_out(
    identities: &Identities,
    region: &str,
    origin: &Origin,
    account: Account<'_>,
    operation: &Operation,
    parameters: &Parameters,
) -> Result<Value, QueryError> {
    if parameters.get("PermissionsBoundary").is_some() {
        return Err(QueryError::not_implemented("PermissionsBoundary"));
    }
    let ask = Ask {
        parameters,
        caller: matches!(account, Account::Own).then_some(origin.user.as_ref()),
        stamp: identities.stamp(),
    };
    let Task { target, run } = (operation.parse)(&ask)?;
    let request = ask.request(operation.action, target);
    let done = identities.administer(origin, account, &request, run);
    let mut value = done.await?;
    if operation.name == "GetAccessKeyLastUsed" {
        let access_key = parameters.need("AccessKeyId")?;
        show::set(
            &mut value,
            "AccessKeyLastUsed",
            last_use(identities, region, access_key).await?,
        );
    }
    Ok(value)
}

async fn last_use(
    identities: &Identities,
    region: &str,
    access_key: &str,
) -> Result<Value, QueryError> {
    Ok(match identities.key_used_ms(access_key).await? {
        0 => json!({ "Region": "N/A", "ServiceName": "N/A" }),
        at => json!({
            "LastUsedDate": Timestamp::from_millis(at).whole_second().to_iso8601(),
            "Region": region,
            "ServiceName": "s3",
        }),
    })
}

/// Refuses the temporary credentials of users, as AWS does.
///
/// # Errors
/// `AccessDenied`.
pub fn check_session(user: &User) -> Result<(), S3Error> {
    if user.is_user_session() {
        let message = "IAM cannot be called with the temporary credentials of a user.";
        Err(S3Error::because(Code::AccessDenied, message))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::OPERATIONS;

    #[test]
    fn the_manual_lists_exactly_the_operations_that_exist() {
        let page = include_str!("../../../../docs/reference/s3-operations.md");
        let mut sections = page.split("\n## ");
        let section = sections.find(|section| section.starts_with("IAM\n"));
        let lines = section.expect("the page has this heading").lines();
        let rows = lines.filter(|line| line.starts_with('|'));
        let listed: BTreeSet<&str> = rows
            .flat_map(|row| row.split('`').skip(1).step_by(2))
            .collect();
        let existing: BTreeSet<&str> = OPERATIONS.iter().map(|row| row.name).collect();
        assert_eq!(listed, existing);
    }
}
