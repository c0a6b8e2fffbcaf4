//! The health check of a gateway, which also responds without a majority of the voters.

use cairn_api::states::{HealthCause, HealthState};
use cairn_model::format_version::BELOW_FLOOR;
use serde::{Deserialize, Serialize};

use crate::Fatal;

/// The state of a gateway, as its health check shows it.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct Health {
    pub(crate) status: Option<HealthState>,
    pub(crate) reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<HealthCause>,
    /// Why writes fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) write_error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) write_cause: Option<HealthCause>,
    /// Present while data lacks shards, or a voter rebuilds its metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) warning: Option<String>,
    /// The members of the cluster, if the majority of the voters does not answer.
    #[serde(default)]
    pub(crate) members: Vec<Member>,
}

/// The writes that a store refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusedWrites {
    All,
    Uploads,
    /// Smaller objects need fewer disks, or only the metadata.
    LargeUploads,
    SmallUploads,
}

impl Health {
    pub(crate) fn refused_writes(&self) -> Option<RefusedWrites> {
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
    pub(crate) fn statement(self) -> &'static str {
        match self {
            Self::All => "writes are refused",
            Self::Uploads => "uploads are refused",
            Self::LargeUploads => "uploads of 64 KiB or more are refused",
            Self::SmallUploads => "uploads of up to 4 KiB are refused",
        }
    }

    /// What is known about the other uploads, as a sentence that follows another.
    pub(crate) fn caveat(self) -> &'static str {
        match self {
            Self::All | Self::Uploads => "",
            Self::LargeUploads => " Smaller uploads may still work.",
            Self::SmallUploads => " Larger uploads may still work.",
        }
    }
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) votes: bool,
    pub(crate) answers: bool,
    #[serde(default)]
    pub(crate) rejoins: bool,
    #[serde(default)]
    pub(crate) outdated: bool,
}

/// Says only what the server knows. If the voters that it does not reach are a majority, they may be serving without it.
pub(crate) fn without_majority(members: &[Member]) -> Fatal {
    let voters = members.iter().filter(|member| member.votes);
    let silent = voters.clone().filter(|voter| !voter.answers).count();
    if voters.clone().any(|voter| voter.outdated) {
        let remedy = format!(
            "{BELOW_FLOOR}. Until a majority runs the new release, this process can also go back to the old release"
        );
        Fatal::new(
            "this server refuses voters whose release is too old",
            remedy,
        )
    } else if 2 * silent > voters.count() {
        Fatal::new("this server reaches no majority of the voters", CUT_OFF)
    } else {
        Fatal::new("the majority of the voters is lost", LOST)
    }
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
