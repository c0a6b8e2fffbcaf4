//! Operations on what Cairn does not have, such as instance profiles, SSH keys and MFA devices.
//!
//! ```text
//!   List…                                 an empty list
//!   Get…, Delete…, Update… and others     NoSuchEntity, because there is nothing with this name
//!   Create…, Upload…, Enable…             501, like all other operations
//! ```
//!
//! Terraform, Ansible and others look for these things, and remove them, before they delete a user or a role. A user or
//! a role that does not exist is an error here too.

use cairn_identity::iam::documents::RoleDocument;
use cairn_identity::iam::{IamCode, IamError, Target, Who};
use serde_json::{Value, json};

use super::Operation;
use super::task::{Ask, Task};
use crate::QueryError;

/// The resource that an operation is about.
#[derive(Clone, Copy)]
enum Of {
    /// The account.
    Account,
    /// The user that the request names, or the caller.
    User,
    /// The user, if the request names one, and otherwise the account.
    UserOrAccount,
    /// A role.
    Role,
}

macro_rules! operations {
    ($($name:ident $kind:ident $of:ident $what:literal;)*) => {
        /// The operations. The last column has the list that is empty, or the noun for a message.
        pub(super) const OPERATIONS: &[Operation] = &[$(Operation {
            name: stringify!($name),
            action: concat!("iam:", stringify!($name)),
            parse: |ask| $kind(ask, Of::$of, $what),
        },)*];
    };
}

operations! {
    AddRoleToInstanceProfile missing Role "instance profile";
    DeactivateMFADevice missing UserOrAccount "MFA device";
    DeleteAccountAlias missing Account "account alias";
    DeleteAccountPasswordPolicy missing Account "password policy";
    DeleteInstanceProfile missing Account "instance profile";
    DeleteLoginProfile missing User "login profile";
    DeleteRolePermissionsBoundary missing Role "permissions boundary";
    DeleteSAMLProvider missing Account "SAML provider";
    DeleteSSHPublicKey missing User "SSH public key";
    DeleteServerCertificate missing Account "server certificate";
    DeleteServiceSpecificCredential missing User "service-specific credential";
    DeleteSigningCertificate missing User "signing certificate";
    DeleteUserPermissionsBoundary missing User "permissions boundary";
    DeleteVirtualMFADevice missing Account "virtual MFA device";
    GetAccountPasswordPolicy missing Account "password policy";
    GetDelegationRequest missing Account "delegation request";
    GetInstanceProfile missing Account "instance profile";
    GetLoginProfile missing User "login profile";
    GetMFADevice missing UserOrAccount "MFA device";
    GetOrganizationsAccessReport missing Account "access report";
    GetSAMLProvider missing Account "SAML provider";
    GetSSHPublicKey missing User "SSH public key";
    GetServerCertificate missing Account "server certificate";
    GetServiceLastAccessedDetails missing Account "access report";
    GetServiceLastAccessedDetailsWithEntities missing Account "access report";
    GetServiceLinkedRoleDeletionStatus missing Account "deletion of a service-linked role";
    ListAccountAliases empty Account "AccountAliases";
    ListDelegationRequests empty Account "DelegationRequests";
    ListInstanceProfileTags missing Account "instance profile";
    ListInstanceProfiles empty Account "InstanceProfiles";
    ListInstanceProfilesForRole empty Role "InstanceProfiles";
    ListMFADeviceTags missing Account "MFA device";
    ListMFADevices empty User "MFADevices";
    ListSAMLProviderTags missing Account "SAML provider";
    ListSAMLProviders empty Account "SAMLProviderList";
    ListSSHPublicKeys empty User "SSHPublicKeys";
    ListServerCertificateTags missing Account "server certificate";
    ListServerCertificates empty Account "ServerCertificateMetadataList";
    ListServiceSpecificCredentials empty UserOrAccount "ServiceSpecificCredentials";
    ListSigningCertificates empty User "Certificates";
    ListVirtualMFADevices empty Account "VirtualMFADevices";
    RemoveRoleFromInstanceProfile missing Role "instance profile";
    ResetServiceSpecificCredential missing User "service-specific credential";
    ResyncMFADevice missing User "MFA device";
    TagInstanceProfile missing Account "instance profile";
    TagMFADevice missing Account "MFA device";
    TagSAMLProvider missing Account "SAML provider";
    TagServerCertificate missing Account "server certificate";
    UntagInstanceProfile missing Account "instance profile";
    UntagMFADevice missing Account "MFA device";
    UntagSAMLProvider missing Account "SAML provider";
    UntagServerCertificate missing Account "server certificate";
    UpdateLoginProfile missing User "login profile";
    UpdateSAMLProvider missing Account "SAML provider";
    UpdateSSHPublicKey missing User "SSH public key";
    UpdateServerCertificate missing Account "server certificate";
    UpdateServiceSpecificCredential missing User "service-specific credential";
    UpdateSigningCertificate missing User "signing certificate";
}

/// Returns a list without items.
fn empty(ask: &Ask<'_>, of: Of, list: &'static str) -> Result<Task, QueryError> {
    ask.page()?;
    task(ask, of, move || {
        Ok(json!({ list: [], "IsTruncated": false }))
    })
}

/// Refuses a request for something that does not exist.
fn missing(ask: &Ask<'_>, of: Of, noun: &'static str) -> Result<Task, QueryError> {
    task(ask, of, move || {
        let message = format!("The {noun} cannot be found. Cairn has none.");
        Err(IamError::Refused(IamCode::NoSuchEntity, message))
    })
}

/// Creates a task that finds the user or the role before it answers.
fn task(
    ask: &Ask<'_>,
    of: Of,
    answer: impl Fn() -> Result<Value, IamError> + Send + Sync + 'static,
) -> Result<Task, QueryError> {
    let is_named = ask.get("UserName").is_some();
    Ok(match of {
        Of::Role => {
            let name = ask.need("RoleName")?;
            Task::new(Target::Role(name.clone()), move |all| {
                all.find::<RoleDocument>(&name)?;
                answer()
            })
        }
        Of::User | Of::UserOrAccount if is_named || matches!(of, Of::User) => {
            let who = ask.user_or_caller()?;
            Task::new(Target::User(who.clone()), move |all| {
                if matches!(who, Who::Named(_)) {
                    all.user(&who)?;
                }
                answer()
            })
        }
        _ => Task::new(Target::Account, move |_| answer()),
    })
}
