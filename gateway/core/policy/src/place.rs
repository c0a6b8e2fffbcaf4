//! What a policy belongs to.

/// What a policy belongs to. It decides which elements the policy must and may not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place<'a> {
    /// A user, a group or a role.
    Identity,
    /// The bucket with this name.
    Bucket(&'a str),
    /// A session, which gets the policy when it begins.
    Session,
    /// A role. The policy names the callers that may assume it.
    Trust,
}
