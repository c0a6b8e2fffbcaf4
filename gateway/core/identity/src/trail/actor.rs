//! The person or user behind a service account or a session.

use crate::{LimitedKind, User};

impl User {
    /// Returns the ARN of the person or user for whom this identity acts, if that is somebody else.
    #[must_use]
    pub fn acts_for(&self) -> Option<String> {
        let limited = self.limited()?;
        if let LimitedKind::FederatedUser { user } = &limited.kind {
            let root = || format!("arn:aws:iam::{}:root", self.account());
            return Some(user.clone().unwrap_or_else(root));
        }
        None
    }
}
