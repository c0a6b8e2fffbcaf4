//! The health check of a gateway, which also responds without a majority of the voters.

use std::fmt;

use cairn_model::format_version::BELOW_FLOOR;
use serde::{Deserialize, Serialize};

use crate::states::{HealthCause, HealthState};

/// The state of a machine or a disk that works.
pub const ONLINE: &str = "online";

/// The state of a gateway, as its health check shows it.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Health {
    /// The verdict.
    pub status: Option<HealthState>,
    /// Why the verdict is not `ok`.
    pub reason: Option<String>,
    /// The kind of that reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<HealthCause>,
    /// Why writes fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_error: Option<String>,
    /// The kind of that error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_cause: Option<HealthCause>,
    /// Present while data lacks shards, or a voter rebuilds its metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The members of the cluster, if the majority of the voters does not answer.
    #[serde(default)]
    pub members: Vec<Member>,
}

/// The writes that a store refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedWrites {
    /// Uploads, deletions and changes of settings.
    All,
    /// Uploads of any size.
    Uploads,
    /// Smaller objects need fewer disks, or only the metadata.
    LargeUploads,
    /// The objects that are stored in the metadata.
    SmallUploads,
}

impl Health {
    /// Returns `None` if the store accepts all writes.
    pub fn refused_writes(&self) -> Option<RefusedWrites> {
        let refused = match self.write_cause {
            Some(HealthCause::TooFewDisks | HealthCause::DisksFull) => RefusedWrites::LargeUploads,
            Some(HealthCause::MetadataNearlyFull) => RefusedWrites::SmallUploads,
            Some(HealthCause::MetadataFull) => RefusedWrites::Uploads,
            _ => RefusedWrites::All,
        };
        (self.status == Some(HealthState::ReadOnly) || self.write_error.is_some())
            .then_some(refused)
    }
}

impl RefusedWrites {
    /// Says which writes are refused.
    pub fn statement(self) -> &'static str {
        match self {
            Self::All => "writes are refused",
            Self::Uploads => "uploads are refused",
            Self::LargeUploads => "uploads of 64 KiB or more are refused",
            Self::SmallUploads => "uploads of up to 4 KiB are refused",
        }
    }

    /// What is known about the other uploads, as a sentence that follows another.
    pub fn caveat(self) -> &'static str {
        match self {
            Self::All | Self::Uploads => "",
            Self::LargeUploads => " Smaller uploads may still work.",
            Self::SmallUploads => " Larger uploads may still work.",
        }
    }
}

/// A member of the cluster, as a server without a quorum sees it.
#[derive(Debug, Deserialize, Serialize)]
pub struct Member {
    /// Where the other members reach it.
    pub address: String,
    /// Whether it is a voter.
    pub votes: bool,
    /// Whether it answers this server.
    pub answers: bool,
    /// Whether its metadata is outdated or damaged.
    #[serde(default)]
    pub rejoins: bool,
    /// Whether its release is too old.
    #[serde(default)]
    pub outdated: bool,
}

impl Member {
    /// Returns the state in words.
    pub fn state(&self) -> &'static str {
        match (self.answers, self.rejoins) {
            (true, false) => ONLINE,
            (true, true) => "stale metadata",
            (false, _) if self.outdated => "release too old",
            (false, _) => "offline",
        }
    }
}

/// Why a server has no quorum.
#[derive(Debug)]
pub struct MajorityLoss {
    /// What the server knows.
    pub finding: &'static str,
    /// What follows from it, and what to do.
    pub remedy: String,
}

impl fmt::Display for MajorityLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.finding, self.remedy)
    }
}

/// Says only what the server knows. If the voters that it does not reach are a majority, they may be serving without it.
pub fn without_majority(members: &[Member]) -> MajorityLoss {
    let voters = members.iter().filter(|member| member.votes);
    let silent = voters.clone().filter(|voter| !voter.answers).count();
    let (finding, remedy) = if voters.clone().any(|voter| voter.outdated) {
        let remedy = format!(
            "{BELOW_FLOOR}. Until a majority runs the new release, this process can also go back to the old release"
        );
        (
            "this server refuses voters whose release is too old",
            remedy,
        )
    } else if 2 * silent > voters.count() {
        (
            "this server reaches no majority of the voters",
            CUT_OFF.to_owned(),
        )
    } else {
        ("the majority of the voters is lost", LOST.to_owned())
    };
    MajorityLoss { finding, remedy }
}

/// What to do if the other voters may have a majority.
const CUT_OFF: &str = "it can neither read nor write. The other servers may still work, so ask each of them. Start the \
                       voters that are down, or repair the network. If the addresses of the members have changed, restart \
                       this process with `--peer HOST:PORT`, the new address of any other member. If this node was \
                       declared lost or removed, its log says how to continue. If no server has a majority, see \
                       docs/runbooks/lost-quorum.md";

/// What to do without a majority of the voters.
const LOST: &str = "nothing can be read or written. Start the voters that do not answer. If they cannot come back, only \
                    `cairn restore DIR` continues: follow \"Recover from one voter\" in docs/runbooks/lost-quorum.md";
