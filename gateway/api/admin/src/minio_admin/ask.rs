//! A request of MinIO's admin API, and what an operation needs of it.

use cairn_identity::iam::{Account, Directory, IamError, Request, Target, Who};
use cairn_identity::{OperatorAction, Origin};
use cairn_requests::json;
use cairn_s3::Head;
use cairn_s3::sigv4::SecretKey;
use cairn_service::Service;
use http::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::AdminError;
use super::sealed;
use crate::trace_listeners::TraceFilter;

/// An authenticated request.
pub(super) struct Ask<'a> {
    pub(super) service: &'a Service,
    pub(super) origin: &'a Origin,
    pub(super) head: &'a Head,
    /// The secret key with which the client encrypts documents.
    pub(super) secret: &'a SecretKey,
    /// Whether the client is a page of the console, which encrypts no documents.
    pub(super) is_from_console: bool,
    /// The body as it was sent.
    pub(super) document: &'a [u8],
    /// How long the gateway has been running, in seconds.
    pub(super) uptime: u64,
}

/// The result of an operation.
pub(super) enum Reply {
    /// Nothing but a status.
    Done(StatusCode),
    /// A document that the client reads as it is.
    Plain(Value),
    /// A document that the client expects to be encrypted.
    Sealed(Value),
    /// The live trace, which checks the permission itself.
    Trace(TraceFilter),
}

/// A permission that an operation needs.
pub(super) struct Need {
    action: &'static str,
    target: Target,
    /// The managed policy that is attached or detached.
    policy_arn: Option<String>,
}

impl Need {
    pub(super) fn new(action: &'static str, target: Target) -> Self {
        Self {
            action,
            target,
            policy_arn: None,
        }
    }

    pub(super) fn user(action: &'static str, name: &str) -> Self {
        Self::new(action, Target::User(Who::Named(name.to_owned())))
    }

    pub(super) fn group(action: &'static str, name: &str) -> Self {
        Self::new(action, Target::Group(name.to_owned()))
    }

    /// Adds the managed policy that is attached or detached.
    pub(super) fn with_policy(self, arn: &str) -> Self {
        Self {
            policy_arn: Some(arn.to_owned()),
            ..self
        }
    }

    fn request(&self) -> Request {
        Request {
            action: self.action,
            tagging: None,
            target: self.target.clone(),
            policy_arn: self.policy_arn.clone(),
            tags: Vec::new(),
            new_path: None,
            new_name: None,
        }
    }
}

impl Ask<'_> {
    /// Returns a required parameter of the URL.
    pub(super) fn need(&self, name: &str) -> Result<&str, AdminError> {
        let value = self.head.query().non_empty(name);
        value.ok_or_else(|| AdminError::invalid(format!("The parameter {name} is missing.")))
    }

    /// Parses the document.
    pub(super) fn read<T: DeserializeOwned>(&self, what: &str) -> Result<T, AdminError> {
        json::read_strictly(self.document, what).map_err(AdminError::invalid)
    }

    /// Decrypts and parses the document.
    pub(super) async fn open<T: DeserializeOwned>(&self, what: &str) -> Result<T, AdminError> {
        if self.is_from_console {
            return self.read(what);
        }
        let opened = sealed::open(self.secret, self.document).await;
        let message = "The document is not encrypted with the secret key of the caller.";
        let opened = opened.ok_or_else(|| AdminError::invalid(message))?;
        json::read_strictly(&opened, what).map_err(AdminError::invalid)
    }

    /// Returns whether the caller has an operator action.
    pub(super) fn may_operate(&self, action: OperatorAction) -> bool {
        self.service.identities.may_operate(self.origin, action)
    }

    /// Refuses an access key that the caller has chosen. It could belong to another user, so only a caller that controls
    /// all accounts may choose one.
    pub(super) fn check_chosen_key(&self) -> Result<(), AdminError> {
        if self.may_operate(OperatorAction::ControlAccounts) {
            Ok(())
        } else {
            Err(AdminError::new(
                StatusCode::FORBIDDEN,
                "AccessDenied",
                "Choosing an access key needs the operator action cairn.admin:ControlAccounts. aws iam create-user and \
                 create-access-key create a user with a generated one.",
            ))
        }
    }

    fn account(&self) -> Account<'_> {
        if self.origin.user.is_operator() {
            Account::Named(&self.origin.user.id)
        } else {
            Account::Own
        }
    }

    /// Returns the users, groups and policies of the account of the caller.
    pub(super) async fn directory(&self) -> Result<Directory, AdminError> {
        let need = Need::new("iam:GetAccountAuthorizationDetails", Target::Account);
        self.change([need], |all| Ok(all.clone())).await
    }

    /// Changes the account of the caller, which needs all of these permissions.
    pub(super) async fn change<T: Send>(
        &self,
        needs: impl AsRef<[Need]> + Send + Sync,
        operation: impl Fn(&mut Directory) -> Result<T, IamError> + Send + Sync,
    ) -> Result<T, AdminError> {
        let (last, others) = needs
            .as_ref()
            .split_last()
            .ok_or_else(|| AdminError::invalid("The request changes nothing."))?;
        for need in others {
            let request = need.request();
            let account = self.account();
            let checked =
                self.service
                    .identities
                    .administer(self.origin, account, &request, |_| Ok(()));
            checked.await?;
        }
        let last = last.request();
        let changed =
            self.service
                .identities
                .administer(self.origin, self.account(), &last, operation);
        Ok(changed.await?)
    }
}
