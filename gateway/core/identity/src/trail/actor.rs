//! The person or user behind a service account or a session.

use crate::person::Person;
use crate::{LimitedKind, User};

impl User {
    /// Returns the ARN of the person or user for whom this identity acts. A user acts for nobody else.
    #[must_use]
    pub fn acts_for(&self) -> Option<String> {
        let limited = self.limited()?;
        if let Some(owner) = limited.owner_arn() {
            return Some(owner.to_owned());
        }
        match &limited.kind {
            LimitedKind::User => None,
            LimitedKind::Person(person) | LimitedKind::PersonalKey(person) => {
                Some(person.arn(self.account()))
            }
            LimitedKind::FederatedUser { user } => {
                let root = || format!("arn:aws:iam::{}:root", self.account());
                Some(user.clone().unwrap_or_else(root))
            }
            LimitedKind::RoleSession { .. } => {
                let session = limited.session.as_ref()?;
                let Some(provider) = &session.provider else {
                    return session.started_by.clone();
                };
                // The person has the same ARN as without a role.
                let (_, address) = provider.split_once(":oidc-provider/")?;
                let person = Person {
                    source: format!("https://{address}"),
                    subject: self.claim("sub")?.to_owned(),
                    ..Person::default()
                };
                Some(person.arn(self.account()))
            }
        }
    }
}
