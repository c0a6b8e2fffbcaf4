//! Decides who may administer the cluster: the root user, and the identities of its account as far as their policies
//! grant [operator actions](OperatorAction).

use cairn_objects::{Code, S3Error};
use cairn_policy::{OperatorAction, Resource};

use crate::users::ROOT;
use crate::{Identities, Origin};

impl Identities {
    /// Authorizes a part of the administration of the cluster.
    ///
    /// # Errors
    /// `AccessDenied`, which names the action.
    pub fn check_operator(&self, origin: &Origin, action: OperatorAction) -> Result<(), S3Error> {
        let user = &origin.user;
        let reason = if user.is_operator() && !user.is_temporary() {
            return Ok(());
        } else if user.id != ROOT {
            // Other accounts write their own policies.
            "only the account root has operator actions"
        } else if user.is_user_session() || user.limited().is_none() {
            "the temporary credentials of a user have no operator actions"
        } else {
            return self.check_own(origin, action.name(), Resource::Other("*"));
        };
        let (caller, action) = (user.caller(), action.name());
        let message =
            format!("User: {caller} is not authorized to perform: {action} because {reason}");
        Err(S3Error::because(Code::AccessDenied, message))
    }

    /// Returns whether [`check_operator`](Self::check_operator) would succeed.
    #[must_use]
    pub fn may_operate(&self, origin: &Origin, action: OperatorAction) -> bool {
        (origin.user.is_operator() || origin.user.id == ROOT)
            && self.check_operator(origin, action).is_ok()
    }
}
