//! The managed policies of an account, and their versions.

use std::sync::Arc;

use cairn_policy::{Place, Policy, normalise_policy};

use super::directory::Directory;
use super::dn_mappings::DnMapping;
use super::documents::{ManagedPolicy, PolicyVersion, Record as _, Tag};
use super::error::{IamCode, IamError};
use super::names::{add_tags, check_name, check_path};
use super::policies::{Managed, length};

/// The maximum length of a managed policy, in characters without blanks.
const LEN_MAX: usize = 6_144;
/// The maximum number of versions of a managed policy.
const VERSIONS_MAX: usize = 5;

/// Checks a document, and returns the form in which it is stored.
fn checked_document(document: &str) -> Result<String, IamError> {
    let document = normalise_policy(document);
    if length(&document) > LEN_MAX {
        let message = format!("A managed policy has at most {LEN_MAX} characters without blanks.");
        return Err(IamError::new(IamCode::LimitExceeded, message));
    }
    Policy::parse_new(&document, Place::Identity)?;
    Ok(document)
}

/// Creates the error for a version that does not exist.
#[must_use]
pub fn no_version(number: u32) -> IamError {
    let message = format!("Policy version v{number} does not exist.");
    IamError::new(IamCode::NoSuchEntity, message)
}

impl Directory {
    /// Adds a managed policy, whose first version has this document.
    ///
    /// # Errors
    /// `ValidationError`, `MalformedPolicyDocument`, `EntityAlreadyExists`, `LimitExceeded`.
    pub fn create_policy(
        &mut self,
        policy: &ManagedPolicy,
        document: &str,
        tags: &[Tag],
    ) -> Result<ManagedPolicy, IamError> {
        check_name(ManagedPolicy::NOUN, &policy.name)?;
        check_path(&policy.path)?;
        let document = checked_document(document)?;
        let mut policy = ManagedPolicy {
            updated_ms: policy.created_ms,
            default_version: 1,
            last_version: 1,
            versions: vec![PolicyVersion {
                number: 1,
                created_ms: policy.created_ms,
                document,
            }],
            ..policy.clone()
        };
        add_tags(&mut policy.tags, tags)?;
        self.add(policy.clone())?;
        Ok(policy)
    }

    /// Returns a policy of the account, to be changed.
    fn edit_policy(&mut self, arn: &str) -> Result<&mut ManagedPolicy, IamError> {
        let name = self.name_of_own(arn)?;
        self.edit(&name)
    }

    /// Returns the name of a policy that can be changed.
    ///
    /// # Errors
    /// `NoSuchEntity`, and `InvalidInput` for a built-in policy.
    pub fn name_of_own(&self, arn: &str) -> Result<String, IamError> {
        match self.managed(arn)? {
            Managed::Own(policy) => Ok(policy.name.clone()),
            Managed::BuiltIn(_) => {
                let message = format!("The policy {arn} is built in and cannot be changed.");
                Err(IamError::new(IamCode::InvalidInput, message))
            }
        }
    }

    /// Removes a managed policy, which must have no other versions and no attachments.
    ///
    /// # Errors
    /// `NoSuchEntity`, `DeleteConflict`, `InvalidInput`.
    pub fn delete_policy(&mut self, arn: &str) -> Result<(), IamError> {
        let policy = self.edit_policy(arn)?.clone();
        let conflict = |message: &str| Err(IamError::new(IamCode::DeleteConflict, message));
        if policy.versions.len() > 1 {
            return conflict(
                "This policy has more than one version. Delete its other versions first.",
            );
        }
        let managed = Managed::Own(Arc::new(policy.clone()));
        if !self.holders::<DnMapping>(&managed).is_empty() {
            return conflict(
                "Cannot delete a policy attached to LDAP users or groups. `mc idp ldap policy entities` lists them.",
            );
        }
        if self.attachments(&managed) > 0 {
            return conflict("Cannot delete a policy attached to entities.");
        }
        self.remove::<ManagedPolicy>(&policy.id);
        Ok(())
    }

    /// Adds a version to a managed policy.
    ///
    /// # Errors
    /// `NoSuchEntity`, `MalformedPolicyDocument`, `LimitExceeded`, `InvalidInput`.
    pub fn create_version(
        &mut self,
        arn: &str,
        document: &str,
        now_ms: u64,
        is_default: bool,
    ) -> Result<PolicyVersion, IamError> {
        let policy = self.edit_policy(arn)?;
        let document = checked_document(document)?;
        if policy.versions.len() >= VERSIONS_MAX {
            let message =
                format!("A managed policy has at most {VERSIONS_MAX} versions. Delete one first.");
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        policy.last_version += 1;
        policy.updated_ms = now_ms;
        let version = PolicyVersion {
            number: policy.last_version,
            created_ms: now_ms,
            document,
        };
        policy.versions.push(version.clone());
        if is_default {
            policy.default_version = version.number;
        }
        Ok(version)
    }

    /// Makes a version of a managed policy apply.
    ///
    /// # Errors
    /// `NoSuchEntity`, `InvalidInput`.
    pub fn set_default_version(
        &mut self,
        arn: &str,
        number: u32,
        now_ms: u64,
    ) -> Result<(), IamError> {
        let policy = self.edit_policy(arn)?;
        policy.version(number).ok_or_else(|| no_version(number))?;
        policy.default_version = number;
        policy.updated_ms = now_ms;
        Ok(())
    }

    /// Removes a version of a managed policy, except for the one that applies.
    ///
    /// # Errors
    /// `NoSuchEntity`, `DeleteConflict`, `InvalidInput`.
    pub fn delete_version(&mut self, arn: &str, number: u32) -> Result<(), IamError> {
        let policy = self.edit_policy(arn)?;
        policy.version(number).ok_or_else(|| no_version(number))?;
        if policy.default_version == number {
            let message = "Cannot delete the default version of a policy.";
            return Err(IamError::new(IamCode::DeleteConflict, message));
        }
        policy.versions.retain(|version| version.number != number);
        Ok(())
    }
}
