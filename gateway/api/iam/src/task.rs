//! What an operation of IAM does, as described by its parameters.

use cairn_identity::iam::documents::Tag;
use cairn_identity::iam::{Directory, IamError, PageRequest, Request, Stamp, Target, Who};
use cairn_identity::{Identity, User};
use serde_json::Value;

use crate::{Parameters, QueryError};

/// The maximum number of items in a page, and the number that it has by default.
const PAGE: (usize, usize) = (1_000, 100);

/// Runs on the records of the account. It may run again if others change them at the same time.
type Run = Box<dyn Fn(&mut Directory) -> Result<Value, IamError> + Send + Sync>;

/// An operation with its parameters.
pub(super) struct Task {
    pub(super) target: Target,
    pub(super) run: Run,
}

impl Task {
    pub(super) fn new(
        target: Target,
        run: impl Fn(&mut Directory) -> Result<Value, IamError> + Send + Sync + 'static,
    ) -> Self {
        let run = Box::new(run);
        Self { target, run }
    }

    /// Creates a task without a result.
    pub(super) fn silent(
        target: Target,
        run: impl Fn(&mut Directory) -> Result<(), IamError> + Send + Sync + 'static,
    ) -> Self {
        Self::new(target, move |all| run(all).map(|()| Value::Null))
    }
}

/// What an operation can read.
pub(super) struct Ask<'a> {
    pub(super) parameters: &'a Parameters,
    /// The caller, unless the operator of the cluster acts for an account.
    pub(super) caller: Option<&'a User>,
    pub(super) stamp: Stamp,
}

impl Ask<'_> {
    /// Returns a required parameter.
    pub(super) fn need(&self, name: &str) -> Result<String, QueryError> {
        self.parameters.need(name).map(str::to_owned)
    }

    /// Returns an optional parameter.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.parameters.get(name).map(str::to_owned)
    }

    /// Returns the path of a new record.
    pub(super) fn path(&self) -> String {
        self.get("Path").unwrap_or_else(|| "/".to_owned())
    }

    /// Returns the prefix of the paths in a list.
    pub(super) fn path_prefix(&self) -> String {
        self.get("PathPrefix").unwrap_or_else(|| "/".to_owned())
    }

    /// Returns the user that `UserName` names, or the caller.
    pub(super) fn user_or_caller(&self) -> Result<Who, QueryError> {
        if let Some(name) = self.get("UserName") {
            return Ok(Who::Named(name));
        }
        match self.caller.map(|user| &user.identity) {
            None | Some(Identity::Root) => Ok(Who::Root),
            Some(Identity::Limited(limited)) if limited.session.is_none() => {
                Ok(Who::Named(limited.name.clone().unwrap_or_default()))
            }
            Some(_) => Err(QueryError::validation(
                "Must specify userName when calling with non-User credentials",
            )),
        }
    }

    /// Returns the tags of a request.
    pub(super) fn tags(&self) -> Vec<Tag> {
        let tags = self.parameters.structures("Tags", ["Key", "Value"]);
        tags.into_iter()
            .map(|[key, value]| Tag { key, value })
            .collect()
    }

    /// Returns which page of a list is wanted.
    pub(super) fn page(&self) -> Result<PageRequest, QueryError> {
        let max = self.parameters.parsed("MaxItems")?.unwrap_or(PAGE.1);
        if (1..=PAGE.0).contains(&max) {
            Ok(PageRequest {
                marker: self.get("Marker").unwrap_or_default(),
                max,
            })
        } else {
            Err(QueryError::validation(
                "MaxItems must be between 1 and 1000.",
            ))
        }
    }

    /// Returns the request that needs a permission.
    pub(super) fn request(&self, action: &'static str, target: Target) -> Request {
        let mut tags = self.tags();
        let untagged = self.parameters.list("TagKeys").into_iter();
        tags.extend(untagged.map(|key| Tag {
            key,
            value: String::new(),
        }));
        let tagging = match action {
            "iam:CreateUser" => Some("iam:TagUser"),
            "iam:CreateRole" => Some("iam:TagRole"),
            "iam:CreatePolicy" => Some("iam:TagPolicy"),
            "iam:CreateOpenIDConnectProvider" => Some("iam:TagOpenIDConnectProvider"),
            _ => None,
        };
        Request {
            action,
            tagging: tagging.filter(|_| !tags.is_empty()),
            target,
            policy_arn: self.get("PolicyArn"),
            tags,
            new_path: self.get("NewPath"),
            new_name: self.get("NewUserName").or_else(|| self.get("NewGroupName")),
        }
    }
}
