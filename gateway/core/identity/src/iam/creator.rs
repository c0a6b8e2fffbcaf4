//! What the caller of an operation may give to access keys: never more than its own credentials have.
//!
//! The operations on keys ask here, so the rule holds for IAM, `mc admin` and the JSON API alike.

use cairn_objects::{Code, S3Error, Timestamp};

use super::directory::Directory;
use super::documents::UserDocument;
use super::expiries::is_later;
use crate::own_policies;
use crate::users::{ROOT, User};

const OF_SESSION: &str =
    "Temporary credentials cannot create or extend this access key. Use a permanent access key.";

/// The caller of an operation, as far as it limits new access keys. By default it is the cluster itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Creator {
    /// When its access key expires.
    pub(super) expires: Option<Timestamp>,
    holders: Holders,
    /// Whether the operation changes the account of the cluster's operator.
    pub(super) is_in_root_account: bool,
}

/// Who can get an access key from a caller, if policies allow it.
#[derive(Clone, Debug, Default)]
enum Holders {
    #[default]
    Anybody,
    /// All but the owner with this ID and its service accounts. Their keys would escape the policies that name the calling
    /// service account.
    AllBut(String),
    /// Only the person with this ID, who has signed in.
    Person(String),
    /// Nobody, for this reason.
    Nobody(&'static str),
}

impl Creator {
    pub(super) fn of(user: &User, account: &str) -> Self {
        let delegation = user.limited().and_then(|user| user.delegation.as_deref());
        let holders = match delegation {
            _ if user.is_person_session() && own_policies(user).session.is_none() => {
                Holders::Person(user.unique_id())
            }
            _ if user.is_temporary() => Holders::Nobody(OF_SESSION),
            Some(delegation) if !delegation.limits.is_empty() => Holders::Nobody(
                "A service account with a policy of its own cannot create or extend access keys.",
            ),
            Some(delegation) => match &delegation.service_account {
                Some(account) => Holders::AllBut(account.owner.id.clone()),
                None => Holders::Anybody,
            },
            None => Holders::Anybody,
        };
        Self {
            expires: user.expires,
            holders,
            is_in_root_account: account == ROOT,
        }
    }

    /// Refuses a key that would outlive that of the caller. `None` means never.
    pub(super) fn check_expiry(&self, expires: Option<Timestamp>) -> Result<(), S3Error> {
        match self.expires {
            Some(own) if is_later(expires, Some(own)) => {
                let own = own.to_iso8601();
                Err(denied(format!(
                    "Your access key expires at {own}, so it cannot create or change a key that lasts longer."
                )))
            }
            _ => Ok(()),
        }
    }
}

fn denied(message: impl Into<String>) -> S3Error {
    S3Error::because(Code::AccessDenied, message.into())
}

impl Directory {
    /// Checks that the caller can give an access key to a user.
    pub(super) fn check_creator(&self, holder: &UserDocument) -> Result<(), S3Error> {
        let acts_for = |id: &str| {
            holder.id == id
                || holder.owner_id() == Some(id)
                || self.owner_of(holder).is_some_and(|owner| owner.id == id)
        };
        match &self.creator.holders {
            Holders::AllBut(owner) if acts_for(owner) => Err(denied(
                "A service account cannot create or extend access keys of its own user. Use an access key of that user.",
            )),
            Holders::Person(id) if holder.owner_id() != Some(id.as_str()) => {
                Err(denied(OF_SESSION))
            }
            // The key gets whatever its person gets later, which can be operator actions.
            Holders::Anybody | Holders::AllBut(_) if holder.person.is_some() => Err(denied(
                "Only its owner can extend a personal key or replace its secret key. Others can deactivate or delete it.",
            )),
            Holders::Anybody | Holders::AllBut(_) | Holders::Person(_) => Ok(()),
            Holders::Nobody(reason) => Err(denied(*reason)),
        }
    }
}

impl User {
    /// Checks that the caller can create an access key that never expires, such as that of an account.
    ///
    /// # Errors
    /// `AccessDenied` for temporary credentials, for a key that expires, and for a key with a policy of its own.
    pub fn check_lasting_key(&self) -> Result<(), S3Error> {
        let creator = Creator::of(self, "");
        match creator.holders {
            Holders::Anybody | Holders::AllBut(_) => creator.check_expiry(None),
            Holders::Person(_) => Err(denied(OF_SESSION)),
            Holders::Nobody(reason) => Err(denied(reason)),
        }
    }
}
