//! A request to read or change the records of an account, and the ARN on which it needs a permission.

use std::sync::Arc;

use cairn_objects::{Code, S3Error};
use cairn_policy::{OperatorAction, Resource};

use super::conditions::IamConditions;
use super::directory::{Directory, Kept};
use super::documents::{GroupDocument, ProviderDocument, RoleDocument, Tag, UserDocument};
use super::policies::Managed;
use super::users::Who;
use crate::Identities;
use crate::caller::Origin;

/// The account of the records that are read or changed.
#[derive(Clone, Copy, Debug)]
pub enum Account<'a> {
    /// That of the caller, which needs a permission for the action.
    Own,
    /// The account with this ID. Choosing an account needs an operator action.
    Named(&'a str),
}

/// What a request is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The whole account.
    Account,
    /// A user.
    User(Who),
    /// The service accounts of the caller. They need no permission, but a denial of the action on the caller holds.
    OwnKeys,
    /// A group.
    Group(String),
    /// A role.
    Role(String),
    /// The resource with this ARN: a managed policy or an identity provider.
    Arn(String),
    /// A new record, or the records with this path. The fields are the kind as ARNs write it, the path
    /// and the name.
    Place(&'static str, String, String),
}

/// A request to read or change the records of an account.
#[derive(Clone, Debug)]
pub struct Request {
    /// The IAM action, such as `iam:CreateUser`.
    pub action: &'static str,
    /// The action that is needed in addition to give a new record tags. Policies can depend on tags, so whoever
    /// sets them can change permissions.
    pub tagging: Option<&'static str>,
    /// What it is about.
    pub target: Target,
    /// The ARN of the managed policy that is attached or detached.
    pub policy_arn: Option<String>,
    /// The tags in the request.
    pub tags: Vec<Tag>,
    /// The new path of a user or a group.
    pub new_path: Option<String>,
    /// The new name of a user or a group.
    pub new_name: Option<String>,
}

impl Request {
    /// Returns a request without tags, a policy or a new name.
    #[must_use]
    pub fn plain(action: &'static str, target: Target) -> Self {
        Self {
            action,
            tagging: None,
            target,
            policy_arn: None,
            tags: Vec::new(),
            new_path: None,
            new_name: None,
        }
    }

    /// Returns the operator action that allows the request in every account.
    fn operator_action(&self) -> OperatorAction {
        let reads = ["iam:Get", "iam:List", "iam:Simulate"];
        if reads.iter().any(|start| self.action.starts_with(start)) {
            OperatorAction::ReadAccounts
        } else {
            OperatorAction::ControlAccounts
        }
    }

    /// Returns the ARN that a user or a group will have, if the request changes its name or path.
    fn renamed(&self, directory: &Directory) -> Option<String> {
        fn place<T: Kept>(directory: &Directory, name: &str, request: &Request) -> Option<String> {
            let known = directory.find::<T>(name).ok()?;
            let path = request.new_path.as_deref().unwrap_or(known.path());
            let name = request.new_name.as_deref().unwrap_or(known.name());
            Some(directory.arn_of::<T>(path, name))
        }
        if self.new_path.is_none() && self.new_name.is_none() {
            return None;
        }
        match &self.target {
            Target::User(Who::Named(name)) => place::<UserDocument>(directory, name, self),
            Target::Group(name) => place::<GroupDocument>(directory, name, self),
            _ => None,
        }
    }
}

impl Target {
    /// Returns the ARN and the tags. A record that does not exist has the ARN of one without a path.
    fn resolve(&self, directory: &Directory) -> (String, Vec<Tag>) {
        fn named<T: Kept>(directory: &Directory, name: &str) -> (String, Vec<Tag>) {
            match directory.find::<T>(name) {
                Ok(found) => (directory.arn(found.as_ref()), found.tags().to_vec()),
                Err(_) => (directory.arn_of::<T>("/", name), Vec::new()),
            }
        }
        let account = directory.account;
        match self {
            Self::Account | Self::OwnKeys => (format!("arn:aws:iam::{account}:*"), Vec::new()),
            Self::User(Who::Root) => (format!("arn:aws:iam::{account}:root"), Vec::new()),
            Self::User(Who::Named(name)) => named::<UserDocument>(directory, name),
            Self::Group(name) => named::<GroupDocument>(directory, name),
            Self::Role(name) => named::<RoleDocument>(directory, name),
            Self::Arn(arn) => match (directory.provider_address(arn), directory.managed(arn)) {
                // The ARN may have another letter case than that of the provider.
                (Ok(address), _) => named::<ProviderDocument>(directory, &address),
                (_, Ok(Managed::Own(policy))) => (arn.clone(), policy.tags.clone()),
                _ => (arn.clone(), Vec::new()),
            },
            Self::Place(kind, path, name) => (
                format!("arn:aws:iam::{account}:{kind}{path}{name}"),
                Vec::new(),
            ),
        }
    }
}

impl Identities {
    /// Authorizes a request. Whoever renames a user or a group needs the permission for both ARNs, because policies
    /// can give access to the new one. An operator action replaces the Allow of the IAM action, but a Deny still holds.
    pub(super) fn authorize_iam(
        &self,
        origin: &Origin,
        account: Account<'_>,
        request: &Request,
        directory: &Directory,
    ) -> Result<(), S3Error> {
        if matches!(account, Account::Named(_)) {
            self.check_operator(origin, request.operator_action())?;
        }
        if request.target == Target::OwnKeys {
            return self.authorize_own_keys(origin, request, directory);
        }
        let is_granted = self.may_operate(origin, request.operator_action());
        let (arn, tags) = request.target.resolve(directory);
        let conditions = IamConditions {
            protocol: Arc::clone(&origin.conditions),
            policy_arn: request.policy_arn.clone(),
            request_tags: request.tags.clone(),
            resource_tags: tags,
        };
        let origin = Origin {
            user: Arc::clone(&origin.user),
            conditions: Arc::new(conditions),
        };
        for arn in [arn].into_iter().chain(request.renamed(directory)) {
            for action in [request.action].into_iter().chain(request.tagging) {
                if let Err(denied) = self.decide_own(&origin, action, Resource::Other(&arn))
                    && (denied.is_explicit || !is_granted)
                {
                    return Err(denied.error);
                }
            }
        }
        Ok(())
    }

    fn authorize_own_keys(
        &self,
        origin: &Origin,
        request: &Request,
        directory: &Directory,
    ) -> Result<(), S3Error> {
        let user = &origin.user;
        if user.is_service_account() {
            let message = "A service account cannot manage the service accounts of its user.";
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        let record = UserDocument::all(directory).get(&user.unique_id());
        let conditions = IamConditions {
            protocol: Arc::clone(&origin.conditions),
            policy_arn: None,
            request_tags: Vec::new(),
            resource_tags: record.map(|own| own.tags.clone()).unwrap_or_default(),
        };
        let origin = Origin {
            user: Arc::clone(user),
            conditions: Arc::new(conditions),
        };
        self.check_not_denied(&origin, request.action, Resource::Other(&user.arn()))
    }
}
