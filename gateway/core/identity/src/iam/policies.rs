//! The policies of users, groups and roles: inline policies, and attached managed policies.

use std::sync::Arc;

use cairn_policy::{Fault, Place, Policy, minio, normalise_policy};

use super::builtin::{self, BuiltIn};
use super::directory::{Directory, Kept};
use super::dn_mappings::DnMapping;
use super::documents::{
    GroupDocument, Holder, ManagedPolicy, PolicySet, RoleDocument, UserDocument,
};
use super::error::{IamCode, IamError};
use super::names::check_name;

/// The maximum number of managed policies of a user, a group or a role.
const ATTACHED_MAX: usize = 10;

/// A managed policy: one of the account, or a built-in one.
#[derive(Clone, Debug)]
pub enum Managed {
    /// A policy of the account.
    Own(Arc<ManagedPolicy>),
    /// A built-in policy, which all accounts can use.
    BuiltIn(&'static BuiltIn),
}

impl Managed {
    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Own(policy) => &policy.name,
            Self::BuiltIn(policy) => policy.name,
        }
    }

    /// Returns the path.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            Self::Own(policy) => &policy.path,
            Self::BuiltIn(_) => "/",
        }
    }

    /// Returns how other records refer to the policy.
    pub(crate) fn reference(&self) -> String {
        match self {
            Self::Own(policy) => policy.id.clone(),
            Self::BuiltIn(policy) => policy.arn(),
        }
    }

    /// Returns the policy document that applies.
    #[must_use]
    pub fn document(&self) -> &str {
        match self {
            Self::Own(policy) => policy.current().map_or("", |version| &version.document),
            Self::BuiltIn(policy) => policy.document,
        }
    }
}

impl From<Fault> for IamError {
    fn from(fault: Fault) -> Self {
        let code = match fault.code() {
            "LimitExceeded" => IamCode::LimitExceeded,
            _ => IamCode::MalformedPolicyDocument,
        };
        Self::new(code, fault.message())
    }
}

fn no_policy(arn: &str) -> IamError {
    let message = format!("Policy {arn} was not found.");
    IamError::new(IamCode::NoSuchEntity, message)
}

/// Counts the characters of a policy document as its limits do.
pub(super) fn length(document: &str) -> usize {
    document.chars().filter(|c| !c.is_whitespace()).count()
}

impl Directory {
    /// Stores an inline policy.
    ///
    /// # Errors
    /// `NoSuchEntity`, `ValidationError`, `MalformedPolicyDocument`, `LimitExceeded`.
    pub fn put_inline<T: Kept + Holder>(
        &mut self,
        holder: &str,
        name: &str,
        document: &str,
    ) -> Result<(), IamError> {
        check_name("policy", name)?;
        self.check_unless_expiry(name)?;
        let holder = self.edit::<T>(holder)?;
        let document = normalise_policy(document);
        Policy::parse_new(&document, Place::Identity)?;
        let policies = holder.policies_mut();
        policies.inline.insert(name.to_owned(), document);
        let lengths = policies.named().map(|(_, text)| length(text));
        if lengths.sum::<usize>() > T::INLINE_LEN_MAX {
            let message = format!(
                "The inline policies of a {} have at most {} characters without blanks.",
                T::NOUN,
                T::INLINE_LEN_MAX
            );
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        Ok(())
    }

    /// Keeps a caller whose key expires from changing the policy in which older releases store an expiry.
    fn check_unless_expiry(&self, name: &str) -> Result<(), IamError> {
        if name == minio::END_POLICY {
            self.creator.check_expiry(None)?;
        }
        Ok(())
    }

    /// Returns an inline policy.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn inline<T: Kept + Holder>(&self, holder: &str, name: &str) -> Result<String, IamError> {
        let policies = self.find::<T>(holder)?.policies();
        let found = policies.inline.get(name).cloned();
        let found = found.filter(|_| !PolicySet::is_reserved(name));
        found.ok_or_else(|| IamError::missing("policy", name))
    }

    /// Deletes an inline policy.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn delete_inline<T: Kept + Holder>(
        &mut self,
        holder: &str,
        name: &str,
    ) -> Result<(), IamError> {
        self.inline::<T>(holder, name)?;
        self.check_unless_expiry(name)?;
        self.edit::<T>(holder)?.policies_mut().inline.remove(name);
        Ok(())
    }

    /// Attaches a managed policy. Nothing changes if it is attached already.
    ///
    /// # Errors
    /// `ValidationError`, `NoSuchEntity`, `LimitExceeded`.
    pub fn attach<T: Kept + Holder>(&mut self, holder: &str, arn: &str) -> Result<(), IamError> {
        let existing = self.attached(self.find::<T>(holder)?.policies()).len();
        let policy = self.find_managed(arn)?.ok_or_else(|| {
            let message = format!("Policy {arn} does not exist or is not attachable.");
            IamError::new(IamCode::NoSuchEntity, message)
        })?;
        let policy = policy.reference();
        let attached = &mut self.edit::<T>(holder)?.policies_mut().attached;
        if attached.contains(&policy) {
            return Ok(());
        }
        if existing >= ATTACHED_MAX {
            let message = format!(
                "A {} has at most {ATTACHED_MAX} attached policies.",
                T::NOUN
            );
            return Err(IamError::new(IamCode::LimitExceeded, message));
        }
        attached.push(policy);
        Ok(())
    }

    /// Detaches a managed policy.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn detach<T: Kept + Holder>(&mut self, holder: &str, arn: &str) -> Result<(), IamError> {
        self.find::<T>(holder)?;
        let policy = self.managed(arn)?.reference();
        let attached = &mut self.edit::<T>(holder)?.policies_mut().attached;
        let place = attached.iter().position(|known| *known == policy);
        let place = place.ok_or_else(|| no_policy(arn))?;
        attached.remove(place);
        Ok(())
    }

    /// Returns the managed policy with an ARN.
    ///
    /// # Errors
    /// `ValidationError` for a text that is no ARN, `NoSuchEntity`.
    pub fn managed(&self, arn: &str) -> Result<Managed, IamError> {
        self.find_managed(arn)?.ok_or_else(|| no_policy(arn))
    }

    /// Returns the managed policy with an ARN, or `None` if there is none.
    fn find_managed(&self, arn: &str) -> Result<Option<Managed>, IamError> {
        if let Some(policy) = builtin::find(arn) {
            return Ok(Some(Managed::BuiltIn(policy)));
        }
        // The usual mistake is the name of a policy instead of its ARN.
        if !arn.starts_with("arn:") || arn.split(':').count() < 6 {
            return Err(IamError::invalid("Invalid ARN:  Could not be parsed!"));
        }
        let mut own = ManagedPolicy::all(self).values();
        let found = own.find(|policy| self.arn(policy.as_ref()) == arn);
        Ok(found.cloned().map(Managed::Own))
    }

    /// Returns the managed policies that are attached to a record.
    #[must_use]
    pub fn attached(&self, policies: &PolicySet) -> Vec<Managed> {
        let own = ManagedPolicy::all(self);
        let managed = |reference: &String| match builtin::find(reference) {
            Some(policy) => Some(Managed::BuiltIn(policy)),
            None => own.get(reference).cloned().map(Managed::Own),
        };
        policies.attached.iter().filter_map(managed).collect()
    }

    /// Returns the ARN of a managed policy.
    #[must_use]
    pub fn arn_of_managed(&self, policy: &Managed) -> String {
        match policy {
            Managed::Own(policy) => self.arn(policy.as_ref()),
            Managed::BuiltIn(policy) => policy.arn(),
        }
    }

    /// Returns the records of a kind to which a managed policy is attached.
    #[must_use]
    pub fn holders<T: Kept + Holder>(&self, policy: &Managed) -> Vec<Arc<T>> {
        let reference = policy.reference();
        let has = |record: &&Arc<T>| record.policies().attached.contains(&reference);
        T::all(self).values().filter(has).cloned().collect()
    }

    /// Returns the number of records to which a managed policy is attached.
    #[must_use]
    pub fn attachments(&self, policy: &Managed) -> usize {
        self.holders::<UserDocument>(policy).len()
            + self.holders::<GroupDocument>(policy).len()
            + self.holders::<RoleDocument>(policy).len()
            + self.holders::<DnMapping>(policy).len()
    }
}
