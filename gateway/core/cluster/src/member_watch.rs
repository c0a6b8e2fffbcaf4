//! The members of the cluster as this process sees them without the metadata.

use std::fmt::Debug;

/// A member that other processes call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberState {
    /// Its address.
    pub address: String,
    /// Whether it is a voter.
    pub votes: bool,
    /// Whether it has answered recently.
    pub answers: bool,
    /// Whether it cannot vote for now, because its metadata was outdated or damaged and is rebuilt from the other voters.
    pub rejoins: bool,
    /// Whether this process refuses the member, because its release is too old.
    pub is_outdated: bool,
}

/// Knows which members answer.
pub trait MemberWatch: Debug + Send + Sync {
    /// All members that have an address.
    fn members(&self) -> Vec<MemberState>;

    /// Whether the other members refuse this process, whose list of members is then outdated.
    fn is_removed(&self) -> bool {
        false
    }
}
